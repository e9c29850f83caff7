//! Brokers whose process is gone.
//!
//! A broker that is killed cannot end its session, and its clients would wait until the session is over. But its
//! machine refuses connections to a port on which nobody listens. The leader therefore tries to connect to a broker
//! as soon as the renewal of its session is late, and ends the session when it is refused.
//!
//! Any other outcome says nothing, and the session goes on: the broker may be frozen, or cut off with its machine.
//! Fencing a living broker by mistake loses nothing. It registers again.

use std::collections::BTreeSet;
use std::io;

use ottla_env::net;
use ottla_model::{BrokerAuthor, HostPort};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::limits::{GONE_BROKER_ANSWER, GONE_BROKERS_ASKED_MAX};

/// Finds out which brokers are gone. Dropping it ends its connections.
#[derive(Debug, Default)]
pub(crate) struct GoneBrokers {
    asked: BTreeSet<BrokerAuthor>,
    connecting: JoinSet<(BrokerAuthor, bool)>,
}

impl GoneBrokers {
    /// Tries to connect to a silent broker, unless it is being tried, or too many others are.
    pub fn ask(&mut self, author: BrokerAuthor, address: HostPort) {
        if self.asked.len() >= GONE_BROKERS_ASKED_MAX || !self.asked.insert(author) {
            return;
        }
        self.connecting.spawn(async move {
            let connected =
                timeout(GONE_BROKER_ANSWER, net::connect_host(&address.host, address.port));
            let is_refused = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
            let is_gone = connected.await.is_ok_and(|socket| socket.is_err_and(is_refused));
            if is_gone {
                let (broker, epoch) = (author.broker.0, author.epoch.0);
                tracing::info!(
                    broker, epoch, %address,
                    "a broker is down: its address refuses connections"
                );
            }
            (author, is_gone)
        });
    }

    /// The brokers that were found to be gone since the last call.
    pub fn found(&mut self) -> Vec<BrokerAuthor> {
        let mut found = Vec::new();
        while let Some(answer) = self.connecting.try_join_next() {
            // A task that panicked leaves its broker in the list: the session ends by its time.
            let Ok((author, is_gone)) = answer else { continue };
            self.asked.remove(&author);
            found.extend(is_gone.then_some(author));
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ottla_model::{BrokerEpoch, BrokerId};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_broker_whose_address_refuses_connections_is_gone() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let closed = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = |listener: &TcpListener| {
            HostPort::new("127.0.0.1", listener.local_addr().unwrap().port())
        };
        let (living, gone) = (address(&listener), address(&closed));
        drop(closed);
        let unknown = HostPort::new("broker.invalid", 9093);
        let mut brokers = GoneBrokers::default();
        for (id, address) in [(1, living), (2, gone), (3, unknown)] {
            let author = BrokerAuthor { broker: BrokerId(id), epoch: BrokerEpoch(1) };
            brokers.ask(author, address.clone());
            brokers.ask(author, address);
        }
        assert_eq!(brokers.connecting.len(), 3, "each is asked once at a time");
        let mut found = Vec::new();
        while !brokers.asked.is_empty() {
            found.extend(brokers.found().iter().map(|author| author.broker.0));
            ottla_env::delay(Duration::from_millis(1)).await;
        }
        assert_eq!(found, [2]);
    }
}

//! The questions by which a broker learns whether a fault is its own.
//!
//! A broker that cannot write to the store, or cannot renew its session, should leave its clients to others only if
//! those do better. So it asks them as *witnesses*. [`StoreAccess`] knows whether this broker can write.
//!
//! ```text
//! question  01   "Can you write to the store?"   reply  01 for yes, 00 for no
//! question  02   "Do you have a session?"        reply  for yes its brokers as a query result, else nothing
//! ```
//!
//! Neither outlives a process. Silence, a damaged reply and the refusal of an earlier version all count as "no".

mod store_access;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use ottla_control_api::codec::TransportMessage as _;
use ottla_control_api::{BrokerInfo, QueryResult};
use ottla_rpc::{Method, PeerNode, RpcError, WitnessService};

use crate::limits::WITNESS_ANSWER_TIME_MAX;
use crate::zone::ZoneMember;

pub use store_access::StoreAccess;

const CAN_WRITE: &[u8] = &[1];
const HAS_SESSION: &[u8] = &[2];
const YES: &[u8] = &[1];
const NO: &[u8] = &[0];

/// Returns the registered brokers while this broker vouches for its session, and `None` otherwise.
pub type VouchedBrokers = Box<dyn Fn() -> Option<Arc<[BrokerInfo]>> + Send + Sync>;

/// This broker as a witness for others.
pub struct WitnessFacts {
    /// Its access to the store.
    pub store: Arc<StoreAccess>,
    /// Its brokers.
    pub brokers: VouchedBrokers,
    /// Whether it refuses most changes of its own clients. It then cannot write for those of another broker.
    pub is_refusing: Box<dyn Fn() -> bool + Send + Sync>,
}

#[async_trait]
impl WitnessService for WitnessFacts {
    async fn witness(&self, _: &PeerNode, question: Bytes) -> Result<Bytes, RpcError> {
        match &question[..] {
            CAN_WRITE => {
                let can_write = !(self.is_refusing)() && self.store.vouch().await;
                Ok(Bytes::from_static(if can_write { YES } else { NO }))
            }
            HAS_SESSION => {
                let brokers = (self.brokers)().map(|all| QueryResult::Brokers(all.to_vec()));
                Ok(brokers.map(|brokers| brokers.encode().into()).unwrap_or_default())
            }
            _ => Err(RpcError::Refused("unknown question to a witness".to_owned())),
        }
    }
}

impl ZoneMember {
    /// Answers the questions of other brokers from now on.
    pub fn offer_witness(&self, facts: WitnessFacts) {
        self.services.offer_witness(Arc::new(facts));
    }

    /// Whether one of these brokers can write to the store. Each may send a probe for it.
    pub async fn any_can_write(&self, brokers: &[BrokerInfo]) -> bool {
        let is_yes = |reply: Bytes| (reply == YES).then_some(());
        self.first_yes(brokers, CAN_WRITE, WITNESS_ANSWER_TIME_MAX, is_yes).await.is_some()
    }

    /// The registered brokers, as the first of these that has a session knows them.
    pub async fn brokers_of_any_with_session(
        &self,
        brokers: &[BrokerInfo],
        within: Duration,
    ) -> Option<Vec<BrokerInfo>> {
        let read = |reply: Bytes| match QueryResult::decode(&reply) {
            Ok(QueryResult::Brokers(brokers)) => Some(brokers),
            Ok(_) | Err(_) => None,
        };
        self.first_yes(brokers, HAS_SESSION, within, read).await
    }

    /// Asks all at once, and returns the first reply that `read` accepts.
    async fn first_yes<T>(
        &self,
        brokers: &[BrokerInfo],
        question: &'static [u8],
        within: Duration,
        read: impl Fn(Bytes) -> Option<T>,
    ) -> Option<T> {
        let mut replies = FuturesUnordered::new();
        for broker in brokers {
            let question = Bytes::from_static(question);
            let peers = self.peers.expecting(broker.author.broker);
            replies.push(async move {
                peers.call(&broker.profile.internal, Method::Witness, question, within).await
            });
        }
        while let Some(reply) = replies.next().await {
            if let Some(yes) = reply.ok().and_then(&read) {
                return Some(yes);
            }
        }
        None
    }
}

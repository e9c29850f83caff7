//! The connections that have not proved a certificate yet.
//!
//! Anybody can open them, so they have a part of the server's places only. When it is full, the address with the most
//! loses its oldest one. A flood therefore closes its own connections, and a node still gets in.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use ottla_model::ClientKey;
use tokio::task::AbortHandle;

use crate::limits::PENDING_CALLERS_MAX;

/// A connection is pending until it drops this.
#[derive(Debug, Default)]
pub(crate) struct PendingMark(Arc<()>);

/// See the module. The oldest come first.
#[derive(Debug, Default)]
pub(crate) struct PendingCallers(VecDeque<(ClientKey, Weak<()>, AbortHandle)>);

impl PendingCallers {
    /// Makes room, and starts the task of a connection.
    pub fn start(&mut self, from: IpAddr, spawn: impl FnOnce(PendingMark) -> AbortHandle) {
        self.0.retain(|(_, mark, _)| mark.strong_count() > 0);
        if self.0.len() >= PENDING_CALLERS_MAX {
            self.close_one();
        }
        let mark = PendingMark::default();
        let watched = Arc::downgrade(&mark.0);
        self.0.push_back((ClientKey::of_peer(from), watched, spawn(mark)));
    }

    fn close_one(&mut self) {
        let mut counts: BTreeMap<ClientKey, usize> = BTreeMap::new();
        for (key, ..) in &self.0 {
            *counts.entry(*key).or_default() += 1;
        }
        let most = counts.values().max();
        let oldest = self.0.iter().position(|(key, ..)| counts.get(key) == most);
        if let Some((.., task)) = oldest.and_then(|place| self.0.remove(place)) {
            task.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test]
    async fn a_flood_closes_its_own_oldest_connection_and_no_admitted_one() {
        let (mut pending, mut tasks) = (PendingCallers::default(), JoinSet::new());
        let mut connect = |host: u8, is_admitted: bool| {
            let mut id = None;
            pending.start([10, 0, 0, host].into(), |mark| {
                let mark = (!is_admitted).then_some(mark);
                let task = tasks.spawn(async move {
                    let _mark = mark;
                    std::future::pending::<()>().await;
                });
                id = Some(task.id());
                task
            });
            id
        };
        connect(1, false);
        connect(2, true);
        let flood: Vec<_> = (0..PENDING_CALLERS_MAX).map(|_| connect(2, false)).collect();
        let closed = tasks.join_next().await.unwrap().unwrap_err();
        assert_eq!(Some(closed.id()), flood[0]);
        assert_eq!(pending.0.len(), PENDING_CALLERS_MAX);
    }
}

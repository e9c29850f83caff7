//! The brokers of the view, with the leader epoch.

use std::sync::Arc;

use ottla_control_api::BrokerInfo;
use ottla_control_api::view::ClusterView;
use ottla_model::{BrokerId, LeaderEpoch};

/// The brokers and the leader epoch at one log entry. A list keeps its pointer while none of its brokers changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokersSnapshot {
    /// The registered brokers, draining ones included, by id.
    pub registered: Arc<[BrokerInfo]>,
    /// The brokers that are fenced and not forgotten, by id; none below feature level 9.
    pub absent: Arc<[BrokerInfo]>,
    /// The leader epoch of all partitions. It also rises with a reassignment, which changes neither list.
    pub leader_epoch: LeaderEpoch,
}

impl BrokersSnapshot {
    pub(super) fn of(view: &ClusterView) -> Self {
        Self {
            registered: view.brokers.as_slice().into(),
            absent: Arc::clone(&view.absent_brokers),
            leader_epoch: view.leader_epoch,
        }
    }

    /// Adds a registered broker, or replaces its entry.
    pub(super) fn register(&mut self, broker: &BrokerInfo) {
        self.registered = replaced(&self.registered, broker.author.broker, Some(broker));
        self.absent = replaced(&self.absent, broker.author.broker, None);
    }

    pub(super) fn unregister(&mut self, id: BrokerId) {
        self.registered = replaced(&self.registered, id, None);
    }

    pub(super) fn add_absent(&mut self, broker: &BrokerInfo) {
        self.absent = replaced(&self.absent, broker.author.broker, Some(broker));
    }
}

/// A list with another entry for an id; `None` removes it.
fn replaced(list: &[BrokerInfo], id: BrokerId, entry: Option<&BrokerInfo>) -> Arc<[BrokerInfo]> {
    let others = list.iter().filter(|broker| broker.author.broker != id);
    let mut all: Vec<BrokerInfo> = others.chain(entry).cloned().collect();
    all.sort_by_key(|broker| broker.author.broker);
    all.into()
}

#[cfg(test)]
mod tests {
    use ottla_test_kit::values::broker;

    use super::*;

    #[test]
    fn a_broker_is_absent_from_its_fence_until_its_registration() {
        let mut brokers = BrokersSnapshot::default();
        for id in [3, 1, 2] {
            brokers.register(&broker(id, "a"));
            brokers.unregister(BrokerId(id));
            brokers.add_absent(&broker(id, "a"));
        }
        brokers.register(&broker(2, "b"));
        assert_eq!(*brokers.registered, [broker(2, "b")]);
        assert_eq!(*brokers.absent, [broker(1, "a"), broker(3, "a")]);
    }
}

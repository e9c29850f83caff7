//! The bytes in the bucket that each namespace is charged for.

use std::collections::BTreeMap;

use ottla_control_api::ClusterTopic;
use ottla_model::NamespaceName;

use crate::State;
use crate::namespace_usage::{HeldAmount, sum};

impl State {
    /// The use of each namespace's `stored.bytes`. It walks over all partitions.
    pub(crate) fn stored_bytes_by_namespace(&self) -> BTreeMap<NamespaceName, HeldAmount> {
        let topics = self.topics.iter().filter(|topic| !ClusterTopic::has_id(topic.info().id));
        sum(topics.map(|topic| {
            let bytes = topic.partitions().map(|(_, partition)| partition.extents().bytes());
            (topic.info().name.as_str(), HeldAmount { count: bytes.sum(), bytes: 0 })
        }))
    }
}

//! The replicas that somebody has chosen for partitions.
//!
//! From feature level 9 the state keeps them with the topic. The config `ottla.replicas` has those of earlier levels,
//! and those that a client sets as a config. The stored list of a partition overrides its list in the config.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::topic_configs::REPLICAS;
use ottla_control_api::view::TopicInfo;
use ottla_format::command::ReplicaAssignment;
use ottla_model::BrokerId;

/// A list of only this id sets the number of a partition's replicas, and leaves their choice to the cluster.
pub(crate) const ANY_BROKER: BrokerId = BrokerId(-1);

/// The chosen replicas of a topic's partitions.
pub(crate) struct ChosenReplicas {
    stored: Arc<ReplicaAssignment>,
    config: Option<String>,
    of_config: ReplicaAssignment,
}

impl ChosenReplicas {
    pub fn of(topic: &TopicInfo) -> Self {
        let config = topic.configs.get(REPLICAS).cloned();
        let of_config = config.as_deref().map(parse).unwrap_or_default();
        Self { stored: topic.assignment.clone(), config, of_config }
    }

    /// Whether the topic has the same ones. Stored lists are compared by their pointer: they can be very long.
    pub fn is_of(&self, topic: &TopicInfo) -> bool {
        let are_empty = self.stored.is_empty() && topic.assignment.is_empty();
        (are_empty || Arc::ptr_eq(&self.stored, &topic.assignment))
            && self.config.as_ref() == topic.configs.get(REPLICAS)
    }

    /// The replicas of a partition, at least one; `None` when the cluster chooses them.
    pub fn get(&self, index: i32) -> Option<&[BrokerId]> {
        self.list(index).filter(|list| !is_count(list))
    }

    /// The number of replicas of a partition, when only that is set.
    pub fn length(&self, index: i32) -> Option<usize> {
        self.list(index).filter(|list| is_count(list)).map(<[_]>::len)
    }

    /// An upper bound on [`Self::length`].
    pub fn length_max(&self) -> usize {
        let lists = self.stored.values().chain(self.of_config.values());
        lists.filter(|list| is_count(list)).map(Vec::len).max().unwrap_or(0)
    }

    fn list(&self, index: i32) -> Option<&[BrokerId]> {
        self.stored.get(&index).or_else(|| self.of_config.get(&index)).map(Vec::as_slice)
    }

    /// An upper bound on the replicas of all partitions.
    pub fn count(&self) -> usize {
        self.stored.values().chain(self.of_config.values()).map(Vec::len).sum()
    }

    /// All lists after these changes, as a value of `ottla.replicas`. An empty list removes that of its partition.
    pub fn as_config(&self, changes: &ReplicaAssignment) -> String {
        let lists: BTreeMap<_, _> =
            self.of_config.iter().chain(&*self.stored).chain(changes).collect();
        config_text(lists)
    }
}

fn is_count(list: &[BrokerId]) -> bool {
    list.iter().all(|broker| *broker == ANY_BROKER)
}

/// Lists as a value of `ottla.replicas`: `0:2:1,3:1`.
pub(crate) fn config_text<'a>(
    lists: impl IntoIterator<Item = (&'a i32, &'a Vec<BrokerId>)>,
) -> String {
    let lists = lists.into_iter().filter(|(_, brokers)| !brokers.is_empty());
    let texts = lists.map(|(index, brokers)| {
        let brokers: String = brokers.iter().map(|broker| format!(":{broker}")).collect();
        format!("{index}{brokers}")
    });
    texts.collect::<Vec<_>>().join(",")
}

/// The reverse of [`config_text`]. Unreadable parts do not count.
fn parse(config: &str) -> ReplicaAssignment {
    let of_partition = |text: &str| {
        let mut numbers = text.trim().split(':').map(str::parse::<i32>);
        let index = numbers.next()?.ok()?;
        let brokers: Vec<BrokerId> = numbers.map_while(Result::ok).map(BrokerId).collect();
        (!brokers.is_empty()).then_some((index, brokers))
    };
    config.split(',').filter_map(of_partition).collect()
}

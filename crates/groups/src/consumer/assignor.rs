//! The assignors: the rules by which a group's partitions are divided among its members.
//!
//! Sources: `UniformAssignor`, `RangeAssignor`.

use std::collections::BTreeSet;

use ottla_model::{PartitionId, PartitionIndex, TopicId};

use super::simple::simple;
use super::subscriptions::SubscribedTopics;
use super::topic_classes::TopicClasses;
use super::uniform::uniform;

/// An assignor of the coordinator. Members may name the one that they prefer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Assignor {
    /// Members get the same number of partitions, and keep those that they have.
    #[default]
    Uniform,
    /// Members get neighbouring partitions of each topic. Topics with as many partitions and the same
    /// members are divided in the same way.
    Range,
    /// That of share groups: a partition may have several members.
    Simple,
}

/// A member, as an assignor sees it.
pub(super) struct Subscriber<'a> {
    /// Its instance id, or its member id. It is the same after a restart of a static member.
    pub name: &'a str,
    /// The place of its regular expression in [`SubscribedTopics::matched`].
    pub expression: Option<usize>,
    /// The existing topics that it names.
    pub named: BTreeSet<TopicId>,
    /// Its part of the assignment before.
    pub current: &'a BTreeSet<PartitionId>,
}

impl Subscriber<'_> {
    /// Whether its expression matches a topic.
    pub fn matches(&self, topic: &TopicId, topics: &SubscribedTopics) -> bool {
        self.expression.is_some_and(|place| topics.matched[place].contains(topic))
    }
}

impl Assignor {
    /// Those of consumer groups, the default first.
    pub const ALL: [Self; 2] = [Self::Uniform, Self::Range];

    /// The name in Kafka's protocol.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
            Self::Simple => "simple",
        }
    }

    /// The assignor with a name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|assignor| assignor.name() == name)
    }

    /// Divides the partitions of topics. Returns the part of each subscriber, in their order. The result
    /// depends on the arguments alone. With the result as `current` it is the same again, unless
    /// balancing stopped early.
    pub(super) fn assign(
        self,
        subscribers: &[Subscriber<'_>],
        topics: &SubscribedTopics,
    ) -> Vec<BTreeSet<PartitionId>> {
        match self {
            Self::Uniform => uniform(subscribers, topics),
            Self::Range => range(subscribers, topics),
            Self::Simple => simple(subscribers, topics),
        }
    }
}

fn range(subscribers: &[Subscriber<'_>], topics: &SubscribedTopics) -> Vec<BTreeSet<PartitionId>> {
    let mut by_name: Vec<usize> = (0..subscribers.len()).collect();
    by_name.sort_by_key(|at| subscribers[*at].name);
    let classes = TopicClasses::new(subscribers, &by_name, topics);
    let mut parts = vec![BTreeSet::new(); subscribers.len()];
    for class in &classes.classes {
        let partitions_of = |topic: &TopicId| {
            let partitions = topics.partitions.get(topic).copied().unwrap_or(0);
            usize::try_from(partitions).unwrap_or(0)
        };
        // No topic of the class has a partition for further subscribers.
        let most = class.topics.iter().map(partitions_of).max().unwrap_or(0);
        let lists = classes.subscribers_of(class);
        let mut takers: Vec<usize> =
            lists.flat_map(|list| list.iter().take(most)).copied().collect();
        takers.sort_by_key(|at| subscribers[*at].name);
        for topic in &class.topics {
            let partitions = partitions_of(topic);
            let (each, more) = (partitions / class.subscribers, partitions % class.subscribers);
            let mut indexes = (0..).map(PartitionIndex);
            for (place, at) in takers.iter().take(partitions).enumerate() {
                let length = each + usize::from(place < more);
                let range = indexes.by_ref().take(length);
                parts[*at].extend(range.map(|index| PartitionId { topic: *topic, index }));
            }
        }
    }
    parts
}

//! Topics with the same subscribers, for the assignors.
//!
//! A thousand members may match ten thousand topics, and every join computes the assignment anew. So nothing here has
//! an entry for each member and topic: a class names the regular expressions that match it instead of their
//! members. Only topics that a member names count for each member, and the size of subscriptions bounds those.

use std::collections::BTreeMap;

use ottla_model::{PartitionId, PartitionIndex, TopicId};

use super::assignor::Subscriber;
use super::subscriptions::SubscribedTopics;

/// Topics with the same subscribers.
pub(super) struct TopicClass {
    /// The expressions that match them, by their places in [`SubscribedTopics::matched`].
    pub expressions: Vec<usize>,
    /// The places of further subscribers, which name them.
    pub named_by: Vec<usize>,
    /// The number of all subscribers, at least one.
    pub subscribers: usize,
    pub topics: Vec<TopicId>,
}

/// The classes of a group's topics.
pub(super) struct TopicClasses {
    /// The places of the subscribers with each expression.
    pub matchers: Vec<Vec<usize>>,
    /// Those with few subscribers first: their partitions have the least choice.
    pub classes: Vec<TopicClass>,
}

impl TopicClasses {
    /// `order`: the places of all subscribers. Lists of subscribers have the same order.
    pub fn new(subscribers: &[Subscriber<'_>], order: &[usize], topics: &SubscribedTopics) -> Self {
        let mut matchers = vec![Vec::new(); topics.matched.len()];
        let mut named_by: BTreeMap<TopicId, Vec<usize>> = BTreeMap::new();
        for at in order {
            let subscriber = &subscribers[*at];
            if let Some(expression) = subscriber.expression {
                matchers[expression].push(*at);
            }
            // A subscriber counts once, also when it names a topic that its expression matches.
            for topic in subscriber.named.iter().filter(|topic| !subscriber.matches(topic, topics))
            {
                named_by.entry(*topic).or_default().push(*at);
            }
        }
        let mut classes: BTreeMap<(Vec<usize>, Vec<usize>), Vec<TopicId>> = BTreeMap::new();
        for topic in topics.partitions.keys() {
            let matching = |place: &usize| topics.matched[*place].contains(topic);
            let expressions = (0..topics.matched.len()).filter(matching).collect();
            let further = named_by.remove(topic).unwrap_or_default();
            classes.entry((expressions, further)).or_default().push(*topic);
        }
        let classes = classes.into_iter().map(|((expressions, named_by), topics)| {
            let matching: usize = expressions.iter().map(|place| matchers[*place].len()).sum();
            let subscribers = matching + named_by.len();
            TopicClass { expressions, named_by, subscribers, topics }
        });
        let mut classes: Vec<TopicClass> = classes.filter(|class| class.subscribers > 0).collect();
        classes.sort_by_key(|class| class.subscribers);
        Self { matchers, classes }
    }

    /// The places of a class's subscribers, in several lists. Each subscriber is in one.
    pub fn subscribers_of<'a>(
        &'a self,
        class: &'a TopicClass,
    ) -> impl Iterator<Item = &'a [usize]> {
        let matching = class.expressions.iter().map(|place| self.matchers[*place].as_slice());
        matching.chain([class.named_by.as_slice()])
    }
}

impl TopicClass {
    /// The partitions of all its topics.
    pub fn partitions(&self, topics: &SubscribedTopics) -> impl Iterator<Item = PartitionId> {
        self.topics.iter().flat_map(|topic| {
            let count = topics.partitions.get(topic).copied().unwrap_or(0);
            (0..count).map(|index| PartitionId { topic: *topic, index: PartitionIndex(index) })
        })
    }
}

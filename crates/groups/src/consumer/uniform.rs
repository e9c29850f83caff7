//! The uniform assignor: as many partitions for each member as for the others, with few moves.
//!
//! Topics with the same subscribers form a *class*. In each class, partitions without an owner go to the
//! members with the fewest partitions. Then members with the most give partitions to those with the
//! fewest, until the difference is one. With equal subscriptions there is one class, and no other
//! assignment with these sizes moves fewer partitions. Otherwise the classes are balanced in turns, those
//! with few subscribers first.

use std::collections::{BTreeMap, BTreeSet};

use ottla_model::PartitionId;

use super::assignor::Subscriber;
use super::subscriptions::SubscribedTopics;
use super::topic_classes::{TopicClass, TopicClasses};
use crate::limits::BALANCE_ROUNDS_MAX;

/// The places of subscribers, each behind the number of its partitions.
type ByLoad = BTreeSet<(usize, usize)>;

/// An assignment in progress. Subscribers are named by their places.
struct Division<'a> {
    subscribers: &'a [Subscriber<'a>],
    topics: &'a SubscribedTopics,
    owners: BTreeMap<PartitionId, usize>,
    /// The number of partitions of each subscriber.
    loads: Vec<usize>,
    /// The subscribers with each expression. All classes that it matches share them.
    matchers: Vec<ByLoad>,
}

pub(super) fn uniform(
    subscribers: &[Subscriber<'_>],
    topics: &SubscribedTopics,
) -> Vec<BTreeSet<PartitionId>> {
    let order: Vec<usize> = (0..subscribers.len()).collect();
    let TopicClasses { classes, .. } = TopicClasses::new(subscribers, &order, topics);
    let mut division = Division::keep(subscribers, topics);
    for class in &classes {
        division.fill(class);
    }
    for _ in 0..BALANCE_ROUNDS_MAX {
        let moved: usize = classes.iter().map(|class| division.balance(class)).sum();
        if moved == 0 || classes.len() == 1 {
            break;
        }
    }
    let mut parts = vec![BTreeSet::new(); subscribers.len()];
    for (partition, owner) in division.owners {
        parts[owner].insert(partition);
    }
    parts
}

impl<'a> Division<'a> {
    /// The part of the assignment before that is still possible.
    fn keep(subscribers: &'a [Subscriber<'a>], topics: &'a SubscribedTopics) -> Self {
        let mut division = Self {
            subscribers,
            topics,
            owners: BTreeMap::new(),
            loads: vec![0; subscribers.len()],
            matchers: vec![ByLoad::new(); topics.matched.len()],
        };
        for (at, subscriber) in subscribers.iter().enumerate() {
            let exists = |id: &PartitionId| {
                let partitions = topics.partitions.get(&id.topic);
                partitions.is_some_and(|count| (0..*count).contains(&id.index.0))
            };
            let kept = subscriber.current.iter().filter(|id| {
                subscriber.named.contains(&id.topic) || subscriber.matches(&id.topic, topics)
            });
            for partition in kept.filter(|id| exists(id)) {
                division.owners.entry(*partition).or_insert_with(|| {
                    division.loads[at] += 1;
                    at
                });
            }
            if let Some(expression) = subscriber.expression {
                division.matchers[expression].insert((division.loads[at], at));
            }
        }
        division
    }

    fn by_load(&self, places: impl Iterator<Item = usize>) -> ByLoad {
        places.map(|at| (self.loads[at], at)).collect()
    }

    /// The subscriber of a class with the fewest partitions, behind their number. `named_by`: the subscribers that
    /// name its topics.
    fn fewest(&self, class: &TopicClass, named_by: &ByLoad) -> Option<(usize, usize)> {
        let matching = class.expressions.iter().filter_map(|place| self.matchers[*place].first());
        matching.chain(named_by.first()).min().copied()
    }

    fn set_load(&mut self, at: usize, load: usize, named_by: &mut ByLoad) {
        let before = std::mem::replace(&mut self.loads[at], load);
        if named_by.remove(&(before, at)) {
            named_by.insert((load, at));
        }
        if let Some(expression) = self.subscribers[at].expression {
            self.matchers[expression].remove(&(before, at));
            self.matchers[expression].insert((load, at));
        }
    }

    /// Gives each partition without an owner to the subscriber with the fewest.
    fn fill(&mut self, class: &TopicClass) {
        let mut named_by = self.by_load(class.named_by.iter().copied());
        for partition in class.partitions(self.topics) {
            if self.owners.contains_key(&partition) {
                continue;
            }
            let Some((load, taker)) = self.fewest(class, &named_by) else { return };
            self.owners.insert(partition, taker);
            self.set_load(taker, load + 1, &mut named_by);
        }
    }

    /// Moves partitions of a class from subscribers with the most to those with the fewest. Returns the
    /// number of moves.
    fn balance(&mut self, class: &TopicClass) -> usize {
        let mut owned: BTreeMap<usize, Vec<PartitionId>> = BTreeMap::new();
        for partition in class.partitions(self.topics) {
            if let Some(owner) = self.owners.get(&partition) {
                owned.entry(*owner).or_default().push(partition);
            }
        }
        let mut givers = self.by_load(owned.keys().copied());
        let mut named_by = self.by_load(class.named_by.iter().copied());
        let mut moved = 0;
        while let (Some((most, giver)), Some((fewest, taker))) =
            (givers.pop_last(), self.fewest(class, &named_by))
        {
            if most <= fewest + 1 {
                break;
            }
            // A giver without further partitions of this class leaves the set.
            let Some(partition) = owned.get_mut(&giver).and_then(Vec::pop) else { continue };
            self.owners.insert(partition, taker);
            owned.entry(taker).or_default().push(partition);
            for (at, before, after) in [(giver, most, most - 1), (taker, fewest, fewest + 1)] {
                self.set_load(at, after, &mut named_by);
                givers.remove(&(before, at));
                givers.insert((after, at));
            }
            moved += 1;
        }
        moved
    }
}

//! The assignors over random groups: every partition with a subscriber has one owner who subscribes to it,
//! loads are even, and an assignment that is computed again is the same.

use std::collections::{BTreeMap, BTreeSet};

use ottla_env::Random;
use ottla_model::{PartitionId, TopicId};

use crate::consumer::Assignor;
use crate::consumer::assignor::Subscriber;
use crate::consumer::subscriptions::SubscribedTopics;

const RUNS: u64 = 2_000;

struct RandomGroup {
    topics: BTreeMap<TopicId, i32>,
    /// Every second member subscribes by an expression, and names one of its topics besides.
    has_expressions: bool,
    /// Name and topics of each member.
    members: Vec<(String, BTreeSet<TopicId>)>,
    parts: Vec<BTreeSet<PartitionId>>,
}

impl RandomGroup {
    /// With equal subscriptions for an even seed.
    fn new(seed: u64) -> (Self, Random) {
        let random = Random::seeded(seed);
        let topics = 1 + random.below(4) as u128;
        let count = |random: &Random| 1 + random.below(9) as i32;
        let topics: BTreeMap<_, _> = (0..topics).map(|id| (TopicId(id), count(&random))).collect();
        let has_expressions = (seed / 2).is_multiple_of(2);
        let mut group = Self { topics, has_expressions, members: Vec::new(), parts: Vec::new() };
        for _ in 0..1 + random.below(6) {
            group.add_member(&random, seed.is_multiple_of(2));
        }
        (group, random)
    }

    fn add_member(&mut self, random: &Random, takes_all: bool) {
        let topics = self.topics.keys().filter(|_| takes_all || random.chance(0.6)).copied();
        self.members.push((format!("m{}", random.below(1 << 40)), topics.collect()));
        self.parts.push(BTreeSet::new());
    }

    fn assign(&mut self, assignor: Assignor) -> usize {
        let partitions = self.topics.clone();
        let mut topics = SubscribedTopics { partitions, ..SubscribedTopics::default() };
        let mut subscribers = Vec::new();
        let members = self.members.iter().zip(&self.parts).enumerate();
        for (at, ((name, subscribed), current)) in members {
            let mut subscriber =
                Subscriber { name, expression: None, named: subscribed.clone(), current };
            if self.has_expressions && at.is_multiple_of(2) {
                let known = topics.matched.iter().position(|matched| matched == subscribed);
                subscriber.expression = known.or(Some(topics.matched.len()));
                if known.is_none() {
                    topics.matched.push(subscribed.clone());
                }
                subscriber.named = subscribed.iter().take(1).copied().collect();
            }
            subscribers.push(subscriber);
        }
        let parts = assignor.assign(&subscribers, &topics);
        let kept = self.parts.iter().zip(&parts).map(|(old, new)| old.intersection(new).count());
        let moved = self.parts.iter().map(BTreeSet::len).sum::<usize>() - kept.sum::<usize>();
        self.parts = parts;
        moved
    }

    fn check(&self) {
        let mut owned = BTreeSet::new();
        for ((_, topics), part) in self.members.iter().zip(&self.parts) {
            for partition in part {
                assert!(topics.contains(&partition.topic), "not subscribed");
                assert!(owned.insert(*partition), "two owners");
            }
        }
        let has_subscriber =
            |id: &TopicId| self.members.iter().any(|(_, topics)| topics.contains(id));
        let wanted = self.topics.iter().filter(|(id, _)| has_subscriber(id));
        assert_eq!(owned.len(), wanted.map(|(_, count)| *count as usize).sum::<usize>());
    }

    fn loads(&self) -> Vec<usize> {
        self.parts.iter().map(BTreeSet::len).collect()
    }

    /// No partition can move to a member that has two fewer than its owner.
    fn check_balance(&self) {
        let loads = self.loads();
        for (owner, part) in self.parts.iter().enumerate() {
            for partition in part {
                let subscribers = self.members.iter().zip(&loads);
                let of_topic =
                    subscribers.filter(|((_, topics), _)| topics.contains(&partition.topic));
                let fewest = of_topic.map(|(_, load)| *load).min().unwrap();
                assert!(loads[owner] <= fewest + 1, "{loads:?}");
            }
        }
    }
}

#[test]
fn every_assignment_is_complete_even_and_stable() {
    for seed in 0..RUNS {
        let (mut group, random) = RandomGroup::new(seed);
        for assignor in Assignor::ALL {
            group.assign(assignor);
            group.check();
            if assignor == Assignor::Uniform {
                group.check_balance();
            }
            let parts = group.parts.clone();
            assert_eq!(group.assign(assignor), 0);
            assert_eq!(group.parts, parts, "seed {seed}");
        }
        group.assign(Assignor::Uniform);
        group.add_member(&random, seed.is_multiple_of(2));
        let moved = group.assign(Assignor::Uniform);
        group.check();
        group.check_balance();
        if seed.is_multiple_of(2) {
            // Only the new member's partitions move.
            assert_eq!(moved, *group.loads().last().unwrap(), "seed {seed}");
        }
        group.parts.remove(0);
        group.members.remove(0);
        let moved = group.assign(Assignor::Uniform);
        assert!(!seed.is_multiple_of(2) || moved == 0, "seed {seed}: others keep theirs");
    }
}

#[test]
fn range_divides_topics_alike() {
    let partitions = BTreeMap::from([(TopicId(1), 5), (TopicId(2), 5)]);
    let topics = SubscribedTopics { partitions, ..SubscribedTopics::default() };
    let none = BTreeSet::new();
    let named: BTreeSet<TopicId> = topics.partitions.keys().copied().collect();
    let subscriber =
        |name| Subscriber { name, expression: None, named: named.clone(), current: &none };
    let parts = Assignor::Range.assign(&[subscriber("b"), subscriber("a")], &topics);
    let indexes = |part: &BTreeSet<PartitionId>, topic| -> Vec<i32> {
        part.iter().filter(|id| id.topic == TopicId(topic)).map(|id| id.index.0).collect()
    };
    for topic in [1, 2] {
        assert_eq!(indexes(&parts[1], topic), [0, 1, 2]);
        assert_eq!(indexes(&parts[0], topic), [3, 4]);
    }
}

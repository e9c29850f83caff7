//! The assignor of share groups.
//!
//! All partitions of a topic have the same number of members: the fewest with which each subscriber has a partition.
//! Members keep what they have, as far as the balance allows.

use std::collections::{BTreeMap, BTreeSet};

use ottla_model::{PartitionId, PartitionIndex, TopicId};

use super::assignor::Subscriber;
use super::subscriptions::SubscribedTopics;

pub(super) fn simple(
    subscribers: &[Subscriber<'_>],
    topics: &SubscribedTopics,
) -> Vec<BTreeSet<PartitionId>> {
    let mut by_topic: BTreeMap<TopicId, Vec<usize>> = BTreeMap::new();
    for (at, subscriber) in subscribers.iter().enumerate() {
        subscriber.named.iter().for_each(|topic| by_topic.entry(*topic).or_default().push(at));
    }
    let mut parts = vec![BTreeSet::new(); subscribers.len()];
    for (topic, members) in by_topic {
        let Some(count @ 1..) = topics.partitions.get(&topic).map(|count| *count as usize) else {
            continue;
        };
        let partition = |index: usize| PartitionId { topic, index: PartitionIndex(index as i32) };
        let sharing = members.len().div_ceil(count);
        let (each, mut more) = (count * sharing / members.len(), count * sharing % members.len());
        let mut vacancies = vec![sharing; count];
        // The partitions in this topic, those in all topics, and the member.
        let mut loads = BTreeSet::new();
        for at in members {
            let mut load = 0;
            for kept in subscribers[at].current.range(partition(0)..partition(count)) {
                let vacant = &mut vacancies[kept.index.0 as usize];
                if *vacant > 0 && load < each + more.min(1) {
                    (*vacant, load) = (*vacant - 1, load + 1);
                    parts[at].insert(*kept);
                }
            }
            more -= usize::from(load > each);
            loads.insert((load, parts[at].len(), at));
        }
        for (index, vacant) in vacancies.into_iter().enumerate() {
            let free = loads.iter().filter(|(.., at)| !parts[*at].contains(&partition(index)));
            for taker @ (load, total, at) in free.take(vacant).copied().collect::<Vec<_>>() {
                loads.remove(&taker);
                loads.insert((load + 1, total + 1, at));
                parts[at].insert(partition(index));
            }
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assign(current: &[BTreeSet<PartitionId>], partitions: usize) -> Vec<BTreeSet<PartitionId>> {
        let member = |current| Subscriber {
            name: "",
            expression: None,
            named: [TopicId(1)].into(),
            current,
        };
        let topics = SubscribedTopics {
            partitions: [(TopicId(1), partitions as i32)].into(),
            ..Default::default()
        };
        simple(&current.iter().map(member).collect::<Vec<_>>(), &topics)
    }

    #[test]
    fn every_member_has_a_partition_and_all_partitions_have_equally_many_members() {
        for partitions in 1..13 {
            let mut parts = Vec::new();
            for members in (1..30).chain((1..30).rev().step_by(3)) {
                parts.resize(members, BTreeSet::new());
                parts = assign(&parts, partitions);
                assert!(parts.iter().all(|part| !part.is_empty()), "{members} on {partitions}");
                for index in 0..partitions as i32 {
                    let sharing = parts.iter().flatten().filter(|one| one.index.0 == index).count();
                    assert_eq!(sharing, members.div_ceil(partitions));
                }
            }
        }
    }

    #[test]
    fn a_new_member_moves_no_partition_between_the_others() {
        let mut before = assign(&vec![BTreeSet::new(); 3], 12);
        before.push(BTreeSet::new());
        let after = assign(&before, 12);
        assert!((0..3).all(|at| after[at].is_subset(&before[at])));
        assert!(after.iter().all(|part| part.len() == 3));
        assert_eq!(assign(&after, 12), after);
    }
}

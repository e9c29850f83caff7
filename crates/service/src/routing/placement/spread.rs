//! The leaders of a topic's partitions: for clients without a zone, and in each zone.
//!
//! Each partition in turn takes the broker with its highest weight that still has room (rendezvous hashing with bounded
//! loads). So the brokers' shares differ by one partition at most, and a change of brokers moves few others than it must.

use std::cmp::Reverse;

use ottla_model::{BrokerId, RendezvousKey, TopicId};

/// A broker, with the number of its zone.
#[derive(Clone, Copy)]
pub(super) struct Replica {
    pub broker: BrokerId,
    pub zone: u32,
}

/// The weights of brokers for a partition.
pub(super) fn partition_key(topic: TopicId, index: i32) -> RendezvousKey {
    RendezvousKey::new(topic.0.to_be_bytes().into_iter().chain(index.to_be_bytes()))
}

/// The choice of leaders for one topic.
#[derive(Clone, Copy)]
pub(super) struct LeaderSpread {
    pub topic: TopicId,
    pub partitions: usize,
    pub zones: usize,
    /// Without it every broker has room, as in earlier releases.
    pub is_even: bool,
}

/// The leader of each partition.
pub(super) struct TopicLeaders {
    of_all: Vec<BrokerId>,
    /// Empty for a zone without a candidate.
    by_zone: Vec<Vec<BrokerId>>,
}

impl TopicLeaders {
    /// The leader in a zone, or of all zones if that has none. `None`: the partition does not exist.
    pub fn get(&self, index: usize, zone: Option<u32>) -> Option<BrokerId> {
        let near = zone.and_then(|zone| self.by_zone[zone as usize].get(index));
        near.or(self.of_all.get(index)).copied()
    }

    /// The number of its entries.
    pub fn size(&self) -> usize {
        self.of_all.len() * (self.by_zone.len() + 1)
    }
}

impl LeaderSpread {
    /// The leaders among some brokers, by id. The leader of all zones also leads in its own.
    pub fn leaders(self, candidates: &[Replica]) -> TopicLeaders {
        let of_all = self.fill(candidates, None, &[]);
        let by_zone =
            (0..self.zones as u32).map(|zone| self.fill(candidates, Some(zone), &of_all)).collect();
        TopicLeaders { of_all, by_zone }
    }

    /// The same while only some of the brokers serve. Those keep their partitions.
    pub fn substitutes(self, serving: &[Replica], usual: &TopicLeaders) -> TopicLeaders {
        let by_zone =
            (0..).zip(&usual.by_zone).map(|(zone, usual)| self.fill(serving, Some(zone), usual));
        TopicLeaders { of_all: self.fill(serving, None, &usual.of_all), by_zone: by_zone.collect() }
    }

    /// A leader for each partition among the candidates of a zone, or among all. Its entry in `wanted` stays if it is one.
    fn fill(self, candidates: &[Replica], zone: Option<u32>, wanted: &[BrokerId]) -> Vec<BrokerId> {
        let within =
            candidates.iter().filter(|replica| zone.is_none_or(|zone| replica.zone == zone));
        let brokers: Vec<BrokerId> = within.map(|replica| replica.broker).collect();
        let Some(share) = self.partitions.checked_div(brokers.len()) else { return Vec::new() };
        let kept = |index: usize| brokers.binary_search(wanted.get(index)?).ok();
        let mut loads = vec![0; brokers.len()];
        (0..self.partitions).filter_map(kept).for_each(|at| loads[at] += 1);
        // So many more brokers may lead one partition beyond the share.
        let mut extra = (self.partitions % brokers.len())
            .saturating_sub(loads.iter().filter(|load| **load > share).count());
        let mut choose = |index: usize| {
            let key = partition_key(self.topic, index as i32);
            let has_room =
                |at: &usize| !self.is_even || loads[*at] < share + usize::from(extra > 0);
            let best = (0..brokers.len())
                .filter(has_room)
                .min_by_key(|at| Reverse(key.weight(brokers[*at])));
            let best = best.expect("the shares have room for all partitions");
            extra = extra.saturating_sub(usize::from(loads[best] == share));
            loads[best] += 1;
            best
        };
        (0..self.partitions)
            .map(|index| brokers[kept(index).unwrap_or_else(|| choose(index))])
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn brokers(count: i32, zones: u32) -> Vec<Replica> {
        (1..=count).map(|id| Replica { broker: BrokerId(id), zone: id as u32 % zones }).collect()
    }

    fn spread(topic: u128, partitions: usize, zones: u32) -> LeaderSpread {
        LeaderSpread { topic: TopicId(topic), partitions, zones: zones as usize, is_even: true }
    }

    fn assert_even(leaders: &TopicLeaders, candidates: &[Replica]) {
        let by_zone = (0..).map(Some).zip(&leaders.by_zone);
        for (zone, list) in by_zone.chain([(None, &leaders.of_all)]) {
            let near =
                candidates.iter().filter(|replica| zone.is_none_or(|zone| replica.zone == zone));
            let loads: Vec<usize> = near
                .map(|replica| list.iter().filter(|id| **id == replica.broker).count())
                .collect();
            assert_eq!(loads.iter().sum::<usize>(), list.len());
            assert!(
                loads.iter().all(|load| loads.iter().all(|other| *load <= other + 1)),
                "{loads:?}"
            );
        }
    }

    #[test]
    fn shares_differ_by_one_at_most_and_a_stop_moves_only_the_partitions_of_its_broker() {
        for (count, zones) in [(3, 1), (4, 3), (7, 2), (12, 3)] {
            for partitions in 1..60 {
                let all = brokers(count, zones);
                let spread = spread(partitions as u128, partitions, zones);
                let usual = spread.leaders(&all);
                assert_even(&usual, &all);
                let during = spread.substitutes(&all[1..], &usual);
                assert_even(&during, &all[1..]);
                for (index, zone) in
                    (0..partitions).flat_map(|index| [(index, None), (index, Some(0))])
                {
                    let before = usual.get(index, zone);
                    assert!(before == Some(BrokerId(1)) || before == during.get(index, zone));
                }
            }
        }
    }

    #[test]
    fn a_tenth_broker_moves_little_more_than_a_tenth() {
        let [nine, ten] =
            [9, 10].map(|count| spread(7, 1_000, 1).leaders(&brokers(count, 1)).of_all);
        let moved = nine.iter().zip(&ten).filter(|(before, after)| before != after).count();
        assert!((100..160).contains(&moved), "{moved}");
    }
}

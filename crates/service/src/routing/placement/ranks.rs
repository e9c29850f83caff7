//! The leader and the replicas of each partition of a topic.
//!
//! Brokers are ranked for a partition: its [leader](super::spread) in each zone first, then the others by rendezvous hashing.
//!
//! * The *leader* is that of the client's zone, or of all when that zone has no serving broker.
//! * The *replicas* are the best known brokers, that of the client's zone first. A broker that is drained or stopped
//!   is still known, so it stays in its lists, as an offline replica. Its substitute may be outside the list.
//! * *Placeholder* ids fill a list that is longer than the cluster has brokers. They count as in sync: the object
//!   store has the copies, and an alert about them could never be cleared.
//!
//! [Chosen replicas](super::assignment) replace the ranked ones. The first that serves in the client's zone leads,
//! otherwise the first that serves, otherwise the ranked leader.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_control_api::BrokerInfo;
use ottla_control_api::view::TopicInfo;
use ottla_model::{Az, BrokerId, TopicId};

use super::assignment::ChosenReplicas;
use super::spread::{LeaderSpread, Replica, TopicLeaders, partition_key};
use crate::limits::{AWAY_BROKERS_LISTED_MAX, PADDED_REPLICAS_MAX};

/// The lowest id of a placeholder. Automatic node ids have nine digits, and fixed ones should have fewer.
const FIRST_PLACEHOLDER: i32 = 2_000_000_001;

/// Nobody declares the replication factor of this topic, so its lists have no placeholders.
const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The brokers that can be replicas.
pub struct RankedBrokers {
    /// The zones of the known ones, in order.
    zones: Vec<Az>,
    /// By id; at least one.
    serving: Vec<Replica>,
    /// Those that serve and those that are away, by id.
    known: Vec<Replica>,
}

impl RankedBrokers {
    /// `others` are drained or absent. Those among them that serve do not count.
    pub fn new<'a>(
        serving: &'a [BrokerInfo],
        others: impl Iterator<Item = &'a BrokerInfo>,
    ) -> Self {
        assert!(!serving.is_empty(), "a partition has a leader at all times");
        let mut seen: BTreeSet<BrokerId> = serving.iter().map(|one| one.author.broker).collect();
        let mut away: Vec<&BrokerInfo> =
            others.filter(|one| seen.insert(one.author.broker)).collect();
        // A crash loop with automatic ids must not displace a stopped broker with a fixed one.
        away.sort_by_key(|one| (one.author.broker.is_automatic(), Reverse(one.author.epoch)));
        away.truncate(AWAY_BROKERS_LISTED_MAX);
        let known: Vec<&BrokerInfo> = serving.iter().chain(away).collect();
        let zones: BTreeSet<&Az> = known.iter().map(|one| &one.profile.az).collect();
        let zones: Vec<Az> = zones.into_iter().cloned().collect();
        let by_id = |brokers: &[&BrokerInfo]| {
            let replicas = brokers.iter().map(|one| {
                let zone = zones.partition_point(|az| *az < one.profile.az);
                Replica { broker: one.author.broker, zone: zone as u32 }
            });
            let mut replicas: Vec<Replica> = replicas.collect();
            replicas.sort_unstable_by_key(|replica| replica.broker);
            replicas
        };
        let (serving, known) = (by_id(&known[..serving.len()]), by_id(&known));
        Self { zones, serving, known }
    }

    /// Whether clients can use this broker.
    pub fn serves(&self, broker: BrokerId) -> bool {
        find(&self.serving, broker).is_some()
    }

    /// Whether this broker serves, is drained, or is absent and not forgotten.
    pub fn knows(&self, broker: BrokerId) -> bool {
        find(&self.known, broker).is_some()
    }

    /// Whether this replica is a broker that does not serve.
    pub fn is_offline(&self, replica: BrokerId) -> bool {
        !self.serves(replica) && (replica.0 < FIRST_PLACEHOLDER || self.knows(replica))
    }

    /// The length of the lists that the cluster chooses for a replication factor.
    pub fn list_length(&self, replication_factor: usize) -> usize {
        replication_factor.clamp(1, self.known.len().max(PADDED_REPLICAS_MAX))
    }

    /// Whether this id can fill a list.
    pub fn is_placeholder(&self, id: BrokerId) -> bool {
        self.placeholders().take(PADDED_REPLICAS_MAX).any(|placeholder| placeholder == id)
    }

    /// Fills a list up to `length` with placeholders, if it has every serving broker.
    pub fn padded(&self, list: &[BrokerId], length: usize) -> Vec<BrokerId> {
        let has_all = self.serving.iter().all(|replica| list.contains(&replica.broker));
        let missing = if has_all { self.list_length(length).saturating_sub(list.len()) } else { 0 };
        let placeholders = self.placeholders().filter(|id| !list.contains(id)).take(missing);
        list.iter().copied().chain(placeholders).collect()
    }

    fn placeholders(&self) -> impl Iterator<Item = BrokerId> {
        (FIRST_PLACEHOLDER..i32::MAX).map(BrokerId).filter(|id| !self.knows(*id))
    }

    /// A client without a zone is near no broker, not even one without a zone.
    fn zone(&self, name: &str) -> Option<u32> {
        self.zones.iter().position(|az| !name.is_empty() && az.0 == name).map(|at| at as u32)
    }

    /// The first known brokers for a partition: its leader of all zones, those of each zone, then the others, each by weight.
    fn rank(
        &self,
        topic: TopicId,
        index: i32,
        leaders: &TopicLeaders,
        kept: usize,
    ) -> impl Iterator<Item = Replica> + use<> {
        let key = partition_key(topic, index);
        let ranked = self.known.iter().map(|replica| {
            let follows = [None, Some(replica.zone)]
                .map(|zone| leaders.get(index as usize, zone) != Some(replica.broker));
            ((follows, Reverse(key.weight(replica.broker)), replica.broker), *replica)
        });
        let mut ranked: Vec<_> = ranked.collect();
        if kept < ranked.len() {
            ranked.select_nth_unstable_by_key(kept, |(rank, _)| *rank);
            ranked.truncate(kept);
        }
        ranked.sort_unstable_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, replica)| replica)
    }
}

fn find(by_id: &[Replica], broker: BrokerId) -> Option<Replica> {
    by_id.binary_search_by_key(&broker, |replica| replica.broker).ok().map(|at| by_id[at])
}

/// The first candidates for each partition of a topic, one partition after the other.
struct RankTable {
    per_partition: usize,
    replicas: Vec<Replica>,
}

impl RankTable {
    /// Keeps `wanted` candidates if there are so many, and at least one of each zone.
    fn new(
        brokers: &RankedBrokers,
        leaders: &TopicLeaders,
        topic: &TopicInfo,
        wanted: usize,
    ) -> Self {
        let per_partition = wanted.max(brokers.zones.len()).min(brokers.known.len());
        let partitions = usize::try_from(topic.partitions).unwrap_or(0);
        let mut replicas = Vec::with_capacity(partitions * per_partition);
        for index in 0..topic.partitions {
            replicas.extend(brokers.rank(topic.id, index, leaders, per_partition));
        }
        Self { per_partition, replicas }
    }

    /// The brokers of a partition, the best of `zone` first. There are none for a partition that does not exist.
    fn of(&self, index: i32, zone: Option<u32>) -> impl Iterator<Item = BrokerId> {
        let mut partitions = self.replicas.chunks_exact(self.per_partition);
        let ranked = usize::try_from(index).ok().and_then(|index| partitions.nth(index));
        let ranked = ranked.unwrap_or_default();
        let near = ranked.iter().position(move |replica| Some(replica.zone) == zone);
        let others = (0..ranked.len()).filter(move |at| Some(*at) != near);
        near.into_iter().chain(others).map(move |at| ranked[at].broker)
    }
}

/// A partition as Metadata and DescribeTopicPartitions show it.
#[derive(Debug, PartialEq, Eq)]
pub struct PartitionState {
    /// A broker that serves.
    pub leader: BrokerId,
    pub replicas: Vec<BrokerId>,
    /// The replicas that are not offline, and the leader.
    pub in_sync: Vec<BrokerId>,
    pub offline: Vec<BrokerId>,
}

/// The ranked brokers of a topic's partitions.
pub struct RankedTopic {
    brokers: Arc<RankedBrokers>,
    partitions: i32,
    replication_factor: i16,
    chosen: ChosenReplicas,
    /// The replicas of a partition that has no chosen ones.
    length: usize,
    /// An upper bound on the replicas of all partitions.
    listed: usize,
    known: RankTable,
    /// `None` while all known brokers serve.
    serving: Option<TopicLeaders>,
}

impl RankedTopic {
    pub(super) fn new(brokers: Arc<RankedBrokers>, topic: &TopicInfo, is_even: bool) -> Self {
        let TopicInfo { partitions, replication_factor, .. } = *topic;
        let mut length = brokers.list_length(usize::try_from(replication_factor).unwrap_or(1));
        if topic.name.as_str() == OFFSETS_TOPIC {
            length = length.min(brokers.known.len());
        }
        let chosen = ChosenReplicas::of(topic);
        let spread = LeaderSpread {
            topic: topic.id,
            partitions: usize::try_from(partitions).unwrap_or(0),
            zones: brokers.zones.len(),
            is_even,
        };
        let leaders = spread.leaders(&brokers.known);
        let known = RankTable::new(&brokers, &leaders, topic, length.max(chosen.length_max()));
        let serving = (brokers.serving.len() < brokers.known.len())
            .then(|| spread.substitutes(&brokers.serving, &leaders));
        let listed = usize::try_from(partitions).unwrap_or(0) * length + chosen.count();
        Self { brokers, partitions, replication_factor, chosen, length, listed, known, serving }
    }

    pub(super) fn is_of(&self, topic: &TopicInfo) -> bool {
        (self.partitions, self.replication_factor) == (topic.partitions, topic.replication_factor)
            && self.chosen.is_of(topic)
    }

    /// The replicas that it keeps in memory, roughly.
    pub(super) fn size(&self) -> usize {
        self.listed.max(self.known.replicas.len())
            + self.serving.as_ref().map_or(0, TopicLeaders::size)
    }

    /// An upper bound on the ids in the [states](Self::state) of all partitions, without their leaders.
    pub fn listed_ids(&self) -> usize {
        2 * self.listed + usize::try_from(self.partitions).unwrap_or(0)
    }

    /// The number of replicas of a partition without chosen ones.
    pub fn default_length(&self) -> usize {
        self.length
    }

    /// The leader of a partition as a client in `zone` sees it; `None` when the partition does not exist.
    pub fn leader(&self, index: i32, zone: &str) -> Option<BrokerId> {
        let zone = self.brokers.zone(zone);
        let chosen = self.chosen.get(index).unwrap_or_default();
        let mut chosen = chosen.iter().filter_map(|id| find(&self.brokers.serving, *id));
        let near = chosen.clone().find(|replica| Some(replica.zone) == zone);
        let ranked = match &self.serving {
            Some(serving) => serving.get(usize::try_from(index).ok()?, zone),
            None => self.known.of(index, zone).next(),
        }?;
        Some(near.or_else(|| chosen.next()).map_or(ranked, |replica| replica.broker))
    }

    /// The replicas of a partition as a client in `zone` sees them, at least one.
    pub fn replicas(&self, index: i32, zone: &str) -> impl Iterator<Item = BrokerId> {
        let chosen = self.chosen.get(index);
        let length =
            if chosen.is_some() { 0 } else { self.chosen.length(index).unwrap_or(self.length) };
        let ranked = self.known.of(index, self.brokers.zone(zone));
        let ranked = ranked.chain(self.brokers.placeholders()).take(length);
        chosen.into_iter().flatten().copied().chain(ranked)
    }

    /// An existing partition as a client in `zone` sees it.
    pub fn state(&self, index: i32, zone: &str) -> PartitionState {
        let leader = self.leader(index, zone).expect("the caller has the topic of the partition");
        let replicas: Vec<BrokerId> = self.replicas(index, zone).collect();
        let (mut in_sync, mut offline) = (Vec::with_capacity(replicas.len()), Vec::new());
        if !replicas.contains(&leader) {
            in_sync.push(leader);
        }
        for replica in &replicas {
            let list = if self.brokers.is_offline(*replica) { &mut offline } else { &mut in_sync };
            list.push(*replica);
        }
        PartitionState { leader, replicas, in_sync, offline }
    }
}

//! The leader and the replicas of a partition, as clients see them.
//!
//! Any broker serves any partition, but Kafka's clients need one leader. Rendezvous hashing chooses
//! it among the brokers of the client's zone. Every broker chooses the same one, and a broker that
//! joins or leaves moves only its own share. The choices for the other zones follow as replicas,
//! all of them in sync.
//!
//! An operator can assign partitions to brokers (`ottla.replicas`). These are the replicas then, in the order
//! of the assignment, as far as they live. The leader is the first one in the client's zone, and without
//! such a one the first of all.
//!
//! The brokers of a partition are ranked once per change of membership. A [`Placement`] keeps the
//! ranks of one membership for the clients of one listener.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ottla_control_api::BrokerInfo;
use ottla_control_api::topic_configs::REPLICAS;
use ottla_control_api::view::TopicInfo;
use ottla_model::{Az, BrokerId, RendezvousKey, TopicId};

use super::cut_off::CutOffBrokers;
use crate::limits::PLACED_REPLICAS_MAX;
use crate::session_status::SessionStatus;

/// The placements for the present membership, by listener.
pub(crate) struct Placements {
    /// This broker. Its clients see it also while no broker is registered: a topic that exists has
    /// a leader at all times.
    pub own: BrokerInfo,
    /// What clients see instead while this broker is cut off.
    pub cut_off: CutOffBrokers,
    /// Whether this broker's session is overdue.
    pub session: SessionStatus,
    by_listener: Mutex<BTreeMap<Arc<str>, Arc<Placement>>>,
}

impl Placements {
    pub fn new(own: BrokerInfo) -> Self {
        let (cut_off, session) = (CutOffBrokers::default(), SessionStatus::default());
        Self { own, cut_off, session, by_listener: Mutex::default() }
    }

    /// The placement for the clients of a listener while these brokers are registered.
    pub fn current(&self, registered: Arc<[BrokerInfo]>, listener: &str) -> Arc<Placement> {
        let registered = self.cut_off.or(registered);
        let mut placements = lock(&self.by_listener);
        match placements.get(listener) {
            Some(placement) if Arc::ptr_eq(&placement.registered, &registered) => placement.clone(),
            _ => {
                let placement = Placement::new(registered, listener, &self.own);
                let placement = Arc::new(placement);
                placements.insert(listener.into(), placement.clone());
                placement
            }
        }
    }
}

/// The brokers that clients may use: those that are not draining, or all when every one is. A
/// process without endpoints, such as a compactor, is never among them.
pub(crate) fn serving(registered: &[BrokerInfo]) -> Vec<BrokerInfo> {
    let serving = || registered.iter().filter(|broker| broker.profile.serves_clients());
    let staying: Vec<BrokerInfo> = serving().filter(|b| !b.draining).cloned().collect();
    if staying.is_empty() { serving().cloned().collect() } else { staying }
}

/// The brokers that the clients of one listener see, and their ranks for each partition.
pub(crate) struct Placement {
    registered: Arc<[BrokerInfo]>,
    /// Those that serve and have the listener, by id; at least one.
    brokers: Vec<BrokerInfo>,
    own: BrokerId,
    /// This broker is drained, and others serve its clients.
    is_drained: bool,
    /// Their zones, in order.
    zones: Vec<Az>,
    ranks: Mutex<TopicRanks>,
}

/// The ranks of the topics that clients have asked for.
#[derive(Default)]
struct TopicRanks {
    by_topic: BTreeMap<TopicId, Arc<RankedTopic>>,
    /// The number of replicas of all of them.
    replicas: usize,
}

/// A broker, with the position of its zone in [`Placement::zones`].
#[derive(Clone, Copy)]
struct Replica {
    broker: BrokerId,
    zone: u32,
}

impl Placement {
    fn new(registered: Arc<[BrokerInfo]>, listener: &str, own: &BrokerInfo) -> Self {
        // Brokers without the client's listener are not shown, as in Kafka.
        let has_listener = |broker: &&BrokerInfo| broker.profile.endpoint(listener).is_some();
        let reachable: Vec<_> = registered.iter().filter(has_listener).cloned().collect();
        let mut brokers = serving(&reachable);
        if brokers.is_empty() {
            brokers.push(own.clone());
        }
        let mut zones: Vec<Az> = brokers.iter().map(|broker| broker.profile.az.clone()).collect();
        zones.sort_unstable();
        zones.dedup();
        let is_own = |broker: &BrokerInfo| broker.author.broker == own.author.broker;
        let drains = registered.iter().any(|broker| broker.draining && is_own(broker));
        let is_drained = drains && !brokers.iter().any(is_own);
        Self {
            registered,
            brokers,
            own: own.author.broker,
            is_drained,
            zones,
            ranks: Mutex::default(),
        }
    }

    /// Whether the clients of this broker should use others.
    pub fn is_drained(&self) -> bool {
        self.is_drained
    }

    /// Whether this broker is the leader of a partition as a client in `zone` sees it.
    pub fn leads(&self, topic: &TopicInfo, index: i32, zone: &str) -> bool {
        self.topic(topic).leader(index, zone) == Some(self.own)
    }

    /// The brokers, by id; at least one.
    pub fn brokers(&self) -> &[BrokerInfo] {
        &self.brokers
    }

    /// Whether clients in a zone are served there.
    pub fn serves(&self, zone: &str) -> bool {
        !zone.is_empty() && self.zones.iter().any(|az| az.0 == zone)
    }

    /// The zone of a registered broker that a tag names. Kafka Connect appends `-configs` and the
    /// like to a client id, so a value also names the longest zone that it begins with, if a hyphen
    /// follows.
    pub fn zone_of_tag(&self, value: &str) -> Option<&str> {
        let named = |az: &&str| {
            let rest = value.strip_prefix(az);
            !az.is_empty() && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
        };
        let zones = self.registered.iter().map(|broker| broker.profile.az.0.as_str());
        zones.filter(named).max_by_key(|az| az.len())
    }

    /// The ranks of a topic's partitions. They are computed for the first client that asks.
    pub fn topic(&self, topic: &TopicInfo) -> Arc<RankedTopic> {
        let mut ranks = lock(&self.ranks);
        if let Some(ranked) = ranks.by_topic.get(&topic.id).filter(|ranked| ranked.is_of(topic)) {
            return ranked.clone();
        }
        let ranked = Arc::new(self.rank(topic));
        if ranks.replicas + ranked.replicas.len() > PLACED_REPLICAS_MAX {
            *ranks = TopicRanks::default();
        }
        ranks.replicas += ranked.replicas.len();
        let before = ranks.by_topic.insert(topic.id, ranked.clone());
        ranks.replicas -= before.map_or(0, |before| before.replicas.len());
        ranked
    }

    fn rank(&self, topic: &TopicInfo) -> RankedTopic {
        let shown = usize::try_from(topic.replication_factor).unwrap_or(1);
        let shown = shown.clamp(1, self.brokers.len());
        // A client of any zone finds a broker of its own.
        let kept = shown.max(self.zones.len());
        let candidates = self.brokers.iter().map(|broker| {
            let zone = self.zones.partition_point(|az| *az < broker.profile.az);
            Replica { broker: broker.author.broker, zone: zone as u32 }
        });
        let candidates: Vec<Replica> = candidates.collect();
        let partitions = usize::try_from(topic.partitions).unwrap_or(0);
        let mut replicas = Vec::with_capacity(partitions * kept);
        for index in 0..topic.partitions {
            let (topic, index) = (topic.id.0.to_be_bytes(), index.to_be_bytes());
            let key = RendezvousKey::new(topic.into_iter().chain(index));
            replicas.extend(self.rank_partition(key, &candidates, kept));
        }
        let TopicInfo { partitions, replication_factor, .. } = *topic;
        let assignment = topic.configs.get(REPLICAS).cloned();
        let living = |id: BrokerId| candidates.iter().find(|replica| replica.broker == id).copied();
        let of_living = |(index, brokers): (i32, Vec<BrokerId>)| {
            let living: Vec<Replica> = brokers.into_iter().filter_map(living).collect();
            (!living.is_empty()).then_some((index, living))
        };
        let assigned = assignment.as_deref().map(assigned_replicas).unwrap_or_default();
        let assigned = assigned.into_iter().filter_map(of_living).collect();
        let zones = self.zones.clone();
        RankedTopic {
            partitions,
            replication_factor,
            assignment,
            assigned,
            shown,
            kept,
            replicas,
            zones,
        }
    }

    /// The first brokers for a partition: the best of each zone, then the others, each by weight.
    fn rank_partition(
        &self,
        key: RendezvousKey,
        candidates: &[Replica],
        kept: usize,
    ) -> impl Iterator<Item = Replica> + use<> {
        let rank = |replica: &Replica| (Reverse(key.weight(replica.broker)), replica.broker);
        let ranks: Vec<_> = candidates.iter().map(rank).collect();
        let mut best = vec![None; self.zones.len()];
        for (replica, rank) in candidates.iter().zip(&ranks) {
            let best = &mut best[replica.zone as usize];
            if best.is_none_or(|best| rank < best) {
                *best = Some(rank);
            }
        }
        let ranked = candidates.iter().zip(&ranks);
        let ranked = ranked.map(|(replica, rank)| {
            let is_best = best[replica.zone as usize] == Some(rank);
            ((!is_best, *rank), *replica)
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

/// The brokers that an operator has assigned to partitions: `0:2:1,3:1`. Unreadable parts do not count.
pub(crate) fn assigned_replicas(config: &str) -> BTreeMap<i32, Vec<BrokerId>> {
    let of_partition = |text: &str| {
        let mut numbers = text.trim().split(':').map(str::parse::<i32>);
        let index = numbers.next()?.ok()?;
        let brokers: Vec<BrokerId> = numbers.map_while(Result::ok).map(BrokerId).collect();
        (!brokers.is_empty()).then_some((index, brokers))
    };
    config.split(',').filter_map(of_partition).collect()
}

/// The ranked brokers of a topic's partitions.
pub(crate) struct RankedTopic {
    partitions: i32,
    replication_factor: i16,
    /// The config from which `assigned` follows.
    assignment: Option<String>,
    /// The living brokers of partitions that an operator has assigned.
    assigned: BTreeMap<i32, Vec<Replica>>,
    /// The replicas of a partition that a client sees.
    shown: usize,
    /// Those in `replicas`: at least one of each zone.
    kept: usize,
    /// Of all partitions, one after the other.
    replicas: Vec<Replica>,
    zones: Vec<Az>,
}

impl RankedTopic {
    fn is_of(&self, topic: &TopicInfo) -> bool {
        (self.partitions, self.replication_factor) == (topic.partitions, topic.replication_factor)
            && self.assignment.as_ref() == topic.configs.get(REPLICAS)
    }

    /// The leader of a partition as a client in `zone` sees it. Always there, and among the replicas.
    pub fn leader(&self, index: i32, zone: &str) -> Option<BrokerId> {
        let is_near = |replica: &&Replica| self.zones[replica.zone as usize].0 == zone;
        let near = self.assigned.get(&index).and_then(|assigned| assigned.iter().find(is_near));
        near.map(|replica| replica.broker).or_else(|| self.replicas(index, zone).next())
    }

    /// The brokers of a partition as a client in `zone` sees them, at least one. The leader is the first, unless
    /// an operator has assigned the partition.
    pub fn replicas(&self, index: i32, zone: &str) -> impl Iterator<Item = BrokerId> {
        let assigned = self.assigned.get(&index);
        let shown = if assigned.is_some() { 0 } else { self.shown };
        let assigned = assigned.into_iter().flatten().map(|replica| replica.broker);
        let zone = self.zones.iter().position(|az| az.0 == zone);
        let start = usize::try_from(index).unwrap_or(0) * self.kept;
        let ranked = &self.replicas[start..start + self.kept];
        let own = ranked.iter().position(|replica| Some(replica.zone as usize) == zone);
        let others = (0..ranked.len()).filter(move |at| Some(*at) != own);
        let ranked = own.into_iter().chain(others).take(shown).map(|at| ranked[at].broker);
        assigned.chain(ranked)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ottla_model::{BrokerProfile, Endpoint, HostPort, TopicName};
    use ottla_test_kit::values::{LISTENER, broker};

    use super::*;

    fn placement(brokers: &[BrokerInfo]) -> Placement {
        Placement::new(brokers.into(), LISTENER, &broker(99, ""))
    }

    fn topic(partitions: i32, replication_factor: i16) -> TopicInfo {
        let name = TopicName::new("t").unwrap();
        TopicInfo::new(TopicId(7), name, partitions, replication_factor, BTreeMap::new())
    }

    fn six() -> Vec<BrokerInfo> {
        (0..6).map(|id| broker(id, ["a", "b", "c"][id as usize % 3])).collect()
    }

    /// The replicas of each of 50 partitions.
    fn seen_in(zone: &str, replication_factor: i16) -> Vec<Vec<BrokerId>> {
        let ranked = placement(&six()).topic(&topic(50, replication_factor));
        (0..50).map(|index| ranked.replicas(index, zone).collect()).collect()
    }

    #[test]
    fn the_leader_is_in_the_clients_zone_and_the_others_zones_follow() {
        for chosen in seen_in("b", 3) {
            let zone = |id: &BrokerId| id.0 % 3;
            assert_eq!(zone(&chosen[0]), 1);
            let zones: BTreeSet<i32> = chosen.iter().map(zone).collect();
            assert_eq!((chosen.len(), zones.len()), (3, 3));
        }
        assert!(seen_in("c", 1).iter().all(|chosen| chosen.len() == 1 && chosen[0].0 % 3 == 2));
        assert!(seen_in("x", 1).iter().all(|chosen| chosen.len() == 1));
        for chosen in seen_in("a", 9) {
            assert_eq!((chosen.len(), BTreeSet::from_iter(&chosen).len()), (6, 6));
        }
    }

    #[test]
    fn clients_of_all_zones_see_the_same_replicas() {
        for (a, b) in seen_in("a", 3).into_iter().zip(seen_in("b", 3)) {
            assert_eq!(BTreeSet::from_iter(a), BTreeSet::from_iter(b));
        }
    }

    #[test]
    fn an_assigned_partition_is_where_the_operator_wants_it_while_a_broker_of_it_lives() {
        let configs = [(REPLICAS.to_owned(), "0:4:2,1:77,2:77:5,x,3".to_owned())];
        let topic =
            TopicInfo::new(TopicId(7), TopicName::new("t").unwrap(), 4, 2, BTreeMap::from(configs));
        let ranked = placement(&six()).topic(&topic);
        let seen = |index, zone| ranked.replicas(index, zone).map(|id| id.0).collect::<Vec<_>>();
        // Brokers 0 to 5 are in the zones a, b, c, a, b, c.
        assert_eq!((seen(0, "a"), seen(0, "c")), (vec![4, 2], vec![4, 2]));
        assert_eq!(seen(2, "a"), [5], "77 is gone");
        for index in [1, 3] {
            assert_eq!((seen(index, "a").len(), seen(index, "a")[0] % 3), (2, 0), "not assigned");
        }
        assert_eq!(ranked.leader(0, "c"), Some(BrokerId(2)), "in the client's zone");
        assert_eq!(ranked.leader(0, "a"), Some(BrokerId(4)));
        assert_eq!(ranked.leader(1, "b"), ranked.replicas(1, "b").next());
    }

    #[test]
    fn a_broker_that_goes_moves_only_its_own_partitions() {
        let all: Vec<_> = (0..5).map(|id| broker(id, "")).collect();
        let leaders = |brokers: &[BrokerInfo]| {
            let ranked = placement(brokers).topic(&topic(1_000, 1));
            let leaders = (0..1_000).map(|index| ranked.replicas(index, "").next().unwrap());
            leaders.collect::<Vec<_>>()
        };
        let moves = leaders(&all).into_iter().zip(leaders(&all[..4]));
        let moved = moves.filter(|(before, after)| before != after).map(|(before, _)| before);
        let moved: Vec<_> = moved.collect();
        assert!(moved.iter().all(|before| *before == BrokerId(4)));
        assert!((120..280).contains(&moved.len()), "{}", moved.len());
    }

    #[test]
    fn ranks_are_computed_once_until_the_brokers_or_the_topic_change() {
        let placements = Placements::new(broker(1, "a"));
        let registered: Arc<[BrokerInfo]> = six().into();
        let current =
            |registered: &Arc<[BrokerInfo]>| placements.current(registered.clone(), LISTENER);
        let ranked = current(&registered).topic(&topic(10, 1));
        assert!(Arc::ptr_eq(&ranked, &current(&registered).topic(&topic(10, 1))));
        let grown = current(&registered).topic(&topic(20, 1));
        assert!(!Arc::ptr_eq(&ranked, &grown));
        assert!(Arc::ptr_eq(&grown, &current(&registered).topic(&topic(20, 1))));
        let fewer: Arc<[BrokerInfo]> = registered[1..].into();
        assert!(!Arc::ptr_eq(&grown, &current(&fewer).topic(&topic(20, 1))));
    }

    #[test]
    fn brokers_without_the_clients_listener_are_not_shown() {
        let inside = broker(1, "");
        let mut outside = broker(2, "");
        let address = HostPort::new("outside", 9092);
        let endpoints = [Endpoint { listener: "OUTSIDE".to_owned(), address }].into();
        outside.profile = BrokerProfile { endpoints, ..BrokerProfile::default() }.into();
        let all: Arc<[BrokerInfo]> = [inside.clone(), outside.clone()].into();
        let shown = |listener| Placement::new(all.clone(), listener, &inside).brokers;
        assert_eq!(shown(LISTENER), std::slice::from_ref(&inside));
        assert_eq!(shown("OUTSIDE"), [outside]);
    }

    #[test]
    fn brokers_that_leave_are_not_shown_while_another_stays() {
        let mut leaving = broker(1, "");
        leaving.draining = true;
        assert_eq!(placement(&[leaving.clone(), broker(2, "")]).brokers, [broker(2, "")]);
        assert_eq!(placement(std::slice::from_ref(&leaving)).brokers, [leaving]);
    }

    #[test]
    fn a_topic_has_a_leader_while_no_broker_is_registered() {
        let alone = placement(&[]);
        let leader = alone.topic(&topic(1, 3)).replicas(0, "a").next();
        assert_eq!((alone.brokers(), leader), (&[broker(99, "")][..], Some(BrokerId(99))));
    }
}

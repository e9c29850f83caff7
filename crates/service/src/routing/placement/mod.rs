//! The leader and the replicas of a partition, as clients see them.
//!
//! Any broker serves any partition, but Kafka's clients need one leader. It is one of
//! the brokers of the client's zone. Every broker chooses the same one, and the leaders of a topic are
//! `spread` evenly. `ranks` has the rules, and [`assignment`] the replicas
//! that somebody has chosen. Behind a load balancer, the brokers are virtual (`balanced`).
//!
//! The brokers of a partition are ranked once per change of membership. A [`Placement`] keeps the
//! ranks of one membership for the clients of one listener.

pub mod assignment;
pub(crate) mod balanced;
mod ranks;
mod spread;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_control_api::view::TopicInfo;
use ottla_control_api::{BrokerInfo, SessionStatus};
use ottla_model::{Az, BrokerId, TopicId};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::cut_off::CutOffBrokers;
use crate::limits::PLACED_REPLICAS_MAX;
use crate::options::ListenerOptions;

pub(crate) use self::ranks::RankedBrokers;
pub use self::ranks::RankedTopic;

/// The ranks of a topic are kept for this time after their last use: two periodic refreshes of a client's metadata.
const UNUSED_RANKS_KEPT: Duration = Duration::from_secs(600);

/// The placements for the present membership, by listener.
pub struct Placements {
    /// This broker. Its clients see it also while no broker is registered: a topic that exists has
    /// a leader at all times.
    pub own: BrokerInfo,
    /// What clients see instead while this broker is cut off.
    pub cut_off: CutOffBrokers,
    /// Whether this broker's session is overdue.
    pub session: SessionStatus,
    /// Whether this broker has stepped aside, because it cannot write while others can.
    pub is_aside: watch::Sender<bool>,
    /// This broker's listeners.
    pub listeners: Vec<ListenerOptions>,
    /// Whether all brokers spread leaders evenly.
    pub is_even: AtomicBool,
    by_listener: Mutex<BTreeMap<Arc<str>, Arc<Placement>>>,
}

impl Placements {
    pub(crate) fn new(own: BrokerInfo) -> Self {
        let (cut_off, session) = (CutOffBrokers::default(), SessionStatus::default());
        Self {
            own,
            cut_off,
            session,
            is_aside: watch::Sender::new(false),
            listeners: Vec::new(),
            is_even: AtomicBool::new(false),
            by_listener: Mutex::default(),
        }
    }

    /// The placement for the clients of a listener while these brokers are registered, and those absent.
    pub fn current(
        &self,
        registered: Arc<[BrokerInfo]>,
        absent: Arc<[BrokerInfo]>,
        listener: &str,
    ) -> Arc<Placement> {
        let registered = self.cut_off.or(registered);
        let is_even = self.is_even.load(Ordering::Relaxed);
        let is_current = |placement: &Placement| {
            placement.is_even == is_even
                && Arc::ptr_eq(&placement.registered, &registered)
                && Arc::ptr_eq(&placement.absent, &absent)
        };
        let mut placements = self.by_listener.lock();
        match placements.get(listener) {
            Some(placement) if is_current(placement) => placement.clone(),
            before => {
                let options = self.listeners.iter().find(|one| one.name == listener);
                let mut placement = match options.is_some_and(|one| one.is_balanced) {
                    true => Placement::balanced(registered, absent, listener, &self.own),
                    false => Placement::new(registered, absent, listener, &self.own),
                };
                placement.is_even = is_even;
                placement.fallback =
                    options.and_then(|one| balanced::fallback_broker(&self.own, one));
                let earlier = before.iter().flat_map(|before| &before.brokers);
                placement.earlier = earlier.map(|broker| broker.author.broker).collect();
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
pub struct Placement {
    registered: Arc<[BrokerInfo]>,
    absent: Arc<[BrokerInfo]>,
    /// The registered ones as these clients see them.
    shown: Arc<[BrokerInfo]>,
    /// Those that serve and have the listener, by id; at least one.
    brokers: Vec<BrokerInfo>,
    /// The same in the placement before this one.
    earlier: BTreeSet<BrokerId>,
    own: BrokerId,
    fallback: Option<BrokerInfo>,
    /// This broker is drained, and others serve its clients.
    is_drained: bool,
    /// This broker drains, and others serve at its address.
    is_replaced: bool,
    is_even: bool,
    /// Their zones, in order.
    zones: Vec<Az>,
    replicas: Arc<RankedBrokers>,
    ranks: Mutex<TopicRanks>,
}

/// The ranks of the topics that clients have asked for.
#[derive(Default)]
struct TopicRanks {
    by_topic: BTreeMap<TopicId, KeptRanks>,
    /// The number of replicas of all of them.
    replicas: usize,
    /// The earliest time of the next search for unused ones.
    next_search: Option<Instant>,
}

struct KeptRanks {
    ranked: Arc<RankedTopic>,
    /// Whether a client has asked for them since the last search.
    is_used: bool,
}

impl TopicRanks {
    /// Drops the ranks that nobody asks for, such as those of deleted topics. A membership can last for months.
    fn drop_unused(&mut self, now: Instant) {
        if self.next_search.is_some_and(|due| now < due) {
            return;
        }
        self.next_search = Some(now + UNUSED_RANKS_KEPT);
        self.by_topic.retain(|_, kept| std::mem::take(&mut kept.is_used));
        self.replicas = self.by_topic.values().map(|kept| kept.ranked.size()).sum();
    }
}

impl Placement {
    fn new(
        registered: Arc<[BrokerInfo]>,
        absent: Arc<[BrokerInfo]>,
        listener: &str,
        own: &BrokerInfo,
    ) -> Self {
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
        let others = reachable.iter().chain(absent.iter().filter(has_listener));
        let replicas = Arc::new(RankedBrokers::new(&brokers, others));
        Self {
            shown: registered.clone(),
            registered,
            absent,
            brokers,
            earlier: BTreeSet::new(),
            own: own.author.broker,
            fallback: None,
            is_drained,
            is_replaced: false,
            is_even: false,
            zones,
            replicas,
            ranks: Mutex::default(),
        }
    }

    /// The same with one virtual broker for each address.
    fn balanced(
        registered: Arc<[BrokerInfo]>,
        absent: Arc<[BrokerInfo]>,
        listener: &str,
        own: &BrokerInfo,
    ) -> Self {
        let shown = |brokers: &[BrokerInfo]| balanced::virtual_brokers(brokers, listener);
        let shown_own = shown(std::slice::from_ref(own)).pop().expect("it has the listener");
        let placement =
            Self::new(shown(&registered).into(), shown(&absent).into(), listener, &shown_own);
        let drains =
            registered.iter().any(|one| one.draining && one.author.broker == own.author.broker);
        let serves = |one: &BrokerInfo| one.author.broker == placement.own && !one.draining;
        let is_replaced = drains && placement.brokers.iter().any(serves);
        Self { registered, absent, is_replaced, ..placement }
    }

    /// Whether the clients of this broker should reconnect to the same address, to reach another one.
    pub fn is_replaced(&self) -> bool {
        self.is_replaced
    }

    /// Whether the clients of this broker should use others.
    pub fn is_drained(&self) -> bool {
        self.is_drained
    }

    /// Whether it is made from these registered brokers.
    pub fn is_of(&self, registered: &Arc<[BrokerInfo]>) -> bool {
        Arc::ptr_eq(&self.registered, registered)
    }

    /// Whether one of its brokers was not in the placement before it.
    pub fn has_joined(&self, broker: BrokerId) -> bool {
        !self.earlier.contains(&broker)
    }

    /// This broker.
    pub fn own(&self) -> BrokerId {
        self.own
    }

    /// The brokers, by id; at least one.
    pub fn brokers(&self) -> &[BrokerInfo] {
        &self.brokers
    }

    /// The virtual broker at the listener's fallback address.
    pub fn fallback(&self) -> Option<&BrokerInfo> {
        self.fallback.as_ref()
    }

    /// The brokers that run and lead nothing, because they drain.
    pub fn leaving(&self) -> impl Iterator<Item = &BrokerInfo> {
        let is_shown =
            |one: &BrokerInfo| self.brokers.iter().any(|shown| shown.author == one.author);
        self.shown.iter().filter(move |one| one.draining && !is_shown(one))
    }

    /// The brokers that can be replicas: these, and those that are away.
    pub fn replicas(&self) -> &RankedBrokers {
        &self.replicas
    }

    /// Whether clients in a zone are served there.
    pub fn serves(&self, zone: &str) -> bool {
        !zone.is_empty() && self.zones.iter().any(|az| az.0 == zone)
    }

    /// The zone of a known broker that a tag names. Kafka Connect appends `-configs` and the
    /// like to a client id, so a value also names the longest zone that it begins with, if a hyphen
    /// follows.
    pub fn zone_of_tag(&self, value: &str) -> Option<&str> {
        let named = |az: &&str| {
            let rest = value.strip_prefix(az);
            !az.is_empty() && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
        };
        let zones =
            self.registered.iter().chain(&*self.absent).map(|broker| broker.profile.az.0.as_str());
        zones.filter(named).max_by_key(|az| az.len())
    }

    /// The ranks of a topic's partitions. They are computed for the first client that asks.
    pub fn topic(&self, topic: &TopicInfo) -> Arc<RankedTopic> {
        let mut ranks = self.ranks.lock();
        let kept = ranks.by_topic.get_mut(&topic.id);
        if let Some(kept) = kept.filter(|kept| kept.ranked.is_of(topic)) {
            kept.is_used = true;
            return kept.ranked.clone();
        }
        ranks.drop_unused(Instant::now());
        let ranked = Arc::new(RankedTopic::new(self.replicas.clone(), topic, self.is_even));
        if ranks.replicas + ranked.size() > PLACED_REPLICAS_MAX {
            *ranks = TopicRanks::default();
        }
        ranks.replicas += ranked.size();
        let kept = KeptRanks { ranked: ranked.clone(), is_used: true };
        let before = ranks.by_topic.insert(topic.id, kept);
        ranks.replicas -= before.map_or(0, |before| before.ranked.size());
        ranked
    }
}

//! The network of a cluster under torture. Bytes between zones take their time. Cuts part nodes from each other, and
//! clients from brokers.
//!
//! At a cut, bytes wait and connections stay open. Clients are in no zone: they reach every broker without a delay.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use ottla_env::Random;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::plan::pick;
use super::secured::ClusterSecurity;
use crate::forwarder::{self, Toward};
use crate::node_network::{Cut, NodeNetwork, ZoneDelays};
use crate::ottla::Ottla;

/// Zones.
pub(super) const ZONES: usize = 3;
/// Their names.
pub(super) const ZONE_NAMES: [&str; ZONES] = ["a", "b", "c"];
/// Nodes that are controllers.
pub(super) const CONTROLLERS: usize = 3;
/// Nodes that are brokers.
pub(super) const BROKERS: usize = 6;
/// Nodes that only are compactors.
pub(super) const COMPACTORS: usize = 2;
/// The place of the first broker in [`crate::cluster::Cluster::nodes`].
const FIRST_BROKER: usize = CONTROLLERS;
/// Milliseconds from one zone to another, with those of zones that are far apart.
const DELAYS_MS: [u64; 6] = [1, 1, 1, 2, 2, 20];

/// The zone of a node, by its place in [`crate::cluster::Cluster::nodes`]. Controllers, brokers and compactors each
/// begin in the first zone.
pub(super) fn zone_of(place: usize) -> usize {
    const { assert!(CONTROLLERS.is_multiple_of(ZONES) && BROKERS.is_multiple_of(ZONES)) };
    place % ZONES
}

/// The name of a node and of its log, by its place.
pub(super) fn name_of(place: usize) -> String {
    match place.checked_sub(FIRST_BROKER) {
        None => format!("controller-{}", place + 1),
        Some(broker) if broker < BROKERS => format!("broker-{}", 11 + broker),
        Some(broker) => format!("compactor-{}", 31 + broker - BROKERS),
    }
}

fn names_of(places: &BTreeSet<usize>) -> String {
    places.iter().map(|place| name_of(*place)).collect::<Vec<_>>().join(", ")
}

/// The bytes that wait at a cut between some nodes and the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Direction {
    Both,
    /// The others hear nothing.
    ToOthers,
    /// The others are not heard.
    FromOthers,
}

impl Direction {
    /// The words for a cut of these from others.
    fn describe(self, some: &str, others: &str) -> String {
        match self {
            Self::Both => format!("cut between {some} and {others}"),
            Self::ToOthers => format!("cut from {some} to {others}"),
            Self::FromOthers => format!("cut from {others} to {some}"),
        }
    }
}

const DIRECTIONS: [Direction; 3] = [Direction::Both, Direction::ToOthers, Direction::FromOthers];

/// A cut between nodes, by their places.
#[derive(Clone, Debug)]
struct NodeCut {
    until: Instant,
    some: BTreeSet<usize>,
    others: BTreeSet<usize>,
    direction: Direction,
}

impl NodeCut {
    fn parts(&self, one: usize, other: usize) -> bool {
        let is_across = |from, to| self.some.contains(from) && self.others.contains(to);
        is_across(&one, &other) || is_across(&other, &one)
    }
}

/// A cut between brokers, by their places, and all clients.
#[derive(Clone, Debug)]
struct ClientCut {
    until: Instant,
    brokers: BTreeSet<usize>,
    direction: Direction,
}

impl ClientCut {
    fn holds(&self, broker: usize, toward: Toward) -> bool {
        let is_in_direction = match self.direction {
            Direction::Both => true,
            Direction::ToOthers => toward == Toward::Client,
            Direction::FromOthers => toward == Toward::Server,
        };
        is_in_direction && self.brokers.contains(&broker)
    }
}

/// The network with its present cuts.
pub(super) struct ClusterNetwork {
    nodes: NodeNetwork,
    /// The processes of the nodes, by their places.
    processes: BTreeMap<usize, u32>,
    cut: Option<NodeCut>,
    /// The forwarders between clients and brokers.
    clients: JoinSet<()>,
    client_cut: watch::Sender<Option<ClientCut>>,
    delays: ZoneDelays,
}

impl ClusterNetwork {
    /// Draws the delays between the zones.
    pub(super) fn new(random: &Random) -> Self {
        let mut delays = ZoneDelays::new();
        for (one, other) in [(0, 1), (0, 2), (1, 2)] {
            let delay = Duration::from_millis(pick(random, &DELAYS_MS));
            delays.extend([((one, other), delay), ((other, one), delay)]);
        }
        Self {
            nodes: NodeNetwork::with_delays(delays.clone()),
            processes: BTreeMap::new(),
            cut: None,
            clients: JoinSet::new(),
            client_cut: watch::Sender::default(),
            delays,
        }
    }

    /// The time from one zone to another, for the record.
    pub(super) fn delays(&self) -> &ZoneDelays {
        &self.delays
    }

    /// Lets other nodes reach a node through this network.
    pub(super) fn connect_node(&mut self, node: Ottla) -> Result<Ottla> {
        let address = self.nodes.forward_to(node.rpc_address().parse()?)?;
        Ok(node.reached_at(address))
    }

    /// Lets clients reach the broker with this number through this network.
    pub(super) fn connect_clients(
        &mut self,
        number: usize,
        broker: Ottla,
        security: Option<Arc<ClusterSecurity>>,
    ) -> Result<Ottla> {
        let place = FIRST_BROKER + number;
        let (listener, address) = forwarder::listen()?;
        let own = broker.bootstrap().parse()?;
        let cut = self.client_cut.subscribe();
        let transit = move |cut: &Option<ClientCut>, toward| {
            let is_held = cut.as_ref().is_some_and(|cut| cut.holds(place, toward));
            (!is_held).then_some(Duration::ZERO)
        };
        self.clients.spawn(forwarder::accept(listener, own, move |client, server| {
            let cut = cut.clone();
            let security = security.clone();
            async move {
                let Some(security) = security else {
                    return forwarder::forward(client, server, cut, transit).await;
                };
                drop(server);
                forwarder::forward_through(client, security.log_in(own), cut, transit).await;
            }
        }));
        Ok(broker.serves_at(address))
    }

    /// Replaces the processes of the nodes, by their places.
    pub(super) fn set_processes(&mut self, processes: BTreeMap<usize, u32>) {
        let zones = processes.iter().map(|(place, process)| (*process, zone_of(*place)));
        self.nodes.set_zones(zones.collect());
        self.processes = processes;
        self.apply_cut();
    }

    /// The present cuts.
    pub(super) fn faults(&self) -> Vec<String> {
        let nodes = self.cut.as_ref().map(|NodeCut { some, others, direction, .. }| {
            let others = if others.len() == 1 { &names_of(others) } else { "the others" };
            direction.describe(&names_of(some), others)
        });
        let clients = self.client_cut.borrow();
        let clients =
            clients.as_ref().map(|cut| cut.direction.describe(&names_of(&cut.brokers), "clients"));
        nodes.into_iter().chain(clients).collect()
    }

    /// The reason why these nodes, by their places, cannot serve clients across the present cuts.
    pub(super) fn outage(&self, running: &BTreeSet<usize>) -> Option<&'static str> {
        let reaches = |one: usize, other: &usize| {
            one != *other && !self.cut.as_ref().is_some_and(|cut| cut.parts(one, *other))
        };
        let controllers = || running.range(..CONTROLLERS);
        let has_majority = |one: &&usize| controllers().any(|other| reaches(**one, other));
        let leaders: Vec<&usize> = controllers().filter(has_majority).collect();
        let client_cut = self.client_cut.borrow();
        let serves = |broker: &usize| {
            leaders.iter().any(|leader| reaches(*broker, leader))
                && !client_cut.as_ref().is_some_and(|cut| cut.brokers.contains(broker))
        };
        if leaders.is_empty() {
            return Some("no quorum");
        }
        (!running.range(FIRST_BROKER..FIRST_BROKER + BROKERS).any(serves)).then_some("no broker")
    }

    /// Whether nodes are cut off from others.
    pub(super) fn has_cut(&self) -> bool {
        self.cut.is_some()
    }

    /// Whether clients are cut off from brokers.
    pub(super) fn has_client_cut(&self) -> bool {
        self.client_cut.borrow().is_some()
    }

    /// Cuts a zone, a node or a controller off, from all others or from one. Returns the zone that has no
    /// connection to the others in either direction.
    pub(super) fn cut_nodes(&mut self, random: &Random, time: Duration) -> Option<usize> {
        let all = 0..CONTROLLERS + BROKERS + COMPACTORS;
        let one = random.below(all.len() as u64) as usize;
        let direction = pick(random, &DIRECTIONS);
        let mut zone = None;
        let (some, others) = match random.below(4) {
            0..2 => {
                zone = (direction == Direction::Both).then_some(zone_of(one));
                all.partition(|place| zone_of(*place) == zone_of(one))
            }
            2 => all.partition(|place| *place == one),
            _ => {
                let other = (one + 1 + random.below(2) as usize) % CONTROLLERS;
                (BTreeSet::from([one % CONTROLLERS]), BTreeSet::from([other]))
            }
        };
        self.cut = Some(NodeCut { until: Instant::now() + time, some, others, direction });
        self.apply_cut();
        zone
    }

    /// Cuts a broker, those of a zone or those of two zones off from all clients.
    pub(super) fn cut_clients(&self, random: &Random, time: Duration) {
        let one = FIRST_BROKER + random.below(BROKERS as u64) as usize;
        let kind = random.below(3);
        let is_cut_off = |place: &usize| match kind {
            0 => *place == one,
            1 => zone_of(*place) == zone_of(one),
            _ => zone_of(*place) != zone_of(one),
        };
        let brokers = FIRST_BROKER..FIRST_BROKER + BROKERS;
        self.client_cut.send_replace(Some(ClientCut {
            until: Instant::now() + time,
            brokers: brokers.filter(is_cut_off).collect(),
            direction: pick(random, &DIRECTIONS),
        }));
    }

    /// Ends the cuts whose time has come.
    pub(super) fn end_cuts(&mut self, now: Instant) {
        if self.cut.take_if(|cut| cut.until <= now).is_some() {
            self.apply_cut();
        }
        self.client_cut.send_if_modified(|cut| cut.take_if(|cut| cut.until <= now).is_some());
    }

    /// Tells the nodes' network between which processes the cut is now.
    fn apply_cut(&self) {
        let Some(NodeCut { some, others, direction, .. }) = &self.cut else {
            return self.nodes.set(Vec::new());
        };
        let processes = |places: &BTreeSet<usize>| -> BTreeSet<u32> {
            places.iter().filter_map(|place| self.processes.get(place).copied()).collect()
        };
        let (some, others) = (processes(some), processes(others));
        self.nodes.set(match direction {
            Direction::Both => Cut::between(some, others),
            Direction::ToOthers => vec![Cut { from: some, to: others }],
            Direction::FromOthers => vec![Cut { from: others, to: some }],
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_outage_is_the_lack_of_a_quorum_or_of_a_broker_between_it_and_the_clients() {
        let mut network = ClusterNetwork::new(&Random::seeded(1));
        let until = Instant::now();
        let direction = Direction::ToOthers;
        let (some, others) = (0..FIRST_BROKER + BROKERS).partition(|place| zone_of(*place) == 0);
        network.cut = Some(NodeCut { until, some, others, direction });
        network.client_cut.send_replace(Some(ClientCut { until, brokers: [4].into(), direction }));
        for (running, outage) in [
            (&[1, 2, 5][..], None),
            (&[0, 1, 5], Some("no quorum")),
            (&[0, 1, 2, 3, 4], Some("no broker")),
        ] {
            assert_eq!(network.outage(&running.iter().copied().collect()), outage, "{running:?}");
        }
    }
}

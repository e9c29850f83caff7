//! Single failures of a cluster, one after another, and how soon the other clients can write again.
//!
//! Random faults show that nothing breaks. They do not show that anything works meanwhile: a cluster that
//! acknowledges nothing keeps all other promises.

use std::collections::BTreeMap;

use ottla_format::command::BatchOutcome;

use super::client::ClientEvent;
use super::counts::Report;
use super::producer::NEXT_PRODUCER;
use super::world::World;
use crate::protocol::checker::Violation;

/// Producers rest up to two seconds between their batches, and an upload takes a part of one.
pub(super) const PRODUCER_MS_MAX: u64 = 2_500;
/// The longest start of a whole cluster, and the longest return of its parts.
pub(super) const RETURN_MS_MAX: u64 = 40_000;

/// L4 during a failure: a request to a silent broker times out, and the group rebalances.
const PROGRESS_MS_MAX: u64 = 60_000;

/// A failure, and the machines that it concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The leader of the control plane loses its power.
    LeaderKilled,
    /// The leader stands still, and continues after its successor has begun.
    LeaderFrozen,
    /// No other machine hears the leader, which hears all of them.
    LeaderUnheard,
    /// The leader hears no other machine, and all of them hear it.
    LeaderDeaf,
    /// A broker is killed.
    BrokerKilled,
    /// All machines of a zone, clients included, are cut off from the others.
    ZoneCutOff,
    /// The servers of a zone are cut off from those of the others. Clients reach all of them.
    ServersOfZoneCutOff,
    /// The leader of the control plane is stopped in order.
    LeaderStopped,
    /// A broker is stopped in order.
    BrokerStopped,
}

impl Failure {
    /// In the order of a run.
    pub const ALL: [Self; 9] = [
        Self::LeaderKilled,
        Self::BrokerKilled,
        Self::LeaderFrozen,
        Self::LeaderUnheard,
        Self::LeaderDeaf,
        Self::ZoneCutOff,
        Self::ServersOfZoneCutOff,
        Self::LeaderStopped,
        Self::BrokerStopped,
    ];

    /// The name of the time without writes.
    fn name(self) -> &'static str {
        match self {
            Self::LeaderKilled => "ms after the kill of the leader",
            Self::LeaderFrozen => "ms after the freeze of the leader",
            Self::LeaderUnheard => "ms after the last word of the leader",
            Self::LeaderDeaf => "ms after the last word to the leader",
            Self::BrokerKilled => "ms after the kill of a broker",
            Self::ZoneCutOff => "ms after the cut of a zone",
            Self::ServersOfZoneCutOff => "ms after the cut of the servers of a zone",
            Self::LeaderStopped => "ms after the stop of the leader",
            Self::BrokerStopped => "ms after the stop of a broker",
        }
    }

    /// The time after which clients write again, in milliseconds.
    pub fn ms_max(self) -> u64 {
        match self {
            Self::LeaderKilled => 3_000,
            // Others have taken over before it ends.
            Self::LeaderStopped | Self::BrokerStopped => 1_000,
            // Brokers notice that a leader is silent, and turn to its successor.
            Self::LeaderFrozen | Self::LeaderUnheard | Self::ZoneCutOff => 6_000,
            Self::BrokerKilled => 10_000,
            // Its heartbeats arrive until its connections have missed their pings.
            Self::LeaderDeaf => 12_000,
            // A session, and the longest wait of a batch that was sent before its end.
            Self::ServersOfZoneCutOff => 35_000,
        }
    }
}

/// Notices in which zones clients write.
#[derive(Debug, Default)]
pub struct WritingZones {
    /// Batches in flight, with the zone of their producer.
    sent: BTreeMap<u64, u64>,
    /// Batches that were sent and acknowledged since the last reset, by zone.
    acknowledged: BTreeMap<u64, u64>,
}

impl WritingZones {
    /// Counts from now on, without the batches in flight.
    pub fn reset(&mut self) {
        *self = Self::default();
    }

    /// Counts what the clients report.
    pub fn observe(&mut self, events: &[ClientEvent]) {
        for event in events {
            match event {
                ClientEvent::Sent(batch, ..) => {
                    self.sent.insert(batch.send, batch.producer % NEXT_PRODUCER / 10);
                }
                ClientEvent::Responded(send, outcome) => {
                    let zone = self.sent.remove(send);
                    if let (Some(zone), Ok(BatchOutcome::Appended { .. })) = (zone, outcome) {
                        *self.acknowledged.entry(zone).or_default() += 1;
                    }
                }
                _ => {}
            }
        }
    }

    /// Whether clients of a zone write.
    pub fn includes(&self, zone: usize) -> bool {
        self.acknowledged.contains_key(&(zone as u64))
    }
}

impl World {
    /// Lets some parts fail, one after another, and reports how long clients could not write.
    ///
    /// # Errors
    /// L3: they cannot write again in time.
    pub fn run_failures(mut self, failures: &[Failure]) -> Result<Report, Violation> {
        self.heal();
        self.until_clients_write(None, RETURN_MS_MAX)?;
        for failure in failures {
            let cut_off = self.fail(*failure);
            let ms_max = failure.ms_max() + PRODUCER_MS_MAX;
            let ms = self.until_clients_write(cut_off, ms_max);
            let ms = ms.map_err(|late| format!("{failure:?}: {late}"))?;
            self.fault_counts.add(failure.name(), ms);
            if cut_off.is_none() {
                self.until_all_progress(PROGRESS_MS_MAX)
                    .map_err(|late| format!("{failure:?}: {late}"))?;
            }
            self.heal();
            self.run_until(Self::all_nodes_run)?;
            self.until_clients_write(None, RETURN_MS_MAX)?;
        }
        self.finish_clients()?;
        Ok(self.report())
    }

    /// Begins a failure. Returns the zone whose clients cannot write meanwhile.
    fn fail(&mut self, failure: Failure) -> Option<usize> {
        let leader = self.leader().expect("a cluster that writes has a leader");
        let address = self.servers[leader].address();
        let others: Vec<_> =
            self.layout.addresses().into_iter().filter(|other| *other != address).collect();
        match failure {
            Failure::LeaderKilled => self.servers[leader].kill(true),
            Failure::LeaderFrozen => self.servers[leader].frozen_until_ms = u64::MAX,
            Failure::LeaderUnheard => self.shared.network.cut(&[address], &others),
            Failure::LeaderDeaf => self.shared.network.cut(&others, &[address]),
            Failure::BrokerKilled => self.servers[self.layout.last_broker()].kill(false),
            Failure::LeaderStopped => self.stop_node(leader),
            Failure::BrokerStopped => self.stop_node(self.layout.last_broker()),
            Failure::ZoneCutOff => {
                let zone = self.layout.servers[leader].zone;
                let (inside, outside) = self.layout.split(zone);
                self.shared.network.cut(&inside, &outside);
                self.shared.network.cut(&outside, &inside);
                return Some(zone);
            }
            Failure::ServersOfZoneCutOff => {
                let zone = self.layout.servers[leader].zone;
                let servers = self.layout.servers.iter();
                let (inside, outside): (Vec<_>, Vec<_>) = servers.partition(|at| at.zone == zone);
                let [inside, outside] = [inside, outside]
                    .map(|all| all.iter().map(|at| at.address).collect::<Vec<_>>());
                self.shared.network.cut(&inside, &outside);
                self.shared.network.cut(&outside, &inside);
            }
        }
        None
    }

    /// The place of the leader in the list of nodes.
    pub(super) fn leader(&self) -> Option<usize> {
        let terms = self.servers.iter().enumerate().filter_map(|(at, server)| {
            let node = server.controller()?;
            let raft = &node.metrics().raft;
            (raft.is_leader.get() == 1).then(|| (raft.term.get(), at))
        });
        terms.max().map(|(_, at)| at)
    }

    /// Runs until clients write in all zones but one. Returns the time.
    pub(super) fn until_clients_write(
        &mut self,
        cut_off: Option<usize>,
        ms_max: u64,
    ) -> Result<u64, Violation> {
        let began_ms = self.now_ms;
        self.progress.zones.reset();
        let zones = 0..self.layout.clients.len();
        while let Some(zone) = zones
            .clone()
            .find(|zone| Some(*zone) != cut_off && !self.progress.zones.includes(*zone))
        {
            if self.now_ms > began_ms + ms_max {
                return Err(format!("L3: clients of zone {zone} do not write after {ms_max} ms"));
            }
            self.turn()?;
        }
        Ok(self.now_ms - began_ms)
    }
}

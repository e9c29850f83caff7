//! L4: every partition and the group make progress while a healthy broker and a quorum exist.
//!
//! One producer that writes shows little: the partitions of a half-broken broker can stand still beside it. So each
//! producer of the lasting topic must get a new batch acknowledged. The group must commit a higher offset in each
//! partition that has a producer.
//!
//! The bound counts from the last fault or repair. Faults that follow each other closely may starve a group for good.

use std::collections::{BTreeMap, BTreeSet};

use ottla_format::command::BatchOutcome;
use ottla_model::{Offset, PartitionIndex};
use ottla_storage::write::AppendError;

use super::client::ClientEvent;
use super::failures::WritingZones;
use super::producer::NEXT_PRODUCER;
use super::world::World;
use crate::protocol::checker::Violation;

/// A send fails within this time when the broker has closed its connection unread, after a lost session.
const CLOSED_UNREAD_MS_MAX: u64 = 50;
/// The bound under random faults: a session, a request that times out, a rebalance, and the rests of a quiet time.
const STALL_MS_MAX: u64 = 90_000;

/// The last progress of the clients.
#[derive(Debug, Default)]
pub struct Progress {
    pub zones: WritingZones,
    /// The producer and the time of each send without a response.
    in_flight: BTreeMap<u64, (u64, u64)>,
    /// The time at which each producer sent its last acknowledged batch.
    producers: BTreeMap<u64, u64>,
    /// The group's highest committed offset in each partition, and the time of that commit.
    commits: BTreeMap<PartitionIndex, (Offset, u64)>,
    /// The longest wait for a response, by the producer's zone.
    pub latency_ms_max: BTreeMap<usize, u64>,
    /// The time of the last send that a broker has read, and whose outcome stayed unknown.
    pub last_unknown_ms: u64,
    /// The last fault or repair, or the last moment without a healthy broker and a quorum.
    pub disturbed_ms: u64,
    /// The places of the nodes that cannot use the store.
    pub without_store: BTreeSet<usize>,
}

impl Progress {
    /// Demands progress of a producer.
    pub fn expect_producer(&mut self, producer: u64) {
        self.producers.insert(producer, 0);
    }

    /// Demands progress of the group in a partition.
    pub fn expect_commits(&mut self, partition: PartitionIndex) {
        self.commits.insert(partition, (Offset(0), 0));
    }

    /// Notes what the clients report in a turn.
    pub fn observe(&mut self, events: &[ClientEvent], now_ms: u64) {
        self.zones.observe(events);
        for event in events {
            match event {
                ClientEvent::Sent(batch, ..) => {
                    self.in_flight.insert(batch.send, (batch.producer % NEXT_PRODUCER, now_ms));
                }
                ClientEvent::Responded(send, outcome) => {
                    let Some((producer, sent_ms)) = self.in_flight.remove(send) else { continue };
                    let longest = self.latency_ms_max.entry(producer as usize / 10).or_default();
                    *longest = (now_ms - sent_ms).max(*longest);
                    if matches!(outcome, Ok(BatchOutcome::Appended { .. })) {
                        self.producers.entry(producer).and_modify(|ms| *ms = sent_ms);
                    } else if matches!(outcome, Err(AppendError::OutcomeUnknown))
                        && now_ms - sent_ms > CLOSED_UNREAD_MS_MAX
                    {
                        self.last_unknown_ms = sent_ms.max(self.last_unknown_ms);
                    }
                }
                ClientEvent::Committed(partition, offset) => {
                    let highest = self.commits.get_mut(partition);
                    if let Some(highest) = highest.filter(|highest| highest.0 < *offset) {
                        *highest = (*offset, now_ms);
                    }
                }
                _ => {}
            }
        }
    }

    /// Names a client that has made no progress after this time.
    pub(super) fn stalled_since(&self, ms: u64) -> Option<String> {
        let producer = self.producers.iter().find(|(_, sent_ms)| **sent_ms <= ms);
        let partition = self.commits.iter().find(|(_, (_, committed_ms))| *committed_ms <= ms);
        producer.map(|(producer, _)| format!("producer {producer}")).or_else(|| {
            partition.map(|(partition, _)| format!("the group in partition {}", partition.0))
        })
    }
}

impl World {
    /// Checks L4 under random faults; once in each second.
    pub(super) fn check_progress(&mut self) -> Result<(), Violation> {
        if !self.has_healthy_broker_and_quorum() {
            self.progress.disturbed_ms = self.now_ms;
        }
        if self.now_ms < self.progress.disturbed_ms + STALL_MS_MAX {
            return Ok(());
        }
        self.checker.count("L4");
        match self.progress.stalled_since(self.now_ms - STALL_MS_MAX) {
            Some(client) => Err(format!("L4: {client} makes no progress for {STALL_MS_MAX} ms")),
            None => Ok(()),
        }
    }

    /// Runs until every client has made progress, which it must within some time. Returns the time.
    pub(super) fn until_all_progress(&mut self, ms_max: u64) -> Result<u64, Violation> {
        let began_ms = self.now_ms;
        self.checker.count("L4");
        while let Some(client) = self.progress.stalled_since(began_ms) {
            if self.now_ms > began_ms + ms_max {
                return Err(format!("L4: {client} makes no progress for {ms_max} ms"));
            }
            self.turn()?;
        }
        Ok(self.now_ms - began_ms)
    }

    fn has_healthy_broker_and_quorum(&self) -> bool {
        let network = &self.shared.network;
        let wanted = self.servers.iter().enumerate().filter(|(_, server)| server.is_wanted);
        let (mut controllers, mut healthy_controllers, mut has_broker) = (0, 0, false);
        for (at, server) in wanted {
            let is_healthy = server.is_running()
                && self.now_ms >= server.frozen_until_ms
                && !self.progress.without_store.contains(&at)
                && !network.is_cut_from(server.address());
            controllers += u32::from(server.is_controller());
            healthy_controllers += u32::from(server.is_controller() && is_healthy);
            has_broker |= server.is_broker() && is_healthy;
        }
        has_broker && 2 * healthy_controllers > controllers && network.names_are_right()
    }
}

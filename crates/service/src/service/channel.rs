//! The state between the produces and fetches of one client.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use ottla_storage::write::ConnectionId;
use tokio::time::Instant;

use super::fetch::{FetchPositions, LongPolls, Redirects};
use super::produce::SharedNeed;
use super::traffic::TrafficMeter;
use super::{Caller, Service};
use crate::limits;
use crate::producer_reports::ProducerPresence;
use crate::routing::producer_window::SharedWindow;
use crate::share::OwnedSessions;
use crate::stop::AwaitedClient;

/// One sequence of produces and fetches: a connection, or a producer or consumer in this process.
#[derive(Debug)]
pub struct ClientChannel {
    pub(super) id: ConnectionId,
    /// The number of its produces that are not decided. The write path waits for more batches only when more can
    /// come.
    pub(super) pending_produces: Arc<AtomicU32>,
    /// Whether its producer needs more requests in flight.
    pub window: SharedWindow,
    /// Whether its producer waits for acknowledgements.
    pub(super) need: SharedNeed,
    /// Set by its first produce.
    pub(super) presence: OnceLock<ProducerPresence>,
    /// Up to where the client has read.
    pub(super) positions: FetchPositions,
    /// Its fetches that wait for records.
    pub(super) long_polls: LongPolls,
    /// Its fetches that were redirected to the client's zone.
    pub(super) redirects: Redirects,
    /// Its producer, for the end of its connection.
    pub producer: ProducerHabits,
    /// Counts its requests and bytes.
    pub traffic: TrafficMeter,
    pub(super) share_sessions: OwnedSessions,
    /// Whether the broker itself writes. It has bounded its batches, and never skips their sequences.
    pub(super) is_own: bool,
    /// Whether it is the writer of a pipeline, which alone may write a state topic.
    pub writes_pipeline: bool,
}

/// The facts about a connection's producer that a stopping broker needs (`connection::farewell`).
#[derive(Debug, Default)]
pub struct ProducerHabits {
    /// Set while no refusal has sent it away, or will. Also set for a consumer that ignores refusals.
    pub remaining: Option<AwaitedClient>,
    /// Its last request may be from KafkaJS.
    pub may_be_kafkajs: bool,
    /// That request arrived while the other brokers hold their responses.
    pub waits_for_others: bool,
    /// It has sent a request while an earlier one was pending.
    pub overlaps_requests: bool,
    /// Its requests get no response any more.
    pub is_parting: bool,
    /// The first of its recent refusals.
    refused_at: Option<Instant>,
}

impl ProducerHabits {
    /// Notes that a response sends it to another broker.
    pub fn note_refusal(&mut self) {
        let recent = self.refused_at.filter(|at| at.elapsed() < limits::RETURNED_PRODUCER_TIME.end);
        self.refused_at = Some(recent.unwrap_or_else(Instant::now));
    }

    /// Whether it has seen a refusal, and still sends to this broker.
    pub fn has_returned(&self) -> bool {
        self.refused_at.is_some_and(|at| limits::RETURNED_PRODUCER_TIME.contains(&at.elapsed()))
    }
}

impl ClientChannel {
    /// Notes the arrival of a produce.
    pub fn note_produce(&mut self) {
        self.producer.overlaps_requests |= self.pending_produces.load(Ordering::Relaxed) > 0;
    }

    /// Its fetches that wait for records, so that their wait can be ended.
    pub fn long_polls(&self) -> &LongPolls {
        &self.long_polls
    }
}

impl Service {
    /// Opens a channel for a caller. Dropping it frees its memory.
    pub fn open_channel(&self, caller: &Caller) -> ClientChannel {
        let budget = self.context.budgets.fetch_positions.clone();
        ClientChannel {
            id: ConnectionId(self.channels.fetch_add(1, Ordering::Relaxed)),
            pending_produces: Arc::default(),
            window: SharedWindow::default(),
            need: SharedNeed::default(),
            presence: OnceLock::new(),
            positions: FetchPositions::new(budget, caller.key()),
            long_polls: LongPolls::default(),
            redirects: Redirects::default(),
            producer: ProducerHabits::default(),
            share_sessions: OwnedSessions::default(),
            is_own: false,
            writes_pipeline: false,
            traffic: TrafficMeter::new(Arc::clone(&self.traffic), caller),
        }
    }
}

//! A buffer: batches in the order of their arrival, and the facts that decide when it is sealed.
//!
//! Appending is a push onto two parallel vectors. Sorting by partition waits until the buffer is
//! sealed, outside of the lock that producers share. A batch's *payload* (its bytes) goes to the
//! upload and is dropped once durable. Its *pending batch* (the content of its commit, and the
//! sender of its outcome) stays with the committer until the object is decided.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
use ottla_format::command::BatchTransaction;
use ottla_model::{BatchProducer, PartitionId, TimestampMs};
use ottla_wire::verify::VerifiedBatch;
use tokio::time::Instant;

use super::order::{OrderKey, OrderKeys};
use super::ticket::OutcomeSender;
use crate::budget::Reservation;
use crate::limits::PIPELINE_FULL;

/// A client connection, as the broker numbers them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

/// The part of a batch that goes into an object.
#[derive(Debug)]
pub(crate) struct BatchPayload {
    pub partition: PartitionId,
    pub bytes: Bytes,
    pub records: u32,
    /// The CRC-32C of its header, already verified.
    pub crc: u32,
    pub producer: Option<BatchProducer>,
    /// Its request's bytes in the budget, held until the object is durable.
    pub _reservation: Option<Arc<Reservation>>,
}

impl BatchPayload {
    pub(crate) fn new(
        partition: PartitionId,
        batch: &VerifiedBatch,
        reservation: Option<Arc<Reservation>>,
    ) -> Self {
        Self {
            partition,
            bytes: batch.bytes().clone(),
            records: batch.record_count(),
            crc: batch.crc(),
            producer: batch.producer(),
            _reservation: reservation,
        }
    }
}

/// The part of a batch that stays until its object is decided.
#[derive(Debug)]
pub(crate) struct PendingBatch {
    pub partition: PartitionId,
    pub connection: ConnectionId,
    pub length: u32,
    pub last_offset_delta: i32,
    pub max_timestamp: TimestampMs,
    pub producer: Option<BatchProducer>,
    pub transaction: Option<BatchTransaction>,
    /// `None`: the outcome was sent. Before the commit of its object, this leaves the batch out of
    /// it.
    pub sender: Option<OutcomeSender>,
}

impl PendingBatch {
    pub(crate) fn new(
        partition: PartitionId,
        (batch, transaction): (&VerifiedBatch, Option<BatchTransaction>),
        connection: ConnectionId,
        sender: OutcomeSender,
    ) -> Self {
        assert_eq!(
            batch.is_transactional(),
            transaction.is_some(),
            "I-TXN: the commit says what the header says"
        );
        Self {
            partition,
            connection,
            length: batch.bytes().len() as u32,
            last_offset_delta: batch.last_offset_delta(),
            max_timestamp: batch.max_timestamp(),
            producer: batch.producer(),
            transaction,
            sender: Some(sender),
        }
    }

    /// Whether its outcome is due, and its request does not wait any more.
    pub(crate) fn has_timed_out(&self) -> bool {
        self.sender.as_ref().is_some_and(|sender| !sender.is_awaited())
    }
}

/// Batches that will become one object.
#[derive(Debug, Default)]
pub(crate) struct Buffer {
    pub payloads: Vec<BatchPayload>,
    pub batches: Vec<PendingBatch>,
    /// Sum of the batches' lengths.
    pub bytes: usize,
    /// The requests that were appended while it was open and not empty.
    pub requests: usize,
    /// When it got its first batch.
    pub oldest: Option<Instant>,
    /// The earliest flush deadline in it.
    pub deadline: Option<Instant>,
    /// The connections with a batch in it, each with its number of pending produce requests.
    connections: BTreeMap<ConnectionId, Arc<AtomicU32>>,
    last_connection: Option<ConnectionId>,
    keys: OrderKeys,
}

impl Buffer {
    /// An empty buffer with room for as many batches as the last one had.
    pub(crate) fn with_capacity_of(last: &Buffer) -> Self {
        let batches = last.batches.len();
        Self {
            payloads: Vec::with_capacity(batches),
            batches: Vec::with_capacity(batches),
            ..Self::default()
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Adds a batch at the end. `pending_produces` is the count of its connection.
    pub(crate) fn push(
        &mut self,
        (payload, batch): (BatchPayload, PendingBatch),
        pending_produces: &Arc<AtomicU32>,
        (arrived, deadline): (Instant, Instant),
    ) {
        self.bytes += payload.bytes.len();
        self.oldest = Some(self.oldest.map_or(arrived, |oldest| oldest.min(arrived)));
        self.deadline = Some(self.deadline.map_or(deadline, |earliest| earliest.min(deadline)));
        // The batches of a request come one after the other.
        if self.last_connection.replace(batch.connection) != Some(batch.connection) {
            self.connections.entry(batch.connection).or_insert_with(|| pending_produces.clone());
        }
        self.payloads.push(payload);
        self.batches.push(batch);
    }

    /// Whether it has a batch with this key. Not to be asked after [`Buffer::remove_failed`].
    pub(crate) fn has_key(&mut self, key: OrderKey) -> bool {
        self.keys.contain(&self.batches, key)
    }

    /// Removes the batches whose outcome was sent: a predecessor failed, so they would only be dead
    /// bytes of the object. They still count in `bytes`.
    pub(crate) fn remove_failed(&mut self) {
        if self.batches.iter().all(|batch| batch.sender.is_some()) {
            return;
        }
        let payloads = std::mem::take(&mut self.payloads);
        let batches = std::mem::take(&mut self.batches);
        let both = payloads.into_iter().zip(batches);
        (self.payloads, self.batches) = both.filter(|(_, batch)| batch.sender.is_some()).unzip();
    }

    /// Whether every connection in it has so many requests in flight that it sends no more.
    pub(crate) fn has_full_pipelines(&self) -> bool {
        let is_full = |pending: &Arc<AtomicU32>| pending.load(Ordering::Relaxed) >= PIPELINE_FULL;
        !self.connections.is_empty() && self.connections.values().all(is_full)
    }
}

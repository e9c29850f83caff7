//! Producers that behave as librdkafka and the Java client do. They have up to five batches in
//! flight, and send each again in order, with the same sequence, until it is acknowledged.

use std::collections::{BTreeSet, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::task::noop_waker;
use ottla_control_api::topic_configs::WriteClass;
use ottla_env::Random;
use ottla_env::net::PeerClose;
use ottla_format::command::{BatchOutcome, BatchRefusal};
use ottla_model::{
    BatchProducer, Offset, PartitionId, PartitionIndex, ProducerEpoch, ProducerId, Sequence,
    TopicId,
};
use ottla_storage::write::{
    AppendBatch, AppendError, AppendRequest, AppendResult, AppendTicket, ClientWait, ConnectionId,
};

use crate::protocol::Defect;
use crate::protocol::batch::{BatchIdentity, build};
use crate::protocol::checker::{ProducerKind, Violation};
use crate::protocol::world::World;

/// Batches that an idempotent producer has in flight.
const PIPELINE: usize = 5;
/// Batches of each producer until it is done.
const BATCHES: u64 = 14;

#[derive(Clone, Copy, Debug)]
struct ProducedBatch {
    number: u64,
    records: i32,
    sequence: Sequence,
}

#[derive(Debug)]
struct BatchInFlight {
    batch: ProducedBatch,
    send: u64,
    ticket: AppendTicket,
    /// The outcome that a defect puts in place of the ticket's.
    forced: Option<AppendResult>,
}

#[derive(Debug)]
struct BrokerConnection {
    broker: usize,
    in_flight: VecDeque<BatchInFlight>,
}

/// A producer that writes to one partition.
#[derive(Debug)]
pub(crate) struct Producer {
    id: u64,
    kind: ProducerKind,
    partition: PartitionIndex,
    /// How it sends batches again. `true`: it waits until nothing is in flight, and then sends all
    /// of them (librdkafka). `false`: it sends only the first one, while later batches are in
    /// flight (Java).
    drains: bool,
    /// To be sent again, by number.
    retries: VecDeque<ProducedBatch>,
    next_number: u64,
    next_sequence: Sequence,
    /// Rises when it can only continue with new sequences.
    epoch: ProducerEpoch,
    connection: Option<BrokerConnection>,
    /// The connection to the partition's former leader, while batches are in flight there.
    former: Option<BrokerConnection>,
    /// The control plane has just assigned its id.
    is_new: bool,
    /// It has sent to two leaders at a time.
    has_moved: bool,
    /// Its only broker; `None`: it connects to any.
    home: Option<usize>,
    /// The topics that it has sent to, all of the same name.
    topics: BTreeSet<TopicId>,
    /// Its topic was created again and it cannot continue; with Kafka it could not either.
    has_failed: bool,
}

impl Producer {
    /// Two idempotent producers and a plain one. They may share a partition.
    pub(crate) fn all(random: &Random, partitions: i32, brokers: usize) -> Vec<Self> {
        // In half of the schedules no producer changes its broker, as in a cluster of one.
        let stays = random.chance(0.5);
        let kinds = [ProducerKind::Idempotent, ProducerKind::Idempotent, ProducerKind::Plain];
        // Some begin just before the wrap: they have written before.
        let producer = |(id, kind)| {
            let is_new = !random.chance(0.2);
            Self {
                id,
                kind,
                partition: PartitionIndex(random.below(partitions as u64) as i32),
                drains: random.chance(0.5),
                retries: VecDeque::new(),
                next_number: 0,
                next_sequence: Sequence(if is_new { 0 } else { i32::MAX - 4 }),
                epoch: ProducerEpoch(0),
                connection: None,
                former: None,
                is_new,
                has_moved: false,
                home: stays.then(|| random.below(brokers as u64) as usize),
                topics: BTreeSet::new(),
                has_failed: false,
            }
        };
        (0..).zip(kinds).map(producer).collect()
    }

    pub(crate) fn is_done(&self) -> bool {
        let is_acknowledged = self.unacknowledged().next().is_none();
        self.has_failed || (self.next_number >= BATCHES && is_acknowledged)
    }

    /// Whether it connects to any broker.
    pub(crate) fn changes_brokers(&self) -> bool {
        self.home.is_none()
    }

    fn retry(&mut self, batch: ProducedBatch) {
        let at = self.retries.partition_point(|other| other.number < batch.number);
        self.retries.insert(at, batch);
    }

    fn disconnect(&mut self) {
        let lost = self.connection.take().into_iter().chain(self.former.take());
        for sent in lost.flat_map(|c| c.in_flight) {
            self.retry(sent.batch);
        }
    }

    /// Begins the next epoch: the batches without an acknowledgement get new sequences, in their order
    /// (KIP-360). `batch` is one that is neither in flight nor to be sent again.
    fn begin_epoch(&mut self, batch: &mut ProducedBatch) {
        self.epoch.0 += 1;
        let connections = self.connection.iter_mut().chain(&mut self.former);
        let in_flight = connections.flat_map(|c| &mut c.in_flight).map(|sent| &mut sent.batch);
        let mut all: Vec<_> = in_flight.chain(&mut self.retries).chain([batch]).collect();
        all.sort_by_key(|batch| batch.number);
        self.next_sequence = Sequence::ZERO;
        for batch in all {
            batch.sequence = self.next_sequence;
            self.next_sequence = self.next_sequence.plus(batch.records);
        }
    }

    fn may_send(&self) -> bool {
        if self.has_failed {
            return false;
        }
        let in_flight = self.in_flight().count();
        let pipeline = if self.kind == ProducerKind::Idempotent { PIPELINE } else { 1 };
        if self.retries.is_empty() {
            // Never further ahead of its first unacknowledged batch than a partition remembers of a
            // producer: beyond that Kafka, too, cannot tell a duplicate.
            let first = self.unacknowledged().min().unwrap_or(self.next_number);
            self.next_number < BATCHES && self.next_number < first + pipeline as u64
        } else {
            in_flight < pipeline && self.may_retry()
        }
    }

    fn in_flight(&self) -> impl Iterator<Item = u64> {
        let connections = self.connection.iter().chain(&self.former);
        connections.flat_map(|c| &c.in_flight).map(|other| other.batch.number)
    }

    fn unacknowledged(&self) -> impl Iterator<Item = u64> {
        self.in_flight().chain(self.retries.iter().map(|batch| batch.number))
    }

    fn may_retry(&self) -> bool {
        let Some(next) = self.retries.front().map(|batch| batch.number) else { return false };
        let mut in_flight = self.in_flight();
        if self.drains {
            in_flight.all(|number| number < next)
        } else {
            in_flight.all(|number| number > next)
        }
    }

    fn next_batch(&mut self, random: &Random) -> ProducedBatch {
        if let Some(batch) = self.retries.pop_front() {
            return batch;
        }
        let records = 1 + random.below(3) as i32;
        let batch =
            ProducedBatch { number: self.next_number, records, sequence: self.next_sequence };
        self.next_number += 1;
        self.next_sequence = self.next_sequence.plus(records);
        batch
    }
}

impl World {
    /// A producer sends its next batch, and the broker appends it.
    pub(crate) fn send(&mut self, at: usize) {
        if !self.producers[at].may_send() {
            return;
        }
        let Some(current) = self.topic.current else { return };
        if self.producers[at].connection.is_none() {
            let any = self.below(self.brokers.len());
            let broker = self.producers[at].home.unwrap_or(any);
            if self.brokers[broker].writer.is_none() {
                return;
            }
            self.producers[at].connection =
                Some(BrokerConnection { broker, in_flight: VecDeque::new() });
        }
        let Some(broker) = self.producers[at].connection.as_ref().map(|c| c.broker) else { return };
        // The broker's view may be a moment behind.
        let is_stale = self.random.chance(0.2);
        let topic = self.topic.former.filter(|_| is_stale).unwrap_or(current);

        let batch = self.producers[at].next_batch(&self.random);
        let Producer { id, kind, partition: index, is_new, epoch, .. } = self.producers[at];
        self.producers[at].topics.insert(topic);
        let send = self.checker.next_send();
        let partition = PartitionId { topic, index };
        let records = batch.records;
        let identity =
            BatchIdentity { partition, producer: id, number: batch.number, send, records };
        let producer = (kind == ProducerKind::Idempotent).then_some(BatchProducer {
            id: ProducerId(if is_new { id as i64 } else { i64::MAX - id as i64 }),
            epoch,
            base_sequence: batch.sequence,
        });
        self.checker.sent(identity, kind);
        self.visit("batch sent");
        self.note(|| format!("producer {id} sends {identity:?} to broker {}", broker + 1));

        let now = self.now();
        let built = build(&identity, producer);
        let request = AppendRequest {
            arrival: now,
            // Without effect here: requests time out by a step.
            timeout: Duration::ZERO,
            // A dropped ticket makes its batch expire.
            wait: ClientWait::Until(PeerClose::default()),
            client: ottla_model::ClientKey::NONE,
            inline: ottla_storage::write::InlineAccess::default(),
            connection: ConnectionId(id),
            pending_produces: Arc::new(AtomicU32::new(1)),
            reservation: None,
            batches: vec![AppendBatch {
                partition,
                batch: built,
                linger: None,
                class: WriteClass::Bulk,
                transaction: None,
            }],
        };
        let broker = &mut self.brokers[broker];
        let Some(writer) = &mut broker.writer else { return };
        let forced = forced_by_sequence(self.defect, &mut broker.seen, &identity, kind);
        let ticket = writer.append(request, now);
        broker.open.push(send);
        if let Some(connection) = &mut self.producers[at].connection {
            connection.in_flight.push_back(BatchInFlight { batch, send, ticket, forced });
        }
    }

    /// The partition of a producer gets another leader. The Java client sends its next batches there,
    /// while earlier ones are in flight. The other clients wait until they have all responses.
    pub(crate) fn move_leader(&mut self, at: usize) {
        // A producer that writes to a topic that was created again may begin there anywhere.
        let is_first_topic = self.topic.is_first();
        let producer = &mut self.producers[at];
        let moves = producer.is_new
            && producer.kind == ProducerKind::Idempotent
            && !producer.drains
            && producer.changes_brokers()
            && producer.former.is_none()
            && producer.in_flight().next().is_some();
        if moves && is_first_topic {
            producer.former = producer.connection.take();
            producer.has_moved = true;
            self.visit("leader moved");
        }
    }

    /// A producer receives the first response of one of its connections, if there is one.
    pub(crate) fn receive(&mut self, at: usize) -> Result<(), Violation> {
        let is_former = self.producers[at].former.is_some() && self.random.chance(0.5);
        if !is_former {
            return self.receive_first(at);
        }
        let swap = |producer: &mut Producer| {
            std::mem::swap(&mut producer.connection, &mut producer.former);
        };
        swap(&mut self.producers[at]);
        let received = self.receive_first(at);
        swap(&mut self.producers[at]);
        self.producers[at].former.take_if(|former| former.in_flight.is_empty());
        received
    }

    fn receive_first(&mut self, at: usize) -> Result<(), Violation> {
        let Some(connection) = &mut self.producers[at].connection else { return Ok(()) };
        let Some(first) = connection.in_flight.front_mut() else { return Ok(()) };
        let waker = noop_waker();
        let polled = Pin::new(&mut first.ticket).poll(&mut Context::from_waker(&waker));
        let outcome = match (first.forced, polled) {
            (Some(forced), _) => forced,
            (None, Poll::Ready(outcomes)) => match outcomes.first() {
                Some(outcome) => *outcome,
                None => return Err("a ticket without an outcome".to_owned()),
            },
            (None, Poll::Pending) => return Ok(()),
        };
        self.resolve(at, outcome)
    }

    /// The first batch of a connection has its outcome.
    fn resolve(&mut self, at: usize, outcome: AppendResult) -> Result<(), Violation> {
        let Some(connection) = &mut self.producers[at].connection else { return Ok(()) };
        let Some(BatchInFlight { mut batch, send, .. }) = connection.in_flight.pop_front() else {
            return Ok(());
        };
        let id = self.producers[at].id;
        self.note(|| format!("producer {id} gets {outcome:?} for send {send}"));
        self.visit(match outcome {
            Ok(BatchOutcome::Appended { .. }) => "batch appended",
            Ok(BatchOutcome::Duplicate { .. }) => "batch was a duplicate",
            Ok(BatchOutcome::Refused(BatchRefusal::DuplicateSequence)) => {
                "batch was an old duplicate"
            }
            Ok(BatchOutcome::Refused(BatchRefusal::UnknownPartition)) => "partition was unknown",
            Ok(BatchOutcome::Refused(_)) => "batch was out of order",
            Err(AppendError::NotStored) => "batch was not stored",
            Err(AppendError::OutcomeUnknown) => "outcome was unknown",
            Err(AppendError::Fenced) => "batch was fenced",
        });
        self.checker.responded(send, outcome)?;
        let producer = &mut self.producers[at];
        match outcome {
            Ok(
                BatchOutcome::Appended { .. }
                | BatchOutcome::Duplicate { .. }
                | BatchOutcome::Refused(BatchRefusal::DuplicateSequence),
            ) => return Ok(()),
            Ok(BatchOutcome::Refused(BatchRefusal::OutOfOrderSequence)) => {
                // An earlier one has to be stored first; there must be one.
                let earlier = producer.unacknowledged().any(|number| number < batch.number);
                if !earlier && producer.topics.len() > 1 {
                    // A later batch was the first to reach the new topic.
                    producer.has_failed = true;
                    producer.disconnect();
                    self.visit("producer lost its order with its topic");
                    return Ok(());
                }
                if !earlier && producer.has_moved {
                    // Those before it were acknowledged by the former leader after this answer was made.
                    producer.begin_epoch(&mut batch);
                    producer.retry(batch);
                    return Ok(());
                }
                if !earlier {
                    let what = format!("producer {id}: its first batch {batch:?} is out of order");
                    return Err(format!("I-ORDER: {what}"));
                }
            }
            Ok(BatchOutcome::Refused(BatchRefusal::StaleProducerEpoch))
                if producer.epoch == ProducerEpoch(0) =>
            {
                return Err(format!("I-IDEM: producer {id} has one epoch, and it is stale"));
            }
            _ => {}
        }
        producer.retry(batch);
        // The producer leaves a broker whose epoch is over.
        if outcome == Err(AppendError::Fenced) && self.random.chance(0.5) {
            self.producers[at].disconnect();
        }
        Ok(())
    }

    /// The first request of a producer times out, or its connection is lost.
    pub(crate) fn time_out(&mut self, at: usize) {
        if self.random.chance(0.5) {
            // This cannot fail: an unknown outcome claims nothing.
            self.visit("request timed out");
            let _ = self.resolve(at, Err(AppendError::OutcomeUnknown));
        } else {
            self.visit("connection lost");
            self.producers[at].disconnect();
        }
    }

    /// All connections to a broker are lost.
    pub(crate) fn disconnect_all(&mut self, broker: usize) {
        for producer in &mut self.producers {
            let mut connections = producer.connection.iter().chain(&producer.former);
            if connections.any(|c| c.broker == broker) {
                producer.disconnect();
            }
        }
    }

    /// A defect gives some sends an outcome of its own.
    pub(crate) fn force_outcome(&mut self, sends: &[u64], outcome: AppendResult) {
        let connections =
            self.producers.iter_mut().flat_map(|p| p.connection.iter_mut().chain(&mut p.former));
        for sent in connections.flat_map(|c| &mut c.in_flight) {
            if sends.contains(&sent.send) {
                sent.forced = Some(outcome);
            }
        }
    }
}

/// [`Defect::SequenceBeforeWrite`]: a batch that was seen before counts as a duplicate.
fn forced_by_sequence(
    defect: Option<Defect>,
    seen: &mut std::collections::BTreeMap<(i32, u64), u64>,
    identity: &BatchIdentity,
    kind: ProducerKind,
) -> Option<AppendResult> {
    if defect != Some(Defect::SequenceBeforeWrite) || kind == ProducerKind::Plain {
        return None;
    }
    let key = (identity.partition.index.0, identity.producer);
    let highest = seen.insert(key, identity.number);
    let before = highest.filter(|highest| identity.number <= *highest)?;
    seen.insert(key, before);
    let base_offset = Offset(identity.number as i64);
    Some(Ok(BatchOutcome::Duplicate { base_offset, append_time: None, log_start: Offset(0) }))
}

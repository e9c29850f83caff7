//! Producers that behave like librdkafka: they send a batch to its partition's leader, and repeat it with its
//! sequence. After a failure they wait until nothing is in flight, then send everything again in order. They look up
//! the leader again only when the connection breaks or the error asks for it.
//!
//! A batch is given up after the delivery time-out. That leaves a gap in the sequences, so an idempotent producer raises
//! its epoch and numbers the remaining batches from 0. The control plane cannot recognise their earlier sends then.
//! Near that time-out, a request waits only as long as its oldest batch may, and then closes its connection.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest};
use ottla_format::command::{BatchOutcome, BatchRefusal};
use ottla_model::{
    BatchProducer, Offset, PartitionId, PartitionIndex, ProducerEpoch, ProducerId, Sequence,
    TimestampMs, TopicId,
};
use ottla_storage::write::{AppendError, AppendResult};
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use super::client::{Client, ClientEvent, UNKNOWN_TOPIC_ID};
use super::connection::{Connection, SHORT_TIMEOUT};
use super::leaders::{find_leaders, leader_of};
use crate::protocol::batch::{BatchIdentity, encode};
use crate::protocol::checker::ProducerKind;

/// The version with topic ids, so that a batch never reaches another topic of the same name.
const PRODUCE_VERSION: i16 = 13;
/// Batches that an idempotent producer has in flight.
const IN_FLIGHT_MAX: usize = 5;
/// The distance of the number of a client's next producer: there are fewer clients.
pub const NEXT_PRODUCER: u64 = 1_000;
/// The producers of the short-lived topic.
pub const SHORT_LIVED_PRODUCERS: [u64; 2] = [3, 4];
/// Kafka's error codes after which a producer looks up the leader: UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE,
/// NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR.
const LEADER_ERRORS: [i16; 4] = [3, 5, 6, 56];
/// The longest pause before a retry.
const RETRY_MS_MAX: u64 = 500;
/// An application adds a batch at this interval while earlier ones fail.
const BACKLOG_GROWS: Duration = Duration::from_secs(2);
/// The longest pause between two bursts.
const PAUSE_MS_MAX: u64 = 2_000;
/// The timestamps of the first producer are ahead by less than this. Far later ones would keep records, and their
/// objects, beyond the time at which the bucket must be clean.
const SECONDS_AHEAD_MAX: u64 = 10;
/// The age of old timestamps in a run without expiry: within the default retention.
const BACKFILL_MS: i64 = 3_600_000;
/// Their age in a run with expiry: twice the bound of the group's hold, which must therefore count from their arrival.
const HELD_BACKFILL_MS: i64 = 20 * 86_400_000;
/// The shortest value of a large batch, in bytes, and the longest.
const LARGE_BYTES_MIN: u64 = 20 << 10;
const LARGE_BYTES_MAX: u64 = 200 << 10;

#[derive(Clone, Copy, Debug)]
struct Batch {
    number: u64,
    records: i32,
    sequence: Sequence,
    created: Instant,
}

/// The reaction to the responses since the last retry, from the mildest one on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Retry {
    None,
    SameLeader,
    AfterLookup,
}

/// Whether a producer writes to the short-lived topic.
pub fn writes_short_lived(producer: u64) -> bool {
    SHORT_LIVED_PRODUCERS.contains(&(producer % NEXT_PRODUCER))
}

/// A producer that writes to one partition.
pub struct Producer {
    client: Client,
    id: u64,
    kind: ProducerKind,
    topic: &'static str,
    partition: PartitionIndex,
    /// The topic that had the name last.
    writes_to: Option<TopicId>,
    /// The producer id and epoch of an idempotent producer, once it has them.
    identity: Option<(ProducerId, ProducerEpoch)>,
    /// In order; the first ones are in flight.
    unacknowledged: VecDeque<Batch>,
    next_number: u64,
    next_sequence: Sequence,
    /// Send and batch number of each send without a response.
    in_flight: VecDeque<(u64, u64)>,
    /// The batches before this one were sent since the last failure.
    next_to_send: u64,
    retry: Retry,
    /// The broker of the next connection, when the last one has named another leader.
    turns_to: Option<SocketAddr>,
}

impl Producer {
    pub fn new(
        client: Client,
        id: u64,
        kind: ProducerKind,
        (topic, partition): (&'static str, PartitionIndex),
    ) -> Self {
        Self {
            client,
            id,
            kind,
            topic,
            partition,
            writes_to: None,
            identity: None,
            unacknowledged: VecDeque::new(),
            next_number: 0,
            next_sequence: Sequence(0),
            in_flight: VecDeque::new(),
            next_to_send: 0,
            retry: Retry::None,
            turns_to: None,
        }
    }

    /// Produces until producers must stop and everything is acknowledged.
    pub async fn run(mut self) {
        let _running = self.client.count();
        self.client.until_busy().await;
        while self.serve_connection().await.is_err() {
            for (send, _) in std::mem::take(&mut self.in_flight) {
                self.client.record(ClientEvent::Responded(send, Err(AppendError::OutcomeUnknown)));
            }
            self.client.pause(RETRY_MS_MAX).await;
            if self.client.are_producers_away() && self.unacknowledged.is_empty() {
                self.client.until_busy().await;
            }
            self.send_again();
        }
    }

    /// Continues with the first batch that is not acknowledged.
    fn send_again(&mut self) {
        self.retry = Retry::None;
        self.give_up_old_batches();
        let newest = self.unacknowledged.back();
        if self.kind == ProducerKind::Idempotent
            && newest.is_some_and(|batch| batch.created.elapsed() >= BACKLOG_GROWS)
            && !self.client.may_producers_stop()
        {
            self.add_batch();
        }
        self.next_to_send =
            self.unacknowledged.front().map_or(self.next_number, |batch| batch.number);
    }

    /// Drops the batches whose delivery has timed out, while nothing is in flight.
    fn give_up_old_batches(&mut self) {
        let before = self.unacknowledged.len();
        let age_max = self.client.delivery_timeout();
        self.unacknowledged.retain(|batch| batch.created.elapsed() < age_max);
        if self.unacknowledged.len() == before {
            return;
        }
        self.client.trace.note(format_args!("producer {}: delivery timed out", self.id));
        let Some((_, epoch)) = &mut self.identity else { return };
        epoch.0 += 1;
        // Order and idempotence hold within an epoch, so the checker sees another producer.
        self.id += NEXT_PRODUCER;
        self.next_sequence = Sequence(0);
        for batch in &mut self.unacknowledged {
            batch.sequence = self.next_sequence;
            self.next_sequence = self.next_sequence.plus(batch.records);
        }
    }

    /// Asks the broker of the connection for the leader. `Some`: another broker leads.
    async fn other_leader(
        &self,
        connection: &mut Connection,
        topic: TopicId,
    ) -> io::Result<Option<SocketAddr>> {
        let leaders = find_leaders(&self.client, connection, topic).await?;
        let leader = leader_of(&leaders, self.partition.0)?;
        Ok((leader != connection.server).then_some(leader))
    }

    async fn serve_connection(&mut self) -> io::Result<()> {
        let leader = self.turns_to.take();
        let mut connection = match leader {
            Some(leader) => self.client.open(leader).await?,
            None => self.client.connect().await?,
        };
        let topic = self.client.topic(&mut connection, self.topic).await?;
        self.begin_topic(topic);
        if self.kind == ProducerKind::Idempotent && self.identity.is_none() {
            let request = InitProducerIdRequest::default().with_transactional_id(None);
            let response = connection.call(4, &request).await?;
            if response.error_code != 0 {
                return Err(io::Error::other("no producer id"));
            }
            let epoch = ProducerEpoch(response.producer_epoch);
            self.identity = Some((ProducerId(response.producer_id.0), epoch));
        }
        if leader.is_none()
            && let Some(leader) = self.other_leader(&mut connection, topic).await?
        {
            connection = self.client.open(leader).await?;
        }
        loop {
            if self.in_flight.is_empty() {
                if self.retry == Retry::AfterLookup {
                    self.turns_to = self.other_leader(&mut connection, topic).await?;
                    if self.turns_to.is_some() {
                        return Err(io::Error::other("turns to another broker"));
                    }
                }
                if self.retry != Retry::None {
                    self.client.pause(RETRY_MS_MAX).await;
                }
                self.send_again();
                if self.unacknowledged.is_empty() {
                    if self.client.may_producers_stop() {
                        return Ok(());
                    }
                    self.client.rest(PAUSE_MS_MAX).await;
                    if self.client.are_producers_away() {
                        return Err(io::Error::other("closes its connection"));
                    }
                    self.client.until_busy().await;
                    self.begin_burst();
                }
            }
            while let Some(batch) = self.next_batch() {
                self.send(&mut connection, topic, batch).await?;
            }
            self.receive(&mut connection, topic).await?;
        }
    }

    /// Creates the next batches.
    fn begin_burst(&mut self) {
        let count = match self.kind {
            ProducerKind::Idempotent => 1 + self.client.random.below(2 * IN_FLIGHT_MAX as u64),
            ProducerKind::Plain => 1,
        };
        (0..count).for_each(|_| self.add_batch());
    }

    fn add_batch(&mut self) {
        let (number, sequence) = (self.next_number, self.next_sequence);
        let records = 1 + self.client.random.below(3) as i32;
        self.unacknowledged.push_back(Batch { number, records, sequence, created: Instant::now() });
        self.next_number += 1;
        self.next_sequence = sequence.plus(records);
    }

    fn next_batch(&self) -> Option<Batch> {
        if self.retry != Retry::None || self.in_flight.len() >= IN_FLIGHT_MAX {
            return None;
        }
        self.unacknowledged.iter().find(|batch| batch.number >= self.next_to_send).copied()
    }

    /// Draws the least length of a batch's value. One batch in ten is large where nodes have little memory.
    fn value_bytes_min(&self) -> usize {
        let random = &self.client.random;
        match self.client.has_large_batches() && random.chance(0.1) {
            true => (LARGE_BYTES_MIN + random.below(LARGE_BYTES_MAX - LARGE_BYTES_MIN)) as usize,
            false => 0,
        }
    }

    /// The timestamp of a batch. Those of the first producer go back and forth: the largest one of an extent is not
    /// always the last one.
    fn timestamp(&self, number: u64) -> TimestampMs {
        if self.kind == ProducerKind::Plain && self.client.has_old_timestamps() {
            let age_ms = if self.client.has_retention() { HELD_BACKFILL_MS } else { BACKFILL_MS };
            return TimestampMs(self.client.clock.now().0 - age_ms);
        }
        let is_ahead = self.id.is_multiple_of(NEXT_PRODUCER);
        let seconds_ahead = if is_ahead { number % SECONDS_AHEAD_MAX } else { 0 };
        TimestampMs(self.client.clock.now().0 + 1_000 * seconds_ahead as i64)
    }

    async fn send(
        &mut self,
        connection: &mut Connection,
        topic: TopicId,
        batch: Batch,
    ) -> io::Result<()> {
        let send = self.client.next_send();
        let partition = PartitionId { topic, index: self.partition };
        let Batch { number, records, sequence, .. } = batch;
        let identity = BatchIdentity { partition, producer: self.id, number, send, records };
        let producer = self.identity.map(|(id, epoch)| {
            let base_sequence = sequence;
            BatchProducer { id, epoch, base_sequence }
        });
        let time = self.timestamp(number);
        let records = encode(&identity, producer, time, self.value_bytes_min());
        let partition = PartitionProduceData::default()
            .with_index(self.partition.0)
            .with_records(Some(records));
        let topic = TopicProduceData::default()
            .with_topic_id(Uuid::from_u128(topic.0))
            .with_partition_data(vec![partition]);
        let request = ProduceRequest::default()
            .with_acks(-1)
            .with_timeout_ms(10_000)
            .with_topic_data(vec![topic]);
        self.client.record(ClientEvent::Sent(identity, self.kind, time));
        self.in_flight.push_back((send, number));
        self.next_to_send = number + 1;
        connection.send(PRODUCE_VERSION, &request).await
    }

    async fn receive(&mut self, connection: &mut Connection, topic: TopicId) -> io::Result<()> {
        let age =
            self.unacknowledged.front().map_or(Duration::ZERO, |batch| batch.created.elapsed());
        let left = self.client.delivery_timeout().saturating_sub(age).max(SHORT_TIMEOUT);
        let response =
            timeout(left, connection.receive::<ProduceRequest>(PRODUCE_VERSION)).await??;
        let responses = response.responses.first().ok_or(io::ErrorKind::InvalidData)?;
        let partition = responses.partition_responses.first().ok_or(io::ErrorKind::InvalidData)?;
        let outcome = outcome(partition.error_code, partition.base_offset);
        let (send, number) = self.in_flight.pop_front().ok_or(io::ErrorKind::InvalidData)?;
        self.client.record(ClientEvent::Responded(send, outcome));
        match outcome {
            Ok(
                BatchOutcome::Appended { .. }
                | BatchOutcome::Refused(BatchRefusal::DuplicateSequence),
            ) => {
                self.unacknowledged.retain(|batch| batch.number != number);
            }
            _ if LEADER_ERRORS.contains(&partition.error_code) => self.retry = Retry::AfterLookup,
            _ => self.retry = self.retry.max(Retry::SameLeader),
        }
        if partition.error_code == UNKNOWN_TOPIC_ID {
            self.client.check("produce", topic, UNKNOWN_TOPIC_ID)?;
        }
        Ok(())
    }

    /// Writes to a topic from now on. When another one had its name before, gives up the batches for that
    /// one, and continues as a new producer. Both can happen more than once: the metadata of a broker can be older
    /// than those that the client saw before, and a restore can undo the deletion of a topic.
    fn begin_topic(&mut self, topic: TopicId) {
        if self.writes_to.replace(topic).is_some_and(|before| before != topic) {
            self.id += NEXT_PRODUCER;
            self.unacknowledged.clear();
            self.identity = None;
            self.next_sequence = Sequence(0);
        }
    }
}

/// Converts a response's error code to a result of the write path.
pub fn outcome(error_code: i16, base_offset: i64) -> AppendResult {
    match error_code {
        0 => Ok(BatchOutcome::Appended {
            base_offset: Offset(base_offset),
            append_time: None,
            log_start: Offset(0),
        }),
        // NOT_LEADER_OR_FOLLOWER
        6 => Err(AppendError::Fenced),
        // NOT_ENOUGH_REPLICAS
        19 => Err(AppendError::NotStored),
        UNKNOWN_TOPIC_ID => Ok(BatchOutcome::Refused(BatchRefusal::UnknownPartition)),
        // OUT_OF_ORDER_SEQUENCE_NUMBER
        45 => Ok(BatchOutcome::Refused(BatchRefusal::OutOfOrderSequence)),
        // DUPLICATE_SEQUENCE_NUMBER
        46 => Ok(BatchOutcome::Refused(BatchRefusal::DuplicateSequence)),
        _ => Err(AppendError::OutcomeUnknown),
    }
}

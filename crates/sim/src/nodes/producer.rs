//! Producers that behave like librdkafka: they repeat a batch with its sequence until it is
//! acknowledged. After a failure they wait until nothing is in flight, then send everything again in
//! order.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;

use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest};
use ottla_format::command::{BatchOutcome, BatchRefusal};
use ottla_model::{
    BatchProducer, Offset, PartitionId, PartitionIndex, ProducerEpoch, ProducerId, Sequence,
    TimestampMs, TopicId,
};
use ottla_storage::write::{AppendError, AppendResult};
use uuid::Uuid;

use super::client::{Client, ClientEvent, UNKNOWN_TOPIC_ID};
use super::connection::Connection;
use crate::protocol::batch::{BatchIdentity, encode};
use crate::protocol::checker::ProducerKind;

/// The version with topic ids, so that a batch never reaches another topic of the same name.
const PRODUCE_VERSION: i16 = 13;
/// Batches that an idempotent producer has in flight.
const IN_FLIGHT_MAX: usize = 5;
/// The distance of the number of a client's next producer: there are fewer clients.
pub const NEXT_PRODUCER: u64 = 1_000;
/// The longest pause between two bursts.
const PAUSE_MS_MAX: u64 = 2_000;
/// The timestamps of the first producer are ahead by less than this. Far later ones would keep records, and their
/// objects, beyond the time at which the bucket must be clean.
const SECONDS_AHEAD_MAX: u64 = 10;
/// The shortest value of a large batch, in bytes, and the longest.
const LARGE_BYTES_MIN: u64 = 20 << 10;
const LARGE_BYTES_MAX: u64 = 200 << 10;

#[derive(Clone, Copy, Debug)]
struct Batch {
    number: u64,
    records: i32,
    sequence: Sequence,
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
    has_failed: bool,
    /// The broker of the next connection, when the last one sent its clients away.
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
            has_failed: false,
            turns_to: None,
        }
    }

    /// Produces until producers must stop and everything is acknowledged.
    pub async fn run(mut self) {
        let _running = self.client.count();
        while self.serve_connection().await.is_err() {
            for (send, _) in std::mem::take(&mut self.in_flight) {
                self.client.record(ClientEvent::Responded(send, Err(AppendError::OutcomeUnknown)));
            }
            self.send_again();
            self.client.pause(500).await;
        }
    }

    /// Continues with the first batch that is not acknowledged.
    fn send_again(&mut self) {
        self.has_failed = false;
        self.next_to_send =
            self.unacknowledged.front().map_or(self.next_number, |batch| batch.number);
    }

    async fn serve_connection(&mut self) -> io::Result<()> {
        let mut connection = match self.turns_to.take() {
            Some(broker) => Connection::open(broker).await?,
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
        loop {
            if self.in_flight.is_empty() {
                if self.has_failed {
                    self.turns_to = self.client.other_broker(&mut connection).await?;
                    if self.turns_to.is_some() {
                        return Err(io::Error::other("turns to another broker"));
                    }
                }
                self.send_again();
                if self.unacknowledged.is_empty() {
                    if self.client.may_producers_stop() {
                        return Ok(());
                    }
                    self.client.rest(PAUSE_MS_MAX).await;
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
        for _ in 0..count {
            let records = 1 + self.client.random.below(3) as i32;
            let batch = Batch { number: self.next_number, records, sequence: self.next_sequence };
            self.unacknowledged.push_back(batch);
            self.next_number += 1;
            self.next_sequence = self.next_sequence.plus(records);
        }
    }

    fn next_batch(&self) -> Option<Batch> {
        if self.has_failed || self.in_flight.len() >= IN_FLIGHT_MAX {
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
        let Batch { number, records, sequence } = batch;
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
        let response = connection.receive::<ProduceRequest>(PRODUCE_VERSION).await?;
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
            _ => self.has_failed = true,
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
fn outcome(error_code: i16, base_offset: i64) -> AppendResult {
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

//! The requests of a source, in Kafka's protocol.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{
    EndTxnRequest, InitProducerIdRequest, InitProducerIdResponse, ProduceRequest, TransactionalId,
};
use ottla_appends::{
    CommittedAppend, ID_LIMIT_ADVICE, PortFailure, PortReaction, PortResult, SOURCE_KEY,
    SourcePort, TransactionalBatch, WritableTopic,
};
use ottla_client::kafka::{text, topic_name};
use ottla_env::Clock;
use ottla_format::owned::{OwnedChange, OwnedDocuments, OwnedOutcome};
use ottla_model::{ProducerEpoch, ProducerId, ProducerIdAndEpoch, TimestampMs, TopicId};
use tokio::time::Instant;

use crate::error::{Error, ErrorKind, Result, check, incomplete};
use crate::limits::{PARTITIONS_INTERVAL, REQUEST_BYTES, REQUEST_TIMEOUT_MS};
use crate::link::{Link, LinkTarget};
use crate::source::RecordSource;

/// The versions in which a transaction needs no other requests, and each has a new epoch (KIP-890).
const PRODUCE_VERSION: i16 = 12;
const END_TXN_VERSION: i16 = 5;
const INIT_PRODUCER_ID_VERSION: i16 = 4;

/// Kafka's default. After a crash without a successor, readers of committed records wait this long.
const TRANSACTION_TIMEOUT_MS: i32 = 60_000;

/// One connection, for one source.
pub(super) struct KafkaSourcePort {
    broker: RecordSource,
    name: Arc<str>,
    /// The topics that it has looked up since `topics_since`.
    topics: BTreeMap<String, WritableTopic>,
    topics_since: Option<Instant>,
    /// The throttle time of the last produce.
    throttle: Duration,
    /// The records of the last append that are known to be refused: each index with its reason.
    pub refusals: BTreeMap<usize, String>,
}

impl KafkaSourcePort {
    pub fn new(link: Link, name: Arc<str>) -> Self {
        let broker = RecordSource { link, isolation: Default::default() };
        Self {
            broker,
            name,
            topics: BTreeMap::new(),
            topics_since: None,
            throttle: Duration::ZERO,
            refusals: BTreeMap::new(),
        }
    }

    fn transactional_id(&self) -> TransactionalId {
        TransactionalId(text(&self.name))
    }

    /// Chooses the reaction to an error, and forgets what may have caused it.
    fn failure(&mut self, error: Error) -> PortFailure<Error> {
        let reaction = match error.kafka_code().and_then(Kafka::try_from_code) {
            Some(Kafka::TopicAuthorizationFailed | Kafka::InvalidTopicException) => {
                PortReaction::RefuseTopic
            }
            Some(Kafka::MessageTooLarge | Kafka::InvalidRecord | Kafka::InvalidTimestamp) => {
                PortReaction::RefuseRecord(None)
            }
            Some(
                Kafka::UnknownTopicOrPartition
                | Kafka::InvalidProducerIdMapping
                | Kafka::UnknownProducerId
                | Kafka::OutOfOrderSequenceNumber
                | Kafka::DuplicateSequenceNumber,
            ) => PortReaction::Restart,
            _ => match error.kind() {
                ErrorKind::Fenced | ErrorKind::Abort => PortReaction::Restart,
                ErrorKind::Unavailable => PortReaction::Repeat,
                _ => PortReaction::Fail,
            },
        };
        match reaction {
            PortReaction::Repeat => self.broker.link.disconnect(),
            _ => self.topics.clear(),
        }
        PortFailure { reaction, error }
    }

    fn outcome_of(
        &mut self,
        batch: &TransactionalBatch<'_>,
        answer: Option<&PartitionProduceResponse>,
    ) -> PortResult<(), Error> {
        let answer = answer.ok_or_else(|| self.failure(incomplete()))?;
        let at_fault = answer.record_errors.first();
        let reason = at_fault.and_then(|record| record.batch_index_error_message.as_ref());
        let checked = check(
            format_args!("topic {}, partition {}", batch.topic, batch.partition),
            answer.error_code,
            reason.or(answer.error_message.as_ref()),
        );
        let Err(error) = checked else { return Ok(()) };
        let mut failure = self.failure(error);
        if let PortReaction::RefuseRecord(index) = &mut failure.reaction {
            *index = at_fault.and_then(|record| usize::try_from(record.batch_index).ok());
            for refused in &answer.record_errors {
                let in_batch = usize::try_from(refused.batch_index).ok();
                let reason = refused.batch_index_error_message.as_deref().unwrap_or("refused");
                let reason = format!("topic {}: {}", batch.topic, ottla_model::printable(reason));
                let index = in_batch.and_then(|in_batch| batch.indexes.get(in_batch));
                self.refusals.extend(index.map(|index| (*index, reason)));
            }
        }
        Err(failure)
    }

    async fn end_with_abort(&mut self, producer: ProducerIdAndEpoch) -> Result<ProducerIdAndEpoch> {
        let request = EndTxnRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_producer_id(producer.id.0.into())
            .with_producer_epoch(producer.epoch.0)
            .with_committed(false);
        let response = self.broker.link.call(END_TXN_VERSION, &request).await?;
        check(format_args!("source {}", self.name), response.error_code, None)?;
        Ok(producer_of(response.producer_id.0, response.producer_epoch))
    }
}

#[async_trait]
impl SourcePort for KafkaSourcePort {
    type Error = Error;

    const ROUND_BYTES: usize = REQUEST_BYTES;

    const TRANSACTION_TIMEOUT: Duration = Duration::from_millis(TRANSACTION_TIMEOUT_MS as u64);

    fn now(&self) -> TimestampMs {
        Clock::system().now()
    }

    async fn read(&mut self) -> PortResult<OwnedDocuments, Error> {
        let read = self.broker.link.read_owned(&self.name, SOURCE_KEY).await;
        read.map_err(|error| self.failure(error))
    }

    async fn change(&mut self, change: &OwnedChange) -> PortResult<OwnedOutcome, Error> {
        let changed = self.broker.link.change_owned(&self.name, change).await;
        changed.map_err(|error| self.failure(error))
    }

    async fn start_producer(&mut self) -> PortResult<ProducerIdAndEpoch, Error> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(self.transactional_id()))
            .with_transaction_timeout_ms(TRANSACTION_TIMEOUT_MS);
        let read = |response: InitProducerIdResponse| {
            check(format_args!("source {}", self.name), response.error_code, None)?;
            Ok(producer_of(response.producer_id.0, response.producer_epoch))
        };
        let started =
            self.broker.link.call(INIT_PRODUCER_ID_VERSION, &request).await.and_then(read);
        started.map_err(|error| match error.is(Kafka::PolicyViolation) {
            true => self.failure(error.with_advice(ID_LIMIT_ADVICE)),
            false => self.failure(error),
        })
    }

    async fn find_topic(
        &mut self,
        name: &str,
        highest_partition: i32,
    ) -> PortResult<WritableTopic, Error> {
        if self.topics_since.is_none_or(|since| since.elapsed() >= PARTITIONS_INTERVAL) {
            self.topics.clear();
            self.topics_since = Some(Instant::now());
        }
        if let Some(topic) =
            self.topics.get(name).filter(|topic| highest_partition < topic.partitions)
        {
            return Ok(*topic);
        }
        // The protocol cannot carry every string.
        let found = match name.len() > i16::MAX as usize {
            true => check("the topic's name", Kafka::InvalidTopicException.code(), None)
                .map(|()| Vec::new()),
            false => self.broker.topics(Some(name), true).await,
        };
        let topic = match found.and_then(|mut topics| topics.pop().ok_or_else(incomplete)) {
            Ok(topic) => topic,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Err(PortFailure { reaction: PortReaction::RefuseTopic, error });
            }
            Err(error) => return Err(self.failure(error)),
        };
        if let LinkTarget::Any = self.broker.link.target {
            self.broker.link.target = LinkTarget::Leader(Arc::clone(&topic.name));
            self.broker.link.disconnect();
        }
        let id = TopicId(topic.stored_id.as_u128());
        let topic = WritableTopic { id, partitions: topic.partitions, batch_bytes_max: None };
        self.topics.insert(name.to_owned(), topic);
        Ok(topic)
    }

    async fn produce(
        &mut self,
        batches: &[TransactionalBatch<'_>],
    ) -> PortResult<Vec<PortResult<(), Error>>, Error> {
        let request = produce_request(batches).with_transactional_id(Some(self.transactional_id()));
        let response = self.broker.link.call(PRODUCE_VERSION, &request).await;
        let response = response.map_err(|error| self.failure(error))?;
        self.throttle = Duration::from_millis(response.throttle_time_ms.try_into().unwrap_or(0));
        let mut answers = BTreeMap::new();
        for topic in &response.responses {
            for answer in &topic.partition_responses {
                answers.insert((topic.name.as_str(), answer.index), answer);
            }
        }
        let mut outcomes = Vec::with_capacity(batches.len());
        for batch in batches {
            let answer = answers.get(&(batch.topic, batch.partition)).copied();
            outcomes.push(self.outcome_of(batch, answer));
        }
        Ok(outcomes)
    }

    fn quota_pause(&self) -> Duration {
        self.throttle
    }

    async fn commit(
        &mut self,
        producer: ProducerIdAndEpoch,
        change: &OwnedChange,
    ) -> PortResult<Option<CommittedAppend>, Error> {
        let committed = self.broker.link.commit_owned(&self.name, producer, change).await;
        let committed = committed.map_err(|error| self.failure(error))?;
        Ok(committed.map(|next| CommittedAppend { version: next.version, producer: next.producer }))
    }

    async fn abort(
        &mut self,
        producer: ProducerIdAndEpoch,
    ) -> PortResult<ProducerIdAndEpoch, Error> {
        let aborted = self.end_with_abort(producer).await;
        aborted.map_err(|error| self.failure(error))
    }
}

fn produce_request(batches: &[TransactionalBatch<'_>]) -> ProduceRequest {
    let partition_of = |batch: &TransactionalBatch<'_>| {
        PartitionProduceData::default()
            .with_index(batch.partition)
            .with_records(Some(batch.bytes.clone()))
    };
    let topics = batches.chunk_by(|first, second| first.topic == second.topic).map(|of_topic| {
        TopicProduceData::default()
            .with_name(topic_name(of_topic[0].topic))
            .with_partition_data(of_topic.iter().map(partition_of).collect())
    });
    ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(REQUEST_TIMEOUT_MS)
        .with_topic_data(topics.collect())
}

fn producer_of(id: i64, epoch: i16) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { id: ProducerId(id), epoch: ProducerEpoch(epoch) }
}

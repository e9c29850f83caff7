//! The port of code in a broker's process. Its caller's names, rights and quotas apply.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_format::command::TransactionRefusal;
use ottla_format::owned::{OwnedChange, OwnedDocuments, OwnedOutcome};
use ottla_model::{ProducerIdAndEpoch, TimestampMs};
use ottla_service::records::is_transient;
use ottla_service::{
    AddressedBatch, BatchRejection, BatchWrite, Caller, ClientChannel, QuotaUse, Service,
    ServiceError, ServiceErrorKind as Kind, TopicKey, TransactionalProducer,
};

use crate::document::SOURCE_KEY;
use crate::limits::{SERVICE_RETRY_TIME, SERVICE_ROUND_BYTES, SERVICE_TRANSACTION_TIMEOUT_MS};
use crate::port::{
    CommittedAppend, ID_LIMIT_ADVICE, PortFailure, PortReaction, PortResult, SourcePort,
    TransactionalBatch, WritableTopic,
};
use crate::writer::WriterSurroundings;

/// Reaches a source through the operations of a broker.
pub struct ServiceSourcePort<'a> {
    /// The broker.
    pub service: &'a Service,
    /// The writer.
    pub caller: &'a Caller,
    /// The channel of its writes.
    pub channel: Arc<ClientChannel>,
    /// The name of the source.
    pub name: &'a str,
}

impl ServiceSourcePort<'_> {
    /// The surroundings of its writer.
    pub fn surroundings(&self) -> WriterSurroundings {
        WriterSurroundings { random: self.service.random().clone(), timeout: SERVICE_RETRY_TIME }
    }
}

#[async_trait]
impl SourcePort for ServiceSourcePort<'_> {
    type Error = ServiceError;

    const ROUND_BYTES: usize = SERVICE_ROUND_BYTES;

    const TRANSACTION_TIMEOUT: Duration =
        Duration::from_millis(SERVICE_TRANSACTION_TIMEOUT_MS as u64);

    fn now(&self) -> TimestampMs {
        self.service.now()
    }

    async fn read(&mut self) -> PortResult<OwnedDocuments, ServiceError> {
        self.service.read_owned(self.caller, self.name, SOURCE_KEY).await.map_err(failure)
    }

    async fn change(&mut self, change: &OwnedChange) -> PortResult<OwnedOutcome, ServiceError> {
        self.service.change_owned(self.caller, self.name, change).await.map_err(failure)
    }

    async fn start_producer(&mut self) -> PortResult<ProducerIdAndEpoch, ServiceError> {
        let timeout_ms = SERVICE_TRANSACTION_TIMEOUT_MS;
        let started = self.service.init_transactions(self.caller, self.name, timeout_ms, None);
        started.await.map_err(|kind| match kind {
            Kind::PolicyViolation => failure(ServiceError::fixed(kind, ID_LIMIT_ADVICE)),
            _ => failure(ServiceError::explained(kind)),
        })
    }

    async fn find_topic(&mut self, name: &str, _: i32) -> PortResult<WritableTopic, ServiceError> {
        match self.service.topic_to_write(self.caller, name).await {
            Ok((topic, bytes_max)) => Ok(WritableTopic {
                id: topic.id,
                partitions: topic.partitions,
                batch_bytes_max: Some(bytes_max),
            }),
            Err(kind @ Kind::UnknownTopic) => {
                Err(PortFailure { reaction: PortReaction::RefuseTopic, error: kind.into() })
            }
            Err(kind) => Err(failure(kind.into())),
        }
    }

    async fn produce(
        &mut self,
        batches: &[TransactionalBatch<'_>],
    ) -> PortResult<Vec<PortResult<(), ServiceError>>, ServiceError> {
        let addressed = batches.iter().map(|batch| AddressedBatch {
            topic: TopicKey::Name(batch.topic),
            partition: batch.partition,
            bytes: batch.bytes.clone(),
        });
        let write = BatchWrite {
            batches: addressed.collect(),
            transactional_id: Some(self.name),
            timeout: SERVICE_RETRY_TIME,
        };
        let Ok(produce) = self.service.write_batches(self.caller, &self.channel, write).await
        else {
            let message = "the record exceeds the memory for writes; see produce.budget_bytes";
            let error = ServiceError::fixed(Kind::BatchTooLarge, message);
            // Only the longest batch is refused, so that the record at fault is found.
            let longest = batches.iter().map(|batch| batch.bytes.len()).max();
            let outcome_of = |batch: &TransactionalBatch<'_>| match Some(batch.bytes.len()) {
                bytes if bytes == longest => Err(failure(error.clone())),
                _ => Err(failure(Kind::NotStored.into())),
            };
            return Ok(batches.iter().map(outcome_of).collect());
        };
        let outcomes = produce.outcomes().await.into_iter().flatten();
        Ok(outcomes.map(|(_, outcome)| outcome.map(drop).map_err(of_rejection)).collect())
    }

    fn quota_pause(&self) -> Duration {
        self.service.quota_pause(self.caller, QuotaUse::Write)
    }

    async fn commit(
        &mut self,
        producer: ProducerIdAndEpoch,
        change: &OwnedChange,
    ) -> PortResult<Option<CommittedAppend>, ServiceError> {
        let sender = TransactionalProducer { id: self.name, producer };
        let committed = self.service.commit_owned(self.caller, sender, change).await;
        let committed = committed.map_err(failure)?;
        Ok(committed.map(|next| CommittedAppend { version: next.version, producer: next.producer }))
    }

    async fn abort(
        &mut self,
        producer: ProducerIdAndEpoch,
    ) -> PortResult<ProducerIdAndEpoch, ServiceError> {
        let sender = TransactionalProducer { id: self.name, producer };
        let ended = self.service.end_transaction(self.caller, sender, (false, true)).await;
        ended.map_err(|kind| failure(kind.into()))
    }
}

fn failure(error: ServiceError) -> PortFailure<ServiceError> {
    let reaction = match error.kind {
        kind if is_transient(kind) => PortReaction::Repeat,
        Kind::Transaction(TransactionRefusal::Full) => PortReaction::Fail,
        Kind::Transaction(_)
        | Kind::OutsideTransaction
        | Kind::StaleProducerEpoch
        | Kind::OutOfOrderSequence
        | Kind::DuplicateSequence
        | Kind::UnknownTopic
        | Kind::UnknownTopicId => PortReaction::Restart,
        Kind::TopicDenied | Kind::InvalidTopic => PortReaction::RefuseTopic,
        Kind::BatchTooLarge | Kind::InvalidRecord | Kind::InvalidTimestamp => {
            PortReaction::RefuseRecord(None)
        }
        _ => PortReaction::Fail,
    };
    PortFailure { reaction, error }
}

fn of_rejection(rejection: BatchRejection) -> PortFailure<ServiceError> {
    match rejection.records.into_iter().next() {
        Some((index, reason)) => PortFailure {
            reaction: PortReaction::RefuseRecord(usize::try_from(index).ok()),
            error: ServiceError::new(rejection.error.kind, reason),
        },
        None => failure(rejection.error),
    }
}

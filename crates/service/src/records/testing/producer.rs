//! An idempotent producer, with transactions if it has a transactional id.
//!
//! A send stores each record once, and those of a partition in their order. It repeats a batch under the same sequence
//! until that has an outcome. After one without, or a cancelled send, the sequences are in doubt: a plain producer
//! continues under a new id, and a transaction can only be aborted.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use ottla_format::command::TransactionRefusal;
use ottla_format::owned::{OwnedChange, OwnedCommit, OwnedOutcome};
use ottla_model::{
    ClientName, Offset, PartitionId, PartitionIndex, ProducerEpoch, ProducerIdAndEpoch, Sequence,
};
use ottla_wire::batch::Compression;
use ottla_wire::batch::packer::BatchSender;
use tokio::time::Instant;

use super::batches::{BATCH_BYTES, BatchRules, OpenBatch, batches_of};
use super::retry::{RETRY_PAUSE, RETRY_TIME, is_transient, repeated};
use super::{GroupConsumer, NewRecord, Partitioner};
use crate::client_errors::{ClientErrorKey, ErrorPersistence, ErrorResource};
use crate::limits::REQUEST_WAIT_MAX;
use crate::service::{
    AddressedBatch, BatchWrite, Caller, ClientChannel, ClientTopic, CommitTransaction,
    OwnedAttempt, Service, ServiceError, ServiceErrorKind as Kind, TopicKey, TransactionalProducer,
};

/// The bytes of batches that are in flight at once, unless one has more.
const ROUND_BYTES: usize = 2 << 20;

/// The settings of a [`RecordProducer`].
#[derive(Clone, Debug)]
pub struct RecordProducerOptions {
    /// Chooses the partitions of records without one.
    pub partitioner: Partitioner,
    /// The codec of its batches.
    pub compression: Compression,
    /// With one, every send belongs to a transaction, and earlier producers of the id are fenced.
    pub transactional_id: Option<ClientName>,
    /// The time after which the cluster aborts an open transaction.
    pub transaction_timeout: Duration,
}

impl Default for RecordProducerOptions {
    fn default() -> Self {
        Self {
            partitioner: Partitioner::default(),
            compression: Compression::None,
            transactional_id: None,
            transaction_timeout: Duration::from_secs(60),
        }
    }
}

/// The place of a stored record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordReceipt {
    /// The index of its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: Offset,
}

/// Writes records for one caller.
pub struct RecordProducer {
    service: Service,
    caller: Caller,
    channel: ClientChannel,
    options: RecordProducerOptions,
    producer: ProducerIdAndEpoch,
    /// The next sequence of each partition under the present epoch.
    sequences: BTreeMap<PartitionId, Sequence>,
    /// Whether the sequences are in doubt, or the transaction lacks something.
    is_spoiled: bool,
    is_in_transaction: bool,
    sends: u32,
}

/// A batch with its sequence.
struct SealedBatch {
    partition: PartitionId,
    places: Vec<usize>,
    bytes: Bytes,
}

impl RecordProducer {
    /// Gets a producer id.
    ///
    /// # Errors
    /// Without the right to write, or when the control plane stays away.
    pub async fn start(
        service: &Service,
        caller: Caller,
        options: RecordProducerOptions,
    ) -> Result<Self, ServiceError> {
        let producer = new_epoch(service, &caller, &options).await?;
        Ok(Self {
            service: service.clone(),
            channel: service.open_channel(&caller),
            caller,
            options,
            producer,
            sequences: BTreeMap::new(),
            is_spoiled: false,
            is_in_transaction: false,
            sends: service.random().u64() as u32,
        })
    }

    /// Stores records, and returns the outcome of each. After a failure, the later ones of that partition are not
    /// attempted. A record that has timed out may be stored.
    ///
    /// # Errors
    /// When none was attempted: the topic is unknown or denied, or the transaction has to be aborted.
    pub async fn send(
        &mut self,
        topic: &str,
        records: Vec<NewRecord>,
    ) -> Result<Vec<Result<RecordReceipt, ServiceError>>, ServiceError> {
        if self.is_spoiled {
            self.check_transaction()?;
            let producer = new_epoch(&self.service, &self.caller, &self.options).await?;
            self.continue_as(producer);
        }
        let mut outcomes = vec![Err(Kind::NotAttempted.into()); records.len()];
        let topic = self.find_topic(topic).await?;
        let mut queued = self.batches(&topic, records).await?;
        self.is_in_transaction |= self.options.transactional_id.is_some() && !queued.is_empty();
        // Until the end, in case this is cancelled.
        self.is_spoiled = true;
        let mut is_sound = true;
        while !queued.is_empty() {
            let round = self.seal_round(&topic, &mut queued);
            for (batch, result, was_repeated) in self.deliver(round).await {
                let partition = batch.partition.index.0;
                for (at, place) in (0..).zip(&batch.places) {
                    let receipt = |base: Offset| RecordReceipt { partition, offset: base.plus(at) };
                    outcomes[*place] = result.clone().map(receipt);
                }
                match result {
                    Ok(_) => self.advance(&batch),
                    Err(error) => {
                        queued.remove(&partition);
                        is_sound &=
                            !self.is_in_transaction && !was_repeated && !is_in_doubt(error.kind);
                    }
                }
            }
        }
        self.is_spoiled = !is_sound;
        Ok(outcomes)
    }

    /// Commits the positions of a consumer with the present transaction.
    ///
    /// # Errors
    /// The transaction has to be aborted then, and the consumer has to [rewind](GroupConsumer::rewind).
    pub async fn send_offsets(&mut self, consumer: &mut GroupConsumer) -> Result<(), ServiceError> {
        let id = self.transactional_id()?.clone();
        self.check_transaction()?;
        if let Err(lost) = consumer.check_lost_records() {
            self.is_spoiled = true;
            return Err(lost);
        }
        if consumer.has_positions() {
            self.is_in_transaction = true;
            self.is_spoiled = true;
            let transaction = CommitTransaction { id, producer: self.producer, adds_group: true };
            consumer.commit_as(&self.caller, Some(transaction)).await?;
            self.is_spoiled = false;
        }
        Ok(())
    }

    /// Commits the records and offsets since the last commit or abort. May be repeated after a time-out.
    ///
    /// # Errors
    /// When the transaction has to be aborted, the producer is fenced, or the outcome is unknown.
    pub async fn commit_transaction(&mut self) -> Result<(), ServiceError> {
        self.check_transaction()?;
        self.end_transaction(true).await
    }

    /// Commits them together with a change of the documents of the transactional id. The transaction may be empty.
    ///
    /// # Errors
    /// After `PolicyViolation`, nothing has changed and the transaction stays open. After any other error the outcome may be
    /// unknown: start a new producer, and then read the documents.
    pub async fn commit_with(
        &mut self,
        change: &OwnedChange,
    ) -> Result<OwnedOutcome, ServiceError> {
        let id = self.transactional_id()?.clone();
        self.check_transaction()?;
        let nonce = self.service.random().u64();
        let attempt = OwnedAttempt { id: id.as_str(), nonce, producer: Some(self.producer) };
        let was_in_transaction = std::mem::replace(&mut self.is_in_transaction, true);
        // Until the outcome is known: a late commit must not include further records.
        self.is_spoiled = true;
        let deadline = Instant::now() + RETRY_TIME;
        let committed = loop {
            match self.service.attempt_for_client(&self.caller, attempt, change).await {
                Err(error) if is_transient(error.kind) && Instant::now() < deadline => {
                    ottla_env::delay(RETRY_PAUSE).await;
                }
                result => break result.map(|receipt| receipt.and_then(OwnedCommit::of)),
            }
        };
        let refusal = match committed {
            Ok(Some(OwnedCommit { version, producer })) => {
                self.continue_as(producer);
                return Ok(OwnedOutcome::Applied(version));
            }
            Ok(None) => Ok(OwnedOutcome::Conflict),
            Err(error) if error.kind == Kind::PolicyViolation => Err(error),
            Err(error) => return Err(error),
        };
        self.is_in_transaction = was_in_transaction;
        self.is_spoiled = false;
        refusal
    }

    /// Discards them. A consumer whose offsets were sent has to [rewind](GroupConsumer::rewind).
    ///
    /// # Errors
    /// When the producer is fenced, or the outcome is unknown.
    pub async fn abort_transaction(&mut self) -> Result<(), ServiceError> {
        self.end_transaction(false).await
    }

    async fn end_transaction(&mut self, commits: bool) -> Result<(), ServiceError> {
        let sender = TransactionalProducer {
            id: self.transactional_id()?.as_str(),
            producer: self.producer,
        };
        if self.is_in_transaction {
            let end = || self.service.end_transaction(&self.caller, sender, (commits, true));
            let next = repeated(end).await?;
            self.continue_as(next);
        }
        Ok(())
    }

    fn continue_as(&mut self, producer: ProducerIdAndEpoch) {
        self.producer = producer;
        self.sequences.clear();
        self.is_spoiled = false;
        self.is_in_transaction = false;
    }

    fn transactional_id(&self) -> Result<&ClientName, ServiceError> {
        let missing =
            ServiceError::fixed(Kind::InvalidRequest, "the producer has no transactional id");
        self.options.transactional_id.as_ref().ok_or(missing)
    }

    fn check_transaction(&self) -> Result<(), ServiceError> {
        if self.is_in_transaction && self.is_spoiled {
            let kind = Kind::Transaction(TransactionRefusal::InvalidState);
            return Err(ServiceError::fixed(
                kind,
                "a part of the transaction has failed: abort it",
            ));
        }
        Ok(())
    }

    /// Creates a missing topic, as for any producer.
    async fn find_topic(&self, name: &str) -> Result<ClientTopic, ServiceError> {
        if let Some(topic) = self.service.writable_topic(&self.caller, name) {
            return Ok(topic);
        }
        let found =
            self.service.describe_topics(&self.caller, vec![TopicKey::Name(name)], true).await;
        found.into_iter().next().expect("a name has a result").map_err(ServiceError::explained)
    }

    async fn batches(
        &mut self,
        topic: &ClientTopic,
        records: Vec<NewRecord>,
    ) -> Result<BTreeMap<i32, VecDeque<OpenBatch>>, ServiceError> {
        self.sends = self.sends.wrapping_add(1);
        let rules = BatchRules {
            partitioner: self.options.partitioner,
            compression: self.options.compression,
            partitions: topic.partitions,
            turn: self.sends,
            bytes_max: BATCH_BYTES
                .min(self.service.context.cluster.of_topic(topic).batch_bytes_max),
            now: self.service.now(),
        };
        let batches = match rules.compression {
            Compression::None => batches_of(&records, rules),
            _ => self.service.work_for(&self.caller, move || batches_of(&records, rules)).await,
        };
        batches
            .map_err(|error| ServiceError::new(Kind::Internal, format!("cannot compress: {error}")))
    }

    /// Takes the next batch of each partition, as far as they fit.
    fn seal_round(
        &self,
        topic: &ClientTopic,
        queued: &mut BTreeMap<i32, VecDeque<OpenBatch>>,
    ) -> Vec<SealedBatch> {
        let mut round = Vec::new();
        let mut bytes = 0;
        queued.retain(|index, batches| {
            let Some(batch) = batches.pop_front_if(|_| bytes < ROUND_BYTES) else { return true };
            let OpenBatch { packed, places } = batch;
            let partition = PartitionId { topic: topic.client_id(), index: PartitionIndex(*index) };
            let sequence = self.sequences.get(&partition).copied().unwrap_or(Sequence::ZERO);
            let sender = match self.is_in_transaction {
                true => BatchSender::Transactional(self.producer, sequence),
                false => BatchSender::Idempotent(self.producer, sequence),
            };
            bytes += packed.bytes();
            round.push(SealedBatch { partition, places, bytes: packed.stamp(sender) });
            !batches.is_empty()
        });
        round
    }

    fn advance(&mut self, batch: &SealedBatch) {
        let next = self.sequences.entry(batch.partition).or_insert(Sequence::ZERO);
        *next = next.plus(batch.places.len() as i32);
    }

    /// Sends batches until each has an outcome. Returns each with its first offset, and whether it was repeated.
    async fn deliver(
        &self,
        mut round: Vec<SealedBatch>,
    ) -> Vec<(SealedBatch, Result<Offset, ServiceError>, bool)> {
        let deadline = Instant::now() + RETRY_TIME;
        let mut decided = Vec::new();
        let mut was_repeated = false;
        loop {
            let results = self.produce(&round).await;
            let may_repeat = Instant::now() < deadline;
            for (batch, result) in std::mem::take(&mut round).into_iter().zip(results) {
                match &result {
                    Err(error) if may_repeat && is_transient(error.kind) => round.push(batch),
                    _ => decided.push((batch, result, was_repeated)),
                }
            }
            if round.is_empty() {
                return decided;
            }
            was_repeated = true;
            ottla_env::delay(RETRY_PAUSE).await;
        }
    }

    async fn produce(&self, round: &[SealedBatch]) -> Vec<Result<Offset, ServiceError>> {
        let batches = round.iter().map(|batch| AddressedBatch {
            topic: TopicKey::Id(batch.partition.topic),
            partition: batch.partition.index.0,
            bytes: batch.bytes.clone(),
        });
        let write = BatchWrite {
            batches: batches.collect(),
            transactional_id: self.options.transactional_id.as_ref().map(ClientName::as_str),
            timeout: REQUEST_WAIT_MAX,
        };
        let Ok(produce) = self.service.write_batches(&self.caller, &self.channel, write).await
        else {
            let message = "the records exceed the memory for writes; see produce.budget_bytes";
            return vec![Err(ServiceError::fixed(Kind::BatchTooLarge, message)); round.len()];
        };
        let outcomes = produce.outcomes().await;
        let results = outcomes.into_iter().flatten().zip(round).map(|((_, outcome), batch)| {
            let result = outcome.map(|stored| stored.base_offset);
            result.map_err(|rejection| rejection.error).inspect_err(|error| self.note(batch, error))
        });
        results.collect()
    }

    fn note(&self, batch: &SealedBatch, error: &ServiceError) {
        let key = ClientErrorKey {
            client: (&self.caller).into(),
            operation: "Produce",
            error: format!("{:?}", error.kind),
            resource: ErrorResource::TopicId(batch.partition.topic),
        };
        let persistence = match is_transient(error.kind) {
            true => ErrorPersistence::Routine,
            false => ErrorPersistence::Refusal,
        };
        self.service.client_errors().note(&key, persistence, error.message());
    }
}

/// Whether a batch with this error may be stored, or the next sequence is not known.
fn is_in_doubt(kind: Kind) -> bool {
    is_transient(kind)
        || matches!(
            kind,
            Kind::OutOfOrderSequence
                | Kind::DuplicateSequence
                | Kind::StaleProducerEpoch
                | Kind::ShuttingDown
                | Kind::Internal
        )
}

async fn new_epoch(
    service: &Service,
    caller: &Caller,
    options: &RecordProducerOptions,
) -> Result<ProducerIdAndEpoch, ServiceError> {
    let Some(id) = &options.transactional_id else {
        let id = repeated(|| service.new_producer_id(caller)).await?;
        return Ok(ProducerIdAndEpoch { id, epoch: ProducerEpoch(0) });
    };
    let timeout_ms = i32::try_from(options.transaction_timeout.as_millis()).unwrap_or(i32::MAX);
    repeated(|| service.init_transactions(caller, id.as_str(), timeout_ms, None)).await
}

//! The one writer of a pipeline: its engine, or an administrator.
//!
//! A writer repeats nothing. After any failure its owner takes the id over again, which aborts the open transaction, and
//! reads what was committed.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_env::delay;
use ottla_model::{BatchProducer, ProducerIdAndEpoch, Sequence};
use ottla_service::owned::{OwnedChange, OwnedDocuments, OwnedOutcome, OwnedVersion};
use ottla_service::{
    AddressedBatch, BatchRejection, BatchWrite, Caller, ClientChannel, CommitTransaction,
    PendingProduce, ServiceError, ServiceErrorKind, TopicKey, TransactionalProducer,
};
use ottla_wire::batch::builder::BatchStamp;
use tokio::time::Instant;

use super::PipelineAccess;
use crate::error::{PipelineError, PipelineResult};
use crate::judge::{ResultPlace, RoundWrites, TargetPartition, TargetTopic};
use crate::limits::{
    ADMINISTRATOR_WAIT, REQUEST_TIMEOUT, ROUND_BYTES, TAKEOVER_PAUSE, TRANSACTION_TIMEOUT_MS,
};
use crate::stored::{self, PAYLOAD_PARTITION, PipelineDocuments, WRITER_KEY, WriterMark};
use ottla_format::owned::PIPELINE_KIND;

const OVER_LIMIT: &str = "the namespace is at its limit transactional.ids or open.transactions: ask the \
                          cluster's operator to raise it with `ottla namespace alter`";

/// The holder of a pipeline's transactional id.
pub(crate) struct PipelineWriter<'a> {
    access: PipelineAccess<'a>,
    id: String,
    channel: ClientChannel,
    producer: ProducerIdAndEpoch,
    version: OwnedVersion,
}

/// The records of a transaction are not all stored.
pub(crate) struct RoundFailure {
    pub error: PipelineError,
    /// The results with an output that its topic has rejected, each with the reason.
    pub rejected: Vec<(ResultPlace, String)>,
}

impl From<PipelineError> for RoundFailure {
    fn from(error: PipelineError) -> Self {
        Self { error, rejected: Vec::new() }
    }
}

/// A batch of a transaction.
struct RoundBatch {
    place: TargetPartition,
    /// The positions of its records among those of its partition.
    records: std::ops::Range<usize>,
    bytes: Bytes,
}

impl<'a> PipelineWriter<'a> {
    /// Waits for an administrator, fences the last writer, and stores a mark. `None`: the pipeline does not exist.
    pub async fn take_over(
        access: PipelineAccess<'a>,
        mark: WriterMark,
    ) -> PipelineResult<Option<(Self, PipelineDocuments)>> {
        let PipelineAccess { service, caller, names } = access;
        let Some(awaited) = wait_for_administrator(access).await? else { return Ok(None) };
        let id = names.transactional_id();
        let begun =
            Box::pin(service.init_transactions(caller, &id, TRANSACTION_TIMEOUT_MS, None)).await;
        let producer = begun.map_err(|kind| {
            let reason = match kind {
                ServiceErrorKind::PolicyViolation => OVER_LIMIT,
                _ => "",
            };
            PipelineError::during(&format!("write as {id}"), ServiceError::fixed(kind, reason))
        })?;
        let owned = access.read_owned("").await?;
        let Some(documents) = PipelineDocuments::decode(&owned)? else { return Ok(None) };
        if administrator_of(&owned).is_some_and(|nonce| Some(nonce) != awaited) {
            return Err(PipelineError::fenced());
        }
        let mut channel = service.open_channel(caller);
        channel.writes_pipeline = true;
        let mut writer = Self { access, id, channel, producer, version: owned.version };
        writer.change(writer.next_change().put(WRITER_KEY, stored::encode(&mark))).await?;
        Ok(Some((writer, documents)))
    }

    /// An empty change of the documents as this writer has left them.
    pub fn next_change(&self) -> OwnedChange {
        OwnedChange::new(PIPELINE_KIND, self.version)
    }

    /// Changes documents, and leaves the transaction alone.
    pub async fn change(&mut self, change: OwnedChange) -> PipelineResult<()> {
        let PipelineAccess { service, caller, .. } = self.access;
        match Box::pin(service.change_owned(caller, &self.id, &change)).await {
            Ok(OwnedOutcome::Applied(version)) => {
                self.version = version;
                Ok(())
            }
            Ok(OwnedOutcome::Conflict) => Err(PipelineError::fenced()),
            Err(error) => {
                Err(PipelineError::during(&format!("change the documents of {}", self.id), error))
            }
        }
    }

    /// Commits the transaction with a change.
    pub async fn commit(&mut self, change: OwnedChange) -> PipelineResult<()> {
        let PipelineAccess { service, caller, .. } = self.access;
        let sender = TransactionalProducer { id: &self.id, producer: self.producer };
        let committed = Box::pin(service.commit_owned(caller, sender, &change)).await;
        let committed = committed.map_err(|error| PipelineError::during("commit", error))?;
        let committed = committed.ok_or_else(PipelineError::fenced)?;
        self.producer = committed.producer;
        self.version = committed.version;
        Ok(())
    }

    /// Moves the consumer group of a stage with the transaction, also while it has members.
    ///
    /// A failure does not stop the round: the judge sees that the group has not moved, and asks again.
    pub async fn skip_tasks(&self, stage: &str, offsets: BTreeMap<i32, i64>) {
        let pipeline = self.access.names.0;
        let id = self.id.as_str().into();
        let transaction = CommitTransaction { id, producer: self.producer, adds_group: true };
        match self.access.commit_task_offsets(stage, offsets, Some(transaction)).await {
            Ok(()) => tracing::info!(
                pipeline,
                stage,
                "workers keep leaving, so their group skips its next tasks"
            ),
            Err(error) => {
                tracing::warn!(pipeline, stage, %error, "workers keep leaving, and their group cannot skip a task")
            }
        }
    }

    /// Aborts a transaction that has failed, so that it blocks no reader. Without success, the next writer does so.
    pub async fn abort(&self) {
        let PipelineAccess { service, caller, .. } = self.access;
        let sender = TransactionalProducer { id: &self.id, producer: self.producer };
        if let Err(kind) = Box::pin(service.end_transaction(caller, sender, (false, true))).await {
            tracing::debug!(id = self.id, ?kind, "the transaction of a pipeline was not aborted");
        }
    }

    /// Stores all records of a transaction. Returns the offset that follows its marker in each partition.
    ///
    /// It waits for the caller's quota before the transaction begins, and not within it.
    pub async fn write(
        &self,
        topics: &[TargetTopic],
        mut writes: RoundWrites,
    ) -> Result<BTreeMap<TargetPartition, i64>, RoundFailure> {
        let mut ends = BTreeMap::new();
        if writes.is_empty() {
            return Ok(ends);
        }
        // A rejected output changes the verdict on its result. So no task may be readable before those are stored.
        let phases =
            [true, false].map(|are_validated| self.waves(topics, &mut writes, are_validated));
        let bytes = phases.iter().flatten().flatten().map(|batch| batch.bytes.len()).sum();
        let written: Vec<_> =
            writes.partitions.keys().map(|place| topics[place.target].id).collect();
        let PipelineAccess { service, caller, .. } = self.access;
        let caller = Box::pin(service.prepay_produces(caller, &written, bytes)).await;
        for waves in phases {
            // All are in the broker's buffer before the first wait, so they share a flush.
            let mut pending = Vec::new();
            for wave in &waves {
                for request in requests(wave) {
                    pending
                        .push((request, Box::pin(self.produce(&caller, topics, request)).await?));
                }
            }
            for (request, produce) in pending {
                let outcomes = produce.outcomes().await.into_iter().flatten();
                for (batch, (_, outcome)) in request.iter().zip(outcomes) {
                    let topic = &topics[batch.place.target];
                    let base = outcome
                        .map_err(|rejection| failure(topic, batch, &writes, rejection))?
                        .base_offset
                        .0;
                    // Instances refer to their payloads by offset.
                    if batch.place == TargetPartition::of_state(PAYLOAD_PARTITION)
                        && let Some(first) = writes.first_offset(batch.place)
                        && first + batch.records.start as i64 != base
                    {
                        let message =
                            format!("another producer writes the topic {}: stop it", topic.name);
                        return Err(PipelineError::conflict(message).into());
                    }
                    ends.insert(batch.place, base + batch.records.len() as i64 + 1);
                }
            }
        }
        Ok(ends)
    }

    /// Takes the batches for the topics with schemas, or for the others. A wave has at most one batch of each partition.
    fn waves(
        &self,
        topics: &[TargetTopic],
        writes: &mut RoundWrites,
        are_validated: bool,
    ) -> Vec<Vec<RoundBatch>> {
        let mut waves: Vec<Vec<RoundBatch>> = Vec::new();
        for (place, partition) in &mut writes.partitions {
            if topics[place.target].is_validated != are_validated {
                continue;
            }
            // Each transaction has an epoch of its own, so its sequences begin at 0.
            let mut next = 0;
            for (index, batch) in partition.batches.drain(..).enumerate() {
                let bytes = batch.builder.finish_stamped(self.stamp(Sequence(next as i32)));
                let records = next..next + batch.records;
                next = records.end;
                waves.resize_with(waves.len().max(index + 1), Vec::new);
                waves[index].push(RoundBatch { place: *place, records, bytes });
            }
        }
        waves
    }

    fn stamp(&self, base_sequence: Sequence) -> BatchStamp {
        let ProducerIdAndEpoch { id, epoch } = self.producer;
        let now = self.access.service.now();
        BatchStamp {
            producer: BatchProducer { id, epoch, base_sequence },
            is_transactional: true,
            base_time: now,
            max_time: now,
        }
    }

    async fn produce(
        &self,
        caller: &Caller,
        topics: &[TargetTopic],
        batches: &[RoundBatch],
    ) -> PipelineResult<PendingProduce> {
        let addressed = batches.iter().map(|batch| AddressedBatch {
            topic: TopicKey::Id(topics[batch.place.target].id),
            partition: batch.place.partition,
            bytes: batch.bytes.clone(),
        });
        let write = BatchWrite {
            batches: addressed.collect(),
            transactional_id: Some(&self.id),
            timeout: REQUEST_TIMEOUT,
        };
        self.access.service.write_batches(caller, &self.channel, write).await.map_err(|_| {
            let bytes: usize = batches.iter().map(|batch| batch.bytes.len()).sum();
            PipelineError::conflict(format!(
                "a write of {bytes} bytes exceeds produce.budget_bytes: raise it"
            ))
        })
    }
}

/// Divides batches of different partitions into requests that each fit the memory for writes.
fn requests(mut batches: &[RoundBatch]) -> Vec<&[RoundBatch]> {
    let mut requests = Vec::new();
    while !batches.is_empty() {
        let mut bytes = 0;
        let fitting = batches.iter().take_while(|batch| {
            bytes += batch.bytes.len();
            bytes <= ROUND_BYTES / 2
        });
        let (request, rest) = batches.split_at(fitting.count().max(1));
        requests.push(request);
        batches = rest;
    }
    requests
}

fn failure(
    topic: &TargetTopic,
    batch: &RoundBatch,
    writes: &RoundWrites,
    rejection: BatchRejection,
) -> RoundFailure {
    let origins = (rejection.error.kind == ServiceErrorKind::InvalidRecord)
        .then(|| &writes.partitions[&batch.place].origins);
    let rejected = rejection.records.iter().filter_map(|(index, reason)| {
        let origin = origins?.get(batch.records.start + usize::try_from(*index).ok()?)?;
        Some((
            *origin,
            stored::shortened(&format!("the topic {} rejects an output: {reason}", topic.name)),
        ))
    });
    RoundFailure {
        rejected: rejected.collect(),
        error: PipelineError::during(&format!("write the topic {}", topic.name), rejection.error),
    }
}

/// Waits while an administrator has the id. Returns the nonce of one that has not finished in time; `None` without
/// documents.
async fn wait_for_administrator(access: PipelineAccess<'_>) -> PipelineResult<Option<Option<u64>>> {
    let mut awaited = None;
    let mut since = Instant::now();
    loop {
        let owned = access.read_owned(WRITER_KEY).await?;
        let present = administrator_of(&owned);
        if present != awaited {
            awaited = present;
            since = Instant::now();
        }
        if present.is_none() || since.elapsed() >= ADMINISTRATOR_WAIT {
            return Ok(owned.version.exists().then_some(present));
        }
        delay(TAKEOVER_PAUSE).await;
    }
}

fn administrator_of(owned: &OwnedDocuments) -> Option<u64> {
    match stored::decode(owned.get(WRITER_KEY)?, "writer") {
        Ok(WriterMark::Administrator(nonce)) => Some(nonce),
        _ => None,
    }
}

//! The outputs of a lease, between their last extent and their commit.
//!
//! Uploads run concurrently, and beside the reads for the next output, also that of the next merge.
//! Commits follow the order of the outputs, because the commit of one abandons all lower numbers.
//! Dropping [`OutputUploads`] cancels the uploads in flight. An object that the store already has is then an orphan.
//!
//! On a slow link, concurrent uploads could all time out. So retries run one at a time, and so do the uploads after them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use ottla_control_api::retry;
use ottla_env::{background_runtime, delay};
use ottla_format::command::{CommitMerge, MergeOutcome};
use ottla_format::object::ObjectHeader;
use ottla_jobs::JobProgress;
use ottla_model::{Attempt, JobId, JobOutput, ObjectId, ObjectName, ObjectOrigin, StorageClass};
use ottla_object_io::{Payload, StoreError, keys};
use tokio::sync::Semaphore;
use tokio::task::{JoinError, JoinSet};
use tokio::time::Instant;

use super::headers::VerifiedHeaders;
use super::held::HeldInputs;
use super::output::MergedObject;
use super::{MergeError, MergeLease, MergeParts, MergeResult, Merger, joined};
use crate::limits::{
    MERGE_COMMIT_TIME, MERGE_UPLOAD_ATTEMPTS, MERGE_UPLOADS_MAX, UPLOAD_PAUSE_FIRST, merge_bytes,
};

type OutputUploadResult = Result<CommitMerge, MergeError>;

/// See the module.
pub(super) struct OutputUploads {
    parts: MergeParts,
    progress: JobProgress,
    /// The oldest first.
    in_flight: VecDeque<OutputUpload>,
    in_flight_max: usize,
    retry_turn: Arc<Semaphore>,
    /// The number of merges so far.
    merges: usize,
    pub committed: MergeResult,
    /// The windows of the present merge, and those to which outputs refer.
    pub held: HeldInputs,
    pub headers: VerifiedHeaders,
}

struct OutputUpload {
    job: JobId,
    /// The number of its merge, from 1.
    merge: usize,
    bytes: u64,
    copied_bytes: u64,
    task: JoinSet<OutputUploadResult>,
}

impl OutputUploads {
    pub fn new(merger: &Merger) -> Self {
        Self {
            parts: merger.parts.clone(),
            progress: merger.progress.clone(),
            in_flight: VecDeque::new(),
            in_flight_max: 1,
            retry_turn: Arc::new(Semaphore::new(1)),
            merges: 0,
            committed: MergeResult::default(),
            held: HeldInputs::default(),
            headers: VerifiedHeaders::default(),
        }
    }

    /// The next outputs belong to a merge of so many objects.
    pub fn begin_merge(&mut self, inputs: usize) {
        // A directory has no latency to hide, and its disk also syncs the records of producers.
        self.in_flight_max =
            if self.parts.store.charges_for_requests() { MERGE_UPLOADS_MAX } else { 1 };
        self.merges += 1;
        self.committed.inputs += inputs as u64;
    }

    /// So many of the last merges may have uploads in flight.
    pub fn unfinished(&self) -> usize {
        self.in_flight.front().map_or(0, |oldest| self.merges - oldest.merge + 1)
    }

    /// Commits the outputs that are ready, and waits until the others have at most this many bytes.
    pub async fn until_within(&mut self, bytes: u64) -> Result<(), MergeError> {
        while let Some(done) =
            self.in_flight.front_mut().and_then(|oldest| oldest.task.try_join_next())
        {
            self.commit(done).await?;
        }
        while self.in_flight.iter().map(|upload| upload.bytes).sum::<u64>() > bytes {
            self.commit_oldest().await?;
        }
        Ok(())
    }

    /// Commits outputs until windows and copies leave so many bytes of a merge's memory. `false`: none is left to commit.
    pub async fn until_free(&mut self, bytes: u64) -> Result<bool, MergeError> {
        loop {
            let copies: u64 = self.in_flight.iter().map(|upload| upload.copied_bytes).sum();
            let is_free =
                self.held.bytes() + copies + bytes <= merge_bytes(self.parts.memory) as u64;
            if is_free || self.in_flight.is_empty() {
                return Ok(is_free);
            }
            self.commit_oldest().await?;
        }
    }

    /// Starts the upload of an output with its level and its inputs.
    pub async fn start(
        &mut self,
        lease: &mut MergeLease,
        object: MergedObject,
        (level, inputs): (u8, BTreeSet<ObjectId>),
    ) -> Result<(), MergeError> {
        while self.in_flight.len() >= self.in_flight_max {
            self.commit_oldest().await?;
        }
        let (parts, bytes, name) =
            (self.parts.clone(), object.bytes(), (*lease, lease.take_output()));
        let (mut task, turn) = (JoinSet::new(), Arc::clone(&self.retry_turn));
        let progress = self.progress.clone();
        let copied_bytes = object.copied_bytes();
        let upload = async move {
            let uploaded = upload_output(&parts, &progress, name, object, level, &turn).await?;
            Ok(CommitMerge { inputs: inputs.into_iter().collect(), ..uploaded })
        };
        task.spawn_on(upload, &background_runtime());
        self.in_flight.push_back(OutputUpload {
            job: lease.job,
            merge: self.merges,
            bytes,
            copied_bytes,
            task,
        });
        assert!(self.in_flight.len() <= MERGE_UPLOADS_MAX, "I-BOUND: the uploads of a merge");
        Ok(())
    }

    /// Commits all outputs.
    pub async fn finish(&mut self) -> Result<MergeResult, MergeError> {
        while !self.in_flight.is_empty() {
            self.commit_oldest().await?;
        }
        Ok(self.committed)
    }

    async fn commit_oldest(&mut self) -> Result<(), MergeError> {
        let oldest = self.in_flight.front_mut().expect("the caller has found an upload");
        let done = oldest.task.join_next().await.expect("an output in flight has its task");
        self.commit(done).await
    }

    /// Commits the oldest output, whose upload has ended.
    async fn commit(
        &mut self,
        done: Result<OutputUploadResult, JoinError>,
    ) -> Result<(), MergeError> {
        let OutputUpload { job, bytes, .. } =
            self.in_flight.pop_front().expect("the caller has joined its task");
        let command = joined(done)??;
        if command.attempt != Attempt(0) {
            self.in_flight_max = 1;
        }
        let MergeParts { control, random, metrics, .. } = &self.parts;
        self.progress.note();
        let deadline = Instant::now() + MERGE_COMMIT_TIME;
        let outcome =
            retry(random, Some(deadline), || control.commit_merge(job, command.clone())).await?;
        self.committed.outputs += 1;
        self.committed.bytes += bytes;
        self.committed.extents += match outcome {
            MergeOutcome::Committed { extents } => u64::from(extents),
            // The reply to an earlier call was lost.
            MergeOutcome::DecidedEarlier => command.extents.len() as u64,
        };
        if job == JobId::MOVE {
            metrics.inline().moved_bytes.add(bytes);
        } else {
            metrics.merge.objects.with(["written"]).inc();
            metrics.merge.bytes.add(bytes);
        }
        Ok(())
    }
}

/// Uploads an object in the storage class of its level. Returns its commit, without inputs.
pub(super) async fn upload_output(
    parts: &MergeParts,
    progress: &JobProgress,
    (MergeLease { job, epoch: lease, nonce, .. }, output): (MergeLease, JobOutput),
    object: MergedObject,
    level: u8,
    retry_turn: &Semaphore,
) -> OutputUploadResult {
    let origin = ObjectOrigin::Merged { job, nonce, output };
    let (payload, extents) = object.finish(&ObjectHeader { cluster: parts.cluster, origin });
    let class = StorageClass::of_level(level);
    let payload = Payload { class, ..payload };
    let size = payload.length;
    // The output of a transition has one topic.
    let failure = |error| match (error, extents.first()) {
        (StoreError::Invalid { reason, .. }, Some(first)) if class != StorageClass::Standard => {
            MergeError::ClassRefused { class, topic: first.partition.topic, name: None, reason }
        }
        (error, _) => MergeError::Output(error),
    };
    let attempt = upload(parts, progress, origin, payload, retry_turn).await.map_err(failure)?;
    Ok(CommitMerge { lease, output, attempt, size, level, inputs: Vec::new(), extents })
}

/// Writes an object, under a new key for each attempt.
pub(super) async fn upload(
    parts: &MergeParts,
    progress: &JobProgress,
    origin: ObjectOrigin,
    payload: Payload,
    retry_turn: &Semaphore,
) -> Result<Attempt, StoreError> {
    let MergeParts { store, cluster, random, .. } = parts;
    let mut attempt = Attempt(0);
    loop {
        let _turn = if attempt == Attempt(0) { None } else { retry_turn.acquire().await.ok() };
        progress.note();
        let key = keys::object(*cluster, &ObjectName { origin, attempt });
        let error = match store.put(&key, payload.clone()).await {
            Ok(done) if done.bytes == payload.length => return Ok(attempt),
            Ok(done) => {
                let reason = format!("the store holds {} of {} bytes", done.bytes, payload.length);
                StoreError::Corrupt { key, reason }
            }
            Err(error) => error,
        };
        tracing::warn!(%error, "a merged object upload attempt failed");
        if attempt.0 + 1 >= MERGE_UPLOAD_ATTEMPTS {
            return Err(error);
        }
        delay(random.jitter(UPLOAD_PAUSE_FIRST * (1 << attempt.0))).await;
        attempt = Attempt(attempt.0 + 1);
    }
}

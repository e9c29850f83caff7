//! The writer's task: it seals, uploads, hands over and applies replies.
//!
//! It owns everything behind the accumulator: the seal policy, the running uploads, the commit
//! pipeline and the calls in flight. It sleeps until one of them has something for it. A single
//! task seals and hands over, so the order of objects is the order of its steps.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use ottla_control_api::{BackOff, CallError, CallFuture, FlushStager, ObjectCommits, StagedFlush};
use ottla_format::command::ObjectOutcome;
use ottla_model::ObjectSeq;
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::{Counter, CounterVec, Histogram};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};
use tokio::task::{Id, JoinError, JoinSet};
use tokio::time::Instant;

use super::commit::{CommandId, ObjectCommand};
use super::inline::queue::QueuedBatch;
use super::inline::staged_uploads::StagedUploads;
use super::inline::staging_policy::StagingPolicy;
use super::options::{WriteOptions, WriteParts};
use super::pipeline::CommitPipeline;
use super::progress::{CommitProgress, CommitTimes, OutcomeCounts, WriterEnd};
use super::seal::{SealDecision, SealFacts, SealOptions, SealPolicy, SealReason};
use super::stall::StallDetector;
use super::upload::{UploadMetrics, UploadedObject, Uploader, sleep_until};
use super::upload_pace::UploadPace;
use super::writer::{WriterInner, WriterStatus};
use crate::limits::{
    COMMIT_TIME_MAX, OBJECTS_UNDECIDED_MAX, UPLOAD_SLOW, WRITER_SETTLE, WRITER_SILENCE,
};

/// The reply to a call of either route.
enum CommitReply {
    Objects(CommandId, Result<Vec<ObjectOutcome>, CallError>),
    Inline(ObjectSeq, Result<ObjectOutcome, CallError>),
    /// That of the holders of a flush.
    Staged(ObjectSeq, Option<StagedFlush>),
}

/// The writer's part in the staging of flushes.
struct Staging {
    /// `None` with a control plane that has no journals.
    journals: Option<(StagingPolicy, Arc<dyn FlushStager>)>,
    uploads: StagedUploads,
}

/// One for each route.
#[derive(Default)]
struct StallDetectors {
    objects: StallDetector,
    inline: StallDetector,
}

struct RunningUpload {
    seq: ObjectSeq,
    bytes: usize,
    began: Instant,
}

struct WriterMetrics {
    /// By reason.
    seals: CounterVec<1>,
    buffer: Histogram,
    order: Histogram,
    commit: Histogram,
    answer: Histogram,
    overhead: Histogram,
    abandoned: Counter,
    object_bytes: Counter,
    inline_bytes: Counter,
    inline_committed: Counter,
    inline_declined: Counter,
    staged_bytes: Counter,
    staging_failures: Counter,
    /// In the order of [`OutcomeCounts::LABELS`].
    outcomes: [Counter; 5],
}

/// See the module's essay.
pub(super) struct WriterLoop {
    inner: Arc<WriterInner>,
    control: Arc<dyn ObjectCommits>,
    metrics: WriterMetrics,
    status: watch::Sender<WriterStatus>,
    uploader: Arc<Uploader>,
    seal_policy: SealPolicy,
    pipeline: CommitPipeline,
    staging: Staging,
    uploads: JoinSet<(ObjectSeq, Option<UploadedObject>)>,
    uploading: BTreeMap<Id, RunningUpload>,
    calls: FuturesUnordered<BoxFuture<'static, CommitReply>>,
    back_off: BackOff,
    paused_until: Option<Instant>,
    stalls: StallDetectors,
    /// The session was overdue at the last step, or the writer was stalled.
    was_blocked: bool,
}

impl WriterMetrics {
    fn new(metrics: &Metrics) -> Self {
        let (produce, inline) = (&metrics.produce, metrics.inline());
        Self {
            seals: produce.flushes.clone(),
            buffer: produce.stage_seconds.with(["buffer"]),
            order: produce.stage_seconds.with(["order"]),
            commit: produce.stage_seconds.with(["commit"]),
            answer: produce.stage_seconds.with(["answer"]),
            overhead: produce.overhead_seconds.clone(),
            abandoned: produce.objects_abandoned.clone(),
            object_bytes: inline.route_bytes.with(["object"]),
            inline_bytes: inline.route_bytes.with(["inline"]),
            inline_committed: inline.flushes.with(["committed"]),
            inline_declined: inline.flushes.with(["declined"]),
            staged_bytes: inline.staged_bytes.clone(),
            staging_failures: inline.staging_failures.clone(),
            outcomes: OutcomeCounts::LABELS.map(|label| produce.batches.with([label])),
        }
    }
}

impl WriterLoop {
    pub(super) fn new(
        inner: Arc<WriterInner>,
        parts: WriteParts,
        options: &WriteOptions,
        status: watch::Sender<WriterStatus>,
    ) -> Self {
        let WriteParts { cluster, author, nonce, store, control, written, random, metrics } = parts;
        let uploader = Arc::new(Uploader {
            store,
            cluster,
            author,
            nonce,
            written,
            random: random.clone(),
            time_max: options.upload_time_max,
            pace: Mutex::new(UploadPace::new(options.uploads_max)),
            metrics: UploadMetrics::new(&metrics),
        });
        let seal = SealOptions {
            size_max: options.size_max,
            rate: options.put_rate,
            burst: options.put_burst,
            interval_min: options.seal_interval_min,
        };
        let with_policy = |stager: Arc<dyn FlushStager>| {
            (StagingPolicy::new(stager.rate_min(), Instant::now()), stager)
        };
        let staging = Staging {
            journals: control.flush_stager().map(with_policy),
            uploads: StagedUploads::new(uploader.clone(), control.clone(), options.size_max),
        };
        Self {
            pipeline: CommitPipeline::new(author, inner.accumulator.clone(), inner.failed.clone()),
            staging,
            inner,
            control,
            metrics: WriterMetrics::new(&metrics),
            status,
            uploader,
            seal_policy: SealPolicy::new(seal, Instant::now()),
            uploads: JoinSet::new(),
            uploading: BTreeMap::new(),
            calls: FuturesUnordered::new(),
            back_off: BackOff::new(random),
            paused_until: None,
            stalls: StallDetectors::default(),
            was_blocked: false,
        }
    }

    pub(super) async fn run(mut self, mut stopped: oneshot::Receiver<()>) {
        loop {
            // Buffers first: the next inline flush could hold them back again.
            let mut wake_at = self.seal_due_buffers();
            self.give_up_when_stale();
            let now = Instant::now();
            self.drop_expired(now);
            if self.seal_inline(now) {
                wake_at = self.seal_due_buffers();
            }
            self.hand_over_commands(now);
            self.upload_staged(now);
            self.report_drained();
            let wake_at = [wake_at, self.paused_until].into_iter().flatten().min();
            let awaits_control = !self.calls.is_empty() || self.paused_until.is_some();
            tokio::select! {
                biased;
                // Also when the sender was dropped.
                _ = &mut stopped => break,
                Some(reply) = self.calls.next() => self.apply_reply(reply),
                Some(ended) = self.uploads.join_next_with_id() => self.upload_ended(ended),
                () = self.staging.uploads.changed() => {}
                () = self.inner.wake.notified() => {}
                () = self.inner.budget.first_waiter() => {}
                () = sleep_until(wake_at), if wake_at.is_some() => {}
            }
            if awaits_control && now.elapsed() >= WRITER_SILENCE {
                self.paused_until = self.paused_until.max(Some(Instant::now() + WRITER_SETTLE));
            }
        }
        let now = Instant::now();
        let progress = self.pipeline.stop(now);
        self.record_progress(&progress, now);
        self.stop_uploads().await;
        self.status.send_replace(WriterStatus::Ended);
    }

    /// Seals as long as a buffer is due. Returns when to decide again, if nothing happens before.
    fn seal_due_buffers(&mut self) -> Option<Instant> {
        loop {
            let now = Instant::now();
            let facts = self.seal_facts();
            match self.seal_policy.decide(&facts, now) {
                SealDecision::Seal(reason) => {
                    self.seal_policy.sealed(&facts, now);
                    self.seal(reason, now);
                }
                SealDecision::WaitUntil(at) => return Some(at),
                SealDecision::Wait => return None,
            }
        }
    }

    /// Seals the next inline flush, and stages it if that is worth it. Returns whether batches went into a buffer instead.
    fn seal_inline(&mut self, now: Instant) -> bool {
        let seq = self.pipeline.next_flush();
        let has_buffered = self.pipeline.seal_inline();
        let Some((policy, stager)) =
            self.staging.journals.as_mut().filter(|_| self.pipeline.next_flush() > seq)
        else {
            return has_buffered;
        };
        let is_worth = |batches: &[QueuedBatch]| {
            policy.stages(batches, now) && self.staging.uploads.keeps_up(now) && stager.is_ready()
        };
        if let Some(flush) = self.pipeline.begin_staging(is_worth) {
            let staging = stager.stage(&flush);
            self.calls.push(Box::pin(async move { CommitReply::Staged(seq, staging.await) }));
        }
        has_buffered
    }

    fn upload_staged(&mut self, now: Instant) {
        let is_urgent =
            || self.inner.budget.has_waiters() || self.inner.accumulator.lock().is_draining;
        self.staging.uploads.start_due(self.pipeline.inline_frontier(), is_urgent, now);
    }

    fn seal_facts(&self) -> SealFacts {
        let running = self.uploading.len();
        let has_memory_waiters = self.inner.budget.has_waiters();
        let mut accumulator = self.inner.accumulator.lock();
        SealFacts {
            follows_inline: accumulator.oldest_has(self.pipeline.inline_keys()),
            has_free_slot: running < self.uploader.slots()
                && self.pipeline.undecided() < OBJECTS_UNDECIDED_MAX,
            is_uploading: running > 0,
            has_full_buffer: accumulator.has_full_buffer(),
            open_bytes: accumulator.open_bytes(),
            deadline: accumulator.deadline(),
            has_full_pipelines: accumulator.has_full_pipelines(),
            has_memory_waiters,
            is_draining: accumulator.is_draining,
            has_lone_request: accumulator.has_one_request() && self.pipeline.undecided() == 0,
        }
    }

    fn seal(&mut self, reason: SealReason, now: Instant) {
        let Some((seq, buffer)) = self.pipeline.seal() else { return };
        self.metrics.seals.with([reason.label()]).inc();
        self.metrics.object_bytes.add(buffer.bytes as u64);
        let oldest = buffer.oldest.unwrap_or(now);
        self.metrics.buffer.time(now.saturating_duration_since(oldest));
        let (uploader, payloads) = (self.uploader.clone(), buffer.payloads);
        let upload = async move { (seq, uploader.upload(seq, payloads, oldest).await) };
        let task = self.uploads.spawn(upload);
        self.uploading.insert(task.id(), RunningUpload { seq, bytes: buffer.bytes, began: now });
    }

    fn upload_ended(
        &mut self,
        ended: Result<(Id, (ObjectSeq, Option<UploadedObject>)), JoinError>,
    ) {
        let (id, uploaded) = match ended {
            Ok((id, (seq, uploaded))) => {
                if uploaded.is_none() {
                    tracing::warn!(%seq, "giving up on an object upload");
                }
                (id, uploaded)
            }
            Err(error) => {
                // Otherwise it was aborted because the writer ends.
                if error.is_panic() {
                    tracing::error!(%error, "an upload failed with an internal error");
                }
                (error.id(), None)
            }
        };
        let Some(RunningUpload { seq, bytes, began }) = self.uploading.remove(&id) else { return };
        if began.elapsed() >= UPLOAD_SLOW {
            self.pipeline.require_probe();
        }
        self.inner.buffered.sub(bytes as i64);
        self.pipeline.upload_ended(seq, uploaded);
    }

    /// Ends the running uploads; their bytes are not buffered any more.
    async fn stop_uploads(&mut self) {
        self.uploads.shutdown().await;
        let bytes: usize = self.uploading.values().map(|upload| upload.bytes).sum();
        self.uploading.clear();
        self.inner.buffered.sub(bytes as i64);
    }

    /// Ends the pipeline when a request has timed out while the session was overdue, or the writer was stalled.
    fn give_up_when_stale(&mut self) {
        let is_blocked = self.inner.accumulator.lock().is_blocked();
        // Once more after the recovery: the request may have timed out since the last step.
        let was_blocked = std::mem::replace(&mut self.was_blocked, is_blocked);
        let is_running = || *self.status.borrow() == WriterStatus::Running;
        if !((is_blocked || was_blocked) && is_running() && self.pipeline.has_timed_out_batch()) {
            return;
        }
        tracing::warn!(
            objects = self.pipeline.undecided(),
            "requests have timed out while nothing can be committed; abandoning all undecided objects"
        );
        let now = Instant::now();
        let progress = self.pipeline.stop(now);
        self.record_progress(&progress, now);
        self.status.send_replace(WriterStatus::GivenUp);
    }

    fn drop_expired(&mut self, now: Instant) {
        // Nothing is handed over during a pause.
        if self.paused_until.is_none_or(|until| now >= until) {
            let progress = self.pipeline.drop_expired(now);
            self.record_progress(&progress, now);
        }
    }

    /// Hands over inline flushes, and commits and abandons in order.
    fn hand_over_commands(&mut self, now: Instant) {
        if self.paused_until.is_some_and(|until| now < until) {
            return;
        }
        self.paused_until = None;
        while let Some(flush) = self.pipeline.next_inline_command(now) {
            let seq = flush.seq;
            let call = self.control.commit_inline(flush);
            self.calls.push(Box::pin(async move { CommitReply::Inline(seq, in_time(call).await) }));
        }
        while let Some((id, command)) = self.pipeline.next_command(now) {
            // Handed over in this very call; the future is only the reply.
            let call: CallFuture<Vec<ObjectOutcome>> = match command {
                ObjectCommand::Commit(commit) => self.control.commit_objects(commit),
                ObjectCommand::Abandon(abandon) => {
                    let reply = self.control.abandon_object(abandon);
                    Box::pin(async move { Ok(vec![reply.await?]) })
                }
            };
            self.calls.push(Box::pin(async move { CommitReply::Objects(id, in_time(call).await) }));
        }
    }

    fn apply_reply(&mut self, reply: CommitReply) {
        let now = Instant::now();
        let progress = match reply {
            CommitReply::Objects(id, reply) => {
                let progress = self.pipeline.apply_reply(id, reply, now);
                self.stalls.objects.note_reply(self.pipeline.frontier(), progress.call_failed, now);
                progress
            }
            CommitReply::Inline(seq, reply) => {
                let mut progress = self.pipeline.apply_inline_reply(seq, reply, now);
                if !progress.staged.is_empty() {
                    self.metrics.staged_bytes.add(progress.inline_bytes as u64);
                    self.staging.uploads.add(std::mem::take(&mut progress.staged), now);
                }
                let frontier = self.pipeline.inline_frontier();
                self.stalls.inline.note_reply(frontier, progress.call_failed, now);
                progress
            }
            CommitReply::Staged(seq, staged) => {
                self.metrics.staging_failures.add(staged.is_none().into());
                return self.pipeline.end_staging(seq, staged);
            }
        };
        let is_stalled = self.stalls.objects.is_stalled(now) || self.stalls.inline.is_stalled(now);
        // The replies that arrive after the end say nothing. A successor inherits the stall.
        if *self.status.borrow() == WriterStatus::Running {
            self.set_stalled(is_stalled);
        }
        if !progress.call_failed {
            self.back_off.reset();
        } else if self.paused_until.is_none_or(|until| until <= now) {
            // Calls that were in flight together fail together, and cause one pause.
            self.paused_until = Some(now + self.back_off.next_pause());
        }
        self.record_progress(&progress, now);
        self.metrics.answer.time(now.elapsed());
        for CommitTimes { verified, .. } in &progress.committed {
            self.metrics.overhead.time(verified.elapsed());
        }
    }

    fn set_stalled(&self, is_stalled: bool) {
        let was_stalled =
            std::mem::replace(&mut self.inner.accumulator.lock().is_stalled, is_stalled);
        if is_stalled && !was_stalled {
            tracing::warn!("commits keep failing; refusing writes until one is applied");
        }
    }

    /// Counts the effects of a step. Ends with the pipeline.
    fn record_progress(&mut self, progress: &CommitProgress, now: Instant) {
        for CommitTimes { verified, handed_over } in &progress.committed {
            self.metrics.order.time(handed_over.saturating_duration_since(*verified));
            self.metrics.commit.time(now.saturating_duration_since(*handed_over));
        }
        self.metrics.abandoned.add(progress.abandoned);
        for (counter, count) in self.metrics.outcomes.iter().zip(progress.outcomes.0) {
            counter.add(count);
        }
        self.metrics.inline_bytes.add(progress.inline_bytes as u64);
        self.metrics.inline_committed.add(u64::from(progress.inline_bytes > 0));
        self.metrics.inline_declined.add(u64::from(progress.is_declined));
        self.inner.buffered.sub((progress.dropped_bytes + progress.inline_bytes) as i64);
        let Some(end) = progress.end else { return };
        self.uploads.abort_all();
        self.staging.uploads.abandon();
        if end == WriterEnd::Fenced {
            tracing::warn!("this broker is fenced; it writes nothing more under this broker epoch");
            self.status.send_replace(WriterStatus::Fenced);
        }
    }

    fn report_drained(&self) {
        if !self.pipeline.is_idle() || !self.staging.uploads.is_idle() {
            return;
        }
        let is_drained = {
            let accumulator = self.inner.accumulator.lock();
            accumulator.is_draining && accumulator.is_empty()
        };
        if is_drained {
            self.status.send_if_modified(|status| {
                let is_first = *status == WriterStatus::Running;
                if is_first {
                    *status = WriterStatus::Drained;
                }
                is_first
            });
        }
    }
}

async fn in_time<T>(call: CallFuture<T>) -> Result<T, CallError> {
    tokio::time::timeout(COMMIT_TIME_MAX, call).await.unwrap_or_else(|_| {
        Err(CallError::OutcomeUnknown(format!("timed out after {COMMIT_TIME_MAX:?}")))
    })
}

//! Uploads the batches of staged flushes once they are committed.
//!
//! The leader calls for the uploads of all brokers before it writes a piece of the archive. Batches also leave when they
//! fill an object, when their memory is needed, and when no call comes.
//!
//! No client waits for these uploads, and they have no order. One that fails is not repeated: the journals have its batches,
//! and the leader puts them into the log.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, OptionFuture};
use ottla_control_api::{BackOff, CallError, CallErrorKind, ObjectCommits};
use ottla_env::delay;
use ottla_format::command::{CommitUpload, UploadedBatch};
use ottla_format::staged::upload_seq;
use ottla_model::{ObjectSeq, Offset};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::limits::{
    STAGED_AGE_MAX, STAGED_COMMIT_TIME_MAX, STAGED_UPLOAD_SLOW, STAGED_UPLOADS_MAX,
    STAGED_UPLOADS_SLOW_MAX, STAGING_PAUSE,
};
use crate::write::buffer::BatchPayload;
use crate::write::upload::{Uploader, sleep_until};

/// The pause before the leader is asked again after an error.
const CALL_RETRY: Duration = Duration::from_millis(100);

/// A batch that the state has as a staged extent.
#[derive(Debug)]
pub(crate) struct CommittedBatch {
    /// The number of its flush.
    pub flush: ObjectSeq,
    pub base_offset: Offset,
    pub payload: BatchPayload,
}

/// A writer's staged batches that wait for their upload, and its running uploads.
pub(crate) struct StagedUploads {
    uploader: Arc<Uploader>,
    control: Arc<dyn ObjectCommits>,
    size_max: usize,
    waiting: Vec<CommittedBatch>,
    waiting_bytes: usize,
    /// They leave at this time at the latest.
    deadline: Option<Instant>,
    /// The wait for the leader's call.
    call: Option<BoxFuture<'static, ObjectSeq>>,
    /// The leader has called for the flushes up to this one.
    called: Option<ObjectSeq>,
    /// Each result says whether the upload was fast.
    running: JoinSet<bool>,
    slow_in_a_row: u32,
    paused_until: Option<Instant>,
}

impl StagedUploads {
    pub(crate) fn new(
        uploader: Arc<Uploader>,
        control: Arc<dyn ObjectCommits>,
        size_max: usize,
    ) -> Self {
        Self {
            uploader,
            control,
            size_max,
            waiting: Vec::new(),
            waiting_bytes: 0,
            deadline: None,
            call: None,
            called: None,
            running: JoinSet::new(),
            slow_in_a_row: 0,
            paused_until: None,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.running.is_empty()
    }

    /// Whether further flushes may be staged.
    pub(crate) fn keeps_up(&self, now: Instant) -> bool {
        self.running.len() < STAGED_UPLOADS_MAX
            && self.paused_until.is_none_or(|until| until <= now)
    }

    /// Adds the batches of one flush.
    pub(crate) fn add(&mut self, batches: Vec<CommittedBatch>, now: Instant) {
        let Some(first) = batches.first().map(|batch| batch.flush) else { return };
        if self.waiting.is_empty() {
            self.deadline = Some(now + STAGED_AGE_MAX);
            self.call =
                Some(Box::pin(await_call(self.control.clone(), self.uploader.clone(), first)));
        }
        self.waiting_bytes += batches.iter().map(|batch| batch.payload.bytes.len()).sum::<usize>();
        self.waiting.extend(batches);
    }

    /// Starts an upload if one is due. All flushes below `frontier` are finished.
    pub(crate) fn start_due(
        &mut self,
        frontier: ObjectSeq,
        is_urgent: impl FnOnce() -> bool,
        now: Instant,
    ) {
        let Some(deadline) = self.deadline else { return };
        let is_due = self.called.is_some_and(|last| last < frontier)
            || self.waiting_bytes >= self.size_max
            || deadline <= now
            // One at a time, or each flush would be an object while memory is short.
            || (self.running.is_empty() && is_urgent());
        if is_due {
            let batches = self.take_waiting();
            self.running.spawn(upload(self.control.clone(), self.uploader.clone(), batches));
        }
    }

    fn take_waiting(&mut self) -> Vec<CommittedBatch> {
        self.waiting_bytes = 0;
        self.deadline = None;
        self.call = None;
        self.called = None;
        std::mem::take(&mut self.waiting)
    }

    /// Waits until an upload may be due, or has ended. It can be cancelled.
    pub(crate) async fn changed(&mut self) {
        tokio::select! {
            biased;
            Some(last) = OptionFuture::from(self.call.as_mut()) => {
                self.call = None;
                self.called = Some(last);
            }
            Some(ended) = self.running.join_next() => self.note_upload(ended.unwrap_or(false)),
            () = sleep_until(self.deadline), if self.deadline.is_some() => {}
            else => std::future::pending().await,
        }
    }

    fn note_upload(&mut self, was_fast: bool) {
        self.slow_in_a_row = if was_fast { 0 } else { self.slow_in_a_row.saturating_add(1) };
        if self.slow_in_a_row >= STAGED_UPLOADS_SLOW_MAX {
            tracing::info!("uploads are slow; inline records go through the Raft log for a while");
            self.paused_until = Some(Instant::now() + STAGING_PAUSE);
        }
    }

    /// Leaves all batches to the leader, because the writer has ended.
    pub(crate) fn abandon(&mut self) {
        self.take_waiting();
        self.running = JoinSet::new();
    }
}

/// The last flush that the leader calls for, once that is `first` or a later one.
async fn await_call(
    control: Arc<dyn ObjectCommits>,
    uploader: Arc<Uploader>,
    first: ObjectSeq,
) -> ObjectSeq {
    loop {
        match control.await_upload_call(uploader.author, first).await {
            Ok(Some(last)) => return last,
            Ok(None) | Err(_) => delay(CALL_RETRY).await,
        }
    }
}

/// Uploads batches as one object, and commits it. Returns whether the store has taken it quickly.
async fn upload(
    control: Arc<dyn ObjectCommits>,
    uploader: Arc<Uploader>,
    mut batches: Vec<CommittedBatch>,
) -> bool {
    let began = Instant::now();
    let Some(last_flush) = batches.iter().map(|batch| batch.flush).max() else { return true };
    batches.sort_by_key(|batch| (batch.payload.partition, batch.base_offset));
    let places: Vec<_> =
        batches.iter().map(|batch| (batch.payload.partition, batch.base_offset)).collect();
    let payloads = batches.into_iter().map(|batch| batch.payload).collect();
    let Some(object) = uploader.upload(upload_seq(last_flush), payloads, began).await else {
        return false;
    };
    let was_fast = began.elapsed() < STAGED_UPLOAD_SLOW;
    let uploaded = object.positions.iter().map(|&(index, position)| {
        let (partition, base_offset) = places[index as usize];
        UploadedBatch { partition, base_offset, position }
    });
    let command = CommitUpload {
        author: uploader.author,
        last_flush,
        attempt: object.attempt,
        size: object.size,
        batches: uploaded.collect(),
    };
    let committing = async {
        let mut back_off = BackOff::new(uploader.random.clone());
        let may_pass = |error: CallError| error.kind() != CallErrorKind::ShuttingDown;
        while control.commit_upload(command.clone()).await.is_err_and(may_pass) {
            delay(back_off.next_pause()).await;
        }
    };
    drop(timeout(STAGED_COMMIT_TIME_MAX, committing).await);
    was_fast
}

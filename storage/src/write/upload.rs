//! Uploads: a sealed buffer becomes a verified object, or its upload is given up.
//!
//! **One key per attempt.** The first try, every retry and every hedge write a key of their own,
//! and no key is written twice. So nothing can damage a committed object: no lost response, no
//! truncated object, no attempt that arrives minutes late. The first attempt that the store has
//! verified wins. The others are orphans, which the sweep deletes.
//!
//! **Retries.** Whatever the error, the next attempt follows after a growing pause with jitter, up
//! to the time limit. The limit counts from the seal, so an object that waited for a slot has as
//! much time as others. It comes earlier when the clients of the oldest batches soon stop waiting,
//! but one second is always left. A store that refuses uploads, or does not finish them in time,
//! gets fewer at once: see [`upload_pace`](super::upload_pace).
//!
//! **Hedges.** An attempt that takes much longer than recent ones gets a second one beside it.
//! Uploads earn the tokens for hedges. When everything is slow, hedging therefore stops: the store
//! needs less load then, not more.
//!
//! **Cancellation.** Dropping an upload drops its attempts. They may still arrive; nobody commits
//! them.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ottla_env::Random;
use ottla_format::object::ObjectHeader;
use ottla_model::{
    Attempt, BrokerAuthor, BytePosition, ClusterId, ObjectName, ObjectOrigin, ObjectSeq,
    ProcessNonce,
};
use ottla_object_io::{Payload, Store, StoreError, StoreErrorKind, keys};
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::{Counter, Histogram};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::WrittenObjects;
use super::buffer::BatchPayload;
use super::layout::ObjectLayout;
use super::upload_pace::UploadPace;
use crate::limits::{
    HEDGE_DELAY_MAX, UPLOAD_AGE_MAX, UPLOAD_ATTEMPTS_AT_ONCE, UPLOAD_ATTEMPTS_MAX,
    UPLOAD_PAUSE_FIRST, UPLOAD_PAUSE_MAX, UPLOAD_TIME_MIN,
};

/// An object that the store has, byte for byte.
#[derive(Debug)]
pub(crate) struct UploadedObject {
    pub attempt: Attempt,
    pub size: u64,
    /// As in [`ObjectLayout`].
    pub positions: Vec<(u32, BytePosition)>,
    /// When its upload was verified.
    pub verified: Instant,
}

/// Uploads the objects of one writer.
#[derive(Debug)]
pub(crate) struct Uploader {
    pub store: Arc<dyn Store>,
    pub cluster: ClusterId,
    pub author: BrokerAuthor,
    pub nonce: ProcessNonce,
    pub written: Arc<dyn WrittenObjects>,
    pub random: Random,
    /// From the seal.
    pub time_max: Duration,
    pub pace: Mutex<UploadPace>,
    pub metrics: UploadMetrics,
}

/// The metrics of uploads.
#[derive(Debug)]
pub(crate) struct UploadMetrics {
    stage: Histogram,
    object_bytes: Histogram,
    object_batches: Histogram,
    object_partitions: Histogram,
    hedges: Counter,
    retries: Counter,
}

impl UploadMetrics {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let produce = &metrics.produce;
        Self {
            stage: produce.stage_seconds.with(["upload"]),
            object_bytes: produce.object_bytes.clone(),
            object_batches: produce.object_batches.clone(),
            object_partitions: produce.object_partitions.clone(),
            hedges: produce.extra_attempts.with(["hedge"]),
            retries: produce.extra_attempts.with(["retry"]),
        }
    }
}

/// The cause of a further attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AttemptCause {
    Hedge,
    Retry,
}

impl Uploader {
    /// Uploads an object and puts it into the read cache. Its oldest batch is in the buffer since
    /// `oldest`. `None`: given up; nothing of it will ever be committed.
    pub(crate) async fn upload(
        &self,
        seq: ObjectSeq,
        batches: Vec<BatchPayload>,
        oldest: Instant,
    ) -> Option<UploadedObject> {
        let sealed = Instant::now();
        let give_up_at =
            (sealed + self.time_max).min(oldest + UPLOAD_AGE_MAX).max(sealed + UPLOAD_TIME_MIN);
        // All batches of an object can have failed with their predecessors.
        if batches.is_empty() || !self.pace.lock().may_end_within(give_up_at - sealed) {
            return None;
        }
        let header = ObjectHeader { cluster: self.cluster, origin: self.origin(seq) };
        let ObjectLayout { payload, positions, partitions } = ObjectLayout::new(&header, &batches);

        let attempts = self.attempts(seq, &payload);
        let attempt = tokio::time::timeout_at(give_up_at, attempts).await.ok().flatten();
        let Some(attempt) = attempt else {
            self.pace.lock().given_up(Instant::now());
            return None;
        };

        let verified = Instant::now();
        self.metrics.stage.time(verified - sealed);
        self.metrics.object_bytes.observe(payload.length as f64);
        self.metrics.object_batches.observe(batches.len() as f64);
        self.metrics.object_partitions.observe(partitions as f64);
        let size = payload.length;
        self.written.insert_written(&self.name(seq, attempt), size, payload.chunks);
        Some(UploadedObject { attempt, size, positions, verified })
    }

    fn origin(&self, seq: ObjectSeq) -> ObjectOrigin {
        ObjectOrigin::Wal { author: self.author, nonce: self.nonce, seq }
    }

    fn name(&self, seq: ObjectSeq, attempt: Attempt) -> ObjectName {
        ObjectName { origin: self.origin(seq), attempt }
    }

    /// Makes attempts until one is verified. `None`: the allowed number of them failed.
    async fn attempts(&self, seq: ObjectSeq, payload: &Payload) -> Option<Attempt> {
        let mut running = FuturesUnordered::new();
        running.push(self.attempt(seq, Attempt(0), payload.clone()));
        let mut made = 1;
        let mut failures = 0;
        let hedge_delay = self.pace.lock().start_upload();
        let mut next = self.hedge_at(hedge_delay);
        loop {
            let next_at = next.map(|(at, _)| at);
            tokio::select! {
                biased;
                Some((attempt, result)) = running.next() => match result {
                    Ok(took) => {
                        self.pace.lock().succeeded(took);
                        return Some(attempt);
                    }
                    Err(error) => {
                        failures += 1;
                        if error.kind() == StoreErrorKind::Retry {
                            self.pace.lock().refused(Instant::now());
                        }
                        tracing::warn!(
                            object = %self.name(seq, attempt), %error, "upload attempt failed"
                        );
                        let retry_at = Instant::now() + self.pause(failures, &error);
                        next = (made < UPLOAD_ATTEMPTS_MAX)
                            .then_some((retry_at, AttemptCause::Retry));
                        if next.is_none() && running.is_empty() {
                            return None;
                        }
                    }
                },
                () = sleep_until(next_at), if next_at.is_some() => {
                    let is_retry = next.is_some_and(|(_, cause)| cause == AttemptCause::Retry);
                    let has_room =
                        running.len() < UPLOAD_ATTEMPTS_AT_ONCE && made < UPLOAD_ATTEMPTS_MAX;
                    next = None;
                    if has_room && (is_retry || self.pace.lock().try_hedge()) {
                        let counter =
                            if is_retry { &self.metrics.retries } else { &self.metrics.hedges };
                        counter.inc();
                        running.push(self.attempt(seq, Attempt(made), payload.clone()));
                        made += 1;
                        next = self.hedge_at(hedge_delay * made);
                    }
                }
            }
        }
    }

    /// One attempt under its own key, with its duration.
    async fn attempt(
        &self,
        seq: ObjectSeq,
        attempt: Attempt,
        payload: Payload,
    ) -> (Attempt, Result<Duration, StoreError>) {
        let since = Instant::now();
        let length = payload.length;
        let key = keys::object(self.cluster, &self.name(seq, attempt));
        let result = match self.store.put(&key, payload).await {
            Ok(done) if done.bytes == length => Ok(since.elapsed()),
            Ok(done) => {
                let reason = format!("the store holds {} of {length} bytes", done.bytes);
                Err(StoreError::Corrupt { key, reason })
            }
            Err(error) => Err(error),
        };
        (attempt, result)
    }

    fn hedge_at(&self, delay: Duration) -> Option<(Instant, AttemptCause)> {
        Some((Instant::now() + delay.min(HEDGE_DELAY_MAX), AttemptCause::Hedge))
    }

    fn pause(&self, failures: u32, error: &StoreError) -> Duration {
        let longest = match error.kind() {
            StoreErrorKind::Denied | StoreErrorKind::Invalid => UPLOAD_PAUSE_MAX,
            _ => UPLOAD_PAUSE_FIRST * 2u32.saturating_pow(failures.saturating_sub(1)),
        };
        self.random.jitter(longest.min(UPLOAD_PAUSE_MAX))
    }

    /// How many uploads may run at the same time.
    pub(crate) fn slots(&self) -> usize {
        self.pace.lock().slots()
    }
}

/// A timer for a branch of `select!` that is disabled without a time.
pub(super) async fn sleep_until(at: Option<Instant>) {
    if let Some(at) = at {
        tokio::time::sleep_until(at).await;
    }
}

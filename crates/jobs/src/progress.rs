//! The signs of life of a worker, which its supervisor watches.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The time of a worker's last progress. Cheap to clone. The default one has no supervisor.
#[derive(Clone, Debug, Default)]
pub struct JobProgress(Arc<Mutex<ProgressMark>>);

#[derive(Clone, Copy, Debug)]
struct ProgressMark {
    /// In the future while the worker waits for its next step.
    last: Instant,
    is_abandoned: bool,
    /// The waits for memory that are in progress.
    waits: usize,
}

impl Default for ProgressMark {
    fn default() -> Self {
        Self { last: Instant::now(), is_abandoned: false, waits: 0 }
    }
}

impl JobProgress {
    /// The worker has advanced.
    pub fn note(&self) {
        self.note_pause(Duration::ZERO);
    }

    /// The worker waits on purpose.
    pub(crate) fn note_pause(&self, pause: Duration) {
        self.0.lock().last = Instant::now() + pause;
    }

    /// The worker waits for other jobs until the result is dropped, and so cannot stall.
    pub(crate) fn begin_wait(&self) -> ExcusedWait {
        self.0.lock().waits += 1;
        ExcusedWait(self.clone())
    }

    /// Returns once the worker has made no progress for `stall_max`. Cancel safe.
    pub(crate) async fn until_stalled(&self, stall_max: Duration) {
        loop {
            let mark = *self.0.lock();
            let due = if mark.waits > 0 { Instant::now() } else { mark.last } + stall_max;
            match due.saturating_duration_since(Instant::now()) {
                Duration::ZERO => return,
                left => ottla_env::delay(left.min(stall_max)).await,
            }
        }
    }

    /// The worker is replaced. One that blocks its thread cannot be cancelled, and must not take a lease later.
    pub(crate) fn abandon(&self) {
        self.0.lock().is_abandoned = true;
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.0.lock().is_abandoned
    }
}

/// A wait that counts as progress.
pub(crate) struct ExcusedWait(JobProgress);

impl Drop for ExcusedWait {
    fn drop(&mut self) {
        let mut mark = self.0.0.lock();
        mark.waits -= 1;
        mark.last = mark.last.max(Instant::now());
    }
}

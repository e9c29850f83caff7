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
}

impl Default for ProgressMark {
    fn default() -> Self {
        Self { last: Instant::now(), is_abandoned: false }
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

    /// Returns once the worker has made no progress for `stall_max`. Cancel safe.
    pub(crate) async fn until_stalled(&self, stall_max: Duration) {
        loop {
            let due = self.0.lock().last + stall_max;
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

//! The link between a running client and its owner, who follows its progress and stops it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

/// The successes of a client, and its last error. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    successes: Arc<AtomicU64>,
    last_error: Arc<Mutex<Option<String>>>,
}

impl Progress {
    /// Counts a success, such as an acknowledgement.
    pub fn note(&self) {
        self.successes.fetch_add(1, Ordering::Relaxed);
    }

    /// Replaces the last error.
    pub fn note_error(&self, error: String) {
        *self.last_error.lock() = Some(error);
    }

    /// The successes so far.
    pub fn count(&self) -> u64 {
        self.successes.load(Ordering::Relaxed)
    }

    /// The last error since the last call.
    pub fn take_error(&self) -> Option<String> {
        self.last_error.lock().take()
    }
}

/// A stop flag that is also set when this is dropped, so that no client outlives a failed owner.
#[derive(Debug, Default)]
pub struct StopOnDrop(Arc<AtomicBool>);

impl StopOnDrop {
    /// The flag, for a client.
    pub fn flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.0)
    }
}

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

//! The limit of concurrent operations on a directory.
//!
//! A file operation blocks a thread of the runtime. On a hung mount it blocks the thread until the
//! mount returns, also after the timeout of its caller. So each operation has a permit, which is
//! released when the thread returns. Without a free permit an operation waits for a short time, and
//! then fails as "unavailable".
//!
//! This bounds the threads, the open files and the memory of hung writes. Other blocking work
//! always finds a thread.

use std::io;
use std::sync::Arc;

use ottla_env::spawn_blocking;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinError;
use tokio::time::timeout;

use super::classify;
use crate::StoreError;
use crate::limits::{DIRECT_BYTES_MIN, FILE_GATE_WAIT_MAX};

/// The permits of one kind of operation.
#[derive(Debug)]
pub(super) struct Gate {
    permits: Arc<Semaphore>,
    /// Additional permits, for operations on [`DIRECT_BYTES_MIN`] and more.
    large: Arc<Semaphore>,
}

/// The permit of one operation, released when its thread returns.
#[derive(Debug)]
struct OperationPermit {
    _any: OwnedSemaphorePermit,
    _large: Option<OwnedSemaphorePermit>,
}

impl Gate {
    pub(super) fn new(permits: usize, large: usize) -> Self {
        let semaphore = |permits| Arc::new(Semaphore::new(permits));
        Self { permits: semaphore(permits), large: semaphore(large) }
    }

    /// Runs blocking work that reads or writes `length` bytes.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        key: &str,
        length: u64,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> Result<T, StoreError> {
        let permit = self.acquire(key, length).await?;
        let blocking = spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        match blocking.await {
            Ok(done) => done.map_err(|error| classify(key, &error)),
            Err(error) => Err(failed(key, &error)),
        }
    }

    /// Runs a call of a client with blocking threads of its own. The call continues after a timeout
    /// of its caller.
    pub(super) async fn run_to_end<T: Send + 'static>(
        &self,
        key: &str,
        call: impl Future<Output = Result<T, StoreError>> + Send + 'static,
    ) -> Result<T, StoreError> {
        let permit = self.acquire(key, 0).await?;
        let task = tokio::spawn(async move {
            let _permit = permit;
            call.await
        });
        task.await.unwrap_or_else(|error| Err(failed(key, &error)))
    }

    /// Waits for a permit. A large operation waits for its additional permit first, so waiting
    /// large operations use no permits of small ones.
    async fn acquire(&self, key: &str, length: u64) -> Result<OperationPermit, StoreError> {
        let permit = async {
            let large = match length >= DIRECT_BYTES_MIN {
                true => Some(self.large.clone().acquire_owned().await.ok()?),
                false => None,
            };
            let any = self.permits.clone().acquire_owned().await.ok()?;
            Some(OperationPermit { _any: any, _large: large })
        };
        // Neither semaphore is ever closed.
        timeout(FILE_GATE_WAIT_MAX, permit).await.ok().flatten().ok_or_else(|| {
            let reason = format!(
                "too many file operations are in flight, and none has completed for {} s; check \
                 for a hanging disk or mount",
                FILE_GATE_WAIT_MAX.as_secs()
            );
            StoreError::Unavailable { key: key.to_owned(), reason }
        })
    }
}

/// The error of work that panicked, or that the end of the runtime cancelled.
fn failed(key: &str, error: &JoinError) -> StoreError {
    StoreError::Internal { key: key.to_owned(), reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

    use tokio::sync::oneshot;

    use super::*;
    use crate::StoreErrorKind;

    const SHORT: Duration = Duration::from_millis(1);

    /// Starts an operation that hangs until the returned sender is used. Its caller has timed out.
    async fn hung(gate: &Gate, length: u64) -> oneshot::Sender<()> {
        let (release, released) = oneshot::channel::<()>();
        let work = move || {
            let _ = released.blocking_recv();
            Ok(())
        };
        assert!(timeout(SHORT, gate.run("hung", length, work)).await.is_err());
        release
    }

    #[tokio::test]
    async fn a_permit_is_released_when_the_thread_returns() {
        let gate = Gate::new(1, 1);
        let release = hung(&gate, 0).await;
        assert_eq!(gate.permits.available_permits(), 0);
        release.send(()).unwrap();
        assert_eq!(gate.run("next", 0, || Ok(7)).await.unwrap(), 7);
    }

    #[tokio::test(start_paused = true)]
    async fn an_operation_without_a_permit_is_unavailable() {
        let gate = Gate::new(2, 1);
        let client = |key| gate.run_to_end(key, pending::<Result<(), StoreError>>());
        assert!(timeout(SHORT, client("hung")).await.is_err());
        assert!(timeout(SHORT, client("hung")).await.is_err());
        let refused = client("next").await.unwrap_err();
        assert_eq!(refused.kind(), StoreErrorKind::Retry);
        assert!(refused.to_string().contains("hanging"), "{refused}");
    }

    #[tokio::test]
    async fn waiting_large_operations_use_no_permits_of_small_ones() {
        let gate = Gate::new(3, 1);
        let _hung = hung(&gate, DIRECT_BYTES_MIN).await;
        for _ in 0..3 {
            let waits = gate.run("large", DIRECT_BYTES_MIN, || Ok(()));
            assert!(timeout(SHORT, waits).await.is_err());
        }
        assert!(gate.run("small", 1, || Ok(())).await.is_ok());
    }
}

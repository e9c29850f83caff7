//! The leader's applied index, asked once for all callers that wait for it.
//!
//! The views of brokers lag behind the leader by different times. A client that comes from another
//! broker may have seen offsets there that this broker's view does not have yet. They must not go
//! back for it (I-FWD), and it finds the records that it produced there. So this broker asks the
//! leader how far the state is, and waits until its own view is there.
//!
//! One query serves any number of partitions, and all callers that waited when it began.

use std::sync::atomic::{AtomicU64, Ordering};

use ottla_control_api::{CallError, ExtentQueries};
use ottla_model::AppliedIndex;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::leader::in_time;
use super::{ReadError, Reader};

/// The queries for the applied index, one at a time.
pub(super) struct AppliedQueries {
    turn: Semaphore,
    callers: AtomicU64,
    last: Mutex<AppliedReply>,
}

/// The reply to the last query.
#[derive(Clone, Copy, Debug)]
struct AppliedReply {
    applied: AppliedIndex,
    /// The number of callers when the query began: the reply serves them all.
    callers: u64,
}

impl Reader {
    /// Waits until the view includes everything that the leader had applied at the time of the call.
    pub async fn reach_leader(&self) -> Result<(), ReadError> {
        let started = Instant::now();
        let reached = in_time(async {
            let applied = self.applied_queries.ask(&*self.control).await?;
            self.view.reached(applied).await.map_err(|_| CallError::ShuttingDown)
        });
        let reached = reached.await;
        self.metrics.fetch.stage_seconds.with(["view"]).time(started.elapsed());
        reached.map_err(ReadError::from)
    }
}

impl AppliedQueries {
    pub fn new() -> Self {
        let last = AppliedReply { applied: AppliedIndex(0), callers: 0 };
        Self { turn: Semaphore::new(1), callers: AtomicU64::new(0), last: Mutex::new(last) }
    }

    /// An index that the leader had applied after the call began.
    async fn ask(&self, control: &dyn ExtentQueries) -> Result<AppliedIndex, CallError> {
        let caller = self.callers.fetch_add(1, Ordering::SeqCst);
        // An error means that the semaphore is closed, which nobody does.
        let _turn = self.turn.acquire().await;
        let last = *self.last.lock();
        if caller < last.callers {
            return Ok(last.applied);
        }
        let callers = self.callers.load(Ordering::SeqCst);
        let applied = control.applied().await?;
        *self.last.lock() = AppliedReply { applied, callers };
        Ok(applied)
    }
}

//! The share of the memory limit for idle buffers, and their release.

use ottla_env::{StoppableTask, delay};
use ottla_object_io::BufferPool;
use ottla_telemetry::Metrics;
use tokio::time::Instant;

use super::MemoryPlan;
use crate::limits::{
    ALLOCATOR_SHARE, IDLE_BUFFER_LIFE, IDLE_BUFFERS_BYTES_MAX, IDLE_BUFFERS_REPORT_INTERVAL,
};

impl MemoryPlan {
    /// Lets the process keep idle buffers, and frees those that stay unused while the task runs.
    pub fn keep_buffers(&self, metrics: &Metrics) -> StoppableTask {
        let pool = BufferPool::of_process();
        pool.set_idle_max(self.idle_buffers_bytes() as usize);
        let idle = metrics.memory.bytes.with(["idle_buffers"]);
        StoppableTask::cancelled_at_stop("the release of idle buffers", async move {
            let mut released = Instant::now();
            loop {
                if released.elapsed() >= IDLE_BUFFER_LIFE {
                    pool.release_unused();
                    released = Instant::now();
                }
                idle.set_bytes(pool.idle_bytes());
                delay(IDLE_BUFFERS_REPORT_INTERVAL).await;
            }
        })
    }

    /// Half of the reserve for the allocator, whose free pages these buffers replace. Also an eighth of the memory that no
    /// bound needs.
    pub(super) fn idle_buffers_bytes(&self) -> u64 {
        let unplanned = self.limit.saturating_sub(self.all_bytes(self.scale));
        (self.limit / ALLOCATOR_SHARE / 2 + unplanned / 8).min(IDLE_BUFFERS_BYTES_MAX)
    }
}

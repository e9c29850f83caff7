//! The schedule of a controller's snapshots, whether it leads or not. Every half second its task asks for a
//! snapshot if one is due, purges the log up to an older one, and updates Raft's metrics.

use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver;
use ottla_env::spawn_blocking;
use ottla_telemetry::Metrics;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};

use crate::controller::options::ControllerOptions;
use crate::limits::{
    HOUSEKEEPING_STEP, INLINE_BYTES_PER_WEIGHT, LONG_LOG_SPACE_MIN, SEGMENT_BYTES,
};
use crate::raft::{Raft, StateMachine};
use crate::snapshot::Snapshots;

/// See the module.
pub(crate) struct SnapshotSchedule {
    pub raft: Raft,
    pub machine: StateMachine,
    pub snapshots: Snapshots,
    /// Counts from before the log was applied.
    pub segments_filled: watch::Receiver<u64>,
    /// The newest snapshot that was seen.
    pub snapshot: Option<u64>,
    pub metrics: Arc<Metrics>,
    pub options: ControllerOptions,
    /// The log at the last snapshot that a segment has caused.
    pub asked_at: LogGrowth,
}

/// The growth of the log in this process.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LogGrowth {
    /// The bytes of filled segments.
    bytes: u64,
    inline_bytes: u64,
}

impl LogGrowth {
    /// Whether the growth since an earlier one is nearly all inline records, and too small for a snapshot even so.
    fn is_light_since(self, earlier: Self, segment_bytes: u64) -> bool {
        let bytes = self.bytes - earlier.bytes;
        let inline = (self.inline_bytes - earlier.inline_bytes).min(bytes);
        bytes - inline + inline / INLINE_BYTES_PER_WEIGHT < segment_bytes
    }
}

impl SnapshotSchedule {
    /// Runs until `stopping` turns true.
    pub async fn run(mut self, mut stopping: watch::Receiver<bool>) {
        let mut steps = interval(HOUSEKEEPING_STEP);
        steps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stop| *stop) => return,
                _ = steps.tick() => {}
            }
            self.update_metrics();
            self.purge().await;
            self.write_snapshot_when_due().await;
        }
    }

    /// Asks for a snapshot when a segment of the log was filled: it can be removed after two of them. Inline records
    /// count less while the disk has room.
    async fn write_snapshot_when_due(&mut self) {
        if !self.segments_filled.has_changed().unwrap_or(false) {
            return;
        }
        let segment_bytes = self.options.log.segment_bytes;
        let bytes = *self.segments_filled.borrow_and_update() * segment_bytes;
        let growth = LogGrowth { bytes, inline_bytes: self.machine.applied_inline_bytes() };
        if growth.is_light_since(self.asked_at, segment_bytes) && self.has_room().await {
            return;
        }
        self.asked_at = growth;
        if let Err(fatal) = self.raft.trigger().snapshot().await {
            tracing::warn!(%fatal, "cannot trigger a snapshot");
        }
    }

    /// Smaller segments are the setting for a small log.
    async fn has_room(&self) -> bool {
        if self.options.log.segment_bytes < SEGMENT_BYTES {
            return false;
        }
        let disk = Arc::clone(&self.options.disk);
        let path = self.options.data_dir.clone();
        let space = spawn_blocking(move || disk.space(&path)).await;
        matches!(space, Ok(Some(space)) if space.available >= LONG_LOG_SPACE_MIN)
    }

    /// Purges the log up to the snapshot before the newest. If the newest is found damaged, the one before
    /// it and the log still make the whole state. Never beyond a snapshot that is being sent: its receiver
    /// continues from there.
    async fn purge(&mut self) {
        let newest = self.raft.metrics().borrow_watched().snapshot.map(|id| id.index);
        let pinned = self.snapshots.oldest_pinned().map(|applied| applied.0);
        if newest <= self.snapshot || pinned.is_some_and(|pinned| Some(pinned) < self.snapshot) {
            return;
        }
        if let Some(before) = std::mem::replace(&mut self.snapshot, newest)
            && let Err(fatal) = self.raft.trigger().purge_log(before).await
        {
            tracing::warn!(%fatal, "cannot trigger a purge of the Raft log");
        }
    }

    fn update_metrics(&self) {
        let metrics = self.raft.metrics();
        let raft = metrics.borrow_watched();
        let shown = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
        self.metrics.raft.term.set(shown(raft.current_term));
        // Under the state's lock, as an apply does: an older index never overwrites a newer one.
        let applied = &self.metrics.raft.applied_index;
        self.machine.with(|state| applied.set(shown(state.applied().0)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_inline_bytes_put_a_snapshot_off() {
        let is_light = |bytes, inline_bytes| {
            LogGrowth { bytes, inline_bytes }.is_light_since(LogGrowth::default(), 1_000)
        };
        assert!(is_light(15_000, 15_000) && is_light(1_000, 100));
        assert!(!is_light(16_000, 16_000) && !is_light(1_000, 0) && !is_light(2_000, 1_000));
    }
}

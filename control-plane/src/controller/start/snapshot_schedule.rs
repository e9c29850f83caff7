//! The schedule of a controller's snapshots, whether it leads or not. Every half second its task asks for a
//! snapshot if one is due, purges the log up to an older one, and updates Raft's metrics.

use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver;
use ottla_telemetry::Metrics;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};

use crate::limits::HOUSEKEEPING_STEP;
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

    /// Asks for a snapshot when a segment of the log was filled: it can be removed after two of them.
    async fn write_snapshot_when_due(&mut self) {
        if self.segments_filled.has_changed().unwrap_or(false) {
            self.segments_filled.mark_unchanged();
            if let Err(fatal) = self.raft.trigger().snapshot().await {
                tracing::warn!(%fatal, "cannot trigger a snapshot");
            }
        }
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

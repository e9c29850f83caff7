//! The task that keeps the checkpoint a few seconds behind the state. It rests while many inline records pass through.

use std::time::Duration;

use ottla_env::{VitalTasks, spawn_blocking};
use ottla_format::raft_entry::AppliedPosition;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use super::Checkpoint;
use crate::limits::{
    CHECKPOINT_INLINE_BYTES_MAX, CHECKPOINT_INTERVAL_MS, CHECKPOINT_REST_FACTOR,
    CHECKPOINT_SPARE_BYTES,
};
use crate::raft::StateMachine;
use crate::raft_log::RaftLog;
use crate::state::State;
use crate::state::change_tracker::DirtyKeys;

/// The running task.
#[derive(Debug)]
pub struct CheckpointWriter {
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl CheckpointWriter {
    /// Starts the task on the present runtime.
    pub fn start(
        checkpoint: Checkpoint,
        machine: StateMachine,
        log: RaftLog,
        vital: &VitalTasks,
    ) -> Self {
        let (stop, stopped) = watch::channel(false);
        let task = vital.spawn("the checkpoint writer", run(checkpoint, machine, log, stopped));
        Self { stop, task }
    }

    /// Writes once more, closes the checkpoint and ends the task. A start after this replays
    /// nothing.
    pub async fn stop(self) {
        self.stop.send_replace(true);
        if let Err(error) = self.task.await {
            tracing::warn!(%error, "the checkpoint writer failed");
        }
    }
}

async fn run(
    mut checkpoint: Checkpoint,
    machine: StateMachine,
    log: RaftLog,
    mut stopped: watch::Receiver<bool>,
) {
    let interval = Duration::from_millis(CHECKPOINT_INTERVAL_MS);
    let mut rest = interval;
    let mut is_last = false;
    while !is_last {
        // A sender that is gone means the same as a stop.
        is_last = timeout(rest, stopped.wait_for(|stop| *stop)).await.is_ok();
        if !is_last && machine.with(State::inline_weight) > CHECKPOINT_INLINE_BYTES_MAX {
            continue;
        }
        let began = Instant::now();
        let cutting = machine.clone();
        let Ok(cut) = spawn_blocking(move || cutting.cut_checkpoint()).await else { return };
        if let Err(error) = log.barrier().await {
            tracing::warn!(%error, "checkpointing stopped: the Raft log has failed");
            return;
        }
        let machine = machine.clone();
        match spawn_blocking(move || write(checkpoint, &machine, &cut, is_last)).await {
            Ok(Some(written)) => checkpoint = written,
            Ok(None) => return,
            Err(error) => {
                tracing::warn!(%error, "checkpointing stopped: a checkpoint write was interrupted");
                return;
            }
        }
        rest = interval.max(began.elapsed() * CHECKPOINT_REST_FACTOR);
    }
}

/// Writes the changes since the last write. After an error, and when the tree takes far more space
/// than it holds, the checkpoint is deleted and the next write makes it anew. The last write is never
/// deleted for its space. `None`: not even an empty tree can be made, and the node continues without
/// a checkpoint.
fn write(
    mut checkpoint: Checkpoint,
    machine: &StateMachine,
    (state, dirty, position): &(State, DirtyKeys, AppliedPosition),
    is_last: bool,
) -> Option<Checkpoint> {
    let written = checkpoint.write(state, dirty, &position.encode());
    match written.and_then(|()| checkpoint.is_bloated(state, CHECKPOINT_SPARE_BYTES)) {
        Ok(is_bloated) if is_last || !is_bloated => return Some(checkpoint),
        Ok(_) => tracing::info!("the checkpoint takes too much space; rewriting it"),
        Err(error) => tracing::warn!(%error, "cannot write the checkpoint; rebuilding it"),
    }
    machine.lost_checkpoint();
    match checkpoint.reset() {
        Ok(()) => Some(checkpoint),
        Err(error) => {
            tracing::error!(
                %error,
                "cannot rebuild the checkpoint; restarts will replay the Raft log"
            );
            None
        }
    }
}

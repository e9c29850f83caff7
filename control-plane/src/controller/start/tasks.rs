//! The tasks of a running controller, whether it leads or not.

use ottla_env::VitalTasks;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::founding::form_group;
use super::snapshot_schedule::{LogGrowth, SnapshotSchedule};
use crate::controller::archive_control::ArchiveControl;
use crate::controller::bucket_control::BucketControl;
use crate::controller::leader::leadership::{ControllerRole, Leadership};
use crate::controller::leader::start_commands::StartCommands;
use crate::controller::options::ControllerOptions;
use crate::controller::parts::ControllerParts;
use crate::flush_journal::JournalWriter;
use crate::raft::LoanReceiver;
use crate::raft::messages::introduction::Introduction;
use crate::snapshot::Snapshots;

/// See the module.
#[derive(Debug)]
pub(crate) struct ControllerTasks {
    leadership: Leadership,
    /// The archive that a leader writes.
    pub archive: ArchiveControl,
    /// The bucket that a leader claims.
    pub bucket: BucketControl,
    /// The lease that a leader has lent.
    pub loans: LoanReceiver,
    stop: watch::Sender<bool>,
    others: Vec<JoinHandle<()>>,
}

impl ControllerTasks {
    /// Starts them. The log has counted its filled segments since before it was applied.
    pub fn start(
        parts: &ControllerParts,
        options: &ControllerOptions,
        introduction: Introduction,
        (snapshots, segments_filled): (Snapshots, watch::Receiver<u64>),
        journal: JournalWriter,
    ) -> Self {
        let ControllerParts { raft, machine, metrics, vital, .. } = parts;
        let commands = StartCommands {
            address: options.member_address(),
            peers: options.peers.clone(),
            first_level: options.feature_level_max,
            wanted: options.first_term,
            state_bytes_max: options.state_bytes_max,
        };
        let leadership = Leadership::start(parts.clone(), options.clone(), commands);
        let schedule = SnapshotSchedule {
            raft: raft.clone(),
            machine: machine.clone(),
            snapshots,
            segments_filled,
            snapshot: None,
            metrics: metrics.clone(),
            options: options.clone(),
            asked_at: LogGrowth::default(),
        };
        let (stop, stopping) = watch::channel(false);
        let own = (introduction, parts.bucket.directory.clone());
        let forming = form_group(raft.clone(), options.clone(), own);
        let applied = machine.clone();
        let journal = journal.run(move || applied.state(), metrics.clone());
        let others = vec![
            spawn_until("the journal", journal, stopping.clone(), vital),
            vital.spawn("the snapshot scheduler", schedule.run(stopping.clone())),
            spawn_until("the cluster bootstrap", forming, stopping, vital),
        ];
        Self {
            leadership,
            archive: parts.archive.clone(),
            bucket: parts.bucket.clone(),
            loans: parts.loans.clone(),
            stop,
            others,
        }
    }

    /// Follows the part of this node in the control plane.
    pub fn role(&self) -> watch::Receiver<ControllerRole> {
        self.leadership.role.clone()
    }

    /// Ends them. Calls in flight end with "shutting down" or an unknown outcome.
    pub async fn stop(self) {
        self.leadership.stop().await;
        self.stop.send_replace(true);
        for task in self.others {
            // A task that panicked has nothing left to stop.
            let _ = task.await;
        }
    }
}

/// Starts a task that is dropped when `stopping` turns true.
fn spawn_until(
    name: &'static str,
    task: impl Future<Output = ()> + Send + 'static,
    mut stopping: watch::Receiver<bool>,
    vital: &VitalTasks,
) -> JoinHandle<()> {
    vital.spawn(name, async move {
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => {}
            () = task => {}
        }
    })
}

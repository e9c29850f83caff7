//! The parts of a controller that its tasks share.

use std::sync::Arc;

use ottla_env::{Clock, VitalTasks};
use ottla_telemetry::Metrics;

use super::archive_control::ArchiveControl;
use super::bucket_control::BucketControl;
use super::staging_control::StagingControl;
use crate::flush_journal::JournalReader;
use crate::raft::{LoanReceiver, Raft, StateMachine, SyncNotices};
use crate::raft_log::RaftLog;

/// The parts that outlive a term.
#[derive(Clone, Debug)]
pub(crate) struct ControllerParts {
    pub raft: Raft,
    pub machine: StateMachine,
    pub log: RaftLog,
    pub clock: Clock,
    pub metrics: Arc<Metrics>,
    pub vital: VitalTasks,
    pub archive: ArchiveControl,
    pub bucket: BucketControl,
    pub loans: LoanReceiver,
    pub notices: SyncNotices,
    pub journals: JournalReader,
    pub staging: StagingControl,
}

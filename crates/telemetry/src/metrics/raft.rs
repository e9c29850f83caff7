//! The control plane.

use super::buckets;
use super::define::group;
use super::handle::{Counter, CounterVec, Gauge, Histogram};

group! {
    /// The Raft log, apply, snapshots and the checkpoint.
    pub struct RaftMetrics {
        /// 1 on the leader, else 0.
        is_leader: Gauge = "ottla_raft_is_leader";
        /// The current Raft term.
        term: Gauge = "ottla_raft_term";
        /// Index of the last applied entry.
        applied_index: Gauge = "ottla_raft_applied_index";
        /// Size of the Raft log segments on disk.
        log_bytes: Gauge = "ottla_raft_log_bytes";
        /// Duration of one fsync of the Raft log.
        fsync_seconds: Histogram = "ottla_raft_fsync_seconds", buckets buckets::LOCAL_SECONDS;
        /// Entries made durable by one fsync.
        sync_entries: Histogram = "ottla_raft_sync_entries", buckets buckets::COUNT;
        /// Time from the proposal of a command to its reply.
        proposal_seconds: Histogram = "ottla_raft_proposal_seconds", buckets buckets::LOCAL_SECONDS;
        /// Time to apply one batch of entries to the state machine.
        apply_seconds: Histogram = "ottla_raft_apply_seconds", buckets buckets::LOCAL_SECONDS;
        /// Commands applied, by type.
        commands: CounterVec<1> = "ottla_raft_commands_total", labels ["type"];
        /// Snapshots written.
        snapshots: Counter = "ottla_raft_snapshots_total";
        /// Snapshots installed from the leader because this controller needed entries that were
        /// already purged.
        installed_snapshots: Counter = "ottla_raft_installed_snapshots_total";
    }
}

//! Why a controller did not start, each in one line for the person who starts it.

use std::io;
use std::path::PathBuf;

use ottla_control_api::CallError;
use ottla_format::codec::DecodeError;
use ottla_format::feature_level::{FeatureLevel, NEWEST};
use ottla_model::{AppliedIndex, BrokerId, ClusterId, HostPort, SOFTWARE_VERSION};
use thiserror::Error;

use crate::checkpoint::CheckpointError;
use crate::raft::state_machine_store::AboveLevelMax;
use crate::raft_log::OpenLogError;
use crate::snapshot::SnapshotError;

/// Why a controller did not start.
#[derive(Debug, Error)]
pub enum StartError {
    /// The data directory cannot be used.
    #[error("cannot {action} {}: {source}", path.display())]
    Directory {
        /// The action that failed.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// Another process uses the data directory.
    #[error(
        "the data directory {} is in use by {}; stop it, or choose another with --data-dir",
        path.display(),
        pid.map_or("another process".to_owned(), |pid| format!("process {pid}"))
    )]
    Locked {
        /// The directory.
        path: PathBuf,
        /// The process, if it is known.
        pid: Option<u32>,
    },
    /// The data directory is an older copy of itself.
    #[error(
        "the data directory is an older copy: its Raft log ends at entry {last}, but the object \
         store has seen entry {height}. Run `ottla controller restore` with an empty --data-dir, \
         put the newest files back, or start the controllers that have them. To discard \
         everything acknowledged since this copy instead, and earlier records that were merged \
         since, set controller.accept_loss_up_to = {height}"
    )]
    OlderCopy {
        /// The last entry of its log.
        last: AppliedIndex,
        /// An entry that the cluster had.
        height: AppliedIndex,
    },
    /// The first commands of the only voter were not written.
    #[error(transparent)]
    StartCommand(#[from] StartCommandError),
    /// This node does not know the feature level that the settings ask for.
    #[error(
        "cannot raise the cluster's feature level to {level}: this is ottla {SOFTWARE_VERSION}, \
         which supports levels up to {max}{}",
        if *max < NEWEST { " with this node.feature_level_max" } else { "" }
    )]
    UnknownFeatureLevel {
        /// That level.
        level: FeatureLevel,
        /// The highest one that it knows.
        max: FeatureLevel,
    },
    /// The cluster has a higher feature level than this node may know.
    #[error(transparent)]
    FeatureLevelMax(#[from] AboveLevelMax),
    /// The identity file cannot be read, or is of another version.
    #[error("{}: {source}", path.display())]
    Identity {
        /// The file.
        path: PathBuf,
        /// The damage.
        source: DecodeError,
    },
    /// The identity file is gone, and data is there.
    #[error(
        "{} is missing, but the directory holds other data: restore the file from a copy of this \
         disk, or choose an empty --data-dir",
        path.display()
    )]
    IdentityMissing {
        /// The file.
        path: PathBuf,
    },
    /// A restore found the files of a controller.
    #[error(
        "{} already holds controller files of cluster {cluster}: choose an empty --data-dir, or \
         move them away",
        path.display()
    )]
    NotEmpty {
        /// The directory.
        path: PathBuf,
        /// The cluster of the files.
        cluster: ClusterId,
    },
    /// The directory is another node's.
    #[error(
        "the data directory {} belongs to node {found} of cluster {cluster}, but this is node \
         {expected}: check node.id and --data-dir",
        path.display()
    )]
    OtherNode {
        /// The directory.
        path: PathBuf,
        /// The node that owns it.
        found: BrokerId,
        /// The cluster of that node.
        cluster: ClusterId,
        /// This node.
        expected: BrokerId,
    },
    /// Two of the listed controllers belong to different clusters.
    #[error(
        "node {} at {} belongs to cluster {}, but node {} at {} to cluster {}: one of them has an \
         old data directory, or is in node.controllers by mistake",
        .0.node, .0.address, .0.cluster, .1.node, .1.address, .1.cluster
    )]
    SeveralClusters(Box<ListedMember>, Box<ListedMember>),
    /// Another controller refuses this one for good.
    #[error("node {node} at {address} refuses this node: {reason}")]
    Refused {
        /// The other controller.
        node: BrokerId,
        /// Its address in the list.
        address: HostPort,
        /// Its reason.
        reason: String,
    },
    /// The Raft log cannot be used.
    #[error(transparent)]
    Log(#[from] OpenLogError),
    /// The snapshots cannot be used.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// Not even an empty checkpoint can be made.
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    /// The log begins behind the end of the newest state that can be read.
    #[error(
        "the log begins after entry {purged}, but the newest readable snapshot ends at entry \
         {state}{}: restore the newest snapshot from a copy of this disk",
        damaged.as_deref().map(|damaged| format!(" ({damaged})")).unwrap_or_default()
    )]
    StateTooOld {
        /// The last purged entry.
        purged: u64,
        /// The last entry of the state.
        state: u64,
        /// The damage of a newer snapshot.
        damaged: Option<String>,
    },
    /// The log ends below the state: acknowledged entries are lost with its end.
    #[error(
        "the Raft log in {} ends at entry {log}, but the newest snapshot at entry {state}: the end \
         of the log is missing; restore it from a copy of this disk",
        path.display()
    )]
    LogTooShort {
        /// Where the log is.
        path: PathBuf,
        /// Its last entry.
        log: u64,
        /// The last entry of the state.
        state: u64,
    },
    /// Raft did not start, or this node did not come to lead.
    #[error("the control plane did not start: {0}")]
    Raft(String),
}

/// The reason why a leader's first commands were not written.
#[derive(Clone, Debug, Error)]
pub enum StartCommandError {
    /// This node's address is not in the membership.
    #[error("cannot record this node's address in the Raft membership: {0}")]
    Address(String),
    /// The feature level was not set.
    #[error("cannot raise the cluster's feature level: {0}")]
    FeatureLevel(CallError),
    /// The inline route of a new cluster was not turned on.
    #[error("cannot turn the inline route on: {0}")]
    InlineRoute(CallError),
    /// The accepted step of time was not made.
    #[error("cannot step replicated time to the wall clock: {0}")]
    ClockStep(CallError),
}

/// A listed controller and its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedMember {
    /// Its node id.
    pub node: BrokerId,
    /// Its address in the list.
    pub address: HostPort,
    /// The cluster that it belongs to.
    pub cluster: ClusterId,
}

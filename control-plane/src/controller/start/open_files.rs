//! Opens a controller's files at a start and puts its state together. Blocks; afterwards only the
//! log's writer runs.

use std::sync::Arc;

use ottla_env::VitalTasks;
use ottla_env::disk::Directory;
use ottla_format::claim::Claim;
use ottla_format::node_identity::NodeIdentity;
use ottla_format::raft_entry::{AppliedPosition, LogId};
use ottla_telemetry::Metrics;

use crate::checkpoint::{Checkpoint, LoadedCheckpoint};
use crate::controller::data_dir::DataDirectory;
use crate::controller::error::StartError;
use crate::raft::SnapshotReceiver;
use crate::raft_log::{
    AppliedIndexes, LogIdentity, LogOptions, LogWriter, OpenedLog, RaftLog, open,
};
use crate::snapshot::{SnapshotInfo, Snapshots};
use crate::state::State;

/// The open files of a controller and its state.
#[derive(Debug)]
pub struct OpenedFiles {
    pub directory: DataDirectory,
    pub identity: LogIdentity,
    pub state: State,
    pub position: AppliedPosition,
    /// The last claim of the bucket that this node wrote.
    pub last_claim: Option<Claim>,
    /// The last entry of log and state.
    pub last_entry: u64,
    pub has_journal: bool,
    pub log: RaftLog,
    pub writer: LogWriter,
    pub snapshots: Snapshots,
    /// Receives those of other controllers.
    pub receiver: SnapshotReceiver,
    pub newest: Option<SnapshotInfo>,
    /// `None` on a disk that has no place for it: the next start replays the log.
    pub checkpoint: Option<Checkpoint>,
}

/// Opens everything in a data directory that has an owner, and recovers the state.
pub fn open_files(
    directory: DataDirectory,
    identity: NodeIdentity,
    options: LogOptions,
    metrics: Arc<Metrics>,
    vital: &VitalTasks,
) -> Result<OpenedFiles, StartError> {
    let identity = LogIdentity { cluster: identity.cluster, node: identity.raft_id };
    let snapshots = Snapshots::new(directory.snapshots()?, identity.cluster);
    let incoming = directory.incoming()?;
    let receiver = SnapshotReceiver::new(incoming.clone(), identity.cluster, vital.clone());
    let receiver = receiver.map_err(|source| StartError::Directory {
        action: "empty",
        path: incoming.describe("").into(),
        source,
    })?;
    let files = directory.raft()?;
    let (checkpoint, loaded) = match directory.checkpoint() {
        Some(path) => {
            let (checkpoint, loaded) = Checkpoint::open(&path, identity.cluster)?;
            (Some(checkpoint), loaded)
        }
        None => (None, None),
    };
    let recovered = recover(files.clone(), &snapshots, identity, options, loaded)?;
    let RecoveredState { state, position, log, newest } = recovered;
    let last_entry = log.ends().1.max(position.last).map_or(0, |id| id.index);
    let has_journal = directory.has_journal()?;
    let (log, writer) = RaftLog::resume(files, log, metrics, vital)?;
    Ok(OpenedFiles {
        last_claim: directory.last_claim(identity.cluster),
        directory,
        identity,
        state,
        position,
        last_entry,
        has_journal,
        log,
        writer,
        snapshots,
        receiver,
        newest,
        checkpoint,
    })
}

/// The newest state of a node's files, and the log that continues it.
#[derive(Debug)]
pub struct RecoveredState {
    pub state: State,
    pub position: AppliedPosition,
    pub log: OpenedLog,
    pub newest: Option<SnapshotInfo>,
}

/// Recovers the state from the checkpoint if it is ahead of the newest snapshot, else from that
/// snapshot. Refuses a log that begins behind the state or ends below it.
pub fn recover(
    files: Arc<dyn Directory>,
    snapshots: &Snapshots,
    identity: LogIdentity,
    options: LogOptions,
    checkpoint: Option<LoadedCheckpoint>,
) -> Result<RecoveredState, StartError> {
    let found = snapshots.open()?;
    let (newest, mut state, mut position) = match found.newest {
        Some((info, state)) => {
            let position = AppliedPosition::decode(&info.meta).map_err(|source| {
                StartError::Identity { path: snapshots.describe(&info.name).into(), source }
            })?;
            (Some(info), state, position)
        }
        None => (None, State::new(identity.cluster), AppliedPosition::default()),
    };
    let index = |id: Option<LogId>| id.map(|id| id.index);
    let mut applied = AppliedIndexes { snapshot: index(position.last), ..Default::default() };
    if let Some(LoadedCheckpoint { state: mut loaded, meta }) = checkpoint {
        match AppliedPosition::decode(&meta) {
            Ok(later) if later.last > position.last => {
                loaded.loaded_from_checkpoint();
                applied.checkpoint = index(later.last);
                (state, position) = (loaded, later);
            }
            // Behind the snapshot: the next write replaces its whole content.
            Ok(_) => state.lost_checkpoint(),
            Err(error) => {
                tracing::warn!(
                    %error,
                    "cannot read the checkpoint metadata; rebuilding the checkpoint"
                );
                state.lost_checkpoint();
            }
        }
    }
    applied.installed = index(position.installed);

    let log = open(files.clone(), identity, options, applied)?;
    let (purged, last) = log.ends();
    let (purged, last, state_last) = (index(purged), index(last), index(position.last));
    // A snapshot from another node may be ahead of the log. The only voter wrote its own, from
    // entries that its log held.
    let is_only_voter = matches!(position.membership.voters.as_slice(),
        [voters] if voters.iter().eq([&identity.node]));
    if is_only_voter && last < state_last {
        return Err(StartError::LogTooShort {
            path: files.describe("").into(),
            log: last.unwrap_or_default(),
            state: state_last.unwrap_or_default(),
        });
    }
    if purged > state_last {
        return Err(StartError::StateTooOld {
            purged: purged.unwrap_or_default(),
            state: state_last.unwrap_or_default(),
            damaged: found.damaged.first().map(|(_, error)| error.to_string()),
        });
    }
    snapshots.rename_damaged(&found.damaged)?;
    tracing::info!(
        snapshot = applied.snapshot.unwrap_or_default(),
        checkpoint = applied.checkpoint.unwrap_or_default(),
        log_begins_after = purged.unwrap_or_default(),
        log_ends = last.unwrap_or_default(),
        "read the control plane's files"
    );
    Ok(RecoveredState { state, position, log, newest })
}

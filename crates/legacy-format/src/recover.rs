//! The state with which 0.1.0 would start: the newest readable checkpoint or snapshot, and the log
//! behind it. Blocks, and changes no file.

use ottla_env::disk::Directory;
use ottla_model::ClusterId;

use crate::error::MigrationError;
use crate::identity::V1Identity;
use crate::log::V1Log;
use crate::snapshot::{read_snapshot, snapshot_index};
use crate::state::V1State;

/// See the module.
pub fn recover(
    (raft, snapshots): (&dyn Directory, &dyn Directory),
    checkpoint: Option<V1State>,
    owner: V1Identity,
) -> Result<V1State, MigrationError> {
    let log = V1Log::scan(raft, owner)?;
    let names = snapshots.list().map_err(MigrationError::disk("list", snapshots, ""))?;
    let mut found: Vec<_> =
        names.iter().filter_map(|name| Some((snapshot_index(name)?, name))).collect();
    found.sort_unstable();
    let mut state = checkpoint.unwrap_or_default();
    // Even a damaged snapshot shows how far the log once reached.
    let reached = found.last().map_or(0, |(index, _)| *index).max(state.applied);
    if log.last() < reached {
        let reason = format!("it ends at entry {}, but entry {reached} was applied", log.last());
        return Err(MigrationError::damaged(raft, "", reason));
    }
    let mut first_error = None;
    for (index, name) in found.iter().rev() {
        if *index <= state.applied {
            break;
        }
        match load_snapshot(snapshots, name, (owner.cluster, *index)) {
            Ok(loaded) => state = loaded,
            Err(error) => {
                tracing::warn!(file = snapshots.describe(name), "cannot read a snapshot");
                first_error.get_or_insert(error);
            }
        }
    }
    // Entry 0 is the membership, which changes no state.
    if log.first().saturating_sub(1) > state.applied {
        let reason = format!("it starts at entry {}, and no snapshot reaches it", log.first());
        return Err(first_error.unwrap_or_else(|| MigrationError::damaged(raft, "", reason)));
    }
    tracing::info!(applied = state.applied, last = log.last(), "loaded the state of format 1");
    log.replay(raft, &mut state)?;
    assert_eq!(state.applied, log.last(), "the whole log is applied");
    Ok(state)
}

/// `expected` are the cluster and the applied index that the file must have.
fn load_snapshot(
    snapshots: &dyn Directory,
    name: &str,
    expected: (ClusterId, u64),
) -> Result<V1State, MigrationError> {
    let bytes = snapshots.read(name).map_err(MigrationError::disk("read", snapshots, name))?;
    let (cluster, state) =
        read_snapshot(&bytes).map_err(|error| MigrationError::damaged(snapshots, name, error))?;
    if (cluster, state.applied) != expected {
        let reason = format!("it holds entry {} of cluster {cluster}", state.applied);
        return Err(MigrationError::damaged(snapshots, name, reason));
    }
    Ok(state)
}

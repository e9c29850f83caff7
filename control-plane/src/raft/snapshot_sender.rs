//! Sends a snapshot to a follower whose next entries are purged.
//!
//! The receiver says from where it continues, so that a broken connection costs no more than the chunk in
//! flight. The file stays pinned meanwhile, and with it the log behind it: otherwise the follower would need
//! the next snapshot as soon as it has this one.

use bytes::Bytes;
use openraft::errors::StreamingError;
use openraft::raft::SnapshotResponse;
use openraft::type_config::alias::VoteOf;
use ottla_env::spawn_blocking;
use ottla_rpc::Method;
use tokio::time::Instant;

use super::messages::snapshot::{SnapshotChunk, SnapshotProgress};
use super::network::{MemberConnection, unreachable};
use super::state_machine_store::SnapshotFile;
use super::types::TypeConfig;
use crate::limits::{
    SNAPSHOT_CHUNK_BYTES, SNAPSHOT_CHUNK_DEADLINE, SNAPSHOT_INSTALL_DEADLINE, SNAPSHOT_PATIENCE,
    SNAPSHOT_RETRY,
};

/// Sends a snapshot and waits until it is installed. Returns early when the receiver follows a newer leader.
pub(super) async fn send_snapshot(
    receiver: &MemberConnection,
    vote: VoteOf<TypeConfig>,
    snapshot: SnapshotFile,
) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
    let (applied, length) = (snapshot.info().identity.applied, snapshot.info().length);
    let mut offset = 0;
    let mut is_known = false;
    let mut progressed = Instant::now();
    loop {
        // The first question has no bytes: the receiver may have a part of the file.
        let bytes = if is_known { read_chunk(&snapshot, offset).await? } else { Bytes::new() };
        let is_last = is_known && offset == length;
        let chunk = SnapshotChunk { vote, applied, length, offset, bytes };
        let within = if is_last { SNAPSHOT_INSTALL_DEADLINE } else { SNAPSHOT_CHUNK_DEADLINE };
        match receiver.call::<SnapshotProgress>(Method::SnapshotChunk, &chunk, within).await {
            Ok(progress) if progress.vote > vote || (is_last && progress.offset == length) => {
                return Ok(SnapshotResponse::new(progress.vote));
            }
            Ok(_) if is_last => {
                let reason = "the receiver could not read the snapshot";
                return Err(StreamingError::Unreachable(unreachable(reason)));
            }
            Ok(progress) => {
                if progress.offset > offset || !is_known {
                    progressed = Instant::now();
                }
                (offset, is_known) = (progress.offset.min(length), true);
            }
            Err(error) if progressed.elapsed() > SNAPSHOT_PATIENCE => return Err(error.into()),
            Err(error) => {
                tracing::debug!(%error, offset, "a piece of a snapshot was not received");
                ottla_env::delay(SNAPSHOT_RETRY).await;
            }
        }
        if progressed.elapsed() > SNAPSHOT_PATIENCE {
            let reason = format!("the snapshot transfer stalled at byte {offset}");
            return Err(StreamingError::Unreachable(unreachable(reason)));
        }
    }
}

async fn read_chunk(
    snapshot: &SnapshotFile,
    offset: u64,
) -> Result<Bytes, StreamingError<TypeConfig>> {
    let snapshot = snapshot.clone();
    let read = spawn_blocking(move || snapshot.read(offset, SNAPSHOT_CHUNK_BYTES)).await;
    let read = read.map_err(|error| error.to_string());
    let read = read.and_then(|read| read.map_err(|error| error.to_string()));
    read.map(Bytes::from).map_err(|reason| StreamingError::Unreachable(unreachable(reason)))
}

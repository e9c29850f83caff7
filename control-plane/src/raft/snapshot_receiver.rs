//! Receives a snapshot from the leader, into a directory of its own.
//!
//! One file at a time. A chunk that does not continue it is answered with the place that does. The file counts
//! for nothing until it is whole: then it is read back as every snapshot is, and openraft installs it. A restart
//! begins anew, and so does the transfer of a file that turns out to be damaged.
//!
//! The installation goes on when its caller gives up: openraft reads the file by then. A later question gets its
//! result.

use std::io;
use std::sync::Arc;

use openraft::type_config::alias::{SnapshotOf, VoteOf};
use ottla_env::disk::{Directory, DiskFile};
use ottla_env::{VitalTasks, spawn_blocking};
use ottla_model::{AppliedIndex, ClusterId};
use ottla_rpc::RpcError;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::messages::snapshot::{SnapshotChunk, SnapshotProgress};
use super::state_machine_store::{SnapshotFile, raft_snapshot};
use super::types::TypeConfig;
use super::{Raft, StateMachine};
use crate::snapshot::Snapshots;

/// See the module. Cheap to clone.
#[derive(Clone, Debug)]
pub struct SnapshotReceiver {
    directory: Arc<dyn Directory>,
    snapshots: Snapshots,
    vital: VitalTasks,
    /// Only calls that block use it.
    incoming: Arc<Mutex<Option<IncomingSnapshot>>>,
}

/// A file that is not whole yet.
#[derive(Debug)]
struct IncomingSnapshot {
    /// The sender, the last entry, and the length.
    identity: (u64, AppliedIndex, u64),
    file: Arc<dyn DiskFile>,
    received: u64,
    /// It is whole, and openraft reads it.
    is_installed: bool,
}

const FILE: &str = "incoming";

impl SnapshotReceiver {
    /// Receives into `directory`, and removes what an earlier process left there. Blocks.
    ///
    /// # Errors
    /// When the directory cannot be changed.
    pub fn new(
        directory: Arc<dyn Directory>,
        cluster: ClusterId,
        vital: VitalTasks,
    ) -> io::Result<Self> {
        remove(&*directory)?;
        let snapshots = Snapshots::new(directory.clone(), cluster);
        Ok(Self { directory, snapshots, vital, incoming: Arc::default() })
    }

    /// Handles a chunk: keeps its bytes, or installs the file that it completes.
    pub(super) async fn receive(
        &self,
        raft: &Raft,
        machine: &StateMachine,
        chunk: SnapshotChunk,
    ) -> Result<SnapshotProgress, RpcError> {
        let own = raft.with_raft_state(|state| *state.vote_ref()).await;
        let own = own.map_err(|fatal| RpcError::OutcomeUnknown(fatal.to_string()))?;
        let (vote, length) = (chunk.vote, chunk.length);
        if own > vote {
            return Ok(SnapshotProgress { vote: own, offset: 0 });
        }
        if machine.with(|state| state.applied()) >= chunk.applied {
            return Ok(SnapshotProgress { vote, offset: length });
        }
        let receiver = self.clone();
        if !chunk.asks_for_installation() {
            let offset = blocking(move || receiver.keep(&chunk)).await?;
            return Ok(SnapshotProgress { vote, offset });
        }
        let raft = raft.clone();
        let (sender, installed) = oneshot::channel();
        // The file counts as being installed from here on. The task ends that, whatever becomes of the caller.
        self.vital.spawn("the installation of a snapshot", async move {
            let progress = receiver.install_if_whole(&raft, chunk).await;
            // The caller may have given up.
            let _ = sender.send(progress);
        });
        installed.await.unwrap_or_else(|_| {
            Err(RpcError::OutcomeUnknown("the snapshot installation was interrupted".to_owned()))
        })
    }

    async fn install_if_whole(
        &self,
        raft: &Raft,
        question: SnapshotChunk,
    ) -> Result<SnapshotProgress, RpcError> {
        let (vote, length) = (question.vote, question.length);
        let receiver = self.clone();
        let offset = blocking(move || receiver.keep(&question)).await?;
        if offset != length {
            return Ok(SnapshotProgress { vote, offset });
        }
        match self.install(raft, vote).await {
            Ok(vote) => Ok(SnapshotProgress { vote, offset }),
            Err(reason) => {
                tracing::warn!(reason, "cannot install a received snapshot");
                Ok(SnapshotProgress { vote, offset: 0 })
            }
        }
    }

    async fn install(
        &self,
        raft: &Raft,
        vote: VoteOf<TypeConfig>,
    ) -> Result<VoteOf<TypeConfig>, String> {
        let receiver = self.clone();
        let installed = match blocking(move || receiver.verify()).await {
            Ok(snapshot) => {
                let installed = raft.install_full_snapshot(vote, snapshot).await;
                installed.map(|reply| reply.vote).map_err(|fatal| fatal.to_string())
            }
            Err(error) => Err(error.to_string()),
        };
        let receiver = self.clone();
        blocking(move || receiver.discard()).await.map_err(|error| error.to_string())?;
        installed
    }

    /// Writes the bytes of a chunk that continues the file; returns how much of it is there.
    fn keep(&self, chunk: &SnapshotChunk) -> io::Result<u64> {
        let identity = (chunk.vote.leader_id.node_id, chunk.applied, chunk.length);
        let mut incoming = self.incoming.lock();
        if incoming.as_ref().is_some_and(|present| present.is_installed) {
            return Err(io::Error::other("the previous snapshot is still being installed"));
        }
        if incoming.as_ref().is_none_or(|present| present.identity != identity) {
            *incoming = None;
            remove(&*self.directory)?;
            let file = self.directory.create(FILE)?;
            tracing::info!(applied = chunk.applied.0, bytes = chunk.length, "receiving a snapshot");
            *incoming = Some(IncomingSnapshot { identity, file, received: 0, is_installed: false });
        }
        let Some(present) = incoming.as_mut() else { return Ok(0) };
        let IncomingSnapshot { file, received, is_installed, .. } = present;
        let end = chunk.offset.saturating_add(chunk.bytes.len() as u64);
        if chunk.offset == *received && end <= chunk.length && !chunk.bytes.is_empty() {
            file.write_at(&chunk.bytes, chunk.offset)?;
            *received = end;
        }
        *is_installed = chunk.asks_for_installation() && *received == chunk.length;
        Ok(*received)
    }

    /// Reads the whole file back.
    fn verify(&self) -> io::Result<SnapshotOf<TypeConfig, SnapshotFile>> {
        let info = self.snapshots.verify(FILE).map_err(io::Error::other)?;
        raft_snapshot(&self.snapshots, info)
    }

    fn discard(&self) -> io::Result<()> {
        *self.incoming.lock() = None;
        remove(&*self.directory)
    }
}

fn remove(directory: &dyn Directory) -> io::Result<()> {
    match directory.remove(FILE) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, RpcError> {
    let done = spawn_blocking(work).await.map_err(io::Error::other).and_then(|done| done);
    done.map_err(|error| RpcError::Unreachable(format!("cannot store the snapshot: {error}")))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use openraft::Config;
    use ottla_env::Random;
    use ottla_env::disk::MemoryDisk;
    use ottla_format::feature_level::NEWEST;
    use ottla_format::raft_entry::AppliedPosition;
    use ottla_telemetry::Metrics;
    use tokio::task::yield_now;
    use tokio::time::timeout;

    use super::*;
    use crate::raft::types::vote_of;
    use crate::raft::{ControllerNetwork, LogStore, StateMachineStore, with_seed};
    use crate::raft_log::{AppliedIndexes, LogIdentity, LogOptions, RaftLog};
    use crate::state::State;

    const CLUSTER: ClusterId = ClusterId(1);

    fn chunk(leader: u64, offset: u64, bytes: &'static [u8]) -> SnapshotChunk {
        let (vote, bytes) = (vote_of(3, leader, true), Bytes::from_static(bytes));
        SnapshotChunk { vote, applied: AppliedIndex(70), length: 10, offset, bytes }
    }

    #[test]
    fn a_transfer_continues_where_it_was_cut_off_and_another_one_begins_anew() {
        let directory = MemoryDisk::default().directory("incoming");
        let vital = VitalTasks::default();
        let receiver = SnapshotReceiver::new(directory.clone(), CLUSTER, vital).unwrap();
        let keep = |chunk| receiver.keep(&chunk).unwrap();
        assert_eq!(keep(chunk(1, 0, b"")), 0, "a question");
        assert_eq!(keep(chunk(1, 0, b"0123")), 4);
        assert_eq!(keep(chunk(1, 0, b"0123")), 4, "its reply was lost");
        assert_eq!(keep(chunk(1, 6, b"67")), 4, "a gap");
        assert_eq!(keep(chunk(1, 0, b"")), 4, "after a new connection");
        assert_eq!(keep(chunk(1, 4, b"456789x")), 4, "more than there is");
        assert_eq!(keep(chunk(2, 0, b"")), 0, "a new leader has another file");
        assert_eq!(keep(chunk(2, 0, b"abcdefghij")), 10);
        assert_eq!(directory.read(FILE).unwrap(), b"abcdefghij");
        assert_eq!(keep(chunk(2, 10, b"")), 10, "the question for the installation");
        assert!(receiver.keep(&chunk(1, 0, b"")).is_err(), "openraft reads the file");
        receiver.discard().unwrap();
        assert_eq!(keep(chunk(1, 0, b"0123")), 4);
    }

    /// A controller that nobody has invited yet.
    async fn lonely_controller() -> (Raft, StateMachine) {
        let identity = LogIdentity { cluster: CLUSTER, node: 1 };
        let (disk, metrics) = (MemoryDisk::default(), Metrics::new());
        let (options, applied) = (LogOptions::default(), AppliedIndexes::default());
        let log =
            RaftLog::start(disk.directory("raft"), identity, options, applied, metrics.clone());
        let (log, _writer) = log.unwrap();
        let machine = StateMachine::new(State::new(CLUSTER), AppliedPosition::default());
        let snapshots = Snapshots::new(disk.directory("snapshots"), CLUSTER);
        let (store, network) = (LogStore::new(log.clone(), identity), ControllerNetwork::default());
        let states = StateMachineStore::new(machine.clone(), log, snapshots, None, metrics, NEWEST);
        let config = Arc::new(Config::default().validate().unwrap());
        let start = Raft::new(1, config, network, store, states);
        (with_seed(&Random::seeded(1), Box::pin(start)).await.unwrap(), machine)
    }

    /// The caller is gone as soon as its connection is.
    #[test]
    fn a_caller_that_is_gone_before_the_installation_begins_blocks_no_later_transfer() {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(1)
            .build()
            .unwrap();
        runtime.block_on(async {
            let (raft, machine) = Box::pin(lonely_controller()).await;
            let directory = MemoryDisk::default().directory("incoming");
            let vital = VitalTasks::default();
            let receiver = SnapshotReceiver::new(directory, CLUSTER, vital).unwrap();
            let receive = |chunk| receiver.receive(&raft, &machine, chunk);
            assert_eq!(receive(chunk(1, 0, b"0123456789")).await.unwrap().offset, 10);

            // The only thread for blocking work is busy.
            let (release, released) = std::sync::mpsc::channel::<()>();
            let busy = spawn_blocking(move || released.recv().is_err());
            let is_queued = async {
                while Arc::strong_count(&receiver.incoming) == 1 {
                    yield_now().await;
                }
            };
            tokio::select! {
                biased;
                _ = receive(chunk(1, 10, b"")) => panic!("no thread was free"),
                () = is_queued => {}
            }
            drop(release);
            assert!(busy.await.unwrap());

            // These bytes are no snapshot, so they are discarded, and the leader sends them again.
            let is_discarded = async {
                let is_empty = |progress: SnapshotProgress| progress.offset == 0;
                while !receive(chunk(1, 0, b"")).await.is_ok_and(is_empty) {
                    yield_now().await;
                }
            };
            timeout(Duration::from_secs(60), is_discarded).await.unwrap();
        });
    }
}

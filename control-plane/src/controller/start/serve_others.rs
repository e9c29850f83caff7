//! The services of a controller for other nodes.

use std::sync::Arc;

use ottla_env::Random;
use ottla_model::AppliedIndex;

use crate::controller::data_dir::DataDirectory;
use crate::controller::options::ControllerOptions;
use crate::controller::parts::ControllerParts;
use crate::flush_journal::{FlushJournal, JournalPlace, JournalReader, JournalWriter};
use crate::raft::messages::introduction::Introduction;
use crate::raft::raft_server::RunningRaft;
use crate::raft::{QuorumService, RaftServer, SnapshotReceiver};

/// Answers the other controllers from now on. Returns the service for questions and orders about members.
pub(super) fn serve_others(
    server: &RaftServer,
    parts: &ControllerParts,
    introduction: Introduction,
    snapshots: SnapshotReceiver,
    height: AppliedIndex,
) -> QuorumService {
    let ControllerParts { raft, machine, log, clock, vital, loans, .. } = parts.clone();
    let quorum = QuorumService::new(raft.clone(), vital, clock);
    let running = RunningRaft {
        introduction,
        raft,
        machine,
        log,
        snapshots,
        quorum: quorum.clone(),
        loans,
        height,
    };
    server.run(running);
    quorum
}

/// The journal for the batches of brokers, and its task. `exists`: the directory has one.
pub(super) fn open_journal(
    options: &ControllerOptions,
    (directory, exists): (&DataDirectory, bool),
    introduction: &Introduction,
    random: Random,
) -> (JournalReader, JournalWriter) {
    let disk = (Arc::clone(&options.disk), options.data_dir.clone());
    let place = JournalPlace { parent: directory.journal_parent(), exists, disk, random };
    let (journal, writer) = FlushJournal::new(introduction.raft_id, place);
    (JournalReader::new(journal, options.peers.clone()), writer)
}

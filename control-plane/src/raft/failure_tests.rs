//! A node whose disk fails stops, and says why.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::{BasicNode, Config};
use ottla_env::Random;
use ottla_env::disk::{DiskFault, MemoryDisk};
use ottla_format::command::{Command, CommandBody};
use ottla_format::feature_level::NEWEST;
use ottla_format::raft_entry::AppliedPosition;
use ottla_model::{ClusterId, TimestampMs};
use ottla_telemetry::Metrics;

use super::{
    ControllerNetwork, EncodedCommand, LogStore, Raft, StateMachine, StateMachineStore, with_seed,
};
use crate::raft_log::{AppliedIndexes, LogIdentity, LogOptions, RaftLog};
use crate::snapshot::Snapshots;
use crate::state::State;

const IDENTITY: LogIdentity = LogIdentity { cluster: ClusterId(7), node: 1 };

/// Runs a node whose disk fails at one operation; returns the error that ended it.
async fn run_node(kind: io::ErrorKind, at: u64) -> Option<String> {
    let disk = MemoryDisk::with_fault(at, DiskFault::Error(kind));
    let metrics = Metrics::new();
    let (log, _writer) = RaftLog::start(
        disk.directory("raft"),
        IDENTITY,
        LogOptions::default(),
        AppliedIndexes::default(),
        metrics.clone(),
    )
    .ok()?;
    let machine = StateMachine::new(State::new(IDENTITY.cluster), AppliedPosition::default());
    let snapshots = Snapshots::new(MemoryDisk::default().directory("snapshots"), IDENTITY.cluster);
    let store = LogStore::new(log.clone(), IDENTITY);
    let machine = StateMachineStore::new(machine, log, snapshots, None, metrics, NEWEST);
    let config = Arc::new(Config::default().validate().unwrap());
    let start = Raft::new(1, config, ControllerNetwork::default(), store, machine);
    let raft = with_seed(&Random::seeded(at), Box::pin(start)).await.unwrap();
    let _ = raft.initialize(BTreeMap::from([(1, BasicNode::default())])).await;
    let wait = raft.wait(Some(Duration::from_secs(5)));
    let _ = wait.state(openraft::ServerState::Leader, "lead").await;
    let mut accepted_after = 0;
    for _ in 0..5 {
        let command = Command { time: TimestampMs(1), body: CommandBody::Tick };
        let failed_before = raft.metrics().borrow_watched().running_state.is_err();
        let reply = raft.client_write(EncodedCommand::new(command)).await;
        accepted_after += usize::from(failed_before && reply.is_ok());
    }
    assert_eq!(accepted_after, 0, "a node that failed accepts no command");
    let running = raft.metrics().borrow_watched().running_state.clone();
    let _ = raft.shutdown().await;
    running.err().map(|fatal| fatal.to_string())
}

#[tokio::test]
async fn a_failing_or_full_disk_stops_the_node_with_the_reason() {
    let mut stopped = 0;
    for at in 0..20 {
        for (kind, word) in
            [(io::ErrorKind::StorageFull, "is full"), (io::ErrorKind::Other, "unknown")]
        {
            if let Some(error) = Box::pin(run_node(kind, at)).await {
                assert!(error.contains(word), "operation {at}: {error}");
                stopped += 1;
            }
        }
    }
    assert!(stopped > 10, "{stopped}");
}

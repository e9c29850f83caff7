//! Counts the work of a cluster in each virtual second, from the metrics of its nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_format::command::CommandKind;
use ottla_telemetry::Metrics;

use crate::nodes::counts::Counts;
use crate::nodes::server::Server;

/// The kinds of commands that carry records. Their number follows the load, and that of the others must not.
const RECORD_COMMANDS: [CommandKind; 2] = [CommandKind::CommitObjects, CommandKind::CommitInline];

/// A kind of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WorkKind {
    /// Batches that brokers have stored.
    Batches,
    /// Commands of the Raft log that commit records.
    RecordCommands,
    /// All other commands.
    OtherCommands,
    /// Bytes that the leader has written to the archive: the log, and snapshots.
    ArchiveBytes,
    /// Queries and new streams at the leader.
    LeaderCalls,
    /// Bytes that the leader has received.
    LeaderBytesIn,
    /// Bytes that the leader has sent.
    LeaderBytesOut,
    /// Bytes that the other controllers have sent: mostly the events of watches.
    FollowerBytesOut,
    /// Calls that brokers have received from each other.
    PeerCalls,
    /// Requests to the store that write.
    StoreWrites,
    /// Requests to the store that read or list.
    StoreReads,
}

/// A quantity at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WorkLevel {
    /// The connections that one broker has accepted from other nodes.
    BrokerConnections,
    /// The connections that one controller has accepted.
    ControllerConnections,
    /// The memory of a controller's state.
    StateBytes,
}

type WorkCounts = BTreeMap<WorkKind, u64>;

/// The work of the present phase.
#[derive(Default)]
pub(super) struct WorkMeter {
    /// The last process of each server that has finished its start, by the server's place.
    processes: BTreeMap<usize, MeteredProcess>,
    seconds: u64,
    sums: WorkCounts,
    /// The busiest second of each kind.
    peaks: WorkCounts,
    levels: BTreeMap<WorkLevel, u64>,
}

struct MeteredProcess {
    metrics: Arc<Metrics>,
    is_controller: bool,
    last: WorkCounts,
}

impl WorkMeter {
    /// Counts the work of the second that has just ended. The work of a start counts when the start is over.
    pub fn count_second(&mut self, servers: &[Server]) {
        let mut second = WorkCounts::new();
        for (at, server) in servers.iter().enumerate() {
            if let Some(process) = self.processes.get_mut(&at) {
                process.add_work(&mut second);
            }
            let Some(node) = server.node() else { continue };
            let metrics = node.metrics();
            let is_controller = server.is_controller();
            if self.processes.get(&at).is_none_or(|known| !Arc::ptr_eq(&known.metrics, metrics)) {
                let metrics = Arc::clone(metrics);
                let mut process = MeteredProcess { metrics, is_controller, last: BTreeMap::new() };
                process.add_work(&mut second);
                self.processes.insert(at, process);
            }
            let accepted = metrics.rpc.connections.with(["in"]).get();
            if is_controller {
                self.note_level(WorkLevel::ControllerConnections, accepted);
                self.note_level(WorkLevel::StateBytes, metrics.memory.bytes.with(["state"]).get());
            } else {
                self.note_level(WorkLevel::BrokerConnections, accepted);
            }
        }
        self.seconds += 1;
        for (work, count) in second {
            *self.sums.entry(work).or_default() += count;
            let peak = self.peaks.entry(work).or_default();
            *peak = count.max(*peak);
        }
    }

    fn note_level(&mut self, level: WorkLevel, value: i64) {
        let highest = self.levels.entry(level).or_default();
        *highest = value.unsigned_abs().max(*highest);
    }

    /// Adds the counts since the last call to those of a run, under the name of a phase.
    pub fn end_phase(&mut self, phase: &str, counts: &mut Counts) {
        counts.add(&format!("{phase} seconds"), std::mem::take(&mut self.seconds));
        for (work, count) in std::mem::take(&mut self.sums) {
            counts.add(&format!("{phase} {work:?}"), count);
        }
        for (work, count) in std::mem::take(&mut self.peaks) {
            counts.add(&format!("{phase} peak {work:?}"), count);
        }
        for (level, value) in std::mem::take(&mut self.levels) {
            counts.add(&format!("{phase} {level:?}"), value);
        }
    }
}

impl MeteredProcess {
    /// Adds its work since the last call, in the role that it has now.
    fn add_work(&mut self, second: &mut WorkCounts) {
        let is_leader = self.metrics.raft.is_leader.get() == 1;
        for (work, total) in self.totals() {
            let count = total - self.last.insert(work, total).unwrap_or_default();
            let counts = match work {
                WorkKind::Batches
                | WorkKind::PeerCalls
                | WorkKind::StoreWrites
                | WorkKind::StoreReads => true,
                WorkKind::FollowerBytesOut => self.is_controller && !is_leader,
                _ => is_leader,
            };
            *second.entry(work).or_default() += if counts { count } else { 0 };
        }
    }

    fn totals(&self) -> [(WorkKind, u64); 11] {
        let Metrics { produce, object_store, raft, rpc, .. } = &*self.metrics;
        let commands = |kinds: &[CommandKind]| -> u64 {
            kinds.iter().map(|kind| raft.commands.with([kind.name()]).get()).sum()
        };
        let calls = |methods: &[&str]| -> u64 {
            let outcomes = |method| ["ok", "refused"].map(|outcome| ["in", method, outcome]);
            let labels = methods.iter().copied().flat_map(outcomes);
            labels.map(|labels| rpc.calls.with(labels).get()).sum()
        };
        let requests = |operations: [&str; 2]| -> u64 {
            let times = operations.map(|operation| object_store.request_seconds.with([operation]));
            times.iter().map(|histogram| histogram.count()).sum()
        };
        let all_kinds: &[CommandKind] =
            if self.is_controller { &CommandKind::ALL } else { &RECORD_COMMANDS };
        [
            (WorkKind::Batches, produce.batches.with(["stored"]).get()),
            (WorkKind::RecordCommands, commands(&RECORD_COMMANDS)),
            (WorkKind::OtherCommands, commands(all_kinds) - commands(&RECORD_COMMANDS)),
            (WorkKind::ArchiveBytes, object_store.bytes.with(["out", "archive"]).get()),
            (WorkKind::LeaderCalls, calls(&["query", "propose", "watch"])),
            (WorkKind::LeaderBytesIn, rpc.received_bytes.get()),
            (WorkKind::LeaderBytesOut, rpc.sent_bytes.get()),
            (WorkKind::FollowerBytesOut, rpc.sent_bytes.get()),
            (WorkKind::PeerCalls, calls(&["read_blocks", "witness", "forward"])),
            (WorkKind::StoreWrites, requests(["put", "delete"])),
            (WorkKind::StoreReads, requests(["get", "list"])),
        ]
    }
}

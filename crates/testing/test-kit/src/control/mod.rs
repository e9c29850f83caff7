//! A control plane in memory: the real state machine without Raft, with faults that a test scripts.
//!
//! | File | Holds |
//! | --- | --- |
//! | `machine` | the state and its watches |
//! | `plane` | the transport: commands, queries, and the answers that only a leader has |
//! | `script` | the faults of the next calls |
//! | `history` | the calls that tests can inspect |
//! | `planted` | partitions with extents that a test makes up |
//!
//! No file knows what a command does. Time stands still, and no housekeeper runs: nothing expires
//! unless the test says so.

mod history;
mod machine;
mod plane;
mod planted;
mod script;
mod watch;

use std::sync::Arc;

use history::History;
use machine::Machine;
use ottla_control_api::BrokerInfo;
use ottla_control_api::view::{Change, ClusterView, TopicInfo, WatchEvent};
use ottla_control_api::watch::WatchScope;
use ottla_format::command::{
    AssignReplicas, CommandBody, CommandReply, CreatePartitions, CreateTopic, RegisterBroker,
    SecurityChange,
};
use ottla_format::feature_level::NEWEST;
use ottla_model::{
    AppliedIndex, BrokerAuthor, BrokerId, BrokerProfile, FeatureLevel, PartitionId, PartitionIndex,
    ProcessNonce, TimestampMs,
};
use parking_lot::{Mutex, MutexGuard};
use script::Script;

pub use history::DecidedObjects;
pub use script::Fault;

/// The time of the state at its start, and so the append time of topics with log-append time.
pub const APPEND_TIME: TimestampMs = TimestampMs(77_000);

/// Longer than any retention of offsets.
const YEAR_MS: i64 = 365 * 86_400_000;

/// A control plane that applies commands at once. Clones share the state.
///
/// The methods that set a test up bypass the scripted faults. They panic when the state machine refuses them.
#[derive(Clone, Debug)]
pub struct MemoryControl {
    machine: Arc<Mutex<Machine>>,
    script: Arc<Mutex<Script>>,
    history: Arc<Mutex<History>>,
}

impl Default for MemoryControl {
    /// A new cluster of the newest feature level.
    fn default() -> Self {
        Self::at_feature_level(NEWEST.0)
    }
}

/// Commands that set a test up.
impl MemoryControl {
    /// A new cluster of this feature level.
    #[must_use]
    pub fn at_feature_level(level: u16) -> Self {
        let machine = Arc::new(Mutex::new(Machine::new()));
        let control = Self { machine, script: Arc::default(), history: Arc::default() };
        control.raise_feature_level(level);
        control
    }

    /// Raises the feature level.
    pub fn raise_feature_level(&self, level: u16) {
        let raise = CommandBody::RaiseFeatureLevel { to: FeatureLevel(level) };
        assert_eq!(self.machine().apply(raise).reply, CommandReply::FeatureLevel(Ok(())));
    }

    /// Creates a topic or adds partitions to it, and assigns its replicas; returns the index to wait for.
    pub fn add_topic(&self, topic: Arc<TopicInfo>) -> AppliedIndex {
        let TopicInfo { id, name, partitions, replication_factor, configs, assignment, .. } =
            Arc::unwrap_or_clone(topic);
        let mut machine = self.machine();
        let first = PartitionId { topic: id, index: PartitionIndex(0) };
        let (command, accepted) = if machine.state.bounds(first).is_some() {
            let grow = CreatePartitions { topic: id, total: partitions };
            (CommandBody::CreatePartitions(grow), CommandReply::PartitionsCreated(Ok(())))
        } else {
            let create = CreateTopic { id, name, partitions, replication_factor, configs };
            (CommandBody::CreateTopic(create), CommandReply::TopicCreated(Ok(())))
        };
        let applied = machine.apply(command);
        assert_eq!(applied.reply, accepted);
        if assignment.is_empty() {
            return applied.index;
        }
        let assign = AssignReplicas { topic: id, partitions: Arc::unwrap_or_clone(assignment) };
        let applied = machine.apply(CommandBody::AssignReplicas(assign));
        assert_eq!(applied.reply, CommandReply::ReplicasAssigned(Ok(())));
        applied.index
    }

    /// Changes SCRAM credentials, ACLs, quotas and delegation tokens; returns the index to wait for.
    pub fn change_security(&self, changes: Vec<SecurityChange>) -> AppliedIndex {
        let applied = self.machine().apply(CommandBody::ChangeSecurity(changes));
        let is_made = matches!(&applied.reply, CommandReply::SecurityChanged(all) if all.iter().all(Result::is_ok));
        assert!(is_made, "{:?}", applied.reply);
        applied.index
    }

    /// Registers a new process with this id, which fences the older ones.
    pub fn register(&self, broker: BrokerId) -> BrokerAuthor {
        self.register_with(broker, Arc::default())
    }

    /// Fences every registered broker, as the end of its session does.
    pub fn end_session(&self) {
        for broker in self.living_brokers() {
            self.machine().apply(CommandBody::FenceBroker(broker.author));
        }
    }

    /// Registers a newer process for every registered broker.
    pub fn replace_broker(&self) {
        for broker in self.living_brokers() {
            self.register_with(broker.author.broker, broker.profile);
        }
    }

    /// Accepts a loss, as an operator does who continues from an older copy of the state.
    pub fn accept_loss(&self) {
        self.machine().apply(CommandBody::AcceptLoss);
    }

    /// Makes all committed offsets old: a year passes.
    pub fn age_offsets(&self) {
        self.pass_time(YEAR_MS);
    }

    /// Advances replicated time.
    pub fn pass_time(&self, ms: i64) {
        let mut machine = self.machine();
        machine.time.0 += ms;
        machine.apply(CommandBody::Tick);
    }

    fn living_brokers(&self) -> Vec<BrokerInfo> {
        self.machine().state.living_brokers().collect()
    }

    fn register_with(&self, broker: BrokerId, profile: Arc<BrokerProfile>) -> BrokerAuthor {
        let mut machine = self.machine();
        let nonce = ProcessNonce(machine.state.applied().0);
        let register = CommandBody::RegisterBroker(RegisterBroker { broker, nonce, profile });
        match machine.apply(register).reply {
            CommandReply::Registered(Ok(epoch)) => BrokerAuthor { broker, epoch },
            refused => panic!("broker {broker} is not registered: {refused:?}"),
        }
    }
}

/// Events and faults of watches.
impl MemoryControl {
    /// Publishes changes that the state does not have; returns the index to wait for.
    pub fn publish_changes(&self, changes: Vec<Change>) -> AppliedIndex {
        self.machine().publish(&changes)
    }

    /// Publishes a whole view under the next index, as for a watch that is too far behind.
    pub fn publish_reset(&self, view: ClusterView) -> AppliedIndex {
        let mut machine = self.machine();
        let applied = machine.skip_entry();
        let reset = WatchEvent::Reset(Arc::new(ClusterView { applied, ..view }));
        machine.watchers.retain(|_, watcher| match watcher.scope() {
            WatchScope::View => watcher.send(reset.clone()),
            WatchScope::Security => watcher.send_changes(applied, &[]),
        });
        applied
    }

    /// Keeps the events of a watch from its reader until they are released. Watches of views are counted from 0.
    pub fn hold_watch(&self, at: usize) {
        self.machine().watchers.get_mut(&at).expect("an open watch").hold();
    }

    /// Sends the held events of a watch, and all later ones at once.
    pub fn release_watch(&self, at: usize) {
        self.machine().watchers.get_mut(&at).expect("an open watch").release();
    }

    /// Keeps the events of all open watches of the security tables from their readers, or releases them.
    pub fn hold_security_watches(&self, is_held: bool) {
        let mut machine = self.machine();
        let watchers =
            machine.watchers.values_mut().filter(|one| one.scope() == WatchScope::Security);
        watchers.for_each(|watcher| if is_held { watcher.hold() } else { watcher.release() });
    }

    /// Ends every watch, as a control plane that stops does.
    pub fn close_watches(&self) {
        self.machine().watchers.clear();
    }
}

impl MemoryControl {
    fn machine(&self) -> MutexGuard<'_, Machine> {
        self.machine.lock()
    }

    fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock()
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock()
    }
}

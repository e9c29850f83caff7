//! A control plane in memory, with faults that a test scripts.

mod objects;
mod plane;
mod state;
mod watch;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ottla_control_api::view::{Change, ClusterView, Extent, TopicInfo, WatchEvent};
use ottla_control_api::{CallError, GroupState, PartitionBounds, Query};
use ottla_format::command::{CommandBody, GroupFence};
use ottla_model::{
    AppliedIndex, FeatureLevel, GroupId, ObjectId, PartitionId, TimestampMs, TopicId,
};
use tokio::sync::oneshot;

pub use objects::DecidedObjects;
use state::FakeState;

/// The append time of topics with log-append time.
pub const APPEND_TIME: TimestampMs = TimestampMs(77_000);

/// The fault of one command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// It has no effect, and the caller knows.
    Unavailable,
    /// It takes effect, and the caller does not know.
    ReplyLost,
    /// It has no effect, and the caller does not know.
    CommandLost,
    /// It panics, in the task that proposes it.
    Panic,
}

/// A control plane that applies commands at once. Clones share the state.
#[derive(Clone, Debug, Default)]
pub struct FakeControl {
    state: Arc<Mutex<FakeState>>,
    script: Arc<Mutex<Script>>,
}

/// The faults of the next calls, and counts of the past ones.
#[derive(Debug, Default)]
struct Script {
    is_unavailable: bool,
    faults: VecDeque<Fault>,
    next_renewal_hangs: bool,
    extent_queries_hang: bool,
    /// While replies to commits are held, each waits for the end of one of these.
    held_commits: Option<Vec<oneshot::Sender<()>>>,
    /// Commands about group epochs need a higher feature level than the cluster has.
    has_no_group_epochs: bool,
    group_writes: Vec<String>,
    group_fences: Vec<Option<GroupFence>>,
    object_commands: Vec<CommandBody>,
    group_reads: usize,
    offset_reads: usize,
    applied_queries: usize,
    extent_queries: usize,
    missing_objects: Vec<ObjectId>,
    sized_topics: Vec<TopicId>,
}

/// How tests change it.
impl FakeControl {
    /// Adds a topic with empty partitions and publishes it; returns the index to wait for.
    pub fn add_topic(&self, topic: Arc<TopicInfo>) -> AppliedIndex {
        self.state().grow(topic)
    }

    /// Sets a partition as the leader knows it; watches do not show it.
    pub fn set_partition(
        &self,
        partition: PartitionId,
        bounds: PartitionBounds,
        extents: Vec<Arc<Extent>>,
    ) {
        self.state().partitions.insert(partition, (bounds, extents));
    }

    /// Adds extents to a partition and publishes them; returns the index to wait for.
    pub fn publish_extents(
        &self,
        partition: PartitionId,
        bounds: PartitionBounds,
        extents: Vec<Arc<Extent>>,
    ) -> AppliedIndex {
        let mut state = self.state();
        let (known, all) = state.partitions.entry(partition).or_default();
        *known = bounds;
        all.extend(extents.iter().cloned());
        state.emit(vec![Change::Partition { partition, bounds, extents }])
    }

    /// Publishes changes that its own state does not have.
    pub fn publish_changes(&self, changes: Vec<Change>) -> AppliedIndex {
        self.state().emit(changes)
    }

    /// Publishes a whole view under the next index, as for a watch that is too far behind.
    pub fn publish_reset(&self, view: ClusterView) -> AppliedIndex {
        let mut state = self.state();
        let applied = state.next_index();
        state.send(&WatchEvent::Reset(Arc::new(ClusterView { applied, ..view })));
        applied
    }

    /// Keeps the events of a watch from its reader until they are released. Watches are counted from 0.
    pub fn hold_watch(&self, at: usize) {
        self.state().watchers[at].held = Some(Vec::new());
    }

    /// Sends the held events of a watch, and all later ones at once.
    pub fn release_watch(&self, at: usize) {
        self.state().watchers[at].release();
    }

    /// Ends every watch, as a control plane that stops does.
    pub fn close_watches(&self) {
        self.state().watchers.clear();
    }

    /// While it is unavailable, every call fails without an effect.
    pub fn set_unavailable(&self, is_unavailable: bool) {
        self.script().is_unavailable = is_unavailable;
    }

    /// The faults of the next commands, in order. Registrations and sessions are spared: a broker makes
    /// those by itself, at any time.
    pub fn fail_next(&self, faults: &[Fault]) {
        self.script().faults.extend(faults);
    }

    /// Commits of objects get no reply until [`FakeControl::release_commits`].
    pub fn hold_commits(&self) {
        self.script().held_commits = Some(Vec::new());
    }

    /// Replies to the held commits, and to all later ones at once.
    pub fn release_commits(&self) {
        self.script().held_commits = None;
    }

    /// Queries about partitions that come while they hang are never answered.
    pub fn hang_extent_queries(&self, hang: bool) {
        self.script().extent_queries_hang = hang;
    }

    /// The next renewal of the session is never answered.
    pub fn hang_next_renewal(&self) {
        self.script().next_renewal_hangs = true;
    }

    /// Whether that renewal has arrived.
    #[must_use]
    pub fn renewal_hangs(&self) -> bool {
        !self.script().next_renewal_hangs
    }

    /// Sets the feature level; at first it is the newest.
    pub fn set_feature_level(&self, level: u16) {
        self.script().has_no_group_epochs = level < 2;
        self.state().feature_level = Some(FeatureLevel(level));
    }

    /// Makes all committed offsets old.
    pub fn age_offsets(&self) {
        let mut state = self.state();
        let offsets = state.groups.iter().flat_map(|(group, stored)| {
            stored.offsets.keys().map(|partition| (group.clone(), *partition))
        });
        state.old_offsets = offsets.collect();
    }

    /// Refuses every broker epoch below this one.
    pub fn fence_below(&self, epoch: u64) {
        self.state().fenced_below = epoch;
    }

    /// Fences the registered broker as the end of its session does.
    pub fn end_session(&self) {
        self.state().fence();
    }

    /// Forgets the registered broker, as an operator does who continues from an older copy of the state.
    pub fn accept_loss(&self) {
        let mut state = self.state();
        state.begin_history();
        state.fence();
    }

    /// Fences the registered broker as a newer process with its id does.
    pub fn replace_broker(&self) {
        let mut state = self.state();
        state.replaced = true;
        state.fence();
    }

    /// Offsets of this partition are refused, as if it did not exist.
    pub fn refuse_offsets_of(&self, partition: PartitionId) {
        self.state().missing.insert(partition);
    }
}

/// The values that tests can observe.
impl FakeControl {
    /// A group as it is stored; the empty one when it is not.
    #[must_use]
    pub fn stored_group(&self, group: &str) -> GroupState {
        self.state().groups.get(&GroupId::from(group)).cloned().unwrap_or_default()
    }

    /// The writes to groups that took effect, in order: "generation 3 of 2", "offsets 5".
    #[must_use]
    pub fn group_writes(&self) -> Vec<String> {
        self.script().group_writes.clone()
    }

    /// The fences of these writes.
    #[must_use]
    pub fn fenced_writes(&self) -> Vec<Option<GroupFence>> {
        self.script().group_fences.clone()
    }

    /// The decisions about objects, and the producers of all batches.
    #[must_use]
    pub fn objects(&self) -> Arc<DecidedObjects> {
        self.state().objects.clone()
    }

    /// The commits and abandonments of objects that arrived, in order.
    #[must_use]
    pub fn object_commands(&self) -> Vec<CommandBody> {
        self.script().object_commands.clone()
    }

    /// How many queries for a group there were.
    #[must_use]
    pub fn group_reads(&self) -> usize {
        self.script().group_reads
    }

    /// How many queries for a group's offsets there were.
    #[must_use]
    pub fn offset_reads(&self) -> usize {
        self.script().offset_reads
    }

    /// How many queries for the applied index there were.
    #[must_use]
    pub fn applied_queries(&self) -> usize {
        self.script().applied_queries
    }

    /// The objects that brokers did not find in the store.
    pub fn missing_objects(&self) -> Vec<ObjectId> {
        self.script().missing_objects.clone()
    }

    /// The topics whose sizes were asked for, as often as they were.
    #[must_use]
    pub fn sized_topics(&self) -> Vec<TopicId> {
        self.script().sized_topics.clone()
    }

    /// How many queries for extents from an offset on there were.
    #[must_use]
    pub fn extent_queries(&self) -> usize {
        self.script().extent_queries
    }
}

impl FakeControl {
    fn state(&self) -> MutexGuard<'_, FakeState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a query; true when it is never answered.
    fn record_query(&self, query: &Query) -> bool {
        let mut script = self.script();
        match query {
            Query::RenewSession(_) => std::mem::take(&mut script.next_renewal_hangs),
            Query::FindExtents(_) => {
                script.extent_queries += 1;
                script.extent_queries_hang
            }
            Query::FindTimestamp(..) | Query::PartitionBounds(_) => script.extent_queries_hang,
            Query::ReportMissing(object) => {
                script.missing_objects.push(*object);
                false
            }
            Query::TopicSizes(topics) => {
                script.sized_topics.extend(topics);
                false
            }
            Query::Applied => {
                script.applied_queries += 1;
                false
            }
            Query::Group(_) | Query::GroupMetadata(_) => {
                script.group_reads += 1;
                false
            }
            Query::GroupOffsets { .. } | Query::GroupOffsetPage { .. } => {
                script.offset_reads += 1;
                false
            }
            _ => false,
        }
    }

    /// Applies a command, or the fault that the script has for it.
    fn with_next_fault<T>(&self, effect: impl FnOnce(&mut FakeState) -> T) -> Result<T, CallError> {
        self.available()?;
        let fault = self.script().faults.pop_front();
        match fault {
            None => Ok(effect(&mut self.state())),
            Some(Fault::Unavailable) => Err(CallError::Unavailable("fault".to_owned())),
            Some(Fault::CommandLost) => Err(CallError::OutcomeUnknown("fault".to_owned())),
            Some(Fault::Panic) => panic!("as the test wants it"),
            Some(Fault::ReplyLost) => {
                effect(&mut self.state());
                Err(CallError::OutcomeUnknown("fault".to_owned()))
            }
        }
    }

    fn available(&self) -> Result<(), CallError> {
        if self.script().is_unavailable {
            return Err(CallError::Unavailable("fault".to_owned()));
        }
        Ok(())
    }
}

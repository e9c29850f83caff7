//! The state machine of this node: openraft applies entries to its state, readers copy the state, and
//! [watches](crate::watch) get its changes.
//!
//! The state's lock is held while a bounded group of entries is applied, or for a copy, which is cheap;
//! never across an await, never for I/O.
//!
//! An apply that panics leaves half of an entry's changes, with a digest that matches them. The state
//! is never read after that: every function here panics in turn, except for
//! [`StateMachine::close_watches`]. So no reply comes from such a state, and no checkpoint, on which
//! the next start would apply the entry once more.

use std::sync::{Arc, Mutex, MutexGuard};

use ottla_control_api::view::Change;
use ottla_control_api::watch::WatchStart;
use ottla_env::VitalTasks;
use ottla_format::raft_entry::{AppliedPosition, LogId};
use ottla_model::AppliedIndex;
use tokio::sync::watch;

use super::admission_facts::AdmissionFacts;
use super::early_replies::EarlyReplies;
use crate::state::State;
use crate::state::change_tracker::DirtyKeys;
use crate::watch::{StateWatch, Watches};

/// The state machine of this node; cheap to clone.
#[derive(Clone, Debug)]
pub struct StateMachine {
    inner: Arc<Mutex<StateMachineInner>>,
    facts: Arc<AdmissionFacts>,
    watches: Watches,
    early_replies: EarlyReplies,
    applied: watch::Sender<AppliedIndex>,
    /// Reports a panic of an apply.
    vital: VitalTasks,
}

#[derive(Debug)]
pub(super) struct StateMachineInner {
    pub(super) state: State,
    /// The last applied entry, and the membership at that point.
    pub(super) position: AppliedPosition,
    /// The last applied entry that was more than a tick. Not replicated: after a start it is the last
    /// applied entry.
    pub(super) last_non_tick: AppliedIndex,
    /// The bytes of the inline flushes that this process has applied.
    pub(super) inline_bytes: u64,
}

impl StateMachine {
    /// Begins with a state that was loaded, or an empty one.
    pub fn new(state: State, position: AppliedPosition) -> Self {
        let applied = state.applied();
        let facts = Arc::new(AdmissionFacts::default());
        facts.follow(&state);
        let inner = StateMachineInner { state, position, last_non_tick: applied, inline_bytes: 0 };
        let inner = Arc::new(Mutex::new(inner));
        let copied = Arc::clone(&inner);
        Self {
            inner,
            facts,
            watches: Watches::new(applied, move || lock(&copied).state.clone()),
            early_replies: EarlyReplies::default(),
            applied: watch::Sender::new(applied),
            vital: VitalTasks::default(),
        }
    }

    /// A copy of the present state.
    pub fn state(&self) -> State {
        self.lock().state.clone()
    }

    /// A copy of the state and its last entry.
    pub fn snapshot(&self) -> (State, AppliedPosition) {
        let inner = self.lock();
        (inner.state.clone(), inner.position.clone())
    }

    /// Calls `read` on the state itself, under its lock: for short questions only.
    pub fn with<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.lock().state)
    }

    /// The facts for the admission of proposals.
    pub(crate) fn facts(&self) -> &AdmissionFacts {
        &self.facts
    }

    /// The last applied entry that was more than a tick. An older copy of the files that lacks only
    /// ticks has lost nothing.
    pub fn last_non_tick(&self) -> AppliedIndex {
        self.lock().last_non_tick
    }

    /// The bytes of the inline flushes that this process has applied.
    pub fn applied_inline_bytes(&self) -> u64 {
        self.lock().inline_bytes
    }

    /// The last applied entry, and the membership at that point.
    pub fn position(&self) -> AppliedPosition {
        self.lock().position.clone()
    }

    /// Calls `read` on that position itself, under the state's lock.
    pub fn with_position<T>(&self, read: impl FnOnce(&AppliedPosition) -> T) -> T {
        read(&self.lock().position)
    }

    /// Whether this entry is applied, or one of a later leader.
    pub fn has_reached(&self, id: Option<LogId>) -> bool {
        self.lock().position.last >= id
    }

    /// Waits for [`Self::has_reached`].
    pub async fn until_reached(&self, id: Option<LogId>) {
        let mut applied = self.applied();
        // The sender lives as long as this.
        while !self.has_reached(id) && applied.changed().await.is_ok() {}
    }

    /// A copy for the checkpoint, with the keys that changed since the last one.
    pub fn cut_checkpoint(&self) -> (State, DirtyKeys, AppliedPosition) {
        let mut inner = self.lock();
        let (state, dirty) = inner.state.cut_checkpoint();
        (state, dirty, inner.position.clone())
    }

    /// See [`State::lost_checkpoint`].
    pub fn lost_checkpoint(&self) {
        self.lock().state.lost_checkpoint();
    }

    /// Follows the applied index.
    pub fn applied(&self) -> watch::Receiver<AppliedIndex> {
        self.applied.subscribe()
    }

    /// Follows the changes. See [`ottla_control_api::ControlPlane::watch`].
    pub fn watch(&self, start: WatchStart) -> StateWatch {
        self.watches.open(start)
    }

    /// The replies that brokers get from this node while it follows.
    pub fn early_replies(&self) -> &EarlyReplies {
        &self.early_replies
    }

    /// Ends all watches, and the streams of early replies.
    pub fn close_watches(&self) {
        self.watches.close();
        self.early_replies.close();
    }

    /// See [`State::break_an_invariant`].
    #[cfg(test)]
    pub fn break_an_invariant(&self, partition: ottla_model::PartitionId) {
        self.lock().state.break_an_invariant(partition);
    }

    /// Held during an apply, so that [`Self::failed`] reports its panic. openraft, which owns the task,
    /// would notice only with the next entry.
    pub(super) fn guard_apply(&self) -> impl Drop + use<> {
        self.vital.guard("the state machine")
    }

    /// Waits until an apply has panicked, and returns the state machine's name. Pends for ever
    /// otherwise.
    pub async fn failed(&self) -> &'static str {
        self.vital.failed().await
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, StateMachineInner> {
        lock(&self.inner)
    }

    /// Publishes the changes of a group of entries, which end at `applied`. Only the task that applied
    /// them calls this, so groups are published in order.
    pub(super) fn publish(&self, applied: AppliedIndex, entries: Vec<(AppliedIndex, Vec<Change>)>) {
        self.watches.publish(applied, entries);
        self.applied.send_replace(applied);
    }

    /// Replaces the whole state; every watch gets a view of it.
    pub(super) fn replace(&self, state: State, position: AppliedPosition) {
        let applied = state.applied();
        {
            let mut inner = self.lock();
            inner.last_non_tick = applied;
            self.facts.follow(&state);
            inner.state = state;
            inner.position = position;
        }
        self.watches.replace(applied);
        self.applied.send_replace(applied);
    }
}

fn lock(inner: &Mutex<StateMachineInner>) -> MutexGuard<'_, StateMachineInner> {
    inner.lock().expect("no apply has panicked")
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use ottla_model::ClusterId;

    use super::*;

    #[test]
    fn a_state_in_which_an_apply_panicked_is_neither_read_nor_written_to_the_checkpoint() {
        let machine = StateMachine::new(State::new(ClusterId(1)), AppliedPosition::default());
        let (_, dirty, _) = machine.cut_checkpoint();
        assert!(!dirty.is_empty());
        let apply = || {
            let _inner = machine.lock();
            panic!("half of an entry is applied");
        };
        assert!(catch_unwind(AssertUnwindSafe(apply)).is_err());
        assert!(catch_unwind(AssertUnwindSafe(|| machine.cut_checkpoint())).is_err());
        assert!(catch_unwind(AssertUnwindSafe(|| machine.state())).is_err());
        machine.close_watches();
    }
}

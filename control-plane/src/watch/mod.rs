//! The changes of the state, for the brokers that follow it.
//!
//! Every controller serves watches, whether it leads or not. [`ottla_control_api::watch`] has the
//! contract for their readers.
//!
//! # Cost
//!
//! A change of a partition goes to the readers that have an interest in it, and costs nothing for the
//! others. A change of a topic, a broker or a security table goes to all readers of its scope. All are kept among
//! the recent changes, whose bytes are bounded.
//!
//! # Slow and new readers
//!
//! Each reader has a short queue. When it is full, the reader is *behind*: its queue is emptied, and it
//! reads the recent changes instead, in pieces. When these do not reach back to its position, it gets a
//! whole view. So a slow reader never slows the state machine down, and never misses a change unnoticed.
//! A reader of the security tables gets those in pieces instead of a view, while later changes wait in its queue.
//!
//! # Locks
//!
//! The readers have a lock of their own, which is never held together with the state's. Changes are
//! published after the state's lock is released, in the order of their entries. A view and the offsets of
//! partitions come from a copy of the state. The reader's own task takes the copy *after* its queue was
//! opened: later changes are in the queue. Changes that are in both are removed from the queue.

mod reader;
mod recent;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use ottla_control_api::view::Change;
use ottla_control_api::watch::{InterestChange, WatchStart};
use ottla_model::{AppliedIndex, PartitionId};
use parking_lot::{Mutex, MutexGuard};
use reader::ReaderQueue;
use recent::RecentChanges;

use crate::state::State;

pub use reader::StateWatch;

/// All watches of a state; cheap to clone.
#[derive(Clone)]
pub struct Watches {
    /// Copies the present state. It includes at least the published changes.
    copy_state: Arc<dyn Fn() -> State + Send + Sync>,
    readers: Arc<Mutex<Readers>>,
}

#[derive(Debug)]
struct Readers {
    recent: RecentChanges,
    queues: BTreeMap<ReaderId, ReaderQueue>,
    /// The readers with an interest in each partition.
    interested: BTreeMap<PartitionId, BTreeSet<ReaderId>>,
    last_id: ReaderId,
    is_closed: bool,
}

type ReaderId = u64;

impl Watches {
    /// The watches of the state that `copy_state` copies, which has applied the entries up to `applied`.
    pub fn new(
        applied: AppliedIndex,
        copy_state: impl Fn() -> State + Send + Sync + 'static,
    ) -> Self {
        let readers = Readers {
            recent: RecentChanges::new(applied),
            queues: BTreeMap::new(),
            interested: BTreeMap::new(),
            last_id: 0,
            is_closed: false,
        };
        Self { copy_state: Arc::new(copy_state), readers: Arc::new(Mutex::new(readers)) }
    }

    /// A new watch.
    pub fn open(&self, start: WatchStart) -> StateWatch {
        let mut readers = self.lock();
        readers.last_id += 1;
        let id = readers.last_id;
        let queue = ReaderQueue::new(start.after, start.scope);
        let wake = queue.wake();
        readers.queues.insert(id, queue);
        let begun = start.interest.into_iter().collect();
        readers.change_interest(id, &InterestChange { begun, ..InterestChange::default() });
        drop(readers);
        StateWatch::new(self.clone(), id, wake)
    }

    /// Publishes the changes of log entries, in order. The state has applied all entries up to
    /// `applied`, those without changes included.
    ///
    /// # Panics
    /// When `applied` is not above the last one: readers would ignore the changes.
    pub fn publish(&self, applied: AppliedIndex, entries: Vec<(AppliedIndex, Vec<Change>)>) {
        let mut readers = self.lock();
        let last = readers.recent.applied();
        // The first entry of a log has index 0, which is "nothing applied", too.
        let is_next = applied > last || (applied, last) == Default::default();
        assert!(is_next, "the changes up to {applied:?} come behind {last:?}");
        for (at, changes) in entries {
            readers.publish_entry(at, changes);
        }
        readers.recent.advance(applied);
        let awaiting = readers.queues.values().filter(|queue| queue.is_awaiting());
        awaiting.for_each(|queue| queue.wake().notify_one());
    }

    /// The whole state was replaced: readers that are not as far get a new view.
    pub fn replace(&self, applied: AppliedIndex) {
        let mut readers = self.lock();
        readers.recent = RecentChanges::new(applied);
        readers.queues.values_mut().for_each(ReaderQueue::fall_behind);
    }

    /// Ends all watches, after their queued changes.
    pub fn close(&self) {
        let mut readers = self.lock();
        readers.is_closed = true;
        readers.queues.values().for_each(|queue| queue.wake().notify_one());
    }

    fn lock(&self) -> MutexGuard<'_, Readers> {
        self.readers.lock()
    }
}

impl Readers {
    fn publish_entry(&mut self, at: AppliedIndex, changes: Vec<Change>) {
        for change in &changes {
            match change.partition() {
                Some(partition) => {
                    for id in self.interested.get(&partition).into_iter().flatten() {
                        if let Some(queue) = self.queues.get_mut(id) {
                            queue.push(at, change);
                        }
                    }
                }
                None => self.queues.values_mut().for_each(|queue| queue.push(at, change)),
            }
        }
        self.recent.push(at, changes);
    }

    fn change_interest(&mut self, id: ReaderId, change: &InterestChange) {
        for partition in &change.ended {
            self.end_interest(id, *partition);
        }
        for partition in &change.begun {
            self.interested.entry(*partition).or_default().insert(id);
        }
        if let Some(queue) = self.queues.get_mut(&id) {
            queue.change_interest(change);
        }
    }

    fn end_interest(&mut self, id: ReaderId, partition: PartitionId) {
        if let Some(readers) = self.interested.get_mut(&partition) {
            readers.remove(&id);
            if readers.is_empty() {
                self.interested.remove(&partition);
            }
        }
    }

    fn remove(&mut self, id: ReaderId) {
        let Some(queue) = self.queues.remove(&id) else { return };
        for partition in queue.interest() {
            self.end_interest(id, *partition);
        }
    }
}

impl fmt::Debug for Watches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watches").finish_non_exhaustive()
    }
}

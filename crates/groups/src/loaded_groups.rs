//! The groups in memory, and the tasks that own them.
//!
//! # Unloading
//!
//! The only lasting sender to a group's task is in its [`GroupHandle`] here. A request clones the
//! handle under the lock, and with it an [`InFlightGuard`], which is dropped when the task has
//! handled the request. So the same lock tells whether a request is in flight to an idle group, and
//! unloading a group loses none.
//!
//! A loaded group is charged for its memory. Without room for one more, the longest idle group is
//! unloaded: of the same client if that client reached its limit, else of all. Tasks report when
//! their groups become idle.
//!
//! # Released groups
//!
//! A group is released when another broker coordinates it, or when this broker registered anew. Its
//! task may still have a write in flight. The next task of the group waits for the end of the
//! previous one before it loads the group, so a group never has two tasks at work.
//!
//! The lock is held for a lookup or a removal, never across an await.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_model::{BrokerAuthor, ClientKey, GroupId};
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::budget::{Charge, GroupBudget, MemoryLimit, MemoryPriority};
use super::error::GroupError;
use super::limits::GROUPS_LOADED_MAX;
use super::response::GroupPhase;
use super::sizes;
use super::task::QueuedRequest;
use super::unload::IdleGroups;

/// The channels to a group's task.
#[derive(Clone)]
pub(super) struct GroupHandle {
    /// The registration under which the group is loaded.
    pub author: BrokerAuthor,
    pub requests: mpsc::Sender<Box<QueuedRequest>>,
    pub in_flight: InFlightGuard,
    /// Whether the group is loaded. Closed when the task has ended.
    pub is_loaded: watch::Receiver<bool>,
}

/// Keeps a group in memory while a request to it is in flight: clones are counted.
#[derive(Clone, Default)]
pub(super) struct InFlightGuard(Arc<()>);

impl InFlightGuard {
    fn has_requests(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}

/// The task of a released group. It may have a write in flight.
pub(super) struct PreviousTask(watch::Receiver<bool>);

impl PreviousTask {
    /// Waits for its end.
    pub async fn ended(mut self) {
        while self.0.changed().await.is_ok() {}
    }

    fn has_ended(&self) -> bool {
        self.0.has_changed().is_err()
    }
}

/// See the module.
pub(super) struct LoadedGroups {
    budget: GroupBudget,
    inner: Mutex<Inner>,
}

struct LoadedGroup {
    handle: GroupHandle,
    charge: Charge,
    status: GroupStatus,
}

/// What a group's task reports about it when it changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct GroupStatus {
    pub phase: GroupPhase,
    pub protocol_type: Option<Arc<str>>,
    /// The time at which the group became idle; `None` if it is not.
    pub idle_since: Option<Instant>,
}

#[derive(Default)]
struct Inner {
    groups: BTreeMap<GroupId, LoadedGroup>,
    idle: IdleGroups,
    /// Released groups that are not loaded again yet; at most as many as tasks run.
    released: BTreeMap<GroupId, PreviousTask>,
    tasks: JoinSet<()>,
    stopped: bool,
}

/// The result of a lookup.
pub(super) enum Found {
    /// The group is loaded.
    Loaded(GroupHandle),
    /// The group was loaded under a registration that has ended. It is released now.
    Released,
    /// The group is not in memory.
    NotLoaded,
}

impl Inner {
    fn find(&mut self, group: &GroupId, author: BrokerAuthor) -> Found {
        match self.groups.get(group) {
            Some(LoadedGroup { handle, .. })
                if handle.author == author && !handle.requests.is_closed() =>
            {
                Found::Loaded(handle.clone())
            }
            Some(_) => {
                self.release(group);
                Found::Released
            }
            None => Found::NotLoaded,
        }
    }

    /// Removes a group with its charge.
    fn remove(&mut self, group: &GroupId) -> Option<GroupHandle> {
        let LoadedGroup { handle, charge, status } = self.groups.remove(group)?;
        if let Some(since) = status.idle_since {
            self.idle.remove(since, charge.client(), group);
        }
        Some(handle)
    }

    /// Removes a group. Its task ends once its writes are done.
    fn release(&mut self, group: &GroupId) {
        let Some(handle) = self.remove(group) else { return };
        self.released.retain(|_, task| !task.has_ended());
        self.released.insert(group.clone(), PreviousTask(handle.is_loaded));
    }

    fn set_status(&mut self, group: &GroupId, status: GroupStatus) {
        let Some(loaded) = self.groups.get_mut(group) else { return };
        let client = loaded.charge.client();
        let since = status.idle_since;
        if let Some(previous) = std::mem::replace(&mut loaded.status, status).idle_since {
            self.idle.remove(previous, client, group);
        }
        if let Some(since) = since {
            self.idle.insert(since, client, group);
        }
    }

    /// Charges one more group, and unloads an idle one if that makes room. `None` without room.
    fn charge_group(
        &mut self,
        group: &GroupId,
        client: ClientKey,
        priority: MemoryPriority,
        budget: &GroupBudget,
    ) -> Option<Charge> {
        let groups_max = priority.part_of(GROUPS_LOADED_MAX);
        if self.groups.len() >= groups_max {
            self.unload_longest_idle();
        }
        if self.groups.len() >= groups_max {
            return None;
        }
        let bytes = sizes::group(group);
        if priority == MemoryPriority::Member {
            return Some(budget.charge(client, bytes));
        }
        match budget.try_charge(client, bytes, priority) {
            Ok(charge) => return Some(charge),
            Err(MemoryLimit::Client) => self.unload_longest_idle_of(client),
            // The share is what stays free, so the room of one group may not be enough.
            Err(MemoryLimit::Namespace) => {
                self.unload_longest_idle_of(client);
                self.unload_longest_idle();
            }
            Err(MemoryLimit::Broker) => self.unload_longest_idle(),
        }
        budget.try_charge(client, bytes, priority).ok()
    }

    fn unload_longest_idle(&mut self) {
        let group = self.idle.longest_idle().find(|group| !self.has_requests(group)).cloned();
        if let Some(group) = group {
            self.release(&group);
        }
    }

    fn unload_longest_idle_of(&mut self, client: ClientKey) {
        let mut groups = self.idle.longest_idle_of(client);
        let group = groups.find(|group| !self.has_requests(group)).cloned();
        drop(groups);
        if let Some(group) = group {
            self.release(&group);
        }
    }

    fn has_requests(&self, group: &GroupId) -> bool {
        self.groups.get(group).is_none_or(|loaded| loaded.handle.in_flight.has_requests())
    }
}

impl LoadedGroups {
    /// No groups. Groups are charged to `budget`.
    pub fn new(budget: GroupBudget) -> Self {
        Self { budget, inner: Mutex::default() }
    }

    /// Finds a group that is loaded under `author`. Releases one that is loaded under another
    /// author.
    pub fn find(&self, group: &GroupId, author: BrokerAuthor) -> Result<Found, GroupError> {
        let mut inner = self.inner.lock();
        if inner.stopped { Err(GroupError::NotCoordinator) } else { Ok(inner.find(group, author)) }
    }

    /// Finds a group, or starts its task with `start`, charged to `client`. A group with members
    /// ([`MemoryPriority::Member`]) is charged without regard to the limits.
    ///
    /// # Errors
    /// `NotAvailable` without room for the group; `NotCoordinator` when the broker stops.
    pub fn find_or_start<T>(
        &self,
        group: &GroupId,
        author: BrokerAuthor,
        client: ClientKey,
        priority: MemoryPriority,
        start: impl FnOnce(Option<PreviousTask>) -> (GroupHandle, T),
    ) -> Result<GroupHandle, GroupError>
    where
        T: Future<Output = ()> + Send + 'static,
    {
        let mut inner = self.inner.lock();
        if inner.stopped {
            return Err(GroupError::NotCoordinator);
        }
        if let Found::Loaded(handle) = inner.find(group, author) {
            return Ok(handle);
        }
        let charge = inner.charge_group(group, client, priority, &self.budget.of_group(group));
        let charge = charge.ok_or(GroupError::NotAvailable)?;
        // Ended tasks leave the set, which otherwise only grows.
        while inner.tasks.try_join_next().is_some() {}
        let previous = inner.released.remove(group);
        let (handle, task) = start(previous);
        inner.tasks.spawn(task);
        let loaded = LoadedGroup { handle: handle.clone(), charge, status: GroupStatus::default() };
        inner.groups.insert(group.clone(), loaded);
        Ok(handle)
    }

    /// Records the status of a group. Called by its task.
    pub fn set_status(&self, group: &GroupId, author: BrokerAuthor, status: GroupStatus) {
        let mut inner = self.inner.lock();
        if inner.groups.get(group).is_some_and(|loaded| loaded.handle.author == author) {
            inner.set_status(group, status);
        }
    }

    /// Releases a group.
    pub fn release(&self, group: &GroupId) {
        self.inner.lock().release(group);
    }

    /// Removes a group whose task has ended.
    pub fn remove_ended(&self, group: &GroupId) {
        let mut inner = self.inner.lock();
        if inner.groups.get(group).is_some_and(|loaded| loaded.handle.requests.is_closed()) {
            inner.remove(group);
        }
    }

    /// Unloads a group unless a request is in flight to it. Called by its task, which ends on
    /// `true`.
    pub fn unload(&self, group: &GroupId, author: BrokerAuthor) -> bool {
        let mut inner = self.inner.lock();
        let Some(LoadedGroup { handle, .. }) = inner.groups.get(group) else { return true };
        if handle.author != author || handle.in_flight.has_requests() {
            return false;
        }
        inner.remove(group);
        true
    }

    /// Refuses new tasks from now on, and returns the running ones.
    pub fn close(&self) -> JoinSet<()> {
        let mut inner = self.inner.lock();
        inner.stopped = true;
        inner.groups.clear();
        inner.idle = IdleGroups::default();
        std::mem::take(&mut inner.tasks)
    }

    /// The loaded groups with members, or with clients that join.
    pub fn active(&self) -> Vec<(GroupId, GroupStatus)> {
        let inner = self.inner.lock();
        let groups = inner.groups.iter().map(|(id, loaded)| (id, &loaded.status));
        let active = groups.filter(|(_, status)| !status.phase.is_empty());
        active.map(|(id, status)| (id.clone(), status.clone())).collect()
    }

    /// The phase of a loaded group that has members.
    pub fn phase_of(&self, group: &GroupId) -> Option<GroupPhase> {
        let phase = self.inner.lock().groups.get(group)?.status.phase;
        Some(phase).filter(|phase| !phase.is_empty())
    }

    /// The loaded groups.
    pub fn ids(&self) -> Vec<GroupId> {
        self.inner.lock().groups.keys().cloned().collect()
    }

    /// The number of loaded groups.
    pub fn len(&self) -> usize {
        self.inner.lock().groups.len()
    }
}

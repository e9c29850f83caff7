//! The way of a request to its group, which is in memory, in the control plane, or nowhere.
//!
//! A group is in memory while it has members or pending member ids, and for a while after a commit.
//! Only the join of a new member and a commit without membership create a group.
//!
//! Any other request about a group that is not in memory reads it from the control plane. A group
//! with members is loaded, and one that is to be deleted. Otherwise the request is answered at once,
//! as Kafka answers it, and nothing stays in memory. So a request about a group that does not exist costs one read, and
//! few of those run at the same time.
//!
//! Without room for a new group, a stored one may still have it ([`MemoryPriority`]).
//!
//! # Load
//!
//! A load first takes the group under a new group epoch, which fences every other coordinator, and
//! then reads it. So the read includes all that the others stored, and they store nothing after it.
//! A load that lost the group to another broker is repeated only after a pause
//! ([`limits::RELOAD_PAUSE`]). Otherwise two brokers with different views of the cluster would take
//! the group from each other as fast as they can.

use ottla_control_api::names::NameScope;
use ottla_control_api::{CallError, CallErrorKind, GroupState, GroupStore, OpError, retry};
use ottla_env::Random;
use ottla_format::command::{Fenced, TakeGroup};
use ottla_model::{BrokerAuthor, ClientKey, GroupEpoch, GroupId};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout, timeout_at};
use tracing::{debug, warn};

use super::action::GroupAction;
use super::budget::{MemoryPriority, NO_CLIENT};
use super::coordinator::GroupCoordinator;
use super::error::GroupError;
use super::loaded_groups::{Found, GroupHandle, InFlightGuard, PreviousTask};
use super::machine::{GroupMachine, GroupParts};
use super::request::{GroupRequest, RequestId};
use super::response::GroupResponse;
use super::task::{GroupTask, QueuedRequest, TaskEnd, WaitingRequests};
use super::topic_catalog::GroupTopics;
use super::writes::{GroupWriter, WriteQueue};
use super::{limits, sizes, validation};

/// The group of a request.
enum RequestedGroup {
    /// It has a task.
    Loaded(GroupHandle),
    /// It has no members, and may not exist. It is not in memory.
    WithoutMembers(GroupState),
}

fn has_members(stored: &GroupState) -> bool {
    stored.metadata.as_ref().is_some_and(|metadata| !metadata.members.is_empty())
}

fn is_stored(stored: &GroupState) -> bool {
    stored.metadata.is_some() || !stored.offsets.is_empty()
}

impl GroupCoordinator {
    /// Sends a request to its group and waits for the response.
    pub async fn request(
        &self,
        group: &GroupId,
        request: GroupRequest,
    ) -> Result<GroupResponse, GroupError> {
        validation::check(group, &request)?;
        if let Some(relay) = &self.relay
            && let Ok(other) = self.coordinators().of(group)
            && other.author.broker != self.own()
        {
            return relay.relay(other, group, request).await;
        }
        if !self.session.is_held().await {
            return Err(GroupError::NotCoordinator);
        }
        let author = self.author.author();
        let client = request.client().unwrap_or(NO_CLIENT);
        let memory = self.reserve(client, sizes::request(&request));
        let memory = memory.ok_or(GroupError::NotAvailable)?;
        let (sender, response) = oneshot::channel();
        let in_flight = InFlightGuard::default();
        let work = self.member_work.clone();
        let mut queued =
            Box::new(QueuedRequest { request, response: sender, memory, in_flight, work });
        for _ in 0..limits::LOOKUPS_MAX {
            if self.is_coordinated_elsewhere(group, author) {
                self.loaded_groups.release(group);
                return Err(GroupError::NotCoordinator);
            }
            let handle = match self.find(group, author, &queued.request).await? {
                RequestedGroup::Loaded(handle) => handle,
                RequestedGroup::WithoutMembers(stored) => {
                    return self.respond_without_members(group, stored, queued.request);
                }
            };
            let GroupHandle { requests, mut is_loaded, in_flight, .. } = handle;
            let loaded = is_loaded.wait_for(|is_loaded| *is_loaded);
            match timeout(limits::LOAD_WAIT, loaded).await {
                Err(_) => return Err(GroupError::Loading),
                Ok(Err(_)) => {
                    // Its task could not load it, or ended after the lookup.
                    self.loaded_groups.remove_ended(group);
                    continue;
                }
                Ok(Ok(_)) => {}
            }
            queued.in_flight = in_flight;
            match requests.send(queued).await {
                Ok(()) => {
                    // Only the sender of the loaded group lasts: a task without one ends.
                    drop(requests);
                    // Without a response the task has ended: it was fenced, or the broker stops.
                    return response.await.map_err(|_| GroupError::NotCoordinator);
                }
                Err(mpsc::error::SendError(unsent)) => {
                    self.loaded_groups.remove_ended(group);
                    queued = unsent;
                }
            }
        }
        Err(GroupError::Loading)
    }

    async fn find(
        &self,
        group: &GroupId,
        author: BrokerAuthor,
        request: &GroupRequest,
    ) -> Result<RequestedGroup, GroupError> {
        let start = |client, priority| {
            self.start(group, author, client, priority).map(RequestedGroup::Loaded)
        };
        match self.loaded_groups.find(group, author)? {
            Found::Loaded(handle) => return Ok(RequestedGroup::Loaded(handle)),
            Found::Released => return start(NO_CLIENT, MemoryPriority::Member),
            Found::NotLoaded => {}
        }
        let client = request.client().unwrap_or(NO_CLIENT);
        if request.creates_group() {
            match start(client, MemoryPriority::NewGroup) {
                // A stored group can use memory that new ones cannot.
                Err(GroupError::NotAvailable) => {}
                started => return started,
            }
        }
        let stored = self.read_stored(group).await?;
        if has_members(&stored) {
            return start(NO_CLIENT, MemoryPriority::Member);
        }
        if is_stored(&stored) && request.changes_empty_group() {
            return start(client, MemoryPriority::StoredGroup);
        }
        if !request.creates_group() {
            return Ok(RequestedGroup::WithoutMembers(stored));
        }
        warn!(%group, %client, "cannot load another group: the memory for groups is full");
        Err(GroupError::NotAvailable)
    }

    /// Whether another broker coordinates a group, or may do so without this one's knowledge.
    pub(super) fn is_coordinated_elsewhere(&self, group: &GroupId, author: BrokerAuthor) -> bool {
        self.session.is_overdue()
            || self.coordinators().of(group).is_ok_and(|other| other.author.broker != author.broker)
    }

    /// The handle of a group; starts its task if it has none.
    pub(super) fn start(
        &self,
        group: &GroupId,
        author: BrokerAuthor,
        client: ClientKey,
        priority: MemoryPriority,
    ) -> Result<GroupHandle, GroupError> {
        let start = |previous| {
            let (sender, requests) = mpsc::channel(limits::REQUESTS_WAITING_MAX);
            let (loaded, is_loaded) = watch::channel(false);
            let task = self.clone().run_group(group.clone(), author, previous, requests, loaded);
            let in_flight = InFlightGuard::default();
            (GroupHandle { author, requests: sender, in_flight, is_loaded }, task)
        };
        self.loaded_groups.find_or_start(group, author, client, priority, start)
    }

    /// Reads a group from the control plane, a few groups at a time.
    async fn read_stored(&self, group: &GroupId) -> Result<GroupState, GroupError> {
        let deadline = Instant::now() + limits::LOAD_WAIT;
        let mut stop = self.stop.subscribe();
        let read = async {
            let permit = timeout_at(deadline, self.lookups.acquire()).await;
            let _permit = permit.map_err(|_| GroupError::Loading)?;
            read_group(&*self.control, &self.random, group, deadline).await
        };
        tokio::select! {
            biased;
            stored = read => stored,
            _ = stop.wait_for(|stop| *stop) => Err(GroupError::NotCoordinator),
        }
    }

    pub(super) fn parts(&self, group: &GroupId) -> GroupParts {
        GroupParts {
            configs: self.configs.clone(),
            id: group.clone(),
            options: self.options,
            budget: self.memory.groups.of_group(group),
            catalog: GroupTopics {
                catalog: self.cluster.topics.clone(),
                scope: NameScope::of_stored(group.as_str()),
            },
        }
    }

    /// Answers a request about a group without members. Nothing of the group stays in memory.
    fn respond_without_members(
        &self,
        group: &GroupId,
        stored: GroupState,
        request: GroupRequest,
    ) -> Result<GroupResponse, GroupError> {
        let now = Instant::now();
        let mut group = GroupMachine::load(self.parts(group), stored, now);
        let actions = group.handle(now, RequestId(0), request);
        let responses = actions.into_iter().filter_map(|action| match action {
            GroupAction::Respond(_, response) => Some(response),
            GroupAction::StoreMetadata(..)
            | GroupAction::StoreOffsets(..)
            | GroupAction::StorePendingOffsets(..)
            | GroupAction::Delete(..) => None,
        });
        responses.last().ok_or(GroupError::Internal)
    }

    /// Loads a group and runs its task. Every loaded group holds this future, so it is kept small.
    async fn run_group(
        self,
        id: GroupId,
        author: BrokerAuthor,
        previous: Option<PreviousTask>,
        requests: mpsc::Receiver<Box<QueuedRequest>>,
        loaded: watch::Sender<bool>,
    ) {
        if let Some(previous) = previous {
            previous.ended().await;
            if self.is_coordinated_elsewhere(&id, author) {
                return;
            }
        }
        let Some(mut task) = Box::pin(self.load(id, author, requests)).await else { return };
        loaded.send_replace(true);
        let end = task.run().await;
        drop(task);
        if end == TaskEnd::Fenced {
            self.pause_after_fence(author).await;
        }
        // `loaded` lives until here: the next task of the group waits for its end.
        drop(loaded);
    }

    /// The task of a group; `None` when it cannot be taken, or the broker stops.
    async fn load(
        &self,
        id: GroupId,
        author: BrokerAuthor,
        requests: mpsc::Receiver<Box<QueuedRequest>>,
    ) -> Option<Box<GroupTask>> {
        let mut stop = self.stop.subscribe();
        let (epoch, stored) = tokio::select! {
            biased;
            taken = self.take(&id, author) => taken.ok()?,
            _ = stop.wait_for(|stop| *stop) => return None,
        };
        let Self { control, random, loaded_groups, memory, .. } = self.clone();
        let budget = memory.groups.of_group(&id);
        let group = GroupMachine::load(self.parts(&id), stored, Instant::now());
        debug!(group = %id, ?epoch, state = ?group.phase(), "group loaded");
        let writer = GroupWriter { control, random, author, epoch, group: id, budget };
        let (waiting, writes) = (WaitingRequests::default(), WriteQueue::default());
        Some(Box::new(GroupTask {
            group: Some(Box::new(group)),
            work: self.own_work.clone(),
            churn: self.churn.clone(),
            requests,
            stop,
            writer,
            loaded_groups,
            waiting,
            writes,
        }))
    }

    /// Takes a group under a new epoch and reads it. There is no epoch while the cluster's feature
    /// level has none.
    async fn take(
        &self,
        group: &GroupId,
        author: BrokerAuthor,
    ) -> Result<(Option<GroupEpoch>, GroupState), GroupError> {
        let deadline = Instant::now() + limits::LOAD_TIMEOUT;
        let command = TakeGroup { author, group: group.clone() };
        let taken = retry(&self.random, None, || self.control.take_group(command.clone()));
        let taken = timeout_at(deadline, taken).await.map_err(|_| GroupError::Loading)?;
        let epoch = match taken {
            Ok(epoch) => Some(epoch),
            Err(OpError::Call(CallError::FeatureLevel { .. })) => None,
            Err(OpError::Refused(Fenced) | OpError::Call(CallError::ShuttingDown)) => {
                return Err(GroupError::NotCoordinator);
            }
            Err(OpError::Call(error)) => {
                warn!(%group, %error, "cannot become the coordinator of a group");
                return Err(GroupError::Internal);
            }
        };
        let stored = read_group(&*self.control, &self.random, group, deadline).await?;
        Ok((epoch, stored))
    }

    /// Waits before a group that was lost is loaded again: until this broker has registered anew, or
    /// has had time to learn of the group's new coordinator.
    async fn pause_after_fence(&self, author: BrokerAuthor) {
        let mut stop = self.stop.subscribe();
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => {}
            () = self.author.replaced(author) => {}
            () = ottla_env::delay(limits::RELOAD_PAUSE) => {}
        }
    }
}

/// Reads a group and retries until `deadline`. A group that is not stored is an empty one.
pub(super) async fn read_group(
    control: &dyn GroupStore,
    random: &Random,
    group: &GroupId,
    deadline: Instant,
) -> Result<GroupState, GroupError> {
    let stored = read_in_time(random, group, deadline, || control.group(group)).await?;
    Ok(stored.unwrap_or_default())
}

/// Reads something of a group and retries until `deadline`.
pub(super) async fn read_in_time<T, F>(
    random: &Random,
    group: &GroupId,
    deadline: Instant,
    read: impl Fn() -> F,
) -> Result<T, GroupError>
where
    F: Future<Output = Result<T, CallError>>,
{
    let read = retry(random, None, read);
    let Ok(read) = timeout_at(deadline, read).await else { return Err(GroupError::Loading) };
    let error = match read {
        Ok(found) => return Ok(found),
        Err(error) => error,
    };
    if error.kind() == CallErrorKind::ShuttingDown {
        return Err(GroupError::NotCoordinator);
    }
    warn!(%group, %error, "cannot load a group");
    Err(GroupError::Internal)
}

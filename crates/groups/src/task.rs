//! The task of one loaded group: its state machine, its timer, its writes.
//!
//! A group has a task of its own because its requests and writes have an order. The task continues
//! to handle requests while a write is in flight: a heartbeat never waits for a commit, and a slow
//! control plane costs no member its session.
//!
//! A step that may take long runs off the serving threads, at the expense of the member that has last sent a request.
//!
//! The task ends when the broker stops or the group moves to another one (after its writes), when a
//! write is fenced, and when the group is unloaded. Requests that still wait then lose their response
//! channel. Their callers answer "not the coordinator", so members look for the coordinator and
//! join again.

use std::collections::{BTreeMap, VecDeque};
use std::future::pending;
use std::pin::Pin;
use std::sync::Arc;

use ottla_format::command::{CommittedOffset, OffsetsTransaction};
use ottla_model::PartitionId;
use ottla_storage::budget::Reservation;
use ottla_storage::client_work::WorkAccount;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tracing::{debug, info};

use super::action::GroupAction;
use super::churn::{ChurnLog, ChurnStep, GroupCensus};
use super::error::GroupError;
use super::limits::UNLOAD_AFTER;
use super::loaded_groups::{GroupStatus, InFlightGuard, LoadedGroups};
use super::machine::GroupMachine;
use super::request::{GroupRequest, RequestId};
use super::response::GroupResponse;
use super::writes::{FinishedWrite, GroupWriter, WriteQueue};

/// A request in flight to a group's task.
pub(super) struct QueuedRequest {
    pub request: GroupRequest,
    pub response: oneshot::Sender<GroupResponse>,
    /// The memory of the request.
    pub memory: Reservation,
    /// Keeps the group loaded until the request is handled.
    pub in_flight: InFlightGuard,
    /// The account of its member, if it is one of a member.
    pub work: Option<WorkAccount>,
}

/// A loaded group and its environment.
pub(super) struct GroupTask {
    /// `None` during a step on another thread.
    pub group: Option<Box<GroupMachine>>,
    pub work: WorkAccount,
    pub churn: Arc<ChurnLog>,
    pub requests: mpsc::Receiver<Box<QueuedRequest>>,
    pub stop: watch::Receiver<bool>,
    pub writer: GroupWriter,
    pub loaded_groups: Arc<LoadedGroups>,
    pub waiting: WaitingRequests,
    pub writes: WriteQueue,
}

/// Why a task ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TaskEnd {
    /// The group left memory with all its writes finished.
    Released,
    /// A write was refused: another broker has loaded the group, or this one is fenced.
    Fenced,
}

type WriteInFlight = Pin<Box<dyn Future<Output = FinishedWrite> + Send>>;

/// The next event of a group.
enum GroupEvent {
    Request(Box<QueuedRequest>),
    Written(FinishedWrite),
    /// A timer of the state machine is due.
    Timer,
    /// The group was idle for [`UNLOAD_AFTER`].
    Idle,
    Stop,
}

impl GroupTask {
    /// Serves the group until it leaves memory.
    pub async fn run(&mut self) -> TaskEnd {
        let mut write: Option<WriteInFlight> = None;
        let mut last_request_at = Instant::now();
        let mut reported = GroupStatus::default();
        let mut in_flight = None;
        let mut stopping = *self.stop.borrow();
        loop {
            if write.is_none() {
                let next = self.writes.start_next(&self.writer);
                write = next.map(|write| Box::pin(write) as WriteInFlight);
            }
            if stopping && write.is_none() {
                return TaskEnd::Released;
            }
            let is_idle = self.machine().can_unload() && write.is_none();
            let idle_since = is_idle.then_some(last_request_at);
            let protocol_type = self.machine().protocol_type();
            let status = GroupStatus { phase: self.machine().phase(), protocol_type, idle_since };
            if status != reported {
                let (group, author) = (&self.writer.group, self.writer.author);
                self.loaded_groups.set_status(group, author, status.clone());
                reported = status;
            }
            // The request is handled, and it is known whether the group is idle now.
            drop(in_flight.take());
            let unload_at = idle_since.map(|since| since + UNLOAD_AFTER);
            let event = match stopping {
                true => GroupEvent::Written(finished(&mut write).await),
                false => self.next_event(&mut write, unload_at).await,
            };
            let now = Instant::now();
            match event {
                GroupEvent::Request(queued) => {
                    last_request_at = now;
                    in_flight = Some(Box::pin(self.handle(*queued)).await);
                }
                GroupEvent::Written(finished) => {
                    write = None;
                    if finished.is_fenced() {
                        let GroupWriter { group, epoch, .. } = &self.writer;
                        info!(
                            %group, ?epoch,
                            "another broker coordinates the group, or this broker is fenced"
                        );
                        return TaskEnd::Fenced;
                    }
                    self.continue_after(now, finished);
                }
                GroupEvent::Timer => {
                    Box::pin(self.expire_timers()).await;
                }
                GroupEvent::Idle => {
                    let (group, author) = (&self.writer.group, self.writer.author);
                    if self.loaded_groups.unload(group, author) {
                        debug!(%group, "the group leaves memory");
                        return TaskEnd::Released;
                    }
                    last_request_at = now;
                }
                GroupEvent::Stop => stopping = true,
            }
        }
    }

    async fn next_event(
        &mut self,
        write: &mut Option<WriteInFlight>,
        unload_at: Option<Instant>,
    ) -> GroupEvent {
        let timer_at = self.machine().wake_at();
        tokio::select! {
            // Requests may arrive without end, so all finite events come before them.
            biased;
            finished = finished(write) => GroupEvent::Written(finished),
            () = stopped(&mut self.stop) => GroupEvent::Stop,
            () = until(timer_at) => GroupEvent::Timer,
            queued = self.requests.recv() => match queued {
                Some(queued) => GroupEvent::Request(queued),
                // The group is released: no request can reach this task.
                None => GroupEvent::Stop,
            },
            () = until(unload_at) => GroupEvent::Idle,
        }
    }

    /// Handles a request and returns its guard.
    async fn handle(&mut self, queued: QueuedRequest) -> InFlightGuard {
        let QueuedRequest { request, response, memory, in_flight, work } = queued;
        if let Some(work) = work {
            self.work = work;
        }
        // The group is charged for what it keeps of other requests. An offset commit keeps its own
        // memory, and so does a heartbeat whose response may wait for a write.
        let keeps_memory = matches!(
            request,
            GroupRequest::OffsetCommit(_)
                | GroupRequest::ConsumerHeartbeat(_)
                | GroupRequest::StreamsHeartbeat(_)
        );
        let memory = keeps_memory.then_some(memory);
        let id = self.waiting.add(response, memory);
        let is_costly = self.machine().is_costly(Some(&request));
        let before = self.machine().census();
        self.step(is_costly, move |machine, now| machine.handle(now, id, request)).await;
        self.note_churn(before, false);
        in_flight
    }

    async fn expire_timers(&mut self) {
        let is_costly = self.machine().is_costly(None);
        let before = self.machine().census();
        self.step(is_costly, GroupMachine::expire_timers).await;
        self.note_churn(before, true);
    }

    fn note_churn(&mut self, before: GroupCensus, is_timeout: bool) {
        let after = self.machine().census();
        if after != before {
            let step = ChurnStep { at: Instant::now(), before, after, is_timeout };
            self.churn.note(&self.writer.group, step);
        }
    }

    /// Runs a step of the state machine, and performs its actions.
    async fn step(
        &mut self,
        is_costly: bool,
        step: impl FnOnce(&mut GroupMachine, Instant) -> Vec<GroupAction> + Send + 'static,
    ) {
        let actions = match self.group.take_if(|_| is_costly) {
            Some(mut machine) => {
                let work = move || (step(&mut machine, Instant::now()), machine);
                let (actions, machine) = Box::pin(self.work.run(work)).await;
                self.group = Some(machine);
                actions
            }
            None => step(self.machine(), Instant::now()),
        };
        self.perform(Instant::now(), actions);
    }

    fn machine(&mut self) -> &mut GroupMachine {
        self.group.as_mut().expect("the task waits for a step on another thread")
    }

    fn continue_after(&mut self, now: Instant, write: FinishedWrite) {
        match write {
            FinishedWrite::Metadata(reason, result) => {
                let actions = self.machine().metadata_stored(now, reason, result);
                self.perform(now, actions);
            }
            FinishedWrite::Offsets { any_stored, results } => {
                if any_stored {
                    self.machine().offsets_stored();
                }
                for (request, result) in results {
                    self.waiting.respond(request, GroupResponse::OffsetCommit(result));
                }
            }
            FinishedWrite::Deletion(request, deletion, result) => {
                let actions = self.machine().deleted(now, request, deletion, result);
                self.perform(now, actions);
            }
        }
    }

    fn store_offsets(
        &mut self,
        now: Instant,
        request: RequestId,
        offsets: BTreeMap<PartitionId, CommittedOffset>,
        transaction: Option<Box<OffsetsTransaction>>,
    ) {
        if let Err(error) = self.writes.push_offsets(now, request, offsets, transaction) {
            self.waiting.respond(request, GroupResponse::OffsetCommit(Err(error)));
        }
    }

    /// Performs actions, and those that follow writes without room in the queue.
    fn perform(&mut self, now: Instant, actions: Vec<GroupAction>) {
        let mut actions = VecDeque::from(actions);
        while let Some(action) = actions.pop_front() {
            match action {
                GroupAction::Respond(request, response) => self.waiting.respond(request, response),
                GroupAction::StoreMetadata(reason, metadata) => {
                    let queued = self.writes.push_metadata(now, &self.writer, reason, metadata);
                    if let Err(reason) = queued {
                        let refused = Err(GroupError::NotAvailable);
                        actions.extend(self.machine().metadata_stored(now, reason, refused));
                    }
                }
                GroupAction::StoreOffsets(request, offsets) => {
                    self.store_offsets(now, request, offsets, None);
                }
                GroupAction::StorePendingOffsets(request, offsets, transaction) => {
                    self.store_offsets(now, request, offsets, Some(transaction));
                }
                GroupAction::Delete(request, deletion) => {
                    self.writes.push_deletion(now, request, deletion);
                }
            }
        }
    }
}

/// The requests that wait for a response.
#[derive(Default)]
pub(super) struct WaitingRequests {
    requests: BTreeMap<RequestId, WaitingRequest>,
    last_id: u64,
}

struct WaitingRequest {
    response: oneshot::Sender<GroupResponse>,
    /// Released with the response.
    _memory: Option<Reservation>,
}

impl WaitingRequests {
    fn add(
        &mut self,
        response: oneshot::Sender<GroupResponse>,
        memory: Option<Reservation>,
    ) -> RequestId {
        self.last_id += 1;
        let id = RequestId(self.last_id);
        self.requests.insert(id, WaitingRequest { response, _memory: memory });
        id
    }

    /// Sends a response, unless the client's connection is closed.
    fn respond(&mut self, id: RequestId, response: GroupResponse) {
        if let Some(waiting) = self.requests.remove(&id) {
            let _ = waiting.response.send(response);
        }
    }
}

/// Waits for the end of the write in flight; for ever without one.
async fn finished(write: &mut Option<WriteInFlight>) -> FinishedWrite {
    match write {
        Some(write) => write.await,
        None => pending().await,
    }
}

async fn until(instant: Option<Instant>) {
    match instant {
        Some(instant) => tokio::time::sleep_until(instant).await,
        None => pending().await,
    }
}

/// Waits until the broker stops, or is gone.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}

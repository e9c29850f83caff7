//! The state of one Streams group, and its requests.

use ottla_format::command::GroupKind;
use std::collections::BTreeSet;
use tokio::time::Instant;

use super::application::StreamsApplication;
use super::assignor::AssignorOptions;
use super::describe::StreamsGroupState;
use super::endpoints::EndpointInformation;
use super::members::{StreamsMember, StreamsMembers};
use super::options::StreamsGroupOptions;
use super::topology::StreamsTask;
use crate::action::{GroupAction, StoreReason};
use crate::budget::Charge;
use crate::changes::Changes;
use crate::error::GroupError;
use crate::limits::GROUP_METADATA_BYTES_MAX;
use crate::machine::GroupParts;
use crate::request::{GroupRequest, RequestId};
use crate::response::GroupResponse;

/// The members, topology and assignment of one Streams group.
pub struct StreamsGroup {
    pub(super) parts: GroupParts,
    /// Read anew for each heartbeat.
    pub(super) options: StreamsGroupOptions,
    /// Whether the control plane stores the group, as far as it is known.
    pub(super) is_stored: bool,
    /// The number of the present assignment; Kafka's group epoch.
    pub(super) epoch: i32,
    pub(super) application: StreamsApplication,
    pub(super) members: StreamsMembers,
    pub(super) changes: Changes,
    pub(super) assignment: AssignmentStatus,
    /// Whether all members had their targets after the change of this number. To compute it takes a look at every task.
    reconciled: Option<(u64, bool)>,
    /// The endpoint information at this revision of the members.
    pub(super) endpoints: Option<(u64, EndpointInformation)>,
    /// Not later than the first timer.
    pub(super) wake_at: Option<Instant>,
    /// Returned by the call that is running.
    pub(super) actions: Vec<GroupAction>,
}

/// The state of the computation of targets.
#[derive(Debug, Default)]
pub(super) struct AssignmentStatus {
    /// The options behind the targets; `None` when members or tasks have changed since.
    pub computed_with: Option<AssignorOptions>,
    /// The end of the initial rebalance delay, while it lasts.
    pub delay_end: Option<Instant>,
    /// The time of the last computation, unless the topics have changed since.
    pub computed_at: Option<Instant>,
    /// The time of the next one, while a large group waits for it.
    pub postponed_until: Option<Instant>,
    /// The tasks that need no warm-up, while any task has one.
    pub small_tasks: BTreeSet<StreamsTask>,
    /// The time of the last search for them.
    pub small_found_at: Option<Instant>,
    /// The number of tasks in all targets.
    pub tasks: usize,
    /// Their memory.
    pub charge: Option<Charge>,
}

impl StreamsGroup {
    /// The protocol type of all such groups.
    pub const PROTOCOL_TYPE: &str = GroupKind::Streams.name();

    /// A group without members and without a topology. `is_stored`: the control plane has something of it.
    pub(crate) fn new(parts: GroupParts, is_stored: bool) -> Self {
        Self {
            options: parts.configs.of_streams(&parts.id, &parts.options),
            parts,
            is_stored,
            epoch: 0,
            application: StreamsApplication::default(),
            members: StreamsMembers::default(),
            changes: Changes::default(),
            assignment: AssignmentStatus::default(),
            reconciled: None,
            endpoints: None,
            wake_at: None,
            actions: Vec::new(),
        }
    }

    /// Handles a request. Its response is an action of this call or of a later one.
    pub fn handle(
        &mut self,
        now: Instant,
        id: RequestId,
        request: GroupRequest,
    ) -> Vec<GroupAction> {
        match request {
            GroupRequest::StreamsHeartbeat(heartbeat) => self.heartbeat(now, id, *heartbeat),
            GroupRequest::StreamsLeave(leave) => self.leave(now, id, &leave),
            GroupRequest::CheckConsumer(member) => {
                self.respond(id, GroupResponse::CheckConsumer(self.check_reader(&member)));
            }
            GroupRequest::OffsetCommit(commit) => self.commit_offsets(id, commit),
            GroupRequest::Delete(deletion) => self.delete(id, deletion),
            GroupRequest::DescribeStreams => {
                self.respond(id, GroupResponse::DescribeStreams(Ok(self.describe())));
            }
            GroupRequest::JoinGroup(_)
            | GroupRequest::SyncGroup(_)
            | GroupRequest::Heartbeat(_)
            | GroupRequest::LeaveGroup(_)
            | GroupRequest::ConsumerHeartbeat(_)
            | GroupRequest::ConsumerLeave(_)
            | GroupRequest::Describe
            | GroupRequest::DescribeConsumers
            | GroupRequest::Share(_) => self.respond(id, request.wrong_kind()),
        }
        self.store_changes();
        self.take_actions()
    }

    /// Continues after a `GroupAction::StoreMetadata` with the outcome of the write. After a failure the next request or
    /// timer stores the changes.
    pub fn metadata_stored(&mut self, result: Result<(), GroupError>) -> Vec<GroupAction> {
        self.is_stored |= result.is_ok();
        self.end_write(result);
        if result.is_ok() {
            self.store_changes();
        }
        self.take_actions()
    }

    /// Its state.
    pub fn state(&self) -> StreamsGroupState {
        if self.is_empty() {
            StreamsGroupState::Empty
        } else if !self.application.is_ready() {
            StreamsGroupState::NotReady
        } else if self.assignment.delay_end.or(self.assignment.postponed_until).is_some() {
            StreamsGroupState::Assigning
        } else if self.reconciled.is_some_and(|(_, is_reconciled)| is_reconciled) {
            StreamsGroupState::Stable
        } else {
            StreamsGroupState::Reconciling
        }
    }

    /// Its epoch, which every new assignment raises.
    pub fn epoch(&self) -> i32 {
        self.epoch
    }

    /// The number of its members.
    pub fn member_count(&self) -> usize {
        self.members.roster.len()
    }

    /// Whether it has no members.
    pub fn is_empty(&self) -> bool {
        self.members.roster.is_empty()
    }

    /// Whether nothing needs this group in memory.
    pub fn can_unload(&self) -> bool {
        self.is_empty() && !self.changes.is_writing()
    }

    /// The time to call [`StreamsGroup::expire_timers`]. It may turn out to be too early.
    pub fn wake_at(&self) -> Option<Instant> {
        self.wake_at
    }

    /// Ensures that [`StreamsGroup::expire_timers`] is called by then.
    pub(super) fn wake_by(&mut self, at: Instant) {
        self.wake_at = Some(self.wake_at.map_or(at, |wake_at| wake_at.min(at)));
    }

    /// Records a change of a member. Its responses wait until the change is stored.
    pub(super) fn member_changed(&mut self, member_id: &str) {
        let change = self.changes.add();
        if let Some(member) = self.members.roster.get_mut(member_id) {
            member.change = change;
        }
    }

    /// Whether a member has nothing to do.
    ///
    /// In a large group, a member keeps its epoch while it keeps its tasks. Otherwise each new assignment would be
    /// followed by one write of the whole group for each member.
    pub(super) fn is_reconciled(&self, member: &StreamsMember) -> bool {
        let epoch = member.tasks.epoch;
        let has_valid_epoch = epoch == self.epoch || (self.is_large() && epoch > 0);
        has_valid_epoch && member.tasks.has_target()
    }

    /// Computes the state after a change.
    pub(super) fn refresh_state(&mut self) {
        let last = self.changes.last();
        if self.reconciled.is_none_or(|(change, _)| change != last) {
            let is_reconciled = self.members.roster.iter().all(|member| self.is_reconciled(member));
            self.reconciled = Some((last, is_reconciled));
        }
    }

    /// Stores the group if it has changed and no write is in flight.
    pub(super) fn store_changes(&mut self) {
        self.refresh_state();
        if !self.changes.begin_write() {
            return;
        }
        let metadata = self.metadata();
        if crate::sizes::metadata(&self.parts.id, &metadata) > GROUP_METADATA_BYTES_MAX {
            return self.end_write(Err(GroupError::MetadataTooLarge));
        }
        self.actions.push(GroupAction::StoreMetadata(StoreReason::StreamsGroup, metadata));
    }

    fn end_write(&mut self, result: Result<(), GroupError>) {
        for (request, response) in self.changes.end_write(result) {
            self.respond(request, response);
        }
    }

    pub(super) fn take_actions(&mut self) -> Vec<GroupAction> {
        std::mem::take(&mut self.actions)
    }

    pub(super) fn respond(&mut self, request: RequestId, response: GroupResponse) {
        self.actions.push(GroupAction::Respond(request, response));
    }
}

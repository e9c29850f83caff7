//! The state of one group, and the steps that several requests share.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_model::GroupId;
use tokio::time::Instant;
use tracing::info;

use super::members::{Member, Members, PendingMember};
use super::rebalance::JoinTimer;
use super::sync::{Assignment, PendingSync};
use crate::action::GroupAction;
use crate::budget::{GroupBudget, MemoryPriority};
use crate::error::GroupError;
use crate::options::GroupOptions;
use crate::request::{GroupRequest, RequestId};
use crate::response::{GroupDescription, GroupResponse, JoinGroupError, JoinedGroup, JoinedMember};
use crate::{limits, validation};

/// The state of a group, with Kafka's names. Operators see them in logs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClassicGroupState {
    /// The group has no members. It may have offsets.
    #[default]
    Empty,
    /// The coordinator waits for all members to join again.
    PreparingRebalance,
    /// The members know the generation. The coordinator waits for the leader's assignment.
    CompletingRebalance,
    /// The assignment is stored, and members receive it.
    Stable,
}

impl ClassicGroupState {
    /// Its name in Kafka's responses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Stable => "Stable",
        }
    }
}

/// The generation that members agree on.
#[derive(Debug, Default)]
pub(super) struct Generation {
    /// Counts completed rebalances. Never negative: that is how clients say "none".
    pub id: i32,
    pub protocol_type: Option<Arc<str>>,
    /// The protocol that the members selected.
    pub protocol: Option<Arc<str>>,
    /// The member id of the leader.
    pub leader: Option<Arc<str>>,
}

/// Whether a group exists. A group never returns to an earlier value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Existence {
    /// It never had a member or an offset.
    New,
    /// It had a member or an offset, and nothing of it is known to be stored.
    Created,
    /// The control plane stores metadata or offsets of it.
    Stored,
}

/// One group. See the module for its contract.
///
/// Each request has a file with its steps and one `impl` block.
#[derive(Debug)]
pub struct ClassicGroup {
    pub(super) id: GroupId,
    pub(super) options: GroupOptions,
    pub(super) existence: Existence,
    pub(super) state: ClassicGroupState,
    pub(super) generation: Generation,
    pub(super) members: Members,
    /// Member ids that clients received and have not joined with yet.
    pub(super) pending_members: BTreeMap<Arc<str>, PendingMember>,
    /// Set in `PreparingRebalance`.
    pub(super) join_timer: Option<JoinTimer>,
    /// Members that have not sent their SyncGroup yet.
    pub(super) pending_sync: PendingSync,
    pub(super) assignment: Assignment,
    /// The memory that members are charged to.
    pub(super) budget: GroupBudget,
    /// Not later than the first timer.
    pub(super) wake_at: Option<Instant>,
    /// The last generation in which a waiting instance of Kafka Streams was logged. Each one retries often.
    pub(super) names_logged_in: Option<i32>,
    /// Returned by the call that is running.
    pub(super) actions: Vec<GroupAction>,
}

impl ClassicGroup {
    /// A group that is not stored.
    pub fn new(id: GroupId, options: GroupOptions, budget: GroupBudget) -> Self {
        Self {
            id,
            options,
            existence: Existence::New,
            state: ClassicGroupState::Empty,
            generation: Generation::default(),
            members: Members::default(),
            pending_members: BTreeMap::new(),
            join_timer: None,
            pending_sync: PendingSync::default(),
            assignment: Assignment::default(),
            budget,
            wake_at: None,
            names_logged_in: None,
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
            GroupRequest::JoinGroup(join) => self.join(now, id, join),
            GroupRequest::SyncGroup(sync) => self.sync(now, id, sync),
            GroupRequest::Heartbeat(heartbeat) => {
                let result = self.heartbeat(now, &heartbeat);
                self.respond(id, GroupResponse::Heartbeat(result));
            }
            GroupRequest::LeaveGroup(leave) => self.leave(now, id, leave),
            GroupRequest::OffsetCommit(commit) => self.commit_offsets(now, id, commit),
            GroupRequest::ConsumerHeartbeat(_)
            | GroupRequest::ConsumerLeave(_)
            | GroupRequest::DescribeConsumers
            | GroupRequest::StreamsHeartbeat(_)
            | GroupRequest::StreamsLeave(_)
            | GroupRequest::DescribeStreams
            | GroupRequest::Share(_) => self.respond(id, request.wrong_kind()),
            // Classic members read offsets without any check, as in Kafka.
            GroupRequest::CheckConsumer(_) => {
                self.respond(id, GroupResponse::CheckConsumer(Ok(())))
            }
            GroupRequest::Describe => {
                let description = self.describe();
                self.respond(id, GroupResponse::Describe(description));
            }
            GroupRequest::Delete(deletion) => self.delete(id, deletion),
        }
        self.take_actions()
    }

    /// Its state.
    pub fn state(&self) -> ClassicGroupState {
        self.state
    }

    /// The type of its protocol, once a member has joined.
    pub fn protocol_type(&self) -> Option<&Arc<str>> {
        self.generation.protocol_type.as_ref()
    }

    /// Its state with all members, for an operator.
    fn describe(&self) -> Result<GroupDescription, GroupError> {
        if self.existence == Existence::New {
            return Err(GroupError::GroupNotFound);
        }
        Ok(GroupDescription { state: self.state, metadata: self.metadata() })
    }

    /// Its generation.
    pub fn generation(&self) -> i32 {
        self.generation.id
    }

    /// Whether the control plane stores metadata or offsets of it, as far as it is known.
    pub fn is_stored(&self) -> bool {
        self.existence == Existence::Stored
    }

    /// The number of its members.
    pub(crate) fn member_count(&self) -> usize {
        self.members.len()
    }

    /// Whether it has no members. A client may have received an id and not joined yet.
    pub fn is_empty(&self) -> bool {
        self.state == ClassicGroupState::Empty
    }

    /// Whether the control plane has all that this group knows.
    pub fn can_unload(&self) -> bool {
        self.state == ClassicGroupState::Empty && self.pending_members.is_empty()
    }

    /// The time to call [`ClassicGroup::expire_timers`]. It may turn out to be too early.
    pub fn wake_at(&self) -> Option<Instant> {
        self.wake_at
    }

    /// The priority of memory for a new member.
    pub(super) fn new_member_priority(&self) -> MemoryPriority {
        match self.existence {
            Existence::Stored => MemoryPriority::StoredGroup,
            Existence::New | Existence::Created => MemoryPriority::NewGroup,
        }
    }

    /// Records that the group had a member or an offset.
    pub(super) fn set_created(&mut self) {
        self.existence = self.existence.max(Existence::Created);
    }

    pub(super) fn take_actions(&mut self) -> Vec<GroupAction> {
        std::mem::take(&mut self.actions)
    }

    pub(super) fn respond(&mut self, request: RequestId, response: GroupResponse) {
        self.actions.push(GroupAction::Respond(request, response));
    }

    pub(super) fn refuse_join(
        &mut self,
        request: RequestId,
        error: GroupError,
        member_id: Arc<str>,
    ) {
        let error = JoinGroupError { error, member_id };
        self.respond(request, GroupResponse::JoinGroup(Err(error)));
    }

    /// Ends the group: its members go on in another protocol. Members that wait for a generation join again.
    pub fn end(mut self) -> Vec<GroupAction> {
        for member in self.members.iter_mut() {
            let (error, member_id) = (GroupError::RebalanceInProgress, member.id.clone());
            member.refuse_waiting_requests(JoinGroupError { error, member_id }, &mut self.actions);
        }
        self.take_actions()
    }

    /// Ensures that [`ClassicGroup::expire_timers`] is called by then.
    pub(super) fn wake_by(&mut self, at: Instant) {
        self.wake_at = Some(self.wake_at.map_or(at, |wake_at| wake_at.min(at)));
    }

    /// Starts a member's session anew.
    pub(super) fn renew_session(&mut self, now: Instant, member_id: &str) {
        let Some(member) = self.members.get_mut(member_id) else { return };
        member.renew_session(now);
        if let Some(at) = member.session_end {
            self.wake_by(at);
        }
    }

    pub(super) fn is_leader(&self, member_id: &str) -> bool {
        self.generation.leader.as_deref() == Some(member_id)
    }

    pub(super) fn all_members_joined(&self) -> bool {
        self.members.all_awaiting_join() && self.pending_members.is_empty()
    }

    /// Checks that the member exists, and that its instance id (if any) still belongs to it.
    pub(super) fn check_member(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<(), GroupError> {
        validation::check_member(member_id, instance_id)?;
        if let Some(instance_id) = instance_id {
            match self.members.static_member(instance_id) {
                None => return Err(GroupError::UnknownMember),
                Some(current) if **current != *member_id => {
                    info!(group = %self.id, member_id, instance_id, %current, "fenced a static member");
                    return Err(GroupError::FencedInstance);
                }
                Some(_) => {}
            }
        }
        if self.members.get(member_id).is_none() {
            return Err(GroupError::UnknownMember);
        }
        Ok(())
    }

    /// Removes a member and answers its waiting requests with `error`. The first of the other
    /// members replaces it as leader.
    pub(super) fn remove_member(&mut self, member_id: &str, error: GroupError) {
        if let Some(mut member) = self.members.remove(member_id) {
            let error = JoinGroupError { error, member_id: "".into() };
            member.refuse_waiting_requests(error, &mut self.actions);
        }
        if self.is_leader(member_id) {
            self.generation.leader = self.members.iter().next().map(|member| member.id.clone());
        }
        self.pending_members.remove(member_id);
        self.pending_sync.remove(member_id);
    }

    /// The response that tells a member about the present generation. The leader's lists all
    /// members.
    pub(super) fn joined_group(&self, member: &Member) -> JoinedGroup {
        let members = if self.is_leader(&member.id) { self.joined_members() } else { Vec::new() };
        JoinedGroup {
            member_id: member.id.clone(),
            generation: self.generation.id,
            protocol_type: self.generation.protocol_type.clone(),
            protocol: self.generation.protocol.clone(),
            leader: self.generation.leader.clone(),
            skip_assignment: false,
            members,
        }
    }

    fn joined_members(&self) -> Vec<JoinedMember> {
        let describe = |member: &Member| JoinedMember {
            member_id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            metadata: member.metadata(self.generation.protocol.as_deref()),
        };
        self.members.iter().map(describe).collect()
    }

    /// Whether the group accepts one more JoinGroup (`group.max.size`). During a rebalance the
    /// first to join are accepted; otherwise present members always are.
    pub(super) fn accepts_join(&self, member_id: &str) -> bool {
        let member = self.members.get(member_id);
        match self.state {
            ClassicGroupState::Empty => true,
            ClassicGroupState::PreparingRebalance => {
                member.is_some_and(|member| member.join_request.is_some())
                    || self.members.awaiting_join() < self.options.members_max
            }
            ClassicGroupState::CompletingRebalance | ClassicGroupState::Stable => {
                member.is_some() || self.members.len() < self.options.members_max
            }
        }
    }

    /// Whether one more client may receive a member id.
    pub(super) fn accepts_pending_member(&self) -> bool {
        self.pending_members.len() < limits::MEMBERS_PER_GROUP_MAX
    }
}

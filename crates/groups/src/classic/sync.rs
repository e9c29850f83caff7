//! SyncGroup: the leader's assignment, which members receive once it is stored.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use tokio::time::Instant;
use tracing::{info, warn};

use super::group::{ClassicGroup, ClassicGroupState};
use crate::action::{GroupAction, StoreReason};
use crate::budget::{Charge, MemoryPriority};
use crate::error::GroupError;
use crate::limits::GROUP_METADATA_BYTES_MAX;
use crate::request::{RequestId, SyncGroup};
use crate::response::{GroupResponse, MemberAssignment};
use crate::sizes;

/// The assignment of the present generation.
#[derive(Debug, Default)]
pub(super) struct Assignment {
    /// The assignment by member id, while it is being stored; members have theirs afterwards. A
    /// generation has one at most: a second one by the leader is ignored (G2).
    pub storing: Option<BTreeMap<Arc<str>, Bytes>>,
    /// The memory of the assignment, while it is being stored and afterwards.
    pub charge: Option<Charge>,
}

/// Members of the present generation that have not sent their SyncGroup yet.
#[derive(Debug, Default)]
pub(super) struct PendingSync {
    members: BTreeSet<Arc<str>>,
    /// The time at which they are removed from the group; `None` without such members.
    deadline: Option<Instant>,
}

impl PendingSync {
    /// All members of a new generation are pending.
    pub fn begin(&mut self, members: Vec<Arc<str>>, deadline: Instant) {
        self.members = members.into_iter().collect();
        self.deadline = Some(deadline);
    }

    pub fn clear(&mut self) {
        *self = Self::default();
    }

    pub fn remove(&mut self, member_id: &str) {
        self.members.remove(member_id);
        if self.members.is_empty() {
            self.deadline = None;
        }
    }

    /// Replaces the id of a member if it is pending.
    pub fn replace(&mut self, previous_id: &str, member_id: &Arc<str>) {
        if self.members.remove(previous_id) {
            self.members.insert(member_id.clone());
        }
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Moves the deadline to `at` if that is later.
    pub fn extend(&mut self, at: Instant) {
        self.deadline = self.deadline.map(|deadline| deadline.max(at));
    }
}

impl ClassicGroup {
    pub(super) fn sync(&mut self, now: Instant, request: RequestId, sync: SyncGroup) {
        let result = match (self.check_sync(&sync), self.state) {
            (Err(error), _) => Err(error),
            (Ok(()), ClassicGroupState::Empty) => Err(GroupError::UnknownMember),
            (Ok(()), ClassicGroupState::PreparingRebalance) => Err(GroupError::RebalanceInProgress),
            (Ok(()), ClassicGroupState::CompletingRebalance) => {
                return self.wait_for_assignment(now, request, sync);
            }
            (Ok(()), ClassicGroupState::Stable) => {
                self.pending_sync.remove(&sync.member_id);
                self.renew_session(now, &sync.member_id);
                let member = self.members.get(&sync.member_id);
                let assignment = member.map(|member| member.assignment.clone());
                Ok(self.member_assignment(assignment.unwrap_or_default()))
            }
        };
        self.respond(request, GroupResponse::SyncGroup(result));
    }

    fn check_sync(&self, sync: &SyncGroup) -> Result<(), GroupError> {
        self.check_member(&sync.member_id, sync.instance_id.as_deref())?;
        if sync.generation != self.generation.id {
            return Err(GroupError::IllegalGeneration);
        }
        let differs = |member: &Option<Arc<str>>, group: &Option<Arc<str>>| {
            member.as_ref().zip(group.as_ref()).is_some_and(|(member, group)| member != group)
        };
        if differs(&sync.protocol_type, &self.generation.protocol_type)
            || differs(&sync.protocol, &self.generation.protocol)
        {
            return Err(GroupError::InconsistentProtocol);
        }
        Ok(())
    }

    fn wait_for_assignment(&mut self, now: Instant, request: RequestId, sync: SyncGroup) {
        self.pending_sync.remove(&sync.member_id);
        if let Some(member) = self.members.get_mut(&sync.member_id)
            && let Some(superseded) = member.sync_request.replace(request)
        {
            // The client repeats its request on a new connection; nobody reads the old one.
            let error = GroupError::RebalanceInProgress;
            self.respond(superseded, GroupResponse::SyncGroup(Err(error)));
        }
        if self.is_leader(&sync.member_id) && self.assignment.storing.is_none() {
            self.store_assignment(now, sync.assignments);
        }
    }

    fn store_assignment(&mut self, now: Instant, mut assignment: BTreeMap<Arc<str>, Bytes>) {
        assignment.retain(|member_id, _| self.members.get(member_id).is_some());
        let unassigned = self.members.iter().filter(|m| !assignment.contains_key(&m.id)).count();
        info!(
            group = %self.id, generation = self.generation.id, members = self.members.len(),
            without_assignment = unassigned, "the leader sent the assignment"
        );
        let metadata = self.metadata_with(&assignment);
        if sizes::metadata(&self.id, &metadata) > GROUP_METADATA_BYTES_MAX {
            return self.fail_assignment(now, GroupError::MetadataTooLarge);
        }
        let Some(charge) = self.charge_assignment(&assignment) else {
            return self.fail_assignment(now, GroupError::NotAvailable);
        };
        self.assignment = Assignment { storing: Some(assignment), charge: Some(charge) };
        let reason = StoreReason::Assignment { generation: self.generation.id };
        self.actions.push(GroupAction::StoreMetadata(reason, metadata));
    }

    /// Charges an assignment to the leader's client.
    fn charge_assignment(&self, assignment: &BTreeMap<Arc<str>, Bytes>) -> Option<Charge> {
        let leader = self.generation.leader.as_deref().and_then(|id| self.members.get(id))?;
        let bytes = sizes::assignment(assignment.iter());
        self.budget.try_charge(leader.charge.client(), bytes, MemoryPriority::Member).ok()
    }

    /// Sends the assignment to the members once it is stored. If a rebalance began meanwhile, no
    /// member has received it and none will.
    pub(super) fn assignment_stored(
        &mut self,
        now: Instant,
        generation: i32,
        result: Result<(), GroupError>,
    ) {
        let is_completing = self.state == ClassicGroupState::CompletingRebalance;
        if !is_completing || generation != self.generation.id {
            return;
        }
        if let Err(error) = result {
            return self.fail_assignment(now, error);
        }
        let Some(mut assignment) = self.assignment.storing.take() else { return };
        self.state = ClassicGroupState::Stable;
        let mut waiting = Vec::new();
        for member in self.members.iter_mut() {
            member.assignment = assignment.remove(&member.id).unwrap_or_default();
            if let Some(request) = member.sync_request.take() {
                waiting.push((request, member.id.clone(), member.assignment.clone()));
            }
        }
        for (request, member_id, assignment) in waiting {
            let assignment = self.member_assignment(assignment);
            self.respond(request, GroupResponse::SyncGroup(Ok(assignment)));
            // Its session may have ended while it waited.
            self.renew_session(now, &member_id);
        }
    }

    fn fail_assignment(&mut self, now: Instant, error: GroupError) {
        warn!(
            group = %self.id, generation = self.generation.id, %error,
            "the group's assignment failed"
        );
        self.reset_assignment(now, error);
        self.rebalance_or_complete_join(now, "the assignment could not be stored");
    }

    /// Drops the assignment and answers the members that wait for it with an error.
    pub(super) fn reset_assignment(&mut self, now: Instant, error: GroupError) {
        self.assignment = Assignment::default();
        let mut waiting = Vec::new();
        for member in self.members.iter_mut() {
            member.assignment = Bytes::new();
            waiting.extend(member.sync_request.take().map(|request| (request, member.id.clone())));
        }
        for (request, member_id) in waiting {
            self.respond(request, GroupResponse::SyncGroup(Err(error)));
            self.renew_session(now, &member_id);
        }
    }

    /// Removes the members that sent no SyncGroup in time.
    pub(super) fn expire_pending_sync(&mut self, now: Instant) {
        let expired = std::mem::take(&mut self.pending_sync).members;
        for member_id in &expired {
            info!(group = %self.id, %member_id, "a member sent no SyncGroup in time and is removed");
            self.remove_member(member_id, GroupError::UnknownMember);
        }
        if !expired.is_empty() {
            self.prepare_rebalance(now, "members sent no SyncGroup in time");
        }
    }

    fn member_assignment(&self, assignment: Bytes) -> MemberAssignment {
        MemberAssignment {
            protocol_type: self.generation.protocol_type.clone(),
            protocol: self.generation.protocol.clone(),
            assignment,
        }
    }
}

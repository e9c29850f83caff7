//! The members of a consumer group, and the step of one member towards its part of the assignment.
//!
//! A partition is *held* while a member may still consume it. [`Consumers`] keeps the held partitions, and
//! gives a member none of them. So a partition has one owner.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_format::command::{ConsumerAssignment, ConsumerSubscription};
use ottla_model::PartitionId;
use tokio::time::Instant;

use super::assignor::Assignor;
use crate::budget::Charge;
use crate::error::GroupError;
use crate::request::ClassicMembership;
use crate::roster::{Roster, RosterMember};
use crate::topic_catalog::TopicViewer;

/// The epoch of a static member that has left and will return (Kafka's constant).
pub(crate) const AWAY_EPOCH: i32 = -2;

/// One member.
#[derive(Debug)]
pub(super) struct ConsumerMember {
    pub id: Arc<str>,
    pub instance_id: Option<Arc<str>>,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    pub rebalance_timeout: Duration,
    pub assignor: Option<Assignor>,
    pub subscription: ConsumerSubscription,
    /// Its partitions. Changed only by [`Consumers`], which counts the held ones.
    pub assignment: ConsumerAssignment,
    /// Its part of the group's assignment.
    pub target: BTreeSet<PartitionId>,
    pub session_end: Instant,
    /// The time by which it has to take its next step, while it has to: to give up partitions, or to join or
    /// sync again in the classic protocol.
    pub step_end: Option<Instant>,
    /// Its last change, as the group numbers them.
    pub change: u64,
    /// Set when it speaks the classic protocol.
    pub classic: Option<ClassicMembership>,
    /// Its right to see topics; `None` without an authorizer, and between a load and its next request.
    pub viewer: Option<TopicViewer>,
    /// The memory of its names and its subscription.
    pub charge: Charge,
}

impl RosterMember for ConsumerMember {
    fn id(&self) -> &Arc<str> {
        &self.id
    }

    fn instance_id(&self) -> Option<&Arc<str>> {
        self.instance_id.as_ref()
    }
}

impl ConsumerMember {
    /// Whether it is a static member that has left and will return.
    pub fn is_away(&self) -> bool {
        self.assignment.epoch == AWAY_EPOCH
    }

    /// Whether it has reached an assignment.
    pub fn is_reconciled(&self, epoch: i32) -> bool {
        let ConsumerAssignment { epoch: own, assigned, revoking, .. } = &self.assignment;
        *own == epoch && revoking.is_empty() && *assigned == self.target
    }

    /// Its session timeout. `of_group`: that of members which do not choose theirs.
    pub fn session_timeout(&self, of_group: Duration) -> Duration {
        self.classic.as_ref().map_or(of_group, |classic| classic.session_timeout)
    }

    /// Begins its session anew, and the time for giving up partitions if it has to. Returns its next
    /// timer.
    pub fn renew_session(&mut self, now: Instant, of_group: Duration) -> Instant {
        self.session_end = now + self.session_timeout(of_group);
        if self.classic.is_none() {
            self.expect_step(now, !self.assignment.revoking.is_empty());
        }
        self.next_timer()
    }

    /// Begins the time for its next step, unless it runs already or there is nothing to do.
    pub fn expect_step(&mut self, now: Instant, is_expected: bool) {
        if is_expected {
            self.step_end.get_or_insert(now + self.rebalance_timeout);
        } else {
            self.step_end = None;
        }
    }

    /// The time at which it is removed unless it sends a heartbeat.
    pub fn next_timer(&self) -> Instant {
        self.step_end.map_or(self.session_end, |at| at.min(self.session_end))
    }

    /// Checks the epoch of a heartbeat. A member that missed the response with its present epoch names
    /// the one before, and all its partitions.
    pub fn check_epoch(
        &self,
        epoch: i32,
        owned: Option<&BTreeSet<PartitionId>>,
    ) -> Result<(), GroupError> {
        let ConsumerAssignment { epoch: own, confirmed_epoch, assigned, .. } = &self.assignment;
        let missed_response = epoch < *own
            && epoch == *confirmed_epoch
            && owned.is_some_and(|owned| owned.is_subset(assigned));
        if epoch == *own || missed_response { Ok(()) } else { Err(GroupError::FencedMemberEpoch) }
    }
}

/// The outcome of a member's step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ConsumerStep {
    /// The member has changed.
    pub is_moved: bool,
    /// It has to learn its partitions, because they have changed.
    pub is_reassigned: bool,
}

/// All members, by id.
#[derive(Debug, Default)]
pub(super) struct Consumers {
    members: Roster<ConsumerMember>,
    /// The partitions that members have or are giving up.
    held: BTreeSet<PartitionId>,
}

impl Consumers {
    pub fn len(&self) -> usize {
        self.members.len()
    }

    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub fn get(&self, id: &str) -> Option<&ConsumerMember> {
        self.members.get(id)
    }

    pub fn get_mut(&mut self, id: &str) -> Option<&mut ConsumerMember> {
        self.members.get_mut(id)
    }

    pub fn iter(&self) -> impl Iterator<Item = &ConsumerMember> {
        self.members.iter()
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut ConsumerMember> {
        self.members.iter_mut()
    }

    /// The member with an instance id.
    pub fn static_member(&self, instance_id: &str) -> Option<&ConsumerMember> {
        self.members.static_member(instance_id)
    }

    /// The member that a request names, as in [`Roster::identify`].
    pub fn identify(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<&ConsumerMember, GroupError> {
        self.members.identify(member_id, instance_id)
    }

    /// Whether a member waits for partitions that others still have.
    pub fn waits_for_others(&self, member: &ConsumerMember) -> bool {
        let ConsumerMember { assignment, target, .. } = member;
        target.difference(&assignment.assigned).any(|partition| self.held.contains(partition))
    }

    /// Adds a member. One with the same id, which clients choose, is replaced.
    pub fn add(&mut self, member: ConsumerMember) {
        self.remove(&member.id);
        self.held.extend(member.assignment.assigned.iter().chain(&member.assignment.revoking));
        self.members.insert(member);
    }

    /// Removes a member. Its partitions are free.
    pub fn remove(&mut self, id: &str) -> Option<ConsumerMember> {
        let member = self.members.remove(id)?;
        let ConsumerAssignment { assigned, revoking, .. } = &member.assignment;
        assigned.iter().chain(revoking).for_each(|partition| _ = self.held.remove(partition));
        Some(member)
    }

    /// A static member leaves and will return. It keeps its partitions, but for those that it had to give
    /// up.
    pub fn set_away(&mut self, id: &str) {
        let Some(member) = self.members.get_mut(id) else { return };
        let revoking = std::mem::take(&mut member.assignment.revoking);
        revoking.iter().for_each(|partition| _ = self.held.remove(partition));
        member.assignment.epoch = AWAY_EPOCH;
        member.step_end = None;
    }

    /// Moves a member of a share group to the assignment `epoch`.
    pub fn jump(&mut self, id: &str, epoch: i32) -> ConsumerStep {
        let member = self.members.get_mut(id).filter(|member| !member.is_reconciled(epoch));
        let Some(ConsumerMember { assignment, target, .. }) = member else {
            return ConsumerStep::default();
        };
        let is_reassigned = assignment.assigned != *target;
        (assignment.epoch, assignment.assigned) = (epoch, target.clone());
        ConsumerStep { is_moved: true, is_reassigned }
    }

    /// Moves a member as far as it can go towards the assignment `epoch`. `owned`: the partitions that it
    /// says it has.
    pub fn reconcile(
        &mut self,
        id: &str,
        epoch: i32,
        owned: Option<&BTreeSet<PartitionId>>,
    ) -> ConsumerStep {
        let mut step = ConsumerStep::default();
        let member = self.members.get_mut(id).filter(|member| !member.is_reconciled(epoch));
        let Some(member) = member else { return step };
        let has_any_of = |partitions: &BTreeSet<PartitionId>| {
            owned.is_none_or(|owned| !owned.is_disjoint(partitions))
        };
        let assignment = &mut member.assignment;
        let mut reached = assignment.epoch;
        if !assignment.revoking.is_empty() {
            if has_any_of(&assignment.revoking) {
                return step;
            }
            member.step_end = None;
            let released = std::mem::take(&mut assignment.revoking);
            released.iter().for_each(|partition| _ = self.held.remove(partition));
            reached = epoch.min(reached.saturating_add(1));
            step.is_moved = true;
        }
        let lost: BTreeSet<_> = assignment.assigned.difference(&member.target).copied().collect();
        assignment.assigned.retain(|partition| !lost.contains(partition));
        if !lost.is_empty() && has_any_of(&lost) {
            assignment.revoking = lost;
            assignment.epoch = reached;
            return ConsumerStep { is_moved: true, is_reassigned: true };
        }
        step.is_reassigned = !lost.is_empty();
        lost.iter().for_each(|partition| _ = self.held.remove(partition));
        for partition in &member.target {
            if !assignment.assigned.contains(partition) && self.held.insert(*partition) {
                assignment.assigned.insert(*partition);
                step.is_reassigned = true;
            }
        }
        step.is_moved |= step.is_reassigned || assignment.epoch != epoch;
        assignment.epoch = epoch;
        step
    }
}

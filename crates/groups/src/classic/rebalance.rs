//! Rebalance: from one generation to the next.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;
use tracing::{info, warn};

use super::group::{ClassicGroup, ClassicGroupState};
use super::sync::Assignment;
use crate::action::{GroupAction, StoreReason};
use crate::error::GroupError;
use crate::response::GroupResponse;

/// The end of the time to join.
#[derive(Clone, Copy, Debug)]
pub(super) enum JoinTimer {
    /// The timer of the first generation after an empty group, while more members probably start.
    /// Each period in which one joins is followed by another (Kafka's `InitialDelayedJoin`).
    Initial {
        at: Instant,
        /// The length of this period.
        delay: Duration,
        /// The time by which further periods may extend it.
        remaining: Duration,
        /// A member joined in this period.
        new_member_added: bool,
    },
    /// The timer of any other generation. Members notice the rebalance within their rebalance
    /// timeout.
    Rebalance { at: Instant },
}

impl JoinTimer {
    pub fn at(&self) -> Instant {
        match self {
            Self::Initial { at, .. } | Self::Rebalance { at } => *at,
        }
    }
}

impl ClassicGroup {
    /// Starts a rebalance after a change of members, or completes the one in progress.
    pub(super) fn rebalance_or_complete_join(&mut self, now: Instant, reason: &str) {
        match self.state {
            ClassicGroupState::PreparingRebalance => self.maybe_complete_join(now),
            ClassicGroupState::Empty
            | ClassicGroupState::CompletingRebalance
            | ClassicGroupState::Stable => self.prepare_rebalance(now, reason),
        }
    }

    /// Starts a rebalance: all members have to join again.
    pub(crate) fn prepare_rebalance(&mut self, now: Instant, reason: &str) {
        if self.state == ClassicGroupState::CompletingRebalance {
            self.reset_assignment(now, GroupError::RebalanceInProgress);
        }
        self.pending_sync.clear();
        let is_initial = self.state == ClassicGroupState::Empty;
        self.state = ClassicGroupState::PreparingRebalance;
        info!(group = %self.id, generation = self.generation.id, reason, "a rebalance begins");
        if is_initial {
            let delay = self.options.initial_rebalance_delay;
            let remaining = self.members.rebalance_timeout().saturating_sub(delay);
            let at = now + delay;
            let new_member_added = false;
            self.set_join_timer(JoinTimer::Initial { at, delay, remaining, new_member_added });
        } else if self.all_members_joined() {
            self.complete_join(now);
        } else {
            self.wait_for_joins(now);
        }
    }

    fn wait_for_joins(&mut self, now: Instant) {
        let at = now + self.members.rebalance_timeout();
        self.set_join_timer(JoinTimer::Rebalance { at });
    }

    fn set_join_timer(&mut self, timer: JoinTimer) {
        self.join_timer = Some(timer);
        self.wake_by(timer.at());
    }

    /// Completes the join phase if all members joined. The initial rebalance is only completed by
    /// its timer, because it waits for members that the group does not know yet.
    pub(super) fn maybe_complete_join(&mut self, now: Instant) {
        let is_initial = matches!(self.join_timer, Some(JoinTimer::Initial { .. }));
        let is_preparing = self.state == ClassicGroupState::PreparingRebalance;
        if is_preparing && !is_initial && self.all_members_joined() {
            self.complete_join(now);
        }
    }

    /// Completes the join phase, or extends the initial one when a member just joined.
    pub(super) fn expire_join_timer(&mut self, now: Instant) {
        match self.join_timer {
            Some(JoinTimer::Initial { delay, remaining, new_member_added: true, .. })
                if !remaining.is_zero() =>
            {
                let next = self.options.initial_rebalance_delay.min(remaining);
                let timer = JoinTimer::Initial {
                    at: now + next,
                    delay: next,
                    remaining: remaining.saturating_sub(delay),
                    new_member_added: false,
                };
                self.set_join_timer(timer);
            }
            Some(_) => self.complete_join(now),
            None => {}
        }
    }

    /// Begins the next generation with the members that joined. Static members stay without
    /// joining, until their session ends.
    fn complete_join(&mut self, now: Instant) {
        self.join_timer = None;
        let absent: Vec<_> = self
            .members
            .iter()
            .filter(|member| member.join_request.is_none() && member.instance_id.is_none())
            .map(|member| member.id.clone())
            .collect();
        for member_id in absent {
            info!(group = %self.id, %member_id, "a member did not join in time and is removed");
            self.remove_member(&member_id, GroupError::UnknownMember);
        }
        if self.members.is_empty() {
            return self.become_empty();
        }
        if !self.elect_leader() {
            warn!(
                group = %self.id,
                "no member joined; waiting until one does or all sessions expire"
            );
            return self.wait_for_joins(now);
        }
        self.begin_generation(now);
    }

    /// Keeps the leader if it joined, else elects the first member that did. Returns `false` if
    /// none joined.
    fn elect_leader(&mut self) -> bool {
        let has_joined =
            |id: &str| self.members.get(id).is_some_and(|member| member.join_request.is_some());
        if self.generation.leader.as_deref().is_some_and(has_joined) {
            return true;
        }
        let elected = self.members.iter().find(|member| member.join_request.is_some());
        let Some(elected) = elected.map(|member| member.id.clone()) else { return false };
        self.generation.leader = Some(elected);
        true
    }

    fn begin_generation(&mut self, now: Instant) {
        self.increment_generation();
        self.generation.protocol = self.members.select_protocol();
        self.state = ClassicGroupState::CompletingRebalance;
        info!(
            group = %self.id, generation = self.generation.id, members = self.members.len(),
            protocol = self.generation.protocol.as_deref(),
            leader = self.generation.leader.as_deref(),
            "all members joined"
        );
        self.assignment = Assignment::default();
        let member_ids: Vec<_> = self.members.iter().map(|member| member.id.clone()).collect();
        for member_id in &member_ids {
            let request = self.members.set_join_request(member_id, None);
            if let (Some(request), Some(member)) = (request, self.members.get(member_id)) {
                let joined = self.joined_group(member);
                self.respond(request, GroupResponse::JoinGroup(Ok(joined)));
            }
            if let Some(member) = self.members.get_mut(member_id) {
                member.is_new = false;
                // The assignment of the previous generation is void.
                member.assignment = Bytes::new();
            }
            self.renew_session(now, member_id);
        }
        let deadline = now + self.members.rebalance_timeout();
        self.pending_sync.begin(member_ids, deadline);
        self.wake_by(deadline);
    }

    fn become_empty(&mut self) {
        self.increment_generation();
        self.state = ClassicGroupState::Empty;
        self.generation.protocol = None;
        self.generation.leader = None;
        self.assignment = Assignment::default();
        info!(group = %self.id, generation = self.generation.id, "the group is empty");
        let reason = StoreReason::EmptyGroup { leave: None };
        let metadata = self.metadata();
        self.actions.push(GroupAction::StoreMetadata(reason, metadata));
    }

    fn increment_generation(&mut self) {
        self.generation.id = self.generation.id.checked_add(1).unwrap_or(0);
        self.pending_sync.clear();
    }
}

//! Heartbeats, sessions and the other timers of a group.

use std::sync::Arc;

use tokio::time::Instant;
use tracing::{info, warn};

use super::group::{ClassicGroup, ClassicGroupState};
use super::rebalance::JoinTimer;
use crate::action::GroupAction;
use crate::error::GroupError;
use crate::limits::TIMER_LATE_MAX;
use crate::request::Heartbeat;

impl ClassicGroup {
    pub(super) fn heartbeat(
        &mut self,
        now: Instant,
        heartbeat: &Heartbeat,
    ) -> Result<(), GroupError> {
        self.check_member(&heartbeat.member_id, heartbeat.instance_id.as_deref())?;
        if heartbeat.generation != self.generation.id {
            return Err(GroupError::IllegalGeneration);
        }
        self.renew_session(now, &heartbeat.member_id);
        match self.state {
            ClassicGroupState::Empty => Err(GroupError::UnknownMember),
            ClassicGroupState::PreparingRebalance => Err(GroupError::RebalanceInProgress),
            // Clients start their heartbeats as soon as they know the generation.
            ClassicGroupState::CompletingRebalance | ClassicGroupState::Stable => Ok(()),
        }
    }

    /// Performs the steps of all timers that are due at `now`.
    pub fn expire_timers(&mut self, now: Instant) -> Vec<GroupAction> {
        if self.wake_at.is_some_and(|due| now > due + TIMER_LATE_MAX) {
            self.extend_timers_after_stall(now);
        }
        self.expire_pending_members(now);
        self.expire_sessions(now);
        if self.join_timer.is_some_and(|timer| timer.at() <= now) {
            self.expire_join_timer(now);
        }
        if self.pending_sync.deadline().is_some_and(|at| at <= now) {
            self.expire_pending_sync(now);
        }
        self.wake_at = self.next_timer();
        self.take_actions()
    }

    /// Grants all members a fresh session: this process stood still, and the requests that members
    /// sent meanwhile have not been read yet.
    fn extend_timers_after_stall(&mut self, now: Instant) {
        warn!(
            group = %self.id,
            "the session timer fired late; resetting the session timeouts of all members"
        );
        for member in self.members.iter_mut() {
            let fresh = now + member.session_timeout;
            member.session_end = member.session_end.map(|at| at.max(fresh));
        }
        for pending in self.pending_members.values_mut() {
            pending.expires = pending.expires.max(now + self.options.session_timeout_min);
        }
        let rebalance_end = now + self.members.rebalance_timeout();
        if let Some(JoinTimer::Rebalance { at }) = &mut self.join_timer {
            *at = (*at).max(rebalance_end);
        }
        self.pending_sync.extend(rebalance_end);
    }

    fn expire_pending_members(&mut self, now: Instant) {
        let before = self.pending_members.len();
        self.pending_members.retain(|_, pending| pending.expires > now);
        if self.pending_members.len() < before {
            self.maybe_complete_join(now);
        }
    }

    fn expire_sessions(&mut self, now: Instant) {
        let is_due = |at: Option<Instant>| at.is_some_and(|at| at <= now);
        let due = self.members.iter().filter(|member| is_due(member.session_end));
        let due: Vec<Arc<str>> = due.map(|member| member.id.clone()).collect();
        for member_id in due {
            let Some(member) = self.members.get_mut(&member_id) else { continue };
            if !is_due(member.session_end) {
                // The removal of another member renewed its session.
                continue;
            }
            if member.awaits_response() {
                member.session_end = None;
                continue;
            }
            info!(group = %self.id, %member_id, "the session of a member expired");
            self.remove_member(&member_id, GroupError::UnknownMember);
            if self.state != ClassicGroupState::Empty {
                self.rebalance_or_complete_join(now, "the session of a member expired");
            }
        }
    }

    fn next_timer(&self) -> Option<Instant> {
        let sessions = self.members.iter().filter_map(|member| member.session_end);
        let pending = self.pending_members.values().map(|pending| pending.expires);
        let join = self.join_timer.map(|timer| timer.at());
        sessions.chain(pending).chain(join).chain(self.pending_sync.deadline()).min()
    }
}

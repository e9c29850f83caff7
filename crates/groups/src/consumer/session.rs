//! The timers of a consumer group: members that are silent, or that do not take their next step, are
//! removed.

use std::sync::Arc;

use tokio::time::Instant;
use tracing::{info, warn};

use super::group::ConsumerGroup;
use crate::action::GroupAction;
use crate::limits::TIMER_LATE_MAX;

impl ConsumerGroup {
    /// Performs the steps of all timers that are due at `now`.
    pub fn expire_timers(&mut self, now: Instant) -> Vec<GroupAction> {
        if self.wake_at.is_some_and(|due| now > due + TIMER_LATE_MAX) {
            self.extend_timers_after_stall(now);
        }
        let due = self.members.iter().filter(|member| member.next_timer() <= now);
        let due: Vec<(Arc<str>, bool)> =
            due.map(|member| (member.id.clone(), member.session_end <= now)).collect();
        for (member_id, is_silent) in &due {
            info!(
                group = %self.id, %member_id, is_silent,
                "removing a member: its session or rebalance timeout expired"
            );
            self.members.remove(member_id);
        }
        if !due.is_empty() {
            self.assign(now);
            self.changes.add();
        }
        self.wake_at = self.members.iter().map(|member| member.next_timer()).min();
        self.store_changes();
        self.take_actions()
    }

    /// Grants all members a fresh session: this process stood still, and the heartbeats that members sent
    /// meanwhile have not been read yet.
    fn extend_timers_after_stall(&mut self, now: Instant) {
        warn!(
            group = %self.id,
            "the session timer fired late; resetting the session timeouts of all members"
        );
        let of_group = self.options.consumers.session_timeout;
        for member in self.members.iter_mut() {
            member.session_end = member.session_end.max(now + member.session_timeout(of_group));
            let step_end = now + member.rebalance_timeout;
            member.step_end = member.step_end.map(|at| at.max(step_end));
        }
    }

    /// Removes all members, who join again when they can.
    pub(super) fn remove_all_members(&mut self, now: Instant) {
        let members: Vec<Arc<str>> = self.members.iter().map(|member| member.id.clone()).collect();
        members.iter().for_each(|member_id| _ = self.members.remove(member_id));
        self.assign(now);
    }
}

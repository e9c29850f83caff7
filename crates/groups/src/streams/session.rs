//! The end of a membership: a member leaves, is silent, or does not revoke its tasks in time.
//!
//! Source: `GroupMetadataManager.streamsGroupLeave`.

use std::sync::Arc;

use tokio::time::Instant;
use tracing::{info, warn};

use super::group::StreamsGroup;
use super::members::StreamsMember;
use super::messages::StreamsLeave;
use crate::action::GroupAction;
use crate::limits::TIMER_LATE_MAX;
use crate::request::{ConsumerLeave, RequestId};
use crate::response::GroupResponse;

impl StreamsGroup {
    pub(super) fn leave(&mut self, now: Instant, request: RequestId, leave: &StreamsLeave) {
        let ConsumerLeave { member_id, instance_id, returns } = &leave.member;
        if let Err(error) = self.members.roster.identify(member_id, instance_id.as_deref()) {
            return self.respond(request, GroupResponse::ConsumerLeave(Err(error)));
        }
        info!(group = %self.parts.id, %member_id, returns, "a member leaves");
        if leave.requests_shutdown {
            self.request_shutdown(member_id);
        }
        if *returns {
            self.members.set_away(member_id);
        } else {
            self.members.remove(member_id);
            self.invalidate_targets();
        }
        let change = self.continue_with_the_rest(now);
        let left = GroupResponse::ConsumerLeave(Ok(()));
        self.actions.extend(self.changes.respond_after(change, request, left));
    }

    /// Notes a member's request for the shutdown of all. Returns whether it is the first one.
    pub(super) fn request_shutdown(&mut self, member_id: &Arc<str>) -> bool {
        let is_first = self.application.shutdown_by.is_none();
        if is_first {
            warn!(group = %self.parts.id, %member_id, "a member requests the application's shutdown");
            self.application.shutdown_by = Some(member_id.clone());
        }
        is_first
    }

    /// Adapts the group to the loss of members. Returns the number of that change.
    fn continue_with_the_rest(&mut self, now: Instant) -> u64 {
        if !self.members.has_running() {
            self.application.shutdown_by = None;
        }
        if self.is_empty() {
            self.assignment.delay_end = None;
        }
        self.assign(now);
        self.changes.add()
    }

    /// Performs the steps of all timers that are due at `now`.
    pub fn expire_timers(&mut self, now: Instant) -> Vec<GroupAction> {
        if self.wake_at.is_some_and(|due| now > due + TIMER_LATE_MAX) {
            self.extend_timers_after_stall(now);
        }
        let is_delay_over = self.assignment.delay_end.take_if(|end| *end <= now).is_some();
        let expired = self.members.roster.iter().filter(|member| member.next_timer() <= now);
        let expired: Vec<Arc<str>> = expired.map(|member| member.id.clone()).collect();
        for member in expired.iter().filter_map(|member_id| self.members.remove(member_id)) {
            info!(
                group = %self.parts.id, member_id = %member.id, is_silent = member.session_end <= now,
                "removing a member: its session or rebalance timeout expired"
            );
        }
        if !expired.is_empty() {
            self.invalidate_targets();
            self.continue_with_the_rest(now);
        } else if is_delay_over || self.assignment.postponed_until.is_some() {
            self.assign(now);
        }
        self.reset_wake_time();
        self.store_changes();
        self.take_actions()
    }

    /// Sets the time of the first timer.
    pub(super) fn reset_wake_time(&mut self) {
        let timers = self.members.roster.iter().map(StreamsMember::next_timer);
        let waits = [self.assignment.delay_end, self.assignment.postponed_until];
        self.wake_at = timers.chain(waits.into_iter().flatten()).min();
    }

    /// Grants all members a fresh session: this process stood still, and their heartbeats have not been read yet.
    fn extend_timers_after_stall(&mut self, now: Instant) {
        warn!(
            group = %self.parts.id,
            "the session timer fired late; resetting the session timeouts of all members"
        );
        for member in self.members.roster.iter_mut() {
            member.revocation_end = None;
            member.renew_session(now, self.options.session_timeout);
        }
    }
}

//! The group's assignment: the target of each member.

use tokio::time::Instant;
use tracing::info;

use super::group::StreamsGroup;
use super::members::StreamsMember;
use super::tasks::all_tasks;
use super::{assignor, sizes};
use crate::budget::NO_CLIENT;
use crate::limits::{LARGE_ASSIGNMENT_INTERVAL, LARGE_ASSIGNMENT_PARTITIONS, LARGE_GROUP_MEMBERS};

impl StreamsGroup {
    /// Makes the next [`StreamsGroup::assign`] compute the targets.
    pub(super) fn invalidate_targets(&mut self) {
        self.assignment.computed_with = None;
    }

    /// Computes the targets if members, tasks or options have changed. The epoch moves if a target changes.
    ///
    /// A large group collects the changes of its members for [`LARGE_ASSIGNMENT_INTERVAL`] after each computation.
    pub(super) fn assign(&mut self, now: Instant) {
        if self.application.follow_topics(&self.parts.catalog) {
            // The stored members name the partitions of their tasks.
            self.changes.add();
            self.endpoints = None;
            self.assignment.computed_at = None;
            self.invalidate_targets();
        }
        self.assignment.postponed_until = None;
        let is_current = self.assignment.computed_with.as_ref() == Some(&self.options.assignor);
        if is_current || self.assignment.delay_end.is_some() {
            return;
        }
        match self.assignment.computed_at.map(|at| at + LARGE_ASSIGNMENT_INTERVAL) {
            Some(next) if now < next && self.is_large() => {
                self.assignment.postponed_until = Some(next);
                self.wake_by(next);
            }
            _ => self.compute_targets(now),
        }
    }

    /// Whether the group has too many members or tasks for a step of all members after each change of one.
    pub(super) fn is_large(&self) -> bool {
        self.member_count() >= LARGE_GROUP_MEMBERS
            || self.assignment.tasks >= LARGE_ASSIGNMENT_PARTITIONS
    }

    fn compute_targets(&mut self, now: Instant) {
        let options = &self.options.assignor;
        self.assignment.computed_with = Some(options.clone());
        self.assignment.computed_at = Some(now);
        let members: Vec<_> = self.members.roster.iter().map(StreamsMember::for_assignor).collect();
        let tasks = &self.application.configured.tasks;
        let targets = assignor::assign(tasks, &self.assignment.small_tasks, &members, options);
        let mut is_changed = false;
        for (member, target) in self.members.roster.iter_mut().zip(targets) {
            is_changed |= member.tasks.target != target;
            if !target.warmup.is_subset(&member.tasks.target.warmup) {
                member.warmup_since = None;
            }
            member.tasks.target = target;
        }
        self.charge_targets();
        if is_changed {
            self.raise_epoch();
            info!(
                group = %self.parts.id, epoch = self.epoch, members = self.member_count(),
                tasks = self.assignment.tasks, "a Streams group has a new assignment"
            );
        }
    }

    /// Begins the next epoch. Members still reach their targets when the number has no room left.
    pub(super) fn raise_epoch(&mut self) {
        self.epoch = self.epoch.saturating_add(1);
        self.changes.add();
    }

    /// Counts and charges the tasks of all targets.
    pub(super) fn charge_targets(&mut self) {
        let targets = self.members.roster.iter().map(|member| &member.tasks.target);
        let tasks = targets.flat_map(all_tasks).count();
        self.assignment.tasks = tasks;
        self.assignment.charge =
            Some(self.parts.budget.charge(NO_CLIENT, sizes::assigned_tasks(tasks)));
    }

    /// Whether the next assignment may take long.
    pub fn is_costly(&self) -> bool {
        let subtopologies = self.application.configured.tasks.values();
        let tasks: usize = subtopologies.map(|tasks| tasks.count as usize).sum();
        // A group that is not ready has no tasks yet, and may have many with the next heartbeat.
        !self.application.is_ready()
            || tasks.max(self.assignment.tasks) >= LARGE_ASSIGNMENT_PARTITIONS
    }
}

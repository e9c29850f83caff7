//! The end of warm-ups whose lag their member cannot tell.
//!
//! A client learns the end of a changelog only from its records, so never that of an empty one. The broker knows the ends,
//! and uses them in two ways:
//!
//! * A *small* task, whose changelogs together are within the acceptable lag, moves without a warm-up.
//! * A warm-up has caught up when its reported position is near those ends.
//!
//! Any other warm-up without a known end lasts two intervals of reports.

use std::collections::BTreeSet;

use ottla_model::{PartitionId, PartitionIndex};
use tokio::time::Instant;

use super::assignor;
use super::group::StreamsGroup;
use super::topology::StreamsTask;
use crate::limits::{CHANGELOG_END_REFRESH, CHANGELOG_ENDS_MAX};

/// Sums over the changelog partitions of a task that have records.
#[derive(Clone, Copy, Debug, Default)]
struct ChangelogSums {
    /// Their offsets from start to end.
    length: i64,
    end: i64,
}

impl StreamsGroup {
    /// Ends the warm-ups of a member that need no more time.
    pub(super) fn limit_warmups(&mut self, now: Instant, member_id: &str) {
        let Some(member) = self.members.roster.get(member_id) else { return };
        let lag_max = self.options.assignor.acceptable_recovery_lag;
        let is_near = |task: &&StreamsTask| {
            let position = member.offsets.position(task);
            self.changelog_sums(task).is_some_and(|sums| sums.end - position <= lag_max)
        };
        let mut finished: BTreeSet<_> =
            member.tasks.target.warmup.iter().filter(is_near).cloned().collect();
        let member = self.members.roster.get_mut(member_id).expect("it was just found");
        let warmup = &member.tasks.target.warmup;
        if warmup.is_empty() {
            return;
        }
        let since = *member.warmup_since.get_or_insert(now);
        // Its first report may precede its first fetch.
        if now.duration_since(since) >= self.options.task_offset_interval.saturating_mul(2) {
            finished.clone_from(warmup);
        }
        member.offsets.assume_unknown_ends_reached(&finished);
        if assignor::has_finished_warmup(&member.for_assignor(), &self.options.assignor) {
            self.invalidate_targets();
        }
    }

    /// Finds the small tasks while any task warms up. The next assignment moves those at once.
    pub(super) fn find_small_tasks(&mut self, now: Instant) {
        if self.assignment.small_found_at.is_some_and(|at| now < at + CHANGELOG_END_REFRESH) {
            return;
        }
        self.assignment.small_tasks.clear();
        if self.members.roster.iter().all(|member| member.tasks.target.warmup.is_empty()) {
            return;
        }
        self.assignment.small_found_at = Some(now);
        let stateful = self.application.configured.tasks.iter().filter(|(_, of)| of.is_stateful);
        let tasks = stateful.flat_map(|(id, of)| {
            (0..of.count).map(|partition| StreamsTask { subtopology: id.clone(), partition })
        });
        let lag_max = self.options.assignor.acceptable_recovery_lag;
        let is_small = |task: &StreamsTask| {
            self.changelog_sums(task).is_some_and(|sums| sums.length <= lag_max)
        };
        let small: BTreeSet<_> = tasks.take(CHANGELOG_ENDS_MAX).filter(is_small).collect();
        if self.members.roster.iter().any(|member| !member.tasks.target.warmup.is_disjoint(&small))
        {
            self.invalidate_targets();
        }
        self.assignment.small_tasks = small;
    }

    /// `None` until the broker knows all of them.
    fn changelog_sums(&self, task: &StreamsTask) -> Option<ChangelogSums> {
        let topics = &self.parts.catalog;
        let mut sums = Some(ChangelogSums::default());
        // No early return: each look-up asks for its partition.
        for changelog in self.application.changelogs_of(task) {
            let topic = topics.topic(&changelog.name)?;
            if task.partition >= topic.partitions {
                continue;
            }
            let partition = PartitionId { topic: topic.id, index: PartitionIndex(task.partition) };
            sums = sums.zip(topics.catalog.changelog_bounds(partition)).map(|(sums, bounds)| {
                let end = bounds.high_watermark.0;
                let length = end - bounds.log_start.0;
                ChangelogSums {
                    length: sums.length.saturating_add(length),
                    end: sums.end.saturating_add(if length > 0 { end } else { 0 }),
                }
            });
        }
        sums
    }
}

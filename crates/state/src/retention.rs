//! Retention: which records have passed the limits of their topic.
//!
//! A leader looks at some partitions at a time and trims what is due by a command. The rules are Kafka's,
//! for extents instead of segments: the oldest records go first, while all of an extent is older than
//! `retention.ms`, or while `retention.bytes` remain without it. The age of a record follows from its
//! timestamp and the wall clock, so one from the far future stays, and one from the far past goes
//! after its [grace period](crate::grace). That period holds for `retention.bytes`, too. No clock step makes a
//! record older: see [`crate::ages`].
//!
//! Records without a timestamp have no age. They go together with later records that are too old, or by
//! `retention.bytes`.
//!
//! **Holds.** Records stay for their holders (`holds`), by default until they are older than
//! `ottla.retention.hold.max.ms` on top of their retention, and have also [arrived](crate::arrivals) that bound ago.
//!
//! **Lost objects.** Records whose object is gone from the store expire by the sweep's decision, where a
//! partition begins with them.

use std::collections::BTreeSet;

use ottla_control_api::topic_configs::{Retention, TopicDefaults};
use ottla_format::command::PartitionTrim;
use ottla_format::state::ExtentEntry;
use ottla_model::{
    ExtentFlags, ObjectId, Offset, PartitionId, PartitionIndex, TimestampMs, TopicId,
};

use super::State;
use super::tables::partition::Partition;
use crate::ages::{ClockObservations, OldestKept};
use crate::grace::{PastEnd, PastEnds};
use crate::holds::TopicHolds;
use crate::limits::{RETENTION_GRACE_MS, RETENTION_PARTITIONS};

/// The most extents that the trims of one look release: some ten milliseconds of apply, for which producers
/// wait. Brokers can write more in the time between two steps of the leader. So the next look follows as soon as
/// these trims are applied.
const EXTENTS_TRIMMED_MAX: usize = 100_000;

/// What a look at some partitions found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpiredRecords {
    /// The trims that are due.
    pub trims: Vec<PartitionTrim>,
    /// The partition to continue with; `None` after the last one.
    pub next: Option<PartitionId>,
    /// Whether the trims release as many extents as those of one look may: more are probably due.
    pub is_full: bool,
}

/// The records of a partition whose grace period is over.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GraceOver {
    before: Offset,
    /// Those of objects with lower numbers, too.
    objects_before: ObjectId,
}

impl GraceOver {
    /// For all records.
    pub(crate) const ALL: Self = Self { before: Offset(i64::MAX), objects_before: ObjectId(0) };

    /// The offset at which a trim in this extent ends at the latest.
    fn end_in(self, extent: &ExtentEntry) -> Offset {
        let is_settled = extent.object().is_some_and(|object| object < self.objects_before);
        if is_settled { Offset(i64::MAX) } else { self.before }
    }
}

impl State {
    /// As [`Self::expired_records_by`], without the records in their grace period. `now` is the leader's
    /// replicated time, which is ahead of the state's in an idle cluster.
    pub fn records_to_trim(
        &self,
        (clocks, now): (&ClockObservations, TimestampMs),
        past: &mut PastEnds,
        from: Option<PartitionId>,
        max: usize,
    ) -> ExpiredRecords {
        if from.is_none() {
            past.retain(|topic| self.topics.get(topic).is_some());
        }
        let objects_before = self.settled_objects.before();
        self.find_expired(clocks, from, max, |id, end, retention| {
            let grace_ms = retention.time_ms.unwrap_or(i64::MAX).min(RETENTION_GRACE_MS);
            let until = TimestampMs(now.0.saturating_sub(clocks.replicated_ms(grace_ms)));
            let before = past.observe(id, PastEnd { at: self.time(), end }, until, grace_ms);
            GraceOver { before, objects_before }
        })
    }

    /// As [`Self::expired_records_by`], when the clocks are right.
    pub fn expired_records(&self, from: Option<PartitionId>, max: usize) -> ExpiredRecords {
        self.expired_records_by(&ClockObservations::default(), from, max)
    }

    /// Looks for expired records in at most `max` partitions, from `from` on. Ends early when enough extents
    /// are to be trimmed: no apply may take long.
    pub fn expired_records_by(
        &self,
        clocks: &ClockObservations,
        from: Option<PartitionId>,
        max: usize,
    ) -> ExpiredRecords {
        self.find_expired(clocks, from, max, |_, _, _| GraceOver::ALL)
    }

    /// `grace_over` gets each partition that has records, with its end.
    fn find_expired(
        &self,
        clocks: &ClockObservations,
        from: Option<PartitionId>,
        max: usize,
        mut grace_over: impl FnMut(PartitionId, Offset, Retention) -> GraceOver,
    ) -> ExpiredRecords {
        let mut found = ExpiredRecords::default();
        let (mut left, mut extents_left) = (max, EXTENTS_TRIMMED_MAX);
        let from = from.unwrap_or(PartitionId { topic: TopicId::ZERO, index: PartitionIndex(0) });
        let defaults = self.entity_configs.entry().map(TopicDefaults::new).unwrap_or_default();
        for topic in self.topics.from(from.topic) {
            let Some(retention) = defaults.settings(topic.info()).retention else { continue };
            let holders = self.holds_of(topic, clocks);
            for (id, partition) in topic.partitions().skip_while(|(id, _)| *id < from) {
                if left == 0 || extents_left == 0 {
                    found.next = Some(id);
                    return found;
                }
                left -= 1;
                if partition.log_start == partition.next_offset {
                    continue;
                }
                let limits = (retention, grace_over(id, partition.next_offset, retention));
                let (log_start, extents) =
                    self.retained_from((id, partition), limits, &holders, clocks, extents_left);
                extents_left -= extents;
                if log_start > partition.bounds().log_start {
                    found.trims.push(PartitionTrim { partition: id, log_start });
                    if extents_left == 0 {
                        // The rest of this partition may be expired, too.
                        (found.next, found.is_full) = (Some(id), true);
                        return found;
                    }
                }
            }
        }
        found
    }

    /// Trims of partitions that begin with records in lost objects. As many as one command may have: the
    /// others are found when these are applied.
    pub fn trims_behind_lost(&self, objects: &[ObjectId]) -> Vec<PartitionTrim> {
        let lost: BTreeSet<ObjectId> = objects.iter().copied().collect();
        // The records outlive their index object, and a repair finds them again.
        let is_lost = |extent: &&ExtentEntry| {
            !extent.is_indexed() && extent.object().is_some_and(|id| lost.contains(&id))
        };
        let mut trims = Vec::new();
        let mut extents_left = EXTENTS_TRIMMED_MAX;
        for (partition, state) in self.topics.partitions() {
            if extents_left == 0 || trims.len() == RETENTION_PARTITIONS {
                break;
            }
            let extents = state.extents().iter().take(extents_left).take_while(is_lost);
            let (count, last) = extents.fold((0, None), |(count, _), last| (count + 1, Some(last)));
            extents_left -= count;
            let log_start = last.map(|last| last.last_offset().plus(1));
            trims.extend(log_start.map(|log_start| PartitionTrim { partition, log_start }));
        }
        trims
    }

    /// Trims that leave no record of these objects, and so none before them either. As many as one command may have.
    pub fn trims_through(&self, objects: &BTreeSet<ObjectId>) -> Vec<PartitionTrim> {
        let is_named =
            |extent: &ExtentEntry| extent.object().is_some_and(|id| objects.contains(&id));
        let mut trims = Vec::new();
        let mut extents_left = EXTENTS_TRIMMED_MAX;
        for (partition, state) in self.topics.partitions() {
            let named = state.extents().iter().enumerate().filter(|(_, extent)| is_named(extent));
            let count = named.last().map_or(0, |(at, _)| at + 1).min(extents_left);
            let Some(last) = state.extents().iter().take(count).last() else { continue };
            trims.push(PartitionTrim { partition, log_start: last.last_offset().plus(1) });
            extents_left -= count;
            if extents_left == 0 || trims.len() == RETENTION_PARTITIONS {
                break;
            }
        }
        trims
    }

    /// The log start that a partition should have, and the number of its expired extents, of which there are
    /// `extents_max` at most.
    pub(super) fn retained_from(
        &self,
        (id, partition): (PartitionId, &Partition),
        (retention, grace): (Retention, GraceOver),
        holders: &TopicHolds,
        clocks: &ClockObservations,
        extents_max: usize,
    ) -> (Offset, usize) {
        let expired_until = |retention: Retention, end: Offset| {
            let end = end.min(holders.firm_start(id));
            let oldest = self.oldest_kept(retention.time_ms, clocks);
            expired_until(partition, (retention, grace), oldest, (end, extents_max))
        };
        let Some(held_from) = holders.retained_start(self, id) else {
            return expired_until(retention, Offset(i64::MAX));
        };
        let time_ms = retention.time_ms.unwrap_or(0).saturating_add(retention.hold_max_ms);
        let longest = Retention { time_ms: Some(time_ms), bytes: None, ..retention };
        let held_until = match self.waited_until(id, retention.hold_max_ms, clocks) {
            // Timestamps play no part in a retention by size alone.
            Some(waited_until) if retention.time_ms.is_none() => waited_until,
            waited_until => expired_until(longest, waited_until.unwrap_or(Offset(i64::MAX))).0,
        };
        // Held extents are not visited: there can be very many, in every look.
        expired_until(retention, held_from.max(held_until))
    }
}

/// The offset after the last expired extent, `end` at most, with the number of expired ones; the log start
/// when there is none. Visits the expired extents before `end`, `extents_max` at most, and one more.
fn expired_until(
    partition: &Partition,
    (retention, grace): (Retention, GraceOver),
    oldest: OldestKept,
    (end, extents_max): (Offset, usize),
) -> (Offset, usize) {
    let bytes_min = retention.bytes.unwrap_or(u64::MAX);
    let mut bytes = partition.extents().bytes();
    let (mut expired, mut visited) = (partition.bounds().log_start, 0);
    for extent in partition.extents().iter().take(extents_max) {
        bytes -= extent.length();
        let is_surplus = bytes >= bytes_min;
        let time = extent.max_timestamp;
        let has_append_time = extent.flags.contains(ExtentFlags::LOG_APPEND_TIME);
        let oldest = if has_append_time { oldest.append_time } else { oldest.create_time };
        // Log-append time is the time of the commit, so an age above `retention.ms` includes the grace period.
        let end =
            if has_append_time && time < oldest { end } else { end.min(grace.end_in(extent)) };
        if extent.base_offset >= end || (!is_surplus && time >= oldest) {
            break;
        }
        visited += 1;
        if is_surplus || time != TimestampMs::NONE {
            expired = extent.last_offset().plus(1).min(end);
        }
    }
    (expired, visited)
}

//! Transitions: the merges that write a topic's old records into a cheaper storage class.
//!
//! A transition has the extents of one topic, from objects of any level, so it can take the place of their last merges.
//! Its outputs have the [level](StorageClass::level) of their class. No pass and no half-dead rewrite reaches that level.
//! Only a purge does, and retention causes none while the store still bills the object.
//!
//! Due extents that an index object lists are opened first, one index object at a time.
//!
//! An extent is *due* from the topic's age on, and until retention leaves it less than the class bills. Outputs are final,
//! so due extents wait for others:
//!
//! | A transition begins when the due extents | Because |
//! | --- | --- |
//! | fill half an object, with full extents | nothing is gained by waiting |
//! | have one that is half a day overdue | the topic gets little |
//! | are all that the topic has left | no others will join them. That happens once an hour at most |

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::topic_configs::{StoragePolicy, TopicDefaults};
use ottla_control_api::{
    MERGED_EXTENT_BYTES, MERGED_OBJECT_BYTES, MERGED_OBJECT_EXTENTS, MergeMode, MergePlan,
};
use ottla_format::state::{ExtentEntry, record_level};
use ottla_model::{
    ExtentFlags, ObjectId, Offset, PartitionId, PartitionIndex, StorageClass, TimestampMs, TopicId,
};

use super::range::LOOK_UPS_MAX;
use super::{BYTES_MAX, INPUTS_MAX, MergePlanner};
use crate::ages::{ClockObservations, OldestKept};
use crate::tables::partition::Partition;
use crate::tables::topics::Topic;

const HOUR_MS: i64 = 3_600_000;

/// Retention has to leave a record this much more than its class bills: the time from the plan to the upload.
const UPLOAD_MARGIN_MS: i64 = HOUR_MS;

/// The longest wait of a due extent for others.
const PATIENCE_MS: i64 = StoragePolicy::LEEWAY_MS / 2;

/// The pause after a transition that has not moved its first extent. The store may refuse the class.
const RETRY_PAUSE_MS: i64 = 300_000;

/// The most due extents of a partition that a survey collects. A topic can have years of them.
const DUE_PER_PARTITION_MAX: usize = 2 * INPUTS_MAX;

/// The least pause between two surveys.
const SURVEY_PAUSE_MS: i64 = 400;

/// The pause grows by a millisecond for so many topics and extents, which keeps surveys at a percent of a core.
const SURVEYED_PER_MS: usize = 100;

/// The survey of the topics that have a storage class. It lives in the leader's memory, for one term.
#[derive(Debug, Default)]
pub(super) struct TransitionSurvey {
    /// The next topic of the survey in progress.
    from: Option<TopicId>,
    /// The topics and extents that it has visited.
    visited: usize,
    /// It has found work. One transition may not finish it, so another survey follows at once.
    has_planned: bool,
    next_survey: TimestampMs,
    /// A purge can return records to the standard class, and configs change. So the topics' notes end at this time.
    notes_until: TimestampMs,
    notes: BTreeMap<TopicId, TransitionNotes>,
}

#[derive(Debug, Default)]
struct TransitionNotes {
    /// The offset of each partition below which nothing is left to move.
    settled: BTreeMap<PartitionIndex, Offset>,
    /// The first extent of the last transition.
    attempt: Option<TransitionAttempt>,
}

#[derive(Clone, Copy, Debug)]
struct TransitionAttempt {
    partition: PartitionId,
    base_offset: Offset,
    object: Option<ObjectId>,
    at: TimestampMs,
}

impl TransitionSurvey {
    /// Begins a survey, whatever the time.
    pub fn restart(&mut self) {
        self.from = Some(TopicId::ZERO);
    }

    /// Whether a survey is in progress.
    pub fn continues(&self) -> bool {
        self.from.is_some()
    }

    /// The transition of the next topic that has one. `now` is the leader's replicated time.
    pub fn plan(
        &mut self,
        planner: MergePlanner<'_>,
        mode: &MergeMode,
        (clocks, now): (&ClockObservations, TimestampMs),
    ) -> Option<MergePlan> {
        let from = self.from.take().or((now >= self.next_survey).then_some(TopicId::ZERO))?;
        if now >= self.notes_until {
            self.notes.clear();
            self.notes_until = TimestampMs(now.0.saturating_add(HOUR_MS));
        }
        let state = planner.state;
        let defaults = state.entity_configs.entry().map(TopicDefaults::new).unwrap_or_default();
        let visited_before = self.visited;
        for topic in state.topics.from(from) {
            let id = topic.info().id;
            if self.visited - visited_before >= LOOK_UPS_MAX {
                self.from = Some(id);
                return None;
            }
            self.visited += 1;
            let Some(terms) = TransitionTerms::of(planner, topic, &defaults, clocks) else {
                continue;
            };
            let notes = self.notes.entry(id).or_default();
            let due = terms.due_extents(notes, &mut self.visited);
            let is_forced = *mode == MergeMode::Now;
            let Some(attempt) = due.attempt(notes.attempt, now, is_forced) else { continue };
            self.from = Some(TopicId(id.0.saturating_add(1)));
            self.has_planned = true;
            return state.opening_of(&due.extents).or_else(|| {
                notes.attempt = Some(attempt);
                Some(state.plan_of(terms.level, &due.extents))
            });
        }
        let pause_ms = (std::mem::take(&mut self.visited) / SURVEYED_PER_MS) as i64;
        self.next_survey = TimestampMs(now.0.saturating_add(SURVEY_PAUSE_MS + pause_ms));
        self.from = std::mem::take(&mut self.has_planned).then_some(TopicId::ZERO);
        None
    }
}

/// The rules of one topic at one time.
pub(super) struct TransitionTerms<'a> {
    planner: MergePlanner<'a>,
    topic: &'a Topic,
    level: u8,
    /// Records up to these timestamps have the topic's age.
    due_until: OldestKept,
    overdue_until: OldestKept,
    /// Earlier records expire while the class still bills them.
    lasting_from: OldestKept,
}

/// The due extents of the oldest objects, as many as one merge can rewrite.
#[derive(Default)]
struct DueExtents<'a> {
    /// Ascending by partition and offset.
    extents: Vec<(PartitionId, &'a ExtentEntry)>,
    has_overdue: bool,
    /// Other extents are due, and do not fit.
    is_cut: bool,
    /// Other extents will become due.
    has_younger: bool,
}

#[derive(Clone, Copy, Default)]
struct DueTotals {
    extents: usize,
    bytes: u64,
}

impl<'a> TransitionTerms<'a> {
    pub fn of(
        planner: MergePlanner<'a>,
        topic: &'a Topic,
        defaults: &TopicDefaults,
        clocks: &ClockObservations,
    ) -> Option<Self> {
        let policy = StoragePolicy::of(&topic.info().configs)?;
        // The defaults of all brokers can change without a check of each topic.
        let settings = defaults.settings(topic.info());
        policy.check(&settings).ok()?;
        let retention_ms = settings.retention.and_then(|retention| retention.time_ms);
        let age_max_ms = retention_ms.map(|ms| ms - policy.billed_ms() - UPLOAD_MARGIN_MS);
        let at_age = |age_ms| planner.state.oldest_kept(age_ms, clocks);
        Some(Self {
            planner,
            topic,
            level: policy.class.level()?,
            due_until: at_age(Some(policy.after_ms)),
            overdue_until: at_age(Some(policy.after_ms.saturating_add(PATIENCE_MS))),
            lasting_from: at_age(age_max_ms),
        })
    }

    fn due_extents(&self, notes: &mut TransitionNotes, visited: &mut usize) -> DueExtents<'a> {
        let mut due = DueExtents::default();
        let mut totals: BTreeMap<ObjectId, DueTotals> = BTreeMap::new();
        for (id, partition) in self.topic.partitions() {
            let settled = notes.settled.entry(id.index).or_default();
            let unsettled = partition.extents().from_offset(*settled);
            let skipped = unsettled.take_while(|extent| self.is_settled(extent));
            if let Some(last) = skipped.inspect(|_| *visited += 1).last() {
                *settled = last.last_offset().plus(1);
            }
            due.has_younger |= partition.extents().last().is_some_and(|last| !self.is_ripe(last));
            for (object, extent) in self.due_in(id, partition, *settled) {
                *visited += 1;
                let of_object = totals.entry(object).or_default();
                of_object.extents += 1;
                of_object.bytes += extent.length();
                if totals.len() > INPUTS_MAX {
                    due.is_cut = totals.pop_last().is_some();
                }
            }
        }
        let inputs = self.fitting(&totals);
        due.is_cut |= inputs.len() < totals.len();
        for (id, partition) in self.topic.partitions().filter(|_| !inputs.is_empty()) {
            let own = self.due_in(id, partition, notes.settled[&id.index]);
            let own = own.filter(|(object, _)| inputs.contains(object));
            let room = self.planner.extents_max - due.extents.len();
            due.extents.extend(own.take(room).map(|(_, extent)| (id, extent)));
        }
        let is_overdue = |extent| is_until(extent, self.overdue_until);
        due.has_overdue = due.extents.iter().any(|(_, extent)| is_overdue(extent));
        due
    }

    /// The oldest objects that fit into one merge.
    fn fitting(&self, totals: &BTreeMap<ObjectId, DueTotals>) -> BTreeSet<ObjectId> {
        let mut sum = DueTotals::default();
        let fitting = totals.iter().take_while(|(_, of_object)| {
            let is_first = sum.extents == 0;
            sum.extents += of_object.extents;
            sum.bytes += of_object.bytes;
            is_first || (sum.extents <= self.planner.extents_max && sum.bytes <= 4 * BYTES_MAX)
        });
        fitting.map(|(object, _)| *object).collect()
    }

    /// The due extents of a partition from an offset on, with their objects.
    fn due_in(
        &self,
        id: PartitionId,
        partition: &'a Partition,
        from: Offset,
    ) -> impl Iterator<Item = (ObjectId, &'a ExtentEntry)> {
        let claimed = self.planner.claims.of(id);
        // The next trim is likely to reach this object too, and the purge would then delete its successor early.
        let first = partition.extents().iter().next();
        let trimmed =
            first.filter(|first| partition.log_start > Offset::ZERO && !first.is_indexed());
        let trimmed = trimmed.and_then(ExtentEntry::object);
        let ripe = partition.extents().from_offset(from).take_while(|extent| self.is_ripe(extent));
        ripe.filter_map(move |extent| {
            let object = extent.object()?;
            let is_due = Some(object) != trimmed
                && !self.is_settled(extent)
                && !self.planner.request.skips(object)
                && !claimed.has(extent);
            is_due.then_some((object, extent))
        })
        .take(DUE_PER_PARTITION_MAX)
    }

    /// Whether an extent is due, or will be when no trim threatens its object.
    pub fn awaits(&self, extent: &ExtentEntry) -> bool {
        self.is_ripe(extent) && !self.is_settled(extent)
    }

    /// Whether an extent has the topic's age, in an object that consumers at the end have left behind.
    fn is_ripe(&self, extent: &ExtentEntry) -> bool {
        let is_old =
            |object| object < self.planner.request.before || self.planner.object(object).level > 0;
        is_until(extent, self.due_until) && extent.object().is_some_and(is_old)
    }

    /// Whether an extent has moved, or never will. Records without a timestamp have no age.
    fn is_settled(&self, extent: &ExtentEntry) -> bool {
        let has_moved = |object| {
            let level = record_level(self.planner.object(object).level);
            StorageClass::of_level(level) != StorageClass::Standard
        };
        extent.max_timestamp == TimestampMs::NONE
            || is_until(extent, self.lasting_from)
            || extent.object().is_some_and(has_moved)
    }
}

impl DueExtents<'_> {
    /// The start of their transition, if it is due. `last` is the topic's previous one within the hour.
    fn attempt(
        &self,
        last: Option<TransitionAttempt>,
        now: TimestampMs,
        is_forced: bool,
    ) -> Option<TransitionAttempt> {
        let (partition, first) = *self.extents.first()?;
        let bytes: u64 = self.extents.iter().map(|(_, extent)| extent.length()).sum();
        let partitions = self.extents.chunk_by(|a, b| a.0 == b.0).count() as u64;
        // At least one output then has the size of its class. Smaller ones stay in the standard class.
        let outputs_max = self.extents.len().div_ceil(MERGED_OBJECT_EXTENTS) as u64;
        let has_size = bytes >= outputs_max * StorageClass::OBJECT_BYTES_MIN;
        let is_full = bytes >= (partitions * MERGED_EXTENT_BYTES).max(MERGED_OBJECT_BYTES / 2);
        let is_last = !self.has_younger && last.is_none();
        let has_failed = last.is_some_and(|last| {
            (last.partition, last.base_offset, last.object)
                == (partition, first.base_offset, first.object())
                && now.0 < last.at.0.saturating_add(RETRY_PAUSE_MS)
        });
        let is_worth = is_full || self.is_cut || self.has_overdue || is_last;
        (has_size && (is_forced || (is_worth && !has_failed))).then_some(TransitionAttempt {
            partition,
            base_offset: first.base_offset,
            object: first.object(),
            at: now,
        })
    }
}

/// Whether no record of an extent is later than these timestamps.
fn is_until(extent: &ExtentEntry, until: OldestKept) -> bool {
    let has_append_time = extent.flags.contains(ExtentFlags::LOG_APPEND_TIME);
    extent.max_timestamp <= if has_append_time { until.append_time } else { until.create_time }
}

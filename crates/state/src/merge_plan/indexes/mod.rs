//! The extents that move into index objects.
//!
//! Full extents are long enough for readers, but a large cluster has too many of them for its controllers' memory. An
//! index object lists such extents, and the state keeps one *indexed* extent for each list. No record is rewritten.
//!
//! A *survey* has three phases:
//!
//! 1. It opens a few index objects that keep deleted or expired records in the bucket.
//! 2. A census counts the extents that lists would save.
//! 3. If that is enough, a pass writes index objects, each for a range of partitions. All partitions take part, so that few
//!    index objects pin the same object.
//!
//! A pass adds an indexed extent to every partition. Frequent passes would therefore fill the state with those, and rare
//! ones with the extents that wait. The sum is least when a pass saves as many extents as are indexed already.

mod listable;

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::{INDEX_EXTENTS_MAX, LISTED_EXTENTS_MAX, MergeAssignment, MergePlan};
use ottla_format::state::{ExtentEntry, ObjectEntry, index_level};
use ottla_model::{PartitionId, TimestampMs};

use super::range::LOOK_UPS_MAX;
use super::{FIRST_PARTITION, MergePlanner, PASS_INPUTS_MAX};
use crate::State;
use crate::ages::ClockObservations;
use crate::tables::object_index::{LEVEL_MAX, MergeReason};
use listable::{IndexClass, listable_partitions};

/// The least pause between two surveys.
const SURVEY_PAUSE_MS: i64 = 60_000;

/// The pause grows by a millisecond for so many extents, which keeps surveys at a percent of a core.
const SURVEYED_PER_MS: usize = 100;

/// A pass saves at least one extent for each so many bytes of `ottla.merge.large.from.bytes`. By default that is half a
/// million extents, or 25 MB of memory.
const LARGE_BYTES_PER_SAVED_EXTENT: u64 = 32 << 20;

/// An index object has room for so many partitions: about those of one large object.
const PARTITIONS_PER_INDEX: usize = 128;

/// An index object is opened when one of so many pinned bytes is deleted.
const PINNED_PER_DEAD_BYTE: u64 = 8;

/// The index objects that one survey opens. Its pass lists their extents again.
const OPENINGS_MAX: usize = 8;

/// The surveys of one leader's term.
#[derive(Debug, Default)]
pub(super) struct IndexSurvey {
    phase: Option<IndexPhase>,
    /// The extents that the survey in progress has visited.
    visited: usize,
    next_survey: TimestampMs,
}

#[derive(Debug)]
enum IndexPhase {
    /// So many further index objects may be opened.
    Opening(usize),
    Census(IndexCensus),
    Pass(IndexPass),
}

#[derive(Debug)]
struct IndexCensus {
    from: PartitionId,
    indexed: usize,
    saved: usize,
    /// Those that have a list to write.
    partitions: usize,
    /// The most extents that one partition has for the lists of each class.
    deepest: BTreeMap<IndexClass, usize>,
}

#[derive(Debug)]
struct IndexPass {
    from: PartitionId,
    /// The extents of a partition after which one index object gets no further list of it.
    depth: usize,
    /// A class for each walk over the partitions that is left. The last one is in progress.
    walks: Vec<IndexClass>,
}

impl IndexSurvey {
    /// Begins a survey, whatever the time.
    pub fn restart(&mut self) {
        self.phase = Some(IndexPhase::Opening(OPENINGS_MAX));
    }

    /// Whether a survey is in progress.
    pub fn continues(&self) -> bool {
        self.phase.is_some()
    }

    /// One step of a survey. `now` is the leader's replicated time.
    pub fn plan(
        &mut self,
        planner: MergePlanner<'_>,
        clocks: &ClockObservations,
        now: TimestampMs,
    ) -> Option<MergeAssignment> {
        if self.phase.is_none() && now >= self.next_survey {
            self.restart();
        }
        let mut assigned = None;
        self.phase = match self.phase.take()? {
            IndexPhase::Opening(left) => {
                let opening = planner.wasteful_index().or_else(|| planner.blocking_fronts(clocks));
                assigned = opening.filter(|_| left > 0).map(Into::into);
                match assigned {
                    Some(_) => Some(IndexPhase::Opening(left - 1)),
                    None => IndexCensus::begin(planner.state).map(IndexPhase::Census),
                }
            }
            IndexPhase::Census(census) => census.step(planner, clocks, &mut self.visited),
            IndexPhase::Pass(mut pass) => {
                assigned = pass.step(planner, clocks);
                (!pass.walks.is_empty()).then_some(IndexPhase::Pass(pass))
            }
        };
        if self.phase.is_none() {
            let pause_ms = (std::mem::take(&mut self.visited) / SURVEYED_PER_MS) as i64;
            self.next_survey = TimestampMs(now.0.saturating_add(SURVEY_PAUSE_MS + pause_ms));
        }
        assigned
    }
}

/// The fewest extents that a pass saves.
fn saved_min(state: &State) -> usize {
    ((state.merge_configs().large_from_bytes / LARGE_BYTES_PER_SAVED_EXTENT) as usize).max(1)
}

impl IndexCensus {
    /// `None`: the state is too small for any pass.
    fn begin(state: &State) -> Option<Self> {
        (state.tracker.counts.extents > saved_min(state) as u64).then(|| Self {
            from: FIRST_PARTITION,
            indexed: 0,
            saved: 0,
            partitions: 0,
            deepest: BTreeMap::new(),
        })
    }

    /// Counts further partitions, and returns the next phase.
    fn step(
        mut self,
        planner: MergePlanner<'_>,
        clocks: &ClockObservations,
        visited: &mut usize,
    ) -> Option<IndexPhase> {
        let visited_before = *visited;
        for listable in listable_partitions(planner, clocks, self.from) {
            if *visited - visited_before >= LOOK_UPS_MAX {
                return Some(IndexPhase::Census(Self { from: listable.id, ..self }));
            }
            let extents = listable.partition.extents();
            *visited += extents.len();
            self.indexed += extents.iter().filter(|extent| extent.is_indexed()).count();
            let mut listed: BTreeMap<IndexClass, usize> = BTreeMap::new();
            for (class, list) in listable.lists() {
                self.saved += list.len() - 1;
                *listed.entry(class).or_default() += list.len();
            }
            self.partitions += usize::from(!listed.is_empty());
            for (class, count) in listed {
                let deepest = self.deepest.entry(class).or_default();
                *deepest = count.max(*deepest);
            }
        }
        // A longer wait would not make the lists longer.
        let balance = self.indexed.min(self.partitions * LISTED_EXTENTS_MAX);
        (self.saved >= balance.max(saved_min(planner.state))).then(|| IndexPhase::Pass(self.pass()))
    }

    fn pass(self) -> IndexPass {
        let depth = INDEX_EXTENTS_MAX / self.partitions.clamp(1, PARTITIONS_PER_INDEX);
        let walks = self
            .deepest
            .into_iter()
            .flat_map(|(class, extents)| std::iter::repeat_n(class, extents.div_ceil(depth)));
        IndexPass { from: FIRST_PARTITION, depth, walks: walks.collect() }
    }
}

impl IndexPass {
    /// The index object of the next range of partitions, if that has any list.
    fn step(
        &mut self,
        planner: MergePlanner<'_>,
        clocks: &ClockObservations,
    ) -> Option<MergeAssignment> {
        let class = *self.walks.last()?;
        let mut extents: Vec<(PartitionId, &ExtentEntry)> = Vec::new();
        let mut inputs = BTreeSet::new();
        let mut topics = BTreeMap::new();
        let mut visited = 0;
        let mut next = None;
        for listable in listable_partitions(planner, clocks, self.from) {
            let has_room = |extents: usize, inputs: usize| {
                extents < INDEX_EXTENTS_MAX && inputs < PASS_INPUTS_MAX
            };
            if visited >= LOOK_UPS_MAX || !has_room(extents.len(), inputs.len()) {
                next = Some(listable.id);
                break;
            } else if !listable.may_have(class) {
                continue;
            }
            visited += listable.partition.extents().len();
            let end = extents.len() + self.depth;
            for (_, list) in listable.lists().into_iter().filter(|(of, _)| *of == class) {
                if extents.len() >= end || !has_room(extents.len(), inputs.len()) {
                    break;
                }
                topics.insert(listable.id.topic, listable.layout());
                inputs.extend(list.iter().filter_map(|extent| extent.object()));
                extents.extend(list.into_iter().map(|extent| (listable.id, extent)));
            }
        }
        self.from = next.unwrap_or(FIRST_PARTITION);
        self.walks.pop_if(|_| next.is_none());
        let level = inputs.into_iter().map(|id| planner.object(id).level).max()?;
        let plan = planner.state.plan_of(index_level(level), &extents);
        Some(MergeAssignment { topics, ..plan.into() })
    }
}

impl MergePlanner<'_> {
    /// The plan that opens the first extents of partitions which keep too much from going, as far as one index object has them.
    fn blocking_fronts(self, clocks: &ClockObservations) -> Option<MergePlan> {
        self.state.objects.index_objects().iter().next()?;
        let partitions = listable_partitions(self, clocks, FIRST_PARTITION);
        let fronts =
            partitions.filter_map(|listable| Some((listable.id, listable.blocking_front()?)));
        self.state.opening_of(&fronts.collect::<Vec<_>>())
    }

    /// The plan that opens the oldest index object that pins much in vain. Its objects may turn out half dead, and keep
    /// their extents in the state until they are rewritten. So those that are known to be half dead go first.
    fn wasteful_index(self) -> Option<MergePlan> {
        let objects = &self.state.objects;
        let half_dead =
            |level| objects.index().candidates(MergeReason::HalfDead, level, self.request.before);
        if (1..=LEVEL_MAX).flat_map(half_dead).any(|id| self.is_allowed(id)) {
            return None;
        }
        let (index, _) = objects.index_objects().iter().find(|(index, entry)| {
            let is_wasteful = || {
                let pinned = entry.pinned_bytes();
                pinned.saturating_sub(entry.indexed_bytes) >= pinned / PINNED_PER_DEAD_BYTE
            };
            self.object(*index).dead_since != ObjectEntry::ALL_LIVE
                && is_wasteful()
                && self.is_free(*index)
        })?;
        Some(self.state.extents_in(&[index]))
    }
}

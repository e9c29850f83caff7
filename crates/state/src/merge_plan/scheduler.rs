//! The division of merges among compactors. It lives in the leader's memory, for one term.
//!
//! All compactors share one set of cursors, so they work on consecutive ranges of the same pass. The holder of
//! [`JobId::MERGE`] asks in every interval. *Assistants* get work only while another merge is in progress: a quiet
//! cluster has one lease, and its passes stay as large as they can be.
//!
//! Key compaction, transitions, merges, purges and index objects take turns, so none starves the others.

use ottla_control_api::topic_configs::POLICIES_FROM;
use ottla_control_api::{
    AssignMerge, MergeAssignment, MergeCursor, MergeCursors, MergeMode, MergeOverview,
};
use ottla_format::command::Fenced;
use ottla_model::{JobId, LeaseEpoch, PartitionId, TimestampMs};

use super::claims::MergeClaims;
use super::compaction::CompactionSurvey;
use super::expiring::ExpiringRecords;
use super::indexes::IndexSurvey;
use super::pace::CompactionPaces;
use super::transitions::TransitionSurvey;
use super::{FIRST_PARTITION, INPUTS_MIN, MergePlanner, PASS_INPUTS_MAX};
use crate::State;
use crate::ages::ClockObservations;
use crate::semantics::{INDEX_OBJECTS_FROM, REWRITES_FROM};

/// The least pause between two surveys of the compacted topics.
const SURVEY_PAUSE_MS: i64 = 400;

/// The pause grows by a millisecond for so many extents, which keeps surveys at a few percent of a core.
const SURVEYED_EXTENTS_PER_MS: usize = 1_000;

#[derive(Clone, Copy, Debug)]
enum MergeKind {
    Compaction,
    Transition,
    Levels,
    Purge,
    Index,
}

/// Key compaction and transitions are first, because they save the merge of their extents.
const TURNS: [MergeKind; 5] = [
    MergeKind::Compaction,
    MergeKind::Transition,
    MergeKind::Levels,
    MergeKind::Purge,
    MergeKind::Index,
];

/// See the module.
#[derive(Debug, Default)]
pub struct MergeScheduler {
    cursors: MergeCursors,
    claims: MergeClaims,
    paces: CompactionPaces,
    transitions: TransitionSurvey,
    indexes: IndexSurvey,
    /// The position in [`TURNS`].
    turn: usize,
    /// The last lease of the merge that asked, and whether it works in the background.
    holder: Option<(LeaseEpoch, bool)>,
    /// The next partition of a survey of the compacted topics.
    survey: Option<PartitionId>,
    /// The extents that this survey has visited.
    surveyed: usize,
    /// This survey has found work. One key compaction may not finish it.
    has_compacted: bool,
    next_survey: TimestampMs,
}

impl MergeScheduler {
    /// The leases of assistants, and the need for a further one.
    pub fn overview(&self, state: &State) -> MergeOverview {
        let held = |job| Some((job, state.lease(job)?));
        MergeOverview {
            next_object: state.tracker.counters.next_object,
            assistants: JobId::assistants().filter_map(held).collect(),
            vacancy: JobId::assistants()
                .find(|job| held(*job).is_none())
                .filter(|_| self.needs_assistants(state)),
        }
    }

    fn needs_assistants(&self, state: &State) -> bool {
        let is_shared =
            state.lease(JobId::MERGE).is_some_and(|held| self.holder == Some((held.epoch, true)));
        state.feature_level() >= REWRITES_FROM && is_shared && !self.claims.is_empty()
    }

    /// Assigns the next merge. `now` is the leader's replicated time.
    ///
    /// # Errors
    /// When the lease of the request is over.
    pub fn assign(
        &mut self,
        state: &State,
        request: &AssignMerge,
        (clocks, now): (&ClockObservations, TimestampMs),
    ) -> Result<MergeAssignment, Fenced> {
        state.lease(request.job).filter(|held| held.epoch == request.lease).ok_or(Fenced)?;
        let has_failed = request.mode == MergeMode::Failed;
        if request.job == JobId::MERGE && !has_failed {
            let holder = Some((request.lease, request.mode == MergeMode::Background));
            if std::mem::replace(&mut self.holder, holder) != holder {
                (self.turn, self.survey) = (0, Some(FIRST_PARTITION));
                self.transitions.restart();
                self.indexes.restart();
            }
        }
        let is_wanted = request.job == JobId::MERGE || self.needs_assistants(state);
        if self.claims.release(state, request) || has_failed {
            // Surveys have not seen the extents that are free again.
            self.cursors.retain(|_, cursor| matches!(cursor, MergeCursor::Pass { .. }));
        }
        let nothing = MergeAssignment::from(state.plan_of(0, &[]));
        if has_failed || !is_wanted {
            return Ok(nothing);
        }
        let mut has_more = false;
        for _ in TURNS {
            let kind = TURNS[self.turn];
            self.turn = (self.turn + 1) % TURNS.len();
            let (found, continues) = self.plan(kind, state, request, (clocks, now));
            if let Some(assignment) = found {
                self.claims.add(request, &assignment);
                return Ok(assignment);
            }
            has_more |= continues;
        }
        self.turn = 0;
        Ok(MergeAssignment { has_more, ..nothing })
    }

    /// The next merge of a kind, and whether its survey continues.
    fn plan(
        &mut self,
        kind: MergeKind,
        state: &State,
        request: &AssignMerge,
        (clocks, now): (&ClockObservations, TimestampMs),
    ) -> (Option<MergeAssignment>, bool) {
        use MergeMode::{Background, Compact, Now, Purge};
        let planner = MergePlanner::new(state, &request.objects, &self.claims, request.extents_max);
        let assigned = |plan| state.assignment(plan, false);
        match (kind, &request.mode) {
            (MergeKind::Levels, Background | Now) => {
                let expiring = (request.mode == Background).then(|| ExpiringRecords::of(state));
                let inputs_max = request.inputs_max.unwrap_or(0).clamp(INPUTS_MIN, PASS_INPUTS_MAX);
                let planner = MergePlanner { expiring: expiring.as_ref(), inputs_max, ..planner };
                let plan = planner.merge(&mut self.cursors);
                (
                    plan.map(assigned),
                    self.cursors.values().any(|cursor| !matches!(cursor, MergeCursor::Idle { .. })),
                )
            }
            _ if state.feature_level() < REWRITES_FROM => (None, false),
            (MergeKind::Transition, mode @ (Background | Now))
                if state.feature_level() >= POLICIES_FROM =>
            {
                let plan = self.transitions.plan(planner, mode, (clocks, now));
                (plan.map(assigned), self.transitions.continues())
            }
            (MergeKind::Index, Background | Now)
                if state.feature_level() >= INDEX_OBJECTS_FROM && request.inputs_max.is_some() =>
            {
                (self.indexes.plan(planner, clocks, now), self.indexes.continues())
            }
            (MergeKind::Purge, Background | Now) => (planner.due_purge().map(assigned), false),
            (MergeKind::Purge, Purge(until)) => (planner.purge(*until).map(assigned), false),
            (MergeKind::Compaction, mode @ (Background | Now | Compact(_))) => {
                let first = (now >= self.next_survey).then_some(FIRST_PARTITION);
                let Some(from) = self.survey.or(first) else { return (None, false) };
                let mut survey =
                    CompactionSurvey::new(planner, mode, (clocks, now), &mut self.paces);
                let found = survey.plan(from);
                (self.survey, self.surveyed) = (survey.next, self.surveyed + survey.visited);
                self.has_compacted |= found.is_some();
                if self.survey.is_none() {
                    self.paces.forget_deleted_topics(state);
                    let pause_ms =
                        (std::mem::take(&mut self.surveyed) / SURVEYED_EXTENTS_PER_MS) as i64;
                    self.next_survey =
                        TimestampMs(now.0.saturating_add(SURVEY_PAUSE_MS + pause_ms));
                    // A command ends when a whole survey finds nothing.
                    let repeats = std::mem::take(&mut self.has_compacted) && *mode != Background;
                    self.survey = repeats.then_some(FIRST_PARTITION);
                }
                (found, self.survey.is_some())
            }
            _ => (None, false),
        }
    }
}

//! Parallel merges, and the times of key compactions and purges.

use std::collections::BTreeSet;

use ottla_control_api::{AssignMerge, MergeAssignment, MergeMode};
use ottla_format::state::ObjectEntry;

use super::*;
use crate::merge_plan::MergeScheduler;

pub(in crate::tests) const HOUR_MS: i64 = 3_600_000;
const ASSISTANT: JobId = JobId(101);

pub(in crate::tests) struct Leader {
    pub fixture: Fixture,
    pub extents_max: usize,
    scheduler: MergeScheduler,
}

impl Leader {
    pub fn new(level: u16, configs: &[(&str, &str)]) -> Self {
        let mut fixture = Fixture::at_level(level);
        let configs =
            configs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        fixture.apply(CommandBody::CreateTopic(CreateTopic {
            configs,
            ..create_topic(5, "merged", 2)
        }));
        for job in [JobId::MERGE, ASSISTANT] {
            fixture.apply(CommandBody::AcquireLease(AcquireLease {
                author: fixture.author,
                job,
                nonce: Some(LeaseNonce(job.0)),
            }));
        }
        Self { fixture, extents_max: 32, scheduler: MergeScheduler::default() }
    }

    /// Commits objects with ten records for the first partition of topics 1 and 5.
    pub fn write(&mut self, objects: usize) {
        let max_timestamp = TimestampMs(self.fixture.time);
        let batches = [1, 5].map(|topic| CommitBatch {
            max_timestamp,
            length: 1_000,
            ..batch(partition(topic, 0), 10, None)
        });
        (0..objects).for_each(|_| self.fixture.commit_unchecked(batches.to_vec()));
    }

    pub fn ask(&mut self, job: JobId, mode: MergeMode, unfinished: usize) -> MergeAssignment {
        let state = &self.fixture.state;
        let request = AssignMerge {
            job,
            lease: state.lease(job).unwrap().epoch,
            objects: PlanMerge::ALL,
            unfinished,
            extents_max: self.extents_max,
            mode,
            inputs_max: None,
        };
        self.scheduler.assign(state, &request, (&Default::default(), state.time())).unwrap()
    }

    fn after(&mut self, hours: i64) -> MergeAssignment {
        self.fixture.time += hours * HOUR_MS + 1_000;
        self.fixture.apply(CommandBody::Tick);
        self.ask(JobId::MERGE, MergeMode::Background, 0)
    }

    /// Commits one object with the same extents, cut at their log starts, and reports the key compactions.
    pub fn commit(
        &mut self,
        MergeAssignment { plan, log_starts, compactions, .. }: &MergeAssignment,
    ) {
        let extents = plan.extents.iter().flat_map(|planned| {
            let first = planned
                .base_offset
                .max(log_starts.get(&planned.partition).copied().unwrap_or_default());
            let pieces =
                merged_pieces(planned.partition, (first, planned.last_offset), 1).into_iter();
            pieces.map(|piece| MergedExtent { length: planned.length, ..piece })
        });
        self.fixture.output += 1;
        let (job, lease, last) = (
            ASSISTANT,
            self.fixture.state.lease(ASSISTANT).unwrap().epoch,
            JobOutput(self.fixture.output),
        );
        let (inputs, extents) =
            (plan.inputs.iter().map(|input| input.id).collect(), extents.collect());
        let output = CommitMerge {
            lease,
            output: last,
            attempt: Attempt(0),
            size: 1 << 20,
            level: plan.level,
            inputs,
            extents,
        };
        self.fixture.apply(CommandBody::CommitOutput(CommitOutput { job, output }));
        let clean_until = plan.extents.last().unwrap().last_offset.plus(1);
        let compacted = compactions.iter().map(|(&partition, planned)| CompactedPartition {
            partition,
            clean_until,
            expired_until: planned.expired_until,
            has_new_tombstones: true,
        });
        let finish = CommandBody::FinishMerge(FinishMerge {
            job,
            lease,
            first: last,
            last,
            compacted: compacted.collect(),
        });
        for _ in 0..2 {
            assert_eq!(self.fixture.apply(finish.clone()), CommandReply::MergeFinished(Ok(())));
        }
    }
}

fn places(assigned: &MergeAssignment) -> BTreeSet<(PartitionId, Offset)> {
    assigned.plan.extents.iter().map(|extent| (extent.partition, extent.base_offset)).collect()
}

#[test]
fn compactors_get_disjoint_extents_which_are_free_again_after_a_failure_or_the_end_of_a_lease() {
    let mut leader = Leader::new(13, &[]);
    leader.write(64);
    assert_eq!(leader.ask(ASSISTANT, MergeMode::Background, 0).plan.extents, [], "nobody is busy");
    let turns =
        [(JobId::MERGE, 0), (ASSISTANT, 0), (ASSISTANT, 1), (JobId::MERGE, 1), (ASSISTANT, 2)];
    let all =
        turns.map(|(job, unfinished)| places(&leader.ask(job, MergeMode::Background, unfinished)));
    assert_eq!(all.each_ref().map(BTreeSet::len), [32, 32, 32, 32, 0]);
    assert_eq!(all.iter().flatten().collect::<BTreeSet<_>>().len(), 128);
    assert_eq!(leader.scheduler.overview(&leader.fixture.state).vacancy, Some(JobId(102)));

    let lease = leader.fixture.state.lease(ASSISTANT).unwrap().epoch;
    leader.fixture.apply(CommandBody::ReleaseLease(ReleaseLease { job: ASSISTANT, lease }));
    leader.ask(JobId::MERGE, MergeMode::Failed, 0);
    let again = [0, 1, 2, 3]
        .map(|unfinished| places(&leader.ask(JobId::MERGE, MergeMode::Background, unfinished)));
    assert_eq!(again, all[..4]);
}

#[test]
fn background_merges_leave_out_records_that_expire_within_minutes() {
    use MergeMode::{Background, Now};
    for (minutes, mode, is_merged) in
        [(10, Background, false), (10, Now, true), (20, Background, true)]
    {
        let retention_ms = (minutes * 60_000).to_string();
        let mut leader = Leader::new(15, &[("retention.ms", &retention_ms)]);
        leader.extents_max = 128;
        leader.write(64);
        let planned = places(&leader.ask(JobId::MERGE, mode, 0));
        let has = |topic| planned.contains(&(partition(topic, 0), Offset(0)));
        assert_eq!([has(1), has(5)], [true, is_merged], "{minutes} minutes");
    }
}

#[test]
fn nobody_assists_a_command_or_a_cluster_of_an_earlier_level() {
    for (level, mode) in [(13, MergeMode::Now), (12, MergeMode::Background)] {
        let mut leader = Leader::new(level, &[]);
        leader.write(64);
        assert_eq!(leader.ask(JobId::MERGE, mode, 0).plan.extents.len(), 32);
        assert_eq!(leader.scheduler.overview(&leader.fixture.state).vacancy, None);
        assert_eq!(leader.ask(ASSISTANT, MergeMode::Background, 0).plan.extents, []);
    }
}

#[test]
fn key_compaction_waits_for_the_segment_the_ratio_and_the_least_lag_but_not_beyond_the_greatest() {
    let hours = |hours: i64| (hours * HOUR_MS).to_string();
    // The second record is a third of the partition.
    for (level, config, ratio, expected) in [
        (13, ("segment.ms", hours(3)), "0.3", [Some(3), Some(3)]),
        (13, ("segment.ms", hours(3)), "0.4", [Some(3), None]),
        (13, ("segment.bytes", "2000".into()), "0", [Some(1), Some(2)]),
        (13, ("min.compaction.lag.ms", hours(5)), "0", [Some(5), Some(5)]),
        (13, ("max.compaction.lag.ms", hours(8)), "1", [Some(2), Some(6)]),
        (12, ("max.compaction.lag.ms", hours(1)), "0", [None, None]),
    ] {
        let common = [
            ("cleanup.policy", "compact"),
            ("segment.ms", &hours(2)),
            ("min.cleanable.dirty.ratio", ratio),
            (config.0, &config.1),
        ];
        let mut leader = Leader::new(level, &common);
        let due = [2, 1].map(|objects| {
            leader.write(objects);
            let (hour, assigned) = (1..9)
                .map(|hour| (hour, leader.after(1)))
                .find(|(_, one)| !one.compactions.is_empty())?;
            leader.commit(&assigned);
            Some(hour)
        });
        assert_eq!(due, expected, "{config:?} {ratio}");
    }
}

#[test]
fn a_key_compaction_with_a_refused_output_does_not_count() {
    let mut leader = Leader::new(13, &[("cleanup.policy", "compact"), ("segment.ms", "1")]);
    leader.write(2);
    let compaction = leader.after(0);
    leader.commit(&leader.fixture.state.extents_in(&[ObjectId(0)]).into());
    leader.commit(&compaction);
    assert_eq!(leader.fixture.state.compactions.get(partition(5, 0)), Default::default());
}

#[test]
fn each_kind_of_dead_records_is_purged_after_half_of_the_deadline() {
    let mut leader = Leader::new(12, &[("retention.ms", "-1")]);
    leader.write(3);
    assert_eq!(leader.after(100).plan.inputs, []);
    leader.fixture.apply(CommandBody::RaiseFeatureLevel { to: FeatureLevel(13) });
    let untracked = leader.after(0);
    assert_ne!(
        untracked.topics[&TopicId(1)].retention_class,
        untracked.topics[&TopicId(5)].retention_class
    );
    leader.commit(&untracked);
    let deletions: [fn(&mut Leader); 4] = [
        |leader| assert!(leader.fixture.trim(partition(5, 0), 3).is_ok()),
        |leader| assert!(leader.fixture.trim(partition(5, 0), 10).is_ok()),
        |leader| assert!(leader.fixture.delete_topic(1)),
        |leader| leader.write(1),
    ];
    for delete in deletions {
        assert_eq!(leader.after(100).plan.inputs, []);
        delete(&mut leader);
        leader.fixture.reload();
        assert_eq!(leader.after(11).plan.inputs, []);
        assert_eq!(leader.fixture.state.merge_backlog().purge_age_ms / HOUR_MS, 11);
        let purge = leader.after(1);
        leader.commit(&purge);
        assert!(
            leader
                .fixture
                .state
                .objects
                .iter()
                .all(|(_, one)| one.references == 0 || one.dead_since == ObjectEntry::ALL_LIVE)
        );
    }
}

#[test]
fn a_deletion_during_a_merge_marks_its_output() {
    for log_start in [3, 10] {
        let mut leader = Leader::new(13, &[]);
        leader.write(2);
        let purge = leader.after(12);
        leader.fixture.trim(partition(5, 0), log_start).unwrap();
        leader.commit(&purge);
        assert_eq!(leader.after(12).plan.inputs.len(), 1);
    }
}

/// Hourly key compactions with trims and purges.
pub(in crate::tests) fn rewrites_log() -> Vec<Command> {
    let mut leader =
        Leader::new(13, &[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1")]);
    for hour in 0..60 {
        leader.write(1);
        leader.fixture.trim(partition(5, 0), hour * 3).unwrap();
        // A full plan leaves the end of its survey to the next request.
        let mut assigned = [1, 0].into_iter().map(|hours| leader.after(hours));
        let assigned = assigned.find(|one| !one.plan.extents.is_empty()).unwrap();
        leader.commit(&assigned);
        let progress = leader.fixture.state.compactions.get(partition(5, 0));
        assert!(progress.waiting.len() <= 8);
        assert!(
            (hour - 32..=(hour - 23).max(0)).contains(&(progress.expired_until.0 / 10))
                || hour < 45,
            "{hour}: {progress:?}"
        );
    }
    leader.fixture.delete_topic(5);
    assert_eq!(leader.fixture.state.compactions.get(partition(5, 0)), Default::default());
    leader.fixture.log
}

#[test]
fn frequent_key_compactions_keep_the_state_small_and_expire_tombstones_in_time() {
    assert!(!rewrites_log().is_empty());
}

//! Passes of several ranges. Plans are small here, so a few hundred partitions stand for very many.

use ottla_control_api::MergeCursor;

use super::*;
use crate::merge_plan::DEPTH_MAX;
use crate::tables::object_index::LEVEL_MAX;

const WIDE: i32 = 200;

impl Cluster {
    fn wide() -> Self {
        let mut cluster = Self { extents_max: 10 * DEPTH_MAX, ..Self::new() };
        cluster.fixture.create_topic(6, "wide", WIDE).unwrap();
        cluster
    }

    /// Writes a record to each of these partitions, in objects of a level that have 100 partitions at most.
    fn write_at(&mut self, level: u8, partitions: impl IntoIterator<Item = i32>) {
        let batches: Vec<_> =
            partitions.into_iter().map(|index| batch(partition(6, index), 1, None)).collect();
        for some in batches.chunks(100) {
            let object = self.fixture.state.tracker.counters.next_object;
            self.fixture.commit_unchecked(some.to_vec());
            if level > 0 {
                self.merge(&MergePlan { level, ..self.fixture.state.extents_in(&[object]) });
            }
        }
    }

    fn live_at(&self, level: u8) -> usize {
        let objects = self.fixture.state.objects.iter();
        objects.filter(|(_, object)| object.level == level && object.references > 0).count()
    }
}

#[test]
fn a_pass_joins_the_extents_of_each_partition_although_they_exceed_a_plan() {
    for level in 0..LEVEL_MAX {
        let mut cluster = Cluster::wide();
        (0..INPUTS_MIN).for_each(|_| cluster.write_at(level, 0..WIDE));
        assert_eq!(cluster.settle(), 10);
        assert_eq!((cluster.extents(), cluster.live_at(level + 1)), (WIDE as usize, 10));
        cluster.fixture.state.check().unwrap();
    }
}

#[test]
fn objects_of_the_last_level_are_not_written_again() {
    let mut cluster = Cluster::wide();
    (0..DEPTH_MAX).for_each(|_| cluster.write_at(LEVEL_MAX, 0..2));
    assert_eq!(cluster.settle(), 0);
}

#[test]
fn many_objects_with_little_to_join_wait_and_are_surveyed_once() {
    let mut cluster = Cluster::wide();
    (0..INPUTS_MIN / 2).for_each(|_| cluster.write_at(1, 0..WIDE));
    cluster.extents_max = 4_000;
    assert_eq!((cluster.live_at(1), cluster.settle()), (INPUTS_MIN, 0));
    cluster.extents_max = 100;
    assert!(cluster.step().is_last(), "a survey would need many steps");
}

#[test]
fn a_survey_finds_a_busy_partition_behind_quiet_ones() {
    let mut cluster = Cluster::wide();
    (0..10).for_each(|_| cluster.write_at(1, 0..WIDE));
    (0..INPUTS_MIN).for_each(|_| cluster.write_at(1, [WIDE - 1]));
    assert_eq!(cluster.plan().level, 2);
    assert!(matches!(cluster.step().cursors[&1], MergeCursor::Survey { .. }));
    cluster.settle();
    assert_eq!(cluster.live_at(1), 0);
}

#[test]
fn small_objects_of_different_partitions_are_merged() {
    let mut cluster = Cluster::wide();
    (0..INPUTS_MIN as i32).for_each(|index| cluster.write_at(1, [index]));
    assert_eq!((cluster.settle(), cluster.live_at(2)), (1, 1));
}

#[test]
fn a_backlog_is_merged_in_passes_of_bounded_depth() {
    let mut cluster = Cluster::wide();
    (0..3 * DEPTH_MAX).for_each(|_| cluster.write_at(2, 0..20));
    for _ in 0..6 {
        assert_eq!(cluster.step().plan.inputs.len(), DEPTH_MAX);
    }
    assert_eq!(cluster.extents(), 3 * 20);
}

#[test]
fn brokers_objects_do_not_wait_for_the_end_of_a_higher_pass() {
    let mut cluster = Cluster::wide();
    (0..INPUTS_MIN).for_each(|_| cluster.write_at(2, 0..WIDE));
    assert_eq!(cluster.step().plan.level, 3);
    (0..INPUTS_MIN).for_each(|_| cluster.write_at(0, [0]));
    assert_eq!([(); 2].map(|()| cluster.step().plan.level), [1, 3]);
}

#[test]
fn merges_end_with_lost_or_foreign_cursors() {
    let (newest, from) = (ObjectId(u64::MAX), partition(6, i32::MAX));
    for foreign in [
        MergeCursor::Pass { newest, from },
        MergeCursor::Survey { newest, from },
        MergeCursor::Idle { newest },
    ] {
        let mut cluster = Cluster::wide();
        (0..INPUTS_MIN).for_each(|_| cluster.write_at(1, 0..WIDE));
        cluster.step();
        cluster.fixture.reload();
        cluster.cursors = (0..=u8::MAX).map(|level| (level, foreign)).collect();
        cluster.settle();
        cluster.settle();
        assert_eq!(cluster.extents(), WIDE as usize, "{foreign:?}");
    }
}

#[test]
fn segments_follow_the_topic_within_a_bound_on_their_number() {
    const WEEK: i64 = 604_800_000;
    for (retention, segment, expected) in
        [(30_000, 1_000, 1_000), (WEEK, 1, 60_480), (-1, 1, WEEK), (i64::MAX, 1, WEEK)]
    {
        let mut cluster = Cluster::wide();
        let changes = [("retention.ms", retention), ("segment.ms", segment)];
        let changes = changes.map(|(name, ms)| (name.to_owned(), Some(ms.to_string()))).into();
        let change =
            ChangeTopicConfigs { topic: TopicId(6), changes, expected: Default::default() };
        cluster.fixture.apply(CommandBody::ChangeTopicConfigs(change));
        (0..INPUTS_MIN).for_each(|_| cluster.write_at(0, [0]));
        assert_eq!(cluster.step().segment_ms, [(TopicId(6), expected)].into());
    }
}

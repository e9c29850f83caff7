//! The size of the pass over brokers' objects, and the merges that it saves.

use ottla_control_api::{AssignMerge, MergeAssignment, MergeConfigs, MergeMode};

use super::scheduler::Leader;
use super::*;
use crate::merge_plan::MergeScheduler;

const OBJECT_BYTES: u32 = 8_000_000;

/// A leader with a topic whose partitions all have the same share of each object.
struct EvenLoad {
    fixture: Fixture,
    partitions: i32,
}

impl EvenLoad {
    fn new(partitions: i32, objects: usize) -> Self {
        Self::at_level(13, partitions, objects)
    }

    fn at_level(level: u16, partitions: i32, objects: usize) -> Self {
        let mut fixture = Leader::new(level, &[]).fixture;
        fixture.create_topic(6, "even", partitions).unwrap();
        let length = OBJECT_BYTES / partitions as u32;
        let of_partition = |index| CommitBatch { length, ..batch(partition(6, index), 10, None) };
        for _ in 0..objects {
            fixture.commit_unchecked((0..partitions).map(of_partition).collect());
        }
        Self { fixture, partitions }
    }

    /// Makes the cluster's size this multiple of `ottla.merge.large.from.bytes`, in percent.
    fn at_percent_of_large(mut self, percent: u64) -> Self {
        let large_from = self.fixture.state.objects.index().bytes * 100 / percent;
        let changes = [(MergeConfigs::LARGE_FROM.to_owned(), Some(large_from.to_string()))].into();
        let change = ChangeEntityConfigs::new([(EntityKind::Broker, None)].into(), changes);
        self.fixture.apply_unchecked(CommandBody::ChangeEntityConfigs(change));
        self
    }

    /// The first merge when only the `old` first objects have reached `merge.age`.
    fn first_merge(&self, old: usize, inputs_max: Option<usize>) -> MergeAssignment {
        let state = &self.fixture.state;
        let first_young = state.known_objects(None, usize::MAX).get(old).map(|object| object.id);
        let request = AssignMerge {
            job: JobId::MERGE,
            lease: state.lease(JobId::MERGE).unwrap().epoch,
            objects: PlanMerge {
                before: first_young.unwrap_or(ObjectId(u64::MAX)),
                except: vec![],
            },
            unfinished: 0,
            extents_max: EXTENTS_MAX,
            mode: MergeMode::Background,
            inputs_max,
        };
        let clocks = (&Default::default(), state.time());
        let assigned = MergeScheduler::default().assign(state, &request, clocks).unwrap();
        assert_eq!(
            assigned.plan.extents.len(),
            assigned.plan.inputs.len() * self.partitions as usize
        );
        assigned
    }
}

#[test]
fn a_pass_waits_for_a_full_extent_of_each_partition_only_while_that_is_coming() {
    let load = EvenLoad::new(400, 300);
    let inputs = |old, inputs_max| load.first_merge(old, inputs_max).plan.inputs.len();
    // 400 partitions of 1.9 MiB are 100 objects.
    assert_eq!([inputs(50, Some(288)), inputs(100, Some(288))], [0, 100]);
    assert_eq!(inputs(300, Some(288)), 100, "a backlog");
    assert_eq!([inputs(50, Some(66)), inputs(50, None)], [34, 34], "a small or old compactor");
    let ending = EvenLoad::new(400, 60);
    assert_eq!(ending.first_merge(50, Some(288)).plan.inputs.len(), 34);
}

#[test]
fn a_growing_cluster_writes_long_extents_where_they_take_no_further_merge() {
    for (partitions, percent, inputs, is_large) in [
        (40, 5, 34, false),
        (40, 7, 67, true),
        (40, 200, 67, true),
        // Full extents with one merge are better than long ones with two, until the cluster needs those.
        (400, 7, 100, false),
        (400, 200, 34, false),
    ] {
        let load = EvenLoad::new(partitions, 200).at_percent_of_large(percent);
        let assigned = load.first_merge(200, Some(288));
        let found = (assigned.plan.inputs.len(), assigned.is_large);
        assert_eq!(found, (inputs, is_large), "{partitions} partitions at {percent} %");
    }
}

#[test]
fn a_pass_waits_longer_than_the_age_if_the_young_objects_show_the_pace() {
    // 100 objects are needed, and 30 come within the age.
    let inputs = |objects| EvenLoad::new(400, objects).first_merge(50, Some(288)).plan.inputs.len();
    assert_eq!([inputs(80), inputs(70)], [0, 34]);
}

#[test]
fn with_index_objects_one_merge_into_large_objects_finishes_a_cluster_of_any_size() {
    for percent in [7, 200, 10_000] {
        let load = EvenLoad::at_level(16, 400, 200).at_percent_of_large(percent);
        let assigned = load.first_merge(200, Some(288));
        assert_eq!((assigned.plan.inputs.len(), assigned.is_large), (100, true), "{percent} %");
    }
}

#[test]
fn with_index_objects_long_extents_are_not_worth_short_reads() {
    let inputs = |partitions, inputs_max| {
        let load = EvenLoad::at_level(16, partitions, 700).at_percent_of_large(200);
        load.first_merge(700, Some(inputs_max)).plan.inputs.len()
    };
    // Long extents of 100 partitions are 166 objects, which 4 GiB would read in windows of under 1 MiB.
    assert_eq!([inputs(40, 288), inputs(100, 288), inputs(100, 2_560)], [67, 34, 166]);
}

#[test]
fn full_objects_with_full_extents_are_not_merged_again() {
    let mut cluster = Cluster::new();
    let rounds = 10;
    for _ in 0..rounds {
        (0..INPUTS_MIN).for_each(|_| cluster.write(0..PARTITIONS));
        cluster.settle();
    }
    let written = (rounds * INPUTS_MIN) as u64 * PARTITIONS as u64 * u64::from(BATCH_BYTES);
    assert_eq!(cluster.rewritten, written);
}

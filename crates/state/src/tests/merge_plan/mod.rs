//! The planner of merges: it converges, and writes no byte too often.

mod first_pass;
pub(super) mod indexes;
mod pace;
mod ranges;
pub(super) mod scheduler;
mod transitions;

use ottla_control_api::{
    KnownObject, MERGED_OBJECT_BYTES, MERGED_OBJECT_EXTENTS, MergeCursors, MergePlan, MergeStep,
    PlanMerge,
};
use ottla_env::Random;
use ottla_format::command::*;
use ottla_model::*;
use proptest::prelude::*;

use super::fixture::*;
use crate::merge_plan::{EXTENTS_MAX, INPUTS_MIN};
use crate::tables::object_index::DEAD_BYTES_MIN;

const PARTITIONS: i32 = 8;
/// Bytes of a batch in these tests.
const BATCH_BYTES: u32 = 2_000_000;

struct Cluster {
    fixture: Fixture,
    /// Bytes that merges wrote.
    rewritten: u64,
    cursors: MergeCursors,
    extents_max: usize,
}

impl Cluster {
    fn new() -> Self {
        let mut fixture = Fixture::new();
        fixture.create_topic(5, "merged", PARTITIONS).unwrap();
        Self { fixture, rewritten: 0, cursors: MergeCursors::new(), extents_max: EXTENTS_MAX }
    }

    /// Commits an object with a batch for each partition in the list, in order.
    fn write(&mut self, partitions: impl IntoIterator<Item = i32>) {
        let batches = partitions.into_iter().map(|index| CommitBatch {
            length: BATCH_BYTES,
            ..batch(partition(5, index), 10, None)
        });
        self.fixture.commit_unchecked(batches.collect());
    }

    fn plan(&self) -> MergePlan {
        let before = ObjectId(u64::MAX);
        self.fixture.state.plan_merge(&PlanMerge { before, except: vec![] })
    }

    /// Carries out a plan as the compactor does.
    fn merge(&mut self, plan: &MergePlan) {
        let mut outputs: Vec<Vec<MergedExtent>> = vec![vec![]];
        let mut position = 64;
        for planned in &plan.extents {
            let extents = outputs.last().unwrap().len();
            if position > MERGED_OBJECT_BYTES || extents >= MERGED_OBJECT_EXTENTS {
                outputs.push(vec![]);
                position = 64;
            }
            let output = outputs.last_mut().unwrap();
            let records = (planned.last_offset.0 - planned.base_offset.0 + 1) as u32;
            let continued = output.last_mut().filter(|last| {
                last.partition == planned.partition
                    && last.last_offset().plus(1) == planned.base_offset
            });
            match continued {
                Some(last) => {
                    last.last_offset_delta += records;
                    last.length += planned.length;
                }
                None => output.push(MergedExtent {
                    partition: planned.partition,
                    base_offset: planned.base_offset,
                    last_offset_delta: records - 1,
                    max_timestamp: planned.max_timestamp,
                    flags: ExtentFlags::FINAL_HEADERS,
                    position: BytePosition(position),
                    length: planned.length,
                }),
            }
            position += u64::from(planned.length);
            self.rewritten += u64::from(planned.length);
        }
        for extents in outputs {
            let size = 64 + extents.iter().map(|e| u64::from(e.length)).sum::<u64>();
            let inputs = plan.inputs.iter().map(|object| object.id.0);
            let command = self.fixture.merge_command(inputs, extents);
            let command = CommitMerge { size, level: plan.level, ..command };
            self.fixture.apply_unchecked(CommandBody::CommitMerge(command));
        }
    }

    /// Carries out the planner's next step.
    fn step(&mut self) -> MergeStep {
        let request = PlanMerge { before: ObjectId(u64::MAX), except: vec![] };
        let step = self.fixture.state.next_merge(&request, self.cursors.clone(), self.extents_max);
        let plan = &step.plan;
        assert!(plan.inputs.is_sorted_by_key(|object| object.id));
        assert!(plan.extents.is_sorted_by_key(|e| (e.partition, e.base_offset)));
        assert!(plan.extents.len() <= self.extents_max);
        if !plan.inputs.is_empty() {
            self.merge(plan);
        }
        self.cursors = step.cursors.clone();
        step
    }

    /// Merges until there is nothing to merge. Returns the number of merges.
    fn settle(&mut self) -> usize {
        let mut merges = 0;
        for _ in 0..200 {
            let step = self.step();
            if step.is_last() {
                return merges;
            }
            merges += usize::from(!step.plan.inputs.is_empty());
        }
        panic!("merges without an end");
    }

    fn extents(&self) -> usize {
        self.fixture.state.topics.partitions().map(|(_, p)| p.extents().len()).sum()
    }
}

#[test]
fn few_young_or_excepted_objects_are_left_alone() {
    let mut cluster = Cluster::new();
    (1..INPUTS_MIN).for_each(|_| cluster.write(0..PARTITIONS));
    assert_eq!(cluster.plan().inputs, []);
    cluster.write(0..PARTITIONS);
    assert_eq!(cluster.plan().inputs.len(), INPUTS_MIN);
    let plan = |before, except| {
        let request = PlanMerge { before: ObjectId(before), except };
        cluster.fixture.state.plan_merge(&request).inputs.len()
    };
    assert_eq!(plan(5, vec![]), 0);
    assert_eq!(plan(u64::MAX, vec![ObjectId(3)]), 0);
}

#[test]
fn a_merge_leaves_one_extent_for_each_partition_and_output() {
    let mut cluster = Cluster::new();
    (0..INPUTS_MIN).for_each(|_| cluster.write(0..PARTITIONS));
    assert_eq!(cluster.extents(), INPUTS_MIN * PARTITIONS as usize);
    assert_eq!(cluster.settle(), 1);
    // One more where an output ends inside a partition.
    assert!(cluster.extents() < 2 * PARTITIONS as usize, "{} extents", cluster.extents());
}

#[test]
fn a_large_object_is_merged_again_when_most_of_it_is_dead() {
    let mut cluster = Cluster::new();
    cluster.write(0..PARTITIONS);
    assert!(u64::from(BATCH_BYTES) * PARTITIONS as u64 > DEAD_BYTES_MIN);
    assert_eq!(cluster.plan().inputs, []);
    for index in 0..PARTITIONS / 2 + 1 {
        let end = cluster.fixture.state.bounds(partition(5, index)).unwrap().high_watermark;
        cluster.fixture.trim(partition(5, index), end.0).unwrap();
    }
    assert_eq!(cluster.plan().inputs.len(), 1);
    assert_eq!(cluster.settle(), 1);
}

/// Otherwise every later plan would begin with the first of them, and end there.
#[test]
fn two_objects_with_very_many_extents_are_merged() {
    let mut cluster = Cluster::new();
    let partitions = EXTENTS_MAX as i32 * 3 / 5;
    cluster.fixture.create_topic(6, "wide", partitions).unwrap();
    for _ in 0..2 {
        let batches = (0..partitions).map(|index| batch(partition(6, index), 1, None));
        cluster.fixture.commit_unchecked(batches.collect());
    }
    let sizes =
        [(); 2].map(|()| cluster.step().plan).map(|plan| (plan.inputs.len(), plan.extents.len()));
    assert_eq!(sizes, [(2, EXTENTS_MAX), (2, 2 * partitions as usize - EXTENTS_MAX)]);
}

/// Their outputs are small in bytes, and have many extents.
#[test]
fn merges_of_very_many_partitions_end() {
    let mut cluster = Cluster::new();
    let partitions = 3 * MERGED_OBJECT_EXTENTS as i32 / 2;
    cluster.fixture.create_topic(6, "wide", partitions).unwrap();
    for _ in 0..3 {
        for _ in 0..INPUTS_MIN {
            let batches = (0..partitions).map(|index| batch(partition(6, index), 1, None));
            cluster.fixture.commit_unchecked(batches.collect());
        }
        assert!(cluster.settle() <= 2);
    }
    cluster.fixture.state.check().unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(6))]

    #[test]
    fn merges_end_and_write_a_byte_in_full_extents_once(seed in any::<u64>()) {
        let random = Random::seeded(seed);
        let mut cluster = Cluster::new();
        let mut written = 0;
        for _ in 0..30 {
            for _ in 0..1 + random.below(60) {
                let partitions: Vec<i32> = (0..PARTITIONS).filter(|_| random.chance(0.5)).collect();
                written += partitions.len() as u64 * u64::from(BATCH_BYTES);
                cluster.write(partitions);
            }
            if random.chance(0.3) {
                let id = partition(5, random.below(PARTITIONS as u64) as i32);
                let end = cluster.fixture.state.bounds(id).unwrap().high_watermark;
                let log_start = random.below(end.0 as u64 + 1) as i64;
                cluster.fixture.trim(id, log_start).unwrap();
            }
            cluster.settle();
        }
        prop_assert_eq!(cluster.settle(), 0);
        cluster.fixture.state.check().unwrap();
        // The last output of a merge is small and comes in once more. So does what trims leave.
        let most = written * 5 / 4;
        prop_assert!(cluster.rewritten <= most, "{} of {written} bytes", cluster.rewritten);
    }
}

#[test]
fn the_storage_of_a_topic_is_counted_by_level_and_objects_come_in_pages() {
    let mut cluster = Cluster::new();
    cluster.fixture.create_topic(6, "empty", 3).unwrap();
    for _ in 0..INPUTS_MIN {
        cluster.write([0, 1]);
    }
    let plan = cluster.plan();
    cluster.merge(&plan);
    cluster.write([3]);
    let state = &cluster.fixture.state;

    let topics = state.topic_storage(None, u64::MAX);
    assert_eq!(
        topics.iter().map(|topic| topic.name.as_str()).collect::<Vec<_>>(),
        ["first", "merged", "empty"]
    );
    let bytes = |level: usize| topics[1].levels[level].bytes / u64::from(BATCH_BYTES);
    assert_eq!((bytes(0), bytes(1), bytes(2)), (1, 2 * INPUTS_MIN as u64, 0));
    assert_eq!(topics[1].levels[0].extents, 1);
    assert_eq!((topics[1].partitions, topics[2].partitions), (PARTITIONS as u64, 3));
    assert_eq!(state.topic_storage(None, 1), topics[..2]);
    assert_eq!(state.topic_storage(Some(topics[1].topic), 1), topics[2..]);

    let all = state.known_objects(None, usize::MAX);
    assert_eq!(all.len(), state.objects().len());
    assert_eq!(all.iter().filter(|object| object.condemned_at.is_some()).count(), INPUTS_MIN);
    let mut paged = Vec::new();
    while let page = state.known_objects(paged.last().map(|object: &KnownObject| object.id), 7)
        && !page.is_empty()
    {
        paged.extend(page);
    }
    assert_eq!(paged, all);

    let live: Vec<_> = all.iter().filter(|object| object.extents > 0).collect();
    let numbers: Vec<ObjectId> = all.iter().rev().map(|object| object.id).collect();
    let plan = state.extents_in(&numbers);
    assert_eq!(
        plan.inputs.iter().map(|input| input.id).collect::<Vec<_>>(),
        live.iter().map(|object| object.id).collect::<Vec<_>>()
    );
    assert_eq!(plan.extents.len() as u32, live.iter().map(|object| object.extents).sum::<u32>());
}

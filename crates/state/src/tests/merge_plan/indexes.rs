//! Index objects: the real scheduler and state machine, with a compactor that keeps the lists in memory.

use std::collections::BTreeMap;

use ottla_control_api::topic_configs::{STORAGE_CLASS, STORAGE_CLASS_AFTER};
use ottla_control_api::{AssignMerge, MergeAssignment, MergeConfigs, MergeMode, PlannedWork};
use ottla_format::state::{ExtentEntry, ExtentLocation, ObjectEntry};

use super::scheduler::{HOUR_MS, Leader};
use super::*;
use crate::merge_plan::MergeScheduler;

const EXTENT_BYTES: u32 = 2_000_000;
const WIDTH: i32 = 10;
const TOPICS: [u128; 2] = [6, 7];

struct IndexingCluster {
    fixture: Fixture,
    scheduler: MergeScheduler,
    /// By position, which is unique among all index objects.
    lists: Vec<Vec<ListedExtent>>,
    inputs_max: Option<usize>,
}

impl IndexingCluster {
    /// A pass has to save 20 extents.
    fn new(level: u16) -> Self {
        let mut fixture = Leader::new(level, &[]).fixture;
        TOPICS.iter().for_each(|id| fixture.create_topic(*id, &format!("t{id}"), WIDTH).unwrap());
        let changes = [(MergeConfigs::LARGE_FROM.to_owned(), Some((640 << 20).to_string()))].into();
        let change = ChangeEntityConfigs::new([(EntityKind::Broker, None)].into(), changes);
        fixture.apply(CommandBody::ChangeEntityConfigs(change));
        Self { fixture, scheduler: Default::default(), lists: Vec::new(), inputs_max: Some(32) }
    }

    fn configure(&mut self, topic: u128, configs: &[(&str, &str)]) {
        let changes =
            configs.iter().map(|(name, value)| (name.to_string(), Some(value.to_string())));
        self.fixture.apply(CommandBody::ChangeTopicConfigs(ChangeTopicConfigs {
            topic: TopicId(topic),
            changes: changes.collect(),
            expected: Default::default(),
        }));
    }

    /// Adds finished objects, each with ten records of every partition.
    fn write(&mut self, objects: usize) {
        for _ in 0..objects {
            let max_timestamp = TimestampMs(self.fixture.time);
            let ids = TOPICS.iter().flat_map(|id| (0..WIDTH).map(|index| partition(*id, index)));
            let batches = ids.map(|id| CommitBatch {
                length: EXTENT_BYTES,
                max_timestamp,
                ..batch(id, 10, None)
            });
            self.fixture.commit_unchecked(batches.collect());
            let plan = self.fixture.state.extents_in(&[self.fixture.state.objects.last().unwrap()]);
            self.carry_out(&MergePlan { level: 1, ..plan }.into());
        }
    }

    fn lease(&self) -> LeaseEpoch {
        self.fixture.state.lease(JobId::MERGE).unwrap().epoch
    }

    fn ask(&mut self, mode: MergeMode) -> MergeAssignment {
        let request = AssignMerge {
            job: JobId::MERGE,
            lease: self.lease(),
            objects: PlanMerge::ALL,
            unfinished: 0,
            extents_max: EXTENTS_MAX,
            mode,
            inputs_max: self.inputs_max,
        };
        let state = &self.fixture.state;
        self.scheduler.assign(state, &request, (&Default::default(), state.time())).unwrap()
    }

    /// Does all work that is due after a time. Returns its kinds.
    fn after(&mut self, ms: i64) -> Vec<PlannedWork> {
        self.fixture.time += ms + 61_000;
        self.fixture.apply(CommandBody::Tick);
        self.settle(MergeMode::Background)
    }

    fn settle(&mut self, mode: MergeMode) -> Vec<PlannedWork> {
        let mut done = Vec::new();
        for _ in 0..500 {
            let assigned = self.ask(mode.clone());
            if !assigned.has_more {
                return done;
            } else if !assigned.plan.extents.is_empty() {
                done.push(assigned.plan.work());
                self.carry_out(&assigned);
            }
        }
        panic!("work without an end: {done:?}");
    }

    fn carry_out(&mut self, assigned: &MergeAssignment) {
        let plan = &assigned.plan;
        let job = JobId::MERGE;
        let lease = self.lease();
        if plan.work() == PlannedWork::OpenIndex {
            let lists = plan.extents.iter().map(|indexed| OpenedList {
                partition: indexed.partition,
                extents: self.lists[indexed.position.0 as usize].clone(),
            });
            let open = OpenIndex { job, lease, index: plan.inputs[0].id, lists: lists.collect() };
            for _ in 0..2 {
                self.fixture.apply(CommandBody::OpenIndex(open.clone()));
            }
            return;
        }
        self.fixture.output += 1;
        let last = JobOutput(self.fixture.output);
        let is_index = plan.work() == PlannedWork::WriteIndex;
        let extents = if is_index { self.indexed(assigned) } else { rewritten(assigned) };
        let bytes: u64 = extents.iter().map(|extent| u64::from(extent.length)).sum();
        let output = CommitMerge {
            lease,
            output: last,
            attempt: Attempt(0),
            size: if is_index { 1_000 } else { bytes + 200 },
            level: plan.level,
            inputs: plan.inputs.iter().map(|input| input.id).collect(),
            extents,
        };
        let commit = if is_index { CommandBody::CommitIndex } else { CommandBody::CommitOutput };
        self.fixture.apply(commit(CommitOutput { job, output }));
        let compacted = assigned.compactions.keys().map(|&partition| CompactedPartition {
            partition,
            clean_until: self.fixture.state.bounds(partition).unwrap().high_watermark,
            expired_until: Offset(0),
            has_new_tombstones: false,
        });
        let finish = FinishMerge { job, lease, first: last, last, compacted: compacted.collect() };
        self.fixture.apply_unchecked(CommandBody::FinishMerge(finish));
    }

    fn indexed(&mut self, assigned: &MergeAssignment) -> Vec<MergedExtent> {
        let indexed = assigned.indexed_extents().into_iter().map(|(extent, planned)| {
            let list = planned.iter().map(|planned| assigned.plan.listed(planned));
            self.lists.push(list.collect());
            MergedExtent { position: BytePosition(self.lists.len() as u64 - 1), ..extent }
        });
        indexed.collect()
    }

    /// The extents with live records, as a reader finds them.
    fn resolved(&self) -> Vec<(PartitionId, ExtentEntry)> {
        let mut found = Vec::new();
        for (id, partition) in self.fixture.state.topics.partitions() {
            let extents = partition.extents().iter().flat_map(|extent| match extent.location {
                ExtentLocation::Object { position, .. } if extent.is_indexed() => {
                    self.lists[position.0 as usize].iter().map(ExtentEntry::from).collect()
                }
                _ => vec![extent.clone()],
            });
            let live = extents.filter(|extent| extent.last_offset() >= partition.log_start);
            found.extend(live.map(|extent| (id, extent)));
        }
        found
    }

    fn live_objects(&self) -> BTreeMap<ObjectId, ObjectEntry> {
        let live = self.fixture.state.objects.iter().filter(|(_, object)| object.references > 0);
        live.map(|(id, object)| (id, *object)).collect()
    }

    fn extents(&self) -> u64 {
        self.fixture.state.size().extents
    }
}

/// The planned extents, one by one, without the records below their log starts.
fn rewritten(assigned: &MergeAssignment) -> Vec<MergedExtent> {
    let extents = assigned.plan.extents.iter().zip(0..).map(|(planned, at)| {
        let start = assigned.log_starts.get(&planned.partition).copied().unwrap_or_default();
        let base_offset = planned.base_offset.max(start);
        MergedExtent {
            base_offset,
            last_offset_delta: (planned.last_offset.0 - base_offset.0) as u32,
            flags: ExtentFlags::FINAL_HEADERS,
            position: BytePosition(60 + at * u64::from(EXTENT_BYTES)),
            ..planned.as_merged()
        }
    });
    extents.collect()
}

/// Eight objects, all in one index object.
fn indexed_cluster() -> IndexingCluster {
    let mut cluster = IndexingCluster::new(16);
    cluster.write(8);
    assert_eq!(cluster.after(0), [PlannedWork::WriteIndex]);
    cluster
}

/// Index objects that are trimmed, opened, written again and deleted with their topic.
pub(in crate::tests) fn indexing_log() -> Vec<Command> {
    let mut cluster = indexed_cluster();
    cluster.fixture.trim(partition(6, 3), 15).unwrap();
    cluster.after(12 * HOUR_MS);
    cluster.after(0);
    TOPICS.iter().for_each(|topic| assert!(cluster.fixture.delete_topic(*topic)));
    cluster.fixture.log
}

#[test]
fn a_pass_is_due_when_it_saves_enough_and_rewrites_no_record() {
    let mut cluster = IndexingCluster::new(16);
    let mut passes = Vec::new();
    for objects in 1..=12 {
        cluster.write(1);
        let before = cluster.resolved();
        let work = cluster.after(0);
        assert_eq!(cluster.resolved(), before);
        assert!(work.iter().all(|kind| *kind == PlannedWork::WriteIndex));
        passes.extend(work.first().map(|_| objects));
    }
    // Each pass saves as many extents as are indexed.
    assert_eq!(passes, [2, 4, 7, 11]);
    assert_eq!(cluster.extents(), 5 * 20);
    let digest = cluster.fixture.state.digest();
    cluster.fixture.reload();
    assert_eq!((cluster.fixture.state.digest(), cluster.fixture.state.check()), (digest, Ok(())));
}

#[test]
fn neither_an_earlier_level_nor_an_earlier_compactor_gets_an_index_object() {
    for (level, inputs_max) in [(15, Some(32)), (16, None)] {
        let mut cluster = IndexingCluster { inputs_max, ..IndexingCluster::new(level) };
        cluster.write(8);
        assert_eq!(cluster.after(0), []);
    }
}

#[test]
fn retention_frees_the_pinned_objects_without_an_opening_and_is_late_by_a_small_part() {
    let mut cluster = IndexingCluster::new(16);
    cluster.configure(6, &[("retention.ms", &(320 * HOUR_MS).to_string())]);
    cluster.configure(7, &[("retention.ms", &(32 * HOUR_MS).to_string())]);
    for _ in 0..8 {
        cluster.write(1);
        cluster.fixture.time += HOUR_MS / 4;
    }
    assert_eq!(cluster.after(0), [PlannedWork::WriteIndex; 2], "one for each retention");
    assert_eq!(cluster.extents(), 10 + 2 * 10, "an indexed extent spans a 32nd of its retention");
    cluster.fixture.time += 330 * HOUR_MS;
    cluster.fixture.apply(CommandBody::Tick);
    let trims = cluster.fixture.state.expired_records(None, usize::MAX).trims;
    cluster.fixture.apply(CommandBody::TrimPartitions(trims));
    assert_eq!(
        (cluster.live_objects().len(), cluster.fixture.state.size().lists.index_bytes),
        (0, 0)
    );
}

#[test]
fn a_deletion_within_a_list_is_purged_by_its_own_deadline() {
    for log_start in [5, 15, 20, 80] {
        let mut cluster = indexed_cluster();
        cluster.fixture.trim(partition(6, 3), log_start).unwrap();
        assert!(!cluster.after(11 * HOUR_MS).contains(&PlannedWork::Merge));
        assert_eq!(cluster.fixture.state.merge_backlog().purge_age_ms / HOUR_MS, 11);
        let work = cluster.after(HOUR_MS);
        assert_eq!(work[0], PlannedWork::OpenIndex);
        let is_clean = |object: &ObjectEntry| object.dead_since == ObjectEntry::ALL_LIVE;
        assert!(cluster.live_objects().values().all(is_clean), "log start {log_start}");
        let kept = 160 - log_start as u64 / 10;
        let bytes: u64 = cluster.live_objects().values().map(|object| object.live_bytes).sum();
        assert_eq!(bytes, kept * u64::from(EXTENT_BYTES));
        cluster.after(0);
        assert!(cluster.extents() <= 20, "the rest is listed again");
    }
}

#[test]
fn trims_within_lists_free_their_objects_at_once() {
    let mut cluster = indexed_cluster();
    for id in TOPICS.iter().flat_map(|topic| (0..WIDTH).map(|index| partition(*topic, index))) {
        cluster.fixture.trim(id, 70).unwrap();
    }
    assert_eq!(cluster.after(0), [PlannedWork::OpenIndex]);
    assert_eq!(cluster.live_objects().len(), 1);
}

#[test]
fn a_shorter_retention_reaches_the_records_within_a_list() {
    let two_hours = (2 * HOUR_MS).to_string();
    for config in [("retention.ms", &*two_hours), ("retention.bytes", "4000000")] {
        let mut cluster = IndexingCluster::new(16);
        TOPICS.iter().for_each(|topic| cluster.configure(*topic, &[("retention.ms", "-1")]));
        for _ in 0..8 {
            cluster.fixture.time += HOUR_MS;
            cluster.write(1);
        }
        assert_eq!(cluster.after(0), [PlannedWork::WriteIndex]);
        cluster.configure(6, &[config]);
        assert_eq!(cluster.after(0)[0], PlannedWork::OpenIndex);
        let trims = cluster.fixture.state.expired_records(None, usize::MAX).trims;
        assert!(trims.iter().all(|trim| trim.log_start == Offset(60)), "{trims:?}");
        assert_eq!((trims.len(), cluster.after(0)), (WIDTH as usize, vec![]), "{config:?}");
    }
}

#[test]
fn a_purge_by_command_opens_the_index_objects_that_pin_an_object_with_dead_records() {
    let mut cluster = IndexingCluster::new(16);
    cluster.write(8);
    cluster.fixture.trim(partition(6, 3), 10).unwrap();
    assert_eq!(cluster.after(0), [PlannedWork::WriteIndex]);
    let work = cluster.settle(MergeMode::Purge(cluster.fixture.state.time()));
    assert_eq!(work, [PlannedWork::OpenIndex, PlannedWork::Merge]);
    assert_eq!(cluster.fixture.state.merge_backlog().purge_age_ms, 0);
}

#[test]
fn an_index_object_that_pins_a_deleted_topic_is_opened_at_once() {
    let mut cluster = indexed_cluster();
    cluster.fixture.delete_topic(7);
    assert_eq!(cluster.after(0)[0], PlannedWork::OpenIndex);
    let objects = cluster.live_objects().into_values().filter(|object| !object.is_index());
    assert!(objects.map(|object| object.size).sum::<u64>() < 81 * u64::from(EXTENT_BYTES));
}

#[test]
fn key_compaction_and_a_transition_open_only_their_own_topic() {
    let compacted = [("cleanup.policy", "compact"), ("segment.ms", "1")];
    let moving = [(STORAGE_CLASS, "infrequent"), (STORAGE_CLASS_AFTER, "86400000")];
    for (configs, level) in [(compacted, 4), (moving, 5)] {
        let mut cluster = indexed_cluster();
        cluster.configure(6, &[("retention.ms", "-1")]);
        cluster.configure(6, &configs);
        cluster.fixture.time += 25 * HOUR_MS;
        cluster.fixture.apply(CommandBody::Tick);
        let opening = cluster.ask(MergeMode::Background);
        assert_eq!(opening.plan.work(), PlannedWork::OpenIndex);
        assert!(opening.plan.extents.iter().all(|extent| extent.partition.topic == TopicId(6)));
        cluster.carry_out(&opening);
        cluster.after(0);
        let storage = cluster.fixture.state.topic_storage(Some(TopicId(5)), 1).remove(0);
        assert_eq!(storage.levels[level].bytes, 80 * u64::from(EXTENT_BYTES), "{configs:?}");
        cluster.after(100 * HOUR_MS);
        assert_eq!(cluster.after(100 * HOUR_MS), [], "nothing is opened again and again");
    }
}

#[test]
fn a_lost_index_object_gives_up_no_record_and_no_merge_replaces_its_extents() {
    let mut cluster = indexed_cluster();
    let index = cluster.fixture.state.objects.last().unwrap();
    assert_eq!(cluster.fixture.state.trims_behind_lost(&[index]), []);
    let before = cluster.resolved();
    let mut plan = cluster.fixture.state.extents_in(&[index]);
    plan.extents.iter_mut().for_each(|extent| extent.flags = ExtentFlags::FINAL_HEADERS);
    cluster.carry_out(&plan.into());
    assert_eq!(cluster.resolved(), before);
}

#[test]
fn random_histories_keep_every_live_extent_and_free_every_other_byte() {
    for seed in 0..12 {
        let random = Random::seeded(seed);
        let mut cluster = IndexingCluster::new(16);
        // Plans that are carried out late, as by a compactor that a new leader does not know.
        let mut late: Vec<MergeAssignment> = Vec::new();
        for _ in 0..60 {
            let id = partition(TOPICS[random.below(2) as usize], random.below(WIDTH as u64) as i32);
            let end = cluster.fixture.state.bounds(id).unwrap().high_watermark.0;
            match random.below(8) {
                0 | 1 => cluster.write(1 + random.below(3) as usize),
                2 => drop(cluster.fixture.trim(id, random.below(end as u64 + 1) as i64)),
                3 => drop(cluster.after(random.below(14) as i64 * HOUR_MS)),
                4 => cluster.fixture.reload(),
                5 | 6 => {
                    cluster.scheduler = MergeScheduler::default();
                    let asked = [0; 4].map(|_| cluster.ask(MergeMode::Background));
                    late.extend(asked.into_iter().find(|asked| !asked.plan.extents.is_empty()));
                }
                _ => late.drain(..).for_each(|assigned| {
                    let before = cluster.resolved();
                    cluster.carry_out(&assigned);
                    assert!(
                        assigned.plan.work() == PlannedWork::Merge || cluster.resolved() == before
                    );
                }),
            }
            let live = cluster.live_objects();
            let is_live =
                |(_, extent): &(_, ExtentEntry)| live.contains_key(&extent.object().unwrap());
            assert!(cluster.resolved().iter().all(is_live), "seed {seed}");
        }
        cluster.settle(MergeMode::Purge(cluster.fixture.state.time()));
        let needed: u64 = cluster.resolved().iter().map(|(_, extent)| extent.length()).sum();
        let kept: u64 = cluster.live_objects().values().map(|object| object.live_bytes).sum();
        assert_eq!(kept, needed, "seed {seed}");
    }
}

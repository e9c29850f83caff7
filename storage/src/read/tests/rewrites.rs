//! Reads of what the real planner, compactor and state machine make of a partition.

use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::{
    AssignMerge, ControlPlane, FindExtents, MergeConfigs, MergeControl, MergeMode, PlanMerge,
    Query, QueryResult, TimestampQuery,
};
use ottla_env::Random;
use ottla_format::command::*;
use ottla_format::object::{BatchSummary, ObjectEncoder, ObjectHeader};
use ottla_model::*;
use ottla_object_io::faults::ReadFault;
use ottla_object_io::{Store, keys};
use ottla_test_kit::key_history::KeyHistory;
use ottla_test_kit::keyed::{self, KeyedRecord};

use super::world::{CLUSTER, World, change, partition, request};
use crate::merge::{MergeLease, MergeParts, Merger};

const HOUR_MS: i64 = 3_600_000;

pub(super) struct Compactor {
    pub world: World,
    merger: Merger,
    lease: MergeLease,
    seq: u64,
    pub histories: [KeyHistory; 2],
}

fn merger(world: &World, random: Random) -> Merger {
    Merger::new(MergeParts {
        cluster: CLUSTER,
        store: world.store.clone(),
        control: Arc::new(world.control.clone()),
        random,
        memory: Default::default(),
        metrics: world.metrics.clone(),
    })
}

impl Compactor {
    pub async fn new() -> Self {
        let (world, random) = (World::new().await, Random::seeded(1));
        let register =
            RegisterBroker { broker: BrokerId(1), nonce: ProcessNonce(1), profile: Arc::default() };
        world.control.apply(CommandBody::RegisterBroker(register)).unwrap();
        let author = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(1) };
        let changes = [("cleanup.policy".to_owned(), Some("compact".to_owned()))].into();
        let change =
            ChangeTopicConfigs { topic: TopicId(1), changes, expected: Default::default() };
        world.control.apply(CommandBody::ChangeTopicConfigs(change)).unwrap();
        let lease = MergeLease::acquire(&world.control, author, &random).await.unwrap().unwrap();
        let merger = merger(&world, random);
        Self { world, merger, lease, seq: 0, histories: Default::default() }
    }

    /// Commits an object with one batch.
    pub async fn write(&mut self, index: i32, records: Vec<KeyedRecord>) {
        let (author, seq, bytes) =
            (self.lease.author, ObjectSeq(self.seq), keyed::encode(&records));
        self.seq += 1;
        let (name, header) = (
            ObjectName::wal(author, ProcessNonce(1), seq, Attempt(0)),
            ottla_wire::batch::parse(&bytes).unwrap(),
        );
        let mut encoder =
            ObjectEncoder::new(&ObjectHeader { cluster: CLUSTER, origin: name.origin });
        let summary =
            BatchSummary { records: records.len() as u32, crc: header.crc, producer: None };
        let batch = CommitBatch {
            partition: partition(index),
            position: encoder.push(partition(index), &bytes, summary),
            length: header.length,
            last_offset_delta: header.last_offset_delta,
            max_timestamp: TimestampMs(header.max_timestamp),
            producer: None,
            transaction: None,
        };
        let encoded = encoder.finish();
        let whole = Bytes::from([encoded.header, bytes, encoded.tail].concat());
        self.world.store.put(&keys::object(CLUSTER, &name), whole.into()).await.unwrap();
        let objects = vec![CommitObject {
            seq,
            attempt: Attempt(0),
            size: encoded.length,
            batches: vec![batch],
        }];
        self.world
            .control
            .apply(CommandBody::CommitObjects(CommitObjects { author, frontier: seq, objects }))
            .unwrap();
        let history = &mut self.histories[index as usize];
        history.sent(records, Some(history.end()));
    }

    pub fn trim(&mut self, index: i32, log_start: i64) {
        let trim = PartitionTrim { partition: partition(index), log_start: Offset(log_start) };
        self.world.control.apply(CommandBody::TrimPartitions(vec![trim])).unwrap();
        self.histories[index as usize].acknowledged.retain(|offset, _| *offset >= log_start);
    }

    /// Runs up to this many merges.
    pub async fn run(&mut self, mode: MergeMode, merges: u64) {
        self.world.control.pass_time(1_000);
        for _ in 0..merges {
            let request = self.lease.request(PlanMerge::ALL, mode.clone());
            let request = AssignMerge { inputs_max: Some(self.merger.inputs_max()), ..request };
            let assigned = self.world.control.assign_merge(request).await.unwrap();
            if !assigned.has_more {
                return;
            }
            self.merger.merge(&assigned, &mut self.lease).await.unwrap();
        }
        assert!(merges < 100, "merges without an end");
    }

    pub async fn compact(&mut self) {
        self.run(MergeMode::Compact(vec![TopicId(1)]), 1_000).await;
    }

    pub async fn fetch(
        &self,
        index: i32,
        position: &mut i64,
        max_bytes: usize,
    ) -> Vec<(i64, KeyedRecord)> {
        self.world.view.reached(self.world.control.publish_changes(vec![])).await.unwrap();
        let mut request = request(&[(index, *position)]);
        change(&mut request, |requested| requested.max_bytes = max_bytes);
        let fetched = self.world.reader.fetch(request).await.remove(0);
        assert!(fetched.records.length > 0, "nothing at {position}: {:?}", fetched.error);
        keyed::decode(&fetched.records.pieces.concat(), position)
    }

    pub async fn read(&self, index: i32, max_bytes: usize) -> Vec<(i64, KeyedRecord)> {
        let (history, mut found) = (&self.histories[index as usize], Vec::new());
        let mut position = history.acknowledged.keys().next().copied().unwrap_or(0);
        assert_eq!(self.world.reader.bounds(partition(index)).await.unwrap().log_start.0, position);
        while position < history.end() {
            found.extend(self.fetch(index, &mut position, max_bytes).await);
        }
        found
    }

    pub async fn extents(&self) -> Vec<Arc<ottla_control_api::view::Extent>> {
        let find = FindExtents { partition: partition(0), from: Offset(0), max_bytes: u64::MAX };
        let Ok(QueryResult::Extents(page)) =
            self.world.control.query(Query::FindExtents(find)).await
        else {
            panic!()
        };
        page.extents
    }
}

pub(super) fn record(time: i64, key: i64, value: Option<String>) -> KeyedRecord {
    KeyedRecord { time, key: Some(key.to_string()), value, headers: vec![] }
}

#[tokio::test(start_paused = true)]
async fn random_histories_keep_the_last_record_of_each_key_with_any_memory() {
    for seed in 0..24 {
        let (mut compactor, random) = (Compactor::new().await, Random::seeded(seed));
        compactor.merger.key_map_bytes = [0, 256, 1 << 20][seed as usize % 3];
        for step in 0..120 {
            let index = random.below(2) as i32;
            let history = &mut compactor.histories[index as usize];
            let (records, half) = (history.draw(&random, 1_000 + 10 * step), history.end() / 2);
            match random.below(24) {
                0 => compactor.trim(index, half),
                1 => compactor.world.control.pass_time(13 * HOUR_MS),
                2..=4 => compactor.run(MergeMode::Now, random.below(6)).await,
                5..=7 => compactor.histories[index as usize]
                    .check(&compactor.read(index, 1 << random.below(12)).await)
                    .unwrap(),
                _ => compactor.write(index, records).await,
            }
        }
        compactor.compact().await;
        compactor.world.control.pass_time(24 * HOUR_MS);
        compactor.compact().await;
        for (index, history) in (0..).zip(&compactor.histories) {
            let mut latest = history.latest();
            latest.retain(|(offset, one)| one.value.is_some() || offset + 1 == history.end());
            assert_eq!(compactor.read(index, 1).await, latest, "seed {seed}");
            for (offset, one) in &history.acknowledged {
                let fetched = compactor.fetch(index, &mut offset.clone(), 1 << 20).await;
                assert_eq!(
                    fetched.first(),
                    latest.iter().find(|(at, _)| at >= offset),
                    "seed {seed}"
                );
                let found = compactor
                    .world
                    .look_up(index, TimestampQuery::AtOrAfter(TimestampMs(one.time)))
                    .await;
                let expected = latest.iter().find(|(_, kept)| kept.time >= one.time);
                assert_eq!(
                    found.unwrap().map(|(at, _)| at.0),
                    expected.map(|(at, _)| *at),
                    "seed {seed}"
                );
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_partition_with_many_mapfuls_of_keys_is_written_a_few_times_in_committed_rounds() {
    let mut compactor = Compactor::new().await;
    // About 160 keys.
    compactor.merger.key_map_bytes = 4_096;
    for first in (0..8_000).step_by(50) {
        let records = (first..first + 50).map(|at| record(at, at % 7_500, Some("v".repeat(40))));
        compactor.write(0, records.collect()).await;
    }
    let stored: u64 = compactor.extents().await.iter().map(|extent| extent.length()).sum();
    compactor.run(MergeMode::Compact(vec![TopicId(1)]), 3).await;
    compactor.merger = merger(&compactor.world, Random::seeded(2));
    compactor.merger.key_map_bytes = 4_096;
    compactor.compact().await;
    assert!(compactor.read(0, 1 << 20).await == compactor.histories[0].latest());
    let written = compactor.world.metrics.merge.bytes.get();
    assert!((stored / 2..4 * stored).contains(&written), "{written} of {stored} bytes");
}

#[tokio::test(start_paused = true)]
async fn a_tombstone_stays_for_its_time_after_its_cleaning_and_while_it_ends_its_partition() {
    let mut compactor = Compactor::new().await;
    compactor.write(0, vec![record(5, 1, Some("v".into()))]).await;
    compactor.write(0, vec![record(6, 1, None), record(7, 2, None)]).await;
    let both = [(1, record(6, 1, None)), (2, record(7, 2, None))];
    for (hours, expected) in [(1_000, &both[..]), (23, &both), (1, &both[1..]), (1_000, &both[1..])]
    {
        compactor.world.control.pass_time(hours * HOUR_MS);
        compactor.run(MergeMode::Background, 100).await;
        assert_eq!(compactor.read(0, 1).await, expected, "{hours} hours later");
    }
    let next = record(8, 3, Some("v".into()));
    compactor.write(0, vec![next.clone()]).await;
    compactor.run(MergeMode::Background, 100).await;
    assert_eq!(compactor.read(0, 1).await, [(3, next)]);
}

#[tokio::test(start_paused = true)]
async fn a_last_record_without_a_key_stays() {
    let mut compactor = Compactor::new().await;
    let keyless = KeyedRecord { key: None, ..record(5, 0, Some("v".into())) };
    compactor.write(0, vec![keyless.clone(), keyless.clone()]).await;
    compactor.compact().await;
    assert_eq!(compactor.read(0, 1).await, [(1, keyless)]);
}

#[tokio::test(start_paused = true)]
async fn a_long_extent_is_read_and_rewritten_in_slices_and_a_seek_takes_two_requests() {
    let mut compactor = Compactor::new().await;
    let changes = [(MergeConfigs::LARGE_FROM.to_owned(), Some("0".to_owned()))].into();
    let change = ChangeEntityConfigs::new([(EntityKind::Broker, None)].into(), changes);
    compactor.world.control.apply(CommandBody::ChangeEntityConfigs(change)).unwrap();
    for key in (0..90).step_by(3) {
        let value = || Some("v".repeat(400_000));
        compactor
            .write(
                0,
                vec![
                    record(key, key, None),
                    record(key + 1, key, value()),
                    record(key + 2, key + 2, value()),
                ],
            )
            .await;
    }
    compactor.compact().await;
    let [long] = &compactor.extents().await[..] else { panic!("several extents") };
    assert!(long.flags.contains(ExtentFlags::LONG));

    compactor.world.store.script_read(ReadFault::Short);
    compactor.world.view.reached(compactor.world.control.publish_changes(vec![])).await.unwrap();
    assert!(
        compactor.world.fetch(&[(0, 45)]).await[0].error.is_some(),
        "the index is damaged in transit"
    );
    let before = compactor.world.store.reads().len();
    assert_eq!(compactor.fetch(0, &mut 45, 1).await[0].0, 46);
    let reads = compactor.world.store.reads().split_off(before);
    assert!(
        reads.len() == 2 && reads.iter().all(|(_, range)| range.end - range.start <= 6 << 20),
        "{reads:?}"
    );

    for log_start in [0, 35] {
        compactor.trim(0, log_start);
        compactor.run(MergeMode::Purge(TimestampMs(i64::MAX)), 100).await;
        assert_eq!(compactor.extents().await[0].base_offset, Offset(log_start));
        assert!(compactor.read(0, 1 << 20).await == compactor.histories[0].latest());
        for (query, found) in
            [(TimestampQuery::AtOrAfter(TimestampMs(60)), 61), (TimestampQuery::Max, 89)]
        {
            assert_eq!(
                compactor.world.look_up(0, query).await,
                Ok(Some((Offset(found), TimestampMs(found))))
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_damaged_base_offset_is_neither_served_nor_merged() {
    // The first batch is at offset 0 or, after a gap, at 1. The flipped bit moves it into a gap.
    for keys in [[1, 2, 2, 2], [2, 1, 2, 2]] {
        let mut compactor = Compactor::new().await;
        for key in keys {
            compactor.write(0, vec![record(5, key, Some("v".into()))]).await;
        }
        compactor.compact().await;
        let (extent, world) = (compactor.extents().await.remove(0), &compactor.world);
        let key = keys::object(CLUSTER, &extent.object().unwrap().name);
        let mut bytes = world.store.get(&key).await.unwrap().to_vec();
        bytes[extent.positions().start as usize + 7] ^= 1;
        world.store.put(&key, Bytes::from(bytes).into()).await.unwrap();
        world.view.reached(world.control.publish_changes(vec![])).await.unwrap();
        assert!(world.fetch(&[(0, 0)]).await[0].error.is_some(), "{keys:?}");

        compactor.write(0, vec![record(5, 3, Some("v".into()))]).await;
        compactor.world.control.pass_time(1_000);
        let request = compactor.lease.request(PlanMerge::ALL, MergeMode::Compact(vec![TopicId(1)]));
        let assigned = compactor.world.control.assign_merge(request).await.unwrap();
        assert!(compactor.merger.merge(&assigned, &mut compactor.lease).await.is_err(), "{keys:?}");
    }
}

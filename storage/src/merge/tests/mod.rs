//! Merges of real objects in a memory store, with a control plane that records the commits.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::FutureExt as _;
use ottla_control_api::view::ObjectRef;
use ottla_control_api::{
    AssignMerge, HeldLease, JobLeases, MERGED_EXTENT_BYTES, MERGED_OBJECT_BYTES, MergeAssignment,
    MergeOverview, MergePlan, PlanMerge, PlannedExtent,
};
use ottla_format::command::{
    AcquireLease, CommitMerge, FinishMerge, LeaseRefusal, MergeOutcome, MergedExtent, ReleaseLease,
};
use ottla_format::object::{
    BATCH_CRC_FROM, BatchSummary, ObjectEncoder, ObjectHeader, decode_object,
};
use ottla_model::{
    BrokerAuthor, BrokerEpoch, BrokerId, ExtentFlags, JobId, LeaseEpoch, LeaseNonce, ObjectName,
    Offset, PartitionId, PartitionIndex, TimestampMs, TimestampType, TopicId,
};
use ottla_object_io::faults::FaultStore;
use ottla_object_io::{Payload, keys};
use ottla_test_kit::batch::of_values;
use ottla_test_kit::values::object_name;
use ottla_wire::batch;
use parking_lot::Mutex;

use super::*;
use crate::limits::MERGE_CHUNK_BYTES;

mod edits;
mod leases;
mod refusals;
mod times;
mod transactions;
mod uploads;

const CLUSTER: ClusterId = ClusterId(9);
const AUTHOR: BrokerAuthor = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(1) };

fn partition(index: i32) -> PartitionId {
    PartitionId { topic: TopicId(5), index: PartitionIndex(index) }
}

/// Accepts every merge once.
#[derive(Default)]
struct RecordedCommits(Mutex<Vec<CommitMerge>>);

#[async_trait]
impl MergeControl for RecordedCommits {
    async fn plan_merge(&self, _: PlanMerge) -> Result<MergePlan, CallError> {
        Err(CallError::Unavailable("the tests bring their plans".to_owned()))
    }

    async fn merge_overview(&self) -> Result<MergeOverview, CallError> {
        Ok(MergeOverview { next_object: ObjectId(1_000), assistants: vec![], vacancy: None })
    }

    async fn assign_merge(&self, request: AssignMerge) -> Result<MergeAssignment, OpError<Fenced>> {
        Ok(self.plan_merge(request.objects).await?.into())
    }

    async fn open_index(&self, _: ottla_format::command::OpenIndex) -> Result<(), OpError<Fenced>> {
        unreachable!("no plan has an indexed extent")
    }

    async fn finish_merge(&self, _: FinishMerge) -> Result<(), OpError<Fenced>> {
        Ok(())
    }

    async fn commit_merge(
        &self,
        _: JobId,
        command: CommitMerge,
    ) -> Result<MergeOutcome, OpError<Fenced>> {
        let mut commits = self.0.lock();
        if commits.iter().any(|earlier| earlier.output == command.output) {
            return Ok(MergeOutcome::DecidedEarlier);
        }
        let extents = command.extents.len() as u32;
        commits.push(command);
        // The reply is lost: the merge asks again.
        if commits.len() == 1 {
            return Err(CallError::OutcomeUnknown("test".to_owned()).into());
        }
        Ok(MergeOutcome::Committed { extents })
    }
}

#[async_trait]
impl JobLeases for RecordedCommits {
    async fn acquire_lease(&self, _: AcquireLease) -> Result<LeaseEpoch, OpError<LeaseRefusal>> {
        Ok(LeaseEpoch(7))
    }

    async fn release_lease(&self, _: ReleaseLease) -> Result<(), CallError> {
        Ok(())
    }

    async fn held_lease(&self, _: JobId) -> Result<Option<HeldLease>, CallError> {
        Ok(None)
    }

    async fn is_paused(&self, _: JobId) -> Result<bool, CallError> {
        Ok(false)
    }
}

/// Objects in a store, and the plan that merges them.
struct Setting {
    store: Arc<dyn Store>,
    control: Arc<RecordedCommits>,
    plan: MergePlan,
    /// The next offset of each partition.
    next: BTreeMap<PartitionId, i64>,
}

impl Setting {
    fn new() -> Self {
        let next_object = ObjectId(1_000);
        let plan = MergePlan {
            level: 1,
            inputs: vec![],
            extents: vec![],
            next_object,
            transactions: Vec::new(),
        };
        let store = ottla_object_io::memory();
        Self { store, control: Arc::default(), plan, next: BTreeMap::new() }
    }

    /// The same with a store that counts its requests.
    fn with_metrics() -> (Self, Arc<Metrics>) {
        let (metrics, options) = (Metrics::new(), ottla_object_io::StoreOptions::default());
        let random = Random::seeded(1);
        let store = ottla_object_io::open("memory:", &options, random, Arc::clone(&metrics));
        (Self { store: store.unwrap(), ..Self::new() }, metrics)
    }

    /// Puts a store with faults in front of the objects.
    fn add_faults(&mut self) -> Arc<FaultStore> {
        let faults = FaultStore::charging(Arc::clone(&self.store), Random::seeded(1));
        self.store = Arc::clone(&faults) as _;
        faults
    }

    /// Writes an object with one batch for each partition, of this many records of this size.
    async fn write(
        &mut self,
        partitions: &[i32],
        records: usize,
        bytes: usize,
        flags: ExtentFlags,
    ) {
        let number = self.plan.inputs.len();
        let name = object_name(number as u64);
        let header = ObjectHeader { cluster: CLUSTER, origin: name.origin };
        let (mut encoder, mut chunks) = (ObjectEncoder::new(&header), vec![Bytes::new()]);
        for index in partitions {
            let value = vec![number as u8; bytes];
            let batch = of_values(&vec![&value[..]; records], 1_000 + number as i64);
            let crc = crc32c::crc32c(&batch[BATCH_CRC_FROM..]);
            let summary = BatchSummary { records: records as u32, crc, producer: None };
            let position = encoder.push(partition(*index), &batch, summary);
            let next = self.next.entry(partition(*index)).or_default();
            let base_offset = Offset(*next);
            *next += records as i64;
            self.plan.extents.push(PlannedExtent {
                partition: partition(*index),
                base_offset,
                last_offset: Offset(*next - 1),
                max_timestamp: TimestampMs(2_000 + number as i64),
                flags,
                input: number as u32,
                position,
                length: batch.len() as u32,
            });
            chunks.push(batch);
        }
        let encoded = encoder.finish();
        chunks[0] = encoded.header;
        chunks.push(encoded.tail);
        let payload = Payload {
            chunks,
            length: encoded.length,
            crc32c: encoded.crc32c,
            class: <_>::default(),
        };
        let size = payload.length;
        self.store.put(&keys::object(CLUSTER, &name), payload).await.unwrap();
        self.plan.inputs.push(Arc::new(ObjectRef { id: ObjectId(number as u64), name, size }));
        self.plan.extents.sort_by_key(|extent| (extent.partition, extent.base_offset));
    }

    fn step(&self) -> MergeAssignment {
        self.plan.clone().into()
    }

    fn merger(&self) -> Merger {
        Merger::new(MergeParts {
            cluster: CLUSTER,
            store: Arc::clone(&self.store),
            control: Arc::clone(&self.control) as Arc<dyn MergeControl>,
            random: Random::seeded(1),
            memory: MemoryScale::FULL,
            metrics: Metrics::new(),
        })
    }

    async fn lease(&self) -> MergeLease {
        let lease = MergeLease::acquire(&*self.control, AUTHOR, &Random::seeded(1)).await;
        MergeLease { nonce: LeaseNonce(70), ..lease.unwrap().unwrap() }
    }

    async fn merge(&self) -> Result<MergeResult, MergeError> {
        self.merger().merge(&self.step(), &mut self.lease().await).await
    }

    /// Changes an input, or removes it.
    async fn damage(&self, input: usize, change: impl FnOnce(&mut Vec<u8>) -> bool) {
        let key = keys::object(CLUSTER, &self.plan.inputs[input].name);
        let mut bytes = self.store.get(&key).await.unwrap().to_vec();
        self.store.delete(&key).await.unwrap();
        if change(&mut bytes) {
            self.store.put(&key, Bytes::from(bytes).into()).await.unwrap();
        }
    }

    fn commits(&self) -> Vec<CommitMerge> {
        self.control.0.lock().clone()
    }

    /// The bytes of a committed object, which decode as a whole.
    async fn object(&self, commit: &CommitMerge) -> Bytes {
        let name = ObjectName::merged(
            ottla_model::JobId::MERGE,
            LeaseNonce(70),
            commit.output,
            commit.attempt,
        );
        let key = keys::object(CLUSTER, &name);
        let read = self.store.get_range(&key, 0..commit.size, ottla_object_io::ReadCause::Inspect);
        let bytes = read.await.unwrap();
        let (header, _) = decode_object(&bytes).unwrap();
        assert!(header.belongs_to(CLUSTER, &name));
        bytes
    }
}

/// The batches of an extent: base offset, last offset, records as bytes, and header.
fn batches(object: &Bytes, extent: &MergedExtent) -> Vec<(i64, i64, Bytes, batch::BatchHeader)> {
    let start = extent.position.0 as usize;
    let mut rest = object.slice(start..start + extent.length as usize);
    let mut found = Vec::new();
    while !rest.is_empty() {
        let header = batch::parse_head(&rest).unwrap();
        let batch = rest.split_to(header.length as usize);
        assert_eq!(crc32c::crc32c(&batch[BATCH_CRC_FROM..]), header.crc);
        let last = header.base_offset + i64::from(header.last_offset_delta);
        found.push((header.base_offset, last, batch.slice(batch::BATCH_HEADER_BYTES..), header));
    }
    found
}

#[tokio::test(start_paused = true)]
async fn a_merged_object_has_the_same_records_with_final_offsets_sorted_by_partition() {
    let mut setting = Setting::new();
    for _ in 0..40 {
        setting.write(&[0, 1, 2], 3, 100, ExtentFlags::NONE).await;
    }
    let result = setting.merge().await.unwrap();
    assert_eq!((result.inputs, result.outputs), (40, 1));
    assert_eq!((result.replaced, result.extents), (120, 3));

    let commits = setting.commits();
    let object = setting.object(&commits[0]).await;
    assert_eq!(commits[0].inputs.len(), 40);
    for (index, extent) in (0..).zip(&commits[0].extents) {
        assert_eq!((extent.partition, extent.base_offset), (partition(index), Offset(0)));
        assert_eq!((extent.last_offset(), extent.max_timestamp), (Offset(119), TimestampMs(2_039)));
        assert_eq!(extent.flags, ExtentFlags::FINAL_HEADERS);
        for (number, (base, last, records, header)) in (0i64..).zip(batches(&object, extent)) {
            assert_eq!((base, last), (3 * number, 3 * number + 2));
            assert!(records.iter().filter(|byte| **byte == number as u8).count() >= 300);
            assert_eq!(header.timestamp_type(), TimestampType::CreateTime);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_append_time_of_an_extent_moves_into_its_batches() {
    let mut setting = Setting::new();
    setting.write(&[0], 2, 10, ExtentFlags::LOG_APPEND_TIME).await;
    setting.write(&[0], 2, 10, ExtentFlags::LOG_APPEND_TIME).await;
    setting.write(&[0], 2, 10, ExtentFlags::NONE).await;
    setting.merge().await.unwrap();
    let commit = setting.commits().remove(0);
    let object = setting.object(&commit).await;
    let of_log = ExtentFlags::FINAL_HEADERS.with(ExtentFlags::LOG_APPEND_TIME);
    let flags: Vec<_> = commit.extents.iter().map(|extent| extent.flags).collect();
    assert_eq!(flags, [of_log, ExtentFlags::FINAL_HEADERS], "one extent for each type");
    let times: Vec<_> = commit
        .extents
        .iter()
        .flat_map(|extent| batches(&object, extent))
        .map(|(.., header)| (header.timestamp_type(), header.max_timestamp))
        .collect();
    let (log, create) = (TimestampType::LogAppendTime, TimestampType::CreateTime);
    assert_eq!(times, [(log, 2_000), (log, 2_001), (create, 1_002)]);
}

/// Each request costs money.
#[tokio::test(start_paused = true)]
async fn objects_are_read_with_one_or_two_requests_each() {
    const INPUTS: u64 = 64;
    let (mut setting, metrics) = Setting::with_metrics();
    for _ in 0..INPUTS {
        setting.write(&[0, 1, 2, 3, 4, 5, 6, 7], 1, 145_000, ExtentFlags::NONE).await;
    }
    let result = setting.merge().await.unwrap();
    assert_eq!((result.inputs, result.replaced), (INPUTS, 8 * INPUTS));
    let requests = metrics.object_store.requests.with(["get", "merge", "ok"]).get();
    assert_eq!(requests, INPUTS);
}

/// An extent that is longer than the present window and the next one does not end the reads ahead, and nothing of it is
/// read twice.
#[tokio::test(start_paused = true)]
async fn long_extents_are_read_once() {
    const INPUTS: u64 = 6;
    let (mut setting, metrics) = Setting::with_metrics();
    for _ in 0..INPUTS {
        // Three windows of the largest size.
        setting.write(&[0], 11, 1 << 20, ExtentFlags::NONE).await;
    }
    let result = setting.merge().await.unwrap();
    assert_eq!((result.inputs, result.replaced), (INPUTS, INPUTS));
    let requests = metrics.object_store.requests.with(["get", "merge", "ok"]).get();
    assert_eq!(requests, 3 * INPUTS);
}

/// The tasks of clients run on the same threads.
#[tokio::test(start_paused = true)]
async fn a_merge_yields_its_thread_also_when_it_waits_for_nothing() {
    let mut setting = Setting::new();
    setting.write(&[0, 1, 2, 3, 4, 5, 6, 7], 1, MERGE_CHUNK_BYTES / 4, ExtentFlags::NONE).await;
    let merger = setting.merger();
    let mut inputs = input::Inputs::new(&merger.parts, &setting.plan, &setting.plan.extents);
    let (first, in_memory) = setting.plan.extents.split_first().unwrap();
    inputs.read(first).await.unwrap();
    let yielded = in_memory.iter().map(|planned| inputs.read(planned).now_or_never().is_none());
    assert_eq!(yielded.collect::<Vec<_>>(), [false, false, true, false, false, false, true]);
}

#[tokio::test(start_paused = true)]
async fn outputs_and_extents_end_at_their_sizes() {
    let mut setting = Setting::new();
    for _ in 0..9 {
        setting.write(&[0, 1], 8, 1 << 20, ExtentFlags::NONE).await;
    }
    let result = setting.merge().await.unwrap();
    assert_eq!(result.outputs, 3);
    let commits = setting.commits();
    let mut next = BTreeMap::new();
    for commit in &commits {
        setting.object(commit).await;
        assert!(commit.size < MERGED_OBJECT_BYTES + (9 << 20), "{}", commit.size);
        for extent in &commit.extents {
            assert!(u64::from(extent.length) < MERGED_EXTENT_BYTES + (9 << 20));
            let expected = next.entry(extent.partition).or_insert(Offset(0));
            assert_eq!(extent.base_offset, *expected, "no offset is missing or doubled");
            *expected = extent.last_offset().plus(1);
        }
    }
    assert!(next.values().all(|end| *end == Offset(72)));
}

/// Otherwise its objects would be left out of later merges, and the lease would stay with a process that cannot
/// merge.
#[tokio::test(start_paused = true)]
async fn a_store_that_does_not_answer_is_no_fault_of_an_object() {
    let mut setting = Setting::new();
    setting.write(&[0], 3, 100, ExtentFlags::NONE).await;
    let faults = setting.add_faults();
    faults.set_outage(true);
    let error = setting.merge().await.unwrap_err();
    assert!(matches!(error, MergeError::Read(_)), "{error}");
    faults.set_outage(false);
    assert_eq!(setting.merge().await.unwrap().inputs, 1);
}

#[tokio::test(start_paused = true)]
async fn a_damaged_or_foreign_input_is_named_and_nothing_of_it_is_committed() {
    for damage in ["missing", "flipped", "foreign"] {
        let mut setting = Setting::new();
        for _ in 0..4 {
            setting.write(&[0], 3, 100, ExtentFlags::NONE).await;
        }
        let other = keys::object(CLUSTER, &setting.plan.inputs[3].name);
        let other = setting.store.get(&other).await.unwrap();
        setting
            .damage(2, |bytes| {
                match damage {
                    "flipped" => bytes[200] ^= 1,
                    _ => *bytes = other.to_vec(),
                }
                damage != "missing"
            })
            .await;
        let error = setting.merge().await.unwrap_err();
        assert!(
            matches!(error, MergeError::Input { number: ObjectId(2), .. }),
            "{damage}: {error}"
        );
        assert_eq!(setting.commits(), [], "{damage}");
    }
}

#[tokio::test(start_paused = true)]
async fn every_damaged_extent_is_found_and_can_be_given_up() {
    let mut setting = Setting::new();
    for _ in 0..5 {
        setting.write(&[0, 1], 3, 100, ExtentFlags::NONE).await;
    }
    let merger = setting.merger();
    assert_eq!(merger.verify(&setting.plan).await, Ok(vec![]));
    setting.damage(1, |_| false).await;
    // The batch of partition 1 only.
    let second = setting.plan.extents.iter().find(|e| e.input == 3 && e.partition == partition(1));
    let flipped = second.unwrap().position.0 as usize + 100;
    setting
        .damage(3, |bytes| {
            bytes[flipped] ^= 1;
            true
        })
        .await;
    setting
        .damage(4, |bytes| {
            bytes.truncate(100);
            true
        })
        .await;

    let damaged = merger.verify(&setting.plan).await.unwrap();
    let found = damaged.iter().map(|d| (d.extent.partition.index.0, d.extent.input));
    assert_eq!(found.collect::<Vec<_>>(), [(0, 1), (0, 4), (1, 1), (1, 3), (1, 4)]);

    setting.plan.extents = damaged.into_iter().map(|damaged| damaged.extent).collect();
    let given_up = merger.give_up(&setting.plan, &mut setting.lease().await).await.unwrap();
    assert_eq!((given_up.outputs, given_up.replaced), (1, 5));
    let commit = setting.commits().remove(0);
    let object = setting.object(&commit).await;
    let covered: Vec<_> = commit
        .extents
        .iter()
        .flat_map(|extent| batches(&object, extent))
        .map(|(first, last, records, header)| (first, last, records.len(), header.record_count))
        .collect();
    let expected = [(3, 5), (12, 14), (3, 5), (9, 11), (12, 14)];
    assert_eq!(covered, expected.map(|(first, last)| (first, last, 0, 0)));
}

//! A reader over a store with scripted faults, a control plane that the test sets, and test objects.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ottla_control_api::view::{Extent, ExtentBytes, ObjectRange, ObjectRef};
use ottla_control_api::watch::WatchStart;
use ottla_control_api::{ControlPlane as _, PartitionBounds, TimestampQuery};
use ottla_env::Random;
use ottla_format::object::{BatchSummary, ObjectEncoder, ObjectHeader, TimeIndex, TimeIndexEntry};
use ottla_model::{
    BytePosition, ClientKey, ClusterId, ExtentFlags, ObjectId, ObjectName, Offset, PartitionId,
    PartitionIndex, TimestampMs, TopicId,
};
use ottla_object_io::faults::FaultStore;
use ottla_object_io::{Payload, Store, StoreOptions, keys, memory, reliable};
use ottla_telemetry::Metrics;
use ottla_test_kit::values::{bounds, merged_name, object_name, topic};
use ottla_test_kit::{MemoryControl, batch as batches};
use ottla_wire::batch;

use crate::cache::Cache;
use crate::read::{
    FetchParams, FetchPartition, FetchedPartition, IsolationLevel, ReadError, Reader, ReaderParts,
};
use crate::view::{View, ViewTask};
use crate::zone::ZoneMember;

pub(super) const CLUSTER: ClusterId = ClusterId(5);
pub(super) const CLIENT: ClientKey = ClientKey::of_address(IpAddr::V4(Ipv4Addr::LOCALHOST));

pub(super) fn partition(index: i32) -> PartitionId {
    PartitionId { topic: TopicId(1), index: PartitionIndex(index) }
}

/// A batch with one record per timestamp and values of `value` bytes, as a producer sends it.
pub(super) fn batch_of(times: &[i64], value: usize, gzip: bool) -> Bytes {
    let value = vec![b'v'; value];
    let records: Vec<_> = times.iter().map(|time| (*time, value.as_slice())).collect();
    if gzip { batches::gzipped(&records) } else { batches::plain(&records) }
}

/// A plain batch of `records` records whose whole length is `bytes`.
pub(super) fn sized(records: usize, bytes: usize) -> Bytes {
    let small = batch_of(&vec![0; records], 0, false).len();
    let mut value = (bytes - small) / records;
    loop {
        let batch = batch_of(&vec![0; records], value, false);
        if batch.len() <= bytes {
            return batch;
        }
        value -= 1;
    }
}

/// A batch with its final header, as a merged object has it.
pub(super) fn finished(batch: &Bytes, base: i64, append_time: Option<i64>) -> Bytes {
    let time = append_time.map(TimestampMs);
    let header = batch::patched_header(batch, Offset(base), time).unwrap();
    [&header[..], &batch[header.len()..]].concat().into()
}

pub(super) struct World {
    pub(super) store: Arc<FaultStore>,
    pub(super) control: MemoryControl,
    pub(super) view: Arc<View>,
    pub(super) cache: Arc<Cache>,
    pub(super) reader: Arc<Reader>,
    pub(super) metrics: Arc<Metrics>,
    next_seq: std::sync::atomic::AtomicU64,
    _task: ViewTask,
}

impl World {
    pub(super) async fn new() -> Self {
        Self::reading(|faults| faults).await
    }

    /// With the time-outs and retries of the product.
    pub(super) async fn reliable() -> Self {
        let options = StoreOptions::default();
        Self::reading(|faults| reliable(faults, &options, Random::seeded(2), Metrics::new())).await
    }

    async fn reading(through: impl FnOnce(Arc<FaultStore>) -> Arc<dyn Store>) -> Self {
        let store = FaultStore::charging(memory(), Random::seeded(1));
        let control = MemoryControl::default();
        control.add_topic(topic(1, "t", 16));
        let read_through = through(store.clone());
        Self::broker((store, read_through), control, None).await
    }

    /// One of several brokers, with a store that it reads through another one.
    pub(super) async fn broker(
        (store, read_through): (Arc<FaultStore>, Arc<dyn Store>),
        control: MemoryControl,
        zone: Option<ZoneMember>,
    ) -> Self {
        let metrics = Metrics::new();
        let (view, task) = View::start(control.watch(WatchStart::default()), &metrics);
        let cache = Cache::new(64 << 20, &metrics);
        let reader = Reader::new(ReaderParts {
            view: Arc::clone(&view),
            cache: Arc::clone(&cache),
            store: read_through,
            control: Arc::new(control.clone()),
            cluster: CLUSTER,
            zone,
            memory: crate::budget::MemoryScale::FULL,
            metrics: metrics.clone(),
        });
        view.reached(control.publish_changes(Vec::new())).await.unwrap();
        view.follow_all(std::array::from_fn::<_, 16, _>(|index| partition(index as i32))).await;
        let next_seq = std::sync::atomic::AtomicU64::new(1);
        Self { store, control, view, cache, reader, metrics, next_seq, _task: task }
    }

    /// Stores an object with one run of batches per partition and returns the extents, the first
    /// records having the given offsets.
    pub(super) async fn object(&self, runs: &[(i64, &[Bytes])]) -> Vec<Arc<Extent>> {
        self.object_with(runs, None, true).await
    }

    pub(super) async fn object_with(
        &self,
        runs: &[(i64, &[Bytes])],
        append_time: Option<TimestampMs>,
        right_header: bool,
    ) -> Vec<Arc<Extent>> {
        let seq = self.next_seq.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
        let flags = append_time.map_or(ExtentFlags::NONE, |_| ExtentFlags::LOG_APPEND_TIME);
        let origin = object_name(if right_header { seq } else { seq + 1 }).origin;
        let about = (object_name(seq), ObjectHeader { cluster: CLUSTER, origin });
        let mut extents = self.object_named(about, flags, runs, false).await;
        for extent in &mut extents {
            let extent = Arc::make_mut(extent);
            extent.max_timestamp = append_time.unwrap_or(extent.max_timestamp);
        }
        extents
    }

    /// Stores a merged object, whose batches have final headers, and returns the extents.
    pub(super) async fn merged(
        &self,
        flags: ExtentFlags,
        runs: &[(i64, &[Bytes])],
    ) -> Vec<Arc<Extent>> {
        let job = self.next_seq.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
        let name = merged_name(job);
        let about = (name, ObjectHeader { cluster: CLUSTER, origin: name.origin });
        self.object_named(about, flags.with(ExtentFlags::FINAL_HEADERS), runs, false).await
    }

    /// Stores a merged object of one partition with a time index, which has an entry for each batch.
    pub(super) async fn indexed(&self, runs: &[(i64, &[Bytes])]) -> Vec<Arc<Extent>> {
        let name = merged_name(self.next_seq.fetch_add(1, std::sync::atomic::Ordering::SeqCst));
        let about = (name, ObjectHeader { cluster: CLUSTER, origin: name.origin });
        self.object_named(about, ExtentFlags::FINAL_HEADERS, runs, true).await
    }

    async fn object_named(
        &self,
        (name, header): (ObjectName, ObjectHeader),
        flags: ExtentFlags,
        runs: &[(i64, &[Bytes])],
        has_index: bool,
    ) -> Vec<Arc<Extent>> {
        let mut bytes = BytesMut::from(&header.encode()[..]);
        let mut parts = Vec::new();
        for (base, batches) in runs {
            let position = bytes.len() as u64;
            let mut next = *base;
            let mut max = i64::MIN;
            for batch in *batches {
                bytes.extend_from_slice(batch);
                let header = batch::parse(batch).unwrap();
                if flags.contains(ExtentFlags::FINAL_HEADERS) {
                    if header.base_offset != next && !header.has_abort_mark() {
                        let start = bytes.len() - batch.len();
                        let stored = bytes[start..].first_chunk_mut().unwrap();
                        *stored = batch::with_gap_mark(*stored);
                    }
                    next = header.base_offset;
                }
                next += i64::from(header.last_offset_delta) + 1;
                max = max.max(header.max_timestamp);
            }
            parts.push((*base, next - 1, position, bytes.len() as u64 - position, max));
        }
        let end = if has_index { indexed_end(&header, runs) } else { b"footer".to_vec() };
        bytes.extend_from_slice(&end);
        let size = bytes.len() as u64;
        let payload = Payload::from(bytes.freeze());
        self.store.put(&keys::object(CLUSTER, &name), payload).await.unwrap();
        let id = ObjectId(self.next_seq.fetch_add(1, std::sync::atomic::Ordering::SeqCst));
        let object = Arc::new(ObjectRef { id, name, size });
        parts
            .into_iter()
            .map(|(base, last, position, length, max)| {
                Arc::new(Extent {
                    base_offset: Offset(base),
                    last_offset: Offset(last),
                    max_timestamp: TimestampMs(max),
                    flags,
                    bytes: ExtentBytes::Object(ObjectRange {
                        object: Arc::clone(&object),
                        position: BytePosition(position),
                        length: u32::try_from(length).unwrap(),
                    }),
                })
            })
            .collect()
    }

    /// An extent that holds these batches by value.
    pub(super) fn inline(base: i64, batches: &[Bytes]) -> Arc<Extent> {
        let headers: Vec<_> = batches.iter().map(|b| batch::parse(b).unwrap()).collect();
        let records: i64 = headers.iter().map(|h| i64::from(h.last_offset_delta) + 1).sum();
        let max = headers.iter().map(|header| header.max_timestamp).max().unwrap();
        Arc::new(Extent {
            base_offset: Offset(base),
            last_offset: Offset(base + records - 1),
            max_timestamp: TimestampMs(max),
            flags: ExtentFlags::NONE,
            bytes: ExtentBytes::Inline(batches.concat().into()),
        })
    }

    pub(super) async fn publish(
        &self,
        index: i32,
        bounds: PartitionBounds,
        extents: Vec<Arc<Extent>>,
    ) {
        let applied = self.control.publish_extents(partition(index), bounds, extents);
        self.view.reached(applied).await.unwrap();
    }

    /// Partition `index` gets one extent of these batches at `base`.
    pub(super) async fn append(&self, index: i32, base: i64, batches: &[Bytes]) -> Arc<Extent> {
        let extents = self.object(&[(base, batches)]).await;
        let end = extents[0].last_offset.0 + 1;
        self.publish(index, bounds(0, end), extents.clone()).await;
        Arc::clone(&extents[0])
    }

    pub(super) async fn fetch(&self, partitions: &[(i32, i64)]) -> Vec<FetchedPartition> {
        self.reader.fetch(request(partitions)).await
    }

    /// Offset and timestamp of the record that a query selects, for a client that reads all records.
    pub(super) async fn look_up(
        &self,
        index: i32,
        query: TimestampQuery,
    ) -> Result<Option<(Offset, TimestampMs)>, ReadError> {
        let level = IsolationLevel::ReadUncommitted;
        self.reader.offset_at(CLIENT, partition(index), query, level).await
    }
}

/// The time index of an object of one partition, and all that follows it.
fn indexed_end(header: &ObjectHeader, runs: &[(i64, &[Bytes])]) -> Vec<u8> {
    let mut encoder = ObjectEncoder::new(header);
    let mut entries = Vec::new();
    for bytes in runs.iter().flat_map(|(_, batches)| batches.iter()) {
        let batch = batch::parse(bytes).unwrap();
        let summary = BatchSummary { records: 1, crc: batch.crc, producer: None };
        let position = encoder.push(partition(0), bytes, summary);
        entries.push(TimeIndexEntry { position, max_timestamp: TimestampMs(batch.max_timestamp) });
    }
    let index = encoder.push_time_index(&TimeIndex::new(entries));
    [&index[..], &encoder.finish().tail[..]].concat()
}

pub(super) fn request(partitions: &[(i32, i64)]) -> FetchParams {
    FetchParams {
        max_wait: Duration::ZERO,
        min_bytes: 1,
        max_bytes: 50 << 20,
        isolation: IsolationLevel::ReadUncommitted,
        partitions: Arc::new(partitions.iter().map(requested).collect()),
        record_epoch: ottla_model::LEADER_EPOCH,
        served_come_last: false,
        memory: None,
    }
}

fn requested((index, offset): &(i32, i64)) -> FetchPartition {
    FetchPartition { partition: partition(*index), offset: Offset(*offset), max_bytes: 1 << 20 }
}

/// Changes each partition of a request.
pub(super) fn change(request: &mut FetchParams, change: impl Fn(&mut FetchPartition)) {
    let changed = request.partitions.iter().map(|mut requested| {
        change(&mut requested);
        requested
    });
    request.partitions = Arc::new(changed.collect());
}

/// Base offsets of the batches of an answer; checks that each is whole and right.
pub(super) fn bases(fetched: &FetchedPartition) -> Vec<i64> {
    let bytes = fetched.records.pieces.concat();
    assert_eq!(bytes.len(), fetched.records.length);
    batch::walk(&bytes)
        .map(|found| {
            let (header, batch) = found.unwrap();
            batch::check(batch).unwrap();
            assert_eq!(header.leader_epoch, ottla_model::LEADER_EPOCH.0);
            header.base_offset
        })
        .collect()
}

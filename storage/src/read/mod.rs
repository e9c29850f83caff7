//! The read path: fetches, and look-ups of offsets by timestamp.
//!
//! # Stages of a fetch
//!
//! A fetch makes one pass, or several while it waits for records. In a pass, each partition is one value
//! from the request to the response, a `PartitionRead`. It goes through these stages:
//!
//! 1. *Locate* (`locate`): the partition's offsets and its extents from the requested offset on. They
//!    come from the broker's view, or from a controller for older data and doubtful offsets.
//! 2. *Plan* (`plan`): the bytes to read of each partition, within the client's byte limit. Without I/O.
//! 3. *Load* (`load`): the blocks that hold these bytes, through the cache and at the same time.
//!    Neighbouring ranges of an object are read once.
//! 4. *Assemble* (`assemble`): whole batches with verified checksums.
//! 5. *Select* (`plan`): the batches that go into the response, in the order of the request.
//! 6. *Patch* (`patch`): base offset and leader epoch in copies of the headers. Records are not copied:
//!    the response consists of slices of the cache's buffers.
//!
//! A read of committed records ends at the last stable offset, and lists the aborted transactions (`aborted`).
//!
//! An extent that holds its bytes by value skips the third stage.
//!
//! When the result is less than the client waits for, the fetch waits for a change of its partitions
//! and makes another pass.
//!
//! # Memory
//!
//! A waiting fetch keeps its partitions in a compact form ([`FetchPartitions`]), and nothing of an
//! earlier pass. A pass over many partitions takes several times as much. It reserves that memory before
//! it begins ([`PassMemory`]) and releases it when it ends. Queries to the control plane and reads from
//! the store have time-outs, so a pass ends. For permits to hold blocks it waits at most
//! [`BLOCKS_WAIT_MAX`](crate::limits::BLOCKS_WAIT_MAX).
//!
//! # Failures stay local
//!
//! An unreadable partition gets the records before the failure, or an error of its own. Other partitions
//! are not affected. The plan may have left them out for it: then the first readable one gets a batch all the
//! same. A damaged block is read again once. A missing object is located again once, because
//! it may have been replaced. Missing data is never reported as an empty success.

mod aborted;
mod applied_queries;
mod assemble;
mod batch_positions;
mod extent_part;
mod extent_read;
mod fetch;
mod indexed_extents;
mod leader;
mod load;
mod loaded;
mod locate;
mod long_extents;
mod object_reader;
mod pages;
mod partition_read;
mod partitions;
mod patch;
mod peer_service;
mod plan;
mod read_ahead;
mod read_ahead_depths;
mod stored_batch;
#[cfg(test)]
mod tests;
mod timestamp;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::{CallError, ExtentQueries, PartitionBounds};
use ottla_model::{ClientKey, ClusterId, LeaderEpoch, Offset, PartitionId, ProducerId};
use ottla_object_io::{Store, StoreError};
use ottla_telemetry::Metrics;
use ottla_wire::fetched_batches::FetchedBatches;
use thiserror::Error;

use crate::budget::{Budget, BudgetMetrics, MemoryScale};
use crate::cache::{BlockReader, Cache};
use crate::fair_semaphore::FairSemaphore;
use crate::limits::{BLOCK_BYTES, RECORD_SCANS_MAX, TIMESTAMP_BLOCKS};
use crate::view::View;
use crate::zone::{ZoneMember, ZonePeers};
use applied_queries::AppliedQueries;
use batch_positions::BatchPositions;
use extent_part::TimeIndexes;
use object_reader::ObjectReader;
pub use partitions::FetchPartitions;
use peer_service::PeerService;
use read_ahead::ReadAheads;

/// Reads partitions. Cheap to share as an `Arc`.
pub struct Reader {
    view: Arc<View>,
    control: Arc<dyn ExtentQueries>,
    applied_queries: AppliedQueries,
    objects: Arc<ObjectReader>,
    read_aheads: ReadAheads,
    batch_positions: BatchPositions,
    time_indexes: TimeIndexes,
    long_extents: long_extents::LongExtents,
    indexes: indexed_extents::RememberedIndexes,
    /// The budget of the extents that look-ups by timestamp read.
    timestamp_memory: Budget,
    /// Permits to scan records for look-ups by timestamp.
    record_scans: FairSemaphore,
    memory: MemoryScale,
    metrics: Arc<Metrics>,
}

/// The parts that a [`Reader`] works with.
#[derive(Clone)]
pub struct ReaderParts {
    /// The broker's view.
    pub view: Arc<View>,
    /// The read cache.
    pub cache: Arc<Cache>,
    /// The object store.
    pub store: Arc<dyn Store>,
    /// The control plane.
    pub control: Arc<dyn ExtentQueries>,
    /// The cluster.
    pub cluster: ClusterId,
    /// The broker's place in the cache of its zone; `None`: it reads everything itself.
    pub zone: Option<ZoneMember>,
    /// The scale of the bounds on blocks.
    pub memory: MemoryScale,
    /// The metrics.
    pub metrics: Arc<Metrics>,
}

/// The records that a client may see (Kafka's isolation level).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IsolationLevel {
    /// All records up to the high watermark.
    #[default]
    ReadUncommitted,
    /// Records below the last stable offset.
    ReadCommitted,
}

impl IsolationLevel {
    /// One past the last offset that may be read.
    pub fn end(self, bounds: &PartitionBounds) -> Offset {
        match self {
            Self::ReadUncommitted => bounds.high_watermark,
            Self::ReadCommitted => bounds.last_stable,
        }
    }
}

/// The parameters of a fetch.
#[derive(Clone, Debug)]
pub struct FetchParams {
    /// How long to wait for `min_bytes`.
    pub max_wait: Duration,
    /// Record bytes that end the wait.
    pub min_bytes: usize,
    /// Record bytes of the response. Its first batch may exceed it.
    pub max_bytes: usize,
    /// The records that the client may see.
    pub isolation: IsolationLevel,
    /// The leader epoch in the headers of the batches.
    pub record_epoch: LeaderEpoch,
    /// The partitions, in the order in which they share `max_bytes`.
    pub partitions: Arc<FetchPartitions>,
    /// Whether partitions that get records now come last in the client's next fetch, as in a session.
    pub served_come_last: bool,
    /// The memory for passes over many partitions; `None`: without a bound.
    pub memory: Option<PassMemory>,
}

impl FetchParams {
    /// The most bytes to locate of a partition. At least one, which stands for its first batch.
    fn max_bytes_of(&self, requested: &FetchPartition) -> u64 {
        requested.max_bytes.min(self.max_bytes).max(1) as u64
    }
}

/// The budget from which passes reserve their memory, and the client that the memory is charged to.
#[derive(Clone, Debug)]
pub struct PassMemory {
    /// Shared by all fetches.
    pub budget: Budget,
    /// The client.
    pub client: ClientKey,
    /// Whether a pass waits for memory. Otherwise its fetch returns no records when there is none.
    pub may_wait: bool,
}

/// One partition of a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPartition {
    /// The partition.
    pub partition: PartitionId,
    /// The offset of the first requested record.
    pub offset: Offset,
    /// Record bytes of this partition. The response's first batch may exceed it.
    pub max_bytes: usize,
}

/// The result of a fetch for one partition.
#[derive(Clone, Debug)]
pub struct FetchedPartition {
    /// The partition's offsets when its records were located; all 0 when it is unknown.
    pub bounds: PartitionBounds,
    /// Whole record batches, in offset order.
    pub records: FetchedRecords,
    /// Why there are no records. A result with records has no error: the next fetch begins behind them
    /// and gets it.
    pub error: Option<ReadError>,
}

/// Record batches as they go into a response: pieces to be written one after the other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FetchedRecords {
    /// The pieces.
    pub pieces: Vec<Bytes>,
    /// Their total length in bytes.
    pub length: usize,
    /// The offset behind the last record; `None` without records.
    pub next_offset: Option<Offset>,
    /// For a read of committed records: the producers and first offsets of the aborted transactions among them.
    pub aborted: Vec<(ProducerId, Offset)>,
}

impl FetchedRecords {
    /// Copies the pieces into one buffer, for a reader that decodes them.
    pub fn joined(&self) -> FetchedBatches {
        FetchedBatches { bytes: self.pieces.concat().into(), aborted: self.aborted_transactions() }
    }

    /// The list `aborted`, with the numbers of Kafka's protocol.
    pub fn aborted_transactions(&self) -> Vec<(i64, i64)> {
        self.aborted.iter().map(|(producer, first)| (producer.0, first.0)).collect()
    }
}

/// Why records could not be read.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ReadError {
    /// The offset is below the log start or above the high watermark, by the control plane's leader.
    #[error("the offset is out of range")]
    OffsetOutOfRange,
    /// No such partition.
    #[error("the partition does not exist")]
    UnknownPartition,
    /// The object store did not return the bytes.
    #[error("the records could not be read: {0}")]
    Storage(#[from] StoreError),
    /// The stored bytes are wrong, also after another read.
    #[error("the stored records are damaged: {0}")]
    Corrupt(String),
    /// The control plane did not reply.
    #[error("the records could not be found: {0}")]
    Unavailable(#[from] CallError),
}

impl ReadError {
    fn label(&self) -> &'static str {
        match self {
            Self::OffsetOutOfRange => "offset_out_of_range",
            Self::UnknownPartition => "unknown_partition",
            Self::Storage(_) => "storage",
            Self::Corrupt(_) => "corrupt",
            Self::Unavailable(_) => "unavailable",
        }
    }
}

impl Reader {
    /// A reader of a cluster's partitions. As a member of a zone, it serves its blocks to the other brokers from
    /// now on.
    pub fn new(parts: ReaderParts) -> Arc<Self> {
        let ReaderParts { view, cache, store, control, cluster, zone, memory, metrics } = parts;
        let services = zone.as_ref().map(|member| member.services.clone());
        let zone =
            zone.map(|member| ZonePeers::new(member, Arc::clone(&view), Arc::clone(&metrics)));
        let blocks = BlockReader::new(cache, store, cluster, zone, Arc::clone(&metrics));
        let objects = ObjectReader::new(blocks, cluster, memory, Arc::clone(&metrics));
        let objects = Arc::new(objects);
        if let Some(services) = services {
            let service = PeerService::new(Arc::clone(&objects), memory, Arc::clone(&metrics));
            services.offer_blocks(Arc::new(service));
        }
        Arc::new(Self {
            view,
            control,
            applied_queries: AppliedQueries::new(),
            objects,
            read_aheads: ReadAheads::new(memory),
            batch_positions: BatchPositions::new(),
            time_indexes: TimeIndexes::new(),
            long_extents: long_extents::LongExtents::new(),
            indexes: indexed_extents::RememberedIndexes::new(),
            timestamp_memory: timestamp_memory(memory, &metrics),
            record_scans: FairSemaphore::new(RECORD_SCANS_MAX),
            memory,
            metrics,
        })
    }

    /// Stops the background reads, which are read-aheads. Fetches continue to work.
    pub async fn stop(&self) {
        self.read_aheads.stop().await;
    }
}

fn timestamp_memory(memory: MemoryScale, metrics: &Metrics) -> Budget {
    let shown = BudgetMetrics {
        held: metrics.memory.bytes.with(["look_ups"]),
        held_max: metrics.memory.bytes_max.with(["look_ups"]),
        waited: metrics.kafka.request_wait.clone(),
    };
    Budget::new(TIMESTAMP_BLOCKS.at(memory) * BLOCK_BYTES as usize, shown)
}

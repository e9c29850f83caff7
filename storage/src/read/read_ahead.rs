//! Read-ahead for consumers that catch up: the blocks of their next fetch are read while they process
//! the present response. A consumer for which that is too late gets a deeper one ([`super::read_ahead_depths`]).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_model::ObjectOrigin;
use ottla_object_io::ReadCause;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;

use super::Reader;
use super::loaded::LoadedObjects;
use super::object_reader::ObjectReader;
use super::partition_read::PartitionRead;
use super::plan::ReadRange;
use super::read_ahead_depths::{ReadAheadDepths, ServedRecords};
use crate::budget::MemoryScale;
use crate::cache::{BlockKey, ReadClass};
use crate::limits::{
    BLOCK_BYTES, DEEP_READ_AHEAD_BLOCKS, FETCH_BLOCKS_MAX, READ_AHEAD_BLOCKS_MAX, READ_AHEAD_BYTES,
    READ_AHEAD_SHORT_AFTER, READ_AHEADS_MAX,
};

/// The read-aheads in flight: a bounded number of tasks that end with the reader.
#[derive(Debug)]
pub(super) struct ReadAheads {
    tasks: Mutex<JoinSet<()>>,
    /// A permit for each read-ahead of a next fetch.
    next_fetches: Arc<Semaphore>,
    /// A permit for each block that is read beyond those.
    deep_blocks: Arc<Semaphore>,
    pub depths: ReadAheadDepths,
}

impl ReadAheads {
    pub fn new(memory: MemoryScale) -> Self {
        Self {
            tasks: Mutex::default(),
            next_fetches: Arc::new(Semaphore::new(READ_AHEADS_MAX)),
            deep_blocks: Arc::new(Semaphore::new(DEEP_READ_AHEAD_BLOCKS.at(memory))),
            depths: ReadAheadDepths::new(),
        }
    }

    /// Reads ranges into the catch-up part of the cache.
    fn start(
        &self,
        objects: &Arc<ObjectReader>,
        ranges: Vec<ReadRange>,
        permit: OwnedSemaphorePermit,
    ) {
        let mut tasks = self.tasks.lock();
        while tasks.try_join_next().is_some() {}
        let objects = Arc::clone(objects);
        tasks.spawn(async move {
            let mut unused = LoadedObjects::default();
            objects.load(&ranges, ReadClass::CatchUp, ReadCause::CatchUp, &mut unused).await;
            drop(permit);
        });
    }

    /// Stops all of them.
    pub async fn stop(&self) {
        let mut tasks = std::mem::take(&mut *self.tasks.lock());
        tasks.shutdown().await;
    }
}

impl Reader {
    /// Reads ahead of the catch-up reads of a fetch, which has waited so long for its own blocks.
    pub(super) fn read_ahead(
        &self,
        reads: &[PartitionRead],
        served_come_last: bool,
        waited: Duration,
    ) {
        let catch_up =
            reads.iter().filter(|read| read.class == ReadClass::CatchUp && read.error.is_none());
        let catch_up: Vec<&PartitionRead> = catch_up.collect();
        if catch_up.is_empty() {
            return;
        }
        self.read_next_fetch(catch_up.clone(), served_come_last);
        let was_short = waited >= READ_AHEAD_SHORT_AFTER;
        let room = was_short.then(|| self.objects.blocks().cache().read_ahead_room());
        for read in catch_up {
            let Some(next) = read.next_offset() else { continue };
            let partition = read.requested.partition;
            let requested = read.requested.offset;
            let depth = self.read_aheads.depths.get(partition, requested);
            if depth > READ_AHEAD_BYTES {
                self.read_deep(read, depth);
            }
            self.read_aheads.depths.advance(ServedRecords { partition, requested, next }, room);
        }
    }

    /// Requests the blocks within `depth` bytes that nobody has requested yet. Short extents count with their whole blocks.
    fn read_deep(&self, read: &PartitionRead, depth: u64) {
        let mut covered = BTreeSet::new();
        for range in read.unplanned_ranges() {
            if covered.len() as u64 * BLOCK_BYTES >= depth {
                return;
            }
            let object = range.object.name;
            covered
                .extend(BlockKey::covering(&range.bytes).map(|block| BlockKey { object, block }));
            let missing = self.objects.missing_blocks(&range);
            let new = missing.filter(|key| !self.objects.blocks().is_in_flight(key)).count();
            if new == 0 {
                continue;
            }
            let permits = Arc::clone(&self.read_aheads.deep_blocks);
            let Ok(permit) = permits.try_acquire_many_owned(new as u32) else { return };
            self.read_aheads.start(&self.objects, vec![range], permit);
        }
    }

    /// Reads at most [`READ_AHEAD_BLOCKS_MAX`] blocks of the next fetch, unless too many such reads are in flight.
    ///
    /// A client with a session fetches all its other partitions before it continues with those that have records now.
    /// Blocks for these would be evicted by then, so they come last.
    fn read_next_fetch(&self, mut catch_up: Vec<&PartitionRead>, served_come_last: bool) {
        let Ok(permit) = Arc::clone(&self.read_aheads.next_fetches).try_acquire_owned() else {
            return;
        };
        if served_come_last {
            catch_up.sort_by_key(|read| read.selected().next().is_some());
        }
        let partitions = catch_up.into_iter().map(PartitionRead::unplanned_ranges);
        let mut partitions: Vec<_> = partitions.collect();
        let mut plan = ReadAheadPlan::default();
        while !partitions.is_empty() && !plan.is_full() {
            // One range of each partition at a time, in the order of the next fetches.
            partitions.retain_mut(|partition| {
                let Some(range) = partition.next() else { return false };
                plan.add(range, &self.objects);
                true
            });
        }
        if !plan.ranges.is_empty() {
            self.read_aheads.start(&self.objects, plan.ranges, permit);
        }
    }
}

/// The ranges of one read-ahead.
#[derive(Default)]
struct ReadAheadPlan {
    ranges: Vec<ReadRange>,
    /// Their blocks that are not cached.
    missing: BTreeSet<BlockKey>,
    /// The blocks of merged objects that the next fetch will need, cached or not.
    merged: BTreeSet<BlockKey>,
}

impl ReadAheadPlan {
    /// Requests for merged objects bring more than was asked for. A read-ahead that passed over all these blocks would get
    /// further ahead with each fetch, until its blocks are evicted unread.
    fn is_full(&self) -> bool {
        self.missing.len() >= READ_AHEAD_BLOCKS_MAX || self.merged.len() >= FETCH_BLOCKS_MAX
    }

    fn add(&mut self, range: ReadRange, objects: &ObjectReader) {
        if self.is_full() {
            return;
        }
        let object = range.object.name;
        if matches!(object.origin, ObjectOrigin::Merged { .. }) {
            self.merged
                .extend(BlockKey::covering(&range.bytes).map(|block| BlockKey { object, block }));
        }
        let missing: Vec<BlockKey> = objects.missing_blocks(&range).collect();
        if !missing.is_empty() {
            self.missing.extend(missing);
            self.ranges.push(range);
        }
    }
}

//! Read-ahead for consumers that catch up: the blocks of their next fetch are read while they process
//! the present response.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_model::ObjectOrigin;
use ottla_object_io::ReadCause;
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::Reader;
use super::loaded::LoadedObjects;
use super::object_reader::ObjectReader;
use super::partition_read::PartitionRead;
use super::plan::ReadRange;
use crate::cache::{BlockKey, ReadClass};
use crate::limits::{FETCH_BLOCKS_MAX, READ_AHEAD_BLOCKS_MAX, READ_AHEADS_MAX};

/// The read-aheads in flight: a bounded number of tasks that end with the reader.
#[derive(Debug, Default)]
pub(super) struct ReadAheads(Mutex<JoinSet<()>>);

impl ReadAheads {
    /// Reads ranges into the catch-up part of the cache, unless too many read-aheads are in flight.
    fn start(&self, objects: &Arc<ObjectReader>, ranges: Vec<ReadRange>) {
        let mut tasks = self.0.lock();
        while tasks.try_join_next().is_some() {}
        if tasks.len() >= READ_AHEADS_MAX {
            return;
        }
        let objects = Arc::clone(objects);
        tasks.spawn(async move {
            let mut unused = LoadedObjects::default();
            objects.load(&ranges, ReadClass::CatchUp, ReadCause::CatchUp, &mut unused).await;
        });
    }

    /// Stops all of them.
    pub async fn stop(&self) {
        let mut tasks = std::mem::take(&mut *self.0.lock());
        tasks.shutdown().await;
    }
}

impl Reader {
    /// Reads ahead of the catch-up reads of a fetch, at most [`READ_AHEAD_BLOCKS_MAX`] blocks.
    ///
    /// A client with a session fetches all its other partitions before it continues with those that have records now.
    /// Blocks for these would be evicted by then, so they come last.
    pub(super) fn read_ahead(&self, reads: &[PartitionRead], served_come_last: bool) {
        let catch_up =
            reads.iter().filter(|read| read.class == ReadClass::CatchUp && read.error.is_none());
        let mut catch_up: Vec<&PartitionRead> = catch_up.collect();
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
            self.read_aheads.start(&self.objects, plan.ranges);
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

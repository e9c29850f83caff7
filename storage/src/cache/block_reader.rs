//! Reads of blocks: from the cache, from a read in flight, from their owner in the zone, or from the store.
//!
//! A read from the store may serve another broker ([`BlockReader::read_own`]). It never waits for a read from an owner,
//! which may wait for this broker.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared, WeakShared, join_all};
use ottla_control_api::view::ObjectRef;
use ottla_env::compiled_once;
use ottla_format::object::TimeIndex;
use ottla_model::{ClusterId, ObjectName, ObjectOrigin};
use ottla_object_io::{ReadCause, Store, StoreError, keys};
use ottla_telemetry::Metrics;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;

use super::growing_reads::{GrowingReads, RequestedBlocks};
use super::part_reader::PartRequests;
use super::{Block, BlockKey, BlockSource, Cache, PartKey, ReadClass, block_ranges};
use crate::index_object::IndexObject;
use crate::limits::{
    BLOCK_BYTES, BLOCKS_PER_READ_MAX, CATCH_UP_READS_MAX, FREE_BLOCKS_PER_READ_MAX,
    MERGED_BLOCKS_PER_READ_MAX, OWNED_BLOCKS, TAIL_READS_MAX,
};
use crate::time_index::read_time_index;
use crate::zone::{BlockOwner, BlocksRequest, ZonePeers};

/// Blocks of one object, by number.
type BlockMap = BTreeMap<u64, Arc<Block>>;
type BlockRead = BoxFuture<'static, Result<Arc<BlockMap>, StoreError>>;
type ReadKey = (BlockSource, ReadClass, BlockKey);
type ReadsInFlight = BTreeMap<ReadKey, WeakShared<BlockRead>>;

/// Reads blocks through the cache. Cheap to clone.
#[derive(Clone)]
pub struct BlockReader(Arc<BlockReaderInner>);

struct BlockReaderInner {
    cache: Arc<Cache>,
    store: Arc<dyn Store>,
    cluster: ClusterId,
    /// The other brokers of the zone, when they share their caches.
    zone: Option<ZonePeers>,
    metrics: Arc<Metrics>,
    tail_reads: Semaphore,
    catch_up_reads: Semaphore,
    /// The waiters keep a read alive, not this map. Tail and catch-up do not share reads: the tail
    /// must not wait in catch-up's queue.
    in_flight: Mutex<ReadsInFlight>,
    growing: GrowingReads,
    part_requests: PartRequests,
}

/// The object and the purpose of a read.
struct ReadOf<'a> {
    object: &'a ObjectRef,
    class: ReadClass,
    cause: ReadCause,
}

impl BlockReader {
    /// A reader for the objects of a cluster in a store.
    pub(crate) fn new(
        cache: Arc<Cache>,
        store: Arc<dyn Store>,
        cluster: ClusterId,
        zone: Option<ZonePeers>,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self(Arc::new(BlockReaderInner {
            growing: GrowingReads::new(cache.bytes_max()),
            cache,
            store,
            cluster,
            zone,
            metrics,
            tail_reads: Semaphore::new(TAIL_READS_MAX),
            catch_up_reads: Semaphore::new(CATCH_UP_READS_MAX),
            in_flight: Mutex::default(),
            part_requests: PartRequests::default(),
        }))
    }

    /// The cache.
    pub fn cache(&self) -> &Arc<Cache> {
        &self.0.cache
    }

    pub(super) fn zone(&self) -> Option<&ZonePeers> {
        self.0.zone.as_ref()
    }

    pub(super) fn metrics(&self) -> &Metrics {
        &self.0.metrics
    }

    pub(super) fn part_requests(&self) -> &PartRequests {
        &self.0.part_requests
    }

    /// Notes that the read with these bytes is completely served.
    pub fn demote(&self, key: &PartKey) {
        self.0.cache.demote(key);
        if !self.0.store.charges_for_requests() {
            self.0.cache.release_served();
        }
    }

    /// Whether a read of catch-up has requested the block, and has not ended.
    pub fn is_in_flight(&self, key: &BlockKey) -> bool {
        if self.has_requested_part(key) {
            return true;
        }
        let in_flight = self.lock_in_flight();
        let sources = [BlockSource::Store, BlockSource::Owner];
        sources.iter().any(|source| in_flight.contains_key(&(*source, ReadClass::CatchUp, *key)))
    }

    /// Reads blocks of an object. Consecutive missing blocks are read together. When a read fails, its
    /// blocks are missing in the result and its error is returned.
    pub async fn read(
        &self,
        object: &ObjectRef,
        blocks: Range<u64>,
        class: ReadClass,
        cause: ReadCause,
    ) -> (BlockMap, Option<StoreError>) {
        let read = ReadOf { object, class, cause };
        let (found, reads) = self.begin_reads(&read, blocks.clone(), self.0.zone.as_ref());
        finish(blocks, found, reads).await
    }

    /// The same without the other brokers of the zone.
    pub async fn read_own(
        &self,
        object: &ObjectRef,
        blocks: Range<u64>,
        class: ReadClass,
        cause: ReadCause,
    ) -> (BlockMap, Option<StoreError>) {
        let (found, reads) =
            self.begin_reads(&ReadOf { object, class, cause }, blocks.clone(), None);
        finish(blocks, found, reads).await
    }

    /// Reads the time index of a merged object from the store; `None` when it has none.
    #[compiled_once]
    pub async fn read_time_index(
        &self,
        object: &ObjectRef,
        cause: ReadCause,
    ) -> Result<Option<TimeIndex>, StoreError> {
        let BlockReaderInner { store, cluster, catch_up_reads, .. } = &*self.0;
        // The semaphore is never closed.
        let _permit = catch_up_reads.acquire().await.ok();
        let key = keys::object(*cluster, &object.name);
        read_time_index(&**store, &key, object.size, cause).await
    }

    /// Reads an index object from the store.
    #[compiled_once]
    pub async fn read_index_object(
        &self,
        object: &ObjectRef,
        cause: ReadCause,
    ) -> Result<IndexObject, StoreError> {
        let BlockReaderInner { store, cluster, catch_up_reads, .. } = &*self.0;
        let _permit = catch_up_reads.acquire().await.ok();
        IndexObject::read(&**store, *cluster, object, cause).await
    }

    /// Removes a damaged block from the cache. Its object is read from the store from now on.
    pub fn remove_damaged(&self, key: &BlockKey) {
        self.0.cache.remove_damaged(key);
        if let Some(zone) = &self.0.zone {
            zone.distrust(key.object);
        }
    }

    /// The cached blocks, and the reads for the others. One lock covers the whole decision, and a read puts its
    /// blocks into the cache before it leaves the map: no block is read twice.
    fn begin_reads(
        &self,
        read: &ReadOf<'_>,
        blocks: Range<u64>,
        zone: Option<&ZonePeers>,
    ) -> (BlockMap, Vec<Shared<BlockRead>>) {
        let key = |block| BlockKey { object: read.object.name, block };
        let mut in_flight = self.lock_in_flight();
        let (mut found, mut missing) = (BlockMap::new(), Vec::new());
        for block in blocks {
            match self.0.cache.block(&key(block)) {
                Some(cached) => {
                    found.insert(block, cached);
                }
                None => missing.push(block),
            }
        }
        self.0.metrics.fetch.cache_hits.add(found.len() as u64);
        let mut by_owner: Vec<(Option<BlockOwner>, Vec<u64>)> = Vec::new();
        for blocks in missing.chunk_by(|a, b| a / OWNED_BLOCKS == b / OWNED_BLOCKS) {
            let owner = zone.and_then(|zone| zone.owner(&key(blocks[0])));
            match by_owner.last_mut() {
                Some((last, run)) if *last == owner => run.extend(blocks),
                _ => by_owner.push((owner, blocks.to_vec())),
            }
        }
        let mut reads = Vec::new();
        for (owner, blocks) in by_owner {
            self.begin_reads_of_run(read, &blocks, owner, &mut in_flight, &mut reads);
        }
        (found, reads)
    }

    /// Begins reads for missing blocks with the same owner, and joins those in flight.
    fn begin_reads_of_run(
        &self,
        read: &ReadOf<'_>,
        blocks: &[u64],
        owner: Option<BlockOwner>,
        in_flight: &mut ReadsInFlight,
        reads: &mut Vec<Shared<BlockRead>>,
    ) {
        let source = if owner.is_some() { BlockSource::Owner } else { BlockSource::Store };
        let key = |block| (source, read.class, BlockKey { object: read.object.name, block });
        let mut missing = Vec::new();
        for block in blocks {
            match in_flight.get(&key(*block)).and_then(WeakShared::upgrade) {
                Some(joined) if reads.iter().any(|other| other.ptr_eq(&joined)) => {}
                Some(joined) => reads.push(joined),
                None => missing.push(*block),
            }
        }
        self.0.metrics.fetch.cache_misses.add(missing.len() as u64);
        let is_free = owner.is_none() && !self.0.store.charges_for_requests();
        let is_merged = matches!(read.object.name.origin, ObjectOrigin::Merged { .. });
        let may_grow = owner.is_none() && !is_free && is_merged && read.cause == ReadCause::CatchUp;
        let length_max = match (is_free, may_grow) {
            (true, _) => FREE_BLOCKS_PER_READ_MAX,
            (false, true) => MERGED_BLOCKS_PER_READ_MAX,
            (false, false) => BLOCKS_PER_READ_MAX,
        };
        for needed in block_ranges(missing, length_max) {
            let is_missing = |block| {
                let key = key(block);
                !in_flight.contains_key(&key) && !self.0.cache.contains(&key.2)
            };
            let request = match may_grow {
                true => {
                    let cache_bytes = self.0.cache.catch_up_bytes();
                    self.0.growing.extend(read.object, needed, cache_bytes, is_missing)
                }
                false => needed.into(),
            };
            let blocks = request.blocks.clone();
            let begun = match &owner {
                Some(owner) => self.read_from_owner(read, request.blocks, owner.clone()),
                None => self.read_from_store(read, request),
            };
            let begun = begun.shared();
            if let Some(weak) = begun.downgrade() {
                in_flight.extend(blocks.map(|block| (key(block), weak.clone())));
            }
            reads.push(begun);
        }
    }

    /// One request for consecutive blocks.
    fn read_from_store(&self, read: &ReadOf<'_>, request: RequestedBlocks) -> BlockRead {
        let reader = self.clone();
        let ReadOf { object, class, cause } = *read;
        let object = object.clone();
        // Outside of the future: a read that is never polled leaves the map as well.
        let in_flight = self.guard(read, BlockSource::Store, &request.blocks);
        async move {
            let BlockReaderInner { store, cluster, .. } = &*reader.0;
            let permits = match class {
                ReadClass::Tail => &reader.0.tail_reads,
                ReadClass::CatchUp => &reader.0.catch_up_reads,
            };
            // The semaphores are never closed; a read without a permit would still be correct.
            let _permit = permits.acquire().await.ok();
            let end = (request.blocks.end * BLOCK_BYTES).min(object.size);
            let range = (request.blocks.start * BLOCK_BYTES).min(end)..end;
            let key = keys::object(*cluster, &object.name);
            let bytes = store.get_range(&key, range, cause).await?;
            let blocks = in_flight.insert(&bytes);
            // Its extra blocks count in the cache from here on.
            drop(request);
            Ok(blocks)
        }
        .boxed()
    }

    /// One request for consecutive blocks to their owner. When it fails, the blocks come from the store.
    fn read_from_owner(
        &self,
        read: &ReadOf<'_>,
        blocks: Range<u64>,
        owner: BlockOwner,
    ) -> BlockRead {
        let reader = self.clone();
        let ReadOf { object, class, cause } = *read;
        let request = BlocksRequest { object: object.clone(), blocks, class, parts: Vec::new() };
        let in_flight = self.guard(read, BlockSource::Owner, &request.blocks);
        async move {
            if let Some(zone) = &reader.0.zone
                && let Some([bytes]) = zone.read(&owner, &request).await.as_deref()
            {
                return Ok(in_flight.insert(bytes));
            }
            let BlocksRequest { object, blocks, .. } = request;
            match reader.read_own(&object, blocks, class, cause).await {
                (_, Some(error)) => Err(error),
                (found, None) => Ok(Arc::new(found)),
            }
        }
        .boxed()
    }

    fn guard(&self, read: &ReadOf<'_>, source: BlockSource, blocks: &Range<u64>) -> BlockReadGuard {
        let (reader, blocks) = (self.clone(), blocks.clone());
        BlockReadGuard { reader, source, class: read.class, object: read.object.name, blocks }
    }

    fn lock_in_flight(&self) -> MutexGuard<'_, ReadsInFlight> {
        self.0.in_flight.lock()
    }
}

/// The `wanted` blocks out of all reads, which can have more, and the error of one that failed.
async fn finish(
    wanted: Range<u64>,
    mut found: BlockMap,
    reads: Vec<Shared<BlockRead>>,
) -> (BlockMap, Option<StoreError>) {
    let mut failed = None;
    for read in join_all(reads).await {
        match read {
            Ok(blocks) => {
                let blocks = blocks.iter().filter(|(number, _)| wanted.contains(number));
                found.extend(blocks.map(|(number, block)| (*number, Arc::clone(block))));
            }
            Err(error) => failed = Some(error),
        }
    }
    (found, failed)
}

/// Removes a read from the map when it ends, also when nobody waits for it any more.
struct BlockReadGuard {
    reader: BlockReader,
    source: BlockSource,
    class: ReadClass,
    object: ObjectName,
    blocks: Range<u64>,
}

impl BlockReadGuard {
    /// Puts the blocks into the cache, and then ends the read.
    fn insert(self, bytes: &Bytes) -> Arc<BlockMap> {
        let read = Block::split(bytes, self.source);
        let by_number = self.blocks.clone().zip(read.iter().cloned()).collect();
        let first = BlockKey { object: self.object, block: self.blocks.start };
        self.reader.0.cache.insert_read(first, read, self.class);
        Arc::new(by_number)
    }
}

impl Drop for BlockReadGuard {
    fn drop(&mut self) {
        let mut in_flight = self.reader.lock_in_flight();
        for block in self.blocks.clone() {
            let key = BlockKey { object: self.object, block };
            in_flight.remove(&(self.source, self.class, key));
        }
    }
}

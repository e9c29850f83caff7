//! Loads ranges of objects: from the cache, and all others at the same time from their owners or the store.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_control_api::view::ObjectRef;
use ottla_format::object::ObjectHeader;
use ottla_model::ClusterId;
use ottla_object_io::{ReadCause, StoreError, keys};
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::Gauge;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use super::loaded::{LoadedObject, LoadedObjects};
use super::plan::{ObjectBlocks, ReadRange, blocks_of};
use crate::budget::MemoryScale;
use crate::cache::{
    Block, BlockKey, BlockReader, BlockSource, OwnedParts, PartKey, ReadClass, block_ranges,
};
use crate::limits::{BLOCK_BYTES, CATCH_UP_BLOCKS, TAIL_BLOCKS, fetch_blocks_bytes};
use crate::zone::BlocksRequest;

/// Blocks of an object by number, and why others are missing.
type ReadBlocks = (BTreeMap<u64, Arc<Block>>, Option<StoreError>);

/// Loads ranges of objects.
pub(super) struct ObjectReader {
    blocks: BlockReader,
    cluster: ClusterId,
    metrics: Arc<Metrics>,
    /// Permits for blocks from the store that fetches hold.
    tail_blocks: Semaphore,
    catch_up_blocks: Semaphore,
    memory: MemoryScale,
    held_bytes: Gauge,
}

/// The permits of a fetch for the blocks that it holds.
pub(super) struct BlockPermits<'a> {
    _permits: SemaphorePermit<'a>,
    bytes: i64,
    held_bytes: &'a Gauge,
}

impl Drop for BlockPermits<'_> {
    fn drop(&mut self) {
        self.held_bytes.sub(self.bytes);
    }
}

impl ObjectReader {
    pub fn new(
        blocks: BlockReader,
        cluster: ClusterId,
        memory: MemoryScale,
        metrics: Arc<Metrics>,
    ) -> Self {
        metrics.memory.bytes_max.with(["read"]).set_bytes(fetch_blocks_bytes(memory));
        let held_bytes = metrics.memory.bytes.with(["read"]);
        Self {
            blocks,
            cluster,
            metrics,
            held_bytes,
            tail_blocks: Semaphore::new(TAIL_BLOCKS.at(memory)),
            catch_up_blocks: Semaphore::new(CATCH_UP_BLOCKS.at(memory)),
            memory,
        }
    }

    /// Reads past the cache.
    pub fn blocks(&self) -> &BlockReader {
        &self.blocks
    }

    /// Loads ranges and adds them to `loaded`. The error of a failed read stands in its object.
    pub async fn load(
        &self,
        ranges: &[ReadRange],
        class: ReadClass,
        cause: ReadCause,
        loaded: &mut LoadedObjects,
    ) {
        let mut unwritten = Vec::with_capacity(ranges.len());
        for range in ranges {
            let name = range.object.name;
            match self.blocks.cache().written(&name) {
                Some(written) if range.bytes.end <= written.size() => {
                    if loaded.0.entry(name).or_default().written.replace(written).is_none() {
                        self.metrics.fetch.cache_hits.inc();
                    }
                }
                _ => unwritten.push(range),
            }
        }
        let needed = self.blocks.find_parts(unwritten.into_iter());
        let mut from_owners = LoadedObjects::default();
        tokio::join!(
            self.load_blocks(&needed.in_blocks, class, cause, loaded),
            self.load_parts(needed.of_owners, class, cause, &mut from_owners),
        );
        for (key, part) in needed.cached {
            loaded.add_part(key, part);
        }
        loaded.merge(from_owners);
    }

    /// Loads parts from their owners. The blocks of those that an owner has not sent come from the store.
    async fn load_parts(
        &self,
        wanted: Vec<OwnedParts>,
        class: ReadClass,
        cause: ReadCause,
        loaded: &mut LoadedObjects,
    ) {
        let read = async |parts: &OwnedParts| {
            let (found, unsent) = self.blocks.read_parts(parts, class).await;
            let blocks = block_ranges(unsent, u64::MAX);
            let of_store = blocks
                .into_iter()
                .map(|range| self.blocks.read_own(&parts.object, range, class, cause));
            (found, self.verified(&parts.object, join_all(of_store).await))
        };
        for (parts, (found, (blocks, error))) in
            wanted.iter().zip(join_all(wanted.iter().map(read)).await)
        {
            found.into_iter().for_each(|(key, part)| loaded.add_part(key, part));
            let object = loaded.0.entry(parts.object.name).or_default();
            object.blocks.extend(blocks);
            object.error = object.error.take().or(error);
        }
    }

    async fn load_blocks(
        &self,
        ranges: &[ReadRange],
        class: ReadClass,
        cause: ReadCause,
        loaded: &mut LoadedObjects,
    ) {
        let from_store = blocks_of(ranges);
        let reads = from_store.iter().map(|blocks| self.read_object(blocks, class, cause));
        for (of_object, (blocks, error)) in from_store.iter().zip(join_all(reads).await) {
            let object = loaded.0.entry(of_object.object.name).or_default();
            object.blocks.extend(blocks);
            object.error = error;
        }
    }

    async fn read_object(
        &self,
        ObjectBlocks { object, blocks, .. }: &ObjectBlocks,
        class: ReadClass,
        cause: ReadCause,
    ) -> ReadBlocks {
        let reads =
            blocks.iter().map(|range| self.blocks.read(object, range.clone(), class, cause));
        self.verified(object, join_all(reads).await)
    }

    /// The results of an object's reads together, unless its header is wrong.
    fn verified(&self, object: &ObjectRef, reads: Vec<ReadBlocks>) -> ReadBlocks {
        let mut found = BTreeMap::new();
        let mut failed = None;
        for (blocks, error) in reads {
            found.extend(blocks);
            failed = failed.or(error);
        }
        if failed.is_none()
            && let Err(error) = self.verify_header(object, &found)
        {
            failed = Some(error);
            found.clear();
        }
        (found, failed)
    }

    /// Verifies that the object under the key is the one that the extents name, whenever its
    /// first block is read. Otherwise key and checksums have to do: no key is ever written twice, so only a
    /// person who copies objects around could make it another one. The owner of blocks does the same.
    fn verify_header(
        &self,
        object: &ObjectRef,
        blocks: &BTreeMap<u64, Arc<Block>>,
    ) -> Result<(), StoreError> {
        let Some(first) = blocks.get(&0) else { return Ok(()) };
        if blocks.values().any(|block| block.buffer().source() == BlockSource::Owner) {
            return Ok(());
        }
        let reason = match ObjectHeader::decode(first.bytes()) {
            Ok(header) if header.is_of(&object.name) => return Ok(()),
            Ok(_) => "its header names another object".to_owned(),
            Err(error) => error.to_string(),
        };
        self.remove_damaged(object, &(0..1));
        Err(StoreError::Corrupt { key: keys::object(self.cluster, &object.name), reason })
    }

    /// Blocks for another broker of the zone, in pieces. They come from memory or from the store, and never from a
    /// third broker.
    pub async fn read_for_peer(&self, request: &BlocksRequest) -> Result<Vec<Bytes>, StoreError> {
        let BlocksRequest { object, class, .. } = request;
        let wanted = request.wanted();
        let written = self.blocks.cache().written(&object.name);
        let mut loaded = LoadedObject {
            written: written.filter(|written| request.bytes().end <= written.size()),
            ..LoadedObject::default()
        };
        let numbers: BTreeSet<u64> = wanted.iter().flat_map(BlockKey::covering).collect();
        let mut keys = numbers.iter().map(|block| BlockKey { object: object.name, block: *block });
        let is_cached = keys.all(|key| self.blocks.cache().contains(&key));
        self.metrics.zone.served.with([if is_cached { "memory" } else { "store" }]).inc();
        if loaded.written.is_none() {
            let reads = block_ranges(numbers, u64::MAX)
                .into_iter()
                .map(|blocks| self.blocks.read_own(object, blocks, *class, class.cause()));
            let (found, failed) = self.verified(object, join_all(reads).await);
            loaded.blocks = failed.map_or(Ok(found), Err)?;
        }
        Ok(wanted.iter().flat_map(|range| loaded.pieces(range).0).collect())
    }

    /// The blocks of which a range needs bytes that are not cached.
    pub fn missing_blocks(&self, range: &ReadRange) -> impl Iterator<Item = BlockKey> {
        range
            .parts()
            .filter(|part| !self.blocks.cache().contains_part(part))
            .map(|part| part.block())
    }

    /// Waits for permits for blocks. A caller that needs both classes acquires catch-up first, so that a
    /// wait for it does not block the tail.
    pub async fn acquire_blocks(
        &self,
        blocks: usize,
        class: ReadClass,
    ) -> Option<BlockPermits<'_>> {
        let (semaphore, max) = match class {
            ReadClass::Tail => (&self.tail_blocks, TAIL_BLOCKS),
            ReadClass::CatchUp => (&self.catch_up_blocks, CATCH_UP_BLOCKS),
        };
        if blocks == 0 {
            return None;
        }
        let blocks = blocks.min(max.at(self.memory));
        // The semaphores are never closed.
        let permits = semaphore.acquire_many(blocks as u32).await.ok()?;
        let bytes = blocks as i64 * BLOCK_BYTES as i64;
        self.held_bytes.add(bytes);
        Some(BlockPermits { _permits: permits, bytes, held_bytes: &self.held_bytes })
    }

    /// Counts ranges that went into a response. The cache evicts completely served reads first.
    pub fn add_served(&self, ranges: impl Iterator<Item = ReadRange>, loaded: &LoadedObjects) {
        for ReadRange { object, bytes, .. } in ranges {
            let Some(loaded) = loaded.object(&object) else { continue };
            for held in loaded.held(&bytes).flatten() {
                if held.block.add_served(held.within.end - held.within.start) {
                    let end = held.start + held.block.bytes().len() as u64;
                    self.blocks.demote(&PartKey { object: object.name, start: held.start, end });
                }
            }
        }
    }

    /// The class of reads of an object whose commit this broker saw at `committed`.
    pub fn read_class(&self, object: &ObjectRef, committed: Instant) -> ReadClass {
        self.blocks.cache().read_class(&object.name, committed)
    }

    /// Removes a damaged range from the cache, so that the next read asks the store.
    pub fn remove_damaged(&self, object: &ObjectRef, range: &Range<u64>) {
        for block in BlockKey::covering(range) {
            self.blocks.remove_damaged(&BlockKey { object: object.name, block });
        }
    }
}

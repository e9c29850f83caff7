//! Reads of parts of blocks from their owners in the zone.
//!
//! A request covers a *window* of [`BLOCKS_PER_READ_MAX`] blocks. A fetch joins the requests in flight that have its parts.
//! It adds the others to the window's next request, which is sent at once, or after [`PARTS_GATHERED_FOR`] if an earlier one
//! is in flight.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared, WeakShared, join_all};
use ottla_control_api::view::ObjectRef;
use ottla_model::ObjectName;
use parking_lot::Mutex;

use super::{Block, BlockKey, BlockReader, BlockSource, PartKey, ReadClass, ReadRange};
use crate::limits::{BLOCK_BYTES, BLOCKS_PER_READ_MAX, PARTS_GATHERED_FOR, REQUEST_PARTS_MAX};
use crate::zone::{BlockOwner, BlocksRequest};

type PartMap = BTreeMap<PartKey, Arc<Block>>;

/// Its result is empty when the owner has failed.
type PartsRead = BoxFuture<'static, Arc<PartMap>>;

/// The blocks of an object that one request can cover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BlockWindow {
    object: ObjectName,
    number: u64,
}

impl BlockWindow {
    fn of(key: &BlockKey) -> Self {
        Self { object: key.object, number: key.block / BLOCKS_PER_READ_MAX }
    }
}

/// The requests that are gathered or in flight. Their waiters keep them alive, not this.
#[derive(Default)]
pub(super) struct PartRequests(Mutex<RequestsInFlight>);

#[derive(Default)]
struct RequestsInFlight {
    /// Tail and catch-up share no request. Each list is not empty.
    by_window: BTreeMap<(ReadClass, BlockWindow), Vec<PartRequest>>,
    next_id: u64,
}

struct PartRequest {
    id: u64,
    /// Disjoint.
    parts: BTreeSet<PartKey>,
    is_sent: bool,
    read: WeakShared<PartsRead>,
}

impl PartRequest {
    /// Whether it can take another part. The slices of an extent overlap the extent itself.
    fn can_take(&self, part: &PartKey) -> bool {
        let before = self.parts.range(..part).next_back();
        let after = self.parts.range(part..).next();
        !self.is_sent
            && self.parts.len() < REQUEST_PARTS_MAX
            && before.is_none_or(|before| before.end <= part.start)
            && after.is_none_or(|after| part.end <= after.start)
    }
}

/// Missing parts of one window, and the broker that has them.
#[derive(Debug)]
pub(crate) struct OwnedParts {
    pub object: Arc<ObjectRef>,
    owner: BlockOwner,
    window: BlockWindow,
    parts: Vec<PartKey>,
}

/// Where the bytes of some ranges are.
#[derive(Debug, Default)]
pub(crate) struct NeededBytes {
    /// In whole blocks: from the cache, the store, or an owner of an earlier version.
    pub in_blocks: Vec<ReadRange>,
    pub cached: Vec<(PartKey, Arc<Block>)>,
    pub of_owners: Vec<OwnedParts>,
}

impl BlockReader {
    /// Divides ranges by the source of their bytes.
    pub(crate) fn find_parts<'a>(
        &self,
        ranges: impl Iterator<Item = &'a ReadRange>,
    ) -> NeededBytes {
        let Some(zone) = self.zone() else {
            return NeededBytes { in_blocks: ranges.cloned().collect(), ..NeededBytes::default() };
        };
        let mut needed = NeededBytes::default();
        let mut by_window: BTreeMap<BlockWindow, Option<OwnedParts>> = BTreeMap::new();
        for range in ranges {
            for part in range.parts() {
                let block = part.block();
                let is_missing = self.cache().block(&block).is_none();
                if let Some(cached) = is_missing.then(|| self.cache().part(&part)).flatten() {
                    needed.cached.push((part, cached));
                    continue;
                }
                let window = BlockWindow::of(&block);
                let of_owner = || {
                    let owner = zone.owner(&block).filter(|owner| owner.serves_parts)?;
                    let object = Arc::clone(&range.object);
                    Some(OwnedParts { object, owner, window, parts: Vec::new() })
                };
                let may_ask = is_missing && part.start < part.end;
                match may_ask.then(|| by_window.entry(window).or_insert_with(of_owner)) {
                    Some(Some(owned)) => owned.parts.push(part),
                    _ => {
                        let bytes = block.block * BLOCK_BYTES..block.block * BLOCK_BYTES + 1;
                        needed.in_blocks.push(ReadRange { bytes, ..range.clone() });
                    }
                }
            }
        }
        self.metrics().fetch.cache_hits.add(needed.cached.len() as u64);
        needed.of_owners = by_window.into_values().flatten().collect();
        needed
    }

    /// Reads parts from their owner into the cache. Also returns the blocks of those that it has not sent.
    pub(crate) async fn read_parts(
        &self,
        wanted: &OwnedParts,
        class: ReadClass,
    ) -> (PartMap, BTreeSet<u64>) {
        let received = join_all(self.join_requests(wanted, class)).await;
        let mut found = PartMap::new();
        let mut unsent = BTreeSet::new();
        for key in &wanted.parts {
            match received.iter().find_map(|parts| parts.get(key)) {
                Some(part) => drop(found.insert(*key, Arc::clone(part))),
                None => drop(unsent.insert(key.block().block)),
            }
        }
        (found, unsent)
    }

    /// Whether a request of catch-up has a part of this block.
    pub(super) fn has_requested_part(&self, key: &BlockKey) -> bool {
        let in_flight = self.part_requests().0.lock();
        let requests = in_flight.by_window.get(&(ReadClass::CatchUp, BlockWindow::of(key)));
        let first = PartKey { object: key.object, start: key.block * BLOCK_BYTES, end: 0 };
        requests.into_iter().flatten().any(|request| {
            request.parts.range(first..).next().is_some_and(|part| part.block() == *key)
        })
    }

    /// The requests that together have all wanted parts.
    fn join_requests(&self, wanted: &OwnedParts, class: ReadClass) -> Vec<Shared<PartsRead>> {
        // Dropped after the lock: the end of a request takes it, too.
        let mut joined: BTreeMap<u64, Shared<PartsRead>> = BTreeMap::new();
        let mut in_flight = self.part_requests().0.lock();
        let RequestsInFlight { by_window, next_id } = &mut *in_flight;
        let requests = by_window.entry((class, wanted.window)).or_default();
        for part in &wanted.parts {
            let having = requests.iter().position(|request| request.parts.contains(part));
            let at = having.or_else(|| requests.iter().position(|request| request.can_take(part)));
            let alive = at.and_then(|at| Some((at, requests[at].read.upgrade()?)));
            let (at, read) = alive.unwrap_or_else(|| {
                *next_id += 1;
                let guard = PartRequestGuard {
                    reader: self.clone(),
                    key: (class, wanted.window),
                    id: *next_id,
                };
                let read = guard.read(wanted, !requests.is_empty()).shared();
                requests.push(PartRequest {
                    id: *next_id,
                    parts: BTreeSet::new(),
                    is_sent: false,
                    read: read.downgrade().expect("a new read has not ended"),
                });
                (requests.len() - 1, read)
            });
            if requests[at].parts.insert(*part) {
                self.metrics().fetch.cache_misses.inc();
            }
            joined.entry(requests[at].id).or_insert(read);
        }
        joined.into_values().collect()
    }
}

/// Removes a request when it ends, also when nobody waits for it any more.
struct PartRequestGuard {
    reader: BlockReader,
    key: (ReadClass, BlockWindow),
    id: u64,
}

impl PartRequestGuard {
    /// Sends the request, and puts its parts into the cache before it ends.
    fn read(self, wanted: &OwnedParts, must_gather: bool) -> PartsRead {
        let object = ObjectRef::clone(&wanted.object);
        let owner = wanted.owner.clone();
        let (class, _) = self.key;
        async move {
            if must_gather {
                ottla_env::delay(PARTS_GATHERED_FOR).await;
            }
            let keys = self.close();
            let parts: Vec<Range<u64>> = keys.iter().map(|key| key.start..key.end).collect();
            let span = parts[0].start..parts[parts.len() - 1].end;
            let request = BlocksRequest { object, blocks: BlockKey::covering(&span), class, parts };
            let zone = self.reader.zone().expect("only a member of a zone knows an owner");
            let buffers = zone.read(&owner, &request).await.unwrap_or_default();
            let blocks = buffers.iter().flat_map(|bytes| Block::split(bytes, BlockSource::Owner));
            let received: PartMap = keys.into_iter().zip(blocks).collect();
            self.reader.cache().insert_parts(&received, class);
            Arc::new(received)
        }
        .boxed()
    }

    /// Ends the gathering. Returns the parts, of which there is at least one.
    fn close(&self) -> BTreeSet<PartKey> {
        let mut in_flight = self.reader.part_requests().0.lock();
        let mut requests = in_flight.by_window.get_mut(&self.key).into_iter().flatten();
        let request = requests.find(|request| request.id == self.id);
        let request = request.expect("only its guard removes a request");
        request.is_sent = true;
        request.parts.clone()
    }
}

impl Drop for PartRequestGuard {
    fn drop(&mut self) {
        let mut in_flight = self.reader.part_requests().0.lock();
        if let Some(requests) = in_flight.by_window.get_mut(&self.key) {
            requests.retain(|request| request.id != self.id);
            if requests.is_empty() {
                in_flight.by_window.remove(&self.key);
            }
        }
    }
}

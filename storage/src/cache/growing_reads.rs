//! Requests that grow while much of a merged object is read.
//!
//! A fetch needs a few blocks of a merged object, and the next fetches usually need their neighbours: more of the same
//! partition, or other partitions. Java's client goes through these upwards and librdkafka downwards. So a request also reads
//! the blocks around those that are needed, up to the ends of their window.
//!
//! Windows are aligned, so readers that meet leave no short pieces between them. Two things bound their length:
//!
//! * What was requested of the object lately. A consumer of one extent in each object gets nothing more.
//! * The cache. It has room for a window of each object that is being read: longer ones would be evicted unread.
//!
//! A short rest of the object joins the last window.
//! A request for blocks that were evicted too early does not grow, and no block is an extra one twice.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use ottla_control_api::view::ObjectRef;
use ottla_model::ObjectName;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::Fifo;
use crate::limits::{
    BLOCK_BYTES, EXTRA_BLOCKS_MAX, LAST_REQUESTS, MERGED_BLOCKS_PER_READ_MAX,
    OBJECT_REST_BLOCKS_MAX, REQUESTED_OBJECTS_MAX, REQUESTS_REMEMBERED_FOR,
};

/// Decides the length of requests for merged objects.
pub(super) struct GrowingReads {
    history: Mutex<RequestHistory>,
    /// Permits for the blocks in flight that nobody has asked for. Nobody waits for them.
    extra_blocks: Arc<Semaphore>,
}

struct RequestHistory {
    by_object: Fifo<ObjectName, RecentRequests>,
    /// The object of each of the last requests: those that are being read.
    last: VecDeque<ObjectName>,
}

/// The blocks of one object that were requested since some time.
struct RecentRequests {
    since: Instant,
    blocks: BTreeSet<u64>,
}

/// The blocks of one request to the store.
pub(super) struct RequestedBlocks {
    pub blocks: Range<u64>,
    /// The permits of its extra blocks, until it has ended.
    _extra: Option<OwnedSemaphorePermit>,
}

impl From<Range<u64>> for RequestedBlocks {
    fn from(blocks: Range<u64>) -> Self {
        Self { blocks, _extra: None }
    }
}

impl GrowingReads {
    /// Extra blocks in flight take a quarter of `cache_bytes` at most.
    pub fn new(cache_bytes: usize) -> Self {
        let extra_blocks = EXTRA_BLOCKS_MAX.min(cache_bytes / 4 / BLOCK_BYTES as usize);
        Self {
            history: Mutex::new(RequestHistory { by_object: Fifo::new(), last: VecDeque::new() }),
            extra_blocks: Arc::new(Semaphore::new(extra_blocks)),
        }
    }

    /// The request for the `needed` blocks, which are not none. `cache_bytes` is the part of the cache that it may use now.
    /// On each side, extra blocks end before the first one that is not missing.
    pub fn extend(
        &self,
        object: &ObjectRef,
        needed: Range<u64>,
        cache_bytes: usize,
        is_missing: impl Fn(u64) -> bool,
    ) -> RequestedBlocks {
        let mut history = self.history.lock();
        let mut recent = history.take(object.name);
        let share = cache_bytes as u64 / BLOCK_BYTES / history.objects_being_read();
        let window = recent.window(&needed, share);
        let object_end = object.size.div_ceil(BLOCK_BYTES);
        let rest = match object_end.saturating_sub(window.end) {
            rest @ ..=OBJECT_REST_BLOCKS_MAX if window != needed => rest,
            _ => 0,
        };
        let window = window.start..object_end.min(window.end + rest);

        let is_wanted = |block: &u64| !recent.blocks.contains(block) && is_missing(*block);
        let room =
            (MERGED_BLOCKS_PER_READ_MAX + rest).saturating_sub(needed.end - needed.start) as usize;
        let room = room.min(self.extra_blocks.available_permits());
        let after = (needed.end..window.end).take_while(is_wanted).take(room).count();
        let before = (window.start..needed.start).rev().take_while(is_wanted);
        let before = before.take(room - after).count();
        let extra = Arc::clone(&self.extra_blocks).try_acquire_many_owned((before + after) as u32);
        let request = match extra {
            Ok(extra) => RequestedBlocks {
                blocks: needed.start - before as u64..needed.end + after as u64,
                _extra: Some(extra),
            },
            Err(_) => needed.into(),
        };

        recent.blocks.extend(request.blocks.clone());
        history.put(object.name, recent);
        request
    }
}

impl RequestHistory {
    /// Counts a request for an object, and removes the earlier ones until [`Self::put`].
    fn take(&mut self, object: ObjectName) -> RecentRequests {
        self.last.push_front(object);
        self.last.truncate(LAST_REQUESTS);
        let recent = self.by_object.remove(&object);
        let recent = recent.filter(|recent| recent.since.elapsed() < REQUESTS_REMEMBERED_FOR);
        recent.unwrap_or(RecentRequests { since: Instant::now(), blocks: BTreeSet::new() })
    }

    fn put(&mut self, object: ObjectName, recent: RecentRequests) {
        self.by_object.push(object, recent, 1);
        if self.by_object.bytes() > REQUESTED_OBJECTS_MAX {
            self.by_object.pop();
        }
    }

    /// One at least.
    fn objects_being_read(&self) -> u64 {
        self.last.iter().collect::<BTreeSet<_>>().len().max(1) as u64
    }
}

impl RecentRequests {
    /// The blocks that a request may have, when the cache has room for `share` blocks of this object.
    fn window(&self, needed: &Range<u64>, share: u64) -> Range<u64> {
        if self.blocks.range(needed.clone()).next().is_some() {
            return needed.clone();
        }
        let length = share.min(2 * self.blocks.len() as u64).clamp(1, MERGED_BLOCKS_PER_READ_MAX);
        let length = 1 << length.ilog2();
        needed.start / length * length..needed.end.next_multiple_of(length)
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::ObjectId;
    use ottla_test_kit::values::merged_name;

    use super::*;

    /// An object whose last block is short.
    fn object() -> ObjectRef {
        ObjectRef { id: ObjectId(1), name: merged_name(1), size: 39 * BLOCK_BYTES + 1 }
    }

    fn request(reads: &GrowingReads, needed: Range<u64>) -> Range<u64> {
        reads.extend(&object(), needed, usize::MAX, |_| true).blocks
    }

    /// The requests of a reader that needs these blocks one after the other, with a cache that keeps all.
    fn requests(reads: &GrowingReads, blocks: impl Iterator<Item = u64>) -> Vec<Range<u64>> {
        let mut made: Vec<Range<u64>> = Vec::new();
        for block in blocks {
            if !made.iter().any(|request| request.contains(&block)) {
                made.push(request(reads, block..block + 1));
            }
        }
        made
    }

    #[test]
    fn requests_double_up_to_a_window_in_both_directions() {
        let upwards = requests(&GrowingReads::new(usize::MAX), 0..40);
        assert_eq!(upwards, [0..1, 1..2, 2..4, 4..8, 8..16, 16..32, 32..40]);
        let downwards = requests(&GrowingReads::new(usize::MAX), (0..40).rev());
        assert_eq!(downwards, [39..40, 38..39, 36..38, 32..36, 16..32, 0..16]);
    }

    #[test]
    fn a_short_rest_of_an_object_joins_a_request_that_grows() {
        for (blocks, expected) in [(33, 16..33), (34, 16..34), (35, 16..32)] {
            let object = ObjectRef { size: blocks * BLOCK_BYTES, ..object() };
            let reads = GrowingReads::new(usize::MAX);
            let request = |needed| reads.extend(&object, needed, usize::MAX, |_| true).blocks;
            request(0..16);
            assert_eq!(request(16..17), expected);
        }
        assert_eq!(request(&GrowingReads::new(usize::MAX), 37..39), 37..39);
    }

    #[tokio::test(start_paused = true)]
    async fn evicted_blocks_are_read_by_themselves_and_a_later_reader_begins_anew() {
        let reads = GrowingReads::new(usize::MAX);
        let first = requests(&reads, 0..40);
        assert_eq!(request(&reads, 10..12), 10..12);
        tokio::time::advance(REQUESTS_REMEMBERED_FOR).await;
        assert_eq!(requests(&reads, 0..40), first);
    }

    #[test]
    fn extra_blocks_end_before_one_that_is_there_and_with_the_longest_request() {
        let reads = GrowingReads::new(usize::MAX);
        request(&reads, 32..40);
        let is_missing = |block| block != 0 && block != 6;
        assert_eq!(reads.extend(&object(), 3..4, usize::MAX, is_missing).blocks, 1..6);
        assert_eq!(request(&reads, 7..20), 7..23);
    }

    #[test]
    fn objects_that_are_being_read_share_the_cache() {
        let (reads, cache_bytes) = (GrowingReads::new(usize::MAX), 16 * BLOCK_BYTES as usize);
        request(&reads, 32..40);
        assert_eq!(reads.extend(&object(), 17..18, cache_bytes, |_| true).blocks, 16..32);
        for output in 2..=4 {
            let other = ObjectRef { name: merged_name(output), ..object() };
            assert_eq!(reads.extend(&other, 5..7, cache_bytes, |_| true).blocks, 5..7);
        }
        assert_eq!(reads.extend(&object(), 5..6, cache_bytes, |_| true).blocks, 4..8);
    }

    #[test]
    fn extra_blocks_in_flight_fit_into_the_cache() {
        let reads = GrowingReads::new(4 * 3 * BLOCK_BYTES as usize);
        request(&reads, 0..8);
        let in_flight = reads.extend(&object(), 8..9, usize::MAX, |_| true);
        assert_eq!(in_flight.blocks, 8..12);
        assert_eq!(request(&reads, 16..17), 16..17);
        drop(in_flight);
        assert_eq!(request(&reads, 17..18), 17..21);
    }
}

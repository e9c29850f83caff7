use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use ottla_control_api::view::ObjectRef;
use ottla_env::Random;
use ottla_model::{ClusterId, ObjectId, ObjectName};
use ottla_object_io::faults::{FaultRates, FaultStore, Latency, ReadFault};
use ottla_object_io::{Payload, ReadCause, Store, keys, memory};
use ottla_telemetry::Metrics;
use ottla_test_kit::values::{merged_name, object_name};
use tokio::time::Instant;

use super::{BlockKey, BlockReader, Cache, ReadClass, block_ranges};
use crate::limits::{BLOCK_BYTES, CACHE_ENTRY_OVERHEAD_BYTES, CATCH_UP_READS_MAX, TAIL_KEPT_MIN};
use crate::write::WrittenObjects as _;

const CLUSTER: ClusterId = ClusterId(5);
const MIB: usize = 1 << 20;

struct World {
    store: Arc<FaultStore>,
    cache: Arc<Cache>,
    reader: BlockReader,
    metrics: Arc<Metrics>,
}

impl World {
    fn new(cache_bytes: usize) -> Self {
        let metrics = Metrics::new();
        let store = FaultStore::charging(memory(), Random::seeded(1));
        let cache = Cache::new(cache_bytes, &metrics);
        let reader = BlockReader::new(
            Arc::clone(&cache),
            store.clone(),
            CLUSTER,
            None,
            Arc::clone(&metrics),
        );
        Self { store, cache, reader, metrics }
    }

    /// An object whose bytes are the numbers of their blocks.
    async fn object(&self, seq: u64, size: u64) -> ObjectRef {
        let name = object_name(seq);
        let mut bytes = vec![0; size as usize];
        for (number, block) in bytes.chunks_mut(BLOCK_BYTES as usize).enumerate() {
            block.fill(number as u8);
        }
        let payload = Payload::from(Bytes::from(bytes));
        self.store.put(&keys::object(CLUSTER, &name), payload).await.unwrap();
        ObjectRef { id: ObjectId(seq), name, size }
    }

    async fn read(
        &self,
        object: &ObjectRef,
        blocks: std::ops::Range<u64>,
        class: ReadClass,
    ) -> Vec<u8> {
        let (found, failed) = self.reader.read(object, blocks, class, ReadCause::Tail).await;
        assert_eq!(failed, None);
        found.values().map(|block| block.bytes()[0]).collect()
    }
}

fn write(cache: &Cache, seq: u64, bytes: usize) -> ObjectName {
    let name = object_name(seq);
    cache.insert_written(&name, bytes as u64, vec![Bytes::from(vec![1; bytes])]);
    name
}

#[tokio::test(start_paused = true)]
async fn consecutive_blocks_are_read_together_and_cached() {
    let world = World::new(64 * MIB);
    let object = world.object(1, 3 * BLOCK_BYTES + 10).await;
    assert_eq!(world.read(&object, 0..4, ReadClass::Tail).await, [0, 1, 2, 3]);
    assert_eq!(world.read(&object, 1..3, ReadClass::CatchUp).await, [1, 2]);
    assert_eq!(world.store.reads().len(), 1);
    assert_eq!(world.metrics.fetch.cache_misses.get(), 4);
    assert_eq!(world.metrics.fetch.cache_hits.get(), 2);
    let overhead = 4 * CACHE_ENTRY_OVERHEAD_BYTES;
    assert_eq!(world.cache.bytes(), object.size as usize + overhead);
}

#[tokio::test(start_paused = true)]
async fn catch_up_keeps_unserved_blocks_in_place_of_an_old_tail_only() {
    let world = World::new(20 * MIB);
    let old = write(&world.cache, 100, 8 * MIB);
    ottla_env::delay(TAIL_KEPT_MIN).await;
    let recent = write(&world.cache, 101, 7 * MIB);
    let object = world.object(1, 20 * BLOCK_BYTES).await;
    for (blocks, is_first_kept) in [(0..12, true), (12..20, false)] {
        for block in blocks {
            world.read(&object, block..block + 1, ReadClass::CatchUp).await;
        }
        assert_eq!(
            world.cache.contains(&BlockKey { object: object.name, block: 0 }),
            is_first_kept
        );
        assert!(world.cache.written(&old).is_none() && world.cache.written(&recent).is_some());
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_readers_of_a_block_share_one_read() {
    let world = World::new(64 * MIB);
    let object = world.object(1, BLOCK_BYTES).await;
    world.store.script_read(ReadFault::Slow(Duration::from_secs(1)));
    let readers = (0..100).map(|_| world.read(&object, 0..1, ReadClass::Tail));
    for found in futures_util::future::join_all(readers).await {
        assert_eq!(found, [0]);
    }
    assert_eq!(world.store.reads().len(), 1);
}

/// Another broker of the zone takes a reply with more blocks than it has asked for as damaged.
#[tokio::test(start_paused = true)]
async fn a_reader_that_joins_a_longer_read_gets_its_own_blocks_alone() {
    let world = World::new(64 * MIB);
    let object = world.object(1, 4 * BLOCK_BYTES).await;
    world.store.script_read(ReadFault::Slow(Duration::from_secs(1)));
    let read = |blocks| world.read(&object, blocks, ReadClass::CatchUp);
    let (all, part) = tokio::join!(biased; read(0..4), read(1..3));
    assert_eq!((all, part), (vec![0, 1, 2, 3], vec![1, 2]));
    assert_eq!(world.store.reads().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_failed_read_fails_all_its_waiters_and_is_not_cached() {
    let world = World::new(64 * MIB);
    let object = world.object(1, BLOCK_BYTES).await;
    let latency = Latency { usual: Duration::from_secs(1), ..Latency::default() };
    world.store.set_rates(FaultRates { latency, ..FaultRates::default() });
    world.store.script_read(ReadFault::Refused);
    let read = || world.reader.read(&object, 0..1, ReadClass::Tail, ReadCause::Tail);
    let (first, second) = tokio::join!(read(), read());
    assert!(first.1.is_some() && second.1.is_some());
    assert_eq!(world.store.reads().len(), 1);
    assert_eq!(world.read(&object, 0..1, ReadClass::Tail).await, [0]);
}

#[tokio::test(start_paused = true)]
async fn a_read_continues_when_its_first_waiter_is_dropped() {
    let world = World::new(64 * MIB);
    let object = world.object(1, BLOCK_BYTES).await;
    world.store.script_read(ReadFault::Slow(Duration::from_secs(1)));
    let mut first = Box::pin(world.read(&object, 0..1, ReadClass::Tail));
    assert!((&mut first).now_or_never().is_none());
    let mut second = Box::pin(world.read(&object, 0..1, ReadClass::Tail));
    assert!((&mut second).now_or_never().is_none());
    drop(first);
    assert_eq!(second.await, [0]);
    assert_eq!(world.store.reads().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_read_without_waiters_ends_and_can_begin_again() {
    let world = World::new(64 * MIB);
    let object = world.object(1, BLOCK_BYTES).await;
    world.store.script_read(ReadFault::AnswerLost);
    let mut first = Box::pin(world.read(&object, 0..1, ReadClass::Tail));
    assert!((&mut first).now_or_never().is_none());
    drop(first);
    assert_eq!(world.read(&object, 0..1, ReadClass::Tail).await, [0]);
}

#[tokio::test(start_paused = true)]
async fn the_cache_keeps_its_byte_budget() {
    let world = World::new(20 * MIB);
    for seq in 0..50 {
        write(&world.cache, seq, MIB);
        let object = world.object(seq, 2 * BLOCK_BYTES).await;
        world.read(&object, 0..2, ReadClass::Tail).await;
        world.read(&object, 0..2, ReadClass::CatchUp).await;
        assert!(world.cache.bytes() <= 20 * MIB);
    }
    assert_eq!(world.metrics.memory.bytes.with(["cache"]).get(), world.cache.bytes() as i64);
}

#[tokio::test(start_paused = true)]
async fn a_long_catch_up_evicts_nothing_of_the_tail() {
    let world = World::new(20 * MIB);
    let name = write(&world.cache, 1_000, 4 * MIB);
    let hot = world.object(1_001, BLOCK_BYTES).await;
    world.read(&hot, 0..1, ReadClass::Tail).await;
    for seq in 0..40 {
        let old = world.object(seq, 2 * BLOCK_BYTES).await;
        world.read(&old, 0..2, ReadClass::CatchUp).await;
    }
    assert!(world.cache.written(&name).is_some());
    assert!(world.cache.block(&BlockKey { object: hot.name, block: 0 }).is_some());
}

#[tokio::test(start_paused = true)]
async fn catch_up_borrows_free_tail_space_and_returns_it() {
    let world = World::new(20 * MIB);
    for seq in 0..15 {
        let old = world.object(seq, BLOCK_BYTES).await;
        world.read(&old, 0..1, ReadClass::CatchUp).await;
    }
    let held = |world: &World| {
        let key = |seq| BlockKey { object: object_name(seq), block: 0 };
        (0..15).filter(|seq| world.cache.block(&key(*seq)).is_some()).count()
    };
    assert_eq!(held(&world), 15);
    for seq in 100..120 {
        write(&world.cache, seq, MIB);
    }
    assert_eq!(held(&world), 4, "a fifth of the cache belongs to catch-up");
    assert!(world.cache.written(&object_name(119)).is_some());
}

#[tokio::test(start_paused = true)]
async fn completely_served_blocks_are_evicted_first() {
    let world = World::new(5 * MIB);
    for seq in 0..4 {
        let old = world.object(seq, BLOCK_BYTES).await;
        world.read(&old, 0..1, ReadClass::CatchUp).await;
    }
    let key = |seq| BlockKey { object: object_name(seq), block: 0 };
    let second = world.cache.block(&key(1)).unwrap();
    assert!(!second.add_served(BLOCK_BYTES / 2));
    assert!(second.add_served(BLOCK_BYTES / 2 - 100), "a header and a footer are never served");
    let start = key(1).block * BLOCK_BYTES;
    world.cache.demote(&super::PartKey { object: key(1).object, start, end: start + 1 });
    let more = world.object(4, BLOCK_BYTES).await;
    world.read(&more, 0..1, ReadClass::CatchUp).await;
    let held: Vec<u64> = (0..5).filter(|seq| world.cache.block(&key(*seq)).is_some()).collect();
    assert_eq!(held, [0, 2, 3, 4]);
}

#[tokio::test(start_paused = true)]
async fn a_read_is_cached_and_evicted_as_a_whole() {
    let world = World::new(12 * MIB);
    let object = world.object(1, 8 * BLOCK_BYTES).await;
    world.read(&object, 0..8, ReadClass::CatchUp).await;
    let whole = world.cache.bytes();
    let key = |block| BlockKey { object: object.name, block };
    let first = world.cache.block(&key(0)).unwrap();
    assert_eq!(
        first.buffer().length(),
        8 * BLOCK_BYTES,
        "its bytes keep all of the read in memory"
    );
    // A partly served read stays.
    assert!(!first.add_served(BLOCK_BYTES));
    let other = world.object(2, 3 * BLOCK_BYTES).await;
    world.read(&other, 0..3, ReadClass::CatchUp).await;
    assert!(world.cache.bytes() > whole && world.cache.contains(&key(0)));
    // The whole read does not fit any more, so none of it stays.
    let more = world.object(3, 2 * BLOCK_BYTES).await;
    world.read(&more, 0..2, ReadClass::CatchUp).await;
    assert!((0..8).all(|block| !world.cache.contains(&key(block))));
    assert_eq!(world.cache.bytes(), 5 * (BLOCK_BYTES as usize + CACHE_ENTRY_OVERHEAD_BYTES));
}

#[tokio::test(start_paused = true)]
async fn blocks_of_an_object_from_several_reads_are_found() {
    let world = World::new(64 * MIB);
    let object = world.object(1, 12 * BLOCK_BYTES).await;
    assert_eq!(world.read(&object, 3..5, ReadClass::CatchUp).await, [3, 4]);
    assert_eq!(world.read(&object, 0..12, ReadClass::CatchUp).await, (0..12).collect::<Vec<_>>());
    assert_eq!(world.read(&object, 2..7, ReadClass::CatchUp).await, [2, 3, 4, 5, 6]);
    assert_eq!(world.store.reads().len(), 3, "3..5, 0..3 and 5..12");
    let key = |block| BlockKey { object: object.name, block };
    world.cache.remove_damaged(&key(6));
    let held: Vec<u64> = (0..13).filter(|block| world.cache.contains(&key(*block))).collect();
    assert_eq!(held, [0, 1, 2, 3, 4]);
}

#[tokio::test(start_paused = true)]
async fn objects_that_are_older_than_the_tail_are_read_as_catch_up() {
    let cache = Cache::new(10 * MIB, &Metrics::new());
    let began = Instant::now();
    for seq in 0..12 {
        write(&cache, seq, MIB);
        ottla_env::delay(Duration::from_secs(1)).await;
    }
    assert!(cache.written(&object_name(5)).is_some());
    let evicted: Vec<u64> =
        (0..12).filter(|seq| cache.written(&object_name(*seq)).is_none()).collect();
    assert!(!evicted.is_empty());
    // Another broker wrote the objects from 1,000 on, at the same times.
    for first in [0, 1_000] {
        let is_catch_up = |seq: &u64| {
            let committed = began + Duration::from_secs(*seq);
            cache.read_class(&object_name(first + seq), committed) == ReadClass::CatchUp
        };
        assert_eq!((0..14).filter(is_catch_up).collect::<Vec<_>>(), evicted);
    }
    assert_eq!(cache.read_class(&merged_name(1), Instant::now()), ReadClass::CatchUp);
}

#[tokio::test(start_paused = true)]
async fn stuck_catch_up_reads_do_not_delay_the_tail() {
    let world = World::new(64 * MIB);
    let mut stuck = Vec::new();
    for seq in 0..CATCH_UP_READS_MAX as u64 + 5 {
        let object = world.object(seq, BLOCK_BYTES).await;
        world.store.script_read(ReadFault::AnswerLost);
        let reader = world.reader.clone();
        let mut read = Box::pin(async move {
            reader.read(&object, 0..1, ReadClass::CatchUp, ReadCause::CatchUp).await
        });
        assert!((&mut read).now_or_never().is_none());
        stuck.push(read);
    }
    // Reads without a permit have not asked the store. Their scripted faults are left for the tail.
    assert_eq!(world.store.reads().len(), CATCH_UP_READS_MAX);
    for _ in 0..5 {
        let object = world.object(900, BLOCK_BYTES).await;
        let lost =
            world.reader.read(&object, 0..1, ReadClass::Tail, ReadCause::Tail).now_or_never();
        assert!(lost.is_none());
    }
    let object = world.object(901, BLOCK_BYTES).await;
    assert_eq!(world.read(&object, 0..1, ReadClass::Tail).await, [0]);
}

#[tokio::test(start_paused = true)]
async fn removed_blocks_are_read_again() {
    let world = World::new(64 * MIB);
    let object = world.object(1, BLOCK_BYTES).await;
    world.read(&object, 0..1, ReadClass::Tail).await;
    world.cache.remove_damaged(&BlockKey { object: object.name, block: 0 });
    assert_eq!(world.cache.bytes(), 0);
    world.read(&object, 0..1, ReadClass::Tail).await;
    assert_eq!(world.store.reads().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn blocks_of_neighbouring_objects_are_not_confused() {
    let world = World::new(64 * MIB);
    let (first, second) =
        (world.object(1, 4 * BLOCK_BYTES).await, world.object(2, 4 * BLOCK_BYTES).await);
    assert!(first.name < second.name);
    world.read(&first, 3..4, ReadClass::Tail).await;
    assert!(!world.cache.contains(&BlockKey { object: second.name, block: 0 }));
    world.read(&second, 0..1, ReadClass::Tail).await;
    assert_eq!(world.store.reads().len(), 2);
}

#[test]
fn consecutive_blocks_form_ranges_up_to_the_limit() {
    assert_eq!(block_ranges([1, 2, 3, 5, 7, 8], 8), [1..4, 5..6, 7..9]);
    assert_eq!(block_ranges(0..20, 8), [0..8, 8..16, 16..20]);
    assert!(block_ranges([], 8).is_empty());
}

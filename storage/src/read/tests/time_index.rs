//! Look-ups by timestamp in merged objects that have a time index.

use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::TimestampQuery;
use ottla_control_api::view::Extent;
use ottla_model::{Offset, TimestampMs};
use ottla_object_io::{Store, keys};
use ottla_test_kit::batch::changed;
use ottla_test_kit::values::bounds;

use super::world::{CLUSTER, World, bases, batch_of, finished};
use crate::limits::BLOCK_BYTES;
use crate::time_index::limits::OBJECT_END_BYTES;

/// Three extents of 40 batches in one object. Each batch has a record of 100 KB, whose time is its
/// offset and 1,000. `change` may change a batch.
pub(super) async fn publish(
    world: &World,
    change: impl Fn(i64, Bytes) -> Bytes,
) -> Vec<Arc<Extent>> {
    let batch = |at: i64| {
        let sent = batch_of(&[1_000 + at], 100_000, false);
        finished(&change(at, sent), at, None)
    };
    let batches: Vec<_> = (0..120).map(batch).collect();
    let runs: Vec<_> = (0..).step_by(40).zip(batches.chunks(40)).collect();
    let extents = world.indexed(&runs).await;
    world.publish(0, bounds(0, 120), extents.clone()).await;
    extents
}

async fn find(world: &World, query: TimestampQuery) -> Option<(i64, i64)> {
    let found = world.look_up(0, query).await.unwrap();
    found.map(|(offset, time)| (offset.0, time.0))
}

fn at(time: i64) -> TimestampQuery {
    TimestampQuery::AtOrAfter(TimestampMs(time))
}

#[tokio::test(start_paused = true)]
async fn look_ups_read_the_time_index_and_the_block_of_a_part_once() {
    let world = World::new().await;
    let extents = publish(&world, |_, batch| batch).await;
    for _ in 0..2 {
        assert_eq!(find(&world, at(1_060)).await, Some((60, 1_060)));
        assert_eq!(find(&world, TimestampQuery::Max).await, Some((119, 1_119)));
    }
    let reads = world.store.reads();
    let lengths: Vec<u64> = reads.iter().map(|(_, range)| range.end - range.start).collect();
    let [index, part, last] = lengths.as_slice() else { panic!("{reads:?}") };
    assert!(*index <= OBJECT_END_BYTES, "{reads:?}");
    assert!(*part <= BLOCK_BYTES && *last <= BLOCK_BYTES, "{reads:?}");

    // The consumer continues there, and reads nothing of the begin of the extent.
    assert!(extents[1].base_offset < Offset(60) && Offset(60) < extents[1].last_offset);
    assert_eq!(bases(&world.fetch(&[(0, 60)]).await[0])[0], 60);
    let fetched = world.store.reads().split_off(reads.len());
    let start = extents[1].positions().start;
    assert!(!fetched.is_empty() && fetched.iter().all(|(_, r)| r.start > start), "{fetched:?}");
}

/// Large batches may be stored unchecked. Then the index has the times that their headers claim.
#[tokio::test(start_paused = true)]
async fn a_record_behind_a_false_time_is_found() {
    let world = World::new().await;
    let claim = |at: i64, batch: Bytes| match at {
        45 | 90 => changed(&batch, |bytes| {
            bytes[35..43].copy_from_slice(&(1_029 + at).to_be_bytes());
        }),
        _ => batch,
    };
    publish(&world, claim).await;
    assert_eq!(find(&world, at(1_060)).await, Some((60, 1_060)));
    // The batch at offset 90 claims the largest time of all.
    assert_eq!(find(&world, TimestampQuery::Max).await, Some((119, 1_119)));
}

#[tokio::test(start_paused = true)]
async fn a_damaged_base_offset_of_a_part_is_not_returned() {
    for offset in [20, 21, 39] {
        let world = World::new().await;
        let extent = publish(&world, |_, batch| batch).await.remove(0);
        let key = keys::object(CLUSTER, &extent.object().unwrap().name);
        let mut bytes = world.store.get(&key).await.unwrap().to_vec();
        let batch = extent.positions().start + extent.length() / 40 * offset;
        bytes[batch as usize + 7] ^= 1;
        world.store.put(&key, Bytes::from(bytes).into()).await.unwrap();
        let found = world.look_up(0, at(1_000 + offset.cast_signed())).await;
        assert!(found.is_err(), "{found:?} instead of {offset}");
    }
}

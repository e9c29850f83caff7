//! Readable offsets, by the view and by the leader.

use ottla_control_api::{PartitionBounds, TimestampQuery};
use ottla_model::Offset;

use tokio::time::Instant;

use super::world::{World, bases, change, partition, request, sized};
use crate::limits::LEADER_QUERY_TIME_MAX;
use crate::read::{IsolationLevel, ReadError};
use ottla_test_kit::values::bounds;

#[tokio::test(start_paused = true)]
async fn read_committed_stops_at_the_last_stable_offset() {
    let world = World::new().await;
    let extents = world.object(&[(0, &[sized(2, 200), sized(2, 200), sized(2, 200)])]).await;
    let stable = PartitionBounds { last_stable: Offset(4), ..bounds(0, 6) };
    world.publish(0, stable, extents).await;
    let mut committed = request(&[(0, 0)]);
    committed.isolation = IsolationLevel::ReadCommitted;
    assert_eq!(bases(&world.reader.fetch(committed.clone()).await[0]), [0, 2]);
    change(&mut committed, |partition| partition.offset = Offset(4));
    let at_end = world.reader.fetch(committed).await;
    assert_eq!((at_end[0].records.length, &at_end[0].error), (0, &None));
    assert_eq!(at_end[0].bounds, stable);
}

#[tokio::test(start_paused = true)]
async fn out_of_range_is_decided_by_the_leader() {
    let world = World::new().await;
    world.append(0, 0, &[sized(2, 200)]).await;
    // The view is stale: the leader has more records, and the offset is in range.
    let more = world.object(&[(2, &[sized(2, 200)])]).await;
    world.control.set_partition(partition(0), bounds(0, 4), more);
    assert_eq!(bases(&world.fetch(&[(0, 3)]).await[0]), [2]);
    let at_end = world.fetch(&[(0, 4)]).await;
    assert_eq!((at_end[0].bounds, &at_end[0].error), (bounds(0, 4), &None));

    let above = world.fetch(&[(0, 5)]).await;
    assert_eq!(above[0].error, Some(ReadError::OffsetOutOfRange));
    assert_eq!(above[0].bounds, bounds(0, 4));
    world.control.set_partition(partition(0), bounds(2, 4), Vec::new());
    let mut trimmed = world.fetch(&[(0, -1)]).await;
    assert_eq!(trimmed.remove(0).error, Some(ReadError::OffsetOutOfRange));
    world.control.set_unavailable(true);
    assert!(matches!(world.fetch(&[(0, 9)]).await[0].error, Some(ReadError::Unavailable(_))));
}

#[tokio::test(start_paused = true)]
async fn a_fetch_shows_no_older_offsets_than_any_earlier_query() {
    let world = World::new().await;
    world.append(0, 0, &[sized(2, 200)]).await;
    let view_is_behind = |to| {
        let more = bounds(0, to);
        assert!(world.view.bounds(partition(0)).unwrap().high_watermark < Offset(to));
        world.control.set_partition(partition(0), more, Vec::new());
        more
    };
    let seen_by_a_fetch = async || world.fetch(&[(0, 0)]).await[0].bounds;

    let ahead = view_is_behind(4);
    assert_eq!(world.reader.bounds(partition(0)).await, Ok(ahead));
    assert_eq!(seen_by_a_fetch().await, ahead);

    let ahead = view_is_behind(6);
    let query = TimestampQuery::Max;
    world.look_up(0, query).await.unwrap();
    assert_eq!(seen_by_a_fetch().await, ahead);
}

#[tokio::test(start_paused = true)]
async fn offsets_of_a_stale_reply_are_not_shown() {
    let world = World::new().await;
    world.append(0, 0, &[sized(2, 200)]).await;
    world.control.set_partition(partition(0), bounds(0, 1), Vec::new());
    assert_eq!(world.reader.bounds(partition(0)).await, Ok(bounds(0, 2)));
    let unknown = world.reader.bounds(partition(99)).await;
    assert_eq!(unknown, Err(ReadError::UnknownPartition));
}

#[tokio::test(start_paused = true)]
async fn an_unknown_partition_does_not_disturb_the_others() {
    let world = World::new().await;
    world.append(0, 0, &[sized(2, 200)]).await;
    let fetched = world.fetch(&[(99, 0), (0, 0)]).await;
    assert_eq!(fetched[0].error, Some(ReadError::UnknownPartition));
    assert_eq!(bases(&fetched[1]), [0]);
}

#[tokio::test(start_paused = true)]
async fn older_records_are_found_through_the_control_plane() {
    let world = World::new().await;
    let old = world.object(&[(0, &[sized(5, 500)])]).await;
    world.control.set_partition(partition(0), bounds(0, 5), old);
    world.append(0, 5, &[sized(5, 500)]).await;
    assert_eq!(bases(&world.fetch(&[(0, 0)]).await[0]), [0, 5]);
    assert_eq!(world.control.extent_queries(), 1);
    world.reader.stop().await;
}

#[tokio::test(start_paused = true)]
async fn all_leader_queries_of_a_fetch_share_one_time_out() {
    let world = World::new().await;
    world.append(0, 0, &[sized(1, 100)]).await;
    world.control.hang_extent_queries(true);
    // Offsets above the high watermark of the view: only the leader decides about them.
    let beyond: Vec<_> = (0..1_000).map(|_| (0, 50)).collect();
    let began = Instant::now();
    let fetched = world.reader.fetch(request(&beyond)).await;
    assert!(began.elapsed() <= LEADER_QUERY_TIME_MAX, "{:?}", began.elapsed());
    assert_eq!(fetched.len(), 1_000);
    assert!(fetched.iter().all(|f| matches!(f.error, Some(ReadError::Unavailable(_)))));
}

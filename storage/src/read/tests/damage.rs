//! Damaged, missing, foreign and unreadable objects.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_model::ExtentFlags;
use ottla_object_io::faults::ReadFault;
use ottla_object_io::{Store as _, keys};
use tokio::time::Instant;

use super::world::{CLUSTER, World, bases, finished, partition, request, sized};
use crate::read::ReadError;
use ottla_test_kit::values::bounds;

#[tokio::test(start_paused = true)]
async fn a_damaged_block_is_read_again_once() {
    let world = World::new().await;
    world.append(0, 0, &[sized(5, 100_000)]).await;
    world.store.script_read(ReadFault::Corrupt);
    let fetched = world.fetch(&[(0, 0)]).await;
    assert_eq!((bases(&fetched[0]), &fetched[0].error), (vec![0], &None));
    assert_eq!(world.store.reads().len(), 2);
    assert_eq!(world.metrics.fetch.damaged_reads.get(), 1);
}

/// Clients give up when they are told that records are damaged. These are not: another read may be whole.
#[tokio::test(start_paused = true)]
async fn bytes_that_change_on_the_way_are_read_until_they_are_whole_or_the_client_asks_again() {
    let world = World::new().await;
    world.append(0, 0, &[sized(5, 100_000)]).await;
    for _ in 0..4 {
        world.store.script_read(ReadFault::Corrupt);
    }
    let fetched = world.fetch(&[(0, 0)]).await;
    assert_eq!((bases(&fetched[0]), &fetched[0].error), (vec![0], &None));

    world.append(1, 0, &[sized(5, 100_000)]).await;
    for _ in 0..5 {
        world.store.script_read(ReadFault::Corrupt);
    }
    let fetched = world.fetch(&[(1, 0)]).await;
    assert!(matches!(fetched[0].error, Some(ReadError::Storage(_))), "{:?}", fetched[0].error);
}

#[tokio::test(start_paused = true)]
async fn lasting_damage_fails_only_its_partition_and_only_behind_the_good_batches() {
    let world = World::new().await;
    let mut bad = sized(1, 300).to_vec();
    bad[200] ^= 1;
    let runs: [(i64, &[Bytes]); 2] =
        [(0, &[sized(2, 300), Bytes::from(bad), sized(1, 300)]), (0, &[sized(3, 300)])];
    let extents = world.object(&runs).await;
    world.publish(0, bounds(0, 4), vec![Arc::clone(&extents[0])]).await;
    world.publish(1, bounds(0, 3), vec![Arc::clone(&extents[1])]).await;
    let fetched = world.fetch(&[(0, 0), (1, 0)]).await;
    assert_eq!((bases(&fetched[0]), &fetched[0].error), (vec![0], &None));
    assert_eq!((bases(&fetched[1]), &fetched[1].error), (vec![0], &None));
    let fetched = world.fetch(&[(0, 2), (1, 0)]).await;
    assert!(matches!(fetched[0].error, Some(ReadError::Corrupt(_))));
    assert_eq!(bases(&fetched[1]), [0]);
}

#[tokio::test(start_paused = true)]
async fn a_refused_read_fails_only_its_partitions() {
    let world = World::new().await;
    world.append(0, 0, &[sized(2, 300)]).await;
    world.append(1, 0, &[sized(2, 300)]).await;
    world.store.script_read(ReadFault::Refused);
    let fetched = world.fetch(&[(0, 0), (1, 0)]).await;
    assert!(matches!(fetched[0].error, Some(ReadError::Storage(_))));
    assert_eq!(bases(&fetched[1]), [0]);
    assert_eq!(bases(&world.fetch(&[(0, 0)]).await[0]), [0]);
}

#[tokio::test(start_paused = true)]
async fn a_hanging_read_does_not_block_the_other_partitions_of_its_fetch() {
    let world = World::reliable().await;
    world.append(0, 0, &[sized(2, 300)]).await;
    world.append(1, 0, &[sized(2, 300)]).await;
    assert_eq!(bases(&world.fetch(&[(1, 0)]).await[0]), [0]);
    for _ in 0..8 {
        world.store.script_read(ReadFault::AnswerLost);
    }
    let started = Instant::now();
    let fetched = world.fetch(&[(0, 0), (1, 0)]).await;
    assert!(started.elapsed() < Duration::from_secs(15), "{:?}", started.elapsed());
    assert!(matches!(fetched[0].error, Some(ReadError::Storage(_))));
    assert_eq!(bases(&fetched[1]), [0]);
}

#[tokio::test(start_paused = true)]
async fn a_missing_object_is_located_again_once() {
    let world = World::new().await;
    let gone = world.append(0, 0, &[sized(2, 300)]).await;
    world.store.delete(&keys::object(CLUSTER, &gone.object().unwrap().name)).await.unwrap();
    // It was not replaced: an error, not an empty success.
    assert!(matches!(world.fetch(&[(0, 0)]).await[0].error, Some(ReadError::Storage(_))));
    assert_eq!(world.control.extent_queries(), 1);
    assert_eq!(world.control.missing_objects(), [gone.object().unwrap().id]);
    // It was merged into another object.
    let merged = world.object(&[(0, &[sized(2, 300)])]).await;
    world.control.set_partition(partition(0), bounds(0, 2), merged);
    assert_eq!(bases(&world.fetch(&[(0, 0)]).await[0]), [0]);
}

/// The plan gives all bytes of the response to the first partition, which then has no records.
#[tokio::test(start_paused = true)]
async fn a_missing_object_does_not_starve_the_partitions_behind_its_own() {
    let world = World::new().await;
    let batch = sized(2, 300);
    let gone = world.append(0, 0, std::slice::from_ref(&batch)).await;
    world.append(1, 0, &[batch.clone(), batch.clone()]).await;
    world.store.delete(&keys::object(CLUSTER, &gone.object().unwrap().name)).await.unwrap();
    // The position of the batch with offset 3 is not known.
    for (offset, base) in [(0, 0), (3, 2)] {
        let mut small = request(&[(0, 0), (1, offset)]);
        small.max_bytes = batch.len();
        let fetched = world.reader.fetch(small).await;
        assert!(matches!(fetched[0].error, Some(ReadError::Storage(_))));
        assert_eq!((bases(&fetched[1]), &fetched[1].error), (vec![base], &None));
    }
}

/// One after the other would take longer than any client waits.
#[tokio::test(start_paused = true)]
async fn a_hanging_store_is_not_asked_for_each_partition_that_the_plan_left_out() {
    let world = World::reliable().await;
    let batch = sized(2, 300);
    for index in 0..8 {
        world.append(index, 0, std::slice::from_ref(&batch)).await;
    }
    for _ in 0..100 {
        world.store.script_read(ReadFault::AnswerLost);
    }
    let all: Vec<(i32, i64)> = (0..8).map(|index| (index, 0)).collect();
    let mut small = request(&all);
    small.max_bytes = batch.len();
    let started = Instant::now();
    let fetched = world.reader.fetch(small).await;
    assert!(started.elapsed() < Duration::from_secs(15), "{:?}", started.elapsed());
    assert!(matches!(fetched[0].error, Some(ReadError::Storage(_))));
    assert!(fetched[1..].iter().all(|rest| rest.error.is_none() && rest.records.length == 0));
}

#[tokio::test(start_paused = true)]
async fn a_missing_object_may_be_replaced_by_an_inline_extent() {
    let world = World::new().await;
    let gone = world.append(0, 0, &[sized(2, 300)]).await;
    world.store.delete(&keys::object(CLUSTER, &gone.object().unwrap().name)).await.unwrap();
    world.control.set_partition(
        partition(0),
        bounds(0, 2),
        vec![World::inline(0, &[sized(2, 300)])],
    );
    assert_eq!(bases(&world.fetch(&[(0, 0)]).await[0]), [0]);
}

#[tokio::test(start_paused = true)]
async fn a_missing_object_is_replaced_from_the_requested_offset_on() {
    let world = World::new().await;
    let gone = world.append(0, 0, &[sized(2, 200), sized(2, 200)]).await;
    world.store.delete(&keys::object(CLUSTER, &gone.object().unwrap().name)).await.unwrap();
    // The first new extent alone is longer than the missing one.
    let first = world.object(&[(0, &[sized(2, 500)])]).await;
    let second = world.object(&[(2, &[sized(2, 500)])]).await;
    world.control.set_partition(partition(0), bounds(0, 4), [first, second].concat());
    assert_eq!(bases(&world.fetch(&[(0, 2)]).await[0]), [2]);
}

/// The merged extent begins before the missing object, with batches that the same fetch has read.
#[tokio::test(start_paused = true)]
async fn records_are_not_repeated_from_a_merged_object() {
    let world = World::new().await;
    let batches = [sized(2, 200), sized(3, 300)];
    let first = world.object(&[(0, &batches[..1])]).await;
    let gone = world.object(&[(2, &batches[1..])]).await;
    let name = gone[0].object().unwrap().name;
    world.publish(0, bounds(0, 5), [first, gone].concat()).await;
    world.store.delete(&keys::object(CLUSTER, &name)).await.unwrap();
    let merged = [finished(&batches[0], 0, None), finished(&batches[1], 2, None)];
    let merged = world.merged(ExtentFlags::NONE, &[(0, &merged)]).await;
    world.control.set_partition(partition(0), bounds(0, 5), merged);
    let fetched = world.fetch(&[(0, 0)]).await;
    assert_eq!((bases(&fetched[0]), &fetched[0].error), (vec![0], &None));
    assert_eq!(bases(&world.fetch(&[(0, 2)]).await[0]), [2]);
}

#[tokio::test(start_paused = true)]
async fn damaged_inline_bytes_are_an_error_behind_the_good_batches() {
    let world = World::new().await;
    let mut bad = sized(1, 300).to_vec();
    bad[200] ^= 1;
    let extent = World::inline(0, &[sized(2, 300), Bytes::from(bad)]);
    world.publish(0, bounds(0, 3), vec![extent]).await;
    let fetched = world.fetch(&[(0, 0)]).await;
    assert_eq!((bases(&fetched[0]), &fetched[0].error), (vec![0], &None));
    let fetched = world.fetch(&[(0, 2)]).await;
    assert!(matches!(fetched[0].error, Some(ReadError::Corrupt(_))));
    assert!(world.store.reads().is_empty());
}

#[tokio::test(start_paused = true)]
async fn final_headers_outside_of_their_extent_are_not_served() {
    let world = World::new().await;
    let flags = ExtentFlags::NONE;
    let back = [finished(&sized(3, 300), 5, None), finished(&sized(1, 300), 7, None)];
    let mut extents = world.merged(flags, &[(5, &back), (5, &[back[0].clone()])]).await;
    Arc::make_mut(&mut extents[1]).last_offset.0 -= 1;
    world.publish(0, bounds(5, 9), vec![Arc::clone(&extents[0])]).await;
    let fetched = world.fetch(&[(0, 5)]).await;
    assert_eq!((bases(&fetched[0]), &fetched[0].error), (vec![5], &None));
    world.publish(1, bounds(5, 7), vec![Arc::clone(&extents[1])]).await;
    assert!(matches!(world.fetch(&[(1, 5)]).await[0].error, Some(ReadError::Corrupt(_))));
}

#[tokio::test(start_paused = true)]
async fn an_object_with_a_foreign_header_is_not_served() {
    let world = World::new().await;
    let extents = world.object_with(&[(0, &[sized(2, 300)])], None, false).await;
    world.publish(0, bounds(0, 2), extents).await;
    assert!(matches!(world.fetch(&[(0, 0)]).await[0].error, Some(ReadError::Corrupt(_))));
}

/// A request for the header alone would double the requests of a consumer that catches up.
#[tokio::test(start_paused = true)]
async fn a_read_from_the_middle_of_an_object_is_one_request() {
    let world = World::new().await;
    let filler = vec![sized(1, 1_000_000); 3];
    let extents = world.object(&[(0, &filler), (0, &[sized(2, 300)])]).await;
    world.publish(2, bounds(0, 2), vec![Arc::clone(&extents[1])]).await;
    assert_eq!(bases(&world.fetch(&[(2, 0)]).await[0]), [0]);
    assert_eq!(world.store.reads().len(), 1);
}

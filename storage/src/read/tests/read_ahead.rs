//! Blocks that are read before they are fetched.

use std::time::Duration;

use bytes::Bytes;
use ottla_model::ExtentFlags;
use ottla_object_io::faults::{FaultRates, Latency};
use ottla_test_kit::values::bounds;
use tokio::time::Instant;

use super::world::{World, bases, finished, partition, request, sized};
use crate::limits::{BLOCK_BYTES, READ_AHEAD_BLOCKS_MAX};

#[tokio::test(start_paused = true)]
async fn the_partition_that_comes_next_is_read_ahead() {
    for served_come_last in [false, true] {
        let world = World::new().await;
        // Each partition has an object of its own, which is longer than a read-ahead.
        let end = READ_AHEAD_BLOCKS_MAX as i64 + 2;
        let batch = sized(1, BLOCK_BYTES as usize);
        let batches: Vec<Bytes> = (0..end).map(|base| finished(&batch, base, None)).collect();
        for index in 0..2 {
            let extents = world.merged(ExtentFlags::NONE, &[(0, &batches)]).await;
            world.publish(index, bounds(0, end), extents).await;
        }
        let mut request = request(&[(0, 0), (1, 0)]);
        request.max_bytes = BLOCK_BYTES as usize;
        request.served_come_last = served_come_last;
        let fetched = world.reader.fetch(request).await;
        assert_eq!((bases(&fetched[0]), bases(&fetched[1])), (vec![0], vec![]));
        while world.store.reads().len() < 2 {
            tokio::task::yield_now().await;
        }
        let reads = world.store.reads();
        let is_of_the_other = reads[1].0 != reads[0].0;
        assert_eq!(is_of_the_other, served_come_last);
    }
}

const STORE_LATENCY: Duration = Duration::from_millis(100);

/// The cost of reading partition 0 to its end.
struct BacklogRead {
    /// The time, in latencies of the store.
    latencies: f64,
    bytes_from_store: u64,
}

/// Reads a backlog with one batch in each object, which also has so many bytes of another partition.
async fn read_backlog(objects: i64, batch_bytes: usize, other_bytes: usize) -> BacklogRead {
    let world = World::new().await;
    let batch = [sized(1, batch_bytes)];
    let other = [sized(1, other_bytes)];
    let mut extents = Vec::new();
    for base in 0..objects {
        extents.push(world.object(&[(base, &batch), (base, &other)]).await.swap_remove(0));
    }
    // Without the view, which would take them for the tail.
    world.publish(0, bounds(0, objects), Vec::new()).await;
    world.control.set_partition(partition(0), bounds(0, objects), extents);
    let latency = Latency { usual: STORE_LATENCY, ..Latency::default() };
    world.store.set_rates(FaultRates { latency, ..FaultRates::default() });
    let begin = Instant::now();
    let mut next = 0;
    while next < objects {
        next = world.fetch(&[(0, next)]).await[0].records.next_offset.unwrap().0;
        // The client's time for a response.
        ottla_env::delay(Duration::from_millis(1)).await;
    }
    BacklogRead {
        latencies: begin.elapsed().div_duration_f64(STORE_LATENCY),
        bytes_from_store: world.store.reads().iter().map(|(_, at)| at.end - at.start).sum(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_consumer_that_waits_for_the_store_gets_a_deeper_read_ahead() {
    let read = read_backlog(200, 1_000_000, 200).await;
    // The smallest depth brings four objects at a time, and takes more than 37.
    assert!(read.latencies < 20.0, "{} latencies", read.latencies);
    assert!(read.bytes_from_store < 201_000_000, "{} bytes", read.bytes_from_store);
}

#[tokio::test(start_paused = true)]
async fn a_deep_read_ahead_of_short_extents_does_not_evict_its_own_blocks() {
    let read = read_backlog(300, 200_000, 800_000).await;
    assert!(read.bytes_from_store < 301_000_000, "{} bytes", read.bytes_from_store);
}

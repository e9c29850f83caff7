//! How far a request to the store reaches when a consumer reads merged objects.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_model::ExtentFlags;
use ottla_object_io::faults::FaultStore;
use ottla_object_io::memory;
use ottla_test_kit::MemoryControl;
use ottla_test_kit::values::{bounds, topic};

use super::world::{World, change, finished, partition, request, sized};

const PARTITIONS: i32 = 40;
/// Merged objects, each with an extent of every partition.
const OBJECTS: i64 = 4;
const EXTENT_BYTES: usize = 1_500_000;
/// What a lagging consumer should get with one request, on average.
const BYTES_OF_A_REQUEST: usize = 8_000_000;

/// The order of the partitions in a consumer's next fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NextOrder {
    /// Those that got records come last, as in a session of Java's consumer.
    ServedLast,
    /// It begins one partition further, as librdkafka does.
    Rotated,
    /// The same with the last partition first, as librdkafka does after an assignment.
    RotatedDownwards,
}

/// Reads all partitions to their end. Returns the bytes of records for each request to the store.
async fn read_everything(world: &World, next_order: NextOrder) -> usize {
    let mut order: Vec<i32> = (0..PARTITIONS).collect();
    if next_order == NextOrder::RotatedDownwards {
        order.reverse();
    }
    let mut next = [0; PARTITIONS as usize];
    while next.iter().any(|offset| *offset < OBJECTS) {
        let offsets: Vec<_> = order.iter().map(|index| (*index, next[*index as usize])).collect();
        let mut request = request(&offsets);
        request.served_come_last = next_order == NextOrder::ServedLast;
        change(&mut request, |partition| partition.max_bytes = 4 << 20);
        let mut served = BTreeSet::new();
        for (index, fetched) in order.iter().zip(world.reader.fetch(request).await) {
            assert_eq!(fetched.error, None);
            if let Some(offset) = fetched.records.next_offset {
                next[*index as usize] = offset.0;
                served.insert(*index);
            }
        }
        match next_order {
            // In the order that they had before.
            NextOrder::ServedLast => order.sort_by_key(|index| served.contains(index)),
            NextOrder::Rotated | NextOrder::RotatedDownwards => order.rotate_left(1),
        }
    }
    EXTENT_BYTES * (PARTITIONS as usize) * (OBJECTS as usize) / world.store.reads().len()
}

async fn merged_world() -> World {
    let store = FaultStore::charging(memory(), ottla_env::Random::seeded(1));
    let control = MemoryControl::default();
    control.add_topic(topic(1, "t", PARTITIONS));
    let world = World::broker((Arc::clone(&store), store), control, None).await;
    world
        .view
        .follow_all(std::array::from_fn::<_, { PARTITIONS as usize }, _>(|index| {
            partition(index as i32)
        }))
        .await;
    let batch = sized(1, EXTENT_BYTES);
    let mut extents = vec![Vec::new(); PARTITIONS as usize];
    for base in 0..OBJECTS {
        let batch = [finished(&batch, base, None)];
        let runs = vec![(base, &batch[..]); PARTITIONS as usize];
        let of_object = world.merged(ExtentFlags::NONE, &runs).await;
        extents
            .iter_mut()
            .zip(of_object)
            .for_each(|(of_partition, extent)| of_partition.push(extent));
    }
    for (index, extents) in (0..).zip(extents) {
        world.publish(index, bounds(0, OBJECTS), extents).await;
    }
    world
}

#[tokio::test(start_paused = true)]
async fn one_request_brings_megabytes_of_many_partitions() {
    for next_order in [NextOrder::ServedLast, NextOrder::Rotated, NextOrder::RotatedDownwards] {
        let bytes = read_everything(&merged_world().await, next_order).await;
        println!("{next_order:?}: {bytes} bytes for each request");
        assert!(bytes >= BYTES_OF_A_REQUEST, "{next_order:?}: only {bytes} bytes for each request");
    }
}

//! The queries with which fetches find older records, and the pages that the view keeps of them.

use std::sync::Arc;

use ottla_control_api::view::{Change, Extent};
use ottla_model::Offset;
use ottla_object_io::{Store as _, keys};
use ottla_test_kit::values::{bounds, topic};

use super::world::{CLUSTER, World, bases, partition, request, sized};
use crate::limits::KEPT_PAGE_LIFE;
use crate::read::ReadError;

impl World {
    /// Gives a partition extents of one record each. The view has its offsets, and none of the extents.
    async fn backlog(&self, index: i32, extents: i64, bytes: usize) -> Vec<Arc<Extent>> {
        let batch = [sized(1, bytes)];
        let runs: Vec<_> = (0..extents).map(|base| (base, &batch[..])).collect();
        let stored = self.object(&runs).await;
        self.control.set_partition(partition(index), bounds(0, extents), stored.clone());
        self.publish(index, bounds(0, extents), Vec::new()).await;
        stored
    }

    async fn with_partitions(count: i32) -> Self {
        let world = Self::new().await;
        world.view.reached(world.control.add_topic(topic(1, "t", count))).await.unwrap();
        for index in 0..count {
            world.view.follow_all([partition(index)]).await;
        }
        world
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_of_many_partitions_is_located_once() {
    let world = World::with_partitions(100).await;
    for index in 0..100 {
        world.backlog(index, 10, 1_000).await;
    }
    let mut offsets: Vec<(i32, i64)> = (0..100).map(|index| (index, 0)).collect();
    let mut fetches = 0;
    while offsets.iter().any(|(_, offset)| *offset < 10) {
        let mut fetch = request(&offsets);
        fetch.max_bytes = 25_000;
        for (fetched, (_, offset)) in world.reader.fetch(fetch).await.iter().zip(&mut offsets) {
            let found = bases(fetched);
            assert_eq!(found, (*offset..*offset + found.len() as i64).collect::<Vec<_>>());
            assert_eq!((fetched.bounds, &fetched.error), (bounds(0, 10), &None));
            *offset += found.len() as i64;
        }
        fetches += 1;
    }
    assert!(fetches >= 40, "{fetches}");
    assert_eq!(world.control.extent_queries(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_kept_page_ends_with_a_trim_a_key_compaction_and_its_life() {
    let world = World::new().await;
    world.backlog(0, 3, 1_000).await;
    let queries_after_fetch = async || {
        assert_eq!(bases(&world.fetch(&[(0, 1)]).await[0]), [1, 2]);
        world.control.extent_queries()
    };
    assert_eq!([queries_after_fetch().await, queries_after_fetch().await], [1, 1]);
    let compacted = Change::Compacted { partition: partition(0), until: Offset(3) };
    world.view.reached(world.control.publish_changes(vec![compacted])).await.unwrap();
    assert_eq!(queries_after_fetch().await, 2);
    ottla_env::delay(2 * KEPT_PAGE_LIFE).await;
    assert_eq!([queries_after_fetch().await, queries_after_fetch().await], [3, 3]);
    world.publish(0, bounds(2, 3), Vec::new()).await;
    assert_eq!(world.fetch(&[(0, 1)]).await[0].error, Some(ReadError::OffsetOutOfRange));
}

#[tokio::test(start_paused = true)]
async fn a_kept_page_hides_no_later_records() {
    let world = World::new().await;
    world.backlog(0, 2, 1_000).await;
    assert_eq!(bases(&world.fetch(&[(0, 0)]).await[0]), [0, 1]);
    world.append(0, 2, &[sized(1, 1_000)]).await;
    assert_eq!(bases(&world.fetch(&[(0, 0)]).await[0]), [0, 1, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_kept_page_hides_no_inline_records() {
    let world = World::new().await;
    let mut extents = world.object(&[(0, &[sized(1, 1_000)])]).await;
    extents.push(World::inline(1, &[sized(1, 1_000)]));
    world.control.set_partition(partition(0), bounds(0, 2), extents);
    world.publish(0, bounds(0, 2), Vec::new()).await;
    for _ in 0..2 {
        assert_eq!(bases(&world.fetch(&[(0, 0)]).await[0]), [0, 1]);
    }
}

#[tokio::test(start_paused = true)]
async fn unreadable_partitions_do_not_starve_one_that_was_deferred() {
    let world = World::with_partitions(30).await;
    for index in 0..30 {
        let stored = world.backlog(index, 1, 1 << 20).await;
        if index < 29 {
            let name = stored[0].object().unwrap().name;
            world.store.delete(&keys::object(CLUSTER, &name)).await.unwrap();
        }
    }
    let mut fetch = request(&(0..30).map(|index| (index, 0)).collect::<Vec<_>>());
    fetch.max_bytes = 1 << 20;
    let fetched = world.reader.fetch(fetch).await;
    assert!(fetched[..29].iter().all(|failed| failed.error.is_some()));
    assert_eq!(bases(&fetched[29]), [0]);
}

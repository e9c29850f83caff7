//! A store that takes everything, but slowly: all writes share a narrow link.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ottla_model::ObjectName;
use ottla_object_io::faults::WriteLink;
use tokio::time::{Instant, timeout_at};

use super::world::{World, all_stored};
use crate::write::testing::{batch_bytes, partition, unopened};
use ottla_control_api::topic_configs::WriteClass;

use crate::write::{AppendBatch, WrittenObjects};

/// A cache that keeps nothing: the test writes hundreds of megabytes.
#[derive(Debug)]
struct NoCache;

impl WrittenObjects for NoCache {
    fn insert_written(&self, _: &ObjectName, _: u64, _: Vec<Bytes>) {}
}

/// Bytes that clients know to be stored after `time`. They always have 200 MiB in flight, and send
/// again whatever is answered with an error.
async fn stored_bytes(world: &World, time: Duration) -> usize {
    const BATCH: usize = 1_000_000;
    const IN_FLIGHT: usize = (200 << 20) / BATCH;
    let bytes = batch_bytes(None, 1, BATCH);
    let send = || {
        let batch = unopened(bytes.clone());
        world.append(vec![AppendBatch {
            partition: partition(0),
            batch,
            linger: None,
            class: WriteClass::Bulk,
            transaction: None,
        }])
    };
    let end = Instant::now() + time;
    let mut in_flight: FuturesUnordered<_> = (0..IN_FLIGHT).map(|_| send()).collect();
    let mut stored = 0;
    while let Ok(Some(outcomes)) = timeout_at(end, in_flight.next()).await {
        stored += if all_stored(&outcomes) { BATCH } else { 0 };
        in_flight.push(send());
    }
    stored
}

#[tokio::test(start_paused = true)]
async fn a_store_with_little_bandwidth_is_used_for_most_of_what_it_takes() {
    const TIME: Duration = Duration::from_secs(60);
    // With 4 MB/s, three quarters of the batches cannot be stored before their clients give up.
    for (bytes_per_second, share_min) in [(12e6, 0.6), (4e6, 0.3)] {
        let mut world = World::on_free_store(|_| {});
        let link = WriteLink {
            bytes_per_second: Some(bytes_per_second),
            discards: true,
            ..WriteLink::default()
        };
        world.store.set_write_link(link);
        world.replace_writer(|parts| parts.written = Arc::new(NoCache));
        let stored = stored_bytes(&world, TIME).await as f64;
        let share = stored / (bytes_per_second * TIME.as_secs_f64());
        assert!(share >= share_min, "{share:.2} of {bytes_per_second} B/s");
    }
}

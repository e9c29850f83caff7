//! Blocks that are read before they are fetched.

use bytes::Bytes;
use ottla_model::ExtentFlags;
use ottla_test_kit::values::bounds;

use super::world::{World, bases, finished, request, sized};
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

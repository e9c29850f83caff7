//! The first stage of a pass: each partition's offsets, and the extents from the requested offset on.
//!
//! Most partitions are located in the broker's view. The others, of older data and of doubtful offsets,
//! are located by the control plane's leader. The view is slightly stale: an offset above its high
//! watermark may exist by now, and one below its log start may just have been trimmed. Only the leader
//! decides that an offset is out of range.

use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream;
use ottla_control_api::view::Extent;
use ottla_control_api::{CallError, PartitionBounds};
use ottla_model::{ExtentFlags, Offset};
use tokio::time::{Instant, timeout_at};

use super::extent_read::ExtentRead;
use super::leader::LeaderExtents;
use super::partition_read::PartitionRead;
use super::{FetchParams, FetchPartition, ReadError, Reader};
use crate::cache::ReadClass;
use crate::limits::{LEADER_QUERIES_MAX, LEADER_QUERY_TIME_MAX};

impl Reader {
    /// Locates all partitions of a fetch, in its order. All queries to the leader share one time-out: a
    /// fetch of very many partitions takes no longer than a fetch of one.
    pub(super) async fn locate(&self, fetch: &FetchParams) -> Vec<PartitionRead> {
        let mut reads = Vec::with_capacity(fetch.partitions.len());
        let mut queried = Vec::new();
        for requested in fetch.partitions.iter() {
            let read = self.locate_in_view(fetch, requested).unwrap_or_else(|| {
                queried.push((reads.len(), requested));
                PartitionRead::new(requested, PartitionBounds::default(), fetch.isolation)
            });
            reads.push(read);
        }
        if queried.is_empty() {
            return reads;
        }
        let deadline = Instant::now() + LEADER_QUERY_TIME_MAX;
        // By value: over references the compiler cannot prove that the future is `Send`.
        let mut located = stream::iter(queried)
            .map(|(at, requested)| async move {
                (at, self.locate_by_leader(fetch, requested, deadline).await)
            })
            .buffer_unordered(LEADER_QUERIES_MAX);
        while let Some((at, read)) = located.next().await {
            reads[at] = read;
        }
        reads
    }

    /// The read of a partition by the view; `None` when the view may be wrong or lacks extents.
    fn locate_in_view(
        &self,
        fetch: &FetchParams,
        requested: FetchPartition,
    ) -> Option<PartitionRead> {
        let FetchPartition { partition, offset, .. } = requested;
        let bounds = self.view.followed_bounds(partition)?;
        if offset < bounds.log_start || offset > bounds.high_watermark {
            return None;
        }
        if offset >= fetch.isolation.end(&bounds) {
            let is_known =
                offset == bounds.high_watermark || self.view.knows_last_stable(partition);
            return is_known.then(|| PartitionRead::new(requested, bounds, fetch.isolation));
        }
        let max_bytes = fetch.max_bytes_of(&requested);
        let mut recent = self.view.recent_extents(partition, offset, max_bytes)?;
        // The view keeps extents for longer than the cache keeps recent data.
        let first = recent.extents.first().and_then(|extent| extent.object());
        let class = first
            .map_or(ReadClass::Tail, |object| self.objects.read_class(object, recent.committed));
        if class == ReadClass::CatchUp {
            let max_bytes = max_bytes + self.read_aheads.depths.get(partition, offset);
            recent = self.view.recent_extents(partition, offset, max_bytes)?;
        }
        let mut read = PartitionRead::new(requested, recent.bounds, fetch.isolation);
        let is_transactional =
            |extent: &Arc<Extent>| extent.flags.contains(ExtentFlags::TRANSACTIONAL);
        let mut end = read.end;
        if read.aborted.is_some() && recent.extents.iter().any(is_transactional) {
            // A reply of the leader may have shown a later last stable offset, without the aborts below it.
            end = end.min(recent.decided);
        }
        if offset >= end {
            return None;
        }
        read.add_aborted(recent.aborted);
        self.add_extents(&mut read, class, recent.extents, end);
        Some(read)
    }

    /// The read of a partition by the leader. Its extents also cover what is read ahead.
    async fn locate_by_leader(
        &self,
        fetch: &FetchParams,
        requested: FetchPartition,
        deadline: Instant,
    ) -> PartitionRead {
        let FetchPartition { partition, offset, .. } = requested;
        let ahead = self.read_aheads.depths.get(partition, offset);
        let max_bytes = fetch.max_bytes_of(&requested) + ahead;
        let query = self.find_extents(partition, offset, max_bytes);
        let reply = timeout_at(deadline, query).await.unwrap_or_else(|_| {
            Err(CallError::OutcomeUnknown("the request timed out".to_owned()).into())
        });
        let LeaderExtents { visible, bounds, extents, aborted } = match reply {
            Ok(reply) => reply,
            Err(error) => {
                let bounds = match error {
                    ReadError::UnknownPartition => PartitionBounds::default(),
                    _ => self.view.bounds(partition).unwrap_or_default(),
                };
                let mut read = PartitionRead::new(requested, bounds, fetch.isolation);
                read.error = Some(error);
                return read;
            }
        };
        // The view may be newer than the reply. The client sees the newer offsets, and is out of range
        // only by those; the extents end at the offsets of the reply.
        let mut read = PartitionRead::new(requested, visible, fetch.isolation);
        let end = fetch.isolation.end(&bounds);
        if offset < visible.log_start || offset > visible.high_watermark {
            read.error = Some(ReadError::OffsetOutOfRange);
        } else if offset < end {
            // The reply can end early, at a long extent, and a wait would not add to it.
            read.is_truncated = extents.last().is_some_and(|last| last.last_offset.plus(1) < end);
            read.add_aborted(aborted);
            self.add_extents(&mut read, ReadClass::CatchUp, extents, end);
        }
        read
    }

    /// Adds the extents below `end`, which is above the requested offset.
    fn add_extents(
        &self,
        read: &mut PartitionRead,
        class: ReadClass,
        mut extents: Vec<Arc<Extent>>,
        end: Offset,
    ) {
        extents.retain(|extent| extent.base_offset < end);
        if extents.is_empty() {
            let missing = "the metadata has no stored range for an offset below the high watermark"
                .to_owned();
            read.error = Some(CallError::Unavailable(missing).into());
        }
        let requested = read.requested;
        (read.class, read.end) = (class, end);
        read.extents = extents.into_iter().map(|e| self.extent_read(&requested, e)).collect();
    }

    /// The read of an extent: from the requested offset on when its position is known, else of the whole
    /// extent.
    pub(super) fn extent_read(
        &self,
        requested: &FetchPartition,
        extent: Arc<Extent>,
    ) -> ExtentRead {
        match self.batch_positions.find(requested.partition, &extent, requested.offset) {
            Some(batch) => ExtentRead::starting_at(extent, batch),
            None => ExtentRead::whole(extent),
        }
    }
}

//! The first stage of a pass: each partition's offsets, and the extents from the requested offset on.
//!
//! Most partitions are located in the broker's view. The others are located by a controller, all with one query
//! (`pages`). The view is slightly stale: an offset above its high watermark may exist by now, and one below its log start
//! may just have been trimmed. Only the leader decides that such an offset is out of range.
//!
//! Older records are located only for as many partitions as the response and its read-ahead can hold. The others are
//! *deferred*: they get their offsets, and no extents.

use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream;
use ottla_control_api::view::Extent;
use ottla_control_api::{CallError, ExtentPage, FindExtents, PartitionBounds};
use ottla_model::{ExtentFlags, Offset};
use tokio::time::{Instant, timeout_at};

use super::extent_read::ExtentRead;
use super::leader::{LeaderExtents, timed_out};
use super::pages::{FoundPage, WantedPage};
use super::partition_read::PartitionRead;
use super::{FetchParams, FetchPartition, ReadError, Reader};
use crate::cache::ReadClass;
use crate::limits::{INDEX_READS_MAX, LEADER_QUERY_TIME_MAX, LOCATED_SPARE_BYTES};

/// The bytes of records that a fetch may still locate.
#[derive(Clone, Copy, Debug)]
struct LocateRoom(u64);

impl LocateRoom {
    fn of(fetch: &FetchParams) -> Self {
        Self(2 * fetch.max_bytes as u64 + LOCATED_SPARE_BYTES)
    }

    fn is_left(self) -> bool {
        self.0 > 0
    }

    /// Subtracts what a response can have of these extents.
    fn take<'a>(&mut self, extents: impl Iterator<Item = &'a Arc<Extent>>, partition_max: u64) {
        let bytes: u64 = extents.map(|extent| extent.length()).sum();
        self.0 = self.0.saturating_sub(bytes.min(partition_max));
    }
}

/// A page for the read at a position of the fetch.
struct PageOfRead {
    at: usize,
    find: FindExtents,
    page: ExtentPage,
}

impl Reader {
    /// Locates all partitions of a fetch, in its order. All queries share one time-out: a fetch of very many partitions
    /// takes no longer than a fetch of one.
    pub(super) async fn locate(&self, fetch: &FetchParams) -> Vec<PartitionRead> {
        let mut reads = Vec::with_capacity(fetch.partitions.len());
        let mut room = LocateRoom::of(fetch);
        let mut pages = Vec::new();
        let mut wanted = Vec::new();
        for (at, requested) in fetch.partitions.iter().enumerate() {
            let partition_max = fetch.max_bytes_of(&requested);
            if let Some(read) = self.locate_in_view(fetch, requested) {
                room.take(read.extents.iter().map(|read| &read.extent), partition_max);
                reads.push(read);
                continue;
            }
            let FetchPartition { partition, offset: from, .. } = requested;
            let has_records = |bounds: &PartitionBounds| {
                (bounds.log_start..fetch.isolation.end(bounds)).contains(&from)
            };
            let bounds = self.view.followed_bounds(partition).filter(has_records);
            reads.push(PartitionRead::deferred(
                requested,
                bounds.unwrap_or_default(),
                fetch.isolation,
            ));
            if bounds.is_some() && !room.is_left() {
                continue;
            }
            let max_bytes = partition_max + self.read_aheads.depths.get(partition, from);
            let find = FindExtents { partition, from, max_bytes };
            match bounds.and_then(|_| self.view.kept_page(&find, fetch.isolation)) {
                Some(page) => {
                    room.take(page.extents.iter(), partition_max);
                    pages.push(PageOfRead { at, find, page });
                }
                None => wanted.push(WantedPage { at, find, needs_leader: bounds.is_none() }),
            }
        }
        if wanted.is_empty() && pages.is_empty() {
            return reads;
        }
        let deadline = Instant::now() + LEADER_QUERY_TIME_MAX;
        let found = self.query_pages(wanted, fetch.isolation, deadline).await;
        pages.extend(self.pages_that_fit(fetch, found, &mut reads));
        let resolved = stream::iter(pages).map(|PageOfRead { at, find, page }| async move {
            let found = timeout_at(deadline, self.resolve_page(find, page)).await;
            (at, found.unwrap_or_else(|_| Err(timed_out().into())))
        });
        let mut resolved = resolved.buffer_unordered(INDEX_READS_MAX);
        while let Some((at, found)) = resolved.next().await {
            reads[at] = self.read_of_page(fetch, reads[at].requested, found);
        }
        reads
    }

    /// Locates a partition that was deferred.
    pub(super) async fn locate_deferred(&self, fetch: &FetchParams, read: &mut PartitionRead) {
        let partitions = Arc::new([read.requested].into_iter().collect());
        if let Some(located) = self.locate(&FetchParams { partitions, ..fetch.clone() }).await.pop()
        {
            *read = located;
        }
    }

    /// The pages that the fetch uses. The reads of the others get their offsets, or the error of the query.
    fn pages_that_fit(
        &self,
        fetch: &FetchParams,
        found: Vec<FoundPage>,
        reads: &mut [PartitionRead],
    ) -> Vec<PageOfRead> {
        let mut room = LocateRoom::of(fetch);
        let mut pages = Vec::new();
        for FoundPage { wanted: WantedPage { at, find, .. }, page, is_filled } in found {
            let requested = reads[at].requested;
            let page = match page {
                Ok(page) => page,
                Err(error) => {
                    reads[at] = self.read_of_page(fetch, requested, Err(error.into()));
                    continue;
                }
            };
            let with_records =
                page.bounds.map(|bounds| self.view.merge_bounds(find.partition, bounds)).filter(
                    |bounds| (bounds.log_start..fetch.isolation.end(bounds)).contains(&find.from),
                );
            match with_records {
                Some(bounds) if !is_filled || !room.is_left() => {
                    reads[at] = PartitionRead::deferred(requested, bounds, fetch.isolation);
                }
                _ => {
                    room.take(page.extents.iter(), fetch.max_bytes_of(&requested));
                    pages.push(PageOfRead { at, find, page });
                }
            }
        }
        pages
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

    /// The read of a partition by a controller's page. Its extents also cover what is read ahead.
    fn read_of_page(
        &self,
        fetch: &FetchParams,
        requested: FetchPartition,
        reply: Result<LeaderExtents, ReadError>,
    ) -> PartitionRead {
        let FetchPartition { partition, offset, .. } = requested;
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
            // A page can end early, as at a long extent, and a wait would not add to it.
            let located_end = extents.last().map_or(end, |last| last.last_offset.plus(1).min(end));
            read.is_truncated = located_end < read.end;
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

//! Pages of older extents that a controller has sent, kept for the next fetches of their consumer.
//!
//! A page is valid for [`KEPT_PAGE_LIFE`], which is far less than the life of a replaced object. It ends sooner with the
//! revision of its partition. A trim needs no revision, because a fetch checks its offset against the view first.

use std::sync::Arc;

use ottla_control_api::view::Extent;
use ottla_control_api::{ExtentPage, FindExtents};
use ottla_model::{Offset, PartitionId};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::View;
use crate::cache::Fifo;
use crate::limits::{KEPT_EXTENTS_MAX, KEPT_PAGE_LIFE};
use crate::read::IsolationLevel;

/// The weight of a page without its extents, in extents.
const PAGE_WEIGHT: usize = 2;

/// Changes when a partition's older extents may no longer show its records: after a key compaction, after a read of them
/// has failed, and whenever the watch begins to show the partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExtentsRevision(pub(super) u64);

/// The state of a partition before a query. The answer is kept under it, so a change during the query ends the page.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PageTicket {
    revision: ExtentsRevision,
    asked: Instant,
}

/// The pages by partition and first offset. Consumers at different offsets have different pages.
#[derive(Debug)]
pub(super) struct KeptPages(Mutex<Fifo<(PartitionId, Offset), KeptPage>>);

#[derive(Debug)]
struct KeptPage {
    ticket: PageTicket,
    /// Without extents by value, and those behind them.
    page: ExtentPage,
    /// The answer had extents by value. A new one has them, too.
    is_shortened: bool,
}

impl KeptPages {
    pub(super) fn new() -> Self {
        Self(Mutex::new(Fifo::new()))
    }

    /// The number of their extents, not less.
    pub(super) fn len(&self) -> usize {
        self.0.lock().bytes()
    }
}

impl KeptPage {
    /// The part from an offset on, unless a new query would bring much more. `end` is the partition's present end.
    fn part(
        &self,
        find: &FindExtents,
        isolation: IsolationLevel,
        end: Offset,
    ) -> Option<ExtentPage> {
        let bounds = self.page.bounds?;
        let all = &self.page.extents;
        let rest = &all[all.partition_point(|extent| extent.last_offset < find.from)..];
        let is_cut = rest.last()?.last_offset.plus(1) < bounds.high_watermark;
        let mut bytes = 0;
        let is_needed = |extent: &&Arc<Extent>| {
            let is_needed = bytes < find.max_bytes;
            bytes += extent.length();
            is_needed
        };
        let extents: Vec<_> = rest.iter().take_while(is_needed).cloned().collect();
        let is_as_good_as_new = if is_cut {
            !self.is_shortened && 2 * rest.len() >= all.len()
        } else {
            isolation.end(&bounds) >= end
        };
        if find.from >= isolation.end(&bounds) || (bytes < find.max_bytes && !is_as_good_as_new) {
            return None;
        }
        let aborted = self.page.aborted.iter().filter(|range| range.last >= find.from);
        Some(ExtentPage { bounds: Some(bounds), extents, aborted: aborted.copied().collect() })
    }
}

impl View {
    /// The ticket for a query that begins now. `None`: the watch would not tell of a key compaction.
    pub(crate) fn page_ticket(&self, partition: PartitionId) -> Option<PageTicket> {
        Some(PageTicket { revision: self.partitions.revision(partition)?, asked: Instant::now() })
    }

    /// Keeps the answer to a query.
    pub(crate) fn keep_page(&self, find: &FindExtents, ticket: PageTicket, page: &ExtentPage) {
        let in_objects = page.extents.iter().take_while(|extent| extent.object().is_some());
        let extents: Vec<_> = in_objects.cloned().collect();
        if extents.is_empty() {
            return;
        }
        let weight = PAGE_WEIGHT + extents.len() + page.aborted.len();
        let is_shortened = extents.len() < page.extents.len();
        let page = ExtentPage { bounds: page.bounds, extents, aborted: page.aborted.clone() };
        let mut pages = self.kept_pages.0.lock();
        pages.push((find.partition, find.from), KeptPage { ticket, page, is_shortened }, weight);
        while pages.bytes() > KEPT_EXTENTS_MAX
            || pages.next_evicted().is_some_and(|added| added.elapsed() > KEPT_PAGE_LIFE)
        {
            pages.pop();
        }
    }

    /// Kept extents from an offset on, which is within the partition's bounds.
    pub(crate) fn kept_page(
        &self,
        find: &FindExtents,
        isolation: IsolationLevel,
    ) -> Option<ExtentPage> {
        let revision = self.partitions.revision(find.partition)?;
        let end = isolation.end(&self.bounds(find.partition)?);
        let pages = self.kept_pages.0.lock();
        let ((partition, _), kept) = pages.last_up_to(&(find.partition, find.from))?;
        let is_valid = *partition == find.partition
            && kept.ticket.revision == revision
            && kept.ticket.asked.elapsed() <= KEPT_PAGE_LIFE;
        is_valid.then(|| kept.part(find, isolation, end))?
    }

    /// Ends the kept pages of a partition.
    pub(crate) fn forget_pages(&self, partition: PartitionId) {
        self.partitions.raise_revision(partition);
    }
}

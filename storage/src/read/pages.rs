//! The query of a fetch for the pages of extents that its view lacks.
//!
//! The controller in the broker's zone answers, from a state that is at least as new as the view. That needs no round of
//! heartbeats, and takes nothing from the leader. The leader is asked about offsets that the view does not have, and about
//! those that the near controller does not have yet.

use ottla_control_api::{CallError, ExtentPage, FindExtents, LocateExtents};
use tokio::time::{Instant, timeout_at};

use super::leader::timed_out;
use super::{IsolationLevel, Reader};
use crate::limits::{LOCATED_AHEAD_BYTES, QUERIED_PARTITIONS_MAX};

/// A partition of a fetch that needs a page.
#[derive(Clone, Copy, Debug)]
pub(super) struct WantedPage {
    /// Its position in the fetch.
    pub at: usize,
    pub find: FindExtents,
    /// The view shows no records at its offset.
    pub needs_leader: bool,
}

/// The answer about a [`WantedPage`].
#[derive(Debug)]
pub(super) struct FoundPage {
    pub wanted: WantedPage,
    pub page: Result<ExtentPage, CallError>,
    /// Whether the answer had room for its extents.
    pub is_filled: bool,
}

impl Reader {
    /// Queries pages, and keeps them in the view. The results are in the order of the fetch. Partitions that do not need the
    /// leader may be left out, but never the first.
    pub(super) async fn query_pages(
        &self,
        mut wanted: Vec<WantedPage>,
        isolation: IsolationLevel,
        deadline: Instant,
    ) -> Vec<FoundPage> {
        let mut position = 0;
        wanted.retain(|page| {
            position += 1;
            page.needs_leader || position <= QUERIED_PARTITIONS_MAX
        });
        let mut found = Vec::with_capacity(wanted.len());
        if !wanted.is_empty() && wanted.iter().all(|page| !page.needs_leader) {
            found = self.query_once(&wanted, true, deadline).await;
            // An acknowledgement or a reply of the leader can be ahead of the view's log position.
            let is_behind = |found: &mut FoundPage| {
                let bounds = found.page.as_ref().ok().and_then(|page| page.bounds);
                bounds.is_some_and(|bounds| isolation.end(&bounds) <= found.wanted.find.from)
            };
            wanted = found.extract_if(.., is_behind).map(|found| found.wanted).collect();
        }
        for chunk in wanted.chunks(QUERIED_PARTITIONS_MAX) {
            found.extend(self.query_once(chunk, false, deadline).await);
        }
        found.sort_by_key(|found| found.wanted.at);
        found
    }

    async fn query_once(
        &self,
        wanted: &[WantedPage],
        is_for_any_controller: bool,
        deadline: Instant,
    ) -> Vec<FoundPage> {
        let ahead = LOCATED_AHEAD_BYTES / wanted.len() as u64;
        let deepened = |WantedPage { find, .. }: &WantedPage| FindExtents {
            max_bytes: ahead.max(2 * find.max_bytes),
            ..*find
        };
        let tickets: Vec<_> =
            wanted.iter().map(|page| self.view.page_ticket(page.find.partition)).collect();
        // After the tickets, so that the answer is not older than any of them.
        let applied = is_for_any_controller.then(|| self.view.applying());
        let locate = LocateExtents { applied, finds: wanted.iter().map(deepened).collect() };
        let answer = timeout_at(deadline, self.locate_extents(locate)).await;
        let located = match answer.unwrap_or_else(|_| Err(timed_out())) {
            Ok(located) => located,
            Err(error) => {
                let failed = |wanted: &WantedPage| FoundPage {
                    wanted: *wanted,
                    page: Err(error.clone()),
                    is_filled: false,
                };
                return wanted.iter().map(failed).collect();
            }
        };
        let mut found = Vec::with_capacity(wanted.len());
        for ((wanted, ticket), page) in wanted.iter().zip(tickets).zip(located.pages) {
            if let Some(ticket) = ticket {
                self.view.keep_page(&wanted.find, ticket, &page);
            }
            let is_filled = found.len() < located.filled;
            found.push(FoundPage { wanted: *wanted, page: Ok(page), is_filled });
        }
        found
    }
}

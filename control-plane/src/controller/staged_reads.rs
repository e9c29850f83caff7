//! Puts the bytes of staged extents into watches and answers, so that brokers see such extents as inline ones.
//!
//! A watch never waits for another zone. It leaves out the batches that this controller lacks, and a consumer's broker then
//! asks for them. So staged bytes enter the third zone only when somebody reads them there.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::view::{Extent, ExtentBytes, WatchEvent};
use ottla_control_api::watch::{InterestChange, Watch};
use ottla_control_api::{CallError, ExtentPage, LocateExtents, Query, QueryResult};
use ottla_env::delay;
use ottla_model::PartitionId;

use super::local::LocalControlPlane;
use crate::flush_journal::{FlushJournal, FoundBatches};
use crate::watch::StateWatch;

/// Holders free a batch once they have applied its upload. This controller has that entry after this time too.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(20);

/// A watch whose staged extents have their bytes, or are left out.
pub(super) struct WatchWithBytes {
    pub inner: StateWatch,
    pub journal: FlushJournal,
}

#[async_trait]
impl Watch for WatchWithBytes {
    async fn next(&mut self) -> Option<WatchEvent> {
        let event = self.inner.next().await?;
        Some(event.with_bytes(
            |bytes| matches!(bytes, ExtentBytes::Staged(_)),
            |bytes| match bytes {
                ExtentBytes::Staged(batch) => {
                    Some(ExtentBytes::Flushed(batch.place, self.journal.recent(batch)?))
                }
                _ => None,
            },
        ))
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.inner.change_interest(change);
    }
}

impl LocalControlPlane {
    /// Answers a query for extents. A page ends before a staged extent that no journal sends.
    pub(super) async fn extents_with_bytes(&self, query: &Query) -> Result<QueryResult, CallError> {
        let mut state = match query {
            Query::LocateExtents(LocateExtents { applied: Some(entry), .. }) => {
                self.state_with(*entry).await?
            }
            _ => self.current_state().await?,
        };
        let mut is_last_attempt = false;
        loop {
            let unknown = || CallError::Internal("this query has no extents".to_owned());
            let mut result = match query {
                Query::LocateExtents(locate) => {
                    QueryResult::ExtentPages(state.locate_extents(&locate.finds))
                }
                query => state.answer(query).ok_or_else(unknown)?,
            };
            let pages = match &mut result {
                QueryResult::Extents(page) => std::slice::from_mut(page),
                QueryResult::ExtentPages(located) => &mut located.pages[..],
                _ => return Err(unknown()),
            };
            let found = self.find_staged(query, pages).await;
            let emptied =
                pages.iter_mut().map(|page| fill(page, &found)).filter(|is_empty| *is_empty);
            match emptied.count() {
                0 => return Ok(result),
                _ if !is_last_attempt => is_last_attempt = true,
                // The other partitions of a fetch are served.
                _ if pages.len() > 1 => return Ok(result),
                _ => {
                    let reason = "no controller with these records in its journal answers";
                    return Err(CallError::Unavailable(reason.to_owned()));
                }
            }
            delay(CATCH_UP_PAUSE).await;
            state = self.machine.state();
        }
    }

    async fn find_staged(&self, query: &Query, pages: &[ExtentPage]) -> FoundBatches {
        let staged_in = |page: &'_ ExtentPage| -> Vec<_> {
            page.extents.iter().filter_map(|extent| Some(**extent.staged()?)).collect()
        };
        // Only this query goes to the controller in the zone of the consumer.
        if let Query::LocateExtents(LocateExtents { applied: Some(_), finds }) = query {
            let mut wanted: Vec<(PartitionId, _)> = Vec::new();
            for (find, page) in finds.iter().zip(pages) {
                wanted.extend(staged_in(page).into_iter().map(|batch| (find.partition, batch)));
            }
            if !wanted.is_empty() {
                return self
                    .journals
                    .find_for_consumers(&wanted, self.staging.other_voters())
                    .await;
            }
        }
        let wanted: Vec<_> = pages.iter().flat_map(staged_in).collect();
        match wanted.is_empty() {
            true => FoundBatches::default(),
            false => self.journals.find(&wanted, self.staging.other_voters()).await,
        }
    }
}

/// Gives the staged extents of a page their bytes, and ends it before one without any. Returns whether that has emptied it.
fn fill(page: &mut ExtentPage, found: &FoundBatches) -> bool {
    for at in 0..page.extents.len() {
        let extent = &page.extents[at];
        let Some(batch) = extent.staged() else { continue };
        let Some(bytes) = found.bytes.get(&batch.place) else {
            page.extents.truncate(at);
            return at == 0;
        };
        page.extents[at] =
            Arc::new(Extent { bytes: ExtentBytes::Inline(bytes.clone()), ..**extent });
    }
    false
}

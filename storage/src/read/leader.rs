//! Queries to the control plane: a partition's current offsets and extents.
//!
//! All queries of the read path are here. Each has a time-out. The offsets in each reply pass through
//! the view, so that no later response of this broker shows older ones (I-FWD, see [`crate::view`]). A
//! lint keeps other code from querying the control plane directly.

use std::sync::Arc;

use ottla_control_api::view::Extent;
use ottla_control_api::{
    CallError, ExtentPage, ExtentPages, FindExtents, LocateExtents, PartitionBounds, TimestampQuery,
};
use ottla_env::compiled_once;
use ottla_model::{AbortedRange, ExtentFlags, Offset, PartitionId};
use ottla_object_io::ReadCause;
use tokio::time::timeout;

use super::{ReadError, Reader};
use crate::limits::{LEADER_QUERY_TIME_MAX, QUERIED_PARTITIONS_MAX};

/// Extents of a partition from the leader.
pub(super) struct LeaderExtents {
    /// The offsets that a client may see: not older than any that this broker has shown.
    pub visible: PartitionBounds,
    /// The leader's offsets, at which the extents end.
    pub bounds: PartitionBounds,
    /// In offset order. Indexed ones are replaced by their lists, and long ones by their slices.
    pub extents: Vec<Arc<Extent>>,
    /// The aborted ranges in them, as of `bounds`.
    pub aborted: Vec<AbortedRange>,
}

impl Reader {
    /// A partition's current offsets: the leader's, or newer ones of the view.
    #[compiled_once]
    pub async fn bounds(&self, partition: PartitionId) -> Result<PartitionBounds, ReadError> {
        #[expect(clippy::disallowed_methods, reason = "the offsets pass through the view")]
        let reply = self.control.partition_bounds(partition);
        let bounds = in_time(reply).await?.ok_or(ReadError::UnknownPartition)?;
        Ok(self.view.merge_bounds(partition, bounds))
    }

    /// The same for many partitions, in their order, with one query for thousands of them.
    #[compiled_once]
    pub async fn bounds_of(
        &self,
        partitions: &[PartitionId],
    ) -> Vec<Result<PartitionBounds, ReadError>> {
        let mut found = Vec::with_capacity(partitions.len());
        for partitions in partitions.chunks(QUERIED_PARTITIONS_MAX) {
            let behind_all =
                |&partition| FindExtents { partition, from: Offset(i64::MAX), max_bytes: 0 };
            let finds = partitions.iter().map(behind_all).collect();
            match in_time(self.locate_extents(LocateExtents { applied: None, finds })).await {
                Ok(located) => {
                    let pages = partitions.iter().zip(located.pages);
                    found.extend(pages.map(|(id, page)| Ok(self.merge_page(*id, page)?.visible)));
                }
                Err(error) => found.extend(partitions.iter().map(|_| Err(error.clone().into()))),
            }
        }
        found
    }

    /// Extents from an offset on.
    pub(super) async fn find_extents(
        &self,
        partition: PartitionId,
        from: Offset,
        max_bytes: u64,
    ) -> Result<LeaderExtents, ReadError> {
        #[expect(clippy::disallowed_methods, reason = "the offsets pass through the view")]
        let reply = self.control.find_extents(FindExtents { partition, from, max_bytes });
        let page = in_time(reply).await?;
        self.resolve_page(FindExtents { partition, from, max_bytes }, page).await
    }

    /// Pages of several partitions, without a time-out. Each must pass [`Self::resolve_page`] or the view.
    pub(super) async fn locate_extents(
        &self,
        locate: LocateExtents,
    ) -> Result<ExtentPages, CallError> {
        #[expect(clippy::disallowed_methods, reason = "the offsets pass through the view")]
        self.control.locate_extents(locate).await
    }

    /// The extents of a page that a read can use, up to the bytes of `find`.
    pub(super) async fn resolve_page(
        &self,
        find: FindExtents,
        page: ExtentPage,
    ) -> Result<LeaderExtents, ReadError> {
        let mut found = self.merge_page(find.partition, page)?;
        if let Some(indexed) = take_first_with(&mut found.extents, ExtentFlags::INDEXED) {
            found.extents = self.listed_extents(&indexed, find.from, ReadCause::CatchUp).await?;
        }
        if let Some(long) = take_first_with(&mut found.extents, ExtentFlags::LONG) {
            found.extents = self.slices(long, ReadCause::CatchUp).await?;
            found.extents.retain(|slice| slice.last_offset >= find.from);
        }
        let mut bytes = 0;
        found.extents.retain(|extent| {
            let before = bytes;
            bytes += extent.length();
            before < find.max_bytes.max(1)
        });
        Ok(found)
    }

    /// The first extent that can hold the record of a look-up by timestamp.
    pub(super) async fn find_timestamp(
        &self,
        partition: PartitionId,
        query: TimestampQuery,
    ) -> Result<LeaderExtents, ReadError> {
        #[expect(clippy::disallowed_methods, reason = "the offsets pass through the view")]
        let reply = self.control.find_timestamp(partition, query);
        let mut found = self.merge_page(partition, in_time(reply).await?)?;
        if let Some(indexed) = take_first_with(&mut found.extents, ExtentFlags::INDEXED) {
            let from = found.bounds.log_start;
            let listed = self.listed_extents(&indexed, from, ReadCause::Timestamp).await?;
            let time = match query {
                TimestampQuery::AtOrAfter(time) => Some(time),
                TimestampQuery::Max => listed.iter().map(|extent| extent.max_timestamp).max(),
            };
            let candidate = listed.iter().find(|extent| Some(extent.max_timestamp) >= time);
            // The late record may be deleted. The search then continues behind the list.
            found.extents.extend(candidate.or(listed.last()).cloned());
        }
        if let Some(extent) = found.extents.pop() {
            let mut slices = self.slices(extent, ReadCause::Timestamp).await?;
            slices.retain(|slice| slice.last_offset >= found.bounds.log_start);
            let latest = slices.iter().map(|slice| slice.max_timestamp).max();
            slices.retain(|slice| {
                query != TimestampQuery::Max || Some(slice.max_timestamp) == latest
            });
            found.extents.extend(slices);
        }
        Ok(found)
    }

    fn merge_page(
        &self,
        partition: PartitionId,
        page: ExtentPage,
    ) -> Result<LeaderExtents, ReadError> {
        let bounds = page.bounds.ok_or(ReadError::UnknownPartition)?;
        let visible = self.view.merge_bounds(partition, bounds);
        Ok(LeaderExtents { visible, bounds, extents: page.extents, aborted: page.aborted })
    }
}

/// Ends a page before its first extent with a flag. Returns that extent if the page began with it: only then is it worth
/// the wait for a request.
fn take_first_with(extents: &mut Vec<Arc<Extent>>, flag: ExtentFlags) -> Option<Arc<Extent>> {
    let at = extents.iter().position(|extent| extent.flags.contains(flag))?;
    extents.drain(at..).next().filter(|_| at == 0)
}

/// The reply to a query, or after its time-out an error that the client can retry.
pub(super) async fn in_time<T>(
    reply: impl Future<Output = Result<T, CallError>>,
) -> Result<T, CallError> {
    let reply = timeout(LEADER_QUERY_TIME_MAX, reply).await;
    reply.unwrap_or_else(|_| Err(timed_out()))
}

/// The error of a query without a reply in time.
pub(super) fn timed_out() -> CallError {
    CallError::OutcomeUnknown("the request timed out".to_owned())
}

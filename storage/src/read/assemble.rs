//! The batches of a partition, with repairs of reads that fail.

use std::sync::Arc;

use ottla_control_api::view::Extent;
use ottla_object_io::{StoreError, StoreErrorKind};

use super::extent_read::{FailedReads, Incomplete};
use super::leader::{LeaderExtents, in_time};
use super::loaded::LoadedObjects;
use super::partition_read::PartitionRead;
use super::plan::ReadRange;
use super::{FetchPartition, ReadError, Reader};

/// Further reads for a first batch that is longer than the planned range, or was not planned: one for its
/// header, one for its body.
const EXTENSIONS_MAX: u32 = 2;

impl Reader {
    /// Assembles the batches of a partition. With `min_one_batch`, it reads beyond the plan until the
    /// first batch is complete.
    pub(super) async fn assemble(
        &self,
        read: &mut PartitionRead,
        loaded: &mut LoadedObjects,
        min_one_batch: bool,
    ) {
        let (mut extensions, mut failed) = (0, FailedReads::default());
        while let Err((at, incomplete)) = read.assemble(loaded) {
            let repaired = match incomplete {
                Incomplete::Truncated(needed_end)
                    if min_one_batch && !read.has_batches() && extensions < EXTENSIONS_MAX =>
                {
                    extensions += 1;
                    read.extents[at].read_up_to(needed_end, read.requested.offset);
                    Ok(())
                }
                Incomplete::Truncated(_) => {
                    read.is_truncated = true;
                    return;
                }
                failure => {
                    if failure.is_damage() {
                        self.metrics.fetch.damaged_reads.inc();
                    }
                    match failed.add(&read.extents[at].extent, &failure) {
                        Ok(()) => self.repair(read, at, failure, loaded).await,
                        Err(error) => Err(error),
                    }
                }
            };
            if let Err(error) = repaired {
                return read.fail(at, error);
            }
            let ranges: Vec<ReadRange> = read.planned_ranges().collect();
            self.objects.load(&ranges, read.class, read.class.cause(), loaded).await;
        }
    }

    /// Prepares another read of an extent that failed. Damaged bytes are read from the store instead of
    /// the cache, and a missing object is replaced by the extents that now hold its records. Other
    /// failures are returned, and so are damaged bytes by value, which have no other copy.
    async fn repair(
        &self,
        read: &mut PartitionRead,
        at: usize,
        failure: Incomplete,
        loaded: &mut LoadedObjects,
    ) -> Result<(), ReadError> {
        let requested = read.requested;
        let partition = requested.partition;
        let extent = Arc::clone(&read.extents[at].extent);
        match (failure, extent.object()) {
            (Incomplete::Damaged { position, reason }, Some(object)) => {
                tracing::warn!(
                    %partition, object = %object.name, position, reason,
                    "damaged bytes in an object; reading them again"
                );
                let end = read.extents[at].end.max(position + 1);
                self.objects.remove_damaged(object, &(position..end));
                loaded.drop_written(object);
            }
            // The wrong bytes are not cached, so the next load asks the store.
            (Incomplete::Unreadable(error @ StoreError::Corrupt { .. }), _) => {
                tracing::warn!(%partition, %error, "damaged object; reading it again");
            }
            (Incomplete::Unreadable(error), _) if error.kind() == StoreErrorKind::NotFound => {
                self.view.forget_pages(partition);
                let Some(LeaderExtents { extents, aborted, .. }) =
                    self.replacement(&requested, &extent).await?
                else {
                    if let Some(object) = extent.object() {
                        // Another fetch of these records reports it again.
                        let _ = in_time(self.control.report_missing(object.id)).await;
                    }
                    return Err(ReadError::Storage(error));
                };
                let extents =
                    extents.into_iter().map(|extent| self.extent_read(&requested, extent));
                read.extents.splice(at.., extents);
                read.add_aborted(aborted);
                read.plan_extents();
            }
            (failure, _) => return Err(failure.into()),
        }
        Ok(())
    }

    /// The extents that now hold the records of an extent whose object is missing; `None` when that
    /// extent is still the current one.
    async fn replacement(
        &self,
        requested: &FetchPartition,
        missing: &Extent,
    ) -> Result<Option<LeaderExtents>, ReadError> {
        // The new extents have other bounds, and one of them can end before the requested offset.
        let from = missing.base_offset.max(requested.offset);
        let found = self.find_extents(requested.partition, from, missing.length()).await?;
        if missing.last_offset < found.visible.log_start {
            return Err(ReadError::OffsetOutOfRange);
        }
        let name = |extent: &Extent| extent.object().map(|object| object.name);
        let is_replaced = found.extents.first().is_some_and(|first| name(first) != name(missing));
        Ok(is_replaced.then_some(found))
    }
}

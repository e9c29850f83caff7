//! The slices of long extents.
//!
//! The control plane knows a long extent only as a whole. The index of its object divides it into slices of a few MiB,
//! which the rest of the read path takes for extents. A seek costs one request for the index, and one for the slice.

use std::sync::Arc;

use ottla_control_api::MERGED_EXTENT_BYTES;
use ottla_control_api::view::{Extent, ExtentBytes, ObjectRange, ObjectRef};
use ottla_format::object::{TimeIndex, TimeIndexEntry};
use ottla_model::{ExtentFlags, ObjectName, Offset};
use ottla_object_io::{ReadCause, StoreError, StoreErrorKind};
use parking_lot::Mutex;

use super::leader::in_time;
use super::{ReadError, Reader};
use crate::cache::Fifo;
use crate::time_index::limits::REMEMBERED_SLICES_MAX;

/// The position, the largest timestamp and the base offset of each slice.
type SliceStarts = Arc<[(TimeIndexEntry, Offset)]>;

/// The slices of long extents, by object and position. A consumer of many partitions would evict whole indexes.
#[derive(Debug)]
pub(super) struct LongExtents(Mutex<Fifo<(ObjectName, u64), SliceStarts>>);

impl LongExtents {
    pub fn new() -> Self {
        Self(Mutex::new(Fifo::new()))
    }
}

impl Reader {
    /// The slices of a long extent; any other extent is its own slice.
    pub(super) async fn slices(
        &self,
        extent: Arc<Extent>,
        cause: ReadCause,
    ) -> Result<Vec<Arc<Extent>>, ReadError> {
        let Some(object) = extent.object().filter(|_| extent.flags.contains(ExtentFlags::LONG))
        else {
            return Ok(vec![extent]);
        };
        let starts = self.slice_starts(&extent, object, cause).await?;
        let ends =
            starts.iter().skip(1).map(|(next, offset)| (next.position.0, Offset(offset.0 - 1)));
        let ends = ends.chain([(extent.positions().end, extent.last_offset)]);
        let slices = starts.iter().zip(ends).map(|(&(start, base_offset), (end, last_offset))| {
            let TimeIndexEntry { position, max_timestamp } = start;
            let range = ObjectRange {
                object: Arc::clone(object),
                position,
                length: (end - position.0) as u32,
            };
            let flags = extent.flags.without(ExtentFlags::LONG);
            Arc::new(Extent {
                base_offset,
                last_offset,
                max_timestamp,
                flags,
                bytes: ExtentBytes::Object(range),
            })
        });
        Ok(slices.collect())
    }

    async fn slice_starts(
        &self,
        extent: &Extent,
        object: &ObjectRef,
        cause: ReadCause,
    ) -> Result<SliceStarts, ReadError> {
        let known = || self.long_extents.0.lock();
        let key = (object.name, extent.positions().start);
        if let Some(starts) = known().get(&key) {
            return Ok(Arc::clone(starts));
        }
        let index = self.time_indexes.read(self.objects.blocks(), object, cause).await;
        if index.as_ref().is_err_and(|error| error.kind() == StoreErrorKind::NotFound) {
            // Another fetch of these records reports it again.
            let _ = in_time(self.control.report_missing(object.id)).await;
        }
        let Some(starts) = index?.and_then(|index| divide(extent, &index)) else {
            // It may have been damaged in transit, so the client retries.
            self.time_indexes.forget(object.name);
            let reason = "its index is damaged: run `ottla fsck --deep --repair`".to_owned();
            tracing::warn!(object = %object.name, reason, "cannot read a long extent");
            return Err(StoreError::Corrupt { key: object.name.to_string(), reason }.into());
        };
        let mut known = known();
        known.push(key, Arc::clone(&starts), starts.len() + 8);
        while known.bytes() > REMEMBERED_SLICES_MAX {
            known.pop();
        }
        Ok(starts)
    }
}

/// Joins the parts of an extent into slices; `None` when the index does not fit the extent.
fn divide(extent: &Extent, index: &TimeIndex) -> Option<SliceStarts> {
    let mut parts: Vec<_> = index.parts(extent.positions()).collect();
    let ((first, base_offset), (_, last_base)) = (*parts.first()?, *parts.last()?);
    let fits = (first.position.0, base_offset) == (extent.positions().start, extent.base_offset)
        && parts.is_sorted_by(|(_, earlier), (_, later)| earlier < later)
        && last_base <= extent.last_offset;
    parts.dedup_by(|(part, _), (slice, _)| {
        let joins = part.position.0 - slice.position.0 < MERGED_EXTENT_BYTES;
        if joins {
            slice.max_timestamp = slice.max_timestamp.max(part.max_timestamp);
        }
        joins
    });
    fits.then(|| parts.into())
}

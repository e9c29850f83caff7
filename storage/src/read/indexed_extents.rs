//! The lists of indexed extents.
//!
//! The control plane knows such an extent only as a whole. Its index object lists the extents with the records, which the
//! rest of the read path gets in its place. One request for an index object serves all of its partitions.

use std::sync::Arc;

use ottla_control_api::view::{Extent, ObjectRef};
use ottla_model::{ObjectName, Offset};
use ottla_object_io::{ReadCause, StoreErrorKind};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::leader::in_time;
use super::{ReadError, Reader};
use crate::cache::Fifo;
use crate::index_object::IndexObject;
use crate::limits::REMEMBERED_INDEX_BYTES;

/// The index objects that were read lately, or are being read.
#[derive(Debug)]
pub(super) struct RememberedIndexes(Mutex<Fifo<ObjectName, Arc<OnceCell<IndexObject>>>>);

impl RememberedIndexes {
    pub fn new() -> Self {
        Self(Mutex::new(Fifo::new()))
    }

    /// The place of an index object. Its readers share one request.
    fn place_of(&self, object: &ObjectRef, bytes_max: usize) -> Arc<OnceCell<IndexObject>> {
        let mut known = self.0.lock();
        if let Some(place) = known.get(&object.name) {
            return Arc::clone(place);
        }
        let place = Arc::default();
        // Its objects are decoded as well.
        known.push(object.name, Arc::clone(&place), 2 * object.size as usize);
        while known.bytes() > bytes_max {
            known.pop();
        }
        place
    }
}

impl Reader {
    /// The extents that an indexed one lists, without those that end before an offset.
    pub(super) async fn listed_extents(
        &self,
        indexed: &Extent,
        from: Offset,
        cause: ReadCause,
    ) -> Result<Vec<Arc<Extent>>, ReadError> {
        let Some(object) = indexed.object() else {
            return Err(ReadError::Corrupt("an indexed extent has no object".to_owned()));
        };
        let place = self.indexes.place_of(object, REMEMBERED_INDEX_BYTES.at(self.memory));
        let read = || self.objects.blocks().read_index_object(object, cause);
        let listed = match place.get_or_try_init(read).await {
            Ok(index) => index.extents(indexed),
            Err(error) => Err(error),
        };
        match &listed {
            Err(error) if error.kind() == StoreErrorKind::NotFound => {
                // Another fetch of these records reports it again.
                let _ = in_time(self.control.report_missing(object.id)).await;
            }
            Err(error) => {
                self.metrics
                    .fetch
                    .damaged_reads
                    .add((error.kind() == StoreErrorKind::Corrupt).into());
                tracing::warn!(%error, "cannot read an index object");
            }
            Ok(_) => {}
        }
        Ok(listed?.into_iter().filter(|extent| extent.last_offset >= from).map(Arc::new).collect())
    }
}

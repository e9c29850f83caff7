//! The part of an extent that a look-up by timestamp needs.
//!
//! A merged object has a time index. One small read of it, which all look-ups in the object share, and the
//! blocks of one part replace the read of a whole extent. Short extents are read whole, and so are those
//! whose object has no index, as objects of earlier versions, or a damaged one.

use std::ops::Range;
use std::sync::Arc;

use ottla_control_api::view::{Extent, ObjectRef};
use ottla_env::compiled_once;
use ottla_format::object::TimeIndex;
use ottla_model::{ClientKey, ExtentFlags, ObjectName, TimestampMs};
use ottla_object_io::{ReadCause, StoreError, StoreErrorKind};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::Reader;
use super::plan::ReadRange;
use crate::cache::{BlockReader, Fifo};
use crate::time_index::limits::{INDEXED_EXTENT_BYTES_MIN, TIME_INDEXES_MAX};

/// A time index that is read once; `None` when the object has none, or a damaged one.
type SharedIndex = Arc<OnceCell<Option<Arc<TimeIndex>>>>;

/// Time indexes by object, remembered from earlier look-ups.
#[derive(Debug)]
pub(super) struct TimeIndexes(Mutex<Fifo<ObjectName, SharedIndex>>);

impl TimeIndexes {
    pub fn new() -> Self {
        Self(Mutex::new(Fifo::new()))
    }

    /// The index of an object; `None` when it has no readable one. Concurrent callers wait for one read. A read that the
    /// store refused is not remembered.
    #[compiled_once]
    pub async fn read(
        &self,
        blocks: &BlockReader,
        object: &ObjectRef,
        cause: ReadCause,
    ) -> Result<Option<Arc<TimeIndex>>, StoreError> {
        let shared = self.shared(object.name);
        let read = || async {
            match blocks.read_time_index(object, cause).await {
                Err(error) if error.kind() == StoreErrorKind::Corrupt => {
                    tracing::warn!(
                        %error,
                        "a time index is damaged; timestamp lookups continue without it"
                    );
                    Ok(None)
                }
                index => Ok(index?.map(Arc::new)),
            }
        };
        shared.get_or_try_init(read).await.cloned()
    }

    pub fn forget(&self, object: ObjectName) {
        self.0.lock().remove(&object);
    }

    fn shared(&self, object: ObjectName) -> SharedIndex {
        let mut indexes = self.0.lock();
        if let Some(shared) = indexes.get(&object) {
            return Arc::clone(shared);
        }
        let shared = SharedIndex::default();
        indexes.push(object, Arc::clone(&shared), 1);
        while indexes.bytes() > TIME_INDEXES_MAX {
            indexes.pop();
        }
        shared
    }
}

impl Reader {
    /// The positions of the part of an extent with the first record at or after `time`; `None` when the
    /// extent has to be read whole.
    pub(super) async fn find_part(
        &self,
        client: ClientKey,
        extent: &Extent,
        time: TimestampMs,
    ) -> Result<Option<Range<u64>>, StoreError> {
        let Some(object) = extent.object() else { return Ok(None) };
        // Only merged objects have an index, and batches that name their offsets.
        let is_merged = extent.flags.contains(ExtentFlags::FINAL_HEADERS);
        if !is_merged || extent.length() < INDEXED_EXTENT_BYTES_MIN {
            return Ok(None);
        }
        let whole = ReadRange {
            object: Arc::clone(object),
            bytes: extent.positions(),
            extent: extent.positions(),
        };
        if self.objects.missing_blocks(&whole).next().is_none() {
            return Ok(None);
        }
        // A read of an index delays fetches as long as that of a block, so it counts as one.
        let _memory = self.reserve_blocks(client, 1).await;
        let index =
            self.time_indexes.read(self.objects.blocks(), object, ReadCause::Timestamp).await?;
        Ok(index.and_then(|index| index.find(&whole.bytes, time)))
    }
}

//! Positions of batches inside extents, remembered from earlier fetches and look-ups by timestamp.
//!
//! A consumer that reads a large extent in parts asks for the offset after its last batch. One that
//! seeks to a time asks for the offset that it has looked up. Without the position of that offset, each
//! fetch would scan, and possibly read, the extent from its start. Extents by value are short and in
//! memory: they are scanned.

use ottla_control_api::view::Extent;
use ottla_model::{ObjectId, Offset, PartitionId};
use parking_lot::Mutex;

use crate::cache::Fifo;
use crate::limits::BATCH_POSITIONS_MAX;

type RequestedOffset = (PartitionId, ObjectId, Offset);

/// Where a batch begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchStart {
    /// Its position in the extent.
    pub position: u64,
    /// Its base offset, or an offset in the gap before it.
    pub offset: Offset,
}

/// The batches that have the offsets which consumers are expected to request.
#[derive(Debug)]
pub(super) struct BatchPositions(Mutex<Fifo<RequestedOffset, BatchStart>>);

impl BatchPositions {
    pub fn new() -> Self {
        Self(Mutex::new(Fifo::new()))
    }

    /// The batch from which an extent is read for a requested offset, if known.
    pub fn find(
        &self,
        partition: PartitionId,
        extent: &Extent,
        requested: Offset,
    ) -> Option<BatchStart> {
        if requested <= extent.base_offset {
            let position = extent.positions().start;
            return Some(BatchStart { position, offset: extent.base_offset });
        }
        let object = extent.object()?.id;
        let positions = self.0.lock();
        positions.get(&(partition, object, requested)).copied()
    }

    /// Remembers the batch that has an offset, or follows the gap that the offset is in.
    pub fn insert(
        &self,
        partition: PartitionId,
        extent: &Extent,
        requested: Offset,
        batch: BatchStart,
    ) {
        let is_inside = requested <= extent.last_offset;
        let Some(object) = extent.object().filter(|_| is_inside) else { return };
        let mut positions = self.0.lock();
        positions.push((partition, object.id, requested), batch, 1);
        while positions.bytes() > BATCH_POSITIONS_MAX {
            positions.pop();
        }
    }
}

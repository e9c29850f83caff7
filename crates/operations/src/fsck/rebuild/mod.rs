//! The repair of an index object that is missing or damaged.
//!
//! The state knows the offsets and the length of each indexed extent, and the objects that the index object pins. Their
//! batches have final offsets, so a read of these objects finds the lists again. They are opened, and a later pass writes
//! a new index object.
//!
//! A pinned object can be damaged as well. Offsets that no object has then become an extent at the start of a damaged
//! object, where no batch is. The next check finds that extent lost, and gives it up like any other.

mod pieces;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_control_api::view::ObjectRef;
use ottla_control_api::{KnownObject, PlannedExtent, TypedCalls as _, queries};
use ottla_format::command::{ListedExtent, OpenedList};
use ottla_model::{BytePosition, ExtentFlags, JobId, ObjectId, Offset};
use ottla_object_io::{StoreErrorKind, keys};
use ottla_storage::merge::MergeLease;

use super::damaged_object::DamagedObject;
use crate::access::ClusterAccess;
use crate::error::OperationError;
use crate::lease::{as_compactor, take_lease};
use crate::object_copies::read_whole;
use crate::object_extents::BrokenIndex;
use crate::progress::{self, StepUnit};
use pieces::{ListPart, StoredPieces};

/// The lists of broken index objects. Nothing is changed until they are committed.
#[derive(Debug, Default)]
pub struct RebuiltIndexes {
    lists: BTreeMap<ObjectId, Vec<OpenedList>>,
    /// The offsets that no object has.
    pub lost_records: i64,
    /// The pinned objects that are missing or damaged.
    pub damaged: BTreeSet<ObjectId>,
}

impl RebuiltIndexes {
    /// Reads all objects that these index objects pin.
    ///
    /// # Errors
    /// When the control plane or the store does not answer, or the objects contradict the state.
    pub async fn read(
        access: &ClusterAccess,
        broken: &[BrokenIndex],
    ) -> Result<Self, OperationError> {
        let mut rebuilt = Self::default();
        for BrokenIndex { object: index, .. } in broken {
            let indexed = access.control.ask(queries::extents_in(vec![index.id])).await?.extents;
            let pinned = access.control.ask(queries::pinned_objects(index.id)).await?;
            let bytes = pinned.iter().map(|object| object.size).sum();
            progress::begin_counted("rebuilding an index object", StepUnit::Bytes, bytes);
            let mut pieces = StoredPieces::new(&indexed);
            for object in &pinned {
                if !add_pieces(access, object, &mut pieces).await? {
                    rebuilt.damaged.insert(object.id);
                }
                progress::advance(object.size);
            }
            let lists = rebuilt.lists_of(&indexed, &pieces, &pinned).ok_or_else(|| {
                OperationError::Refused(format!(
                    "cannot rebuild the index object {}: its objects have other records than the \
                     metadata states; restore it from the bucket's versions",
                    index.name
                ))
            })?;
            rebuilt.lists.insert(index.id, lists);
        }
        Ok(rebuilt)
    }

    /// Puts the extents of the lists in the place of the indexed ones.
    ///
    /// # Errors
    /// When the control plane does not answer. What was done stays, and the command can be repeated.
    pub async fn commit(&self, access: &ClusterAccess) -> Result<(), OperationError> {
        let open = async |author| {
            let acquire =
                async || Ok(MergeLease::acquire(&*access.control, author, &access.random).await?);
            let lease = take_lease(access, JobId::MERGE, acquire).await?;
            for (index, lists) in &self.lists {
                access.merger().open_index(*index, lists.clone(), &lease).await?;
            }
            Ok(())
        };
        as_compactor(access, JobId::MERGE, open).await
    }

    /// `None`: the lists would need more of an object than is pinned, or lack offsets although no object is damaged.
    fn lists_of(
        &mut self,
        indexed: &[PlannedExtent],
        pieces: &StoredPieces,
        pinned: &[KnownObject],
    ) -> Option<Vec<OpenedList>> {
        let parts: Vec<Vec<ListPart>> = indexed.iter().map(|extent| pieces.cover(extent)).collect();
        let mut spare: BTreeMap<ObjectId, u64> =
            pinned.iter().map(|object| (object.id, object.live_bytes)).collect();
        for part in parts.iter().flatten() {
            if let ListPart::Found(extent) = part {
                let spare = spare.get_mut(&extent.object)?;
                *spare = spare.checked_sub(extent.length.into())?;
            }
        }
        spare.retain(|object, _| self.damaged.contains(object));
        let mut lists = Vec::new();
        for (extent, parts) in indexed.iter().zip(parts) {
            let extents = parts.into_iter().map(|part| match part {
                ListPart::Found(found) => Some(found),
                ListPart::Lost(offsets) => {
                    let (object, bytes) = spare.iter_mut().find(|(_, bytes)| **bytes > 0)?;
                    *bytes -= 1;
                    self.lost_records += offsets.end.0 - offsets.start.0;
                    Some(without_batches(extent, offsets, *object))
                }
            });
            let extents = extents.collect::<Option<_>>()?;
            lists.push(OpenedList { partition: extent.partition, extents });
        }
        Some(lists)
    }
}

/// An extent that no reader accepts: it is the first byte of its object's header.
fn without_batches(
    indexed: &PlannedExtent,
    offsets: std::ops::Range<Offset>,
    object: ObjectId,
) -> ListedExtent {
    ListedExtent {
        base_offset: offsets.start,
        last_offset_delta: (offsets.end.0 - 1 - offsets.start.0) as u32,
        max_timestamp: indexed.max_timestamp,
        flags: indexed.flags.without(ExtentFlags::INDEXED),
        object,
        position: BytePosition(0),
        length: 1,
    }
}

/// Adds the pieces of an object. Returns whether the object is whole.
async fn add_pieces(
    access: &ClusterAccess,
    &KnownObject { id, name, size, .. }: &KnownObject,
    pieces: &mut StoredPieces,
) -> Result<bool, OperationError> {
    let object = Arc::new(ObjectRef { id, name, size });
    match read_whole(&*access.store, &keys::object(access.cluster, &name), size).await {
        Ok(bytes) if StoredPieces::is_whole(&object, &bytes) => {
            pieces.add(&object, &bytes);
            return Ok(true);
        }
        Err(error)
            if !matches!(error.kind(), StoreErrorKind::NotFound | StoreErrorKind::Corrupt) =>
        {
            return Err(OperationError::Store(format!("read the object {name}"), error));
        }
        _ => {}
    }
    // Bytes can change on their way. This read is repeated until it is sure.
    let damaged = DamagedObject::read(access, &object).await?;
    let bytes = damaged.own_bytes().unwrap_or_default();
    pieces.add(&object, bytes);
    Ok(StoredPieces::is_whole(&object, bytes))
}

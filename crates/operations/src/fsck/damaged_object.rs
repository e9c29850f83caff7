//! A damaged object as the bucket holds it: its intact batches, and the copy that a repair keeps.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::view::ObjectRef;
use ottla_control_api::{MergePlan, PlannedExtent};
use ottla_format::object::ObjectHeader;
use ottla_object_io::{ReadCause, StoreError, StoreErrorKind, keys, listed_size};
use ottla_storage::merge::SalvagedPart;

use super::salvage::salvage;
use crate::access::ClusterAccess;
use crate::error::OperationError;
use crate::object_copies::{read_whole, write_copy};

/// Reads of an object, of which two in a row have to agree. Bytes can change on their way.
const READS_MAX: usize = 4;

/// Bytes behind the committed length of an object that are still read. They hold no records.
const EXCESS_BYTES_MAX: u64 = 64 << 20;

/// See the module.
#[derive(Debug)]
pub struct DamagedObject {
    object: Arc<ObjectRef>,
    /// `None`: the object is missing.
    bytes: Option<Bytes>,
}

impl DamagedObject {
    /// Reads an object of any length.
    ///
    /// # Errors
    /// When the store does not return the same bytes twice. A repair gives up nothing then.
    pub async fn read(
        access: &ClusterAccess,
        object: &Arc<ObjectRef>,
    ) -> Result<Self, OperationError> {
        let bytes = read_stored(access, object).await.map_err(|error| {
            OperationError::Store(format!("read the damaged object {}", object.name), error)
        })?;
        Ok(Self { object: Arc::clone(object), bytes })
    }

    /// Divides an extent of this object into saved batches and lost offsets.
    pub fn salvage(&self, extent: &PlannedExtent) -> Vec<SalvagedPart> {
        let bytes = self.bytes.as_deref().unwrap_or_default();
        // The batches of another object have right checksums, too. A damaged header names nobody.
        let is_other = ObjectHeader::decode(bytes).is_ok_and(|it| !it.is_of(&self.object.name));
        let own = bytes.get(extent.position.0 as usize..).filter(|_| !is_other);
        salvage(extent, own.unwrap_or_default())
    }

    /// Its bytes, unless it is missing or they are those of another object.
    pub fn own_bytes(&self) -> Option<&[u8]> {
        let is_own = |header: ObjectHeader| header.is_of(&self.object.name);
        self.bytes.as_deref().filter(|bytes| ObjectHeader::decode(bytes).is_ok_and(is_own))
    }

    /// Copies the bytes to a folder that no sweep lists. Returns their key; `None` for a missing object.
    ///
    /// # Errors
    /// When the store does not accept the copy.
    pub async fn keep(&self, access: &ClusterAccess) -> Result<Option<String>, OperationError> {
        let Some(bytes) = self.bytes.clone().filter(|bytes| !bytes.is_empty()) else {
            return Ok(None);
        };
        let key = keys::damaged(access.cluster, &self.object.name);
        let written = write_copy(&*access.store, &key, bytes).await;
        written.map_err(|error| OperationError::Store(format!("keep a copy as {key}"), error))?;
        Ok(Some(key))
    }
}

/// The extents of a plan by their objects, each list in the plan's order.
pub fn by_object(plan: &MergePlan) -> Vec<(Arc<ObjectRef>, Vec<PlannedExtent>)> {
    let mut extents: BTreeMap<u32, Vec<PlannedExtent>> = BTreeMap::new();
    for extent in &plan.extents {
        extents.entry(extent.input).or_default().push(*extent);
    }
    let with_object =
        |(input, extents): (u32, _)| Some((Arc::clone(plan.inputs.get(input as usize)?), extents));
    extents.into_iter().filter_map(with_object).collect()
}

async fn read_stored(
    access: &ClusterAccess,
    object: &ObjectRef,
) -> Result<Option<Bytes>, StoreError> {
    let (store, key) = (&*access.store, keys::object(access.cluster, &object.name));
    let first_byte = store.get_range(&key, 0..1, ReadCause::Inspect).await;
    if first_byte.is_err_and(|error| error.kind() == StoreErrorKind::NotFound) {
        return Ok(None);
    }
    // Only a listing tells the length of a truncated object.
    let Some(size) = listed_size(store, &key).await? else {
        let reason = "it exists, but the listing lacks it; try again".to_owned();
        return Err(StoreError::Unavailable { key, reason });
    };
    let length = size.min(object.size + EXCESS_BYTES_MAX);
    let mut last = None;
    for _ in 0..READS_MAX {
        let bytes = Some(read_whole(store, &key, length).await?);
        if bytes == last {
            return Ok(bytes);
        }
        last = bytes;
    }
    let reason = "every read returns other bytes; check the connection to the store".to_owned();
    Err(StoreError::Unavailable { key, reason })
}

//! Reads of index objects: by fetches, by the compactor that opens one, and by checks.

use std::sync::Arc;

use ottla_control_api::view::{Extent, ExtentBytes, ObjectRange, ObjectRef};
use ottla_format::command::ListedExtent;
use ottla_format::object::{ExtentIndex, IndexedObject};
use ottla_model::{BytePosition, ClusterId};
use ottla_object_io::{ReadCause, Store, StoreError, keys};

/// A longer index object is not read. A full one has a quarter of this.
const INDEX_OBJECT_BYTES_MAX: u64 = 4 << 20;

/// An index object in memory.
#[derive(Debug)]
pub struct IndexObject {
    key: String,
    index: ExtentIndex,
    /// Ascending by number.
    objects: Vec<Arc<ObjectRef>>,
}

impl IndexObject {
    /// Reads it with one request, and verifies all its bytes.
    ///
    /// # Errors
    /// When the store does not return the bytes, or they are damaged or those of another object.
    pub async fn read(
        store: &dyn Store,
        cluster: ClusterId,
        object: &ObjectRef,
        cause: ReadCause,
    ) -> Result<Self, StoreError> {
        let key = keys::object(cluster, &object.name);
        let bytes =
            store.get_range(&key, 0..object.size.min(INDEX_OBJECT_BYTES_MAX), cause).await?;
        // The store's buffer can be much larger, and this one stays in a cache.
        let index = ExtentIndex::decode(bytes.to_vec().into());
        let index = index.map_err(|error| damaged(&key, &error.to_string()))?;
        if !index.header.is_of(&object.name) {
            return Err(damaged(&key, "its header names another object"));
        }
        let reference = |&IndexedObject { id, name, size }| Arc::new(ObjectRef { id, name, size });
        let objects = index.objects.iter().map(reference).collect();
        Ok(Self { key, index, objects })
    }

    /// The list of an indexed extent. It has that extent's offsets and length.
    ///
    /// # Errors
    /// When the index object has no such list.
    pub fn list(&self, indexed: &Extent) -> Result<Vec<ListedExtent>, StoreError> {
        let list = self.index.list(BytePosition(indexed.positions().start));
        let list = list.map_err(|error| damaged(&self.key, &error.to_string()))?;
        let bytes: u64 = list.iter().map(|listed| u64::from(listed.length)).sum();
        let fits = list.first().map(|first| first.base_offset) == Some(indexed.base_offset)
            && list.last().map(ListedExtent::last_offset) == Some(indexed.last_offset)
            && bytes == indexed.length();
        if fits { Ok(list) } else { Err(damaged(&self.key, "a list does not fit its extent")) }
    }

    /// The same with the objects of the extents.
    ///
    /// # Errors
    /// When the index object has no such list.
    pub fn extents(&self, indexed: &Extent) -> Result<Vec<Extent>, StoreError> {
        let extents = self.list(indexed)?.into_iter().map(|listed| self.extent(&listed));
        let extents: Option<Vec<Extent>> = extents.collect();
        extents.ok_or_else(|| damaged(&self.key, "a list names an unknown object"))
    }

    fn extent(&self, listed: &ListedExtent) -> Option<Extent> {
        let at = self.objects.binary_search_by_key(&listed.object, |object| object.id).ok()?;
        let ListedExtent { base_offset, max_timestamp, flags, position, length, .. } = *listed;
        let range = ObjectRange { object: Arc::clone(&self.objects[at]), position, length };
        let bytes = ExtentBytes::Object(range);
        Some(Extent { base_offset, last_offset: listed.last_offset(), max_timestamp, flags, bytes })
    }
}

fn damaged(key: &str, reason: &str) -> StoreError {
    let reason = format!("{reason}; `ottla fsck --repair` rebuilds this index object");
    StoreError::Corrupt { key: key.to_owned(), reason }
}

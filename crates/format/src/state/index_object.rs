//! An index object in the state: the objects that it keeps alive.

use ottla_model::{ObjectId, TopicId};

use crate::codec::{ByteReader, DecodeError, Result, put_varint};
use crate::stored_value::StoredValue;
use crate::wire_value::{WireValue, wire_struct};

/// Marks the level of an index object.
const INDEX: u8 = 0x80;

/// The level of an index object whose records are in objects of this level.
pub const fn index_level(level: u8) -> u8 {
    level | INDEX
}

/// Whether an object of this level is an index object.
pub const fn is_index_level(level: u8) -> bool {
    level & INDEX != 0
}

/// The level of the objects with the records: those that an index object pins, or else the object itself.
pub const fn record_level(level: u8) -> u8 {
    level & !INDEX
}

/// An object with extents that only an index object lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PinnedObject {
    /// The object.
    pub object: ObjectId,
    /// The bytes of these extents; not 0.
    pub bytes: u32,
}

/// The longest time that one list of a topic covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListSpan {
    /// The topic.
    pub topic: TopicId,
    /// From the largest timestamp of the list's first extent to that of the whole list.
    pub ms: u64,
}

wire_struct!(ListSpan { topic, ms });

/// A live index object.
///
/// `indexed bytes varint · list of (object varint, as the difference to the one before · bytes varint)
/// · list of (topic u128 · milliseconds varint)`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexObjectEntry {
    /// The lengths of the indexed extents that refer to it.
    pub indexed_bytes: u64,
    /// Ascending. They include the extents of deleted records, because the state does not know where those are.
    pub pinned: Vec<PinnedObject>,
    /// Ascending by topic. They show when a retention has become too short for the lists.
    pub spans: Vec<ListSpan>,
}

impl IndexObjectEntry {
    /// The bytes that it keeps alive in all objects.
    pub fn pinned_bytes(&self) -> u64 {
        self.pinned.iter().map(|pinned| u64::from(pinned.bytes)).sum()
    }

    /// The longest time that a list of a topic covers.
    pub fn span_ms(&self, topic: TopicId) -> u64 {
        let found = self.spans.binary_search_by_key(&topic, |span| span.topic);
        found.map_or(0, |at| self.spans[at].ms)
    }

    /// The memory of its lists.
    pub fn memory_bytes(&self) -> u64 {
        (size_of_val(&self.pinned[..]) + size_of_val(&self.spans[..])) as u64
    }

    /// The bytes that it keeps alive in one object.
    pub fn bytes_in(&self, object: ObjectId) -> u32 {
        let found = self.pinned.binary_search_by_key(&object, |pinned| pinned.object);
        found.map_or(0, |at| self.pinned[at].bytes)
    }
}

impl StoredValue for IndexObjectEntry {
    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        put_varint(out, self.indexed_bytes);
        put_varint(out, self.pinned.len() as u64);
        let mut previous = 0;
        for PinnedObject { object, bytes } in &self.pinned {
            put_varint(out, object.0 - previous);
            put_varint(out, u64::from(*bytes));
            previous = object.0;
        }
        self.spans.put(out);
    }

    fn read_body(_version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let indexed_bytes = r.varint("indexed bytes")?;
        let count = r.count(2, "pinned object count")?;
        let mut pinned: Vec<PinnedObject> = Vec::with_capacity(count);
        for _ in 0..count {
            let distance = r.varint("pinned object")?;
            let bytes = r.narrow("pinned bytes")?;
            let object = match pinned.last() {
                None => Some(distance),
                Some(last) => last.object.0.checked_add(distance).filter(|_| distance > 0),
            };
            let Some(object) = object.filter(|_| bytes > 0).map(ObjectId) else {
                return Err(DecodeError::Invalid { what: "pinned object", value: distance.into() });
            };
            pinned.push(PinnedObject { object, bytes });
        }
        Ok(Self { indexed_bytes, pinned, spans: WireValue::read(r, "spans of lists")? })
    }
}

//! The times at which producer ids were assigned.

use ottla_model::{ProducerId, TimestampMs};

use crate::codec::{ByteReader, Result, put_varint, put_zigzag};
use crate::stored_value::{StoredValue, put_value};

/// The times at which producer ids were assigned, as far as they matter, and the last deletion of a
/// topic. They say which producers can have no state that was forgotten.
///
/// `list of (first id zigzag · time zigzag) · next at deletion zigzag`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerIdsEntry {
    /// Each id from `.0` on was assigned at the replicated time `.1` or later. Ascending.
    pub assigned: Vec<(ProducerId, TimestampMs)>,
    /// Lower ids were assigned before a topic was deleted last.
    pub next_at_deletion: ProducerId,
}

/// The fewest bytes of an item, for [`ByteReader::count`].
const ASSIGNED_BYTES_MIN: usize = 2;

impl ProducerIdsEntry {
    /// Appends the value's bytes.
    pub fn put(&self, out: &mut Vec<u8>) {
        put_value(out, self);
    }
}

impl StoredValue for ProducerIdsEntry {
    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        put_varint(out, self.assigned.len() as u64);
        for (first, at) in &self.assigned {
            put_zigzag(out, first.0);
            put_zigzag(out, at.0);
        }
        put_zigzag(out, self.next_at_deletion.0);
    }

    fn read_body(_version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let count = r.count(ASSIGNED_BYTES_MIN, "assigned producer ids")?;
        let mut assigned = Vec::new();
        for _ in 0..count {
            let first = ProducerId(r.zigzag("first assigned producer id")?);
            assigned.push((first, TimestampMs(r.zigzag("time of assigned producer ids")?)));
        }
        let next_at_deletion = ProducerId(r.zigzag("next producer id at a deletion")?);
        Ok(Self { assigned, next_at_deletion })
    }
}

//! The progress of key compaction in a partition.

use ottla_model::{Offset, TimestampMs};

use crate::codec::{ByteReader, Result};
use crate::stored_value::StoredValue;
use crate::wire_value::{WireValue, wire_struct};

/// `clean until zigzag · expired until zigzag · list of (until zigzag · time zigzag)`
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CompactionEntry {
    /// Below this offset, no key has two records.
    pub clean_until: Offset,
    /// Below this offset, tombstones and markers have stayed for `delete.retention.ms`.
    pub expired_until: Offset,
    /// The tombstones and markers that wait, ascending: those below the offset were clean at the replicated time.
    pub waiting: Vec<(Offset, TimestampMs)>,
}

wire_struct!(CompactionEntry { clean_until, expired_until, waiting });

impl StoredValue for CompactionEntry {
    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        self.put(out);
    }

    fn read_body(_version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        Self::read(r, "key compaction")
    }
}

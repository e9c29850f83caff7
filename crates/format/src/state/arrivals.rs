//! The times by which the records of a partition had arrived.

use ottla_model::{Offset, TimestampMs};

use crate::codec::{ByteReader, Result};
use crate::stored_value::StoredValue;
use crate::wire_value::{WireValue, wire_struct};

/// `list of (end zigzag · time zigzag)`
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArrivalsEntry {
    /// The oldest first. Their ends ascend.
    pub marks: Vec<ArrivalMark>,
}

/// All records below `end` were committed at `at` or earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArrivalMark {
    /// The partition's next offset at that time.
    pub end: Offset,
    /// A replicated time.
    pub at: TimestampMs,
}

wire_struct!(ArrivalsEntry { marks });
wire_struct!(ArrivalMark { end, at });

impl StoredValue for ArrivalsEntry {
    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        self.put(out);
    }

    fn read_body(_version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        Self::read(r, "arrival marks")
    }
}

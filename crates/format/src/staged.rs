//! Staged batches: record batches whose bytes are in the journals of controllers, and not in the Raft log.

use ottla_model::{AppliedIndex, BrokerAuthor, ObjectName, ObjectOrigin, ObjectSeq};

use crate::wire_value::wire_struct;

/// The place of a batch among all inline flushes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FlushPlace {
    /// The writer of its flush.
    pub author: BrokerAuthor,
    /// The number of that flush.
    pub seq: ObjectSeq,
    /// Its position in it.
    pub index: u32,
}

wire_struct!(FlushPlace { author, seq, index });

/// The reference to a stored batch that only journals and its broker have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StagedBatch {
    /// Its key in the journals.
    pub place: FlushPlace,
    /// The log entry of its flush.
    pub entry: AppliedIndex,
    /// Length in bytes.
    pub length: u32,
    /// The CRC-32C of all its bytes.
    pub checksum: u32,
}

wire_struct!(StagedBatch { place, entry, length, checksum });

impl StagedBatch {
    /// Whether these are its bytes.
    pub fn has_bytes(&self, bytes: &[u8]) -> bool {
        bytes.len() == self.length as usize && crate::checksum::crc32c_of(bytes) == self.checksum
    }
}

/// Marks the sequence in the name of a broker's object as that of an *upload* of staged batches. No broker seals so many
/// objects. The other bits are the number of the last flush in the upload.
const UPLOAD: u64 = 1 << 62;

/// The sequence in the name of the upload that ends with this flush.
pub fn upload_seq(last_flush: ObjectSeq) -> ObjectSeq {
    ObjectSeq(last_flush.0 | UPLOAD)
}

/// The last flush in an upload of staged batches; `None` for any other object.
pub fn last_flush_in(name: &ObjectName) -> Option<ObjectSeq> {
    match name.origin {
        ObjectOrigin::Wal { seq, .. } if seq.0 & UPLOAD != 0 => Some(ObjectSeq(seq.0 & !UPLOAD)),
        ObjectOrigin::Wal { .. } | ObjectOrigin::Merged { .. } => None,
    }
}

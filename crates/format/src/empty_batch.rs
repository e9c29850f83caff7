//! A record batch that has offsets and no records.

use ottla_model::TimestampMs;

use crate::object::BATCH_CRC_FROM;

/// Length of the header of a record batch.
const BATCH_HEADER_BYTES: usize = 61;

/// A batch that takes the offsets of a lost one, and has no records. Key compaction leaves such batches too.
pub fn batch_without_records(
    last_offset_delta: u32,
    time: TimestampMs,
) -> [u8; BATCH_HEADER_BYTES] {
    let mut bytes = [0; BATCH_HEADER_BYTES];
    let mut put = |at: usize, field: &[u8]| bytes[at..at + field.len()].copy_from_slice(field);
    put(8, &(BATCH_HEADER_BYTES as i32 - 12).to_be_bytes());
    put(16, &[2]);
    put(23, &last_offset_delta.to_be_bytes());
    put(27, &time.0.to_be_bytes());
    put(35, &time.0.to_be_bytes());
    // No producer: id, epoch and sequence are -1.
    put(43, &[0xff; 14]);
    let crc = crc32c::crc32c(&bytes[BATCH_CRC_FROM..]);
    bytes[BATCH_CRC_FROM - 4..BATCH_CRC_FROM].copy_from_slice(&crc.to_be_bytes());
    bytes
}

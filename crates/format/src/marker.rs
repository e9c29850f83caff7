//! The control batch that ends a transaction in a partition. The state machine writes it, so its bytes never change.
//!
//! ```text
//! marker   the header of a transactional control batch with one record
//!          · length 16 · attributes 0 · timestamp delta 0 · offset delta 0
//!          · key: version 0, type (0 abort, 1 commit) · value: version 0, coordinator epoch 0 · no headers
//! ```
//!
//! Source: KIP-98, "Control messages".

use ottla_model::{ProducerIdAndEpoch, TimestampMs};

use crate::object::BATCH_CRC_FROM;

/// Length of a marker in bytes.
pub const MARKER_BYTES: usize = 78;

/// The attributes "transactional" and "control".
const ATTRIBUTES: u16 = 0b0011_0000;

/// A marker, with base offset 0.
pub fn marker(
    producer: ProducerIdAndEpoch,
    commits: bool,
    time: TimestampMs,
) -> [u8; MARKER_BYTES] {
    let mut bytes = [0; MARKER_BYTES];
    let mut put = |at: usize, field: &[u8]| bytes[at..at + field.len()].copy_from_slice(field);
    put(8, &(MARKER_BYTES as i32 - 12).to_be_bytes());
    put(16, &[2]);
    put(21, &ATTRIBUTES.to_be_bytes());
    put(27, &time.0.to_be_bytes());
    put(35, &time.0.to_be_bytes());
    put(43, &producer.id.0.to_be_bytes());
    put(51, &producer.epoch.0.to_be_bytes());
    // No sequence, and one record.
    put(53, &(-1_i32).to_be_bytes());
    put(57, &1_i32.to_be_bytes());
    // The three lengths are zigzag varints.
    put(61, &[16 << 1, 0, 0, 0, 4 << 1, 0, 0, 0, u8::from(commits), 6 << 1]);
    let crc = crc32c::crc32c(&bytes[BATCH_CRC_FROM..]);
    bytes[BATCH_CRC_FROM - 4..BATCH_CRC_FROM].copy_from_slice(&crc.to_be_bytes());
    bytes
}

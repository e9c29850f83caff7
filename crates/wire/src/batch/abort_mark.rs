//! The mark of an aborted batch in a merged object.
//!
//! A merge writes into each batch of an aborted transaction, and into its marker, where that transaction begins. The
//! controllers then forget the range, and a fetch finds it in the bytes that it reads anyway. No client sees a mark:
//! [`patched_header`](super::patched_header) restores the header, checksum included.
//!
//! ```text
//! 12  partition leader epoch u32   base offset − first offset of the transaction
//! 21  attributes             u16   bit 7: marked; bits 8–15: the XOR of these four bytes and the base offset's
//! ```
//!
//! The batch's CRC covers the attributes, and through them any one damaged byte of either. Kafka does not use
//! these bits, and a transactional batch that has one is refused.

use ottla_model::Offset;

use super::{ATTRIBUTES_AT, BATCH_HEADER_BYTES, BatchHeader, LEADER_EPOCH_AT, parse_head, reseal};
use crate::batch_error::BatchError;

/// All attribute bits of a mark.
pub(super) const MARK_BITS: u16 = 0xff80;

fn mark_bits(distance: u32, base_offset: i64) -> u16 {
    let covered = distance.to_be_bytes().into_iter().chain(base_offset.to_be_bytes());
    let parity = covered.fold(0, |sum, byte| sum ^ byte);
    u16::from_be_bytes([parity, 0x80])
}

impl BatchHeader {
    /// Whether it is transactional and has a bit of a mark.
    pub fn has_abort_mark(&self) -> bool {
        self.is_transactional() && self.attributes & MARK_BITS != 0
    }

    /// The first offset of its transaction, if it is marked as aborted.
    ///
    /// # Errors
    /// When the mark is damaged.
    pub fn aborted_from(&self, base_offset: Offset) -> Result<Option<Offset>, BatchError> {
        if !self.has_abort_mark() {
            return Ok(None);
        }
        let distance = self.leader_epoch.cast_unsigned();
        let first = base_offset.0.checked_sub(distance.into());
        match first.filter(|_| self.attributes & MARK_BITS == mark_bits(distance, self.base_offset))
        {
            Some(first) => Ok(Some(Offset(first))),
            None => Err(BatchError::AbortMark),
        }
    }
}

/// Marks the [patched](super::patched_header) header of a transactional batch whose transaction begins at `first`.
/// `None` when a mark cannot express the distance.
pub fn with_abort_mark(
    header: &[u8; BATCH_HEADER_BYTES],
    first: Offset,
) -> Option<[u8; BATCH_HEADER_BYTES]> {
    let parsed = parse_head(header).ok()?;
    assert!(parsed.is_transactional() && !parsed.has_abort_mark(), "cannot mark {parsed:?}");
    let distance = u32::try_from(parsed.base_offset.checked_sub(first.0)?).ok()?;
    let mut marked = *header;
    marked[LEADER_EPOCH_AT..LEADER_EPOCH_AT + 4].copy_from_slice(&distance.to_be_bytes());
    let attributes = parsed.attributes | mark_bits(distance, parsed.base_offset);
    marked[ATTRIBUTES_AT..ATTRIBUTES_AT + 2].copy_from_slice(&attributes.to_be_bytes());
    reseal(header, &mut marked).ok()?;
    Some(marked)
}

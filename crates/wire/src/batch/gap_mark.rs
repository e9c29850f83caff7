//! The mark of a batch that follows a gap in a merged object.
//!
//! A batch's CRC does not cover its base offset. A reader verifies that offset by the end of the previous batch, which a
//! gap makes impossible. So a batch after a gap has a checksum of its base offset in place of the partition leader epoch,
//! unless its [abort mark](super::abort_mark) covers the offset. [`patched_header`](super::patched_header) removes the mark.

use ottla_model::{LEADER_EPOCH, Offset};

use super::{BATCH_HEADER_BYTES, BatchHeader, LEADER_EPOCH_AT, array};

/// It is negative, unlike the epoch.
fn gap_mark(base_offset: [u8; 8]) -> i32 {
    crc32c::crc32c(&base_offset).cast_signed() | i32::MIN
}

impl BatchHeader {
    /// Whether a final header has a check of its base offset, as each one after a gap does.
    pub fn has_offset_mark(&self) -> bool {
        self.has_abort_mark() || self.leader_epoch != LEADER_EPOCH.0
    }

    /// Whether the base offset of a final header is sound. `next` is the offset after the previous batch, if it is known.
    pub fn has_sound_offset(&self, next: Option<Offset>) -> bool {
        if self.has_abort_mark() {
            self.aborted_from(Offset(self.base_offset)).is_ok()
        } else if self.leader_epoch == LEADER_EPOCH.0 {
            next.is_none_or(|next| next.0 == self.base_offset)
        } else {
            self.leader_epoch == gap_mark(self.base_offset.to_be_bytes())
        }
    }
}

/// Marks the [patched](super::patched_header) header of a batch that follows a gap. An abort mark may replace the mark.
#[must_use]
pub fn with_gap_mark(mut header: [u8; BATCH_HEADER_BYTES]) -> [u8; BATCH_HEADER_BYTES] {
    let mark = gap_mark(array(&header, 0));
    header[LEADER_EPOCH_AT..LEADER_EPOCH_AT + 4].copy_from_slice(&mark.to_be_bytes());
    header
}

#[cfg(test)]
mod tests {
    use ottla_model::TimestampMs;

    use super::super::{parse_head, patched_header, with_abort_mark, without_records};
    use super::*;

    #[test]
    fn any_flipped_bit_of_a_base_offset_is_found_and_no_client_sees_a_mark() {
        let mut plain = without_records(Offset(101), Offset(101), TimestampMs(1)).unwrap();
        plain[22] |= 0b1_0000;
        let aborted = with_abort_mark(&with_gap_mark(plain), Offset(7)).unwrap();
        for (header, next) in [(plain, 101), (with_gap_mark(plain), 100), (aborted, 100)] {
            let (sound, next) = (parse_head(&header).unwrap(), Some(Offset(next)));
            assert!(sound.has_sound_offset(next));
            assert_eq!(patched_header(&header, Offset(101), None).unwrap(), plain);
            for bit in 0..64 {
                let flipped = BatchHeader { base_offset: 101 ^ (1 << bit), ..sound };
                assert!(!flipped.has_sound_offset(next), "bit {bit} of {sound:?}");
            }
        }
    }
}

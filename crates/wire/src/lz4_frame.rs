//! The structure of an LZ4 frame. Consumers need more than the decoder checks.
//!
//! ```text
//! magic 4 │ flags 1 │ block size code 1 │ [content size 8] │ header checksum 1
//!         │ blocks: length 4 (bit 31: not compressed) │ data │ [checksum 4] … │ end mark: 0, 4
//!         │ [content checksum 4]
//! ```
//!
//! Kafka's Java clients read one frame with independent blocks. librdkafka reads no frame without
//! an end mark. The decoder stops at an empty block as at the end mark, and ignores the bytes
//! behind it; no client writes one.
//!
//! Source: the LZ4 frame format 1.6, Kafka's `Lz4BlockInputStream`.

const MAGIC: [u8; 4] = 0x184d_2204u32.to_le_bytes();
const VERSION_MASK: u8 = 0b1100_0000;
const VERSION: u8 = 0b0100_0000;
const BLOCKS_INDEPENDENT: u8 = 0b0010_0000;
const BLOCK_CHECKSUMS: u8 = 0b0001_0000;
const CONTENT_SIZE: u8 = 0b0000_1000;
const CONTENT_CHECKSUM: u8 = 0b0000_0100;
const RESERVED: u8 = 0b0000_0011;
const NOT_COMPRESSED: u32 = 1 << 31;

/// Checks that a body is exactly one frame that consumers can read.
pub(crate) fn check(body: &[u8]) -> Result<(), &'static str> {
    const INCOMPLETE: &str = "the LZ4 frame is truncated";
    let rest = body.strip_prefix(&MAGIC).ok_or("not an LZ4 frame")?;
    let (flags, mut rest) = rest.split_first().ok_or(INCOMPLETE)?;
    let is_set = |flag: u8| flags & flag != 0;
    if flags & VERSION_MASK != VERSION || is_set(RESERVED) {
        return Err("the LZ4 frame has an unknown version");
    }
    if !is_set(BLOCKS_INDEPENDENT) {
        return Err("the LZ4 frame uses dependent blocks, which are not supported");
    }
    let size_and_checksum = if is_set(CONTENT_SIZE) { 1 + 8 + 1 } else { 1 + 1 };
    rest = rest.get(size_and_checksum..).ok_or(INCOMPLETE)?;
    let block_checksum = if is_set(BLOCK_CHECKSUMS) { 4 } else { 0 };
    loop {
        let (length, blocks) = rest.split_first_chunk().ok_or(INCOMPLETE)?;
        let word = u32::from_le_bytes(*length);
        if word == 0 {
            rest = blocks;
            break;
        }
        let length = (word & !NOT_COMPRESSED) as usize;
        // A compressed block with content has a token and at least one further byte.
        let length_min = if word & NOT_COMPRESSED == 0 { 2 } else { 1 };
        if length < length_min {
            return Err("a block of the LZ4 frame is empty");
        }
        rest = blocks.get(length + block_checksum..).ok_or(INCOMPLETE)?;
    }
    let checksum = if is_set(CONTENT_CHECKSUM) { 4 } else { 0 };
    if rest.len() < checksum {
        return Err(INCOMPLETE);
    }
    if rest.len() > checksum {
        return Err("trailing bytes after the LZ4 frame");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use lz4_flex::frame::{BlockMode, FrameEncoder, FrameInfo};
    use proptest::prelude::*;

    use super::*;

    fn frame(info: FrameInfo) -> Vec<u8> {
        let mut out = FrameEncoder::with_frame_info(info, Vec::new());
        out.write_all(&[7; 200_000]).unwrap();
        out.finish().unwrap()
    }

    #[test]
    fn only_a_complete_frame_of_independent_blocks_is_valid() {
        let plain = FrameInfo::new();
        let full = FrameInfo::new()
            .block_checksums(true)
            .content_checksum(true)
            .content_size(Some(200_000));
        for whole in [frame(plain), frame(full)] {
            assert_eq!(check(&whole), Ok(()));
            for cut in 0..whole.len() {
                assert!(check(&whole[..cut]).is_err(), "{cut}");
            }
            assert!(check(&[&whole[..], &[0]].concat()).is_err());
            assert!(check(&[&whole[..], &whole].concat()).is_err());
        }
        assert!(check(&frame(FrameInfo::new().block_mode(BlockMode::Linked))).is_err());
    }

    #[test]
    fn an_empty_block_is_refused() {
        let whole = frame(FrameInfo::new());
        let (blocks, end_mark) = whole.split_last_chunk::<4>().unwrap();
        assert_eq!(end_mark, &[0; 4]);
        let with = |block: &[u8]| [blocks, block, &end_mark[..]].concat();
        assert_eq!(check(&with(&[1, 0, 0, 0x80, b'x'])), Ok(()));
        for nothing in [&[0, 0, 0, 0x80][..], &[1, 0, 0, 0, 0]] {
            assert!(check(&with(nothing)).is_err(), "{nothing:?}");
        }
        assert!(check(&[blocks, &[0, 0, 0, 0x80]].concat()).is_err(), "no end mark");
    }

    proptest! {
        #[test]
        fn no_bytes_panic(tail in prop::collection::vec(any::<u8>(), 0..60)) {
            let _ = check(&tail);
            let _ = check(&[&MAGIC[..], &[VERSION | BLOCKS_INDEPENDENT], &tail].concat());
        }
    }
}

//! The compression of a rewritten batch, in the framings that Kafka writes and every client reads.

use std::io::{self, Write as _};

use lz4_flex::frame::{BlockSize, FrameEncoder, FrameInfo};

use crate::batch::Compression;
use crate::decompress::XERIAL_MAGIC;

/// The plain bytes in a block of snappy-java.
const XERIAL_BLOCK_BYTES: usize = 32 << 10;

/// The highest level of zstd that is used. Above it, a large batch takes hundreds of megabytes.
const ZSTD_LEVEL_MAX: i32 = 15;

/// Compresses the records of a batch. `level` applies to gzip and zstd; `None`: their default.
pub fn compress(codec: Compression, level: Option<i32>, plain: Vec<u8>) -> io::Result<Vec<u8>> {
    match codec {
        Compression::None => Ok(plain),
        Compression::Gzip => {
            let level = level.and_then(|level| u32::try_from(level.min(9)).ok());
            let mut out = flate2::write::GzEncoder::new(
                Vec::new(),
                level.map(flate2::Compression::new).unwrap_or_default(),
            );
            out.write_all(&plain)?;
            out.finish()
        }
        Compression::Snappy => {
            // The version, and the lowest compatible one.
            let mut out = [XERIAL_MAGIC, &1_u32.to_be_bytes(), &1_u32.to_be_bytes()].concat();
            let mut encoder = snap::raw::Encoder::new();
            for block in plain.chunks(XERIAL_BLOCK_BYTES) {
                let packed = encoder.compress_vec(block)?;
                out.extend_from_slice(&(packed.len() as u32).to_be_bytes());
                out.extend_from_slice(&packed);
            }
            Ok(out)
        }
        Compression::Lz4 => {
            let mut out = FrameEncoder::with_frame_info(
                FrameInfo::new().block_size(BlockSize::Max64KB),
                Vec::new(),
            );
            out.write_all(&plain)?;
            // Otherwise a frame of one block gets the optional content size, which Kafka omits.
            out.flush()?;
            Ok(out.finish()?)
        }
        Compression::Zstd => zstd::bulk::compress(&plain, level.unwrap_or(0).min(ZSTD_LEVEL_MAX)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_lz4_frame_of_any_length_has_the_header_that_kafka_writes() {
        // The magic, independent blocks without options, 64 KiB per block, the header's checksum.
        let header = [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82];
        for length in [0, 1, 64 << 10, 200 << 10] {
            let packed = compress(Compression::Lz4, None, vec![7; length]).unwrap();
            assert_eq!(packed[..header.len()], header, "{length} bytes");
        }
    }
}

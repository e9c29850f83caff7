//! Forged batches of few bytes that claim or unpack to very many.

use std::io::Write;

use anyhow::Result;
use bytes::{BufMut, Bytes, BytesMut};
use flate2::{Compress, FlushCompress};
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
use ottla_model::varint;

/// A batch around `records`, checksum and length true.
pub fn sealed(records: &[u8], change: impl FnOnce(&mut [u8])) -> Bytes {
    let mut batch = vec![0; 61];
    batch[16] = 2;
    batch[43..57].fill(0xff);
    batch[57..61].copy_from_slice(&1i32.to_be_bytes());
    batch.extend(records);
    change(&mut batch);
    let length = batch.len() as u32 - 12;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    let crc = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    batch.into()
}

/// A record that claims 10⁹ headers: the decoder of `kafka-protocol` needs seven seconds and two
/// gigabytes for it.
pub fn header_bomb() -> Bytes {
    let mut record = BytesMut::new();
    record.put_slice(&[0, 0, 0, 1, 1]); // attributes, deltas, no key, no value
    varint::put_signed(&mut record, 1_000_000_000);
    let mut records = BytesMut::new();
    varint::put_signed(&mut records, record.len() as i64);
    records.put(record);
    sealed(&records, |_| {})
}

/// A codec whose few bytes unpack to very many.
#[derive(Debug)]
pub struct Bomb {
    /// The name of the codec.
    pub codec: &'static str,
    /// Its number in a batch's attributes.
    number: u8,
    /// The compressed records.
    pub packed: Vec<u8>,
}

impl Bomb {
    /// The batch around its records.
    pub fn batch(&self) -> Bytes {
        sealed(&self.packed, |batch| batch[22] = self.number)
    }
}

/// Unpacked length of every bomb. The content is one well-formed record with an empty key and a
/// value of zeros, so that only its size is wrong.
const PLAIN_BYTES: usize = 512 << 20;
/// Unpacked length of the pieces of a bomb.
const PIECE_BYTES: usize = 4 << 20;

/// The first piece, which begins with the record's head, and all others.
fn pieces() -> (Vec<u8>, Vec<u8>) {
    // Both lengths have five bytes as varints.
    let length = PLAIN_BYTES - 5;
    let mut first = BytesMut::new();
    varint::put_signed(&mut first, length as i64);
    first.put_slice(&[0, 0, 0, 0]); // attributes, deltas, an empty key
    varint::put_signed(&mut first, (length - 4 - 5 - 1) as i64);
    let mut first = first.to_vec();
    assert_eq!(first.len(), 14);
    first.resize(PIECE_BYTES, 0);
    (first, vec![0; PIECE_BYTES])
}

/// A piece of a gzip stream that ends at a byte and refers to nothing before it.
fn deflated(plain: &[u8]) -> Result<Vec<u8>> {
    let mut out = Vec::with_capacity(plain.len());
    let mut deflate = Compress::new(flate2::Compression::best(), false);
    deflate.compress_vec(plain, &mut out, FlushCompress::Full)?;
    Ok(out)
}

/// A frame of one block.
fn lz4(plain: &[u8]) -> Result<Vec<u8>> {
    let info = FrameInfo::new().block_size(BlockSize::Max4MB).block_mode(BlockMode::Independent);
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    encoder.write_all(plain)?;
    // Keeps the content size out of the header.
    encoder.flush()?;
    Ok(encoder.finish()?)
}

/// A bomb of each codec.
pub fn bombs() -> Result<Vec<Bomb>> {
    /// Of a frame without sizes and checksums.
    const LZ4_HEAD_BYTES: usize = 7;
    const LZ4_END: [u8; 4] = [0; 4];
    let (first, other) = pieces();
    let others = PLAIN_BYTES / PIECE_BYTES - 1;
    // One stream: its header, its pieces, an empty last block. No decoder reaches its checksum.
    let gzip_head = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 255];
    let gzip_tail = [3, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    let (gzip_first, gzip_other) = (deflated(&first)?, deflated(&other)?);
    let gzip = [&gzip_head[..], &gzip_first, &gzip_other.repeat(others), &gzip_tail].concat();
    let zstd = [zstd::encode_all(&first[..], 3)?, zstd::encode_all(&other[..], 3)?.repeat(others)];
    let (lz4_first, lz4_other) = (lz4(&first)?, lz4(&other)?);
    let block = &lz4_other[LZ4_HEAD_BYTES..lz4_other.len() - LZ4_END.len()];
    let lz4 = [&lz4_first[..lz4_first.len() - LZ4_END.len()], &block.repeat(others), &LZ4_END];
    // A block unpacks to twenty times its length at best: the server must not trust the claimed
    // length.
    let mut snappy = vec![0x80, 0x80, 0x80, 0x80, 0x02];
    snappy.resize(1_000, 0);
    Ok(vec![
        Bomb { codec: "gzip", number: 1, packed: gzip },
        Bomb { codec: "snappy", number: 2, packed: snappy },
        Bomb { codec: "lz4", number: 3, packed: lz4.concat() },
        Bomb { codec: "zstd", number: 4, packed: zstd.concat() },
    ])
}

//! A record batch as it is stored, in the pieces in which its bytes lie in memory.

use std::collections::VecDeque;
use std::io::{self, BufRead, Read};
use std::ops::Range;

use bytes::{Buf, Bytes, BytesMut};
use ottla_format::checksum::crc32c_of_pieces;
use ottla_format::object::BATCH_CRC_FROM;
use ottla_model::{Offset, TimestampMs};
use ottla_wire::batch::{BATCH_HEADER_BYTES, BatchHeader};

/// A whole stored batch, with its place in the partition.
#[derive(Clone, Debug)]
pub(super) struct StoredBatch {
    pub header: BatchHeader,
    pub base_offset: Offset,
    pub bytes: BatchBytes,
    /// Its position in the extent.
    pub position: u64,
    /// The timestamp of all its records, when the log assigned it.
    pub append_time: Option<TimestampMs>,
    /// The first offset of its transaction, when a merge has marked it as aborted.
    pub aborted_from: Option<Offset>,
}

impl StoredBatch {
    /// Offset of its last record.
    pub fn last_offset(&self) -> Offset {
        self.base_offset.plus(i64::from(self.header.last_offset_delta))
    }

    /// Length in bytes, header included.
    pub fn length(&self) -> usize {
        self.header.length as usize
    }

    /// The position in the extent of the first byte after it.
    pub fn end_position(&self) -> u64 {
        self.position + u64::from(self.header.length)
    }
}

/// The bytes of a batch: one piece, or several when the batch crosses blocks.
#[derive(Clone, Debug)]
pub(super) struct BatchBytes {
    /// At least the header.
    first: Bytes,
    rest: Vec<Bytes>,
}

impl BatchBytes {
    /// The first bytes: at least the header.
    pub fn head(&self) -> &[u8] {
        &self.first
    }

    /// Its records in pieces, without the header.
    pub fn records(&self) -> impl Iterator<Item = Bytes> {
        let first = self.first.slice(BATCH_HEADER_BYTES.min(self.first.len())..);
        [first].into_iter().chain(self.rest.iter().cloned()).filter(|piece| !piece.is_empty())
    }

    /// Its records as a stream.
    pub fn records_reader(&self) -> impl BufRead + use<> {
        Pieces(self.records().collect())
    }

    /// The checksum that its header should have.
    pub fn crc(&self) -> u32 {
        let first = self.first.get(BATCH_CRC_FROM..).unwrap_or_default();
        crc32c_of_pieces(std::iter::once(first).chain(self.rest.iter().map(|piece| &piece[..])))
    }
}

/// Bytes in pieces, consumed from the front.
pub(super) struct Pieces(VecDeque<Bytes>);

impl From<Vec<Bytes>> for Pieces {
    fn from(pieces: Vec<Bytes>) -> Self {
        Self(pieces.into())
    }
}

impl Pieces {
    /// The length of the next batch by its header; `None` when the bytes end before the length field.
    pub fn batch_length(&self) -> Option<Result<usize, String>> {
        const LENGTH_FIELD: Range<usize> = 8..12;
        let mut head = [0; LENGTH_FIELD.end];
        let mut bytes = self.0.iter().flat_map(|piece| piece.iter());
        for byte in &mut head {
            *byte = *bytes.next()?;
        }
        let [.., a, b, c, d] = head;
        let claimed = i32::from_be_bytes([a, b, c, d]);
        let length = usize::try_from(claimed).ok().map(|rest| rest + LENGTH_FIELD.end);
        Some(match length {
            Some(length) if length >= BATCH_HEADER_BYTES => Ok(length),
            _ => Err(format!("invalid batch length {claimed}")),
        })
    }

    /// Splits off the next batch; `length` is at least that of a header. `None` when the bytes end
    /// before the batch does. Only a header that crosses pieces is copied.
    pub fn split_batch(&mut self, length: usize) -> Option<BatchBytes> {
        if self.0.iter().map(Bytes::len).sum::<usize>() < length {
            return None;
        }
        let mut first = self.split_piece(length)?;
        if first.len() < BATCH_HEADER_BYTES {
            let mut header = BytesMut::from(first);
            while header.len() < BATCH_HEADER_BYTES {
                header.extend_from_slice(&self.split_piece(BATCH_HEADER_BYTES - header.len())?);
            }
            first = header.freeze();
        }
        let mut missing = length - first.len();
        let mut rest = Vec::new();
        while missing > 0 {
            let piece = self.split_piece(missing)?;
            missing -= piece.len();
            rest.push(piece);
        }
        Some(BatchBytes { first, rest })
    }

    /// Splits off at most `length_max` contiguous bytes.
    fn split_piece(&mut self, length_max: usize) -> Option<Bytes> {
        let first = self.0.front_mut()?;
        let piece = first.split_to(first.len().min(length_max));
        if first.is_empty() {
            self.0.pop_front();
        }
        Some(piece)
    }
}

impl BufRead for Pieces {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        Ok(self.0.front().map(Bytes::as_ref).unwrap_or_default())
    }

    fn consume(&mut self, bytes: usize) {
        let Some(first) = self.0.front_mut() else { return };
        first.advance(bytes.min(first.len()));
        if first.is_empty() {
            self.0.pop_front();
        }
    }
}

impl Read for Pieces {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(out)?;
        self.consume(read);
        Ok(read)
    }
}

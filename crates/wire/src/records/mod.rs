//! The records of a batch, as far as rules need them: offset, time, length, and the presence of a key.
//!
//! The iterator follows every length in a record and skips keys, values and headers. So its memory
//! is that of the decompressor, and it decompresses no further than its caller iterates.
//!
//! ```text
//! record: length varint │ attributes i8 │ timestamp delta varlong │ offset delta varint
//!         │ key length varint (−1: none) │ key │ value length varint (−1: none) │ value
//!         │ header count varint │ headers
//! header: key length varint │ key │ value length varint (−1: none) │ value
//! ```
//!
//! A record is valid if its fields fill its length exactly. A header with a null name is invalid,
//! because some consumers fail at it.
//!
//! Source: Kafka's message format, version 2 (KIP-98), `DefaultRecord.readFrom`. Varints are zigzag
//! encoded.

mod whole;

use std::io::{self, BufRead};

use ottla_model::varint::{BYTES_MAX_32, BYTES_MAX_64, read, signed};
use thiserror::Error;

pub use whole::{PlainRecords, WholeRecord};

/// The fields of a record without key, value and headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHead {
    /// The offset relative to the batch's base offset; never negative.
    pub offset_delta: i32,
    /// The timestamp relative to the batch's base timestamp, in milliseconds.
    pub timestamp_delta: i64,
    /// Whether it has a key, which may be empty.
    pub has_key: bool,
    /// Its length, without the field that has it.
    pub bytes: usize,
}

/// An invalid sequence of records.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RecordsError {
    /// A record is incomplete, or has an impossible length.
    #[error("record {record} of the batch is malformed")]
    Malformed {
        /// The number of the record, from 0.
        record: usize,
    },
    /// The bytes of a record could not be decompressed.
    #[error("record {record} of the batch cannot be read: {reason}")]
    Unreadable {
        /// The number of the record, from 0.
        record: usize,
        /// The decompressor's error.
        reason: String,
    },
}

/// Iterates over the records of an uncompressed body, up to the first error.
pub fn records<B: BufRead>(body: B) -> Records<B> {
    Records { body, seen: 0, ended: false }
}

/// See [`records`].
#[derive(Debug)]
pub struct Records<B> {
    body: B,
    seen: usize,
    ended: bool,
}

impl<B: BufRead> Iterator for Records<B> {
    type Item = Result<RecordHead, RecordsError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.ended {
            return None;
        }
        let record = self.seen;
        self.seen += 1;
        let found = match next_record(&mut self.body) {
            Ok(Some(head)) => return Some(Ok(head)),
            Ok(None) => None,
            Err(RecordFailure::Malformed) => Some(RecordsError::Malformed { record }),
            Err(RecordFailure::Unreadable(error)) => {
                Some(RecordsError::Unreadable { record, reason: error.to_string() })
            }
        };
        self.ended = true;
        found.map(Err)
    }
}

/// The reason why a record could not be read.
enum RecordFailure {
    Malformed,
    Unreadable(io::Error),
}

/// Reads the next record; `None` at the end of the body.
fn next_record(body: &mut impl BufRead) -> Result<Option<RecordHead>, RecordFailure> {
    let buffered = body.fill_buf().map_err(RecordFailure::Unreadable)?;
    if buffered.is_empty() {
        return Ok(None);
    }
    // Most records are complete in the buffer.
    let mut rest = buffered;
    if let Ok(length) = record_length(&mut rest)
        && let Some(mut record) = rest.get(..length)
    {
        let whole = buffered.len() - rest.len() + length;
        let head = fields(&mut record)?;
        body.consume(whole);
        return Ok(Some(head));
    }
    let length = record_length(&mut Streamed { body: &mut *body, left: BYTES_MAX_32 })?;
    fields(&mut Streamed { body, left: length }).map(Some)
}

fn record_length(bytes: &mut impl ByteSource) -> Result<usize, RecordFailure> {
    usize::try_from(varint(bytes)?).map_err(|_| RecordFailure::Malformed)
}

/// Reads the fields of a record, which must fill it.
fn fields(record: &mut impl ByteSource) -> Result<RecordHead, RecordFailure> {
    let bytes = record.left();
    let _attributes = record.byte()?;
    let timestamp_delta = varlong(record)?;
    let offset_delta = varint(record)?;
    let has_key = skip_nullable(record)?;
    skip_nullable(record)?;
    skip_headers(record)?;
    if offset_delta < 0 || record.left() > 0 {
        return Err(RecordFailure::Malformed);
    }
    Ok(RecordHead { offset_delta, timestamp_delta, has_key, bytes })
}

fn skip_headers(record: &mut impl ByteSource) -> Result<(), RecordFailure> {
    let count = usize::try_from(varint(record)?).map_err(|_| RecordFailure::Malformed)?;
    // A false count would otherwise cost time.
    if count > record.left() / HEADER_BYTES_MIN {
        return Err(RecordFailure::Malformed);
    }
    for _ in 0..count {
        if !skip_nullable(record)? {
            return Err(RecordFailure::Malformed);
        }
        skip_nullable(record)?;
    }
    Ok(())
}

/// Skips a nullable byte string. Returns `false` if it is null.
fn skip_nullable(record: &mut impl ByteSource) -> Result<bool, RecordFailure> {
    match varint(record)? {
        -1 => Ok(false),
        length => {
            record.skip(usize::try_from(length).map_err(|_| RecordFailure::Malformed)?)?;
            Ok(true)
        }
    }
}

/// Bytes of the smallest header: its two lengths.
const HEADER_BYTES_MIN: usize = 2;

fn varint(bytes: &mut impl ByteSource) -> Result<i32, RecordFailure> {
    i32::try_from(zigzag(bytes, BYTES_MAX_32)?).map_err(|_| RecordFailure::Malformed)
}

fn varlong(bytes: &mut impl ByteSource) -> Result<i64, RecordFailure> {
    zigzag(bytes, BYTES_MAX_64)
}

/// Reads a zigzag number of at most `bytes_max` bytes.
fn zigzag(bytes: &mut impl ByteSource, bytes_max: usize) -> Result<i64, RecordFailure> {
    read(bytes_max, || bytes.byte())?.map(signed).ok_or(RecordFailure::Malformed)
}

/// A sequence of bytes with a known end.
trait ByteSource {
    /// The number of remaining bytes.
    fn left(&self) -> usize;
    fn byte(&mut self) -> Result<u8, RecordFailure>;
    fn skip(&mut self, bytes: usize) -> Result<(), RecordFailure>;
}

impl ByteSource for &[u8] {
    fn left(&self) -> usize {
        self.len()
    }

    fn byte(&mut self) -> Result<u8, RecordFailure> {
        let (first, rest) = self.split_first().ok_or(RecordFailure::Malformed)?;
        *self = rest;
        Ok(*first)
    }

    fn skip(&mut self, bytes: usize) -> Result<(), RecordFailure> {
        *self = self.get(bytes..).ok_or(RecordFailure::Malformed)?;
        Ok(())
    }
}

/// The next `left` bytes of a body, which are only partly buffered.
struct Streamed<'a, B> {
    body: &'a mut B,
    left: usize,
}

impl<B: BufRead> ByteSource for Streamed<'_, B> {
    fn left(&self) -> usize {
        self.left
    }

    fn byte(&mut self) -> Result<u8, RecordFailure> {
        self.left = self.left.checked_sub(1).ok_or(RecordFailure::Malformed)?;
        let buffered = self.body.fill_buf().map_err(RecordFailure::Unreadable)?;
        let byte = *buffered.first().ok_or(RecordFailure::Malformed)?;
        self.body.consume(1);
        Ok(byte)
    }

    fn skip(&mut self, bytes: usize) -> Result<(), RecordFailure> {
        self.left = self.left.checked_sub(bytes).ok_or(RecordFailure::Malformed)?;
        let mut bytes = bytes;
        while bytes > 0 {
            let buffered =
                self.body.fill_buf().map_err(RecordFailure::Unreadable)?.len().min(bytes);
            if buffered == 0 {
                return Err(RecordFailure::Malformed);
            }
            self.body.consume(buffered);
            bytes -= buffered;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;

//! The records of one fetched batch, one at a time. Only the present record is in memory, however far the batch
//! decompresses.

use std::io::{self, BufRead, Read};

use ottla_model::varint;

use crate::batch::{self, BATCH_HEADER_BYTES, BatchHeader};
use crate::decompress::{self, OutputLimits, Scratch};
use crate::fetched::{FetchedRecord, record, record_start};

/// The longest varint.
const VARINT_BYTES_MAX: usize = 10;

/// The longest start of a record: its attributes, its timestamp and its offset.
const START_BYTES_MAX: usize = 1 + 2 * VARINT_BYTES_MAX;

/// The largest record whose content is read.
#[derive(Clone, Copy, Debug)]
pub struct ContentLimits {
    /// Its length in the batch.
    pub bytes_max: usize,
    /// The number of its headers.
    pub headers_max: usize,
}

/// A record that a [`FetchedBatchCursor`] has read.
#[derive(Debug, PartialEq, Eq)]
pub enum CursorRecord<'a> {
    /// A record within the limits.
    Whole(FetchedRecord<'a>),
    /// A larger one, with only its offset and its timestamp.
    TooLarge(FetchedRecord<'a>),
}

/// A position in the records of a batch.
pub struct FetchedBatchCursor<'a> {
    header: BatchHeader,
    plain: Box<dyn BufRead + 'a>,
    buffer: Vec<u8>,
}

impl<'a> FetchedBatchCursor<'a> {
    /// Verifies the checksum of one batch. A control batch has no records.
    pub fn new(bytes: &'a [u8], scratch: &'a mut Scratch) -> io::Result<Self> {
        let header = batch::check(bytes).map_err(io::Error::other)?;
        let packed = bytes.get(BATCH_HEADER_BYTES..).unwrap_or_default();
        let plain: Box<dyn BufRead + 'a> = if header.is_control() || packed.is_empty() {
            Box::new(io::empty())
        } else {
            let codec = header.compression().map_err(io::Error::other)?;
            let limits = OutputLimits::full(packed.len());
            decompress::plain(codec, packed, limits, scratch).map_err(io::Error::other)?
        };
        Ok(Self { header, plain, buffer: Vec::new() })
    }

    /// The next record whose offset is wanted; `None` at the end of the batch.
    pub fn next_record(
        &mut self,
        limits: ContentLimits,
        is_wanted: impl Fn(i64) -> bool,
    ) -> io::Result<Option<CursorRecord<'_>>> {
        loop {
            let Some(length) = self.read_length()? else { return Ok(None) };
            self.buffer.resize(length.min(START_BYTES_MAX), 0);
            self.plain.read_exact(&mut self.buffer)?;
            let rest = length - self.buffer.len();
            let start = record_start(&mut &self.buffer[..], &self.header).ok_or_else(malformed)?;
            if !is_wanted(start.offset) {
                self.skip(rest)?;
                continue;
            }
            if length > limits.bytes_max {
                self.skip(rest)?;
                return Ok(Some(CursorRecord::TooLarge(start)));
            }
            self.buffer.resize(length, 0);
            self.plain.read_exact(&mut self.buffer[length - rest..])?;
            let whole = record(&self.buffer, &self.header, limits.headers_max.saturating_add(1));
            let whole = whole.ok_or_else(malformed)?;
            return Ok(Some(match whole.headers.len() > limits.headers_max {
                true => CursorRecord::TooLarge(start),
                false => CursorRecord::Whole(whole),
            }));
        }
    }

    fn read_length(&mut self) -> io::Result<Option<usize>> {
        if self.plain.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let mut encoded = [0; VARINT_BYTES_MAX];
        for byte in &mut encoded {
            self.plain.read_exact(std::slice::from_mut(byte))?;
            if *byte < 0x80 {
                break;
            }
        }
        let length = varint::take_signed(&mut &encoded[..]).ok_or_else(malformed)?;
        usize::try_from(length).map(Some).map_err(|_| malformed())
    }

    fn skip(&mut self, mut bytes: usize) -> io::Result<()> {
        while bytes > 0 {
            let available = self.plain.fill_buf()?.len().min(bytes);
            if available == 0 {
                return Err(malformed());
            }
            self.plain.consume(available);
            bytes -= available;
        }
        Ok(())
    }
}

fn malformed() -> io::Error {
    io::Error::other("a record is malformed")
}

#[cfg(test)]
mod tests {
    use ottla_model::{ProducerEpoch, ProducerId, ProducerIdAndEpoch, TimestampMs};

    use super::*;
    use crate::batch::Compression;
    use crate::batch::builder::BatchBuilder;

    #[test]
    fn unwanted_records_are_skipped_and_large_ones_lose_their_content() {
        let long = [7; 100_000];
        let values: [&[u8]; 4] = [&long, b"a", &long, b"b"];
        for codec in [Compression::None, Compression::Zstd] {
            let mut builder = BatchBuilder::default();
            for value in values {
                let record = FetchedRecord { value: Some(value), ..FetchedRecord::default() };
                assert!(builder.push(&record, usize::MAX));
            }
            let producer = ProducerIdAndEpoch { id: ProducerId(1), epoch: ProducerEpoch(0) };
            let bytes = builder.compressed(codec, 1).unwrap().finish(producer, TimestampMs(5));
            let mut scratch = Scratch::default();
            let mut cursor = FetchedBatchCursor::new(&bytes, &mut scratch).unwrap();
            let limits = ContentLimits { bytes_max: 1_000, headers_max: 0 };
            let at =
                |offset, value| FetchedRecord { offset, timestamp: 5, value, ..Default::default() };
            let expected = [
                Some(CursorRecord::Whole(at(1, Some(values[1])))),
                Some(CursorRecord::TooLarge(at(2, None))),
                Some(CursorRecord::Whole(at(3, Some(values[3])))),
                None,
            ];
            for record in expected {
                assert_eq!(cursor.next_record(limits, |offset| offset > 0).unwrap(), record);
            }
        }
    }
}

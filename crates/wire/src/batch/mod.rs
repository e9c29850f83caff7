//! The 61-byte header of record batches, and its patched copy for consumers.
//!
//! The sender of a batch can write anything into the header. The write path relies on a
//! [`VerifiedBatch`](crate::verify::VerifiedBatch) instead.
//!
//! ```text
//!  0  base offset            i64   the broker's; producers send 0
//!  8  length                 i32   of the bytes after this field: whole batch − 12
//! 12  partition leader epoch i32   the broker's
//! 16  magic                  i8    2
//! 17  CRC-32C                u32   of the bytes from the attributes to the end
//! 21  attributes             i16   0–2 codec, 3 timestamp type, 4 transactional, 5 control,
//!                                  6 delete horizon
//! 23  last offset delta      i32   number of records − 1
//! 27  base timestamp         i64
//! 35  max timestamp          i64
//! 43  producer id            i64   −1: none
//! 51  producer epoch         i16
//! 53  base sequence          i32
//! 57  record count           i32
//! 61  records
//! ```
//!
//! Base offset and leader epoch are outside of the CRC's range, so a broker can set them without a
//! new checksum. The log-append time is inside. Its new checksum follows from the old one and the
//! changed header alone, because CRCs are linear ([`patched_header`]).
//!
//! Source: Kafka's `DefaultRecordBatch` (KIP-98).

mod abort_mark;
pub mod builder;
mod gap_mark;
pub mod packer;

pub use abort_mark::with_abort_mark;
pub use gap_mark::with_gap_mark;

use ottla_model::{
    BatchProducer, LEADER_EPOCH, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence,
    TimestampMs, TimestampType,
};

use crate::batch_error::BatchError;

/// Length of a batch's header in bytes.
pub const BATCH_HEADER_BYTES: usize = 61;

/// Bytes up to the end of the length field, which it does not count.
const LENGTH_OVERHEAD: usize = 12;
const LEADER_EPOCH_AT: usize = 12;
const CRC_AT: usize = 17;
const ATTRIBUTES_AT: usize = 21;
const MAX_TIMESTAMP_AT: usize = 35;

const MAGIC: i8 = 2;

const ATTRIBUTE_CODEC: u16 = 0b0000_0111;
const ATTRIBUTE_LOG_APPEND_TIME: u16 = 0b0000_1000;
const ATTRIBUTE_TRANSACTIONAL: u16 = 0b0001_0000;
const ATTRIBUTE_CONTROL: u16 = 0b0010_0000;
const ATTRIBUTE_DELETE_HORIZON: u16 = 0b0100_0000;

/// The compression of a batch's records, in the order of the codecs' numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// None.
    None,
    /// gzip (RFC 1952).
    Gzip,
    /// snappy, raw or in the framing of snappy-java.
    Snappy,
    /// The LZ4 frame format.
    Lz4,
    /// Zstandard (RFC 8878; KIP-110).
    Zstd,
}

/// The header of a record batch, as received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record. It has no meaning in produced batches and in stored objects.
    pub base_offset: i64,
    /// Length of the whole batch in bytes, header included.
    pub length: u32,
    /// Leader epoch. It has no meaning where the base offset has none.
    pub leader_epoch: i32,
    /// CRC-32C from the attributes to the end.
    pub crc: u32,
    /// See the layout above.
    pub attributes: u16,
    /// Offset of the last record, relative to the first.
    pub last_offset_delta: i32,
    /// Timestamp of the first record, in milliseconds since 1970.
    pub base_timestamp: i64,
    /// The largest timestamp of the records, as claimed by the sender. Old clients send −1.
    pub max_timestamp: i64,
    /// −1 for none.
    pub producer_id: i64,
    /// −1 for none.
    pub producer_epoch: i16,
    /// Sequence of the first record; −1 for none.
    pub base_sequence: i32,
    /// Number of records.
    pub record_count: i32,
}

impl BatchHeader {
    /// The codec. Three values are invalid.
    pub fn compression(&self) -> Result<Compression, BatchError> {
        match self.attributes & ATTRIBUTE_CODEC {
            0 => Ok(Compression::None),
            1 => Ok(Compression::Gzip),
            2 => Ok(Compression::Snappy),
            3 => Ok(Compression::Lz4),
            4 => Ok(Compression::Zstd),
            codec => Err(BatchError::UnknownCompression(codec)),
        }
    }

    /// Whether it belongs to a transaction.
    pub fn is_transactional(&self) -> bool {
        self.attributes & ATTRIBUTE_TRANSACTIONAL != 0
    }

    /// Whether it has transaction markers instead of records.
    pub fn is_control(&self) -> bool {
        self.attributes & ATTRIBUTE_CONTROL != 0
    }

    /// Whether the base timestamp is a delete horizon (KIP-534), which only brokers write.
    pub fn has_delete_horizon(&self) -> bool {
        self.attributes & ATTRIBUTE_DELETE_HORIZON != 0
    }

    /// The origin of its timestamps.
    pub fn timestamp_type(&self) -> TimestampType {
        if self.attributes & ATTRIBUTE_LOG_APPEND_TIME == 0 {
            TimestampType::CreateTime
        } else {
            TimestampType::LogAppendTime
        }
    }

    /// The bytes of this header before a new body. Codec, length and checksum are those of the body.
    pub fn for_body(&self, codec: Compression, body: &[u8]) -> [u8; BATCH_HEADER_BYTES] {
        let mut header = [0; BATCH_HEADER_BYTES];
        let mut put = |at: usize, bytes: &[u8]| header[at..at + bytes.len()].copy_from_slice(bytes);
        put(0, &self.base_offset.to_be_bytes());
        put(8, &((BATCH_HEADER_BYTES - LENGTH_OVERHEAD + body.len()) as u32).to_be_bytes());
        put(LEADER_EPOCH_AT, &self.leader_epoch.to_be_bytes());
        put(16, &MAGIC.to_be_bytes());
        put(ATTRIBUTES_AT, &(self.attributes & !ATTRIBUTE_CODEC | codec as u16).to_be_bytes());
        put(23, &self.last_offset_delta.to_be_bytes());
        put(27, &self.base_timestamp.to_be_bytes());
        put(MAX_TIMESTAMP_AT, &self.max_timestamp.to_be_bytes());
        put(43, &self.producer_id.to_be_bytes());
        put(51, &self.producer_epoch.to_be_bytes());
        put(53, &self.base_sequence.to_be_bytes());
        put(57, &self.record_count.to_be_bytes());
        let crc = crc32c::crc32c_append(crc32c::crc32c(&header[ATTRIBUTES_AT..]), body);
        header[CRC_AT..CRC_AT + 4].copy_from_slice(&crc.to_be_bytes());
        header
    }

    /// The idempotent producer's fields; `None` for a plain producer, and for a marker.
    pub fn producer(&self) -> Option<BatchProducer> {
        (self.producer_id >= 0 && !self.is_control()).then_some(BatchProducer {
            id: ProducerId(self.producer_id),
            epoch: ProducerEpoch(self.producer_epoch),
            base_sequence: Sequence(self.base_sequence),
        })
    }
}

fn array<const N: usize>(bytes: &[u8; BATCH_HEADER_BYTES], at: usize) -> [u8; N] {
    let mut out = [0; N];
    out.copy_from_slice(&bytes[at..at + N]);
    out
}

/// Parses the header of the first batch in `bytes`. It checks only magic and length; further bytes
/// may follow the batch.
pub fn parse(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
    let header = parse_head(bytes)?;
    let need = header.length as usize;
    if need > bytes.len() {
        return Err(BatchError::Truncated { have: bytes.len(), need });
    }
    Ok(header)
}

/// As [`parse`], but needs only the first [`BATCH_HEADER_BYTES`] bytes of the batch.
pub fn parse_head(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
    if bytes.is_empty() {
        return Err(BatchError::Empty);
    }
    let truncated = BatchError::Truncated { have: bytes.len(), need: BATCH_HEADER_BYTES };
    let raw: &[u8; BATCH_HEADER_BYTES] = bytes.first_chunk().ok_or(truncated)?;

    let magic = i8::from_be_bytes(array(raw, 16));
    if magic != MAGIC {
        return Err(BatchError::Magic(magic));
    }
    let length_field = i32::from_be_bytes(array(raw, 8));
    let length = usize::try_from(length_field)
        .ok()
        .and_then(|rest| rest.checked_add(LENGTH_OVERHEAD))
        .filter(|whole| *whole >= BATCH_HEADER_BYTES)
        .ok_or(BatchError::Length(length_field))?;
    Ok(BatchHeader {
        base_offset: i64::from_be_bytes(array(raw, 0)),
        length: u32::try_from(length).map_err(|_| BatchError::Length(length_field))?,
        leader_epoch: i32::from_be_bytes(array(raw, LEADER_EPOCH_AT)),
        crc: u32::from_be_bytes(array(raw, CRC_AT)),
        attributes: u16::from_be_bytes(array(raw, ATTRIBUTES_AT)),
        last_offset_delta: i32::from_be_bytes(array(raw, 23)),
        base_timestamp: i64::from_be_bytes(array(raw, 27)),
        max_timestamp: i64::from_be_bytes(array(raw, MAX_TIMESTAMP_AT)),
        producer_id: i64::from_be_bytes(array(raw, 43)),
        producer_epoch: i16::from_be_bytes(array(raw, 51)),
        base_sequence: i32::from_be_bytes(array(raw, 53)),
        record_count: i32::from_be_bytes(array(raw, 57)),
    })
}

/// Checks that `bytes` are exactly one batch with a valid checksum.
pub fn check(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
    let header = parse(bytes)?;
    let length = header.length as usize;
    if bytes.len() > length {
        return Err(BatchError::SeveralBatches(bytes.len() - length));
    }
    let computed = crc_fast::crc32_iscsi(bytes.get(ATTRIBUTES_AT..).unwrap_or_default());
    if computed != header.crc {
        return Err(BatchError::Crc { computed, stored: header.crc });
    }
    Ok(header)
}

/// Iterates over consecutive batches with their bytes, up to the first error. It has only the
/// checks of [`parse`], because stored batches were verified before the write, and objects have
/// checksums of their own.
pub fn walk(bytes: &[u8]) -> Walk<'_> {
    Walk { rest: bytes }
}

/// See [`walk`].
#[derive(Clone, Debug)]
pub struct Walk<'a> {
    rest: &'a [u8],
}

impl<'a> Iterator for Walk<'a> {
    type Item = Result<(BatchHeader, &'a [u8]), BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        match parse(self.rest) {
            Ok(header) => {
                let (batch, rest) = self.rest.split_at_checked(header.length as usize)?;
                self.rest = rest;
                Some(Ok((header, batch)))
            }
            Err(error) => {
                self.rest = &[];
                Some(Err(error))
            }
        }
    }
}

/// A batch that covers offsets and has no records, as compaction leaves one in Kafka's logs
/// (`DefaultRecordBatch.writeEmptyHeader`). Consumers continue behind it. `None` when there are more
/// offsets than a batch can cover.
pub fn without_records(
    first: Offset,
    last: Offset,
    timestamp: TimestampMs,
) -> Option<[u8; BATCH_HEADER_BYTES]> {
    const LENGTH_FIELD: i32 = (BATCH_HEADER_BYTES - LENGTH_OVERHEAD) as i32;
    let last_offset_delta = i32::try_from(last.0.checked_sub(first.0)?).ok()?;
    let mut header = [0; BATCH_HEADER_BYTES];
    let mut put = |at: usize, bytes: &[u8]| header[at..at + bytes.len()].copy_from_slice(bytes);
    put(0, &first.0.to_be_bytes());
    put(8, &LENGTH_FIELD.to_be_bytes());
    put(LEADER_EPOCH_AT, &LEADER_EPOCH.0.to_be_bytes());
    put(16, &MAGIC.to_be_bytes());
    put(23, &last_offset_delta.to_be_bytes());
    put(27, &timestamp.0.to_be_bytes());
    put(MAX_TIMESTAMP_AT, &timestamp.0.to_be_bytes());
    // No producer: id, epoch and sequence are −1.
    put(43, &[0xff; 14]);
    let crc = crc32c::crc32c(&header[ATTRIBUTES_AT..]);
    header[CRC_AT..CRC_AT + 4].copy_from_slice(&crc.to_be_bytes());
    Some(header)
}

/// Replaces the leader epoch of a header. The checksum does not cover it.
#[must_use]
pub fn with_leader_epoch(
    mut header: [u8; BATCH_HEADER_BYTES],
    epoch: LeaderEpoch,
) -> [u8; BATCH_HEADER_BYTES] {
    header[LEADER_EPOCH_AT..LEADER_EPOCH_AT + 4].copy_from_slice(&epoch.0.to_be_bytes());
    header
}

/// Returns the header of a batch for consumers, with base offset and leader epoch, and without an abort mark. With
/// `append_time` it also sets attribute bit 3 and the maximum timestamp.
///
/// `batch` needs only its first [`BATCH_HEADER_BYTES`] bytes.
pub fn patched_header(
    batch: &[u8],
    base_offset: Offset,
    append_time: Option<TimestampMs>,
) -> Result<[u8; BATCH_HEADER_BYTES], BatchError> {
    let original: &[u8; BATCH_HEADER_BYTES] = batch
        .first_chunk()
        .ok_or(BatchError::Truncated { have: batch.len(), need: BATCH_HEADER_BYTES })?;
    let mut patched = with_leader_epoch(*original, LEADER_EPOCH);
    patched[..8].copy_from_slice(&base_offset.0.to_be_bytes());
    let stored = u16::from_be_bytes(array(original, ATTRIBUTES_AT));
    let mut attributes = stored;
    if attributes & ATTRIBUTE_TRANSACTIONAL != 0 {
        attributes &= !abort_mark::MARK_BITS;
    }
    if let Some(time) = append_time {
        attributes |= ATTRIBUTE_LOG_APPEND_TIME;
        patched[MAX_TIMESTAMP_AT..MAX_TIMESTAMP_AT + 8].copy_from_slice(&time.0.to_be_bytes());
    }
    if attributes != stored || append_time.is_some() {
        patched[ATTRIBUTES_AT..ATTRIBUTES_AT + 2].copy_from_slice(&attributes.to_be_bytes());
        reseal(original, &mut patched)?;
    }
    Ok(patched)
}

/// Sets the checksum of a changed header.
///
/// It needs no pass over the records, because a CRC is linear. The same body behind two headers shifts the difference
/// of their checksums by its length: `new = old ^ shift(crc(header) ^ crc(changed header))`.
fn reseal(
    original: &[u8; BATCH_HEADER_BYTES],
    changed: &mut [u8; BATCH_HEADER_BYTES],
) -> Result<(), BatchError> {
    let length_field = i32::from_be_bytes(array(original, 8));
    let body_bytes = usize::try_from(length_field)
        .ok()
        .and_then(|rest| (rest + LENGTH_OVERHEAD).checked_sub(BATCH_HEADER_BYTES))
        .ok_or(BatchError::Length(length_field))?;
    let change =
        crc32c::crc32c(&original[ATTRIBUTES_AT..]) ^ crc32c::crc32c(&changed[ATTRIBUTES_AT..]);
    // A join with the checksum 0 only shifts.
    let shifted = ottla_model::crc32c_join(change, 0, body_bytes as u64);
    let crc = u32::from_be_bytes(array(original, CRC_AT)) ^ shifted;
    changed[CRC_AT..CRC_AT + 4].copy_from_slice(&crc.to_be_bytes());
    Ok(())
}

#[cfg(test)]
mod tests;

//! The records of fetched batches, with keys, values and headers.
//!
//! The decoder of `kafka-protocol` keeps one header of each name, and fails at a name that is no text. This one keeps
//! everything. [`crate::records`] describes the layout.

use std::io::{self, Read};

use bytes::{Bytes, BytesMut};
use kafka_protocol::records::{Compression, Record, RecordBatchEncoder, RecordEncodeOptions};
use ottla_model::{TimestampMs, TimestampType, varint};

use crate::batch::{self, BATCH_HEADER_BYTES, BatchHeader};
use crate::decompress::{self, OutputLimits, Scratch};

/// A record, as slices of its batch.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FetchedRecord<'a> {
    /// Its offset.
    pub offset: i64,
    /// In milliseconds since 1970; -1 for none.
    pub timestamp: i64,
    /// `None` is null.
    pub key: Option<&'a [u8]>,
    /// `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    /// Names and values, in their order. A name may repeat.
    pub headers: Vec<(&'a [u8], Option<&'a [u8]>)>,
}

impl FetchedRecord<'_> {
    /// The same record with this timestamp.
    #[must_use]
    pub fn at(self, time: TimestampMs) -> Self {
        Self { timestamp: time.0, ..self }
    }
}

/// A batch after decompression.
pub struct PlainBatch {
    header: BatchHeader,
    body: Bytes,
}

impl PlainBatch {
    /// Verifies and decompresses one batch. A control batch has no records: transaction markers are none.
    pub fn new(bytes: &[u8], scratch: &mut Scratch) -> io::Result<Self> {
        Self::within(bytes, usize::MAX, scratch)
    }

    /// The same, with a bound on the decompressed bytes.
    pub fn within(bytes: &[u8], bytes_max: usize, scratch: &mut Scratch) -> io::Result<Self> {
        let header = batch::check(bytes).map_err(io::Error::other)?;
        let (packed, mut body) = (bytes.get(BATCH_HEADER_BYTES..).unwrap_or_default(), Vec::new());
        if !header.is_control() && !packed.is_empty() {
            let mut limits = OutputLimits::full(packed.len());
            limits.bytes_max = limits.bytes_max.min(bytes_max);
            let codec = header.compression().map_err(io::Error::other)?;
            let plain = decompress::plain(codec, packed, limits, scratch);
            plain.map_err(io::Error::other)?.read_to_end(&mut body)?;
        }
        Ok(Self { header, body: body.into() })
    }

    /// A part of one of its records, without a copy.
    pub fn share(&self, part: &[u8]) -> Bytes {
        self.body.slice_ref(part)
    }

    /// The length of its records.
    pub fn plain_bytes(&self) -> usize {
        self.body.len()
    }

    /// Its records. `None` stands for a malformed one, and is the last item.
    pub fn records(&self) -> impl Iterator<Item = Option<FetchedRecord<'_>>> {
        self.records_within(usize::MAX)
    }

    /// The same, with the first headers of each. In memory, a header can take 16 times its length.
    pub fn records_within(
        &self,
        headers_max: usize,
    ) -> impl Iterator<Item = Option<FetchedRecord<'_>>> {
        let mut rest = &self.body[..];
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let record = nullable(&mut rest)
                .flatten()
                .and_then(|one| record(one, &self.header, headers_max));
            if record.is_none() {
                rest = &[];
            }
            Some(record)
        })
    }
}

/// A record without a producer and without headers.
pub fn plain_record(key: Option<Bytes>, value: Bytes, timestamp: i64) -> Record {
    Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: -1,
        producer_epoch: -1,
        timestamp_type: kafka_protocol::records::TimestampType::Creation,
        offset: 0,
        sequence: -1,
        timestamp,
        key,
        value: Some(value),
        headers: Default::default(),
    }
}

/// Whether the marker with this header and these records commits. `None`: the batch is no marker of a transaction.
pub fn marker_commits(header: &BatchHeader, mut records: &[u8]) -> Option<bool> {
    if !header.is_control() || !header.is_transactional() {
        return None;
    }
    // The key has a version and a type.
    match record(nullable(&mut records)??, header, 0)?.key? {
        [_, _, 0, kind @ (0 | 1), ..] => Some(*kind == 1),
        _ => None,
    }
}

/// The offset after a batch.
pub fn end_of(header: &BatchHeader) -> i64 {
    header.base_offset.saturating_add(i64::from(header.last_offset_delta) + 1)
}

/// Removes the start of a record. Returns its offset and its timestamp, in a record without content.
pub(crate) fn record_start(
    rest: &mut &[u8],
    header: &BatchHeader,
) -> Option<FetchedRecord<'static>> {
    let _attributes = rest.split_off_first()?;
    let created = header.base_timestamp.wrapping_add(varint::take_signed(rest)?);
    let timestamp = match header.timestamp_type() {
        TimestampType::CreateTime => created,
        TimestampType::LogAppendTime => header.max_timestamp,
    };
    let offset = header.base_offset.checked_add(varint::take_signed(rest)?)?;
    Some(FetchedRecord { offset, timestamp, ..FetchedRecord::default() })
}

pub(crate) fn record<'a>(
    mut rest: &'a [u8],
    header: &BatchHeader,
    headers_max: usize,
) -> Option<FetchedRecord<'a>> {
    let FetchedRecord { offset, timestamp, .. } = record_start(&mut rest, header)?;
    let (key, value) = (nullable(&mut rest)?, nullable(&mut rest)?);
    let mut headers = Vec::new();
    for _ in 0..varint::take_signed(&mut rest)? {
        let pair = (nullable(&mut rest)??, nullable(&mut rest)?);
        headers.extend((headers.len() < headers_max).then_some(pair));
    }
    rest.is_empty().then_some(FetchedRecord { offset, timestamp, key, value, headers })
}

/// Reads bytes after their length, which is -1 for null.
fn nullable<'a>(rest: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    match varint::take_signed(rest)? {
        -1 => Some(None),
        length => rest.split_off(..usize::try_from(length).ok()?).map(Some),
    }
}

/// An uncompressed batch of one short record without a key.
pub fn batch_of_value(value: Bytes, timestamp: i64) -> Bytes {
    let (mut batch, record) = (BytesMut::new(), plain_record(None, value, timestamp));
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    RecordBatchEncoder::encode(&mut batch, &[record], &options).expect("the record is short");
    batch.freeze()
}

#[cfg(test)]
mod tests {
    use bytes::{Bytes, BytesMut};
    use kafka_protocol::records::{
        Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
    };

    use super::*;

    /// Timestamp +1, offset +2, a null key, an empty value, and the headers `h=a`, `h=null` and `\xff=`.
    const RECORD: [u8; 17] = [32, 0, 2, 4, 1, 0, 6, 2, b'h', 2, b'a', 2, b'h', 1, 2, 0xff, 0];

    fn encoded(control: bool) -> BytesMut {
        let record = Record {
            control,
            offset: 40,
            timestamp_type: TimestampType::Creation,
            ..plain_record(None, Bytes::from_static(b"v"), 1_000)
        };
        let (mut bytes, options) =
            (BytesMut::new(), RecordEncodeOptions { version: 2, compression: Compression::None });
        RecordBatchEncoder::encode(&mut bytes, &[record], &options).unwrap();
        bytes
    }

    fn with_body(body: &[u8]) -> PlainBatch {
        PlainBatch { header: batch::parse(&encoded(false)).unwrap(), body: body.to_vec().into() }
    }

    #[test]
    fn a_record_keeps_repeated_headers_and_null_apart_from_empty() {
        let headers: Vec<(&[u8], Option<&[u8]>)> =
            vec![(b"h", Some(b"a")), (b"h", None), (b"\xff", Some(b""))];
        let expected =
            FetchedRecord { offset: 42, timestamp: 1_001, key: None, value: Some(b""), headers };
        assert_eq!(with_body(&RECORD).records().collect::<Vec<_>>(), [Some(expected)]);
    }

    #[test]
    fn append_time_replaces_the_producers_time() {
        let mut batch = with_body(&RECORD);
        (batch.header.attributes, batch.header.max_timestamp) = (0b1000, 7_000);
        assert_eq!(batch.records().next().flatten().unwrap().timestamp, 7_000);
    }

    #[test]
    fn a_control_batch_has_no_records() {
        for (control, records) in [(false, 1), (true, 0)] {
            let batch = PlainBatch::new(&encoded(control), &mut Scratch::default()).unwrap();
            assert_eq!((batch.records().count(), end_of(&batch.header)), (records, 41));
        }
    }

    #[test]
    fn damaged_bytes_are_reported_and_never_panic() {
        for at in 1..RECORD.len() {
            assert_eq!(with_body(&RECORD[..at]).records().collect::<Vec<_>>(), [None], "{at}");
            for byte in 0..=u8::MAX {
                let mut damaged = RECORD;
                damaged[at] = byte;
                assert_eq!(with_body(&damaged).records().count(), 1);
            }
        }
        let mut flipped = encoded(false);
        *flipped.last_mut().unwrap() ^= 1;
        assert!(PlainBatch::new(&flipped, &mut Scratch::default()).is_err());
    }
}

//! The message formats v0 and v1, which the logs of Kafka before 4.0 can hold.
//!
//! ```text
//! offset i64 │ length i32 │ CRC-32 u32 │ magic i8 │ attributes i8 │ v1: timestamp i64 │ key │ value
//! ```
//!
//! A compressed message is a *wrapper*: its value has further messages, and its offset is that of the last one. Their
//! own offsets are absolute in v0, and relative in v1.
//!
//! Each message of the log becomes one batch. So a batch does not depend on the offset at which a fetch begins, and the
//! copier can compare it with the stored one.
//!
//! Source: Kafka's `AbstractLegacyRecordBatch`; KIP-31, KIP-32 and KIP-57.

use std::borrow::Cow;
use std::io::Read as _;

use bytes::Bytes;
use ottla_wire::batch::builder::{BatchBuilder, RecordDeltas};
use ottla_wire::batch::{BatchHeader, Compression};
use ottla_wire::decompress::{self, OutputLimits, Scratch};
use ottla_wire::fetched::FetchedRecord;
use twox_hash::XxHash32;

use crate::limits::WRAPPER_BYTES_MAX;

/// The place of the magic byte, in all formats.
const MAGIC_AT: usize = 16;

/// These bits of the attributes mean the same in a batch.
const CODEC: u8 = 0b0111;
const LOG_APPEND_TIME: u8 = 0b1000;

/// The fastest level of gzip: the conversion runs in the copier's loop.
const GZIP_LEVEL: i32 = 1;

const MALFORMED: &str = "it is malformed";

/// A message as a batch.
pub struct ConvertedMessage {
    pub batch: Bytes,
    /// The bytes of the message.
    pub length: usize,
    /// The bytes of the batch before its compression.
    pub plain_bytes: usize,
}

struct LegacyMessage<'a> {
    magic: u8,
    attributes: u8,
    record: FetchedRecord<'a>,
}

/// Whether these bytes begin with a message, and not with a batch.
pub fn is_legacy(bytes: &[u8]) -> bool {
    matches!(bytes.get(MAGIC_AT), Some(0 | 1))
}

/// Converts the first message. `None`: it is cut.
pub fn convert(bytes: &[u8]) -> Option<Result<ConvertedMessage, String>> {
    let mut rest = bytes;
    let (offset, body) = next_entry(&mut rest)?;
    let converted = batch_of(offset, body).map(|(batch, plain_bytes)| ConvertedMessage {
        batch,
        length: bytes.len() - rest.len(),
        plain_bytes,
    });
    let failed = |reason| {
        format!("cannot convert the message of format v0 or v1 at offset {offset}: {reason}")
    };
    Some(converted.map_err(failed))
}

/// The offset and the further bytes of a message. A negative length gives an empty one, which is malformed.
fn next_entry<'a>(rest: &mut &'a [u8]) -> Option<(i64, &'a [u8])> {
    let offset = i64::from_be_bytes(next_array(rest)?);
    let length = usize::try_from(i32::from_be_bytes(next_array(rest)?)).unwrap_or(0);
    Some((offset, rest.split_off(..length)?))
}

fn next_array<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    rest.split_off(..N)?.try_into().ok()
}

fn next_nullable<'a>(rest: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    match usize::try_from(i32::from_be_bytes(next_array(rest)?)) {
        Ok(length) => rest.split_off(..length).map(Some),
        Err(_) => Some(None),
    }
}

fn parse(offset: i64, mut body: &[u8]) -> Option<LegacyMessage<'_>> {
    let rest = &mut body;
    let [_, _, _, _, magic, attributes] = next_array(rest)?;
    let timestamp = match magic {
        0 => -1,
        1 => i64::from_be_bytes(next_array(rest)?),
        _ => return None,
    };
    let key = next_nullable(rest)?;
    let value = next_nullable(rest)?;
    let record = FetchedRecord { offset, timestamp, key, value, headers: Vec::new() };
    let attributes = attributes & if magic == 0 { CODEC } else { CODEC | LOG_APPEND_TIME };
    rest.is_empty().then_some(LegacyMessage { magic, attributes, record })
}

/// The batch, and its bytes before the compression.
fn batch_of(offset: i64, body: &[u8]) -> Result<(Bytes, usize), String> {
    let (crc, checked) = body.split_first_chunk().ok_or(MALFORMED)?;
    if u32::from_be_bytes(*crc) != crc_fast::crc32_iso_hdlc(checked) {
        return Err("its checksum is wrong".to_owned());
    }
    let outer = parse(offset, body).ok_or(MALFORMED)?;
    let codec = match outer.attributes & CODEC {
        0 => Compression::None,
        1 => Compression::Gzip,
        2 => Compression::Snappy,
        3 => Compression::Lz4,
        other => return Err(format!("its format has no codec {other}")),
    };
    let mut batch = LegacyBatch::default();
    if codec == Compression::None {
        batch.push(&outer.record).ok_or(MALFORMED)?;
    } else {
        batch.push_wrapped(&outer, &unwrapped(&outer, codec)?).ok_or(MALFORMED)?;
    }
    let header = batch.header.ok_or("it wraps no message")?;
    let attributes = (outer.attributes & LOG_APPEND_TIME).into();
    let plain_bytes = batch.records.bytes();
    let records = batch.records.compressed(codec, GZIP_LEVEL).map_err(|error| error.to_string())?;
    Ok((records.finish_as(BatchHeader { attributes, ..header }), plain_bytes))
}

/// The decompressed value of a wrapper.
fn unwrapped(wrapper: &LegacyMessage<'_>, codec: Compression) -> Result<Vec<u8>, String> {
    let mut packed = Cow::Borrowed(wrapper.record.value.ok_or(MALFORMED)?);
    if codec == Compression::Lz4 && wrapper.magic == 0 {
        repair_lz4_header(packed.to_mut()).ok_or(MALFORMED)?;
    }
    let limits = OutputLimits { bytes_max: WRAPPER_BYTES_MAX, ..OutputLimits::SMALL };
    let mut scratch = Scratch::default();
    let stream = decompress::plain(codec, &*packed, limits, &mut scratch);
    let mut plain = Vec::new();
    let read = stream.map_err(|error| error.to_string())?.read_to_end(&mut plain);
    read.map(|_| plain).map_err(|error| error.to_string())
}

/// In v0, the checksum of a frame's header includes the magic number by mistake. Kafka ignores it there.
fn repair_lz4_header(frame: &mut [u8]) -> Option<()> {
    const FLAGS_AT: usize = 4;
    const CONTENT_SIZE: u8 = 0b1000;
    let end = FLAGS_AT + if frame.get(FLAGS_AT)? & CONTENT_SIZE == 0 { 2 } else { 10 };
    let hash = XxHash32::oneshot(0, frame.get(FLAGS_AT..end)?);
    *frame.get_mut(end)? = hash.to_le_bytes()[1];
    Some(())
}

/// The batch of one message, while it grows.
#[derive(Default)]
struct LegacyBatch {
    records: BatchBuilder,
    /// `None` before the first record.
    header: Option<BatchHeader>,
}

impl LegacyBatch {
    /// Adds the messages of a wrapper. Its checksum covers theirs.
    fn push_wrapped(&mut self, wrapper: &LegacyMessage<'_>, plain: &[u8]) -> Option<()> {
        let mut last = 0;
        let mut rest = plain;
        while !rest.is_empty() {
            last = next_entry(&mut rest)?.0;
        }
        // Kafka's rule: some old producers have left a wrapper's offset at 0.
        let is_relative = wrapper.magic == 1 && wrapper.record.offset != 0;
        let base = if is_relative { wrapper.record.offset.checked_sub(last)? } else { 0 };
        let mut rest = plain;
        while let Some((offset, body)) = next_entry(&mut rest) {
            let mut inner = parse(base.checked_add(offset)?, body)?;
            if inner.attributes & CODEC != 0 {
                return None;
            }
            if wrapper.attributes & LOG_APPEND_TIME != 0 {
                inner.record.timestamp = wrapper.record.timestamp;
            }
            self.push(&inner.record)?;
        }
        Some(())
    }

    /// `None` unless the offsets ascend, and the distances fit.
    fn push(&mut self, record: &FetchedRecord<'_>) -> Option<()> {
        let header = self.header.get_or_insert(BatchHeader {
            base_offset: record.offset,
            length: 0,
            leader_epoch: -1,
            crc: 0,
            attributes: 0,
            last_offset_delta: -1,
            base_timestamp: record.timestamp,
            max_timestamp: record.timestamp,
            producer_id: -1,
            producer_epoch: -1,
            base_sequence: -1,
            record_count: 0,
        });
        let distance = i32::try_from(record.offset.checked_sub(header.base_offset)?).ok()?;
        if !(0..i64::MAX).contains(&record.offset) || distance <= header.last_offset_delta {
            return None;
        }
        header.last_offset_delta = distance;
        header.max_timestamp = header.max_timestamp.max(record.timestamp);
        let time_ms = record.timestamp.checked_sub(header.base_timestamp)?;
        let deltas = RecordDeltas { offset: distance.into(), time_ms };
        self.records.push_at(record, deltas, usize::MAX).then_some(())
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::compress::compress;
    use ottla_wire::fetched::PlainBatch;

    use super::*;
    use crate::source::whole_batches;

    const CODECS: [Compression; 3] = [Compression::Gzip, Compression::Snappy, Compression::Lz4];

    /// The offset, the timestamp and the value of a record.
    type SeenRecord = (i64, i64, Option<Vec<u8>>);

    fn sealed(offset: i64, checked: &[u8]) -> Vec<u8> {
        let length = checked.len() as i32 + 4;
        let crc = crc_fast::crc32_iso_hdlc(checked);
        [&offset.to_be_bytes()[..], &length.to_be_bytes(), &crc.to_be_bytes(), checked].concat()
    }

    /// A message with the key `k`. One with a timestamp has the format v1.
    fn message(offset: i64, attributes: u8, time: Option<i64>, value: Option<&[u8]>) -> Vec<u8> {
        let mut checked = vec![time.is_some().into(), attributes];
        checked.extend(time.into_iter().flat_map(i64::to_be_bytes));
        for field in [Some(&b"k"[..]), value] {
            checked.extend(field.map_or(-1, |bytes| bytes.len() as i32).to_be_bytes());
            checked.extend(field.unwrap_or_default());
        }
        sealed(offset, &checked)
    }

    fn wrapper(
        offset: i64,
        codec: Compression,
        flags: u8,
        time: Option<i64>,
        inner: &[Vec<u8>],
    ) -> Vec<u8> {
        let mut packed = compress(codec, None, inner.concat()).unwrap();
        if codec == Compression::Lz4 && time.is_none() {
            packed[6] = XxHash32::oneshot(0, &packed[..6]).to_le_bytes()[1];
        }
        message(offset, codec as u8 | flags, time, Some(&packed))
    }

    fn batches(log: &[u8]) -> Result<Vec<(BatchHeader, Bytes)>, String> {
        whole_batches(&Bytes::copy_from_slice(log)).collect()
    }

    fn records(log: &[u8]) -> Vec<SeenRecord> {
        let mut seen = Vec::new();
        for (_, bytes) in batches(log).unwrap() {
            let plain = PlainBatch::new(&bytes, &mut Scratch::default()).unwrap();
            for record in plain.records().map(Option::unwrap) {
                assert_eq!(record.key, Some(&b"k"[..]));
                seen.push((record.offset, record.timestamp, record.value.map(<[u8]>::to_vec)));
            }
        }
        seen
    }

    #[test]
    fn messages_keep_their_offsets_and_timestamps_wherever_a_fetch_begins_or_ends() {
        let first = message(7, 0, None, Some(b"a"));
        let second = message(9, 0, Some(1_000), None);
        let modern = batches(&message(10, 0, Some(5), Some(b""))).unwrap().remove(0).1;
        let log = [&first[..], &second, &modern].concat();
        let expected = [(7, -1, Some(b"a".to_vec())), (9, 1_000, None), (10, 5, Some(Vec::new()))];
        assert_eq!(records(&log), expected);
        assert_eq!(batches(&log[first.len()..]).unwrap(), batches(&log).unwrap()[1..]);
        for cut in 0..log.len() {
            let whole =
                usize::from(cut >= first.len()) + usize::from(cut >= first.len() + second.len());
            assert_eq!(records(&log[..cut]), expected[..whole], "{cut}");
        }
    }

    #[test]
    fn a_wrapper_keeps_its_codec_and_the_gaps_of_compaction() {
        let inner = |offsets: [i64; 2], times: [Option<i64>; 2]| {
            [0, 1].map(|at| message(offsets[at], 0, times[at], None))
        };
        for codec in CODECS {
            let absolute = wrapper(103, codec, 0, None, &inner([100, 103], [None; 2]));
            assert_eq!(records(&absolute), [(100, -1, None), (103, -1, None)]);
            let relative = inner([1, 4], [Some(50), Some(20)]);
            let created = wrapper(103, codec, 0, Some(50), &relative);
            assert_eq!(records(&created), [(100, 50, None), (103, 20, None)]);
            let appended = wrapper(103, codec, LOG_APPEND_TIME, Some(70), &relative);
            assert_eq!(records(&appended), [(100, 70, None), (103, 70, None)]);
            let header = batches(&appended).unwrap()[0].0;
            assert_eq!((header.compression(), header.max_timestamp), (Ok(codec), 70));
            assert_eq!(header.timestamp_type(), ottla_model::TimestampType::LogAppendTime);
        }
    }

    #[test]
    fn a_wrapper_that_kafka_would_refuse_is_an_error() {
        let one = |offset| message(offset, 0, Some(1), None);
        let gzip = |inner: &[Vec<u8>]| wrapper(9, Compression::Gzip, 0, Some(1), inner);
        let bomb = message(0, 0, Some(1), Some(&vec![0; WRAPPER_BYTES_MAX]));
        for (log, reason) in [
            (gzip(&[]), "wraps no message"),
            (gzip(&[one(1), one(1)]), "malformed"),
            (gzip(&[one(0), one(10)]), "malformed"),
            (gzip(&[one(0), one(i64::MIN)]), "malformed"),
            (gzip(&[gzip(&[one(0)])]), "malformed"),
            (wrapper(9, Compression::Lz4, 0, Some(1), &[bomb]), "decompress to more"),
            (message(9, 4, Some(1), Some(b"")), "no codec 4"),
        ] {
            let error = batches(&log).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn a_flipped_bit_is_found_and_none_causes_a_panic() {
        for (codec, time) in CODECS.into_iter().flat_map(|codec| [(codec, None), (codec, Some(3))])
        {
            let log =
                wrapper(1, codec, 0, time, &[0, 1].map(|at| message(at, 0, time, Some(b"v"))));
            for bit in 0..log.len() * 8 {
                let mut damaged = log.clone();
                damaged[bit / 8] ^= 1 << (bit % 8);
                // The checksum does not cover the offset. With the magic byte 2, that of a batch applies.
                let found = batches(&damaged).unwrap_or_default();
                let is_taken =
                    found.iter().any(|(_, bytes)| ottla_wire::batch::check(bytes).is_ok());
                assert!(bit < 64 || !is_taken, "{bit}");
                let resealed = convert(&sealed(1, &damaged[MAGIC_AT..])).unwrap();
                assert!(
                    resealed.ok().is_none_or(|one| ottla_wire::batch::check(&one.batch).is_ok())
                );
            }
        }
    }

    #[test]
    fn a_response_of_many_wrappers_is_converted_only_in_part() {
        let inner = [message(0, 0, Some(1), Some(&vec![0; 1 << 20]))];
        let log: Vec<_> =
            (1..=40).map(|at| wrapper(at, Compression::Lz4, 0, Some(1), &inner)).collect();
        assert_eq!(batches(&log.concat()).unwrap().len(), crate::limits::CONVERTED_BYTES >> 20);
    }
}

//! Record batches whose records identify them, so that the checker recognises each where it finds
//! it.

use bytes::Bytes;
use ottla_model::{BatchProducer, PartitionId, PartitionIndex, TimestampMs, TopicId, varint};
use ottla_wire::batch::{BATCH_HEADER_BYTES, BatchHeader, parse};
use ottla_wire::verify::{ReceivedBatch, RecordRules, VerifiedBatch};

/// A batch, and one send of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchIdentity {
    /// Its partition. The topic id was bound at the send.
    pub partition: PartitionId,
    /// Its producer.
    pub producer: u64,
    /// Its place in the order of its producer, from 0.
    pub number: u64,
    /// The send. No two sends share one.
    pub send: u64,
    /// How many records it has.
    pub records: i32,
}

impl BatchIdentity {
    /// The number of its first records that a stored batch lacks.
    pub fn cut_from(&self, stored: &BatchHeader) -> i64 {
        i64::from(self.records - stored.record_count)
    }
}

const IDENTITY_BYTES: usize = 16 + 4 + 8 + 8 + 8 + 4;

/// A batch as the write path accepts it.
pub fn build(identity: &BatchIdentity, producer: Option<BatchProducer>) -> VerifiedBatch {
    let bytes = encode(identity, producer, TimestampMs(1_000), 0);
    let received = ReceivedBatch::read(bytes).expect("built as the format says");
    received.with_unchecked_records(&RecordRules::NONE).expect("nothing is asked of it")
}

/// A batch as a producer sends it. The last record's value is the identity, repeated until it has
/// `value_bytes_min`; the others are empty, and a merge may cut them off at a log start.
pub fn encode(
    identity: &BatchIdentity,
    producer: Option<BatchProducer>,
    time: TimestampMs,
    value_bytes_min: usize,
) -> Bytes {
    let mut value = Vec::new();
    value.extend(identity.partition.topic.0.to_le_bytes());
    value.extend(identity.partition.index.0.to_le_bytes());
    value.extend(identity.producer.to_le_bytes());
    value.extend(identity.number.to_le_bytes());
    value.extend(identity.send.to_le_bytes());
    value.extend(identity.records.to_le_bytes());
    // Batches of all lengths, so that a position that is off by one batch shows.
    value.resize(IDENTITY_BYTES + (identity.send % 23) as usize, 0xa5);
    let mut bytes = vec![0; BATCH_HEADER_BYTES];
    (0..identity.records - 1).for_each(|delta| push_record(&mut bytes, delta, &[]));
    push_record(&mut bytes, identity.records - 1, &value.repeat(1 + value_bytes_min / value.len()));

    let length = (bytes.len() - 12) as i32;
    let mut put = |at: usize, field: &[u8]| bytes[at..at + field.len()].copy_from_slice(field);
    let (id, epoch, sequence) =
        producer.map_or((-1, -1, -1), |p| (p.id.0, p.epoch.0, p.base_sequence.0));
    put(8, &length.to_be_bytes());
    put(12, &(-1i32).to_be_bytes());
    put(16, &[2]);
    put(23, &(identity.records - 1).to_be_bytes());
    put(27, &time.0.to_be_bytes());
    put(35, &time.0.to_be_bytes());
    put(43, &id.to_be_bytes());
    put(51, &epoch.to_be_bytes());
    put(53, &sequence.to_be_bytes());
    put(57, &identity.records.to_be_bytes());
    let crc = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    Bytes::from(bytes)
}

/// Appends a record without key and headers. See `ottla_wire::records` for the format.
fn push_record(out: &mut Vec<u8>, offset_delta: i32, value: &[u8]) {
    let mut record = vec![0, 0];
    varint::put_signed(&mut record, i64::from(offset_delta));
    varint::put_signed(&mut record, -1);
    varint::put_signed(&mut record, value.len() as i64);
    record.extend(value);
    record.push(0);
    varint::put_signed(out, record.len() as i64);
    out.extend(record);
}

/// The value of a batch's last record: behind six fields, of which two lengths and the offset may
/// be long. The length of each empty record has one byte.
fn last_value(body: &[u8], records: i32) -> &[u8] {
    let mut at = (1..records)
        .fold(0, |at, _| at + 1 + body.get(at).map_or(0, |length| usize::from(length / 2)));
    for field in 0..6 {
        // The attributes are a byte, all others varints.
        while field != 1 && body.get(at).is_some_and(|byte| *byte >= 0x80) {
            at += 1;
        }
        at += 1;
    }
    body.get(at..).unwrap_or_default()
}

/// Reads a batch back; an error says how it differs from what was built.
pub fn read(bytes: &[u8]) -> Result<BatchIdentity, String> {
    let header = parse(bytes).map_err(|error| error.to_string())?;
    let value =
        last_value(bytes.get(BATCH_HEADER_BYTES..).unwrap_or_default(), header.record_count);
    if crc32c::crc32c(bytes.get(21..).unwrap_or_default()) != header.crc
        || value.len() < IDENTITY_BYTES
    {
        return Err("a batch is damaged".to_owned());
    }
    let u64_at = |at: usize| u64::from_le_bytes(value[at..at + 8].try_into().expect("8 bytes"));
    let i32_at = |at: usize| i32::from_le_bytes(value[at..at + 4].try_into().expect("4 bytes"));
    let topic = u128::from_le_bytes(value[..16].try_into().expect("16 bytes"));
    Ok(BatchIdentity {
        partition: PartitionId { topic: TopicId(topic), index: PartitionIndex(i32_at(16)) },
        producer: u64_at(20),
        number: u64_at(28),
        send: u64_at(36),
        records: i32_at(44),
    })
}

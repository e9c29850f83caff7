//! The records of fetched batches, within a bound on their memory after decompression.

use ottla_control_api::PartitionBounds;
use ottla_service::ServiceErrorKind;
use ottla_service::records::{Compression, RecordHeader};
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::PlainBatch;
use ottla_wire::fetched_batches::FetchedBatches;

use super::reader::{LogFetch, LogFetchError};
use crate::limits::{DECODED_BATCH_BYTES_MAX, DECODED_BYTES, HEADERS_MAX, PLAIN_BATCH_BYTES_MAX};
use crate::messages::LogRecord;

/// The batches of one partition in a response.
pub(super) struct EncodedFetch {
    pub offset: i64,
    pub bounds: PartitionBounds,
    pub batches: FetchedBatches,
}

/// The batches of all partitions of a response.
pub(super) struct EncodedFetches(pub Vec<Result<EncodedFetch, ServiceErrorKind>>);

/// The records of all partitions of a response.
pub(super) struct DecodedFetches {
    pub partitions: Vec<Result<LogFetch, LogFetchError>>,
    /// The memory of all records, and the part that the first batch has of it.
    pub bytes: usize,
    pub first_batch_bytes: usize,
}

impl EncodedFetches {
    pub fn bytes(&self) -> usize {
        self.0.iter().flatten().map(|fetch| fetch.batches.bytes.len()).sum()
    }

    pub fn is_compressed(&self) -> bool {
        let mut batches =
            self.0.iter().flatten().flat_map(|fetch| fetch.batches.iter().map_while(Result::ok));
        batches.any(|batch| !matches!(batch.header.compression(), Ok(Compression::None)))
    }

    /// Decodes batches as far as their records fit `room`. `None`: not even the first batch fits.
    pub fn decode(&self, room: usize) -> Option<DecodedFetches> {
        let mut decoding = BatchDecoding { room, ..BatchDecoding::default() };
        let mut partitions = Vec::new();
        for fetch in &self.0 {
            partitions.push(match fetch {
                Ok(fetch) => decoding.decode(fetch),
                Err(kind) => Err(LogFetchError::Refused(*kind)),
            });
            if decoding.lacks_room && decoding.bytes == 0 {
                return None;
            }
        }
        let BatchDecoding { bytes, first_batch_bytes, .. } = decoding;
        Some(DecodedFetches { partitions, bytes, first_batch_bytes })
    }
}

/// The memory of the records of one fetch so far.
#[derive(Default)]
struct BatchDecoding {
    scratch: Scratch,
    room: usize,
    bytes: usize,
    first_batch_bytes: usize,
    /// A batch was not decoded, and may be readable with more room. A later fetch begins with it.
    lacks_room: bool,
}

impl BatchDecoding {
    fn decode(&mut self, fetch: &EncodedFetch) -> Result<LogFetch, LogFetchError> {
        let mut decoded =
            LogFetch { records: Vec::new(), bytes: 0, next: fetch.offset, bounds: fetch.bounds };
        let before = self.bytes;
        for batch in fetch.batches.iter() {
            let batch = batch.map_err(|_| LogFetchError::Refused(ServiceErrorKind::Corrupt))?;
            let left = self.room - self.bytes;
            // A batch like the first one would be decompressed in vain.
            if self.bytes >= DECODED_BYTES || left < self.first_batch_bytes {
                break;
            }
            let end = batch.end();
            if batch.is_visible() {
                match self.records(batch.bytes, decoded.next) {
                    Ok(records) => decoded.records.extend(records),
                    // The next fetch begins with this batch.
                    Err(_) if decoded.next > fetch.offset => break,
                    Err(_) if left < DECODED_BATCH_BYTES_MAX => {
                        self.lacks_room = true;
                        break;
                    }
                    Err(reason) => return Err(LogFetchError::Unreadable { end, reason }),
                }
            }
            decoded.next = decoded.next.max(end);
        }
        decoded.bytes = self.bytes - before;
        Ok(decoded)
    }

    /// The records of a batch from an offset on.
    fn records(&mut self, batch: &[u8], from: i64) -> Result<Vec<LogRecord>, String> {
        let left = self.room - self.bytes;
        let plain = PlainBatch::within(batch, left.min(PLAIN_BATCH_BYTES_MAX), &mut self.scratch);
        let plain = plain.map_err(|error| error.to_string())?;
        let left = left.checked_sub(plain.plain_bytes()).ok_or("the batch is too large")?;
        let share = |part: &[u8]| plain.share(part);
        let mut bytes = 0;
        let mut records = Vec::new();
        for record in plain.records_within(HEADERS_MAX) {
            let record = record.ok_or("a record is malformed")?;
            bytes += size_of::<LogRecord>() + record.headers.len() * size_of::<RecordHeader>();
            if bytes > left.min(PLAIN_BATCH_BYTES_MAX) {
                return Err("the batch has too many records or headers".to_owned());
            }
            if record.offset >= from {
                records.push(LogRecord {
                    offset: record.offset,
                    timestamp: record.timestamp,
                    key: record.key.map(share),
                    value: record.value.map(share),
                    headers: record
                        .headers
                        .iter()
                        .map(|(name, value)| (share(name), value.map(share)))
                        .collect(),
                });
            }
        }
        if self.bytes == 0 {
            self.first_batch_bytes = bytes + plain.plain_bytes();
        }
        self.bytes += bytes + plain.plain_bytes();
        Ok(records)
    }
}

//! Committed records by offset.

use std::time::Duration;

use ottla_control_api::PartitionBounds;
use ottla_env::delay;
use ottla_model::TopicId;
use ottla_service::records::{Compression, RecordHeader, is_transient};
use ottla_service::{
    BatchRead, ClientChannel, ClientTopic, IsolationLevel, ServiceErrorKind, TopicKey,
    WantedPartition,
};
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::PlainBatch;
use ottla_wire::fetched_batches::FetchedBatches;
use tokio::time::Instant;

use super::PipelineAccess;
use crate::error::{PipelineError, PipelineResult};
use crate::limits::{
    DECODED_BYTES, DECODED_IN_PLACE_BYTES, FETCH_BYTES, HEADERS_MAX, PARTITION_FETCH_BYTES,
    PLAIN_BATCH_BYTES_MAX, READ_PAUSE, REQUEST_TIMEOUT,
};
use crate::messages::LogRecord;

/// The next offset to read in a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InputPosition {
    /// As the reader sees it.
    pub topic: TopicId,
    pub partition: i32,
    pub offset: i64,
}

/// The result of a fetch in one partition.
#[derive(Debug)]
pub(crate) struct LogFetch {
    pub records: Vec<LogRecord>,
    /// The offset of the next fetch.
    pub next: i64,
    pub bounds: PartitionBounds,
}

/// Why a partition was not read.
#[derive(Debug)]
pub(crate) enum LogFetchError {
    Refused(ServiceErrorKind),
    /// Its next batch, which ends before this offset, cannot be decoded.
    Unreadable {
        end: i64,
        reason: String,
    },
}

/// The batches of one partition in a response.
struct EncodedFetch {
    offset: i64,
    bounds: PartitionBounds,
    batches: FetchedBatches,
}

/// One sequence of fetches.
pub(crate) struct LogReader<'a> {
    access: PipelineAccess<'a>,
    channel: ClientChannel,
}

impl<'a> LogReader<'a> {
    pub fn new(access: PipelineAccess<'a>) -> Self {
        Self { access, channel: access.service.open_channel(access.caller) }
    }

    /// Reads partitions, which share the bytes in this order. It waits until one has records.
    pub async fn fetch(
        &mut self,
        positions: &[InputPosition],
        max_wait: Duration,
    ) -> Vec<Result<LogFetch, LogFetchError>> {
        let PipelineAccess { service, caller, .. } = self.access;
        let read = BatchRead {
            partitions: positions.iter().map(wanted_partition).collect(),
            max_wait,
            max_bytes: FETCH_BYTES,
            isolation: IsolationLevel::ReadCommitted,
        };
        let Ok(result) = service.read_batches(caller, &mut self.channel, read).await else {
            return positions
                .iter()
                .map(|_| Err(LogFetchError::Refused(ServiceErrorKind::TimedOut)))
                .collect();
        };
        if !result.pause.is_zero() {
            delay(result.pause.min(max_wait.max(READ_PAUSE))).await;
        }
        let mut fetched = Vec::new();
        for (position, read) in positions.iter().zip(result.partitions) {
            fetched.push(read.map_err(LogFetchError::Refused).map(|read| EncodedFetch {
                offset: position.offset,
                bounds: read.bounds,
                batches: read.records.joined(),
            }));
        }
        let bytes: usize = fetched.iter().flatten().map(|fetch| fetch.batches.bytes.len()).sum();
        match bytes > DECODED_IN_PLACE_BYTES || fetched.iter().flatten().any(is_compressed) {
            true => service.work_for(caller, move || decode_all(fetched)).await,
            false => decode_all(fetched),
        }
    }

    /// The next records of one partition that has some. It repeats a fetch that can succeed later.
    pub async fn read(
        &mut self,
        topic: &ClientTopic,
        partition: i32,
        offset: i64,
    ) -> PipelineResult<LogFetch> {
        let position = InputPosition { topic: topic.client_id(), partition, offset };
        let action =
            || format!("read the topic {}, partition {partition}, at offset {offset}", topic.name);
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        while Instant::now() < deadline {
            match self.fetch(&[position], READ_PAUSE).await.remove(0) {
                Ok(fetch) if fetch.next > offset => return Ok(fetch),
                Ok(_) => {}
                Err(LogFetchError::Refused(kind)) if is_transient(kind) => {}
                Err(LogFetchError::Refused(kind)) => {
                    return Err(PipelineError::during(&action(), kind));
                }
                Err(LogFetchError::Unreadable { reason, .. }) => {
                    return Err(PipelineError::conflict(format!("cannot {}: {reason}", action())));
                }
            }
            delay(READ_PAUSE).await;
        }
        Err(PipelineError::during(&action(), ServiceErrorKind::TimedOut))
    }

    /// Visits the records in a range of committed offsets, in order.
    pub async fn scan(
        &mut self,
        topic: &ClientTopic,
        partition: i32,
        offsets: std::ops::Range<i64>,
        visit: &mut (dyn FnMut(LogRecord) + Send),
    ) -> PipelineResult<()> {
        let mut offset = offsets.start;
        while offset < offsets.end {
            let fetch = self.read(topic, partition, offset).await?;
            fetch
                .records
                .into_iter()
                .filter(|record| record.offset < offsets.end)
                .for_each(&mut *visit);
            offset = fetch.next;
        }
        Ok(())
    }
}

fn wanted_partition(position: &InputPosition) -> (TopicKey<'static>, WantedPartition) {
    let InputPosition { topic, partition, offset } = *position;
    (
        TopicKey::Id(topic),
        WantedPartition { index: partition, offset, max_bytes: PARTITION_FETCH_BYTES },
    )
}

fn is_compressed(fetch: &EncodedFetch) -> bool {
    let mut batches = fetch.batches.iter().map_while(Result::ok);
    batches.any(|batch| !matches!(batch.header.compression(), Ok(Compression::None)))
}

fn decode_all(
    fetched: Vec<Result<EncodedFetch, LogFetchError>>,
) -> Vec<Result<LogFetch, LogFetchError>> {
    let mut decoder = BatchDecoding::default();
    fetched.into_iter().map(|fetch| decoder.decode(&fetch?)).collect()
}

/// The memory of the records of one fetch so far.
#[derive(Default)]
struct BatchDecoding {
    scratch: Scratch,
    bytes: usize,
}

impl BatchDecoding {
    fn decode(&mut self, fetch: &EncodedFetch) -> Result<LogFetch, LogFetchError> {
        let mut decoded =
            LogFetch { records: Vec::new(), next: fetch.offset, bounds: fetch.bounds };
        for batch in fetch.batches.iter() {
            let batch = batch.map_err(|_| LogFetchError::Refused(ServiceErrorKind::Corrupt))?;
            if self.bytes >= DECODED_BYTES {
                break;
            }
            let end = batch.end();
            if batch.is_visible() {
                match self.records(batch.bytes, decoded.next) {
                    Ok(records) => decoded.records.extend(records),
                    // The next fetch begins with this batch.
                    Err(_) if decoded.next > fetch.offset => break,
                    Err(reason) => return Err(LogFetchError::Unreadable { end, reason }),
                }
            }
            decoded.next = decoded.next.max(end);
        }
        Ok(decoded)
    }

    /// The records of a batch from an offset on.
    fn records(&mut self, batch: &[u8], from: i64) -> Result<Vec<LogRecord>, String> {
        let plain = PlainBatch::within(batch, PLAIN_BATCH_BYTES_MAX, &mut self.scratch);
        let plain = plain.map_err(|error| error.to_string())?;
        let share = |part: &[u8]| plain.share(part);
        let mut bytes = 0;
        let mut records = Vec::new();
        for record in plain.records_within(HEADERS_MAX) {
            let record = record.ok_or("a record is malformed")?;
            bytes += size_of::<LogRecord>() + record.headers.len() * size_of::<RecordHeader>();
            if bytes > PLAIN_BATCH_BYTES_MAX {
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
        self.bytes += bytes + plain.plain_bytes();
        Ok(records)
    }
}

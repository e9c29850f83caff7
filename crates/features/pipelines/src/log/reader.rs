//! Committed records by offset.

use std::time::Duration;

use ottla_control_api::PartitionBounds;
use ottla_env::delay;
use ottla_jobs::{JobMemoryAccount, JobReservation};
use ottla_model::TopicId;
use ottla_service::records::is_transient;
use ottla_service::{
    BatchRead, ClientChannel, ClientTopic, IsolationLevel, ServiceErrorKind, TopicKey,
    WantedPartition,
};
use tokio::time::Instant;

use super::PipelineAccess;
use super::decoding::{DecodedFetches, EncodedFetch, EncodedFetches};
use super::read_memory::ReadMemory;
use crate::error::{PipelineError, PipelineResult};
use crate::limits::{
    DECODED_BATCH_BYTES_MAX, DECODED_BYTES, DECODED_IN_PLACE_BYTES, FETCH_BYTES,
    PARTITION_FETCH_BYTES, READ_PAUSE, REQUEST_TIMEOUT,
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
    /// The memory of those records.
    pub bytes: usize,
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

/// The memory of the records of a fetch, and of the writes that they will cause.
pub(crate) struct ReadReservation {
    pub reservation: JobReservation,
    /// The part that the records have.
    pub decoded_bytes: usize,
}

/// One sequence of fetches.
pub(crate) struct LogReader<'a> {
    access: PipelineAccess<'a>,
    channel: ClientChannel,
    /// `None` for an administrator, whose reads are bounded by their turns.
    memory: Option<ReadMemory>,
    /// The memory of the last fetch's records.
    decoded_bytes: usize,
}

impl<'a> LogReader<'a> {
    /// The reader of an administrator.
    pub fn new(access: PipelineAccess<'a>) -> Self {
        let channel = access.service.open_channel(access.caller);
        Self { access, channel, memory: None, decoded_bytes: 0 }
    }

    /// The reader of an engine. It holds the memory of each fetch until the next one, or until [`Self::take_memory`].
    pub fn within(access: PipelineAccess<'a>, account: &JobMemoryAccount) -> Self {
        Self { memory: Some(ReadMemory::new(account)), ..Self::new(access) }
    }

    /// The memory of the last fetch.
    pub fn take_memory(&mut self) -> Option<ReadReservation> {
        let reservation = self.memory.as_mut()?.reservation.take();
        Some(ReadReservation {
            reservation,
            decoded_bytes: std::mem::take(&mut self.decoded_bytes),
        })
    }

    /// Reads partitions, which share the bytes in this order. It waits until one has records.
    ///
    /// `is_behind`: one of them is known to have records, so their memory is reserved first.
    pub async fn fetch(
        &mut self,
        positions: &[InputPosition],
        max_wait: Duration,
        is_behind: bool,
    ) -> Vec<Result<LogFetch, LogFetchError>> {
        drop(self.take_memory());
        let mut expected = is_behind.then_some(FETCH_BYTES);
        let (fetches, pause) = loop {
            let (max_bytes, max_wait) = match (&mut self.memory, expected) {
                (Some(memory), Some(bytes)) => (memory.reserve(bytes).await, Duration::ZERO),
                (Some(memory), None) => (memory.unreserved_fetch_bytes(), max_wait),
                (None, _) => (FETCH_BYTES, max_wait),
            };
            let (fetches, pause) = self.read_batches(positions, max_bytes, max_wait).await;
            let memory = self.memory.as_mut().filter(|_| expected.is_none());
            if memory.is_none_or(|memory| memory.try_reserve(fetches.bytes())) {
                break (fetches, pause);
            }
            // The batches are read again after the wait. All engines of a node could be waiting with theirs.
            expected = Some(fetches.bytes());
        };
        let decoded = self.decode(fetches).await;
        self.decoded_bytes = decoded.bytes;
        if !pause.is_zero() {
            delay(pause.min(max_wait.max(READ_PAUSE))).await;
        }
        decoded.partitions
    }

    /// Returns the batches, and the pause that the caller's quotas ask for.
    async fn read_batches(
        &mut self,
        positions: &[InputPosition],
        max_bytes: usize,
        max_wait: Duration,
    ) -> (EncodedFetches, Duration) {
        let PipelineAccess { service, caller, .. } = self.access;
        let read = BatchRead {
            partitions: positions.iter().map(wanted_partition).collect(),
            max_wait,
            max_bytes,
            isolation: IsolationLevel::ReadCommitted,
        };
        let Ok(result) = service.read_batches(caller, &mut self.channel, read).await else {
            let refused = positions.iter().map(|_| Err(ServiceErrorKind::TimedOut));
            return (EncodedFetches(refused.collect()), Duration::ZERO);
        };
        let fetches = positions.iter().zip(result.partitions).map(|(position, read)| {
            read.map(|read| EncodedFetch {
                offset: position.offset,
                bounds: read.bounds,
                batches: read.records.joined(),
            })
        });
        (EncodedFetches(fetches.collect()), result.pause)
    }

    async fn decode(&mut self, mut fetches: EncodedFetches) -> DecodedFetches {
        let PipelineAccess { service, caller, .. } = self.access;
        let bytes = fetches.bytes();
        let is_light = bytes <= DECODED_IN_PLACE_BYTES && !fetches.is_compressed();
        loop {
            // The memory goes with the work, which runs to its end although the engine is cancelled.
            let mut memory = self.memory.take();
            let work = move || {
                let decoded = match &mut memory {
                    Some(memory) => memory.decode(&fetches),
                    None => fetches.decode(DECODED_BYTES + DECODED_BATCH_BYTES_MAX),
                };
                (memory, decoded.ok_or(fetches))
            };
            let (memory, decoded) =
                if is_light { work() } else { service.work_for(caller, work).await };
            self.memory = memory;
            match decoded {
                Ok(decoded) => return decoded,
                Err(undecoded) => fetches = undecoded,
            }
            self.memory
                .as_mut()
                .expect("an administrator has room for every batch")
                .enlarge(bytes)
                .await;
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
            match self.fetch(&[position], READ_PAUSE, true).await.remove(0) {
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
            drop(self.take_memory());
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

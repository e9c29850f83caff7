//! The records at some positions, as one page.

use std::time::Duration;

use ottla_control_api::PartitionBounds;
use ottla_http_server::{HttpError, HttpResult};
use ottla_model::{ClientName, Offset, PartitionId};
use ottla_service::budgets::Reservation;
use ottla_service::records::is_transient;
use ottla_service::{
    BatchRead, Caller, ClientChannel, FetchedRecords, IsolationLevel, PartitionRead,
    ServiceErrorKind as Kind, TopicKey, WantedPartition,
};
use tokio::time::{Instant, timeout};

use super::collector::{CollectedRecord, RecordCollector};
use crate::errors::{KAFKA_ERROR, failure, of_topic, unavailable};
use crate::limits::{
    ASKED_PAGE_GROWTH, FETCH_BYTES, PAGE_BYTES_MAX, PAGE_BYTES_MIN, PAGE_GROWTH, PAGE_MEMORY_WAIT,
    PRESSED_PAGES_SHARE, RETRY_PAUSE,
};
use crate::state::RestBackend;

/// The next offset of a reader in a partition.
#[derive(Clone, Debug)]
pub struct ReadPosition {
    pub topic: ClientName,
    /// With the id of that name: an alias has its own.
    pub partition: PartitionId,
    pub offset: Offset,
}

/// The limits of one page.
#[derive(Clone, Copy, Debug)]
pub struct PageTerms {
    /// The end of the wait for records. They are looked for once in any case.
    pub until: Instant,
    pub isolation: IsolationLevel,
    pub records_max: usize,
    /// The bytes of keys and values. The first record may have more.
    pub data_bytes_max: usize,
}

/// The state of a partition behind its records in a page.
#[derive(Clone, Debug)]
pub enum PartitionEnd {
    /// It was read up to `next`. Offsets without a visible record are passed.
    Read { next: Offset, bounds: PartitionBounds },
    /// The position is outside of it.
    OutOfRange,
    /// Its topic is deleted.
    Deleted,
    /// It was not read, for a reason that passes.
    Postponed,
    /// The batch at the position is damaged.
    Damaged(HttpError),
}

/// The records of one response, which ascend in each partition.
pub struct CollectedPage {
    pub records: Vec<CollectedRecord>,
    /// One for each position.
    pub ends: Vec<PartitionEnd>,
    /// The memory of its JSON.
    pub memory: Reservation,
}

/// Reads the pages of one reader, one at a time.
pub struct PageFetcher {
    backend: RestBackend,
    channel: ClientChannel,
    /// The number of fetches. Each begins with another partition, so that a busy one starves none.
    fetches: usize,
}

/// The fetched batches of one partition.
struct SourceBatches {
    source: usize,
    position: ReadPosition,
    records: FetchedRecords,
}

impl PageFetcher {
    pub fn new(backend: &RestBackend, caller: &Caller) -> Self {
        Self { backend: backend.clone(), channel: backend.service.open_channel(caller), fetches: 0 }
    }

    /// Fetches once from at least one position. The page may be empty before the end of the wait. Cancel safe.
    pub async fn fetch(
        &mut self,
        caller: &Caller,
        positions: &[ReadPosition],
        terms: PageTerms,
    ) -> HttpResult<CollectedPage> {
        self.fetches = (self.fetches + 1) % positions.len().max(1);
        let order = (self.fetches..positions.len()).chain(0..self.fetches);
        let wanted = order.clone().map(|source| {
            let ReadPosition { partition, offset, .. } = positions[source];
            let max_bytes = FETCH_BYTES as i32;
            (
                TopicKey::Id(partition.topic),
                WantedPartition { index: partition.index.0, offset: offset.0, max_bytes },
            )
        });
        let max_wait = terms.until.saturating_duration_since(Instant::now());
        let read = BatchRead {
            partitions: wanted.collect(),
            max_wait,
            max_bytes: FETCH_BYTES.min(terms.data_bytes_max.max(1)),
            isolation: terms.isolation,
        };
        // This broker serves all partitions, also right after a change of the brokers.
        let caller = Caller { connected: Instant::now(), ..caller.clone() };
        let result = self.backend.service.read_batches(&caller, &mut self.channel, read).await;
        let result = result.map_err(|_| no_memory())?;
        let mut ends = vec![PartitionEnd::Postponed; positions.len()];
        let mut fetched = Vec::new();
        for (source, outcome) in order.zip(result.partitions) {
            let position = &positions[source];
            ends[source] = match outcome {
                // A fetch that has to pause has no offsets.
                Ok(_) if !result.pause.is_zero() => PartitionEnd::Postponed,
                Ok(PartitionRead { bounds, records }) => {
                    if records.length > 0 {
                        fetched.push(SourceBatches { source, position: position.clone(), records });
                    }
                    PartitionEnd::Read { next: position.offset, bounds }
                }
                Err(kind) => end_after(kind, position)?,
            };
        }
        if fetched.is_empty() {
            if ends.iter().any(|end| matches!(end, PartitionEnd::Postponed)) {
                ottla_env::delay(result.pause.min(max_wait).max(RETRY_PAUSE)).await;
            }
            let memory = self.backend.pages.charge(caller.key(), 0);
            return Ok(CollectedPage { records: Vec::new(), ends, memory });
        }
        let stored_bytes = fetched.iter().map(|batches| batches.records.length).sum();
        let memory =
            reserve_page(&self.backend, &caller, page_bytes(&self.backend, stored_bytes, terms))
                .await?;
        let collector =
            RecordCollector::new(terms.records_max, terms.data_bytes_max, memory.bytes());
        let collecting = move || collect(fetched, collector, ends, memory);
        Ok(self.backend.convert(&caller, None, collecting).await)
    }
}

/// The memory for a page whose batches have these bytes. Pages are short while many are unread, so that it takes
/// hundreds of stalled readers to hold up the others.
fn page_bytes(backend: &RestBackend, stored_bytes: usize, terms: PageTerms) -> usize {
    let asked = Some(terms.data_bytes_max).filter(|bytes| *bytes < usize::MAX).unwrap_or(0);
    let asked = asked.saturating_mul(2).min(stored_bytes.saturating_mul(ASKED_PAGE_GROWTH));
    match backend.pages.used() > backend.pages.total() / PRESSED_PAGES_SHARE {
        true => PAGE_BYTES_MIN,
        false => stored_bytes.saturating_mul(PAGE_GROWTH).max(asked).saturating_add(PAGE_BYTES_MIN),
    }
}

/// Waits for the memory of a page.
pub async fn reserve_page(
    backend: &RestBackend,
    caller: &Caller,
    bytes: usize,
) -> HttpResult<Reservation> {
    let reserved = backend.pages.reserve(caller.key(), bytes.min(PAGE_BYTES_MAX));
    timeout(PAGE_MEMORY_WAIT, reserved).await.ok().and_then(Result::ok).ok_or_else(no_memory)
}

fn no_memory() -> HttpError {
    unavailable("too many responses with records are unread; read them, and retry")
}

fn end_after(kind: Kind, position: &ReadPosition) -> HttpResult<PartitionEnd> {
    match kind {
        Kind::OffsetOutOfRange => Ok(PartitionEnd::OutOfRange),
        Kind::UnknownTopic | Kind::UnknownTopicId => Ok(PartitionEnd::Deleted),
        Kind::Corrupt => Ok(damaged(position, "the object is corrupt")),
        _ if is_transient(kind) => Ok(PartitionEnd::Postponed),
        _ => Err(of_topic(position.topic.as_str(), kind)),
    }
}

fn damaged(position: &ReadPosition, reason: &str) -> PartitionEnd {
    let ReadPosition { topic, partition, offset } = position;
    let message = format!(
        "topic {topic}, partition {}: cannot read the batch at offset {}: {reason}",
        partition.index, offset.0
    );
    PartitionEnd::Damaged(failure(KAFKA_ERROR, message))
}

fn collect(
    fetched: Vec<SourceBatches>,
    mut collector: RecordCollector,
    mut ends: Vec<PartitionEnd>,
    memory: Reservation,
) -> CollectedPage {
    for batches in fetched {
        let end = &mut ends[batches.source];
        let PartitionEnd::Read { next, .. } = end else { continue };
        // The records before a damaged batch are delivered. The next fetch begins with it.
        if let Err(reason) = collect_partition(&batches, &mut collector, next)
            && *next == batches.position.offset
        {
            *end = damaged(&batches.position, &reason);
        }
    }
    CollectedPage { records: collector.records, ends, memory }
}

/// Adds the records of one partition, and moves `next` behind them.
fn collect_partition(
    batches: &SourceBatches,
    collector: &mut RecordCollector,
    next: &mut Offset,
) -> Result<(), String> {
    if collector.is_full() {
        return Ok(());
    }
    for batch in batches.records.joined().iter() {
        let batch = batch.map_err(|error| error.to_string())?;
        if batch.is_visible() {
            let from = *next;
            let count_before = collector.records.len();
            match collector.add_batch(batches.source, batch.bytes, |offset| offset >= from) {
                Ok(None) => {}
                Ok(Some(first_unfit)) => {
                    *next = first_unfit;
                    return Ok(());
                }
                Err(error) => {
                    collector.records.truncate(count_before);
                    return Err(error.to_string());
                }
            }
        }
        *next = Offset(batch.end()).max(*next);
    }
    Ok(())
}

impl PageTerms {
    /// No limits but those of every page.
    pub fn waiting(wait: Duration, isolation: IsolationLevel) -> Self {
        let until = Instant::now() + wait;
        Self { until, isolation, records_max: usize::MAX, data_bytes_max: usize::MAX }
    }
}

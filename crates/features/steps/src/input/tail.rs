//! Fetches the records that no step has yet.
//!
//! A fetch outlives the reader that began it. Cancelling it at each commit would cost a connection for each step.

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::sync::Arc;

use ottla_library::ranges::{FetchedRange, RangeFetcher, RangeToFetch, RangeTopic};
use ottla_library::{Error, ErrorKind, Ottla, Result, Start, StoredRecord};
use ottla_model::{PartitionId, TopicId};

use super::ledger::StepLedger;
use crate::config::StepInputConfig;
use crate::documents::{InputTopics, TopicStarts};
use crate::limits::PARTITIONS_MAX;
use crate::store::{ALIAS_LOST, EndpointName};

type TailFetch = Pin<Box<dyn Future<Output = (TailCursor, Result<Vec<TailChunk>>)> + Send>>;

/// The next records of one partition.
struct TailChunk {
    partition: PartitionId,
    records: VecDeque<StoredRecord>,
    /// The offset behind them, and behind the markers that follow.
    next: i64,
    /// The deleted offsets before `next`. Such a chunk has no records.
    skipped: u64,
}

pub(super) struct InputTail {
    /// It starts when it is first polled.
    fetch: TailFetch,
    /// The rest of the last fetch.
    ready: VecDeque<TailChunk>,
}

impl InputTail {
    pub fn new(
        ottla: &Ottla,
        endpoint: EndpointName,
        ledger: &StepLedger,
        config: &StepInputConfig,
    ) -> Self {
        let cursor = TailCursor {
            endpoint,
            fetcher: RangeFetcher::new(ottla, &config.topics[0]),
            topics: ledger.topics.clone(),
            positions: ledger.positions.clone(),
            last_served: None,
            skips_deleted: config.skips_deleted,
        };
        Self { fetch: cursor.into_fetch(), ready: VecDeque::new() }
    }

    /// Fetches once, unless records are ready.
    pub async fn fetch(&mut self) -> Result<()> {
        if self.ready.is_empty() {
            let (cursor, chunks) = self.fetch.as_mut().await;
            self.fetch = cursor.into_fetch();
            self.ready = chunks?.into();
        }
        Ok(())
    }

    /// Moves the next records of one partition into the open step, and returns them.
    pub fn take(&mut self, ledger: &mut StepLedger) -> Vec<StoredRecord> {
        let Some(mut chunk) = self.ready.pop_front() else { return Vec::new() };
        let count = ledger.room.min(chunk.records.len() as u64) as usize;
        let records: Vec<StoredRecord> = chunk.records.drain(..count).collect();
        let next = chunk.records.front().map_or(chunk.next, |record| record.offset);
        ledger.append(chunk.partition, &records, next);
        ledger.skipped = ledger.skipped.saturating_add(chunk.skipped);
        if !chunk.records.is_empty() {
            self.ready.push_back(chunk);
        }
        records
    }
}

/// The positions behind all fetched records.
struct TailCursor {
    endpoint: EndpointName,
    fetcher: RangeFetcher,
    topics: InputTopics,
    positions: BTreeMap<PartitionId, i64>,
    /// The next fetch begins behind this partition, so that a busy one starves none.
    last_served: Option<PartitionId>,
    skips_deleted: bool,
}

impl TailCursor {
    fn into_fetch(mut self) -> TailFetch {
        Box::pin(async move {
            let chunks = self.fetch().await;
            (self, chunks)
        })
    }

    /// A failure moves no position.
    async fn fetch(&mut self) -> Result<Vec<TailChunk>> {
        if self.fetcher.is_look_up_due() {
            self.add_new_partitions().await?;
        }
        let ranges = self.positions.iter().map(|(partition, position)| RangeToFetch {
            topic: Arc::clone(&self.topics[&partition.topic].name),
            client_id: self.topics[&partition.topic].client_id,
            partition: *partition,
            offsets: *position..i64::MAX,
        });
        let mut ranges: Vec<RangeToFetch> = ranges.collect();
        let served = ranges.partition_point(|range| Some(range.partition) <= self.last_served);
        ranges.rotate_left(served);
        let fetched = self.fetcher.fetch(&ranges, usize::MAX).await?;
        let mut chunks = Vec::new();
        for (range, fetched) in ranges.iter().zip(fetched) {
            let partition = range.partition;
            let chunk = match fetched {
                FetchedRange::Records { next, .. } if next == range.offsets.start => continue,
                FetchedRange::Records { records, next } => {
                    TailChunk { partition, records: records.into(), next, skipped: 0 }
                }
                FetchedRange::OutOfRange => {
                    let next = self.pass_deleted(range).await?;
                    let skipped = next.abs_diff(range.offsets.start);
                    TailChunk { partition, records: VecDeque::new(), next, skipped }
                }
                FetchedRange::TopicDeleted => {
                    let known = &self.topics[&partition.topic];
                    return Err(deleted(&self.endpoint, partition.topic, known));
                }
            };
            chunks.push(chunk);
        }
        for chunk in &chunks {
            self.positions.insert(chunk.partition, chunk.next);
            self.last_served = Some(chunk.partition);
        }
        Ok(chunks)
    }

    async fn add_new_partitions(&mut self) -> Result<()> {
        let mut partitions = Vec::new();
        for (id, known) in &self.topics {
            let topic = same_topic(&self.endpoint, &mut self.fetcher, *id, known).await?;
            partitions.extend(topic.partition_ids());
        }
        check_partitions(&self.endpoint, partitions.len())?;
        for partition in partitions {
            self.positions.entry(partition).or_insert(0);
        }
        Ok(())
    }

    /// The offset at which a partition continues that lacks its position.
    async fn pass_deleted(&mut self, range: &RangeToFetch) -> Result<i64> {
        let RangeToFetch { topic: name, partition, offsets, .. } = range;
        let known = &self.topics[&partition.topic];
        let topic = same_topic(&self.endpoint, &mut self.fetcher, partition.topic, known).await?;
        let starts = self.fetcher.offsets(&topic, Start::Earliest).await?;
        // Offsets are found by name, which may have passed to another topic meanwhile.
        same_topic(&self.endpoint, &mut self.fetcher, partition.topic, known).await?;
        let start = starts.get(partition.index.0 as usize).copied().unwrap_or(0);
        let place = format!("topic {name}, partition {}", partition.index.0);
        let position = offsets.start;
        if start <= position {
            let message = format!("{place} ends before offset {position}, where it continues");
            return Err(self.endpoint.invalid(message));
        }
        let last = start - 1;
        let loss =
            format!("{place}: offsets {position} to {last} were deleted before a step had them");
        if !self.skips_deleted {
            let message = format!("{loss}; open the input with `skip_deleted` to continue");
            return Err(self.endpoint.error(ErrorKind::NotFound, message));
        }
        tracing::warn!("{}: {loss}", self.endpoint);
        Ok(start)
    }
}

/// Looks a topic up, which must still have its id.
pub(super) async fn same_topic(
    endpoint: &EndpointName,
    fetcher: &mut RangeFetcher,
    id: TopicId,
    known: &TopicStarts,
) -> Result<RangeTopic> {
    match fetcher.topic(&known.name, false).await {
        Ok(topic) if topic.client_id == known.client_id => Ok(topic),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Err(deleted(endpoint, id, known)),
    }
}

fn deleted(endpoint: &EndpointName, id: TopicId, known: &TopicStarts) -> Error {
    let name = &known.name;
    let message = match known.client_id == id {
        true => format!("topic {name} was deleted; a new one of that name lacks its records"),
        false => format!("alias {name} {ALIAS_LOST}"),
    };
    endpoint.error(ErrorKind::NotFound, message)
}

pub(super) fn check_partitions(endpoint: &EndpointName, count: usize) -> Result<()> {
    if count <= PARTITIONS_MAX {
        return Ok(());
    }
    Err(endpoint.invalid(format_args!(
        "its topics have {count} partitions, and the bound is {PARTITIONS_MAX}: use several inputs"
    )))
}

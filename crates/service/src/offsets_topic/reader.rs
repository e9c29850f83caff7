//! Fetches and look-ups of the offsets topic.

use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::{
    OffsetsTopicQueries, OffsetsTopicRead, PartitionBounds, TimestampQuery, first_offset_at,
    time_of_offset,
};
use ottla_env::compiled_once;
use ottla_model::{Offset, PartitionIndex, TimestampMs};
use ottla_storage::read::{
    FetchParams, FetchPartition, FetchedPartition, FetchedRecords, ReadError,
};
use ottla_wire::batch::{BATCH_HEADER_BYTES, with_leader_epoch};
use tokio::time::Instant;

use super::OFFSETS_TOPIC_ID;
use super::ends::{OffsetsTopicEnds, end_of};
use super::polls::{OffsetsTopicPoll, OffsetsTopicPolls};
use crate::limits::OFFSETS_TOPIC_INTERVAL;

/// Reads the partitions of the offsets topic.
pub(crate) struct OffsetsTopicReader {
    polls: OffsetsTopicPolls,
    ends: OffsetsTopicEnds,
}

impl OffsetsTopicReader {
    /// A reader that asks the control plane.
    pub fn new(control: Arc<dyn OffsetsTopicQueries>) -> Self {
        let ends = OffsetsTopicEnds::new(Arc::clone(&control));
        Self { polls: OffsetsTopicPolls::new(control), ends }
    }

    /// The current offsets of a partition. Its log start is 0: a fetch from any offset up to the end is served.
    pub async fn bounds(&self, partition: PartitionIndex) -> Result<PartitionBounds, ReadError> {
        Ok(bounds_up_to(end_of(&self.ends.current().await?.page.ends, partition)))
    }

    /// The offset of the oldest record of a partition, or its end.
    pub async fn oldest_offset(&self, partition: PartitionIndex) -> Result<Offset, ReadError> {
        Ok(self.ends.start(partition).await?)
    }

    /// The offset and the timestamp of the record in question. A search by time waits for a poll.
    #[compiled_once]
    pub async fn offset_at(
        &self,
        partition: PartitionIndex,
        query: TimestampQuery,
    ) -> Result<Option<(Offset, TimestampMs)>, ReadError> {
        let edges = self.ends.current().await?;
        let page = &edges.page;
        let end = end_of(&page.ends, partition);
        let from = match query {
            TimestampQuery::Max => Offset(end.0.saturating_sub(1).max(0)),
            TimestampQuery::AtOrAfter(time) => {
                first_offset_at(TimestampMs(time.0.saturating_sub(page.wall_offset_ms)))
            }
        };
        if from >= end {
            return Ok(None);
        }
        let offset = match query {
            TimestampQuery::Max => from,
            TimestampQuery::AtOrAfter(_) => {
                self.first_record(OffsetsTopicRead { partition, from }).await?
            }
        };
        let timestamp = time_of_offset(offset).0.saturating_add(page.wall_offset_ms);
        Ok(Some((offset, TimestampMs(timestamp))))
    }

    /// The offset of the first record of a read before the end. Its start when no poll has it in time: clients
    /// continue from there with the same record.
    async fn first_record(&self, read: OffsetsTopicRead) -> Result<Offset, ReadError> {
        let poll = self.polls.read(&[read], Instant::now() + 2 * OFFSETS_TOPIC_INTERVAL).await;
        let found = poll.found.as_ref().map_err(Clone::clone)?;
        Ok(found.batches(read).first().map_or(read.from, |batch| batch.first))
    }

    /// The results of those partitions of a fetch that belong to this topic. Waits for records until the
    /// deadline.
    #[compiled_once]
    pub async fn fetch(&self, fetch: &FetchParams, deadline: Instant) -> Vec<FetchedPartition> {
        let is_of_topic = |one: &FetchPartition| one.partition.topic == OFFSETS_TOPIC_ID;
        let requested: Vec<_> = fetch.partitions.iter().filter(is_of_topic).collect();
        let reads: Vec<_> = requested.iter().map(read_of).collect();
        let started = Instant::now();
        let poll = self.polls.read(&reads, deadline).await;
        let mut response_bytes = 0;
        let fetched = requested.iter().map(|one| {
            let selected = match one.offset < Offset(0) || poll.is_beyond(one.offset, started) {
                true => Err(ReadError::OffsetOutOfRange),
                false => select(&poll, one, response_bytes, fetch),
            };
            let fetched = match selected {
                Ok((end, records)) => {
                    // The poll may be older than an end that this client has seen.
                    let shown = self.ends.shown_since(one.partition.index, poll.began);
                    let log_start = self.ends.shown_start(one.partition.index);
                    let end = end.max(shown).max(one.offset).max(log_start);
                    let bounds = PartitionBounds { log_start, ..bounds_up_to(end) };
                    FetchedPartition { bounds, records, error: None }
                }
                Err(error) => FetchedPartition {
                    bounds: PartitionBounds::default(),
                    records: FetchedRecords::default(),
                    error: Some(error),
                },
            };
            response_bytes += fetched.records.length;
            fetched
        });
        fetched.collect()
    }
}

fn read_of(requested: &FetchPartition) -> OffsetsTopicRead {
    OffsetsTopicRead { partition: requested.partition.index, from: requested.offset }
}

fn bounds_up_to(end: Offset) -> PartitionBounds {
    PartitionBounds { log_start: Offset(0), high_watermark: end, last_stable: end }
}

/// The end of a partition, and its first batches within the limits of the partition and of the response, which
/// has `response_bytes` already. The first batch of a response may exceed both.
fn select(
    poll: &OffsetsTopicPoll,
    requested: &FetchPartition,
    response_bytes: usize,
    fetch: &FetchParams,
) -> Result<(Offset, FetchedRecords), ReadError> {
    let found = poll.found.as_ref().map_err(Clone::clone)?;
    let mut records = FetchedRecords::default();
    for batch in found.batches(read_of(requested)) {
        let length = records.length + batch.bytes.len();
        let is_too_long = length > requested.max_bytes || response_bytes + length > fetch.max_bytes;
        if is_too_long && response_bytes + records.length > 0 {
            break;
        }
        let header = *batch.bytes.first_chunk().expect("this broker has encoded the batch");
        let header = Bytes::copy_from_slice(&with_leader_epoch(header, fetch.record_epoch));
        records.pieces.extend([header, batch.bytes.slice(BATCH_HEADER_BYTES..)]);
        records.length = length;
        records.next_offset = Some(batch.next);
    }
    Ok((found.end(requested.partition.index), records))
}

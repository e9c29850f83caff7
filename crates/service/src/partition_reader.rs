//! The reads of handlers, over all topics. Stored records come from [`Reader`], those of `__consumer_offsets` from
//! [`OffsetsTopicReader`]. A fetch of both kinds gets one response.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_control_api::{OffsetsTopicQueries, PartitionBounds, TimestampQuery};
use ottla_env::compiled_once;
use ottla_groups::streams::ChangelogEnds;
use ottla_model::{ClientKey, Offset, PartitionId, TimestampMs};
use ottla_storage::read::{
    FetchParams, FetchPartition, FetchPartitions, FetchedPartition, IsolationLevel, ReadError,
    Reader,
};
use tokio::time::Instant;

use crate::limits::OFFSETS_TOPIC_INTERVAL;
use crate::offsets_topic::{OFFSETS_TOPIC_ID, OffsetsTopicReader};

/// Reads the partitions of all topics.
pub struct PartitionReader {
    stored: Arc<Reader>,
    offsets: OffsetsTopicReader,
    changelog_ends: Arc<ChangelogEnds>,
}

impl PartitionReader {
    /// A reader over the one of stored records.
    pub fn new(stored: Arc<Reader>, control: Arc<dyn OffsetsTopicQueries>) -> Self {
        Self { stored, offsets: OffsetsTopicReader::new(control), changelog_ends: Arc::default() }
    }

    /// The offsets of the changelogs that Streams groups ask for.
    pub(crate) fn changelog_ends(&self) -> Arc<ChangelogEnds> {
        self.changelog_ends.clone()
    }

    /// Reads those offsets. Never returns.
    pub(crate) async fn follow_changelog_ends(&self) {
        self.changelog_ends.follow(|partition| self.bounds(partition).map(Result::ok)).await;
    }

    /// Waits until the view includes everything that the leader had applied at the time of the call.
    pub async fn reach_leader(&self) -> Result<(), ReadError> {
        self.stored.reach_leader().await
    }

    /// Stops the background reads.
    pub async fn stop(&self) {
        self.stored.stop().await;
    }

    /// Fetches records: one result for each partition, in the order of the request. See [`Reader::fetch`].
    #[compiled_once]
    pub async fn fetch(&self, fetch: FetchParams) -> Vec<FetchedPartition> {
        if fetch.partitions.has_topic(OFFSETS_TOPIC_ID) {
            self.fetch_with_offsets(fetch).await
        } else {
            self.stored.fetch(fetch).await
        }
    }

    /// The current offsets of a partition.
    #[compiled_once]
    pub async fn bounds(&self, partition: PartitionId) -> Result<PartitionBounds, ReadError> {
        if partition.topic == OFFSETS_TOPIC_ID {
            self.offsets.bounds(partition.index).await
        } else {
            self.stored.bounds(partition).await
        }
    }

    /// The same for many partitions, of which none is of the offsets topic.
    pub async fn stored_bounds(
        &self,
        partitions: &[PartitionId],
    ) -> Vec<Result<PartitionBounds, ReadError>> {
        self.stored.bounds_of(partitions).await
    }

    /// The offset at which a reader of all records begins: the log start, or the oldest record of the offsets topic.
    #[compiled_once]
    pub async fn oldest_offset(&self, partition: PartitionId) -> Result<Offset, ReadError> {
        if partition.topic == OFFSETS_TOPIC_ID {
            self.offsets.oldest_offset(partition.index).await
        } else {
            Ok(self.stored.bounds(partition).await?.log_start)
        }
    }

    /// The offset and the timestamp of the record in question. See [`Reader::offset_at`].
    pub async fn offset_at(
        &self,
        client: ClientKey,
        partition: PartitionId,
        query: TimestampQuery,
        isolation: IsolationLevel,
    ) -> Result<Option<(Offset, TimestampMs)>, ReadError> {
        if partition.topic == OFFSETS_TOPIC_ID {
            self.offsets.offset_at(partition.index, query).await
        } else {
            self.stored.offset_at(client, partition, query, isolation).await
        }
    }

    /// A fetch with partitions of the offsets topic, and maybe others. Any record ends its wait.
    async fn fetch_with_offsets(&self, fetch: FetchParams) -> Vec<FetchedPartition> {
        let deadline = Instant::now() + fetch.max_wait;
        let others: FetchPartitions =
            fetch.partitions.iter().filter(|one| !is_of_offsets_topic(one)).collect();
        let others = Arc::new(others);
        loop {
            let until = if others.is_empty() { deadline } else { Instant::now() };
            let offsets = self.offsets.fetch(&fetch, until).await;
            let stored = if others.is_empty() {
                Vec::new()
            } else {
                let left = deadline.saturating_duration_since(Instant::now());
                let has_news = offsets.iter().any(is_news);
                let offsets_bytes: usize = offsets.iter().map(|one| one.records.length).sum();
                let fetch = FetchParams {
                    max_wait: if has_news {
                        Duration::ZERO
                    } else {
                        left.min(OFFSETS_TOPIC_INTERVAL)
                    },
                    max_bytes: fetch.max_bytes.saturating_sub(offsets_bytes),
                    partitions: Arc::clone(&others),
                    ..fetch.clone()
                };
                self.stored.fetch(fetch).await
            };
            if offsets.iter().chain(&stored).any(is_news) || Instant::now() >= deadline {
                let (mut offsets, mut stored) = (offsets.into_iter(), stored.into_iter());
                let next = |one| match is_of_offsets_topic(&one) {
                    true => offsets.next(),
                    false => stored.next(),
                };
                return fetch.partitions.iter().filter_map(next).collect();
            }
        }
    }
}

fn is_of_offsets_topic(requested: &FetchPartition) -> bool {
    requested.partition.topic == OFFSETS_TOPIC_ID
}

fn is_news(fetched: &FetchedPartition) -> bool {
    fetched.records.length > 0 || fetched.error.is_some()
}

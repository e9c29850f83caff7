//! Fetches ranges of offsets for `ottla-steps`. Unlike a reader, it keeps no positions and never passes deleted records.
//! It identifies a topic by its own id, also behind an alias.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::{compiled_once, delay};
use ottla_model::{PartitionId, PartitionIndex, TopicId};
use ottla_wire::fetched_batches::FetchedBatches;
use tokio::time::Instant;
use uuid::Uuid;

use crate::cursor::Cursor;
use crate::error::{ErrorKind, Result, incomplete};
use crate::handle::Ottla;
use crate::limits::{FETCH_WAIT_MAX, PARTITIONS_INTERVAL, POLL_BYTES};
use crate::link::Retries;
use crate::options::{ReadOptions, Start};
use crate::producer::Producer;
use crate::record::{PartitionKey, Record, RecordDecoder, StoredRecord};
use crate::source::{FetchedPart, KnownTopic};

/// One incarnation of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeTopic {
    /// Its name.
    pub name: Arc<str>,
    /// It is the same under every name. A recreated topic has another one.
    pub id: TopicId,
    /// The id in requests. That of an alias differs from `id`, and is never given to another topic.
    pub client_id: TopicId,
    /// The number of its partitions.
    pub partitions: i32,
}

impl RangeTopic {
    fn of(name: &str, topic: &KnownTopic) -> Self {
        Self {
            name: name.into(),
            id: TopicId(topic.stored_id.as_u128()),
            client_id: TopicId(topic.id.as_u128()),
            partitions: topic.partitions,
        }
    }

    /// Its partitions, in order.
    pub fn partition_ids(&self) -> impl Iterator<Item = PartitionId> + use<> {
        let topic = self.id;
        (0..self.partitions).map(move |index| PartitionId { topic, index: PartitionIndex(index) })
    }
}

/// Offsets of one partition.
#[derive(Clone, Debug)]
pub struct RangeToFetch {
    /// The name that its records get.
    pub topic: Arc<str>,
    /// The [id in requests](RangeTopic::client_id) of that name.
    pub client_id: TopicId,
    /// The partition.
    pub partition: PartitionId,
    /// Records outside of these are left out.
    pub offsets: Range<i64>,
}

/// The result of a fetch for one range.
pub enum FetchedRange {
    /// A part from its start on, which may be empty.
    Records {
        /// All committed records before `next`.
        records: Vec<StoredRecord>,
        /// The offset at which the next fetch continues.
        next: i64,
    },
    /// The partition lacks the first offset.
    OutOfRange,
    /// No topic or alias has the id.
    TopicDeleted,
}

/// One connection that reads committed records.
pub struct RangeFetcher {
    cursor: Cursor,
    looked_at: Instant,
    ottla: Ottla,
}

impl RangeFetcher {
    /// It connects to a leader of this topic, and reads all topics there.
    pub fn new(ottla: &Ottla, topic: &str) -> Self {
        let cursor = Cursor::new(ottla.instance(), topic, ReadOptions::default());
        Self { cursor, looked_at: Instant::now(), ottla: ottla.clone() }
    }

    /// Looks a topic up.
    #[compiled_once]
    pub async fn topic(&mut self, name: &str, may_create: bool) -> Result<RangeTopic> {
        let look_up = self.cursor.source.topics(Some(name), may_create);
        let topic = self.ottla.instance().run(look_up).await?.pop().ok_or_else(incomplete)?;
        self.looked_at = Instant::now();
        Ok(RangeTopic::of(name, &topic))
    }

    /// Whether the last look-up is old enough to look for new partitions.
    pub fn is_look_up_due(&self) -> bool {
        self.looked_at.elapsed() >= PARTITIONS_INTERVAL
    }

    /// The offset of each partition at a start.
    #[compiled_once]
    pub async fn offsets(&mut self, topic: &RangeTopic, start: Start) -> Result<Vec<i64>> {
        let key = |id: PartitionId| key_of(&topic.name, topic.client_id, id.index);
        let keys: Vec<_> = topic.partition_ids().map(key).collect();
        self.ottla.instance().run(self.cursor.find(&keys, start)).await
    }

    /// Returns a result for each range, after half a second at most if there are no records. The first ranges have priority.
    #[compiled_once]
    pub async fn fetch(
        &mut self,
        ranges: &[RangeToFetch],
        partition_bytes: usize,
    ) -> Result<Vec<FetchedRange>> {
        let ottla = self.ottla.clone();
        let repeat = async {
            // The caller may suspend a fetch for long, so the timeout counts from the first failure.
            let mut retries = None;
            loop {
                let error = match self.fetch_once(ranges, partition_bytes.min(POLL_BYTES)).await {
                    Ok(fetched) => return Ok(fetched),
                    Err(error) => error,
                };
                self.cursor.source.link.disconnect();
                let timeout = ottla.instance().timeout;
                retries.get_or_insert_with(|| Retries::new(timeout)).pause(error).await?;
            }
        };
        ottla.instance().run(repeat).await
    }

    async fn fetch_once(
        &mut self,
        ranges: &[RangeToFetch],
        partition_bytes: usize,
    ) -> Result<Vec<FetchedRange>> {
        let start_of = |range: &RangeToFetch| {
            (key_of(&range.topic, range.client_id, range.partition.index), range.offsets.start)
        };
        let wanted: Vec<_> = ranges.iter().map(start_of).collect();
        let deadline = Instant::now() + FETCH_WAIT_MAX;
        let parts = self.cursor.source.fetch_within(&wanted, deadline, partition_bytes).await?;
        let mut decoder = RecordDecoder::default();
        let mut fetched = Vec::new();
        for ((range, (key, _)), part) in ranges.iter().zip(&wanted).zip(parts) {
            fetched.push(match part {
                FetchedPart::Batches(batches) => {
                    decode(&mut decoder, key, &range.offsets, &batches)?
                }
                FetchedPart::OutOfRange | FetchedPart::DeletedUntil(_) => FetchedRange::OutOfRange,
                FetchedPart::Failed(error) if error.kind() == ErrorKind::NotFound => {
                    FetchedRange::TopicDeleted
                }
                FetchedPart::Failed(error) => return Err(error),
            });
        }
        Ok(fetched)
    }
}

/// Waits on the runtime of an instance. It fails as soon as that closes.
pub async fn pause(ottla: &Ottla, time: Duration) -> Result<()> {
    let wait = async {
        delay(time).await;
        Ok(())
    };
    ottla.instance().run(wait).await
}

/// Adds the records from `first` on to a transaction. Returns the topic that has the name afterwards, at the same broker.
pub async fn send_from(
    producer: &mut Producer,
    name: &str,
    records: &[Record],
    first: usize,
) -> Result<RangeTopic> {
    let failure = match producer.send_from(name, records.to_vec(), first).await {
        Ok(topic) => return Ok(RangeTopic::of(name, &topic)),
        // The transaction will not commit.
        Err(error) => error.with_stored(Vec::new()),
    };
    Err(match failure.refused_record() {
        Some(index) => {
            failure.with_advice(&format!("nothing is stored: change or remove record {index}"))
        }
        None => failure,
    })
}

/// The pauses that quotas have asked of a producer in its present transaction.
pub fn throttled(producer: &Producer) -> Duration {
    producer.throttled
}

fn key_of(topic: &Arc<str>, client_id: TopicId, index: PartitionIndex) -> PartitionKey {
    PartitionKey {
        topic_id: Uuid::from_u128(client_id.0),
        index: index.0,
        topic: Arc::clone(topic),
    }
}

fn decode(
    decoder: &mut RecordDecoder,
    key: &PartitionKey,
    offsets: &Range<i64>,
    batches: &FetchedBatches,
) -> Result<FetchedRange> {
    let mut next = offsets.start;
    for batch in batches.iter() {
        if decoder.is_full() || next >= offsets.end {
            break;
        }
        let batch = batch.map_err(|error| key.damage(&error))?;
        if batch.is_visible() {
            let wanted = next..offsets.end;
            decoder.add(key, batch.bytes, |offset| wanted.contains(&offset).then_some(0))?;
        }
        next = batch.end().clamp(next, offsets.end);
    }
    Ok(FetchedRange::Records { records: std::mem::take(&mut decoder.records), next })
}

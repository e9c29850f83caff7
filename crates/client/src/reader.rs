//! A consumer of one topic, without a group. It reads committed records.

use std::collections::BTreeMap;
use std::ops::Range;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{BrokerId, FetchRequest};
use ottla_wire::cut_filter::{CutFilter, NextFetch};
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::{FetchedRecord, PlainBatch};
use ottla_wire::fetched_batches::FetchedBatches;

use crate::cluster::{ClusterClient, RetryTimer, is_transient, refusal};
use crate::failure::Failure;
use crate::kafka::topic_name;
use crate::limits::{FETCH_BYTES, FETCH_WAIT, RECORD_HEADERS_MAX};
use crate::topics::{
    EARLIEST, NamedPartition, OffsetRanges, UNKNOWN_TOPIC, describe_command, follow_leader,
    missing_topic, topic_offsets,
};

/// The last version with topics by name.
const FETCH_VERSION: i16 = 12;

const OUT_OF_RANGE: i16 = ResponseError::OffsetOutOfRange.code();

/// The isolation levels of a fetch.
pub const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;

/// The end of a range that is read for ever.
pub const ENDLESS: i64 = i64::MAX;

/// See the module.
pub struct TopicReader {
    topic: String,
    /// The offsets that remain to be read. No range is empty.
    unread: OffsetRanges,
    /// The filter of each partition that is read between cuts.
    cuts: BTreeMap<i32, CutFilter>,
    /// The first partition of the next request. It moves on, so that a busy partition starves no other.
    first: i32,
    /// The bound of a series of refused requests.
    retries: Option<RetryTimer>,
    scratch: Scratch,
    note: fn(&str),
}

impl TopicReader {
    /// A reader of these ranges of a topic.
    pub fn new(client: &ClusterClient, topic: &str, mut unread: OffsetRanges) -> Self {
        unread.retain(|_, range| !range.is_empty());
        let topic = topic.to_owned();
        Self {
            topic,
            unread,
            cuts: BTreeMap::new(),
            first: 0,
            retries: None,
            scratch: Scratch::default(),
            note: client.context().note,
        }
    }

    /// The same reader of the records between cuts. It fails when some are deleted.
    pub fn between(self, cuts: BTreeMap<i32, CutFilter>) -> Self {
        Self { cuts, ..self }
    }

    /// The same reader, which prints nothing about the offsets that it passes.
    pub fn without_notes(self) -> Self {
        Self { note: |_| {}, ..self }
    }

    /// Whether all ranges are read.
    pub fn is_done(&self) -> bool {
        self.unread.is_empty()
    }

    /// Reads a new partition from its first offset on, unless it is read already.
    pub fn include(&mut self, partition: i32) {
        self.unread.entry(partition).or_insert(0..ENDLESS);
    }

    /// Fetches once, and passes each record to `accept` with its partition. Returns `false` as soon as `accept` does.
    /// The next call then continues after that record.
    pub async fn poll(
        &mut self,
        client: &mut ClusterClient,
        mut accept: impl FnMut(i32, &FetchedRecord<'_>) -> Result<bool, Failure>,
    ) -> Result<bool, Failure> {
        let (wanted, isolation) = self.next_fetch();
        let mut refused = None;
        let mut trimmed = Vec::new();
        for (partition, data) in fetch(client, &wanted, FETCH_BYTES, isolation).await? {
            let number = partition.1;
            let records = data.records.unwrap_or_default();
            match data.error_code {
                0 if records.is_empty() => self
                    .end_at_open_transaction(number, data.last_stable_offset..data.high_watermark),
                0 if self.scan(number, &records)? => self.retries = None,
                0 => {
                    self.first = number.saturating_add(1);
                    self.retries = None;
                    let listed = data.aborted_transactions.iter().flatten();
                    let aborted = listed.map(|one| (one.producer_id.0, one.first_offset)).collect();
                    let batches = FetchedBatches { bytes: records, aborted };
                    if !self.deliver(number, &batches, &mut accept)? {
                        self.unread.retain(|_, range| !range.is_empty());
                        return Ok(false);
                    }
                }
                OUT_OF_RANGE if self.cuts.contains_key(&number) => {
                    let advice = "`ottla cut create --hold` keeps the records of a cut";
                    return Err(self.failure(number, OUT_OF_RANGE).with_advice(advice));
                }
                OUT_OF_RANGE => trimmed.push(number),
                code if is_transient(code) => refused = refused.or(Some((partition, code))),
                code => return Err(self.failure(number, code)),
            }
        }
        self.skip_trimmed(client, trimmed).await?;
        self.unread.retain(|_, range| !range.is_empty());
        match refused {
            None => self.retries = None,
            Some((partition, code)) => {
                let failure = self.failure(partition.1, code);
                self.retries.get_or_insert_with(|| client.retries()).pause(failure).await?;
                follow_leader(client, &partition).await?;
            }
        }
        Ok(true)
    }

    /// The partitions of the next fetch with their offsets, and its isolation level.
    fn next_fetch(&self) -> (Vec<(NamedPartition, i64)>, i8) {
        let in_turn = self.unread.range(self.first..).chain(self.unread.range(..self.first));
        let fetches = in_turn.map(|(number, range)| {
            let plain = NextFetch { offset: range.start, is_committed: true };
            (*number, self.cuts.get(number).map_or(plain, |cuts| cuts.next_fetch(range.start)))
        });
        let is_committed = fetches.clone().any(|(_, next)| next.is_committed);
        let wanted = fetches.filter(|(_, next)| next.is_committed == is_committed);
        let wanted = wanted.map(|(number, next)| ((self.topic.clone(), number), next.offset));
        (wanted.collect(), if is_committed { READ_COMMITTED } else { READ_UNCOMMITTED })
    }

    /// Passes batches to a filter that looks for markers. Returns `false` if they are to be delivered.
    fn scan(&mut self, partition: i32, batches: &[u8]) -> Result<bool, Failure> {
        let Some(cuts) = self.cuts.get_mut(&partition).filter(|cuts| cuts.is_scanning()) else {
            return Ok(false);
        };
        cuts.scan(batches).map(|()| true).map_err(|error| {
            let topic = &self.topic;
            Failure::new(format!(
                "topic {topic}, partition {partition}: cannot read a batch: {error}"
            ))
        })
    }

    /// Ends a finite range that has reached the `undecided` offsets behind the last stable one.
    fn end_at_open_transaction(&mut self, partition: i32, undecided: Range<i64>) {
        let Some(unread) = self.unread.get_mut(&partition) else { return };
        if unread.end != ENDLESS && undecided.contains(&unread.start) {
            let cuts = self.cuts.get_mut(&partition);
            if cuts.is_some_and(|cuts| cuts.pass_open_transaction(unread.start)) {
                return;
            }
            (self.note)(&format!(
                "note: topic {}, partition {partition}: offsets from {} on wait for an open transaction; see `ottla txn list --open`",
                self.topic, unread.start
            ));
            unread.end = unread.start;
        }
    }

    fn deliver(
        &mut self,
        partition: i32,
        batches: &FetchedBatches,
        accept: &mut impl FnMut(i32, &FetchedRecord<'_>) -> Result<bool, Failure>,
    ) -> Result<bool, Failure> {
        let Some(unread) = self.unread.get_mut(&partition) else { return Ok(true) };
        let topic = &self.topic;
        let damaged = |offset: i64, reason: String| {
            Failure::new(format!(
                "topic {topic}, partition {partition}, offset {offset}: cannot read the record \
                 batch: {reason}; `ottla fsck --deep` checks the stored records"
            ))
        };
        for batch in batches.iter() {
            if unread.is_empty() {
                break;
            }
            let batch = batch.map_err(|error| damaged(unread.start, error.to_string()))?;
            let plain = PlainBatch::new(batch.bytes, &mut self.scratch)
                .map_err(|error| damaged(unread.start, format!("{error:#}")))?;
            let is_wanted = batch.is_visible()
                && self.cuts.get(&partition).is_none_or(|cuts| cuts.admits(&batch.header));
            for record in plain.records_within(RECORD_HEADERS_MAX + 1).filter(|_| is_wanted) {
                let malformed = || damaged(unread.start, "a record is malformed".to_owned());
                let mut record = record.ok_or_else(malformed)?;
                if !unread.contains(&record.offset) {
                    continue;
                }
                if record.headers.len() > RECORD_HEADERS_MAX {
                    record.headers.truncate(RECORD_HEADERS_MAX);
                    (self.note)(&format!(
                        "warning: topic {topic}, partition {partition}, offset {}: only the first \
                         {RECORD_HEADERS_MAX} headers are read",
                        record.offset
                    ));
                }
                if !accept(partition, &record)? {
                    unread.start = record.offset.saturating_add(1);
                    return Ok(false);
                }
            }
            unread.start = unread.start.max(batch.end());
        }
        Ok(true)
    }

    /// Continues at the log start of partitions whose next records were deleted meanwhile.
    async fn skip_trimmed(
        &mut self,
        client: &mut ClusterClient,
        partitions: Vec<i32>,
    ) -> Result<(), Failure> {
        let partitions = partitions.into_iter().collect();
        let starts: BTreeMap<i32, i64> =
            topic_offsets(client, &self.topic, &partitions, EARLIEST).await?;
        for (partition, start) in starts {
            let Some(unread) = self.unread.get_mut(&partition) else { continue };
            if start <= unread.start {
                return Err(self.failure(partition, OUT_OF_RANGE));
            }
            (self.note)(&format!(
                "warning: topic {}, partition {partition}: offsets {} to {} were deleted before \
                 they were read",
                self.topic,
                unread.start,
                start - 1
            ));
            unread.start = start;
        }
        Ok(())
    }

    fn failure(&self, partition: i32, code: i16) -> Failure {
        let topic = &self.topic;
        if code == UNKNOWN_TOPIC {
            return missing_topic(topic);
        }
        let offset = self.unread.get(&partition).map_or(-1, |unread| unread.start);
        let subject = format!("topic {topic}, partition {partition}, offset {offset}");
        let failure = refusal(subject, code, None);
        match ResponseError::try_from_code(code) {
            Some(ResponseError::OffsetOutOfRange) => {
                failure.with_advice(&format!("see `{}`", describe_command(topic)))
            }
            Some(ResponseError::KafkaStorageError | ResponseError::CorruptMessage) => {
                failure.with_advice("`ottla fsck` finds missing and damaged objects")
            }
            _ => failure,
        }
    }
}

/// Fetches partitions from offsets on, with up to `partition_bytes` of each. The first batch arrives whatever its size.
pub async fn fetch(
    client: &mut ClusterClient,
    wanted: &[(NamedPartition, i64)],
    partition_bytes: i32,
    isolation_level: i8,
) -> Result<Vec<(NamedPartition, PartitionData)>, Failure> {
    let of_partition = |((_, number), offset): &(NamedPartition, i64)| {
        FetchPartition::default()
            .with_partition(*number)
            .with_fetch_offset(*offset)
            .with_partition_max_bytes(partition_bytes)
    };
    let topics = wanted.chunk_by(|(one, _), (other, _)| one.0 == other.0).map(|of_topic| {
        let ((name, _), _) = &of_topic[0];
        FetchTopic::default()
            .with_topic(topic_name(name))
            .with_partitions(of_topic.iter().map(of_partition).collect())
    });
    // The broker's wait must leave time for its response.
    let wait = FETCH_WAIT.min(client.context().deadline.within(FETCH_WAIT * 4) / 4);
    let request = FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(wait.as_millis() as i32)
        .with_min_bytes(1)
        .with_max_bytes(FETCH_BYTES)
        .with_isolation_level(isolation_level)
        .with_session_epoch(-1)
        .with_topics(topics.collect());
    let response = client.read(FETCH_VERSION, &request).await?;
    if response.error_code != 0 {
        return Err(refusal("cannot fetch records", response.error_code, None));
    }
    let fetched = response.responses.into_iter().flat_map(|topic| {
        let name = topic.topic.to_string();
        topic.partitions.into_iter().map(move |data| ((name.clone(), data.partition_index), data))
    });
    Ok(fetched.collect())
}

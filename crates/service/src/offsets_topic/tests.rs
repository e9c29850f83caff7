use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use kafka_protocol::records::RecordBatchDecoder;
use ottla_control_api::{
    CallError, OFFSETS_PER_MS, OffsetRecord, OffsetRecordContent, OffsetsTopicPage,
    OffsetsTopicQueries, OffsetsTopicRead, TimestampQuery, first_offset_at,
};
use ottla_format::command::{CommittedOffset, GroupMember, GroupMetadata};
use ottla_model::{Offset, PartitionIndex, TimestampMs, TopicName};
use ottla_wire::batch;
use tokio::time::Instant;

use super::polls::OffsetsTopicPolls;
use super::{OffsetsTopicReader, batches};

const SECOND: Duration = Duration::from_secs(1);

/// A control plane with records in partition 0, one in each millisecond from 0 on.
#[derive(Default)]
struct FakeTopic {
    records: Mutex<i64>,
    polls: AtomicUsize,
    fails: Mutex<Option<CallError>>,
    /// The duration of a query, if it has any.
    scan: Option<Duration>,
}

fn record(ms: i64) -> OffsetRecord {
    let committed = CommittedOffset { offset: Offset(ms), leader_epoch: 3, metadata: "m".into() };
    OffsetRecord {
        offset: Offset((ms + 1) * OFFSETS_PER_MS - 1),
        group: "readers".into(),
        content: in_orders(Some(committed)),
    }
}

fn in_orders(committed: Option<CommittedOffset>) -> OffsetRecordContent {
    OffsetRecordContent::Offset(TopicName::new("orders").unwrap(), PartitionIndex(7), committed)
}

fn read(from: i64) -> OffsetsTopicRead {
    OffsetsTopicRead { partition: PartitionIndex(0), from: Offset(from) }
}

#[async_trait]
impl OffsetsTopicQueries for FakeTopic {
    async fn read_offsets_topic(
        &self,
        reads: Vec<OffsetsTopicRead>,
    ) -> Result<OffsetsTopicPage, CallError> {
        self.polls.fetch_add(1, Ordering::SeqCst);
        tokio::task::yield_now().await;
        if let Some(scan) = self.scan {
            ottla_env::delay(scan).await;
        }
        if let Some(error) = self.fails.lock().unwrap().clone() {
            return Err(error);
        }
        let records = *self.records.lock().unwrap();
        let mut page = OffsetsTopicPage {
            next: first_offset_at(TimestampMs(records)),
            ..OffsetsTopicPage::default()
        };
        page.ends[0] = page.next;
        let of_read = |read: OffsetsTopicRead| {
            let all = (0..records).map(record);
            all.filter(|record| record.offset >= read.from).collect()
        };
        page.records = reads.into_iter().map(of_read).collect();
        Ok(page)
    }
}

fn polls(topic: &Arc<FakeTopic>) -> Arc<OffsetsTopicPolls> {
    Arc::new(OffsetsTopicPolls::new(topic.clone()))
}

#[tokio::test(start_paused = true)]
async fn any_number_of_readers_cause_one_poll_a_second_and_all_receive_new_records() {
    let topic = Arc::new(FakeTopic::default());
    let polls = polls(&topic);
    let begin = Instant::now();
    let readers = (0..30).map(|_| {
        let polls = polls.clone();
        tokio::spawn(async move {
            let mut position = 0;
            while position < 5 * OFFSETS_PER_MS {
                let read = read(position);
                let deadline = Instant::now() + Duration::from_millis(500);
                let poll = polls.read(&[read], deadline).await;
                let batches = poll.found.as_ref().unwrap().batches(read);
                position = batches.last().map_or(position, |batch| batch.next.0);
            }
        })
    });
    let readers: Vec<_> = readers.collect();
    for _ in 0..5 {
        ottla_env::delay(3 * SECOND).await;
        *topic.records.lock().unwrap() += 1;
    }
    for reader in readers {
        reader.await.unwrap();
    }
    assert!(begin.elapsed() < 17 * SECOND, "{:?}", begin.elapsed());
    let polls = topic.polls.load(Ordering::SeqCst);
    assert!(polls <= 18, "{polls}");
}

#[tokio::test(start_paused = true)]
async fn records_that_exist_are_waited_for_whatever_the_deadline() {
    let topic = Arc::new(FakeTopic::default());
    let polls = polls(&topic);
    *topic.records.lock().unwrap() = 3;
    let other = polls.read(&[], Instant::now()).await;
    assert_eq!(other.found.as_ref().unwrap().end(PartitionIndex(0)), Offset(3 * OFFSETS_PER_MS));
    let poll = polls.read(&[read(0)], Instant::now()).await;
    assert_eq!(poll.found.as_ref().unwrap().batches(read(0)).len(), 3);
    let at_end = read(3 * OFFSETS_PER_MS);
    let begin = Instant::now();
    let poll = polls.read(&[at_end], Instant::now()).await;
    assert!(poll.found.as_ref().unwrap().batches(at_end).is_empty());
    assert!(begin.elapsed() < SECOND / 10);
}

#[tokio::test(start_paused = true)]
async fn a_control_plane_that_fails_is_asked_no_more_often() {
    let topic = Arc::new(FakeTopic::default());
    *topic.fails.lock().unwrap() = Some(CallError::Unavailable("no leader".to_owned()));
    let polls = polls(&topic);
    for _ in 0..100 {
        let deadline = Instant::now() + SECOND / 10;
        assert!(polls.read(&[read(0)], deadline).await.found.is_err());
    }
    let polls = topic.polls.load(Ordering::SeqCst);
    assert!(polls <= 11, "{polls}");
}

#[test]
fn a_record_is_encoded_as_kafka_encodes_a_committed_offset() {
    let same_ms = OffsetRecord { offset: Offset(OFFSETS_PER_MS - 2), ..record(0) };
    let batches = batches::encode(&[same_ms, record(0), record(1)], 1_000);
    assert_eq!(batches.len(), 2);
    assert_eq!(batches[0].next, Offset(OFFSETS_PER_MS));
    let header = batch::check(&batches[0].bytes).unwrap();
    assert_eq!((header.base_offset, header.record_count), (OFFSETS_PER_MS - 2, 2));
    let decoded = RecordBatchDecoder::decode(&mut batches[1].bytes.clone()).unwrap().records;
    assert_eq!((decoded[0].offset, decoded[0].timestamp), (2 * OFFSETS_PER_MS - 1, 1_001));
    let key = b"\0\x01\0\x07readers\0\x06orders\0\0\0\x07";
    assert_eq!(decoded[0].key.as_deref(), Some(&key[..]));
    let value =
        b"\0\x01\0\0\0\0\0\0\0\x01\0\x01m\0\0\0\0\0\0\x03\xe9\xff\xff\xff\xff\xff\xff\xff\xff";
    assert_eq!(decoded[0].value.as_deref(), Some(&value[..]));
}

#[test]
fn tombstones_and_groups_are_encoded_as_kafka_encodes_them() {
    let member = GroupMember {
        member_id: "m".into(),
        instance_id: None,
        client_id: "c".into(),
        client_host: "h".into(),
        session_timeout_ms: 8,
        rebalance_timeout_ms: 9,
        protocols: vec![("other".into(), "no".into()), ("r".into(), "s".into())],
        assignment: "a".into(),
    };
    let metadata = GroupMetadata {
        generation: 5,
        protocol_type: "t".into(),
        protocol: Some("r".into()),
        leader: Some("m".into()),
        members: vec![member],
        application: bytes::Bytes::new(),
    };
    let of_group = b"\0\x02\0\x07readers".as_slice();
    let value = b"\0\x03\0\x01t\0\0\0\x05\0\x01r\0\x01m\0\0\0\0\0\0\0\x07\0\0\0\x01\
        \0\x01m\xff\xff\0\x01c\0\x01h\0\0\0\x09\0\0\0\x08\0\0\0\x01s\0\0\0\x01a";
    let cases = [
        (in_orders(None), b"\0\x01\0\x07readers\0\x06orders\0\0\0\x07".as_slice(), None),
        (OffsetRecordContent::Group(None), of_group, None),
        (OffsetRecordContent::Group(Some(Arc::new(metadata))), of_group, Some(value.as_slice())),
    ];
    for (content, key, value) in cases {
        let mut bytes =
            batches::encode(&[OffsetRecord { content, ..record(7) }], 0).remove(0).bytes;
        let decoded = RecordBatchDecoder::decode(&mut bytes).unwrap().records.remove(0);
        assert_eq!((decoded.key.as_deref(), decoded.value.as_deref()), (Some(key), value));
    }
}

#[tokio::test(start_paused = true)]
async fn every_broker_shows_the_current_end_and_look_ups_share_their_queries() {
    let topic = Arc::new(FakeTopic::default());
    let brokers = [0, 1].map(|_| OffsetsTopicReader::new(topic.clone()));
    for (records, broker) in (1..5).zip(brokers.iter().cycle()) {
        *topic.records.lock().unwrap() = records;
        for bounds in join_all((0..16).map(|_| broker.bounds(PartitionIndex(0)))).await {
            assert_eq!(bounds.unwrap().high_watermark, Offset(records * OFFSETS_PER_MS));
        }
        assert!(topic.polls.swap(0, Ordering::SeqCst) <= 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_search_by_time_finds_a_record() {
    let topic = Arc::new(FakeTopic::default());
    *topic.records.lock().unwrap() = 3;
    let reader = OffsetsTopicReader::new(topic);
    let at = |ms| TimestampQuery::AtOrAfter(TimestampMs(ms));
    for (query, ms) in
        [(at(0), Some(0)), (at(2), Some(2)), (at(3), None), (TimestampQuery::Max, Some(2))]
    {
        let found = reader.offset_at(PartitionIndex(0), query).await.unwrap();
        assert_eq!(found, ms.map(|ms| (record(ms).offset, TimestampMs(ms))), "{query:?}");
    }
    assert_eq!(reader.offset_at(PartitionIndex(1), TimestampQuery::Max).await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn look_ups_leave_a_scanning_control_plane_most_of_its_time() {
    let scan = SECOND / 50;
    let topic = Arc::new(FakeTopic { scan: Some(scan), ..FakeTopic::default() });
    let (reader, begin) = (OffsetsTopicReader::new(topic), Instant::now());
    for index in 0..50 {
        reader.bounds(PartitionIndex(index)).await.unwrap();
    }
    assert!(begin.elapsed() >= 49 * 5 * scan, "{:?}", begin.elapsed());
}

/// A control plane in which partition `n` has one record, of the millisecond `n`, and a page has room for one record.
struct CrowdedTopic;

#[async_trait]
impl OffsetsTopicQueries for CrowdedTopic {
    async fn read_offsets_topic(
        &self,
        reads: Vec<OffsetsTopicRead>,
    ) -> Result<OffsetsTopicPage, CallError> {
        tokio::task::yield_now().await;
        let mut records = vec![Vec::new(); reads.len()];
        if let Some(first) = reads.first() {
            records[0].push(record(first.partition.0.into()));
        }
        let ends = (0..50).map(|ms| record(ms).offset.plus(1)).collect();
        Ok(OffsetsTopicPage { ends, records, ..OffsetsTopicPage::default() })
    }
}

#[tokio::test(start_paused = true)]
async fn each_partition_starts_at_its_oldest_record_also_when_pages_are_full() {
    let reader = OffsetsTopicReader::new(Arc::new(CrowdedTopic));
    let starts = join_all((0..16).map(|index| reader.oldest_offset(PartitionIndex(index)))).await;
    for (ms, start) in (0..).zip(starts) {
        assert_eq!(start.unwrap(), record(ms).offset);
    }
    let empty = OffsetsTopicReader::new(Arc::new(FakeTopic::default()));
    assert_eq!(empty.oldest_offset(PartitionIndex(0)).await.unwrap(), Offset(0));
}

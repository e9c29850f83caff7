//! The chores that speak Kafka's protocol: an idempotent producer that lasts, fetch sessions, and classic groups.
//! Each connection has a new client id, and correlation ids that wrap.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;

use anyhow::Context as _;
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    FetchRequest, FindCoordinatorRequest, GroupId, JoinGroupRequest, LeaveGroupRequest,
    ListOffsetsRequest, MetadataRequest, OffsetCommitRequest, ProduceRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;
use ottla_model::{BatchProducer, Offset, PartitionId, TimestampMs};
use ottla_wire::batch::walk;

use super::shift::{ChoreShift, promise};
use crate::nodes::client::{refused, topic_name};
use crate::nodes::connection::Connection;
use crate::nodes::leaders::address;
use crate::nodes::lock;
use crate::protocol::batch::{BatchIdentity, encode, read};

pub const WIRE_TOPIC: &str = "wire";
pub const LASTING_CLASSIC_GROUP: &str = "classic";

const BATCH_RECORDS: i32 = 3;
const SESSION_MS: i32 = 10_000;
/// The timestamp that stands for the first offset.
const EARLIEST: i64 = -2;

const DAY_MS: i64 = 86_400_000;
/// Kafka's default of `retention.ms`.
const RETENTION_MS: i64 = 7 * DAY_MS;
/// The topic's `segment.ms`: a record may wait this long for the younger ones of its extent.
const SEGMENT_MS: i64 = DAY_MS;
/// Faults delay retention, too.
const RETENTION_LATE_MS: i64 = SEGMENT_MS + DAY_MS / 2;

/// The batches of the wire topic that were not seen to expire.
#[derive(Clone)]
pub struct WireHistory {
    partition: PartitionId,
    /// The producer, with the sequence of its next batch.
    producer: BatchProducer,
    /// The offset of its next batch.
    end: Offset,
    /// The timestamp of that batch, once it was sent.
    in_doubt: Option<TimestampMs>,
    stored: VecDeque<(Offset, TimestampMs)>,
}

impl WireHistory {
    pub fn new(partition: PartitionId, producer: BatchProducer, end: Offset) -> Self {
        Self { partition, producer, end, in_doubt: None, stored: VecDeque::new() }
    }

    fn batch_at(&self, offset: Offset) -> BatchIdentity {
        let number = offset.0.unsigned_abs();
        let partition = self.partition;
        BatchIdentity { partition, producer: 0, number, send: number, records: BATCH_RECORDS }
    }

    /// D3: the batches before the log start have had their retention, and the others are not overdue.
    fn expire(&mut self, log_start: Offset, now: TimestampMs) -> anyhow::Result<()> {
        while let Some((offset, time)) = self.stored.pop_front_if(|batch| batch.0 < log_start) {
            let age_ms = now.0 - time.0;
            promise(age_ms >= RETENTION_MS, || format!("D3: {offset} is gone after {age_ms} ms"))?;
        }
        let age_ms = self.stored.front().map_or(0, |(_, time)| now.0 - time.0);
        promise(age_ms <= RETENTION_MS + RETENTION_LATE_MS, || {
            format!("D3: the first batch is still there after {age_ms} ms")
        })
    }
}

pub async fn set_up(shift: &ChoreShift) -> anyhow::Result<()> {
    shift.create_topic(WIRE_TOPIC, 1, &[("segment.ms", &SEGMENT_MS.to_string())]).await?;
    Ok(())
}

pub fn check(step: &str, code: i16) -> io::Result<()> {
    if code == 0 { Ok(()) } else { Err(refused(step, code)) }
}

pub async fn connect(shift: &ChoreShift, broker: SocketAddr) -> io::Result<Connection> {
    let connection = Connection::open(broker, "").await?;
    Ok(connection.with_ids(shift.name("client"), i32::MAX - 1))
}

async fn connect_to_leader(shift: &ChoreShift) -> anyhow::Result<Connection> {
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name(WIRE_TOPIC)));
    let request = MetadataRequest::default().with_topics(Some(vec![topic]));
    let response = connect(shift, shift.broker).await?.call(12, &request).await?;
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let leader = partitions.next().context("the metadata lack the topic")?.leader_id;
    let broker = response.brokers.iter().find(|broker| broker.node_id == leader);
    let broker = broker.context("the partition has no leader")?;
    Ok(connect(shift, address(&broker.host, broker.port)?).await?)
}

/// Writes the next batch twice, and reads it and the oldest one in a fetch session that it never closes.
pub async fn produce_and_fetch(shift: ChoreShift) -> anyhow::Result<()> {
    let mut history = lock(&shift.memory.wire).clone().context("the set-up has not run")?;
    let store = |history: &WireHistory| *lock(&shift.memory.wire) = Some(history.clone());
    let mut connection = connect_to_leader(&shift).await?;
    let time = *history.in_doubt.get_or_insert(shift.service.now());
    store(&history);
    let written = history.end;
    for _ in 0..2 {
        produce(&mut connection, &history, time).await?;
    }
    history.stored.push_back((written, time));
    history.in_doubt = None;
    history.end = written.plus(BATCH_RECORDS.into());
    history.producer.base_sequence = history.producer.base_sequence.plus(BATCH_RECORDS);
    store(&history);
    let log_start = log_start(&mut connection).await?;
    let expired = history.expire(log_start, shift.service.now());
    store(&history);
    expired?;
    let oldest = history.stored.front().map_or(written, |batch| batch.0);
    let mut session = 0;
    for (epoch, offset) in (0..).zip([written, oldest]) {
        let request = fetch_request(offset).with_session_id(session).with_session_epoch(epoch);
        session = fetch(&mut connection, &request, &history, offset).await?;
        if session == 0 {
            break;
        }
    }
    Ok(())
}

/// I-IDEM: every send of a batch gets the offset behind the batch before.
async fn produce(
    connection: &mut Connection,
    history: &WireHistory,
    time: TimestampMs,
) -> anyhow::Result<()> {
    let batch = encode(&history.batch_at(history.end), Some(history.producer), time, 0);
    let topic = TopicProduceData::default()
        .with_name(topic_name(WIRE_TOPIC))
        .with_partition_data(vec![PartitionProduceData::default().with_records(Some(batch))]);
    let request = ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(10_000)
        .with_topic_data(vec![topic]);
    let response = connection.call(9, &request).await?;
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let outcome = partitions.next().context("the response lacks the partition")?;
    check("produce", outcome.error_code)?;
    promise(outcome.base_offset == history.end.0, || {
        format!("I-IDEM: the batch for {} is at {}", history.end, outcome.base_offset)
    })
}

async fn log_start(connection: &mut Connection) -> anyhow::Result<Offset> {
    let topic = ListOffsetsTopic::default()
        .with_name(topic_name(WIRE_TOPIC))
        .with_partitions(vec![ListOffsetsPartition::default().with_timestamp(EARLIEST)]);
    let request = ListOffsetsRequest::default().with_replica_id((-1).into());
    let response = connection.call(7, &request.with_topics(vec![topic])).await?;
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let found = partitions.next().context("the response lacks the partition")?;
    check("list offsets", found.error_code)?;
    Ok(Offset(found.offset))
}

fn fetch_request(offset: Offset) -> FetchRequest {
    let partition =
        FetchPartition::default().with_fetch_offset(offset.0).with_partition_max_bytes(1);
    let topic =
        FetchTopic::default().with_topic(topic_name(WIRE_TOPIC)).with_partitions(vec![partition]);
    FetchRequest::default().with_max_wait_ms(5_000).with_min_bytes(1).with_topics(vec![topic])
}

/// I-ONE: the offset has the batch that was written there. Returns the id of the session.
async fn fetch(
    connection: &mut Connection,
    request: &FetchRequest,
    history: &WireHistory,
    offset: Offset,
) -> anyhow::Result<i32> {
    let response = connection.call(12, request).await?;
    check("fetch", response.error_code)?;
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let found = partitions.next().context("the response lacks the partition")?;
    check("fetch", found.error_code)?;
    let first = walk(found.records.as_deref().unwrap_or_default()).next();
    let (header, bytes) = first.context("the response has no records")??;
    let batch = read(bytes).ok();
    promise(header.base_offset == offset.0 && batch == Some(history.batch_at(offset)), || {
        format!("I-ONE: a fetch of {offset} returns {batch:?} at {}", header.base_offset)
    })?;
    Ok(response.session_id)
}

/// The member of the new group disappears without a word.
pub async fn join_classic_groups(shift: ChoreShift) -> anyhow::Result<()> {
    let (mut connection, leave) = join_and_commit(&shift, LASTING_CLASSIC_GROUP.to_owned()).await?;
    check("leave", connection.call(2, &leave).await?.error_code)?;
    join_and_commit(&shift, shift.name("classic")).await.map(drop)
}

/// Returns the connection to the coordinator, and the request that ends the membership.
async fn join_and_commit(
    shift: &ChoreShift,
    group: String,
) -> anyhow::Result<(Connection, LeaveGroupRequest)> {
    let group = GroupId(StrBytes::from_string(group));
    let find = FindCoordinatorRequest::default().with_key(group.0.clone());
    let found = connect(shift, shift.broker).await?.call(3, &find).await?;
    check("find the coordinator", found.error_code)?;
    let mut connection = connect(shift, address(&found.host, found.port)?).await?;
    let protocol = JoinGroupRequestProtocol::default()
        .with_name(StrBytes::from_static_str("range"))
        .with_metadata(Bytes::from_static(&[0; 10]));
    let mut join = JoinGroupRequest::default()
        .with_group_id(group.clone())
        .with_session_timeout_ms(SESSION_MS)
        .with_rebalance_timeout_ms(SESSION_MS)
        .with_protocol_type(StrBytes::from_static_str("consumer"))
        .with_protocols(vec![protocol]);
    let mut joined = connection.call(7, &join).await?;
    if joined.error_code == ResponseError::MemberIdRequired.code() {
        join.member_id = joined.member_id;
        joined = connection.call(7, &join).await?;
    }
    check("join", joined.error_code)?;
    let sync = SyncGroupRequest::default()
        .with_group_id(group.clone())
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id.clone());
    check("sync", connection.call(4, &sync).await?.error_code)?;
    let topic = OffsetCommitRequestTopic::default()
        .with_name(topic_name(WIRE_TOPIC))
        .with_partitions(vec![OffsetCommitRequestPartition::default()]);
    let commit = OffsetCommitRequest::default()
        .with_group_id(group.clone())
        .with_generation_id_or_member_epoch(joined.generation_id)
        .with_member_id(joined.member_id.clone())
        .with_topics(vec![topic]);
    for topic in connection.call(8, &commit).await?.topics {
        topic.partitions.iter().try_for_each(|partition| check("commit", partition.error_code))?;
    }
    let leave = LeaveGroupRequest::default().with_group_id(group).with_member_id(joined.member_id);
    Ok((connection, leave))
}

//! Fetches by topic id, for all kinds of consumers.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, ListOffsetsRequest};
use ottla_env::delay;
use ottla_model::{Offset, PartitionId, PartitionIndex, TopicId};
use ottla_wire::batch::walk;
use uuid::Uuid;

use super::client::{Client, ClientEvent, TOPIC, refused, topic_name};
use super::connection::Connection;
use super::leaders::LeaderConnection;
use crate::protocol::batch::read;

/// Kafka's OFFSET_OUT_OF_RANGE.
const OFFSET_OUT_OF_RANGE: i16 = 1;
/// Kafka's NOT_LEADER_OR_FOLLOWER.
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
/// The timestamp that stands for the first offset.
const EARLIEST: i64 = -2;
/// The timestamp that stands for the offset after the last one.
pub const LATEST: i64 = -1;

/// The usual byte limit of a response, and of each partition in it.
const FETCH_BYTES_MAX: i32 = 1 << 20;

/// The longest wait of a fetch for records.
const WAIT: Duration = Duration::from_millis(500);

/// The next offset of each partition.
pub type Positions = BTreeMap<i32, Offset>;

/// Draws a byte limit. Some are small where batches are large: from one byte to 128 KiB.
fn bytes_max(client: &Client) -> i32 {
    match client.has_large_batches() && client.random.chance(0.2) {
        true => 1_i32 << client.random.below(18),
        false => FETCH_BYTES_MAX,
    }
}

/// Fetches once from each leader and moves the positions. Returns whether there were any records.
/// `consumer` has a number of its own.
pub async fn fetch(
    consumer: (&Client, u64),
    leaders: &mut [LeaderConnection],
    topic: TopicId,
    positions: &mut Positions,
) -> io::Result<bool> {
    if leaders.is_empty() {
        delay(WAIT).await;
    }
    let mut has_read = false;
    for leader in leaders {
        has_read |= fetch_from(consumer, leader, topic, positions).await?;
    }
    Ok(has_read)
}

async fn fetch_from(
    (client, reader): (&Client, u64),
    LeaderConnection { connection, partitions }: &mut LeaderConnection,
    topic: TopicId,
    positions: &mut Positions,
) -> io::Result<bool> {
    let partition_bytes_max = bytes_max(client);
    let partition = |index: &i32| {
        FetchPartition::default()
            .with_partition(*index)
            .with_fetch_offset(positions[index].0)
            .with_partition_max_bytes(partition_bytes_max)
    };
    let requested = FetchTopic::default()
        .with_topic_id(Uuid::from_u128(topic.0))
        .with_partitions(partitions.iter().map(partition).collect());
    let request = FetchRequest::default()
        .with_max_wait_ms(WAIT.as_millis() as i32)
        .with_min_bytes(1)
        .with_max_bytes(bytes_max(client))
        .with_topics(vec![requested]);
    let response = connection.call(13, &request).await?;
    client.check("fetch", topic, response.error_code)?;
    let mut has_read = false;
    for found in response.responses.iter().flat_map(|topic| &topic.partitions) {
        assert!(
            found.error_code != OFFSET_OUT_OF_RANGE || client.loses_records(),
            "D3: nothing before the end is ever deleted"
        );
        client.check("fetch", topic, found.error_code)?;
        if found.preferred_read_replica.0 >= 0 {
            // The consumer's zone has a broker again (KIP-392). Such a response has no offsets.
            return Err(io::Error::other("turns to its own zone"));
        }
        let Some(position) = positions.get_mut(&found.partition_index) else {
            return Err(refused("fetch of another partition", 0));
        };
        let partition = PartitionId { topic, index: PartitionIndex(found.partition_index) };
        let high_watermark = Offset(found.high_watermark);
        client.record(ClientEvent::SawEnd { reader, partition, high_watermark });
        for batch in walk(found.records.as_deref().unwrap_or_default()) {
            let (header, bytes) = batch.map_err(io::Error::other)?;
            let identity = read(bytes).map_err(io::Error::other)?;
            let base = Offset(header.base_offset);
            let offset = base.plus(-identity.cut_from(&header));
            let end = offset.plus(i64::from(identity.records));
            assert!(
                base == *position || client.may_begin_inside() && (base..end).contains(position),
                "D3: offsets are dense: {identity:?} at {base} instead of {position}"
            );
            client.record(ClientEvent::Read { reader, partition, offset, batch: identity });
            *position = end;
            has_read = true;
        }
    }
    Ok(has_read)
}

/// Whether a fetch has failed for a position before the first record.
pub fn is_out_of_range(error: &io::Error) -> bool {
    error.to_string() == refused("fetch", OFFSET_OUT_OF_RANGE).to_string()
}

/// Whether a broker has told the consumer to look for another one.
pub fn is_wrong_broker(error: &io::Error) -> bool {
    error.to_string() == refused("fetch", NOT_LEADER_OR_FOLLOWER).to_string()
}

/// Moves positions in [`TOPIC`] to the first records that are left.
pub async fn skip_to_log_start(
    connection: &mut Connection,
    positions: &mut Positions,
) -> io::Result<()> {
    let partitions = positions.keys().copied().collect();
    for (partition, log_start) in find_offsets(connection, EARLIEST, partitions).await? {
        if let Some(position) = positions.get_mut(&partition) {
            *position = log_start.max(*position);
        }
    }
    Ok(())
}

/// Looks up the offset that `timestamp` stands for in partitions of [`TOPIC`].
pub async fn find_offsets(
    connection: &mut Connection,
    timestamp: i64,
    partitions: Vec<i32>,
) -> io::Result<Positions> {
    let partition = |index: i32| {
        ListOffsetsPartition::default().with_partition_index(index).with_timestamp(timestamp)
    };
    let topic = ListOffsetsTopic::default()
        .with_name(topic_name(TOPIC))
        .with_partitions(partitions.into_iter().map(partition).collect());
    let request =
        ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
    let response = connection.call(7, &request).await?;
    let mut offsets = Positions::new();
    for found in response.topics.iter().flat_map(|topic| &topic.partitions) {
        if found.error_code != 0 {
            return Err(refused("list offsets", found.error_code));
        }
        offsets.insert(found.partition_index, Offset(found.offset));
    }
    Ok(offsets)
}

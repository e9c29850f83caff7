//! A member's part of the consumer protocol (KIP-848), in which the coordinator assigns the partitions.

use std::io;

use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, GroupId};
use kafka_protocol::protocol::StrBytes;
use ottla_model::TopicId;
use uuid::Uuid;

use super::client::{GROUP, TOPIC, refused, topic_name};
use super::connection::Connection;

/// The time in which a member gives up partitions.
const REBALANCE_MS: i32 = 10_000;
/// Kafka's error codes after which a member joins again: UNKNOWN_MEMBER_ID, GROUP_ID_NOT_FOUND, FENCED_MEMBER_EPOCH.
const JOINS_AGAIN: [i16; 3] = [25, 69, 110];

/// Sends a heartbeat with everything that the member knows, and returns the partitions that it may have now, in order.
/// `epoch` is its member epoch, and 0 when it has to join.
pub async fn consumer_heartbeat(
    connection: &mut Connection,
    (member_id, epoch): (&StrBytes, &mut i32),
    topic: TopicId,
    owned: &[i32],
) -> io::Result<Vec<i32>> {
    let of_topic = TopicPartitions::default()
        .with_topic_id(Uuid::from_u128(topic.0))
        .with_partitions(owned.to_vec());
    let request = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(StrBytes::from_static_str(GROUP)))
        .with_member_id(member_id.clone())
        .with_member_epoch(*epoch)
        .with_rebalance_timeout_ms(REBALANCE_MS)
        .with_subscribed_topic_names(Some(vec![topic_name(TOPIC)]))
        .with_topic_partitions(Some(if owned.is_empty() { Vec::new() } else { vec![of_topic] }));
    let response = connection.call(1, &request).await?;
    if JOINS_AGAIN.contains(&response.error_code) {
        *epoch = 0;
    }
    if response.error_code != 0 {
        return Err(refused("heartbeat", response.error_code));
    }
    *epoch = response.member_epoch;
    let assignment = response.assignment.expect("a full heartbeat is answered with the assignment");
    let topics = assignment.topic_partitions.into_iter();
    let mut assigned: Vec<i32> = topics.flat_map(|topic| topic.partitions).collect();
    assigned.sort_unstable();
    Ok(assigned)
}

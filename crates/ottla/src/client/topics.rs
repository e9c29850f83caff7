//! Questions about one topic that several commands ask.

use std::collections::BTreeMap;

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest, MetadataRequest};

use crate::client::kafka::{KafkaClient, error_text, topic_name};
use crate::exit::{Failure, NOT_FOUND};

/// The version of Metadata requests: the last that finds topics by name alone.
pub const METADATA_VERSION: i16 = 12;
const LIST_OFFSETS_VERSION: i16 = 7;

/// The timestamps that stand for the log start and the log end.
pub const EARLIEST: i64 = -2;
pub const LATEST: i64 = -1;

const UNKNOWN_TOPIC: i16 = 3;

/// Fails when the code is that of an error.
pub fn check(name: &str, code: i16, message: Option<&str>) -> Result<(), Failure> {
    match error_text(code, message) {
        None => Ok(()),
        Some(text) => {
            let failure = Failure::new(format!("topic {name}: {text}"));
            Err(if code == UNKNOWN_TOPIC { failure.with_code(NOT_FOUND) } else { failure })
        }
    }
}

/// The partitions of a topic, with the broker that this client is sent to for each.
pub async fn leaders(client: &mut KafkaClient, name: &str) -> Result<BTreeMap<i32, i32>, Failure> {
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let request = MetadataRequest::default()
        .with_topics(Some(vec![topic]))
        .with_allow_auto_topic_creation(false);
    let metadata = client.call(METADATA_VERSION, &request).await?;
    let mut leaders = BTreeMap::new();
    for topic in metadata.topics {
        check(name, topic.error_code, None)?;
        leaders.extend(topic.partitions.iter().map(|one| (one.partition_index, one.leader_id.0)));
    }
    Ok(leaders)
}

/// The offsets of partitions at a time, by their numbers.
pub async fn offsets(
    client: &mut KafkaClient,
    name: &str,
    partitions: impl Iterator<Item = &i32>,
    timestamp: i64,
) -> Result<BTreeMap<i32, i64>, Failure> {
    let wanted = partitions.map(|partition| {
        ListOffsetsPartition::default().with_partition_index(*partition).with_timestamp(timestamp)
    });
    let topic =
        ListOffsetsTopic::default().with_name(topic_name(name)).with_partitions(wanted.collect());
    let request =
        ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
    let response = client.call(LIST_OFFSETS_VERSION, &request).await?;
    let mut offsets = BTreeMap::new();
    for partition in response.topics.into_iter().flat_map(|topic| topic.partitions) {
        check(name, partition.error_code, None)?;
        offsets.insert(partition.partition_index, partition.offset);
    }
    Ok(offsets)
}

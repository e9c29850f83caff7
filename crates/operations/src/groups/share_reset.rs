//! The reset of a share group's start offsets.

use kafka_protocol::messages::AlterShareGroupOffsetsRequest;
use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use ottla_client::cluster::{ClusterClient, check_code};
use ottla_client::failure::Failure;
use ottla_client::groups::group_id;
use ottla_client::kafka::topic_name;

use crate::positions::OffsetMoves;

/// Sets all offsets with one request. A repetition stores the same.
pub async fn set_start_offsets(
    client: &mut ClusterClient,
    group: &str,
    moves: &OffsetMoves,
) -> Result<(), Failure> {
    let topics = moves.partitions.chunk_by(|one, other| one.topic == other.topic).map(|same| {
        let partitions = same.iter().map(|one| {
            AlterShareGroupOffsetsRequestPartition::default()
                .with_partition_index(one.partition)
                .with_start_offset(one.after)
        });
        AlterShareGroupOffsetsRequestTopic::default()
            .with_topic_name(topic_name(&same[0].topic))
            .with_partitions(partitions.collect())
    });
    let request = AlterShareGroupOffsetsRequest::default()
        .with_group_id(group_id(group))
        .with_topics(topics.collect());
    let response = client.read(0, &request).await?;
    check_code(format_args!("group {group}"), response.error_code, &response.error_message)?;
    for topic in response.responses {
        for one in topic.partitions {
            check_code(
                format_args!("topic {}, partition {}", topic.topic_name.0, one.partition_index),
                one.error_code,
                &one.error_message,
            )?;
        }
    }
    Ok(())
}

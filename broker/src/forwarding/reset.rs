//! The reset of a group's offsets at a coordinator of an earlier release.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_groups::GroupError;
use ottla_service::{Caller, PartitionsOf, Service, ServiceError, ServiceErrorKind as Kind};
use ottla_wire::apis::{Api, ApiKey};
use tokio::time::Instant;

use super::Forwarder;
use crate::limits;

const VERSION: i16 = 8;

/// Commits offsets without membership.
pub(super) async fn commit(
    service: &Service,
    caller: &Caller,
    group: &str,
    offsets: Vec<PartitionsOf<String, i64>>,
) -> Result<(), ServiceError> {
    let forwarder = Forwarder {
        service,
        caller,
        api: Api::find(ApiKey::OffsetCommit as i16).expect("every broker serves it"),
        version: VERSION,
        coordinators: service.groups(caller).real_coordinators(),
        deadline: Instant::now() + limits::REQUEST_WAIT_MAX,
    };
    let (response, _memory) = forwarder.all::<OffsetCommitResponse>(request(group, offsets)).await;
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    match partitions.find_map(|partition| ResponseError::try_from_code(partition.error_code)) {
        None => Ok(()),
        Some(ResponseError::UnknownMemberId | ResponseError::RebalanceInProgress) => {
            Err(Kind::Group(GroupError::NotEmpty).into())
        }
        Some(error) => Err(ServiceError::new(
            Kind::Group(GroupError::NotAvailable),
            format!("the group's coordinator answered {error}; check the offsets, and retry"),
        )),
    }
}

fn request(group: &str, offsets: Vec<PartitionsOf<String, i64>>) -> OffsetCommitRequest {
    let partition = |(index, offset)| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(index)
            .with_committed_offset(offset)
    };
    let topics = offsets.into_iter().map(|named| {
        OffsetCommitRequestTopic::default()
            .with_name(StrBytes::from_string(named.topic).into())
            .with_partitions(named.partitions.into_iter().map(partition).collect())
    });
    OffsetCommitRequest::default()
        .with_group_id(StrBytes::from_string(group.to_owned()).into())
        .with_generation_id_or_member_epoch(-1)
        .with_topics(topics.collect())
}

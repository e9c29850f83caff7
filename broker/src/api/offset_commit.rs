//! OffsetCommit (key 8), versions 2–10: stores a group's offsets.
//!
//! The response follows when the control plane has stored the offsets. A member commits under its
//! generation. A client without membership, or an operator, commits under none, and only while the
//! group has no members. A partition that does not exist, or whose metadata is too long, fails
//! alone. The retention time of old versions is ignored, as in Kafka.
//!
//! - 3: throttle time
//! - 5: no retention time
//! - 6: leader epoch, stored and returned (KIP-320)
//! - 7: instance id: static membership (KIP-345)
//! - 8: flexible
//! - 9: GROUP_ID_NOT_FOUND for an unknown group, and the epochs of consumer groups (KIP-848)
//! - 10: topics by id (KIP-848)
//!
//! Source: `OffsetCommitRequest.json`, `OffsetMetadataManager.commitOffset`.

use kafka_protocol::messages::offset_commit_request::OffsetCommitRequestTopic;
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse, TopicName as KafkaName};
use kafka_protocol::protocol::StrBytes;
use ottla_format::command::CommittedOffset;
use ottla_model::{AclOperation, Offset, ResourceType, TopicId};
use ottla_service::{
    Caller, ClientName, CommitAuthor, GroupService, PartitionsOf, Service, ServiceError,
    ServiceErrorKind,
};
use ottla_wire::apis::ApiKey;
use ottla_wire::codec::{TOPIC_ID, TaggedFields};
use uuid::Uuid;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::text::{kafka_text, optional_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::OffsetCommit,
    start: |request| request.respond(handle),
    refuse: request::refuse::<OffsetCommitResponse>,
};

/// From this version on clients understand GROUP_ID_NOT_FOUND.
const GROUP_NOT_FOUND: i16 = 9;

/// From this version on topics have ids instead of names.
const BY_ID: i16 = 10;

/// Handles a request. Waits until the offsets are stored.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    match version {
        BY_ID.. => Box::pin(respond_by_id(service.groups(caller), version, request)).await,
        _ => respond(service.groups(caller), version, request).await,
    }
}

/// The id that a topic has in a request of version 10.
pub(super) fn topic_id(fields: &TaggedFields) -> TopicId {
    TopicId(TOPIC_ID.get(fields).cast_unsigned())
}

async fn respond_by_id(
    groups: GroupService<'_>,
    version: i16,
    mut request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    if let Err(kind) =
        groups.access().require(AclOperation::Read, ResourceType::Group, &request.group_id)
    {
        return ApiResponse::refusal(request, version, &kind.into());
    }
    let ids = request.topics.iter().map(|topic| topic_id(&topic.unknown_tagged_fields)).collect();
    let (mut known, mut refused) = (Vec::new(), Vec::new());
    for (found, topic) in groups
        .topics_by_id(AclOperation::Read, ids)
        .await
        .into_iter()
        .zip(std::mem::take(&mut request.topics))
    {
        match found {
            Ok(found) => {
                request.topics.push(topic.with_name(kafka_text(found.name.as_str()).into()));
                known.push(Uuid::from_u128(found.client_id().0));
            }
            Err(kind) => refused.push(refused_topic(topic, kind)),
        }
    }
    let mut response = respond(groups, version, request).await;
    response.topics.iter_mut().zip(known).for_each(|(topic, id)| topic.topic_id = id);
    response.topics.splice(..0, refused);
    response
}

fn refused_topic(
    topic: OffsetCommitRequestTopic,
    kind: ServiceErrorKind,
) -> OffsetCommitResponseTopic {
    topic_response(topic.name, topic.partitions.iter().map(|one| (one.partition_index, Err(kind))))
        .with_topic_id(Uuid::from_u128(topic_id(&topic.unknown_tagged_fields).0))
}

impl ApiResponse for OffsetCommitResponse {
    type Request = OffsetCommitRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let results = request.topics.into_iter().map(|topic| refused_topic(topic, error.kind));
        Self::default().with_topics(results.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for OffsetCommitResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

pub(crate) async fn respond(
    groups: GroupService<'_>,
    version: i16,
    request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    let group = ClientName(text(&request.group_id.0));
    let author = CommitAuthor {
        member_id: text(&request.member_id),
        instance_id: optional_text(&request.group_instance_id),
        generation: request.generation_id_or_member_epoch,
        supports_group_id_not_found: version >= GROUP_NOT_FOUND,
        transaction: None,
    };
    let offsets = request.topics.iter().map(offsets_of).collect();
    // The write of the offsets does not keep the frame.
    drop(request);
    let topics = groups
        .commit_offsets(group, author, offsets)
        .await
        .into_iter()
        .map(|named| topic_response(KafkaName(StrBytes::from(named.topic)), named.partitions));
    OffsetCommitResponse::default().with_topics(topics.collect())
}

fn offsets_of(topic: &OffsetCommitRequestTopic) -> PartitionsOf<String, CommittedOffset> {
    let partitions = topic.partitions.iter().map(|partition| {
        let offset = CommittedOffset {
            offset: Offset(partition.committed_offset),
            leader_epoch: partition.committed_leader_epoch,
            metadata: optional_text(&partition.committed_metadata).unwrap_or_default(),
        };
        (partition.partition_index, offset)
    });
    PartitionsOf::new(topic.name.as_str().to_owned(), partitions)
}

fn topic_response(
    name: KafkaName,
    results: impl IntoIterator<Item = (i32, Result<(), ServiceErrorKind>)>,
) -> OffsetCommitResponseTopic {
    let partitions = results.into_iter().map(|(index, result)| {
        OffsetCommitResponsePartition::default()
            .with_partition_index(index)
            .with_error_code(result.err().map_or(0, |kind| kind.code()))
    });
    OffsetCommitResponseTopic::default().with_name(name).with_partitions(partitions.collect())
}

//! TxnOffsetCommit (key 28), versions 0–6: stores offsets that take effect if their transaction commits.
//!
//! The group's coordinator checks the member, as for [OffsetCommit](super::offset_commit). A producer that names no
//! member may commit while the group has members. An old producer epoch gets INVALID_PRODUCER_EPOCH in every version.
//!
//! - 1: throttled clients are answered at once
//! - 2: leader epoch (KIP-320)
//! - 3: flexible; generation, member and instance id (KIP-447)
//! - 4: TRANSACTION_ABORTABLE (KIP-890)
//! - 5: adds the group to the transaction (KIP-890)
//! - 6: topics by id; GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (KIP-1319)
//!
//! Sources: `TxnOffsetCommitRequest.json`, `OffsetMetadataManager.commitTransactionalOffset`.

use bytes::Bytes;
use kafka_protocol::messages::txn_offset_commit_request::TxnOffsetCommitRequestTopic;
use kafka_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use kafka_protocol::messages::{TopicName, TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_format::command::{CommittedOffset, TransactionRefusal};
use ottla_groups::GroupError;
use ottla_model::{AclOperation, Offset, ResourceType};
use ottla_service::{
    Caller, ClientName, CommitAuthor, CommitTransaction, GroupService, PartitionsOf, Service,
    ServiceError, ServiceErrorKind as Kind,
};
use ottla_wire::apis::ApiKey;
use ottla_wire::codec::TOPIC_ID;

use super::Handler;
use super::offset_commit::topic_id;
use super::transaction_fields::{abortable_as, fenced_as, producer};
use crate::errors::KafkaError as _;
use crate::request::text::{kafka_text, optional_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::TxnOffsetCommit,
    start: |request| request.respond(handle),
    refuse: request::refuse::<TxnOffsetCommitResponse>,
};

/// From this version on clients know TRANSACTION_ABORTABLE.
const ABORTABLE_FROM: i16 = 4;
/// From this version on no AddOffsetsToTxn precedes the request.
const ADDS_GROUP_FROM: i16 = 5;
/// From this version on topics have ids instead of names, and producers know the errors of consumer groups.
const BY_ID: i16 = 6;

/// Handles a request. Waits until the offsets are stored.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: TxnOffsetCommitRequest,
) -> TxnOffsetCommitResponse {
    match version {
        BY_ID.. => Box::pin(respond_by_id(service.groups(caller), version, request)).await,
        _ => respond(service.groups(caller), version, request).await,
    }
}

async fn respond_by_id(
    groups: GroupService<'_>,
    version: i16,
    mut request: TxnOffsetCommitRequest,
) -> TxnOffsetCommitResponse {
    // A denial comes before the errors of topics.
    let access = groups.access();
    let allowed = access
        .require(AclOperation::Write, ResourceType::TransactionalId, &request.transactional_id)
        .and_then(|()| access.require(AclOperation::Read, ResourceType::Group, &request.group_id));
    if let Err(kind) = allowed {
        return ApiResponse::refusal(request, version, &kind.into());
    }
    let topics = std::mem::take(&mut request.topics);
    let ids = topics.iter().map(|topic| topic_id(&topic.unknown_tagged_fields)).collect();
    let mut known = Vec::new();
    let mut refused = Vec::new();
    for (found, topic) in groups.topics_by_id(AclOperation::Read, ids).await.into_iter().zip(topics)
    {
        match found {
            Ok(found) => {
                known.push(id_field(&topic));
                request.topics.push(topic.with_name(kafka_text(found.name.as_str()).into()));
            }
            Err(kind) => refused.push(refused_topic(topic, kind, version)),
        }
    }
    let mut response = respond(groups, version, request).await;
    for (topic, id) in response.topics.iter_mut().zip(known) {
        topic.unknown_tagged_fields.extend([id]);
    }
    response.topics.splice(..0, refused);
    response
}

/// The id of a topic of the request, as the response has it.
fn id_field(topic: &TxnOffsetCommitRequestTopic) -> (i32, Bytes) {
    TOPIC_ID.with(TOPIC_ID.get(&topic.unknown_tagged_fields))
}

fn refused_topic(
    topic: TxnOffsetCommitRequestTopic,
    kind: Kind,
    version: i16,
) -> TxnOffsetCommitResponseTopic {
    let id = (version >= BY_ID).then(|| id_field(&topic));
    let refused = topic.partitions.iter().map(|partition| (partition.partition_index, Err(kind)));
    topic_response(topic.name, refused, version)
        .with_unknown_tagged_fields(id.into_iter().collect())
}

async fn respond(
    groups: GroupService<'_>,
    version: i16,
    request: TxnOffsetCommitRequest,
) -> TxnOffsetCommitResponse {
    let group = ClientName(text(&request.group_id.0));
    let author = CommitAuthor {
        member_id: text(&request.member_id),
        instance_id: optional_text(&request.group_instance_id),
        generation: request.generation_id_or_member_epoch,
        supports_group_id_not_found: version >= BY_ID,
        transaction: Some(CommitTransaction {
            id: ClientName(text(&request.transactional_id.0)),
            producer: producer(request.producer_id, request.producer_epoch),
            adds_group: version >= ADDS_GROUP_FROM,
        }),
    };
    let offsets = request.topics.iter().map(offsets_of).collect();
    // The write of the offsets does not keep the frame.
    drop(request);
    let results = groups.commit_offsets(group, author, offsets).await;
    let topics = results.into_iter().map(|named| {
        topic_response(TopicName(StrBytes::from(named.topic)), named.partitions, version)
    });
    TxnOffsetCommitResponse::default().with_topics(topics.collect())
}

fn offsets_of(topic: &TxnOffsetCommitRequestTopic) -> PartitionsOf<String, CommittedOffset> {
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
    name: TopicName,
    results: impl IntoIterator<Item = (i32, Result<(), Kind>)>,
    version: i16,
) -> TxnOffsetCommitResponseTopic {
    let partitions = results.into_iter().map(|(index, result)| {
        TxnOffsetCommitResponsePartition::default()
            .with_partition_index(index)
            .with_error_code(result.err().map_or(0, |kind| code(kind, version)))
    });
    TxnOffsetCommitResponseTopic::default().with_name(name).with_partitions(partitions.collect())
}

fn code(kind: Kind, version: i16) -> i16 {
    let kind = match kind {
        Kind::Group(GroupError::Transaction(TransactionRefusal::InvalidState)) => {
            Kind::OutsideTransaction
        }
        Kind::Group(GroupError::Transaction(refusal)) => Kind::Transaction(refusal),
        Kind::Group(GroupError::StaleMemberEpoch) if version < BY_ID => {
            Kind::Group(GroupError::IllegalGeneration)
        }
        _ => kind,
    };
    abortable_as(fenced_as(kind, false), version >= ABORTABLE_FROM).code()
}

impl ApiResponse for TxnOffsetCommitResponse {
    type Request = TxnOffsetCommitRequest;

    fn refusal(request: Self::Request, version: i16, error: &ServiceError) -> Self {
        let topics =
            request.topics.into_iter().map(|topic| refused_topic(topic, error.kind, version));
        Self::default().with_topics(topics.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for TxnOffsetCommitResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

//! OffsetFetch (key 9), versions 1–10: returns a group's committed offsets.
//!
//! Any broker can respond to others: it reads the offsets from the control plane for each request. A
//! committed offset is never reported as missing (G1); −1 means that there is none. The error is
//! COORDINATOR_LOAD_IN_PROGRESS when the offsets cannot be read in time, or belong to a topic that
//! this broker does not know yet. It is the only error after which all clients, old and new, repeat
//! the request.
//!
//! One deadline holds for all groups of a request.
//!
//! A partition that does not exist has no offset, as in Kafka. With `require_stable`, a partition in which an
//! open transaction has an offset gets UNSTABLE_OFFSET_COMMIT. A member of a consumer group names itself (version 9).
//! Its coordinator checks its epoch first, and only the coordinator can.
//!
//! A committed leader epoch above that of the record batches is returned as −1. Java would ignore all metadata below
//! it. librdkafka and franz-go compare epochs before offsets, and would commit no further position.
//!
//! librdkafka gets the offset −1000 with UNSTABLE_OFFSET_COMMIT. If its assignment has changed since the request, it
//! starts the partition at the offset of that response, and −1 would make it apply `auto.offset.reset`
//! (`rd_kafka_assignment_apply_offsets`).
//!
//! - 2: all partitions of a group; an error for the whole group
//! - 3: throttle time
//! - 5: leader epoch (KIP-320)
//! - 6: flexible
//! - 7: `require_stable` (KIP-447)
//! - 8: several groups in one request (KIP-709)
//! - 9: member id and epoch (KIP-848)
//! - 10: topics by id (KIP-848)
//!
//! Source: `OffsetFetchRequest.json`, `OffsetMetadataManager.fetchOffsets`.

use std::collections::BTreeSet;
use std::sync::Arc;

use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopics;
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use kafka_protocol::messages::{
    GroupId as KafkaGroupId, OffsetFetchRequest, OffsetFetchResponse, TopicName as KafkaName,
};
use kafka_protocol::protocol::StrBytes;
use ottla_format::command::CommittedOffset;
use ottla_groups::{ConsumerEpoch, GroupError};
use ottla_model::{AclOperation, LEADER_EPOCH, LeaderEpoch};
use ottla_service::routing::libraries::{record_epoch, unstable_offset};
use ottla_service::{
    Caller, ClientName, GroupOffsetsFailure, GroupOffsetsRequest, GroupOffsetsResult, GroupService,
    PartitionsOf, ResponseSizes, Service, ServiceError, ServiceErrorKind, TopicKey, TopicOffsets,
};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;
use uuid::Uuid;

use super::Handler;
use super::offset_commit::topic_id;
use crate::errors::{self, KafkaError as _};
use crate::request::text::{kafka_text, text};
use crate::request::{self, ApiResponse, ErrorCodes, ResponsePart, ResponsePartError};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::OffsetFetch,
    start: |request| request.respond_with_memory(handle),
    refuse: request::refuse::<OffsetFetchResponse>,
};

/// From this version on a response can have an error for the whole group.
const GROUP_ERROR: i16 = 2;
/// From this version on a request has a list of groups.
const GROUP_LIST: i16 = 8;

/// From this version on topics have ids instead of names.
const BY_ID: i16 = 10;

/// Handles a request. The reservation is the memory of the response.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: OffsetFetchRequest,
) -> (OffsetFetchResponse, Option<Reservation>) {
    let (mut response, memory) = match version {
        BY_ID.. => Box::pin(respond_by_id(service.groups(caller), version, request)).await,
        _ => respond(service.groups(caller), version, request).await,
    };
    response.adapt_to(caller);
    (response, memory)
}

impl ApiResponse for OffsetFetchResponse {
    type Request = OffsetFetchRequest;

    fn refusal(request: Self::Request, version: i16, error: &ServiceError) -> Self {
        let groups = requested_groups(version, request).into_iter();
        response(
            version,
            groups
                .map(|named| (named.group, Err((error.code(), named.topics.unwrap_or_default())))),
        )
    }

    fn adapt_to(&mut self, caller: &Caller) {
        let hides_epoch = record_epoch(&caller.software) == LeaderEpoch::NONE;
        let unstable = unstable_offset(&caller.software);
        let adapt = |code: i16, offset: &mut i64, leader_epoch: &mut i32| {
            if hides_epoch {
                *leader_epoch = LeaderEpoch::NONE.0;
            }
            if code == ServiceErrorKind::UnstableOffset.code() {
                *offset = unstable;
            }
        };
        for part in self.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            adapt(part.error_code, &mut part.committed_offset, &mut part.committed_leader_epoch);
        }
        let topics = self.groups.iter_mut().flat_map(|group| &mut group.topics);
        for part in topics.flat_map(|topic| &mut topic.partitions) {
            adapt(part.error_code, &mut part.committed_offset, &mut part.committed_leader_epoch);
        }
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for OffsetFetchResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
        for group in &self.groups {
            count(group.error_code);
            let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
            partitions.for_each(|partition| count(partition.error_code));
        }
    }

    fn for_each_error(&self, note: &mut dyn FnMut(ResponsePartError<'_>)) {
        note(ResponsePart::Whole.with(self.error_code));
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| note(ResponsePart::Whole.with(partition.error_code)));
        for group in &self.groups {
            let part = ResponsePart::Group(&group.group_id);
            note(part.with(group.error_code));
            let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
            partitions.for_each(|partition| note(part.with(partition.error_code)));
        }
    }
}

/// The memory of the parts of a response.
const SIZES: ResponseSizes = ResponseSizes {
    fixed: size_of::<OffsetFetchResponseGroup>(),
    topic: size_of::<OffsetFetchResponseTopics>(),
    partition: size_of::<OffsetFetchResponsePartitions>(),
};

pub(crate) async fn respond(
    groups: GroupService<'_>,
    version: i16,
    request: OffsetFetchRequest,
) -> (OffsetFetchResponse, Option<Reservation>) {
    let requested = requested_groups(version, request);
    let (results, memory) = groups.committed_offsets(requested, SIZES).await;
    let results = results.into_iter().map(|(group, fetched)| (group, coded(fetched)));
    (response(version, results), memory)
}

async fn respond_by_id(
    groups: GroupService<'_>,
    version: i16,
    mut request: OffsetFetchRequest,
) -> (OffsetFetchResponse, Option<Reservation>) {
    let named = request.groups.iter().flat_map(|group| group.topics.iter().flatten());
    let ids: Vec<_> = named.map(|topic| topic_id(&topic.unknown_tagged_fields)).collect();
    let requested: BTreeSet<_> = ids.iter().copied().collect();
    let lists_all: Vec<bool> = request.groups.iter().map(|group| group.topics.is_none()).collect();
    let mut found = groups.topics_by_id(AclOperation::Describe, ids).await.into_iter();
    let mut refused = vec![Vec::new(); request.groups.len()];
    for (group, refused) in request.groups.iter_mut().zip(&mut refused) {
        let Some(topics) = &mut group.topics else { continue };
        for (topic, found) in std::mem::take(topics).into_iter().zip(&mut found) {
            match found {
                Ok(found) => topics.push(topic.with_name(kafka_text(found.name.as_str()).into())),
                Err(kind) => refused.push(refused_topic(&topic, kind)),
            }
        }
    }
    let (mut response, memory) = respond(groups, version, request).await;
    let results = response.groups.iter_mut().zip(refused.into_iter().zip(lists_all));
    for (group, (refused, lists_all)) in results.filter(|(group, _)| group.error_code == 0) {
        for topic in &mut group.topics {
            let id =
                groups.described_topic(TopicKey::Name(&topic.name)).map(|found| found.client_id());
            // Java resets a partition whose id is missing from the response.
            match id.filter(|id| lists_all || requested.contains(id)) {
                Some(id) => topic.topic_id = Uuid::from_u128(id.0),
                // It was deleted or replaced meanwhile.
                None => group.error_code = errors::group(GroupError::Loading).code(),
            }
        }
        group.topics.extend(refused);
    }
    (response, memory)
}

fn refused_topic(
    topic: &OffsetFetchRequestTopics,
    kind: ServiceErrorKind,
) -> OffsetFetchResponseTopics {
    let refused = OffsetFetchResponsePartitions::default()
        .with_committed_offset(-1)
        .with_error_code(kind.code());
    OffsetFetchResponseTopics::default()
        .with_topic_id(Uuid::from_u128(topic_id(&topic.unknown_tagged_fields).0))
        .with_partitions(
            topic
                .partition_indexes
                .iter()
                .map(|index| refused.clone().with_partition_index(*index))
                .collect(),
        )
}

/// The offsets of a group, or its error code with the requested partitions. Version 1 has room for the code only at these.
type CodedOffsets = Result<Vec<TopicOffsets>, (i16, Vec<PartitionsOf<String, ()>>)>;

fn coded(fetched: GroupOffsetsResult) -> CodedOffsets {
    fetched.map_err(|GroupOffsetsFailure { error, requested }| {
        (errors::group(error).code(), requested)
    })
}

fn response(
    version: i16,
    mut results: impl Iterator<Item = (ClientName, CodedOffsets)>,
) -> OffsetFetchResponse {
    if version < GROUP_LIST {
        let (_, fetched) = results.next().expect("such a request names exactly one group");
        return single_group_response(version, fetched);
    }
    let groups = results.map(|(group, fetched)| {
        group_response(fetched).with_group_id(KafkaGroupId(kafka_text(group.as_str())))
    });
    OffsetFetchResponse::default().with_groups(groups.collect())
}

/// The requested topics of each group, copied from the frame.
fn requested_groups(version: i16, request: OffsetFetchRequest) -> Vec<GroupOffsetsRequest> {
    let requires_stable = request.require_stable;
    let named = |name: &str, indexes: Vec<i32>| PartitionsOf::indexed(name.to_owned(), indexes);
    if version < GROUP_LIST {
        let topics = request.topics;
        let topics = topics.map(|topics| {
            topics.into_iter().map(|topic| named(&topic.name, topic.partition_indexes)).collect()
        });
        let group = ClientName(text(&request.group_id.0));
        return vec![GroupOffsetsRequest { group, member: None, topics, requires_stable }];
    }
    let groups = request.groups.into_iter().map(|group| {
        let topics = group.topics;
        let topics = topics.map(|topics| {
            topics.into_iter().map(|topic| named(&topic.name, topic.partition_indexes)).collect()
        });
        // Only members of consumer groups name themselves.
        let member = group.member_id.as_ref().map(|member_id| ConsumerEpoch {
            member_id: text(member_id),
            epoch: group.member_epoch,
        });
        GroupOffsetsRequest {
            group: ClientName(text(&group.group_id.0)),
            member,
            topics,
            requires_stable,
        }
    });
    groups.collect()
}

fn group_response(fetched: CodedOffsets) -> OffsetFetchResponseGroup {
    let topics = match fetched {
        Ok(topics) => topics,
        Err((code, _)) => return OffsetFetchResponseGroup::default().with_error_code(code),
    };
    let topics = topics.into_iter().map(|topic| {
        let (name, partitions) = coded_partitions(topic);
        let partitions = partitions.map(|(index, code, offset)| {
            let (offset, leader_epoch, metadata) = fields(offset);
            OffsetFetchResponsePartitions::default()
                .with_error_code(code)
                .with_partition_index(index)
                .with_committed_offset(offset)
                .with_committed_leader_epoch(leader_epoch)
                .with_metadata(Some(kafka_text(&metadata)))
        });
        OffsetFetchResponseTopics::default()
            .with_name(KafkaName(StrBytes::from(name)))
            .with_partitions(partitions.collect())
    });
    OffsetFetchResponseGroup::default().with_topics(topics.collect())
}

/// The response before version 8.
fn single_group_response(version: i16, fetched: CodedOffsets) -> OffsetFetchResponse {
    let (code, topics) = match fetched {
        Ok(topics) => (0, topics),
        Err((code, _)) if version >= GROUP_ERROR => {
            return OffsetFetchResponse::default().with_error_code(code);
        }
        Err((code, requested)) => (code, requested.into_iter().map(without_offsets).collect()),
    };
    let topics = topics.into_iter().map(|topic| {
        let (name, partitions) = coded_partitions(topic);
        let partitions = partitions.map(|(index, own_code, offset)| {
            let code = if code == 0 { own_code } else { code };
            let (offset, leader_epoch, metadata) = fields(offset);
            OffsetFetchResponsePartition::default()
                .with_partition_index(index)
                .with_committed_offset(offset)
                .with_committed_leader_epoch(leader_epoch)
                .with_metadata(Some(kafka_text(&metadata)))
                .with_error_code(code)
        });
        OffsetFetchResponseTopic::default()
            .with_name(KafkaName(StrBytes::from(name)))
            .with_partitions(partitions.collect())
    });
    OffsetFetchResponse::default().with_topics(topics.collect())
}

fn without_offsets(named: PartitionsOf<String, ()>) -> TopicOffsets {
    let partitions = named.partitions.into_iter().map(|(index, ())| (index, None)).collect();
    TopicOffsets { topic: named.topic, partitions, is_denied: false, unstable: Vec::new() }
}

/// The name of a topic, and each partition with its error code and its offset.
fn coded_partitions(
    TopicOffsets { topic, partitions, is_denied, unstable }: TopicOffsets,
) -> (String, impl Iterator<Item = (i32, i16, Option<CommittedOffset>)>) {
    let coded =
        partitions.into_iter().map(move |(index, offset)| match unstable.binary_search(&index) {
            _ if is_denied => (index, ServiceErrorKind::TopicDenied.code(), None),
            Ok(_) => (index, ServiceErrorKind::UnstableOffset.code(), None),
            Err(_) => (index, 0, offset),
        });
    (topic, coded)
}

fn fields(offset: Option<CommittedOffset>) -> (i64, i32, Arc<str>) {
    match offset {
        Some(CommittedOffset { offset, leader_epoch, metadata }) => {
            (offset.0, if leader_epoch > LEADER_EPOCH.0 { -1 } else { leader_epoch }, metadata)
        }
        None => (-1, -1, "".into()),
    }
}

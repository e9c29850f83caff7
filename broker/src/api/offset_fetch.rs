//! OffsetFetch (key 9), versions 1–9: returns a group's committed offsets.
//!
//! Any broker can respond to others: it reads the offsets from the control plane for each request. A
//! committed offset is never reported as missing (G1); −1 means that there is none. The error is
//! COORDINATOR_LOAD_IN_PROGRESS when the offsets cannot be read in time, or belong to a topic that
//! this broker does not know yet. It is the only error after which all clients, old and new, repeat
//! the request.
//!
//! One deadline holds for all groups of a request.
//!
//! A partition that does not exist has no offset, as in Kafka. `require_stable` has no effect:
//! without transactions every offset is stable. A member of a consumer group names itself (version 9).
//! Its coordinator checks its epoch first, and only the coordinator can.
//!
//! - 2: all partitions of a group; an error for the whole group
//! - 3: throttle time
//! - 5: leader epoch (KIP-320)
//! - 6: flexible
//! - 7: `require_stable` (KIP-447)
//! - 8: several groups in one request (KIP-709)
//! - 9: member id and epoch (KIP-848)
//!
//! Source: `OffsetFetchRequest.json`, `OffsetMetadataManager.fetchOffsets`.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use kafka_protocol::messages::{
    ApiKey, GroupId as KafkaGroupId, OffsetFetchRequest, OffsetFetchResponse,
    TopicName as KafkaName,
};
use ottla_control_api::view::TopicInfo;
use ottla_format::command::CommittedOffset;
use ottla_model::{GroupId, PartitionId, PartitionIndex, TopicId, TopicName};
use ottla_storage::budget::Reservation;
use tokio::time::Instant;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors;
use crate::group::limits::LOAD_WAIT;
use crate::group::{ConsumerEpoch, GroupCoordinator, GroupError};
use crate::request::ErrorCodes;
use crate::request::text::{kafka_text, text};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::OffsetFetch,
    start: |request| Box::pin(request.respond_with_memory(handle)),
};

/// From this version on a response can have an error for the whole group.
const GROUP_ERROR: i16 = 2;
/// From this version on a request has a list of groups.
const GROUP_LIST: i16 = 8;

/// Handles a request. The reservation is the memory of the response.
async fn handle(
    context: &Context,
    connection: &ConnectionInfo,
    version: i16,
    request: OffsetFetchRequest,
) -> (OffsetFetchResponse, Option<Reservation>) {
    respond(&context.groups, connection, &*context.view, version, request).await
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
}

/// The topics that this broker knows.
pub(crate) trait TopicLookup {
    /// A topic by its name.
    fn by_name(&self, name: &TopicName) -> Option<Arc<TopicInfo>>;
    /// A topic by its id.
    fn by_id(&self, id: TopicId) -> Option<Arc<TopicInfo>>;
}

impl TopicLookup for ottla_storage::view::View {
    fn by_name(&self, name: &TopicName) -> Option<Arc<TopicInfo>> {
        self.topic_by_name(name)
    }

    fn by_id(&self, id: TopicId) -> Option<Arc<TopicInfo>> {
        self.topic(id)
    }
}

pub(crate) async fn respond(
    groups: &GroupCoordinator,
    connection: &ConnectionInfo,
    topics: &impl TopicLookup,
    version: i16,
    request: OffsetFetchRequest,
) -> (OffsetFetchResponse, Option<Reservation>) {
    let requested = requested_groups(version, request);
    let mut memory = groups.reserve(connection.share(), requested_bytes(&requested));
    let deadline = Instant::now() + LOAD_WAIT;
    let mut responses = Vec::with_capacity(requested.len());
    for GroupOffsetsRequest { group, member, topics: requested } in requested {
        let allowed = match member {
            Some(member) => groups.check_consumer(&group, member).await,
            None => Ok(()),
        };
        let fetched = match &mut memory {
            _ if allowed.is_err() => {
                let error = allowed.err().unwrap_or(GroupError::Internal);
                Err(FetchError::new(error, requested.unwrap_or_default()))
            }
            Some(memory) => {
                // A short request may name many groups, and each may have many offsets.
                let before = memory.bytes();
                let fetched = fetch(groups, topics, &group, requested, memory, deadline).await;
                let fetched = fetched.and_then(|fetched| with_memory(fetched, memory, before));
                if fetched.is_err() {
                    memory.resize(before);
                }
                fetched
            }
            None => Err(FetchError::new(GroupError::Loading, requested.unwrap_or_default())),
        };
        if version < GROUP_LIST {
            return (single_group_response(version, fetched), memory);
        }
        let group = KafkaGroupId(kafka_text(group.as_str()));
        responses.push(group_response(fetched).with_group_id(group));
    }
    (OffsetFetchResponse::default().with_groups(responses), memory)
}

/// The partitions of a topic in a request.
struct RequestedTopic {
    name: KafkaName,
    partitions: Vec<i32>,
}

impl From<OffsetFetchRequestTopics> for RequestedTopic {
    fn from(topic: OffsetFetchRequestTopics) -> Self {
        Self { name: KafkaName(kafka_text(&topic.name)), partitions: topic.partition_indexes }
    }
}

impl From<OffsetFetchRequestTopic> for RequestedTopic {
    fn from(topic: OffsetFetchRequestTopic) -> Self {
        Self { name: KafkaName(kafka_text(&topic.name)), partitions: topic.partition_indexes }
    }
}

/// The topics that are requested of a group; `None`: all of them.
type RequestedTopics = Option<Vec<RequestedTopic>>;

/// The offsets of one topic, in the order of the request; `None` for a partition without one.
struct FetchedTopic {
    name: KafkaName,
    partitions: Vec<(i32, Option<CommittedOffset>)>,
}

/// The error of a group. Version 1 has room for it only at the requested partitions.
struct FetchError {
    error: GroupError,
    requested: Vec<RequestedTopic>,
}

impl FetchError {
    fn new(error: GroupError, requested: Vec<RequestedTopic>) -> Self {
        Self { error, requested }
    }
}

/// One group of a request.
struct GroupOffsetsRequest {
    group: GroupId,
    /// The sender, if it is a member of a consumer group.
    member: Option<ConsumerEpoch>,
    topics: RequestedTopics,
}

/// The requested topics of each group, copied from the frame.
fn requested_groups(version: i16, request: OffsetFetchRequest) -> Vec<GroupOffsetsRequest> {
    if version < GROUP_LIST {
        let topics = request.topics;
        let topics = topics.map(|topics| topics.into_iter().map(RequestedTopic::from).collect());
        let group = GroupId(text(&request.group_id.0));
        return vec![GroupOffsetsRequest { group, member: None, topics }];
    }
    let groups = request.groups.into_iter().map(|group| {
        let topics = group.topics;
        let topics = topics.map(|topics| topics.into_iter().map(RequestedTopic::from).collect());
        // Only members of consumer groups name themselves.
        let member = group.member_id.as_ref().map(|member_id| ConsumerEpoch {
            member_id: text(member_id),
            epoch: group.member_epoch,
        });
        GroupOffsetsRequest { group: GroupId(text(&group.group_id.0)), member, topics }
    });
    groups.collect()
}

/// Memory of the requested topics while offsets are read.
fn requested_bytes(requested: &[GroupOffsetsRequest]) -> usize {
    let of_topic = |topic: &RequestedTopic| {
        size_of::<RequestedTopic>() + topic.name.len() + topic.partitions.len() * size_of::<i32>()
    };
    let of_group = |GroupOffsetsRequest { group, topics, .. }: &GroupOffsetsRequest| {
        let topics = topics.iter().flatten().map(of_topic);
        size_of::<OffsetFetchResponseGroup>() + group.as_str().len() + topics.sum::<usize>()
    };
    requested.iter().map(of_group).sum()
}

/// Memory of a group's offsets in the response.
fn response_bytes(fetched: &[FetchedTopic]) -> usize {
    let of_offset = |(_, offset): &(i32, Option<CommittedOffset>)| {
        let metadata = offset.as_ref().map_or(0, |offset| offset.metadata.len());
        size_of::<OffsetFetchResponsePartitions>() + metadata
    };
    let of_topic = |topic: &FetchedTopic| {
        let offsets = topic.partitions.iter().map(of_offset).sum::<usize>();
        size_of::<OffsetFetchResponseTopics>() + topic.name.len() + offsets
    };
    fetched.iter().map(of_topic).sum()
}

/// Grows the memory of a group's offsets, which began at `before`, to that of their response. This may have more:
/// topics, and partitions without an offset.
fn with_memory(
    fetched: Vec<FetchedTopic>,
    memory: &mut Reservation,
    before: usize,
) -> Result<Vec<FetchedTopic>, FetchError> {
    let missing = (before + response_bytes(&fetched)).saturating_sub(memory.bytes());
    if memory.try_grow(missing) {
        Ok(fetched)
    } else {
        Err(FetchError::new(GroupError::Loading, requested_topics(fetched)))
    }
}

/// The requested topics behind fetched ones.
fn requested_topics(fetched: Vec<FetchedTopic>) -> Vec<RequestedTopic> {
    let topics = fetched.into_iter().map(|topic| RequestedTopic {
        name: topic.name,
        partitions: topic.partitions.into_iter().map(|(index, _)| index).collect(),
    });
    topics.collect()
}

/// Fetches the requested offsets of a group, and adds them to `memory`.
async fn fetch(
    groups: &GroupCoordinator,
    topics: &impl TopicLookup,
    group: &GroupId,
    requested: RequestedTopics,
    memory: &mut Reservation,
    deadline: Instant,
) -> Result<Vec<FetchedTopic>, FetchError> {
    let partitions = requested.as_ref().and_then(|requested| known_partitions(topics, requested));
    let offsets = match groups.fetch_offsets(group, partitions, memory, deadline).await {
        Ok(offsets) => offsets,
        Err(error) => return Err(FetchError::new(error, requested.unwrap_or_default())),
    };
    let is_known = |id: &PartitionId| topics.by_id(id.topic).is_some();
    let Some(requested) = requested else {
        if !offsets.keys().all(is_known) {
            return Err(FetchError::new(GroupError::Loading, Vec::new()));
        }
        return Ok(all_topics(topics, offsets));
    };
    let is_unknown = |topic: &RequestedTopic| find_topic(topics, &topic.name).is_none();
    if requested.iter().any(is_unknown) && !offsets.keys().all(is_known) {
        // An unknown name may belong to a topic that the view lacks and that has an offset.
        return Err(FetchError::new(GroupError::Loading, requested));
    }
    let mut fetched = Vec::with_capacity(requested.len());
    for RequestedTopic { name, partitions } in requested {
        let topic = find_topic(topics, &name);
        let find = |index: i32| {
            let id = PartitionId { topic: topic.as_ref()?.id, index: PartitionIndex(index) };
            offsets.get(&id).cloned()
        };
        let partitions = partitions.into_iter().map(|index| (index, find(index))).collect();
        fetched.push(FetchedTopic { name, partitions });
    }
    Ok(fetched)
}

/// The requested partitions; `None` when a name is unknown. All offsets tell then whether it belongs to
/// a topic that the view lacks.
fn known_partitions(
    topics: &impl TopicLookup,
    requested: &[RequestedTopic],
) -> Option<Vec<PartitionId>> {
    let mut known = Vec::new();
    for RequestedTopic { name, partitions } in requested {
        let topic = find_topic(topics, name)?.id;
        let ids =
            partitions.iter().map(|index| PartitionId { topic, index: PartitionIndex(*index) });
        known.extend(ids);
    }
    Some(known)
}

fn find_topic(topics: &impl TopicLookup, name: &KafkaName) -> Option<Arc<TopicInfo>> {
    TopicName::new(name.0.as_str()).ok().and_then(|name| topics.by_name(&name))
}

fn all_topics(
    topics: &impl TopicLookup,
    offsets: BTreeMap<PartitionId, CommittedOffset>,
) -> Vec<FetchedTopic> {
    let mut by_topic: BTreeMap<TopicId, Vec<(i32, Option<CommittedOffset>)>> = BTreeMap::new();
    for (id, offset) in offsets {
        by_topic.entry(id.topic).or_default().push((id.index.0, Some(offset)));
    }
    let fetched = |(id, partitions)| {
        let topic = topics.by_id(id)?;
        Some(FetchedTopic { name: KafkaName(kafka_text(topic.name.as_str())), partitions })
    };
    by_topic.into_iter().filter_map(fetched).collect()
}

fn group_response(fetched: Result<Vec<FetchedTopic>, FetchError>) -> OffsetFetchResponseGroup {
    let topics = match fetched {
        Ok(topics) => topics,
        Err(FetchError { error, .. }) => {
            return OffsetFetchResponseGroup::default()
                .with_error_code(errors::group(error).code());
        }
    };
    let topics = topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|(index, offset)| {
            let (offset, leader_epoch, metadata) = fields(offset);
            OffsetFetchResponsePartitions::default()
                .with_partition_index(index)
                .with_committed_offset(offset)
                .with_committed_leader_epoch(leader_epoch)
                .with_metadata(Some(kafka_text(&metadata)))
        });
        OffsetFetchResponseTopics::default()
            .with_name(topic.name)
            .with_partitions(partitions.collect())
    });
    OffsetFetchResponseGroup::default().with_topics(topics.collect())
}

/// The response before version 8.
fn single_group_response(
    version: i16,
    fetched: Result<Vec<FetchedTopic>, FetchError>,
) -> OffsetFetchResponse {
    let (code, topics) = match fetched {
        Ok(topics) => (0, topics),
        Err(FetchError { error, .. }) if version >= GROUP_ERROR => {
            return OffsetFetchResponse::default().with_error_code(errors::group(error).code());
        }
        Err(FetchError { error, requested }) => {
            (errors::group(error).code(), requested.into_iter().map(without_offsets).collect())
        }
    };
    let topics = topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|(index, offset)| {
            let (offset, leader_epoch, metadata) = fields(offset);
            OffsetFetchResponsePartition::default()
                .with_partition_index(index)
                .with_committed_offset(offset)
                .with_committed_leader_epoch(leader_epoch)
                .with_metadata(Some(kafka_text(&metadata)))
                .with_error_code(code)
        });
        OffsetFetchResponseTopic::default()
            .with_name(topic.name)
            .with_partitions(partitions.collect())
    });
    OffsetFetchResponse::default().with_topics(topics.collect())
}

fn without_offsets(topic: RequestedTopic) -> FetchedTopic {
    let partitions = topic.partitions.into_iter().map(|index| (index, None)).collect();
    FetchedTopic { name: topic.name, partitions }
}

fn fields(offset: Option<CommittedOffset>) -> (i64, i32, Arc<str>) {
    match offset {
        Some(offset) => (offset.offset.0, offset.leader_epoch, offset.metadata),
        None => (-1, -1, "".into()),
    }
}

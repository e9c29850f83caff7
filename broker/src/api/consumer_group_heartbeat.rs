//! ConsumerGroupHeartbeat (key 68), versions 0–1: a member of a consumer group (KIP-848) joins, is alive,
//! learns its partitions, or leaves.
//!
//! The response follows the write of what it says. A heartbeat without news writes nothing.
//!
//! - 1: members choose their own ids (KIP-1082); subscriptions by regular expression
//!
//! Source: `ConsumerGroupHeartbeatRequest.json`,
//! `GroupCoordinatorService.throwIfConsumerGroupHeartbeatRequestIsInvalid`.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions as OwnedPartitions;
use kafka_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_groups::consumer::Assignor;
use ottla_groups::{ConsumerEpoch, ConsumerHeartbeat, ConsumerLeave, ConsumerProgress, GroupError};
use ottla_model::{PartitionId, PartitionIndex, TopicId};
use ottla_service::{
    Caller, ClientName, GroupService, Service, ServiceError, ServiceErrorKind as Kind,
};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;
use uuid::Uuid;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::limits::SMALL_RESPONSE_BYTES;
use crate::request::text::{kafka_text, optional_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ConsumerGroupHeartbeat,
    start: |request| request.respond_with_memory(handle),
    refuse: request::refuse::<ConsumerGroupHeartbeatResponse>,
};

/// From this version on members choose their own ids.
const OWN_IDS: i16 = 1;
/// The epoch of a member that leaves.
const LEAVES: i32 = -1;
/// The epoch of a static member that leaves and will return.
const LEAVES_AND_RETURNS: i32 = -2;
/// Kafka's "not changed" for the rebalance timeout.
const NO_TIMEOUT: i32 = -1;
/// Memory of an assigned partition: in the group's answer, and in the response, where it may be alone in its topic.
const ASSIGNED_PARTITION_BYTES: usize = 2 * size_of::<PartitionId>() + size_of::<TopicPartitions>();

/// Handles a request. Waits until the changes behind its response are stored. The reservation is the memory of
/// the response.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: ConsumerGroupHeartbeatRequest,
) -> (ConsumerGroupHeartbeatResponse, Option<Reservation>) {
    respond(service.groups(caller), version, request).await
}

impl ApiResponse for ConsumerGroupHeartbeatResponse {
    type Request = ConsumerGroupHeartbeatRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ConsumerGroupHeartbeatResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

pub(crate) async fn respond(
    groups: GroupService<'_>,
    version: i16,
    request: ConsumerGroupHeartbeatRequest,
) -> (ConsumerGroupHeartbeatResponse, Option<Reservation>) {
    let group = ClientName(text(&request.group_id.0));
    if let Err(error) = check(version, &request) {
        // A denial comes first.
        let names = request.subscribed_topic_names.iter().flatten().map(|name| name.as_str());
        return (
            refuse(groups.authorize_consumer(group, names).map_or_else(of_group, |_| error)),
            None,
        );
    }
    let epoch = request.member_epoch;
    let response = ConsumerGroupHeartbeatResponse::default();
    if epoch < 0 {
        let leave = ConsumerLeave {
            member_id: text(&request.member_id),
            instance_id: optional_text(&request.instance_id),
            returns: epoch == LEAVES_AND_RETURNS,
        };
        let response = match groups.consumer_leave(group, leave).await {
            Ok(()) => response.with_member_id(Some(request.member_id)).with_member_epoch(epoch),
            Err(error) => refuse(of_group(error)),
        };
        return (response, None);
    }
    let heartbeat = heartbeat(groups, request);
    let member_id = kafka_text(&heartbeat.member.member_id);
    let progress = groups.consumer_heartbeat(group, heartbeat).await;
    let reserved = progress.and_then(|(progress, interval)| {
        let memory = reserve(groups, &progress)?;
        Ok((progress, interval.as_millis(), memory))
    });
    let (ConsumerProgress { epoch, assigned }, interval, memory) = match reserved {
        Ok(reserved) => reserved,
        Err(error) => return (refuse(of_group(error)), None),
    };
    let response = response
        .with_member_id(Some(member_id))
        .with_member_epoch(epoch)
        .with_heartbeat_interval_ms(i32::try_from(interval).unwrap_or(i32::MAX))
        .with_assignment(assigned.map(|assigned| assignment(&assigned)));
    (response, memory)
}

/// Reserves the memory of a response, which may have to wait until it is encoded; `None` for a small one.
pub(super) fn reserve(
    groups: GroupService<'_>,
    progress: &ConsumerProgress,
) -> Result<Option<Reservation>, GroupError> {
    let partitions = progress.assigned.as_ref().map_or(0, BTreeSet::len);
    let bytes = partitions * ASSIGNED_PARTITION_BYTES;
    if bytes <= SMALL_RESPONSE_BYTES {
        return Ok(None);
    }
    groups.reserve(bytes).map(Some).ok_or(GroupError::NotAvailable)
}

fn refuse(error: ServiceError) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse::default()
        .with_error_code(error.code())
        .with_error_message(error.text())
}

fn of_group(error: GroupError) -> ServiceError {
    match error {
        GroupError::Denied | GroupError::TopicDenied => Kind::Group(error).into(),
        _ => ServiceError::new(Kind::Group(error), error.to_string()),
    }
}

/// Checks the fields of a request by Kafka's rules, in Kafka's words.
fn check(version: i16, request: &ConsumerGroupHeartbeatRequest) -> Result<(), ServiceError> {
    let invalid = |message: &'static str| Err(ServiceError::new(Kind::InvalidRequest, message));
    let epoch = request.member_epoch;
    let is_empty = |text: &Option<_>| text.as_ref().is_some_and(|text: &StrBytes| text.is_empty());
    if request.member_id.is_empty() && (version >= OWN_IDS || epoch > 0 || epoch == LEAVES) {
        return invalid("MemberId can't be empty.");
    }
    if request.group_id.is_empty() {
        return invalid("GroupId can't be empty.");
    }
    if is_empty(&request.instance_id) {
        return invalid("InstanceId can't be empty.");
    }
    if is_empty(&request.rack_id) {
        return invalid("RackId can't be empty.");
    }
    if epoch == 0 {
        if request.rebalance_timeout_ms == NO_TIMEOUT {
            return invalid("RebalanceTimeoutMs must be provided in first request.");
        }
        if request.topic_partitions.as_ref().is_none_or(|owned| !owned.is_empty()) {
            return invalid("TopicPartitions must be empty when (re-)joining.");
        }
        if request.subscribed_topic_names.is_none() && request.subscribed_topic_regex.is_none() {
            return invalid(
                "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when \
                 (re-)joining.",
            );
        }
    }
    if epoch == LEAVES_AND_RETURNS && request.instance_id.is_none() {
        return invalid("InstanceId can't be null.");
    }
    if epoch < LEAVES_AND_RETURNS {
        return invalid("MemberEpoch is invalid.");
    }
    match &request.server_assignor {
        Some(name) if Assignor::from_name(name).is_none() => {
            let supported = Assignor::ALL.map(Assignor::name).join(", ");
            let message = format!(
                "ServerAssignor {name} is not supported. Supported assignors: {supported}."
            );
            Err(ServiceError::new(Kind::UnsupportedAssignor, message))
        }
        _ => Ok(()),
    }
}

/// A copy of a checked request, without its frame.
fn heartbeat(
    groups: GroupService<'_>,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerHeartbeat {
    let caller = groups.caller();
    let member_id = match request.member_id.as_str() {
        "" => groups.new_consumer_id(),
        _ => text(&request.member_id),
    };
    let topics = request.subscribed_topic_names.as_ref();
    let timeout = request.rebalance_timeout_ms;
    ConsumerHeartbeat {
        member: ConsumerEpoch { member_id, epoch: request.member_epoch },
        instance_id: optional_text(&request.instance_id),
        client_id: caller.client_id.clone(),
        client_host: caller.client_host().into(),
        client: caller.key(),
        rack: optional_text(&request.rack_id),
        rebalance_timeout_ms: (timeout != NO_TIMEOUT).then_some(timeout),
        topics: topics.map(|names| names.iter().map(|name| text(&name.0)).collect()),
        regex: optional_text(&request.subscribed_topic_regex),
        assignor: request.server_assignor.as_ref().and_then(|name| Assignor::from_name(name)),
        owned: request.topic_partitions.as_deref().map(owned),
        classic: None,
        viewer: None,
    }
}

fn owned(topics: &[OwnedPartitions]) -> BTreeSet<PartitionId> {
    let of_topic = |topic: &OwnedPartitions| {
        let id = TopicId(topic.topic_id.as_u128());
        let partition = move |index| PartitionId { topic: id, index: PartitionIndex(index) };
        topic.partitions.iter().copied().map(partition).collect::<Vec<_>>()
    };
    topics.iter().flat_map(of_topic).collect()
}

/// The partitions of each topic.
pub(super) fn by_topic(partitions: &BTreeSet<PartitionId>) -> BTreeMap<TopicId, Vec<i32>> {
    let mut topics: BTreeMap<TopicId, Vec<i32>> = BTreeMap::new();
    for PartitionId { topic, index } in partitions {
        topics.entry(*topic).or_default().push(index.0);
    }
    topics
}

fn assignment(assigned: &BTreeSet<PartitionId>) -> Assignment {
    let topics = by_topic(assigned).into_iter().map(|(topic, partitions)| {
        TopicPartitions::default()
            .with_topic_id(Uuid::from_u128(topic.0))
            .with_partitions(partitions)
    });
    Assignment::default().with_topic_partitions(topics.collect())
}

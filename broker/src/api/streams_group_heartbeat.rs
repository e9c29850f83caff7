//! StreamsGroupHeartbeat (key 88), versions 0–1: a member of a Streams group (KIP-1071) joins, is alive, learns its
//! tasks, or leaves.
//!
//! The response follows the write of what it says, and the creation of missing internal topics. It never asks for the
//! description of a topology (KIP-1331).
//!
//! - 1: the status MISSING_CLIENT_TAGS; the acceptable recovery lag in 64 bits
//!
//! Source: `StreamsGroupHeartbeatRequest.json`, `KafkaApis.handleStreamsGroupHeartbeat`,
//! `GroupCoordinatorService.throwIfStreamsGroupHeartbeatRequestIsInvalid`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::protocol::StrBytes;
use ottla_groups::streams::assignor::TaskRoles;
use ottla_groups::streams::topology::TASKS_MAX;
use ottla_groups::streams::{
    EndpointPartitions, ProcessChanges, StreamsGroupOptions, StreamsHeartbeat, StreamsLeave,
    StreamsProgress, UserEndpoint,
};
use ottla_groups::{ConsumerEpoch, ConsumerLeave, GroupError};
use ottla_service::{
    Caller, ClientName, GroupService, Service, ServiceError, ServiceErrorKind as Kind,
};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;
use ottla_wire::messages::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, WireEndpointPartitions,
    WireStatus, WireTaskIds, WireTopicPartitions,
};

use super::Handler;
use super::streams_fields::{offsets, pairs, tasks, topology, wire_endpoint, wire_tasks};
use crate::errors::KafkaError as _;
use crate::limits::SMALL_RESPONSE_BYTES;
use crate::request::text::{kafka_text, optional_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::StreamsGroupHeartbeat,
    start: |request| request.respond_with_memory(handle),
    refuse: request::refuse::<StreamsGroupHeartbeatResponse>,
};

/// The epoch of a static member that leaves and will return. Other members leave with -1.
const LEAVES_AND_RETURNS: i32 = -2;
/// Kafka's "not changed" for the rebalance timeout.
const NO_TIMEOUT: i32 = -1;

/// A response with its memory; `None` for a small one.
type ChargedHeartbeat = (StreamsGroupHeartbeatResponse, Option<Reservation>);

/// Handles a request. Waits until the changes behind its response are stored.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: StreamsGroupHeartbeatRequest,
) -> ChargedHeartbeat {
    let response = respond(service.groups(caller), version, request).await;
    response.unwrap_or_else(|error| (refuse(&error), None))
}

impl ApiResponse for StreamsGroupHeartbeatResponse {
    type Request = StreamsGroupHeartbeatRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        refuse(error)
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for StreamsGroupHeartbeatResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

fn refuse(error: &ServiceError) -> StreamsGroupHeartbeatResponse {
    StreamsGroupHeartbeatResponse {
        error_code: error.code(),
        error_message: error.text(),
        ..Default::default()
    }
}

async fn respond(
    groups: GroupService<'_>,
    version: i16,
    request: StreamsGroupHeartbeatRequest,
) -> Result<ChargedHeartbeat, ServiceError> {
    let group = ClientName(text(&request.group_id));
    if let Err(message) = check(&request) {
        // A denial comes first.
        groups.authorize_streams_member(group, request.topology.map(topology).as_ref()).await?;
        return Err(ServiceError::new(Kind::InvalidRequest, message));
    }
    let member_id = kafka_text(&request.member_id);
    let member_epoch = request.member_epoch;
    if member_epoch < 0 {
        groups.streams_leave(group, leave(&request)).await?;
        let response =
            StreamsGroupHeartbeatResponse { member_id, member_epoch, ..Default::default() };
        return Ok((response, None));
    }
    let heartbeat = heartbeat(groups.caller(), version, request);
    let (progress, options) = groups.streams_heartbeat(group, heartbeat).await?;
    let memory = match response_bytes(&progress) {
        bytes if bytes <= SMALL_RESPONSE_BYTES => None,
        bytes => Some(groups.reserve(bytes).ok_or(Kind::Group(GroupError::NotAvailable))?),
    };
    Ok((response(member_id, &progress, &options), memory))
}

/// Checks the fields of a request by Kafka's rules, and the number of its tasks.
fn check(request: &StreamsGroupHeartbeatRequest) -> Result<(), String> {
    let epoch = request.member_epoch;
    let is_blank = |text: &Option<StrBytes>| text.as_ref().is_some_and(|text| text.is_empty());
    let owned = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    let lists: Vec<&Vec<WireTaskIds>> = owned.into_iter().flatten().collect();
    let has_all_lists = lists.len() == owned.len();
    let owns_nothing = has_all_lists && lists.iter().all(|list| list.is_empty());
    let rules = [
        (request.member_id.is_empty(), "The member id is empty."),
        (request.group_id.is_empty(), "The group id is empty."),
        (is_blank(&request.instance_id), "The instance id is empty."),
        (is_blank(&request.rack_id), "The rack is empty."),
        (epoch < LEAVES_AND_RETURNS, "The member epoch is below -2."),
        (
            epoch == 0 && request.rebalance_timeout_ms == NO_TIMEOUT,
            "A member must join with a rebalance timeout.",
        ),
        (epoch == 0 && !owns_nothing, "A member must join with three empty lists of tasks."),
        (
            (epoch == 0) != request.topology.is_some(),
            "A member must send its topology when it joins, and only then.",
        ),
        (
            epoch == LEAVES_AND_RETURNS && request.instance_id.is_none(),
            "Only a member with an instance id can leave with epoch -2.",
        ),
        (
            !has_all_lists && !lists.is_empty(),
            "Active, standby and warm-up tasks must be sent together.",
        ),
    ];
    if let Some((_, message)) = rules.into_iter().find(|(is_broken, _)| *is_broken) {
        return Err(message.to_owned());
    }
    // A task takes much more memory in a set than in the request.
    let count =
        |list: &Vec<WireTaskIds>| list.iter().map(|ids| ids.partitions.len()).sum::<usize>();
    let reported = [&request.task_offsets, &request.task_end_offsets].into_iter().flatten();
    let mut counts = lists.into_iter().map(count).chain(reported.map(Vec::len));
    if counts.any(|count| count > TASKS_MAX) {
        return Err(format!("A list has more than {TASKS_MAX} tasks."));
    }
    Ok(())
}

fn leave(request: &StreamsGroupHeartbeatRequest) -> StreamsLeave {
    let member = ConsumerLeave {
        member_id: text(&request.member_id),
        instance_id: optional_text(&request.instance_id),
        returns: request.member_epoch == LEAVES_AND_RETURNS,
    };
    StreamsLeave { member, requests_shutdown: request.shutdown_application }
}

/// A copy of a checked request, without its frame.
fn heartbeat(
    caller: &Caller,
    version: i16,
    request: StreamsGroupHeartbeatRequest,
) -> StreamsHeartbeat {
    let timeout = request.rebalance_timeout_ms;
    let owned = request.active_tasks.as_deref().map(|active| TaskRoles {
        active: tasks(active),
        standby: tasks(request.standby_tasks.as_deref().unwrap_or_default()),
        warmup: tasks(request.warmup_tasks.as_deref().unwrap_or_default()),
    });
    let endpoint = request.user_endpoint.as_ref();
    let process = ProcessChanges {
        id: optional_text(&request.process_id),
        rack: optional_text(&request.rack_id),
        endpoint: endpoint.map(|sent| UserEndpoint { host: text(&sent.host), port: sent.port }),
        tags: request.client_tags.as_deref().map(pairs),
    };
    StreamsHeartbeat {
        member: ConsumerEpoch { member_id: text(&request.member_id), epoch: request.member_epoch },
        instance_id: optional_text(&request.instance_id),
        client_id: caller.client_id.clone(),
        client_host: caller.client_host().into(),
        client: caller.key(),
        version,
        rebalance_timeout_ms: (timeout != NO_TIMEOUT).then_some(timeout),
        topology: request.topology.map(topology),
        process,
        owned,
        task_offsets: request.task_offsets.as_deref().map(offsets),
        task_end_offsets: request.task_end_offsets.as_deref().map(offsets),
        endpoints_epoch: request.endpoint_information_epoch,
        requests_shutdown: request.shutdown_application,
    }
}

/// The memory of a response, which may have to wait until it is encoded. A task may be alone in its subtopology.
fn response_bytes(progress: &StreamsProgress) -> usize {
    let roles = progress.assigned.iter().flat_map(|own| [&own.active, &own.standby, &own.warmup]);
    let tasks = roles.flatten().map(|task| size_of::<WireTaskIds>() + task.subtopology.len());
    let of_topic = |(topic, partitions): (&Arc<str>, &BTreeSet<i32>)| {
        size_of::<WireTopicPartitions>() + topic.len() + partitions.len() * size_of::<i32>()
    };
    let endpoints = progress.endpoints.as_deref().unwrap_or_default().iter().map(|served| {
        let topics: usize = served.active.iter().chain(&served.standby).map(of_topic).sum();
        size_of::<WireEndpointPartitions>() + served.endpoint.host.len() + topics
    });
    let statuses = progress.statuses.iter().map(|status| status.detail.len());
    tasks.chain(endpoints).chain(statuses).sum()
}

fn response(
    member_id: StrBytes,
    progress: &StreamsProgress,
    options: &StreamsGroupOptions,
) -> StreamsGroupHeartbeatResponse {
    let ms = |time: Duration| i32::try_from(time.as_millis()).unwrap_or(i32::MAX);
    let statuses = progress.statuses.iter().map(|status| WireStatus {
        status_code: status.kind as i8,
        status_detail: kafka_text(&status.detail),
    });
    let assigned = progress.assigned.as_ref();
    let endpoints = progress.endpoints.as_deref();
    StreamsGroupHeartbeatResponse {
        member_id,
        member_epoch: progress.epoch,
        heartbeat_interval_ms: ms(options.heartbeat_interval),
        task_offset_interval_ms: ms(options.task_offset_interval),
        acceptable_recovery_lag: options.assignor.acceptable_recovery_lag,
        // With a null, the client would keep its earlier statuses.
        status: Some(statuses.collect()),
        active_tasks: assigned.map(|own| wire_tasks(&own.active)),
        standby_tasks: assigned.map(|own| wire_tasks(&own.standby)),
        warmup_tasks: assigned.map(|own| wire_tasks(&own.warmup)),
        endpoint_information_epoch: progress.endpoints_epoch,
        partitions_by_user_endpoint: endpoints
            .map(|all| all.iter().map(served_partitions).collect()),
        ..Default::default()
    }
}

fn served_partitions(served: &EndpointPartitions) -> WireEndpointPartitions {
    let by_topic = |topics: &BTreeMap<Arc<str>, BTreeSet<i32>>| {
        let topics = topics.iter().map(|(topic, partitions)| WireTopicPartitions {
            topic: kafka_text(topic),
            partitions: partitions.iter().copied().collect(),
        });
        topics.collect()
    };
    WireEndpointPartitions {
        user_endpoint: wire_endpoint(&served.endpoint),
        active_partitions: by_topic(&served.active),
        standby_partitions: by_topic(&served.standby),
    }
}

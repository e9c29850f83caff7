//! StreamsGroupDescribe (key 89), versions 0–1: the state, the topology and the members of Streams groups (KIP-1071).
//!
//! Only a group's coordinator answers. A group of another kind is GROUP_ID_NOT_FOUND. A group with a topic that the
//! client may not describe is TOPIC_AUTHORIZATION_FAILED. Unlike in Kafka, a group that is not ready has the reason as
//! its message, without an error code.
//!
//! - 1: the assignor (KIP-1357); the description of the topology (KIP-1331), which is always "not stored"
//!
//! Source: `StreamsGroupDescribeRequest.json`, `KafkaApis.handleStreamsGroupDescribe`.

use std::sync::Arc;

use ottla_format::command::GroupKind;
use ottla_groups::streams::assignor::TaskRoles;
use ottla_groups::streams::topology::{InternalTopic, Subtopology};
use ottla_groups::streams::{
    DescribedStreamsMember, STREAMS_ASSIGNOR, StreamsGroupDescription, StreamsGroupState,
};
use ottla_model::ResourceType;
use ottla_service::{Caller, ClientName, Service, ServiceError};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;
use ottla_wire::messages::{
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, WireDescribedSubtopology,
    WireDescribedTopology, WireInternalTopic, WireStreamsGroup, WireStreamsMember,
    WireTaskAssignment,
};

use super::Handler;
use super::consumer_group_describe::DescribeErrors;
use super::streams_fields::{wire_endpoint, wire_offsets, wire_pairs, wire_tasks};
use crate::errors::{self, KafkaError as _};
use crate::request::text::{kafka_text, optional_kafka_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::StreamsGroupDescribe,
    start: |request| request.respond_with_memory(handle),
    refuse: request::refuse::<StreamsGroupDescribeResponse>,
};

/// Kafka's numbers for the status of a topology's description.
const NOT_REQUESTED: i8 = 0;
const NOT_STORED: i8 = 1;

/// Handles a request. The reservation is the memory of the response.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: StreamsGroupDescribeRequest,
) -> (StreamsGroupDescribeResponse, Option<Reservation>) {
    let groups = service.groups(caller);
    let asks = request.include_authorized_operations;
    let status = if request.include_topology_description { NOT_STORED } else { NOT_REQUESTED };
    let names = request.group_ids.iter().map(|id| ClientName(text(id))).collect();
    let (results, memory) = groups.describe_streams(names).await;
    let texts = DescribeErrors::new(groups, GroupKind::Streams);
    let mut described = Vec::with_capacity(results.len());
    for (id, result) in request.group_ids.into_iter().zip(results) {
        described.push(match result {
            Ok(description) => WireStreamsGroup {
                authorized_operations: groups.access().operations(asks, ResourceType::Group, &id),
                topology_description_status: status,
                group_id: id,
                ..describe(&description)
            },
            Err(error) => WireStreamsGroup {
                error_code: errors::group(error).code(),
                error_message: texts.message(&id, error).await,
                group_id: id,
                ..Default::default()
            },
        });
    }
    (StreamsGroupDescribeResponse { groups: described, ..Default::default() }, memory)
}

impl ApiResponse for StreamsGroupDescribeResponse {
    type Request = StreamsGroupDescribeRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let groups = request.group_ids.into_iter().map(|group_id| WireStreamsGroup {
            group_id,
            error_code: error.code(),
            error_message: error.text(),
            ..Default::default()
        });
        Self { groups: groups.collect(), ..Default::default() }
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for StreamsGroupDescribeResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.groups.iter().for_each(|group| count(group.error_code));
    }
}

fn describe(description: &StreamsGroupDescription) -> WireStreamsGroup {
    let StreamsGroupDescription { state, epoch, topology, status, members } = description;
    let reason = status.as_ref().filter(|_| *state == StreamsGroupState::NotReady);
    // Java's admin client fails on a null, also in a group that is not ready.
    let subtopologies = Some(topology.subtopologies.iter().map(subtopology).collect());
    WireStreamsGroup {
        error_message: reason.map(|reason| kafka_text(&reason.detail)),
        group_state: kafka_text(state.name()),
        group_epoch: *epoch,
        assignment_epoch: *epoch,
        topology: Some(WireDescribedTopology { epoch: topology.epoch, subtopologies }),
        members: members.iter().map(member).collect(),
        assignor_name: Some(kafka_text(STREAMS_ASSIGNOR)),
        ..Default::default()
    }
}

fn subtopology(subtopology: &Subtopology) -> WireDescribedSubtopology {
    let names = |names: &[Arc<str>]| names.iter().map(|name| kafka_text(name)).collect();
    let topics = |topics: &[InternalTopic]| topics.iter().map(internal_topic).collect();
    WireDescribedSubtopology {
        subtopology_id: kafka_text(&subtopology.id),
        source_topics: names(&subtopology.source_topics),
        repartition_sink_topics: names(&subtopology.repartition_sink_topics),
        state_changelog_topics: topics(&subtopology.changelog_topics),
        repartition_source_topics: topics(&subtopology.repartition_source_topics),
    }
}

fn internal_topic(topic: &InternalTopic) -> WireInternalTopic {
    WireInternalTopic {
        name: kafka_text(&topic.name),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        topic_configs: wire_pairs(&topic.configs),
    }
}

fn member(member: &DescribedStreamsMember) -> WireStreamsMember {
    let profile = &member.profile;
    WireStreamsMember {
        member_id: kafka_text(&member.member_id),
        member_epoch: member.epoch,
        instance_id: optional_kafka_text(&member.instance_id),
        rack_id: optional_kafka_text(&profile.rack),
        client_id: kafka_text(&member.client_id),
        client_host: kafka_text(&member.client_host),
        topology_epoch: profile.topology_epoch,
        process_id: kafka_text(&profile.process_id),
        user_endpoint: profile.endpoint.as_ref().map(wire_endpoint),
        client_tags: wire_pairs(&profile.tags),
        task_offsets: wire_offsets(&member.offsets.offsets),
        task_end_offsets: wire_offsets(&member.offsets.end_offsets),
        assignment: assignment(&member.assigned),
        target_assignment: assignment(&member.target),
        is_classic: false,
    }
}

fn assignment(roles: &TaskRoles) -> WireTaskAssignment {
    WireTaskAssignment {
        active_tasks: wire_tasks(&roles.active),
        standby_tasks: wire_tasks(&roles.standby),
        warmup_tasks: wire_tasks(&roles.warmup),
    }
}

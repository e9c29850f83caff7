//! DescribeGroups (key 15), versions 0–6: the state and the members of groups.
//!
//! Only a group's coordinator answers. A group that does not exist is "Dead", without an error before
//! version 6, and so is a consumer, share or Streams group.
//!
//! The protocol and the members' metadata are shown while the group is stable; during a rebalance
//! members may disagree on them.
//!
//! - 1: throttle time
//! - 3: the operations that the client may perform (KIP-430)
//! - 4: instance ids (KIP-345)
//! - 5: flexible
//! - 6: GROUP_ID_NOT_FOUND with a message (KIP-1043)
//!
//! Source: `DescribeGroupsRequest.json`, `GroupMetadataManager.describeGroups`.

use kafka_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use kafka_protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse};
use ottla_format::command::GroupKind;
use ottla_format::command::GroupMember;
use ottla_groups::classic::ClassicGroupState;
use ottla_groups::{GroupDescription, GroupError};
use ottla_model::ResourceType;
use ottla_service::{Caller, ClientName, GroupService, Service, ServiceError};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;

use super::Handler;
use super::consumer_group_describe::DescribeErrors;
use crate::errors::{self, KafkaError as _};
use crate::request::text::{kafka_text, optional_kafka_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeGroups,
    start: |request| request.respond_with_memory(handle),
    refuse: request::refuse::<DescribeGroupsResponse>,
};

/// From this version on members have instance ids.
const INSTANCE_IDS: i16 = 4;
/// From this version on a group that does not exist is an error.
const NOT_FOUND: i16 = 6;

/// Kafka's state of a group that does not exist.
const DEAD: &str = "Dead";

/// Handles a request. The reservation is the memory of the response.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: DescribeGroupsRequest,
) -> (DescribeGroupsResponse, Option<Reservation>) {
    respond(service.groups(caller), version, request).await
}

impl ApiResponse for DescribeGroupsResponse {
    type Request = DescribeGroupsRequest;

    fn refusal(request: Self::Request, version: i16, error: &ServiceError) -> Self {
        let results = request.groups.into_iter().map(|id| {
            DescribedGroup::default()
                .with_group_id(id)
                .with_error_code(error.code())
                .with_error_message(error.text().filter(|_| version >= NOT_FOUND))
        });
        Self::default().with_groups(results.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DescribeGroupsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.groups.iter().for_each(|group| count(group.error_code));
    }
}

pub(crate) async fn respond(
    groups: GroupService<'_>,
    version: i16,
    request: DescribeGroupsRequest,
) -> (DescribeGroupsResponse, Option<Reservation>) {
    let asks = request.include_authorized_operations;
    let names = request.groups.iter().map(|id| ClientName(text(&id.0))).collect();
    let (results, memory) = groups.describe(names).await;
    let texts = DescribeErrors::new(groups, GroupKind::Classic);
    let mut described = Vec::with_capacity(results.len());
    for (id, result) in request.groups.into_iter().zip(results) {
        let response = match result {
            Ok(description) => describe(version, description),
            Err(error) => refuse(version, &id, error, &texts).await,
        };
        // An error has none.
        let operations =
            groups.access().operations(asks && response.error_code == 0, ResourceType::Group, &id);
        described.push(response.with_group_id(id).with_authorized_operations(operations));
    }
    (DescribeGroupsResponse::default().with_groups(described), memory)
}

fn describe(version: i16, description: GroupDescription) -> DescribedGroup {
    let GroupDescription { state, metadata } = description;
    let protocol = metadata.protocol.filter(|_| state == ClassicGroupState::Stable);
    let members = metadata.members.into_iter().map(|member| {
        let GroupMember { member_id, instance_id, client_id, client_host, .. } = member;
        let of_protocol = |(name, _): &(_, _)| Some(name) == protocol.as_ref();
        let known = member.protocols.into_iter().find(of_protocol);
        let instance_id = instance_id.filter(|_| version >= INSTANCE_IDS);
        DescribedGroupMember::default()
            .with_member_id(kafka_text(&member_id))
            .with_group_instance_id(optional_kafka_text(&instance_id))
            .with_client_id(kafka_text(&client_id))
            .with_client_host(kafka_text(&client_host))
            .with_member_metadata(known.map(|(_, metadata)| metadata).unwrap_or_default())
            .with_member_assignment(member.assignment)
    });
    let members = members.collect();
    DescribedGroup::default()
        .with_group_state(kafka_text(state.name()))
        .with_protocol_type(kafka_text(&metadata.protocol_type))
        .with_protocol_data(optional_kafka_text(&protocol).unwrap_or_default())
        .with_members(members)
}

async fn refuse(
    version: i16,
    group: &str,
    error: GroupError,
    texts: &DescribeErrors<'_>,
) -> DescribedGroup {
    if error != GroupError::GroupNotFound {
        return DescribedGroup::default().with_error_code(errors::group(error).code());
    }
    let dead = DescribedGroup::default().with_group_state(kafka_text(DEAD));
    if version < NOT_FOUND {
        return dead;
    }
    dead.with_error_code(errors::group(error).code())
        .with_error_message(texts.message(group, error).await)
}

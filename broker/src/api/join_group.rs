//! JoinGroup (key 11), versions 0–9: a member joins the next generation.
//!
//! The response follows when the generation begins: after all members joined, after their longest
//! rebalance timeout, or for a new group after `group.initial.rebalance.delay.ms`. The request
//! stores nothing; the generation becomes durable with its assignment (SyncGroup).
//!
//! - 0: the rebalance timeout is the session timeout
//! - 1: a separate rebalance timeout
//! - 2: throttle time
//! - 4: a member without an id receives one and joins again with it (KIP-394)
//! - 5: instance id: static membership (KIP-345)
//! - 6: flexible
//! - 7: the response has the protocol type; the protocol name can be null (KIP-559)
//! - 8: a reason, logged (KIP-800)
//! - 9: a returning static leader skips the assignment (KIP-814)
//!
//! Source: `JoinGroupRequest.json`, `GroupMetadataManager.classicGroupJoin`.

use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::{JoinGroupRequest, JoinGroupResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_groups::limits::PROTOCOLS_PER_MEMBER_MAX;
use ottla_groups::{JoinGroup, JoinGroupError, JoinedGroup, JoinedMember};
use ottla_service::{Caller, ClientName, GroupService, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::{self, KafkaError as _};
use crate::request::text::{kafka_text, optional_kafka_text, optional_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::JoinGroup,
    start: |request| request.respond(handle),
    refuse: request::refuse::<JoinGroupResponse>,
};

/// From this version on a new member receives its id before it joins.
const MEMBER_ID_FIRST: i16 = 4;
/// From this version on members can have instance ids.
const INSTANCE_IDS: i16 = 5;
/// From this version on the protocol's name can be null.
const NULLABLE_PROTOCOL: i16 = 7;
/// From this version on a leader can skip the assignment.
const SKIP_ASSIGNMENT: i16 = 9;

/// Handles a request. Waits for the generation to begin.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: JoinGroupRequest,
) -> JoinGroupResponse {
    respond(service.groups(caller), version, request).await
}

impl ApiResponse for JoinGroupResponse {
    type Request = JoinGroupRequest;

    fn refusal(request: Self::Request, version: i16, error: &ServiceError) -> Self {
        Self::default()
            .with_error_code(error.code())
            .with_generation_id(-1)
            .with_protocol_name(protocol_name(version, None))
            .with_member_id(request.member_id)
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for JoinGroupResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

pub(crate) async fn respond(
    groups: GroupService<'_>,
    version: i16,
    request: JoinGroupRequest,
) -> JoinGroupResponse {
    let group = ClientName(text(&request.group_id.0));
    let join = join_of(groups.caller(), version, &request);
    // The wait for the generation does not keep the frame.
    drop(request);
    match groups.join_group(group, join).await {
        Ok(joined) => joined_response(version, joined),
        Err(error) => error_response(version, &error),
    }
}

fn join_of(caller: &Caller, version: i16, request: &JoinGroupRequest) -> JoinGroup {
    // One more than the limit is enough to refuse them.
    let protocols = request.protocols.iter().take(PROTOCOLS_PER_MEMBER_MAX + 1);
    JoinGroup {
        member_id: text(&request.member_id),
        instance_id: optional_text(&request.group_instance_id),
        client_id: caller.client_id.clone(),
        client_host: caller.client_host().into(),
        client: caller.key(),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        protocol_type: text(&request.protocol_type),
        // A copy, because the group outlives the frame by far.
        protocols: protocols.map(|p| (text(&p.name), p.metadata.to_vec().into())).collect(),
        requires_known_member_id: version >= MEMBER_ID_FIRST,
        supports_skipping_assignment: version >= SKIP_ASSIGNMENT,
        reason: optional_text(&request.reason),
        new_member_id: "".into(),
        viewer: None,
    }
}

fn joined_response(version: i16, joined: JoinedGroup) -> JoinGroupResponse {
    let members = joined.members.into_iter().map(|member| member_of(version, member)).collect();
    JoinGroupResponse::default()
        .with_generation_id(joined.generation)
        .with_protocol_type(optional_kafka_text(&joined.protocol_type))
        .with_protocol_name(protocol_name(version, optional_kafka_text(&joined.protocol)))
        .with_leader(optional_kafka_text(&joined.leader).unwrap_or_default())
        .with_skip_assignment(joined.skip_assignment)
        .with_member_id(kafka_text(&joined.member_id))
        .with_members(members)
}

fn member_of(version: i16, member: JoinedMember) -> JoinGroupResponseMember {
    let instance_id = optional_kafka_text(&member.instance_id);
    JoinGroupResponseMember::default()
        .with_member_id(kafka_text(&member.member_id))
        .with_group_instance_id(instance_id.filter(|_| version >= INSTANCE_IDS))
        .with_metadata(member.metadata)
}

fn error_response(version: i16, refused: &JoinGroupError) -> JoinGroupResponse {
    JoinGroupResponse::default()
        .with_error_code(errors::group(refused.error).code())
        .with_generation_id(-1)
        .with_protocol_name(protocol_name(version, None))
        .with_member_id(kafka_text(&refused.member_id))
}

fn protocol_name(version: i16, name: Option<StrBytes>) -> Option<StrBytes> {
    if version < NULLABLE_PROTOCOL { Some(name.unwrap_or_default()) } else { name }
}

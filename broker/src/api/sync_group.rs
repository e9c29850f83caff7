//! SyncGroup (key 14), versions 0–5: the leader sends the assignment, and each member receives its
//! own.
//!
//! The response follows when the control plane has stored the assignment. A stable group responds
//! at once, also at its next coordinator.
//!
//! - 1: throttle time
//! - 3: instance id: static membership (KIP-345)
//! - 4: flexible
//! - 5: protocol type and name are required and must match (KIP-559)
//!
//! Source: `SyncGroupRequest.json`, `GroupMetadataManager.classicGroupSync`.

use kafka_protocol::messages::{SyncGroupRequest, SyncGroupResponse};
use ottla_groups::limits::MEMBERS_PER_GROUP_MAX;
use ottla_groups::{GroupError, SyncGroup};
use ottla_service::{Caller, ClientName, GroupService, Service, ServiceError};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::{self, KafkaError as _};
use crate::limits;
use crate::request::text::{optional_kafka_text, optional_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::SyncGroup,
    start: |request| request.respond_with_memory(handle),
    refuse: request::refuse::<SyncGroupResponse>,
};

/// From this version on protocol type and name are required.
const PROTOCOL_REQUIRED: i16 = 5;

/// Handles a request. Waits for the assignment.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: SyncGroupRequest,
) -> (SyncGroupResponse, Option<Reservation>) {
    let groups = service.groups(caller);
    let response = respond(groups, version, request).await;
    let bytes = response.assignment.len();
    if bytes <= limits::SMALL_RESPONSE_BYTES {
        return (response, None);
    }
    // The response may have to wait until it is encoded. In a consumer group it has a copy of the assignment.
    match groups.reserve(bytes) {
        Some(memory) => (response, Some(memory)),
        None => (refuse(GroupError::NotAvailable), None),
    }
}

fn refuse(error: GroupError) -> SyncGroupResponse {
    SyncGroupResponse::default().with_error_code(errors::of_classic_member(error).code())
}

impl ApiResponse for SyncGroupResponse {
    type Request = SyncGroupRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for SyncGroupResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

pub(crate) async fn respond(
    groups: GroupService<'_>,
    version: i16,
    request: SyncGroupRequest,
) -> SyncGroupResponse {
    let names_protocol = request.protocol_type.is_some() && request.protocol_name.is_some();
    if version >= PROTOCOL_REQUIRED && !names_protocol {
        return refuse(GroupError::InconsistentProtocol);
    }
    let group = ClientName(text(&request.group_id.0));
    let sync = sync_of(groups.caller(), &request);
    // The wait for the assignment does not keep the frame.
    drop(request);
    match groups.sync_group(group, sync).await {
        Ok(synced) => SyncGroupResponse::default()
            .with_protocol_type(optional_kafka_text(&synced.protocol_type))
            .with_protocol_name(optional_kafka_text(&synced.protocol))
            .with_assignment(synced.assignment),
        Err(error) => refuse(error),
    }
}

fn sync_of(caller: &Caller, request: &SyncGroupRequest) -> SyncGroup {
    // One more than the limit is enough to refuse them.
    let assignments = request.assignments.iter().take(MEMBERS_PER_GROUP_MAX + 1);
    SyncGroup {
        member_id: text(&request.member_id),
        instance_id: optional_text(&request.group_instance_id),
        generation: request.generation_id,
        protocol_type: optional_text(&request.protocol_type),
        protocol: optional_text(&request.protocol_name),
        // A copy, because the group outlives the frame by far.
        assignments: assignments
            .map(|member| (text(&member.member_id), member.assignment.to_vec().into()))
            .collect(),
        client: caller.key(),
    }
}

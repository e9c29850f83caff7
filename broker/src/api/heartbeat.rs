//! Heartbeat (key 12), versions 0–4: a member is alive, and learns whether it has to join again.
//!
//! A loaded group responds at once and never waits for a write. So its members keep their sessions
//! while the control plane is away. Another group is read from the control plane first.
//!
//! - 1: throttle time
//! - 3: instance id: static membership (KIP-345)
//! - 4: flexible
//!
//! Source: `HeartbeatRequest.json`, `GroupMetadataManager.classicGroupHeartbeat`.

use kafka_protocol::messages::{HeartbeatRequest, HeartbeatResponse};
use ottla_groups::Heartbeat;
use ottla_service::{Caller, ClientName, GroupService, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::{self, KafkaError as _};
use crate::request::text::{optional_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::Heartbeat,
    start: |request| request.respond(handle),
    refuse: request::refuse::<HeartbeatResponse>,
};

/// Handles a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: HeartbeatRequest,
) -> HeartbeatResponse {
    respond(service.groups(caller), request).await
}

impl ApiResponse for HeartbeatResponse {
    type Request = HeartbeatRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for HeartbeatResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

pub(crate) async fn respond(
    groups: GroupService<'_>,
    request: HeartbeatRequest,
) -> HeartbeatResponse {
    let group = ClientName(text(&request.group_id.0));
    let heartbeat = Heartbeat {
        member_id: text(&request.member_id),
        instance_id: optional_text(&request.group_instance_id),
        generation: request.generation_id,
    };
    // The lookup of the group does not keep the frame.
    drop(request);
    let code = match groups.heartbeat(group, heartbeat).await {
        Ok(()) => 0,
        Err(error) => errors::of_classic_member(error).code(),
    };
    HeartbeatResponse::default().with_error_code(code)
}

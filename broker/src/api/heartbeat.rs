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

use kafka_protocol::messages::{ApiKey, HeartbeatRequest, HeartbeatResponse};
use ottla_model::GroupId;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors;
use crate::group::{GroupCoordinator, Heartbeat};
use crate::request::ErrorCodes;
use crate::request::text::{optional_text, text};

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::Heartbeat, start: |request| Box::pin(request.respond(handle)) };

/// Handles a request.
async fn handle(
    context: &Context,
    _connection: &ConnectionInfo,
    _version: i16,
    request: HeartbeatRequest,
) -> HeartbeatResponse {
    respond(&context.groups, request).await
}

impl ErrorCodes for HeartbeatResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

pub(crate) async fn respond(
    groups: &GroupCoordinator,
    request: HeartbeatRequest,
) -> HeartbeatResponse {
    let group = GroupId(text(&request.group_id.0));
    let heartbeat = Heartbeat {
        member_id: text(&request.member_id),
        instance_id: optional_text(&request.group_instance_id),
        generation: request.generation_id,
    };
    // The lookup of the group does not keep the frame.
    drop(request);
    let code = match groups.heartbeat(&group, heartbeat).await {
        Ok(()) => 0,
        Err(error) => errors::group(error).code(),
    };
    HeartbeatResponse::default().with_error_code(code)
}

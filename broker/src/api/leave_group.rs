//! LeaveGroup (key 13), versions 0–5: members leave, or an operator removes them.
//!
//! The response to the last member follows when the empty group is stored.
//!
//! - 1: throttle time
//! - 3: several members, and static ones by their instance id (KIP-345); an error per member
//! - 4: flexible
//! - 5: a reason, logged (KIP-800)
//!
//! Source: `LeaveGroupRequest.json`, `GroupMetadataManager.classicGroupLeave`.

use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::leave_group_response::MemberResponse;
use kafka_protocol::messages::{LeaveGroupRequest, LeaveGroupResponse};
use ottla_groups::limits::MEMBERS_PER_GROUP_MAX;
use ottla_groups::{GroupError, LeaveGroup, LeavingMember};
use ottla_service::{Caller, ClientName, GroupService, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::{self, KafkaError as _};
use crate::request::text::{kafka_text, optional_kafka_text, optional_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::LeaveGroup,
    start: |request| request.respond(handle),
    refuse: request::refuse::<LeaveGroupResponse>,
};

/// From this version on a request has a list of members, and the response an error for each.
const MEMBER_LIST: i16 = 3;

/// Handles a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: LeaveGroupRequest,
) -> LeaveGroupResponse {
    respond(service.groups(caller), version, request).await
}

impl ApiResponse for LeaveGroupResponse {
    type Request = LeaveGroupRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for LeaveGroupResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        self.members.iter().for_each(|member| count(member.error_code));
    }
}

pub(crate) async fn respond(
    groups: GroupService<'_>,
    version: i16,
    request: LeaveGroupRequest,
) -> LeaveGroupResponse {
    let group = ClientName(text(&request.group_id.0));
    let leave =
        LeaveGroup { members: leaving_members(version, request), client: groups.caller().key() };
    let members = if version >= MEMBER_LIST { leave.members.clone() } else { Vec::new() };
    let results = match groups.leave_group(group, leave).await {
        Ok(results) => results,
        Err(error) => {
            return LeaveGroupResponse::default().with_error_code(errors::group(error).code());
        }
    };
    if version < MEMBER_LIST {
        let code = results.first().copied().map_or(0, code_of);
        return LeaveGroupResponse::default().with_error_code(code);
    }
    let responses = members.into_iter().zip(results).map(|(member, result)| {
        MemberResponse::default()
            .with_member_id(kafka_text(&member.member_id))
            .with_group_instance_id(optional_kafka_text(&member.instance_id))
            .with_error_code(code_of(result))
    });
    LeaveGroupResponse::default().with_members(responses.collect())
}

/// The members of a request, copied from its frame.
fn leaving_members(version: i16, request: LeaveGroupRequest) -> Vec<LeavingMember> {
    let identities = if version >= MEMBER_LIST {
        request.members
    } else {
        vec![MemberIdentity::default().with_member_id(request.member_id)]
    };
    let leaving = |identity: &MemberIdentity| LeavingMember {
        member_id: text(&identity.member_id),
        instance_id: optional_text(&identity.group_instance_id),
        reason: optional_text(&identity.reason),
    };
    // One more than the limit is enough to refuse them.
    identities.iter().take(MEMBERS_PER_GROUP_MAX + 1).map(leaving).collect()
}

fn code_of(result: Result<(), GroupError>) -> i16 {
    result.map_or_else(|error| errors::group(error).code(), |()| 0)
}

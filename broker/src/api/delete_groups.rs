//! DeleteGroups (key 42), versions 0–3: deletes groups without members, with their offsets.
//!
//! Only a group's coordinator deletes it. Each group has its own result: NON_EMPTY_GROUP while it has
//! members, GROUP_ID_NOT_FOUND when it does not exist.
//!
//! - 1: throttled clients are answered at once
//! - 2: flexible
//! - 3: a message beside an error whose code does not say it all
//!
//! Source: `DeleteGroupsRequest.json`, `GroupCoordinatorShard.deleteGroups`.

use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse};
use ottla_service::{Caller, ClientName, GroupService, Service, ServiceError};
use ottla_wire::apis::ApiKey;
use ottla_wire::codec::ERROR_MESSAGE;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::text::text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DeleteGroups,
    start: |request| request.respond(handle),
    refuse: request::refuse::<DeleteGroupsResponse>,
};

/// From this version on a result has a message.
const MESSAGES_FROM: i16 = 3;

/// Handles a request. Waits until the deletions are archived.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    respond(service.groups(caller), request).await
}

impl ApiResponse for DeleteGroupsResponse {
    type Request = DeleteGroupsRequest;

    fn refusal(request: Self::Request, version: i16, error: &ServiceError) -> Self {
        let message = error.text().filter(|_| version >= MESSAGES_FROM);
        let refused = DeletableGroupResult::default()
            .with_error_code(error.code())
            .with_unknown_tagged_fields(
                message.map(|text| ERROR_MESSAGE.with(text)).into_iter().collect(),
            );
        let results = request.groups_names.into_iter().map(|id| refused.clone().with_group_id(id));
        Self::default().with_results(results.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DeleteGroupsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.results.iter().for_each(|result| count(result.error_code));
    }
}

pub(crate) async fn respond(
    groups: GroupService<'_>,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let ids = request.groups_names.iter().map(|id| ClientName(text(&id.0))).collect();
    let deleted = groups.delete_groups(ids).await;
    let results = request.groups_names.into_iter().zip(deleted).map(|(id, deleted)| {
        let code = deleted.err().map_or(0, |kind| kind.code());
        DeletableGroupResult::default().with_group_id(id).with_error_code(code)
    });
    DeleteGroupsResponse::default().with_results(results.collect())
}

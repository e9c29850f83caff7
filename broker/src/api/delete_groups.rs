//! DeleteGroups (key 42), versions 0–2: deletes groups without members, with their offsets.
//!
//! Only a group's coordinator deletes it. Each group has its own result: NON_EMPTY_GROUP while it has
//! members, GROUP_ID_NOT_FOUND when it does not exist.
//!
//! - 1: throttled clients are answered at once
//! - 2: flexible
//!
//! Source: `DeleteGroupsRequest.json`, `GroupCoordinatorShard.deleteGroups`.

use futures_util::{StreamExt as _, stream};
use kafka_protocol::messages::delete_groups_response::DeletableGroupResult;
use kafka_protocol::messages::{
    ApiKey, DeleteGroupsRequest, DeleteGroupsResponse, GroupId as KafkaGroupId,
};
use ottla_model::GroupId;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::group::{GroupCoordinator, GroupDeletion};
use crate::request::ErrorCodes;
use crate::request::text::text;
use crate::{errors, limits};

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::DeleteGroups, start: |request| Box::pin(request.respond(handle)) };

/// Handles a request. Waits until the deletions are stored.
async fn handle(
    context: &Context,
    _connection: &ConnectionInfo,
    _version: i16,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    respond(&context.groups, request).await
}

impl ErrorCodes for DeleteGroupsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.results.iter().for_each(|result| count(result.error_code));
    }
}

pub(crate) async fn respond(
    groups: &GroupCoordinator,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let delete = |id: KafkaGroupId| async move {
        let deleted = groups.delete(&GroupId(text(&id.0)), GroupDeletion::Group).await;
        let code = deleted.err().map_or(0, |error| errors::group(error).code());
        DeletableGroupResult::default().with_group_id(id).with_error_code(code)
    };
    let results = stream::iter(request.groups_names).map(delete);
    let results = results.buffered(limits::LOOKUPS_AT_ONCE).collect().await;
    DeleteGroupsResponse::default().with_results(results)
}

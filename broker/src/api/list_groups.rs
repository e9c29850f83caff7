//! ListGroups (key 16), versions 0–5: the groups that this broker coordinates.
//!
//! - 1: throttle time
//! - 3: flexible
//! - 4: states, and a filter by them (KIP-518)
//! - 5: types, and a filter by them (KIP-848): classic, consumer, share, streams
//!
//! Filters ignore case. An unknown name in a filter matches no group.
//!
//! Source: `ListGroupsRequest.json`, `GroupMetadataManager.listGroups`.

use std::collections::BTreeSet;

use kafka_protocol::messages::list_groups_response::ListedGroup as KafkaListedGroup;
use kafka_protocol::messages::{GroupId, ListGroupsRequest, ListGroupsResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_groups::ListedGroup;
use ottla_service::{Caller, ClientName, GroupService, Service, ServiceError};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::{self, KafkaError as _};
use crate::request::text::kafka_text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ListGroups,
    start: |request| request.respond_with_memory(handle),
    refuse: request::refuse::<ListGroupsResponse>,
};

/// From this version on groups have a state.
const STATES: i16 = 4;
/// From this version on groups have a type.
const TYPES: i16 = 5;

/// Handles a request. The reservation is the memory of the response.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: ListGroupsRequest,
) -> (ListGroupsResponse, Option<Reservation>) {
    respond(service.groups(caller), version, request).await
}

impl ApiResponse for ListGroupsResponse {
    type Request = ListGroupsRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ListGroupsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

pub(crate) async fn respond(
    groups: GroupService<'_>,
    version: i16,
    request: ListGroupsRequest,
) -> (ListGroupsResponse, Option<Reservation>) {
    let (groups, memory) = match groups.list().await {
        Ok(listed) => listed,
        Err(error) => {
            let code = errors::group(error).code();
            return (ListGroupsResponse::default().with_error_code(code), None);
        }
    };
    let (states, types) = (filter(&request.states_filter), filter(&request.types_filter));
    let is_wanted = |group: &ListedGroup<ClientName>| {
        passes(&states, group.phase.name()) && passes(&types, group.phase.type_name())
    };
    let listed = groups.into_iter().filter(is_wanted).map(|group| {
        let listed = KafkaListedGroup::default()
            .with_group_id(GroupId(kafka_text(group.id.as_str())))
            .with_protocol_type(kafka_text(&group.protocol_type));
        let state = if version >= STATES { group.phase.name() } else { "" };
        let group_type = if version >= TYPES { group.phase.type_name() } else { "" };
        listed
            .with_group_state(StrBytes::from_static_str(state))
            .with_group_type(StrBytes::from_static_str(group_type))
    });
    (ListGroupsResponse::default().with_groups(listed.collect()), Some(memory))
}

/// The names in a filter, in lower case. A request may have very many, and every group is compared with them.
fn filter(names: &[StrBytes]) -> BTreeSet<String> {
    let names = names.iter().map(|name| name.trim().to_ascii_lowercase());
    // Kafka's filter spells this state of Streams groups differently from its responses.
    names.map(|name| if name == "not_ready" { "notready".to_owned() } else { name }).collect()
}

/// Whether a name is in a filter. An empty one lets all pass.
fn passes(filter: &BTreeSet<String>, name: &str) -> bool {
    filter.is_empty() || filter.contains(&name.to_ascii_lowercase())
}

//! FindCoordinator (key 10), versions 0–6: the broker that coordinates a group or a transactional id.
//!
//! Every broker gives the same response. Groups are spread over the serving brokers by rendezvous
//! hashing (`group::placement`).
//!
//! Transactional ids are spread in the same way. Below their feature level they get a final error with a message.
//!
//! A share partition has no coordinator, and only Kafka's brokers ask for one: INVALID_REQUEST with a message.
//!
//! - 1: key type, error message, throttle time
//! - 3: flexible
//! - 4: several keys in one request (KIP-699)
//! - 5: no change for groups (TRANSACTION_ABORTABLE, KIP-890)
//! - 6: share groups (KIP-932)
//!
//! Source: `FindCoordinatorRequest.json`, `KafkaApis.handleFindCoordinatorRequest`.

use std::collections::BTreeMap;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_groups::{Coordinators, GroupError};
use ottla_model::AclOperation;
use ottla_service::{Caller, ClientName, GroupService, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::{self, KafkaError as _};
use crate::limits;
use crate::request::text::{kafka_text, text};
use crate::request::{self, ApiResponse, ErrorCodes, ResponsePart, ResponsePartError};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::FindCoordinator,
    start: |request| request.respond(handle),
    refuse: request::refuse::<FindCoordinatorResponse>,
};

/// The key type of groups.
const GROUP: i8 = 0;
/// The key type of transactional ids.
const TRANSACTION: i8 = 1;
/// The key type of share partitions, for which only nodes may ask, and its first version.
const SHARE: i8 = 2;
const SHARE_FROM: i16 = 6;

/// From this version on a request has a list of keys, and the response a coordinator for each.
const KEY_LIST: i16 = 4;

/// Handles a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    if request.key_type == TRANSACTION
        && let Err(kind) = service.check_transactions_enabled().await
    {
        return ApiResponse::refusal(request, version, &ServiceError::explained(kind));
    }
    respond(service.groups(caller), version, request).await
}

impl ApiResponse for FindCoordinatorResponse {
    type Request = FindCoordinatorRequest;

    fn refusal(request: Self::Request, version: i16, error: &ServiceError) -> Self {
        if version < KEY_LIST {
            return Self::default()
                .with_error_code(error.code())
                .with_error_message(error.text())
                .with_node_id(BrokerId(-1))
                .with_port(-1);
        }
        let refused = |key| failed(key, error.kind.kafka(), None).with_error_message(error.text());
        Self::default().with_coordinators(request.coordinator_keys.iter().map(refused).collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for FindCoordinatorResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        self.coordinators.iter().for_each(|coordinator| count(coordinator.error_code));
    }

    fn for_each_error(&self, note: &mut dyn FnMut(ResponsePartError<'_>)) {
        note(ResponsePart::Whole.with(self.error_code));
        for coordinator in &self.coordinators {
            // Other keys may be transactional ids, which not every operator may see.
            let is_group = coordinator.error_code == errors::group(GroupError::Denied).code();
            let part =
                if is_group { ResponsePart::Group(&coordinator.key) } else { ResponsePart::Whole };
            note(part.with(coordinator.error_code));
        }
    }
}

pub(crate) async fn respond(
    groups: GroupService<'_>,
    version: i16,
    request: FindCoordinatorRequest,
) -> FindCoordinatorResponse {
    if request.key_type == SHARE
        && version >= SHARE_FROM
        && let Err(kind) = groups.access().cluster(AclOperation::ClusterAction)
    {
        return ApiResponse::refusal(request, version, &ServiceError::explained(kind));
    }
    let mut finder = Finder::new(groups, request.key_type);
    if version >= KEY_LIST {
        let mut coordinators = Vec::with_capacity(request.coordinator_keys.len());
        for keys in request.coordinator_keys.chunks(limits::KEYS_AT_ONCE) {
            coordinators.extend(keys.iter().map(|key| finder.find(key)));
            // A long list does not delay the other connections of this thread.
            tokio::task::yield_now().await;
        }
        return FindCoordinatorResponse::default().with_coordinators(coordinators);
    }
    let found = finder.find(&request.key);
    FindCoordinatorResponse::default()
        .with_error_code(found.error_code)
        .with_error_message(found.error_message)
        .with_node_id(found.node_id)
        .with_host(found.host)
        .with_port(found.port)
}

/// Finds coordinators for one request.
struct Finder<'a> {
    coordinators: Coordinators,
    groups: GroupService<'a>,
    key_type: i8,
    /// Host names by broker id. The entries of a response share them, so a response with many keys
    /// needs little more memory than its request.
    hosts: BTreeMap<i32, StrBytes>,
}

impl<'a> Finder<'a> {
    fn new(groups: GroupService<'a>, key_type: i8) -> Self {
        Self { coordinators: groups.coordinators(), groups, key_type, hosts: BTreeMap::new() }
    }

    fn find(&mut self, key: &StrBytes) -> Coordinator {
        let found = match self.key_type {
            GROUP => self
                .groups
                .find_coordinator(&self.coordinators, ClientName(text(key)))
                .map_err(errors::group),
            TRANSACTION => self
                .groups
                .find_transaction_coordinator(&self.coordinators, key)
                .map_err(|kind| kind.kafka()),
            _ => {
                let message =
                    "only consumer groups and transactional ids have a coordinator in Ottla";
                return failed(key, Kafka::InvalidRequest, Some(message));
            }
        };
        let (id, address) = match found {
            Ok((id, address)) => (id.0, address),
            Err(error) => return failed(key, error, None),
        };
        let host = self.hosts.entry(id).or_insert_with(|| kafka_text(&address.host));
        Coordinator::default()
            .with_key(key.clone())
            .with_node_id(BrokerId(id))
            .with_host(host.clone())
            .with_port(i32::from(address.port))
    }
}

fn failed(key: &StrBytes, error: Kafka, message: Option<&'static str>) -> Coordinator {
    Coordinator::default()
        .with_key(key.clone())
        .with_node_id(BrokerId(-1))
        .with_port(-1)
        .with_error_code(error.code())
        .with_error_message(message.map(StrBytes::from_static_str))
}

#[cfg(test)]
mod tests {
    use ottla_test_kit::MemoryControl;

    use super::*;
    use crate::testing::caller;
    use crate::testing::coordinator_over;
    use crate::tests::groups::ALL_TOPICS;

    #[tokio::test(start_paused = true)]
    async fn a_coordinator_without_the_clients_listener_is_not_available() {
        let groups = coordinator_over(&MemoryControl::default());
        let outside = Caller { listener: "OUTSIDE".into(), ..caller() };
        let request = FindCoordinatorRequest::default().with_key(StrBytes::from_static_str("g"));
        for version in 0..=3 {
            let found = respond(
                GroupService::new(&groups, &ALL_TOPICS, &outside),
                version,
                request.clone(),
            )
            .await;
            let wanted = (Kafka::CoordinatorNotAvailable.code(), BrokerId(-1));
            assert_eq!((found.error_code, found.node_id), wanted);
        }
    }
}

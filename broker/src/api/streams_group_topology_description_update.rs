//! StreamsGroupTopologyDescriptionUpdate (key 93), version 0: a member of a Streams group describes the graph of its
//! processors (KIP-1331).
//!
//! Kafka stores descriptions only with a plugin. Ottla answers like Kafka without one: UNSUPPORTED_VERSION, after the
//! check of the right on the group. Clients send the request only when a heartbeat's response asks for it.
//!
//! Source: `StreamsGroupTopologyDescriptionUpdateRequest.json`,
//! `GroupCoordinatorService.streamsGroupTopologyDescriptionUpdate`.

use ottla_service::{Caller, ClientName, Service, ServiceError, ServiceErrorKind as Kind};
use ottla_wire::apis::ApiKey;
use ottla_wire::messages::{
    StreamsGroupTopologyDescriptionUpdateRequest as UpdateRequest,
    StreamsGroupTopologyDescriptionUpdateResponse as UpdateResponse,
};

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::text::text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::StreamsGroupTopologyDescriptionUpdate,
    start: |request| request.respond(handle),
    refuse: request::refuse::<UpdateResponse>,
};

async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: UpdateRequest,
) -> UpdateResponse {
    let group = ClientName(text(&request.group_id));
    let allowed = service.groups(caller).authorize_streams_member(group, None).await;
    let unsupported =
        ServiceError::fixed(Kind::Unsupported, "The broker stores no descriptions of topologies.");
    UpdateResponse::refusal(request, version, &allowed.err().unwrap_or(unsupported))
}

impl ApiResponse for UpdateResponse {
    type Request = UpdateRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self { error_code: error.code(), error_message: error.text(), ..Default::default() }
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for UpdateResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

//! OwnedDocuments (key 10000), version 0: Ottla's private API for the documents of a transactional id.
//!
//! Its scope is the caller's namespace. A change needs WRITE on the transactional id and READ on each held topic. A read,
//! a list and a wait for the archive need DESCRIBE on the id. A deletion is audited. The documents of a pipeline are
//! read-only. A point has only the topics, groups and ids that the caller may describe.
//!
//! A late request is refused as one of EndTxn is. ApiVersions lists the API only for Ottla's library.
//!
//! Source: `docs/formats/owned-documents.md`.

use ottla_format::owned::{OwnedAnswer, OwnedCall};
use ottla_service::{Caller, OwnedAttempt, Service, ServiceError, ServiceErrorKind as Kind};
use ottla_wire::apis::OWNED_API;
use ottla_wire::owned::{OwnedRequest, OwnedResponse};

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: OWNED_API.key,
    start: |request| request.respond(handle),
    refuse: request::refuse::<OwnedResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: OwnedRequest,
) -> OwnedResponse {
    match answer(service, caller, &request).await {
        Ok(answer) => OwnedResponse { answer: answer.encode(), ..OwnedResponse::default() },
        Err(error) => OwnedResponse::refusal(request, version, &error),
    }
}

async fn answer(
    service: &Service,
    caller: &Caller,
    request: &OwnedRequest,
) -> Result<OwnedAnswer, ServiceError> {
    let call = OwnedCall::decode(&request.call).map_err(|error| {
        let message =
            format!("the broker cannot read the call; it may be of a later release: {error}");
        ServiceError::new(Kind::InvalidRequest, message)
    })?;
    match call {
        OwnedCall::Read { id, prefix, after } => {
            let page = service.read_owned_page(caller, &id, &prefix, after.as_deref()).await;
            page.map(OwnedAnswer::Read)
        }
        OwnedCall::Change { id, nonce, producer, change } => {
            let attempt = OwnedAttempt { id: &id, nonce, producer };
            service.attempt_for_client(caller, attempt, &change).await.map(OwnedAnswer::Changed)
        }
        OwnedCall::AwaitArchive { id, version } => {
            service.await_owned_archive(caller, &id, version).await.map(OwnedAnswer::Archived)
        }
        OwnedCall::List(query) => {
            service.list_owners(caller, &query).await.map(OwnedAnswer::Listed)
        }
        OwnedCall::Delete(id) => {
            service.delete_owned(caller, &id).await.map(|()| OwnedAnswer::Deleted)
        }
        OwnedCall::ReadPoint(query) => {
            service.read_point(caller, &query).await.map(OwnedAnswer::Point)
        }
    }
}

impl ApiResponse for OwnedResponse {
    type Request = OwnedRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self { error_code: error.code(), message: error.shared_message(), ..Self::default() }
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for OwnedResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

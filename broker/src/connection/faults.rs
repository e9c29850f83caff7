//! The effects of the [faults that a test asks for](ottla_service::injected_faults) on a request.

use ottla_service::injected_faults::FaultEffect;
use ottla_service::{Service, ServiceError, ServiceErrorKind};
use ottla_wire::apis::Api;

use super::ConnectionEnd;
use crate::request::{CloseConnection, PendingResponse};

const REASON: &str = "a test has injected this fault";

/// Applies a delay or the loss of the request. Returns any other effect.
pub(super) async fn injected_fault(
    service: &Service,
    api: &Api,
) -> Result<Option<FaultEffect>, ConnectionEnd> {
    let effect = service.injected_faults().take(api.key as i16);
    match effect {
        Some(FaultEffect::Delay(time)) => Box::pin(ottla_env::delay(time)).await,
        Some(FaultEffect::DropRequest) => return Err(dropped().into()),
        _ => {}
    }
    Ok(effect)
}

pub(super) fn refusal_of(effect: Option<FaultEffect>) -> Option<ServiceError> {
    let Some(FaultEffect::Error(code)) = effect else { return None };
    Some(ServiceError::fixed(ServiceErrorKind::Injected(code), REASON))
}

pub(super) fn with_effect(
    pending: PendingResponse,
    effect: Option<FaultEffect>,
) -> PendingResponse {
    match (pending, effect) {
        (PendingResponse::Response(response), Some(FaultEffect::DropResponse)) => {
            PendingResponse::Response(Box::pin(async { response.await.and(Err(dropped())) }))
        }
        (pending, _) => pending,
    }
}

fn dropped() -> CloseConnection {
    CloseConnection::Refused(REASON)
}

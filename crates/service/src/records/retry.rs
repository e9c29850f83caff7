//! The errors after which a request is repeated.

use std::time::Duration;

use ottla_groups::GroupError;
use tokio::time::Instant;

use crate::service::{ServiceError, ServiceErrorKind as Kind};

/// The pause before a repetition.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The time in which a request is repeated. It covers an election, and the session of a coordinator that has died.
pub(super) const RETRY_TIME: Duration = Duration::from_secs(60);

/// Whether the same request can succeed later.
pub fn is_transient(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::TimedOut
            | Kind::WrongBroker
            | Kind::NotStored
            | Kind::NoProducerId
            | Kind::Storage
            | Kind::TransactionUnavailable
            | Kind::UnstableOffset
            | Kind::ShareSessionLimit
            | Kind::Group(
                GroupError::NotCoordinator | GroupError::NotAvailable | GroupError::Loading
            )
    )
}

/// Repeats a request for [`RETRY_TIME`] while its error is transient.
pub(super) async fn repeated<T, F: Future<Output = Result<T, Kind>>>(
    request: impl Fn() -> F,
) -> Result<T, ServiceError> {
    let deadline = Instant::now() + RETRY_TIME;
    loop {
        match request().await {
            Err(kind) if is_transient(kind) && Instant::now() < deadline => {
                ottla_env::delay(RETRY_PAUSE).await;
            }
            result => return result.map_err(ServiceError::explained),
        }
    }
}

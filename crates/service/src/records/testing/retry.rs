//! The repetition of requests.

use std::time::Duration;

use tokio::time::Instant;

pub(super) use crate::records::retry::{RETRY_PAUSE, is_transient};
use crate::service::{ServiceError, ServiceErrorKind as Kind};

/// The time in which a request is repeated. It covers an election, and the session of a coordinator that has died.
pub(super) const RETRY_TIME: Duration = Duration::from_secs(60);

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

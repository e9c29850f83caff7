//! The error about an address that has another service than the command needs.

use std::future::pending;
use std::time::Duration;

use ottla_env::delay;
use ottla_model::HostPort;

use crate::failure::Failure;
use crate::ports::PortKind;

/// The silence after which a port is probed. Many HTTP servers wait for ever for the end of a Kafka request's "line".
const SUSPECT_AFTER: Duration = Duration::from_secs(1);

/// The error, if the port is known to be wrong. `answer` has the bytes that it has sent.
pub async fn wrong_port(address: &HostPort, expected: PortKind, answer: &[u8]) -> Option<Failure> {
    let found = PortKind::probe(address, expected).await.or(PortKind::of_answer(answer))?;
    (found != expected).then(|| Failure::of_wrong_port(found.instead_of(expected, address)))
}

/// Returns the error once a silent port turns out to be wrong, and never otherwise.
pub async fn until_found_wrong(address: &HostPort, expected: PortKind) -> Failure {
    delay(SUSPECT_AFTER).await;
    match wrong_port(address, expected, &[]).await {
        Some(failure) => failure,
        None => pending().await,
    }
}

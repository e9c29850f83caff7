//! The memory of bodies and of unread responses, which the listeners of a node share.

use bytes::Bytes;
use ottla_model::ClientKey;
use ottla_service::budgets::shown_as;
use ottla_storage::budget::{Budget, MemoryScale, Reservation};
use ottla_telemetry::Metrics;
use tokio::time::timeout;

use crate::error::{HttpError, HttpResult};
use crate::limits::{ANSWERS_BYTES, BODIES_BYTES, MEMORY_WAIT_MAX, SMALL_BODY_BYTES};

/// Reserved memory, which is released when this is dropped.
pub type HttpReservation = Reservation;

/// The budgets of a node's listeners. Clones share them.
#[derive(Clone)]
pub struct HttpMemory {
    pub(crate) bodies: Budget,
    answers: Budget,
}

/// A part of a response, which counts until the socket has taken it.
struct ChargedBytes {
    bytes: Bytes,
    _reservation: Reservation,
}

impl AsRef<[u8]> for ChargedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl HttpMemory {
    /// The budgets for a node of this size.
    pub fn new(scale: MemoryScale, metrics: &Metrics) -> Self {
        // Behind a proxy, all anonymous clients have one address.
        let budget = |name, total: usize| {
            let shown = shown_as(metrics, name, &metrics.http().body_wait);
            Budget::with_client_max(total, total / 2, shown)
        };
        Self {
            bodies: budget("http_bodies", BODIES_BYTES.at(scale)),
            answers: budget("http_answers", ANSWERS_BYTES.at(scale)),
        }
    }

    /// Waits while the client, or all clients together, have too many unread responses.
    pub(crate) async fn until_answers_read(&self, client: ClientKey) -> HttpResult<()> {
        if self.answers.used() >= self.answers.total() / 2 {
            drop(Box::pin(in_time(self.answers.reserve(client, 1))).await?);
        }
        Ok(())
    }

    /// Counts a part of a response for as long as its bytes live.
    pub(crate) fn charge_answer(&self, client: ClientKey, bytes: Bytes) -> Bytes {
        if bytes.len() <= SMALL_BODY_BYTES {
            return bytes;
        }
        let reservation = self.answers.charge(client, bytes.len());
        Bytes::from_owner(ChargedBytes { bytes, _reservation: reservation })
    }
}

/// Bounds a wait for memory.
pub(crate) async fn in_time<T>(wait: impl Future<Output = T>) -> HttpResult<T> {
    timeout(MEMORY_WAIT_MAX, wait).await.map_err(|_| {
        HttpError::of_code(503, "this node has no memory for the request; retry, or use another")
    })
}

pub(crate) fn too_large(bytes_max: usize) -> HttpError {
    let text = format!("the body is longer than {bytes_max} bytes; send less in one request");
    HttpError::of_code(413, text)
}

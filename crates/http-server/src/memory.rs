//! The memory of bodies and of unread responses, which the listeners of a node share.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_model::ClientKey;
use ottla_service::budgets::shown_as;
use ottla_storage::budget::{Budget, MemoryScale, Reservation};
use ottla_storage::limits::namespace_share;
use ottla_telemetry::Metrics;
use tokio::sync::watch;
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
    /// The bytes of `answers` by client.
    unread: watch::Sender<BTreeMap<ClientKey, usize>>,
}

/// A part of a response, which counts until the socket has taken it.
struct UnreadAnswer {
    bytes: Bytes,
    client: ClientKey,
    unread: watch::Sender<BTreeMap<ClientKey, usize>>,
    _reservation: Reservation,
}

impl Drop for UnreadAnswer {
    fn drop(&mut self) {
        self.unread.send_modify(|unread| {
            let before = unread.remove(&self.client).unwrap_or_default();
            let left = before.checked_sub(self.bytes.len()).expect("these bytes were charged");
            unread.extend((left > 0).then_some((self.client, left)));
        });
    }
}

impl AsRef<[u8]> for UnreadAnswer {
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
            unread: watch::Sender::default(),
        }
    }

    /// Waits while the client has unread responses beyond half of the budget, or any while the budget is exceeded. A
    /// client that reads its responses never waits for one that does not, unless both are in a namespace whose unread
    /// responses exceed its share.
    pub(crate) async fn until_answers_read(&self, client: ClientKey) -> HttpResult<()> {
        let total = self.answers.total();
        let has_room = |unread: &BTreeMap<ClientKey, usize>| {
            let is_within = |own| own <= total / 2 && unread.values().sum::<usize>() <= total;
            let has_namespace_room = client.of_namespace().is_none_or(|namespace| {
                let own = unread.iter().filter(|(other, _)| other.tenant() == namespace);
                own.map(|(_, bytes)| bytes).sum::<usize>() <= namespace_share(total)
            });
            has_namespace_room && unread.get(&client).copied().is_none_or(is_within)
        };
        if !has_room(&self.unread.borrow()) {
            let room = async { self.unread.subscribe().wait_for(has_room).await.is_ok() };
            Box::pin(in_time(room)).await?;
        }
        Ok(())
    }

    /// Counts a part of a response for as long as its bytes live.
    pub(crate) fn charge_answer(&self, client: ClientKey, bytes: Bytes) -> Bytes {
        if bytes.len() <= SMALL_BODY_BYTES {
            return bytes;
        }
        let reservation = self.answers.charge(client, bytes.len());
        let unread = self.unread.clone();
        unread.send_modify(|unread| *unread.entry(client).or_default() += bytes.len());
        Bytes::from_owner(UnreadAnswer { bytes, client, unread, _reservation: reservation })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn unread_responses_delay_only_their_own_client() {
        let memory = HttpMemory::new(MemoryScale::SMALLEST, &Metrics::new());
        let [slow, other] = [1, 2].map(|last| ClientKey::of_address([10, 0, 0, last].into()));
        let unread = memory.charge_answer(slow, vec![0; 2 * memory.answers.total()].into());
        assert_eq!(memory.until_answers_read(slow).await.unwrap_err().code, 503);
        assert!(memory.until_answers_read(other).await.is_ok());
        let read = async {
            tokio::task::yield_now().await;
            drop(unread);
        };
        assert!(tokio::join!(memory.until_answers_read(slow), read).0.is_ok());
        assert_eq!(memory.answers.used(), 0);
    }
}

//! The memory of responses: reserved before a response is encoded, and held until its client has
//! read it.

use ottla_model::ClientKey;
use ottla_service::LongPolls;
use ottla_storage::budget::{Budget, Reservation};
use tokio::time::timeout;

use super::CloseConnection;
use crate::limits;

/// The memory for the responses of one connection. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ResponseMemory {
    budget: Budget,
    client: ClientKey,
    /// The connection's long polls, which end when a response behind them needs memory.
    long_polls: LongPolls,
}

impl ResponseMemory {
    /// Memory of `budget`, in the share of `client`.
    pub fn new(budget: Budget, client: ClientKey, long_polls: LongPolls) -> Self {
        Self { budget, client, long_polls }
    }

    /// Waits for the memory of a response of `bytes`; `None` for a small one, which needs none.
    /// Cancel safe. Fails after [`limits::REQUEST_WAIT_MAX`], or at once when the budget is
    /// smaller.
    pub async fn reserve(&self, bytes: usize) -> Result<Option<Reservation>, CloseConnection> {
        if bytes <= limits::SMALL_RESPONSE_BYTES {
            return Ok(None);
        }
        // Before the wait. This response must not keep memory behind a Fetch that waits for
        // records. And that Fetch must not wait for memory that responses like this one hold.
        self.long_polls.interrupt();
        let reserve = self.budget.reserve(self.client, bytes);
        match timeout(limits::REQUEST_WAIT_MAX, reserve).await {
            Ok(Ok(reserved)) => Ok(Some(reserved)),
            Ok(Err(_)) | Err(_) => Err(CloseConnection::NoResponseMemory { bytes }),
        }
    }

    /// Corrects a reservation to the `bytes` of the encoded response, and waits for more when that
    /// is longer than was reserved.
    pub async fn correct(
        &self,
        reserved: Option<Reservation>,
        bytes: usize,
    ) -> Result<Option<Reservation>, CloseConnection> {
        match reserved {
            Some(mut reserved) if bytes <= reserved.bytes() => {
                reserved.resize(bytes);
                Ok((bytes > limits::SMALL_RESPONSE_BYTES).then_some(reserved))
            }
            reserved => {
                drop(reserved);
                self.reserve(bytes).await
            }
        }
    }

    /// The most that one response may reserve.
    pub fn bytes_max(&self) -> usize {
        self.budget.total()
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use ottla_telemetry::Metrics;
    use tokio::time::Instant;

    use super::*;
    use ottla_service::EdgeOptions;
    use ottla_service::budgets::Budgets;

    const CLIENT: ClientKey = ClientKey::of_address(IpAddr::V4(Ipv4Addr::LOCALHOST));
    const LARGE: usize = limits::SMALL_RESPONSE_BYTES + 1;

    fn memory(total: usize) -> (Budget, ResponseMemory) {
        let edge = EdgeOptions { responses_bytes: total, ..EdgeOptions::default() };
        let budget = Budgets::new(&edge, &Metrics::new()).responses;
        (budget.clone(), ResponseMemory::new(budget, CLIENT, LongPolls::default()))
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_without_memory_ends_its_connection_in_time() {
        let (budget, memory) = memory(2 * LARGE);
        let whole_budget = budget.charge(CLIENT, 2 * LARGE);
        let began = Instant::now();
        let error = memory.reserve(LARGE).await.unwrap_err();
        assert!(matches!(error, CloseConnection::NoResponseMemory { bytes: LARGE }));
        assert_eq!(began.elapsed(), limits::REQUEST_WAIT_MAX);
        assert!(memory.reserve(limits::SMALL_RESPONSE_BYTES).await.unwrap().is_none());
        drop(whole_budget);
        assert_eq!(memory.reserve(LARGE).await.unwrap().unwrap().bytes(), LARGE);
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_beyond_the_whole_budget_ends_its_connection_at_once() {
        let (_, memory) = memory(LARGE);
        let began = Instant::now();
        assert!(memory.reserve(LARGE + 1).await.is_err());
        assert_eq!(began.elapsed(), std::time::Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_holds_its_length_whatever_was_reserved() {
        let (budget, memory) = memory(10 * LARGE);
        for bytes in [LARGE, 2 * LARGE, 3 * LARGE] {
            let reserved = memory.reserve(2 * LARGE).await.unwrap();
            let held = memory.correct(reserved, bytes).await.unwrap();
            assert_eq!(
                (held.as_ref().map(Reservation::bytes), budget.used()),
                (Some(bytes), bytes)
            );
        }
        let reserved = memory.reserve(2 * LARGE).await.unwrap();
        assert!(memory.correct(reserved, 100).await.unwrap().is_none());
    }
}

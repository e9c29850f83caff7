//! The memory budgets of requests and responses. Each is shared by all connections of a broker.
//!
//! The budget of Produce requests is the writer's. The essay of `connection` lists the waits for
//! each budget, and why none of them lasts for ever.

use ottla_storage::budget::BudgetMetrics;
pub use ottla_storage::budget::{Budget, Reservation};
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::SecondsCounter;

use crate::memory_limits;
use crate::options::EdgeOptions;

/// The budgets, by what holds their bytes. The metrics show each under its name here (`responses`
/// as `answers`).
#[derive(Debug)]
pub struct Budgets {
    /// Large Fetch, JoinGroup and SyncGroup requests, until they are decoded.
    pub requests: Budget,
    /// Large requests of all other kinds but Produce, until their response is encoded.
    pub calls: Budget,
    /// The same requests, decoded, when they have very many elements. Their holders never wait for
    /// `calls`.
    pub decoded_calls: Budget,
    /// Fetches that wait for records. Nobody waits for this budget: a Fetch without room in it is
    /// answered at once.
    pub fetch_plans: Budget,
    /// The positions of consumers that read on (`service::fetch::positions`). Nobody waits for
    /// this budget: without room they are forgotten.
    pub fetch_positions: Budget,
    /// Fetches of many partitions, while they look for records.
    pub fetch_passes: Budget,
    /// Large responses that clients have not read yet.
    pub responses: Budget,
    /// Bytes that connections have read ahead after a pause. Nobody waits for this budget: without room, the requests
    /// of the pause are refused.
    pub backlogs: Budget,
}

/// The metrics of a budget with this name.
pub fn shown_as(metrics: &Metrics, name: &'static str, waited: &SecondsCounter) -> BudgetMetrics {
    BudgetMetrics {
        held: metrics.memory.bytes.with([name]),
        held_max: metrics.memory.bytes_max.with([name]),
        waited: waited.clone(),
    }
}

impl Budgets {
    /// All budgets.
    pub fn new(edge: &EdgeOptions, metrics: &Metrics) -> Self {
        let shown_as = |name, waited| shown_as(metrics, name, waited);
        let of_requests =
            |name, bytes| Budget::new(bytes, shown_as(name, &metrics.kafka.request_wait));
        let backlogs_bytes = memory_limits::BACKLOGS_BYTES.at(edge.memory);
        Self {
            backlogs: Budget::with_client_max(
                backlogs_bytes,
                backlogs_bytes / 2,
                shown_as("backlogs", &metrics.kafka.request_wait),
            ),
            requests: of_requests("requests", memory_limits::REQUESTS_BYTES.at(edge.memory)),
            calls: of_requests("calls", memory_limits::CALLS_BYTES.at(edge.memory)),
            decoded_calls: of_requests(
                "decoded_calls",
                memory_limits::DECODED_CALLS_BYTES.at(edge.memory),
            ),
            fetch_plans: Budget::with_client_max(
                memory_limits::FETCH_PLANS_BYTES.at(edge.memory),
                memory_limits::FETCH_PLANS_CLIENT_BYTES.at(edge.memory),
                shown_as("fetch_plans", &metrics.kafka.request_wait),
            ),
            fetch_positions: of_requests(
                "fetch_positions",
                memory_limits::FETCH_POSITIONS_BYTES.at(edge.memory),
            ),
            fetch_passes: of_requests(
                "fetch_passes",
                memory_limits::FETCH_PASSES_BYTES.at(edge.memory),
            ),
            responses: Budget::new(
                edge.responses_bytes,
                shown_as("answers", &metrics.kafka.answer_wait),
            ),
        }
    }
}

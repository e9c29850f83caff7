//! Quotas: the rates at which clients may use this broker (KIP-13, KIP-55, KIP-124, KIP-599, KIP-612).
//!
//! `rules` finds the quota of a client, and the clients that share it. Those have one `account`, which the `ledger`
//! keeps. Each connection has a `meter`, which charges its requests; the service has one for every other caller.
//! `entities` has the names and checks of the APIs.
//!
//! The rates of namespaces use the same accounts. A `rate_plan` lists their limits and guarantees, each as a
//! `shared_rate` of all brokers. `overload` finds the rate that remains for clients without a guarantee, and a
//! `rate_ticket` takes one request through both. `request_limits` adds a namespace's limit on request time to its
//! users' own quotas.
//!
//! # Contract
//!
//! * A request waits while its account is in debt, before its frame reserves any memory. A throttled tenant therefore
//!   holds only the read-ahead of its connections, and rights are checked after the wait.
//! * The requests of one account wait in one queue and leave it one at a time. More connections gain nothing.
//! * A response reports the debt that remains (KIP-219). A client that pauses for that time does not wait again.
//!   Nothing depends on that pause, so old versions, acks=0 and clients that ignore it need no rule of their own.
//! * A fetch reads at most [`limits::FETCH_SLICE`] of its quota, or one batch, and sends all that it read. Kafka reads
//!   first and drops the records of a throttled fetch. Here a read may be a billed request to the store.
//! * A change of the quotas wakes all waiting requests.
//!
//! Kafka's sampled windows were rejected: they let a new client use ten seconds of its quota at once.

mod account;
pub mod entities;
mod ledger;
pub mod limits;
mod meter;
#[cfg(test)]
mod namespace_tests;
mod overload;
mod rate_plan;
mod rate_ticket;
mod request_limits;
mod rules;
mod shared_rate;
#[cfg(test)]
mod tests;

pub(crate) use ledger::QuotaLedger;
pub use meter::{ConnectionUsage, QuotaDemand, QuotaMeter, QuotaTicket};
pub(crate) use overload::FlowConditions;
pub(crate) use rate_plan::{GuaranteedTopic, wanted_rates};

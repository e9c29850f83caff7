//! Hostile and broken clients: the requests that they send, claim and hold back, and the service
//! for others meanwhile.
//!
//! Names begin with the id of the failure in `docs/failures.md`. Every test ends with
//! [`ottla_tests::edge::Edge::survived`]: no panic in the log, memory within a stated bound, others
//! served, all descriptors released.
//!
//! The latency of the others is checked in paused time (`broker/src/tests/crowds.rs`), and by the benchmark `edge`.

mod answers;
mod batches;
mod claims;
mod connections;
mod groups;
mod half_closed;
mod look_ups;
mod noise;
mod operators;
mod patience;
mod produce_timeouts;
mod sharing;
mod timestamps;

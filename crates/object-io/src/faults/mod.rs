//! An object store with faults, for tests and simulation.
//!
//! A [`FaultStore`] stands between the layer that retries and a back end. It has the faults of real
//! stores:
//!
//! - slow, refused and unanswered requests
//! - errors after the request had its effect, and writes that arrive long after their error
//! - truncated bodies that are accepted
//! - short and corrupt reads
//! - keys that cannot be deleted, and requests for many deletes that always fail
//!
//! A fault is scripted for the next request, or drawn from a seed by its rate; scripted ones come
//! first. A store can also have a capacity, and refuses further writes per second. Its
//! [`WriteLink`] can have a delay and a bandwidth.

mod capacity;
mod link;
mod plan;
mod store;

pub use link::WriteLink;
pub use plan::{FaultRates, Latency, ReadFault, WriteFault};
pub use store::FaultStore;

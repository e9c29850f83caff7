//! Fixtures and fakes that the tests of several crates share. A development dependency only.
//!
//! * [`MemoryControl`]: the real state machine behind the transport of a control plane, in memory, with faults
//!   that the test scripts. Its sessions never end by themselves: tests that depend on a leader's own tasks use
//!   a controller (`crates/testing/sim`, `tests/`).
//! * [`FaultyControlPlane`]: a bad network before any control plane, with faults drawn from a seed.
//! * [`TestNetwork`]: a network in the present thread, for tests of code on sockets. Peers can hang in it, and
//!   with tokio's paused clock no timeout takes time.
//! * [`batch`]: record batches as producers send them, written without the code under test.
//! * [`share`]: consumers of a share group, and the check of their history.
//! * [`values`]: topics, offsets, extents with the fields that tests care about.

pub mod batch;
mod control;
pub mod counting_job;
mod faulty_control;
mod job_host;
pub mod key_history;
pub mod keyed;
mod network;

mod session;
pub mod share;
pub mod values;

pub use control::{APPEND_TIME, DecidedObjects, Fault, MemoryControl};
pub use faulty_control::{CallFaults, FaultyControlPlane};
pub use job_host::job_host;
pub use network::TestNetwork;
pub use session::followed_session;

//! Tests of HTTP routes and jobs without a process or a socket.
//!
//! [`MemoryBroker`] has the real service layer over a state machine and a store in memory. It serves an API to an
//! [`ApiClient`](api_client::ApiClient), which is also the client of the end-to-end suites.

pub mod api_client;
mod memory_broker;
pub mod rest_calls;
mod separated_stream;
mod set_up;
pub mod wait;

pub use memory_broker::MemoryBroker;
pub use separated_stream::SeparatedStream;

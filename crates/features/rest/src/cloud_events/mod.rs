//! CloudEvents 1.0 between its HTTP binding and its Kafka binding.
//!
//! | Module | Task |
//! | --- | --- |
//! | `routes` | writes and reads of events |
//! | `http_binding` | the binary mode of HTTP |
//! | `event` | an event, its JSON format, and both modes of Kafka |

mod event;
mod http_binding;
mod routes;

pub use event::CloudEvent;
pub use routes::add_routes;

//! The Kafka front end of a broker.
//!
//! Kafka's own words and numbers (error codes, node ids, the all-zero topic id) stop at the handlers, which translate
//! between Kafka's messages and the operations of [`ottla_service`].
//!
//! The modules in reading order. Each uses those below it and none above:
//!
//! | Module | Task |
//! | --- | --- |
//! | `broker` | start and drain |
//! | `listener` | accepts connections |
//! | `connection` | frames, the order of requests, responses |
//! | `forwarding` | requests about groups, to and from brokers of earlier releases |
//! | `api` | the handlers, one file per API |
//! | `request` | a request on its way from a connection to a handler, and its response on the way back |
//! | `errors` | Kafka's error codes |
//! | `fetch_sessions` | the partitions that clients fetch, so that requests name only changes |
//! | [`limits`] | bounds |

mod api;
mod broker;
mod connection;
mod errors;
mod fetch_sessions;
mod forwarding;
pub mod limits;
mod listener;
mod request;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use api::metadata::STORED_ID_TAG;
pub use api::rights::reference_page as rights_page;
pub use broker::{Broker, BrokerStartError, InProcessDoor};

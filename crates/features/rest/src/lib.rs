//! The HTTP API for records, consumers and administration: Confluent's REST proxy, and more.
//!
//! Every operation runs in the service layer as its caller, so names, rights, quotas and the audit apply as on the Kafka
//! port. Begin with [`RestState`] and [`http_api`]. `docs/rest.md` describes the routes.
//!
//! # Contract
//!
//! * An offset in a response to a write is durable. A bad record fails alone, unless `rest.reject_whole_batch` is set.
//! * No reader skips a record. A position moves only behind records whose response has reached the socket.
//! * A response with records holds its bytes in one budget until the client has read it or has gone.
//!
//! # Modules
//!
//! | Module | Task |
//! | --- | --- |
//! | `api`, `state` | the table of routes; the parts that requests share |
//! | `v3` | administration |
//! | `metadata` | topics, partitions, offsets and brokers in v2 |
//! | `instances` | consumer instances, at any broker |
//! | `queues` | share groups for HTTP workers |
//! | `sources` | ordered appends |
//! | `cloud_events` | CloudEvents by the Kafka binding |
//! | `reading` | pages of records; the read by offset; the live tail |
//! | `writing` | the produce of v2, and the stream and the batch of v3 |
//! | `schemas` | the schemas of keys and values, from the registry |
//! | `formats`, `json_text`, `scalars`, `time` | the encodings of data |
//! | `errors`, `limits` | error codes; bounds |

mod api;
mod cloud_events;
mod errors;
mod feature;
mod formats;
mod instances;
mod json_text;
mod limits;
mod metadata;
mod queues;
mod reading;
mod scalars;
mod schemas;
mod sources;
mod state;
#[cfg(test)]
mod tests;
mod time;
mod v3;
mod writing;

pub use api::http_api;
pub use feature::feature;
pub use state::RestState;

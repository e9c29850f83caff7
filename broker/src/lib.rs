//! The Kafka-speaking role.
//!
//! A broker owns no durable state. Records go through `ottla-storage`, and everything else that
//! must outlive a process through the control plane. Kafka's own words and numbers (error codes,
//! node ids, the all-zero topic id) stop at the handlers, which translate between Kafka's messages and the
//! operations of [`service`].
//!
//! The modules in reading order. Each uses those below it and none above:
//!
//! | Module | Task |
//! | --- | --- |
//! | [`broker`] | start and drain |
//! | `session` | the registration of a node, renewed and replaced; a broker that steps aside; a node without clients |
//! | `listener` | accepts connections |
//! | `connection` | frames, the order of requests, responses |
//! | `forwarding` | requests about groups that arrive through a load balancer |
//! | `api` | the handlers, one file per API |
//! | `request` | a request on its way from a connection to a handler, and its response on the way back |
//! | `errors` | Kafka's error codes |
//! | [`service`] | the operations on records, offsets, topics, configs and groups |
//! | `security`, `configs` | stored credentials and quotas; the configs of each kind of resource |
//! | `share` | sessions, cursors and offers of share groups |
//! | `service_error` | the errors of operations |
//! | `context`, `cluster_settings`, `inline_terms`, `budgets` | the parts of a broker; defaults of topic configs; the use of the inline route; the memory of requests and responses |
//! | `fetch_sessions` | the partitions that clients fetch, so that requests name only changes |
//! | `pushed_metrics` | metrics of clients |
//! | [`group`] | the group coordinator |
//! | `partition_reader` | the reads of operations, over all topics |
//! | `offsets_topic` | `__consumer_offsets`, made from the committed offsets |
//! | `routing` | the broker that a client should use |
//! | `late_requests`, `pauses` | requests that their clients have given up; pauses of this process |
//! | `producer_ids`, `denied_sequences`, `record_check`, [`registration`] | services with one task each |
//! | `session_status`, `stop` | whether the session is overdue; the phases of a stop |
//! | `caller`, [`options`], [`memory_limits`], [`limits`] | the identity of a client; settings; bounds |

mod api;
pub mod broker;
mod budgets;
mod caller;

mod cluster_settings;
mod configs;
mod connection;
mod context;
mod denied_sequences;
mod errors;
mod fetch_sessions;
mod forwarding;

mod inline_terms;
mod late_requests;
pub mod limits;
mod listener;
pub mod memory_limits;

mod offsets_topic;
pub mod options;
mod partition_reader;
mod pauses;
mod producer_ids;
mod pushed_metrics;
mod record_check;
pub mod registration;
mod request;
mod routing;
mod running;
mod security;
pub mod service;
mod service_error;
mod session;

mod share;
mod stop;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use api::rights::reference_page as rights_page;
pub use broker::{Broker, BrokerStartError};
pub use configs::broker::reference_page as broker_configs_page;
pub use options::{
    ADMIN_LISTEN_CONFIG, BrokerOptions, EdgeOptions, LISTENER_DEFAULT, ListenerOptions,
};
pub use routing::placement::balanced::is_virtual;
pub use running::{BrokerParts, ServiceStartError};
pub use security::BrokerSecurity;
pub use security::credentials::StoredCredentials;
pub use security::tls::ListenerTls;
pub use session::{BrokerEnd, JobSession};

//! The service layer of a broker: its operations, for every front end.
//!
//! A broker owns no durable state. Records go through `ottla-storage`, and everything else that must outlive a process
//! through the control plane. This crate has the callers with their names, rights and quotas. It knows no Kafka message
//! and no socket: `ottla-broker` translates those. Begin with [`Service`].
//!
//! The modules in reading order. Each uses those below it and none above:
//!
//! | Module | Task |
//! | --- | --- |
//! | [`records`] | a producer and consumers of plain records, for code in this process |
//! | `running` | start and drain |
//! | `session` | the registration of a node, renewed and replaced; a broker that steps aside; a node without clients |
//! | `service` | the operations on records, offsets, topics, configs and groups |
//! | [`security`], [`configs`] | stored credentials and quotas; the configs of each kind of resource |
//! | [`share`] | sessions, cursors and offers of share groups |
//! | `context`, `producer_reports`, [`cluster_settings`], `inline_terms`, [`budgets`] | the parts of a broker; its reports to the leader; defaults of topic configs; the use of the inline route; the memory of requests and responses |
//! | [`pushed_metrics`] | metrics of clients |
//! | `service_error` | the errors of operations |
//! | `partition_reader` | the reads of operations, over all topics |
//! | `offsets_topic` | `__consumer_offsets`, made from the committed offsets |
//! | [`routing`] | the broker that a client should use |
//! | `namespace_order` | the wait of a namespace's data for the security tables |
//! | `producer_ids`, `denied_sequences`, `checked_holders`, `record_check`, [`registration`] | services with one task each |
//! | [`late_requests`] | requests that their clients have given up; pauses of this process |
//! | [`client_errors`] | the errors and throttles that clients keep getting |
//! | [`injected_faults`] | the faults that tests ask for |
//! | [`stop`] | the phases of a stop |
//! | `caller`, `options`, [`memory_limits`], [`limits`] | the identity of a client; settings; bounds |

pub mod budgets;
mod caller;
mod checked_holders;
pub mod client_errors;
pub mod cluster_settings;
pub mod configs;
mod context;
mod denied_sequences;
pub mod injected_faults;
mod inline_terms;
pub mod late_requests;
pub mod limits;
pub mod memory_limits;
mod namespace_order;
mod offsets_topic;
mod options;
mod partition_reader;
mod producer_ids;
mod producer_reports;
pub mod pushed_metrics;
mod record_check;
pub mod records;
pub mod registration;
pub mod routing;
mod running;
pub mod security;
mod service;
mod service_error;
mod session;
pub mod share;
pub mod stop;

pub use caller::Stake;
pub use configs::broker::reference_page as broker_configs_page;
pub use options::{BrokerOptions, EdgeOptions, LISTENER_DEFAULT, ListenerOptions};
pub use ottla_format::owned;
pub use routing::placement::balanced::is_virtual;
pub use running::{BrokerParts, RegisteredService, RunningService, ServiceStartError};
pub use security::BrokerSecurity;
pub use security::credentials::StoredCredentials;
pub use security::tls::ListenerTls;
pub use service::*;
pub use service_error::NamedBy;
pub use session::{BrokerEnd, JobSession};

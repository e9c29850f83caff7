//! Facts and findings about a cluster, for `ottla doctor`, the console and monitoring systems.
//!
//! | Module | Job |
//! | --- | --- |
//! | [`health`] | the engine of findings: facts of this moment, the catalog, and the ranking |
//! | [`observer`] | the leader's task for all that needs time: lag, rates, cost, and their findings |
//! | [`activity`] | one node's traffic, for the observer |
//! | [`client_failure`] | an error that a client keeps getting, and its remedy |
//! | [`inspection`] | requests that a node relays to other nodes and to the observer |
//! | [`metric_record`] | a series as a node reports it for `__ottla_metrics` |
//! | [`push`] | OTLP and StatsD |
//! | `cluster_report`, `controller_roll`, [`prices`] | the members of a cluster; list prices |
//!
//! Only the losses of jobs are stored, and no record depends on anything here. This crate knows neither settings, HTTP routes
//! nor brokers: the node passes their parts in.

pub mod activity;
pub mod client_failure;
mod cluster_report;
mod controller_roll;
pub mod health;
pub mod inspection;
pub mod limits;
pub mod metric_record;
pub mod observer;
pub mod prices;
pub mod push;

pub use cluster_report::{
    BrokerOrder, BrokerReport, ClusterReport, ClusterReporter, ControllerReport, in_time,
};
pub use controller_roll::ControllerRoll;

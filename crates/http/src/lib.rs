//! A node's HTTP interface.
//!
//! [`Admin`] is the listener for operators. It serves health checks, metrics and the
//! [`ClusterReport`], and accepts actions on brokers and controllers.
//!
//! # Absent knowledge
//!
//! This crate knows no settings and does not start a node. The node passes in an open socket, its
//! [`Phase`] and a [`ClusterReporter`].

mod admin;
mod cluster_report;
pub mod limits;

pub use admin::{Admin, COMMAND_HEADER, Phase};
pub use cluster_report::{
    BrokerOrder, BrokerReport, ClusterReport, ClusterReporter, ControllerReport,
};

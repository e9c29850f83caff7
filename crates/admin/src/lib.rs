//! A node's HTTP interface.
//!
//! [`Admin`] is the listener for operators. It serves probes, metrics, the reports of
//! `ottla_monitor`, the console with its API, and accepts actions on brokers and controllers.
//!
//! # Absent knowledge
//!
//! This crate knows no settings and does not start a node. The node passes in open sockets, its
//! [`AdminSecurity`], its [`Phase`], a `ClusterReporter`, and an [`AdminFeature`] for each feature.

mod admin;
pub mod limits;

pub use admin::{
    Admin, AdminFeature, AdminLogin, AdminSecurity, ConsoleEntry, ConsoleFile, ConsolePlace, Phase,
    api,
};

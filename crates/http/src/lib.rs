//! A node's HTTP interface.
//!
//! [`Admin`] is the listener for operators. It serves probes, metrics, the `ClusterReport` and the
//! cluster's `health`, and accepts actions on brokers and controllers.
//!
//! # Absent knowledge
//!
//! This crate knows no settings and does not start a node. The node passes in open sockets, its
//! [`AdminSecurity`], its [`Phase`] and a `ClusterReporter`.

mod admin;
pub mod limits;

pub use admin::{
    Admin, AdminLogin, AdminSecurity, AdminTls, AllowedHosts, COMMAND_HEADER, Phase,
    TUNNEL_PROTOCOL, realm_of,
};

//! The clients of a running cluster: for Kafka's protocol, and for a node's admin listener.
//!
//! This crate has no process-wide state. A [`context::ClientContext`] has the credentials and the deadline of one client,
//! and every connection has one. [`address::ListenerSet`] finds a broker or an admin listener. [`cluster::ClusterClient`]
//! repeats requests, and the modules about topics, groups, users and the like have their messages.
//! [`registry::RegistryClient`] speaks to a schema registry.

pub mod acls;
pub mod address;
pub mod admin;
pub mod admin_operation;
pub mod cluster;
pub mod context;
pub mod credentials;
pub mod cuts;
pub mod deadline;
mod error_words;
pub mod events;
pub mod failure;
pub mod files;
mod group_descriptions;
pub mod groups;
mod handshake;
pub mod http;
pub mod kafka;
pub mod limits;
pub mod namespace_choice;
pub mod namespaces;
pub mod ports;
pub mod quotas;
pub mod reader;
pub mod registry;
pub mod rule_flaws;
pub mod sasl;
pub mod share_groups;
pub mod streams_groups;
pub mod tags;
pub mod topic_changes;
pub mod topics;
pub mod transactions;

pub mod users;
pub mod writer;
mod wrong_port;

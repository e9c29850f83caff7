//! The clients of the command line: for Kafka's protocol, and for a node's admin listener.

pub mod acls;
pub mod address;
pub mod admin;
pub mod cluster;
pub mod context;
pub mod deadline;
mod error_words;
pub mod failure;
pub mod groups;
mod handshake;
pub mod http;
pub mod kafka;
pub mod limits;
pub mod quotas;
pub mod reader;
pub mod sasl;
pub mod share_groups;
pub mod topic_changes;
pub mod topics;
pub mod transactions;
pub mod tunnel;
pub mod users;
pub mod writer;
mod wrong_port;

//! The clients of the command line: for Kafka's protocol, and for a node's admin listener.

pub mod address;
pub mod admin;
pub mod kafka;
pub mod topics;

//! The cases, one file each.

pub mod admin;
pub mod advice;
pub mod apply;
pub mod classes;
pub mod clients;
pub mod cluster;
pub mod codecs;
pub mod delayed;
pub mod edge;
pub mod groups;
pub mod latency;
pub mod memory;
pub mod merged;
pub mod one;
pub mod overhead;
pub mod recovery;
pub mod remote;
pub mod share;
pub mod start;
pub mod throughput;
pub mod tls;
pub mod transaction_state;
pub mod transactions;
pub mod untuned;

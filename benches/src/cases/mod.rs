//! The cases, one file each.

pub mod admin;
pub mod advice;
pub mod apply;
pub mod clients;
pub mod codecs;
pub mod delayed;
pub mod edge;
pub mod groups;
pub mod latency;
pub mod life;
pub mod markers;
pub mod memory;
pub mod merged;
pub mod offered;
pub mod one;
pub mod overhead;
pub mod recovery;
pub mod remote;
pub mod share;
pub mod single_records;
pub mod start;
pub mod throughput;
pub mod tls;
pub mod transaction_state;
pub mod transactions;
pub mod untuned;

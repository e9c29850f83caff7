//! The configs that tools describe and alter, one module for each kind of resource.

pub mod broker;
pub mod client_metrics;
pub mod edits;
pub mod entity;
pub mod group;
pub mod share;
mod streams;
pub mod topic;
pub mod values;

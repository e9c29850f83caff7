//! The configs that tools describe and alter, one module for each kind of resource.

pub(crate) mod broker;
pub(crate) mod client_metrics;
pub(crate) mod edits;
pub(crate) mod entity;
pub(crate) mod group;
pub(crate) mod share;
pub(crate) mod topic;
pub(crate) mod values;

//! The health of a cluster, in four steps.
//!
//! | Module | Step |
//! | --- | --- |
//! | `node_report` | each node reports its roles, faults and shared settings |
//! | `facts` | the node that is asked collects these reports and the leader's answers |
//! | `findings`, `remedies` | a pure function turns the facts into findings, each with a remedy |
//! | `diagnosis`, `catalog` | these and the observer's findings are ranked |
//!
//! A new check is a row in `catalog`, a runbook, and a function in `findings`, or in the observer if it needs rates.
//! `readiness` judges one node alone, for `/readyz`. `usage` collects the counters of all nodes in the same way as the
//! facts.

mod catalog;
mod diagnosis;
mod facts;
mod finding;
mod findings;
mod node_report;
mod readiness;
mod remedies;
mod usage;

pub use catalog::{CATALOG, Severity};
pub use diagnosis::{Diagnosis, HealthReport, HealthVerdict};
pub use facts::{ClusterFacts, LeaderFacts, NodeAnswer};
pub use finding::Finding;
pub use findings::{findings, warnings};
pub use node_report::{
    FaultReport, NodeQuestion, NodeReport, NodeReportService, NodeReporter, ProcessReport, ask_node,
};
pub use readiness::unready_reason;
pub use usage::{ClusterUsage, NodeUsage, UsageAnswer, own_usage};

#[cfg(test)]
mod tests;

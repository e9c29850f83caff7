//! The health of a cluster, in three steps.
//!
//! | Module | Step |
//! | --- | --- |
//! | `node_report` | each node reports its roles, faults and shared settings |
//! | `facts` | the node that is asked collects these reports and the leader's answers |
//! | `findings`, `remedies` | a pure function turns the facts into findings, each with a remedy |
//!
//! A new check is a function in `findings`, and a field of [`ClusterFacts`] if it needs another fact.
//! `readiness` judges one node alone, for `/readyz`. `usage` collects the counters of all nodes in the same way as the
//! facts.

mod facts;
mod findings;
mod node_report;
mod readiness;
mod remedies;
mod usage;

pub use facts::{ClusterFacts, LeaderFacts, NodeAnswer};
pub use findings::{Finding, HealthReport, findings, warnings};
pub use node_report::{
    FaultReport, NodeQuestion, NodeReport, NodeReportService, NodeReporter, ask_node,
};
pub use readiness::unready_reason;
pub use usage::{ClusterUsage, NodeUsage, UsageAnswer, own_usage};

#[cfg(test)]
mod tests;

//! One finding.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::catalog::{CATALOG, Severity, runbook_url};
use crate::limits::EVIDENCE_MAX;

/// One problem of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// The kind of problem. An id never changes.
    pub id: String,
    /// The node id, if the problem is that of one node.
    pub node: Option<i32>,
    /// The problem.
    pub message: String,
    /// The operator's next step.
    pub remedy: String,
    /// The urgency.
    #[serde(default)]
    pub severity: Severity,
    /// The observations behind it.
    #[serde(default)]
    pub evidence: Vec<String>,
    /// The command that fixes it. Where the fix is outside of Ottla, the command shows the details.
    #[serde(default)]
    pub command: String,
    /// The URL of its runbook.
    #[serde(default)]
    pub runbook: String,
    /// Its cost in 30 days at S3's list prices, if it has one.
    pub dollars_per_month: Option<f64>,
}

impl Finding {
    /// A finding with the severity and the command of its id. An id of a later release is a warning.
    pub fn new(id: &str, node: Option<i32>, message: String, remedy: &str) -> Self {
        let known = CATALOG.iter().find(|(known, ..)| *known == id);
        let (_, severity, command) =
            known.unwrap_or(&("", Severity::Warning, "ottla cluster status"));
        Self {
            id: id.to_owned(),
            node,
            evidence: vec![message.clone()],
            message,
            remedy: remedy.to_owned(),
            severity: *severity,
            command: (*command).to_owned(),
            runbook: runbook_url(id),
            dollars_per_month: None,
        }
    }

    /// Replaces the evidence by the first of these lines, if there are any.
    pub fn with_evidence(self, lines: impl IntoIterator<Item = String>) -> Self {
        let evidence: Vec<String> = lines.into_iter().take(EVIDENCE_MAX).collect();
        if evidence.is_empty() { self } else { Self { evidence, ..self } }
    }

    pub(crate) fn with_command(self, command: String) -> Self {
        Self { command, ..self }
    }

    pub(crate) fn with_cost(self, dollars: f64) -> Self {
        Self { dollars_per_month: Some((dollars * 100.0).round() / 100.0), ..self }
    }
}

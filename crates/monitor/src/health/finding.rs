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
    /// The transactional id, or the prefix of ids, that it names. Users that may not describe it get a finding without.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactional_id: Option<String>,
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
            transactional_id: None,
        }
    }

    /// Replaces the evidence by the first of these lines, if there are any.
    pub fn with_evidence(self, lines: impl IntoIterator<Item = String>) -> Self {
        let evidence: Vec<String> = lines.into_iter().take(EVIDENCE_MAX).collect();
        if evidence.is_empty() { self } else { Self { evidence, ..self } }
    }

    /// Removes the transactional id from its texts, unless the reader may describe it. The finding of an earlier release
    /// does not say which one it names.
    pub fn hide_transactional_id(&mut self, may_describe: impl Fn(&str) -> bool) {
        let is_stuck = self.id == "transaction_stuck";
        let named = self.transactional_id.as_deref().or(is_stuck.then_some("*"));
        if named.is_none_or(may_describe) {
            return;
        }
        let message = match self.id.as_str() {
            "transaction_stuck" => "a transaction has been open for long; its id needs DESCRIBE",
            "step_input_loses_records" => "a step input has lost records; its name needs DESCRIBE",
            id if id.starts_with("job_") => "a job needs attention; its name needs DESCRIBE",
            _ => "a table of transactions is nearly full; its main user needs DESCRIBE",
        };
        // The remedy for rejected records has a command with the name.
        let remedy = self.remedy.split_once("; `").map_or(&*self.remedy, |(advice, _)| advice);
        *self = Self::new(&self.id, self.node, message.to_owned(), remedy);
    }

    /// Marks it as showing a stored transactional id, which not every reader may see.
    pub fn naming_transactional_id(self, id: Option<&str>) -> Self {
        Self { transactional_id: id.map(str::to_owned), ..self }
    }

    /// Replaces the usual command of its id.
    pub fn with_command(self, command: String) -> Self {
        Self { command, ..self }
    }

    pub(crate) fn with_cost(self, dollars: f64) -> Self {
        Self { dollars_per_month: Some((dollars * 100.0).round() / 100.0), ..self }
    }
}

//! The result of a command that changes a cluster.

use std::fmt;

use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::topic_changes::confirm_earlier_changes;
use serde::Serialize;

use crate::output::{OutputFormat, print, print_json, printable};

/// A change that was made, or only looked at.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ChangeReport {
    /// The last word of the command, such as `drain`.
    action: &'static str,
    /// The name of the topic, or the id of the node.
    target: String,
    /// Whether nothing was changed on purpose.
    dry_run: bool,
    /// Whether the cluster differs from before.
    changed: bool,
    /// The result for people.
    message: String,
}

impl ChangeReport {
    /// A change that was made.
    pub fn done(action: &'static str, target: impl fmt::Display) -> Self {
        let (target, message) = (target.to_string(), "done".to_owned());
        Self { action, target, dry_run: false, changed: true, message }
    }

    /// A change that was not needed, with the reason.
    pub fn unchanged(action: &'static str, target: impl fmt::Display, message: String) -> Self {
        Self { changed: false, message, ..Self::done(action, target) }
    }

    /// The same with another result for people.
    pub fn saying(self, message: String) -> Self {
        Self { message, ..self }
    }

    /// A dry run, with what it has found.
    pub fn dry_run(action: &'static str, target: impl fmt::Display, message: String) -> Self {
        Self { dry_run: true, ..Self::unchanged(action, target, message) }
    }

    /// The same, once a restore would keep the state that it reports as unchanged.
    pub async fn confirmed(self, client: &mut ClusterClient) -> Result<Self, Failure> {
        if !self.changed && !self.dry_run {
            confirm_earlier_changes(client).await?;
        }
        Ok(self)
    }

    /// Writes it to standard output.
    pub fn print(self, output: OutputFormat) -> Result<(), Failure> {
        match output {
            OutputFormat::Table => print(&format!("{}\n", printable(&self.message))),
            OutputFormat::Json => print_json("Change", &[self]),
        }
    }
}

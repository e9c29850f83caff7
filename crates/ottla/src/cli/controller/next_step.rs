//! The end of a restore's report: the command that starts the node, or the refusals that a dry run foresees.

use ottla_cli_kit::output::{JsonOutput, json_text};
use ottla_client::failure::Failure;
use serde::Serialize;

/// The command that starts the restored node, or the outcome of a dry run.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NextStep {
    dry_run: bool,
    refusals: Vec<String>,
    start_command: Option<String>,
}

impl NextStep {
    /// The end of a dry run.
    pub fn of_dry_run(refusals: impl IntoIterator<Item = Option<String>>) -> Self {
        let refusals = refusals.into_iter().flatten().collect();
        Self { dry_run: true, refusals, start_command: None }
    }

    /// The end of a restore that has written its files.
    pub fn start(command: String) -> Self {
        Self { start_command: Some(command), ..Self::default() }
    }

    /// The last lines of the text. `advice` precedes the command.
    pub fn text(&self, advice: &str) -> String {
        let line = |refusal| format!("Without --dry-run the restore is refused: {refusal}\n");
        match &self.start_command {
            Some(command) => format!("{advice}\n  {command}\n"),
            None => self.refusals.iter().map(line).collect::<String>() + "Nothing was written.\n",
        }
    }

    /// The whole report as JSON: one item, with the keys of `findings` and of this.
    pub fn json(&self, kind: &'static str, findings: &impl Serialize) -> Result<String, Failure> {
        #[derive(Serialize)]
        struct Item<'a, T> {
            #[serde(flatten)]
            findings: &'a T,
            #[serde(flatten)]
            next: &'a NextStep,
        }
        json_text(&JsonOutput::new(kind, &[Item { findings, next: self }]))
    }
}

//! The parts that `ottla merge` and `ottla sweep` share.

use clap::Subcommand;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::output::{
    OutputFormat, human_bytes, print, print_error, print_json, print_rows,
};
use ottla_client::failure::{Failure, FailureKind};
use ottla_model::JobId;
use ottla_operations::Intent;
use ottla_operations::jobs::{NextObject, set_paused};
use serde::Serialize;

use crate::cli::storage::{StorageArgs, with_control};

/// The commands about the merge or the sweep.
#[derive(Debug, Subcommand)]
pub enum StorageJobCommand {
    /// Show which node runs the job, and its pending work.
    Status(StorageArgs),
    /// List the objects that the job processes next.
    Plan(StorageArgs),
    /// Pause the job on all nodes, including work in progress.
    Pause(StorageArgs),
    /// Resume the paused job.
    Resume(StorageArgs),
}

/// Pauses or resumes a job. Standard output stays empty, except for JSON.
pub fn pause(
    args: &StorageArgs,
    (name, job): (&str, JobId),
    is_paused: bool,
) -> Result<(), Failure> {
    with_control(&args.target, Intent::Change, async |access| {
        let is_changed = set_paused(access, job, is_paused).await?;
        let (action, state) = if is_paused { ("pause", "already") } else { ("resume", "not") };
        let reason = format!("the {name} is {state} paused; nothing was changed");
        match (args.output, is_changed) {
            (OutputFormat::Json, true) => ChangeReport::done(action, name).print(args.output)?,
            (OutputFormat::Json, false) => {
                ChangeReport::unchanged(action, name, reason).print(args.output)?
            }
            (OutputFormat::Table, true) => {}
            (OutputFormat::Table, false) => print_error(&format!("note: {reason}")),
        }
        Ok(())
    })
}

/// Prints what was done. Fails when something went wrong.
pub fn print_run<T: Serialize>(
    kind: &'static str,
    (done, failures): (T, Vec<String>),
    text: fn(&T) -> String,
    output: OutputFormat,
) -> Result<(), Failure> {
    match output {
        OutputFormat::Table => print(&text(&done))?,
        OutputFormat::Json => print_json(kind, &[done])?,
    }
    if failures.is_empty() {
        Ok(())
    } else {
        Err(Failure::of_lines(&failures).with_kind(FailureKind::Partial))
    }
}

/// Prints the objects that a job processes next.
pub fn print_objects(objects: &[NextObject], output: OutputFormat) -> Result<(), Failure> {
    if output == OutputFormat::Json {
        return print_json("Object", objects);
    }
    let rows = objects.iter().map(|next| [next.object.clone(), human_bytes(next.bytes)]);
    print_rows(["OBJECT", ">SIZE"], rows)
}

pub fn row(name: &str, value: String) -> [String; 2] {
    [name.to_owned(), value]
}

pub fn node_text(node: Option<i32>, is_paused: bool) -> String {
    let node = node.map_or("none now".to_owned(), |node| node.to_string());
    if is_paused { format!("{node} (paused)") } else { node }
}

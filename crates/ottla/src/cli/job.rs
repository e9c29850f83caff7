//! The parts that `ottla merge` and `ottla sweep` share.

use clap::Subcommand;
use ottla_model::JobId;
use ottla_operations::Intent;
use ottla_operations::jobs::{NextObject, set_paused};
use serde::Serialize;

use crate::cli::storage::{StorageArgs, with_control};
use crate::cli::target::TargetArgs;
use crate::exit::{Failure, PARTLY_DONE};
use crate::output::{OutputFormat, human_bytes, print, print_json, print_rows};

/// The commands about any job.
#[derive(Debug, Subcommand)]
pub enum JobCommand {
    /// Show which node runs the job, and its pending work.
    Status(StorageArgs),
    /// List the objects that the job processes next.
    Plan(StorageArgs),
    /// Pause the job on all nodes, including work in progress.
    Pause(TargetArgs),
    /// Resume the paused job.
    Resume(TargetArgs),
}

pub fn pause(target: &TargetArgs, job: JobId, is_paused: bool) -> Result<(), Failure> {
    with_control(target, Intent::Change, async |access| {
        Ok(set_paused(access, job, is_paused).await?)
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
        Err(Failure::new(failures.join("\n")).with_code(PARTLY_DONE))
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

//! `ottla merge`: the job that rewrites small objects into large ones.

use clap::Subcommand;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{OutputFormat, human_bytes, print, print_json, table};
use ottla_cli_kit::progress::with_progress;
use ottla_client::failure::Failure;
use ottla_model::JobId;
use ottla_operations::jobs::{MergeRun, merge_all, merge_plan, merge_status};
use ottla_operations::{ControlAccess, Intent};

use crate::cli::storage::{StorageArgs, with_access, with_control};
use crate::cli::storage_job::{StorageJobCommand, node_text, pause, print_objects, print_run, row};

/// The examples in the help of `ottla merge`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla merge", &["ottla merge status", "ottla merge pause --config ottla.toml"]),
    ("ottla merge status", &["ottla merge status", "ottla merge status --config ottla.toml"]),
    ("ottla merge plan", &["ottla merge plan", "ottla merge plan --config ottla.toml"]),
    ("ottla merge pause", &["ottla merge pause", "ottla merge pause --admin 10.0.0.1:9094"]),
    ("ottla merge resume", &["ottla merge resume", "ottla merge resume --admin 10.0.0.1:9094"]),
    ("ottla merge run", &["ottla merge run", "ottla merge run --config ottla.toml"]),
];

/// The commands about the merge.
#[derive(Debug, Subcommand)]
pub enum MergeCommand {
    #[command(flatten)]
    Job(StorageJobCommand),
    /// Run all pending merges now in this process, even if the job is paused.
    ///
    /// Exit 3 if some objects could not be read, or some batches could not be rewritten.
    Run(StorageArgs),
}

/// Runs a command about the merge.
pub fn run_merge(command: MergeCommand) -> Result<(), Failure> {
    match command {
        MergeCommand::Job(StorageJobCommand::Status(args)) => {
            with_control(&args.target, Intent::Read, async |access| {
                status(access, args.output).await
            })
        }
        MergeCommand::Job(StorageJobCommand::Plan(args)) => {
            with_control(&args.target, Intent::Read, async |access| {
                print_objects(&merge_plan(access).await?, args.output)
            })
        }
        MergeCommand::Job(StorageJobCommand::Pause(args)) => {
            pause(&args, ("merge", JobId::MERGE), true)
        }
        MergeCommand::Job(StorageJobCommand::Resume(args)) => {
            pause(&args, ("merge", JobId::MERGE), false)
        }
        MergeCommand::Run(args) => with_access(&args.target, Intent::Change, async |access, _| {
            print_run("MergeRun", with_progress(merge_all(access)).await?, run_text, args.output)
        }),
    }
}

fn run_text(MergeRun { merged_objects, new_objects, bytes, index_objects }: &MergeRun) -> String {
    let merged = format!(
        "{merged_objects} objects were merged into {new_objects}, {}\n",
        human_bytes(*bytes)
    );
    match index_objects {
        0 => merged,
        _ => format!("{merged}{index_objects} index objects were written or opened\n"),
    }
}

async fn status(access: &ControlAccess, output: OutputFormat) -> Result<(), Failure> {
    let status = merge_status(access).await?;
    if output == OutputFormat::Json {
        return print_json("MergeStatus", &[status]);
    }
    let next = match status.next_objects {
        0 => "nothing".to_owned(),
        objects => format!(
            "{objects} objects with {} extents, {}, to level {}",
            status.next_extents,
            human_bytes(status.next_bytes),
            status.next_level
        ),
    };
    print(&table(&[row("node", node_text(status.node, status.is_paused)), row("next", next)]))
}

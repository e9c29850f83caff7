//! `ottla sweep`: the job that deletes objects without live records.

use clap::Subcommand;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::log_encoding;
use ottla_cli_kit::output::{OutputFormat, confirm, human_bytes, print, print_json, table};
use ottla_cli_kit::progress::with_progress;
use ottla_client::failure::Failure;
use ottla_model::JobId;
use ottla_node::sweep_options;
use ottla_operations::jobs::{
    ForeignRun, ForeignSweep, SweepForce, SweepRun, sweep_all, sweep_plan, sweep_status,
};
use ottla_operations::{ClusterAccess, ControlAccess, Intent};
use ottla_telemetry::logs;

use crate::cli::storage::{StorageArgs, with_access, with_control};
use crate::cli::storage_job::{StorageJobCommand, node_text, pause, print_objects, print_run, row};

/// The examples in the help of `ottla sweep`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla sweep", &["ottla sweep status", "ottla sweep pause --config ottla.toml"]),
    ("ottla sweep status", &["ottla sweep status", "ottla sweep status --config ottla.toml"]),
    ("ottla sweep plan", &["ottla sweep plan", "ottla sweep plan --config ottla.toml"]),
    ("ottla sweep pause", &["ottla sweep pause", "ottla sweep pause --admin 10.0.0.1:9094"]),
    ("ottla sweep resume", &["ottla sweep resume", "ottla sweep resume --admin 10.0.0.1:9094"]),
    (
        "ottla sweep run",
        &[
            "ottla sweep run",
            "ottla sweep run --force --yes --config ottla.toml",
            "ottla sweep run --foreign --dry-run --config ottla.toml",
        ],
    ),
];

/// The commands about the sweep.
#[derive(Debug, Subcommand)]
pub enum SweepCommand {
    #[command(flatten)]
    Job(StorageJobCommand),
    /// Run all pending deletions now in this process, even if the job is paused.
    ///
    /// This deletes the unreferenced (condemned) objects that are due, and uploads that were never
    /// committed (orphans). Exit 3 if some deletions failed or have to wait. Each deletion is logged to standard
    /// error; only the per-module levels of `log.filter` apply.
    Run {
        /// Ignore the deletion limit `sweep.share_percent`; irreversible, asks for confirmation.
        ///
        /// If the bucket is full, also delete the objects of deleted topics and records at once,
        /// without waiting for `sweep.condemned_delay`.
        #[arg(long, group = "asks")]
        force: bool,
        /// Delete only foreign objects; irreversible, asks for confirmation.
        ///
        /// A restore, an accepted data loss or a crash leaves these objects behind. Nodes never delete them,
        /// because they may hold the only copy of the lost records.
        #[arg(long, group = "asks")]
        foreign: bool,
        /// With --foreign: show their number and size, without deleting them.
        #[arg(long, requires = "foreign")]
        dry_run: bool,
        /// Skip the confirmation prompt.
        #[arg(long, requires = "asks")]
        yes: bool,
        #[command(flatten)]
        args: StorageArgs,
    },
}

/// Runs a command about the sweep.
pub fn run_sweep(command: SweepCommand) -> Result<(), Failure> {
    match command {
        SweepCommand::Job(StorageJobCommand::Status(args)) => {
            with_control(&args.target, Intent::Read, async |access| {
                status(access, args.output).await
            })
        }
        SweepCommand::Job(StorageJobCommand::Plan(args)) => {
            with_control(&args.target, Intent::Read, async |access| {
                print_objects(&sweep_plan(access).await?, args.output)
            })
        }
        SweepCommand::Job(StorageJobCommand::Pause(args)) => {
            pause(&args, ("sweep", JobId::SWEEP), true)
        }
        SweepCommand::Job(StorageJobCommand::Resume(args)) => {
            pause(&args, ("sweep", JobId::SWEEP), false)
        }
        SweepCommand::Run { force, foreign, dry_run, yes, args } => {
            let StorageArgs { output, mut target } = args;
            let log = target.take_log_settings()?;
            logs::init(log_encoding(log.format), &sweep_filter(&log.filter))
                .map_err(Failure::new)?;
            let intent = if dry_run { Intent::Read } else { Intent::Change };
            let done = with_access(&target, intent, async |access, config| {
                let mut options = sweep_options(config);
                if force {
                    options.share_percent = 100;
                }
                if !foreign {
                    if force && !yes {
                        confirm_sweep(access).await?;
                    }
                    let force = if force { SweepForce::Forced } else { SweepForce::Limited };
                    return print_run(
                        "SweepRun",
                        with_progress(sweep_all(access, options, force)).await?,
                        run_text,
                        output,
                    );
                }
                let sweep = with_progress(ForeignSweep::find(access, options)).await?;
                let found = sweep.found();
                if dry_run {
                    return print_run("ForeignSweep", (found, Vec::new()), foreign_text, output);
                }
                if !yes && found.foreign > 0 {
                    confirm_foreign(access, &found)?;
                }
                print_run(
                    "ForeignSweep",
                    with_progress(sweep.delete()).await?,
                    foreign_text,
                    output,
                )
            });
            logs::flush();
            done
        }
    }
}

/// The log filter of a sweep in this process: deletions, and warnings of everything. The rest of a node's log tells an
/// operator nothing here, so only the levels of single modules count in the node's filter.
fn sweep_filter(of_node: &str) -> String {
    let of_modules = of_node.split(',').filter(|level| level.contains('='));
    let levels = ["warn", "ottla_storage::sweep=info"].into_iter().chain(of_modules);
    levels.collect::<Vec<_>>().join(",")
}

/// Asks before objects are deleted at once that could be had back otherwise.
async fn confirm_sweep(access: &ClusterAccess) -> Result<(), Failure> {
    let due = sweep_plan(access).await?;
    let bytes = human_bytes(due.iter().map(|object| object.bytes).sum());
    let question = format!(
        "This deletes {} unreferenced objects ({bytes}) and all orphans, without a limit. \
         If the bucket is full, it also deletes all objects of deleted topics and records. \
         Earlier states of the cluster can then no longer be restored.",
        due.len()
    );
    confirm(&question, &access.cluster.to_string(), "nothing was deleted")
}

fn confirm_foreign(access: &ClusterAccess, found: &ForeignRun) -> Result<(), Failure> {
    let (foreign, bytes) = (found.foreign, human_bytes(found.bytes));
    let question = format!(
        "This deletes {foreign} foreign objects ({bytes}). They may hold the only copy of \
         records lost in a restore or an accepted data loss."
    );
    confirm(&question, &access.cluster.to_string(), "nothing was deleted")
}

fn run_text(SweepRun { condemned, orphans, is_held_back, .. }: &SweepRun) -> String {
    let mut text = format!("{condemned} condemned objects and {orphans} orphans were deleted\n");
    if *is_held_back {
        text.push_str(
            "More deletions are due, but would exceed sweep.share_percent of the bucket per \
             hour. Pass --force to run them now\n",
        );
    }
    text
}

fn foreign_text(ForeignRun { foreign, bytes, deleted, waiting, .. }: &ForeignRun) -> String {
    let bytes = human_bytes(*bytes);
    let mut text = format!("{foreign} foreign objects, {bytes}; {deleted} were deleted\n");
    if *waiting > 0 {
        text.push_str(&format!(
            "{waiting} more are kept for now: they are younger than sweep.orphan_age, or their \
             broker epoch may still be assigned\n"
        ));
    }
    text
}

async fn status(access: &ControlAccess, output: OutputFormat) -> Result<(), Failure> {
    let status = sweep_status(access).await?;
    if output == OutputFormat::Json {
        return print_json("SweepStatus", &[status]);
    }
    let bytes = human_bytes(status.condemned_bytes);
    print(&table(&[
        row("node", node_text(status.node, status.is_paused)),
        row("condemned", format!("{} objects, {bytes}", status.condemned)),
        row("due", format!("{} objects", status.due)),
    ]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deletions_are_logged_whatever_the_level_of_the_node() {
        let deletions = "warn,ottla_storage::sweep=info";
        assert_eq!(sweep_filter("error"), deletions);
        let each = "ottla_storage::sweep=debug";
        assert_eq!(sweep_filter(&format!("info,{each}")), format!("{deletions},{each}"));
    }
}

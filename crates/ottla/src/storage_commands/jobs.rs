//! `ottla merge` and `ottla sweep`: the work of compactors.

use std::fmt::Display;

use clap::Subcommand;
use ottla::NodeOptions;
use ottla_control_api::{CallError, CondemnedObject, MergePlan, PlanMerge, Query, QueryResult};
use ottla_model::{JobId, ObjectId, ObjectName};
use ottla_telemetry::logs::{self, LogEncoding};
use serde::Serialize;

use super::foreign::{ForeignAction, sweep_foreign};
use super::job_runs::{merge_all, set_paused, sweep_all};
use super::objects::{StorageArgs, with_access};
use crate::cli::args::SettingArgs;
use crate::cli::examples::Examples;
use crate::exit::{Failure, PARTLY_DONE};
use crate::output::{OutputFormat, confirm, human_bytes, print, print_json, print_rows, table};
use ottla_operations::access::ClusterAccess;

/// The examples in the help of `ottla merge`.
pub const MERGE_EXAMPLES: &[Examples] = &[
    (
        "ottla merge",
        &["ottla merge status --config ottla.toml", "ottla merge pause --config ottla.toml"],
    ),
    ("ottla merge status", &["ottla merge status --config ottla.toml"]),
    ("ottla merge plan", &["ottla merge plan --config ottla.toml"]),
    ("ottla merge pause", &["ottla merge pause --config ottla.toml"]),
    ("ottla merge resume", &["ottla merge resume --config ottla.toml"]),
    ("ottla merge run", &["ottla merge run --config ottla.toml"]),
];

/// The examples in the help of `ottla sweep`.
pub const SWEEP_EXAMPLES: &[Examples] = &[
    (
        "ottla sweep",
        &["ottla sweep status --config ottla.toml", "ottla sweep pause --config ottla.toml"],
    ),
    ("ottla sweep status", &["ottla sweep status --config ottla.toml"]),
    ("ottla sweep plan", &["ottla sweep plan --config ottla.toml"]),
    ("ottla sweep pause", &["ottla sweep pause --config ottla.toml"]),
    ("ottla sweep resume", &["ottla sweep resume --config ottla.toml"]),
    (
        "ottla sweep run",
        &[
            "ottla sweep run --config ottla.toml",
            "ottla sweep run --force --config ottla.toml",
            "ottla sweep run --foreign --dry-run --config ottla.toml",
        ],
    ),
];

/// The commands about the merge.
#[derive(Debug, Subcommand)]
pub enum MergeCommand {
    #[command(flatten)]
    Job(JobCommand),
    /// Do now all that there is to do, in this process, also while the job is paused.
    Run(StorageArgs),
}

/// The commands about the sweep.
#[derive(Debug, Subcommand)]
pub enum SweepCommand {
    #[command(flatten)]
    Job(JobCommand),
    /// Do now all that there is to do, in this process, also while the job is paused.
    ///
    /// Names the deleted objects on standard error, with the reason. Of `log.filter`, the levels of single modules
    /// count.
    Run {
        /// Also delete more than `sweep.share_percent` of the bucket, after a question. It cannot be had back.
        #[arg(long, group = "asks")]
        force: bool,
        /// Delete foreign objects, and nothing else, after a question. An accepted loss or a restore has left them. No node
        /// deletes them, because records that were given up can be in them.
        #[arg(long, group = "asks")]
        foreign: bool,
        /// Only say how many foreign objects there are, and their size.
        #[arg(long, requires = "foreign")]
        dry_run: bool,
        /// Do not ask.
        #[arg(long, requires = "asks")]
        yes: bool,
        #[command(flatten)]
        args: StorageArgs,
    },
}

/// The commands about any job.
#[derive(Debug, Subcommand)]
pub enum JobCommand {
    /// Show which node does it, and what is next.
    Status(StorageArgs),
    /// List the objects that are next.
    Plan(StorageArgs),
    /// Stop the job on all nodes, until it is resumed. Work in progress ends within moments.
    Pause(SettingArgs),
    /// Let the nodes go on with the job.
    Resume(SettingArgs),
}

/// Runs a command about the merge.
pub fn run_merge(command: MergeCommand) -> Result<(), Failure> {
    let command = match command {
        MergeCommand::Job(command) => command,
        MergeCommand::Run(StorageArgs { output, settings }) => {
            return with_access(settings, async |access| {
                print_run("MergeRun", merge_all(access).await?, output)
            });
        }
    };
    match command {
        JobCommand::Status(args) => {
            with_access(args.settings, async |access| merge_status(access, args.output).await)
        }
        JobCommand::Plan(args) => with_access(args.settings, async |access| {
            let objects = next_merge(access).await?.inputs;
            print_objects(args.output, objects.iter().map(|object| (object.name, object.size)))
        }),
        JobCommand::Pause(settings) => pause(settings, JobId::MERGE, true),
        JobCommand::Resume(settings) => pause(settings, JobId::MERGE, false),
    }
}

/// Runs a command about the sweep.
pub fn run_sweep(command: SweepCommand) -> Result<(), Failure> {
    let command = match command {
        SweepCommand::Job(command) => command,
        SweepCommand::Run { force, foreign, dry_run, yes, args } => {
            let StorageArgs { output, settings } = args;
            let config = settings.clone().load()?.config;
            let mut options = NodeOptions::new(&config)?.sweep;
            if force {
                options.share_percent = 100;
            }
            let filter = sweep_filter(&config.log.filter);
            logs::init(LogEncoding::Text, &filter).map_err(Failure::new)?;
            let done = with_access(settings, async |access| {
                if foreign {
                    let action = match (dry_run, yes) {
                        (true, _) => ForeignAction::Count,
                        (false, false) => ForeignAction::Ask,
                        (false, true) => ForeignAction::Delete,
                    };
                    let run = sweep_foreign(access, options, action).await?;
                    return print_run("ForeignSweep", run, output);
                }
                if force && !yes {
                    confirm_sweep(access).await?;
                }
                print_run("SweepRun", sweep_all(access, options).await?, output)
            });
            logs::flush();
            return done;
        }
    };
    match command {
        JobCommand::Status(args) => {
            with_access(args.settings, async |access| sweep_status(access, args.output).await)
        }
        JobCommand::Plan(args) => with_access(args.settings, async |access| {
            let due = due_objects(access).await?;
            print_objects(args.output, due.iter().map(|object| (object.name, object.size)))
        }),
        JobCommand::Pause(settings) => pause(settings, JobId::SWEEP, true),
        JobCommand::Resume(settings) => pause(settings, JobId::SWEEP, false),
    }
}

fn pause(settings: SettingArgs, job: JobId, is_paused: bool) -> Result<(), Failure> {
    with_access(settings, async |access| Ok(set_paused(access, job, is_paused).await?))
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
    let due = due_objects(access).await?;
    let bytes = human_bytes(due.iter().map(|object| object.size).sum());
    let question = format!(
        "This deletes {} objects, {bytes}, and all objects in the bucket that this cluster does not need, however \
         many they are. No earlier state of the cluster can be had back then.",
        due.len()
    );
    confirm(&question, &access.cluster.to_string(), "nothing was deleted")
}

/// Prints what was done. Fails when something went wrong.
fn print_run<T: Serialize + Display>(
    kind: &'static str,
    (done, failures): (T, Vec<String>),
    output: OutputFormat,
) -> Result<(), Failure> {
    match output {
        OutputFormat::Table => print(&done.to_string())?,
        OutputFormat::Json => print_json(kind, &[done])?,
    }
    if failures.is_empty() {
        Ok(())
    } else {
        Err(Failure::new(failures.join("\n")).with_code(PARTLY_DONE))
    }
}

/// An object that a job takes next.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct NextObject {
    object: String,
    bytes: u64,
}

fn print_objects(
    output: OutputFormat,
    objects: impl Iterator<Item = (ObjectName, u64)>,
) -> Result<(), Failure> {
    let objects = objects.map(|(name, bytes)| NextObject { object: name.to_string(), bytes });
    let objects: Vec<NextObject> = objects.collect();
    if output == OutputFormat::Json {
        return print_json("Object", &objects);
    }
    let rows = objects.iter().map(|next| [next.object.clone(), human_bytes(next.bytes)]);
    print_rows(["OBJECT", ">SIZE"], rows)
}

/// The next merge, whatever the age of its objects.
async fn next_merge(access: &ClusterAccess) -> Result<MergePlan, Failure> {
    let request = PlanMerge { before: ObjectId(u64::MAX), except: Vec::new() };
    access.control.plan_merge(request).await.map_err(Failure::new)
}

/// The condemned objects whose delay is over.
async fn due_objects(access: &ClusterAccess) -> Result<Vec<CondemnedObject>, Failure> {
    let page = access.control.condemned(usize::MAX).await.map_err(Failure::new)?;
    Ok(page.due)
}

/// The merge.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct MergeStatus {
    /// The node id of the compactor. Not set: none merges now.
    node: Option<i32>,
    /// No node merges until it is resumed.
    is_paused: bool,
    /// The objects of the next merge, whatever their age.
    next_objects: usize,
    next_extents: usize,
    next_bytes: u64,
    /// How many merges their records will have been through.
    next_level: u8,
}

async fn merge_status(access: &ClusterAccess, output: OutputFormat) -> Result<(), Failure> {
    let plan = next_merge(access).await?;
    let status = MergeStatus {
        node: holder(access, JobId::MERGE).await?,
        is_paused: access.control.is_paused(JobId::MERGE).await.map_err(Failure::new)?,
        next_objects: plan.inputs.len(),
        next_extents: plan.extents.len(),
        next_bytes: plan.extents.iter().map(|extent| u64::from(extent.length)).sum(),
        next_level: plan.level,
    };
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

/// The sweep.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct SweepStatus {
    /// The node id of the compactor. Not set: none sweeps now.
    node: Option<i32>,
    /// No node sweeps until it is resumed.
    is_paused: bool,
    /// Objects that lost their last record.
    condemned: usize,
    condemned_bytes: u64,
    /// Those among them whose delay is over, of which the next pass deletes the first.
    due: usize,
}

async fn sweep_status(access: &ClusterAccess, output: OutputFormat) -> Result<(), Failure> {
    let mut condemned = access.objects().await?;
    condemned.retain(|object| object.condemned_at.is_some());
    let status = SweepStatus {
        node: holder(access, JobId::SWEEP).await?,
        is_paused: access.control.is_paused(JobId::SWEEP).await.map_err(Failure::new)?,
        condemned: condemned.len(),
        condemned_bytes: condemned.iter().map(|object| object.size).sum(),
        due: due_objects(access).await?.len(),
    };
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

fn row(name: &str, value: String) -> [String; 2] {
    [name.to_owned(), value]
}

fn node_text(node: Option<i32>, is_paused: bool) -> String {
    let node = node.map_or("none now".to_owned(), |node| node.to_string());
    if is_paused { format!("{node} (paused)") } else { node }
}

/// The node that holds the lease of a job.
async fn holder(access: &ClusterAccess, job: JobId) -> Result<Option<i32>, Failure> {
    match access.control.query(Query::Lease(job)).await.map_err(Failure::new)? {
        QueryResult::Lease(lease) => Ok(lease.map(|lease| lease.holder.broker.0)),
        other => Err(Failure::new(CallError::unexpected(&other))),
    }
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

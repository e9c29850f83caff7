//! `ottla job`: the status of all background jobs, through the admin listener of a broker.

use clap::{Args, Subcommand};
use ottla_admin::api::table::{ACKNOWLEDGE_JOB, LIST_JOBS};
use ottla_admin::api::{AcknowledgedRecords, NamedJob, all_pages};
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{
    OutputFormat, cell, counted, human_bytes, print, print_json, print_rows, printable,
};
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::Failure;
use ottla_model::TimestampMs;
use ottla_monitor::observer::{JobFigures, JobProgressFigures};
use ottla_node::utc;
use serde_json::json;

use crate::cli::topic::change::print_change;

/// The examples in the help of `ottla job`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla job", &["ottla job list"]),
    ("ottla job list", &["ottla job list", "ottla job list --kind table -o json"]),
    ("ottla job acknowledge", &["ottla job acknowledge merge merge"]),
];

/// The commands about jobs.
#[derive(Debug, Subcommand)]
pub enum JobCommand {
    /// List the jobs with their state, their lag and their losses.
    ///
    /// The figures are those of the leader's last observation. LOST and REJECTED count the records
    /// that are not acknowledged; `-o json` has the totals too. A `+` marks a further loss of unknown size.
    List {
        /// Show only the jobs of this kind, such as link, table, pipeline, outbox or step-input.
        #[arg(long)]
        kind: Option<String>,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Acknowledge the records that a job has lost or rejected so far, which ends their findings.
    ///
    /// No record is changed, and a later loss is reported again. Needs ALTER on the cluster.
    #[command(visible_alias = "ack")]
    Acknowledge(NamedJobArgs),
}

/// One job.
#[derive(Debug, Args)]
pub struct NamedJobArgs {
    /// Kind of the job, as `ottla job list` shows it.
    kind: String,
    /// Name of the job.
    name: String,
    #[command(flatten)]
    node: NodeArgs,
}

/// Runs a command about jobs.
pub fn run_job(command: &JobCommand) -> Result<(), Failure> {
    match command {
        JobCommand::List { kind, node } => block_on(list(kind.as_deref(), node)),
        JobCommand::Acknowledge(args) => block_on(acknowledge(args)),
    }
}

async fn list(kind: Option<&str>, node: &NodeArgs) -> Result<(), Failure> {
    let mut jobs = all_pages(&node.address.admin().await?, LIST_JOBS).await?;
    jobs.retain(|job| kind.is_none_or(|kind| job.kind == kind));
    if node.output == OutputFormat::Json {
        return print_json("Job", &jobs);
    }
    let heads = [
        "KIND",
        "NAME",
        "NAMESPACE",
        "STATE",
        ">NODE",
        ">LAG",
        ">LAG-SECONDS",
        "LAST PROGRESS",
        ">LOST",
        ">REJECTED",
    ];
    print_rows(heads, jobs.iter().map(row))?;
    let error_line = |job: &JobFigures| {
        Some(printable(&format!("  {} {}: {}", job.kind, job.name, job.error.as_ref()?)) + "\n")
    };
    let errors: String = jobs.iter().filter_map(error_line).collect();
    if errors.is_empty() { Ok(()) } else { print(&format!("\nErrors:\n{errors}")) }
}

fn row(job: &JobFigures) -> [String; 10] {
    [
        job.kind.clone(),
        job.name.clone(),
        job.namespace.clone(),
        job.state.name().to_owned(),
        cell(job.node),
        lag_text(&job.progress),
        cell(job.progress.lag_seconds),
        cell(job.progress.last_progress_ms.map(|time_ms| utc(TimestampMs(time_ms)))),
        format!(
            "{}{}",
            job.losses.unacknowledged_lost,
            if job.losses.has_uncounted_loss { "+" } else { "" }
        ),
        job.losses.unacknowledged_rejected.to_string(),
    ]
}

fn lag_text(progress: &JobProgressFigures) -> String {
    match progress.lag {
        None => "unknown".to_owned(),
        Some(bytes) if progress.unit == "bytes" => human_bytes(bytes),
        Some(records) => records.to_string(),
    }
}

async fn acknowledge(args: &NamedJobArgs) -> Result<(), Failure> {
    let admin = args.node.address.announced_namespace_admin().await?;
    let named = NamedJob { kind: args.kind.clone(), name: args.name.clone(), namespace: None };
    let acknowledged = admin.ask(ACKNOWLEDGE_JOB, &named).await?;
    let title = printable(&format!("{} {}", args.kind, args.name));
    let change = match acknowledged {
        AcknowledgedRecords { lost: 0, has_uncounted_loss: false, rejected: 0 } => {
            let message = format!("{title} has no unacknowledged records");
            ChangeReport::unchanged("acknowledge", &args.name, message)
        }
        AcknowledgedRecords { lost, has_uncounted_loss, rejected } => {
            let uncounted = if has_uncounted_loss { ", and a loss of unknown size" } else { "" };
            ChangeReport::done("acknowledge", &args.name).saying(format!(
                "acknowledged {} and {} of {title}{uncounted}",
                counted(lost, "lost record"),
                counted(rejected, "rejected record")
            ))
        }
    };
    print_change(change, json!({"acknowledged": acknowledged}), "", args.node.output)
}

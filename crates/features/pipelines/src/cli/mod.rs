//! `ottla pipeline`: pipelines and their instances.

mod client;
mod resource;
mod text;

use clap::builder::RangedU64ValueParser;
use clap::{Args, Subcommand};
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::feature::{CliFeature, FeatureCommand};
use ottla_cli_kit::output::{OutputFormat, confirm, counted, print_error, print_json};
use ottla_cli_kit::progress::with_progress;
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::{Failure, FailureKind};

use self::client::{InstanceChoice, PipelineClient};
use crate::{PipelineCounts, PipelineState};

/// The commands and the list in `ottla apply` of this feature.
pub const CLI: CliFeature = CliFeature {
    aliases: &[
        ("pipeline", &["pipelines"]),
        ("pipeline describe", &["status"]),
        ("pipeline instances", &["instance"]),
    ],
    is_within_namespace: true,
    resource: Some(&resource::PipelineResource),
    ..CliFeature::new::<PipelineNoun>(EXAMPLES)
};

#[derive(Debug, Subcommand)]
enum PipelineNoun {
    /// Show, pause and delete pipelines, and retry their failed instances.
    ///
    /// `ottla apply` creates a pipeline. These commands use the admin listener of a broker, and need
    /// rights on the names that begin with `pipeline.NAME.`.
    #[command(subcommand)]
    Pipeline(PipelineCommand),
}

impl FeatureCommand for PipelineNoun {
    fn run(&self) -> Result<(), Failure> {
        let Self::Pipeline(command) = self;
        run_pipeline(command)
    }
}

/// The examples in the help of `ottla pipeline`.
const EXAMPLES: &[Examples] = &[
    ("ottla pipeline", &["ottla pipeline list"]),
    ("ottla pipeline list", &["ottla pipeline list"]),
    (
        "ottla pipeline describe",
        &["ottla pipeline describe billing", "ottla pipeline describe billing -o json"],
    ),
    (
        "ottla pipeline instances",
        &[
            "ottla pipeline instances billing --state failed",
            "ottla pipeline instances billing 0-1",
        ],
    ),
    (
        "ottla pipeline retry",
        &["ottla pipeline retry billing 0-1 --from-stage price", "ottla pipeline retry billing"],
    ),
    (
        "ottla pipeline discard",
        &["ottla pipeline discard billing --dry-run", "ottla pipeline discard billing --yes"],
    ),
    ("ottla pipeline fail", &["ottla pipeline fail billing 0-2 --reason 'the order is cancelled'"]),
    ("ottla pipeline rerun", &["ottla pipeline rerun billing 0-3"]),
    ("ottla pipeline pause", &["ottla pipeline pause billing"]),
    ("ottla pipeline resume", &["ottla pipeline resume billing"]),
    (
        "ottla pipeline delete",
        &["ottla pipeline delete billing --dry-run", "ottla pipeline delete billing --yes"],
    ),
];

/// The commands about pipelines.
#[derive(Debug, Subcommand)]
pub enum PipelineCommand {
    /// List the pipelines, with the counts of their instances.
    List(NodeArgs),
    /// Show a pipeline's state, and its stages with their tasks and workers.
    Describe(PipelineArgs),
    /// List instances, or show the history of one.
    ///
    /// The running ones come first, then the failed ones, then the completed ones from the newest.
    Instances(InstancesArgs),
    /// Run a failed instance again, or all failed ones.
    ///
    /// The failed stages get all their attempts again. An instance keeps its version of the pipeline.
    Retry {
        #[command(flatten)]
        failed: FailedArgs,
        /// Also repeat this stage and all after it. Their outputs are published again.
        #[arg(long, value_name = "STAGE", aliases = ["from", "stage"])]
        from_stage: Option<String>,
    },
    /// Forget a failed instance, or all failed ones. They cannot be retried afterwards.
    Discard {
        #[command(flatten)]
        failed: FailedArgs,
        #[command(flatten)]
        consent: ConsentArgs,
    },
    /// Fail a running instance. It can be retried or discarded afterwards.
    ///
    /// A worker may still do a task that is already written, but its result does not count.
    Fail {
        #[command(flatten)]
        instance: OneInstanceArgs,
        /// A text for the history of the instance.
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
    },
    /// Run a completed instance again. All its stages publish their outputs again.
    ///
    /// It runs in the present version of the pipeline. The source must still have its record.
    Rerun(OneInstanceArgs),
    /// Stop a pipeline. Source records and results wait in their topics.
    Pause(PipelineArgs),
    /// Continue a paused pipeline.
    Resume(PipelineArgs),
    /// Delete a pipeline with its instances, tasks and groups. The topics of its outputs stay.
    Delete {
        #[command(flatten)]
        pipeline: PipelineArgs,
        #[command(flatten)]
        consent: ConsentArgs,
    },
}

/// One pipeline of a cluster.
#[derive(Debug, Args)]
pub struct PipelineArgs {
    /// Name of the pipeline.
    name: String,
    #[command(flatten)]
    node: NodeArgs,
}

/// The arguments of `ottla pipeline instances`.
#[derive(Debug, Args)]
pub struct InstancesArgs {
    #[command(flatten)]
    pipeline: PipelineArgs,
    /// Id of an instance, or PARTITION-OFFSET of its source record.
    #[arg(conflicts_with_all = ["state", "stage", "limit"])]
    instance: Option<String>,
    /// List only the instances in this state.
    #[arg(long, value_parser = ["running", "failed", "completed"])]
    state: Option<String>,
    /// List only the instances in which this stage is running, retrying or failed.
    #[arg(long)]
    stage: Option<String>,
    /// List at most this many instances.
    #[arg(long, default_value_t = 100, value_parser = RangedU64ValueParser::<usize>::new().range(1..))]
    limit: usize,
}

/// The failed instances of a command.
#[derive(Debug, Args)]
pub struct FailedArgs {
    #[command(flatten)]
    pipeline: PipelineArgs,
    /// Id of a failed instance, or PARTITION-OFFSET of its source record. Default: all failed ones.
    instance: Option<String>,
}

/// The one instance of a command.
#[derive(Debug, Args)]
pub struct OneInstanceArgs {
    #[command(flatten)]
    pipeline: PipelineArgs,
    /// Id of the instance, or PARTITION-OFFSET of its source record.
    instance: String,
}

/// The flags of a command that destroys something.
#[derive(Debug, Args)]
pub struct ConsentArgs {
    /// Show what would be lost, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
}

impl PipelineArgs {
    /// With `is_change`, it prints the target.
    async fn client(&self, is_change: bool) -> Result<PipelineClient, Failure> {
        let address = &self.node.address;
        Ok(PipelineClient::new(match is_change {
            true => address.announced_namespace_admin().await?,
            false => address.admin().await?,
        }))
    }
}

/// Runs a command about pipelines.
fn run_pipeline(command: &PipelineCommand) -> Result<(), Failure> {
    match command {
        PipelineCommand::List(node) => block_on(list(node)),
        PipelineCommand::Describe(args) => block_on(describe(args)),
        PipelineCommand::Instances(args) => block_on(instances(args)),
        PipelineCommand::Retry { failed, from_stage } => {
            block_on(retry(failed, from_stage.as_deref()))
        }
        PipelineCommand::Discard { failed, consent } => block_on(discard(failed, consent)),
        PipelineCommand::Fail { instance, reason } => block_on(fail(instance, reason.as_deref())),
        PipelineCommand::Rerun(args) => block_on(rerun(args)),
        PipelineCommand::Pause(args) => block_on(set_paused(args, true)),
        PipelineCommand::Resume(args) => block_on(set_paused(args, false)),
        PipelineCommand::Delete { pipeline, consent } => block_on(delete(pipeline, consent)),
    }
}

async fn list(node: &NodeArgs) -> Result<(), Failure> {
    let pipelines = PipelineClient::new(node.address.admin().await?).list().await?;
    match node.output {
        OutputFormat::Json => print_json("Pipeline", &pipelines),
        OutputFormat::Table => text::print_pipelines(&pipelines),
    }
}

async fn describe(args: &PipelineArgs) -> Result<(), Failure> {
    let status = args.client(false).await?.describe(&args.name).await?;
    match args.node.output {
        OutputFormat::Json => print_json("Pipeline", &[status]),
        OutputFormat::Table => text::print_pipeline(&status),
    }
}

async fn instances(args: &InstancesArgs) -> Result<(), Failure> {
    let PipelineArgs { name, node } = &args.pipeline;
    let client = args.pipeline.client(false).await?;
    if let Some(id) = &args.instance {
        let instance = client.instance(name, id).await?;
        return match node.output {
            OutputFormat::Json => print_json("PipelineInstance", &[instance]),
            OutputFormat::Table => text::print_instance(&instance),
        };
    }
    let state = args
        .state
        .as_deref()
        .map(|name| serde_json::from_value(name.into()).expect("the parser accepts only states"));
    let filter = InstanceChoice { state, stage: args.stage.as_deref(), limit: args.limit };
    let page = client.instances(name, filter).await?;
    match node.output {
        OutputFormat::Json => print_json("PipelineInstance", &page.instances)?,
        OutputFormat::Table => text::print_instances(&page.instances)?,
    }
    if page.next.is_some() {
        print_error("note: there may be more instances; raise --limit");
    }
    Ok(())
}

async fn retry(args: &FailedArgs, from_stage: Option<&str>) -> Result<(), Failure> {
    let PipelineArgs { name, node } = &args.pipeline;
    let client = args.pipeline.client(true).await?;
    let handled = with_progress(client.retry(name, args.instance.as_deref(), from_stage)).await?;
    report_of("retry", name, handled.instances, "retried").print(node.output)?;
    if handled.skipped == 0 {
        return Ok(());
    }
    let failure = Failure::new(format!(
        "{} cannot be retried: the version lacks that stage, or the source record is too large",
        counted(handled.skipped, "instance")
    ));
    Err(if handled.instances > 0 { failure.with_kind(FailureKind::Partial) } else { failure })
}

async fn discard(args: &FailedArgs, consent: &ConsentArgs) -> Result<(), Failure> {
    let PipelineArgs { name, node } = &args.pipeline;
    let client = args.pipeline.client(!consent.dry_run).await?;
    if consent.dry_run || !consent.yes {
        let lost = match &args.instance {
            Some(id) => {
                format!("instance {}, if it has failed", client.instance(name, id).await?.id)
            }
            None => counted(client.describe(name).await?.counts.failed, "failed instance"),
        };
        let loss = format!("A discard forgets {lost}");
        if consent.dry_run {
            let message = format!("{loss}; nothing was changed");
            return ChangeReport::dry_run("discard", name, message).print(node.output);
        }
        confirm(&format!("{loss}."), name, "nothing was changed")?;
    }
    let handled = with_progress(client.discard(name, args.instance.as_deref())).await?;
    report_of("discard", name, handled.instances, "discarded").print(node.output)
}

async fn fail(args: &OneInstanceArgs, reason: Option<&str>) -> Result<(), Failure> {
    let PipelineArgs { name, node } = &args.pipeline;
    args.pipeline.client(true).await?.fail(name, &args.instance, reason).await?;
    let message = format!("instance {} has failed", args.instance);
    ChangeReport::done("fail", name).saying(message).print(node.output)
}

async fn rerun(args: &OneInstanceArgs) -> Result<(), Failure> {
    let PipelineArgs { name, node } = &args.pipeline;
    args.pipeline.client(true).await?.rerun(name, &args.instance).await?;
    let message = format!("instance {} runs again", args.instance);
    ChangeReport::done("rerun", name).saying(message).print(node.output)
}

fn report_of(action: &'static str, name: &str, instances: u64, participle: &str) -> ChangeReport {
    let message = format!("{} {participle}", counted(instances, "failed instance"));
    match instances {
        0 => ChangeReport::unchanged(action, name, message),
        _ => ChangeReport::done(action, name).saying(message),
    }
}

async fn set_paused(args: &PipelineArgs, is_paused: bool) -> Result<(), Failure> {
    let name = &args.name;
    let client = args.client(true).await?;
    let was_paused = client.describe(name).await?.state == PipelineState::Paused;
    client.set_paused(name, is_paused).await?;
    let action = if is_paused { "pause" } else { "resume" };
    let report = match (was_paused, is_paused) {
        (true, true) => {
            ChangeReport::unchanged(action, name, format!("pipeline {name} is already paused"))
        }
        (false, false) => {
            ChangeReport::unchanged(action, name, format!("pipeline {name} is not paused"))
        }
        _ => ChangeReport::done(action, name).saying(format!("pipeline {name} is {action}d")),
    };
    report.print(args.node.output)
}

async fn delete(args: &PipelineArgs, consent: &ConsentArgs) -> Result<(), Failure> {
    let PipelineArgs { name, node } = args;
    let client = args.client(!consent.dry_run).await?;
    if consent.dry_run || !consent.yes {
        let PipelineCounts { running, queued, failed, .. } = client.describe(name).await?.counts;
        let running = running.saturating_add(queued);
        let failed = counted(failed, "failed instance");
        let loss =
            format!("A deletion removes pipeline {name} with {running} running and {failed}");
        if consent.dry_run {
            let message = format!("{loss}; nothing was changed");
            return ChangeReport::dry_run("delete", name, message).print(node.output);
        }
        confirm(&format!("{loss}."), name, "nothing was changed")?;
    }
    client.delete(name).await?;
    let message = format!("pipeline {name} is deleted; the topics of its outputs stay");
    ChangeReport::done("delete", name).saying(message).print(node.output)
}

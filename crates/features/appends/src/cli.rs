//! `ottla source`: the sources of ordered appends, and the endpoints of steps.

use clap::{Args, Subcommand};
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::feature::{CliFeature, FeatureCommand};
use ottla_cli_kit::output::{OutputFormat, confirm, human_bytes, print_json, print_rows, quoted};
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::Failure;
use ottla_model::TimestampMs;
use ottla_node::utc;

use crate::api::{
    DELETE_SOURCE, GET_SOURCE, LIST_SOURCES, NamedSource, SourceCursor, SourceReport,
};

/// The commands of this feature.
pub const CLI: CliFeature = CliFeature {
    aliases: &[("source", &["sources"])],
    is_within_namespace: true,
    ..CliFeature::new::<SourceNoun>(EXAMPLES)
};

#[derive(Debug, Subcommand)]
enum SourceNoun {
    /// Show and delete the sources of ordered appends, and the endpoints of steps.
    ///
    /// Each is a transactional id, and never expires. These commands use the admin listener of a
    /// broker, and need DESCRIBE on that id. A deletion needs WRITE on it, or ALTER on the cluster.
    #[command(subcommand)]
    Source(SourceCommand),
}

impl FeatureCommand for SourceNoun {
    fn run(&self) -> Result<(), Failure> {
        let Self::Source(command) = self;
        run_source(command)
    }
}

/// The examples in the help of `ottla source`.
const EXAMPLES: &[Examples] = &[
    ("ottla source", &["ottla source list"]),
    ("ottla source list", &["ottla source list"]),
    ("ottla source describe", &["ottla source describe billing-db -o json"]),
    (
        "ottla source delete",
        &["ottla source delete billing-db --dry-run", "ottla source delete billing-db --yes"],
    ),
];

/// The commands about sources and endpoints.
#[derive(Debug, Subcommand)]
pub enum SourceCommand {
    /// List the sources with their positions, and the endpoints with the topics that they hold.
    List(NodeArgs),
    /// Show one source with its position, or one endpoint with its unexpired steps.
    Describe(NamedSourceArgs),
    /// Forget the position of a source or the steps of an endpoint, and end its holds.
    ///
    /// Its writer is fenced. A new one of this name stores records again that it has stored before.
    Delete {
        /// Show what would be lost, without changing anything.
        #[arg(long)]
        dry_run: bool,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        source: NamedSourceArgs,
    },
}

/// One source or endpoint of a cluster.
#[derive(Debug, Args)]
pub struct NamedSourceArgs {
    /// Name of the source or the endpoint.
    name: String,
    #[command(flatten)]
    node: NodeArgs,
}

impl NamedSourceArgs {
    fn named(&self) -> NamedSource {
        NamedSource { source: self.name.clone() }
    }

    async fn report(&self) -> Result<SourceReport, Failure> {
        self.node.address.admin().await?.ask(GET_SOURCE, &self.named()).await
    }
}

/// Runs a command about sources and endpoints.
fn run_source(command: &SourceCommand) -> Result<(), Failure> {
    match command {
        SourceCommand::List(node) => block_on(list(node)),
        SourceCommand::Describe(source) => {
            block_on(async { print_reports(&[source.report().await?], source.node.output) })
        }
        SourceCommand::Delete { dry_run: true, source, .. } => block_on(async {
            let message = format!("{}; nothing was changed", loss(&source.report().await?));
            ChangeReport::dry_run("delete", &source.name, message).print(source.node.output)
        }),
        SourceCommand::Delete { yes, source, .. } => block_on(delete(source, *yes)),
    }
}

async fn list(node: &NodeArgs) -> Result<(), Failure> {
    let client = node.address.admin().await?;
    let mut reports = Vec::new();
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = client.ask(LIST_SOURCES, &SourceCursor { after }).await?;
        reports.extend(page.items);
        next = page.next;
    }
    print_reports(&reports, node.output)
}

fn print_reports(reports: &[SourceReport], output: OutputFormat) -> Result<(), Failure> {
    let heads = ["NAME", "KIND", "POSITION", "CHANGED", ">SIZE", "HELD TOPICS"];
    let row = |report: &SourceReport| {
        [
            report.name.clone(),
            report.kind.clone(),
            progress(report),
            utc(TimestampMs(report.changed_ms)),
            human_bytes(report.bytes as u64),
            report.held_topics.join(","),
        ]
    };
    match output {
        OutputFormat::Json => print_json("Source", reports),
        OutputFormat::Table => print_rows(heads, reports.iter().map(row)),
    }
}

/// The position of a source, or the unexpired steps of an endpoint.
fn progress(report: &SourceReport) -> String {
    match (report.first_step, report.open_step) {
        (Some(first), Some(open)) if first < open => {
            format!("steps {first} to {}, {open} is open", open - 1)
        }
        (_, Some(open)) => format!("step {open} is open"),
        (Some(first), None) => format!("steps from {first}"),
        (None, None) => report.position.clone().unwrap_or("-".to_owned()),
    }
}

async fn delete(args: &NamedSourceArgs, is_confirmed: bool) -> Result<(), Failure> {
    let client = args.node.address.announced_namespace_admin().await?;
    if !is_confirmed {
        let report: SourceReport = client.ask(GET_SOURCE, &args.named()).await?;
        confirm(&format!("{}.", loss(&report)), &args.name, "nothing was changed")?;
    }
    client.perform(DELETE_SOURCE, &args.named()).await?;
    let message = format!("{} is deleted", quoted(&args.name));
    ChangeReport::done("delete", &args.name).saying(message).print(args.node.output)
}

fn loss(SourceReport { name, kind, changed_ms, .. }: &SourceReport) -> String {
    format!(
        "A deletion forgets the progress of {kind} {}, which last changed at {}",
        quoted(name),
        utc(TimestampMs(*changed_ms))
    )
}

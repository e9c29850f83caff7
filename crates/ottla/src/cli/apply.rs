//! `ottla apply` and `ottla export`: topics, users, ACLs, quotas, schemas and links as a file.

use std::path::{Path, PathBuf};

use clap::builder::PossibleValue;
use clap::{Args, ValueEnum};
use ottla_client::cluster::ClusterClient;
use ottla_client::credentials::secrets::STANDARD_INPUT;
use ottla_client::failure::Failure;
use ottla_client::registry::AdvertisedRegistry;
use ottla_client::topic_changes::confirm_earlier_changes;
use ottla_operations::apply::{
    Declared, Manifest, MigrationPhase, PlanLine, carry_out, checked_plan, export, export_links,
    export_schemas, has_mirrors, read_declared, yaml,
};
use ottla_operations::links::LinkClient;

use crate::cli::args::NodeArgs;
use crate::cli::change_report::ChangeReport;
use crate::cli::examples::Examples;
use crate::cli::target::{NodeAddress, RegistryFlag};
use crate::cli::topic::change::connect;
use crate::output::{
    OutputFormat, confirm, counted, print, print_document, print_error, print_json_with, printable,
    table,
};
use crate::runtime::block_on;

/// The examples in the help of both commands.
pub const EXAMPLES: &[Examples] = &[
    (
        "ottla apply",
        &[
            "echo 'topics: [{name: invoices, partitions: 6}]' | ottla apply -f -",
            "ottla export > state.yaml && ottla apply -f state.yaml --prune --dry-run",
        ],
    ),
    ("ottla export", &["ottla export > state.yaml", "ottla export -o json"]),
];

/// The arguments of `ottla apply`.
#[derive(Debug, Args)]
pub struct ApplyArgs {
    /// YAML or JSON file with the lists topics, users, acls, quotas, schemas and links, or with Strimzi's
    /// KafkaTopic and KafkaUser; or a directory of such files. Repeatable; `-` is standard input.
    #[arg(short, long, value_name = "FILE", required = true, alias = "filename")]
    file: Vec<PathBuf>,
    /// Delete what the files do not declare, of the kinds that they list; asks for confirmation.
    #[arg(long)]
    prune: bool,
    /// Validate and show the plan, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    node: NodeArgs,
    #[command(flatten)]
    registry: RegistryFlag,
}

/// The arguments of `ottla export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// Output format.
    #[arg(short, long, value_parser = export_formats(), default_value = "yaml")]
    output: String,
    /// Export a Kafka cluster for a migration: topics also get the configs that they inherit from their brokers.
    #[arg(long, value_name = "PHASE")]
    migration: Option<PhaseArg>,
    /// Leave out the schemas, as --migration does. Only `ottla schema import` keeps their ids.
    #[arg(long)]
    without_schemas: bool,
    #[command(flatten)]
    address: NodeAddress,
    #[command(flatten)]
    registry: RegistryFlag,
}

/// A phase of a migration.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum PhaseArg {
    /// While a mirror writes the topics.
    Copy,
    /// When applications write them.
    Final,
}

impl PhaseArg {
    fn phase(self) -> MigrationPhase {
        match self {
            Self::Copy => MigrationPhase::Copy,
            Self::Final => MigrationPhase::Final,
        }
    }
}

/// The names that other commands have for their text mean YAML here.
fn export_formats() -> [PossibleValue; 2] {
    [
        PossibleValue::new("yaml").aliases(["table", "text", "plain", "wide"]),
        PossibleValue::new("json"),
    ]
}

/// Prints the manifest of a cluster.
pub fn run_export(args: &ExportArgs) -> Result<(), Failure> {
    let ExportArgs { output, migration, address, .. } = args;
    let manifest = block_on(async {
        let mut client = ClusterClient::open(address.broker().await?).await?;
        let mut manifest = export(&mut client, migration.map(PhaseArg::phase)).await?;
        if migration.is_none() && !args.without_schemas {
            match Box::pin(add_schemas(args, &mut manifest)).await {
                // Nobody has asked for the registry, whose port may be closed to this machine.
                Err(failure) if args.registry.given().is_none() => {
                    print_error(&printable(&format!(
                        "warning: the schemas are not exported: {failure}"
                    )));
                }
                added => added?,
            }
        }
        if migration.is_none() && has_mirrors(&mut client, &manifest).await? {
            let added = async {
                export_links(&LinkClient::new(address.admin().await?), &mut manifest).await
            };
            if let Err(failure) = Box::pin(added).await {
                print_error(&printable(&format!("warning: the links are not exported: {failure}")));
            }
        }
        Ok(manifest)
    })?;
    match output.eq_ignore_ascii_case("json") {
        true => print_document(&manifest),
        false => print(&yaml(&manifest)?),
    }
}

/// Adds the schemas of the registry that is named, or that a broker serves.
async fn add_schemas(args: &ExportArgs, manifest: &mut Manifest) -> Result<(), Failure> {
    if args.registry.is_named(&args.address)? {
        return export_schemas(&args.registry.client(&args.address).await?, manifest).await;
    }
    let advertised = AdvertisedRegistry::ask(&mut args.address.broker().await?).await?;
    if advertised.is_served() {
        export_schemas(&advertised.connect().await?, manifest).await?;
    }
    Ok(())
}

/// Brings a cluster to the state that files declare.
pub fn run_apply(args: &ApplyArgs) -> Result<(), Failure> {
    let declared = read_declared(&args.file)?;
    block_on(Box::pin(apply(args, &declared)))
}

async fn apply(args: &ApplyArgs, declared: &Declared) -> Result<(), Failure> {
    let mut client = connect(&args.node.address, args.dry_run).await?;
    let registry = match declared.needs_registry(args.prune) {
        true if args.dry_run => Some(args.registry.client(&args.node.address).await?),
        true => Some(args.registry.announced_client(&args.node.address).await?),
        false => None,
    };
    let links = match declared.needs_links(args.prune) {
        true => Some(LinkClient::new(args.node.address.admin().await?)),
        false => None,
    };
    let plan =
        checked_plan(&mut client, registry.as_ref(), links.as_ref(), declared, args.prune).await?;
    let lines: Vec<PlanLine> = plan.lines();
    let (changes, is_table) =
        (counted(lines.len(), "change"), args.node.output == OutputFormat::Table);
    if is_table && !lines.is_empty() {
        print(&plan_table(&lines))?;
    }
    let report = if args.dry_run {
        ChangeReport::dry_run("apply", &changes, format!("{changes} planned; nothing was changed"))
    } else if lines.is_empty() {
        let message = "up to date; nothing was changed".to_owned();
        ChangeReport::unchanged("apply", changes, message).confirmed(&mut client).await?
    } else {
        confirm_deletions(args, &lines)?;
        carry_out(&mut client, &plan).await?;
        // A plan that only creates topics may follow one that has changed more.
        confirm_earlier_changes(&mut client).await?;
        ChangeReport::done("apply", &changes).saying(format!("{changes} applied"))
    };
    match is_table {
        true => report.print(args.node.output),
        false => print_json_with("PlannedChange", &lines, "result", &report),
    }
}

fn plan_table(lines: &[PlanLine]) -> String {
    let rows = lines.iter().map(|one| [one.action, one.kind, &one.name, &one.detail]);
    let rows = [["ACTION", "KIND", "NAME", "DETAIL"]].into_iter().chain(rows);
    table(&rows.map(|row| row.map(str::to_owned)).collect::<Vec<_>>())
}

fn confirm_deletions(args: &ApplyArgs, lines: &[PlanLine]) -> Result<(), Failure> {
    let deleted = || lines.iter().filter(|line| line.action == "delete");
    if args.yes || deleted().next().is_none() {
        return Ok(());
    }
    if args.file.iter().any(|file| file == Path::new(STANDARD_INPUT)) {
        return Err(Failure::of_usage("standard input cannot confirm the deletions; pass --yes"));
    }
    let topics = counted(deleted().filter(|line| line.kind == "topic").count(), "topic");
    let question = format!(
        "This permanently deletes {}, among them {topics}.",
        counted(deleted().count(), "item")
    );
    confirm(&question, "delete", "nothing was changed")
}

//! `ottla apply` and `ottla export`: topics, users, ACLs, quotas, schemas, links, pipelines, aliases and namespaces as a file.

use std::path::{Path, PathBuf};

use clap::builder::PossibleValue;
use clap::{Args, ValueEnum};
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{
    OutputFormat, confirm, counted, print, print_document, print_error, print_json_with, printable,
    table,
};
use ottla_cli_kit::runtime::block_on;
use ottla_cli_kit::target::{NodeAddress, RegistryFlag};
use ottla_client::address::broker_configs;
use ottla_client::cluster::{ClusterClient, broker_addresses};
use ottla_client::credentials::secrets::STANDARD_INPUT;
use ottla_client::failure::Failure;
use ottla_client::registry::{AdvertisedRegistry, RegistryClient};
use ottla_client::topic_changes::confirm_earlier_changes;
use ottla_model::admin_port::ADMIN_LISTEN_CONFIG;
use ottla_operations::apply::{
    ApplyInput, Declared, Manifest, MigrationPhase, ResourcePhase, ScopedPlanLine, WholePlan,
    export, export_aliases, export_events, export_namespaces, export_schemas, read_declared, yaml,
};

use crate::cli::features::resources;
use crate::cli::topic::change::connect;

/// The examples in the help of both commands.
pub const EXAMPLES: &[Examples] = &[
    (
        "ottla apply",
        &[
            "echo 'topics: [{name: invoices, partitions: 6}]' | ottla apply -f -",
            "ottla export > state.yaml && ottla apply -f state.yaml --prune --dry-run",
            "echo 'namespaces: [{name: shop, topics: [{name: carts}]}]' | ottla apply -f -",
        ],
    ),
    ("ottla export", &["ottla export > state.yaml", "ottla export -o json"]),
];

/// The arguments of `ottla apply`.
#[derive(Debug, Args)]
pub struct ApplyArgs {
    /// YAML or JSON file with the lists topics, users, acls, quotas, schemas, links, pipelines, aliases and namespaces,
    /// or with Strimzi's KafkaTopic and KafkaUser; or a directory of such files.
    /// Repeatable; `-` is standard input.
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
    let manifest = block_on(Box::pin(manifest_of(args)))?;
    match args.output.eq_ignore_ascii_case("json") {
        true => print_document(&manifest),
        false => print(&yaml(&manifest)?),
    }
}

async fn manifest_of(args: &ExportArgs) -> Result<Manifest, Failure> {
    let address = &args.address;
    let mut client = ClusterClient::open(address.broker().await?).await?;
    let mut manifest = export(&mut client, args.migration.map(PhaseArg::phase)).await?;
    if args.migration.is_some() {
        return Ok(manifest);
    }
    let registry = match Box::pin(add_schemas(args, &mut manifest)).await {
        // Nobody has asked for the registry, whose port may be closed to this machine.
        Err(failure) if args.registry.given().is_none() => {
            warn_of_omission("schemas", &failure);
            None
        }
        added => added?,
    };
    if !Box::pin(is_ottla(address)).await? {
        return Ok(manifest);
    }
    let is_inside = client.context().security.namespace.name().is_some();
    let resources = resources();
    for resource in resources.iter() {
        let is_elsewhere = is_inside && resource.phase() == ResourcePhase::AmongTopics;
        if is_elsewhere || !resource.may_have_entries(&manifest) {
            continue;
        }
        let added = async { resource.export(address.admin().await?, &mut manifest).await };
        if let Err(failure) = Box::pin(added).await
            && resource.is_missed(&mut client, &manifest, &failure).await?
        {
            warn_of_omission(resource.key(), &failure);
        }
    }
    match Box::pin(export_events(&mut client, &mut manifest)).await {
        // The switch is no part of a namespace's file.
        Err(failure) if failure.is_denied() => {}
        added => added?,
    }
    let listed = async {
        let admin = address.admin().await?;
        export_aliases(&admin, &mut manifest).await?;
        let rows = if is_inside { Vec::new() } else { admin.namespaces().await? };
        Ok((admin, rows))
    };
    match Box::pin(listed).await {
        Ok((admin, rows)) => {
            let added = export_namespaces(
                &client,
                &admin,
                registry.as_ref(),
                &resources,
                rows,
                &mut manifest,
            );
            match Box::pin(added).await {
                // A user that only reads may enter no namespace.
                Err(failure) if failure.is_denied() || failure.is_not_found() => {
                    warn_of_omission("namespaces", &failure);
                }
                added => added?,
            }
        }
        Err(failure) => warn_of_omission("aliases and namespaces", &failure),
    }
    Ok(manifest)
}

fn warn_of_omission(kinds: &str, failure: &Failure) {
    print_error(&printable(&format!("warning: the {kinds} are not exported: {failure}")));
}

/// False if the broker shows its configs, and they have no admin listener: it is another Kafka.
async fn is_ottla(address: &NodeAddress) -> Result<bool, Failure> {
    let mut broker = address.broker().await?;
    for id in broker_addresses(&broker.brokers().await?).into_keys() {
        // A broker describes only itself.
        if let Ok(configs) = broker_configs(&mut broker, id, &[ADMIN_LISTEN_CONFIG]).await {
            return Ok(!configs.is_empty());
        }
    }
    Ok(true)
}

/// Adds the schemas of the registry that is named, or that a broker serves. Returns that registry.
async fn add_schemas(
    args: &ExportArgs,
    manifest: &mut Manifest,
) -> Result<Option<RegistryClient>, Failure> {
    if args.without_schemas {
        return Ok(None);
    }
    let registry = if args.registry.is_named(&args.address)? {
        args.registry.client(&args.address).await?
    } else {
        let advertised = AdvertisedRegistry::ask(&mut args.address.broker().await?).await?;
        if !advertised.is_served() {
            return Ok(None);
        }
        advertised.connect().await?
    };
    export_schemas(&registry, manifest).await?;
    Ok(Some(registry))
}

/// Brings a cluster to the state that files declare.
pub fn run_apply(args: &ApplyArgs) -> Result<(), Failure> {
    let declared = read_declared(&args.file, resources())?;
    block_on(Box::pin(apply(args, &declared)))
}

async fn apply(args: &ApplyArgs, declared: &Declared) -> Result<(), Failure> {
    let mut client = connect(&args.node.address, args.dry_run).await?;
    let registry = match declared.needs_any_registry(args.prune) {
        true if args.dry_run => Some(args.registry.client(&args.node.address).await?),
        true => Some(args.registry.announced_client(&args.node.address).await?),
        false => None,
    };
    let admin = match declared.needs_admin(args.prune) {
        true => Some(args.node.address.admin().await?),
        false => None,
    };
    let input = ApplyInput {
        declared,
        prunes: args.prune,
        registry: registry.as_ref(),
        admin: admin.as_ref(),
    };
    let plan = Box::pin(WholePlan::new(&mut client, input)).await?;
    let lines = plan.lines();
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
        plan.carry_out(&mut client).await?;
        // A plan that only creates topics may follow one that has changed more.
        confirm_earlier_changes(&mut client).await?;
        ChangeReport::done("apply", &changes).saying(format!("{changes} applied"))
    };
    match is_table {
        true => report.print(args.node.output),
        false => print_json_with("PlannedChange", &lines, "result", &report),
    }
}

fn plan_table(lines: &[ScopedPlanLine]) -> String {
    let rows = lines.iter().map(|ScopedPlanLine { line, namespace }| {
        let place = namespace.as_ref().map(|name| format!("{name}/")).unwrap_or_default();
        let name = format!("{place}{}", line.name);
        [line.action.to_owned(), line.kind.to_owned(), name, line.detail.clone()]
    });
    let heads = ["ACTION", "KIND", "NAME", "DETAIL"].map(str::to_owned);
    table(&[heads].into_iter().chain(rows).collect::<Vec<_>>())
}

fn confirm_deletions(args: &ApplyArgs, lines: &[ScopedPlanLine]) -> Result<(), Failure> {
    let deleted = || lines.iter().map(|scoped| &scoped.line).filter(|line| line.action == "delete");
    if args.yes || deleted().next().is_none() {
        return Ok(());
    }
    if args.file.iter().any(|file| file == Path::new(STANDARD_INPUT)) {
        return Err(Failure::of_usage("standard input cannot confirm the deletions; pass --yes"));
    }
    let topics = counted(deleted().filter(|line| line.kind == "topic").count(), "topic");
    let namespaces = match deleted().filter(|line| line.kind == "namespace").count() {
        0 => String::new(),
        count => format!(" and {} with all their topics", counted(count, "namespace")),
    };
    let question = format!(
        "This permanently deletes {}, among them {topics}{namespaces}.",
        counted(deleted().count(), "item")
    );
    confirm(&question, "delete", "nothing was changed")
}

//! `ottla namespace`: the namespaces of a running cluster, through the admin listener of a broker.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Args, Subcommand};
use ottla_cli_kit::args::{DeletionFlags, NodeArgs};
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::cell;
use ottla_cli_kit::output::{
    OutputFormat, confirm, print, print_error, print_json, print_rows, table,
};
use ottla_cli_kit::runtime::block_on;
use ottla_client::admin::NodeClient;
use ottla_client::failure::Failure;
use ottla_client::namespaces::{CountedNames, NamespaceInventory, NamespaceRow};
use ottla_control_api::namespace_limits::{check_name, stored_value};
use ottla_model::NamespaceName;
use serde_json::json;

use crate::cli::topic::change::print_change;

/// The names of each kind that a table shows. JSON has more.
const SHOWN_NAMES_MAX: usize = 10;

/// The examples in the help of `ottla namespace`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla namespace", &["ottla namespace list"]),
    (
        "ottla namespace create",
        &[
            "ottla namespace create red && ottla topic create clicks --namespace red",
            "ottla namespace create blue --limit partitions=500 --limit stored.bytes=100GiB",
        ],
    ),
    ("ottla namespace list", &["ottla namespace list", "ottla namespace list -o json"]),
    ("ottla namespace describe", &["ottla namespace describe red"]),
    (
        "ottla namespace alter",
        &[
            "ottla namespace alter red --set produce.bytes.per.second=10MiB",
            "ottla namespace alter blue --unset partitions",
        ],
    ),
    (
        "ottla namespace delete",
        &["ottla namespace delete red --dry-run", "ottla namespace delete blue --yes"],
    ),
];

/// The commands about namespaces.
#[derive(Debug, Subcommand)]
pub enum NamespaceCommand {
    /// Create an empty namespace.
    Create(CreateNamespaceArgs),
    /// List the namespaces. A user of one sees only its own.
    List(NodeArgs),
    /// Show a namespace's contents, its limits and their use.
    Describe(NamedNamespaceArgs),
    /// Set or remove limits of a namespace; the others stay.
    Alter(AlterNamespaceArgs),
    /// Permanently delete a namespace and all that is in it; shows that, and asks for confirmation.
    Delete(DeleteNamespaceArgs),
}

/// The namespace of a command.
#[derive(Debug, Args)]
pub struct NamedNamespaceArgs {
    /// Name of the namespace: up to 40 of a-z, 0-9 and '-', beginning with a letter.
    #[arg(value_parser = NamespaceName::new)]
    name: NamespaceName,
    #[command(flatten)]
    node: NodeArgs,
}

/// The namespace that `ottla namespace create` creates.
#[derive(Debug, Args)]
pub struct CreateNamespaceArgs {
    /// Limit, such as partitions=500 or produce.bytes.per.second=10MiB; repeatable.
    #[arg(long, value_name = "NAME=VALUE", alias = "set")]
    limit: Vec<String>,
    /// Succeed if the namespace exists, and keep its limits.
    #[arg(long)]
    if_not_exists: bool,
    /// Check the name and the limits, without creating anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    namespace: NamedNamespaceArgs,
}

/// The change of `ottla namespace alter`.
#[derive(Debug, Args)]
pub struct AlterNamespaceArgs {
    /// Limit to set, such as partitions=500; repeatable.
    #[arg(long, value_name = "NAME=VALUE", alias = "limit")]
    set: Vec<String>,
    /// Limit to remove; repeatable.
    #[arg(long, value_name = "NAME", alias = "delete")]
    unset: Vec<String>,
    /// Show the change, without making it.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    namespace: NamedNamespaceArgs,
}

/// The namespace that `ottla namespace delete` deletes.
#[derive(Debug, Args)]
pub struct DeleteNamespaceArgs {
    #[command(flatten)]
    flags: DeletionFlags,
    #[command(flatten)]
    namespace: NamedNamespaceArgs,
}

/// Runs a command about namespaces.
pub fn run_namespace(command: &NamespaceCommand) -> Result<(), Failure> {
    match command {
        NamespaceCommand::Create(args) => block_on(create(args)),
        NamespaceCommand::List(node) => block_on(list(node)),
        NamespaceCommand::Describe(args) => block_on(describe(args)),
        NamespaceCommand::Alter(args) => block_on(alter(args)),
        NamespaceCommand::Delete(args) => block_on(delete(args)),
    }
}

/// Finds an admin listener for a change. A real one prints its target.
pub async fn admin_for_change(node: &NodeArgs, dry_run: bool) -> Result<NodeClient, Failure> {
    match dry_run {
        true => Box::pin(node.address.admin()).await,
        false => Box::pin(node.address.announced_namespace_admin()).await,
    }
}

/// The limits of flags, as they are stored.
fn stored_limits(assignments: &[String]) -> Result<BTreeMap<String, String>, Failure> {
    let mut limits = BTreeMap::new();
    for assignment in assignments {
        let (name, value) = assignment.split_once('=').ok_or_else(|| {
            Failure::of_usage(&format!("the limit {assignment} has no value; write NAME=VALUE"))
        })?;
        let value = stored_value(name, value).map_err(|reason| Failure::of_usage(&reason))?;
        if limits.insert(name.to_owned(), value).is_some() {
            return Err(given_twice(name));
        }
    }
    Ok(limits)
}

fn given_twice(limit: &str) -> Failure {
    Failure::of_usage(&format!("the limit {limit} is given twice; keep one"))
}

async fn find(admin: &NodeClient, name: &NamespaceName) -> Result<Option<NamespaceRow>, Failure> {
    Ok(admin.namespaces().await?.into_iter().find(|row| row.name == name.as_str()))
}

async fn create(args: &CreateNamespaceArgs) -> Result<(), Failure> {
    let NamedNamespaceArgs { name, node } = &args.namespace;
    let limits = stored_limits(&args.limit)?;
    let admin = admin_for_change(node, args.dry_run).await?;
    let created = match args.dry_run {
        true => None,
        false => Some(admin.create_namespace(name, &limits).await),
    };
    let failure = match created {
        Some(Ok(row)) => {
            let message =
                format!("created namespace {name} with the cluster id {}", row.cluster_id);
            let change = ChangeReport::done("create", name).saying(message);
            return print_change(change, json!({"namespace": row}), "", node.output);
        }
        Some(Err(failure)) if !args.if_not_exists || failure.is_denied() => return Err(failure),
        Some(Err(failure)) => Some(failure),
        None => None,
    };
    let exists = find(&admin, name).await?.is_some_and(|row| !row.is_deleting);
    let finding = format!("namespace {name} {}", if exists { "exists" } else { "is new" });
    let message = format!("{finding}; nothing was created");
    let change = match failure {
        Some(failure) if !exists => return Err(failure),
        Some(_) => ChangeReport::unchanged("create", name, message),
        None if exists && !args.if_not_exists => return Err(Failure::new(finding)),
        None => ChangeReport::dry_run("create", name, message),
    };
    change.print(node.output)
}

async fn list(node: &NodeArgs) -> Result<(), Failure> {
    let namespaces = node.address.admin().await?.namespaces().await?;
    match node.output {
        OutputFormat::Json => print_json("Namespace", &namespaces),
        OutputFormat::Table => print_namespaces(&namespaces),
    }
}

fn print_namespaces(namespaces: &[NamespaceRow]) -> Result<(), Failure> {
    let cells = |row: &NamespaceRow| {
        let limits = row.limits.iter().map(|(name, value)| format!("{name}={value}"));
        let limits = limits.collect::<Vec<_>>().join(" ");
        [
            row.name.clone(),
            row.cluster_id.clone(),
            if row.is_deleting { "deleting" } else { "active" }.to_owned(),
            cell(Some(limits).filter(|limits| !limits.is_empty())),
        ]
    };
    print_rows(["NAMESPACE", "CLUSTER-ID", "STATE", "LIMITS"], namespaces.iter().map(cells))
}

async fn describe(NamedNamespaceArgs { name, node }: &NamedNamespaceArgs) -> Result<(), Failure> {
    let inventory = node.address.admin().await?.namespace(name).await?;
    if node.output == OutputFormat::Json {
        return print_json("Namespace", &[inventory]);
    }
    print_namespaces(std::slice::from_ref(&inventory.namespace))?;
    print(&format!("\n{}", contents_table(&inventory)))?;
    let limits = &inventory.namespace.limits;
    let usage = inventory.figures.map(|figures| figures.usage).unwrap_or_default();
    let names: BTreeSet<&String> = limits.keys().chain(usage.keys()).collect();
    if names.is_empty() {
        return Ok(());
    }
    let cells = |name: &String| {
        let measure = name.trim_start_matches("soft.").trim_start_matches("guaranteed.");
        [name.clone(), cell(limits.get(name)), cell(usage.get(measure))]
    };
    print("\n")?;
    print_rows(["LIMIT", ">VALUE", ">USED"], names.into_iter().map(cells))
}

fn contents_table(inventory: &NamespaceInventory) -> String {
    let named = |kind: &str, items: &CountedNames| {
        let shown = items.names.iter().take(SHOWN_NAMES_MAX).map(String::as_str);
        let more = (items.count > SHOWN_NAMES_MAX).then_some("…");
        [kind.to_owned(), items.count.to_string(), shown.chain(more).collect::<Vec<_>>().join(", ")]
    };
    let unnamed = |kind: &str, count: u64| [kind.to_owned(), count.to_string(), String::new()];
    table(&[
        ["CONTENTS", ">COUNT", "NAMES"].map(str::to_owned),
        named("topics", &inventory.topics),
        unnamed("partitions", inventory.partitions),
        named("aliases", &inventory.aliases),
        named("groups", &inventory.groups),
        named("transactional ids", &inventory.transactional_ids),
        named("subjects", &inventory.subjects),
        named("tables", &inventory.tables),
        named("users", &inventory.users),
        unnamed("ACLs", inventory.acls as u64),
        unnamed("quotas", inventory.quotas as u64),
        unnamed("delegation tokens", inventory.tokens as u64),
    ])
}

async fn alter(args: &AlterNamespaceArgs) -> Result<(), Failure> {
    let NamedNamespaceArgs { name, node } = &args.namespace;
    let set = stored_limits(&args.set)?.into_iter();
    let mut changes: BTreeMap<_, _> = set.map(|(limit, value)| (limit, Some(value))).collect();
    for limit in &args.unset {
        check_name(limit).map_err(|reason| Failure::of_usage(&reason))?;
        if changes.insert(limit.clone(), None).is_some() {
            return Err(given_twice(limit));
        }
    }
    if changes.is_empty() {
        return Err(Failure::of_usage("nothing to change; pass --set NAME=VALUE or --unset NAME"));
    }
    let admin = admin_for_change(node, args.dry_run).await?;
    let mut row = match find(&admin, name).await? {
        Some(row) => row,
        // The node says why it is missing.
        None => admin.namespace(name).await?.namespace,
    };
    let rows = changes.iter().filter(|(limit, after)| row.limits.get(*limit) != after.as_ref());
    let rows = rows
        .map(|(limit, after)| [limit.clone(), cell(row.limits.get(limit)), cell(after.as_ref())]);
    let heads = ["LIMIT", ">BEFORE", ">AFTER"].map(str::to_owned);
    let rows: Vec<_> = [heads].into_iter().chain(rows).collect();
    let is_change = rows.len() > 1;
    if !args.dry_run {
        row = admin.alter_namespace(name, &changes).await?;
    }
    let unchanged = "nothing was changed".to_owned();
    let change = match () {
        () if args.dry_run => ChangeReport::dry_run("alter", name, unchanged),
        () if is_change => ChangeReport::done("alter", name),
        () => ChangeReport::unchanged("alter", name, unchanged),
    };
    let rows = if is_change { table(&rows) } else { String::new() };
    print_change(change, json!({"namespace": row}), &rows, node.output)
}

async fn delete(args: &DeleteNamespaceArgs) -> Result<(), Failure> {
    const UNCHANGED: &str = "nothing was deleted";
    let DeletionFlags { if_exists, dry_run, yes } = args.flags;
    let NamedNamespaceArgs { name, node } = &args.namespace;
    if name.is_default() {
        return Err(Failure::new("the namespace default cannot be deleted"));
    }
    let admin = admin_for_change(node, dry_run).await?;
    let inventory = match admin.namespace(name).await {
        Err(failure) if failure.is_not_found() && if_exists => {
            let message = format!("namespace {name} does not exist; {UNCHANGED}");
            let change = if dry_run { ChangeReport::dry_run } else { ChangeReport::unchanged };
            return change("delete", name, message).print(node.output);
        }
        inventory => inventory?,
    };
    let contents = contents_table(&inventory);
    let finding = format!("namespace {name} has {}", inventory.in_words());
    let details = json!({"contents": inventory});
    if dry_run {
        let change = ChangeReport::dry_run("delete", name, format!("{finding}; {UNCHANGED}"));
        return print_change(change, details, &contents, node.output);
    }
    print_error(contents.trim_end());
    if !yes {
        let question = format!("{finding}. This deletes all of it permanently.");
        confirm(&question, name.as_str(), UNCHANGED)?;
    }
    admin.delete_namespace(&inventory.namespace).await?;
    let message = format!("deleted namespace {name} with {}", inventory.in_words());
    print_change(ChangeReport::done("delete", name).saying(message), details, "", node.output)
}

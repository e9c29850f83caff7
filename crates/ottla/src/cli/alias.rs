//! `ottla alias`: the second names of topics, through the admin listener of a broker.

use clap::{Args, Subcommand};
use ottla_cli_kit::args::{DeletionFlags, NodeArgs};
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::cell;
use ottla_cli_kit::output::{OutputFormat, confirm, print_json, print_rows, printable};
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::namespaces::AliasRow;
use serde_json::json;

use crate::cli::namespace::admin_for_change;
use crate::cli::topic::change::print_change;

/// The examples in the help of `ottla alias`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla alias", &["ottla alias list"]),
    (
        "ottla alias create",
        &[
            "ottla topic create quotes && ottla alias create prices quotes",
            "ottla namespace create green && ottla alias create prices orders --from default --namespace green",
        ],
    ),
    ("ottla alias list", &["ottla alias list", "ottla alias list --namespace green -o json"]),
    (
        "ottla alias delete",
        &["ottla alias delete prices --yes", "ottla alias delete prices --if-exists --dry-run"],
    ),
];

/// The commands about aliases.
#[derive(Debug, Subcommand)]
pub enum AliasCommand {
    /// Give a topic a second name. A repetition changes nothing.
    ///
    /// Records and group offsets are the same under both names, and rights are those of the name
    /// that a client uses.
    Create(CreateAliasArgs),
    /// List the aliases with their topics.
    List(NodeArgs),
    /// Delete an alias; asks for confirmation. Its topic stays.
    Delete(DeleteAliasArgs),
}

/// The alias that `ottla alias create` creates.
#[derive(Debug, Args)]
pub struct CreateAliasArgs {
    /// The new name.
    alias: String,
    /// An existing topic.
    topic: String,
    /// Namespace of the topic, if it is another one. The alias is then read-only, and needs an
    /// operator of the cluster.
    #[arg(long, value_name = "NAMESPACE", alias = "from-namespace")]
    from: Option<String>,
    #[command(flatten)]
    node: NodeArgs,
}

/// The alias that `ottla alias delete` deletes.
#[derive(Debug, Args)]
pub struct DeleteAliasArgs {
    /// Name of the alias.
    alias: String,
    #[command(flatten)]
    flags: DeletionFlags,
    #[command(flatten)]
    node: NodeArgs,
}

/// Runs a command about aliases.
pub fn run_alias(command: &AliasCommand) -> Result<(), Failure> {
    match command {
        AliasCommand::Create(args) => block_on(create(args)),
        AliasCommand::List(node) => block_on(list(node)),
        AliasCommand::Delete(args) => block_on(delete(args)),
    }
}

async fn create(args: &CreateAliasArgs) -> Result<(), Failure> {
    let admin = admin_for_change(&args.node, false).await?;
    let before = admin.aliases().await?;
    let row = admin.create_alias(&args.alias, &args.topic, args.from.as_deref()).await?;
    let finding = finding(&row);
    let change = match before.contains(&row) {
        true => ChangeReport::unchanged("create", &row.name, format!("{finding}; it existed")),
        false => ChangeReport::done("create", &row.name).saying(finding),
    };
    print_change(change, json!({"alias": row}), "", args.node.output)
}

async fn list(node: &NodeArgs) -> Result<(), Failure> {
    let aliases = node.address.admin().await?.aliases().await?;
    let cells = |row: &AliasRow| {
        let access = if row.is_read_only { "read-only" } else { "read-write" };
        [row.name.clone(), cell(row.topic.as_ref()), cell(row.from.as_ref()), access.to_owned()]
    };
    match node.output {
        OutputFormat::Json => print_json("Alias", &aliases),
        OutputFormat::Table => {
            print_rows(["ALIAS", "TOPIC", "FROM", "ACCESS"], aliases.iter().map(cells))
        }
    }
}

async fn delete(args: &DeleteAliasArgs) -> Result<(), Failure> {
    const UNCHANGED: &str = "nothing was deleted";
    let DeletionFlags { if_exists, dry_run, yes } = args.flags;
    let name = &args.alias;
    let admin = admin_for_change(&args.node, dry_run).await?;
    let row = admin.aliases().await?.into_iter().find(|row| row.name == *name);
    let finding = row.as_ref().map_or_else(|| format!("alias {name} does not exist"), finding);
    let message = format!("{finding}; {UNCHANGED}");
    let change = match row {
        None if !if_exists && (dry_run || !yes) => {
            let reason = printable(&format!("{finding}; see `ottla alias list`"));
            return Err(Failure::new(reason).with_kind(FailureKind::NotFound));
        }
        _ if dry_run => ChangeReport::dry_run("delete", name, message),
        None if !yes => ChangeReport::unchanged("delete", name, message),
        _ => {
            if !yes {
                confirm(&format!("{finding}. Its clients will lose the topic."), name, UNCHANGED)?;
            }
            // The list lacks the aliases that the user may not describe.
            match admin.delete_alias(name).await {
                Err(failure) if failure.is_not_found() && if_exists => {
                    ChangeReport::unchanged("delete", name, message)
                }
                deleted => deleted.map(|()| ChangeReport::done("delete", name))?,
            }
        }
    };
    change.print(args.node.output)
}

fn finding(row: &AliasRow) -> String {
    let topic = match (&row.topic, &row.from) {
        (Some(topic), Some(from)) => format!("topic {topic} in namespace {from}, read-only"),
        (Some(topic), None) => format!("topic {topic}"),
        (None, _) => "a topic that this user cannot see".to_owned(),
    };
    format!("{} is an alias of {topic}", row.name)
}

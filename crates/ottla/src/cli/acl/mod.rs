//! `ottla acl`: the access control lists of a running cluster, over the Kafka protocol.

mod check;
mod selection;

use std::collections::BTreeSet;

use check::CheckAclArgs;
use clap::{Args, Subcommand};
use ottla_authorizer::PatternFilter;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{
    OutputFormat, confirm, counted, print, print_error, print_json, table,
};
use ottla_cli_kit::runtime::block_on;
use ottla_client::acls::{create_acls, delete_acls, describe_acls, principal};
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::limits::QUESTION_ROWS_MAX;
use ottla_client::topic_changes::confirm_earlier_changes;
use ottla_model::{AclBinding, PatternType};
use ottla_operations::rule_flaws::warn_of_doubts;
use selection::AclSelection;
use serde::Serialize;

use crate::cli::topic::change::{connect, print_change};

/// The examples in the help of `ottla acl`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla acl", &["ottla acl list"]),
    (
        "ottla acl list",
        &[
            "ottla acl list",
            "ottla acl list --principal alice -o json",
            "ottla acl list --topic orders --resource-pattern-type match",
        ],
    ),
    (
        "ottla acl create",
        &[
            "ottla acl create --allow-principal User:alice --producer --topic orders",
            "ottla acl create --allow-principal bob --consumer --topic orders --group billing",
            "ottla acl create --allow-principal alice --operation write --subject money",
            "ottla acl create --deny-principal bob --operation all --topic hr. --resource-pattern-type prefixed",
        ],
    ),
    (
        "ottla acl check",
        &[
            "ottla acl check --principal alice --operation write --topic orders",
            "ottla acl check --principal alice --operation write --subject orders-value",
            "ottla acl check --principal bob --host 10.0.0.7 --consumer --topic orders --group billing",
        ],
    ),
    (
        "ottla acl delete",
        &[
            "ottla acl delete --principal bob --dry-run",
            "ottla acl delete --allow-principal alice --producer --topic orders --yes",
        ],
    ),
];

/// The commands about ACLs.
#[derive(Debug, Subcommand)]
pub enum AclCommand {
    /// List all ACLs, or those that match the flags.
    List {
        #[command(flatten)]
        filter: AclFilterArgs,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Create an ACL for each combination of principal, host, operation and resource.
    Create {
        #[command(flatten)]
        acls: AclSelection,
        /// Show what would be created, without creating it.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Explain whether a principal may perform operations; exit 5 if one is denied.
    Check(CheckAclArgs),
    /// Delete the ACLs that match the flags; shows them and asks for confirmation.
    ///
    /// A flag that is absent matches every value.
    Delete(DeleteAclArgs),
}

/// A filter of ACLs.
#[derive(Debug, Args)]
pub struct AclFilterArgs {
    /// Principal that is allowed or denied.
    #[arg(long, value_name = "PRINCIPAL")]
    principal: Vec<String>,
    #[command(flatten)]
    selection: AclSelection,
}

/// The ACLs that `ottla acl delete` deletes.
#[derive(Debug, Args)]
pub struct DeleteAclArgs {
    #[command(flatten)]
    filter: AclFilterArgs,
    /// Delete every ACL of the cluster, if no flag narrows the filter.
    #[arg(long)]
    all: bool,
    /// Succeed if no ACL matches.
    #[arg(long)]
    if_exists: bool,
    /// Show what would be deleted, without deleting it.
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt.
    #[arg(long, alias = "force")]
    yes: bool,
    #[command(flatten)]
    node: NodeArgs,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AclRow {
    principal: String,
    host: String,
    permission: &'static str,
    operation: &'static str,
    resource_type: &'static str,
    pattern_type: &'static str,
    resource_name: String,
}

impl From<&AclBinding> for AclRow {
    fn from(acl: &AclBinding) -> Self {
        Self {
            principal: acl.principal.to_string(),
            host: acl.host.to_string(),
            permission: acl.permission.name(),
            operation: acl.operation.name(),
            resource_type: acl.resource.kind.name(),
            pattern_type: acl.resource.pattern.name(),
            resource_name: acl.resource.name.to_string(),
        }
    }
}

/// The ACLs of a change.
#[derive(Serialize)]
struct ChangedAcls {
    acls: Vec<AclRow>,
}

impl ChangedAcls {
    fn of(acls: &[AclBinding]) -> Self {
        Self { acls: acls.iter().map(AclRow::from).collect() }
    }

    fn print(&self, change: ChangeReport, output: OutputFormat) -> Result<(), Failure> {
        let rows = if self.acls.is_empty() { String::new() } else { acl_table(&self.acls) };
        print_change(change, self, &rows, output)
    }
}

fn acl_table<'a>(acls: impl IntoIterator<Item = &'a AclRow>) -> String {
    let heads = ["PRINCIPAL", "HOST", "PERMISSION", "OPERATION", "RESOURCE", "PATTERN", "NAME"];
    let rows = acls.into_iter().map(|acl| {
        let AclRow { principal, host, permission, operation, .. } = acl;
        [
            principal,
            host,
            *permission,
            *operation,
            acl.resource_type,
            acl.pattern_type,
            &acl.resource_name,
        ]
    });
    table(&[heads].into_iter().chain(rows).map(|row| row.map(str::to_owned)).collect::<Vec<_>>())
}

/// Runs a command about ACLs.
pub fn run_acl(command: &AclCommand) -> Result<(), Failure> {
    match command {
        AclCommand::List { filter, node } => block_on(list(filter, node)),
        AclCommand::Create { acls, dry_run, node } => block_on(create(acls, *dry_run, node)),
        AclCommand::Check(args) => block_on(check::check(args)),
        AclCommand::Delete(args) => block_on(delete(args)),
    }
}

/// The ACLs that match. `of_names` is the default pattern type of a named resource.
async fn matching(
    client: &mut ClusterClient,
    filter: &AclFilterArgs,
    of_names: PatternFilter,
) -> Result<Vec<AclBinding>, Failure> {
    let (selection, is_selected) = (&filter.selection, filter.selection.filter()?);
    let principals: Vec<_> =
        filter.principal.iter().map(|one| principal(one)).collect::<Result<_, _>>()?;
    let (resources, mut acls) = (selection.resources(), BTreeSet::new());
    if resources.is_empty() {
        acls = describe_acls(client, None, selection.pattern(None).unwrap_or(PatternFilter::Any))
            .await?;
    }
    for (kind, name) in resources {
        let pattern = selection.pattern_of(kind, name).unwrap_or(of_names);
        acls.extend(describe_acls(client, Some((kind, name)), pattern).await?);
    }
    let is_of_principal =
        |acl: &AclBinding| principals.is_empty() || principals.contains(&acl.principal);
    Ok(acls.into_iter().filter(|acl| is_of_principal(acl) && is_selected(acl)).collect())
}

async fn list(filter: &AclFilterArgs, node: &NodeArgs) -> Result<(), Failure> {
    let mut client = ClusterClient::open(node.address.broker().await?).await?;
    let rows = ChangedAcls::of(&matching(&mut client, filter, PatternFilter::Any).await?).acls;
    match node.output {
        OutputFormat::Json => print_json("Acl", &rows),
        OutputFormat::Table => print(&acl_table(&rows)),
    }
}

async fn create(selection: &AclSelection, dry_run: bool, node: &NodeArgs) -> Result<(), Failure> {
    let acls: Vec<AclBinding> = selection.bindings()?.into_iter().collect();
    let mut client = connect(&node.address, dry_run).await?;
    let mut existing = BTreeSet::new();
    for resource in selection.resources() {
        existing.extend(describe_acls(&mut client, Some(resource), PatternFilter::Any).await?);
    }
    let new: Vec<AclBinding> = acls.iter().filter(|acl| !existing.contains(acl)).cloned().collect();
    warn_of_doubts(&new, print_error);
    let target = counted(new.len(), "ACL");
    if !dry_run {
        // The request has all of them: this broker's view may lag.
        create_acls(&mut client, &acls).await?;
    }
    let change = match (dry_run, new.is_empty()) {
        (true, _) => ChangeReport::dry_run(
            "create",
            &target,
            format!("{target} missing; nothing was created"),
        ),
        (false, true) => {
            ChangeReport::unchanged("create", target, "all exist; nothing was created".to_owned())
        }
        (false, false) => ChangeReport::done("create", target),
    };
    ChangedAcls::of(&new).print(change, node.output)
}

async fn delete(args: &DeleteAclArgs) -> Result<(), Failure> {
    if args.filter.principal.is_empty() && args.filter.selection.is_empty() && !args.all {
        return Err(Failure::of_usage("the filter matches every ACL; narrow it, or pass --all"));
    }
    let mut client = connect(&args.node.address, args.dry_run).await?;
    let acls =
        matching(&mut client, &args.filter, PatternFilter::Exact(PatternType::Literal)).await?;
    let (rows, target, unchanged) =
        (ChangedAcls::of(&acls), counted(acls.len(), "ACL"), "nothing was deleted");
    let message = format!("{target} matched; {unchanged}");
    if acls.is_empty() && !args.dry_run {
        confirm_earlier_changes(&mut client).await?;
    }
    let change = match (acls.is_empty(), args.dry_run) {
        (true, _) if !args.if_exists => {
            let reason = "no ACL matches; see `ottla acl list`, and check --resource-pattern-type";
            return Err(Failure::new(reason).with_kind(FailureKind::NotFound));
        }
        (_, true) => ChangeReport::dry_run("delete", target, message),
        (true, false) => ChangeReport::unchanged("delete", target, message),
        (false, false) => {
            if !args.yes {
                print_error(acl_table(rows.acls.iter().take(QUESTION_ROWS_MAX)).trim_end());
                if let more @ 1.. = acls.len().saturating_sub(QUESTION_ROWS_MAX) {
                    print_error(&format!("and {more} more; --dry-run lists all"));
                }
                confirm(&format!("This deletes {target}."), "delete", unchanged)?;
            }
            delete_acls(&mut client, &acls).await?;
            ChangeReport::done("delete", target)
        }
    };
    rows.print(change, args.node.output)
}

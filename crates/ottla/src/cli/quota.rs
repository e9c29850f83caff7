//! `ottla quota`: the limits of users, client ids and addresses, over the Kafka protocol (KIP-546).

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::cell;
use ottla_cli_kit::output::{OutputFormat, print, print_json, printable, table};
use ottla_cli_kit::runtime::block_on;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::quotas::{
    EntityParts, LIST, QuotaRow, TYPES, alter, alteration, assignment, entity_parts, entity_text,
    quota_name, quotas, shown_name,
};
use ottla_client::topic_changes::confirm_earlier_changes;
use ottla_operations::rule_flaws::{entity_flaw, entity_warning};

use crate::cli::topic::change::{connect, print_change};

/// The examples in the help of `ottla quota`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla quota", &["ottla quota list"]),
    ("ottla quota list", &["ottla quota list", "ottla quota list --name user=alice -o json"]),
    (
        "ottla quota set",
        &[
            "ottla quota set --name user=alice producer_byte_rate=10MiB consumer_byte_rate=20MiB",
            "ottla quota set --name user=alice --default client-id request_percentage=50",
            "ottla quota set --default ip connection_creation_rate=100 --dry-run",
        ],
    ),
    (
        "ottla quota delete",
        &[
            "ottla quota delete --name user=alice consumer_byte_rate",
            "ottla quota delete --name user=alice --default client-id",
        ],
    ),
];

/// The commands about quotas.
#[derive(Debug, Subcommand)]
pub enum QuotaCommand {
    /// List the quotas of all entities, or of those with the given parts.
    List {
        #[command(flatten)]
        entity: QuotaEntityArgs,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Set quotas of an entity. Its other quotas stay.
    Set(SetQuotaArgs),
    /// Delete some or all quotas of an entity.
    Delete(DeleteQuotaArgs),
}

/// The clients that quotas are for.
#[derive(Debug, Args)]
pub struct QuotaEntityArgs {
    /// Part of the entity; TYPE is user, client-id or ip. A user and a client id can be combined.
    #[arg(long, value_name = "TYPE=NAME")]
    pub name: Vec<String>,
    /// Part of the entity that stands for each user, client-id or ip without a quota of its own.
    #[arg(long, value_name = "TYPE")]
    pub default: Vec<String>,
}

/// The quotas that `ottla quota set` sets.
#[derive(Debug, Args)]
pub struct SetQuotaArgs {
    /// producer_byte_rate and consumer_byte_rate, with units such as 10MiB; request_percentage;
    /// controller_mutation_rate; or connection_creation_rate for an ip. Rates are per second and broker.
    #[arg(required = true, value_name = "QUOTA=VALUE", value_delimiter = ',')]
    quotas: Vec<String>,
    #[command(flatten)]
    entity: QuotaEntityArgs,
    /// Validate the change, without making it.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// The quotas that `ottla quota delete` deletes.
#[derive(Debug, Args)]
pub struct DeleteQuotaArgs {
    /// Names of quotas. The default is all of the entity.
    #[arg(value_name = "QUOTA", value_delimiter = ',')]
    quotas: Vec<String>,
    #[command(flatten)]
    entity: QuotaEntityArgs,
    /// Succeed if no such quota exists.
    #[arg(long)]
    if_exists: bool,
    /// Show what would be deleted, without deleting it.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    node: NodeArgs,
}

impl QuotaEntityArgs {
    /// The parts, of which there may be none.
    pub fn parts(&self) -> Result<EntityParts, Failure> {
        entity_parts(&self.name, &self.default)
    }

    fn required_parts(&self) -> Result<EntityParts, Failure> {
        let missing =
            "name the entity, as in --name user=alice or --default user; --user is the login";
        Some(self.parts()?)
            .filter(|parts| !parts.is_empty())
            .ok_or_else(|| Failure::of_usage(missing))
    }
}

/// Runs a command about quotas.
pub fn run_quota(command: &QuotaCommand) -> Result<(), Failure> {
    match command {
        QuotaCommand::List { entity, node } => block_on(list(entity, node)),
        QuotaCommand::Set(args) => block_on(set(args)),
        QuotaCommand::Delete(args) => block_on(delete(args)),
    }
}

fn quota_table(rows: &[QuotaRow]) -> String {
    let heads = ["USER", "CLIENT-ID", "IP", "QUOTA", ">VALUE"].map(str::to_owned);
    let cells = rows.iter().flat_map(|row| {
        row.quotas.iter().map(|(name, value)| {
            let part = |kind| cell(row.entity.get(kind).map(|name| shown_name(name.as_deref())));
            let [user, client, ip] = TYPES.map(part);
            [user, client, ip, name.clone(), value.to_string()]
        })
    });
    table(&[heads].into_iter().chain(cells).collect::<Vec<_>>())
}

async fn list(entity: &QuotaEntityArgs, node: &NodeArgs) -> Result<(), Failure> {
    let parts = entity.parts()?;
    let mut client = ClusterClient::open(node.address.broker().await?).await?;
    let rows = quotas(&mut client, &parts, false).await?;
    match node.output {
        OutputFormat::Json => print_json("Quota", &rows),
        OutputFormat::Table => print(&quota_table(&rows)),
    }
}

async fn set(args: &SetQuotaArgs) -> Result<(), Failure> {
    let values: Result<_, _> = args.quotas.iter().map(|text| assignment(text)).collect();
    let row = QuotaRow { entity: args.entity.required_parts()?, quotas: values? };
    let (mut client, target) =
        (connect(&args.node.address, args.dry_run).await?, entity_text(&row.entity));
    let before = quotas(&mut client, &row.entity, true).await?.pop();
    if let Some(flaw) = entity_flaw(&row.entity).filter(|_| before.is_none()) {
        return Err(Failure::of_usage(&format!("{target} would never match: {flaw}")));
    }
    if let Some(warning) = entity_warning(&row.entity).filter(|_| before.is_none()) {
        ottla_cli_kit::output::print_error(&warning);
    }
    let is_set =
        |(name, value)| before.as_ref().and_then(|it| it.quotas.get::<String>(name)) == Some(value);
    // The request goes out in any case: this broker's view may lag.
    alter(&mut client, &target, &alteration(&row, false).with_validate_only(args.dry_run)).await?;
    let change = if args.dry_run {
        ChangeReport::dry_run("set", &target, "valid; nothing was changed".to_owned())
    } else if row.quotas.iter().all(is_set) {
        ChangeReport::unchanged("set", &target, "already set; nothing was changed".to_owned())
    } else {
        ChangeReport::done("set", &target)
    };
    print_change(change, &row, &quota_table(std::slice::from_ref(&row)), args.node.output)
}

async fn delete(args: &DeleteQuotaArgs) -> Result<(), Failure> {
    let names: Vec<String> =
        args.quotas.iter().map(|text| quota_name(text)).collect::<Result<_, _>>()?;
    let entity = args.entity.required_parts()?;
    let (mut client, target) =
        (connect(&args.node.address, args.dry_run).await?, entity_text(&entity));
    let found = quotas(&mut client, &entity, true).await?.pop();
    let mut row = found.unwrap_or(QuotaRow { entity, quotas: BTreeMap::new() });
    row.quotas.retain(|name, _| names.is_empty() || names.contains(name));
    let (none, unchanged) = (format!("{target} has no such quota"), "nothing was deleted");
    if row.quotas.is_empty() && !args.dry_run {
        confirm_earlier_changes(&mut client).await?;
    }
    let change = match (row.quotas.is_empty(), args.dry_run) {
        (true, _) if !args.if_exists => {
            return Err(Failure::new(printable(&format!("{none}; see `{LIST}`")))
                .with_kind(FailureKind::NotFound));
        }
        (_, true) => ChangeReport::dry_run("delete", &target, unchanged.to_owned()),
        (true, false) => ChangeReport::unchanged("delete", &target, format!("{none}; {unchanged}")),
        (false, false) => {
            alter(&mut client, &target, &alteration(&row, true)).await?;
            ChangeReport::done("delete", &target)
        }
    };
    print_change(change, &row, &quota_table(std::slice::from_ref(&row)), args.node.output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_has_the_units_of_its_quota() {
        for (text, expected) in [
            ("producer_byte_rate=1MiB/s", Some(1_048_576.0)),
            ("consumer-byte-rate=1e3", Some(1_000.0)),
            ("request_percentage=12.5%", Some(12.5)),
            ("controller_mutation_rate=1MiB", None),
            ("producer_byte_rate=0", None),
            ("producer_byte_rate=NaN", None),
            ("producer_byte_rate", None),
            ("rate=1", None),
        ] {
            assert_eq!(assignment(text).ok().map(|(_, value)| value), expected, "{text}");
        }
    }

    #[test]
    fn an_entity_keeps_the_text_of_its_names() {
        let entity = |name: &[&str], default: &[&str]| {
            let [name, default] =
                [name, default].map(|all| all.iter().map(|&one| one.into()).collect());
            QuotaEntityArgs { name, default }.required_parts().ok().map(|parts| entity_text(&parts))
        };
        let both = entity(&["users=CN=a,O=b"], &["clients"]);
        assert_eq!(both.unwrap(), "user=CN=a,O=b,client-id=<default>");
        for (name, default) in [(&["alice"][..], &[][..]), (&["user=a"], &["user"]), (&[], &[])] {
            assert_eq!(entity(name, default), None, "{name:?}");
        }
    }
}

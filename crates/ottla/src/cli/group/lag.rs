//! `ottla group lag`.

use clap::Args;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::output::cell;
use ottla_cli_kit::output::{OutputFormat, print, print_json_with, print_rows};
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::share_groups::DeliveryFigures;
use ottla_operations::groups::{GroupLagTotal, LagRequest, PartitionLag, group_lags, total_lag};

/// The groups that `ottla group lag` shows.
#[derive(Clone, Debug, Args)]
pub struct GroupLagArgs {
    /// Group ids; `--group ID` works too [default: all groups]
    #[arg(value_name = "GROUP")]
    ids: Vec<String>,
    /// Group id, in place of the argument; repeatable.
    #[arg(short, long, value_name = "ID", hide = true)]
    group: Vec<String>,
    /// Show all groups, as without a group id.
    #[arg(long, alias = "all", conflicts_with_all = ["ids", "group"], hide = true)]
    all_groups: bool,
    /// Leave out the seconds, which cost a read from the object store for each lagging partition.
    #[arg(long)]
    no_seconds: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// Prints the lag of the named groups, or of all.
pub async fn lag(args: &GroupLagArgs) -> Result<(), Failure> {
    let mut client = ClusterClient::open(args.node.address.broker().await?).await?;
    let request = LagRequest {
        named: args.ids.iter().chain(&args.group).filter(|_| !args.all_groups).cloned().collect(),
        has_seconds: !args.no_seconds,
    };
    let lags = group_lags(&mut client, &request).await?;
    print_lags(&lags, args.node.output)
}

fn print_lags(lags: &[PartitionLag], output: OutputFormat) -> Result<(), Failure> {
    let groups = lags.chunk_by(|one, other| one.group == other.group);
    if output == OutputFormat::Json {
        return print_json_with(
            "PartitionLag",
            lags,
            "groups",
            &Vec::from_iter(groups.map(total_lag)),
        );
    }
    let row = |one: &PartitionLag| {
        [
            one.group.clone(),
            one.topic.clone(),
            one.partition.to_string(),
            one.committed.to_string(),
            one.log_end.to_string(),
            one.lag.to_string(),
            cell(one.lag_seconds),
            cell(one.owner.as_ref().map(|owner| &owner.member)),
            cell(one.owner.as_ref().map(|owner| &owner.host)),
        ]
    };
    let total_row = |GroupLagTotal { group, total_lag: sum, lag_seconds }| {
        let lag = sum.to_string();
        let seconds = cell(lag_seconds);
        [group, "(total)", "", "", "", &lag, &seconds, "", ""].map(str::to_owned)
    };
    let rows = groups.flat_map(|group| group.iter().map(row).chain([total_row(total_lag(group))]));
    let heads = [
        "GROUP",
        "TOPIC",
        ">PARTITION",
        ">COMMITTED",
        ">LOG-END",
        ">LAG",
        ">SECONDS",
        "OWNER",
        "HOST",
    ];
    print_rows(heads, rows)?;
    print_deliveries(lags)
}

fn print_deliveries(lags: &[PartitionLag]) -> Result<(), Failure> {
    let rows: Vec<_> = lags
        .iter()
        .filter_map(|one| {
            let DeliveryFigures { in_flight, pending_dead_letters, redelivered, failed, .. } =
                one.deliveries?;
            Some([
                one.group.clone(),
                one.topic.clone(),
                one.partition.to_string(),
                cell(in_flight),
                cell(redelivered),
                cell(failed),
                cell(pending_dead_letters),
            ])
        })
        .collect();
    if rows.is_empty() {
        return Ok(());
    }
    print("\n")?;
    print_rows(
        [
            "SHARE-GROUP",
            "TOPIC",
            ">PARTITION",
            ">IN-FLIGHT",
            ">REDELIVERED",
            ">FAILED",
            ">PENDING-DEAD-LETTERS",
        ],
        rows.into_iter(),
    )
}

//! `ottla cluster cost`: what a cluster pays to its cloud.

mod coverage;

use std::time::Duration;

use coverage::{CostCoverage, MissingNode};
use ottla_cli_kit::output::{
    JsonOutput, OutputFormat, counted, human_bytes, print, print_document, print_rows, printable,
};
use ottla_cli_kit::target::TargetArgs;
use ottla_client::failure::Failure;
use ottla_config::show_duration;
use ottla_operations::Intent;
use ottla_operations::cost::{
    CURRENCY, CostGrouping, CostLine, GIB, MONTH_DAYS, OwnerCost, Price, breakdown, estimate,
    is_request,
};
use serde::Serialize;

use crate::cli::storage::with_control;

/// The arguments of the command.
#[derive(Clone, Debug, clap::Args)]
pub struct CostArgs {
    /// Override a price in USD, such as `get=0.0004`; repeatable [default: Amazon S3 in us-east-1]
    ///
    /// `put`, `list` and `get` are per 1,000 requests, and `storage` is per GiB-month. The storage
    /// classes have their own `put`, `get`, `storage` and `retrieval` (per GiB), such as
    /// `get-infrequent` and `storage-cold`. `upload`,
    /// `download` (both 0 by default) and `cross-zone` are per GiB. So are `replication`,
    /// `storage-class` and `cross-region`, which apply if the bucket's settings cause them.
    #[arg(long, value_name = "NAME=PRICE")]
    price: Vec<Price>,
    /// Divide the cost among namespaces (`namespace`), or among the values of a tag (`tag:KEY`)
    ///
    /// Storage is that of each topic. Writes are divided by produced bytes and reads by fetched
    /// bytes, as the present leader has counted them.
    #[arg(long, value_name = "OWNER")]
    by: Option<CostGrouping>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    #[command(flatten)]
    target: TargetArgs,
}

/// The output for programs.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct CostOutput<'a> {
    #[serde(flatten)]
    lines: JsonOutput<'a, CostLine>,
    total: f64,
    currency: &'static str,
    month_days: u32,
    /// The longest time that a node's rates are averaged over.
    window_seconds: u64,
    nodes: Vec<CountedNode>,
    missing_nodes: &'a [MissingNode],
    #[serde(skip_serializing_if = "Option::is_none")]
    breakdown: Option<Vec<OwnerCost>>,
}

/// A node whose requests and traffic are in the estimate.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct CountedNode {
    node: Option<i32>,
    window_seconds: u64,
}

/// Shows the cost of a month.
pub fn run_cost(args: CostArgs) -> Result<(), Failure> {
    let CostArgs { price, by, output, target } = args;
    with_control(&target, Intent::Read, async |access| {
        let coverage = CostCoverage::collect(target.admin_listeners().await?).await?;
        let counters = coverage.counted.iter().map(|(_, counters)| counters);
        let lines = estimate(access, counters, &price).await?;
        let nodes = coverage.counted.iter().map(|(node, counters)| CountedNode {
            node: *node,
            window_seconds: counters.window.as_secs(),
        });
        let mut report = CostOutput::new(&lines, nodes.collect(), &coverage.missing);
        if let Some(by) = &by {
            if coverage.namespaces.is_empty() {
                return Err(Failure::new(
                    "the leader has no figures of namespaces: it was just elected, or runs an \
                     earlier release; retry, or leave out --by"
                        .to_owned(),
                ));
            }
            report.breakdown = Some(breakdown(access, &lines, &coverage.namespaces, by).await?);
        }
        if output == OutputFormat::Json {
            return print_document(&report);
        }
        if let (Some(by), Some(costs)) = (&by, &report.breakdown) {
            print_breakdown(by, costs)?;
            return print(&report.summary());
        }
        let row = |line: &CostLine| {
            let amount = match is_request(line.item) {
                true => format!("{:.0} requests", line.per_month),
                false => human_bytes((line.per_month * GIB) as u64),
            };
            [line.item.to_owned(), line.cause.clone(), amount, format!("{:.2}", line.cost)]
        };
        print_rows(["ITEM", "FOR", ">IN A MONTH", ">COST"], lines.iter().map(row))?;
        print(&report.summary())
    })
}

fn print_breakdown(by: &CostGrouping, costs: &[OwnerCost]) -> Result<(), Failure> {
    let (heading, nobody) = match by {
        CostGrouping::Namespace => ("NAMESPACE", "(the cluster)"),
        CostGrouping::Tag(_) => ("TAG", "(none)"),
    };
    let row = |owner: &OwnerCost| {
        let name = owner.name.as_deref().unwrap_or(nobody).to_owned();
        let [storage, traffic, cost] =
            [owner.storage_cost, owner.traffic_cost, owner.cost].map(|cost| format!("{cost:.2}"));
        [name, human_bytes(owner.stored_bytes), storage, traffic, cost]
    };
    print_rows([heading, ">STORED", ">STORAGE", ">TRAFFIC", ">COST"], costs.iter().map(row))
}

impl<'a> CostOutput<'a> {
    fn new(lines: &'a [CostLine], nodes: Vec<CountedNode>, missing: &'a [MissingNode]) -> Self {
        Self {
            lines: JsonOutput::new("Cost", lines),
            total: lines.iter().map(|line| line.cost).sum(),
            currency: CURRENCY,
            month_days: MONTH_DAYS,
            window_seconds: nodes.iter().map(|one| one.window_seconds).max().unwrap_or(0),
            nodes,
            missing_nodes: missing,
            breakdown: None,
        }
    }

    /// The lines below the table.
    fn summary(&self) -> String {
        let shortest = self.nodes.iter().map(|one| one.window_seconds).min().unwrap_or(0);
        let window = match [shortest, self.window_seconds].map(rounded) {
            [shortest, longest] if shortest == longest => longest,
            [shortest, longest] => format!("{shortest} to {longest}"),
        };
        let nodes = counted(self.nodes.len(), "node");
        let covered = match self.missing_nodes {
            [] => format!("The estimate covers the whole cluster: {nodes}.\n"),
            _ => format!("The estimate covers only {nodes}, so it is too low. It lacks:\n"),
        };
        let lacking = self.missing_nodes.iter().map(|MissingNode { node, reason }| {
            let node = node.map_or("a controller".to_owned(), |id| format!("node {id}"));
            format!("  {node}: {}\n", printable(reason))
        });
        format!(
            "\n{:.2} {CURRENCY} in a month at the rates since each node's start\nThe rates are \
             averages over a window of {window}, extended to {MONTH_DAYS} days.\n{covered}{}",
            self.total,
            lacking.collect::<String>()
        )
    }
}

/// A time in the largest unit of which it has at least two.
fn rounded(seconds: u64) -> String {
    let unit = [86_400, 3_600, 60].into_iter().find(|unit| seconds >= 2 * unit).unwrap_or(1);
    show_duration(Duration::from_secs(seconds - seconds % unit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_names_currency_window_and_missing_nodes() {
        let lines = [CostLine { item: "put", cause: "wal".to_owned(), per_month: 1.0, cost: 2.5 }];
        let nodes = [(1, 7_300), (2, 45)]
            .map(|(node, window_seconds)| CountedNode { node: Some(node), window_seconds });
        let missing = [MissingNode { node: Some(3), reason: "a\nb".to_owned() }];
        assert_eq!(
            CostOutput::new(&lines, nodes.into(), &missing).summary(),
            "\n2.50 USD in a month at the rates since each node's start\n\
             The rates are averages over a window of 45s to 2h, extended to 30 days.\n\
             The estimate covers only 2 nodes, so it is too low. It lacks:\n  node 3: a\\nb\n"
        );
    }
}

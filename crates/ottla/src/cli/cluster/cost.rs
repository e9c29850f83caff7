//! `ottla cluster cost`: what a cluster pays to its cloud.

use ottla_operations::Intent;
use ottla_operations::cost::{CostLine, GIB, NodeMetrics, Price, estimate, is_request};

use crate::cli::storage::with_control;
use crate::cli::target::TargetArgs;
use crate::client::admin::NodeClient;
use crate::exit::Failure;
use crate::output::{OutputFormat, human_bytes, print, print_json, print_rows};

/// The arguments of the command.
#[derive(Clone, Debug, clap::Args)]
pub struct CostArgs {
    /// Override a price, such as `get=0.0004`; repeatable [default: Amazon S3 in us-east-1, in USD]
    ///
    /// `put`, `list` and `get` are per 1,000 requests, and `storage` is per GiB-month. `upload`,
    /// `download` (both 0 by default) and `cross-zone` are per GiB.
    #[arg(long, value_name = "NAME=PRICE")]
    price: Vec<Price>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    #[command(flatten)]
    target: TargetArgs,
}

/// Shows the cost of a month.
pub fn run_cost(args: CostArgs) -> Result<(), Failure> {
    let CostArgs { price, output, target } = args;
    with_control(&target, Intent::Read, async |access| {
        let mut nodes = Vec::new();
        for node in target.admin_listeners().await? {
            // The exit code is 1 whatever the reason.
            let text = NodeClient(node.clone()).metrics().await.map_err(Failure::new)?;
            nodes.push(NodeMetrics { node, text });
        }
        let lines = estimate(access, &nodes, &price).await?;
        if output == OutputFormat::Json {
            return print_json("Cost", &lines);
        }
        let row = |line: &CostLine| {
            let amount = match is_request(line.item) {
                true => format!("{:.0} requests", line.per_month),
                false => human_bytes((line.per_month * GIB) as u64),
            };
            [line.item.to_owned(), line.cause.clone(), amount, format!("{:.2}", line.cost)]
        };
        print_rows(["ITEM", "FOR", ">IN A MONTH", ">COST"], lines.iter().map(row))?;
        let total: f64 = lines.iter().map(|line| line.cost).sum();
        print(&format!("\n{total:.2} in a month at the rates since each node's start\n"))
    })
}

//! `ottla debug log-level`.

use std::time::Duration;

use clap::Args;
use ottla_admin::api::table::{LIST_NODES, SET_LOG_FILTER};
use ottla_admin::api::{LogFilterChange, NoFields};
use ottla_cli_kit::args::{DURATION, NodeArgs, duration};
use ottla_cli_kit::output::{OutputFormat, print_json, print_rows};
use ottla_client::failure::{Failure, FailureKind};
use serde::Serialize;

/// The levels, and the nodes that get them.
#[derive(Debug, Args)]
pub struct LogLevelArgs {
    /// A level such as `debug`, or `MODULE=LEVEL`, comma-separated; they are added to `log.filter`.
    filter: Option<String>,
    /// Restore `log.filter` now.
    #[arg(long, conflicts_with = "filter")]
    reset: bool,
    /// Restore `log.filter` after DURATION, at most a day.
    #[arg(long = "for", value_name = DURATION, value_parser = duration, default_value = "15m")]
    time: Duration,
    /// Node id [default: all nodes].
    #[arg(long = "node", value_name = "ID")]
    only: Option<i32>,
    #[command(flatten)]
    node: NodeArgs,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LogLevelRow {
    node: Option<i32>,
    filter: Option<String>,
    seconds_left: Option<u64>,
}

pub async fn run_log_level(
    LogLevelArgs { filter, reset, time, only, node }: &LogLevelArgs,
) -> Result<(), Failure> {
    let (admin, mut errors) = match filter.clone().or(reset.then(String::new)) {
        Some(filter) => {
            let (admin, _) = node.address.announced_admin().await?;
            let change = LogFilterChange { filter, seconds: time.as_secs(), node: *only };
            let outcome = admin.ask(SET_LOG_FILTER, &change).await?;
            if outcome.nodes.is_empty() {
                return Err(Failure::of_lines(&outcome.errors));
            }
            (admin, outcome.errors)
        }
        None => (node.address.admin().await?, Vec::new()),
    };
    let mut nodes = admin.ask(LIST_NODES, &NoFields {}).await?.items;
    nodes.retain(|one| only.is_none() || one.node == *only);
    if nodes.is_empty() {
        return Err(Failure::new("no node has this id; see `ottla cluster status`")
            .with_kind(FailureKind::NotFound));
    }
    if errors.is_empty() {
        errors.extend(nodes.iter().filter_map(|one| {
            Some(format!("no answer from {}: {}", one.address, one.error.as_ref()?))
        }));
    }
    let rows = nodes.into_iter().filter_map(|one| {
        let process = one.process?;
        Some(LogLevelRow {
            node: one.node,
            filter: process.log_filter,
            seconds_left: process.log_filter_seconds,
        })
    });
    match node.output {
        OutputFormat::Json => print_json("LogLevel", &rows.collect::<Vec<_>>())?,
        OutputFormat::Table => {
            let cells = |row: LogLevelRow| {
                let cells = [
                    row.node.map(|id| id.to_string()),
                    row.seconds_left.map(|left| left.to_string()),
                    row.filter,
                ];
                cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned()))
            };
            print_rows([">NODE", ">SECONDS-LEFT", "FILTER"], rows.map(cells))?;
        }
    }
    Failure::if_partial(&errors)
}

//! `ottla table`: the Iceberg tables of topics.

use clap::{Args, Subcommand};
use ottla_admin::api::ApiList;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{
    OutputFormat, confirm, counted, human_bytes, print, print_json, print_rows, printable, table,
};
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::Failure;
use ottla_client::http::percent_encoded;
use ottla_model::TimestampMs;
use ottla_node::utc;
use ottla_tables::api::TableReport;
use serde::de::IgnoredAny;

/// The tables in one response.
const PAGE: usize = 10_000;

/// The examples in the help of `ottla table`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla table", &["ottla table list"]),
    ("ottla table list", &["ottla table list"]),
    (
        "ottla table describe",
        &["ottla table describe orders", "ottla table describe orders -o json"],
    ),
    ("ottla table drop", &["ottla table drop orders --dry-run", "ottla table drop orders --yes"]),
];

/// The commands about tables.
#[derive(Debug, Subcommand)]
pub enum TableCommand {
    /// List the tables, with their sizes and their lag.
    List(NodeArgs),
    /// Show a table's location, size, lag and errors.
    Describe(TableArgs),
    /// Delete a table with its files and its error table, and stop writing it. The topic stays.
    Drop {
        /// Show the table, without changing anything.
        #[arg(long)]
        dry_run: bool,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        table: TableArgs,
    },
}

/// One table of a cluster.
#[derive(Debug, Args)]
pub struct TableArgs {
    /// Name of the table's topic.
    name: String,
    #[command(flatten)]
    node: NodeArgs,
}

impl TableArgs {
    fn path(&self) -> String {
        format!("/v1/table?table={}", percent_encoded(&self.name))
    }

    async fn report(&self) -> Result<TableReport, Failure> {
        self.node.address.admin().await?.get(&self.path()).await
    }
}

/// Runs a command about tables.
pub fn run_table(command: &TableCommand) -> Result<(), Failure> {
    match command {
        TableCommand::List(node) => block_on(list(node)),
        TableCommand::Describe(table) => block_on(describe(table)),
        TableCommand::Drop { dry_run: true, table, .. } => block_on(async {
            let message = format!("{}; nothing was changed", loss(&table.report().await?));
            ChangeReport::dry_run("drop", &table.name, message).print(table.node.output)
        }),
        TableCommand::Drop { yes, table, .. } => block_on(drop_table(table, *yes)),
    }
}

async fn list(node: &NodeArgs) -> Result<(), Failure> {
    let client = node.address.admin().await?;
    let mut tables = Vec::new();
    loop {
        let path = format!("/v1/tables?skip={}&limit={PAGE}", tables.len());
        let page: ApiList<TableReport> = client.get(&path).await?;
        let is_last = page.items.len() < PAGE;
        tables.extend(page.items);
        if is_last {
            break;
        }
    }
    let row = |table: &TableReport| {
        [
            table.name.clone(),
            state(table),
            table.mode.clone(),
            table.size.rows.to_string(),
            human_bytes(table.size.bytes),
            table.lag_records.to_string(),
            table.error_rows.to_string(),
        ]
    };
    let heads = ["TABLE", "STATE", "MODE", ">ROWS", ">SIZE", ">LAG", ">ERRORS"];
    match node.output {
        OutputFormat::Json => print_json("Table", &tables),
        OutputFormat::Table => print_rows(heads, tables.iter().map(row)),
    }
}

async fn describe(args: &TableArgs) -> Result<(), Failure> {
    let report = args.report().await?;
    if args.node.output == OutputFormat::Json {
        return print_json("Table", &[report]);
    }
    let time = |ms: i64| utc(TimestampMs(ms));
    let errors = |name: &String| format!("{} in {name}", counted(report.error_rows, "row"));
    let missed = Some(report.missed_records).filter(|missed| *missed > 0);
    let lines = [
        ("Table", Some(report.identifier.clone())),
        ("State", Some(state(&report))),
        ("Mode", Some(report.mode.clone())),
        ("Location", report.location.clone()),
        ("Catalog", report.catalog.clone()),
        ("Content", Some(content(&report))),
        ("Lag", Some(counted(report.lag_records, "record"))),
        ("Last commit", report.last_commit_ms.map(time)),
        ("Errors", report.error_table.as_ref().map(errors)),
        (
            "Missed",
            missed.map(|missed| {
                format!("{} that the topic deleted first", counted(missed, "record"))
            }),
        ),
        ("Failure", report.error.clone()),
    ];
    let problems = report.problems.iter().map(|problem| ("Problem", Some(problem.clone())));
    let line =
        |(name, value): (&str, Option<String>)| Some([format!("{name}:"), printable(&value?)]);
    print(&table(&lines.into_iter().chain(problems).filter_map(line).collect::<Vec<_>>()))
}

async fn drop_table(args: &TableArgs, is_confirmed: bool) -> Result<(), Failure> {
    let client = args.node.address.announced_namespace_admin().await?;
    if !is_confirmed {
        let report: TableReport = client.get(&args.path()).await?;
        confirm(&format!("{}.", loss(&report)), &args.name, "nothing was changed")?;
    }
    client.delete::<IgnoredAny>(&args.path()).await?;
    let message = format!("table {} is dropped; a compactor deletes its files", args.name);
    ChangeReport::done("drop", &args.name).saying(message).print(args.node.output)
}

fn state(report: &TableReport) -> String {
    format!("{:?}", report.state).to_lowercase()
}

fn content(TableReport { size, .. }: &TableReport) -> String {
    format!(
        "{} in {}, {}",
        counted(size.rows, "row"),
        counted(size.files, "file"),
        human_bytes(size.bytes)
    )
}

fn loss(report: &TableReport) -> String {
    format!("A drop deletes table {} with {}", report.identifier, content(report))
}

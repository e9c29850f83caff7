//! `ottla cut`: the cuts of a running cluster, through the admin listener of a broker.

use std::time::Duration;

use clap::{Args, Subcommand};
use ottla_cli_kit::args::{DURATION, NodeArgs, duration};
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::cell;
use ottla_cli_kit::output::{
    OutputFormat, confirm, counted, json_line, print, print_error, print_json, print_rows,
};
use ottla_cli_kit::runtime::block_on;
use ottla_cli_kit::target::NodeAddress;
use ottla_client::cuts::{CutRow, CutTopicRow};
use ottla_client::failure::Failure;
use ottla_model::TimestampMs;
use ottla_model::cut::{ClusterCut, DescribedCut};
use ottla_node::utc;
use ottla_operations::cuts::{
    CutClient, NewCut, SparkOffsets, cut_failure, inexact_warning, spark_offsets,
};
use serde::Serialize;
use serde_json::json;

use crate::cli::topic::change::print_change;

/// The examples in the help of `ottla cut`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla cut", &["ottla cut list"]),
    (
        "ottla cut create",
        &[
            "ottla cut create monday",
            "ottla cut create tuesday --topic orders --hold 2d",
            "ottla cut create wednesday --topic orders --hold 2d --hold-from tuesday",
        ],
    ),
    ("ottla cut list", &["ottla cut list", "ottla cut list -o json"]),
    (
        "ottla cut describe",
        &[
            "ottla cut describe monday",
            "ottla cut create noon && ottla cut describe noon --topic orders --spark",
        ],
    ),
    ("ottla cut delete", &["ottla cut delete monday --yes", "ottla cut delete tuesday --dry-run"]),
];

/// The commands about cuts.
#[derive(Debug, Subcommand)]
pub enum CutCommand {
    /// Name the records that are committed now, in all topics at once.
    ///
    /// A cut has all of a transaction or nothing, and no effect without its cause. The command
    /// returns once the bucket has the cut.
    Create(CreateCutArgs),
    /// List all cuts, the oldest first.
    List(NodeArgs),
    /// Show the offsets of a cut, also as the JSON that Spark takes.
    Describe(DescribeCutArgs),
    /// Delete a cut and end its hold; asks for confirmation.
    Delete(DeleteCutArgs),
}

/// The cut that `ottla cut create` takes.
#[derive(Debug, Args)]
pub struct CreateCutArgs {
    /// Name of the cut: letters, digits and `._:-`.
    name: String,
    /// Topics, comma-separated or repeated [default: all]
    #[arg(short, long, value_delimiter = ',', alias = "topics")]
    topic: Vec<String>,
    /// Suspend retention and key compaction in these topics for this time, such as 2d.
    #[arg(long, value_name = DURATION, value_parser = duration)]
    hold: Option<Duration>,
    /// Hold only the records after this earlier cut. Without it, holds that overlap keep all records.
    #[arg(long, value_name = "CUT", requires = "hold")]
    hold_from: Option<String>,
    /// Keep an existing cut of this name, and succeed.
    #[arg(long)]
    if_not_exists: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// The cut that `ottla cut describe` shows.
#[derive(Debug, Args)]
pub struct DescribeCutArgs {
    /// Name of the cut.
    name: String,
    /// Only these topics, comma-separated or repeated.
    #[arg(short, long, value_delimiter = ',', alias = "topics")]
    topic: Vec<String>,
    /// Print only the JSON for Spark's `startingOffsets` or `endingOffsets`.
    #[arg(long)]
    spark: bool,
    /// Give that JSON the topics of a later cut, as the start of a range that ends there.
    #[arg(long, value_name = "CUT", requires = "spark", alias = "until")]
    until_cut: Option<String>,
    #[command(flatten)]
    node: NodeArgs,
}

/// The cut that `ottla cut delete` deletes.
#[derive(Debug, Args)]
pub struct DeleteCutArgs {
    /// Name of the cut.
    name: String,
    /// Show the cut, without deleting it.
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// The JSON of `ottla cut describe`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct CutDescription {
    #[serde(flatten)]
    cut: CutRow,
    /// Whether the offsets alone are exact.
    is_exact: bool,
    offsets: SparkOffsets,
    topics: Vec<CutTopicRow>,
}

/// Runs a command about cuts.
pub fn run_cut(command: &CutCommand) -> Result<(), Failure> {
    match command {
        CutCommand::Create(args) => block_on(create(args)),
        CutCommand::List(node) => block_on(list(node)),
        CutCommand::Describe(args) => block_on(describe(args)),
        CutCommand::Delete(args) => block_on(delete(args)),
    }
}

/// The cut that a flag of another command names, for a reader of this topic or alias.
pub async fn named_cut(
    address: &NodeAddress,
    name: Option<&str>,
    topic: &str,
) -> Result<Option<ClusterCut>, Failure> {
    let Some(name) = name else { return Ok(None) };
    let read = async { CutClient(address.admin().await?).describe_for(name, &[topic]).await };
    Ok(Some(Box::pin(read).await?.cut))
}

async fn create(args: &CreateCutArgs) -> Result<(), Failure> {
    let name = &args.name;
    let new = NewCut {
        name: name.clone(),
        topics: args.topic.clone(),
        hold: args.hold,
        hold_from: args.hold_from.clone(),
        may_exist: args.if_not_exists,
    };
    let (node, _) = args.node.address.announced_admin().await?;
    let created = CutClient(node).create(&new).await?;
    let finding = finding(&created.cut);
    let change = match created.is_new {
        true => ChangeReport::done("create", name).saying(finding),
        false => ChangeReport::unchanged("create", name, format!("{finding}; it existed")),
    };
    if args.hold.is_some() && created.cut.held_until_ms.is_none() {
        print_error(&format!("warning: cut {name} has no hold, and gets none; delete it first"));
    }
    inexact_warning(&created.cut.clone().into()).inspect(|warning| print_error(warning));
    print_change(change, json!({"cut": created.cut}), "", args.node.output)
}

async fn list(node: &NodeArgs) -> Result<(), Failure> {
    let cuts = CutClient(node.address.admin().await?).list().await?;
    match node.output {
        OutputFormat::Json => print_json("Cut", &cuts),
        OutputFormat::Table => print_cuts(&cuts),
    }
}

async fn describe(args: &DescribeCutArgs) -> Result<(), Failure> {
    let client = CutClient(args.node.address.admin().await?);
    let described = client.describe_for(&args.name, &args.topic).await?;
    let mut shape = match &args.until_cut {
        Some(later) => client.describe_for(later, &args.topic).await?,
        None => described.clone(),
    };
    if !args.topic.is_empty() {
        shape.cut = shape.cut.only(&args.topic).map_err(cut_failure)?;
    }
    let offsets = spark_offsets(&described.cut, &shape).map_err(cut_failure)?;
    let DescribedCut { cut: shown, present } = shape;
    for topic in shown.topics.iter().filter(|topic| !present.contains_key(&topic.id)) {
        let name = &topic.name;
        if args.spark && !args.topic.is_empty() {
            return Err(Failure::new(format!("topic {name} was deleted after the cut")));
        }
        print_error(&format!("warning: topic {name} was deleted, so Spark's offsets lack it"));
    }
    let ClusterCut { summary, mut topics } = described.cut;
    topics.retain(|topic| shown.topic(&topic.name).is_ok());
    let cut = ClusterCut::new(summary, topics);
    inexact_warning(&cut.summary).inspect(|warning| print_error(warning));
    if args.spark {
        return print(&format!("{}\n", json_line(&offsets)?));
    }
    let row = CutRow::from(&cut.summary);
    if args.node.output == OutputFormat::Json {
        let topics = cut.topics.iter();
        let topics = topics.map(|topic| CutTopicRow::new(topic, present.get(&topic.id).copied()));
        let is_exact = row.open_transactions == 0;
        let description = CutDescription { cut: row, is_exact, offsets, topics: topics.collect() };
        return print_json("Cut", &[description]);
    }
    print_cuts(&[row])?;
    print("\n")?;
    print_partitions(&cut)?;
    print(&format!("\nOffsets for Spark:\n{}\n", json_line(&offsets)?))
}

async fn delete(DeleteCutArgs { name, dry_run, yes, node }: &DeleteCutArgs) -> Result<(), Failure> {
    const UNCHANGED: &str = "nothing was deleted";
    let client = CutClient(match dry_run {
        true => node.address.admin().await?,
        false => node.address.announced_admin().await?.0,
    });
    if *dry_run || !yes {
        let finding = finding(&CutRow::from(&client.describe(name).await?.cut.summary));
        if *dry_run {
            let message = format!("{finding}; {UNCHANGED}");
            return ChangeReport::dry_run("delete", name, message).print(node.output);
        }
        confirm(&format!("{finding}. Its offsets cannot be taken again."), name, UNCHANGED)?;
    }
    client.delete(name).await?;
    ChangeReport::done("delete", name).print(node.output)
}

fn finding(cut: &CutRow) -> String {
    let hold = cut.held_until_ms.map(|until| format!(", held until {}", utc(TimestampMs(until))));
    format!(
        "cut {} has {} with {}{}",
        cut.name,
        counted(cut.topic_count, "topic"),
        counted(cut.partition_count, "partition"),
        hold.unwrap_or_default()
    )
}

fn print_cuts(cuts: &[CutRow]) -> Result<(), Failure> {
    let heads =
        ["NAME", "CREATED", ">POSITION", ">TOPICS", ">PARTITIONS", ">OPEN-TXNS", "HELD-UNTIL"];
    let cells = |cut: &CutRow| {
        [
            cut.name.clone(),
            utc(TimestampMs(cut.created_ms)),
            cut.position.to_string(),
            cut.topic_count.to_string(),
            cut.partition_count.to_string(),
            cut.open_transactions.to_string(),
            cell(cut.held_until_ms.map(TimestampMs).map(utc)),
        ]
    };
    print_rows(heads, cuts.iter().map(cells))
}

fn print_partitions(cut: &ClusterCut) -> Result<(), Failure> {
    let rows = cut.topics.iter().flat_map(|topic| {
        topic.partitions.iter().enumerate().map(|(index, partition)| {
            [
                topic.name.clone(),
                index.to_string(),
                partition.log_start.0.to_string(),
                partition.stable().0.to_string(),
                partition.end.0.to_string(),
                partition.open.len().to_string(),
            ]
        })
    });
    print_rows(["TOPIC", ">PARTITION", ">LOG-START", ">OFFSET", ">LOG-END", ">OPEN-TXNS"], rows)
}

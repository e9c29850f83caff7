//! `ottla topic`: the topics of a running cluster, over the Kafka protocol.

mod records;
mod storage;

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, MetadataRequest};
use kafka_protocol::protocol::StrBytes;
use serde::Serialize;

use crate::cli::args::NodeArgs;
use crate::cli::change_report::ChangeReport;
use crate::cli::examples::Examples;
use crate::cli::storage::StorageArgs;
use crate::cli::target::NodeAddress;
use crate::client::kafka::topic_name;
use crate::client::topics::{EARLIEST, LATEST, METADATA_VERSION, check, leaders, offsets};
use crate::exit::Failure;
use crate::output::{OutputFormat, confirm, print_json, print_rows};
use crate::runtime::block_on;
use records::{ConsumeArgs, ProduceArgs, consume, produce};
use storage::describe_storage;

/// The examples in the help of `ottla topic`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla topic", &["ottla topic list", "ottla topic create orders --partitions 12"]),
    (
        "ottla topic list",
        &["ottla topic list", "ottla topic list -o json --bootstrap 10.0.0.1:9092"],
    ),
    (
        "ottla topic create",
        &[
            "ottla topic create orders --partitions 12",
            "ottla topic create events --config retention.ms=86400000 --bootstrap 10.0.0.1:9092",
            "ottla topic create orders --partitions 12 --if-not-exists --dry-run",
        ],
    ),
    (
        "ottla topic describe",
        &[
            "ottla topic describe orders --bootstrap 10.0.0.1:9092",
            "ottla topic describe orders --storage --config ottla.toml",
        ],
    ),
    (
        "ottla topic delete",
        &["ottla topic delete orders --dry-run", "ottla topic delete orders --yes"],
    ),
    (
        "ottla topic produce",
        &[
            "echo hello | ottla topic produce greetings",
            "ottla topic produce orders --key-separator : < orders.txt",
        ],
    ),
    (
        "ottla topic consume",
        &[
            "ottla topic consume orders --exit",
            "ottla topic consume orders --from end --count 10 -o json",
        ],
    ),
];

/// The versions of the requests, all with topics by name.
mod version {
    pub const CREATE_TOPICS: i16 = 7;
    pub const DELETE_TOPICS: i16 = 5;
}

/// The time that brokers have for a change, in milliseconds.
const CHANGE_TIMEOUT_MS: i32 = 30_000;

/// Kafka's code for a topic that exists already.
const TOPIC_EXISTS: i16 = 36;

/// The commands about topics.
#[derive(Debug, Subcommand)]
pub enum TopicCommand {
    /// List all topics.
    List {
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Create a topic.
    Create(CreateTopicArgs),
    /// Show each partition's leader and offsets, or the topic's storage use.
    Describe {
        /// Topic name.
        name: String,
        /// Show storage use by merge level instead.
        ///
        /// The level is the number of merges that the records have been through. An extent is a
        /// contiguous range of one partition's records inside an object. Dead bytes belong to
        /// deleted records whose object still holds live ones.
        #[arg(long)]
        storage: bool,
        #[command(flatten)]
        args: StorageArgs,
    },
    /// Permanently delete a topic and its records; asks for confirmation.
    Delete {
        /// Topic name.
        name: String,
        /// Show what would be deleted, without deleting it.
        #[arg(long)]
        dry_run: bool,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Produce each line of standard input as one record to an existing topic.
    Produce(ProduceArgs),
    /// Print a topic's records and wait for new ones.
    Consume(ConsumeArgs),
}

/// The topic that `ottla topic create` makes.
#[derive(Clone, Debug, Args)]
pub struct CreateTopicArgs {
    /// Topic name.
    name: String,
    /// Number of partitions [default: the broker's `num.partitions`]
    #[arg(short, long, default_value_t = -1, hide_default_value = true)]
    partitions: i32,
    /// Topic config, such as `retention.ms=86400000`; repeatable. Without `=`: a node's settings file.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = config)]
    config: Vec<ConfigArg>,
    /// Succeed if the topic already exists.
    #[arg(long)]
    if_not_exists: bool,
    /// Validate the request without creating the topic.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// A topic in a list.
#[derive(Debug, Serialize)]
struct ListedTopic {
    name: String,
    partitions: usize,
}

/// A partition of a described topic.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct DescribedPartition {
    partition: i32,
    /// The broker that this client is sent to.
    leader: i32,
    log_start: i64,
    log_end: i64,
}

/// A value of `--config`, which has Kafka's meaning here, and that of all other commands.
#[derive(Clone, Debug)]
enum ConfigArg {
    Topic(String, String),
    File(PathBuf),
}

fn config(text: &str) -> Result<ConfigArg, &'static str> {
    match (text.split_once('='), text.rsplit_once('.')) {
        (Some((name, value)), _) => Ok(ConfigArg::Topic(name.to_owned(), value.to_owned())),
        (None, Some((_, "toml" | "yaml" | "yml" | "json"))) => Ok(ConfigArg::File(text.into())),
        _ => Err("expected NAME=VALUE, or a settings file"),
    }
}

/// Runs a command about topics.
pub fn run_topic(command: &TopicCommand) -> Result<(), Failure> {
    match command {
        TopicCommand::List { node: NodeArgs { address, output } } => {
            let topics = block_on(list(address))?;
            match output {
                OutputFormat::Json => print_json("Topic", &topics),
                OutputFormat::Table => {
                    let row =
                        |topic: &ListedTopic| [topic.name.clone(), topic.partitions.to_string()];
                    print_rows(["TOPIC", ">PARTITIONS"], topics.iter().map(row))
                }
            }
        }
        TopicCommand::Create(args) => {
            block_on(create(args))?;
            let change = match args.dry_run {
                true => {
                    ChangeReport::dry_run("create", &args.name, "valid; nothing was created".into())
                }
                false => ChangeReport::done("create", &args.name),
            };
            change.print(args.node.output)
        }
        TopicCommand::Describe { name, storage: true, args } => {
            describe_storage(name, args.output, &args.target)
        }
        TopicCommand::Describe { name, args: StorageArgs { output, target }, .. } => {
            let partitions = block_on(describe(&target.as_address(), name))?;
            match output {
                OutputFormat::Json => print_json("Partition", &partitions),
                OutputFormat::Table => {
                    let row = |one: &DescribedPartition| {
                        let numbers = [i64::from(one.partition), one.leader.into()];
                        let [partition, leader] = numbers.map(|number| number.to_string());
                        [partition, leader, one.log_start.to_string(), one.log_end.to_string()]
                    };
                    let heads = [">PARTITION", ">LEADER", ">LOG-START", ">LOG-END"];
                    print_rows(heads, partitions.iter().map(row))
                }
            }
        }
        TopicCommand::Delete { name, dry_run, yes, node: NodeArgs { address, output } } => {
            if !dry_run {
                block_on(address.announced_broker())?;
            }
            if *dry_run || !yes {
                let content = block_on(content(address, name))?;
                if *dry_run {
                    let message = format!("{content}; nothing was deleted");
                    return ChangeReport::dry_run("delete", name, message).print(*output);
                }
                let question = format!("{content}. This deletes them permanently.");
                confirm(&question, name, "nothing was deleted")?;
            }
            block_on(delete(address, name))?;
            ChangeReport::done("delete", name).print(*output)
        }
        TopicCommand::Produce(args) => block_on(produce(args)),
        TopicCommand::Consume(args) => block_on(consume(args)),
    }
}

async fn list(address: &NodeAddress) -> Result<Vec<ListedTopic>, Failure> {
    let request = MetadataRequest::default().with_topics(None);
    let response = address.broker().await?.call(METADATA_VERSION, &request).await;
    let topics = response?.topics.into_iter();
    let topics = topics.filter(|topic| !topic.is_internal).map(|topic| ListedTopic {
        name: topic.name.map(|name| name.to_string()).unwrap_or_default(),
        partitions: topic.partitions.len(),
    });
    let mut topics: Vec<_> = topics.collect();
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(topics)
}

async fn create(args: &CreateTopicArgs) -> Result<(), Failure> {
    let (mut address, mut configs) = (args.node.address.clone(), Vec::new());
    for config in &args.config {
        match config {
            ConfigArg::File(path) => address.set_file(path)?,
            ConfigArg::Topic(name, value) => configs.push(
                CreatableTopicConfig::default()
                    .with_name(StrBytes::from_string(name.clone()))
                    .with_value(Some(StrBytes::from_string(value.clone()))),
            ),
        }
    }
    let topic = CreatableTopic::default()
        .with_name(topic_name(&args.name))
        .with_num_partitions(args.partitions)
        .with_replication_factor(-1)
        .with_configs(configs);
    let request = CreateTopicsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(CHANGE_TIMEOUT_MS)
        .with_validate_only(args.dry_run);
    let mut client = match args.dry_run {
        true => address.broker().await?,
        false => address.announced_broker().await?,
    };
    let response = client.call(version::CREATE_TOPICS, &request).await;
    for result in response?.topics {
        if result.error_code != TOPIC_EXISTS || !args.if_not_exists {
            check(&args.name, result.error_code, result.error_message.as_deref())?;
        }
    }
    Ok(())
}

/// Says what a topic has, for those who are about to delete it.
async fn content(address: &NodeAddress, name: &str) -> Result<String, Failure> {
    let partitions = describe(address, name).await?;
    let records = partitions.iter().map(|one| one.log_end.saturating_sub(one.log_start));
    let records = records.fold(0, i64::saturating_add);
    Ok(format!("{name} has {} partitions with up to {records} records", partitions.len()))
}

async fn delete(address: &NodeAddress, name: &str) -> Result<(), Failure> {
    let request = DeleteTopicsRequest::default()
        .with_topic_names(vec![topic_name(name)])
        .with_timeout_ms(CHANGE_TIMEOUT_MS);
    let response = address.broker().await?.call(version::DELETE_TOPICS, &request).await;
    for result in response?.responses {
        check(name, result.error_code, result.error_message.as_deref())?;
    }
    Ok(())
}

async fn describe(address: &NodeAddress, name: &str) -> Result<Vec<DescribedPartition>, Failure> {
    let mut client = address.broker().await?;
    let leaders = leaders(&mut client, name).await?;
    let log_starts = offsets(&mut client, name, leaders.keys(), EARLIEST).await?;
    let log_ends = offsets(&mut client, name, leaders.keys(), LATEST).await?;
    let offset = |offsets: &BTreeMap<i32, i64>, partition| offsets.get(&partition).copied();
    let described = leaders.into_iter().map(|(partition, leader)| DescribedPartition {
        partition,
        leader,
        log_start: offset(&log_starts, partition).unwrap_or(-1),
        log_end: offset(&log_ends, partition).unwrap_or(-1),
    });
    Ok(described.collect())
}

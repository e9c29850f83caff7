//! `ottla topic list` and `describe`.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::Args;
use kafka_protocol::messages::MetadataRequest;
use ottla_admin::api::TopicDependent;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::output::cell;
use ottla_cli_kit::output::{
    OutputFormat, counted, print, print_error, print_json, print_json_with, print_rows,
};
use ottla_cli_kit::runtime::block_on;
use ottla_cli_kit::target::NodeAddress;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::tags::{TagFilter, tagged_topics};
use ottla_client::topics::{
    METADATA_VERSION, TopicConfigValue, TopicPlacement, offset_ranges, visible_configs,
};
use serde::Serialize;

use super::TopicArg;
use super::dependents::dependents;
use super::storage::describe_storage;
use crate::cli::storage::StorageArgs;

/// The configs that decide when records are deleted. They are shown even with their defaults.
const RETENTION_CONFIGS: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];

/// What `ottla topic describe` shows.
#[derive(Clone, Debug, Args)]
pub struct DescribeTopicArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Show every config [default: those that are set, and those of retention]
    #[arg(short, long, alias = "all", conflicts_with = "storage")]
    all_configs: bool,
    /// Show storage use by merge level instead, and the holders that keep records from retention.
    ///
    /// The level is the number of merges that the records have been through. An extent is a
    /// contiguous range of one partition's records inside an object. Dead bytes belong to
    /// deleted records whose object still holds live ones.
    #[arg(long)]
    storage: bool,
    #[command(flatten)]
    args: StorageArgs,
}

/// A topic in a list.
#[derive(Debug, Serialize)]
struct ListedTopic {
    name: String,
    partitions: usize,
}

/// A described topic without its partitions.
#[derive(Debug, Serialize)]
struct TopicOverview {
    name: String,
    /// As Kafka's tools and clients print it.
    id: String,
    /// The same id, as Ottla's logs and `object inspect` print it.
    uuid: String,
    configs: Vec<NamedTopicConfig>,
    /// Null if they are unknown.
    dependents: Option<Vec<TopicDependent>>,
}

#[derive(Debug, Serialize)]
struct NamedTopicConfig {
    name: String,
    #[serde(flatten)]
    config: TopicConfigValue,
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

/// Prints all topics but internal ones.
pub async fn list(
    tags: &[TagFilter],
    NodeArgs { address, output }: &NodeArgs,
) -> Result<(), Failure> {
    let request = MetadataRequest::default().with_topics(None);
    let mut broker = address.broker().await?;
    let topics = broker.call(METADATA_VERSION, &request).await?.topics.into_iter();
    let topics = topics.filter(|topic| !topic.is_internal).map(|topic| ListedTopic {
        name: topic.name.map(|name| name.to_string()).unwrap_or_default(),
        partitions: topic.partitions.len(),
    });
    let mut topics: Vec<_> = topics.collect();
    if !tags.is_empty() {
        let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        let tagged = tagged_topics(&mut ClusterClient::open(broker).await?, &names, tags).await?;
        if tagged.hidden > 0 {
            let hidden = counted(tagged.hidden, "topic");
            print_error(&format!("note: {hidden} left out, because tags need DESCRIBE_CONFIGS"));
        }
        topics.retain(|topic| tagged.matching.contains(&topic.name));
    }
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    if *output == OutputFormat::Json {
        return print_json("Topic", &topics);
    }
    let row = |topic: &ListedTopic| [topic.name.clone(), topic.partitions.to_string()];
    print_rows(["TOPIC", ">PARTITIONS"], topics.iter().map(row))
}

/// Prints one topic.
pub fn describe(args: &DescribeTopicArgs) -> Result<(), Failure> {
    let (name, StorageArgs { output, target }) = (args.topic.name(), &args.args);
    if args.storage {
        return describe_storage(name, *output, target);
    }
    let (topic, partitions) = block_on(read(&target.as_address(), name, args.all_configs))?;
    if *output == OutputFormat::Json {
        return print_json_with("Partition", &partitions, "topic", &topic);
    }
    let TopicOverview { name, id, uuid, configs, dependents } = topic;
    let overview = [name, id, uuid, partitions.len().to_string()];
    print_rows(["TOPIC", "ID", "UUID", ">PARTITIONS"], [overview].into_iter())?;
    print("\n")?;
    let row = |NamedTopicConfig { name, config }| [name, cell(config.value), config.source.into()];
    print_rows(["CONFIG", "VALUE", "SOURCE"], configs.into_iter().map(row))?;
    print("\n")?;
    if let Some(dependents) = dependents.filter(|dependents| !dependents.is_empty()) {
        let row = |one: TopicDependent| [one.kind, cell(one.name), one.relation];
        print_rows(["USED-BY", "NAME", "HOW"], dependents.into_iter().map(row))?;
        print("\n")?;
    }
    let row = |one: &DescribedPartition| {
        [one.partition.into(), one.leader.into(), one.log_start, one.log_end]
            .map(|number: i64| number.to_string())
    };
    print_rows([">PARTITION", ">LEADER", ">LOG-START", ">LOG-END"], partitions.iter().map(row))
}

async fn read(
    address: &NodeAddress,
    name: &str,
    all_configs: bool,
) -> Result<(TopicOverview, Vec<DescribedPartition>), Failure> {
    let mut client = ClusterClient::open(address.broker().await?).await?;
    let layout = TopicPlacement::read(&mut client, name).await?;
    let ranges = offset_ranges(&mut client, name, &layout.select(&[])?).await?;
    let partitions = layout.leaders.iter().zip(ranges.values());
    let partitions = partitions.map(|((&partition, &leader), range)| DescribedPartition {
        partition,
        leader,
        log_start: range.start,
        log_end: range.end,
    });
    let configs = visible_configs(&mut client, name).await?;
    if configs.is_empty() {
        print_error("note: the configs need DESCRIBE_CONFIGS on the topic");
    }
    let configs = configs.into_iter().filter(|(name, config)| {
        all_configs || config.source != "default" || RETENTION_CONFIGS.contains(&name.as_str())
    });
    let topic = TopicOverview {
        name: name.to_owned(),
        id: URL_SAFE_NO_PAD.encode(layout.id.0.to_be_bytes()),
        uuid: layout.id.to_string(),
        configs: configs.map(|(name, config)| NamedTopicConfig { name, config }).collect(),
        dependents: dependents(address, name).await.map(|list| list.items),
    };
    Ok((topic, partitions.collect()))
}

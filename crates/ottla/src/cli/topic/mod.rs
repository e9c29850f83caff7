//! `ottla topic`: the topics of a running cluster, over the Kafka protocol.
//!
//! Each command has a file. `position` and `change` also serve `ottla group`.

mod alter;
pub mod change;
mod consume;
mod create;
mod decode;
mod delete;
mod dependents;
mod describe;
mod encode;
mod last_records;
mod lines;
pub mod position;
mod produce;
mod purge;
mod record_format;
mod storage;
mod trim;

use alter::{AddPartitionsArgs, AlterTopicArgs};
use clap::{Args, Subcommand};
use consume::ConsumeArgs;
use create::CreateTopicArgs;
use delete::DeleteTopicArgs;
use describe::DescribeTopicArgs;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::Failure;
use ottla_client::tags::TagFilter;
use produce::ProduceArgs;
use purge::PurgeArgs;
use trim::TrimTopicArgs;

/// The examples in the help of `ottla topic`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla topic", &["ottla topic list", "ottla topic create payments --partitions 12"]),
    (
        "ottla topic list",
        &[
            "ottla topic list",
            "ottla topic list -o json --bootstrap 10.0.0.1:9092",
            "ottla topic alter orders --set ottla.tag.team=shop && ottla topic list --tag team=shop",
        ],
    ),
    (
        "ottla topic create",
        &[
            "ottla topic create payments --partitions 12",
            "ottla topic create events --config retention.ms=86400000 --bootstrap 10.0.0.1:9092",
            "ottla topic create payments --partitions 12 --if-not-exists --dry-run",
        ],
    ),
    (
        "ottla topic describe",
        &[
            "ottla topic describe orders",
            "ottla topic describe orders --all-configs -o json --bootstrap 10.0.0.1:9092",
            "ottla topic describe orders --storage --config ottla.toml",
        ],
    ),
    (
        "ottla topic alter",
        &[
            "ottla topic alter orders --set retention.ms=86400000",
            "ottla topic alter orders --delete-config retention.ms --dry-run",
        ],
    ),
    (
        "ottla topic add-partitions",
        &[
            "ottla topic add-partitions orders --num 3 --dry-run",
            "ottla topic add-partitions orders --total 12",
        ],
    ),
    (
        "ottla topic trim",
        &[
            "ottla topic trim orders --to 7d --dry-run",
            "ottla topic trim orders --partition 0 --to 5 --yes",
            "ottla topic trim orders --to end --yes",
        ],
    ),
    (
        "ottla topic delete",
        &["ottla topic delete orders --dry-run", "ottla topic delete orders --yes"],
    ),
    (
        "ottla topic purge",
        &["ottla topic purge --config ottla.toml", "ottla topic purge orders --config ottla.toml"],
    ),
    (
        "ottla topic produce",
        &[
            "ottla topic create greetings --if-not-exists && echo hello | ottla topic produce greetings",
            "ottla topic produce orders --key-separator : < orders.txt",
            "echo hello | ottla topic produce orders --header source=shop --header trace=7",
            r#"echo '{"id": 1}' | ottla topic produce orders --encode"#,
        ],
    ),
    (
        "ottla topic consume",
        &[
            "ottla topic consume orders --exit",
            "ottla topic consume orders --last 10 --print-key --print-headers",
            "ottla topic consume orders --from 15m --exit -o json",
            "ottla topic consume orders --partition 0 --from 2 --count 1",
            "ottla topic consume orders --last 10 --decode",
            "ottla cut create evening && ottla topic consume orders --until-cut evening",
        ],
    ),
];

/// The commands about topics.
#[derive(Debug, Subcommand)]
pub enum TopicCommand {
    /// List all topics.
    List {
        /// Only topics with this tag, which is the config `ottla.tag.KEY`; repeatable.
        #[arg(long, value_name = "KEY[=VALUE]")]
        tag: Vec<TagFilter>,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Create a topic.
    Create(CreateTopicArgs),
    /// Show a topic's id, configs and partitions, or its storage use.
    Describe(DescribeTopicArgs),
    /// Set or delete configs of a topic; the others stay.
    Alter(AlterTopicArgs),
    /// Add partitions to a topic; they cannot be removed.
    AddPartitions(AddPartitionsArgs),
    /// Permanently delete the records before a position; asks for confirmation.
    Trim(TrimTopicArgs),
    /// Permanently delete a topic and its records; asks for confirmation.
    Delete(DeleteTopicArgs),
    /// Remove the bytes of all deleted, expired and compacted records from the object store now.
    ///
    /// Topics share objects, so this covers the whole cluster, deleted topics included. The command
    /// waits until the bytes are gone, which takes at least `sweep.condemned_delay`. If some may remain,
    /// it names the place and exits with 3.
    Purge(PurgeArgs),
    /// Produce each line of standard input as one record to an existing topic.
    ///
    /// Byte order marks and carriage returns at line ends are dropped, and UTF-16 is converted to
    /// UTF-8. The command stops at the first line that it cannot store, and reports which lines
    /// are stored.
    ///
    /// With --encode or a schema, each line is JSON: Avro's JSON encoding, Protobuf's JSON mapping,
    /// or a document of the JSON Schema. Records get the schema's id, as from Confluent's serializers.
    Produce(ProduceArgs),
    /// Print a topic's records and wait for new ones.
    ///
    /// A pipe receives the exact bytes; a terminal shows control characters as escapes. JSON
    /// output is lossless: `headerList` has every header, and `keyBase64` and `valueBase64` hold
    /// bytes that are not UTF-8. With --timeout, the command ends after that time without a record.
    /// Records of aborted and open transactions are not printed.
    ///
    /// With --decode, keys and values are JSON, by the schemas that they name. JSON output then
    /// also has `keyDecoded` and `valueDecoded`, or `keyError` and `valueError`. A record that
    /// cannot be decoded gets a warning, and is printed as it is.
    Consume(ConsumeArgs),
}

/// The topic of a command: an argument, or a flag as in Kafka's scripts and kcat.
#[derive(Clone, Debug, Args)]
struct TopicArg {
    /// Topic name; `--topic NAME` works too.
    #[arg(required = true)]
    name: Option<String>,
    /// Topic name, in place of the argument.
    #[arg(short, long, value_name = "NAME", conflicts_with = "name", hide = true)]
    topic: Option<String>,
}

impl TopicArg {
    fn name(&self) -> &str {
        self.name.as_deref().or(self.topic.as_deref()).unwrap_or_default()
    }
}

/// Runs a command about topics.
pub fn run_topic(command: &TopicCommand) -> Result<(), Failure> {
    match command {
        TopicCommand::List { tag, node } => block_on(describe::list(tag, node)),
        TopicCommand::Create(args) => block_on(create::create(args)),
        TopicCommand::Describe(args) => describe::describe(args),
        TopicCommand::Alter(args) => block_on(alter::alter(args)),
        TopicCommand::AddPartitions(args) => block_on(alter::add_partitions(args)),
        TopicCommand::Trim(args) => block_on(trim::trim(args)),
        TopicCommand::Delete(args) => block_on(delete::delete(args)),
        TopicCommand::Purge(args) => purge::purge(args),
        TopicCommand::Produce(args) => block_on(produce::produce(args)),
        TopicCommand::Consume(args) => block_on(consume::consume(args)),
    }
}

//! `ottla bench`: throughput and latency of any Kafka cluster.
//!
//! A run writes only to a topic of its own, which it deletes. So it cannot put its records among an application's.

mod load;
mod report;

use std::time::Duration;

use clap::{Args, Subcommand, value_parser};
use ottla_cli_kit::args::{DURATION, NodeArgs, duration};
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::print_error;
use ottla_cli_kit::runtime::block_on;
use ottla_cli_kit::signals::Signals;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::topic_changes::{WantedTopic, create_topic, delete_topic};
use ottla_config::parse_size;
use ottla_env::Random;

use self::load::BenchTopic;
use self::report::{BenchResult, print_results};
use crate::program::DEVELOPMENT_BUILD_WARNING;

/// The longest run. The records of one that is killed expire after twice this time.
const DURATION_MAX: Duration = Duration::from_secs(3_600);

/// The examples in the help of `ottla bench`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla bench", &["ottla bench e2e --rate 1000 --duration 2s"]),
    ("ottla bench produce", &["ottla bench produce --rate 5000 --record-size 200 --duration 2s"]),
    (
        "ottla bench consume",
        &["ottla bench consume --rate 5000 --duration 2s", "ottla bench consume --topic orders"],
    ),
    (
        "ottla bench end-to-end",
        &["ottla bench end-to-end --rate 100 --partitions 1 --duration 2s -o json"],
    ),
];

/// The benchmarks.
#[derive(Debug, Subcommand)]
pub enum BenchCommand {
    /// Measure throughput, and the time until records are acknowledged.
    Produce(BenchArgs),
    /// Measure the throughput of a read from the start: of a topic that the command fills first, or of yours.
    Consume {
        /// Read this existing topic instead. No offset is committed.
        #[arg(long, short = 't')]
        topic: Option<String>,
        #[command(flatten)]
        args: BenchArgs,
    },
    /// Produce and consume at once, and measure the time from the producer to the consumer.
    #[command(name = "end-to-end", visible_alias = "e2e")]
    EndToEnd(BenchArgs),
}

/// The load of a benchmark.
#[derive(Debug, Args)]
pub struct BenchArgs {
    /// Length of the run, at most an hour.
    #[arg(long, value_name = DURATION, value_parser = duration, default_value = "10s")]
    duration: Duration,
    /// Records per second of all producers; latency then includes the wait behind slow requests [default: unlimited].
    #[arg(long, value_name = "RECORDS", value_parser = value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Size of a record's value, which does not compress.
    #[arg(long, value_name = "SIZE", value_parser = size, default_value = "1KiB")]
    record_size: usize,
    /// Largest batch.
    #[arg(long, value_name = "SIZE", value_parser = size, default_value = "512KiB")]
    batch_size: usize,
    /// Partitions of the topic.
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(i32).range(1..=256), default_value = "8")]
    partitions: i32,
    /// Idempotent producers with `acks=all`. Each has one partition, and one request in flight.
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(i32).range(1..=512), default_value = "16")]
    producers: i32,
    /// Config of the topic; repeatable.
    #[arg(long, value_name = "NAME=VALUE", value_parser = config)]
    topic_config: Vec<(String, String)>,
    #[command(flatten)]
    node: NodeArgs,
}

fn size(text: &str) -> Result<usize, String> {
    let bytes = text.parse().ok().or_else(|| Some(parse_size(text).ok()?.as_usize()));
    bytes
        .filter(|bytes| (8..=8 << 20).contains(bytes))
        .ok_or_else(|| "expected a size from 8 to 8MiB".to_owned())
}

fn config(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// Runs a benchmark.
pub fn run_bench(command: &BenchCommand) -> Result<(), Failure> {
    let (BenchCommand::Produce(args)
    | BenchCommand::EndToEnd(args)
    | BenchCommand::Consume { args, .. }) = command;
    if args.duration.is_zero() || args.duration > DURATION_MAX {
        return Err(Failure::of_usage("--duration must be above 0, and at most 1h"));
    }
    block_on(async {
        let mut client = ClusterClient::open(args.node.address.announced_broker().await?).await?;
        if let Some(warning) = DEVELOPMENT_BUILD_WARNING {
            print_error(warning);
        }
        if let BenchCommand::Consume { topic: Some(topic), .. } = command {
            let result = BenchTopic::new(&client, topic, args).consume_stored().await?;
            return print_results(&[result], args.node.output);
        }
        let mut signals = Signals::watch().map_err(Failure::new)?;
        let name = create_own_topic(&mut client, args).await?;
        let measured = tokio::select! {
            biased;
            signal = signals.next() => Err(Failure::new(format!("{signal}: the benchmark was cancelled"))),
            results = Box::pin(measure(command, BenchTopic::new(&client, &name, args))) => results,
        };
        let printed = measured.and_then(|results| print_results(&results, args.node.output));
        let deleted = delete_topic(&mut client, &name).await;
        let remains = Vec::from_iter(
            deleted.err().map(|failure| format!("the topic {name} remains: {failure}")),
        );
        printed.and(Failure::if_partial(&remains))
    })
}

async fn create_own_topic(client: &mut ClusterClient, args: &BenchArgs) -> Result<String, Failure> {
    let mut configs = std::collections::BTreeMap::from([
        ("cleanup.policy".to_owned(), "delete".to_owned()),
        ("retention.ms".to_owned(), (2 * DURATION_MAX).as_millis().to_string()),
    ]);
    configs.extend(args.topic_config.iter().cloned());
    let name = format!("ottla-bench-{:016x}", Random::system().u64());
    let topic = WantedTopic {
        name,
        partitions: args.partitions,
        replication_factor: -1,
        configs: configs.into_iter().collect(),
    };
    if !create_topic(client, &topic, false).await? {
        return Err(Failure::new(format!("topic {} exists; rerun the command", topic.name)));
    }
    print_error(&format!("writing to the temporary topic {} for {:?}", topic.name, args.duration));
    Ok(topic.name)
}

async fn measure(
    command: &BenchCommand,
    topic: BenchTopic<'_>,
) -> Result<Vec<BenchResult>, Failure> {
    let mut results = topic.produce(matches!(command, BenchCommand::EndToEnd(_))).await?;
    if let BenchCommand::Consume { .. } = command {
        results.push(topic.consume_stored().await?);
    }
    Ok(results)
}

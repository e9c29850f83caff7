//! The move of a large cluster in another region: the time of the copy, of `link verify` and of `link promote`.
//!
//! The source is an idle node behind a round trip of 100 ms. It has a topic for every 160 records of the load, so 5,000 by
//! default. Each topic has ten partitions, two of them with records, and a group that has read all ten to their ends.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::offset_fetch_response::OffsetFetchResponseGroup;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    CreateTopicsRequest, OffsetCommitRequest, OffsetFetchRequest, ProduceRequest,
};
use ottla_env::Clock;
use ottla_tests::member::group_id;
use ottla_tests::node_network::NodeNetwork;
use ottla_tests::ottla::{Ottla, binary};
use ottla_tests::raw::{RawClient, topic_name, version};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, process, topic};
use serde_json::Value;
use tokio::process::Command;
use tokio::time::Instant;

use crate::Bench;
use crate::side::Side;
use crate::targets::link::{DISTANT_COPY, DISTANT_PROMOTE, DISTANT_VERIFY};

const ONE_WAY: Duration = Duration::from_millis(50);
const PARTITIONS: i32 = 10;
/// The first partitions of each topic, which have records.
const FILLED_PARTITIONS: i32 = 2;
/// The records of each of those.
const PARTITION_RECORDS: usize = 80;
const RECORD_BYTES: usize = 100;
/// The topics or groups that the benchmark writes or reads at a time.
const NAMES_AT_ONCE: usize = 100;
/// The first version of OffsetFetch with several groups.
const OFFSET_FETCH_OF_GROUPS: i16 = 8;
const STEP_TIME_MAX: Duration = Duration::from_secs(600);

pub async fn run(bench: &mut Bench) -> Result<()> {
    let scratch = Scratch::new("bench-link-switch-source")?;
    let mut network = NodeNetwork::with_delays([((0, 1), ONE_WAY), ((1, 0), ONE_WAY)].into());
    let listener = network.client_listener(1, 0)?;
    let mut source = Ottla::new(&scratch, "source")?.serves_at(listener.advertised);
    source.set_kafka_port(listener.bound.port());
    source.start().await?;
    let topics = bench.records.div_ceil(FILLED_PARTITIONS as u64 * PARTITION_RECORDS as u64);
    // A topic and its group have the same name.
    let names: Vec<String> = (0..topics).map(|number| format!("service-{number}")).collect();
    let mut client = RawClient::connect(&listener.bound.to_string()).await?;
    for some in names.chunks(NAMES_AT_ONCE) {
        create_topics(&mut client, some).await?;
        write_records(&mut client, some).await?;
        commit_ends(&mut client, some).await?;
    }
    for run in 1..=bench.runs {
        for side in bench.binaries_in(run) {
            println!("link-switch, run {run} of {}", bench.runs);
            measure_move(bench, side, &source.bootstrap(), &names).await?;
        }
    }
    drop((source, network));
    scratch.done();
    Ok(())
}

/// Moves the source to a fresh node.
async fn measure_move(bench: &mut Bench, side: Side, source: &str, names: &[String]) -> Result<()> {
    let scratch = Scratch::new("bench-link-switch-mirror")?;
    let mut mirror = side.node(&scratch)?;
    mirror.start().await?;

    let begin = Instant::now();
    link(side, &mirror, &format!("create bench --source {source}")).await?;
    until_groups_are_at_ends(&mirror, names).await?;
    bench.report.add(DISTANT_COPY, side, begin.elapsed().as_secs_f64());

    let begin = Instant::now();
    link(side, &mirror, "verify bench").await?;
    bench.report.add(DISTANT_VERIFY, side, begin.elapsed().as_secs_f64());

    let begin = Instant::now();
    let promotion = link(side, &mirror, "promote bench --yes").await?;
    bench.report.add(DISTANT_PROMOTE, side, begin.elapsed().as_secs_f64());
    let switched = promotion["switched"].as_array().map_or(0, Vec::len);
    ensure!(switched == names.len(), "{switched} of {} topics are switched", names.len());
    drop(mirror);
    scratch.done();
    Ok(())
}

/// The report of `ottla link` with arguments that spaces separate. It may take longer than [`Ottla::ask`] allows.
async fn link(side: Side, node: &Ottla, arguments: &str) -> Result<Value> {
    let mut command = Command::new(side.binary().map_or_else(binary, Ok)?);
    command.arg("link").args(arguments.split(' ')).arg("--json");
    command.arg("--admin").arg(format!("127.0.0.1:{}", node.admin_port()));
    let printed = process::run(command, STEP_TIME_MAX).await?;
    serde_json::from_str(&printed).with_context(|| format!("ottla link {arguments}: {printed}"))
}

fn log_end(partition: i32) -> i64 {
    if partition < FILLED_PARTITIONS { PARTITION_RECORDS as i64 } else { 0 }
}

async fn create_topics(client: &mut RawClient, names: &[String]) -> Result<()> {
    let topics = names.iter().map(|name| {
        CreatableTopic::default()
            .with_name(topic_name(name))
            .with_num_partitions(PARTITIONS)
            .with_replication_factor(-1)
    });
    let request = CreateTopicsRequest::default()
        .with_topics(topics.collect())
        .with_timeout_ms(SOON.as_millis() as i32);
    let response = client.call(version::CREATE_TOPICS, &request).await?;
    let refused = response.topics.iter().find(|topic| topic.error_code != 0);
    ensure!(refused.is_none(), "{refused:?}");
    Ok(())
}

async fn write_records(client: &mut RawClient, names: &[String]) -> Result<()> {
    let values = vec!["x".repeat(RECORD_BYTES); PARTITION_RECORDS];
    let batch = topic::batch(&values, Clock::system().now().0, None)?;
    let partition =
        |index| PartitionProduceData::default().with_index(index).with_records(Some(batch.clone()));
    let topics = names.iter().map(|name| {
        TopicProduceData::default()
            .with_name(topic_name(name))
            .with_partition_data((0..FILLED_PARTITIONS).map(partition).collect())
    });
    let request = ProduceRequest::default()
        .with_transactional_id(None)
        .with_acks(-1)
        .with_timeout_ms(topic::PRODUCE_TIMEOUT_MS)
        .with_topic_data(topics.collect());
    let response = client.call(version::PRODUCE, &request).await?;
    let mut results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let refused = results.find(|result| result.error_code != 0);
    ensure!(refused.is_none(), "{refused:?}");
    Ok(())
}

async fn commit_ends(client: &mut RawClient, names: &[String]) -> Result<()> {
    let partition = |index| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(index)
            .with_committed_offset(log_end(index))
    };
    for name in names {
        let topic = OffsetCommitRequestTopic::default()
            .with_name(topic_name(name))
            .with_partitions((0..PARTITIONS).map(partition).collect());
        let request = OffsetCommitRequest::default()
            .with_group_id(group_id(name))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic]);
        client.send(version::OFFSET_COMMIT, &request).await?;
    }
    for name in names {
        let response = client.receive::<OffsetCommitRequest>().await?;
        let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
        ensure!(results.all(|result| result.error_code == 0), "{name}: {response:?}");
    }
    Ok(())
}

/// A group's offset never passes the copied records, so this also waits for those. Unlike `link status`, it does not
/// load the source.
async fn until_groups_are_at_ends(mirror: &Ottla, names: &[String]) -> Result<()> {
    let mut client = RawClient::connect(&mirror.bootstrap()).await?;
    let wait = Wait::new("the offsets of all groups", STEP_TIME_MAX);
    for some in names.chunks(NAMES_AT_ONCE) {
        let groups = some.iter().map(|name| {
            OffsetFetchRequestGroup::default().with_group_id(group_id(name)).with_topics(None)
        });
        let request = OffsetFetchRequest::default().with_groups(groups.collect());
        loop {
            let response = client.call(OFFSET_FETCH_OF_GROUPS, &request).await?;
            if response.groups.iter().filter(|group| is_at_ends(group)).count() == some.len() {
                break;
            }
            wait.pause().await?;
        }
    }
    Ok(())
}

fn is_at_ends(group: &OffsetFetchResponseGroup) -> bool {
    let offsets = group.topics.iter().flat_map(|topic| &topic.partitions);
    let ends = offsets.filter(|offset| offset.committed_offset == log_end(offset.partition_index));
    ends.count() == PARTITIONS as usize
}

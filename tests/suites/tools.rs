//! Kafka's own shell tools in their normal uses.
//!
//! Each check runs on a server of its own. One test runs all of them on one Apache Kafka: what fails there is a fault
//! of the check. With `OTTLA_TESTS_AGAINST=kafka` every test runs on a Kafka of its own.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, GroupId, MetadataRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use ottla_env::delay;
use ottla_tests::driver::{Client, Write};
use ottla_tests::kafka::Kafka;
use ottla_tests::kafka_tools::KafkaTools;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::real_clients::CLOSED_WITHIN;
use ottla_tests::server::Server;
use ottla_tests::wait::{SOON, within};
use ottla_tests::{Scratch, topic};
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use serde_json::Value;
use tokio::time::Instant;

const PARTITIONS: u64 = 2;
const RECORDS: u64 = 100;

/// Runs a check on a new server.
async fn on_new_server(
    test: &str,
    check: impl AsyncFnOnce(&Scratch, &mut KafkaTools) -> Result<()>,
) -> Result<()> {
    let scratch = Scratch::new(test)?;
    let server = Server::start(&scratch).await?;
    let mut tools = prepare(&server.bootstrap()).await?;
    check(&scratch, &mut tools).await?;
    scratch.done();
    Ok(())
}

/// Creates the topic `orders` with its records. Returns the tools for this server.
async fn prepare(bootstrap: &str) -> Result<KafkaTools> {
    topic::create(bootstrap, "orders", PARTITIONS as i32).await?;
    let write = Write {
        bootstrap,
        topic: "orders",
        partitions: PARTITIONS,
        count: RECORDS,
        seed: 1,
        codec: "none",
        idempotent: true,
        pause: Duration::ZERO,
    };
    Client::Rdkafka.produce(&write).await?;
    KafkaTools::start(bootstrap)
}

/// A member of the group `readers` that reads and commits all records. It stays a member.
async fn join(bootstrap: &str, protocol: &str) -> Result<BaseConsumer> {
    let mut config = ClientConfig::new();
    config.set("group.protocol", protocol);
    config.set("bootstrap.servers", bootstrap).set("group.id", "readers");
    config.set("auto.offset.reset", "earliest").set("enable.auto.commit", "false");
    let member: BaseConsumer = config.create()?;
    let joined = ottla_env::spawn_blocking(move || {
        member.subscribe(&["orders"])?;
        let begin = Instant::now();
        let mut seen = 0;
        while seen < RECORDS {
            ensure!(begin.elapsed() < SOON, "{seen} records in {SOON:?}");
            if let Some(message) = member.poll(Duration::from_millis(100)) {
                message?;
                seen += 1;
            }
        }
        member.commit_consumer_state(CommitMode::Sync)?;
        Ok(member)
    });
    within("the first commit of a member", 2 * SOON, joined).await??
}

/// Closes a consumer, which waits for its coordinator.
async fn leave(member: BaseConsumer) -> Result<()> {
    let left = ottla_env::spawn_blocking(move || drop(member));
    Ok(within("a member to leave", CLOSED_WITHIN, left).await??)
}

#[tokio::test]
async fn topics_and_records() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    on_new_server("tools-topics", async |scratch, tools| check_topics(scratch, tools).await).await
}

async fn check_topics(scratch: &Scratch, tools: &mut KafkaTools) -> Result<()> {
    write_and_read(scratch, tools).await?;
    let create = "--create --topic bills --partitions 3 --config retention.ms=60000";
    tools.expect("topics", create, &["Created topic bills."]).await?;
    tools.expect("topics", "--list", &["bills", "orders"]).await?;
    let described =
        ["PartitionCount: 3", "ReplicationFactor: 1", "retention.ms=60000", "Leader: 1"];
    tools.expect("topics", "--describe --topic bills", &described).await?;
    tools.expect("topics", "--alter --topic bills --partitions 5", &[]).await?;
    tools.expect("topics", "--describe --topic bills", &["PartitionCount: 5"]).await?;
    let again = tools.run("topics", create).await?;
    ensure!(again.status == 1 && again.text.contains("Topic 'bills' already exists."), "{again:?}");
    tools.expect("topics", "--delete --topic bills", &[]).await?;

    let ends = ["orders:0:50", "orders:1:50"];
    tools.expect("get-offsets", "--topic orders", &ends).await?;
    let offsets = scratch.path().join("offsets.json");
    let wanted = r#"{"partitions":[{"topic":"orders","partition":0,"offset":10}],"version":1}"#;
    std::fs::write(&offsets, wanted)?;
    let delete = format!("--offset-json-file {}", offsets.display());
    tools.expect("delete-records", &delete, &["partition: orders-0 low_watermark: 10"]).await?;
    tools.expect("get-offsets", "--topic orders --time earliest", &["orders:0:10"]).await
}

/// The tools that write and read records. Each reads what the one before it wrote.
async fn write_and_read(scratch: &Scratch, tools: &mut KafkaTools) -> Result<()> {
    for topic in ["fruit", "numbers", "filled"] {
        tools.output("topics", &format!("--create --topic {topic} --partitions 1")).await?;
    }
    let lines = scratch.path().join("lines.txt");
    std::fs::write(&lines, "apple:1\nbanana:2\n")?;
    let keys = "--reader-property parse.key=true --reader-property key.separator=:";
    let produce = format!("--topic fruit {keys} < {}", lines.display());
    tools.output("console-producer", &produce).await?;
    let shown = "--formatter-property print.key=true --formatter-property print.offset=true";
    let consume = format!("--topic fruit --from-beginning --max-messages 2 {shown}");
    let fruit = ["Offset:0 apple 1", "Offset:1 banana 2", "Processed a total of 2 messages"];
    tools.expect("console-consumer", &consume, &fruit).await?;

    produce_verifiably(tools).await?;
    let consume = "--topic numbers --group-id counters --max-messages 100 --reset-policy earliest";
    let consumed =
        ["\"name\":\"records_consumed\"", "\"maxOffset\":99", "\"offset\":100}],\"success\":true"];
    tools.expect("verifiable-consumer", consume, &consumed).await?;

    let produce = "--topic filled --num-records 1000 --record-size 100 --throughput -1";
    tools.expect("producer-perf-test", produce, &["1000 records sent"]).await?;
    let consume = "--topic filled --num-records 1000 --timeout 60000";
    tools.expect("consumer-perf-test", consume, &[", 1000, "]).await
}

/// The tool names each acknowledged record, and sums up when its process ends.
async fn produce_verifiably(tools: &KafkaTools) -> Result<()> {
    let produce = "--topic numbers --max-messages 100";
    let produced = tools.output_to_the_end("verifiable-producer", produce).await?;
    let event = |line: &str| serde_json::from_str::<Value>(line).with_context(|| line.to_owned());
    let events = produced.lines().map(event).collect::<Result<Vec<_>>>()?;
    let named = |name: &'static str| events.iter().filter(move |event| event["name"] == name);
    let offsets = named("producer_send_success").filter_map(|event| event["offset"].as_i64());
    ensure!(offsets.eq(0..100_i64), "{produced}");
    let summary = named("tool_data").next().context("no summary")?;
    ensure!(summary["sent"] == 100 && summary["acked"] == 100, "{summary}");
    Ok(())
}

/// A group with a member is shown with its type and state, and cannot be deleted.
async fn check_group_in_use(tools: &mut KafkaTools, kind: &str, state: &str) -> Result<()> {
    let group = "consumer-groups";
    let listed = format!("readers {kind} Stable");
    tools.expect(group, "--list --state --type", &[&listed]).await?;
    tools.expect("groups", "--list", &[&format!("readers {kind} consumer")]).await?;
    tools.expect(group, "--describe --group readers", &["readers orders 0 50 50 0"]).await?;
    tools.expect(group, "--describe --group readers --state", &[state]).await?;
    tools.expect(group, "--describe --group readers --members", &["rdkafka"]).await?;
    let delete = tools.run(group, "--delete --group readers").await?;
    ensure!(delete.text.contains("GroupNotEmptyException"), "{delete:?}");
    let delete = tools.run(group, "--delete-offsets --group readers --topic orders").await?;
    ensure!(delete.text.contains("is actively subscribed"), "{delete:?}");
    Ok(())
}

#[tokio::test]
async fn groups_and_their_offsets() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    on_new_server("tools-groups", async |_, tools| check_classic_group(tools).await).await
}

async fn check_classic_group(tools: &mut KafkaTools) -> Result<()> {
    let member = join(tools.bootstrap(), "classic").await?;
    check_group_in_use(tools, "Classic", "Stable").await?;
    leave(member).await?;

    let group = "consumer-groups";
    let reset = "--reset-offsets --group readers --topic orders --to-earliest --execute";
    tools.expect(group, reset, &["readers orders 0 0", "readers orders 1 0"]).await?;
    tools.expect(group, "--describe --group readers", &["readers orders 0 0 50 50"]).await?;
    let delete = "--delete-offsets --group readers --topic orders:0";
    tools.expect(group, delete, &["orders 0 Successful"]).await?;
    let left = tools.output(group, "--describe --group readers").await?;
    ensure!(left.contains("orders") && !left.contains(" 0          0 "), "{left}");
    let deleted = "Deletion of requested consumer groups ('readers') was successful.";
    tools.expect(group, "--delete --group readers", &[deleted]).await?;
    let listed = tools.output(group, "--list").await?;
    ensure!(!listed.contains("readers"), "{listed}");
    Ok(())
}

#[tokio::test]
async fn groups_of_the_consumer_protocol() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    on_new_server("tools-consumers", async |_, tools| check_consumer_group(tools).await).await
}

/// The members speak the protocol of KIP-848.
async fn check_consumer_group(tools: &mut KafkaTools) -> Result<()> {
    let member = join(tools.bootstrap(), "consumer").await?;
    check_group_in_use(tools, "Consumer", "uniform Stable").await?;
    leave(member).await?;

    let group = "consumer-groups";
    let reset = "--reset-offsets --group readers --topic orders --to-earliest --execute";
    tools.expect(group, reset, &["readers orders 0 0", "readers orders 1 0"]).await?;
    let deleted = "Deletion of requested consumer groups ('readers') was successful.";
    tools.expect(group, "--delete --group readers", &[deleted]).await
}

#[tokio::test]
async fn the_cluster() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    on_new_server("tools-cluster", async |_, tools| check_cluster(tools).await).await
}

async fn check_cluster(tools: &mut KafkaTools) -> Result<()> {
    let metadata = MetadataRequest::default();
    let mut client = RawClient::connect(tools.bootstrap()).await?;
    let id = client.call(version::METADATA, &metadata).await?.cluster_id.context("no id")?;
    tools.expect("cluster", "cluster-id", &[&format!("Cluster ID: {}", &*id)]).await?;
    let broker = format!("1 {}", tools.bootstrap().replace(':', " "));
    tools.expect("cluster", "list-endpoints", &[&broker]).await?;
    tools.expect("broker-api-versions", "", &["(id: 1 rack: ", "OffsetDelete(47): 0"]).await?;
    let features = ["Feature: metadata.version", "SupportedMaxVersion: 1 FinalizedVersionLevel: 1"];
    tools.expect("features", "describe", &features).await?;
    let upgraded = ["group.version was upgraded to 1."];
    tools.expect("features", "upgrade --feature group.version=1", &upgraded).await?;
    let unknown = tools.run("features", "upgrade --feature group.version=99").await?;
    ensure!(unknown.status == 1, "{unknown:?}");
    let status = ["LeaderId: 1", "MaxFollowerLag: 0", "\"id\": 1"];
    tools.expect("metadata-quorum", "describe --status", &status).await?;
    tools.expect("metadata-quorum", "describe --replication", &["Leader"]).await?;
    let sizes = tools.output("log-dirs", "--describe --topic-list orders").await?;
    let has_size = |partition: u64| {
        let shown = format!("\"partition\":\"orders-{partition}\",\"size\":");
        sizes.split_once(&shown).is_some_and(|(_, size)| !size.starts_with('0'))
    };
    ensure!((0..PARTITIONS).all(has_size), "{sizes}");
    let producers = "describe-producers --topic orders --partition 0";
    tools.expect("transactions", producers, &["ProducerId", "None"]).await?;
    let elect = "--election-type preferred --topic orders --partition 0";
    tools.expect("leader-election", elect, &["Valid replica already elected"]).await?;
    let unregister = tools.run("cluster", "unregister --id 9").await?;
    ensure!(unregister.text.contains("not currently registered"), "{unregister:?}");
    Ok(())
}

/// The interval of heartbeats that the group's coordinator tells a member that joins; 0 with an error.
async fn heartbeat_interval(bootstrap: &str) -> Result<i32> {
    let text = StrBytes::from_static_str;
    let heartbeat = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text("readers")))
        .with_member_id(text("member"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![TopicName(text("orders"))]))
        .with_topic_partitions(Some(Vec::new()));
    Ok(RawClient::connect(bootstrap).await?.call(1, &heartbeat).await?.heartbeat_interval_ms)
}

#[tokio::test]
async fn configs_of_groups() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    on_new_server("tools-group-configs", async |_, tools| check_group_configs(tools).await).await
}

/// A group has timeouts of its own, also while it has members.
async fn check_group_configs(tools: &mut KafkaTools) -> Result<()> {
    let _member = join(tools.bootstrap(), "consumer").await?;
    ensure!(heartbeat_interval(tools.bootstrap()).await? == 5_000, "another default");
    let group = "--entity-type groups --entity-name readers";
    let set = "consumer.session.timeout.ms=50000,consumer.heartbeat.interval.ms=6000";
    let alter = format!("{group} --alter --add-config {set}");
    tools.expect("configs", &alter, &["Completed updating config for group readers."]).await?;
    let begin = Instant::now();
    while heartbeat_interval(tools.bootstrap()).await? != 6_000 {
        ensure!(begin.elapsed() < SOON, "members do not learn the interval");
        delay(Duration::from_millis(100)).await;
    }
    let shown = ["consumer.session.timeout.ms=50000", "consumer.heartbeat.interval.ms=6000"];
    tools.expect("configs", &format!("{group} --describe"), &shown).await?;
    let all = "--entity-type groups --describe";
    tools.expect("configs", all, &["Dynamic configs for group readers are:"]).await?;
    let short = format!("{group} --alter --add-config consumer.session.timeout.ms=10000");
    let refused = tools.run("configs", &short).await?;
    ensure!(refused.text.contains("InvalidConfigurationException"), "{refused:?}");
    Ok(())
}

#[tokio::test]
async fn configs_quotas_acls_and_reassignments() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    on_new_server("tools-configs", async |scratch, tools| check_configs(scratch, tools).await).await
}

async fn check_configs(scratch: &Scratch, tools: &mut KafkaTools) -> Result<()> {
    let topic = "--entity-type topics --entity-name orders";
    let alter = format!("{topic} --alter --add-config retention.ms=70000");
    tools.expect("configs", &alter, &["Completed updating config for topic orders."]).await?;
    tools.expect("configs", &format!("{topic} --describe"), &["retention.ms=70000"]).await?;
    let alter = "--entity-type brokers --entity-default --alter --add-config log.cleaner.threads=2";
    tools.expect("configs", alter, &["Completed updating default config for brokers"]).await?;
    let describe = "--entity-type brokers --entity-default --describe";
    tools.expect("configs", describe, &["log.cleaner.threads=2"]).await?;
    let alter =
        "--entity-type users --entity-name alice --alter --add-config producer_byte_rate=1000";
    tools.expect("configs", alter, &["Completed updating config for user alice."]).await?;
    let describe = "--entity-type users --entity-name alice --describe";
    tools.expect("configs", describe, &["producer_byte_rate=1000.0"]).await?;
    let alter = "--alter --name all --metrics org.apache.kafka. --interval 60000";
    tools.expect("client-metrics", alter, &[]).await?;
    tools.expect("client-metrics", "--list", &["all"]).await?;
    let described = ["interval.ms=60000", "metrics=org.apache.kafka."];
    tools.expect("client-metrics", "--describe --name all", &described).await?;
    tools.expect("client-metrics", "--delete --name all", &[]).await?;

    let acls = tools.run("acls", "--list").await?;
    ensure!(acls.text.contains("No Authorizer is configured"), "{acls:?}");

    let plan = scratch.path().join("plan.json");
    let wanted = r#"{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1]}]}"#;
    std::fs::write(&plan, wanted)?;
    let plan = format!("--reassignment-json-file {}", plan.display());
    let started = ["Successfully started partition reassignment for orders-0"];
    tools.expect("reassign-partitions", &format!("{plan} --execute"), &started).await?;
    let done = ["Reassignment of partition orders-0 is completed."];
    tools.expect("reassign-partitions", &format!("{plan} --verify"), &done).await?;
    tools.expect("reassign-partitions", "--list", &["No partition reassignments found."]).await
}

#[tokio::test]
#[ignore = "make test-long"]
async fn apache_kafka_passes_the_same_checks() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("tools-kafka")?;
    let kafka = Kafka::start_new(&scratch).await?;
    let mut tools = prepare(&kafka.bootstrap()).await?;
    tools.patience = SOON;
    check_cluster(&mut tools).await?;
    check_classic_group(&mut tools).await?;
    check_consumer_group(&mut tools).await?;
    check_group_configs(&mut tools).await?;
    // These delete records, which the groups read.
    check_topics(&scratch, &mut tools).await?;
    check_configs(&scratch, &mut tools).await?;
    scratch.done();
    Ok(())
}

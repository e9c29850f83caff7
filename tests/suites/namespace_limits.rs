//! The limits of namespaces refuse by name, and their use shows in findings, metrics and costs.

use anyhow::{Context, Result, ensure};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    GroupId, InitProducerIdRequest, OffsetCommitRequest, TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use ottla_env::Clock;
use ottla_tests::cluster::Cluster;
use ottla_tests::edge::OBJECT_VALUE_BYTES;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, topic_name, version};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, http, ports, topic};
use serde_json::Value;
use tokio::task::JoinSet;

const POLICY_VIOLATION: i16 = 44;
const GUARANTEE: &str = "ottla.guaranteed.produce.bytes.per.second";

/// Gives a broker a listener for the namespace `red`, and returns its address.
fn add_red_listener(broker: &mut Ottla) -> Result<String> {
    let address = format!("127.0.0.1:{}", ports::free()?);
    broker.set_env("OTTLA__KAFKA__LISTENERS", &format!("RED://{address}"));
    broker.set_env("OTTLA__KAFKA__LISTENER_NAMESPACES", "RED:red");
    Ok(address)
}

/// A node with the namespace `red`.
struct LimitedNode {
    node: Ottla,
    red: String,
}

impl LimitedNode {
    async fn start(scratch: &Scratch, limits: &[&str]) -> Result<Self> {
        // With the default interval, a test would mostly wait for observations.
        let mut node = Ottla::new(scratch, "ottla")?.env("OTTLA__MONITORING__INTERVAL", "1s");
        let red = add_red_listener(&mut node)?;
        node.start().await?;
        let flags: Vec<String> = limits.iter().map(|limit| format!(" --limit {limit}")).collect();
        node.ask(&format!("namespace create red{}", flags.concat())).await?;
        Ok(Self { node, red })
    }

    /// Waits until the output of a command has all these parts.
    async fn until_shown(&self, command: &str, parts: &[&str]) -> Result<()> {
        let wait = Wait::new("an output", SOON);
        loop {
            let text = self.node.ask(command).await.unwrap_or_else(|error| format!("{error:#}"));
            if parts.iter().all(|part| text.contains(part)) {
                return Ok(());
            }
            wait.pause().await.with_context(|| format!("{parts:?} in {text}"))?;
        }
    }

    /// The error of a command that must fail.
    async fn refusal(&self, command: &str) -> Result<String> {
        let error =
            self.node.ask(command).await.err().with_context(|| format!("{command} succeeds"))?;
        Ok(format!("{error:#}"))
    }
}

struct ProduceAnswer {
    code: i16,
    message: String,
    throttle_ms: i32,
}

async fn produce(bootstrap: &str, name: &str) -> Result<ProduceAnswer> {
    let batch = topic::batch(&["x".repeat(OBJECT_VALUE_BYTES)], 0, None)?;
    let request = topic::produce_request(name, 0, batch);
    let response = RawClient::connect(bootstrap).await?.call(version::PRODUCE, &request).await?;
    let partition = &response.responses[0].partition_responses[0];
    let message = partition.error_message.as_deref().unwrap_or_default().to_owned();
    Ok(ProduceAnswer {
        code: partition.error_code,
        message,
        throttle_ms: response.throttle_time_ms,
    })
}

async fn until_produce(
    bootstrap: &str,
    is_awaited: impl Fn(&ProduceAnswer) -> bool,
) -> Result<ProduceAnswer> {
    let wait = Wait::new("the answer to a produce", SOON);
    loop {
        let answer = produce(bootstrap, "orders").await?;
        if is_awaited(&answer) {
            return Ok(answer);
        }
        wait.pause().await.with_context(|| format!("{} {}", answer.code, answer.message))?;
    }
}

/// Commits an offset of the topic `orders`, and returns the first error code that is no reason to retry.
async fn commit(bootstrap: &str, group: &'static str) -> Result<i16> {
    commit_with(bootstrap, group, 0).await
}

/// The same with so many bytes of metadata.
async fn commit_with(bootstrap: &str, group: &'static str, metadata_bytes: usize) -> Result<i16> {
    let partition = OffsetCommitRequestPartition::default()
        .with_committed_offset(1)
        .with_committed_metadata(Some(StrBytes::from_string("m".repeat(metadata_bytes))));
    let topic = OffsetCommitRequestTopic::default()
        .with_name(topic_name("orders"))
        .with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(StrBytes::from_static_str(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic]);
    let mut client = RawClient::connect(bootstrap).await?;
    let wait = Wait::new("a coordinator", SOON);
    loop {
        let code =
            client.call(version::OFFSET_COMMIT, &request).await?.topics[0].partitions[0].error_code;
        if !ResponseError::try_from_code(code).is_some_and(|error| error.is_retriable()) {
            return Ok(code);
        }
        wait.pause().await?;
    }
}

async fn init_transactions(bootstrap: &str, id: &'static str) -> Result<i16> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId(StrBytes::from_static_str(id))))
        .with_transaction_timeout_ms(10_000);
    let mut client = RawClient::connect(bootstrap).await?;
    Ok(client.call(version::INIT_PRODUCER_ID, &request).await?.error_code)
}

#[tokio::test]
async fn concurrent_requests_stop_exactly_at_a_limit_and_a_deletion_makes_room() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-entries")?;
    let limits = ["partitions=10", "soft.partitions=4", "groups=1", "transactional.ids=1"];
    let cluster = LimitedNode::start(&scratch, &limits).await?;
    let red = &cluster.red;
    topic::create(red, "orders", 2).await?;
    let mut creations = JoinSet::new();
    for name in (0..12).map(|number| format!("t{number}")) {
        let red = red.clone();
        creations.spawn(async move { topic::create(&red, &name, 2).await.map(|()| name) });
    }
    let created = creations.join_all().await;
    let kept: Vec<&String> = created.iter().flatten().collect();
    ensure!(kept.len() == 4, "{created:?}");
    let refusal = cluster.refusal("topic create more --namespace red").await?;
    ensure!(refusal.contains("namespace red is at its limit partitions=10"), "{refusal}");
    topic::create(&cluster.node.bootstrap(), "unlimited", 20).await?;
    let findings = ["has reached its limit partitions=10", "exceeds its limit soft.partitions=4"];
    cluster.until_shown("doctor", &findings).await?;
    topic::delete(red, kept[0]).await?;
    topic::create(red, "more", 2).await?;

    let full = ResponseError::GroupMaxSizeReached.code();
    for (group, expected) in [("first", 0), ("second", full), ("first", 0)] {
        let code = commit(red, group).await?;
        ensure!(code == expected, "{group}: {code}");
    }
    for (id, expected) in [("first", 0), ("second", POLICY_VIOLATION), ("first", 0)] {
        let code = init_transactions(red, id).await?;
        ensure!(code == expected, "{id}: {code}");
    }
    cluster.node.ask("namespace alter red --set transactional.ids=2").await?;
    ensure!(init_transactions(red, "second").await? == 0);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_namespace_with_all_its_bytes_still_reads_commits_and_deletes() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-stored")?;
    let cluster = LimitedNode::start(&scratch, &["stored.bytes=1KB"]).await?;
    let red = &cluster.red;
    topic::create(red, "orders", 1).await?;
    topic::create(&cluster.node.bootstrap(), "orders", 1).await?;
    let refused = until_produce(red, |answer| answer.code == POLICY_VIOLATION).await?;
    ensure!(
        refused.message.contains("red is at its limit stored.bytes=1000"),
        "{}",
        refused.message
    );
    ensure!(produce(&cluster.node.bootstrap(), "orders").await?.code == 0);

    topic::read(red, "orders", 0).await?;
    ensure!(commit(red, "readers").await? == 0);
    let mut client = RawClient::connect(red).await?;
    let end = topic::end(&mut client, "orders", 0).await?;
    ensure!(topic::delete_records(&mut client, "orders", end).await? == (end, 0));
    until_produce(red, |answer| answer.code == 0).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_holder_pays_for_held_records_and_a_namespace_for_its_tables() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-holds")?;
    let cluster = LimitedNode::start(&scratch, &["stored.bytes=1KB"]).await?;
    let LimitedNode { node, red } = &cluster;
    node.ask("namespace create blue --limit soft.stored.bytes=1KB").await?;
    node.ask("topic create orders --namespace red --partitions 1 --config retention.ms=1000")
        .await?;
    node.ask("alias create feed orders --from red --namespace blue").await?;
    let file = scratch.path().join("audit.json");
    let pipeline =
        r#"{"pipelines": [{"name": "audit", "source": "feed", "stages": [{"name": "check"}]}]}"#;
    std::fs::write(&file, pipeline)?;
    node.ask(&format!("apply --namespace blue -f {}", file.display())).await?;
    node.ask("pipeline pause audit --namespace blue").await?;

    ensure!(produce(red, "orders").await?.code == 0);
    let holder = "the hold of transactional id pipeline.audit.engine keeps";
    cluster
        .until_shown("doctor", &["namespace blue exceeds", holder, "of topic red/orders"])
        .await?;
    until_produce(red, |answer| answer.code == 0).await?;
    let mut client = RawClient::connect(red).await?;
    ensure!(topic::log_start(&mut client, "orders", 0).await? == 0, "the hold keeps all records");

    node.ask("namespace alter blue --set stored.bytes=1KB").await?;
    node.until_logged(&["releasing their oldest records"]).await?;
    let wait = Wait::new("the trim of the released records", SOON);
    while topic::log_start(&mut client, "orders", 0).await? == 0 {
        wait.pause().await?;
    }

    node.ask("topic alter orders --namespace red ottla.iceberg.mode=key_value").await?;
    until_produce(red, |answer| answer.message.contains("most in table orders")).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn offsets_and_configs_stop_at_the_share_of_memory_and_running_groups_continue() -> Result<()>
{
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-memory")?;
    let cluster = LimitedNode::start(&scratch, &["metadata.bytes=10KB"]).await?;
    let red = &cluster.red;
    topic::create(red, "orders", 1).await?;
    ensure!(commit_with(red, "first", 4_000).await? == 0);
    ensure!(
        commit_with(red, "second", 4_000).await? == ResponseError::InvalidCommitOffsetSize.code()
    );
    ensure!(commit_with(red, "first", 4_000).await? == 0);
    let replicas: Vec<String> = (0..1_000).map(|index| format!("{index}:1")).collect();
    let throttled = "leader.replication.throttled.replicas";
    let long = topic::set_config(red, Some("orders"), throttled, &replicas.join(",")).await;
    let error = format!("{:#}", long.err().context("a long config is stored")?);
    ensure!(error.contains("red is at its limit metadata.bytes=10000"), "{error}");
    topic::set_config(red, Some("orders"), "retention.ms", "60000").await?;
    cluster.until_shown("doctor", &["namespace_metadata_full", "namespace red uses"]).await?;
    let (_, series) = http::get(cluster.node.admin_port(), "/metrics/cluster").await?;
    ensure!(series.contains(r#"ottla_namespace_usage{limit="metadata.bytes",namespace="red"}"#));

    cluster.node.ask("group delete first --namespace red --yes").await?;
    ensure!(commit_with(red, "second", 4_000).await? == 0);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn connections_and_rates_are_limited_over_all_brokers() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-brokers")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a", "b"], None)?;
    let listeners: Vec<String> =
        cluster.brokers.iter_mut().map(add_red_listener).collect::<Result<_>>()?;
    cluster.start().await?;
    cluster.brokers[0].ask("namespace create red --limit produce.bytes.per.second=20KB").await?;
    topic::create(&listeners[0], "orders", 1).await?;
    until_produce(&listeners[0], |answer| answer.throttle_ms > 0).await?;

    let mut held = RawClient::connect(&listeners[0]).await?;
    held.brokers().await?;
    cluster.brokers[0].ask("namespace alter red --set connections=1").await?;
    let until_admitted = async |expected: bool| {
        let wait = Wait::new("the other broker's count", SOON);
        while RawClient::connect(&listeners[1]).await?.brokers().await.is_ok() != expected {
            wait.pause().await?;
        }
        anyhow::Ok(())
    };
    until_admitted(false).await?;
    cluster.brokers[1].until_logged(&["namespace red is at its limit connections=1"]).await?;
    RawClient::connect(&cluster.brokers[1].bootstrap()).await?.brokers().await?;
    drop(held);
    until_admitted(true).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_topics_guarantee_needs_that_of_its_namespace() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-guarantees")?;
    let cluster = LimitedNode::start(&scratch, &[]).await?;
    let red = &cluster.red;
    ensure!(topic::create_with(red, "orders", 1, &[(GUARANTEE, "5000")]).await.is_err());
    topic::create(red, "orders", 1).await?;
    cluster.node.ask("namespace alter red --set guaranteed.produce.bytes.per.second=5KB").await?;
    topic::set_config(red, Some("orders"), GUARANTEE, "5000").await?;
    let error =
        topic::set_config(red, Some("orders"), GUARANTEE, "5001").await.err().context("raised")?;
    ensure!(format!("{error:#}").contains("guaranteed.produce.bytes.per.second=5000"), "{error:#}");
    let capacity = "ottla.capacity.produce.bytes.per.second";
    ensure!(topic::set_config(red, None, capacity, "1000000000").await.is_err());
    topic::set_config(&cluster.node.bootstrap(), None, capacity, "1000000000").await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn others_yield_while_a_guarantee_is_in_use() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-overload")?;
    let mut node = Ottla::start_new(&scratch).await?;
    let bootstrap = node.bootstrap();
    topic::set_config(&bootstrap, None, "ottla.capacity.produce.bytes.per.second", "50000").await?;
    topic::create_with(&bootstrap, "orders", 1, &[(GUARANTEE, "10000")]).await?;
    topic::create(&bootstrap, "bulk", 1).await?;
    let small = topic::batch(&["x".to_owned()], Clock::system().now().0, None)?;
    let small = topic::produce_request("orders", 0, small);
    let mut guaranteed = RawClient::connect(&bootstrap).await?;
    let wait = Wait::new("a request that yields", SOON);
    while node.scrape().await?.sum("ottla_quota_throttles_total", &[("quota", "overload")]) == 0.0 {
        guaranteed.call(version::PRODUCE, &small).await?;
        ensure!(produce(&bootstrap, "bulk").await?.code == 0);
        wait.pause().await?;
    }
    node.stop().await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn metrics_and_costs_break_down_by_namespace_and_tag() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-cost")?;
    let cluster = LimitedNode::start(&scratch, &["partitions=10"]).await?;
    let configs =
        [("retention.ms", "-1"), ("ottla.tag.team", "ads"), ("ottla.write.class", "bulk")];
    topic::create_with(&cluster.red, "orders", 1, &configs).await?;
    topic::create(&cluster.node.bootstrap(), "orders", 1).await?;
    let of_tag = r#"ottla_tag_produced_bytes_total{key="team",namespace="red",value="ads"} "#;
    let has_traffic = |line: &str| line.strip_prefix(of_tag).is_some_and(|bytes| bytes != "0");
    let wait = Wait::new("the series of the tag", SOON);
    let series = loop {
        ensure!(produce(&cluster.red, "orders").await?.code == 0);
        let (_, series) = http::get(cluster.node.admin_port(), "/metrics/cluster").await?;
        if series.lines().any(has_traffic) {
            break series;
        }
        wait.pause().await?;
    };
    for line in [
        r#"ottla_namespace_usage{limit="partitions",namespace="red"} 1"#,
        r#"ottla_namespace_limit{limit="partitions",namespace="red"} 10"#,
    ] {
        ensure!(series.lines().any(|shown| shown == line), "no {line} in {series}");
    }

    for (by, owner) in [("namespace", "red"), ("tag:team", "ads")] {
        let output = cluster.node.ask(&format!("cluster cost --by {by} -o json")).await?;
        let output: Value = serde_json::from_str(&output)?;
        let rows = output["breakdown"].as_array().context("no breakdown")?;
        let row =
            rows.iter().find(|row| row["name"] == owner).with_context(|| output.to_string())?;
        let is_charged = |key: &str| row[key].as_f64() > Some(0.0);
        ensure!(
            ["storedBytes", "storageCost", "trafficCost"].into_iter().all(is_charged),
            "{output}"
        );
        let sum: f64 = rows.iter().filter_map(|row| row["cost"].as_f64()).sum();
        ensure!((sum - output["total"].as_f64().context("no total")?).abs() < 1e-6, "{output}");
    }
    cluster.until_shown("cluster cost --by namespace", &["NAMESPACE", "red", "default"]).await?;
    scratch.done();
    Ok(())
}

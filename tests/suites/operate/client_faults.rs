//! `doctor` names the faults that only clients see.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::Clock;
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla;
use ottla_tests::process::run;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, topic};
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use serde_json::Value;

use super::{shell, until, until_within};

/// The findings with an id, as JSON text.
async fn findings(node: &Ottla, id: &str) -> Result<String> {
    let printed = run(shell(node.admin_port(), "ottla doctor -o json || true")?, SOON).await?;
    let printed: Value = serde_json::from_str(&printed)?;
    let all = printed["items"].as_array().context("no findings")?;
    Ok(all.iter().filter(|finding| finding["id"] == id).map(Value::to_string).collect())
}

/// Sends four kinds of bad requests, twice a second.
async fn keep_failing(node: &Ottla) -> Result<()> {
    let mut client = RawClient::connect(&node.bootstrap()).await?;
    let batch = topic::batch(&["x".repeat(1_000)], Clock::system().now().0, None)?;
    loop {
        for name in ["narrow", "ordres"] {
            client.call(version::PRODUCE, &topic::produce_request(name, 0, batch.clone())).await?;
        }
        node.registry().post("/subjects/s/versions", &serde_json::json!({"schema": "{"})).await?;
        let records = serde_json::json!({"records": [{"value": "eHh4".repeat(500)}]});
        let rest = node.rest().header("content-type", "application/vnd.kafka.binary.v2+json");
        rest.post("/topics/slim", &records).await?;
        ottla_env::delay(Duration::from_millis(500)).await;
    }
}

#[tokio::test]
async fn lasting_errors_are_findings_with_one_line_in_the_log_and_leave_the_cluster_healthy()
-> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("client-faults")?;
    let mut node = Ottla::new(&scratch, "node")?.with_http()?;
    node.start().await?;
    for name in ["narrow", "slim"] {
        topic::create_with(&node.bootstrap(), name, 1, &[("max.message.bytes", "500")]).await?;
    }
    let expected = [
        "MessageTooLarge in Produce, topic narrow",
        "max.message.bytes",
        "UnknownTopicOrPartition in Produce, topic ordres",
        "HTTP 422",
        "in Produce, topic slim",
    ];
    let checks = async {
        let names_all = |found: &String| expected.iter().all(|text| found.contains(text));
        until("the findings", async || findings(&node, "client_failing").await, names_all).await?;
        let listed: Value =
            serde_json::from_str(&node.ask("client list --search narrow -o json").await?)?;
        let failures = listed["failures"].as_array().context("no failures")?;
        ensure!(failures.len() == 1 && failures[0]["error"] == "MessageTooLarge", "{listed}");
        ensure!(node.ask("cluster health").await?.contains("healthy"));
        Ok(())
    };
    tokio::select! {
        biased;
        checked = checks => checked?,
        failed = keep_failing(&node) => failed?,
    }
    ensure!(node.output().matches("a client keeps getting an error").count() == 4);
    drop(node);
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_whose_member_keeps_restarting_is_a_finding() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("group-faults")?;
    let node = Ottla::start_new(&scratch).await?;
    topic::create(&node.bootstrap(), "orders", 2).await?;
    let restart_and_look = async || {
        let member: BaseConsumer = ClientConfig::new()
            .set("bootstrap.servers", node.bootstrap())
            .set("group.id", "restless")
            .set("group.protocol", "consumer")
            .create()?;
        member.subscribe(&["orders"])?;
        for _ in 0..20 {
            member.poll(Duration::from_millis(100));
        }
        drop(member);
        findings(&node, "group_unstable").await
    };
    let is_named = |found: &String| found.contains("restless") && found.contains("leave and join");
    until_within(3 * SOON, "the finding", restart_and_look, is_named).await?;
    drop(node);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn an_address_of_another_broker_and_a_quorum_in_one_zone_are_findings() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("address-faults")?;
    let mut cluster = Cluster::new(&scratch, 3, &["a", "a", "b"], None)?;
    let first = cluster.brokers[0].bootstrap();
    let closed = format!("127.0.0.1:{}", ottla_tests::ports::free()?);
    cluster.brokers[1].set_env("OTTLA__KAFKA__ADVERTISE", &first);
    cluster.brokers[2].set_env("OTTLA__KAFKA__ADVERTISE", &closed);
    cluster.start().await?;
    let asked = &cluster.brokers[0];
    for (id, text) in [
        ("wrong_address", "node 12: "),
        ("address_unverified", "node 13: "),
        ("quorum_in_one_zone", "zone a has 2 of 3 voters"),
    ] {
        let found = until(id, async || findings(asked, id).await, |all| all.contains(text)).await?;
        ensure!(!found.contains("node 11: "), "{found}");
    }
    drop(cluster);
    scratch.done();
    Ok(())
}

//! Groups of both protocols on several brokers, and records through a broker that drains.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::ConsumerGroupHeartbeatRequest;
use kafka_protocol::protocol::StrBytes;
use ottla_tests::cluster::{Cluster, FIRST_BROKER};
use ottla_tests::member::{Member, coordinator, group_id};
use ottla_tests::raw::{RawClient, topic_name};
use ottla_tests::wait::{SOON, Wait, within};
use ottla_tests::{Scratch, topic};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::{FIRST_MS, Operator, column, write_minutes};

/// A group id that would clear a terminal and forge a line.
const HOSTILE: &str = "x\u{1b}[2J\nforged";

#[tokio::test]
async fn groups_are_measured_reset_and_deleted_on_any_broker() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("daily-groups")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a", "a"], None)?;
    cluster.start().await?;
    let operator = Operator { bootstrap: cluster.brokers[0].bootstrap() };
    let mut client = RawClient::connect(&operator.bootstrap).await?;
    let wait = Wait::new("both brokers", SOON);
    while client.brokers().await? < 2 {
        wait.pause().await?;
    }
    topic::create(&operator.bootstrap, "t", 2).await?;
    write_minutes(&operator.bootstrap, "t", &[0, 1, 0, 1, 0, 0]).await?;
    resets(&operator).await?;
    measures(&operator).await?;
    protects_active_groups(&operator, &cluster).await?;
    deletes(&operator).await?;
    streams_through_a_drain(&operator, &cluster).await?;
    scratch.done();
    Ok(())
}

async fn committed(operator: &Operator, group: &str) -> Result<Value> {
    Ok(column(&operator.json(&format!("group lag {group} --no-seconds")).await?, "committed"))
}

async fn resets(operator: &Operator) -> Result<()> {
    let reset = "group reset-offsets g";
    operator.refuses(&format!("{reset} -t t --to end --yes"), 4, "group g does not exist").await?;
    for (flags, is_changed, expected) in [
        ("--topic t --to-latest --create --yes", true, [4, 2]),
        ("--to-earliest --dry-run", false, [4, 2]),
        ("--all-topics --to-earliest --execute", true, [0, 0]),
        ("--to start", false, [0, 0]),
        ("--to-offset 3 -y", true, [3, 2]),
        ("--topic t:1 --shift-by -1 -y", true, [3, 1]),
        ("--to-datetime 2025-12-23T14:01:30.000 -y", true, [1, 1]),
    ] {
        operator.change(&format!("{reset} {flags}"), is_changed).await?;
        ensure!(committed(operator, "g").await? == json!(expected), "{flags}");
    }
    for (flags, code, reason) in [
        ("--to end", 1, "skip 4 records and read 0 records again"),
        ("--to 5 --yes", 1, "topic t, partition 0: offset 5 is out of range"),
        ("--to end --topic t --topic typo --yes", 4, "topic typo does not exist"),
        ("--to end --topic t:2 --yes", 4, "topic t has no partition 2"),
        ("--to-datetime 20251223 --yes", 2, "expected a time"),
        ("--to-earliest --to-latest --yes", 2, "cannot be used with"),
    ] {
        operator.refuses(&format!("{reset} {flags}"), code, reason).await?;
    }
    ensure!(committed(operator, "g").await? == json!([1, 1]));
    Ok(())
}

async fn measures(operator: &Operator) -> Result<()> {
    for group in ["classic", "modern", HOSTILE] {
        operator.ask(&format!("group reset-offsets {group} -t t --to -1 --create -y")).await?;
    }
    let seconds_of_first = || (ottla_env::Clock::system().now().0 - FIRST_MS) / 1_000;
    let least = seconds_of_first();
    let lags = operator.json("group lag").await?;
    let ages = least..=seconds_of_first();
    ensure!(column(&lags, "lag") == json!([1, 1, 3, 1, 1, 1, 1, 1]), "{lags}");
    for (at, minute) in [5, 3, 2, 3].into_iter().enumerate() {
        let seconds = lags["items"][at]["lagSeconds"].as_i64().context("no seconds")?;
        ensure!(ages.contains(&(seconds + minute * 60)), "item {at} of {lags}");
    }
    let total = json!({"group": "g", "totalLag": 4, "lagSeconds": lags["items"][2]["lagSeconds"]});
    ensure!(lags["groups"][1] == total && lags["groups"][3]["group"] == HOSTILE, "{lags}");

    let (describe, delete) = (format!("describe {HOSTILE}"), format!("delete {HOSTILE} --dry-run"));
    for command in ["list", "lag", &describe, &delete] {
        let printed = operator.ask(&format!("group {command}")).await?;
        ensure!(printed.contains(r"x\u{1b}[2J\nforged") && !printed.contains(HOSTILE), "{printed}");
    }
    operator.refuses(&format!("group lag {HOSTILE}2"), 4, r"group x\u{1b}[2J\nforged2 has no").await
}

async fn protects_active_groups(operator: &Operator, cluster: &Cluster) -> Result<()> {
    let connect = async |group| {
        let id = coordinator(&mut RawClient::connect(&operator.bootstrap).await?, group).await?;
        RawClient::connect(&cluster.brokers[id as usize - FIRST_BROKER].bootstrap()).await
    };
    Member::join_for(&mut connect("classic").await?, "classic", SOON * 5).await?;
    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group_id("modern"))
        .with_member_id(StrBytes::from_static_str("reader"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![topic_name("t")]))
        .with_topic_partitions(Some(Vec::new()));
    ensure!(connect("modern").await?.call(1, &join).await?.error_code == 0);
    let join = join.with_group_id(group_id("stuck"));
    ensure!(connect("stuck").await?.call(1, &join).await?.error_code == 0);
    let reason = "group stuck has members but no committed offsets";
    operator.refuses("group lag stuck", 4, reason).await?;
    let (_, notes) = operator.run("group lag --no-seconds", b"", 0).await?;
    ensure!(notes.contains(reason), "{notes}");
    let lags = operator.json("group lag modern").await?;
    ensure!(lags["items"][1]["owner"]["member"] == "reader", "{lags}");
    for (group, protocol) in [("modern", "consumer"), ("classic", "classic")] {
        let reason = format!("group {group} is active, with 1 member");
        for command in ["delete --yes", "reset-offsets --to start --yes"] {
            operator.refuses(&format!("group {command} {group}"), 1, &reason).await?;
        }
        ensure!(committed(operator, group).await? == json!([3, 1]));
        let described = operator.json(&format!("group describe --group {group}")).await?;
        ensure!(described["group"]["groupProtocol"] == protocol, "{described}");
    }
    Ok(())
}

async fn deletes(operator: &Operator) -> Result<()> {
    operator.refuses("group delete g", 1, "not confirmed: nothing was deleted").await?;
    operator.change("group delete g --dry-run", false).await?;
    ensure!(operator.run("group delete g", b"g\n", 0).await?.0 == b"done\n");
    operator.refuses("group delete g --yes", 4, "group g does not exist").await?;
    operator.change("group delete g --yes --if-exists", false).await?;
    for group in ["a", "b"] {
        operator.ask(&format!("group reset-offsets {group} -t t --to end --create -y")).await?;
    }
    operator.refuses("group delete a b typo --yes", 4, "group typo does not exist").await?;
    ensure!(operator.run("group delete a b", b"a\nb\n", 0).await?.0 == b"done\ndone\n");
    let groups = column(&operator.json("group list").await?, "group");
    ensure!(groups == json!(["classic", "modern", "stuck", HOSTILE]), "{groups}");
    Ok(())
}

/// A producer and a consumer continue when their broker sends its clients away.
async fn streams_through_a_drain(operator: &Operator, cluster: &Cluster) -> Result<()> {
    operator.ask("topic create stream -p 1").await?;
    let start = |line| {
        let mut command = operator.command(line)?;
        Ok::<_, anyhow::Error>(
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?,
        )
    };
    let (mut producer, mut consumer) =
        (start("topic produce stream")?, start("topic consume stream")?);
    let mut input = producer.stdin.take().context("no input")?;
    let mut output = BufReader::new(consumer.stdout.take().context("no output")?).lines();
    let mut pass = async |line: &str| {
        input.write_all(format!("{line}\n").as_bytes()).await?;
        let read = within("a record", SOON, output.next_line()).await??;
        ensure!(read.as_deref() == Some(line), "{read:?} instead of {line}");
        Ok(())
    };
    pass("before").await?;
    cluster.ask(&format!("node drain {FIRST_BROKER}")).await?;
    pass("drained").await?;
    pass("after").await?;
    drop(input);
    ensure!(within("the producer's end", SOON, producer.wait()).await??.success());
    Ok(consumer.kill().await?)
}

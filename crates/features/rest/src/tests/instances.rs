//! Consumer instances.

use anyhow::{Result, ensure};
use ottla_route_kit::api_client::ApiClient;
use ottla_route_kit::wait::{SOON, Wait};
use serde_json::{Value, json};

use super::{
    column, create_instance, media_type, numbers, poll, produce_numbers, start, subscribe,
};
use crate::limits::INSTANCE_IDLE_MAX;

fn first_partition(topic: &str) -> Value {
    json!({"partitions": [{"topic": topic, "partition": 0}]})
}

fn offset_in(topic: &str, offset: i64) -> Value {
    json!({"offsets": [{"topic": topic, "partition": 0, "offset": offset}]})
}

async fn committed(rest: &ApiClient, instance: &str, topic: &str) -> Result<Value> {
    let body = first_partition(topic).to_string();
    let reply =
        rest.send("GET", &format!("{instance}/offsets"), body.as_bytes()).await?.json(200)?;
    Ok(column(&reply["offsets"], "offset"))
}

#[tokio::test]
async fn positions_and_commits_differ_by_one() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("one", 1, &[]).await?;
    produce_numbers(&rest, "one", 0..10, 1).await?;
    let instance =
        create_instance(&rest, "manual", "a%2Fb c", json!({"auto.commit.enable": "false"})).await?;
    let at = |path: &str| format!("{instance}/{path}");
    subscribe(&rest, &instance, "one").await?;
    ensure!(rest.get(&at("subscription")).await?.json(200)? == json!({"topics": ["one"]}));
    let first = rest.get(&at("records?timeout=0&max_bytes=2")).await?.json(200)?;
    let record = |offset| json!({"topic": "one", "key": null, "value": offset, "partition": 0, "offset": offset});
    ensure!(first == json!([record(0), record(1)]), "{first}");
    ensure!(rest.get(&at("assignments")).await?.json(200)? == first_partition("one"));
    let detailed =
        rest.get(&at("records?max_bytes=1&include=headers,timestamp")).await?.json(200)?;
    ensure!(detailed[0]["headers"] == json!([]) && detailed[0]["timestamp"].is_i64(), "{detailed}");
    ensure!(committed(&rest, &instance, "one").await? == json!([]));
    rest.send("POST", &at("offsets"), b"").await?.json(200)?;
    ensure!(committed(&rest, &instance, "one").await? == json!([3]));
    rest.post(&at("offsets"), &offset_in("one", 6)).await?.json(200)?;
    ensure!(committed(&rest, &instance, "one").await? == json!([7]));
    let by_time = json!({"timestamps": [{"topic": "one", "partition": 0, "timestamp": 0}]});
    for (path, body, next) in [
        ("positions", offset_in("one", 8), json!([8])),
        ("positions/beginning", first_partition("one"), json!([0])),
        ("positions/end", first_partition("one"), json!([])),
        ("positions", by_time, json!([0])),
        ("positions", offset_in("one", 1_000), json!([0])),
    ] {
        rest.post(&at(path), &body).await?.json(204)?;
        let read = rest.get(&at("records?timeout=0&max_bytes=1")).await?.json(200)?;
        ensure!(column(&read, "offset") == next, "{body}: {read}");
    }
    rest.delete(&instance).await?.json(204)?;
    rest.delete(&instance).await?.error(40403).map(drop)
}

#[tokio::test]
async fn misuse_has_confluents_codes() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("one", 1, &[]).await?;
    produce_numbers(&rest, "one", 0..10, 1).await?;
    let instance =
        create_instance(&rest, "misuse", "a", json!({"auto.offset.reset": "none"})).await?;
    let at = |path: &str| format!("{instance}/{path}");
    rest.post("/consumers/misuse", &json!({"name": "a"})).await?.error(40902)?;
    for setting in ["format", "auto.offset.reset", "auto.commit.enable"] {
        rest.post("/consumers/misuse", &json!({setting: "wrong"})).await?.error(42204)?;
    }
    rest.get(&at("records")).await?.error(40903)?;
    rest.post(&at("subscription"), &json!({"topic_pattern": "("})).await?.error(422)?;
    subscribe(&rest, &instance, "one").await?;
    rest.header("accept", &media_type("binary")).get(&at("records")).await?.error(40601)?;
    ensure!(rest.get(&at("records")).await?.error(40903)?.contains("auto.offset.reset"));
    rest.post(&at("assignments"), &first_partition("one")).await?.error(40903)?;
    rest.post(&at("subscription"), &json!({"topic_pattern": "o.*"})).await?.error(40903)?;
    rest.post(&at("positions"), &offset_in("other", 0)).await?.error(40903)?;
    rest.delete(&at("subscription")).await?.json(204)?;
    rest.post(&at("assignments"), &first_partition("one")).await?.json(204)?;
    rest.post(&at("subscription"), &json!({"topics": ["one"]})).await?.error(40903)?;
    let unnamed = rest.send("POST", "/consumers/misuse", b"").await?.json(200)?;
    ensure!(unnamed["instance_id"].is_string());
    Ok(())
}

#[tokio::test]
async fn an_unreadable_record_is_never_skipped() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("mixed", 1, &[]).await?;
    broker.write_transactions("mixed").await?;
    broker.write("mixed", &["no JSON", "5"]).await?;
    let instance =
        create_instance(&rest, "mixed", "a", json!({"isolation.level": "read_committed"})).await?;
    rest.post(&format!("{instance}/assignments"), &first_partition("mixed")).await?.json(204)?;
    ensure!(numbers(&poll(&rest, &instance, 2).await?) == [1, 4]);
    for _ in 0..2 {
        let message = rest.get(&format!("{instance}/records?timeout=60000")).await?.error(42206)?;
        ensure!(message.contains("offset 7"), "{message}");
    }
    ensure!(committed(&rest, &instance, "mixed").await? == json!([7]));
    rest.post(&format!("{instance}/positions"), &offset_in("mixed", 8)).await?.json(204)?;
    ensure!(numbers(&poll(&rest, &instance, 1).await?) == [5]);
    Ok(())
}

#[tokio::test]
async fn two_instances_share_a_pattern() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("pair", 2, &[]).await?;
    produce_numbers(&rest, "pair", 0..2, 2).await?;
    let mut instances = Vec::new();
    for name in ["a", "b"] {
        let instance =
            create_instance(&rest, "pair", name, json!({"auto.offset.reset": "latest"})).await?;
        rest.post(&format!("{instance}/subscription"), &json!({"topic_pattern": "pa.r"}))
            .await?
            .json(204)?;
        if name == "a" {
            produce_numbers(&rest, "pair", 2..4, 2).await?;
            ensure!(numbers(&poll(&rest, &instance, 2).await?) == [2, 3]);
        }
        instances.push(instance);
    }
    // Once its records are confirmed, the first one gives up a partition without a request.
    rest.get(&format!("{}/records?timeout=0", instances[0])).await?.json(200)?;
    let wait = Wait::new("a partition for the second instance", SOON);
    while rest.get(&format!("{}/assignments", instances[1])).await?.json(200)?["partitions"]
        == json!([])
    {
        wait.pause().await?;
    }
    produce_numbers(&rest, "pair", 4..6, 2).await?;
    let mut read = numbers(&poll(&rest, &instances[0], 1).await?);
    read.extend(numbers(&poll(&rest, &instances[1], 1).await?));
    ensure!(read == [4, 5] || read == [5, 4], "{read:?}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_last_poll_of_a_crashed_worker_is_delivered_again() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("pair", 2, &[]).await?;
    let crashed = create_instance(&rest, "pair", "crashed", json!({})).await?;
    subscribe(&rest, &crashed, "pair").await?;
    for numbers in [0..2, 2..4] {
        produce_numbers(&rest, "pair", numbers, 2).await?;
        poll(&rest, &crashed, 2).await?;
    }
    let successor = create_instance(&rest, "pair", "successor", json!({})).await?;
    subscribe(&rest, &successor, "pair").await?;
    // The crashed worker's instance expires meanwhile.
    for _ in 0..2 {
        ottla_env::delay(INSTANCE_IDLE_MAX * 2 / 3).await;
        ensure!(committed(&rest, &successor, "pair").await? == json!([1]));
    }
    ensure!(numbers(&poll(&rest, &successor, 2).await?) == [2, 3]);
    Ok(())
}

#[tokio::test]
async fn a_client_confirms_the_partitions_that_it_gives_up() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("one", 1, &[]).await?;
    produce_numbers(&rest, "one", 0..3, 1).await?;
    let instance = create_instance(&rest, "one", "a", json!({})).await?;
    let assignments = format!("{instance}/assignments");
    rest.post(&assignments, &first_partition("one")).await?.json(204)?;
    poll(&rest, &instance, 3).await?;
    rest.post(&assignments, &first_partition("one")).await?.json(204)?;
    ensure!(committed(&rest, &instance, "one").await? == json!([0]));
    rest.delete(&instance).await?.json(204)?;
    let successor = create_instance(&rest, "one", "b", json!({})).await?;
    ensure!(committed(&rest, &successor, "one").await? == json!([3]));
    Ok(())
}

#[tokio::test]
async fn a_new_topic_inherits_no_position() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("again", 1, &[]).await?;
    produce_numbers(&rest, "again", 0..3, 1).await?;
    let subscribed = create_instance(&rest, "subscribed", "a", json!({})).await?;
    subscribe(&rest, &subscribed, "again").await?;
    let assigned = create_instance(&rest, "assigned", "a", json!({})).await?;
    let as_text = json!({"partitions": [{"topic": "again", "partition": "0"}]});
    rest.post(&format!("{assigned}/assignments"), &as_text).await?.json(204)?;
    for instance in [&subscribed, &assigned] {
        poll(&rest, instance, 3).await?;
    }
    broker.delete_topic("again").await?;
    broker.create_topic("again", 1, &[]).await?;
    produce_numbers(&rest, "again", 10..15, 1).await?;
    for instance in [&subscribed, &assigned] {
        let offsets = format!("{instance}/offsets");
        rest.post(&offsets, &offset_in("again", 2)).await?.error(40401)?;
        let read = numbers(&poll(&rest, instance, 1).await?);
        ensure!(read == [10, 11, 12, 13, 14], "{instance}: {read:?}");
        rest.post(&offsets, &offset_in("again", 2)).await?.json(200)?;
    }
    Ok(())
}

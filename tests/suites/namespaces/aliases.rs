//! A second name of a topic: for renaming it, and for sharing it with another namespace.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::ResponseError;
use ottla_env::delay;
use ottla_tests::api_client::ApiClient;
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, share, topic};
use rdkafka::producer::{BaseRecord, Producer};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::members::{COOPERATIVE, MemberRead, PROTOCOLS, ReadingGroup};
use super::{TeamNode, write_avro};
use crate::links::traffic::{self, numbered};

const PARTITIONS: usize = 4;
/// The time between two records of the load.
const PACE: Duration = Duration::from_millis(20);

/// Writes numbers under the name that `topic` has, until its sender is dropped. Returns their count.
async fn write_numbers(bootstrap: &str, topic: watch::Receiver<&str>) -> Result<usize> {
    let producer = traffic::producer(bootstrap, &[])?;
    let mut count = 0;
    while topic.has_changed().is_ok() {
        let value = count.to_string();
        let name = *topic.borrow();
        let record = BaseRecord::<(), str>::to(name).partition((count % PARTITIONS) as i32);
        producer.send(record.payload(&value)).map_err(|(error, _)| error)?;
        producer.poll(Duration::ZERO);
        count += 1;
        delay(PACE).await;
    }
    producer.flush(SOON)?;
    Ok(count)
}

fn distinct(reads: &[MemberRead]) -> usize {
    reads.iter().map(|read| &read.value).collect::<BTreeSet<_>>().len()
}

/// Replaces the two members of a group one at a time, and the producer's name in between.
async fn move_application(bootstrap: &str, protocol: &'static str) -> Result<()> {
    let group = ReadingGroup::new(bootstrap, protocol);
    let progress = async || {
        let before = distinct(&group.until(|_| true).await?);
        group.until(|reads| distinct(reads) >= before + 40).await.map(drop)
    };
    let (name, names) = watch::channel("orders");
    let rolling = async {
        let mut members = Vec::new();
        let old_members = [group.join("orders")?, group.join("orders")?];
        progress().await?;
        for old in old_members {
            members.push(group.join("sales")?);
            progress().await?;
            old.leave().await?;
            name.send_replace("sales");
            progress().await?;
        }
        drop(name);
        Ok(members)
    };
    let (count, members) = tokio::try_join!(write_numbers(bootstrap, names), rolling)?;
    group.until(|reads| distinct(reads) == count).await?;
    for member in members {
        member.leave().await?;
    }
    let reads = group.until(|_| true).await?;
    let refused = reads.iter().filter(|read| !read.is_committed).count();
    ensure!(reads.len() <= count + refused, "{protocol}: {} reads of {count} records", reads.len());
    ensure!(reads.last().is_some_and(|read| read.topic == "sales"));
    let stored = traffic::values(bootstrap, "orders")?;
    ensure!(stored.len() == count && stored == traffic::values(bootstrap, "sales")?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_application_moves_to_an_alias_under_load_and_skips_or_repeats_nothing() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("aliases-move")?;
    let node = TeamNode::with_quick_groups(&scratch).await?;
    let [default, red, blue] = node.teams();
    for team in [&default, &red, &blue] {
        topic::create(&team.bootstrap, "orders", PARTITIONS as i32).await?;
        node.node.ask(&format!("alias create sales orders --namespace {}", team.name)).await?;
    }
    let [classic, consumer] = PROTOCOLS;
    tokio::try_join!(
        move_application(&default.bootstrap, classic),
        move_application(&red.bootstrap, consumer),
        move_application(&blue.bootstrap, COOPERATIVE)
    )?;
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pattern_reads_once_and_another_namespace_only_reads() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("aliases-sharing")?;
    let node = TeamNode::with_quick_groups(&scratch).await?;
    topic::create(&node.red, "orders", 1).await?;
    node.node.ask("alias create orders-new orders --namespace red").await?;
    node.node.ask("alias create orders-of-red orders --from red --namespace blue").await?;
    let producer = traffic::transactional(&node.red)?;
    producer.begin_transaction()?;
    traffic::send(&producer, "orders", 0, &numbered("order", 0..2))?;
    traffic::send(&producer, "orders-new", 0, &numbered("order", 2..4))?;
    producer.commit_transaction(SOON)?;
    let wanted = numbered("order", 0..4);
    for bootstrap in [&node.red, &node.blue] {
        for protocol in PROTOCOLS {
            let group = ReadingGroup::new(bootstrap, protocol);
            assert_eq!(group.read("^orders.*", wanted.len()).await?, wanted, "{protocol}");
        }
    }
    traffic::commit(&node.red, "orders", 3)?;
    assert_eq!(traffic::committed(&node.red, "orders-new")?, Some(3));
    assert_eq!(traffic::committed(&node.blue, "orders-of-red")?, None);

    assert_eq!(traffic::topics(&node.blue)?, ["orders-of-red"]);
    let batch = topic::batch(&numbered("foreign", 0..1), 1, None)?;
    let request = topic::produce_request("orders-of-red", 0, batch);
    let refusal = topic::produce_one(&node.blue, &request).await?.0;
    assert_eq!(refusal, ResponseError::TopicAuthorizationFailed.code());
    ensure!(
        topic::set_config(&node.blue, Some("orders-of-red"), "retention.ms", "1").await.is_err()
    );
    node.node.ask("namespace delete blue --yes").await?;
    assert_eq!(traffic::values(&node.red, "orders-new")?, wanted);
    scratch.done();
    Ok(())
}

/// Repeats a request until its response has the record of the namespace `red`.
async fn until_read(rest: &ApiClient, method: &str, path: &str, body: &Value) -> Result<Value> {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let wait = Wait::new("a record through an alias", SOON);
    loop {
        let page = rest.send(method, path, body.as_bytes()).await?.json(200)?;
        let record = if page.is_array() { &page[0] } else { &page["records"][0] };
        if record.is_object() {
            ensure!(
                record["topic"] == "shared" && record["value"] == json!({"red": "red"}),
                "{page}"
            );
            return Ok(record.clone());
        }
        wait.pause().await?;
    }
}

#[tokio::test]
async fn rest_reads_a_shared_topic_with_the_schemas_of_its_owner() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("aliases-rest")?;
    let node = TeamNode::with_quick_groups(&scratch).await?;
    let [_, red, blue] = node.teams();
    let rest = &node.node.rest();
    for team in [&red, &blue] {
        topic::create(&team.bootstrap, "orders", 1).await?;
        write_avro(rest, &team.path("/topics/orders"), team.name).await?;
    }
    node.node.ask("alias create sales orders --namespace red").await?;
    node.node.ask("alias create shared orders --from red --namespace blue").await?;
    topic::set_config(&red.bootstrap, Some("orders"), "ottla.schema.validation", "full").await?;
    write_avro(rest, &red.path("/topics/sales"), "red").await?;
    ensure!(write_avro(rest, &blue.path("/topics/shared"), "blue").await.is_err());

    let by_offset = blue.path("/topics/shared/partitions/0/records?offset=0&format=avro");
    until_read(rest, "GET", &by_offset, &Value::Null).await?;
    let admin = ApiClient::new(([127, 0, 0, 1], node.node.admin_port()).into());
    let inside = admin.header("ottla-namespace", blue.name);
    let page = inside.get("/v1/records?topic=shared&decode=true").await?.json(200)?.to_string();
    // `{"red":"red"}` in Base64.
    ensure!(page.contains("eyJyZWQiOiJyZWQifQ==") && !page.contains("orders"), "{page}");
    let registry = node.node.registry();
    registry.get(&blue.path("/schemas/ids/1?subject=orders-value")).await?.json(200)?;
    registry.get(&blue.path("/schemas/ids/1?subject=shared-value")).await?.error(40_403)?;
    let settings = json!({"name": "a", "format": "avro", "auto.offset.reset": "earliest"});
    let created = rest.post(&blue.path("/consumers/billing"), &settings).await?.json(200)?;
    let instance = blue.path("/consumers/billing/instances/a");
    assert_eq!(created["base_uri"], rest.url() + &instance);
    let subscription = json!({"topics": ["shared"]});
    rest.post(&format!("{instance}/subscription"), &subscription).await?.json(204)?;
    until_read(rest, "GET", &format!("{instance}/records"), &Value::Null).await?;
    rest.delete(&instance).await?.json(204)?;
    assert_eq!(traffic::committed(&blue.bootstrap, "shared")?, Some(2));

    share::configure(&blue.bootstrap, "workers", &[]).await?;
    let fetch = json!({"topics": ["shared"], "format": "avro"});
    let locked = until_read(rest, "POST", &blue.path("/queues/workers/fetch"), &fetch).await?;
    let verdicts = json!({"acknowledgements": [{"receipt": locked["receipt"]}]});
    rest.post(&blue.path("/queues/workers/acknowledge"), &verdicts).await?.json(200)?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_commands_about_storage_follow_an_alias() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("aliases-storage")?;
    // A purge waits for these times.
    let node = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__SWEEP__INTERVAL", "200ms")
        .env("OTTLA__SWEEP__CONDEMNED_DELAY", "500ms")
        .env("OTTLA__SWEEP__ORPHAN_AGE", "1s");
    let TeamNode { node, red, .. } = TeamNode::start(node).await?;
    topic::create(&red, "orders", 1).await?;
    node.ask("alias create sales orders --namespace red").await?;
    let (_, printed, errors) = node.run_beside("topic purge sales --namespace red -o json").await?;
    let run: Value = serde_json::from_str(&printed).context(errors)?;
    let run = &run["items"][0];
    ensure!(run["absentTopics"] == json!([]) && run["uncompactedTopics"][0].is_string(), "{run}");
    let (status, _, errors) =
        node.run_beside("topic describe sales --storage --namespace red").await?;
    ensure!(status.success(), "{errors}");
    scratch.done();
    Ok(())
}

//! The REST API: records in all formats, consumer instances at any broker, tails, queues and CloudEvents.

mod administration;
mod cluster;
mod conformance;
mod events;
mod instances;
mod kafka;
mod listeners;
mod logins;
mod manual;
mod queues;
mod reads;
mod rights;
mod schemas;
mod writes;

use anyhow::{Context, Result, ensure};
use ottla_route_kit::SeparatedStream;
use ottla_tests::Scratch;
use ottla_tests::api_client::{ApiClient, ApiReply};
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use serde_json::{Value, json};

async fn start(scratch: &Scratch) -> Result<Ottla> {
    let mut server = Ottla::new(scratch, "server")?.with_http()?;
    server.start().await?;
    Ok(server)
}

fn media_type(format: &str) -> String {
    format!("application/vnd.kafka.{format}.v2+json")
}

async fn produce(rest: &ApiClient, format: &str, topic: &str, body: &Value) -> Result<ApiReply> {
    rest.header("content-type", &media_type(format)).post(&format!("/topics/{topic}"), body).await
}

/// Writes numbers as JSON values, each to the partition of its remainder.
async fn produce_numbers(
    rest: &ApiClient,
    topic: &str,
    numbers: std::ops::Range<i64>,
    partitions: i64,
) -> Result<()> {
    let records: Vec<_> =
        numbers.map(|number| json!({"value": number, "partition": number % partitions})).collect();
    let stored = produce(rest, "json", topic, &json!({"records": records})).await?.json(200)?;
    ensure!(column(&stored["offsets"], "error") == json!(vec![(); records.len()]), "{stored}");
    Ok(())
}

/// One member of each object in a list.
fn column(list: &Value, name: &str) -> Value {
    list.as_array().into_iter().flatten().map(|object| object[name].clone()).collect()
}

/// The values of records that are numbers, in ascending order.
fn numbers(records: &Value) -> Vec<i64> {
    let values =
        records.as_array().into_iter().flatten().filter_map(|record| record["value"].as_i64());
    let mut numbers: Vec<i64> = values.collect();
    numbers.sort_unstable();
    numbers
}

/// Creates an instance that reads JSON from the beginning, unless `settings` differ. Returns its path.
async fn create_instance(
    rest: &ApiClient,
    group: &str,
    name: &str,
    settings: Value,
) -> Result<String> {
    let mut body = json!({"name": name, "format": "json", "auto.offset.reset": "earliest"});
    for (setting, value) in settings.as_object().into_iter().flatten() {
        body[setting] = value.clone();
    }
    let created = rest.post(&format!("/consumers/{group}"), &body).await?.json(200)?;
    let uri = created["base_uri"].as_str().context("no base_uri")?;
    Ok(uri.strip_prefix(&rest.url()).context("a foreign base_uri")?.to_owned())
}

async fn subscribe(rest: &ApiClient, instance: &str, topic: &str) -> Result<()> {
    rest.post(&format!("{instance}/subscription"), &json!({"topics": [topic]}))
        .await?
        .json(204)
        .map(drop)
}

/// Polls until it has at least `count` records.
async fn poll(rest: &ApiClient, instance: &str, count: usize) -> Result<Value> {
    let mut records = Vec::new();
    let wait = Wait::new("the records of an instance", SOON);
    while records.len() < count {
        wait.pause().await?;
        let page = rest.get(&format!("{instance}/records")).await?.json(200)?;
        records.extend(page.as_array().cloned().context("no list")?);
    }
    Ok(records.into())
}

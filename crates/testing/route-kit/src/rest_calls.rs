//! The requests to the REST API that its unit tests and the end-to-end suites share.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::api_client::{ApiClient, ApiReply};
use crate::wait::{SOON, Wait};

/// Fetches JSON records from a queue, and waits up to `timeout` milliseconds for the first.
pub async fn fetch(
    rest: &ApiClient,
    group: &str,
    topic: &str,
    count: u32,
    timeout: u32,
) -> Result<Value> {
    let body =
        json!({"topics": [topic], "max_records": count, "timeout": timeout, "format": "json"});
    Ok(rest.post(&format!("/queues/{group}/fetch"), &body).await?.json(200)?["records"].clone())
}

/// Gives a verdict on each of these records of a queue.
pub async fn acknowledge(
    rest: &ApiClient,
    group: &str,
    verdicts: &[(&Value, &str)],
) -> Result<ApiReply> {
    let verdicts: Vec<_> = verdicts
        .iter()
        .map(|(record, kind)| json!({"receipt": record["receipt"], "type": kind}))
        .collect();
    rest.post(&format!("/queues/{group}/acknowledge"), &json!({"acknowledgements": verdicts})).await
}

/// The media type of a format in v2.
pub fn media_type(format: &str) -> String {
    format!("application/vnd.kafka.{format}.v2+json")
}

/// A produce request of v2.
pub async fn produce(
    rest: &ApiClient,
    format: &str,
    topic: &str,
    body: &Value,
) -> Result<ApiReply> {
    rest.header("content-type", &media_type(format)).post(&format!("/topics/{topic}"), body).await
}

/// Writes numbers as JSON values, each to the partition of its remainder.
pub async fn produce_numbers(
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
pub fn column(list: &Value, name: &str) -> Value {
    list.as_array().into_iter().flatten().map(|object| object[name].clone()).collect()
}

/// The values of records that are numbers, in ascending order.
pub fn numbers(records: &Value) -> Vec<i64> {
    let values =
        records.as_array().into_iter().flatten().filter_map(|record| record["value"].as_i64());
    let mut numbers: Vec<i64> = values.collect();
    numbers.sort_unstable();
    numbers
}

/// Creates an instance that reads JSON from the beginning, unless `settings` differ. Returns its path.
pub async fn create_instance(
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

/// Subscribes an instance to one topic.
pub async fn subscribe(rest: &ApiClient, instance: &str, topic: &str) -> Result<()> {
    rest.post(&format!("{instance}/subscription"), &json!({"topics": [topic]}))
        .await?
        .json(204)
        .map(drop)
}

/// Polls until it has at least `count` records.
pub async fn poll(rest: &ApiClient, instance: &str, count: usize) -> Result<Value> {
    let mut records = Vec::new();
    let wait = Wait::new("the records of an instance", SOON);
    while records.len() < count {
        wait.pause().await?;
        let page = rest.get(&format!("{instance}/records")).await?.json(200)?;
        records.extend(page.as_array().cloned().context("no list")?);
    }
    Ok(records.into())
}

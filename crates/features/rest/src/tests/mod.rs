//! The statuses and formats of the routes, on a broker in memory.

mod events;
mod writes;

use anyhow::{Result, ensure};
use ottla_registry::Registry;
use ottla_route_kit::MemoryBroker;
use ottla_route_kit::api_client::{ApiClient, ApiReply};
use serde_json::{Value, json};

use crate::{RestState, http_api};

async fn start() -> Result<(MemoryBroker, ApiClient)> {
    let broker = MemoryBroker::start().await?;
    let state = RestState::start(broker.service(), Registry::new(broker.service()));
    let client = broker.serve(http_api(state));
    Ok((broker, client))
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

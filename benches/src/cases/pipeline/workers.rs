//! The pipeline of the three stages, and their workers.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result};
use rdkafka::Message;
use rdkafka::producer::BaseRecord;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::clients::{IDLE_POLL, Writer, subscribe};
use super::load::Order;
use super::{PARTITIONS, STAGES};

/// Values of `maxRunning`: the default, and about as many records as a consumer of the other chain prefetches.
pub const RUNNING_BOUNDS: [u32; 2] = [10_000, 100_000];

#[derive(Deserialize)]
struct Task<'a> {
    #[serde(borrow)]
    source: SourceRecord<'a>,
    /// By stage.
    inputs: BTreeMap<&'a str, Outputs<'a>>,
}

#[derive(Deserialize)]
struct SourceRecord<'a> {
    #[serde(borrow)]
    value: Order<'a>,
}

#[derive(Serialize, Deserialize)]
struct Outputs<'a> {
    #[serde(borrow)]
    order: Order<'a>,
}

#[derive(Serialize)]
struct TaskResult<'a> {
    outputs: Outputs<'a>,
}

/// The file that declares it. Each stage receives the output of the one before, and only the last publishes its own.
pub fn declaration(name: &str, source: &str, output: &str, running_max: u32) -> String {
    let stages = STAGES.iter().enumerate().map(|(index, stage)| {
        let outputs = if index + 1 == STAGES.len() {
            json!([{"name": "order", "topic": output}])
        } else {
            json!([{"name": "order", "internal": true}])
        };
        let dependencies = &STAGES[index.saturating_sub(1)..index];
        json!({"name": stage, "dependencies": dependencies, "outputs": outputs, "partitions": PARTITIONS})
    });
    let stages: Vec<_> = stages.collect();
    let pipeline =
        json!({"name": name, "source": source, "maxRunning": running_max, "stages": stages});
    json!({"pipelines": [pipeline]}).to_string()
}

/// Answers the tasks of a stage until `stop` is set.
pub fn run_worker(bootstrap: &str, pipeline: &str, stage: &str, stop: &AtomicBool) -> Result<()> {
    let prefix = format!("pipeline.{pipeline}.{stage}");
    let results = format!("{prefix}.results");
    // These are the defaults of the Java client. The engine ignores the result of an aborted task.
    let settings = [("isolation.level", "read_uncommitted"), ("enable.auto.commit", "true")];
    let consumer =
        subscribe(bootstrap, &format!("{prefix}.workers"), &format!("{prefix}.tasks"), &settings)?;
    let mut writer = Writer::new(bootstrap, &[])?;
    while !stop.load(Ordering::Relaxed) {
        let Some(message) = consumer.poll(IDLE_POLL) else {
            writer.flush()?;
            continue;
        };
        let message = message?;
        let task: Task<'_> = serde_json::from_slice(message.payload().context("no value")?)?;
        let input = task.inputs.into_values().next();
        let order = input.map_or(task.source.value, |outputs| outputs.order).processed();
        let value = serde_json::to_vec(&TaskResult { outputs: Outputs { order } })?;
        let key = message.key().context("no key")?;
        writer.send(BaseRecord::to(&results).key(key).payload(&value[..]))?;
    }
    writer.flush()
}

//! A pipeline that copies each number. Its worker uses a queue of the REST API, and fails the first attempt of some tasks.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use serde_json::{Value, json};

use super::endpoints::{self, BrokerEndpoints, RETENTION_MS};
use super::numbers::NUMBERS;
use super::{Anomaly, Exercise, FeatureLoad};
use crate::topic;
use crate::torture::silence::ClientKind;

const TASKS: &str = "pipeline.copies.copy.tasks";
const RESULTS: &str = "pipeline.copies.copy.results";
const OUTPUT: &str = "pipeline.copies.copy.out.number";
const QUEUE: &str = "/queues/pipeline.copies.copy.queue";

pub(super) async fn prepare(broker: &BrokerEndpoints) -> Result<Vec<FeatureLoad>> {
    let stage = json!({
        "name": "copy", "outputs": [{"name": "number"}], "partitions": 2,
        "retries": 100, "timeoutMs": 10_000, "maxBackoffMs": 2_000,
    });
    let definition = json!({"name": "copies", "source": NUMBERS, "stages": [stage]});
    broker.admin.put("/v1/pipeline", &json!({"definition": definition})).await?.json(200)?;
    for name in [TASKS, RESULTS, OUTPUT, "pipeline.copies.history"] {
        broker.let_expire(name).await?;
    }
    let state = Some("pipeline.copies.state");
    topic::set_config(&broker.kafka, state, "delete.retention.ms", RETENTION_MS).await?;
    Ok(vec![
        FeatureLoad::new("pipeline worker", ClientKind::BrokerJob, 2, CopyingWorker),
        FeatureLoad::new("pipeline outputs", ClientKind::BrokerJob, 2, CopyReader::default()),
    ])
}

struct CopyingWorker;

#[async_trait]
impl Exercise for CopyingWorker {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        let fetch =
            json!({"topics": [TASKS], "format": "json", "max_records": 200, "timeout": 1_000});
        let fetched = broker.rest.post(&format!("{QUEUE}/fetch"), &fetch).await?.json(200)?;
        let records = fetched["records"].as_array().context("no records")?;
        ensure!(!records.is_empty(), "the queue has no task");
        let results: Vec<Value> =
            records.iter().map(|record| result_of(&record["value"])).collect();
        endpoints::write(&broker.rest, RESULTS, &results).await?;
        let receipts = records.iter().map(|record| json!({"receipt": record["receipt"]}));
        let verdicts = json!({"acknowledgements": receipts.collect::<Value>()});
        broker.rest.post(&format!("{QUEUE}/acknowledge"), &verdicts).await?.json(200).map(drop)
    }
}

fn result_of(task: &Value) -> Value {
    let number = &task["source"]["value"];
    if task["attempt"] == 1 && number.as_u64().is_some_and(|number| number.is_multiple_of(10)) {
        return json!({"task": task["task"], "error": "a planned failure"});
    }
    json!({"task": task["task"], "outputs": {"number": number}})
}

/// Outputs have no order. A step succeeds only if it has closed the first gap, so a lost instance is a silence.
#[derive(Default)]
struct CopyReader {
    offset: i64,
    /// All numbers up to this one were read.
    complete: u64,
    later: BTreeSet<u64>,
}

#[async_trait]
impl Exercise for CopyReader {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        let page = endpoints::read(&broker.rest, OUTPUT, self.offset).await?;
        self.offset = page.next_offset;
        let mut wrong = Vec::new();
        for value in page.values {
            let number = value.as_u64().filter(|number| *number > self.complete);
            if !number.is_some_and(|number| self.later.insert(number)) {
                wrong.push(value);
            }
        }
        ensure!(wrong.is_empty(), Anomaly(format!("outputs that are no new numbers: {wrong:?}")));
        let before = self.complete;
        while self.later.remove(&(self.complete + 1)) {
            self.complete += 1;
        }
        ensure!(self.complete > before, "the output of {} is missing", before + 1);
        Ok(())
    }
}

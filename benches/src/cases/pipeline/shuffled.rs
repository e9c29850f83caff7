//! The node's CPU time for the results of many large instances, in the order of their tasks and shuffled.
//!
//! Each result publishes an output with the key of its source record, and makes a task with that whole record.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::{Random, delay};
use ottla_tests::wait::Wait;
use ottla_tests::{pipeline, topic};
use rdkafka::Message;
use rdkafka::producer::BaseRecord;
use serde_json::json;
use tokio::task::block_in_place;
use tokio::time::Instant;

use super::Site;
use super::clients::{TIMEOUT, Writer, subscribe};

/// They all run at once, with the default `maxRunning`.
const INSTANCES: u64 = 10_000;
const SOURCE_BYTES: usize = 10_000;

/// In this time the node ends the background work that the source and the first tasks have caused.
const SETTLING_TIME: Duration = Duration::from_secs(3);

/// The order in which the tasks are answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResultOrder {
    OfTasks,
    Shuffled,
}

impl Site {
    /// The CPU seconds from the first result until all have counted.
    pub async fn cpu_for_results(&mut self, run: u64, order: ResultOrder) -> Result<f64> {
        let name = format!("order-{run}-{order:?}");
        let bootstrap = self.node.bootstrap();
        topic::create(&bootstrap, &name, 1).await?;
        let stages = json!([
            {"name": "pay", "outputs": ["receipt"], "partitions": 1},
            {"name": "ship", "dependencies": ["pay"], "partitions": 1},
        ]);
        let file = json!({"pipelines": [{"name": name, "source": name, "stages": stages}]});
        pipeline::apply(&self.node, &self.scratch, &file.to_string()).await?;
        let mut writer = Writer::new(&bootstrap, &[])?;
        let mut tokens = block_in_place(|| start_instances(&mut writer, &bootstrap, &name))?;
        if order == ResultOrder::Shuffled {
            let random = Random::seeded(run);
            tokens.sort_by_cached_key(|_| random.u64());
        }
        delay(SETTLING_TIME).await;

        let cpu_before = self.node.process()?.cpu_seconds()?;
        let results = format!("pipeline.{name}.pay.results");
        for token in &tokens {
            let result = &br#"{"outputs": {"receipt": 1}}"#[..];
            writer.send(BaseRecord::to(&results).key(&token[..]).payload(result))?;
        }
        block_in_place(|| writer.flush())?;
        let wait = Wait::new("the tasks of the second stage", TIMEOUT);
        while pipeline::describe(&self.node, &name).await?["stages"][1]["waiting"] != INSTANCES {
            wait.pause().await?;
        }
        let cpu_seconds = self.node.process()?.cpu_seconds()? - cpu_before;
        self.node.ask(&format!("pipeline delete {name} --yes")).await?;
        topic::delete(&bootstrap, &name).await?;
        Ok(cpu_seconds)
    }
}

/// Returns the tokens of the first stage's tasks.
fn start_instances(writer: &mut Writer, bootstrap: &str, name: &str) -> Result<Vec<Vec<u8>>> {
    let value = json!("x".repeat(SOURCE_BYTES)).to_string();
    for number in 0..INSTANCES {
        let key = number.to_string();
        writer.send(BaseRecord::to(name).key(key.as_bytes()).payload(value.as_bytes()))?;
    }
    writer.flush()?;
    let consumer = subscribe(bootstrap, name, &format!("pipeline.{name}.pay.tasks"), &[])?;
    let begin = Instant::now();
    let mut tokens = Vec::new();
    while (tokens.len() as u64) < INSTANCES {
        ensure!(begin.elapsed() < TIMEOUT, "only {} tasks have arrived", tokens.len());
        if let Some(task) = consumer.poll(TIMEOUT) {
            tokens.push(task?.key().context("no key")?.to_vec());
        }
    }
    Ok(tokens)
}

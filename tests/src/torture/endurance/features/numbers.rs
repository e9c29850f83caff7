//! Ordered appends write the numbers from 1, each twice. Every reader must find each once, in order.

use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use async_trait::async_trait;
use serde_json::{Value, json};
use tokio::process::Command;

use super::endpoints::{self, BrokerEndpoints, JSON_RECORDS};
use super::{Anomaly, Exercise, FeatureLoad};
use crate::api_client::ApiClient;
use crate::ottla::Ottla;
use crate::process::Process;
use crate::security::ADMIN;
use crate::torture::cluster::ClusterWorld;
use crate::torture::secured::ClusterSecurity;
use crate::torture::silence::ClientKind;

/// The topic of the numbers.
pub(super) const NUMBERS: &str = "numbers";
/// Its alias, under which they are written.
const ALIAS: &str = "figures";
/// The output of the engine, which counts them.
const COUNTS: &str = "counts";
/// The topic of the link.
const REMOTE: &str = "remote-numbers";
const INSTANCE: &str = "/consumers/over-http/instances/reader";
/// Successful reads of the engine's output between two kills of the engine.
const ENGINE_LIFETIME: u64 = 100;

pub(super) async fn prepare(
    broker: &BrokerEndpoints,
    world: &ClusterWorld,
) -> Result<Vec<FeatureLoad>> {
    broker.create_expiring(NUMBERS, 1).await?;
    broker.create_expiring(COUNTS, 1).await?;
    broker.admin.post("/v1/alias", &json!({"name": ALIAS, "topic": NUMBERS})).await?.json(200)?;
    let program = std::env::current_exe()?.with_file_name("examples/word_counts");
    ensure!(program.exists(), "{} is missing: build with --example word_counts", program.display());
    let engine = CountingEngine {
        program,
        bootstrap: world.nodes.cluster.bootstrap(),
        folder: world.scratch.path().to_owned(),
        process: None,
        output: NumberReader::new(COUNTS),
        reads: 0,
    };
    let appender = NumberAppender { topic: ALIAS, elsewhere: None, stored: 0 };
    Ok(vec![
        FeatureLoad::new("appends", ClientKind::Stateful, 1, appender),
        FeatureLoad::new("reads by offset", ClientKind::Stateful, 2, NumberReader::new(NUMBERS)),
        FeatureLoad::new("consumer instance", ClientKind::Group, 2, InstanceReader::default()),
        FeatureLoad::new("live tail", ClientKind::Stateful, 3, TailOpener),
        FeatureLoad::new("steps", ClientKind::BrokerJob, 2, engine),
    ])
}

/// Links the cluster to a secured node, at which numbers are appended too.
pub(super) async fn prepare_link(
    world: &ClusterWorld,
    source: &Ottla,
    security: &ClusterSecurity,
) -> Result<Vec<FeatureLoad>> {
    let admin = ApiClient::new(([127, 0, 0, 1], source.admin_port()).into());
    let admin = security.as_user(&admin.header("ottla-command", "torture"), ADMIN);
    let topic = json!({"topic": REMOTE, "partitions": 1, "configs": endpoints::expiring_configs()});
    admin.post("/v1/topic", &topic).await?.json(200)?;
    let properties = security.admin_properties()?;
    let origin = format!("--source {} --source-config {properties}", source.bootstrap());
    world.nodes.cluster.ask(&format!("link create remote {origin} --topic {REMOTE}")).await?;
    let elsewhere = Some(security.as_user(&source.rest(), ADMIN));
    let appender = NumberAppender { topic: REMOTE, elsewhere, stored: 0 };
    Ok(vec![
        FeatureLoad::new("source of the link", ClientKind::Plain, 2, appender),
        FeatureLoad::new("link", ClientKind::BrokerJob, 2, NumberReader::new(REMOTE)),
    ])
}

struct NumberAppender {
    topic: &'static str,
    /// The REST API of another cluster.
    elsewhere: Option<ApiClient>,
    /// The last acknowledged number.
    stored: u64,
}

#[async_trait]
impl Exercise for NumberAppender {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        let next = self.stored + 1;
        let record = |number: u64| json!({"position": number, "key": "number", "value": number});
        let records: Vec<Value> = (self.stored.max(1)..=next).map(record).collect();
        let append = json!({"topic": self.topic, "records": records});
        let rest = self.elsewhere.as_ref().unwrap_or(&broker.rest);
        let receipt = rest.post("/sources/counter/records", &append).await?.json(200)?;
        let is_right = receipt["position"] == next && receipt["appended"].as_u64() <= Some(1);
        ensure!(is_right, Anomaly(format!("the append of {next} has the receipt {receipt}")));
        self.stored = next;
        Ok(())
    }
}

/// Fails unless these are the numbers that follow `last`.
fn check_successors(last: u64, values: &[Value]) -> Result<()> {
    let wrong = (last + 1..).zip(values).find(|(due, value)| **value != *due);
    match wrong {
        Some((due, value)) => bail!(Anomaly(format!("{value} was read where {due} is due"))),
        None => Ok(()),
    }
}

struct NumberReader {
    topic: &'static str,
    offset: i64,
    last: u64,
}

impl NumberReader {
    fn new(topic: &'static str) -> Self {
        Self { topic, offset: 0, last: 0 }
    }
}

#[async_trait]
impl Exercise for NumberReader {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        let page = endpoints::read(&broker.rest, self.topic, self.offset).await?;
        check_successors(self.last, &page.values)?;
        self.offset = page.next_offset;
        self.last += page.values.len() as u64;
        ensure!(!page.values.is_empty(), "{} has no number after {}", self.topic, self.last);
        Ok(())
    }
}

/// A lost response loses its records, so only each poll is consecutive.
#[derive(Default)]
struct InstanceReader {
    is_subscribed: bool,
}

#[async_trait]
impl Exercise for InstanceReader {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        if !self.is_subscribed {
            broker.rest.delete(INSTANCE).await?;
            let settings =
                json!({"name": "reader", "format": "json", "isolation.level": "read_committed"});
            broker.rest.post("/consumers/over-http", &settings).await?.json(200)?;
            let topics = json!({"topics": [NUMBERS]});
            broker.rest.post(&format!("{INSTANCE}/subscription"), &topics).await?.json(204)?;
            self.is_subscribed = true;
        }
        let rest = broker.rest.header("accept", JSON_RECORDS);
        let reply = rest.get(&format!("{INSTANCE}/records")).await?;
        // An instance ends with its broker.
        self.is_subscribed = !(400..500).contains(&reply.status);
        let values = endpoints::values_of(&reply.json(200)?);
        let first = values.first().and_then(Value::as_u64).context("the poll has no number")?;
        check_successors(first, &values[1..])
    }
}

/// Opens a tail, reads two numbers, and abandons it.
struct TailOpener;

#[async_trait]
impl Exercise for TailOpener {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        let mut tail = broker.rest.connect().await?;
        tail.send_head("GET", &format!("/topics/{NUMBERS}/tail?format=json"), Some(0)).await?;
        let status = tail.reply_head().await?.status;
        ensure!(status == 200, "the tail has the status {status}");
        let mut text = String::new();
        let mut values = Vec::new();
        while values.len() < 2 {
            text += str::from_utf8(&tail.next_chunk().await?.context("the tail has ended")?)?;
            let data = text.lines().filter_map(|line| line.strip_prefix("data: "));
            let records: Value = data.filter_map(|data| data.parse::<Value>().ok()).collect();
            values = endpoints::values_of(&records);
            // Events of other kinds have no value.
            ensure!(values.iter().all(Value::is_u64), "the tail says {text}");
        }
        check_successors(values[0].as_u64().unwrap_or_default(), &values[1..])
    }
}

/// The example `word_counts` as a process. All numbers have one key, so its counts are the numbers again.
struct CountingEngine {
    program: PathBuf,
    bootstrap: String,
    folder: PathBuf,
    process: Option<Process>,
    output: NumberReader,
    reads: u64,
}

#[async_trait]
impl Exercise for CountingEngine {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        // It ends at its first error.
        if self.process.as_mut().is_none_or(|process| process.check_running().is_err()) {
            let ended = self.process.take().map(|process| process.output()).unwrap_or_default();
            let mut command = Command::new(&self.program);
            command.arg(&self.bootstrap).arg(self.folder.join("engine.checkpoint"));
            command.args([COUNTS, NUMBERS]);
            self.process =
                Some(Process::start("the engine", command, &self.folder.join("engine.log"))?);
            let reason = ended.lines().last().unwrap_or_default();
            ensure!(!reason.contains("not deterministic"), Anomaly(reason.to_owned()));
        }
        self.output.step(broker).await?;
        self.reads += 1;
        if self.reads.is_multiple_of(ENGINE_LIFETIME) {
            self.process = None;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_a_doubled_and_a_damaged_number_are_anomalies() {
        let check = |values: Value| check_successors(4, values.as_array().unwrap());
        assert!(check(json!([5, 6])).is_ok());
        for values in [json!([6]), json!([5, 5]), json!([5, null])] {
            assert!(check(values).unwrap_err().is::<Anomaly>());
        }
    }
}

//! Kafka Connect in distributed mode: its workers, and their REST API.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use serde_json::Value;
use tokio::time::Instant;

use crate::process::Process;
use crate::{Scratch, http, jvm, ports};

/// Time of a start, of a stop and of a call, at most.
const WITHIN: Duration = Duration::from_secs(120);
/// Time between two attempts of a call.
const RETRY: Duration = Duration::from_millis(50);

/// Besides what every worker must have, only times: those between two actions are short, because a test has no time
/// for the default ones. The internal topics get their default replication factor, three.
///
/// A sink's consumer tells its coordinator once that it leaves. When the group has just moved to another broker, its
/// session must end before the group is empty.
const SETTINGS: &str = "\
    group.id=connect\n\
    config.storage.topic=connect-configs\n\
    offset.storage.topic=connect-offsets\n\
    status.storage.topic=connect-status\n\
    key.converter=org.apache.kafka.connect.storage.StringConverter\n\
    value.converter=org.apache.kafka.connect.storage.StringConverter\n\
    plugin.discovery=service_load\n\
    consumer.session.timeout.ms=10000\n\
    offset.flush.interval.ms=500\n\
    scheduled.rebalance.max.delay.ms=500\n\
    task.shutdown.graceful.timeout.ms=60000\n";

/// A running worker. Dropping it kills it.
#[derive(Debug)]
pub struct ConnectWorker {
    port: u16,
    process: Process,
}

impl ConnectWorker {
    /// Starts the process of the worker `id`. Between two heartbeats it notices that others rebalance, and for so long
    /// it goes on with its tasks without a coordinator.
    pub fn spawn(
        scratch: &Scratch,
        id: usize,
        bootstrap: &str,
        heartbeat: Duration,
    ) -> Result<Self> {
        let heartbeat = format!("heartbeat.interval.ms={}\n", heartbeat.as_millis());
        Self::spawn_with(scratch, id, bootstrap, &heartbeat, "")
    }

    /// Starts the only worker, with the settings of its logins, and the endpoint of their tokens.
    pub fn spawn_secured(
        scratch: &Scratch,
        bootstrap: &str,
        logins: &str,
        token_url: &str,
    ) -> Result<Self> {
        Self::spawn_with(scratch, 1, bootstrap, logins, token_url)
    }

    /// Starts the only worker for a cluster of one broker. Its sinks read committed records.
    pub fn spawn_alone(scratch: &Scratch, bootstrap: &str) -> Result<Self> {
        let settings = "\
            config.storage.replication.factor=1\n\
            offset.storage.replication.factor=1\n\
            status.storage.replication.factor=1\n\
            consumer.isolation.level=read_committed\n";
        Self::spawn_with(scratch, 1, bootstrap, settings, "")
    }

    /// Starts the worker `id` with exactly-once sources. The others take its tasks six seconds after it has frozen.
    pub fn spawn_exactly_once(scratch: &Scratch, id: usize, bootstrap: &str) -> Result<Self> {
        let settings = "exactly.once.source.support=enabled\nsession.timeout.ms=6000\nheartbeat.interval.ms=500\n";
        Self::spawn_with(scratch, id, bootstrap, settings, "")
    }

    fn spawn_with(
        scratch: &Scratch,
        id: usize,
        bootstrap: &str,
        more: &str,
        token_url: &str,
    ) -> Result<Self> {
        let port = ports::free()?;
        let settings = scratch.path().join(format!("connect-{id}.properties"));
        let own =
            format!("bootstrap.servers={bootstrap}\nlisteners=http://127.0.0.1:{port}\n{more}");
        fs::write(&settings, format!("{SETTINGS}{own}"))?;
        let mut command = jvm::command("kafka/connect")?;
        command.args(["-Xmx256m", "-Dlog4j2.level=WARN", &jvm::allow_token_url(token_url)]);
        command.arg("org.apache.kafka.connect.cli.ConnectDistributed").arg(settings);
        let log = scratch.path().join(format!("connect-{id}.log"));
        Ok(Self { port, process: Process::start("connect", command, &log)? })
    }

    /// Waits until the worker answers.
    pub async fn until_ready(&mut self) -> Result<()> {
        let begin = Instant::now();
        while !matches!(http::get(self.port, "/connectors").await, Ok((200, _))) {
            self.process.check_running()?;
            ensure!(begin.elapsed() < WITHIN, "Connect does not answer after {WITHIN:?}");
            delay(RETRY).await;
        }
        Ok(())
    }

    /// Its name in the status of a task.
    pub fn id(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Sends a signal to its process.
    pub async fn signal(&self, signal: &str) -> Result<()> {
        self.process.signal(signal).await
    }

    /// Stops the worker in order.
    pub async fn stop(mut self) -> Result<()> {
        self.process.signal("TERM").await?;
        self.process.wait(WITHIN).await?;
        Ok(())
    }

    /// A call of the REST API, which must succeed. Connect asks for a repetition while its workers rebalance, and while
    /// a connector that stopped still has a member in its group.
    pub async fn call(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        /// The status of a conflict with a rebalance.
        const CONFLICT: u16 = 409;
        /// What Connect says about offsets of a group with members.
        const AGAIN: &str = "can be safely retried";
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let begin = Instant::now();
        loop {
            let (status, answer) = http::request(self.port, method, path, &body).await?;
            let again = status == CONFLICT || answer.contains(AGAIN);
            if !again || begin.elapsed() > WITHIN {
                ensure!(status / 100 == 2, "{method} {path}: {status} {answer}");
                return match answer.as_str() {
                    "" => Ok(Value::Null),
                    json => serde_json::from_str(json).with_context(|| json.to_owned()),
                };
            }
            delay(RETRY).await;
        }
    }

    /// The states of a connector and of its tasks, in this order.
    pub async fn states(&self, connector: &str) -> Result<Vec<String>> {
        let path = format!("/connectors/{connector}/status");
        let status = self.call("GET", &path, &Value::Null).await?;
        let tasks = status["tasks"].as_array().context("no tasks")?;
        let parts = [&status["connector"]].into_iter().chain(tasks);
        Ok(parts.map(|part| part["state"].as_str().unwrap_or_default().to_owned()).collect())
    }
}

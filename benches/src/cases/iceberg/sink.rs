//! The rival: a standalone worker of Kafka Connect with Iceberg's sink, and a Hadoop catalog in a folder.
//!
//! Its settings and its converter are in `benches/iceberg-sink`. It has one task, as a table of Ottla has one writer. Several
//! tasks race to create the table, and the losers sleep for seconds.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::process::Process;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, http, ports, tool};
use serde_json::Value;
use tokio::process::Command;
use tokio::time::Instant;

use super::orders::OrderTopic;
use super::{TABLE_TIME_MAX, TableCost};
use crate::side::Timed;

/// The sink's default name for the topic through which its tasks agree on commits.
pub const CONTROL_TOPIC: &str = "control-iceberg";

const WORKER: &str = include_str!("../../../iceberg-sink/worker.properties");
const CONNECTOR: &str = include_str!("../../../iceberg-sink/connector.json");

/// A running worker. Dropping it kills it.
pub struct SinkWorker {
    process: Process,
    port: u16,
    warehouse: PathBuf,
    /// Part of the names of its connectors, so that their groups have no offsets.
    run: u64,
}

/// The totals in the summary of a snapshot.
#[derive(Clone, Copy, Debug, Default)]
struct SinkTotals {
    rows: u64,
    file_bytes: u64,
}

impl SinkWorker {
    /// Starts a worker without connectors.
    pub async fn start(scratch: &Scratch, node: &Ottla, run: u64) -> Result<Self> {
        let folder = scratch.path().join(format!("sink-{run}"));
        fs::create_dir_all(&folder)?;
        let port = ports::free()?;
        let own = [
            format!("bootstrap.servers={}", node.bootstrap()),
            format!("listeners=http://127.0.0.1:{port}"),
            format!("plugin.path={}", tool("iceberg-sink/plugins")?.display()),
            format!("offset.storage.file.filename={}", folder.join("offsets").display()),
            format!("value.converter.schema.registry.url={}", node.registry().url()),
        ];
        let settings = folder.join("worker.properties");
        fs::write(&settings, format!("{WORKER}{}\n", own.join("\n")))?;
        let mut command = Command::new("java");
        // This collector takes the least processor time, and pauses do not matter to a sink.
        command.args(["-Xmx1G", "-XX:+UseParallelGC", "-Dlog4j2.level=WARN", "-cp"]);
        command.arg(format!("{}/*", tool("kafka/connect")?.display()));
        command.arg("org.apache.kafka.connect.cli.ConnectStandalone").arg(settings);
        let log = scratch.path().join(format!("sink-{run}.log"));
        let mut process = Process::start("iceberg-sink", command, &log)?;
        let wait = Wait::new("the start of Connect", SOON);
        while !matches!(http::get(port, "/connectors").await, Ok((200, _))) {
            process.check_running()?;
            wait.pause().await?;
        }
        Ok(Self { process, port, warehouse: folder.join("warehouse"), run })
    }

    /// Runs a connector until its new table has all records of a topic.
    pub async fn write_table(&mut self, orders: &OrderTopic) -> Result<TableCost> {
        let name = format!("{}_{}", orders.name, self.run);
        let mut config: Value = serde_json::from_str(CONNECTOR)?;
        config["topics"] = orders.name.into();
        config["iceberg.tables"] = format!("default.{name}").into();
        config["iceberg.catalog.warehouse"] = format!("file://{}", self.warehouse.display()).into();
        let metadata = self.warehouse.join("default").join(&name).join("metadata");

        let cpu_before = self.process.cpu_seconds()?;
        let begin = Instant::now();
        self.call("PUT", &format!("/connectors/{name}/config"), &config.to_string()).await?;
        let wait = Wait::new("all rows of the sink's table", TABLE_TIME_MAX);
        let totals = loop {
            let totals = SinkTotals::read(&metadata).unwrap_or_default();
            if totals.rows >= orders.records {
                break totals;
            }
            self.process.check_running()?;
            wait.pause().await.with_context(|| format!("{name} has {totals:?}"))?;
        };
        let timed = Timed {
            seconds: begin.elapsed().as_secs_f64(),
            cpu_seconds: self.process.cpu_seconds()? - cpu_before,
        };
        ensure!(totals.rows == orders.records, "{} records became {totals:?}", orders.records);
        let peak_resident_bytes = self.process.peak_resident_bytes()?;
        self.call("DELETE", &format!("/connectors/{name}"), "").await?;
        Ok(TableCost { timed, peak_resident_bytes, file_bytes: totals.file_bytes })
    }

    async fn call(&self, method: &str, path: &str, body: &str) -> Result<()> {
        let (status, reply) = http::request(self.port, method, path, body).await?;
        ensure!(status / 100 == 2, "{method} {path}: {status} {reply}");
        Ok(())
    }
}

impl SinkTotals {
    /// Those of the last snapshot. `None` before the first one, and while a commit replaces the hint.
    fn read(metadata: &Path) -> Option<Self> {
        let version = fs::read_to_string(metadata.join("version-hint.text")).ok()?;
        let file = fs::read(metadata.join(format!("v{}.metadata.json", version.trim()))).ok()?;
        let table: Value = serde_json::from_slice(&file).ok()?;
        let summary = &table["snapshots"].as_array()?.last()?["summary"];
        let total = |name: &str| summary[name].as_str()?.parse().ok();
        Some(Self { rows: total("total-records")?, file_bytes: total("total-files-size")? })
    }
}

//! A Java producer that offers records of 1,000 random bytes at a rate. All its loads run in one JVM, which stays warm.
//! `tests/clients/java/OfferedLoad.java` has the program.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ottla_benches::consume::TailConsumer;
use ottla_tests::cluster::Cluster;
use ottla_tests::jvm;
use ottla_tests::wait::within;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};

use crate::three_zones::{IN_LEADERS_ZONE, PRODUCERS_ZONE, ThreeZones, ZoneUsage};

const RECORD_BYTES: f64 = 1_000.0;
const PARTITIONS: i32 = 6;

/// A load is measured for this many seconds, and for the time of this many records, at least.
const SECONDS_MIN: f64 = 5.0;
const RECORDS_MIN: f64 = 1_100.0;

const LINE_WITHIN: Duration = Duration::from_secs(120);

/// The JVM. It ends when this is dropped.
pub struct JavaLoad {
    _process: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

/// The figures of a load.
pub struct JavaFigures {
    /// Acknowledged.
    pub megabytes_per_second: f64,
    pub p50_ms: f64,
    pub p99_ms: f64,
    /// The part of the bytes that has passed Ottla's Raft log.
    pub percent_in_log: f64,
    pub usage: ZoneUsage,
}

/// The counters of Ottla that explain a long wait for an acknowledgement, or a high cost.
struct WaitCauses {
    slow_syncs: f64,
    object_bytes: f64,
    log_bytes: f64,
}

impl WaitCauses {
    async fn of(servers: &mut ThreeZones) -> Result<Self> {
        let mut causes = Self { slow_syncs: 0.0, object_bytes: 0.0, log_bytes: 0.0 };
        for node in servers.cluster().into_iter().flat_map(Cluster::nodes) {
            let metrics = node.scrape().await?;
            let syncs = |bound| metrics.sum("ottla_raft_fsync_seconds_bucket", &[("le", bound)]);
            causes.slow_syncs += syncs("+Inf") - syncs("0.05");
            causes.object_bytes +=
                metrics.sum("ottla_produce_route_bytes_total", &[("route", "object")]);
            causes.log_bytes += metrics
                .sum("ottla_produce_route_bytes_total", &[("route", "inline")])
                - metrics.sum("ottla_inline_staged_bytes_total", &[])
                + metrics.sum("ottla_journal_unstaged_bytes_total", &[]);
        }
        Ok(causes)
    }
}

impl JavaLoad {
    pub fn start() -> Result<Self> {
        let mut command = jvm::command("java/jars")?;
        command.args(["-XX:TieredStopAtLevel=4", "-Xmx1G", "OfferedLoad"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut process = command.kill_on_drop(true).spawn().context("start java")?;
        let input = process.stdin.take().context("no input")?;
        let output = BufReader::new(process.stdout.take().context("no output")?).lines();
        Ok(Self { _process: process, input, output })
    }

    /// Offers so many MB/s to a new topic. `settings` are `name=value`, with spaces between them.
    pub async fn offer(
        &mut self,
        servers: &mut ThreeZones,
        offered: f64,
        settings: &str,
    ) -> Result<JavaFigures> {
        let topic = servers.create("offered", PARTITIONS).await?;
        let figures = self.offer_to(servers, &topic, offered, settings).await?;
        servers.delete(&topic).await?;
        Ok(figures)
    }

    /// The same with default settings, while a consumer in another zone reads everything. Ottla's broker first sends its second
    /// copy to the third zone.
    pub async fn offer_to_consumer(
        &mut self,
        servers: &mut ThreeZones,
        offered: f64,
    ) -> Result<JavaFigures> {
        let topic = servers.create("offered", PARTITIONS).await?;
        let consumer =
            TailConsumer::start(&servers.bootstrap(), &topic, PARTITIONS, IN_LEADERS_ZONE)?;
        let figures = self.offer_to(servers, &topic, offered, "").await?;
        let read = consumer.stop()? as f64 * RECORD_BYTES / 1e6;
        ensure!(
            read >= figures.megabytes_per_second * SECONDS_MIN,
            "the consumer has read {read} MB"
        );
        servers.delete(&topic).await?;
        Ok(figures)
    }

    async fn offer_to(
        &mut self,
        servers: &mut ThreeZones,
        topic: &str,
        offered: f64,
        settings: &str,
    ) -> Result<JavaFigures> {
        let rate = offered * 1e6 / RECORD_BYTES;
        let seconds = (RECORDS_MIN / rate).max(SECONDS_MIN).ceil();
        let line = format!(
            "{} {topic} {rate} {seconds} {settings}\n",
            servers.bootstrap_from(PRODUCERS_ZONE)
        );
        self.input.write_all(line.as_bytes()).await?;
        self.next_line().await?;
        let meter = servers.meter().await?;
        let before = WaitCauses::of(servers).await?;
        let printed = self.next_line().await?;
        let figures: Result<Vec<f64>, _> = printed.split(' ').map(str::parse).collect();
        let Ok(&[records, p50_ms, p99_ms]) = figures.as_deref() else {
            bail!("unexpected figures: {printed}");
        };
        let bytes = records * RECORD_BYTES;
        let usage = servers.usage_since(&meter, bytes).await?;
        let WaitCauses { slow_syncs, object_bytes, log_bytes } = WaitCauses::of(servers).await?;
        println!(
            "  {offered} MB/s: p99 {p99_ms:.1} ms, {} syncs of Raft logs above 50 ms, {:.1} % in objects",
            slow_syncs - before.slow_syncs,
            (object_bytes - before.object_bytes) * 100.0 / bytes,
        );
        let percent_in_log = (log_bytes - before.log_bytes) * 100.0 / bytes;
        Ok(JavaFigures {
            megabytes_per_second: bytes / 1e6 / seconds,
            p50_ms,
            p99_ms,
            percent_in_log,
            usage,
        })
    }

    async fn next_line(&mut self) -> Result<String> {
        let line = within("the Java producer", LINE_WITHIN, self.output.next_line()).await??;
        line.context("the Java producer has ended")
    }
}

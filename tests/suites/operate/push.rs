//! Metrics by push, into a collector of OpenTelemetry and the original StatsD server.

use std::fs;

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::process::{Process, run};
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, http, ports, tool, topic};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;

use super::{shell, until};

#[tokio::test]
async fn receivers_that_start_late_get_the_values_of_a_scrape() -> Result<()> {
    ottla_tests::isolate!(Light, "monitoring", "console", "node");
    let scratch = Scratch::new("push")?;
    let [otlp, grpc, statsd, management, monitoring] = [(); 5].map(|()| ports::free().unwrap());
    let at = |port: u16| format!("127.0.0.1:{port}");
    let mut node = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__ADMIN__MONITORING_LISTEN", &at(monitoring))
        .env("OTTLA__MONITORING__EXPOSE_NAMES", "true")
        .env("OTTLA__MONITORING__INTERVAL", "500ms")
        .env("OTTLA__MONITORING__PUSH_INTERVAL", "500ms")
        .env("OTTLA__MONITORING__OTLP_ENDPOINT", &format!("http://{}", at(otlp)))
        .env("OTTLA__MONITORING__STATSD_ADDRESS", &at(statsd));
    node.start().await?;
    node.until_logged(&["cannot push metrics", "otlp"]).await?;
    let _collector = start_collector(&scratch, &node, &at(otlp), &at(grpc)).await?;
    let _server = start_statsd(&scratch, statsd, management)?;
    until(
        "StatsD",
        async || statsd_values(management).await,
        |all| all.contains("ottla_build_info"),
    )
    .await?;

    let script = "ottla topic create orders --partitions 1; seq 7 | ottla topic produce orders
        ottla group reset-offsets billing --topic orders --to 2 --create --yes";
    run(shell(node.admin_port(), script)?, SOON).await?;
    let scraped = async || Ok(http::get(monitoring, "/metrics/cluster").await?.1);
    until("a scrape", scraped, |all| all.contains("kafka_consumergroup_lag{consumergroup=\"billing\",partition=\"0\",topic=\"orders\"} 5\n")).await?;
    let expected = [("ottla_topic_produced_records_total", 7), ("ottla_group_lag_records", 5)];
    for (name, value) in expected {
        let is_it = |line: &str| {
            line.contains(name)
                && line.trim_end_matches(',').ends_with(&format!("topic=orders': {value}"))
        };
        let all =
            until(name, async || statsd_values(management).await, |all| all.lines().any(is_it))
                .await?;
        ensure!(
            all.contains("bad_lines_seen': 0") && all.contains("ottla_produce_ack_seconds_bucket"),
            "{all}"
        );
        let is_it = |point: &Value| {
            point["attributes"].to_string().contains("orders")
                && point["asDouble"] == f64::from(value)
        };
        until(name, async || otlp_points(&node, name).await, |all| all.iter().any(is_it)).await?;
    }
    let histogram = otlp_points(&node, "ottla_produce_ack_seconds").await?.remove(0);
    let lengths =
        ["explicitBounds", "bucketCounts"].map(|key| histogram[key].as_array().map(Vec::len));
    ensure!(
        lengths == [Some(18), Some(19)] && histogram["sum"].as_f64() > Some(0.0),
        "{histogram}"
    );
    scratch.done();
    Ok(())
}

/// It exports what it has understood, as JSON, into a topic.
async fn start_collector(
    scratch: &Scratch,
    node: &Ottla,
    otlp: &str,
    grpc: &str,
) -> Result<Process> {
    topic::create(&node.bootstrap(), "otlp_metrics", 1).await?;
    let mut collector = Command::new(tool("monitoring/bin/rotel-agent")?);
    collector.args([
        "start",
        "--otlp-http-endpoint",
        otlp,
        "--otlp-grpc-endpoint",
        grpc,
        "--exporter",
        "kafka",
    ]);
    collector.args([
        "--kafka-exporter-brokers",
        &node.bootstrap(),
        "--kafka-exporter-format",
        "json",
    ]);
    Process::start("rotel", collector, &scratch.path().join("rotel.log"))
}

fn start_statsd(scratch: &Scratch, statsd: u16, management: u16) -> Result<Process> {
    let config = json!({
        "address": "127.0.0.1", "port": statsd, "mgmt_address": "127.0.0.1", "mgmt_port": management,
        "backends": [], "flushInterval": 2_000_000_000,
    });
    fs::write(scratch.path().join("statsd.js"), config.to_string())?;
    let mut server = Command::new("node");
    // The server calls a function that Node.js no longer has.
    server.args([
        "--import",
        "data:text/javascript,import util from 'node:util'; util.log = console.log",
    ]);
    server.arg(tool("console/node_modules/statsd/stats.js")?).arg(scratch.path().join("statsd.js"));
    Process::start("statsd", server, &scratch.path().join("statsd.log"))
}

async fn statsd_values(management: u16) -> Result<String> {
    let mut text = String::new();
    for kind in ["counters\n", "gauges\n"] {
        let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", management)).await?;
        stream.write_all(kind.as_bytes()).await?;
        stream.shutdown().await?;
        stream.read_to_string(&mut text).await?;
    }
    Ok(text)
}

async fn otlp_points(node: &Ottla, name: &str) -> Result<Vec<Value>> {
    let exported: Value =
        serde_json::from_str(&node.ask("topic consume otlp_metrics --last 1").await?)?;
    let resources = exported.get("resourceMetrics").unwrap_or(&exported);
    let metrics = resources[0]["scopeMetrics"][0]["metrics"].as_array().context("no metrics")?;
    let metric = metrics.iter().find(|one| one["name"] == name).context("no such metric")?;
    let kind = match name.rsplit('_').next() {
        Some("total") => "sum",
        Some("seconds") => "histogram",
        _ => "gauge",
    };
    metric[kind]["dataPoints"].as_array().cloned().context(metric.to_string())
}

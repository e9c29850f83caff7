//! Metrics are consistent with each other, with the requests of clients, and with the objects in
//! the store.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::{FetchRequest, ProduceRequest};
use ottla_tests::driver::{Client, Write};
use ottla_tests::kafka_tools::KafkaTools;
use ottla_tests::ottla::Ottla;
use ottla_tests::paced::Paced;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::scrape::Scrape;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, process, short_or, tool, topic};
use tokio::process::Command;
use tokio::time::Instant;

const TOPIC: &str = "measured";
const PARTITIONS: i32 = 4;
const VALUE_BYTES: usize = 20_000;
const TIMESTAMP: i64 = 1_700_000_000_000;

/// Number and bytes of the record objects below a folder.
fn objects(folder: &Path) -> Result<(u64, u64)> {
    let (mut number, mut bytes) = (0, 0);
    for entry in std::fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        if metadata.is_dir() {
            let (more, more_bytes) = objects(&entry.path())?;
            (number, bytes) = (number + more, bytes + more_bytes);
        } else if entry.path().components().any(|part| part.as_os_str() == "wal") {
            (number, bytes) = (number + 1, bytes + metadata.len());
        }
    }
    Ok((number, bytes))
}

fn same(what: &str, metric: f64, counted: u64) -> Result<()> {
    ensure!(metric == counted as f64, "{what}: the metric says {metric}, it was {counted}");
    Ok(())
}

/// Both libraries that push metrics do so in their default settings.
#[tokio::test]
async fn clients_push_the_metrics_that_an_operator_subscribes_to() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("metrics-pushed")?;
    let server = Ottla::start_new(&scratch).await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    let subscribe = "--alter --name all --metrics * --interval 500";
    KafkaTools::start(&bootstrap)?.expect("client-metrics", subscribe, &[]).await?;
    for client in [Client::Java, Client::Rdkafka] {
        let before = server.scrape().await?;
        let write = Write {
            bootstrap: &bootstrap,
            topic: TOPIC,
            partitions: PARTITIONS as u64,
            count: 1_200,
            seed: 1,
            codec: "none",
            idempotent: true,
            pause: Duration::from_millis(50),
        };
        let has_pushed = |now: &Scrape| {
            now.since(&before, "ottla_kafka_requests_total", &[("api", "PushTelemetry")]) >= 2.0
        };
        let pushed = async { scrape_when(&server, has_pushed).await.map(drop) };
        client.produce_during(&write, &scratch.path().join(client.name()), pushed).await?;
    }
    let now = server.scrape().await?;
    let answered = |api| now.sum("ottla_kafka_requests_total", &[("api", api)]);
    let value = |metric| now.sum("ottla_client_metric", &[("metric", metric)]);
    let text = now.text();
    let series = text.lines().filter(|line| line.starts_with("ottla_client_metric{"));
    println!("{} pushes, {} series", answered("PushTelemetry"), series.count());
    // One connection at least for each library, and each names the metric alike.
    ensure!(value("org.apache.kafka.producer.connection.creation.total") >= 2.0, "{text}");
    ensure!(now.sum("ottla_kafka_errors_total", &[("api", "PushTelemetry")]) == 0.0, "{text}");
    scratch.done();
    Ok(())
}

/// A response is counted after its write, so its client can be ahead of the metrics.
async fn scrape_when(server: &Ottla, is_counted: impl Fn(&Scrape) -> bool) -> Result<Scrape> {
    let wait = Wait::new("the count of the last response", SOON);
    loop {
        let now = server.scrape().await?;
        if is_counted(&now) {
            return Ok(now);
        }
        wait.pause().await?;
    }
}

/// A server that has answered some requests, how many, and its metrics after them.
async fn loaded_server(scratch: &Scratch) -> Result<(Ottla, u64, Scrape)> {
    let server = Ottla::start_new(scratch).await?;
    // A merge would replace the objects that are counted.
    server.ask("merge pause").await?;
    let bootstrap = server.bootstrap();
    topic::create_in_class(&bootstrap, TOPIC, PARTITIONS, "bulk").await?;
    let load = Paced {
        bootstrap,
        topics: vec![TOPIC.to_owned()],
        partitions: PARTITIONS,
        connections: 4,
        requests_per_second: 100.0,
        batches: 3,
        record_bytes: VALUE_BYTES,
    };
    let requests = load.run(Duration::from_secs(short_or(1, 3))).await?.count() as u64;
    let now = scrape_when(&server, |now| {
        now.sum("ottla_kafka_requests_total", &[("api", "Produce")]) >= requests as f64
    })
    .await?;
    Ok((server, requests, now))
}

#[tokio::test]
async fn requests_batches_and_bytes_are_those_that_were_sent_and_stored() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("metrics-counts")?;
    let (server, requests, now) = loaded_server(&scratch).await?;
    let bootstrap = server.bootstrap();
    let batches = requests * 3;
    let batch = topic::batch(&["x".repeat(VALUE_BYTES)], TIMESTAMP, None)?.len() as u64;

    let sum = |name: &str| now.sum(name, &[]);
    same(
        "Produce requests",
        now.sum("ottla_kafka_requests_total", &[("api", "Produce")]),
        requests,
    )?;
    same("answers", sum("ottla_produce_ack_seconds_count"), requests)?;
    same("batches", now.sum("ottla_produce_batches_total", &[("outcome", "stored")]), batches)?;
    same("batches of any outcome", sum("ottla_produce_batches_total"), batches)?;
    same("records", sum("ottla_produce_records_total"), batches)?;
    same("record bytes", sum("ottla_produce_bytes_total"), batches * batch)?;
    ensure!(sum("ottla_kafka_received_bytes_total") > (batches * batch) as f64);

    let number = sum("ottla_object_bytes_count") as u64;
    check_uploads(&server, &now)?;
    same("batches in objects", sum("ottla_object_batches_sum"), batches)?;
    same("seals", sum("ottla_flush_total"), number)?;
    same("objects of the state", now.sum("ottla_state_entries", &[("kind", "object")]), number)?;
    same(
        "partitions",
        now.sum("ottla_state_entries", &[("kind", "partition")]),
        PARTITIONS as u64,
    )?;

    let produce = [("owner", "produce")];
    same("memory of answered requests", now.sum("ottla_memory_bytes", &produce), 0)?;
    let owned = sum("ottla_memory_bytes");
    ensure!(owned < sum("process_resident_memory_bytes"), "{owned} bytes are more than all");

    let read = read_all(&bootstrap).await?;
    let after = scrape_when(&server, |after| {
        after.since(&now, "ottla_kafka_sent_bytes_total", &[]) > read as f64
    })
    .await?;
    let sent = after.since(&now, "ottla_fetch_response_bytes_sum", &[]);
    same("bytes of fetch answers", sent, read)?;
    check_routes(&server, batches * batch).await?;
    scratch.done();
    Ok(())
}

/// The store has the objects that were counted. A slow upload gets another attempt, whose object may stay as well.
fn check_uploads(server: &Ottla, now: &Scrape) -> Result<()> {
    let (files, file_bytes) = objects(&server.data().join("objects"))?;
    let extra = now.sum("ottla_upload_extra_attempts_total", &[]);
    let number = now.sum("ottla_object_bytes_count", &[]);
    let puts = now.sum("ottla_objectstore_requests_total", &[("op", "put"), ("cause", "wal")]);
    for (what, found) in [("files", files as f64), ("PUTs", puts)] {
        ensure!((number..=number + extra).contains(&found), "{found} {what} of {number} objects");
    }
    let bytes = now.sum("ottla_object_bytes_sum", &[]);
    let written = now.sum("ottla_objectstore_bytes_total", &[("dir", "out"), ("cause", "wal")]);
    for (what, found) in [("stored", file_bytes as f64), ("written", written)] {
        ensure!(
            (bytes..=bytes * (1.0 + extra)).contains(&found),
            "{found} of {bytes} bytes {what}"
        );
    }
    Ok(())
}

/// Writes small batches until one is inline. Both routes together then have all bytes.
async fn check_routes(server: &Ottla, mut produced_bytes: u64) -> Result<()> {
    const ROUTES: &str = "ottla_produce_route_bytes_total";
    topic::set_config(&server.bootstrap(), Some(TOPIC), "ottla.write.class", "standard").await?;
    let batch = topic::batch(&["small".to_owned()], TIMESTAMP, None)?;
    let request = topic::produce_request(TOPIC, 0, batch.clone());
    let wait = Wait::new("an inline batch", SOON);
    loop {
        topic::produce_one(&server.bootstrap(), &request).await?;
        produced_bytes += batch.len() as u64;
        let now = scrape_when(server, |now| now.sum(ROUTES, &[]) >= produced_bytes as f64).await?;
        if now.sum(ROUTES, &[("route", "inline")]) > 0.0 {
            return same("bytes of both routes", now.sum(ROUTES, &[]), produced_bytes);
        }
        wait.pause().await?;
    }
}

/// Reads all partitions; returns the record bytes received.
async fn read_all(bootstrap: &str) -> Result<u64> {
    let mut client = RawClient::connect(bootstrap).await?;
    let mut bytes = 0;
    for partition in 0..PARTITIONS {
        let end = topic::end(&mut client, TOPIC, partition).await?;
        let mut offset = 0;
        while offset < end {
            let request = topic::fetch_request(TOPIC, partition, offset);
            let response = client.call::<FetchRequest>(version::FETCH, &request).await?;
            let part = response.responses.first().and_then(|topic| topic.partitions.first());
            let records = part.and_then(|part| part.records.clone()).context("no records")?;
            bytes += records.len() as u64;
            // All batches have one record and one length.
            let batch = topic::batch(&["x".repeat(VALUE_BYTES)], TIMESTAMP, None)?.len();
            ensure!(records.len().is_multiple_of(batch) && !records.is_empty(), "a batch was cut");
            offset += (records.len() / batch) as i64;
        }
    }
    Ok(bytes)
}

/// One request at a time, so that each has an object of its own and every stage of the object is a
/// stage of the request. The tests of the broker check in paused time that the stages leave no gap.
#[tokio::test]
async fn the_stages_of_a_request_lie_within_its_latency() -> Result<()> {
    ottla_tests::isolate!(Light);
    const REQUESTS: u32 = 50;
    let scratch = Scratch::new("metrics-stages")?;
    let server = Ottla::start_new(&scratch).await?;
    let bootstrap = server.bootstrap();
    topic::create_in_class(&bootstrap, TOPIC, PARTITIONS, "bulk").await?;
    let mut client = RawClient::connect(&bootstrap).await?;
    let batch = topic::batch(&["x".repeat(VALUE_BYTES)], TIMESTAMP, None)?;
    let begin = Instant::now();
    for _ in 0..REQUESTS {
        let request = topic::produce_request(TOPIC, 0, batch.clone());
        client.call::<ProduceRequest>(version::PRODUCE, &request).await?;
    }
    let seen = begin.elapsed().as_secs_f64();

    let ended = |now: &Scrape| now.sum("ottla_produce_stage_seconds_count", &[("stage", "answer")]);
    let timed = |now: &Scrape| now.sum("ottla_kafka_request_seconds_count", &[("api", "Produce")]);
    let now = scrape_when(&server, |now| timed(now).min(ended(now)) >= f64::from(REQUESTS)).await?;
    let sum = |name: &str| now.sum(name, &[]);
    same("objects", sum("ottla_object_bytes_count"), u64::from(REQUESTS))?;
    let answered = sum("ottla_produce_ack_seconds_sum");
    let requests = now.sum("ottla_kafka_request_seconds_sum", &[("api", "Produce")]);
    for stage in ["buffer", "upload", "order", "commit", "answer"] {
        let counted = now.sum("ottla_produce_stage_seconds_count", &[("stage", stage)]);
        same(stage, counted, u64::from(REQUESTS))?;
    }
    let stage = |name: &str| now.sum("ottla_produce_stage_seconds_sum", &[("stage", name)]);
    // The last stage ends after the response is handed to its connection, and may outlast the request.
    let stages = stage("buffer") + stage("upload") + stage("order") + stage("commit");
    ensure!(0.0 < stages && stages <= seen, "stages {stages} s, at the client {seen} s");
    ensure!(
        answered <= requests.min(seen),
        "answers {answered} s, requests {requests} s of {seen} s"
    );
    let puts = now.sum("ottla_objectstore_request_seconds_sum", &[("op", "put")]);
    ensure!(puts > 0.0 && stage("upload") > 0.0, "uploads are not timed");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn promtool_finds_nothing_to_say() -> Result<()> {
    ottla_tests::isolate!(Light, "promtool");
    let scratch = Scratch::new("metrics-promtool")?;
    let server = Ottla::start_new(&scratch).await?;
    topic::create(&server.bootstrap(), TOPIC, PARTITIONS).await?;
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    let batch = topic::batch(&["a record".to_owned()], TIMESTAMP, None)?;
    let request = topic::produce_request(TOPIC, 0, batch);
    client.call::<ProduceRequest>(version::PRODUCE, &request).await?;
    let scrape = server.scrape().await?;
    let mut promtool = Command::new(tool("bin/promtool")?);
    promtool.args(["check", "metrics"]);
    let output = process::output(promtool, scrape.text().as_bytes(), SOON).await?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success() && said.is_empty(), "{}: {said}", output.status);
    scratch.done();
    Ok(())
}

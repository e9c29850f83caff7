//! The time of requests that are cheap to send and could be costly to serve (F41, F66 of `docs/failures.md`).
//!
//! The suite `edge` checks their responses and the server's memory.

use anyhow::{Result, ensure};
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::produce_request::PartitionProduceData;
use kafka_protocol::messages::{FetchRequest, ProduceRequest};
use ottla_tests::edge::bombs::{bombs, header_bomb};
use ottla_tests::edge::{HONEST, TOPIC};
use ottla_tests::raw::{RawClient, version};
use ottla_tests::{Scratch, topic};
use tokio::time::Instant;

use crate::Bench;
use crate::targets::{EDGE_BESIDE_POLLS, EDGE_DECOMPRESSION, EDGE_HEADERS, EDGE_REPEATED};

const PARTITIONS: i32 = 1_000;
const LONG_POLLS: usize = 1_000;
/// The rule of a compacted topic needs the keys, so every batch is decompressed.
const CONFIGS: [(&str, &str); 2] =
    [("cleanup.policy", "compact"), ("max.message.bytes", "4194304")];

pub async fn run(bench: &mut Bench) -> Result<()> {
    ottla_env::raise_open_files_limit();
    let bombs = bombs()?;
    for run in 1..=bench.runs {
        for side in bench.binaries_in(run) {
            println!("edge, run {run} of {}", bench.runs);
            let scratch = Scratch::new("bench-edge")?;
            let mut server = side.node(&scratch)?.env("OTTLA__KAFKA__CONNECTIONS_RATE", "0");
            server.start().await?;
            let bootstrap = server.bootstrap();
            topic::create_with(&bootstrap, TOPIC, PARTITIONS, &CONFIGS).await?;

            let mut request = topic::produce_request(TOPIC, 0, header_bomb());
            bench.report.add(EDGE_HEADERS, side, refusal_seconds(&bootstrap, &request).await?);
            let twice = (0..50_000).chain(0..50_000);
            request.topic_data[0].partition_data =
                twice.map(|index| PartitionProduceData::default().with_index(index)).collect();
            bench.report.add(EDGE_REPEATED, side, refusal_seconds(&bootstrap, &request).await?);
            let mut slowest = 0.0_f64;
            for bomb in &bombs {
                let request = topic::produce_request(TOPIC, 0, bomb.batch());
                slowest = slowest.max(refusal_seconds(&bootstrap, &request).await?);
            }
            bench.report.add(EDGE_DECOMPRESSION, side, slowest);
            bench.report.add(EDGE_BESIDE_POLLS, side, seconds_beside_long_polls(&bootstrap).await?);
            server.kill().await?;
            scratch.done();
        }
    }
    Ok(())
}

async fn refusal_seconds(bootstrap: &str, request: &ProduceRequest) -> Result<f64> {
    let mut client = RawClient::connect(bootstrap).await?;
    let begin = Instant::now();
    let response = client.call(version::PRODUCE, request).await?;
    ensure!(response.responses[0].partition_responses[0].error_code != 0, "the batch was stored");
    Ok(begin.elapsed().as_secs_f64())
}

fn fetch_all(max_wait_ms: i32) -> FetchRequest {
    let mut request = topic::fetch_request(TOPIC, 0, 0).with_min_bytes(1);
    request.topics[0].partitions = (0..PARTITIONS)
        .map(|index| FetchPartition::default().with_partition(index).with_partition_max_bytes(1))
        .collect();
    request.with_max_wait_ms(max_wait_ms)
}

async fn seconds_beside_long_polls(bootstrap: &str) -> Result<f64> {
    let long_poll = fetch_all(120_000);
    let mut waiting = Vec::new();
    for _ in 0..LONG_POLLS {
        let mut client = RawClient::connect(bootstrap).await?;
        client.send(version::FETCH, &long_poll).await?;
        waiting.push(client);
    }
    let mut client = RawClient::connect_from(HONEST, bootstrap).await?;
    let begin = Instant::now();
    client.call(version::FETCH, &fetch_all(0)).await?;
    let seconds = begin.elapsed().as_secs_f64();
    waiting.into_iter().try_for_each(RawClient::reset)?;
    Ok(seconds)
}

//! Many topics and partitions, as admin tools and clients ask for them.

use std::time::Duration;

use anyhow::Result;
use ottla_env::delay;
use ottla_tests::paced::Latencies;
use ottla_tests::raw::RawClient;
use ottla_tests::topic;
use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::Bench;
use crate::side::Running;
use crate::targets::{CREATE, DESCRIBE_CONFIGS, METADATA};

const TOPICS: usize = 10;
const PARTITIONS_PER_TOPIC: i32 = 1_000;
const METADATA_REQUESTS: usize = 200;
/// Less than the metadata of all partitions has. Kafka's broker shows new topics a while after they were
/// created.
const METADATA_BYTES_MIN: usize = 250_000;
const SETTLE_PAUSE: Duration = Duration::from_millis(100);
const SMALL_TOPICS: usize = 1_000;
const CONFIG_REQUESTS: usize = 10;

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("admin, run {run} of {}", bench.runs);
            let mut running = side.start().await?;
            let mut slowest = 0f64;
            for number in 0..TOPICS {
                let begin = Instant::now();
                running.create(&format!("large-{number}"), PARTITIONS_PER_TOPIC).await?;
                slowest = slowest.max(begin.elapsed().as_secs_f64());
            }
            bench.report.add(CREATE, side, slowest * 1e3);
            let mut client = RawClient::connect(&running.server.bootstrap()).await?;
            while topic::all_metadata_bytes(&mut client).await? < METADATA_BYTES_MIN {
                delay(SETTLE_PAUSE).await;
            }

            let metadata = measure_metadata(&mut running)?;
            for (measure, figure) in METADATA.into_iter().zip(metadata) {
                bench.report.add(measure, side, figure);
            }

            for number in 0..SMALL_TOPICS {
                running.create(&format!("small-{number}"), 1).await?;
            }
            let configs = measure_configs(&mut running)?;
            for (measure, figure) in DESCRIBE_CONFIGS.into_iter().zip(configs) {
                bench.report.add(measure, side, figure);
            }
            running.end();
        }
    }
    Ok(())
}

/// The 99th percentile, the kilobytes of a response, and the processor's milliseconds for one.
fn measure_metadata(running: &mut Running) -> Result<[f64; 3]> {
    let (mut latencies, mut bytes) = (Latencies::default(), 0);
    let timed = running.timed(|bootstrap| {
        Handle::current().block_on(async {
            let mut client = RawClient::connect(bootstrap).await?;
            for _ in 0..METADATA_REQUESTS {
                let begin = Instant::now();
                bytes = topic::all_metadata_bytes(&mut client).await?;
                latencies.push(begin.elapsed());
            }
            Ok(())
        })
    })?;
    let cpu = timed.cpu_seconds * 1e3 / METADATA_REQUESTS as f64;
    Ok([latencies.quantile_ms(0.99), bytes as f64 / 1e3, cpu])
}

/// The median time of a request, and the processor's milliseconds for one.
fn measure_configs(running: &mut Running) -> Result<[f64; 2]> {
    let topics: Vec<String> = (0..SMALL_TOPICS).map(|n| format!("small-{n}")).collect();
    let mut latencies = Latencies::default();
    let timed = running.timed(|bootstrap| {
        Handle::current().block_on(async {
            let mut client = RawClient::connect(bootstrap).await?;
            for _ in 0..CONFIG_REQUESTS {
                let begin = Instant::now();
                topic::describe_configs(&mut client, &topics).await?;
                latencies.push(begin.elapsed());
            }
            Ok(())
        })
    })?;
    Ok([latencies.quantile_ms(0.5), timed.cpu_seconds * 1e3 / CONFIG_REQUESTS as f64])
}

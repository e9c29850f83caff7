//! The latency of a produced batch without flush wait and upload.
//!
//! The server measures the stages of every object: buffer (first batch to seal: the flush wait),
//! upload (seal to verified), order (verified to submitted), commit (submitted to decided), answer
//! (decided to passed to the connections). The figure is the 99th percentile of the last three
//! together (`ottla_produce_overhead_seconds`), from the histogram's growth during the load. Values
//! within a bucket count as evenly distributed. The figure excludes the time to receive and check a
//! request before it enters the buffer; `throughput` measures the processor time of that.
//!
//! Half load is half the rate that the same producers reached on the same server just before. The
//! case measures it twice: with clients at the server's priority, and with clients that only use the
//! processor time that the server leaves. A commit wakes three threads, each of which waits for a
//! processor when both are busy with clients; brokers have no producers on their machines.
//!
//! The first figure can miss its target on two cores. A kernel that is not preemptible and ticks at 250 Hz
//! passes a busy processor on every 4 ms, and the slowest commits wait for that longer than for their sync.

use std::time::Duration;

use anyhow::Result;
use ottla_tests::scrape::Scrape;
use ottla_tests::server::Server;

use crate::Bench;
use crate::side::{Running, Side};
use crate::targets::{Measure, OVERHEAD, OVERHEAD_ALONE};
use ottla_benches::priority::at_low_priority;
use ottla_benches::produce::Load;

const LOADED_FOR: Duration = Duration::from_secs(8);
const STAGES: &str = "ottla_produce_stage_seconds";
const OVERHEAD_SECONDS: &str = "ottla_produce_overhead_seconds";
/// The parts of a commit's time. They are printed without a target, like the stages.
const COMMIT_PARTS: [(&str, &str); 2] =
    [("the log's sync", "ottla_raft_fsync_seconds"), ("apply", "ottla_raft_apply_seconds")];

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.binaries_in(run) {
            println!("overhead, run {run} of {}", bench.runs);
            let mut running = side.start().await?;
            let full = Load::of("full", bench.records / 2);
            running.create(full.topic, full.partitions).await?;
            let most =
                full.records as f64 / running.timed(|bootstrap| full.run(bootstrap))?.seconds;

            let rate = most / 2.0;
            let records =
                (rate * LOADED_FOR.as_secs_f64()) as u64 / full.producers * full.producers;
            let half = Load { records_per_second: Some(rate), ..Load::of("half", records) };
            running.create(half.topic, half.partitions).await?;
            measured(bench, side, &mut running, &OVERHEAD, |bootstrap| half.run(bootstrap)).await?;
            measured(bench, side, &mut running, &OVERHEAD_ALONE, |bootstrap| {
                at_low_priority(|| half.run(bootstrap))
            })
            .await?;
            running.end();
        }
    }
    Ok(())
}

async fn measured(
    bench: &mut Bench,
    side: Side,
    running: &mut Running,
    measure: &Measure,
    load: impl FnOnce(&str) -> Result<()> + Send,
) -> Result<()> {
    let before = scrape(running).await?;
    running.timed(load)?;
    let after = scrape(running).await?;

    let p99 = |name, labels: &[_]| 1e3 * after.quantile_since(&before, name, labels, 0.99);
    for stage in ["buffer", "upload", "order", "commit", "answer"] {
        println!("  p99 of {stage}: {:.2} ms", p99(STAGES, &[("stage", stage)]));
    }
    for (part, name) in COMMIT_PARTS {
        println!("  of a commit, p99 of {part}: {:.2} ms", p99(name, &[]));
    }
    bench.report.add(*measure, side, p99(OVERHEAD_SECONDS, &[]));
    Ok(())
}

async fn scrape(running: &Running) -> Result<Scrape> {
    match &running.server {
        Server::Ottla(server) => Scrape::take(server.admin_port()).await,
        Server::Kafka(_) => Ok(Scrape::default()),
    }
}

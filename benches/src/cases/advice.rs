//! The producer settings that `docs/clients.md` recommends, on a store as slow as a remote one.
//!
//! At a low rate a producer must keep up. At full speed its batches must become large, because their size limits its
//! throughput. Each figure is that of the worst library.

use std::time::Duration;

use anyhow::Result;
use ottla_env::delay;
use ottla_tests::advice::{LOW_RATE_PAUSE, PRODUCERS, STORE_LATENCY, last_batch_records};
use ottla_tests::raw::RawClient;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, remote_store, topic};
use tokio::time::Instant;

use crate::Bench;
use crate::targets::{ADVICE_BACKLOG, ADVICE_BATCH};

/// A producer that stores only two thirds of its records misses the target after this time.
const OBSERVED: Duration = Duration::from_secs(8);
const POLL: Duration = Duration::from_millis(200);

/// The records of a producer, [`OBSERVED`] after its first one.
struct Observed {
    stored: u32,
    batch_records_max: i64,
}

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.binaries_in(run) {
            println!("advice, run {run} of {}", bench.runs);
            let scratch = Scratch::new("bench-advice")?;
            let s3 = Versitygw::start_new(&scratch).await?;
            let store = remote_store::start_with(&s3, STORE_LATENCY, 1).await?;
            let mut server = side.node(&scratch)?.on_s3_at(&store.endpoint());
            server.start().await?;
            let bootstrap = server.bootstrap();
            let mut backlog_max = Duration::ZERO;
            let mut batch_records_min = i64::MAX;
            for (row, advice) in PRODUCERS.into_iter().enumerate() {
                let load = async |pause: Duration| {
                    let name = format!("row-{row}-pause-{}", pause.as_millis());
                    topic::create(&bootstrap, &name, 1).await?;
                    let log = scratch.path().join(format!("{name}.log"));
                    let _producer =
                        advice.client.load(&bootstrap, &name, advice.settings, pause, &log)?;
                    observe(&bootstrap, &name).await
                };
                let backlog =
                    OBSERVED.saturating_sub(LOW_RATE_PAUSE * load(LOW_RATE_PAUSE).await?.stored);
                let records = load(Duration::ZERO).await?.batch_records_max;
                println!("  {}: {backlog:.1?} behind, batches of {records}", advice.client.name());
                backlog_max = backlog_max.max(backlog);
                batch_records_min = batch_records_min.min(records);
            }
            bench.report.add(ADVICE_BACKLOG, side, backlog_max.as_secs_f64());
            bench.report.add(ADVICE_BATCH, side, batch_records_min as f64);
            server.kill().await?;
            scratch.done();
        }
    }
    Ok(())
}

async fn observe(bootstrap: &str, name: &str) -> Result<Observed> {
    let mut client = RawClient::connect(bootstrap).await?;
    let wait = Wait::new("the first record", SOON);
    while topic::end(&mut client, name, 0).await? == 0 {
        wait.pause().await?;
    }
    let begin = Instant::now();
    let mut batch_records_max = 0;
    while begin.elapsed() < OBSERVED {
        batch_records_max = batch_records_max.max(last_batch_records(&mut client, name).await?);
        delay(POLL).await;
    }
    let stored = topic::end(&mut client, name, 0).await?.try_into()?;
    Ok(Observed { stored, batch_records_max })
}

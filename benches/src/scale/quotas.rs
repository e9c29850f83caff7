//! The rates of librdkafka under byte quotas, from a cold start; and the latency of a tenant beside a flood.

use std::thread;
use std::time::Duration;

use anyhow::{Result, anyhow};
use ottla_benches::consume::ReadLoad;
use ottla_benches::latency::Stream;
use ottla_benches::produce::{Load, PARTITIONS, RECORD_BYTES};
use ottla_tests::ottla::Ottla;
use ottla_tests::{Scratch, quota, topic};
use tokio::time::Instant;

use crate::table::{Table, one_digit};

/// The quota: 2 MiB of values per second. It also counts their framing, about 1 %.
const RECORDS_PER_SECOND: u64 = 2_048;
const RATE: f64 = (RECORDS_PER_SECOND * RECORD_BYTES as u64) as f64;
/// The default of librdkafka, which the flooding tenant keeps.
const FLOODER: &str = "rdkafka";
const RUN_SECONDS: u64 = 10;
/// The other tenant's records per second.
const STEADY_RATE: u64 = 500;
/// The runs of the other tenant, alone and beside the flood in turns. The table has the medians.
const ROUNDS: usize = 5;
/// An account is cold after this time without a request.
const COOLING: Duration = Duration::from_secs(5);

/// See the module.
pub async fn run() -> Result<()> {
    let scratch = Scratch::new("scale-quotas")?;
    let mut server = Ottla::start_new(&scratch).await?;
    let bootstrap = server.bootstrap();
    for name in ["producer_byte_rate", "consumer_byte_rate"] {
        quota::set(&bootstrap, FLOODER, name, RATE).await?;
    }
    rates(&bootstrap).await?;
    isolation(&bootstrap).await?;
    server.stop().await?;
    scratch.done();
    Ok(())
}

async fn rates(bootstrap: &str) -> Result<()> {
    let table = Table::begin(&["clients", "partitions", "produced (% of quota)", "consumed (%)"]);
    for (clients, partitions) in [(1, 1), (4, PARTITIONS), (16, PARTITIONS)] {
        let name = format!("rate-{clients}");
        topic::create(bootstrap, &name, partitions).await?;
        let records = RUN_SECONDS * RECORDS_PER_SECOND;
        let write = Load { partitions, producers: clients, ..Load::of(&name, records) };
        let consumers = clients as i32;
        let read =
            ReadLoad { partitions, consumers, records: Some(records), ..ReadLoad::of(&name) };
        let share = |run: &dyn Fn() -> Result<()>| {
            let began = Instant::now();
            run().map(|()| one_digit(100.0 * RUN_SECONDS as f64 / began.elapsed().as_secs_f64()))
        };
        let (produced, consumed) =
            (share(&|| write.run(bootstrap))?, share(&|| read.run(bootstrap))?);
        table.row(&[clients.to_string(), partitions.to_string(), produced, consumed]);
        ottla_env::delay(COOLING).await;
    }
    Ok(())
}

async fn isolation(bootstrap: &str) -> Result<()> {
    topic::create(bootstrap, "flood", PARTITIONS).await?;
    // Offered at ten times the quota, and more than the quota allows during a run of the other tenant.
    let flood = Load {
        records_per_second: Some(10.0 * RECORDS_PER_SECOND as f64),
        ..Load::of("flood", (RUN_SECONDS + 2) * RECORDS_PER_SECOND)
    };
    let mut p99s = [Vec::new(), Vec::new()];
    for round in 0..2 * ROUNDS {
        let name = format!("steady-{round}");
        topic::create(bootstrap, &name, PARTITIONS).await?;
        let stream = Stream::of(&name, RUN_SECONDS * STEADY_RATE, STEADY_RATE as f64);
        let latencies = thread::scope(|scope| {
            let flooding = (round % 2 == 1).then(|| scope.spawn(|| flood.run(bootstrap)));
            let latencies = stream.run(bootstrap);
            if let Some(flooding) = flooding {
                flooding.join().map_err(|_| anyhow!("the flood panicked"))??;
            }
            latencies
        })?;
        p99s[round % 2].push(latencies.consumed.quantile_ms(0.99));
    }
    let table =
        Table::begin(&["produce to poll", "alone (ms)", "beside a flood (ms)", "growth (%)"]);
    let [(alone, of_alone), (beside, of_beside)] = p99s.map(|mut runs| {
        runs.sort_by(f64::total_cmp);
        let [least, median, most] = [0, ROUNDS / 2, ROUNDS - 1].map(|at| runs[at]);
        (median, format!("{median:.1} ({least:.1}–{most:.1})"))
    });
    table.row(&["p99".to_owned(), of_alone, of_beside, one_digit(100.0 * (beside / alone - 1.0))]);
    Ok(())
}

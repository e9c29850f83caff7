//! The latency at the tail of a cluster while another consumer scans old records.
//!
//! Three controllers and three brokers, over an S3 server that takes as long as a remote one. Records arrive at a broker of one zone, and consumers wait
//! for them in another one. That zone has two brokers, which share their reads from the store. In the second half of
//! each round, both also serve a consumer that reads a backlog of `OTTLA_SCALE_BACKLOG_GIB` (10) from its beginning
//! as fast as it can. The backlog is far larger than the brokers' caches, so its records come from the store. It is
//! never merged, so that all of the `OTTLA_SCALE_ROUNDS` (5) rounds read the same objects.
//!
//! The scanning client only uses the processor time that the servers leave, as if it had a machine of its own.
//!
//! The 99th percentile should grow by 20 % at most. On a store without latency it grows more, because the scan
//! is faster and shares the cores.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use ottla_benches::latency::median;
use ottla_benches::priority::at_low_priority;
use ottla_benches::produce::{Load, RECORD_BYTES};
use ottla_benches::waiting::AwaitedRecords;
use ottla_tests::cluster::Cluster;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, remote_store, topic};

use crate::backlog::{BACKLOG, catch_up};
use crate::measurement::Measurement;
use crate::setting;
use crate::table::{Table, one_digit};

const ZONES: [&str; 3] = ["a", "b", "b"];
/// The places of the broker that gets the new records, and of the one at which their consumers wait.
const WRITTEN_AT: usize = 0;
const READ_AT: usize = 1;
/// The client id that leads the scan to the brokers of the consumers' zone.
const SCANNING_CLIENT: &str = "zone=b";
const HALF_ROUND: Duration = Duration::from_secs(20);

/// The figures of half a round.
struct HalfRound {
    /// Median and 99th percentile from a record's due time to its arrival, and the 99th percentile from its
    /// acknowledgement; in milliseconds.
    latencies: [f64; 3],
    scanned_per_second: f64,
    gets_per_second: f64,
}

/// See the module.
pub async fn run() -> Result<()> {
    let gib = setting("OTTLA_SCALE_BACKLOG_GIB", 10)?;
    let rounds = setting("OTTLA_SCALE_ROUNDS", 5)?;
    let scratch = Scratch::new("scale-scan")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let remote = remote_store::start(&s3, 1).await?;
    let cluster = Cluster::new(&scratch, 3, &ZONES, Some(&s3))?
        .objects_only("the tail's reads from the store compete with the scan");
    let cluster = cluster.env("OTTLA__OBJECT_STORE__ENDPOINT", &remote.endpoint());
    let mut cluster = cluster.env("OTTLA__MERGE__AGE", "30d");
    cluster.start().await?;
    let bootstrap = cluster.bootstrap();
    let load = Load::of(BACKLOG, (gib << 30) / RECORD_BYTES as u64);
    topic::create(&bootstrap, BACKLOG, load.partitions).await?;
    tokio::task::block_in_place(|| {
        load.run(&bootstrap)?;
        // Otherwise the log's syncs wait for these writes in the first round.
        rustix::fs::sync();
        anyhow::Ok(())
    })?;

    let table = Table::begin(&[
        "round",
        "alone: p50 (ms)",
        "alone: p99 (ms)",
        "alone: p99 after the acknowledgement (ms)",
        "beside a scan: p50 (ms)",
        "beside a scan: p99 (ms)",
        "beside a scan: p99 after the acknowledgement (ms)",
        "p99 beside ÷ alone",
        "the scan's MB/s",
        "the broker's GET/s",
    ]);
    let mut rows = Vec::new();
    for round in 1..=rounds {
        let alone = half_round(&mut cluster, &format!("alone-{round}"), false).await?;
        let beside = half_round(&mut cluster, &format!("beside-{round}"), true).await?;
        let ([p50, p99, read], [p50_beside, p99_beside, read_beside]) =
            (alone.latencies, beside.latencies);
        let ratio = p99_beside / p99;
        let scanned = beside.scanned_per_second / 1e6;
        let gets = beside.gets_per_second;
        let row = [p50, p99, read, p50_beside, p99_beside, read_beside, ratio, scanned, gets];
        table.row(&cells(&round.to_string(), &row));
        rows.push(row);
    }
    let medians = std::array::from_fn(|column| {
        let mut figures: Vec<f64> = rows.iter().map(|row| row[column]).collect();
        figures.sort_by(f64::total_cmp);
        median(&figures).unwrap_or(f64::NAN)
    });
    table.row(&cells("median", &medians));
    drop(cluster);
    scratch.done();
    Ok(())
}

fn cells(name: &str, row: &[f64; 9]) -> Vec<String> {
    let [latencies @ .., ratio, scanned, gets] = row;
    let mut cells = vec![name.to_owned()];
    cells.extend(latencies.iter().map(|latency| one_digit(*latency)));
    cells.extend([format!("{ratio:.2}"), format!("{scanned:.0}"), format!("{gets:.0}")]);
    cells
}

/// Measures the tail, with or without a scan beside it.
async fn half_round(cluster: &mut Cluster, name: &str, has_scan: bool) -> Result<HalfRound> {
    let records = AwaitedRecords {
        topic: name.to_owned(),
        written_at: cluster.brokers[WRITTEN_AT].bootstrap(),
        read_at: cluster.brokers[READ_AT].bootstrap(),
        during: HALF_ROUND,
    };
    let bootstrap = cluster.bootstrap();
    let (stop, scanned) = (AtomicBool::new(!has_scan), AtomicU64::new(0));
    let measurement = Measurement::begin(&mut cluster.brokers[READ_AT]).await?;
    let runtime = tokio::runtime::Handle::current();
    let latencies = tokio::task::block_in_place(|| {
        thread::scope(|scope| {
            let scan = scope.spawn(|| {
                at_low_priority(|| catch_up(&bootstrap, SCANNING_CLIENT, &stop, &scanned))
            });
            let latencies = runtime.block_on(records.run());
            stop.store(true, Ordering::Relaxed);
            scan.join().map_err(|_| anyhow!("the scan panicked"))??;
            latencies
        })
    })
    .with_context(|| name.to_owned())?;
    let stats = measurement.end(&mut cluster.brokers[READ_AT]).await?;
    let scanned = scanned.into_inner() as f64;
    ensure!(scanned > 0.0 || !has_scan, "the scan got nothing");
    Ok(HalfRound {
        latencies: [
            latencies.since_due.quantile_ms(0.5),
            latencies.since_due.quantile_ms(0.99),
            latencies.since_acknowledged.quantile_ms(0.99),
        ],
        scanned_per_second: scanned / stats.seconds,
        gets_per_second: stats.gets_per_second,
    })
}

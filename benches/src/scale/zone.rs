//! The bytes that pass between the brokers of a zone, while its consumers follow producers in another zone.

use std::thread;

use anyhow::{Result, anyhow};
use ottla_benches::consume::ReadLoad;
use ottla_benches::produce::Load;
use ottla_tests::cluster::Cluster;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, topic};
use tokio::task::block_in_place;

use crate::table::Table;

const PARTITIONS: i32 = 400;
const RECORDS: u64 = 320_000;
const RECORDS_PER_SECOND: f64 = 40_000.0;

pub async fn run() -> Result<()> {
    let table = Table::begin(&[
        "brokers of the zone",
        "consumers",
        "bytes between brokers per consumed byte",
        "requests between brokers per MB",
        "bytes from the store per consumed byte",
    ]);
    for (brokers, consumers) in [(4, 4), (12, 4), (12, 40)] {
        let scratch = Scratch::new("scale-zone")?;
        let s3 = Versitygw::start_new(&scratch).await?;
        let zones = [vec!["a"], vec!["b"; brokers]].concat();
        let mut cluster = Cluster::new(&scratch, 1, &zones, Some(&s3))?;
        cluster.start().await?;
        let mut row = vec![brokers.to_string(), consumers.to_string()];
        row.extend(measure(&cluster, consumers).await?.map(|figure| format!("{figure:.2}")));
        table.row(&row);
        drop((cluster, s3));
        scratch.done();
    }
    Ok(())
}

async fn measure(cluster: &Cluster, consumers: i32) -> Result<[f64; 3]> {
    let bootstrap = &cluster.bootstrap();
    topic::create_with(bootstrap, "wide", PARTITIONS, &[("ottla.write.class", "bulk")]).await?;
    let load = Load {
        partitions: PARTITIONS,
        records_per_second: Some(RECORDS_PER_SECOND),
        settings: &[("client.id", "zone=a"), ("enable.idempotence", "false"), ("linger.ms", "200")],
        ..Load::of("wide", RECORDS)
    };
    let reading = ReadLoad {
        partitions: PARTITIONS,
        consumers,
        records: Some(RECORDS),
        settings: &[("client.id", "zone=b")],
        ..ReadLoad::of("wide")
    };
    block_in_place(|| {
        thread::scope(|scope| {
            let consumers = scope.spawn(|| reading.run(bootstrap));
            load.run(bootstrap)?;
            consumers.join().map_err(|_| anyhow!("a consumer panicked"))?
        })
    })?;
    let mut sums = [0.0; 3];
    for broker in &cluster.brokers[1..] {
        let metrics = broker.scrape().await?;
        sums[0] += metrics.sum("ottla_zone_bytes_total", &[("dir", "in")]);
        sums[1] += metrics.sum("ottla_zone_reads_total", &[]) * 1e6;
        sums[2] += metrics.sum("ottla_objectstore_bytes_total", &[("dir", "in")]);
    }
    Ok(sums.map(|sum| sum / load.bytes() as f64))
}

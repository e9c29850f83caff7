//! Latency and cost of each write class at several rates, on [three nodes](crate::three_zones).
//!
//! An idempotent librdkafka producer with default settings writes records of 1 KiB to 16 partitions. A consumer in another
//! zone reads them.

use std::time::Duration;

use anyhow::Result;
use ottla_benches::latency::Stream;
use ottla_tests::{Scratch, topic};
use tokio::task::block_in_place;

use super::cluster::IN_TWO_ZONES;
use crate::Bench;
use crate::three_zones::ThreeZones;

pub const CLASSES: [&str; 3] = ["standard", "low-latency", "bulk"];
/// Records per second.
pub const RATES: [u32; 4] = [20, 200, 1_000, 10_000];
/// The name and the unit of each figure.
pub const FIGURES: [(&str, &str); 3] = [("p50", "ms"), ("p99", "ms"), ("cost", "$ a month")];
const SECONDS: u32 = 7;
/// A blocked producer has its aliases after this time.
const WARM_UP: Duration = Duration::from_secs(3);

/// The name of a load in the report.
pub fn label(class: &str, rate: u32) -> String {
    format!("{class}, {rate} records/s")
}

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.binaries_in(run) {
            println!("classes, run {run} of {}", bench.runs);
            let scratch = Scratch::new("bench-classes")?;
            let mut servers = ThreeZones::start(side, &scratch, run).await?;
            for (rate, class) in RATES.into_iter().flat_map(|rate| CLASSES.map(|one| (rate, one))) {
                let figures = measure(&mut servers, class, rate).await?;
                for ((name, unit), figure) in FIGURES.into_iter().zip(figures) {
                    let name = format!("{}: {name}", label(class, rate));
                    bench.report.add_named(&name, unit, side, figure);
                }
            }
            drop(servers);
            scratch.done();
        }
    }
    Ok(())
}

async fn measure(servers: &mut ThreeZones, class: &str, rate: u32) -> Result<[f64; 3]> {
    let (bootstrap, name) = (servers.bootstrap(), format!("{class}-{rate}"));
    // Aliases belong to a client id.
    let producer = format!("{name},{}", IN_TWO_ZONES[0]);
    let stream = Stream {
        has_default_linger: true,
        warm_up_for: WARM_UP,
        client_ids: [&producer, IN_TWO_ZONES[1]],
        ..Stream::of(&name, u64::from(rate * SECONDS), f64::from(rate))
    };
    topic::create(&bootstrap, &name, stream.partitions).await?;
    topic::set_config(&bootstrap, Some(&name), "ottla.write.class", class).await?;
    let meter = servers.meter().await?;
    let consumed = block_in_place(|| stream.run(&bootstrap))?.consumed;
    let dollars = servers.dollars_per_month(&meter).await?;
    topic::delete(&bootstrap, &name).await?;
    Ok([consumed.quantile_ms(0.5), consumed.quantile_ms(0.99), dollars])
}

//! Many producers, then consumers.
//!
//! The tail is a topic that fits into Ottla's read cache and is read repeatedly; Kafka serves it from
//! the page cache. Catching up reads the large topic twice, each time after a restart that empties
//! Ottla's cache:
//!
//! 1. with the page cache as the producers left it, which holds Kafka's segments but not Ottla's
//!    objects: they are written past it
//! 2. with both servers' files dropped from the page cache
//!
//! The second read has the target: a consumer hours behind finds nothing in any cache.
//!
//! In that read, Ottla's processor time goes into socket writes, direct reads, the checksum of every batch
//! and switches between threads, in this order. Kafka's `sendfile` needs neither of the last two. Larger reads
//! gain little and delay acknowledgements; huge pages help here and slow producing down.

use anyhow::Result;

use crate::Bench;
use crate::targets::{CATCH_UP, CATCH_UP_WARM, PRODUCE, TAIL};
use ottla_benches::consume::ReadLoad;
use ottla_benches::produce::Load;

/// 61 MB: by default a third of the tail's part of Ottla's cache.
pub const TAIL_RECORDS: u64 = 60_000;
/// The number of times that each is read.
pub const TAIL_ROUNDS: u64 = 20;

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("throughput, run {run} of {}", bench.runs);
            let mut running = side.start().await?;

            let all = Load::of("all", bench.records);
            running.create(all.topic, all.partitions).await?;
            let produced = running.timed(|bootstrap| all.run(bootstrap))?;
            bench.add_throughput(PRODUCE, side, all.bytes(), &produced);

            let tail = Load::of("tail", TAIL_RECORDS);
            running.create(tail.topic, tail.partitions).await?;
            running.timed(|bootstrap| tail.run(bootstrap))?;
            let reading = ReadLoad { rounds: TAIL_ROUNDS, ..ReadLoad::of(tail.topic) };
            let read = running.timed(|bootstrap| reading.run(bootstrap))?;
            bench.add_throughput(TAIL, side, tail.bytes() * TAIL_ROUNDS, &read);

            let reading = ReadLoad::of(all.topic);
            running.clear_cache().await?;
            let read = running.timed(|bootstrap| reading.run(bootstrap))?;
            bench.add_throughput(CATCH_UP_WARM, side, all.bytes(), &read);
            running.clear_cache().await?;
            running.drop_page_cache()?;
            let read = running.timed(|bootstrap| reading.run(bootstrap))?;
            bench.add_throughput(CATCH_UP, side, all.bytes(), &read);
            running.end();
        }
    }
    Ok(())
}

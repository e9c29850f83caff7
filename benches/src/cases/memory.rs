//! Resident memory: idle, and while all producers and consumers run.

use std::thread;
use std::time::Duration;

use anyhow::{Result, anyhow};
use ottla_env::delay;
use ottla_tests::Scratch;

use crate::Bench;
use crate::targets::{IDLE, LOADED};
use ottla_benches::consume::ReadLoad;
use ottla_benches::produce::{Load, PARTITIONS, PRODUCERS};

const IDLE_FOR: Duration = Duration::from_secs(10);
/// Without a limit, the bounds would follow the memory of the machine.
const MEMORY_LIMIT: &str = "4GiB";
const MIB: f64 = (1 << 20) as f64;

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.binaries_in(run) {
            println!("memory, run {run} of {}", bench.runs);
            let scratch = Scratch::new("bench-memory")?;
            let mut server = side.node(&scratch)?.env("OTTLA__NODE__MEMORY_LIMIT", MEMORY_LIMIT);
            server.start().await?;
            delay(IDLE_FOR).await;
            let idle = server.process()?.resident_bytes()?;
            bench.report.add(IDLE, side, idle as f64 / MIB);

            // The consumers expect the same number of records in every partition.
            let records = bench.records.next_multiple_of(PRODUCERS * PARTITIONS as u64);
            let load = Load::of("all", records);
            ottla_tests::topic::create(&server.bootstrap(), load.topic, load.partitions).await?;
            let bootstrap = server.bootstrap();
            tokio::task::block_in_place(|| at_once(&bootstrap, &load))?;
            let peak = server.process()?.peak_resident_bytes()?;
            bench.report.add(LOADED, side, peak as f64 / MIB);
            server.stop().await?;
            scratch.done();
        }
    }
    Ok(())
}

/// Runs producers together with consumers at the tail, then consumers of the whole topic.
fn at_once(bootstrap: &str, load: &Load<'_>) -> Result<()> {
    let following = ReadLoad { records: Some(load.records), ..ReadLoad::of(load.topic) };
    thread::scope(|scope| {
        let reader = scope.spawn(|| following.run(bootstrap));
        load.run(bootstrap)?;
        reader.join().map_err(|_| anyhow!("a consumer panicked"))?
    })?;
    ReadLoad::of(load.topic).run(bootstrap)
}

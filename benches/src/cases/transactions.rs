//! Small transactions of the Java client on [three nodes](crate::three_zones), and Kafka Streams with exactly-once.
//! `tests/clients/java/TransactionLoad.java` has the loads.

use std::time::Duration;

use anyhow::{Context, Result};
use ottla_tests::{Scratch, jvm, process, topic};

use crate::Bench;
use crate::targets::TRANSACTIONS;
use crate::three_zones::ThreeZones;

const PARTITIONS: i32 = 4;
const LOAD_WITHIN: Duration = Duration::from_secs(180);

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("transactions, run {run} of {}", bench.runs);
            let scratch = Scratch::new(&format!("bench-transactions-{}", side.name()))?;
            let servers = ThreeZones::start(side, &scratch, run).await?;
            let bootstrap = &servers.bootstrap();
            for name in ["ledger", "source", "sink"] {
                topic::create(bootstrap, name, PARTITIONS).await?;
            }
            for (load, measures) in TRANSACTIONS {
                let mut command = jvm::command("java/jars")?;
                command.arg(format!("-Djava.io.tmpdir={}", scratch.path().display()));
                command.args(["TransactionLoad", bootstrap, load]);
                let output = process::run(command, LOAD_WITHIN).await?;
                for (measure, figure) in measures.into_iter().zip(output.split_whitespace()) {
                    bench.report.add(
                        measure,
                        side,
                        figure.parse().with_context(|| output.clone())?,
                    );
                }
            }
            drop(servers);
            scratch.done();
        }
    }
    Ok(())
}

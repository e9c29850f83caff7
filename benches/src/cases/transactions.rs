//! Small transactions of the Java client on [three nodes](crate::three_zones), and Kafka Streams with exactly-once.
//! `tests/clients/java/TransactionLoad.java` has the loads.

use std::time::Duration;

use anyhow::{Context, Result};
use ottla_tests::{jvm, process};

use crate::Bench;
use crate::side::Side;
use crate::targets::zones::{TRANSACTIONS, TransactionLoad, WIDE_STREAMS};
use crate::three_zones::Rivals;

const LOAD_WITHIN: Duration = Duration::from_secs(300);

pub async fn run(bench: &mut Bench, rivals: &mut Rivals) -> Result<()> {
    measure(bench, rivals, &TRANSACTIONS, Bench::sides_in).await
}

/// Without Kafka, whose 6,000 replicas would need a larger machine.
pub async fn run_wide(bench: &mut Bench, rivals: &mut Rivals) -> Result<()> {
    measure(bench, rivals, &[WIDE_STREAMS], Bench::binaries_in).await
}

async fn measure(
    bench: &mut Bench,
    rivals: &mut Rivals,
    loads: &[TransactionLoad],
    sides_in: fn(&Bench, u64) -> Vec<Side>,
) -> Result<()> {
    for run in 1..=bench.runs {
        for side in sides_in(bench, run) {
            println!("transactions, run {run} of {}", bench.runs);
            let servers = rivals.of(side)?;
            for TransactionLoad { argument, partitions, measures } in loads {
                let topics = [
                    servers.create("source", *partitions).await?,
                    servers.create("sink", *partitions).await?,
                ];
                let mut command = jvm::command("java/jars")?;
                command.arg(format!("-Djava.io.tmpdir={}", servers.scratch.path().display()));
                command.args(["TransactionLoad", &servers.bootstrap(), argument]).args(&topics);
                let output = process::run(command, LOAD_WITHIN).await?;
                for (measure, figure) in measures.iter().zip(output.split_whitespace()) {
                    bench.report.add(
                        *measure,
                        side,
                        figure.parse().with_context(|| output.clone())?,
                    );
                }
                for topic in &topics {
                    servers.delete(topic).await?;
                }
            }
        }
    }
    Ok(())
}

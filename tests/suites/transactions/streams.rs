//! Kafka Streams with `exactly_once_v2`: two instances count words, each with a standby of the other's store.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use ottla_tests::committed::CommittedReader;
use ottla_tests::process::Process;
use ottla_tests::{Scratch, jvm, topic};

use super::{Fault, Feeder, PARTITIONS, start_cluster, until};

/// Starts `tests/clients/java/Count.java`.
fn start(scratch: &Scratch, bootstrap: &str, name: &str) -> Result<Process> {
    let mut command = jvm::command("java/jars")?;
    command.args(["-Xmx256m", "Count", bootstrap]).arg(scratch.path().join(name));
    command.args(["processing.guarantee=exactly_once_v2", "num.standby.replicas=1"]);
    command.args(["session.timeout.ms=6000", "heartbeat.interval.ms=500"]);
    Process::start(name, command, &scratch.path().join(format!("{name}.log")))
}

/// The last count of each word. Counts only rise.
fn counts(output: &mut CommittedReader) -> Result<BTreeMap<String, usize>> {
    output.poll()?;
    let mut counts = BTreeMap::new();
    for change in output.values.iter().flatten() {
        let (word, count) = change.split_once('=').context("no count")?;
        let count = count.parse()?;
        ensure!(counts.insert(word.to_owned(), count) < Some(count), "{change} is there twice");
    }
    Ok(counts)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_count_exactly() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java");
    let scratch = Scratch::new("transactions-streams")?;
    let mut cluster = start_cluster(&scratch).await?;
    let bootstrap = &cluster.bootstrap();
    let mut feeder = Feeder::start(bootstrap, "words").await?;
    topic::create(bootstrap, "counts", PARTITIONS).await?;
    let mut output = CommittedReader::start(bootstrap, "counts", PARTITIONS)?;
    let [mut first, _second] =
        [start(&scratch, bootstrap, "first")?, start(&scratch, bootstrap, "second")?];
    let mut count_more = async || {
        let wanted = feeder.count() + 600;
        until("counts", async || {
            feeder.feed(|number| format!("word-{}", number * number % 97))?;
            Ok(counts(&mut output)?.values().sum::<usize>() >= wanted)
        })
        .await
    };
    count_more().await?;
    for fault in Fault::ALL {
        fault.inject(&mut cluster).await?;
        count_more().await?;
    }
    first.kill().await?;
    count_more().await?;

    until("last counts", async || {
        Ok(counts(&mut output)?.values().sum::<usize>() >= feeder.count())
    })
    .await?;
    let mut wanted = BTreeMap::new();
    feeder.values.iter().flatten().for_each(|word| *wanted.entry(word.clone()).or_default() += 1);
    ensure!(counts(&mut output)? == wanted, "{:?} is not {wanted:?}", counts(&mut output)?);
    ensure!(cluster.ask("txn list").await?.contains("count-"), "Streams uses no transactions");
    scratch.done();
    Ok(())
}

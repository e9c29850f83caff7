//! `kill -9` at random moments under load: every acknowledged record is stored, and the history
//! explains every stored one.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_env::{Random, delay};
use ottla_tests::history::{self, ProducerKind};
use ottla_tests::killed::{BATCHES, until_route_is_used};
use ottla_tests::load::{Load, LoadOptions};
use ottla_tests::ottla::Ottla;
use ottla_tests::topic::PartitionContent;
use ottla_tests::{Route, Scratch, short_or, topic};

const TOPIC: &str = "killed";
const SEED: u64 = 20_261_121;

const PRODUCERS: [ProducerKind; 6] = [
    ProducerKind::Idempotent,
    ProducerKind::Idempotent,
    ProducerKind::Once,
    ProducerKind::Once,
    ProducerKind::Retrying,
    ProducerKind::Retrying,
];

async fn read_all(bootstrap: &str) -> Result<BTreeMap<i32, PartitionContent>> {
    topic::read_all(bootstrap, TOPIC, PRODUCERS.len() as i32).await
}

async fn acknowledged_records_survive_kills(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("kill")?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_route(route);
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, PRODUCERS.len() as i32).await?;
    let random = Random::seeded(SEED);
    let load = Load::start_with(&bootstrap, TOPIC, &PRODUCERS, SEED, LoadOptions::small());
    let mut seen = Vec::new();
    for kill in 0..short_or(6, 20) {
        until_route_is_used(&server, route).await?;
        load.until_acknowledged(BATCHES).await?;
        // Inline records are moved after two seconds, so some runs last longer.
        let run_ms_max = if kill % 3 == 2 { 3_500 } else { 300 };
        delay(Duration::from_millis(random.below(run_ms_max))).await;
        server.kill().await?;
        server.start().await?;
        let partition = (kill % PRODUCERS.len()) as i32;
        seen.push((partition, topic::read(&bootstrap, TOPIC, partition).await?));
    }
    let history = load.stop().await?;
    history::write(&scratch.path().join("history.jsonl"), &history)?;

    let log = read_all(&bootstrap).await?;
    let found = history::anomalies(&history, &log);
    ensure!(found.is_empty(), "{} anomalies:\n{}", found.len(), first(&found));
    for (partition, before) in seen {
        let now = &log[&partition].bytes;
        ensure!(now.starts_with(&before.bytes), "partition {partition} was other bytes before");
    }

    server.kill().await?;
    server.start().await?;
    ensure!(read_all(&bootstrap).await? == log, "other bytes after one more kill");
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(acknowledged_records_survive_kills);

fn first(found: &[String]) -> String {
    /// Anomalies shown; the first ones are the most useful.
    const SHOWN: usize = 20;
    found[..found.len().min(SHOWN)].join("\n")
}

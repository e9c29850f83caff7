//! `ottla cluster cost` covers every node from one address, or names those that it lacks.

use anyhow::{Context, Result, ensure};
use ottla_tests::cluster::Cluster;
use ottla_tests::edge::OBJECT_VALUE_BYTES;
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, process, topic};
use serde_json::{Value, json};

/// Waits for an estimate of these nodes that lacks those. On a busy machine a living node can answer too late.
async fn until_covered(asked: &Ottla, nodes: Value, missing: Value) -> Result<Value> {
    let wait = Wait::new("an estimate", SOON);
    loop {
        let output: Value = serde_json::from_str(&asked.ask("cluster cost -o json").await?)?;
        let ids = |key: &str| -> Value {
            output[key].as_array().into_iter().flatten().map(|one| one["node"].clone()).collect()
        };
        if ids("nodes") == nodes && ids("missingNodes") == missing {
            return Ok(output);
        }
        wait.pause().await.with_context(|| output.to_string())?;
    }
}

#[tokio::test]
async fn one_address_covers_all_nodes_and_a_dead_one_is_named() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cost-coverage")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a", "b"], None)?;
    cluster.start().await?;
    let bootstrap = cluster.brokers[0].bootstrap();
    topic::create(&bootstrap, "paid", 1).await?;
    let produce = super::ottla(&format!("topic produce paid -b {bootstrap}"))?;
    let line = "x".repeat(OBJECT_VALUE_BYTES) + "\n";
    let produced = process::output(produce, line.as_bytes(), SOON).await?;
    ensure!(produced.status.success(), "{produced:?}");

    let asked = &cluster.controllers[0];
    let all = until_covered(asked, json!([1, 11, 12]), json!([])).await?;
    ensure!(all["currency"] == "USD" && all["windowSeconds"].as_u64() > Some(0), "{all}");
    // Only brokers upload records.
    let is_upload = |line: &Value| line["item"] == "put" && line["cause"] == "wal";
    ensure!(all["items"].as_array().is_some_and(|lines| lines.iter().any(is_upload)), "{all}");

    cluster.brokers[1].kill().await?;
    until_covered(asked, json!([1, 11]), json!([12])).await?;
    let text = asked.ask("cluster cost").await?;
    for part in [" USD in a month", "over a window of ", "It lacks:", "  node 12: it does not"] {
        ensure!(text.contains(part), "no {part:?} in {text}");
    }
    scratch.done();
    Ok(())
}

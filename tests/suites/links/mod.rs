//! Links between real clusters: a move from Apache Kafka, a failover and the way back, and the commands.

mod commands;
mod divergence;
mod epochs;
mod extras;
mod moving;
mod positions;
mod regions;
mod replicated;
mod spread;
mod switches;
pub mod traffic;

use anyhow::{Context, Result};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use serde_json::Value;

/// Two clusters of one node with default settings, ready. Their folders are `east` and `west`.
pub async fn two_clusters(scratch: &Scratch) -> Result<(Ottla, Ottla)> {
    let mut east = Ottla::new(scratch, "east")?;
    let mut west = Ottla::new(scratch, "west")?;
    tokio::try_join!(east.start(), west.start())?;
    Ok((east, west))
}

/// The report of `ottla link` with arguments that spaces separate. The command must succeed.
pub async fn link(node: &Ottla, arguments: &str) -> Result<Value> {
    let printed = node.ask(&format!("link {arguments} --json")).await?;
    serde_json::from_str(&printed).with_context(|| format!("ottla link {arguments}: {printed}"))
}

/// Waits until the status of a link is as wanted, and returns it.
async fn until_status(node: &Ottla, name: &str, wanted: impl Fn(&Value) -> bool) -> Result<Value> {
    let wait = Wait::new("a status of the link", SOON);
    loop {
        let status = link(node, &format!("status {name}")).await;
        match status {
            Ok(status) if wanted(&status) => return Ok(status),
            other => wait.pause().await.with_context(|| format!("the last was {other:?}"))?,
        }
    }
}

/// Waits until a link has all topics and records that its source has now, and returns its status.
pub async fn until_copied(node: &Ottla, name: &str) -> Result<Value> {
    until_status(node, name, |status| {
        let mut topics = status["topics"].as_array().into_iter().flatten();
        status["is_current"] == true
            && status["lag_records"] == 0
            && topics.all(|topic| topic["state"] != "pending")
    })
    .await
}

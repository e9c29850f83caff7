//! Kafka's own ecosystem, unmodified: Connect, Streams, MirrorMaker 2, an application that changes the protocol of its
//! group, and applications in a chain. With them Debezium, the most common connector, and a log shipper.

mod chain;
mod connect;
mod debezium;
pub mod migration;
mod mirror_maker;
mod offsets_topic;
mod protocols;
mod rsyslog;
mod streams;

use std::fmt::Debug;
use std::time::Duration;

use anyhow::{Result, bail};
use ottla_env::delay;
use tokio::time::Instant;

/// Time for a state that a test waits for, at most.
const WITHIN: Duration = Duration::from_secs(120);
/// Time between two looks at a state.
const POLL: Duration = Duration::from_millis(100);
/// Characters of a state that an error shows.
const SHOWN: usize = 2_000;

/// Waits until `look` returns what is `wanted`. A failure of it counts as something else.
async fn until<T: Debug>(
    mut look: impl AsyncFnMut() -> Result<T>,
    wanted: impl Fn(&T) -> bool,
) -> Result<T> {
    let begin = Instant::now();
    loop {
        match look().await {
            Ok(seen) if wanted(&seen) => return Ok(seen),
            seen if begin.elapsed() > WITHIN => {
                let seen: String = format!("{seen:?}").chars().take(SHOWN).collect();
                bail!("after {WITHIN:?} there is only {seen}");
            }
            _ => delay(POLL).await,
        }
    }
}

/// Runs key compaction until a topic has lost records.
async fn compact(node: &ottla_tests::ottla::Ottla, topic: &str, partitions: i32) -> Result<()> {
    ottla_tests::topic::set_config(&node.bootstrap(), None, "log.cleaner.min.cleanable.ratio", "0")
        .await?;
    let removed = async || {
        let (status, _, errors) = node.run_beside("merge run").await?;
        anyhow::ensure!(status.success(), "{errors}");
        let all = ottla_tests::topic::read_all(&node.bootstrap(), topic, partitions).await?;
        Ok(all.values().map(|one| one.end - one.records.len() as i64).sum::<i64>())
    };
    until(removed, |removed| *removed > 0).await.map(drop)
}

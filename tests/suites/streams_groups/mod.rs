//! Streams groups (KIP-1071) with Kafka Streams and `kafka-streams-groups`, unmodified.
//!
//! The application is `tests/clients/java/Count.java`: a stateless subtopology `0`, a repartition topic, and a
//! subtopology `1` with a store. It runs exactly once and without a cache, so each count of a word appears once.

mod application;
mod faults;
mod migration;
mod roles;
mod tool;

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;

use application::{GROUP, WordCount};

/// Its first blocks are the settings of every instance, and commands that a test runs.
const GUIDE: &str = include_str!("../../../docs/streams-groups.md");

/// Lets a test choose heartbeats and sessions below Kafka's bounds, by which each step takes 5 s and a kill 45 s.
const SHORT_BOUNDS: [(&str, &str); 2] = [
    ("OTTLA__CONSUMER_GROUPS__HEARTBEAT_INTERVAL_MIN", "500ms"),
    ("OTTLA__CONSUMER_GROUPS__SESSION_TIMEOUT_MIN", "10s"),
];
const SHORT_HEARTBEATS: &str =
    "streams.heartbeat.interval.ms=500,streams.initial.rebalance.delay.ms=0";
const SHORT_SESSIONS: &str = "streams.session.timeout.ms=10000";

/// The lines of the guide's first block in a language.
fn example(language: &str) -> impl Iterator<Item = &'static str> {
    let fence = format!("```{language}");
    GUIDE.lines().skip_while(move |line| *line != fence).skip(1).take_while(|line| *line != "```")
}

/// A node with [`SHORT_BOUNDS`].
async fn start_node(scratch: &Scratch) -> Result<Ottla> {
    let mut node = Ottla::new(scratch, "node")?;
    for (name, value) in SHORT_BOUNDS {
        node.set_env(name, value);
    }
    node.start().await?;
    Ok(node)
}

#[tokio::test]
async fn an_application_gets_its_internal_topics_and_counts_exactly() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("streams-groups-count")?;
    let node = start_node(&scratch).await?;
    let mut count = WordCount::new(&scratch, &node.bootstrap()).await?;
    count.configure(SHORT_HEARTBEATS).await?;
    let _instance = count.start("first", &[])?;
    count.count_more(500).await?;

    count.expect("--list --state", &[&format!("{GROUP} Stable")]).await?;
    let members = count.members().await?;
    ensure!(members["first"].active.len() == application::TASKS, "{members:?}");
    let changelog = "--describe --topic count-store-changelog";
    count
        .tools
        .expect("topics", changelog, &["PartitionCount: 4", "cleanup.policy=compact"])
        .await?;
    let mut shown = String::new();
    for command in example("sh") {
        shown += &node.ask_as_client(command.trim_start_matches("ottla ")).await?;
    }
    for word in ["Stable", "count-store-changelog", "WARM-UP", "LAG"] {
        ensure!(shown.contains(word), "no {word} in:\n{shown}");
    }
    scratch.done();
    Ok(())
}

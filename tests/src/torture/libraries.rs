//! The Java client and franz-go: each writes a topic, which a consumer group of the other one reads meanwhile.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::task::JoinHandle;

use super::plan::Plan;
use super::round::Logs;
use crate::driver::{Client, Read, Write};
use crate::topic;

const PARTITIONS: u64 = 3;
/// Pause after each record.
const PAUSE: Duration = Duration::from_millis(25);
/// Writers and readers.
const PAIRS: [(Client, Client); 2] =
    [(Client::Java, Client::FranzGo), (Client::FranzGo, Client::Java)];

/// The running programs.
pub(super) struct Libraries {
    bootstrap: String,
    pairs: Vec<LibraryPair>,
}

struct LibraryPair {
    topic: String,
    writing: JoinHandle<Result<()>>,
    /// Returns the difference between what was read and what was written.
    reading: JoinHandle<Result<Option<String>>>,
}

impl Libraries {
    /// Creates the topics and starts the programs, which write for the time of the plan.
    pub(super) async fn start(bootstrap: &str, number: u64, plan: &Plan) -> Result<Self> {
        let pause = plan.intensity.pace(PAUSE);
        let count = (plan.load.as_millis() / pause.as_millis()) as u64;
        let mut pairs = Vec::new();
        for ((writer, reader), &codec) in PAIRS.into_iter().zip(&plan.codecs) {
            let topic = format!("round-{number}-{}", writer.name());
            topic::create(bootstrap, &topic, PARTITIONS as i32).await?;
            let (brokers, name) = (bootstrap.to_owned(), topic.clone());
            let writing = tokio::spawn(async move {
                writer.produce(&write(&brokers, &name, codec, count, pause)).await
            });
            let (brokers, name) = (bootstrap.to_owned(), topic.clone());
            let reading = tokio::spawn(async move {
                // An idempotent producer writes each record once, in order: the offsets are known.
                let expected = write(&brokers, &name, codec, count, pause).report();
                let all = Read { bootstrap: &brokers, topic: &name, partitions: PARTITIONS, count };
                let read = reader.group(&all, &format!("readers-of-{name}")).await?;
                let differs = read != expected;
                Ok(differs.then(|| format!("{} read {read:?}, not {expected:?}", reader.name())))
            });
            pairs.push(LibraryPair { topic, writing, reading });
        }
        Ok(Self { bootstrap: bootstrap.to_owned(), pairs })
    }

    /// Waits for the ends of the programs; returns the content of their topics.
    pub(super) async fn finish(self, anomalies: &mut Vec<String>) -> Result<Logs> {
        let mut logs = Logs::new();
        for LibraryPair { topic, writing, reading } in self.pairs {
            writing.await?.with_context(|| format!("the producer of {topic}"))?;
            let difference = reading.await?.with_context(|| format!("the group of {topic}"))?;
            anomalies.extend(difference.map(|what| format!("other-records: {topic}: {what}")));
            let log = topic::read_all(&self.bootstrap, &topic, PARTITIONS as i32).await?;
            logs.insert(topic, log);
        }
        Ok(logs)
    }
}

fn write<'a>(
    bootstrap: &'a str,
    topic: &'a str,
    codec: &'a str,
    count: u64,
    pause: Duration,
) -> Write<'a> {
    Write {
        bootstrap,
        topic,
        partitions: PARTITIONS,
        count,
        seed: 1,
        codec,
        idempotent: true,
        pause,
    }
}

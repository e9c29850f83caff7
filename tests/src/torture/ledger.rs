//! Transactions of librdkafka. A worker takes numbered steps, each in one transaction: a record in every partition, and the
//! next step as its group's offset. After any error it resumes from that offset, so each partition must show each step once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::{Random, delay};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer, ThreadedProducer};
use rdkafka::{Offset, TopicPartitionList};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::plan::Plan;
use crate::committed::{self, CommittedReader, client_config};
use crate::progress::Progress;
use crate::topic;

const PARTITIONS: i32 = 3;
const WORKERS: usize = 2;
/// The time-out of a transaction, and of each call.
const TIMEOUT: Duration = Duration::from_secs(10);
const PACE: Duration = Duration::from_millis(50);
/// Time without faults until the time-out has aborted an abandoned transaction.
const ABORTED_WITHIN: Duration = Duration::from_secs(60);

/// The end of a transaction, as its worker knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    NotCommitted,
    Unknown,
    Committed,
}

/// Transactions by their value: `worker step attempt`.
type Ends = BTreeMap<String, End>;

/// The running workers, and a reader that follows them.
pub(super) struct Ledger {
    bootstrap: String,
    topic: String,
    workers: Vec<JoinHandle<Result<Ends>>>,
    follower: JoinHandle<Result<Vec<Vec<String>>>>,
    /// The commits of all workers.
    pub(super) committed: Progress,
    /// The polls of the follower with new records.
    pub(super) followed: Progress,
}

struct Worker {
    bootstrap: String,
    topic: String,
    number: usize,
    random: Random,
    pace: Duration,
    stop: Arc<AtomicBool>,
    ends: Ends,
    committed: Progress,
}

impl Worker {
    fn run(mut self) -> Ends {
        while !self.stop.load(Ordering::SeqCst) {
            // Any error can be that of a node that is away.
            if let Err(error) = self.work() {
                self.committed.note_error(format!("{error:#}"));
            }
        }
        self.ends
    }

    /// One instance. Its last transaction stays open.
    fn work(&mut self) -> Result<()> {
        let id = format!("{}-{}", self.topic, self.number);
        let consumer: BaseConsumer =
            client_config(&self.bootstrap).set("group.id", &id).create()?;
        consumer.poll(PACE);
        let producer: ThreadedProducer<DefaultProducerContext> = client_config(&self.bootstrap)
            .set("transactional.id", &id)
            .set("transaction.timeout.ms", TIMEOUT.as_millis().to_string())
            // Without it, `send_offsets_to_transaction` can hang until a broker closes an idle connection.
            .set("connections.max.idle.ms", "3000")
            .create()?;
        producer.init_transactions(TIMEOUT)?;
        let mut offsets = TopicPartitionList::new();
        offsets.add_partition(&self.topic, 0);
        offsets = consumer.committed_offsets(offsets, TIMEOUT)?;
        let found = offsets.find_partition(&self.topic, 0).context("no offset")?;
        found.error()?;
        let mut step = found.offset().to_raw().unwrap_or(0).max(0);
        let group = consumer.group_metadata().context("no group")?;
        loop {
            let value = format!("{} {step} {}", self.number, self.ends.len());
            self.ends.insert(value.clone(), End::NotCommitted);
            producer.begin_transaction()?;
            for partition in 0..PARTITIONS {
                let record =
                    BaseRecord::<(), _>::to(&self.topic).partition(partition).payload(&value);
                producer.send(record).map_err(|(error, _)| error)?;
            }
            offsets.set_all_offsets(Offset::Offset(step + 1))?;
            producer.send_offsets_to_transaction(&offsets, &group, TIMEOUT)?;
            producer.flush(TIMEOUT)?;
            if self.stop.load(Ordering::SeqCst) || self.random.chance(0.03) {
                return Ok(());
            }
            if self.random.chance(0.25) {
                producer.abort_transaction(TIMEOUT)?;
                continue;
            }
            self.ends.insert(value.clone(), End::Unknown);
            producer.commit_transaction(TIMEOUT)?;
            self.ends.insert(value, End::Committed);
            self.committed.note();
            step += 1;
            consumer.poll(self.random.jitter(self.pace));
        }
    }
}

impl Ledger {
    /// Creates the topic and starts the clients. They end after `stop` is set.
    pub(super) async fn start(
        bootstrap: &str,
        topic: String,
        plan: &Plan,
        stop: &Arc<AtomicBool>,
    ) -> Result<Self> {
        topic::create(bootstrap, &topic, PARTITIONS).await?;
        let committed = Progress::default();
        let start = |number: usize| {
            let (bootstrap, topic, stop) = (bootstrap.to_owned(), topic.clone(), stop.clone());
            let random = Random::seeded(plan.seed.wrapping_add(number as u64));
            let committed = committed.clone();
            let ends = Ends::new();
            let pace = plan.intensity.pace(PACE);
            let worker = Worker { bootstrap, topic, number, random, pace, stop, ends, committed };
            tokio::spawn(async { Ok(ottla_env::spawn_blocking(|| worker.run()).await?) })
        };
        let workers = (0..WORKERS).map(start).collect();
        let (mut reader, stop) =
            (CommittedReader::start(bootstrap, &topic, PARTITIONS)?, stop.clone());
        let followed = Progress::default();
        let progress = followed.clone();
        let follower = tokio::spawn(async move {
            let mut seen = 0;
            while !stop.load(Ordering::SeqCst) {
                delay(PACE).await;
                let before = std::mem::replace(&mut seen, reader.poll()?);
                if seen > before {
                    progress.note();
                }
            }
            Ok(reader.values)
        });
        Ok(Self { bootstrap: bootstrap.to_owned(), topic, workers, follower, committed, followed })
    }

    /// Checks the topic and deletes it. Returns the number of acknowledged commits.
    pub(super) async fn finish(self, anomalies: &mut Vec<String>) -> Result<u64> {
        let mut ends = Ends::new();
        for worker in self.workers {
            ends.extend(worker.await??);
        }
        let followed = self.follower.await??;
        let (bootstrap, name, begin) = (&self.bootstrap, &self.topic, Instant::now());
        while topic::has_open_transaction(bootstrap, name, PARTITIONS).await.unwrap_or(true) {
            ensure!(begin.elapsed() < ABORTED_WITHIN, "T3: a transaction of {name} hangs");
            delay(10 * PACE).await;
        }
        let log = committed::read(bootstrap, name, PARTITIONS).await?;
        if log.iter().zip(&followed).any(|(log, followed)| !log.starts_with(followed)) {
            anomalies.push(format!("other-records: the follower of {name} saw others"));
        }
        anomalies.extend(judge(&ends, &log));
        topic::delete(bootstrap, name).await?;
        Ok(ends.values().filter(|end| **end == End::Committed).count() as u64)
    }
}

/// The anomalies of the committed values of all partitions.
fn judge(ends: &Ends, log: &[Vec<String>]) -> Vec<String> {
    let mut found = Vec::new();
    let sets: Vec<BTreeSet<&String>> = log.iter().map(|values| values.iter().collect()).collect();
    for (value, end) in ends {
        match (end, sets.iter().filter(|set| set.contains(value)).count()) {
            (End::NotCommitted, 1..) => found.push(format!("aborted-read: {value}")),
            (End::Committed, 0) => found.push(format!("lost-commit: {value}")),
            (_, count) if count % sets.len() != 0 => found.push(format!("torn-commit: {value}")),
            _ => {}
        }
    }
    for (values, worker) in
        log.iter().flat_map(|values| (0..WORKERS).map(move |worker| (values, worker)))
    {
        let own = values.iter().filter(|value| value.starts_with(&format!("{worker} ")));
        let wrong =
            own.enumerate().find(|(step, value)| !value.starts_with(&format!("{worker} {step} ")));
        found.extend(wrong.map(|(step, value)| format!("wrong-step: {value} in place of {step}")));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_planted_anomaly_is_named() {
        let ends = [
            ("0 0 0", End::NotCommitted),
            ("0 0 1", End::Committed),
            ("0 1 2", End::Unknown),
            ("0 1 3", End::Unknown),
        ];
        let ends = ends.map(|(value, end)| (value.to_owned(), end)).into();
        let first = |log: [&[&str]; 2]| {
            let log = log.map(|values| values.iter().map(|value| (*value).to_owned()).collect());
            judge(&ends, &log).first().and_then(|found| Some(found.split_once(':')?.0.to_owned()))
        };
        assert_eq!(first([&["0 0 1", "0 1 3"]; 2]), None);
        for (log, anomaly) in [
            ([&["0 0 0", "0 0 1"][..]; 2], "aborted-read"),
            ([&[][..]; 2], "lost-commit"),
            ([&["0 0 1", "0 1 2"][..], &["0 0 1"][..]], "torn-commit"),
            ([&["0 0 1", "0 1 2", "0 1 3"][..]; 2], "wrong-step"),
            ([&["0 0 1", "0 1 2"][..], &["0 1 2", "0 0 1"][..]], "wrong-step"),
        ] {
            assert_eq!(first(log).as_deref(), Some(anomaly));
        }
    }
}

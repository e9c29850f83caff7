//! Three applications in a chain: each copies records from one topic to the next, as a group of its own. All members
//! of all groups are replaced at once, while records pass. Every record reaches the end of the chain.

use std::collections::BTreeSet;
use std::mem;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::Result;
use ottla_env::spawn_blocking;
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::within;
use ottla_tests::{Scratch, topic};
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::message::Message;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use super::{WITHIN, until};

const PARTITIONS: i32 = 4;
/// Members of each group.
const MEMBERS: usize = 2;
const ROUNDS: u64 = 3;
/// Records of a round.
const RECORDS: u64 = 1_000;
/// Records that a member copies before it commits, at most.
const AT_ONCE: usize = 500;
/// Time without a record after which a member commits.
const IDLE: Duration = Duration::from_millis(100);

/// Members learn of a rebalance within this time.
const HEARTBEAT: (&str, &str) = ("heartbeat.interval.ms", "300");
/// The settings of each group: all ways to assign partitions.
const GROUPS: [&[(&str, &str)]; 3] = [
    &[("partition.assignment.strategy", "range"), HEARTBEAT],
    &[("partition.assignment.strategy", "cooperative-sticky"), HEARTBEAT],
    &[("group.protocol", "consumer")],
];

/// The topic that a group reads; the last group writes to the one behind it.
fn topic_of(group: usize) -> String {
    format!("stage-{group}")
}

/// Members of all groups that join together, and leave together when `stay` is dropped.
struct Members {
    stay: Arc<()>,
    copies: Vec<ottla_env::BlockingWork<Result<()>>>,
}

impl Members {
    fn join(bootstrap: &str) -> Self {
        let stay = Arc::new(());
        let groups = (0..GROUPS.len()).flat_map(|group| [group; MEMBERS]);
        let copies = groups.map(|group| {
            let (bootstrap, stay) = (bootstrap.to_owned(), Arc::downgrade(&stay));
            spawn_blocking(move || copy(&bootstrap, group, &stay))
        });
        let copies = copies.collect();
        Self { stay, copies }
    }

    async fn leave(self) -> Result<()> {
        drop(self.stay);
        for copy in self.copies {
            within("a member to leave", 2 * WITHIN, copy).await???;
        }
        Ok(())
    }
}

/// Copies records as a member of a group. The offset of a record is committed when its copy is acknowledged.
fn copy(bootstrap: &str, group: usize, stay: &Weak<()>) -> Result<()> {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap).set("group.id", format!("group-{group}"));
    config.set("auto.offset.reset", "earliest").set("enable.auto.commit", "false");
    for (name, value) in GROUPS[group] {
        config.set(*name, *value);
    }
    let consumer: BaseConsumer = config.create()?;
    consumer.subscribe(&[&topic_of(group)])?;
    let (producer, next) = (producer(bootstrap)?, topic_of(group + 1));
    while stay.strong_count() > 0 {
        let mut copied = 0;
        // An error of the consumer is one from which it recovers, or nothing more reaches the end.
        while copied < AT_ONCE
            && let Some(Ok(record)) = consumer.poll(IDLE)
        {
            send(&producer, &next, record.partition(), record.payload().unwrap_or_default())?;
            copied += 1;
        }
        if copied > 0 {
            producer.flush(WITHIN)?;
            // Refused in a rebalance: the next owner of the partition copies these records again.
            let _ = consumer.commit_consumer_state(CommitMode::Sync);
        }
    }
    Ok(())
}

fn producer(bootstrap: &str) -> Result<BaseProducer> {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap).set("enable.idempotence", "true");
    Ok(config.create()?)
}

fn send(producer: &BaseProducer, topic: &str, partition: i32, value: &[u8]) -> Result<()> {
    let record = BaseRecord::<(), [u8]>::to(topic).partition(partition).payload(value);
    producer.send(record).map_err(|(error, _)| error)?;
    Ok(())
}

/// Writes numbers to the first topic.
async fn write(bootstrap: &str, numbers: Range<u64>) -> Result<()> {
    let producer = producer(bootstrap)?;
    spawn_blocking(move || {
        for (number, partition) in numbers.zip((0..PARTITIONS).cycle()) {
            send(&producer, &topic_of(0), partition, number.to_string().as_bytes())?;
        }
        Ok(producer.flush(WITHIN)?)
    })
    .await?
}

/// The numbers in the last topic. Some are there more than once.
async fn arrived(bootstrap: &str) -> Result<BTreeSet<u64>> {
    let mut numbers = BTreeSet::new();
    for partition in 0..PARTITIONS {
        let content = topic::read(bootstrap, &topic_of(GROUPS.len()), partition).await?;
        for (_, _, number) in content.records {
            numbers.insert(number.parse()?);
        }
    }
    Ok(numbers)
}

#[tokio::test]
async fn records_pass_a_chain_of_groups_that_rebalance_together() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("ecosystem-chain")?;
    // With the default times, the test would mostly wait for rebalances.
    let mut server = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "0ms")
        .env("OTTLA__CONSUMER_GROUPS__HEARTBEAT_INTERVAL", "300ms");
    server.start().await?;
    let bootstrap = server.bootstrap();
    for group in 0..=GROUPS.len() {
        topic::create(&bootstrap, &topic_of(group), PARTITIONS).await?;
    }
    let mut members = Members::join(&bootstrap);
    for round in 0..ROUNDS {
        write(&bootstrap, round * RECORDS..(round + 1) * RECORDS).await?;
        mem::replace(&mut members, Members::join(&bootstrap)).leave().await?;
        let all = |numbers: &BTreeSet<u64>| numbers.iter().copied().eq(0..(round + 1) * RECORDS);
        until(async || arrived(&bootstrap).await, all).await?;
    }
    members.leave().await?;
    scratch.done();
    Ok(())
}

//! Members of a group with librdkafka, which commit each record.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use ottla_env::spawn_blocking;
use ottla_tests::committed::client_config;
use ottla_tests::wait::{SOON, Wait, within};
use parking_lot::Mutex;
use rdkafka::Message;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};

pub const PROTOCOLS: [&str; 2] = ["classic", "consumer"];

/// The classic protocol with the assignor whose members keep their partitions during a rebalance.
pub const COOPERATIVE: &str = "cooperative-sticky";

const POLL: Duration = Duration::from_millis(50);

/// One read of a record.
#[derive(Clone, Debug)]
pub struct MemberRead {
    pub topic: String,
    pub value: String,
    /// After a refused commit, another member may read the record again.
    pub is_committed: bool,
}

/// A group that has the name of its protocol, and the reads of all its members.
pub struct ReadingGroup {
    bootstrap: String,
    protocol: &'static str,
    reads: Arc<Mutex<Vec<MemberRead>>>,
}

/// It leaves its group when it is dropped.
pub struct ReadingMember {
    is_leaving: Arc<AtomicBool>,
    reading: ottla_env::BlockingWork<()>,
}

impl ReadingGroup {
    pub fn new(bootstrap: &str, protocol: &'static str) -> Self {
        Self { bootstrap: bootstrap.to_owned(), protocol, reads: Arc::default() }
    }

    /// A topic that begins with `^` is a pattern.
    pub fn join(&self, topic: &str) -> Result<ReadingMember> {
        let mut config = client_config(&self.bootstrap);
        config.set("group.id", self.protocol);
        match self.protocol {
            COOPERATIVE => config.set("partition.assignment.strategy", COOPERATIVE),
            protocol => config.set("group.protocol", protocol),
        };
        config.set("auto.offset.reset", "earliest").set("enable.auto.commit", "false");
        if self.protocol != "consumer" {
            config.set("heartbeat.interval.ms", "300");
        }
        let consumer: BaseConsumer = config.create()?;
        consumer.subscribe(&[topic])?;
        let is_leaving = Arc::new(AtomicBool::new(false));
        let must_leave = Arc::clone(&is_leaving);
        let reads = Arc::clone(&self.reads);
        let reading = spawn_blocking(move || {
            while !must_leave.load(Ordering::Relaxed) {
                let Some(Ok(record)) = consumer.poll(POLL) else { continue };
                let is_committed = consumer.commit_message(&record, CommitMode::Sync).is_ok();
                let value = String::from_utf8_lossy(record.payload().unwrap_or_default()).into();
                reads.lock().push(MemberRead { topic: record.topic().into(), value, is_committed });
            }
        });
        Ok(ReadingMember { is_leaving, reading })
    }

    pub async fn until(&self, wanted: impl Fn(&[MemberRead]) -> bool) -> Result<Vec<MemberRead>> {
        let wait = Wait::new("the reads of a group", SOON);
        loop {
            let reads = self.reads.lock().clone();
            if wanted(&reads) {
                return Ok(reads);
            }
            let last =
                || format!("{}: {} reads, then {:?}", self.protocol, reads.len(), reads.last());
            wait.pause().await.with_context(last)?;
        }
    }

    /// The values that one new member reads, in order. It leaves after at least so many.
    pub async fn read(&self, topic: &str, count: usize) -> Result<Vec<String>> {
        let member = self.join(topic)?;
        self.until(|reads| reads.len() >= count).await?;
        member.leave().await?;
        let mut values: Vec<String> = self.reads.lock().drain(..).map(|read| read.value).collect();
        values.sort();
        Ok(values)
    }
}

impl ReadingMember {
    pub async fn leave(mut self) -> Result<()> {
        self.is_leaving.store(true, Ordering::Relaxed);
        Ok(within("a member to leave", SOON, &mut self.reading).await??)
    }
}

impl Drop for ReadingMember {
    fn drop(&mut self) {
        self.is_leaving.store(true, Ordering::Relaxed);
    }
}

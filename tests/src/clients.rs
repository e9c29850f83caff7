//! A workload for faults: librdkafka's clients, and raw producers whose every attempt is kept.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::history::{self, ProducerKind};
use crate::load::{ATTEMPTS_MAX, Load, LoadOptions};
use crate::real_clients::{self, RealClients};
use crate::wait::{SOON, Wait};
use crate::{Scratch, topic};

/// Topic of the raw producers; each has a partition of its own.
const RAW: &str = "raw";
const KINDS: [ProducerKind; 4] = [
    ProducerKind::Idempotent,
    ProducerKind::Idempotent,
    ProducerKind::Once,
    ProducerKind::Retrying,
];
/// The idempotent raw producers, and librdkafka's.
pub const IDEMPOTENT_PRODUCERS: usize = 3;
/// Raw producers leave some processor time to librdkafka, and outlast every outage.
const OPTIONS: LoadOptions = LoadOptions {
    pace: Duration::from_millis(10),
    padding_max: 600,
    response_timeout: Duration::from_secs(150),
    finish_within: Duration::from_secs(60),
    attempts_max: ATTEMPTS_MAX,
};
/// Topic of [`Clients::start_bulk`].
const BULK: &str = "bulk";
/// Enough batches in flight to fill one address's share of the smallest budget.
const BULK_KINDS: [ProducerKind; 8] = [ProducerKind::Idempotent; 8];
const BULK_OPTIONS: LoadOptions =
    LoadOptions { pace: Duration::from_secs(1), padding_max: 60_000, ..OPTIONS };
/// Time of a workload without faults, before and after them.
pub const CALM: Duration = Duration::from_secs(1);
/// Fewer records stored than this would show nothing.
const STORED_MIN: usize = 200;

/// All clients of a test.
pub struct Clients {
    real: RealClients,
    /// Raw producers by topic.
    raw: Vec<(&'static str, Load)>,
    bootstrap: String,
}

impl Clients {
    /// Starts the clients and waits until they have stored some records.
    pub async fn start(bootstrap: &str) -> Result<Self> {
        let real = RealClients::start(bootstrap).await?;
        let mut clients = Self { real, raw: Vec::new(), bootstrap: bootstrap.to_owned() };
        clients.start_raw(RAW, &KINDS, OPTIONS).await?;
        let wait = Wait::new("the first records of librdkafka", 2 * SOON);
        while clients.real.stored() < STORED_MIN {
            wait.pause().await?;
        }
        Ok(clients)
    }

    /// Adds producers of large batches.
    pub async fn start_bulk(&mut self) -> Result<()> {
        self.start_raw(BULK, &BULK_KINDS, BULK_OPTIONS).await
    }

    async fn start_raw(
        &mut self,
        topic: &'static str,
        kinds: &[ProducerKind],
        options: LoadOptions,
    ) -> Result<()> {
        topic::create(&self.bootstrap, topic, kinds.len() as i32).await?;
        let load = Load::start_with(&self.bootstrap, topic, kinds, 7, options);
        self.raw.push((topic, load));
        Ok(())
    }

    /// Reads everything once more, and compares it with the records that the group saw.
    pub async fn read_again(&self) -> Result<()> {
        self.real.read_again().await
    }

    /// Waits until librdkafka has stored its backlog, and each raw producer one more batch.
    pub async fn until_caught_up(&self) -> Result<()> {
        self.real.until_progress().await?;
        for (_, load) in &self.raw {
            load.until_acknowledged(1).await?;
        }
        Ok(())
    }

    /// Ends the clients, and checks their histories against the log.
    pub async fn finish(self, scratch: &Scratch) -> Result<real_clients::DeliverySummary> {
        let Self { real, raw, bootstrap } = self;
        let mut histories = Vec::new();
        for (topic, load) in raw {
            let history = load.stop().await?;
            history::write(&scratch.path().join(format!("{topic}.jsonl")), &history)?;
            histories.push((topic, history));
        }
        let report = real.stop().await?;
        for (topic, history) in histories {
            let partitions: BTreeSet<i32> = history.iter().map(|one| one.partition).collect();
            let mut log = BTreeMap::new();
            for partition in partitions {
                log.insert(partition, topic::read(&bootstrap, topic, partition).await?);
            }
            let found = history::anomalies(&history, &log);
            let first = found[..found.len().min(20)].join("\n");
            ensure!(found.is_empty(), "{topic}: {} anomalies:\n{first}", found.len());
        }
        Ok(report)
    }
}

//! Storage classes, the growth of partitions, and a quota.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use async_trait::async_trait;
use ottla_env::Clock;
use serde_json::Value;
use tokio::time::Instant;

use super::endpoints::{self, BrokerEndpoints};
use super::{Anomaly, Exercise, FeatureLoad};
use crate::raw::{RawClient, version};
use crate::torture::cluster::delete_topics;
use crate::torture::silence::ClientKind;
use crate::{payload, quota, topic};

const AGING_PREFIX: &str = "passing-class-";
/// A smaller object than 128 KiB stays in its class.
const AGED_BYTES: usize = 140_000;
/// Older than the age at which records move.
const AGED_TIMESTAMP: i64 = 1_700_000_000_000;
/// The level of the objects in the class `infrequent`.
const INFREQUENT_LEVEL: &str = "5";
/// The death of a compactor delays a move by five minutes, so another topic replaces it after this time.
const MOVE_AWAITED_FOR: Duration = Duration::from_secs(40);
/// The leader counts the bytes of each class so often.
const MONITORING_INTERVAL: Duration = Duration::from_secs(10);
const GROWING_PREFIX: &str = "passing-growth-";
const GROWTH_WINDOW_MS: &str = "8000";
const THROTTLED: &str = "throttled";
/// The zone makes the client id of the throttled producer its own.
const THROTTLED_ZONE: &str = "b";
const QUOTA_BYTES_PER_SECOND: usize = 2_000;

pub(super) async fn prepare(broker: &BrokerEndpoints) -> Result<Vec<FeatureLoad>> {
    broker.create_expiring(THROTTLED, 1).await?;
    let client_id = format!("ottla-tests,zone={THROTTLED_ZONE}");
    let rate = QUOTA_BYTES_PER_SECOND as f64;
    quota::set(&broker.kafka, &client_id, "producer_byte_rate", rate).await?;
    Ok(vec![
        FeatureLoad::new("storage classes", ClientKind::CompactorJob, 0, AgingTopics::default()),
        FeatureLoad::new("partition growth", ClientKind::BrokerJob, 2, GrowingTopics::default()),
        FeatureLoad::new("quota", ClientKind::Stateful, 4, ThrottledProducer),
    ])
}

/// An old record moves to its class, and is read from there. A class allows no short retention, so its topic is deleted.
#[derive(Default)]
struct AgingTopics {
    number: u64,
    written_at: Option<Instant>,
}

impl AgingTopics {
    /// The live bytes in the class, as the leader has last counted them.
    async fn moved_bytes(broker: &BrokerEndpoints) -> Result<u64> {
        let storage = broker.page("/v1/storage").await?;
        let mut levels = storage["levels"].as_array().context("no levels")?.iter();
        let level = levels.find(|level| level["level"] == INFREQUENT_LEVEL);
        Ok(level.and_then(|level| level["liveBytes"].as_u64()).unwrap_or_default())
    }

    /// Records differ in size, so that the bytes in the class tell whose they are.
    fn size(&self) -> usize {
        AGED_BYTES + (self.number % 50) as usize * 1_000
    }

    fn name(&self) -> String {
        format!("{AGING_PREFIX}{}", self.number)
    }

    fn value(&self) -> String {
        payload::value(&self.name(), self.size())
    }
}

#[async_trait]
impl Exercise for AgingTopics {
    fn lead_time(&self) -> Duration {
        MONITORING_INTERVAL
    }

    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        if self.written_at.is_none_or(|at| at.elapsed() > MOVE_AWAITED_FOR) {
            self.written_at = None;
            delete_topics(&broker.kafka, AGING_PREFIX).await?;
            self.number += 1;
            let configs = [("retention.ms", "-1"), ("ottla.storage.class", "infrequent")];
            topic::create_with(&broker.kafka, &self.name(), 1, &configs).await?;
            let batch = topic::batch(&[self.value()], AGED_TIMESTAMP, None)?;
            let request = topic::produce_request(&self.name(), 0, batch);
            let (code, _) = topic::produce_one(&broker.kafka, &request).await?;
            ensure!(code == 0, "produce: error {code}");
            self.written_at = Some(Instant::now());
        }
        let moved = Self::moved_bytes(broker).await? as usize;
        let size = self.size();
        ensure!((size..size + 1_000).contains(&moved), "the class has {moved} bytes, not {size}");
        let content = topic::read(&broker.kafka, &self.name(), 0).await?;
        let values: Vec<&String> = content.records.iter().map(|(_, _, value)| value).collect();
        ensure!(!values.is_empty(), "the broker shows no record");
        self.written_at = None;
        ensure!(values == [&self.value()], Anomaly(format!("{} has other records", self.name())));
        Ok(())
    }
}

/// A topic under load grows to its maximum of two partitions. Each step until then writes to it.
#[derive(Default)]
struct GrowingTopics {
    number: u64,
    is_created: bool,
}

#[async_trait]
impl Exercise for GrowingTopics {
    fn lead_time(&self) -> Duration {
        Duration::from_millis(GROWTH_WINDOW_MS.parse().expect("a number"))
    }

    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        if !self.is_created {
            delete_topics(&broker.kafka, GROWING_PREFIX).await?;
            self.number += 1;
            let configs = [
                ("ottla.partitions.max", "2"),
                ("ottla.partitions.target.records.per.second", "1"),
                ("ottla.partitions.window.ms", GROWTH_WINDOW_MS),
                ("ottla.partitions.cooldown.ms", "1000"),
            ];
            let name = format!("{GROWING_PREFIX}{}", self.number);
            topic::create_with(&broker.kafka, &name, 1, &configs).await?;
            self.is_created = true;
        }
        let name = format!("{GROWING_PREFIX}{}", self.number);
        endpoints::write(&broker.rest, &name, &vec![Value::from(0); 20]).await?;
        let partitions = broker.rest.get(&format!("/topics/{name}/partitions")).await?.json(200)?;
        let count = partitions.as_array().context("no partitions")?.len();
        ensure!(count > 1, "{name} has not grown");
        self.is_created = false;
        ensure!(count == 2, Anomaly(format!("{name} has {count} partitions")));
        Ok(())
    }
}

/// Sends three seconds of its quota, which is more than a burst. The request after that must wait.
struct ThrottledProducer;

#[async_trait]
impl Exercise for ThrottledProducer {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        let mut client = RawClient::connect(&broker.kafka).await?.in_zone(THROTTLED_ZONE);
        let begin = Instant::now();
        for bytes in [3 * QUOTA_BYTES_PER_SECOND, 1] {
            let batch = topic::batch(&["x".repeat(bytes)], Clock::system().now().0, None)?;
            let request = topic::produce_request(THROTTLED, 0, batch);
            let response = client.call(version::PRODUCE, &request).await?;
            let mut partitions =
                response.responses.iter().flat_map(|topic| &topic.partition_responses);
            if let Some(refused) = partitions.find(|partition| partition.error_code != 0) {
                bail!("produce: error {}", refused.error_code);
            }
        }
        let time = begin.elapsed();
        ensure!(time > Duration::from_secs(1), Anomaly(format!("both passed in {time:?}")));
        Ok(())
    }
}

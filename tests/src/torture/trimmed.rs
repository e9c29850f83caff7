//! Topics that lose their oldest records while they are written, by DeleteRecords or by retention. They have
//! one partition.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::ProduceRequest;
use ottla_env::{Random, delay};
use tokio::time::Instant;

use super::plan::{Intensity, Plan};
use crate::payload;
use crate::progress::Progress;
use crate::raw::{RawClient, next_broker, version};
use crate::topic;

const PACE: Duration = Duration::from_millis(20);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// `retention.ms` of a topic that expires.
const RETENTION_MS: &str = "10000";
/// Records that were sent later have not expired. Replicated time may run at twice real speed after a delay.
const KEPT: Duration = Duration::from_secs(4);
/// Records between two reads of the whole topic, and between two deletions, on average.
const CHECK_EVERY: u64 = 100;
/// Time for the reads after the last write.
const READ_WITHIN: Duration = Duration::from_secs(60);
const TIMESTAMP: i64 = 1_700_000_000_000;

/// The reason why records go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trim {
    /// DeleteRecords.
    Deletion,
    /// `retention.ms`.
    Retention,
}

/// What became of a topic.
#[derive(Debug)]
pub(super) struct TrimmedResult {
    /// Everything that was wrong.
    pub(super) anomalies: Vec<String>,
    /// Records that were acknowledged.
    pub(super) acknowledged: u64,
}

/// A topic, its producer and its reader.
pub(super) struct TrimmedTopic {
    name: String,
    trim: Trim,
    bootstrap: String,
    random: Random,
    intensity: Intensity,
    client: Option<RawClient>,
    next: u64,
    /// Ids of acknowledged records by offset, with the times at which they were sent.
    acknowledged: BTreeMap<i64, (String, Instant)>,
    /// The highest offset in the response to a DeleteRecords.
    deleted: i64,
    /// The highest offset in the request of one.
    asked: i64,
    anomalies: Vec<String>,
}

impl TrimmedTopic {
    /// Creates the topic.
    pub(super) async fn create(
        bootstrap: &str,
        name: String,
        trim: Trim,
        plan: &Plan,
    ) -> Result<Self> {
        let configs = match trim {
            Trim::Deletion => vec![("retention.ms", "-1")],
            Trim::Retention => {
                vec![("retention.ms", RETENTION_MS), ("message.timestamp.type", "LogAppendTime")]
            }
        };
        topic::create_with(bootstrap, &name, 1, &configs).await?;
        Ok(Self {
            name,
            trim,
            bootstrap: bootstrap.to_owned(),
            random: Random::seeded(plan.seed),
            intensity: plan.intensity,
            client: None,
            next: 0,
            acknowledged: BTreeMap::new(),
            deleted: 0,
            asked: 0,
            anomalies: Vec::new(),
        })
    }

    /// Writes, deletes and reads until `stop` is set. `progress` counts the acknowledged records.
    pub(super) async fn run(
        mut self,
        stop: Arc<AtomicBool>,
        progress: Progress,
    ) -> Result<TrimmedResult> {
        while !stop.load(Ordering::SeqCst) {
            delay(self.random.jitter(self.intensity.pace(PACE))).await;
            // Any error can be that of a broker that is away.
            let acknowledged = self.acknowledged.len();
            if let Err(error) = self.step().await {
                progress.note_error(format!("{error:#}"));
                self.client = None;
                next_broker(&mut self.bootstrap);
                delay(RETRY_PAUSE).await;
            } else if self.acknowledged.len() > acknowledged {
                progress.note();
            }
        }
        let begin = Instant::now();
        while let Err(error) = self.check().await {
            ensure!(begin.elapsed() < READ_WITHIN, "{} cannot be read: {error:#}", self.name);
            delay(RETRY_PAUSE).await;
        }
        let mut client = RawClient::connect(&self.bootstrap).await?;
        let start = topic::log_start(&mut client, &self.name, 0).await?;
        if start < self.deleted {
            self.report(format!("undeleted: it starts at {start}, not at {}", self.deleted));
        }
        topic::delete(&self.bootstrap, &self.name).await?;
        let acknowledged = self.acknowledged.len() as u64;
        Ok(TrimmedResult { anomalies: self.anomalies, acknowledged })
    }

    fn report(&mut self, anomaly: String) {
        self.anomalies.push(format!("{anomaly} ({})", self.name));
    }

    async fn step(&mut self) -> Result<()> {
        match self.random.below(CHECK_EVERY) {
            0 => self.check().await,
            1 if self.trim == Trim::Deletion => self.delete().await,
            _ => self.write().await,
        }
    }

    async fn client(&mut self) -> Result<&mut RawClient> {
        if self.client.is_none() {
            self.client = Some(RawClient::connect(&self.bootstrap).await?);
        }
        self.client.as_mut().context("no connection")
    }

    async fn write(&mut self) -> Result<()> {
        let id = format!("{}/{}", self.name, self.next);
        self.next += 1;
        let batch = topic::batch(&[payload::value(&id, 100)], TIMESTAMP, None)?;
        let request = topic::produce_request(&self.name, 0, batch);
        // The response of a broker that was frozen can arrive when the record has expired.
        let sent = Instant::now();
        let response = self.client().await?.call::<ProduceRequest>(version::PRODUCE, &request);
        let response = response.await?;
        let result = response.responses.first().and_then(|one| one.partition_responses.first());
        let result = result.context("no partition in the response")?;
        ensure!(result.error_code == 0, "error {}", result.error_code);
        let offset = result.base_offset;
        if let Some((other, _)) = self.acknowledged.insert(offset, (id.clone(), sent)) {
            self.report(format!("inconsistent-offset: {id} and {other} at {offset}"));
        }
        Ok(())
    }

    /// Deletes some of the records.
    async fn delete(&mut self) -> Result<()> {
        let Some((&last, _)) = self.acknowledged.last_key_value() else { return Ok(()) };
        let span = (last + 1 - self.deleted).max(0) as u64;
        let offset = self.deleted + self.random.below(span + 1) as i64;
        self.asked = self.asked.max(offset);
        let name = self.name.clone();
        let (start, code) = topic::delete_records(self.client().await?, &name, offset).await?;
        ensure!(code == 0, "error {code}");
        if start < offset {
            self.report(format!("undeleted: up to {offset}, and {start} is left"));
        }
        self.deleted = self.deleted.max(start);
        Ok(())
    }

    /// Reads all that is left, and compares it with the acknowledged records.
    async fn check(&mut self) -> Result<()> {
        let name = self.name.clone();
        let start = topic::log_start(self.client().await?, &name, 0).await?;
        let is_kept = |offset: i64, sent: Instant| match self.trim {
            Trim::Deletion => offset >= self.asked,
            Trim::Retention => sent.elapsed() < KEPT,
        };
        let mut before = self.acknowledged.range(..start);
        if let Some((offset, (id, _))) = before.find(|(offset, (_, at))| is_kept(**offset, *at)) {
            let what = format!("lost-write: {id} was at {offset}, the log starts at {start}");
            self.report(what);
        }
        let content = topic::read_from(&self.bootstrap, &name, 0, start).await?;
        let mut found = Vec::new();
        let mut due = start;
        for (offset, _, value) in &content.records {
            // A batch may begin before the requested offset.
            if *offset < start {
                continue;
            }
            if *offset != due {
                found.push(format!("gap: {offset} was read where {due} is due"));
            }
            due = offset + 1;
            let id = payload::id_of_whole(value).unwrap_or("corrupt");
            if let Some((known, _)) = self.acknowledged.get(offset)
                && known != id
            {
                found.push(format!("inconsistent-offset: {offset} was {known} and is {id}"));
            }
        }
        found.into_iter().for_each(|anomaly| self.report(anomaly));
        Ok(())
    }
}

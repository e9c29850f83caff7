//! A compacted topic of one partition, in a cluster that purges within seconds.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::{Random, delay};
use ottla_test_kit::key_history::KeyHistory;
use ottla_test_kit::keyed;
use tokio::time::Instant;

use super::trimmed::TrimmedResult;
use crate::progress::Progress;
use crate::raw::next_broker;
use crate::topic;
use crate::wait::Wait;

const PACE: Duration = Duration::from_millis(50);
/// A slower read may miss a tombstone. Replicated time may run at twice real speed after a delay.
const READ_TIME_MAX: Duration = Duration::from_secs(3);
/// Time for the read after the last write.
const READ_WITHIN: Duration = Duration::from_secs(60);

/// The topic, its producer and its reader.
pub(super) struct CompactedTopic {
    name: String,
    bootstrap: String,
    random: Random,
    history: KeyHistory,
    anomalies: Vec<String>,
}

impl CompactedTopic {
    pub(super) async fn create(bootstrap: &str, name: String, seed: u64) -> Result<Self> {
        let configs = [
            ("cleanup.policy", "compact"),
            ("min.cleanable.dirty.ratio", "0.2"),
            ("delete.retention.ms", "8000"),
        ];
        topic::create_with(bootstrap, &name, 1, &configs).await?;
        topic::set_config(bootstrap, None, "ottla.purge.deadline.ms", "40000").await?;
        let (history, anomalies) = Default::default();
        Ok(Self {
            name,
            bootstrap: bootstrap.to_owned(),
            random: Random::seeded(seed),
            history,
            anomalies,
        })
    }

    /// Writes and reads until `stop` is set. `progress` counts the acknowledged writes.
    pub(super) async fn run(
        mut self,
        stop: Arc<AtomicBool>,
        progress: Progress,
    ) -> Result<TrimmedResult> {
        while !stop.load(Ordering::SeqCst) {
            delay(self.random.jitter(PACE)).await;
            let step = if self.random.chance(0.1) {
                self.check().await
            } else {
                self.write().await.inspect(|()| progress.note())
            };
            // Any error can be that of a broker that is away.
            if step.is_err() {
                next_broker(&mut self.bootstrap);
            }
        }
        let wait = Wait::new("a read of the compacted topic", READ_WITHIN);
        while let Err(error) = self.check().await {
            wait.pause().await.context(error)?;
        }
        topic::delete(&self.bootstrap, &self.name).await?;
        Ok(TrimmedResult {
            anomalies: self.anomalies,
            acknowledged: self.history.acknowledged.len() as u64,
        })
    }

    async fn write(&mut self) -> Result<()> {
        // Older than `segment.ms`.
        let records = self.history.draw(&self.random, 1_000);
        let written = topic::produce_one(
            &self.bootstrap,
            &topic::produce_request(&self.name, 0, keyed::encode(&records)),
        )
        .await;
        let offset = written.ok().filter(|(code, _)| *code == 0).map(|(_, offset)| offset);
        self.history.sent(records, offset);
        offset.map(drop).context("not acknowledged")
    }

    async fn check(&mut self) -> Result<()> {
        let (began, mut position, mut read) = (Instant::now(), 0, Vec::new());
        // A write without a response can arrive meanwhile, and replace a record.
        while let content = topic::read_from(&self.bootstrap, &self.name, 0, position).await?
            && position < content.end
        {
            read.extend(keyed::decode(&content.bytes, &mut position));
        }
        ensure!(began.elapsed() < READ_TIME_MAX, "the read was too slow");
        self.anomalies.extend(
            self.history.check(&read).err().map(|anomaly| format!("{anomaly} ({})", self.name)),
        );
        Ok(())
    }
}

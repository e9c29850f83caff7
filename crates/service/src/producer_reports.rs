//! Tells the leader that producers are connected to this broker, and gets its part of the cluster's inline budget.
//!
//! The leader keeps its claim of the bucket meanwhile, so that the first record after a pause waits for nothing.

use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::BrokerSessions;
use ottla_env::delay;
use ottla_format::feature_level::LONG_INLINE_FROM;
use ottla_model::BrokerId;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::cluster_settings::ClusterSettings;

/// The time between two reports while records arrive.
const INTERVAL: Duration = Duration::from_secs(1);

/// The time that is added while none do.
const IDLE_PAUSE: Duration = Duration::from_secs(2);

/// A grant counts for this time. Without one, a broker has an equal part of the budget.
const GRANT_LIFE: Duration = Duration::from_secs(2);

/// The producers of a broker, and its last grant.
#[derive(Debug, Default)]
pub(crate) struct ProducerReports {
    /// Each channel that has produced holds a clone.
    presence: ProducerPresence,
    produced: Notify,
    /// In bytes per second, with its end.
    grant: Mutex<Option<(u64, Instant)>>,
}

/// Counts as a connected producer until it is dropped.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProducerPresence(Arc<()>);

impl ProducerReports {
    /// Notes a produce of a client.
    pub fn note_produce(&self) -> &ProducerPresence {
        self.produced.notify_one();
        &self.presence
    }

    /// The bytes per second that the leader has granted lately.
    pub fn granted(&self) -> Option<u64> {
        let grant = *self.grant.lock();
        grant.filter(|(_, until)| Instant::now() < *until).map(|(rate, _)| rate)
    }

    /// Reports while producers are connected. Never returns.
    pub async fn run(
        &self,
        control: &dyn BrokerSessions,
        broker: BrokerId,
        cluster: &ClusterSettings,
    ) {
        loop {
            let has_produced = timeout(IDLE_PAUSE, self.produced.notified()).await.is_ok();
            if !has_produced && Arc::strong_count(&self.presence.0) == 1 {
                self.produced.notified().await;
            }
            if cluster.feature_level() >= LONG_INLINE_FROM
                && let Ok(Ok(rate)) = timeout(GRANT_LIFE, control.report_producers(broker)).await
            {
                *self.grant.lock() = Some((rate, Instant::now() + GRANT_LIFE));
            }
            delay(INTERVAL).await;
        }
    }
}

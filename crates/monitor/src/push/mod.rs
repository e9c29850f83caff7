//! Metrics by push, under the names of a scrape.
//!
//! Each node pushes its own metrics, and the leader also those of topics and groups. A receiver that is slow or away
//! costs that push and nothing else.

mod otlp;
mod statsd;

use std::sync::Arc;
use std::time::Duration;

use ottla_env::{Clock, delay};
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::ClusterMetrics;
use tokio::time::timeout;

pub use self::otlp::OtlpReceiver;
pub use self::statsd::StatsdReceiver;
use crate::limits::PUSH_TIME_MAX;
use crate::observer::Observer;

/// A receiver of metrics.
#[derive(Clone, Debug)]
pub enum PushReceiver {
    /// OTLP over HTTP.
    Otlp(OtlpReceiver),
    /// StatsD over UDP.
    Statsd(StatsdReceiver),
}

/// The node that pushes.
pub struct PushSource {
    /// The id of its cluster.
    pub cluster: String,
    /// Its id.
    pub node: String,
    /// Its metrics.
    pub metrics: Arc<Metrics>,
    /// Its observer.
    pub observer: Arc<Observer>,
    /// The wall clock.
    pub clock: Clock,
}

impl PushReceiver {
    /// Pushes after each interval. Never returns.
    pub async fn run(mut self, source: &PushSource, interval: Duration) {
        let (started, mut had_failed) = (source.clock.now(), false);
        loop {
            delay(interval).await;
            source.metrics.refresh_process();
            let mut sampled = source.metrics.sample();
            sampled
                .extend(source.observer.series(ClusterMetrics::sample).await.unwrap_or_default());
            let (protocol, pushed) = match &mut self {
                Self::Otlp(receiver) => {
                    ("otlp", timeout(PUSH_TIME_MAX, receiver.push(source, started, &sampled)).await)
                }
                Self::Statsd(receiver) => {
                    ("statsd", timeout(PUSH_TIME_MAX, receiver.push(source, &sampled)).await)
                }
            };
            let pushed = pushed.unwrap_or_else(|_| Err("timed out".to_owned()));
            match (&pushed, had_failed) {
                (Err(error), false) => tracing::warn!(
                    protocol,
                    error,
                    "cannot push metrics; check the receiver in [monitoring]"
                ),
                (Ok(()), true) => tracing::info!(protocol, "pushing metrics again"),
                _ => {}
            }
            had_failed = pushed.is_err();
            source
                .metrics
                .monitor()
                .pushes
                .with([protocol, if had_failed { "failed" } else { "ok" }])
                .inc();
        }
    }
}

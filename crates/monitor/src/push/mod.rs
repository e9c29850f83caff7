//! Metrics by push, under the names of a scrape.
//!
//! Each node pushes its own metrics, and the leader also those of topics and groups. A receiver that is slow or away
//! costs that push and nothing else.

mod otlp;
mod statsd;

use std::sync::Arc;
use std::time::Duration;

use ottla_env::{Clock, compiled_once, delay};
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

/// The answer of a receiver that has accepted a push.
#[derive(Debug, Default)]
struct PushReceipt {
    /// The points that it has dropped.
    rejected: u64,
    /// Its reason; without dropped points, a warning.
    message: String,
}

impl PushReceipt {
    fn outcome(&self) -> &'static str {
        if self.rejected > 0 { "rejected" } else { "ok" }
    }
}

impl PushReceiver {
    /// Pushes after each interval. Never returns.
    #[compiled_once]
    pub async fn run(mut self, source: &PushSource, interval: Duration) {
        let started = source.clock.now();
        let mut previous = Ok(PushReceipt::default());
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
                    let pushed = timeout(PUSH_TIME_MAX, receiver.push(source, &sampled)).await;
                    ("statsd", pushed.map(|sent| sent.map(|()| PushReceipt::default())))
                }
            };
            let pushed = pushed.unwrap_or_else(|_| Err("timed out".to_owned()));
            log_change(protocol, &previous, &pushed);
            let outcome = pushed.as_ref().map_or("failed", PushReceipt::outcome);
            source.metrics.monitor().pushes.with([protocol, outcome]).inc();
            previous = pushed;
        }
    }
}

/// Logs the first of a series of equal outcomes.
fn log_change(
    protocol: &str,
    previous: &Result<PushReceipt, String>,
    pushed: &Result<PushReceipt, String>,
) {
    let before = previous.as_ref().map_or("failed", PushReceipt::outcome);
    match pushed {
        Err(error) if before != "failed" => tracing::warn!(
            protocol,
            error,
            "cannot push metrics; check the receiver in [monitoring]"
        ),
        Err(_) => {}
        Ok(PushReceipt { rejected: 0, message }) => {
            if before != "ok" {
                tracing::info!(protocol, "pushing metrics again");
            }
            let was_warned = previous.as_ref().is_ok_and(|receipt| !receipt.message.is_empty());
            if !message.is_empty() && !was_warned {
                tracing::warn!(
                    protocol,
                    reason = message,
                    "the receiver of metrics sends a warning"
                );
            }
        }
        Ok(PushReceipt { rejected, message }) if before != "rejected" => tracing::warn!(
            protocol,
            rejected,
            reason = message,
            "the receiver drops points of the pushed metrics; check its limits"
        ),
        Ok(_) => {}
    }
}

//! Metrics that clients push to their broker (KIP-714).
//!
//! An operator subscribes to metrics of some clients (`subscription`). A client asks for the names that it should push
//! and for the interval, and pushes them. They are shown among the broker's own metrics until the client is silent for
//! three intervals.
//!
//! - *A client pushes no more often than its interval* (`pacing`): a further request gets an error, after which it
//!   waits.
//! - *Every broker knows every subscription.* They are configs in the control plane; a broker reads them again when a
//!   client asks and its copy is a few seconds old. The id of a subscription follows from its content, so a client may
//!   push to any broker.
//! - *A client cannot grow the memory of a broker.* One payload is decompressed at a time, to a limit. The values have
//!   a budget (`ottla_telemetry`), and so has the number of clients whose pace is known.
//!
//! Sources: `ClientMetricsManager`, `ClientMetricsInstance`.

mod pacing;
mod subscription;

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::ControlPlane;
use ottla_env::{compiled_once, spawn_blocking};
use ottla_model::{ClientKey, ClusterId};
use ottla_storage::fair_semaphore::FairSemaphore;
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::{ClientReport, ClientSeries};
use ottla_wire::batch::Compression;
use ottla_wire::decompress::{self, DecompressError, OutputLimits, Scratch};
use ottla_wire::otlp;
use parking_lot::Mutex;
use subscription::{SubscriptionConfigs, subscription_configs};
use tokio::time::{Instant, timeout};

use self::pacing::Pacing;
use crate::limits;
use crate::service_error::ServiceErrorKind as Kind;
pub use subscription::{
    ClientTraits, INTERVAL_DEFAULT, MATCH, METRICS, METRICS_INTERVAL, MetricsSubscription,
    Subscribed, SubscriptionError, entity, subscription_name,
};

/// Subscriptions, and the metrics of clients.
pub struct PushedMetrics {
    control: Arc<dyn ControlPlane>,
    metrics: Arc<Metrics>,
    known: Mutex<Option<KnownSubscriptions>>,
    /// One request reads the subscriptions for all that wait.
    reading: FairSemaphore,
    pacing: Mutex<Pacing>,
    decoding: FairSemaphore,
}

/// The subscriptions as they were read last.
#[derive(Clone)]
struct KnownSubscriptions {
    read_at: Instant,
    configs: Arc<SubscriptionConfigs>,
    subscriptions: Arc<Vec<MetricsSubscription>>,
}

/// A push of a client.
#[derive(Clone, Debug)]
pub struct MetricsPush {
    /// The id of the subscription that it follows.
    pub subscription: i32,
    /// The last push of this client.
    pub is_last: bool,
    /// Kafka's number of the codec.
    pub codec: i8,
    /// The metrics, in OTLP.
    pub payload: Bytes,
}

impl PushedMetrics {
    pub(crate) fn new(control: Arc<dyn ControlPlane>, metrics: Arc<Metrics>) -> Self {
        Self {
            control,
            metrics,
            known: Mutex::default(),
            reading: FairSemaphore::new(1),
            pacing: Mutex::default(),
            decoding: FairSemaphore::new(1),
        }
    }

    /// The metrics that a client should push.
    #[compiled_once]
    pub async fn subscribe(&self, client: &ClientTraits) -> Result<Subscribed, Kind> {
        let subscribed = Subscribed::new(&self.subscriptions(client.share).await, client);
        self.pacing.lock().client(client.instance, &subscribed, Instant::now()).subscribe()?;
        Ok(subscribed)
    }

    /// Shows what a client pushes.
    #[compiled_once]
    pub async fn push(&self, client: &ClientTraits, push: MetricsPush) -> Result<(), Kind> {
        let subscribed = Subscribed::new(&self.subscriptions(client.share).await, client);
        self.pacing.lock().client(client.instance, &subscribed, Instant::now()).push(&push)?;
        if push.payload.is_empty() {
            return Ok(());
        }
        let codec = codec(push.codec).ok_or(Kind::UnsupportedCompression)?;
        let turn = self.decoding.acquire(client.share).await;
        let payload = push.payload;
        let decoded = spawn_blocking(move || {
            let _turn = turn;
            decode(codec, &payload)
        });
        let (values, skipped) = decoded.await.map_err(|_| Kind::Internal)??;
        let dropped = self.metrics.clients.values.replace(ClientReport {
            // The same text as in the client's own log.
            instance: ClusterId(client.instance).to_string(),
            client_id: client.client_id.to_string(),
            key: client.share,
            expires_at: Instant::now()
                + if push.is_last { limits::METRICS_LIFE_MIN } else { life(subscribed.interval) },
            values,
        });
        self.metrics.clients.dropped.add(skipped + dropped as u64);
        Ok(())
    }

    /// The subscriptions, at most [`limits::SUBSCRIPTIONS_AGE_MAX`] old while the control plane answers.
    async fn subscriptions(&self, client: ClientKey) -> Arc<Vec<MetricsSubscription>> {
        if let Some(fresh) = self.fresh_subscriptions() {
            return fresh;
        }
        let _turn = self.reading.acquire(client).await;
        if let Some(fresh) = self.fresh_subscriptions() {
            return fresh;
        }
        let read = timeout(limits::CHANGE_WAIT_MAX, self.control.entity_configs()).await;
        let before = self.known.lock().clone();
        let configs = match (read, &before) {
            (Ok(Ok(configs)), _) => Arc::new(subscription_configs(configs)),
            (_, Some(before)) => before.configs.clone(),
            (_, None) => Arc::default(),
        };
        // The expressions of clients take time to compile: not each time, and not while others wait for the lock.
        let subscriptions = match before {
            Some(before) if before.configs == configs => before.subscriptions,
            _ => Arc::new(MetricsSubscription::all(&configs)),
        };
        let read_at = Instant::now();
        let known = KnownSubscriptions { read_at, configs, subscriptions: subscriptions.clone() };
        *self.known.lock() = Some(known);
        subscriptions
    }

    fn fresh_subscriptions(&self) -> Option<Arc<Vec<MetricsSubscription>>> {
        let known = self.known.lock();
        let fresh =
            |known: &&KnownSubscriptions| known.read_at.elapsed() < limits::SUBSCRIPTIONS_AGE_MAX;
        known.as_ref().filter(fresh).map(|known| known.subscriptions.clone())
    }
}

/// The time after which a silent client is forgotten.
fn life(interval: Duration) -> Duration {
    limits::METRICS_LIFE_MIN.max(3 * interval)
}

/// The codec with one of Kafka's numbers.
fn codec(number: i8) -> Option<Compression> {
    use Compression::{Gzip, Lz4, None, Snappy, Zstd};
    [None, Gzip, Snappy, Lz4, Zstd].get(usize::try_from(number).ok()?).copied()
}

/// The values of a payload, and how many are left out.
fn decode(codec: Compression, payload: &[u8]) -> Result<(BTreeMap<ClientSeries, f64>, u64), Kind> {
    let mut plain = Vec::new();
    let read = decompress::plain(codec, payload, OutputLimits::SMALL, &mut Scratch::default())
        .map_err(io::Error::other)
        .and_then(|mut stream| stream.read_to_end(&mut plain));
    if let Err(error) = read {
        let reason = error.get_ref().and_then(|error| error.downcast_ref());
        return Err(match reason {
            Some(DecompressError::TooLarge(_)) => Kind::MetricsTooLarge,
            _ => Kind::InvalidRecord,
        });
    }
    let read = otlp::read_points(&plain, limits::METRICS_PER_PUSH_MAX);
    let read = read.map_err(|_| Kind::InvalidRecord)?;
    let values = read.points.iter().map(|point| {
        let attributes = point.attributes.iter().map(|(name, value)| (&**name, &**value));
        (ClientSeries::new(&point.metric, attributes), point.value)
    });
    Ok((values.collect(), read.skipped))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_that_unpacks_to_too_much_is_told_apart_from_a_damaged_one() {
        let bomb = zstd(&vec![0; OutputLimits::SMALL.bytes_max + 1]);
        assert_eq!(decode(Compression::Zstd, &bomb), Err(Kind::MetricsTooLarge));
        assert_eq!(decode(Compression::Zstd, &bomb[..9]), Err(Kind::InvalidRecord));
        assert_eq!(decode(Compression::None, b"metrics"), Err(Kind::InvalidRecord));
        assert_eq!(decode(Compression::None, b"").unwrap().0.len(), 0);
    }

    /// A frame of blocks that repeat one byte.
    fn zstd(zeros: &[u8]) -> Vec<u8> {
        /// The largest block.
        const BLOCK: usize = 128 * 1024;
        // The magic number, no checksum or size, and a window of 128 KiB.
        let mut frame = vec![0x28, 0xb5, 0x2f, 0xfd, 0, 7 << 3];
        let blocks = zeros.chunks(BLOCK).count();
        for (at, block) in zeros.chunks(BLOCK).enumerate() {
            let is_last = u32::from(at + 1 == blocks);
            let header = (block.len() as u32) << 3 | 1 << 1 | is_last;
            frame.extend(&header.to_le_bytes()[..3]);
            frame.push(0);
        }
        frame
    }
}

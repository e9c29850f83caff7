//! The activity of one node between two observations.
//!
//! The node subtracts its earlier counters itself, so the observer needs to know of no restart. A lost report leaves a
//! gap in the observer's figures, and none in the node's own metrics.

use std::collections::BTreeMap;

use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::{SampledMetric, SampledValue};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::client_failure::ClientFailure;

/// The metrics in an activity: each with its key there, and the label whose value follows the key after a dot.
const SAMPLED: [(&str, &str, &str); 18] = [
    ("ottla_objectstore_requests_total", "store", "op"),
    ("ottla_objectstore_retries_total", "store_retries", ""),
    ("ottla_kafka_received_bytes_total", "client_bytes", "locality"),
    ("ottla_kafka_sent_bytes_total", "client_bytes", "locality"),
    ("ottla_produce_route_bytes_total", "route", "route"),
    ("ottla_produce_stage_seconds", "stage", "stage"),
    ("ottla_produce_ack_seconds", "stage.total", ""),
    ("ottla_raft_fsync_seconds", "fsync", ""),
    ("ottla_state_usage_ratio", "state_usage", ""),
    ("ottla_inline_backlog_seconds", "inline_backlog", ""),
    ("ottla_inline_staged_bytes_total", "staged", ""),
    ("ottla_journal_pulled_bytes_total", "pulled", ""),
    ("ottla_journal_failing", "journal_failing", ""),
    ("ottla_journal_last_loss_timestamp_seconds", "staged_loss", ""),
    ("ottla_merge_skipped_objects", "skipped_objects", ""),
    ("ottla_canary_consecutive_failures", "canary_failures", ""),
    ("ottla_sweep_failures_total", "delete_failures", ""),
    ("ottla_sweep_oldest_leftover_timestamp_seconds", "oldest_leftover", ""),
];

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeActivity {
    /// The time that it covers.
    pub seconds: f64,
    /// The node's zone; empty if it states none.
    pub zone: String,
    /// The rates of counters and the values of gauges, unless they are 0.
    pub values: BTreeMap<String, f64>,
    /// The observations of histograms.
    pub latencies: BTreeMap<String, LatencyCounts>,
    /// The id of each topic with traffic, and its produced bytes, produced records and fetched bytes.
    pub topics: Vec<(u128, [u64; 3])>,
    /// The clients that a finding may name.
    pub clients: Vec<ConnectedClient>,
    /// The errors that clients keep getting.
    pub failures: Vec<ClientFailure>,
    /// The groups whose members keep changing.
    pub unstable_groups: Vec<MemberChanges>,
    /// A broker's inline budget, in bytes per second.
    pub inline_budget: u64,
    /// The rate that all its small batches would need.
    pub inline_demand: f64,
    /// The time that a compactor's settings let objects wait for their merge, in seconds.
    pub merge_delay: u64,
    /// The same for the deletion of condemned objects.
    pub sweep_delay: u64,
    /// Whether its object store is a directory or memory, for which no cloud bills.
    pub has_local_store: bool,
}

impl NodeActivity {
    pub(crate) fn value(&self, key: &str) -> f64 {
        self.values.get(key).copied().unwrap_or_default()
    }
}

/// The recent changes of a group's members, as its coordinator has counted them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberChanges {
    /// The group's id.
    pub group: String,
    /// New generations or epochs.
    pub rebalances: usize,
    /// Members that have joined.
    pub joined: usize,
    /// Members that have left by a request.
    pub left: usize,
    /// Members that were removed after a time-out.
    pub evicted: usize,
    /// The time between the first change and the last.
    pub seconds: u64,
    /// The time since the last one.
    pub calm_seconds: u64,
}

impl MemberChanges {
    /// Whether they are more than a group's start, growth or end explains, and have not stopped.
    pub fn are_unusual(&self) -> bool {
        const REBALANCES_MIN: usize = 6;
        const EVICTIONS_MIN: usize = 3;
        const SECONDS_MIN: u64 = 30;
        let growth = self.joined.abs_diff(self.left + self.evicted);
        let is_repeated = self.rebalances.saturating_sub(growth) >= REBALANCES_MIN
            || self.evicted.min(self.joined).min(self.rebalances) >= EVICTIONS_MIN;
        let usual_pause = self.seconds / self.rebalances.max(1) as u64;
        let has_stopped = self.calm_seconds >= SECONDS_MIN.max(3 * usual_pause);
        is_repeated && self.seconds >= SECONDS_MIN && !has_stopped
    }
}

/// The connections that one client has with one broker. Rates are of the last 5 to 20 seconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectedClient {
    /// The broker's node id.
    pub broker: i32,
    /// The client's name for itself.
    pub client_id: String,
    /// Its principal.
    pub user: String,
    /// Its IP address.
    pub host: String,
    /// Name and version of its library; empty if it has sent none.
    pub library: String,
    /// Its zone; empty if nothing names one.
    pub zone: String,
    /// The known defect of its library's version.
    pub defect: Option<String>,
    /// The number of the connections.
    pub connections: u32,
    /// Requests of any API.
    pub requests_per_second: f64,
    /// Produced batches.
    pub batches_per_second: f64,
    /// Produced records.
    pub records_per_second: f64,
    /// Bytes of produced batches.
    pub produced_bytes_per_second: f64,
    /// Bytes of fetched batches.
    pub fetched_bytes_per_second: f64,
    /// The part of the inline budget that its batches would need.
    pub inline_demand_per_second: f64,
    /// Its batches that went inline; absent without any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inline: Option<InlineWrites>,
}

/// The batches of a client that went inline.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InlineWrites {
    /// Their bytes.
    pub bytes_per_second: f64,
    /// The settings with which the client would keep up on objects.
    pub object_settings: String,
}

impl ConnectedClient {
    /// Bytes of produced batches that went inline.
    pub fn inline_bytes_per_second(&self) -> f64 {
        self.inline.as_ref().map_or(0.0, |inline| inline.bytes_per_second)
    }

    /// The rate of its records in both directions.
    pub fn bytes_per_second(&self) -> f64 {
        self.produced_bytes_per_second + self.fetched_bytes_per_second
    }
}

/// Durations by bucket: each has its bounds in microseconds, and its count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LatencyCounts(pub Vec<(u64, u64, u64)>);

impl LatencyCounts {
    pub(crate) fn count(&self) -> u64 {
        self.0.iter().fold(0, |sum, (.., count)| sum.saturating_add(*count))
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for bucket in &other.0 {
            match self.0.binary_search_by_key(&bucket.0, |(lower, ..)| *lower) {
                Ok(at) => self.0[at].2 = self.0[at].2.saturating_add(bucket.2),
                Err(at) => self.0.insert(at, *bucket),
            }
        }
    }

    /// A quantile in seconds, interpolated as Prometheus does.
    pub(crate) fn quantile(&self, share: f64) -> Option<f64> {
        let mut rank = self.count() as f64 * share;
        for &(lower, upper, count) in self.0.iter().filter(|(.., count)| *count > 0) {
            if rank <= count as f64 {
                return Some(
                    (lower as f64 + upper.saturating_sub(lower) as f64 * rank / count as f64) / 1e6,
                );
            }
            rank -= count as f64;
        }
        None
    }
}

/// Turns a node's metrics into activities.
#[derive(Debug)]
pub struct ActivitySampler {
    taken: Instant,
    counters: BTreeMap<String, f64>,
    histograms: BTreeMap<String, Vec<u64>>,
}

impl Default for ActivitySampler {
    fn default() -> Self {
        Self { taken: Instant::now(), counters: BTreeMap::new(), histograms: BTreeMap::new() }
    }
}

impl ActivitySampler {
    /// The activity since the previous call, as far as the metrics show it.
    pub fn take(&mut self, metrics: &Metrics) -> NodeActivity {
        let earlier = std::mem::take(self);
        let seconds = (self.taken - earlier.taken).as_secs_f64().max(0.1);
        let mut activity = NodeActivity { seconds, ..NodeActivity::default() };
        for SampledMetric { name, series, .. } in metrics.sample() {
            let Some((_, key, label)) = SAMPLED.iter().find(|(known, ..)| *known == name) else {
                continue;
            };
            for one in series {
                let part = one.labels.iter().find(|(name, _)| name == label);
                let key =
                    part.map_or_else(|| (*key).to_owned(), |(_, part)| format!("{key}.{part}"));
                match one.value {
                    SampledValue::Counter(total) => *self.counters.entry(key).or_default() += total,
                    SampledValue::Gauge(value) => drop(activity.values.insert(key, value)),
                    SampledValue::Histogram { bounds, counts, .. } => {
                        let before = earlier.histograms.get(&key).map_or(&[][..], Vec::as_slice);
                        activity.latencies.insert(key.clone(), gained(&bounds, before, &counts));
                        self.histograms.insert(key, counts);
                    }
                }
            }
        }
        for (key, total) in &self.counters {
            let rate = (total - earlier.counters.get(key).unwrap_or(&0.0)) / seconds;
            activity.values.insert(key.clone(), rate);
        }
        activity.values.retain(|_, value| *value > 0.0);
        activity.latencies.retain(|_, counts| !counts.0.is_empty());
        activity
    }
}

fn gained(bounds: &[f64], before: &[u64], counts: &[u64]) -> LatencyCounts {
    let upper = |at: usize| {
        bounds.get(at).or(bounds.last()).map_or(0, |bound| (bound * 1e6).round() as u64)
    };
    let buckets = counts.iter().enumerate().map(|(at, count)| {
        (
            at.checked_sub(1).map_or(0, upper),
            upper(at),
            count.saturating_sub(*before.get(at).unwrap_or(&0)),
        )
    });
    LatencyCounts(buckets.filter(|(.., count)| *count > 0).collect())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_sampled_metrics_exist_with_their_labels() {
        let inventory = Metrics::inventory();
        for (name, _, label) in SAMPLED {
            let metric = inventory.iter().find(|one| one.name == name).expect(name);
            assert!(label.is_empty() || metric.labels.contains(&label), "{name}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_activity_covers_the_time_since_the_previous_one() {
        let (metrics, mut sampler) = (Metrics::new(), ActivitySampler::default());
        for (requests, upload_ms, median) in [(40, 60_000, 10.0), (10, 22, 0.025)] {
            for cause in ["wal", "merged"] {
                metrics.object_store.requests.with(["put", cause, "ok"]).add(requests);
            }
            metrics.produce.stage_seconds.with(["upload"]).time(Duration::from_millis(upload_ms));
            tokio::time::advance(Duration::from_secs(2)).await;
            let activity = sampler.take(&metrics);
            assert_eq!(activity.value("store.put"), requests as f64);
            assert_eq!(activity.latencies["stage.upload"].quantile(0.5), Some(median));
        }
    }
}

//! The throughput, latency, storage and cost of the whole cluster.

use std::collections::BTreeMap;

use ottla_control_api::ObjectTotals;
use ottla_model::StorageClass;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Observation;
use crate::activity::LatencyCounts;
use crate::prices;

/// The store requests that have a price, each with the seconds over which its rate is averaged. Merges and sweeps send
/// theirs in bursts, whose rates say nothing about a month.
const PRICED_REQUESTS: [(&str, f64); 3] = [("put", 30.0), ("get", 30.0), ("list", 3_600.0)];

/// The cluster between two observations.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HistoryPoint {
    /// Milliseconds since 1970.
    pub time: i64,
    /// Bytes of produced batches.
    pub produced_bytes_per_second: f64,
    /// Produced records.
    pub records_per_second: f64,
    /// Bytes of fetched batches.
    pub fetched_bytes_per_second: f64,
    /// The 99th percentile of each stage of a produce that has run, and of the `total`.
    pub p99_seconds: BTreeMap<String, f64>,
    /// The cost of 30 days at these rates and S3's list prices, by item.
    pub dollars_per_month: BTreeMap<String, f64>,
    /// Record bytes that wait for their first merge.
    pub backlog_bytes: u64,
    /// Whether the object store is a directory. Every cost is 0 then.
    #[serde(default)]
    pub has_local_store: bool,
}

/// The objects of the cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StorageFigures {
    /// From level 0 on, and the condemned objects last.
    pub levels: Vec<LevelFigures>,
    /// Record bytes that wait for their first merge.
    pub backlog_bytes: u64,
    /// The time since they were enough for a merge.
    pub backlog_seconds: u64,
    /// The cost of 30 days at the current rates and S3's list prices, by item.
    pub dollars_per_month: BTreeMap<String, f64>,
    /// Whether the object store is a directory. Every cost is 0 then.
    #[serde(default)]
    pub has_local_store: bool,
}

/// The objects of one level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LevelFigures {
    /// The number of merges behind them, or `condemned` for those that await deletion.
    pub level: String,
    /// Their number.
    pub objects: u64,
    /// Their size.
    pub bytes: u64,
    /// The bytes of their live records.
    pub live_bytes: u64,
}

impl Observation {
    /// A value of the activities, summed over all nodes.
    pub(super) fn total(&self, key: &str) -> f64 {
        self.activities.values().fold(0.0, |sum, activity| sum + activity.value(key))
    }

    /// Continues the moving averages of the store's requests.
    pub(super) fn average_requests(&mut self, previous: &Self) {
        let elapsed_ms =
            previous.history.back().map_or(0, |last| (self.time_ms - last.time).max(0));
        for (op, window) in PRICED_REQUESTS {
            let weight = (elapsed_ms as f64 / 1e3 / window).min(1.0);
            let before = previous.request_rates.get(op).unwrap_or(&0.0);
            let rate = before + weight * (self.total(&format!("store.{op}")) - before);
            self.request_rates.insert(op, rate);
        }
    }

    /// The dollars a month for inline bytes that are staged as often as the cluster's are now.
    pub(super) fn inline_cost(&self, bytes_per_second: f64) -> f64 {
        let staged = self.total("staged");
        let inline = self.total("route.inline").max(staged);
        let crossed = staged + self.total("pulled") + (inline - staged) * self.inline_crossings;
        let crossings = if staged > 0.0 { crossed / inline } else { self.inline_crossings };
        prices::of_rate("cross-zone", bytes_per_second * crossings)
    }

    fn storage_cost(&self) -> f64 {
        let classes = (0..=u8::MAX).map(StorageClass::of_level);
        let live = classes.zip(&self.objects.levels);
        let costs = live.map(|(class, totals)| prices::of_storage_in(class, totals.bytes));
        let others = self.objects.condemned.bytes.saturating_add(self.namespaces.table_bytes());
        costs.sum::<f64>() + prices::of_storage(others)
    }

    /// Whether the object store is a directory, which costs nothing.
    pub(super) fn has_local_store(&self) -> bool {
        self.activities.values().any(|activity| activity.has_local_store)
    }

    pub(super) fn storage(&self) -> StorageFigures {
        let live = self
            .objects
            .levels
            .iter()
            .enumerate()
            .map(|(level, totals)| (level.to_string(), *totals));
        let all = live.chain([("condemned".to_owned(), self.objects.condemned)]);
        let levels: Vec<LevelFigures> = all
            .map(|(level, ObjectTotals { objects, bytes, live_bytes })| LevelFigures {
                level,
                objects,
                bytes,
                live_bytes,
            })
            .collect();
        let requests =
            self.request_rates.iter().map(|(op, rate)| (*op, prices::of_rate(op, *rate)));
        let of_clients = prices::of_rate("cross-zone", self.total("client_bytes.cross"));
        let rest = [
            ("storage", self.storage_cost()),
            ("cross-zone", of_clients + self.inline_cost(self.total("route.inline"))),
        ];
        let has_local_store = self.has_local_store();
        StorageFigures {
            has_local_store,
            backlog_bytes: levels[0].live_bytes,
            backlog_seconds: self.objects.unmerged_ms / 1_000,
            dollars_per_month: requests
                .chain(rest)
                .map(|(item, cost)| (item.to_owned(), if has_local_store { 0.0 } else { cost }))
                .collect(),
            levels,
        }
    }

    pub(super) fn history_point(&self) -> HistoryPoint {
        let mut stages: BTreeMap<&str, LatencyCounts> = BTreeMap::new();
        for (key, counts) in self.activities.values().flat_map(|activity| &activity.latencies) {
            if let Some(stage) = key.strip_prefix("stage.") {
                stages.entry(stage).or_default().add(counts);
            }
        }
        let p99 = stages
            .into_iter()
            .filter_map(|(stage, counts)| Some((stage.to_owned(), counts.quantile(0.99)?)));
        let [produced_bytes_per_second, records_per_second, fetched_bytes_per_second] =
            self.topics.rates;
        let StorageFigures { dollars_per_month, backlog_bytes, has_local_store, .. } =
            self.storage();
        HistoryPoint {
            time: self.time_ms,
            produced_bytes_per_second,
            records_per_second,
            fetched_bytes_per_second,
            p99_seconds: p99.collect(),
            dollars_per_month,
            backlog_bytes,
            has_local_store,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_bytes_have_the_price_of_their_class() {
        for (level, dollars) in [(0, 0.023), (4, 0.023), (5, 0.0125), (6, 0.004)] {
            let mut seen = Observation::default();
            seen.objects.levels = vec![ObjectTotals::default(); 7];
            seen.objects.levels[level].bytes = 1 << 30;
            assert!((seen.storage().dollars_per_month["storage"] - dollars).abs() < 1e-9);
        }
    }
}

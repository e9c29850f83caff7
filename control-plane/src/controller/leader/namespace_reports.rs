//! Divides the rates of namespaces among brokers, and sums their connections.
//!
//! A broker is granted what the others leave of a rate, and at least an equal share among those that demand it. The
//! grants can exceed the rate together, for one report: a broker that uses more is seen by the others at their next one.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::namespace_limits::{
    MeasuredUse, MetadataReport, NamespaceGrants, NamespaceMeasure, NamespaceReport,
    NamespaceUsage, RATE_PARTS, REPORT_INTERVAL, RateKey,
};
use ottla_control_api::{CallError, fair_share};
use ottla_env::{compiled_once, spawn_blocking};
use ottla_model::BrokerId;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::namespace_bounds::NamespaceBounds;
use super::storage_charges::RecentCharges;
use crate::limits::{NAMESPACE_REPORT_LIFE, STORED_BYTES_AGE_MAX};
use crate::state::State;

/// The use of namespaces in one term.
#[derive(Debug)]
pub(crate) struct NamespaceAccounting {
    pub bounds: Arc<NamespaceBounds>,
    reports: Mutex<LatestReports>,
    pub charges: RecentCharges,
}

/// The last report of each broker.
#[derive(Debug, Default)]
struct LatestReports {
    by_broker: BTreeMap<BrokerId, ReceivedReport>,
    /// Their demands, by rate.
    demands: BTreeMap<RateKey, RateDemands>,
}

#[derive(Debug)]
struct ReceivedReport {
    at: Instant,
    report: NamespaceReport,
}

#[derive(Debug)]
struct RateDemands {
    /// The first report about the rate.
    since: Instant,
    by_broker: BTreeMap<BrokerId, u64>,
}

impl NamespaceAccounting {
    pub fn new(bounds: NamespaceBounds) -> Self {
        Self {
            bounds: Arc::new(bounds),
            reports: Mutex::default(),
            charges: RecentCharges::default(),
        }
    }

    /// Answers the report of a broker.
    #[compiled_once]
    pub async fn grant(&self, report: NamespaceReport) -> Result<NamespaceGrants, CallError> {
        let now = Instant::now();
        let needs_stored_bytes = report.needs_stored_bytes;
        let mut grants = self.reports.lock().grant(report, now);
        if needs_stored_bytes {
            let since = now.checked_sub(STORED_BYTES_AGE_MAX).unwrap_or(now);
            let held = self.bounds.held_since(NamespaceMeasure::StoredBytes, since).await?;
            let bytes = held.iter().map(|(name, amount)| (name.as_str().into(), amount.count));
            grants.stored_bytes = bytes.collect();
        }
        Ok(grants)
    }

    /// Counts everything that the namespaces of a state hold, also their memory.
    pub async fn report(&self, state: State) -> Result<MetadataReport, CallError> {
        let held = self.bounds.held_since(NamespaceMeasure::MetadataBytes, Instant::now()).await?;
        let crowded = self.bounds.crowded_shares(&state);
        let mut usage = self.usage(state).await?;
        for (name, held) in held.iter() {
            // A deleted namespace is charged for its tombstones and its dropped tables until they expire.
            if name.is_default() || usage.contains_key(name.as_str()) {
                let used = &mut usage.entry(name.as_str().into()).or_default().used;
                let measure = NamespaceMeasure::MetadataBytes;
                used.insert(measure, held.as_use_of(measure));
            }
        }
        Ok(MetadataReport { usage, crowded })
    }

    /// Counts the measures that nodes of version 0.4.0 can decode. A cluster without namespaces has none.
    pub async fn usage(&self, state: State) -> Result<NamespaceUsage, CallError> {
        if !state.has_namespace_entries() {
            return Ok(NamespaceUsage::new());
        }
        let now = Instant::now();
        let listed = spawn_blocking(move || state.namespace_limits()).await;
        let mut usage = listed.map_err(|error| CallError::Unavailable(error.to_string()))?;
        let connections = self.reports.lock().connections(None, now);
        for (name, amount) in connections {
            let used = MeasuredUse { amount, table_percent: 0 };
            usage.entry(name).or_default().used.insert(NamespaceMeasure::Connections, used);
        }
        let of_state = NamespaceMeasure::StoredBytes..=NamespaceMeasure::Aliases;
        for measure in
            NamespaceMeasure::ALL.into_iter().filter(|measure| of_state.contains(measure))
        {
            for (name, held) in self.bounds.held_since(measure, now).await?.iter() {
                let of_namespace = usage.entry(name.as_str().into()).or_default();
                of_namespace.used.insert(measure, held.as_use_of(measure));
            }
        }
        Ok(usage)
    }
}

impl LatestReports {
    fn grant(&mut self, report: NamespaceReport, now: Instant) -> NamespaceGrants {
        let broker = report.broker;
        let silent = self.by_broker.iter().filter(|(_, last)| !last.is_alive(now));
        for silent in silent.map(|(broker, _)| *broker).collect::<Vec<_>>() {
            self.withdraw(silent, &BTreeMap::new());
        }
        self.withdraw(broker, &report.demands);
        let mut rates = BTreeMap::new();
        for (key, demand) in &report.demands {
            let first = || RateDemands { since: now, by_broker: BTreeMap::new() };
            let demands = self.demands.entry(key.clone()).or_insert_with(first);
            demands.by_broker.insert(broker, *demand);
            if now - demands.since >= REPORT_INTERVAL {
                let others = demands.by_broker.iter().filter(|(other, _)| **other != broker);
                let all = others.map(|(_, demand)| *demand).chain([u64::MAX]);
                rates.insert(key.clone(), fair_share(all.collect(), RATE_PARTS));
            }
        }
        self.by_broker.insert(broker, ReceivedReport { at: now, report });
        let other_connections = self.connections(Some(broker), now);
        NamespaceGrants { rates, other_connections, stored_bytes: BTreeMap::new() }
    }

    /// Forgets a broker's last report, and its demands but those that it repeats.
    fn withdraw(&mut self, broker: BrokerId, repeated: &BTreeMap<RateKey, u64>) {
        let Some(last) = self.by_broker.remove(&broker) else { return };
        for key in last.report.demands.keys().filter(|key| !repeated.contains_key(key)) {
            let demands = self.demands.get_mut(key).expect("every reported demand is indexed");
            demands.by_broker.remove(&broker);
            if demands.by_broker.is_empty() {
                self.demands.remove(key);
            }
        }
    }

    fn connections(&self, without: Option<BrokerId>, now: Instant) -> BTreeMap<Arc<str>, u64> {
        let mut sums: BTreeMap<Arc<str>, u64> = BTreeMap::new();
        let counts =
            |last: &&ReceivedReport| Some(last.report.broker) != without && last.is_alive(now);
        let reports = self.by_broker.values().filter(counts);
        for (name, count) in reports.flat_map(|last| &last.report.connections) {
            let sum = sums.entry(Arc::clone(name)).or_default();
            *sum = sum.saturating_add(*count);
        }
        sums
    }
}

impl ReceivedReport {
    fn is_alive(&self, now: Instant) -> bool {
        now - self.at < NAMESPACE_REPORT_LIFE
    }
}

#[cfg(test)]
mod tests {
    use ottla_control_api::namespace_limits::{RateOwner, RecordFlow};

    use super::*;

    fn key() -> RateKey {
        RateKey { owner: RateOwner::NamespaceLimit("red".into()), flow: RecordFlow::Produce }
    }

    fn report(broker: i32, percent: Option<u64>) -> NamespaceReport {
        NamespaceReport {
            broker: BrokerId(broker),
            demands: percent
                .map(|percent| (key(), percent * RATE_PARTS / 100))
                .into_iter()
                .collect(),
            connections: [("red".into(), broker.unsigned_abs().into())].into(),
            needs_stored_bytes: false,
        }
    }

    fn percent(grants: NamespaceGrants) -> Option<u64> {
        grants.rates.get(&key()).map(|parts| parts * 100 / RATE_PARTS)
    }

    #[test]
    fn a_broker_gets_what_the_others_leave_once_all_could_report() {
        let mut reports = LatestReports::default();
        let start = Instant::now();
        let demands = [(1, 100), (2, 10), (3, 100)];
        let mut round =
            |at| demands.map(|(id, used)| percent(reports.grant(report(id, Some(used)), at)));
        assert_eq!(round(start), [None; 3]);
        assert_eq!(round(start + REPORT_INTERVAL), [Some(45), Some(33), Some(45)]);
        reports.grant(report(3, None), start + REPORT_INTERVAL);
        assert_eq!(percent(reports.grant(report(1, Some(100)), start + REPORT_INTERVAL)), Some(90));
    }

    #[test]
    fn a_silent_broker_loses_its_demands_and_connections() {
        let mut reports = LatestReports::default();
        let start = Instant::now();
        reports.grant(report(2, Some(100)), start);
        let grants = reports.grant(report(1, Some(100)), start + REPORT_INTERVAL);
        assert_eq!(grants.other_connections, [("red".into(), 2)].into());
        assert_eq!(percent(grants), Some(50));
        let grants = reports.grant(report(1, Some(100)), start + NAMESPACE_REPORT_LIFE);
        assert!(grants.other_connections.is_empty());
        assert_eq!(percent(grants), Some(100));
        reports.grant(report(1, None), start + NAMESPACE_REPORT_LIFE);
        assert!(reports.demands.is_empty());
    }
}

//! The Iceberg tables of the cluster, from their documents and the offsets of their topics. So a table without a writer has
//! a lag too.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::topic_configs::{TABLE_LAG, TableMode, number};
use ottla_control_api::view::ClusterView;
use ottla_control_api::{
    CallError, ControlPlane, DocumentRead, TableRecord, TableStatus, TypedCalls as _, queries,
    table_lag,
};
use ottla_format::command::DocumentRange;
use ottla_format::hold::RecordHold;
use ottla_model::{Offset, printable};
use ottla_monitor::health::Finding;
use ottla_monitor::observer::{FeatureSurvey, ObservedFeature, ObserverOptions};
use ottla_telemetry::metrics::ClusterMetrics;

/// A table is behind when a record has waited so much longer than `ottla.iceberg.lag.ms`.
const TABLE_LAG_GRACE: Duration = Duration::from_secs(300);

/// The table of a topic with a table mode.
#[derive(Clone, Debug, Default)]
struct ObservedTable {
    status: TableStatus,
    lag_aim_ms: i64,
    lag_records: u64,
    /// The sum of the last stable offsets.
    end: u64,
    /// An end that the table has not reached, and the time at which it was seen.
    awaited: Option<AwaitedEnd>,
}

#[derive(Clone, Copy, Debug)]
struct AwaitedEnd {
    end: u64,
    since_ms: i64,
}

#[derive(Debug, Default)]
pub(super) struct ObservedTables(BTreeMap<String, ObservedTable>);

impl ObservedTable {
    fn lag_ms(&self, now_ms: i64) -> i64 {
        self.awaited.map_or(0, |awaited| now_ms.saturating_sub(awaited.since_ms))
    }
}

impl ObservedTables {
    pub async fn survey(control: &dyn ControlPlane, view: &ClusterView) -> Result<Self, CallError> {
        let mut tables = Self::default();
        for topic in view.topics.iter().filter(|topic| TableMode::of(&topic.configs).is_some()) {
            let keys = [
                TableRecord::key_of(topic.name.as_str()),
                RecordHold::key(topic.id, RecordHold::OF_TABLE),
            ];
            let reads =
                keys.map(|key| DocumentRead { range: DocumentRange::Key(key), after: None });
            let page = control.ask(queries::documents(reads.into())).await?;
            let value = |at: usize| Some(&*page.found.get(at)?.first()?.value);
            let hold = value(1).map(RecordHold::decode).unwrap_or_default();
            let surveyed = control.survey_topics(topic.id, 1).await?.pop();
            let partitions =
                surveyed.filter(|found| found.id == topic.id).map(|found| found.partitions);
            let own = || partitions.iter().flatten().map(|(bounds, _)| *bounds);
            let ends = own().map(|bounds| bounds.last_stable.max(Offset::ZERO).0.unsigned_abs());
            let table = ObservedTable {
                status: value(0)
                    .and_then(TableRecord::decode)
                    .map(|record| record.status)
                    .unwrap_or_default(),
                lag_aim_ms: number(&topic.configs, TABLE_LAG),
                lag_records: table_lag(&hold, own()),
                end: ends.fold(0, u64::saturating_add),
                awaited: None,
            };
            tables.0.insert(topic.name.to_string(), table);
        }
        Ok(tables)
    }

    /// Continues the waits of the previous observation.
    pub fn follow(&mut self, previous: &Self, time_ms: i64) {
        for (name, table) in self.0.iter_mut().filter(|(_, table)| table.lag_records > 0) {
            let reached = table.end.saturating_sub(table.lag_records);
            // A new topic of that name begins anew.
            let earlier = previous.0.get(name).filter(|earlier| earlier.end <= table.end);
            let pending =
                earlier.and_then(|earlier| earlier.awaited).filter(|awaited| reached < awaited.end);
            table.awaited = pending.or(Some(AwaitedEnd { end: table.end, since_ms: time_ms }));
        }
    }

    fn problems(&self, now_ms: i64) -> Vec<Finding> {
        let mut failing = Vec::new();
        let mut lagging = Vec::new();
        let mut incomplete = Vec::new();
        for (name, table) in &self.0 {
            let TableStatus { failure, problems, missed_records, .. } = &table.status;
            let lag_ms = table.lag_ms(now_ms);
            let allowed_ms = table.lag_aim_ms.saturating_add(TABLE_LAG_GRACE.as_millis() as i64);
            match failure {
                Some(failure) => failing.push(format!("table {name}: {}", printable(failure))),
                None if lag_ms > allowed_ms => lagging.push(format!(
                    "table {name}: {} records have no row, and the oldest has waited for {} s",
                    table.lag_records,
                    lag_ms / 1_000
                )),
                None => {}
            }
            incomplete.extend(
                problems.iter().map(|problem| format!("table {name}: {}", printable(problem))),
            );
            if table.status.rows == 0 && table.status.error_rows.is_some_and(|rows| rows > 0) {
                incomplete.push(format!("table {name}: all its records are in the error table"));
            }
            if *missed_records > 0 {
                incomplete.push(format!(
                    "table {name}: the topic has deleted {missed_records} records first"
                ));
            }
        }
        let all = [
            (
                "iceberg_failing",
                "Iceberg tables get no rows",
                "remove the cause; they continue by themselves",
                failing,
            ),
            (
                "iceberg_lagging",
                "Iceberg tables are behind their topics",
                "start or add compactors",
                lagging,
            ),
            (
                "iceberg_incomplete",
                "Iceberg tables lack records, or ignore a config",
                "see `ottla table describe`",
                incomplete,
            ),
        ];
        let found = all.into_iter().filter(|(.., evidence)| !evidence.is_empty());
        found
            .map(|(id, message, remedy, evidence)| {
                Finding::new(id, None, message.to_owned(), remedy).with_evidence(evidence)
            })
            .collect()
    }
}

#[async_trait]
impl ObservedFeature for ObservedTables {
    async fn next(&self, survey: FeatureSurvey<'_>) -> Result<Arc<dyn ObservedFeature>, CallError> {
        let mut tables = Self::survey(survey.control, survey.view).await?;
        tables.follow(self, survey.time_ms);
        Ok(Arc::new(tables))
    }

    fn findings(&self, _: &ObserverOptions, now_ms: i64) -> Vec<Finding> {
        self.problems(now_ms)
    }

    /// Within the limit of topics, the tables with the longest lag have series.
    fn add_series(&self, metrics: &ClusterMetrics, options: &ObserverOptions, now_ms: i64) {
        let metrics = &metrics.tables;
        let gauge = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
        let mut tables: Vec<_> = self.0.iter().collect();
        tables.sort_by_key(|(_, table)| Reverse(table.lag_ms(now_ms)));
        for (name, table) in tables.into_iter().take(options.topics_max) {
            metrics.lag.with([name]).set(gauge(table.lag_records));
            metrics.lag_seconds.with([name]).set(table.lag_ms(now_ms) / 1_000);
            metrics.error_rows.with([name]).set(gauge(table.status.error_rows.unwrap_or(0)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The findings after an hour, in which the topic gets a record in each second.
    fn findings(reached: impl Fn(u64) -> u64) -> Vec<String> {
        let mut seen = ObservedTables::default();
        for end in (10..=3_600).step_by(10) {
            let lag_records = end - reached(end);
            let table =
                ObservedTable { end, lag_records, lag_aim_ms: 60_000, ..Default::default() };
            let mut next = ObservedTables([("orders".to_owned(), table)].into());
            next.follow(&seen, end as i64 * 1_000);
            seen = next;
        }
        seen.problems(3_600_000).into_iter().map(|finding| finding.id).collect()
    }

    #[test]
    fn a_table_that_is_always_a_minute_behind_is_healthy_and_one_that_stands_is_not() {
        assert_eq!(findings(|end| end.saturating_sub(60)), [""; 0]);
        assert_eq!(findings(|end| end.min(100)), ["iceberg_lagging"]);
    }
}

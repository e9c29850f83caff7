//! The metrics of an observation.
//!
//! Beyond a limit, topics and partitions are summed up rather than dropped, so a sum over a label stays right.

use std::cmp::Reverse;

use ottla_telemetry::metrics::{ClusterMetrics, MonitorMetrics};

use super::{Observation, ObserverOptions, SeriesBasis};
use crate::health::{CATALOG, Diagnosis};

/// The label of the topics without series of their own. No topic can have this name.
const OTHER_TOPICS: &str = "(other)";

/// The label of the partitions of a topic that have no series of their own.
const ALL_PARTITIONS: &str = "all";

/// A group with a longer id has no series: a client chooses it, and every series repeats it.
const GROUP_LABEL_BYTES_MAX: usize = 512;

pub(super) fn set_gauges(metrics: &MonitorMetrics, seen: &Observation, diagnosis: &Diagnosis) {
    for (id, severity, _) in CATALOG {
        let count = diagnosis.findings.iter().filter(|one| one.id == *id).count();
        metrics.findings.with([id, severity.name()]).set(count as i64);
    }
    let storage = seen.storage();
    for (item, dollars) in &storage.dollars_per_month {
        metrics.cost.set([item], *dollars);
    }
    for one in &storage.levels {
        metrics.objects.with([&one.level]).set(one.objects.cast_signed());
        metrics.object_bytes.with([&one.level]).set(one.bytes.cast_signed());
    }
    metrics.is_observing.set(1);
}

pub(super) fn clear_gauges(metrics: &MonitorMetrics) {
    metrics.is_observing.set(0);
    metrics.findings.clear();
    metrics.cost.clear();
    metrics.objects.clear();
    metrics.object_bytes.clear();
}

pub(super) fn named(seen: &Observation, options: &ObserverOptions) -> ClusterMetrics {
    let metrics = ClusterMetrics::default();
    metrics.exporter.brokers.set(seen.brokers.len() as i64);
    for broker in &seen.brokers {
        let address = broker.endpoints.first().map_or("", String::as_str);
        metrics.exporter.broker.with([&broker.node.to_string(), address]).set(1);
    }
    add_topics(&metrics, seen, options.partitions_max);
    add_groups(&metrics, seen, options);
    let basis = SeriesBasis { options, now_ms: seen.time_ms, jobs: &seen.added.jobs };
    for feature in &seen.added.features {
        feature.add_series(&metrics, basis);
    }
    seen.added.jobs.add_series(&metrics, options.topics_max);
    seen.namespaces.add_series(&metrics, options.topics_max);
    metrics
}

fn add_topics(
    ClusterMetrics { own, exporter, .. }: &ClusterMetrics,
    seen: &Observation,
    mut left: usize,
) {
    let add_totals = |name: &str, [produced, records, fetched]: [u64; 3]| {
        own.produced_bytes.with([name]).add(produced);
        own.produced_records.with([name]).add(records);
        own.fetched_bytes.with([name]).add(fetched);
    };
    let (omitted_topics, omitted_partitions) =
        (own.omitted.with(["topic"]), own.omitted.with(["partition"]));
    let mut topics: Vec<_> = seen.topics.by_name.values().collect();
    topics.sort_by_key(|topic| topic.bounds.len());
    for topic in topics {
        let name = topic.totals.map_or(OTHER_TOPICS, |_| &topic.figures.name);
        own.topic_bytes.with([name]).add(topic.figures.bytes.cast_signed());
        own.topic_records.with([name]).add(topic.figures.records);
        exporter.partitions.with([name]).add(topic.figures.partitions.into());
        // A sum of offsets would jump whenever a topic gets or loses its series.
        let Some(totals) = topic.totals else {
            omitted_topics.inc();
            continue;
        };
        add_totals(name, totals);
        let (rows, omitted) =
            by_partition((0..).zip(topic.bounds.iter().copied()).collect(), &mut left);
        omitted_partitions.add(omitted);
        for (partition, [start, end]) in rows {
            exporter.start.with([name, &partition]).set(start);
            exporter.end.with([name, &partition]).set(end);
            exporter.under_replicated.with([name, &partition]).set(0);
        }
    }
    if omitted_topics.get() > 0 {
        add_totals(OTHER_TOPICS, seen.topics.other_totals);
    }
}

fn add_groups(
    ClusterMetrics { own, exporter, .. }: &ClusterMetrics,
    seen: &Observation,
    options: &ObserverOptions,
) {
    let groups = seen.groups.by_id.values();
    let mut pairs: Vec<_> = groups
        .clone()
        .flat_map(|group| group.topics().map(|(lag, offsets)| (&group.figures, lag, offsets)))
        .collect();
    let count = pairs.len();
    pairs.retain(|(group, ..)| group.id.len() <= GROUP_LABEL_BYTES_MAX);
    // Forgotten groups have the most lag, and must not displace those in use.
    pairs.sort_by_key(|(group, lag, _)| Reverse((group.members > 0 || lag.is_stalled, lag.lag)));
    pairs.truncate(options.groups_max);
    own.omitted.with(["group"]).set((count - pairs.len()) as i64);
    let without_offsets = groups
        .map(|group| &group.figures)
        .filter(|one| one.topics.is_empty() && one.id.len() <= GROUP_LABEL_BYTES_MAX);
    for group in
        pairs.iter().map(|(group, ..)| *group).chain(without_offsets).take(options.groups_max)
    {
        exporter.members.with([&group.id]).set(group.members.into());
    }
    pairs.sort_by_key(|(group, lag, offsets)| (offsets.len(), &group.id, &lag.topic));
    let (omitted_offsets, mut left) = (own.omitted.with(["offset"]), options.partitions_max);
    omitted_offsets.set(seen.groups.omitted_offsets as i64);
    for (group, lag, offsets) in pairs {
        let labels @ [id, topic] = [&*group.id, &*lag.topic];
        own.lag.with(labels).set(lag.lag);
        own.lag_seconds.with(labels).set(lag.lag_seconds);
        exporter.lag_sum.with(labels).set(lag.lag);
        let rows = offsets
            .iter()
            .map(|one| (one.surveyed.partition.index.0, [one.surveyed.committed.0, one.lag()]));
        let (rows, omitted) = by_partition(rows.collect(), &mut left);
        omitted_offsets.add(omitted);
        for (partition, [committed, lag]) in rows {
            exporter.committed_sum.with(labels).add(committed);
            exporter.committed.with([id, topic, &partition]).set(committed);
            exporter.lag.with([id, topic, &partition]).set(lag);
        }
    }
}

/// The rows with their labels if they fit into `left`. Otherwise their sum, and their number.
fn by_partition(rows: Vec<(i32, [i64; 2])>, left: &mut usize) -> (Vec<(String, [i64; 2])>, i64) {
    if let Some(rest) = left.checked_sub(rows.len()) {
        *left = rest;
        return (rows.into_iter().map(|(index, values)| (index.to_string(), values)).collect(), 0);
    }
    let sums =
        [0, 1].map(|at| rows.iter().map(|(_, values)| values[at]).fold(0, i64::saturating_add));
    (vec![(ALL_PARTITIONS.to_owned(), sums)], rows.len() as i64)
}

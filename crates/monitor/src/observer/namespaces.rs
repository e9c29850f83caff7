//! The use and the cost of each namespace, and of each tag of its topics.
//!
//! Traffic counts for the namespace of its topic, also when another one reads that through an alias. Stored bytes follow
//! `stored.bytes`: they include a namespace's tables, and records that only a hold keeps count for the holder's namespace.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ottla_control_api::namespace_limits::{
    MeasuredUse, NamespaceLimit, NamespaceMeasure, NamespaceStanding, NamespaceUsage,
};
use ottla_control_api::topic_configs::tags;
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{
    CallError, CallErrorKind, ChargesByNamespace, ControlPlane, StorageCharges, TypedCalls as _,
    queries,
};
use ottla_model::{NamespaceName, TopicId, printable};
use ottla_telemetry::metrics::ClusterMetrics;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Observation;
use crate::limits::{TAG_LABEL_BYTES_MAX, TAG_SERIES_SHARE};
use crate::prices::{self, RecordUse};

/// A namespace at the last observation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NamespaceFigures {
    /// Its name.
    pub name: String,
    /// Its use, by the name of each limit. An unused one is missing.
    pub usage: BTreeMap<String, u64>,
    /// All its topics. The stored bytes and their cost include its tables and its holds on the topics of others.
    #[serde(flatten)]
    pub records: RecordFigures,
    /// The tags of its topics, as far as they have metrics.
    pub tags: Vec<TagFigures>,
}

/// The topics of a namespace that have one tag.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TagFigures {
    /// The name of the config without `ottla.tag.`.
    pub key: String,
    /// Any text.
    pub value: String,
    /// Those topics.
    #[serde(flatten)]
    pub records: RecordFigures,
}

/// The records of some topics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecordFigures {
    /// Their stored bytes.
    pub stored_bytes: u64,
    /// Bytes of produced batches.
    pub produced_bytes_per_second: f64,
    /// Bytes of fetched batches.
    pub fetched_bytes_per_second: f64,
    /// Bytes of produced batches since this leader began to observe them.
    pub produced_bytes: u64,
    /// The same for fetched batches.
    pub fetched_bytes: u64,
    /// Their part of the cluster's cost in 30 days, at the current rates and S3's list prices.
    pub dollars_per_month: f64,
}

impl RecordFigures {
    fn add(&mut self, other: &Self) {
        self.stored_bytes = self.stored_bytes.saturating_add(other.stored_bytes);
        self.produced_bytes_per_second += other.produced_bytes_per_second;
        self.fetched_bytes_per_second += other.fetched_bytes_per_second;
        self.add_totals(other);
        self.dollars_per_month += other.dollars_per_month;
    }

    fn add_totals(&mut self, other: &Self) {
        self.produced_bytes = self.produced_bytes.saturating_add(other.produced_bytes);
        self.fetched_bytes = self.fetched_bytes.saturating_add(other.fetched_bytes);
    }

    fn current_use(&self) -> RecordUse {
        RecordUse {
            stored: self.stored_bytes as f64,
            produced: self.produced_bytes_per_second,
            fetched: self.fetched_bytes_per_second,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct ObservedNamespace {
    pub figures: NamespaceFigures,
    /// With its rates.
    pub standing: NamespaceStanding,
    pub charges: StorageCharges,
}

/// The tables and holds of all namespaces. A leader of an earlier release has none.
pub(super) async fn survey_charges(
    control: &dyn ControlPlane,
) -> Result<ChargesByNamespace, CallError> {
    match control.ask(queries::storage_charges(None)).await {
        Err(error) if error.kind() == CallErrorKind::Internal => Ok(ChargesByNamespace::new()),
        answer => answer,
    }
}

#[derive(Debug, Default)]
pub(super) struct ObservedNamespaces {
    pub by_name: BTreeMap<String, ObservedNamespace>,
    /// The tags without figures.
    omitted_tags: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TagKey<'a> {
    /// The prefix of its namespace.
    prefix: &'a str,
    key: &'a str,
    value: &'a str,
}

impl ObservedNamespaces {
    /// Sums the topics of an observation. At most `tags_max` tags get figures.
    pub fn of<'a>(
        seen: &Observation,
        topics: impl Iterator<Item = &'a TopicInfo>,
        usage: NamespaceUsage,
        previous: &Self,
        tags_max: usize,
    ) -> Self {
        let mut observed = Self::default();
        observed.entry(NamespaceName::default_namespace().as_str());
        for (name, standing) in usage {
            observed.entry(&name).standing = standing;
        }
        let of_topics = topic_figures(seen);
        let mut by_prefix: BTreeMap<&str, RecordFigures> = BTreeMap::new();
        let mut by_tag: BTreeMap<TagKey<'_>, RecordFigures> = BTreeMap::new();
        for topic in topics {
            let Some(figures) = of_topics.get(&topic.id) else { continue };
            let prefix = NamespaceName::prefix_in(topic.name.as_str());
            by_prefix.entry(prefix).or_default().add(figures);
            for tag in tags(&topic.configs) {
                let key = TagKey { prefix, key: tag.key, value: tag.value };
                by_tag.entry(key).or_default().add(figures);
            }
        }
        for (prefix, records) in by_prefix {
            observed.entry(NamespaceName::of_stored(prefix).as_str()).figures.records = records;
        }
        for (name, namespace) in &mut observed.by_name {
            if let Some(earlier) = previous.with_id(name, namespace.standing.id) {
                namespace.figures.records.add_totals(&earlier.figures.records);
            }
            namespace.show_usage();
        }
        observed.add_tags(by_tag, previous, tags_max);
        observed
    }

    /// Adds the tables of each namespace, and moves held records to the namespaces of their holders.
    pub fn add_charges(&mut self, all: ChargesByNamespace, has_local_store: bool) {
        for (name, charges) in all {
            let namespace = self.entry(&name);
            let records = &mut namespace.figures.records;
            let added = charges.table_bytes.saturating_add(charges.held_elsewhere_bytes);
            let removed = charges.held_by_others_bytes.min(records.stored_bytes);
            records.stored_bytes = (records.stored_bytes - removed).saturating_add(added);
            if !has_local_store {
                let change = prices::of_storage(added) - prices::of_storage(removed);
                records.dollars_per_month = (records.dollars_per_month + change).max(0.0);
            }
            namespace.charges = charges;
        }
    }

    /// The files of all tables. It is 0 while [`Self::of`] divides the cost of the other objects among topics.
    pub fn table_bytes(&self) -> u64 {
        let bytes = self.by_name.values().map(|namespace| namespace.charges.table_bytes);
        bytes.fold(0, u64::saturating_add)
    }

    fn entry(&mut self, name: &str) -> &mut ObservedNamespace {
        let namespace = self.by_name.entry(name.to_owned()).or_default();
        name.clone_into(&mut namespace.figures.name);
        namespace
    }

    /// Keeps the tags with the most stored bytes. One keeps its series until another has twice its size.
    fn add_tags(&mut self, tags: BTreeMap<TagKey<'_>, RecordFigures>, previous: &Self, max: usize) {
        self.omitted_tags = tags.len();
        let mut ranked = Vec::new();
        for (tag, mut records) in tags {
            let namespace = NamespaceName::of_stored(tag.prefix);
            let id = self.entry(namespace.as_str()).standing.id;
            let earlier =
                previous.with_id(namespace.as_str(), id).and_then(|earlier| earlier.tag(tag));
            earlier.inspect(|earlier| records.add_totals(earlier));
            let weight =
                (records.stored_bytes + 1).saturating_mul(1 + u64::from(earlier.is_some()));
            if tag.value.len() <= TAG_LABEL_BYTES_MAX {
                let figures = TagFigures { key: tag.key.into(), value: tag.value.into(), records };
                ranked.push((Reverse(weight), namespace, figures));
            }
        }
        ranked.sort_by_key(|(weight, ..)| *weight);
        let mut left = max;
        for (_, namespace, figures) in ranked {
            let own_max = if namespace.is_default() { max } else { max.div_ceil(TAG_SERIES_SHARE) };
            let kept = &mut self.entry(namespace.as_str()).figures.tags;
            if left > 0 && kept.len() < own_max {
                kept.push(figures);
                left -= 1;
            }
        }
        self.omitted_tags -= max - left;
        for namespace in self.by_name.values_mut() {
            namespace.figures.tags.sort_by(|a, b| (&a.key, &a.value).cmp(&(&b.key, &b.value)));
        }
    }

    /// A new namespace inherits nothing from a deleted one of its name.
    fn with_id(&self, name: &str, id: u128) -> Option<&ObservedNamespace> {
        self.by_name.get(name).filter(|observed| observed.standing.id == id)
    }

    /// Adds the series of the `max` largest namespaces, and those of the tags.
    pub fn add_series(&self, metrics: &ClusterMetrics, max: usize) {
        let series = &metrics.namespaces;
        let mut ranked: Vec<_> = self.by_name.values().collect();
        ranked.sort_by_key(|namespace| Reverse(namespace.figures.records.stored_bytes));
        metrics.own.omitted.with(["namespace"]).set(ranked.len().saturating_sub(max) as i64);
        metrics.own.omitted.with(["tag"]).set(self.omitted_tags as i64);
        for ObservedNamespace { figures, standing, .. } in ranked.iter().take(max) {
            let name = figures.name.as_str();
            series.stored_bytes.with([name]).set(figures.records.stored_bytes.cast_signed());
            series.produced_bytes.with([name]).add(figures.records.produced_bytes);
            series.fetched_bytes.with([name]).add(figures.records.fetched_bytes);
            series.cost.set([name], figures.records.dollars_per_month);
            for (limit, amount) in &figures.usage {
                series.usage.with([name, limit]).set(amount.cast_signed());
            }
            for limit in NamespaceLimit::all() {
                if let Some(value) = limit.value_in(&standing.limits) {
                    series.limits.with([name, &limit.to_string()]).set(value.cast_signed());
                }
            }
        }
        for ObservedNamespace { figures, .. } in ranked {
            for TagFigures { key, value, records } in &figures.tags {
                let labels = [figures.name.as_str(), key, value];
                series.tag_stored_bytes.with(labels).set(records.stored_bytes.cast_signed());
                series.tag_produced_bytes.with(labels).add(records.produced_bytes);
                series.tag_fetched_bytes.with(labels).add(records.fetched_bytes);
                series.tag_cost.set(labels, records.dollars_per_month);
            }
        }
    }
}

impl ObservedNamespace {
    /// Its tables and its largest holds, for an operator. A name of another namespace is `NAMESPACE/NAME`.
    pub fn storage_causes(&self) -> Vec<String> {
        let shown = |_, stored: &str| {
            let (namespace, name) = NamespaceName::split(stored);
            Some(printable(&match namespace.as_str() == self.figures.name {
                true => name.to_owned(),
                false => format!("{namespace}/{name}"),
            }))
        };
        self.charges.describe(&shown)
    }

    fn tag(&self, tag: TagKey<'_>) -> Option<&RecordFigures> {
        let tags = &self.figures.tags;
        let found = tags.binary_search_by_key(&(tag.key, tag.value), |known| {
            (known.key.as_str(), known.value.as_str())
        });
        Some(&tags[found.ok()?].records)
    }

    /// Adds the rates to the leader's counts, and shows all of them by name.
    fn show_usage(&mut self) {
        let records = &self.figures.records;
        for (measure, rate) in [
            (NamespaceMeasure::ProduceRate, records.produced_bytes_per_second),
            (NamespaceMeasure::FetchRate, records.fetched_bytes_per_second),
        ] {
            if rate >= 1.0 {
                let used = MeasuredUse { amount: rate as u64, table_percent: 0 };
                self.standing.used.insert(measure, used);
            }
        }
        let used = self.standing.used.iter();
        self.figures.usage =
            used.map(|(measure, used)| (measure.name().to_owned(), used.amount)).collect();
    }
}

/// The figures of each topic. Their totals are those since the previous observation.
fn topic_figures(seen: &Observation) -> BTreeMap<TopicId, RecordFigures> {
    let mut all = RecordFigures::default();
    let mut by_id = BTreeMap::new();
    for (id, name) in &seen.topics.names {
        let Some(topic) = seen.topics.by_name.get(name) else { continue };
        let figures = RecordFigures {
            stored_bytes: topic.figures.bytes,
            produced_bytes_per_second: topic.figures.produced_bytes_per_second,
            fetched_bytes_per_second: topic.figures.fetched_bytes_per_second,
            ..RecordFigures::default()
        };
        all.add(&figures);
        by_id.insert(*id, figures);
    }
    for (id, amounts) in seen.activities.values().flat_map(|activity| &activity.topics) {
        let [produced_bytes, _, fetched_bytes] = *amounts;
        if let Some(figures) = by_id.get_mut(&TopicId(*id)) {
            figures.add_totals(&RecordFigures {
                produced_bytes,
                fetched_bytes,
                ..Default::default()
            });
        }
    }
    let costs = seen.storage().dollars_per_month;
    for figures in by_id.values_mut() {
        let part = |item| figures.current_use().part_of(all.current_use(), item);
        figures.dollars_per_month = costs.iter().map(|(item, cost)| cost * part(item)).sum();
    }
    by_id
}

#[cfg(test)]
mod tests {
    use ottla_control_api::{PartitionBounds, SurveyedTopic};
    use ottla_model::TopicName;

    use super::*;
    use crate::activity::NodeActivity;

    /// Observes topics with a name, a team and a size. Each has got 100 bytes since the previous observation.
    fn observe(
        topics: &[(&str, &str, u64)],
        previous: &ObservedNamespaces,
        tags_max: usize,
    ) -> ObservedNamespaces {
        let mut seen = Observation::default();
        let mut activity = NodeActivity { seconds: 10.0, ..NodeActivity::default() };
        let mut infos = Vec::new();
        for (id, (name, team, bytes)) in (1..).map(TopicId).zip(topics) {
            let name = TopicName::stored(name).unwrap();
            let configs = [("ottla.tag.team".to_owned(), (*team).to_owned())].into();
            infos.push(TopicInfo::new(id, name.clone(), 1, 1, configs));
            let partitions = vec![(PartitionBounds::default(), *bytes)];
            seen.topics.insert(SurveyedTopic { id, name, partitions });
            activity.topics.push((id.0, [100, 1, 0]));
        }
        seen.activities.insert(1, activity);
        seen.topics.add_traffic(&Default::default(), &seen.activities, 0);
        seen.objects.levels = vec![ottla_control_api::ObjectTotals::default()];
        ObservedNamespaces::of(&seen, infos.iter(), NamespaceUsage::new(), previous, tags_max)
    }

    fn rendered(observed: &ObservedNamespaces) -> String {
        let metrics = ClusterMetrics::default();
        observed.add_series(&metrics, 10);
        metrics.render()
    }

    #[test]
    fn topics_are_summed_by_namespace_and_tag_and_a_tag_forges_no_line() {
        let topics = [
            ("a", "ads", 1),
            ("~ottla~red~a", "ads", 20),
            ("~ottla~red~b", "x\"} 1\nforged{", 300),
        ];
        let first = observe(&topics, &ObservedNamespaces::default(), 100);
        let text = rendered(&observe(&topics, &first, 100));
        for line in [
            r#"ottla_namespace_size_bytes{namespace="default"} 1"#,
            r#"ottla_namespace_size_bytes{namespace="red"} 320"#,
            r#"ottla_namespace_produced_bytes_total{namespace="red"} 400"#,
            r#"ottla_namespace_usage{limit="produce.bytes.per.second",namespace="red"} 20"#,
            r#"ottla_tag_size_bytes{key="team",namespace="red",value="ads"} 20"#,
            r#"ottla_tag_produced_bytes_total{key="team",namespace="red",value="ads"} 200"#,
        ] {
            assert!(text.lines().any(|rendered| rendered == line), "{line} in {text}");
        }
        assert!(!text.lines().any(|line| line.starts_with("forged")), "{text}");
    }

    #[test]
    fn tables_count_for_their_namespace_and_held_records_for_their_holder() {
        let topics = [("~ottla~red~a", "ads", 300)];
        let mut observed = observe(&topics, &ObservedNamespaces::default(), 100);
        let red =
            StorageCharges { table_bytes: 50, held_by_others_bytes: 200, ..Default::default() };
        let blue = StorageCharges { held_elsewhere_bytes: 200, ..Default::default() };
        observed.add_charges([("red".into(), red), ("blue".into(), blue)].into(), false);
        let text = rendered(&observed);
        assert!(text.contains(r#"ottla_namespace_size_bytes{namespace="red"} 150"#), "{text}");
        assert!(text.contains(r#"ottla_namespace_size_bytes{namespace="blue"} 200"#), "{text}");
        assert!(observed.by_name["blue"].figures.records.dollars_per_month > 0.0);
    }

    #[test]
    fn a_new_namespace_inherits_no_totals_from_a_deleted_one_of_its_name() {
        let topics = [("~ottla~red~a", "ads", 20)];
        let mut deleted = observe(&topics, &ObservedNamespaces::default(), 100);
        deleted.entry("red").standing.id = 1;
        let new = observe(&topics, &deleted, 100);
        let figures = &new.by_name["red"].figures;
        assert_eq!(figures.records.produced_bytes, 100);
        assert_eq!(figures.tags[0].records.produced_bytes, 100);
    }

    #[test]
    fn one_namespace_cannot_take_the_series_of_all_tags() {
        let topics = [
            ("~ottla~red~a", "a", 9),
            ("~ottla~red~b", "b", 8),
            ("~ottla~red~c", "c", 7),
            ("~ottla~blue~a", "a", 1),
        ];
        let observed = observe(&topics, &ObservedNamespaces::default(), TAG_SERIES_SHARE);
        let kept = ["red", "blue"].map(|name| observed.by_name[name].figures.tags.len());
        assert_eq!(kept, [1, 1]);
        assert!(rendered(&observed).contains(r#"ottla_observer_omitted{kind="tag"} 2"#));
    }
}

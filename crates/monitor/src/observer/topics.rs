//! The sizes and rates of topics.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ottla_control_api::{CallError, ControlPlane, SURVEY_PAGE, SurveyedTopic};
use ottla_model::TopicId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::activity::NodeActivity;
use crate::prices;

/// A topic at the last observation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopicFigures {
    /// Its name.
    pub name: String,
    /// The number of its partitions.
    pub partitions: u32,
    /// Its stored bytes.
    pub bytes: u64,
    /// The offsets between the log starts and the ends of its partitions.
    pub records: i64,
    /// Bytes of produced batches.
    pub produced_bytes_per_second: f64,
    /// Produced records.
    pub records_per_second: f64,
    /// Bytes of fetched batches.
    pub fetched_bytes_per_second: f64,
    /// The cost of its stored bytes in 30 days, at S3's list price; 0 in a directory.
    pub storage_dollars_per_month: f64,
}

#[derive(Debug)]
pub(super) struct ObservedTopic {
    pub figures: TopicFigures,
    /// The log start and the high watermark of each partition.
    pub bounds: Vec<[i64; 2]>,
    /// The last stable offset of each partition.
    pub stable_ends: Vec<i64>,
    /// Produced bytes, produced records and fetched bytes; `None` without series of its own.
    pub totals: Option<[u64; 3]>,
}

#[derive(Debug, Default)]
pub(super) struct ObservedTopics {
    pub by_name: BTreeMap<String, ObservedTopic>,
    pub names: BTreeMap<TopicId, String>,
    /// The traffic of topics while they had no series. It never falls when one gets them.
    pub other_totals: [u64; 3],
    /// The rates of all topics.
    pub rates: [f64; 3],
    /// By topic.
    pub hot_partitions: BTreeMap<String, super::skew::HotPartition>,
}

impl ObservedTopics {
    pub async fn survey(control: &dyn ControlPlane) -> Result<Self, CallError> {
        let (mut topics, mut next) = (Self::default(), Some(TopicId::ZERO));
        while let Some(from) = next {
            let page = control.survey_topics(from, SURVEY_PAGE).await?;
            next = page.last().and_then(|last| last.id.0.checked_add(1)).map(TopicId);
            page.into_iter().for_each(|topic| topics.insert(topic));
        }
        Ok(topics)
    }

    pub fn insert(&mut self, SurveyedTopic { id, name, partitions }: SurveyedTopic) {
        let bytes = partitions.iter().map(|(_, bytes)| bytes).sum();
        let bounds: Vec<_> =
            partitions.iter().map(|(one, _)| [one.log_start.0, one.high_watermark.0]).collect();
        let figures = TopicFigures {
            name: name.to_string(),
            partitions: bounds.len() as u32,
            bytes,
            records: bounds.iter().map(|[start, end]| end - start).fold(0, i64::saturating_add),
            storage_dollars_per_month: prices::of_storage(bytes),
            ..TopicFigures::default()
        };
        self.names.insert(id, name.to_string());
        let stable_ends = partitions.iter().map(|(bounds, _)| bounds.last_stable.0).collect();
        let topic = ObservedTopic { figures, bounds, stable_ends, totals: None };
        self.by_name.insert(name.to_string(), topic);
    }

    /// Gives series to the `max` largest topics, and adds the traffic of all brokers.
    pub fn add_traffic(
        &mut self,
        previous: &Self,
        activities: &BTreeMap<i32, NodeActivity>,
        max: usize,
    ) {
        let earlier = |topic: &ObservedTopic| previous.by_name.get(&topic.figures.name)?.totals;
        let mut ranked: Vec<&mut ObservedTopic> = self.by_name.values_mut().collect();
        // A topic keeps its series until another has twice its size: each change makes new series in Prometheus.
        ranked.sort_by_cached_key(|one| {
            Reverse((one.figures.bytes + 1).saturating_mul(1 + u64::from(earlier(one).is_some())))
        });
        for topic in ranked.into_iter().take(max) {
            topic.totals = Some(earlier(topic).unwrap_or_default());
        }
        if activities.values().any(|activity| activity.has_local_store) {
            self.by_name.values_mut().for_each(|one| one.figures.storage_dollars_per_month = 0.0);
        }
        self.other_totals = previous.other_totals;
        for activity in activities.values().filter(|activity| activity.seconds > 0.0) {
            for (id, amounts) in &activity.topics {
                self.add(TopicId(*id), *amounts, activity.seconds);
            }
        }
    }

    fn add(&mut self, id: TopicId, amounts: [u64; 3], seconds: f64) {
        let (rates, mut totals) =
            (amounts.map(|amount| amount as f64 / seconds), &mut self.other_totals);
        if let Some(topic) = self.names.get(&id).and_then(|name| self.by_name.get_mut(name)) {
            topic.figures.produced_bytes_per_second += rates[0];
            topic.figures.records_per_second += rates[1];
            topic.figures.fetched_bytes_per_second += rates[2];
            totals = topic.totals.as_mut().unwrap_or(totals);
        }
        for (at, total) in totals.iter_mut().enumerate() {
            *total = total.saturating_add(amounts[at]);
            self.rates[at] += rates[at];
        }
    }
}

//! One series at one moment, and the namespace that may read it.

use std::collections::{BTreeMap, BTreeSet};

use ottla_model::NamespaceName;
use ottla_telemetry::metrics::{SampledMetric, SampledValue};
use serde::{Deserialize, Serialize};

/// The labels whose values are stored names.
const NAME_LABELS: [&str; 5] = ["topic", "group", "consumergroup", "link", "user"];

const NAMESPACE_LABEL: &str = "namespace";

/// The label of the metrics that clients push (KIP-714). They do not tell their namespace.
const PUSHED_LABEL: &str = "client_instance_id";

/// A series. Its JSON travels between nodes, and is the value of a record.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MetricRecord {
    name: String,
    /// `None` for a series of the whole cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    node: Option<i32>,
    labels: BTreeMap<String, String>,
    #[serde(flatten)]
    value: PointValue,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum PointValue {
    Counter { value: f64 },
    Gauge { value: f64 },
    Histogram { count: u64, sum: f64, buckets: Vec<PointBucket> },
}

/// The observations up to a bound, as in Prometheus.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct PointBucket {
    le: f64,
    count: u64,
}

impl PointValue {
    /// `None` for a value that JSON cannot express.
    fn of(sampled: SampledValue) -> Option<Self> {
        match sampled {
            SampledValue::Counter(value) => value.is_finite().then_some(Self::Counter { value }),
            SampledValue::Gauge(value) => value.is_finite().then_some(Self::Gauge { value }),
            SampledValue::Histogram { bounds, counts, sum } => {
                let mut below = 0;
                let buckets = bounds.into_iter().zip(&counts).map(|(le, count)| {
                    below += count;
                    PointBucket { le, count: below }
                });
                let buckets = buckets.filter(|bucket| bucket.le.is_finite()).collect();
                sum.is_finite().then(|| Self::Histogram {
                    count: counts.iter().sum(),
                    sum,
                    buckets,
                })
            }
        }
    }
}

impl MetricRecord {
    /// The series of a node; without one, those of the leader's observer.
    pub fn all_of(sampled: Vec<SampledMetric>, node: Option<i32>) -> Vec<Self> {
        let mut points = Vec::new();
        for SampledMetric { name, series, .. } in sampled {
            for sample in series {
                let labels: BTreeMap<String, String> = sample.labels.into_iter().collect();
                if let Some(value) = PointValue::of(sample.value)
                    && !labels.contains_key(PUSHED_LABEL)
                {
                    points.push(Self { name: name.clone(), node, labels, value });
                }
            }
        }
        points
    }

    /// The name of its metric.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The namespace of the series, and the series under the names of that namespace. `None` if it has names of two, as
    /// the lag in a shared topic does.
    pub fn into_local(mut self) -> Option<(NamespaceName, Self)> {
        let mut owners = BTreeSet::new();
        for label in NAME_LABELS {
            if let Some(stored) = self.labels.get_mut(label) {
                let (owner, name) = NamespaceName::split(stored);
                *stored = name.to_owned();
                owners.insert(owner);
            }
        }
        let named = owners.pop_first().unwrap_or_default();
        let owner = match self.labels.get(NAMESPACE_LABEL) {
            Some(label) => NamespaceName::new(label).ok()?,
            None => named.clone(),
        };
        (owners.is_empty() && (named.is_default() || named == owner)).then_some((owner, self))
    }
}

#[cfg(test)]
mod tests {
    use ottla_telemetry::metrics::SampledSeries;

    use super::*;

    fn point(labels: &[(&str, &str)], value: SampledValue) -> Option<MetricRecord> {
        let labels = labels.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        let series = vec![SampledSeries { labels: labels.collect(), value }];
        let metric = SampledMetric { name: "m".to_owned(), help: String::new(), series };
        MetricRecord::all_of(vec![metric], Some(3)).pop()
    }

    fn routed(labels: &[(&str, &str)]) -> Option<String> {
        let (owner, local) = point(labels, SampledValue::Gauge(1.0))?.into_local()?;
        Some(format!("{owner}: {}", local.labels.into_values().collect::<Vec<_>>().join(" ")))
    }

    #[test]
    fn a_series_goes_to_its_namespace_without_the_prefix() {
        assert_eq!(routed(&[("api", "Fetch")]).unwrap(), "default: Fetch");
        assert_eq!(
            routed(&[("group", "~ottla~red~g"), ("topic", "~ottla~red~t")]).unwrap(),
            "red: g t"
        );
        assert_eq!(routed(&[("namespace", "red")]).unwrap(), "red: red");
    }

    #[test]
    fn a_series_that_could_show_another_namespace_goes_nowhere() {
        assert_eq!(routed(&[("group", "~ottla~red~g"), ("topic", "t")]), None);
        assert_eq!(routed(&[("group", "~ottla~red~g"), ("topic", "~ottla~blue~t")]), None);
        assert_eq!(routed(&[("namespace", "red"), ("topic", "~ottla~blue~t")]), None);
        assert_eq!(routed(&[("client_id", "c"), ("client_instance_id", "i")]), None);
    }

    #[test]
    fn a_histogram_is_one_record_with_cumulative_buckets() {
        let value =
            SampledValue::Histogram { bounds: vec![0.5, 1.0], counts: vec![1, 2, 4], sum: 9.5 };
        let point = point(&[], value).unwrap();
        let json = serde_json::to_string(&point).unwrap();
        let expected = concat!(
            r#"{"name":"m","node":3,"labels":{},"type":"histogram","count":7,"sum":9.5,"#,
            r#""buckets":[{"le":0.5,"count":1},{"le":1.0,"count":3}]}"#
        );
        assert_eq!(json, expected);
        assert_eq!(serde_json::from_str::<MetricRecord>(&json).unwrap(), point);
    }

    #[test]
    fn a_value_that_json_lacks_is_left_out() {
        assert_eq!(point(&[], SampledValue::Gauge(f64::NAN)), None);
    }
}

//! The values of metrics at one moment, without the types of the metrics library.

use prometheus::proto::{Metric, MetricFamily, MetricType};
use prometheus::{Registry, TextEncoder};

/// The series of one metric.
#[derive(Clone, Debug, PartialEq)]
pub struct SampledMetric {
    /// Its name.
    pub name: String,
    /// Its help text.
    pub help: String,
    /// At least one, and all of one type.
    pub series: Vec<SampledSeries>,
}

/// One series.
#[derive(Clone, Debug, PartialEq)]
pub struct SampledSeries {
    /// Names and values.
    pub labels: Vec<(String, String)>,
    /// Its value.
    pub value: SampledValue,
}

/// The value of a series.
#[derive(Clone, Debug, PartialEq)]
pub enum SampledValue {
    /// A total that only a restart lowers.
    Counter(f64),
    /// A current value.
    Gauge(f64),
    /// Observations since the start.
    Histogram {
        /// The upper bounds of all buckets but the last.
        bounds: Vec<f64>,
        /// The observations in each bucket alone.
        counts: Vec<u64>,
        /// The sum of the observations.
        sum: f64,
    },
}

pub(super) fn render(registry: &Registry) -> String {
    let mut text = String::new();
    TextEncoder::new()
        .encode_utf8(&registry.gather(), &mut text)
        .expect("writing into a String cannot fail, and gathered families are never empty");
    text
}

pub(super) fn sample(registry: &Registry) -> Vec<SampledMetric> {
    let metric = |family: MetricFamily| SampledMetric {
        name: family.name().to_owned(),
        help: family.help().to_owned(),
        series: family
            .get_metric()
            .iter()
            .map(|one| series(family.get_field_type(), one))
            .collect(),
    };
    registry.gather().into_iter().map(metric).collect()
}

fn series(kind: MetricType, metric: &Metric) -> SampledSeries {
    let value = match kind {
        MetricType::COUNTER => SampledValue::Counter(metric.get_counter().get_value()),
        MetricType::HISTOGRAM => {
            let (histogram, mut below) = (metric.get_histogram(), 0);
            let buckets = histogram.get_bucket().iter();
            let totals = buckets.clone().map(|bucket| bucket.cumulative_count());
            let totals = totals.chain([histogram.get_sample_count()]);
            SampledValue::Histogram {
                bounds: buckets.map(|bucket| bucket.upper_bound()).collect(),
                counts: totals
                    .map(|total| total.saturating_sub(std::mem::replace(&mut below, total)))
                    .collect(),
                sum: histogram.get_sample_sum(),
            }
        }
        _ => SampledValue::Gauge(metric.get_gauge().get_value()),
    };
    let labels = metric.get_label().iter();
    let labels = labels.map(|label| (label.name().to_owned(), label.value().to_owned())).collect();
    SampledSeries { labels, value }
}

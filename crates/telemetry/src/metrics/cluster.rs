//! The series with names of topics and groups. The leader fills a new set for each scrape.

use prometheus::Registry;

use super::define::{MetricInfo, group};
use super::handle::{CounterVec, FloatGaugeVec, Gauge, GaugeVec};
use super::job_status::JobStatusMetrics;
use super::pipelines::PipelineGauges;
use super::sampled::{SampledMetric, render, sample};

group! {
    /// Topics and groups, under Ottla's names.
    pub struct NamedMetrics {
        /// Stored bytes of a topic.
        topic_bytes: GaugeVec<1> = "ottla_topic_size_bytes", labels ["topic"];
        /// Offsets between the log starts and the ends of a topic's partitions.
        topic_records: GaugeVec<1> = "ottla_topic_records", labels ["topic"];
        /// Bytes of record batches that all brokers have accepted for a topic.
        produced_bytes: CounterVec<1> = "ottla_topic_produced_bytes_total", labels ["topic"];
        /// Records that all brokers have accepted for a topic.
        produced_records: CounterVec<1> = "ottla_topic_produced_records_total", labels ["topic"];
        /// Bytes of record batches that all brokers have served from a topic.
        fetched_bytes: CounterVec<1> = "ottla_topic_fetched_bytes_total", labels ["topic"];
        /// Offsets between a group's committed offsets and the ends of a topic's partitions.
        lag: GaugeVec<2> = "ottla_group_lag_records", labels ["group", "topic"];
        /// Lower bound on the age of a group's oldest unread record in a topic.
        lag_seconds: GaugeVec<2> = "ottla_group_lag_seconds", labels ["group", "topic"];
        /// Items beyond the limits of `[monitoring]`, by kind: topic, group (with one topic),
        /// partition, offset, namespace, tag, pipeline, job.
        omitted: GaugeVec<1> = "ottla_observer_omitted", labels ["kind"];
    }
}

group! {
    /// The same under the names of kafka_exporter.
    pub struct ExporterMetrics {
        /// Brokers that serve clients.
        brokers: Gauge = "kafka_brokers";
        /// Always 1; the labels have a broker's id and its first address for clients.
        broker: GaugeVec<2> = "kafka_broker_info", labels ["id", "address"];
        /// Partitions of a topic.
        partitions: GaugeVec<1> = "kafka_topic_partitions", labels ["topic"];
        /// High watermark of a partition.
        end: GaugeVec<2> = "kafka_topic_partition_current_offset", labels ["topic", "partition"];
        /// Log start offset of a partition.
        start: GaugeVec<2> = "kafka_topic_partition_oldest_offset", labels ["topic", "partition"];
        /// Always 0: the object store replicates records.
        under_replicated: GaugeVec<2> = "kafka_topic_partition_under_replicated_partition",
            labels ["topic", "partition"];
        /// Members of a group.
        members: GaugeVec<1> = "kafka_consumergroup_members", labels ["consumergroup"];
        /// Committed offset of a group in a partition.
        committed: GaugeVec<3> = "kafka_consumergroup_current_offset",
            labels ["consumergroup", "topic", "partition"];
        /// Sum of a group's committed offsets in a topic.
        committed_sum: GaugeVec<2> = "kafka_consumergroup_current_offset_sum",
            labels ["consumergroup", "topic"];
        /// Lag of a group in a partition, in offsets.
        lag: GaugeVec<3> = "kafka_consumergroup_lag", labels ["consumergroup", "topic", "partition"];
        /// Lag of a group in a topic, in offsets.
        lag_sum: GaugeVec<2> = "kafka_consumergroup_lag_sum", labels ["consumergroup", "topic"];
    }
}

group! {
    /// The Iceberg tables of topics.
    pub struct TableMetrics {
        /// Decided offsets of a topic that its Iceberg table lacks.
        lag: GaugeVec<1> = "ottla_table_lag_records", labels ["topic"];
        /// The time for which the leader has seen the oldest of them.
        lag_seconds: GaugeVec<1> = "ottla_table_lag_seconds", labels ["topic"];
        /// Rows of a topic's error table.
        error_rows: GaugeVec<1> = "ottla_table_error_rows", labels ["topic"];
    }
}

group! {
    /// Namespaces, and the tags of their topics.
    pub struct NamespaceMetrics {
        /// Stored bytes of a namespace's topics.
        stored_bytes: GaugeVec<1> = "ottla_namespace_size_bytes", labels ["namespace"];
        /// Bytes of record batches that all brokers have accepted for a namespace's topics.
        produced_bytes: CounterVec<1> = "ottla_namespace_produced_bytes_total", labels ["namespace"];
        /// Bytes of record batches that all brokers have served from a namespace's topics.
        fetched_bytes: CounterVec<1> = "ottla_namespace_fetched_bytes_total", labels ["namespace"];
        /// A namespace's part of `ottla_monthly_cost_dollars`.
        cost: FloatGaugeVec<1> = "ottla_namespace_monthly_cost_dollars", labels ["namespace"];
        /// A namespace's use, by the name of the hard limit and in its unit.
        usage: GaugeVec<2> = "ottla_namespace_usage", labels ["namespace", "limit"];
        /// The value of each limit and guarantee that is set for a namespace.
        limits: GaugeVec<2> = "ottla_namespace_limit", labels ["namespace", "limit"];
        /// Stored bytes of a namespace's topics with a tag.
        tag_stored_bytes: GaugeVec<3> = "ottla_tag_size_bytes", labels ["namespace", "key", "value"];
        /// Bytes of record batches that all brokers have accepted for those topics.
        tag_produced_bytes: CounterVec<3> = "ottla_tag_produced_bytes_total",
            labels ["namespace", "key", "value"];
        /// Bytes of record batches that all brokers have served from those topics.
        tag_fetched_bytes: CounterVec<3> = "ottla_tag_fetched_bytes_total",
            labels ["namespace", "key", "value"];
        /// The part of `ottla_monthly_cost_dollars` of those topics.
        tag_cost: FloatGaugeVec<3> = "ottla_tag_monthly_cost_dollars",
            labels ["namespace", "key", "value"];
    }
}

/// One set of these series.
#[derive(Debug)]
pub struct ClusterMetrics {
    /// Ottla's names.
    pub own: NamedMetrics,
    /// The names of kafka_exporter.
    pub exporter: ExporterMetrics,
    /// The status of all jobs.
    pub jobs: JobStatusMetrics,
    /// The Iceberg tables.
    pub tables: TableMetrics,
    /// The pipelines.
    pub pipelines: PipelineGauges,
    /// Namespaces and tags.
    pub namespaces: NamespaceMetrics,
    registry: Registry,
}

impl Default for ClusterMetrics {
    fn default() -> Self {
        let registry = Registry::new();
        Self {
            own: NamedMetrics::register(&registry),
            exporter: ExporterMetrics::register(&registry),
            jobs: JobStatusMetrics::register(&registry),
            tables: TableMetrics::register(&registry),
            pipelines: PipelineGauges::register(&registry),
            namespaces: NamespaceMetrics::register(&registry),
            registry,
        }
    }
}

impl ClusterMetrics {
    /// The values in Prometheus' text format.
    pub fn render(&self) -> String {
        render(&self.registry)
    }

    /// The values, for other formats.
    pub fn sample(&self) -> Vec<SampledMetric> {
        sample(&self.registry)
    }

    /// Every metric.
    pub fn inventory() -> Vec<MetricInfo> {
        [
            NamedMetrics::inventory(),
            NamespaceMetrics::inventory(),
            JobStatusMetrics::inventory(),
            TableMetrics::inventory(),
            PipelineGauges::inventory(),
            ExporterMetrics::inventory(),
        ]
        .concat()
    }
}

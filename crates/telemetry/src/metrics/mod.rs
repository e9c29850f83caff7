//! All metrics of a process, with one file per group.
//!
//! # Conventions
//!
//! Names begin with `ottla_` (`process_` for values of the operating system) and use base units
//! (`_seconds`, `_bytes`, `_ratio`). Counters end in `_total`. Label values come from small fixed
//! sets, so clients cannot add series. The exception is `ottla_client_metric`, whose series have a bound.
//! Names of topics and groups are only in [`ClusterMetrics`].
//!
//! # Adding a metric
//!
//! Add one entry to the group's file; the doc comment becomes the help text. Then regenerate the
//! reference page with `cargo run -p ottla -- docs --write`.

mod archive;
mod buckets;
mod client_values;
mod clients;
mod cluster;
mod define;
mod fault;
mod fetch;
mod handle;
mod http;
mod inline;
mod job_status;
mod jobs;
mod kafka;
mod memory;
mod merge;
mod monitor;
mod object_store;
mod pipelines;
mod process;
mod produce;
mod raft;
mod rpc;
mod sampled;
mod security;
mod share;
mod state;
mod sweep;
mod zone;

pub use archive::ArchiveMetrics;
pub use client_values::{ClientReport, ClientSeries, ClientValues};
pub use clients::ClientMetrics;
pub use cluster::{ClusterMetrics, ExporterMetrics, NamedMetrics, NamespaceMetrics, TableMetrics};
pub use define::MetricInfo;
pub use fetch::FetchMetrics;
pub use handle::{
    Counter, CounterVec, FloatGaugeVec, Gauge, GaugeVec, Histogram, HistogramVec, RatioGauge,
    SecondsCounter,
};
pub use http::HttpMetrics;
pub use inline::InlineMetrics;
pub use job_status::JobStatusMetrics;
pub use jobs::JobMetrics;
pub use kafka::KafkaMetrics;
pub use memory::MemoryMetrics;
pub use merge::MergeMetrics;
pub use monitor::MonitorMetrics;
pub use object_store::ObjectStoreMetrics;
pub use pipelines::{PipelineGauges, PipelineMetrics};
pub use produce::ProduceMetrics;
pub use raft::RaftMetrics;
pub use rpc::RpcMetrics;
pub use sampled::{SampledMetric, SampledSeries, SampledValue};
pub use security::SecurityMetrics;
pub use share::ShareMetrics;
pub use state::StateMetrics;
pub use sweep::SweepMetrics;
pub use zone::ZoneMetrics;

use std::sync::Arc;

use prometheus::Registry;

use crate::Faults;
use fault::FaultMetrics;
use process::ProcessMetrics;

/// The metrics of one process, shared by all its parts.
#[derive(Debug)]
pub struct Metrics {
    /// The write path, from a received batch to its response.
    pub produce: ProduceMetrics,
    /// The read path and its cache.
    pub fetch: FetchMetrics,
    /// Requests to the object store.
    pub object_store: ObjectStoreMetrics,
    /// The Raft log, apply, snapshots and the checkpoint.
    pub raft: RaftMetrics,
    /// Calls between the nodes of a cluster.
    pub rpc: RpcMetrics,
    /// The size of the replicated state.
    pub state: StateMetrics,
    /// Kafka connections and requests.
    pub kafka: KafkaMetrics,
    /// Metrics that Kafka clients push.
    pub clients: ClientMetrics,
    /// Bytes held, by owner.
    pub memory: MemoryMetrics,
    /// Objects deleted from the bucket.
    pub sweep: SweepMetrics,
    /// The merge of objects.
    pub merge: MergeMetrics,
    /// The archive of the control plane.
    pub archive: ArchiveMetrics,
    /// The read cache of the zone.
    pub zone: ZoneMetrics,
    /// The lasting faults of this process.
    pub faults: Faults,
    rest: PrivateMetrics,
}

/// The parts that the library does not show as fields.
#[derive(Debug)]
struct PrivateMetrics {
    http: HttpMetrics,
    inline: InlineMetrics,
    jobs: JobMetrics,
    pipelines: PipelineMetrics,
    security: SecurityMetrics,
    monitor: MonitorMetrics,
    share: ShareMetrics,
    process: ProcessMetrics,
    registry: Registry,
}

impl Metrics {
    /// A new set with all values at zero. Sets are independent, so each test has its own.
    pub fn new() -> Arc<Self> {
        let registry = Registry::new();
        Arc::new(Self {
            produce: ProduceMetrics::register(&registry),
            fetch: FetchMetrics::register(&registry),
            object_store: ObjectStoreMetrics::register(&registry),
            raft: RaftMetrics::register(&registry),
            rpc: RpcMetrics::register(&registry),
            state: StateMetrics::register(&registry),
            kafka: KafkaMetrics::register(&registry),
            clients: ClientMetrics::register(&registry),
            memory: MemoryMetrics::register(&registry),
            merge: MergeMetrics::register(&registry),
            sweep: SweepMetrics::register(&registry),
            archive: ArchiveMetrics::register(&registry),
            zone: ZoneMetrics::register(&registry),
            faults: Faults::new(FaultMetrics::register(&registry).active),
            rest: PrivateMetrics {
                http: HttpMetrics::register(&registry),
                inline: InlineMetrics::register(&registry),
                jobs: JobMetrics::register(&registry),
                pipelines: PipelineMetrics::register(&registry),
                security: SecurityMetrics::register(&registry),
                monitor: MonitorMetrics::register(&registry),
                share: ShareMetrics::register(&registry),
                process: ProcessMetrics::register(&registry),
                registry,
            },
        })
    }

    /// The listeners of the schema registry and of the REST API.
    pub fn http(&self) -> &HttpMetrics {
        &self.rest.http
    }

    /// Share groups.
    pub fn share(&self) -> &ShareMetrics {
        &self.rest.share
    }

    /// Background jobs.
    pub fn jobs(&self) -> &JobMetrics {
        &self.rest.jobs
    }

    /// Pipelines.
    pub fn pipelines(&self) -> &PipelineMetrics {
        &self.rest.pipelines
    }

    /// The inline route.
    pub fn inline(&self) -> &InlineMetrics {
        &self.rest.inline
    }

    /// TLS, authentication, authorization and quotas.
    pub fn security(&self) -> &SecurityMetrics {
        &self.rest.security
    }

    /// The observer, the canary, and the push of metrics.
    pub fn monitor(&self) -> &MonitorMetrics {
        &self.rest.monitor
    }

    /// The current values in Prometheus' text format (version 0.0.4).
    pub fn render(&self) -> String {
        self.refresh_process();
        sampled::render(&self.rest.registry)
    }

    /// Reads the values of the operating system and of the allocator.
    pub fn refresh_process(&self) {
        self.rest.process.refresh();
    }

    /// The current values, with those of the last [`refresh_process`](Self::refresh_process).
    pub fn sample(&self) -> Vec<SampledMetric> {
        sampled::sample(&self.rest.registry)
    }

    /// Every metric, sorted by name.
    pub fn inventory() -> Vec<MetricInfo> {
        let groups = [
            ProduceMetrics::inventory(),
            InlineMetrics::inventory(),
            JobMetrics::inventory(),
            PipelineMetrics::inventory(),
            ShareMetrics::inventory(),
            FetchMetrics::inventory(),
            ObjectStoreMetrics::inventory(),
            RaftMetrics::inventory(),
            RpcMetrics::inventory(),
            StateMetrics::inventory(),
            KafkaMetrics::inventory(),
            HttpMetrics::inventory(),
            ClientMetrics::inventory(),
            MemoryMetrics::inventory(),
            MergeMetrics::inventory(),
            SweepMetrics::inventory(),
            ArchiveMetrics::inventory(),
            ZoneMetrics::inventory(),
            SecurityMetrics::inventory(),
            MonitorMetrics::inventory(),
            FaultMetrics::inventory(),
            ProcessMetrics::inventory(),
        ];
        let mut all: Vec<MetricInfo> = groups.into_iter().flatten().collect();
        all.sort_by_key(|metric| metric.name);
        all
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use super::*;

    #[test]
    fn names_follow_the_conventions() {
        let mut seen = BTreeSet::new();
        for metric in
            [Metrics::inventory(), NamedMetrics::inventory(), NamespaceMetrics::inventory()]
                .concat()
        {
            let MetricInfo { name, kind, ref help, labels, .. } = metric;
            assert!(seen.insert(name), "{name} is defined twice");
            assert!(name.starts_with("ottla_") || name.starts_with("process_"), "{name}: prefix");
            let legal = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
            assert!(name.chars().all(legal), "{name}: characters");
            assert_eq!(
                kind == "counter",
                name.ends_with("_total"),
                "{name}: _total is for counters"
            );
            for part in
                ["_ms", "_millis", "_micros", "_minutes", "_kb", "_mb", "_kib", "_mib", "_percent"]
            {
                assert!(
                    !name.contains(&format!("{part}_")) && !name.ends_with(part),
                    "{name}: unit"
                );
            }
            for suffix in ["_count", "_sum", "_bucket"] {
                assert!(!name.ends_with(suffix), "{name}: {suffix} belongs to histograms");
            }
            assert!(help.ends_with('.') && help.len() > 10, "{name}: help is a sentence");
            assert!(!help.contains('\n'), "{name}: help is one line");
            for label in labels {
                assert!(label.chars().all(legal) && *label != "le", "{name}: label {label}");
            }
        }
    }

    #[test]
    fn no_label_has_a_character_that_acts_on_a_terminal() {
        let metrics = ClusterMetrics::default();
        metrics.exporter.members.with(["a\r\u{1b}[2J\u{202e}"]).set(1);
        assert!(metrics.render().contains(r"a\\r\\u{1b}[2J\\u{202e}"), "{}", metrics.render());
    }

    #[test]
    fn a_scrape_has_the_counted_values() {
        crate::Program { commit: "0123abc", allocator_bytes: || vec![("allocated", 5)] }.install();
        let metrics = Metrics::new();
        metrics.object_store.requests.with(["put", "wal", "ok"]).inc();
        metrics.produce.stage_seconds.with(["upload"]).time(Duration::from_millis(30));
        let text = metrics.render();
        assert!(
            text.contains(
                r#"ottla_objectstore_requests_total{cause="wal",op="put",outcome="ok"} 1"#
            ),
            "{text}"
        );
        assert!(text.contains(r#"ottla_produce_stage_seconds_count{stage="upload"} 1"#), "{text}");
        assert!(text.contains("# TYPE process_resident_memory_bytes gauge"), "{text}");
        assert!(text.contains(r#"ottla_allocator_bytes{kind="allocated"} 5"#), "{text}");
        assert!(text.contains(r#"ottla_build_info{commit="0123abc",version=""#), "{text}");
    }

    #[test]
    fn every_plain_metric_is_in_the_first_scrape() {
        let text = Metrics::new().render();
        for metric in Metrics::inventory().iter().filter(|metric| metric.labels.is_empty()) {
            assert!(
                text.contains(&format!("# TYPE {} {}", metric.name, metric.kind)),
                "{}",
                metric.name
            );
        }
    }
}

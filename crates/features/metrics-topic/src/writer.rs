//! The rounds: collect the series of all nodes, and write those of each namespace.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use ottla_env::{compiled_once, delay, spawn_blocking};
use ottla_model::{NamespaceName, TimestampMs};
use ottla_monitor::ClusterReporter;
use ottla_monitor::inspection::NodeRequest;
use ottla_monitor::metric_record::MetricRecord;
use ottla_service::Service;
use ottla_wire::batch::Compression;
use ottla_wire::batch::packer::{BatchSender, PackedBatch};
use ottla_wire::fetched::FetchedRecord;
use serde::Serialize;

use tokio::time::{Instant, timeout};

use crate::limits::{BATCH_BYTES_MAX, NAMESPACES_AT_ONCE, NODES_AT_ONCE, ROUND_TIME_MAX};

/// Every client library reads gzip without a further package.
const GZIP_LEVEL: i32 = 1;

/// A broker's part in `__ottla_metrics`.
pub struct MetricsTopicWriter {
    /// Its operations.
    pub service: Arc<Service>,
    /// Its way to all nodes.
    pub reporter: ClusterReporter,
    /// The time from the start of one round to that of the next.
    pub interval: Duration,
}

/// The value of a record.
#[derive(Serialize)]
struct TimedPoint<'a> {
    /// The same for all records of a round.
    time: i64,
    #[serde(flatten)]
    point: &'a MetricRecord,
}

impl MetricsTopicWriter {
    /// Makes a round after each interval in which this broker is the writer. Never returns.
    #[compiled_once]
    pub async fn run(self) {
        let mut has_failed = false;
        let mut pause = self.interval;
        loop {
            delay(pause).await;
            let began = Instant::now();
            if self.is_writer() {
                let round = timeout(ROUND_TIME_MAX, Box::pin(self.round())).await;
                let outcome = round.unwrap_or_else(|_| Err("timed out".to_owned()));
                match &outcome {
                    Err(error) if !has_failed => {
                        tracing::warn!(error, "cannot write __ottla_metrics")
                    }
                    Ok(()) if has_failed => tracing::info!("writing __ottla_metrics again"),
                    _ => {}
                }
                has_failed = outcome.is_err();
            }
            pause = self.interval.saturating_sub(began.elapsed()).max(self.interval / 10);
        }
    }

    /// A broker that drains or has stepped aside counts as draining, and leaves the work to the next one.
    fn is_writer(&self) -> bool {
        let own = self.service.options().node_id;
        let others = self.service.other_brokers();
        let mut serving = others.iter().filter(|broker| !broker.draining).peekable();
        serving.peek().is_none()
            || (!self.service.is_drained() && serving.all(|broker| broker.author.broker > own))
    }

    async fn round(&self) -> Result<(), String> {
        let time = self.service.now();
        let namespaces = self.service.open_namespaces();
        let points = self.collect().await;
        let encoded = spawn_blocking(move || batches_by_namespace(points, namespaces, time)).await;
        let batches =
            encoded.map_err(io::Error::from).flatten().map_err(|error| error.to_string())?;
        let writes = stream::iter(batches).map(|(namespace, batches)| async move {
            let written = self.service.write_metrics(&namespace, batches).await;
            written.map_err(|error| format!("in the namespace {namespace}: {error}"))
        });
        let outcomes: Vec<_> = writes.buffer_unordered(NAMESPACES_AT_ONCE).collect().await;
        outcomes.into_iter().collect()
    }

    /// The series of the nodes that answer.
    async fn collect(&self) -> Vec<MetricRecord> {
        let (nodes, _) = self.reporter.nodes().await;
        let replies = stream::iter(nodes).map(|(address, node)| async move {
            let reply = self.reporter.inspect((&address, node), &NodeRequest::Metrics).await;
            reply.unwrap_or_else(|error| {
                tracing::debug!(address, error, "a node is missing in __ottla_metrics");
                Vec::<MetricRecord>::new()
            })
        });
        replies.buffered(NODES_AT_ONCE).concat().await
    }
}

/// A namespace without series has no batch, but gets its topic: a reader can wait there.
fn batches_by_namespace(
    points: Vec<MetricRecord>,
    namespaces: Vec<NamespaceName>,
    time: TimestampMs,
) -> io::Result<BTreeMap<NamespaceName, Vec<Bytes>>> {
    let mut owned: BTreeMap<NamespaceName, Vec<MetricRecord>> =
        namespaces.into_iter().map(|namespace| (namespace, Vec::new())).collect();
    for (owner, point) in points.into_iter().filter_map(MetricRecord::into_local) {
        if let Some(points) = owned.get_mut(&owner) {
            points.push(point);
        }
    }
    owned.into_iter().map(|(owner, points)| Ok((owner, batches_of(&points, time)?))).collect()
}

fn batches_of(points: &[MetricRecord], time: TimestampMs) -> io::Result<Vec<Bytes>> {
    let mut records = Vec::new();
    for point in points {
        records.push((point.name(), serde_json::to_vec(&TimedPoint { time: time.0, point })?));
    }
    let batches = PackedBatch::of_all(
        &records,
        |(name, value)| FetchedRecord {
            timestamp: time.0,
            key: Some(name.as_bytes()),
            value: Some(value),
            ..FetchedRecord::default()
        },
        BATCH_BYTES_MAX,
    );
    let finish = |batch: PackedBatch| {
        Ok(batch.compressed(Compression::Gzip, GZIP_LEVEL)?.stamp(BatchSender::Plain))
    };
    batches.into_iter().map(finish).collect()
}

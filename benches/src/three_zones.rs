//! Three nodes of Kafka, or a cluster of Ottla on a store as slow as a remote one, and what they cost.

use anyhow::Result;
use ottla_benches::produce::Load;
use ottla_tests::cluster::Cluster;
use ottla_tests::fault_proxy::FaultProxy;
use ottla_tests::kafka::Kafka;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, remote_store, topic};
use tokio::task::block_in_place;
use tokio::time::Instant;

use crate::cases::cluster::ZONES;
use crate::side::{Side, WARM_UP, WARM_UP_RECORDS};
use crate::traffic::Traffic;

const MONTH_SECONDS: f64 = 30.0 * 86_400.0;
/// The list prices of `docs/cost.md`, in dollars: of a request, and of a byte between zones. Listings do not count: the
/// sweep makes all of half an hour within seconds.
const REQUEST_PRICES: [(&str, f64); 2] = [("put", 5e-6), ("get", 4e-7)];
const BYTE_PRICE: f64 = 0.02 / (1u64 << 30) as f64;

/// The running servers of one side.
pub enum ThreeZones {
    Kafka(Vec<Kafka>),
    Ottla { cluster: Cluster, _store: Box<(FaultProxy, Versitygw)> },
}

/// The counters at the beginning of a measurement.
pub struct CostMeter {
    begin: Instant,
    request_dollars: f64,
    traffic: Traffic,
}

impl ThreeZones {
    /// Starts the servers, and warms them up with bulk producers.
    pub async fn start(side: Side, scratch: &Scratch, seed: u64) -> Result<Self> {
        let servers = if side == Side::Kafka {
            Self::Kafka(Kafka::start_cluster(scratch, ZONES.len()).await?)
        } else {
            let s3 = Versitygw::start_new(scratch).await?;
            let proxy = remote_store::start(&s3, seed).await?;
            let cluster = side.cluster(scratch, &ZONES, &s3)?;
            let mut cluster = cluster.env("OTTLA__OBJECT_STORE__ENDPOINT", &proxy.endpoint());
            cluster.start().await?;
            Self::Ottla { cluster, _store: Box::new((proxy, s3)) }
        };
        let (bootstrap, load) = (servers.bootstrap(), Load::of(WARM_UP, WARM_UP_RECORDS));
        topic::create(&bootstrap, WARM_UP, load.partitions).await?;
        block_in_place(|| load.run(&bootstrap))?;
        // Its merges would count as the cost of later loads.
        topic::delete(&bootstrap, WARM_UP).await?;
        // The store shares its disk with the Raft logs: its writeback would stall their fsync for 200 ms.
        block_in_place(rustix::fs::sync);
        Ok(servers)
    }

    pub fn bootstrap(&self) -> String {
        match self {
            Self::Kafka(nodes) => nodes.iter().map(Kafka::bootstrap).collect::<Vec<_>>().join(","),
            Self::Ottla { cluster, .. } => cluster.bootstrap(),
        }
    }

    /// The sum of a counter of all of Ottla's nodes; 0 for Kafka.
    pub async fn total(&self, name: &str, label: (&str, &str)) -> Result<f64> {
        let mut total = 0.0;
        if let Self::Ottla { cluster, .. } = self {
            for node in cluster.controllers.iter().chain(&cluster.brokers) {
                total += node.scrape().await?.sum(name, &[label]);
            }
        }
        Ok(total)
    }

    /// The ids of the nodes' processes.
    pub fn process_ids(&mut self) -> Result<Vec<u32>> {
        match self {
            Self::Kafka(nodes) => nodes.iter_mut().map(|node| node.process().id()).collect(),
            Self::Ottla { cluster, .. } => {
                cluster.nodes().map(|node| node.process()?.id()).collect()
            }
        }
    }

    /// Begins to measure the cost.
    pub async fn meter(&mut self) -> Result<CostMeter> {
        let mut request_dollars = 0.0;
        for (op, price) in REQUEST_PRICES {
            request_dollars +=
                price * self.total("ottla_objectstore_requests_total", ("op", op)).await?;
        }
        let traffic = Traffic::between(&self.process_ids()?).await?;
        Ok(CostMeter { begin: Instant::now(), request_dollars, traffic })
    }

    /// The cost of a month at the rate since then: store requests, and all bytes between nodes as if they changed their
    /// zone.
    pub async fn dollars_per_month(&mut self, since: &CostMeter) -> Result<f64> {
        let now = self.meter().await?;
        let traffic = now.traffic.bytes_since(&since.traffic) as f64 * BYTE_PRICE;
        let dollars = now.request_dollars - since.request_dollars + traffic;
        Ok(dollars * MONTH_SECONDS / (now.begin - since.begin).as_secs_f64())
    }
}

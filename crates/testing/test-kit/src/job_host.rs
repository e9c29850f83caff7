//! A node that runs jobs under one registration.

use std::sync::Arc;

use ottla_control_api::JobLeases;
use ottla_env::Random;
use ottla_jobs::{JobHost, JobMemory};
use ottla_model::BrokerAuthor;
use ottla_telemetry::Metrics;
use tokio::sync::watch;

/// A host without a broker, with metrics of its own.
pub fn job_host(leases: Arc<dyn JobLeases>, author: BrokerAuthor) -> JobHost {
    let author = watch::channel(author).1;
    let metrics = Metrics::new();
    let memory = JobMemory::new(1 << 30, &metrics);
    JobHost { leases, author, is_aside: None, random: Random::seeded(1), metrics, memory }
}

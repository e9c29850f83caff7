//! The parts that this crate adds to a node.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_config::Config;
use ottla_monitor::ClusterReporter;
use ottla_node::{Feature, OptionsError};
use ottla_object_io::StoreUrl;
use ottla_service::Service;

use crate::limits::INTERVAL_MIN;
use crate::writer::MetricsTopicWriter;

#[derive(Debug)]
struct MetricsTopicFeature {
    interval: Option<Duration>,
}

/// The feature. It does nothing without `monitoring.metrics_topic_interval`.
pub fn feature(config: &Config, _: &StoreUrl) -> Result<Arc<dyn Feature>, OptionsError> {
    let interval =
        Some(config.monitoring.metrics_topic_interval).filter(|interval| !interval.is_zero());
    if interval.is_some_and(|interval| interval < INTERVAL_MIN) {
        let message = "monitoring.metrics_topic_interval: use at least 500ms, or 0s for no topic";
        return Err(OptionsError::Invalid(message.to_owned()));
    }
    Ok(Arc::new(MetricsTopicFeature { interval }))
}

impl Feature for MetricsTopicFeature {
    fn broker_task(
        &self,
        service: &Arc<Service>,
        reporter: &ClusterReporter,
    ) -> Option<BoxFuture<'static, ()>> {
        let writer = MetricsTopicWriter {
            service: Arc::clone(service),
            reporter: reporter.clone(),
            interval: self.interval?,
        };
        Some(Box::pin(writer.run()))
    }
}

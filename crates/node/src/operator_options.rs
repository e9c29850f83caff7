//! The options of the HTTP listeners and of monitoring: the observer, the canary and the push of metrics.

use std::net::SocketAddr;
use std::time::Duration;

use ottla_config::{Config, Secret};
use ottla_monitor::observer::ObserverOptions;
use ottla_monitor::push::{OtlpReceiver, PushReceiver, StatsdReceiver};

use crate::http_listeners::HttpListenerOptions;
use crate::options_error::{OptionsError, require};

/// The shortest interval of the canary. Each round writes an object.
const WRITE_INTERVAL_MIN: Duration = Duration::from_millis(500);

/// See the module.
#[derive(Clone, Debug)]
pub struct OperatorOptions {
    /// The address of the admin listener. `None`: no such listener.
    pub admin_listen: Option<SocketAddr>,
    /// The listeners of the schema registry and of the REST API.
    pub http: Vec<HttpListenerOptions>,
    pub(crate) observer: ObserverOptions,
    pub(crate) canary_interval: Option<Duration>,
    pub(crate) receivers: Vec<PushReceiver>,
    pub(crate) push_interval: Duration,
    /// All settings, for debug bundles.
    pub(crate) settings: String,
    /// The texts that no bundle may have.
    pub(crate) secrets: Vec<Secret>,
}

impl OperatorOptions {
    pub(crate) fn new(config: &Config) -> Result<Self, OptionsError> {
        let section = &config.monitoring;
        let canary_interval = Some(section.canary_interval).filter(|interval| !interval.is_zero());
        require!(
            canary_interval.is_none_or(|interval| interval >= WRITE_INTERVAL_MIN),
            "monitoring.canary_interval: use at least 500ms, or 0s for no canary"
        );
        let headers = section.otlp_headers.as_ref().map_or("", Secret::reveal);
        let otlp =
            section.otlp_endpoint.as_ref().map(|endpoint| OtlpReceiver::new(endpoint, headers));
        let otlp = otlp.transpose().map_err(OptionsError::Invalid)?.map(PushReceiver::Otlp);
        let statsd = section
            .statsd_address
            .clone()
            .map(|address| StatsdReceiver::new(address, section.statsd_tags));
        Ok(Self {
            admin_listen: Some(config.admin.listen),
            http: HttpListenerOptions::of(config),
            observer: ObserverOptions {
                interval: section.interval,
                stall_time: section.stall_time,
                ignored_groups: section.ignored_groups.0.clone(),
                transaction_time: section.transaction_time,
                topics_max: section.topics_max as usize,
                groups_max: section.groups_max as usize,
                partitions_max: section.partitions_max as usize,
            },
            canary_interval,
            receivers: otlp.into_iter().chain(statsd.map(PushReceiver::Statsd)).collect(),
            push_interval: section.push_interval,
            settings: config.to_shareable_toml(),
            secrets: config.secrets().into_iter().flatten().cloned().collect(),
        })
    }
}

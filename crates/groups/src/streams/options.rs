//! The options of a Streams group: those of its broker, and its own configs.

use std::str::FromStr;
use std::time::Duration;

use ottla_control_api::ShareConfigs;

use super::assignor::AssignorOptions;
use crate::configs::{
    STREAMS_HEARTBEAT_INTERVAL, STREAMS_INITIAL_DELAY, STREAMS_RACK_AWARE_TAGS,
    STREAMS_RECOVERY_LAG, STREAMS_SESSION_TIMEOUT, STREAMS_STANDBY_REPLICAS,
    STREAMS_TASK_OFFSET_INTERVAL, STREAMS_WARMUP_REPLICAS,
};
use crate::options::GroupOptions;

/// The options of one Streams group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsGroupOptions {
    /// The time without a heartbeat after which a member is removed.
    pub session_timeout: Duration,
    /// The interval at which members send heartbeats.
    pub heartbeat_interval: Duration,
    /// The time that an empty group waits for more members after the first one.
    pub initial_rebalance_delay: Duration,
    /// The interval at which members report the offsets of their tasks.
    pub task_offset_interval: Duration,
    /// The client tags that every member should have. One without them receives a status.
    pub rack_aware_tags: Vec<String>,
    /// The options of the assignor.
    pub assignor: AssignorOptions,
}

impl StreamsGroupOptions {
    /// The options of a group without configs: the broker's times, and Kafka's defaults.
    pub fn of_broker(options: &GroupOptions) -> Self {
        Self {
            session_timeout: options.consumers.session_timeout,
            heartbeat_interval: options.consumers.heartbeat_interval,
            initial_rebalance_delay: options.initial_rebalance_delay,
            task_offset_interval: Duration::from_secs(60),
            rack_aware_tags: Vec::new(),
            assignor: AssignorOptions {
                standby_replicas: 0,
                warmup_replicas: 2,
                acceptable_recovery_lag: 10_000,
            },
        }
    }

    /// The same with the configs of a group.
    pub(crate) fn with(self, configs: ShareConfigs<'_>) -> Self {
        let time = |name| number(configs, name).map(Duration::from_millis);
        let tags = configs.text(STREAMS_RACK_AWARE_TAGS).unwrap_or_default();
        let tags = tags.split(',').map(str::trim).filter(|tag| !tag.is_empty());
        let assignor = AssignorOptions {
            standby_replicas: number(configs, STREAMS_STANDBY_REPLICAS)
                .unwrap_or(self.assignor.standby_replicas),
            warmup_replicas: number(configs, STREAMS_WARMUP_REPLICAS)
                .unwrap_or(self.assignor.warmup_replicas),
            acceptable_recovery_lag: number(configs, STREAMS_RECOVERY_LAG)
                .unwrap_or(self.assignor.acceptable_recovery_lag),
        };
        Self {
            session_timeout: time(STREAMS_SESSION_TIMEOUT).unwrap_or(self.session_timeout),
            heartbeat_interval: time(STREAMS_HEARTBEAT_INTERVAL).unwrap_or(self.heartbeat_interval),
            initial_rebalance_delay: time(STREAMS_INITIAL_DELAY)
                .unwrap_or(self.initial_rebalance_delay),
            task_offset_interval: time(STREAMS_TASK_OFFSET_INTERVAL)
                .unwrap_or(self.task_offset_interval),
            rack_aware_tags: tags.map(str::to_owned).collect(),
            assignor,
        }
    }
}

fn number<T: FromStr>(configs: ShareConfigs<'_>, name: &str) -> Option<T> {
    configs.text(name)?.parse().ok()
}

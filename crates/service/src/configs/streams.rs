//! The configs of Streams groups (KIP-1071), with Kafka's bounds. Timeouts have the settings of consumer groups.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_groups::GroupOptions;
use ottla_groups::configs::{
    STREAMS_HEARTBEAT_INTERVAL, STREAMS_INITIAL_DELAY, STREAMS_RACK_AWARE_TAGS,
    STREAMS_RECOVERY_LAG, STREAMS_SESSION_TIMEOUT, STREAMS_STANDBY_REPLICAS,
    STREAMS_TASK_OFFSET_INTERVAL, STREAMS_WARMUP_REPLICAS,
};
use ottla_groups::streams::{STREAMS_ASSIGNOR, StreamsGroupOptions};

use super::values::{
    BOOLEAN, DescribedConfig, INT, LIST, LONG, SOURCE_BROKER, SOURCE_DEFAULT, SOURCE_GROUP, STRING,
};

const ASSIGNOR_NAME: &str = "streams.assignor.name";

/// The most tags that a group asks of its members, as in the clients.
const RACK_AWARE_TAGS_MAX: usize = 5;

const INT_MAX: i64 = i32::MAX as i64;

struct StreamsConfig {
    name: &'static str,
    name_of_brokers: &'static str,
    /// Its value in a group that has not set it.
    inherited: fn(&StreamsGroupOptions) -> String,
    values: StreamsValues,
    documentation: &'static str,
}

/// The values that a config takes.
enum StreamsValues {
    Int(fn(&GroupOptions) -> RangeInclusive<i64>),
    /// Any that is not negative.
    Long,
    Flag,
    Tags,
    Assignor,
}

const CONFIGS: &[StreamsConfig] = &[
    StreamsConfig {
        name: STREAMS_RECOVERY_LAG,
        name_of_brokers: "group.streams.acceptable.recovery.lag",
        inherited: |options| options.assignor.acceptable_recovery_lag.to_string(),
        values: StreamsValues::Long,
        documentation: "The lag, in offsets, at which a warm-up task becomes active.",
    },
    StreamsConfig {
        name: "streams.assignment.interval.ms",
        name_of_brokers: "group.streams.assignment.interval.ms",
        inherited: |_| "1000".to_owned(),
        values: StreamsValues::Int(|_| 0..=15_000),
        documentation: "Stored for tools; it has no effect here.",
    },
    StreamsConfig {
        name: ASSIGNOR_NAME,
        name_of_brokers: "group.streams.assignors",
        inherited: |_| STREAMS_ASSIGNOR.to_owned(),
        values: StreamsValues::Assignor,
        documentation: "The assignor of tasks.",
    },
    StreamsConfig {
        name: "streams.assignor.offload.enable",
        name_of_brokers: "group.streams.assignor.offload.enable",
        inherited: |_| true.to_string(),
        values: StreamsValues::Flag,
        documentation: "Stored for tools; it has no effect here.",
    },
    StreamsConfig {
        name: STREAMS_HEARTBEAT_INTERVAL,
        name_of_brokers: "group.streams.heartbeat.interval.ms",
        inherited: |options| ms(options.heartbeat_interval).to_string(),
        values: StreamsValues::Int(|GroupOptions { consumers, .. }| {
            ms(consumers.heartbeat_interval_min)..=ms(consumers.heartbeat_interval_max)
        }),
        documentation: "The interval at which members of a Streams group send heartbeats.",
    },
    StreamsConfig {
        name: STREAMS_INITIAL_DELAY,
        name_of_brokers: "group.streams.initial.rebalance.delay.ms",
        inherited: |options| ms(options.initial_rebalance_delay).to_string(),
        values: StreamsValues::Int(|_| 0..=INT_MAX),
        documentation: "How long the first assignment of an empty group waits for more members.",
    },
    StreamsConfig {
        name: STREAMS_STANDBY_REPLICAS,
        name_of_brokers: "group.streams.num.standby.replicas",
        inherited: |options| options.assignor.standby_replicas.to_string(),
        values: StreamsValues::Int(|_| 0..=2),
        documentation: "The standby replicas of each task with state.",
    },
    StreamsConfig {
        name: STREAMS_WARMUP_REPLICAS,
        name_of_brokers: "group.streams.num.warmup.replicas",
        inherited: |options| options.assignor.warmup_replicas.to_string(),
        values: StreamsValues::Int(|_| 0..=20),
        documentation: "The warm-up tasks that the group has at a time. With 0, tasks move at once.",
    },
    StreamsConfig {
        name: STREAMS_RACK_AWARE_TAGS,
        name_of_brokers: "group.streams.rack.aware.assignment.tags",
        inherited: |options| options.rack_aware_tags.join(","),
        values: StreamsValues::Tags,
        documentation: "The keys of the client tags that members should send. They move no task.",
    },
    StreamsConfig {
        name: STREAMS_SESSION_TIMEOUT,
        name_of_brokers: "group.streams.session.timeout.ms",
        inherited: |options| ms(options.session_timeout).to_string(),
        values: StreamsValues::Int(|GroupOptions { consumers, .. }| {
            ms(consumers.session_timeout_min)..=ms(consumers.session_timeout_max)
        }),
        documentation: "The time without a heartbeat after which a member is removed.",
    },
    StreamsConfig {
        name: STREAMS_TASK_OFFSET_INTERVAL,
        name_of_brokers: "group.streams.task.offset.interval.ms",
        inherited: |options| ms(options.task_offset_interval).to_string(),
        values: StreamsValues::Int(|_| 15_000..=INT_MAX),
        documentation: "The interval at which members report the offsets of their tasks.",
    },
];

fn ms(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

pub(super) fn is_known(name: &str) -> bool {
    CONFIGS.iter().any(|config| config.name == name)
}

/// All configs of a Streams group, with its `own` values.
pub(super) fn describe(
    options: &GroupOptions,
    own: Option<&BTreeMap<String, String>>,
) -> Vec<DescribedConfig> {
    let of_broker = StreamsGroupOptions::of_broker(options);
    let of_kafka = StreamsGroupOptions::of_broker(&GroupOptions::default());
    let describe = |config: &StreamsConfig| {
        let default = (config.inherited)(&of_broker);
        let is_kafkas = default == (config.inherited)(&of_kafka);
        let inherited = (default, if is_kafkas { SOURCE_DEFAULT } else { SOURCE_BROKER });
        let own = own.and_then(|own| own.get(config.name));
        let (value, source) =
            own.map_or_else(|| inherited.clone(), |value| (value.clone(), SOURCE_GROUP));
        DescribedConfig {
            name: config.name.into(),
            value,
            source,
            inherited: Some(inherited),
            name_of_brokers: Some(config.name_of_brokers),
            value_type: match config.values {
                StreamsValues::Int(_) => INT,
                StreamsValues::Long => LONG,
                StreamsValues::Flag => BOOLEAN,
                StreamsValues::Tags => LIST,
                StreamsValues::Assignor => STRING,
            },
            documentation: config.documentation,
        }
    };
    CONFIGS.iter().map(describe).collect()
}

/// Checks the Streams configs among all that a group has set.
pub(super) fn check(options: &GroupOptions, set: &BTreeMap<String, String>) -> Result<(), String> {
    for StreamsConfig { name, values, .. } in CONFIGS {
        let Some(value) = set.get(*name) else { continue };
        match values {
            StreamsValues::Int(bounds) => check_number(name, value, bounds(options))?,
            StreamsValues::Long => check_number(name, value, 0..=i64::MAX)?,
            StreamsValues::Flag if value.to_ascii_lowercase().parse::<bool>().is_ok() => {}
            StreamsValues::Flag => return Err(format!("{name} must be true or false.")),
            StreamsValues::Tags => check_tags(value)?,
            StreamsValues::Assignor if value == STREAMS_ASSIGNOR => {}
            StreamsValues::Assignor => {
                return Err(format!("{name} must be {STREAMS_ASSIGNOR}, the only assignor."));
            }
        }
    }
    let time = |name: &str, default| {
        set.get(name).and_then(|value| value.parse().ok()).map_or(default, Duration::from_millis)
    };
    let session = time(STREAMS_SESSION_TIMEOUT, options.consumers.session_timeout);
    if session <= time(STREAMS_HEARTBEAT_INTERVAL, options.consumers.heartbeat_interval) {
        return Err(format!(
            "{STREAMS_SESSION_TIMEOUT} must be greater than {STREAMS_HEARTBEAT_INTERVAL}"
        ));
    }
    Ok(())
}

fn check_number(name: &str, value: &str, bounds: RangeInclusive<i64>) -> Result<(), String> {
    if value.parse().is_ok_and(|number: i64| bounds.contains(&number)) {
        return Ok(());
    }
    Err(format!("{name} must be in the range {} to {} inclusive.", bounds.start(), bounds.end()))
}

fn check_tags(value: &str) -> Result<(), String> {
    let mut keys = BTreeSet::new();
    let mut listed = value.split(',').map(str::trim);
    let are_distinct = value.is_empty() || listed.all(|key| !key.is_empty() && keys.insert(key));
    if are_distinct && keys.len() <= RACK_AWARE_TAGS_MAX {
        return Ok(());
    }
    Err(format!(
        "{STREAMS_RACK_AWARE_TAGS} must be a list of at most {RACK_AWARE_TAGS_MAX} different keys."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_one(name: &str, value: &str) -> Result<(), String> {
        let mut options = GroupOptions::default();
        options.consumers.heartbeat_interval_max = Duration::from_secs(55);
        check(&options, &[(name.to_owned(), value.to_owned())].into())
    }

    #[test]
    fn a_group_can_set_each_default() {
        for config in describe(&GroupOptions::default(), None) {
            assert_eq!(check_one(&config.name, &config.value), Ok(()));
            assert_eq!(config.source, SOURCE_DEFAULT);
        }
    }

    #[test]
    fn a_value_out_of_bounds_is_refused_with_its_config() {
        assert_eq!(check_one(STREAMS_RECOVERY_LAG, "4294967296"), Ok(()));
        assert_eq!(check_one("streams.assignor.offload.enable", "False"), Ok(()));
        assert_eq!(check_one(STREAMS_RACK_AWARE_TAGS, "zone, rack"), Ok(()));
        for (name, value) in [
            (STREAMS_SESSION_TIMEOUT, "44999"),
            (STREAMS_SESSION_TIMEOUT, "45s"),
            // As long as the session.
            (STREAMS_HEARTBEAT_INTERVAL, "45000"),
            (STREAMS_STANDBY_REPLICAS, "3"),
            (STREAMS_WARMUP_REPLICAS, "21"),
            (STREAMS_RECOVERY_LAG, "-1"),
            (STREAMS_INITIAL_DELAY, "2147483648"),
            (STREAMS_TASK_OFFSET_INTERVAL, "14999"),
            (STREAMS_RACK_AWARE_TAGS, "zone, zone"),
            (STREAMS_RACK_AWARE_TAGS, "zone,,rack"),
            (STREAMS_RACK_AWARE_TAGS, "a,b,c,d,e,f"),
            (ASSIGNOR_NAME, "range"),
            ("streams.assignor.offload.enable", "yes"),
        ] {
            assert!(check_one(name, value).unwrap_err().contains(name), "{name}={value}");
        }
    }
}

//! The configs of brokers for Streams groups. These share their settings with consumer groups.

use super::config::{BrokerConfig, fixed, setting};
use crate::configs::values::{INT, LIST, LONG};

pub(super) const STREAMS_CONFIGS: &[BrokerConfig] = &[
    fixed(
        "group.streams.acceptable.recovery.lag",
        LONG,
        "10000",
        "The lag at which a warm-up task becomes active, unless its group sets another one.",
    ),
    fixed("group.streams.assignors", LIST, "sticky", "The assignors of Streams groups."),
    setting(
        "group.streams.heartbeat.interval.ms",
        INT,
        "consumer_groups.heartbeat_interval",
        |options| options.groups.consumers.heartbeat_interval.as_millis().to_string(),
        "The interval between heartbeats in a Streams group.",
    ),
    setting(
        "group.streams.initial.rebalance.delay.ms",
        INT,
        "kafka.group_initial_rebalance_delay",
        |options| options.groups.initial_rebalance_delay.as_millis().to_string(),
        "How long the first assignment of an empty Streams group waits for more members.",
    ),
    setting(
        "group.streams.max.heartbeat.interval.ms",
        INT,
        "consumer_groups.heartbeat_interval_max",
        |options| options.groups.consumers.heartbeat_interval_max.as_millis().to_string(),
        "The maximum heartbeat interval that a Streams group may set.",
    ),
    setting(
        "group.streams.max.session.timeout.ms",
        INT,
        "consumer_groups.session_timeout_max",
        |options| options.groups.consumers.session_timeout_max.as_millis().to_string(),
        "The maximum session timeout that a Streams group may set.",
    ),
    setting(
        "group.streams.max.size",
        INT,
        "groups.members_max",
        |options| options.groups.members_max.to_string(),
        "The maximum number of members in a Streams group.",
    ),
    fixed(
        "group.streams.max.standby.replicas",
        INT,
        "2",
        "The most standby replicas that a Streams group may set.",
    ),
    fixed(
        "group.streams.max.warmup.replicas",
        INT,
        "20",
        "The most warm-up replicas that a Streams group may set.",
    ),
    setting(
        "group.streams.min.heartbeat.interval.ms",
        INT,
        "consumer_groups.heartbeat_interval_min",
        |options| options.groups.consumers.heartbeat_interval_min.as_millis().to_string(),
        "The minimum heartbeat interval that a Streams group may set.",
    ),
    setting(
        "group.streams.min.session.timeout.ms",
        INT,
        "consumer_groups.session_timeout_min",
        |options| options.groups.consumers.session_timeout_min.as_millis().to_string(),
        "The minimum session timeout that a Streams group may set.",
    ),
    fixed(
        "group.streams.min.task.offset.interval.ms",
        INT,
        "15000",
        "The minimum interval of task offsets that a Streams group may set.",
    ),
    fixed(
        "group.streams.num.standby.replicas",
        INT,
        "0",
        "The standby replicas of each task, unless its group sets another number.",
    ),
    fixed(
        "group.streams.num.warmup.replicas",
        INT,
        "2",
        "The warm-up tasks that a group has at a time, unless it sets another number.",
    ),
    fixed(
        "group.streams.rack.aware.assignment.tags",
        LIST,
        "",
        "The client tags over which standby tasks are spread, unless their group sets others.",
    ),
    setting(
        "group.streams.session.timeout.ms",
        INT,
        "consumer_groups.session_timeout",
        |options| options.groups.consumers.session_timeout.as_millis().to_string(),
        "The time without a heartbeat after which a member of a Streams group is removed.",
    ),
    fixed(
        "group.streams.task.offset.interval.ms",
        INT,
        "60000",
        "The interval at which members report the offsets of their tasks, unless their group sets another one.",
    ),
];

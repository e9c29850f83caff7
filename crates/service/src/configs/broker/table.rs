//! The configs of brokers that Kafka's tools see.

use std::sync::LazyLock;

use ottla_control_api::topic_configs::TopicDefaults;
use ottla_control_api::{ClusterTopic, InlineConfigs, MergeConfigs, TransactionConfigs};
use ottla_format::feature_level::STREAMS_GROUPS_FROM;
use ottla_model::admin_port::ADMIN_LISTEN_CONFIG;

use super::accepted::ACCEPTED_CONFIGS;
use super::capacity::CAPACITY_CONFIGS;
use super::config::{BrokerConfig, fixed, live, of_level, of_share_groups, of_topics, setting};
use super::security::SECURITY_CONFIGS;
use super::streams::STREAMS_CONFIGS;
use crate::cluster_settings::{CONSUMER_GROUPS_FROM, metadata_version_name};
use crate::configs::values::{BOOLEAN, INT, LIST, LONG, SHORT, STRING};
use crate::options::{BrokerOptions, ListenerOptions};

/// All configs, by name.
pub static BROKER_CONFIGS: LazyLock<Vec<BrokerConfig>> = LazyLock::new(|| {
    let defaults = TopicDefaults::NAMES.iter();
    let defaults =
        defaults.filter_map(|&(name, _)| Some(of_topics(name, TopicDefaults::config(name)?)));
    let mut all: Vec<BrokerConfig> = OTHER_CONFIGS
        .iter()
        .chain(ACCEPTED_CONFIGS)
        .chain(SECURITY_CONFIGS)
        .chain(STREAMS_CONFIGS)
        .chain(CAPACITY_CONFIGS)
        .copied()
        .chain(defaults)
        .chain(of_share_groups())
        .collect();
    all.sort_unstable_by_key(|config| config.name);
    all
});

/// The configs without a table of their own, by name.
const OTHER_CONFIGS: &[BrokerConfig] = &[
    setting(
        "advertised.listeners",
        LIST,
        "kafka.advertised_listeners",
        |options| endpoints(options, |one| one.advertise.to_string()),
        "The hosts and ports advertised to clients.",
    ),
    setting(
        "auto.create.topics.enable",
        BOOLEAN,
        "kafka.auto_create_topics",
        |options| options.auto_create_topics.to_string(),
        "Whether a Metadata request creates a missing topic.",
    ),
    setting(
        "broker.id",
        INT,
        "node.id",
        |options| options.node_id.to_string(),
        "The id of this node.",
    ),
    setting(
        "broker.rack",
        STRING,
        "node.zone",
        |options| options.az.0.clone(),
        "The zone of this node.",
    ),
    setting(
        "connections.max.idle.ms",
        LONG,
        "kafka.connections_max_idle",
        |options| options.edge.idle_max.as_millis().to_string(),
        "The time after which an idle connection is closed.",
    ),
    setting(
        "default.replication.factor",
        INT,
        "kafka.default_replication_factor",
        |options| options.default_replication_factor.to_string(),
        "The replication factor reported for topics created without one.",
    ),
    fixed("delete.topic.enable", BOOLEAN, "true", "Topics can be deleted."),
    fixed(
        "group.consumer.assignors",
        LIST,
        "uniform,range",
        "The assignors of the consumer protocol.",
    ),
    setting(
        "group.consumer.heartbeat.interval.ms",
        INT,
        "consumer_groups.heartbeat_interval",
        |options| options.groups.consumers.heartbeat_interval.as_millis().to_string(),
        "The interval between heartbeats of the consumer protocol.",
    ),
    fixed(
        "group.consumer.max.assignment.interval.ms",
        INT,
        "15000",
        "The maximum assignment interval that a group may set.",
    ),
    setting(
        "group.consumer.max.heartbeat.interval.ms",
        INT,
        "consumer_groups.heartbeat_interval_max",
        |options| options.groups.consumers.heartbeat_interval_max.as_millis().to_string(),
        "The maximum heartbeat interval that a group may set.",
    ),
    setting(
        "group.consumer.max.session.timeout.ms",
        INT,
        "consumer_groups.session_timeout_max",
        |options| options.groups.consumers.session_timeout_max.as_millis().to_string(),
        "The maximum session timeout that a group may set.",
    ),
    setting(
        "group.consumer.max.size",
        INT,
        "groups.members_max",
        |options| options.groups.members_max.to_string(),
        "The maximum number of members in a group that uses the consumer protocol.",
    ),
    setting(
        "group.consumer.migration.policy",
        STRING,
        "consumer_groups.migration_policy",
        |options| options.groups.consumers.migration.name().to_owned(),
        "Whether a group with members can change its protocol.",
    ),
    fixed(
        "group.consumer.min.assignment.interval.ms",
        INT,
        "0",
        "The minimum assignment interval that a group may set.",
    ),
    setting(
        "group.consumer.min.heartbeat.interval.ms",
        INT,
        "consumer_groups.heartbeat_interval_min",
        |options| options.groups.consumers.heartbeat_interval_min.as_millis().to_string(),
        "The minimum heartbeat interval that a group may set.",
    ),
    setting(
        "group.consumer.min.session.timeout.ms",
        INT,
        "consumer_groups.session_timeout_min",
        |options| options.groups.consumers.session_timeout_min.as_millis().to_string(),
        "The minimum session timeout that a group may set.",
    ),
    setting(
        "group.consumer.session.timeout.ms",
        INT,
        "consumer_groups.session_timeout",
        |options| options.groups.consumers.session_timeout.as_millis().to_string(),
        "The time without a heartbeat after which a member that uses the consumer protocol is \
         removed.",
    ),
    of_level(
        "group.coordinator.rebalance.protocols",
        LIST,
        |level| match level {
            _ if level < CONSUMER_GROUPS_FROM => "classic",
            _ if level < STREAMS_GROUPS_FROM => "classic,consumer",
            _ => "classic,consumer,streams",
        },
        "The supported group protocols.",
    ),
    setting(
        "group.initial.rebalance.delay.ms",
        INT,
        "kafka.group_initial_rebalance_delay",
        |options| options.groups.initial_rebalance_delay.as_millis().to_string(),
        "How long the first rebalance of an empty group waits for more members.",
    ),
    setting(
        "group.max.session.timeout.ms",
        INT,
        "groups.session_timeout_max",
        |options| options.groups.session_timeout_max.as_millis().to_string(),
        "The longest session timeout that a member of the classic protocol may choose.",
    ),
    setting(
        "group.max.size",
        INT,
        "groups.members_max",
        |options| options.groups.members_max.to_string(),
        "The maximum number of members in a group that uses the classic protocol.",
    ),
    setting(
        "group.min.session.timeout.ms",
        INT,
        "groups.session_timeout_min",
        |options| options.groups.session_timeout_min.as_millis().to_string(),
        "The shortest session timeout that a member of the classic protocol may choose.",
    ),
    of_level(
        "inter.broker.protocol.version",
        STRING,
        metadata_version_name,
        "Old tools derive the cluster's version from it. The feature level determines it.",
    ),
    setting(
        "listeners",
        LIST,
        "kafka.listeners",
        |options| endpoints(options, |one| one.listen.to_string()),
        "The addresses that the broker listens on.",
    ),
    fixed("log.cleaner.enable", BOOLEAN, "true", "Compactors run key compaction."),
    setting(
        "log.dirs",
        STRING,
        "object_store.url",
        |options| options.log_dir.clone(),
        "The object store that holds the records, shared by all brokers.",
    ),
    fixed("log.retention.hours", INT, "168", "Kafka's default of log.retention.ms, in hours."),
    fixed("log.retention.minutes", INT, "", "See log.retention.ms."),
    setting(
        "max.connection.creation.rate",
        INT,
        "kafka.connections_rate",
        |options| match options.edge.connections_rate {
            0 => i32::MAX.to_string(),
            rate => rate.to_string(),
        },
        "The maximum number of new connections per second; the rest wait.",
    ),
    setting(
        "max.connections",
        INT,
        "kafka.connections_max",
        |options| options.edge.connections_max.to_string(),
        "The maximum number of client connections.",
    ),
    setting(
        "max.connections.per.ip",
        INT,
        "kafka.connections_per_address",
        |options| options.edge.connections_per_address_max.to_string(),
        "The maximum number of connections from one address.",
    ),
    fixed(
        "max.connections.per.ip.overrides",
        STRING,
        "",
        "Per-address overrides are not supported.",
    ),
    setting(
        "max.incremental.fetch.session.cache.slots",
        INT,
        "fetch.sessions_max",
        |options| options.edge.fetch_sessions_max.to_string(),
        "The maximum number of fetch sessions.",
    ),
    setting(
        "node.id",
        INT,
        "node.id",
        |options| options.node_id.to_string(),
        "The id of this node.",
    ),
    setting(
        "num.partitions",
        INT,
        "kafka.num_partitions",
        |options| options.num_partitions.to_string(),
        "The default number of partitions for a new topic.",
    ),
    fixed(
        "offset.metadata.max.bytes",
        INT,
        "4096",
        "The maximum size of the metadata of a committed offset.",
    ),
    fixed(
        "offsets.retention.check.interval.ms",
        LONG,
        "600000",
        "The interval between checks for expired offsets.",
    ),
    setting(
        "offsets.retention.minutes",
        INT,
        "kafka.offsets_retention",
        |options| (options.groups.offsets_retention.as_secs() / 60).to_string(),
        "How long unused committed offsets are kept.",
    ),
    fixed("offsets.topic.compression.codec", INT, "0", "The control plane keeps the offsets."),
    fixed(
        "offsets.topic.num.partitions",
        INT,
        "50",
        "The control plane keeps the offsets; `__consumer_offsets` only shows them.",
    ),
    fixed("offsets.topic.replication.factor", SHORT, "3", "The control plane keeps the offsets."),
    fixed("offsets.topic.segment.bytes", INT, "104857600", "The control plane keeps the offsets."),
    setting(
        ADMIN_LISTEN_CONFIG,
        STRING,
        "admin.listen",
        |options| options.admin.map(|address| address.to_string()).unwrap_or_default(),
        "The address of the admin listener; `ottla --bootstrap` discovers it here.",
    ),
    live(ClusterTopic::EVENTS_ENABLE, BOOLEAN, "false", "Writes changes to `__ottla_events`."),
    live(
        InlineConfigs::BROKER_RATE,
        LONG,
        "2097152",
        "The inline budget of each broker. Further batches go into objects.",
    ),
    live(
        InlineConfigs::CLUSTER_RATE,
        LONG,
        "6291456",
        "The inline budget of all brokers together. A new cluster stores a higher one for both, by the memory of its controllers.",
    ),
    live(
        InlineConfigs::ENABLE,
        BOOLEAN,
        "false",
        "Lets small batches become durable in the controllers' Raft log, without an upload. \
         A new cluster sets it.",
    ),
    live(
        MergeConfigs::LARGE_FROM,
        LONG,
        "17592186044416",
        "The size of a large cluster. Large objects and index objects keep its metadata small, from a sixteenth of this on.",
    ),
    live("ottla.merge.paused", BOOLEAN, "false", "Pauses the merge of objects on all compactors."),
    live(
        MergeConfigs::PURGE_DEADLINE,
        LONG,
        "86400000",
        "The time within which deleted, expired and compacted records leave the bucket.",
    ),
    setting(
        "ottla.registry.listen",
        STRING,
        "registry.listen",
        |options| options.registry.map(|address| address.to_string()).unwrap_or_default(),
        "The address of the schema registry; `ottla schema` discovers it here.",
    ),
    live(
        "ottla.sweep.paused",
        BOOLEAN,
        "false",
        "Pauses the sweep (the deletion of unused objects) on all compactors.",
    ),
    fixed(
        "process.roles",
        LIST,
        "broker",
        "Always broker; the setting node.roles has the node's actual roles.",
    ),
    fixed(
        "producer.id.expiration.ms",
        INT,
        "86400000",
        "The time after which an idle producer id is forgotten.",
    ),
    fixed("quota.window.num", INT, "11", "Applies to Kafka's measurement of quotas."),
    fixed("quota.window.size.seconds", INT, "1", "Applies to Kafka's measurement of quotas."),
    fixed("telemetry.max.bytes", INT, "1048576", "The maximum size of a client's metrics push."),
    live(
        TransactionConfigs::TIMEOUT_MAX,
        INT,
        "900000",
        "The longest `transaction.timeout.ms` that a producer may choose.",
    ),
    live(
        TransactionConfigs::ID_EXPIRATION,
        INT,
        "604800000",
        "How long a transactional id without a transaction is kept.",
    ),
];

/// The listeners, as Kafka writes them.
fn endpoints(options: &BrokerOptions, address: fn(&ListenerOptions) -> String) -> String {
    let listeners = options.listeners.iter();
    let shown: Vec<String> =
        listeners.map(|one| format!("{}://{}", one.name, address(one))).collect();
    shown.join(",")
}

#[cfg(test)]
mod tests {
    use ottla_control_api::pause_config;
    use ottla_model::{FeatureLevel, JobId};

    use super::super::config::ConfigOrigin;
    use super::*;

    #[test]
    fn every_default_of_a_topic_config_is_there_and_no_name_is_there_twice() {
        assert!(OTHER_CONFIGS.is_sorted_by_key(|config| config.name));
        assert!(BROKER_CONFIGS.windows(2).all(|pair| pair[0].name < pair[1].name));
        assert_eq!(
            BROKER_CONFIGS.len(),
            OTHER_CONFIGS.len()
                + ACCEPTED_CONFIGS.len()
                + SECURITY_CONFIGS.len()
                + STREAMS_CONFIGS.len()
                + CAPACITY_CONFIGS.len()
                + TopicDefaults::NAMES.len()
                + of_share_groups().count()
        );
    }

    #[test]
    fn live_configs_have_the_names_and_defaults_that_their_readers_know() {
        let live =
            OTHER_CONFIGS.iter().filter(|config| matches!(config.origin, ConfigOrigin::Live(_)));
        let [merge, sweep] = [JobId::MERGE, JobId::SWEEP].map(pause_config);
        let jobs =
            [Some(MergeConfigs::LARGE_FROM), merge, Some(MergeConfigs::PURGE_DEADLINE), sweep];
        let inline =
            [InlineConfigs::BROKER_RATE, InlineConfigs::CLUSTER_RATE, InlineConfigs::ENABLE];
        let first = [ClusterTopic::EVENTS_ENABLE].into_iter().chain(inline);
        let names = first
            .map(Some)
            .chain(jobs)
            .chain([TransactionConfigs::TIMEOUT_MAX, TransactionConfigs::ID_EXPIRATION].map(Some));
        assert!(live.clone().map(|config| Some(config.name)).eq(names));
        let default = |config: &BrokerConfig| {
            (
                config.name.to_owned(),
                config.initial_value(&BrokerOptions::default(), FeatureLevel(0)),
            )
        };
        let all_set = [(super::super::entity(""), live.map(default).collect())].into();
        assert_eq!(InlineConfigs::new(&all_set), InlineConfigs::DEFAULT);
        assert_eq!(MergeConfigs::new(&all_set), MergeConfigs::DEFAULT);
        assert_eq!(TransactionConfigs::new(&all_set), TransactionConfigs::DEFAULT);
    }

    #[test]
    fn version_and_protocols_follow_from_the_feature_level() {
        let shown = |level| {
            let names = ["inter.broker.protocol.version", "group.coordinator.rebalance.protocols"];
            names.map(|name| {
                let config = BROKER_CONFIGS.iter().find(|config| config.name == name).unwrap();
                config.initial_value(&BrokerOptions::default(), FeatureLevel(level))
            })
        };
        assert_eq!(shown(4), ["3.9-IV0", "classic"]);
        assert_eq!(shown(5), ["4.1-IV1", "classic,consumer"]);
        assert_eq!(shown(15)[1], "classic,consumer,streams");
    }
}

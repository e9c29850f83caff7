//! Questions about the configs of topics, brokers, groups and clients.

use std::fs;

use kafka_protocol::messages::alter_configs_request as alter;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request as incremental;
use kafka_protocol::messages::{
    AlterConfigsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest,
};
use ottla_tests::root;

use super::case::{Case, TOPIC, case, text};

/// Kafka's numbers of resource types.
pub const OF_TOPIC: i8 = 2;
const OF_BROKER: i8 = 4;
const OF_CLIENT_METRICS: i8 = 16;
const OF_GROUP: i8 = 32;

/// The configs of a group of consumers.
const OF_CONSUMERS: [&str; 3] = [
    "consumer.session.timeout.ms",
    "consumer.heartbeat.interval.ms",
    "consumer.assignment.interval.ms",
];

/// The configs of a Streams group, but for the delay that the test sets.
const OF_STREAMS: [&str; 9] = [
    "streams.acceptable.recovery.lag",
    "streams.assignment.interval.ms",
    "streams.assignor.name",
    "streams.heartbeat.interval.ms",
    "streams.num.standby.replicas",
    "streams.num.warmup.replicas",
    "streams.rack.aware.assignment.tags",
    "streams.session.timeout.ms",
    "streams.task.offset.interval.ms",
];

/// The configs of a broker that each server gets from its test: addresses, folders, and those of a small cluster.
const OF_THE_TEST: [&str; 9] = [
    "advertised.listeners",
    "broker.id",
    "default.replication.factor",
    "listeners",
    "log.dirs",
    "min.insync.replicas",
    "node.id",
    "offsets.topic.replication.factor",
    "process.roles",
];

/// The beginnings of the configs that show Ottla's own settings of security. Kafka's defaults describe those of Java,
/// and it shows those of its authorizer only when it has one.
const OF_SECURITY: [&str; 5] =
    ["allow.everyone.", "listener.security.", "sasl.enabled.", "ssl.", "super.users"];

/// The other configs of a broker that Ottla shows. It has no more: the page says so.
fn of_brokers(page: &str) -> Vec<&str> {
    page.lines()
        .filter_map(|row| row.strip_prefix("| `")?.split('`').next())
        .filter(|name| !OF_THE_TEST.contains(name))
        .filter(|name| !OF_SECURITY.iter().any(|beginning| name.starts_with(beginning)))
        .collect()
}

/// All questions of this file.
pub fn cases() -> Vec<Case> {
    [described_and_altered(), incremental_configs(), incremental_configs_of_clients()]
        .into_iter()
        .flatten()
        .collect()
}

fn describe(kind: i8, name: &str, keys: Option<&[&str]>) -> DescribeConfigsRequest {
    let keys = keys.map(|keys| keys.iter().map(|key| text(key)).collect());
    let resource = DescribeConfigsResource::default().with_resource_type(kind);
    let resource = resource.with_resource_name(text(name)).with_configuration_keys(keys);
    DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_synonyms(false)
}

fn described_and_altered() -> Vec<Case> {
    let page = fs::read_to_string(root().join("docs/reference/broker-configs.md"))
        .expect("the checkout has its reference pages");
    let alter = |kind, name: &str, config: &str, value: Option<&str>| {
        let config =
            alter::AlterableConfig::default().with_name(text(config)).with_value(value.map(text));
        let resource = alter::AlterConfigsResource::default().with_resource_type(kind);
        let resource = resource.with_resource_name(text(name)).with_configs(vec![config]);
        AlterConfigsRequest::default().with_resources(vec![resource]).with_validate_only(true)
    };
    vec![
        case("a topic", describe(OF_TOPIC, TOPIC, None)).varied(),
        case("some of a topic", describe(OF_TOPIC, TOPIC, Some(&["retention.ms", "unknown"]))),
        case("a missing topic", describe(OF_TOPIC, "missing", None)),
        case("an invalid topic", describe(OF_TOPIC, "a b", None)),
        case("a broker", describe(OF_BROKER, "1", Some(&of_brokers(&page)))),
        case("an unknown broker", describe(OF_BROKER, "77", None)),
        case("a broker without a number", describe(OF_BROKER, "one", None)),
        case("all brokers", describe(OF_BROKER, "", None)),
        case("client metrics", describe(OF_CLIENT_METRICS, "missing", None)),
        case("client metrics without a name", describe(OF_CLIENT_METRICS, "", None)),
        case("an unknown type", describe(99, "x", None)),
        case("some of a group", describe(OF_GROUP, "readers", Some(&OF_CONSUMERS))),
        case("some of a Streams group", describe(OF_GROUP, "readers", Some(&OF_STREAMS))),
        case("a group without a name", describe(OF_GROUP, "", Some(&OF_CONSUMERS))),
        case("of a topic", alter(OF_TOPIC, TOPIC, "retention.ms", Some("60000"))).varied(),
        case("of a missing topic", alter(OF_TOPIC, "missing", "retention.ms", Some("60000"))),
        case("an unknown one", alter(OF_TOPIC, TOPIC, "retention", Some("60000"))),
        case("an invalid value", alter(OF_TOPIC, TOPIC, "retention.ms", Some("-5"))),
        case("without a value", alter(OF_TOPIC, TOPIC, "retention.ms", None)),
        case("of an unknown type", alter(99, "x", "retention.ms", Some("1"))),
    ]
}

/// Kafka's numbers of operations on a config.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;

fn incremental(
    kind: i8,
    name: &str,
    changes: &[(i8, &str, Option<&str>)],
) -> IncrementalAlterConfigsRequest {
    let config = |(operation, name, value): &(i8, &str, Option<&str>)| {
        let config = incremental::AlterableConfig::default().with_name(text(name));
        config.with_config_operation(*operation).with_value(value.map(text))
    };
    let resource = incremental::AlterConfigsResource::default().with_resource_type(kind);
    let resource = resource.with_resource_name(text(name));
    let resource = resource.with_configs(changes.iter().map(config).collect());
    IncrementalAlterConfigsRequest::default()
        .with_resources(vec![resource])
        .with_validate_only(true)
}

fn incremental_configs() -> Vec<Case> {
    let change = incremental;
    vec![
        case("set", change(OF_TOPIC, TOPIC, &[(SET, "retention.ms", Some("60000"))])).varied(),
        case("set without a value", change(OF_TOPIC, TOPIC, &[(SET, "retention.ms", None)])),
        case("delete", change(OF_TOPIC, TOPIC, &[(DELETE, "retention.ms", None)])),
        case("append", change(OF_TOPIC, TOPIC, &[(APPEND, "cleanup.policy", Some("compact"))])),
        case("append to a number", change(OF_TOPIC, TOPIC, &[(APPEND, "retention.ms", Some("1"))])),
        case("an unknown config", change(OF_TOPIC, TOPIC, &[(SET, "retention", Some("1"))])),
        case(
            "a config twice",
            change(
                OF_TOPIC,
                TOPIC,
                &[(SET, "retention.ms", Some("1")), (DELETE, "retention.ms", None)],
            ),
        ),
        case("a missing topic", change(OF_TOPIC, "missing", &[(SET, "retention.ms", Some("1"))])),
        case("a broker", change(OF_BROKER, "1", &[(SET, "num.io.threads", Some("9"))])),
        case("a fixed config of a broker", change(OF_BROKER, "1", &[(SET, "node.id", Some("9"))])),
        case(
            "a broker without a number",
            change(OF_BROKER, "one", &[(SET, "num.io.threads", Some("9"))]),
        ),
    ]
}

fn incremental_configs_of_clients() -> Vec<Case> {
    let change = incremental;
    vec![
        case("client metrics", change(OF_CLIENT_METRICS, "all", &[(SET, "metrics", Some("*"))])),
        case(
            "client metrics without a name",
            change(OF_CLIENT_METRICS, "", &[(SET, "metrics", Some("*"))]),
        ),
        case(
            "an unknown config of client metrics",
            change(OF_CLIENT_METRICS, "all", &[(SET, "interval", Some("1000"))]),
        ),
        case(
            "a short interval of client metrics",
            change(OF_CLIENT_METRICS, "all", &[(SET, "interval.ms", Some("1"))]),
        ),
        case(
            "a malformed interval of client metrics",
            change(OF_CLIENT_METRICS, "all", &[(SET, "interval.ms", Some("soon"))]),
        ),
        case(
            "unknown clients of client metrics",
            change(OF_CLIENT_METRICS, "all", &[(SET, "match", Some("client=x"))]),
        ),
        case("a group", change(OF_GROUP, "readers", &[(SET, OF_CONSUMERS[0], Some("50000"))])),
        case(
            "a group beyond the bounds",
            change(OF_GROUP, "readers", &[(SET, OF_CONSUMERS[0], Some("10000"))]),
        ),
        case(
            "a group without a number",
            change(OF_GROUP, "readers", &[(SET, OF_CONSUMERS[0], Some("45s"))]),
        ),
        case("an unknown config of a group", change(OF_GROUP, "readers", &[(SET, "x", Some("1"))])),
        case(
            "a default of a group",
            change(OF_GROUP, "readers", &[(DELETE, OF_CONSUMERS[0], None)]),
        ),
        case(
            "a group without a name",
            change(OF_GROUP, "", &[(SET, OF_CONSUMERS[0], Some("50000"))]),
        ),
    ]
}

/// Configs are set for one broker and for all, and described with their synonyms.
pub fn of_one_broker() -> Vec<Case> {
    const KERBEROS: &str = "sasl.kerberos.min.time.before.relogin";
    const BACKOFF: &str = "log.cleaner.backoff.ms";
    let check = |broker, name, value| incremental(OF_BROKER, broker, &[(SET, name, Some(value))]);
    let set = |broker, name, value| check(broker, name, value).with_validate_only(false);
    let shown = |broker| {
        describe(OF_BROKER, broker, Some(&[KERBEROS, BACKOFF])).with_include_synonyms(true)
    };
    let delete = incremental(OF_BROKER, "1", &[(DELETE, BACKOFF, None)]).with_validate_only(false);
    vec![
        case("Kerberos for a broker", set("1", KERBEROS, "58000")),
        case("Kerberos for all brokers", check("", KERBEROS, "58000")),
        case("a config of all brokers", set("", BACKOFF, "16000")),
        case("the same for one broker", set("1", BACKOFF, "17000")),
        case("changed ones of a broker", shown("1")).after_change(),
        case("changed ones of all brokers", shown("")).after_change(),
        case("a deletion for one broker", delete),
        case("a deleted one of a broker", shown("1")).after_change(),
        case("a malformed number of a broker", check("1", BACKOFF, "soon")),
        case("threads of a listener", check("1", "listener.name.outer.num.network.threads", "4")),
        case("a key store", check("1", "ssl.keystore.password", "secret")),
        case(
            "a key store of a listener",
            check("1", "listener.name.outer.ssl.keystore.type", "PEM"),
        ),
        case("connections of a broker", check("1", "max.connections", "1000")),
        case("retention of a broker", check("1", "log.retention.ms", "60000")),
        case("a config of a plug-in", check("1", "my.plugin.password", "secret")),
    ]
}

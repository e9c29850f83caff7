//! The configs that Kafka changes while a broker runs, and that have no effect here. Tools set them and find them again.
//!
//! Their values are stored in plain text and reach the audit log, so none is a secret. None names a protection that Ottla
//! has, such as TLS, logins or limits of connections: its owner would believe that the change applies.
//!
//! Source: Kafka's `DynamicBrokerConfig`.

use super::config::{BrokerConfig, accepted};
use crate::configs::values::{BOOLEAN, DOUBLE, INT, LIST, LONG, SHORT, STRING};

const ASSIGNMENTS: &str = "Assignments are recomputed immediately after each change.";
const CLEANER: &str = "Applies to Kafka's log cleaner.";
const COORDINATORS: &str = "Applies to the threads and buffers of Kafka's coordinators.";
const KERBEROS: &str = "Ottla has no Kerberos.";
const LEVEL: &str = "Only the topic config of this name has an effect.";
const LOGINS: &str = "Nodes do not log in to each other with SASL.";
const PLUGINS: &str = "Ottla loads no Java classes.";
const REPLICAS: &str = "Ottla has no replica traffic.";
const THREADS: &str = "The number of cores determines the number of threads.";
const TIERS: &str = "Applies to Kafka's tiered storage.";

pub(super) const ACCEPTED_CONFIGS: &[BrokerConfig] = &[
    accepted("background.threads", INT, "10", "Applies to Kafka's background threads."),
    accepted("compression.gzip.level", INT, "-1", LEVEL),
    accepted("compression.lz4.level", INT, "9", LEVEL),
    accepted("compression.zstd.level", INT, "3", LEVEL),
    accepted("config.providers", LIST, "", PLUGINS),
    accepted("cordoned.log.dirs", LIST, "", "Ottla has no log directories to place partitions in."),
    accepted("follower.fetch.last.tiered.offset.enable", BOOLEAN, "false", TIERS),
    accepted("follower.replication.throttled.rate", LONG, "9223372036854775807", REPLICAS),
    accepted("group.consumer.assignment.interval.ms", INT, "1000", ASSIGNMENTS),
    accepted("group.consumer.assignor.offload.enable", BOOLEAN, "true", COORDINATORS),
    accepted("group.coordinator.cached.buffer.max.bytes", INT, "1048588", COORDINATORS),
    accepted("group.share.assignor.offload.enable", BOOLEAN, "true", COORDINATORS),
    accepted("group.streams.assignment.interval.ms", INT, "1000", ASSIGNMENTS),
    accepted("group.streams.assignor.offload.enable", BOOLEAN, "true", COORDINATORS),
    accepted("leader.replication.throttled.rate", LONG, "9223372036854775807", REPLICAS),
    accepted("log.cleaner.backoff.ms", LONG, "15000", CLEANER),
    accepted("log.cleaner.dedupe.buffer.size", LONG, "134217728", CLEANER),
    accepted("log.cleaner.io.buffer.load.factor", DOUBLE, "0.9", CLEANER),
    accepted("log.cleaner.io.buffer.size", INT, "524288", CLEANER),
    accepted("log.cleaner.io.max.bytes.per.second", DOUBLE, "1.7976931348623157E308", CLEANER),
    accepted("log.cleaner.threads", INT, "1", CLEANER),
    accepted("log.local.retention.bytes", LONG, "-2", TIERS),
    accepted("log.local.retention.ms", LONG, "-2", TIERS),
    accepted("log.remote.copy.lag.bytes", LONG, "-1", TIERS),
    accepted("log.remote.copy.lag.ms", LONG, "0", TIERS),
    accepted("metric.reporters", LIST, "org.apache.kafka.common.metrics.JmxReporter", PLUGINS),
    accepted("num.io.threads", INT, "8", THREADS),
    accepted("num.network.threads", INT, "3", THREADS),
    accepted("num.recovery.threads.per.data.dir", INT, "2", "A broker has no logs to recover."),
    accepted("num.replica.fetchers", INT, "1", REPLICAS),
    accepted("remote.fetch.max.wait.ms", INT, "500", TIERS),
    accepted("remote.list.offsets.request.timeout.ms", LONG, "30000", TIERS),
    accepted("remote.log.index.file.cache.total.size.bytes", LONG, "1073741824", TIERS),
    accepted("remote.log.manager.copier.thread.pool.size", INT, "10", TIERS),
    accepted("remote.log.manager.copy.max.bytes.per.second", LONG, "9223372036854775807", TIERS),
    accepted("remote.log.manager.expiration.thread.pool.size", INT, "10", TIERS),
    accepted("remote.log.manager.fetch.max.bytes.per.second", LONG, "9223372036854775807", TIERS),
    accepted("remote.log.manager.follower.thread.pool.size", INT, "2", TIERS),
    accepted("remote.log.reader.threads", INT, "10", TIERS),
    accepted(
        "replica.alter.log.dirs.io.max.bytes.per.second",
        LONG,
        "9223372036854775807",
        "Ottla has no log directories to move data between.",
    ),
    accepted("sasl.kerberos.kinit.cmd", STRING, "/usr/bin/kinit", KERBEROS),
    accepted("sasl.kerberos.min.time.before.relogin", LONG, "60000", KERBEROS),
    accepted("sasl.kerberos.principal.to.local.rules", LIST, "DEFAULT", KERBEROS),
    accepted("sasl.kerberos.service.name", STRING, "", KERBEROS),
    accepted("sasl.kerberos.ticket.renew.jitter", DOUBLE, "0.05", KERBEROS),
    accepted("sasl.kerberos.ticket.renew.window.factor", DOUBLE, "0.8", KERBEROS),
    accepted("sasl.login.refresh.buffer.seconds", SHORT, "300", LOGINS),
    accepted("sasl.login.refresh.min.period.seconds", SHORT, "60", LOGINS),
    accepted("sasl.login.refresh.window.factor", DOUBLE, "0.8", LOGINS),
    accepted("sasl.login.refresh.window.jitter", DOUBLE, "0.05", LOGINS),
    accepted("share.coordinator.cached.buffer.max.bytes", INT, "1048588", COORDINATORS),
    accepted(
        "transaction.partition.verification.enable",
        BOOLEAN,
        "true",
        "Every commit of a transactional batch checks its transaction.",
    ),
];

/// The config behind the prefix of a listener, as in `listener.name.external.num.network.threads`.
pub(super) fn of_listener(name: &str) -> Option<&str> {
    let (_listener, config) = name.strip_prefix("listener.name.")?.split_once('.')?;
    Some(config)
}

/// Whether Kafka refuses a config for all brokers together.
pub(super) fn needs_broker_id(config: &str) -> bool {
    config.starts_with("sasl.") || config == "cordoned.log.dirs"
}

/// Whether a listener can have a value of its own.
pub(super) fn is_for_listeners(config: &str) -> bool {
    config.starts_with("sasl.") || config == "num.network.threads"
}

/// Whether a config is the size of a thread pool, which Kafka does not let shrink to nothing.
pub(super) fn is_thread_count(config: &str) -> bool {
    config.contains(".thread") || config == "num.replica.fetchers"
}

/// Whether a value has a type.
pub(super) fn has_type(value: &str, value_type: i8) -> bool {
    let value = value.trim();
    match value_type {
        BOOLEAN => value.eq_ignore_ascii_case("true") || value.eq_ignore_ascii_case("false"),
        SHORT => value.parse::<i16>().is_ok(),
        INT => value.parse::<i32>().is_ok(),
        LONG => value.parse::<i64>().is_ok(),
        DOUBLE => value.parse::<f64>().is_ok(),
        _ => true,
    }
}

//! The client libraries that a refusal does not harm.
//!
//! NOT_LEADER_OR_FOLLOWER is the only way to move a producer at once, but any broker can store any batch. So a broker
//! refuses only a producer that is known to follow, and an unknown one is served. A library is recognised by its name
//! in ApiVersions (KIP-511) and by its version of Produce. The client id is the application's choice, and never counts.
//!
//! | Library | Name | Produce | After a refusal |
//! | --- | --- | --- | --- |
//! | Java, librdkafka, franz-go, Sarama, kafka-python 3 | yes | any | resends the refused batches to their new leaders |
//! | @platformatic/kafka | on one connection | 11 | resends the whole request, also its stored batches; follows only once |
//! | KafkaJS | no | 7 | skips brokers that have answered the same `send`, and so loses records |
//! | kafka-go | no | 8 | repeats at the same broker until its periodic refresh, and may give up |
//! | kafka-python before 2.2 | from 2.1 | up to 8 | does not retry by default |
//! | aiokafka, rskafka | no | 7, 3 | follow, but look like the three before |
//!
//! Consumers follow, except that of @platformatic/kafka. It repeats a refused Fetch at the same broker, and fails once
//! Metadata lacks that broker, or when two of its fetches share a session. It moves with its periodic refresh, between
//! two fetches.
//!
//! Sources: KafkaJS's `producer/sendMessages.js`, @platformatic/kafka's `producer.js` and `consumer.js`, kafka-go's
//! `writer.go`.

use std::ops::RangeInclusive;

use ottla_model::{FeatureLevel, LEADER_EPOCH, LeaderEpoch};

use crate::caller::Software;

/// The Java client's name for itself.
pub const JAVA_CLIENT: &str = "apache-kafka-java";
const KAFKA_PYTHON: &str = "kafka-python";

/// The first flexible version of Produce. No library that loses refused records speaks it.
const FOLLOWS_FROM: i16 = 9;
/// The versions of Produce that the releases of KafkaJS use with record batches, but for rskafka's.
const OF_KAFKAJS: RangeInclusive<i16> = 4..=7;

/// The first release of librdkafka that drops the brokers that Metadata lacks.
const DROPS_BROKERS_FROM: (u32, u32, u32) = (2, 10, 0);

/// The refusals that a producer follows without a loss, a duplicate or an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FollowedRefusals {
    /// None. It is refused only by a broker that cannot store its records.
    Never,
    /// Those of all partitions of a request.
    WholeRequests,
    /// Those of single partitions, too.
    Partitions,
}

impl FollowedRefusals {
    /// Those of the sender of a Produce. With `acks` 0 it gets no response that could say so.
    pub fn of(software: &Software, version: i16, acks: i16) -> Self {
        let is_known = match &*software.name {
            JAVA_CLIENT | "kgo" | "sarama" => true,
            KAFKA_PYTHON => version >= FOLLOWS_FROM,
            name => is_librdkafka(name),
        };
        match version {
            _ if acks == 0 => Self::Never,
            _ if is_known => Self::Partitions,
            FOLLOWS_FROM.. => Self::WholeRequests,
            _ => Self::Never,
        }
    }
}

/// Whether a library uses the sequences of a refused batch again, or begins a new epoch. Java also sends the parts of a
/// large batch under its sequences, while later batches are in flight.
pub(crate) fn takes_sequences_back(software: &Software) -> bool {
    matches!(&*software.name, JAVA_CLIENT | KAFKA_PYTHON | "kgo") || is_librdkafka(&software.name)
}

/// Its wrappers have names of their own.
pub fn is_librdkafka(name: &str) -> bool {
    name.contains("rdkafka") || name.starts_with("confluent-kafka")
}

/// The version of a client's librdkafka. Wrappers append it to their own version, or report only it.
fn librdkafka_version(software: &Software) -> Option<(u32, u32, u32)> {
    let version = match software.version.rsplit_once("rdkafka-") {
        Some((_, appended)) => appended,
        None if is_librdkafka(&software.name) => &software.version,
        None => return None,
    };
    version_numbers(version)
}

/// Major, minor and patch version. The last may be missing, or have a suffix.
fn version_numbers(version: &str) -> Option<(u32, u32, u32)> {
    let mut numbers =
        version.trim_start_matches('v').split(['.', '-']).map(|part| part.parse().ok());
    Some((numbers.next()??, numbers.next()??, numbers.next().flatten().unwrap_or(0)))
}

/// The defect of a library's version that an upgrade repairs, from `docs/clients.md`.
pub(crate) fn known_defect(software: &Software, level: FeatureLevel) -> Option<&'static str> {
    match librdkafka_version(software) {
        Some((2, 1 | 2, _)) => Some(
            "a consumer can reset its offsets when brokers change; use librdkafka 2.3.0 or later",
        ),
        Some(version) if ((2, 4, 0)..=(2, 6, 1)).contains(&version) && level < FeatureLevel(9) => {
            Some("it stays with a stopped broker; run `ottla cluster upgrade finalize`")
        }
        _ if needs_previous_coordinator(software)
            && version_numbers(&software.version)? <= (2, 0, 1) =>
        {
            Some("a consumer fails when its coordinator moves; use 2.2.3 or later")
        }
        _ => None,
    }
}

/// The offset that a client gets with UNSTABLE_OFFSET_COMMIT. To librdkafka, −1000 means "ask for the committed offset"
/// (`RD_KAFKA_OFFSET_STORED`).
pub fn unstable_offset(software: &Software) -> i64 {
    let is_wrapper = software.version.contains("rdkafka-");
    if is_wrapper || is_librdkafka(&software.name) { -1_000 } else { -1 }
}

/// The leader epoch of the records and offsets that a client reads.
///
/// librdkafka can deadlock when it drops a broker at which it waits to validate a position
/// (<https://github.com/confluentinc/librdkafka/issues/5476>). It does not validate a position without an epoch.
pub fn record_epoch(software: &Software) -> LeaderEpoch {
    match librdkafka_version(software) {
        Some(version) if version >= DROPS_BROKERS_FROM => LeaderEpoch::NONE,
        _ => LEADER_EPOCH,
    }
}

/// Whether a client forgets its bootstrap address. Java before 4.0 never returns to it, and librdkafka from 2.10 can take
/// five minutes. Other libraries get no fallback: their tools would count the groups of the broker behind it twice.
pub fn needs_fallback(software: &Software) -> bool {
    &*software.name == JAVA_CLIENT || is_librdkafka(&software.name)
}

/// Whether the sender of a Produce may be KafkaJS, whose connection must not close during a request.
pub fn may_be_kafkajs(software: &Software, version: i16, acks: i16) -> bool {
    acks != 0 && software.name.is_empty() && OF_KAFKAJS.contains(&version)
}

/// Whether a batch is from KafkaJS without idempotence. Other libraries have the epoch −1 there.
pub fn is_plain_kafkajs_batch(batch: &[u8]) -> bool {
    let header = ottla_wire::batch::parse_head(batch);
    header.is_ok_and(|header| (header.producer_id, header.producer_epoch) == (-1, 0))
}

/// Whether a consumer ignores a preferred read replica that is not among the partition's replicas.
pub(crate) fn reads_only_from_replicas(software: &Software) -> bool {
    matches!(&*software.name, JAVA_CLIENT | KAFKA_PYTHON)
}

/// Whether a consumer looks for another coordinator only when the previous one says so, and so needs its address.
pub fn needs_previous_coordinator(software: &Software) -> bool {
    &*software.name == "platformatic-kafka"
}

#[cfg(test)]
mod tests {
    use super::FollowedRefusals::{Never, Partitions, WholeRequests};
    use super::*;

    #[test]
    fn defects_are_known_by_version_and_feature_level() {
        for (name, version, level, is_known) in [
            ("confluent-kafka-python", "2.10.0-rdkafka-2.2.0", 13, true),
            ("librdkafka", "2.3.0", 8, false),
            ("librdkafka", "2.6.1", 8, true),
            ("librdkafka", "2.6.1", 9, false),
            ("platformatic-kafka", "2.0.1", 13, true),
            ("platformatic-kafka", "2.15.0", 13, false),
            ("apache-kafka-java", "2.1.0", 13, false),
        ] {
            let software = Software { name: name.into(), version: version.into() };
            assert_eq!(
                known_defect(&software, FeatureLevel(level)).is_some(),
                is_known,
                "{name} {version}"
            );
        }
    }

    #[test]
    fn only_a_librdkafka_that_drops_brokers_reads_records_without_an_epoch() {
        for (name, version, epoch) in [
            ("librdkafka", "2.10.0", -1),
            ("librdkafka", "3.0.0-RC1", -1),
            ("librdkafka", "2.8.0", 1),
            ("librdkafka", "2", 1),
            ("librdkafka", "v2.5.0-rdkafka-ruby-v0.22.0-librdkafka-v2.11.1", -1),
            ("confluent-kafka-go", "2.12.0", -1),
            ("confluent-kafka-python", "2.16.1-rdkafka-2.16.1", -1),
            ("confluent-kafka-python", "2.10.0-rdkafka-2.2.0", 1),
            ("a-wrapper", "1.11.1-librdkafka-2.16.0", -1),
            ("apache-kafka-java", "4.3.1", 1),
            ("", "", 1),
        ] {
            let software = Software { name: name.into(), version: version.into() };
            assert_eq!(record_epoch(&software), LeaderEpoch(epoch), "{name} {version}");
        }
    }

    #[test]
    fn only_producers_that_are_known_to_follow_are_refused() {
        for (name, version, followed) in [
            ("apache-kafka-java", 8, Partitions),
            ("librdkafka", 7, Partitions),
            ("confluent-kafka-python", 10, Partitions),
            ("kgo", 13, Partitions),
            ("sarama", 7, Partitions),
            ("kafka-python", 9, Partitions),
            ("kafka-python", 8, Never),
            ("platformatic-kafka", 11, WholeRequests),
            ("", 11, WholeRequests),
            ("", 8, Never),
            ("new-library", 7, Never),
        ] {
            let software = Software { name: name.into(), version: "1.0".into() };
            assert_eq!(FollowedRefusals::of(&software, version, -1), followed, "{name} {version}");
            assert_eq!(FollowedRefusals::of(&software, version, 0), Never, "{name} without acks");
        }
    }
}

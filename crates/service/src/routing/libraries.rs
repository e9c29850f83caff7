//! The libraries of clients, and the treatment that each needs.
//!
//! `Library::of` is the one place that recognises a library, by its name and version in ApiVersions (KIP-511). The client id
//! is the application's choice, and never counts. Many wrappers rename librdkafka, so an unknown name gets every workaround
//! for that. None of them harms another library.
//!
//! # Refusals
//!
//! NOT_LEADER_OR_FOLLOWER is the only way to move a producer at once, but any broker can store any batch. So a broker
//! refuses only a producer that is known to follow, by its library or by its version of Produce.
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

/// The first flexible version of Produce. No library that loses refused records speaks it.
const FOLLOWS_FROM: i16 = 9;
/// The versions of Produce that the releases of KafkaJS use with record batches, but for rskafka's.
const OF_KAFKAJS: RangeInclusive<i16> = 4..=7;

/// The first release of librdkafka that knows brokers by their ids, and drops those that Metadata lacks.
const DROPS_BROKERS_FROM: Release = (2, 10, 0);

/// Major, minor and patch version.
type Release = (u32, u32, u32);

/// The library of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Library {
    Java,
    /// With its release, unless a wrapper hides that.
    Librdkafka(Option<Release>),
    FranzGo,
    Sarama,
    KafkaPython,
    Aiokafka,
    Platformatic,
    /// It has sent no name. librdkafka always sends one.
    Anonymous,
    /// It has another name.
    Unknown,
}

impl Library {
    fn of(Software { name, version }: &Software) -> Self {
        // Wrappers append the release to their own version.
        if let Some((_, appended)) = version.rsplit_once("rdkafka-") {
            return Self::Librdkafka(version_numbers(appended));
        }
        match &**name {
            "" => Self::Anonymous,
            JAVA_CLIENT => Self::Java,
            "kgo" => Self::FranzGo,
            "sarama" => Self::Sarama,
            "kafka-python" => Self::KafkaPython,
            "aiokafka" => Self::Aiokafka,
            "platformatic-kafka" => Self::Platformatic,
            "librdkafka"
            | "confluent-kafka-python"
            | "confluent-kafka-go"
            | "confluent-kafka-dotnet" => Self::Librdkafka(version_numbers(version)),
            _ if name.contains("rdkafka") || name.starts_with("confluent-kafka") => {
                Self::Librdkafka(None)
            }
            _ => Self::Unknown,
        }
    }
}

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
        let is_known = match Library::of(software) {
            Library::Java | Library::FranzGo | Library::Sarama | Library::Librdkafka(_) => true,
            Library::KafkaPython => version >= FOLLOWS_FROM,
            _ => false,
        };
        match version {
            _ if acks == 0 => Self::Never,
            _ if is_known => Self::Partitions,
            FOLLOWS_FROM.. => Self::WholeRequests,
            _ => Self::Never,
        }
    }
}

/// The newest API key that a library may see. kafka-python's `api_versions()` raises an error for one that it lacks.
pub fn newest_listed_key(software: &Software) -> Option<i16> {
    const DELETE_SHARE_GROUP_OFFSETS: i16 = 92;
    (Library::of(software) == Library::KafkaPython).then_some(DELETE_SHARE_GROUP_OFFSETS)
}

/// Whether a producer that is told the leader of a refused partition leaves its other partitions where they are.
pub(crate) fn skips_refresh_after_hint(software: &Software) -> bool {
    matches!(Library::of(software), Library::Librdkafka(_) | Library::FranzGo)
}

/// Whether a library uses the sequences of a refused batch again, or begins a new epoch. Java also sends the parts of a
/// large batch under its sequences, while later batches are in flight.
pub(crate) fn takes_sequences_back(software: &Software) -> bool {
    matches!(Library::of(software), Library::Java | Library::KafkaPython | Library::FranzGo)
        || may_be_librdkafka(software)
}

/// Whether a client gets the workarounds for librdkafka.
pub(crate) fn may_be_librdkafka(software: &Software) -> bool {
    matches!(Library::of(software), Library::Librdkafka(_) | Library::Unknown)
}

fn may_drop_brokers(software: &Software) -> bool {
    match Library::of(software) {
        Library::Librdkafka(release) => release.is_none_or(|release| release >= DROPS_BROKERS_FROM),
        library => library == Library::Unknown,
    }
}

/// Whether a client may open a connection to each [spare id](super::spare_ids). Before 2.10, librdkafka takes all ids at one address
/// for one broker.
pub fn gains_from_spare_ids(software: &Software) -> bool {
    may_drop_brokers(software)
}

/// Whether an idempotent producer may raise its epoch while batches of the old one are in flight.
///
/// Java has batches of a moved partition in flight at two brokers. If the refusal of an early batch as out of order
/// arrives behind its predecessor's acknowledgement, Java renumbers all of them in a new epoch. It resends such a batch
/// after a retriable error, but fails its records after INVALID_PRODUCER_EPOCH.
pub(crate) fn renumbers_batches_in_flight(software: &Software) -> bool {
    Library::of(software) == Library::Java
}

/// The settings with which a producer has enough bytes in flight for objects.
pub(crate) fn object_settings(software: &Software) -> &'static str {
    match Library::of(software) {
        Library::Java => "linger.ms=100, batch.size=1000000, buffer.memory=134217728",
        Library::Librdkafka(_) => "linger.ms=100",
        Library::FranzGo => "ProducerLinger(100 ms), MaxBufferedRecords(1000000)",
        Library::Sarama => "an AsyncProducer with Producer.Flush.Frequency=100ms",
        Library::KafkaPython => "linger_ms=100, batch_size=1000000",
        Library::Aiokafka => "linger_ms=100, max_batch_size=1000000",
        Library::Platformatic | Library::Anonymous | Library::Unknown => {
            "batches of 100 ms, and several sends in flight"
        }
    }
}

/// The release in a version. Its last number may be missing, or have a suffix.
fn version_numbers(version: &str) -> Option<Release> {
    let mut numbers =
        version.trim_start_matches('v').split(['.', '-']).map(|part| part.parse().ok());
    Some((numbers.next()??, numbers.next()??, numbers.next().flatten().unwrap_or(0)))
}

/// The defect of a library's version that an upgrade repairs, from `docs/clients.md`.
pub(crate) fn known_defect(software: &Software, level: FeatureLevel) -> Option<&'static str> {
    match Library::of(software) {
        Library::Librdkafka(Some((2, 1 | 2, _))) => Some(
            "a consumer can reset its offsets when brokers change; use librdkafka 2.3.0 or later",
        ),
        Library::Librdkafka(Some(version))
            if ((2, 4, 0)..=(2, 6, 1)).contains(&version) && level < FeatureLevel(9) =>
        {
            Some("it stays with a stopped broker; run `ottla cluster upgrade finalize`")
        }
        Library::Platformatic if version_numbers(&software.version)? <= (2, 0, 1) => {
            Some("a consumer fails when its coordinator moves; use 2.2.3 or later")
        }
        _ => None,
    }
}

/// The offset that a client gets with UNSTABLE_OFFSET_COMMIT. To librdkafka, −1000 means "ask for the committed offset"
/// (`RD_KAFKA_OFFSET_STORED`).
pub fn unstable_offset(software: &Software) -> i64 {
    if may_be_librdkafka(software) { -1_000 } else { -1 }
}

/// The leader epoch of the records and offsets that a client reads.
///
/// librdkafka can deadlock when it drops a broker at which it waits to validate a position
/// (<https://github.com/confluentinc/librdkafka/issues/5476>). It does not validate a position without an epoch.
pub fn record_epoch(software: &Software) -> LeaderEpoch {
    if may_drop_brokers(software) { LeaderEpoch::NONE } else { LEADER_EPOCH }
}

/// Whether a client forgets its bootstrap address. Java before 4.0 never returns to it, and librdkafka from 2.10 can take
/// five minutes. Other known libraries get no fallback: their tools would count the groups of the broker behind it twice.
pub fn needs_fallback(software: &Software) -> bool {
    Library::of(software) == Library::Java || may_be_librdkafka(software)
}

/// Whether a consumer discards a stored position below the earliest offset without trying to fetch from it.
pub fn distrusts_early_positions(software: &Software) -> bool {
    Library::of(software) == Library::Sarama
}

/// Whether the sender of a Produce may be KafkaJS, whose connection must not close during a request.
pub fn may_be_kafkajs(software: &Software, version: i16, acks: i16) -> bool {
    acks != 0 && Library::of(software) == Library::Anonymous && OF_KAFKAJS.contains(&version)
}

/// Whether a batch is from KafkaJS without idempotence. Other libraries have the epoch −1 there.
pub fn is_plain_kafkajs_batch(batch: &[u8]) -> bool {
    let header = ottla_wire::batch::parse_head(batch);
    header.is_ok_and(|header| (header.producer_id, header.producer_epoch) == (-1, 0))
}

/// Whether a consumer ignores a preferred read replica that is not among the partition's replicas.
pub(crate) fn reads_only_from_replicas(software: &Software) -> bool {
    matches!(Library::of(software), Library::Java | Library::KafkaPython)
}

/// Whether a consumer looks for another coordinator only when the previous one says so, and so needs its address.
pub fn needs_previous_coordinator(software: &Software) -> bool {
    Library::of(software) == Library::Platformatic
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
    fn only_what_may_be_a_librdkafka_that_drops_brokers_reads_records_without_an_epoch() {
        for (name, version, epoch) in [
            ("librdkafka", "2.10.0", -1),
            ("librdkafka", "3.0.0-RC1", -1),
            ("librdkafka", "2.8.0", 1),
            ("librdkafka", "2", -1),
            ("rust-rdkafka", "0.38.0", -1),
            ("kcat", "1.7.1", -1),
            ("sarama", "1.46.0", 1),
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
    fn a_renamed_librdkafka_gets_all_its_workarounds() {
        let treatment = |name: &str, version: &str| {
            let software = Software { name: name.into(), version: version.into() };
            let flags = [takes_sequences_back, needs_fallback, gains_from_spare_ids]
                .map(|has| has(&software));
            (flags, unstable_offset(&software), record_epoch(&software))
        };
        for (name, version) in [
            ("a-wrapper", "1.11.1-librdkafka-2.16.0"),
            ("rust-rdkafka", "0.38.0"),
            ("vector", "0.50"),
        ] {
            assert_eq!(treatment(name, version), treatment("librdkafka", "2.16.0"), "{name}");
        }
        assert_eq!(treatment("librdkafka", "2.8.0").0, [true, true, false]);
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

//! Kafka's error codes in plain words.

use kafka_protocol::ResponseError as Kafka;

/// The meaning of an error, for a sentence that has named the topic or the group.
pub fn error_words(error: Kafka) -> String {
    let words = match error {
        Kafka::Unknown(code) => return format!("the broker answered with error code {code}"),
        Kafka::UnknownServerError => "the broker failed; see its log",
        Kafka::UnknownTopicOrPartition => "no such topic or partition",
        Kafka::UnknownTopicId => "no topic has this id; it may have been deleted and created again",
        Kafka::InvalidTopicException => {
            "invalid topic name; use up to 249 ASCII letters, digits, '.', '_' and '-'"
        }
        Kafka::TopicAlreadyExists => "the topic already exists",
        Kafka::InvalidPartitions => "invalid number of partitions",
        Kafka::OffsetOutOfRange => "the offset is out of range",
        Kafka::MessageTooLarge => "the record is larger than the topic's max.message.bytes",
        Kafka::CorruptMessage => "a record batch is corrupt",
        Kafka::InvalidRecord => "the broker rejected a record as invalid",
        Kafka::InvalidTimestamp => "the timestamp is outside the range that the topic accepts",
        Kafka::NotEnoughReplicas | Kafka::NotEnoughReplicasAfterAppend => {
            "the broker could not store the records; see `ottla cluster health`"
        }
        Kafka::KafkaStorageError => {
            "the broker cannot read or write the object store; see `ottla cluster health`"
        }
        Kafka::RequestTimedOut => "the broker timed out; see `ottla cluster health`",
        Kafka::NotLeaderOrFollower | Kafka::FencedLeaderEpoch | Kafka::UnknownLeaderEpoch => {
            "the partition has moved to another broker; retry"
        }
        Kafka::LeaderNotAvailable => "no broker serves the partition; see `ottla cluster health`",
        Kafka::NotController => "the broker is shutting down; retry",
        Kafka::NotCoordinator => "the group has moved to another broker; retry",
        Kafka::CoordinatorLoadInProgress => "the broker is still loading the group; retry",
        Kafka::CoordinatorNotAvailable => "no coordinator is available; see `ottla cluster health`",
        Kafka::GroupIdNotFound => "no such group",
        Kafka::InvalidGroupId => "invalid group id",
        Kafka::NonEmptyGroup | Kafka::UnknownMemberId | Kafka::GroupSubscribedToTopic => {
            "the group has members; stop them first"
        }
        Kafka::RebalanceInProgress => "the group is rebalancing; stop its members, or retry",
        Kafka::PolicyViolation => "the cluster's limits forbid it",
        Kafka::UnsupportedVersion => {
            "the broker does not support this request; see `ottla cluster upgrade status`"
        }
        other => {
            return format!("{} (Kafka error {})", lower_words(&other.to_string()), other.code());
        }
    };
    words.to_owned()
}

/// The words of a name in camel case.
fn lower_words(name: &str) -> String {
    let mut words = String::new();
    for letter in name.trim_end_matches("Exception").chars() {
        if letter.is_ascii_uppercase() && !words.is_empty() {
            words.push(' ');
        }
        words.push(letter.to_ascii_lowercase());
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_code_is_shown_as_the_name_of_a_variant() {
        for error in (-2..200).filter_map(Kafka::try_from_code) {
            let words = error_words(error);
            let is_camel =
                |pair: &[u8]| pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase();
            assert!(words.contains(' ') && !words.as_bytes().windows(2).any(is_camel), "{words}");
        }
        let denied = error_words(Kafka::TopicAuthorizationFailed);
        assert_eq!(denied, "topic authorization failed (Kafka error 29)");
    }
}

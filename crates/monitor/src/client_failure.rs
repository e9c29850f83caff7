//! An error that a client keeps getting, with its cause and its remedy.

use ottla_control_api::DeletedSchema;
use ottla_model::{quoted, shell_word};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An error or a throttle that one client keeps getting at one broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientFailure {
    /// The broker's node id.
    pub broker: i32,
    /// The client's name for itself; empty if it has sent none.
    pub client_id: String,
    /// Its principal, which is anonymous before a login.
    pub user: String,
    /// Its IP address.
    pub host: String,
    /// The name of the API; empty for an error of a connection or a quota.
    pub operation: String,
    /// Kafka's name of the error, an HTTP status, or `Throttled`.
    pub error: String,
    /// `topic`, `group`, `quota` or `path`; empty if the error is about none.
    pub resource_type: String,
    /// The name of that resource.
    pub resource: String,
    /// The text of the last occurrence; may be empty.
    pub detail: String,
    /// The number of occurrences.
    pub count: u64,
    /// The time since the first one.
    pub seconds: u64,
    /// The usual cause.
    pub cause: String,
    /// The operator's next step.
    pub remedy: String,
}

/// The name under which brokers note a heartbeat of a streams group that is not ready.
const STREAMS_NOT_READY: &str = "StreamsGroupNotReady";

/// The usual cause of some errors, and its remedy.
struct ErrorAdvice {
    errors: &'static [&'static str],
    cause: &'static str,
    remedy: &'static str,
}

const ADVICE: &[ErrorAdvice] = &[
    ErrorAdvice {
        errors: &["LoginFailed", "HTTP 401"],
        cause: "its login fails",
        remedy: "correct its user, password, token, sasl.mechanism or security.protocol",
    },
    ErrorAdvice {
        errors: &["TlsFailed"],
        cause: "its TLS handshake fails",
        remedy: "correct its security.protocol, its trusted authorities or its certificate",
    },
    ErrorAdvice {
        errors: &[
            "TopicAuthorizationFailed",
            "GroupAuthorizationFailed",
            "ClusterAuthorizationFailed",
            "TransactionalIdAuthorizationFailed",
            "TopicDenied",
            "HTTP 403",
        ],
        cause: "it lacks a right",
        remedy: "if it should have that right, grant it with `ottla acl create`; otherwise stop it",
    },
    ErrorAdvice {
        errors: &["Throttled", "ThrottlingQuotaExceeded"],
        cause: "a quota delays it",
        remedy: "lower its load, or raise the quota with `ottla quota set` or the limit with `ottla namespace alter`",
    },
    ErrorAdvice {
        errors: &["MessageTooLarge", "BatchTooLarge", "HTTP 413"],
        cause: "its batches are too large",
        remedy: "send smaller records or batches, or raise the topic's max.message.bytes",
    },
    ErrorAdvice {
        errors: &["UnknownTopicOrPartition", "UnknownTopicId", "InvalidTopicException"],
        cause: "the topic or partition does not exist",
        remedy: "correct the name in the client, or create the topic or its partitions",
    },
    ErrorAdvice {
        errors: &["InvalidRecord", "CorruptMessage", "UnsupportedCompressionType"],
        cause: "its records break a rule of the topic",
        remedy: "correct the records: a compacted topic needs keys, and a validated one a schema",
    },
    ErrorAdvice {
        errors: &["InvalidTimestamp"],
        cause: "its timestamps are out of the topic's bounds",
        remedy: "correct its clock or the unit of its timestamps, which is milliseconds",
    },
    ErrorAdvice {
        errors: &["OffsetOutOfRange"],
        cause: "it reads offsets that are deleted, or do not exist yet",
        remedy: "speed the consumer up, or lengthen the topic's retention",
    },
    ErrorAdvice {
        errors: &["ProducerFenced", "InvalidProducerEpoch", "InvalidTxnState"],
        cause: "another producer has its transactional id, or its transactions time out",
        remedy: "give each instance its own transactional.id, or raise transaction.timeout.ms",
    },
    ErrorAdvice {
        errors: &["FencedInstanceId", "UnreleasedInstanceId"],
        cause: "another member has its instance id",
        remedy: "give each consumer its own group.instance.id",
    },
    ErrorAdvice {
        errors: &["InconsistentGroupProtocol", "UnsupportedAssignor", "GroupIdNotFound"],
        cause: "it does not fit its group's protocol or assignor",
        remedy: "give all members the same group.protocol and assignor, or use another group.id",
    },
    ErrorAdvice {
        errors: &[STREAMS_NOT_READY],
        cause: "its topics are missing, or have the wrong number of partitions",
        remedy: "create the source topics, let the application create its internal topics, or \
                 correct the partitions",
    },
    ErrorAdvice {
        errors: &["StreamsInvalidTopology", "StreamsInvalidTopologyEpoch", "StreamsTopologyFenced"],
        cause: "its topology is invalid, or not that of its group",
        remedy: "correct the application, or stop all instances before you change the topology",
    },
    ErrorAdvice {
        errors: &["InvalidSessionTimeout", "InvalidTransactionTimeout"],
        cause: "its time-out is out of the broker's bounds",
        remedy: "correct its session.timeout.ms or transaction.timeout.ms",
    },
    ErrorAdvice {
        errors: &["UnknownMemberId", "IllegalGeneration", "FencedMemberEpoch", "StaleMemberEpoch"],
        cause: "it is no current member of its group",
        remedy: "poll more often, or raise max.poll.interval.ms and session.timeout.ms",
    },
    ErrorAdvice {
        errors: &["TooManyConnections"],
        cause: "the broker refuses further connections",
        remedy: "close the connections that it leaks, or raise the setting that is named",
    },
    ErrorAdvice {
        errors: &["ConnectionClosed", "UnsupportedVersion"],
        cause: "the broker cannot serve its requests",
        remedy: "check its security.protocol and its port, or upgrade its library",
    },
    ErrorAdvice {
        errors: &[
            "RequestTimedOut",
            "NotEnoughReplicas",
            "KafkaStorageError",
            "CoordinatorNotAvailable",
            "CoordinatorLoadInProgress",
            "HTTP 503",
        ],
        cause: "the cluster cannot serve it",
        remedy: "fix the other findings; if there are none, read this broker's log",
    },
    ErrorAdvice {
        errors: &["NotLeaderOrFollower", "NotCoordinator"],
        cause: "it keeps reaching the wrong broker",
        remedy: "check that each advertised address leads to its own broker",
    },
];

/// The advice for any error whose text has these words.
const ADVICE_BY_DETAIL: &[ErrorAdvice] = &[
    ErrorAdvice {
        errors: &[DeletedSchema::SOFT],
        cause: "a schema that it needs was soft-deleted in the registry",
        remedy: "if the deletion was a mistake, find the schema with `ottla schema list --deleted` and \
                 register it again; otherwise move the client to a live version",
    },
    ErrorAdvice {
        errors: &[DeletedSchema::PERMANENT],
        cause: "a schema that it needs was deleted permanently in the registry, or never imported",
        remedy: "import that schema with its id, from another registry or from its file; a new \
                 registration would give it another id",
    },
];

const GENERAL_ADVICE: ErrorAdvice = ErrorAdvice {
    errors: &[],
    cause: "the broker refuses its requests",
    remedy: "correct the client; its own log has the same error",
};

impl ClientFailure {
    /// Fills in the cause and the remedy of its error.
    pub fn explained(self) -> Self {
        let known = ADVICE.iter().find(|advice| advice.errors.contains(&self.error.as_str()));
        let is_named =
            |advice: &&ErrorAdvice| advice.errors.iter().any(|words| self.detail.contains(words));
        let advice = ADVICE_BY_DETAIL.iter().find(is_named).or(known).unwrap_or(&GENERAL_ADVICE);
        Self { cause: advice.cause.to_owned(), remedy: advice.remedy.to_owned(), ..self }
    }

    /// Whether a quota is the cause.
    pub fn is_throttle(&self) -> bool {
        self.error.starts_with("Throttl")
    }

    /// Whether it is the broker's own failure to write the dead letters of a group.
    pub fn is_of_dead_letters(&self) -> bool {
        self.operation == "DeadLetters"
    }

    /// Whether the client is a member of a streams group that is not ready.
    pub fn is_of_unready_group(&self) -> bool {
        self.error == STREAMS_NOT_READY
    }

    /// The client for people, as far as it is known.
    pub fn client(&self) -> String {
        let name = match self.client_id.as_str() {
            "" => "a client".to_owned(),
            id => format!("client {}", quoted(id)),
        };
        match self.user.strip_prefix("User:").unwrap_or(&self.user) {
            "ANONYMOUS" => format!("{name} at {}", self.host),
            user => format!("{name} of user {} at {}", quoted(user), self.host),
        }
    }

    /// The error and its place, such as `MessageTooLarge in Produce, topic orders`.
    pub fn summary(&self) -> String {
        let mut text = self.error.clone();
        if !self.operation.is_empty() {
            text += &format!(" in {}", self.operation);
        }
        if !self.resource_type.is_empty() {
            text += &format!(", {} {}", self.resource_type, quoted(&self.resource));
        }
        text
    }

    /// The command that lists the failures of this client.
    pub(crate) fn command(&self) -> String {
        let name = if self.client_id.is_empty() { &self.host } else { &self.client_id };
        match shell_word(name) {
            Some(word) => format!("ottla client list --search={word}"),
            None => "ottla client list".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deleted_schema_is_the_cause_whatever_the_error() {
        for (error, detail, cause) in [
            ("InvalidRecord", "schema 1 is not registered", "its records break a rule"),
            ("InvalidRecord", DeletedSchema::SOFT, "soft-deleted"),
            ("HTTP 404", DeletedSchema::PERMANENT, "deleted permanently"),
        ] {
            let failure =
                ClientFailure { error: error.into(), detail: detail.into(), ..Default::default() };
            assert!(failure.explained().cause.contains(cause), "{detail}");
        }
    }
}

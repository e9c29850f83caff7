//! The one table from our own error kinds to Kafka's error codes. Handlers use no others.
//!
//! The client's reaction decides between neighbouring codes. A retriable code stands only where a
//! repeated request can help and does no harm. A code for "may or may not have happened" stands
//! only where that is true.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::protocol::StrBytes;
use ottla_format::command::TransactionRefusal;
use ottla_groups::GroupError;
use ottla_service::{ServiceError, ServiceErrorKind, TokenRefusal};
use ottla_wire::messages::CONTROLLER_ID_NOT_REGISTERED;

/// An error of the service layer, as a response has it.
pub(crate) trait KafkaError {
    /// Kafka's error.
    fn kafka(&self) -> Kafka;

    /// The number on the wire.
    fn code(&self) -> i16 {
        self.kafka().code()
    }

    /// The text on the wire: none instead of an empty one, as in Kafka's answers.
    fn text(&self) -> Option<StrBytes> {
        None
    }
}

impl KafkaError for ServiceErrorKind {
    fn kafka(&self) -> Kafka {
        match *self {
            Self::Injected(code) => Kafka::try_from_code(code).unwrap_or(Kafka::UnknownServerError),
            Self::UnknownTopic => Kafka::UnknownTopicOrPartition,
            Self::UnknownTopicId => Kafka::UnknownTopicId,
            Self::InvalidTopic => Kafka::InvalidTopicException,
            Self::InvalidTopology => Kafka::StreamsInvalidTopology,
            Self::TopicExists => Kafka::TopicAlreadyExists,
            Self::InvalidPartitions => Kafka::InvalidPartitions,
            Self::InvalidReplicationFactor => Kafka::InvalidReplicationFactor,
            Self::InvalidAssignment => Kafka::InvalidReplicaAssignment,
            Self::NoReassignment => Kafka::NoReassignmentInProgress,
            Self::InvalidConfig => Kafka::InvalidConfig,
            Self::InvalidRequest => Kafka::InvalidRequest,
            Self::PolicyViolation => Kafka::PolicyViolation,
            Self::Unsupported => Kafka::UnsupportedVersion,
            Self::TimedOut => Kafka::RequestTimedOut,
            Self::ShuttingDown => Kafka::NotController,
            Self::WrongBroker => Kafka::NotLeaderOrFollower,
            Self::QuotaExceeded => Kafka::ThrottlingQuotaExceeded,
            Self::Internal => Kafka::UnknownServerError,
            Self::InvalidAcks => Kafka::InvalidRequiredAcks,
            Self::BatchTooLarge => Kafka::MessageTooLarge,
            Self::Corrupt => Kafka::CorruptMessage,
            Self::InvalidRecord => Kafka::InvalidRecord,
            Self::InvalidTimestamp => Kafka::InvalidTimestamp,
            Self::UnsupportedCompression => Kafka::UnsupportedCompressionType,
            Self::OutsideTransaction => Kafka::TransactionAbortable,
            Self::Transaction(refusal) => transaction(refusal),
            Self::TransactionUnavailable => Kafka::CoordinatorNotAvailable,
            // The only code that every client takes as final. librdkafka retries for ever after any other.
            Self::TransactionsDisabled => Kafka::TransactionalIdAuthorizationFailed,
            Self::InvalidTransactionTimeout => Kafka::InvalidTransactionTimeout,
            Self::UnknownTransactionalId => Kafka::TransactionalIdNotFound,
            Self::NotAttempted => Kafka::OperationNotAttempted,
            Self::UnstableOffset => Kafka::UnstableOffsetCommit,
            Self::OutOfOrderSequence => Kafka::OutOfOrderSequenceNumber,
            Self::DuplicateSequence => Kafka::DuplicateSequenceNumber,
            Self::StaleProducerEpoch => Kafka::InvalidProducerEpoch,
            Self::NotStored => Kafka::NotEnoughReplicas,
            Self::NoProducerId => Kafka::CoordinatorNotAvailable,
            Self::OffsetOutOfRange => Kafka::OffsetOutOfRange,
            Self::Storage => Kafka::KafkaStorageError,
            Self::OffsetMetadataTooLarge => Kafka::OffsetMetadataTooLarge,
            Self::TopicSubscribed => Kafka::GroupSubscribedToTopic,
            Self::UnsupportedAssignor => Kafka::UnsupportedAssignor,
            Self::ShareSessionNotFound => Kafka::ShareSessionNotFound,
            Self::InvalidShareSessionEpoch => Kafka::InvalidShareSessionEpoch,
            Self::ShareSessionLimit => Kafka::ShareSessionLimitReached,
            Self::InvalidRecordState => Kafka::InvalidRecordState,
            Self::UnacceptableCredential => Kafka::UnacceptableCredential,
            Self::UnsupportedMechanism => Kafka::UnsupportedSaslMechanism,
            Self::DuplicateResource => Kafka::DuplicateResource,
            Self::ResourceNotFound => Kafka::ResourceNotFound,
            Self::InvalidFeatureLevel => Kafka::InvalidUpdateVersion,
            Self::SecurityDisabled => Kafka::SecurityDisabled,
            Self::UnknownSubscription => Kafka::UnknownSubscriptionId,
            Self::MetricsTooLarge => Kafka::TelemetryTooLarge,
            Self::UnknownBroker => Kafka::BrokerIdNotRegistered,
            Self::TopicDenied => Kafka::TopicAuthorizationFailed,
            Self::ClusterDenied => Kafka::ClusterAuthorizationFailed,
            Self::TransactionalIdDenied => Kafka::TransactionalIdAuthorizationFailed,
            Self::TokenDenied => Kafka::DelegationTokenAuthorizationFailed,
            Self::Token(TokenRefusal::Disabled) => Kafka::DelegationTokenAuthDisabled,
            Self::Token(TokenRefusal::NotAllowed) => Kafka::DelegationTokenRequestNotAllowed,
            Self::Token(TokenRefusal::NotFound) => Kafka::DelegationTokenNotFound,
            Self::Token(TokenRefusal::OwnerMismatch) => Kafka::DelegationTokenOwnerMismatch,
            Self::Token(TokenRefusal::Expired) => Kafka::DelegationTokenExpired,
            Self::Token(TokenRefusal::PrincipalType) => Kafka::InvalidPrincipalType,
            Self::Group(error) => group(error),
        }
    }
}

impl KafkaError for ServiceError {
    fn kafka(&self) -> Kafka {
        self.kind.kafka()
    }

    fn text(&self) -> Option<StrBytes> {
        StrBytes::from_utf8(self.shared_message()).ok().filter(|text| !text.is_empty())
    }
}

/// A code as metrics show it: Kafka's name for it, of which there are a hundred.
pub fn label(code: i16) -> String {
    match Kafka::try_from_code(code) {
        Some(CONTROLLER_ID_NOT_REGISTERED) => "ControllerIdNotRegistered".to_owned(),
        Some(Kafka::Unknown(_)) => "Unknown".to_owned(),
        Some(error) => format!("{error:?}"),
        None => "None".to_owned(),
    }
}

/// The group coordinator refused.
pub fn group(error: GroupError) -> Kafka {
    match error {
        GroupError::UnknownMember => Kafka::UnknownMemberId,
        GroupError::IllegalGeneration => Kafka::IllegalGeneration,
        GroupError::RebalanceInProgress => Kafka::RebalanceInProgress,
        GroupError::InconsistentProtocol => Kafka::InconsistentGroupProtocol,
        GroupError::FencedInstance => Kafka::FencedInstanceId,
        GroupError::FencedMemberEpoch => Kafka::FencedMemberEpoch,
        GroupError::StaleMemberEpoch => Kafka::StaleMemberEpoch,
        GroupError::UnreleasedInstance => Kafka::UnreleasedInstanceId,
        GroupError::InvalidRegex => Kafka::InvalidRegularExpression,
        GroupError::MemberIdRequired => Kafka::MemberIdRequired,
        GroupError::GroupFull => Kafka::GroupMaxSizeReached,
        GroupError::InvalidSessionTimeout => Kafka::InvalidSessionTimeout,
        GroupError::InvalidGroupId => Kafka::InvalidGroupId,
        GroupError::InvalidRequest | GroupError::TopologyChanged | GroupError::UnknownTask => {
            Kafka::InvalidRequest
        }
        GroupError::GroupNotFound => Kafka::GroupIdNotFound,
        GroupError::NotEmpty => Kafka::NonEmptyGroup,
        GroupError::Unsupported => Kafka::UnsupportedVersion,
        GroupError::NotCoordinator => Kafka::NotCoordinator,
        GroupError::NotAvailable => Kafka::CoordinatorNotAvailable,
        GroupError::Loading => Kafka::CoordinatorLoadInProgress,
        // As Kafka when a group does not fit one record.
        GroupError::MetadataTooLarge => Kafka::UnknownServerError,
        GroupError::CommitTooLarge => Kafka::InvalidCommitOffsetSize,
        GroupError::Denied => Kafka::GroupAuthorizationFailed,
        GroupError::TopicDenied => Kafka::TopicAuthorizationFailed,
        GroupError::Transaction(refusal) => transaction(refusal),
        GroupError::Internal => Kafka::UnknownServerError,
    }
}

/// The same for SyncGroup and Heartbeat. Kafka never answers them with COORDINATOR_LOAD_IN_PROGRESS, and Java's consumer
/// fails for good on it.
pub fn of_classic_member(error: GroupError) -> Kafka {
    match error {
        GroupError::Loading => Kafka::CoordinatorNotAvailable,
        error => group(error),
    }
}

fn transaction(refusal: TransactionRefusal) -> Kafka {
    match refusal {
        TransactionRefusal::Stale | TransactionRefusal::Full => Kafka::CoordinatorNotAvailable,
        TransactionRefusal::UnknownProducer => Kafka::InvalidProducerIdMapping,
        TransactionRefusal::Fenced => Kafka::ProducerFenced,
        TransactionRefusal::InvalidState => Kafka::InvalidTxnState,
        TransactionRefusal::TooLarge => Kafka::PolicyViolation,
        TransactionRefusal::CoordinatorFenced => Kafka::NotCoordinator,
    }
}

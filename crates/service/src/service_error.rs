//! The errors of the service layer. Each has a kind, which tells the caller what to do. `errors` has Kafka's code
//! for each kind.
//!
//! The caller's reaction decides between neighbouring kinds. A retriable kind is used only when a retry can succeed
//! and does no harm.

use std::fmt;

use bytes::Bytes;
use ottla_control_api::security::SecurityError;
use ottla_control_api::{CallError, CallErrorKind};
use ottla_format::command::{
    BatchRefusal, CreatePartitionsRefusal, CreateTopicRefusal, ShareRefusal, TransactionRefusal,
};
use ottla_groups::GroupError;
use ottla_model::NameError;
use ottla_storage::read::ReadError;
use ottla_storage::write::AppendError;
use ottla_wire::batch_error::{BatchError, BatchErrorKind};

use self::ServiceErrorKind as Kind;
use crate::producer_ids::ProducerIdError;

/// The reason why an operation failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServiceErrorKind {
    /// No topic has the name, or the topic lacks the partition.
    UnknownTopic,
    /// No topic has the id.
    UnknownTopicId,
    /// The name is illegal, or the topic is internal.
    InvalidTopic,
    /// A topic has the name already.
    TopicExists,
    /// The number of partitions is out of bounds.
    InvalidPartitions,
    /// The replication factor is out of bounds, or must not change.
    InvalidReplicationFactor,
    /// A manual assignment of partitions to brokers is invalid.
    InvalidAssignment,
    /// There is no reassignment to cancel.
    NoReassignment,
    /// A config is unknown, or its value invalid.
    InvalidConfig,
    /// The request breaks a rule without a kind of its own.
    InvalidRequest,
    /// A limit or a policy of the cluster forbids the operation.
    PolicyViolation,
    /// The cluster's feature level, or the caller's protocol, lacks the operation.
    Unsupported,
    /// The operation may or may not have happened. Retry.
    TimedOut,
    /// The control plane stops. Retry.
    ShuttingDown,
    /// Nothing happened. Look up the broker of the partition, and retry there.
    WrongBroker,
    /// The caller has used up its quota. Retry after the pause.
    QuotaExceeded,
    /// A defect of the broker.
    Internal,
    /// `acks` is none of −1, 0 and 1.
    InvalidAcks,
    /// The batch is longer than its topic allows.
    BatchTooLarge,
    /// The bytes of a batch are damaged.
    Corrupt,
    /// A batch or a record breaks a rule of the format or of its topic.
    InvalidRecord,
    /// A timestamp is outside of the bounds of its topic.
    InvalidTimestamp,
    /// The codec of the batch is unknown or not allowed.
    UnsupportedCompression,
    /// The batch or the offsets belong to no open transaction. The producer aborts its transaction.
    OutsideTransaction,
    /// The state machine refused a request of a transaction.
    Transaction(TransactionRefusal),
    /// The request of a transaction may or may not have had its effect. Retry.
    TransactionUnavailable,
    /// The cluster's feature level has no transactions yet.
    TransactionsDisabled,
    /// The time-out of a transaction is out of bounds.
    InvalidTransactionTimeout,
    /// The transactional id does not exist.
    UnknownTransactionalId,
    /// Another part of the request was refused, and this one was not attempted.
    NotAttempted,
    /// An open transaction has a pending offset. Retry.
    UnstableOffset,
    /// The batch does not continue its producer's sequence.
    OutOfOrderSequence,
    /// The batch is stored already, at offsets that are forgotten.
    DuplicateSequence,
    /// The producer has a newer epoch.
    StaleProducerEpoch,
    /// The batch is certainly not stored. Retry.
    NotStored,
    /// No producer id could be allocated. Retry.
    NoProducerId,
    /// The offset is outside of the partition.
    OffsetOutOfRange,
    /// The object store did not return the records. Retry.
    Storage,
    /// The text beside a committed offset is too long.
    OffsetMetadataTooLarge,
    /// Members of the group consume the topic, so its offsets stay.
    TopicSubscribed,
    /// No assignor has the name.
    UnsupportedAssignor,
    /// The topology of a Streams application breaks a rule.
    InvalidTopology,
    /// The member has no share session here. It opens one.
    ShareSessionNotFound,
    /// The request is not the next one of its share session. The member opens a new one.
    InvalidShareSessionEpoch,
    /// No memory is free for a share session. Retry.
    ShareSessionLimit,
    /// The member does not hold an acknowledged record.
    InvalidRecordState,
    /// A test has asked for this error code of Kafka.
    Injected(i16),

    /// A credential is invalid.
    UnacceptableCredential,
    /// The SASL mechanism is unknown.
    UnsupportedMechanism,
    /// The request names a resource twice.
    DuplicateResource,
    /// The resource does not exist.
    ResourceNotFound,
    /// A feature cannot have the level.
    InvalidFeatureLevel,
    /// The broker has no authorizer.
    SecurityDisabled,
    /// The subscription to metrics has changed. The client asks for it again.
    UnknownSubscription,
    /// Pushed metrics are too long.
    MetricsTooLarge,
    /// No broker has the id.
    UnknownBroker,
    /// The caller lacks a right on the topic, which need not exist.
    TopicDenied,
    /// The caller lacks a right on the cluster.
    ClusterDenied,
    /// The caller lacks a right on the transactional id.
    TransactionalIdDenied,
    /// The caller lacks a right on the delegation token, or on its owner.
    TokenDenied,
    /// An operation on delegation tokens is refused.
    Token(TokenRefusal),
    /// The group coordinator refused.
    Group(GroupError),
}

/// The reason why an operation on delegation tokens is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenRefusal {
    /// The broker has no secret for tokens.
    Disabled,
    /// The caller is anonymous, or has logged in by a token.
    NotAllowed,
    /// No token has the HMAC.
    NotFound,
    /// The caller neither owns the token nor is one of its renewers.
    OwnerMismatch,
    /// The token has expired.
    Expired,
    /// An owner or renewer is not a user.
    PrincipalType,
}

/// The kind of an error, with a text for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceError {
    /// The kind.
    pub kind: ServiceErrorKind,
    /// UTF-8. Clones share it: one error may be that of very many partitions.
    message: Bytes,
}

impl ServiceError {
    /// An error with a text.
    pub fn new(kind: ServiceErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into().into() }
    }

    /// The same without a copy of the text, for errors that very many parts of a request may have.
    pub const fn fixed(kind: ServiceErrorKind, message: &'static str) -> Self {
        Self { kind, message: Bytes::from_static(message.as_bytes()) }
    }

    /// An error with Kafka's text if it is a denial, for the responses in which Kafka has one.
    pub const fn explained(kind: ServiceErrorKind) -> Self {
        let message = match kind {
            Kind::TopicDenied => "Topic authorization failed.",
            Kind::ClusterDenied => "Cluster authorization failed.",
            Kind::Group(GroupError::Denied) => "Group authorization failed.",
            Kind::TransactionsDisabled => {
                "transactions need a higher feature level: run `ottla cluster upgrade finalize`"
            }
            _ => "",
        };
        Self::fixed(kind, message)
    }

    /// The text; empty when the kind is clear by itself.
    pub fn message(&self) -> &str {
        str::from_utf8(&self.message).expect("both constructors take a string")
    }

    /// The bytes of the text, without a copy.
    pub fn shared_message(&self) -> Bytes {
        self.message.clone()
    }
}

impl fmt::Display for ServiceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.message() {
            "" => write!(f, "{:?}", self.kind),
            message => f.write_str(message),
        }
    }
}

impl std::error::Error for ServiceError {}

/// How a request names its topics. The error of a topic that does not exist depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NamedBy {
    /// Its name.
    Name,
    /// Its id.
    Id,
}

impl ServiceErrorKind {
    /// The topic, or its partition, does not exist (any more).
    pub(crate) fn unknown_topic(named_by: NamedBy) -> Self {
        match named_by {
            NamedBy::Name => Kind::UnknownTopic,
            NamedBy::Id => Kind::UnknownTopicId,
        }
    }

    /// A call to the control plane failed. Both retriable kinds are the same to a client: its request
    /// is idempotent by name or content, and the control plane repeats nothing by itself.
    pub fn of_change(error: &CallError) -> Self {
        match error.kind() {
            _ if matches!(error, CallError::OverLimit(_)) => Kind::PolicyViolation,
            CallErrorKind::Retry | CallErrorKind::RetryUnknown => Kind::TimedOut,
            CallErrorKind::ShuttingDown => Kind::ShuttingDown,
            CallErrorKind::Unsupported => Kind::Unsupported,
            CallErrorKind::Internal => Kind::Internal,
        }
    }

    /// A query to the control plane failed, in operations whose clients refresh their metadata and retry.
    pub(crate) fn of_query(error: &CallError) -> Self {
        match error.kind() {
            CallErrorKind::Retry | CallErrorKind::RetryUnknown | CallErrorKind::ShuttingDown => {
                Kind::WrongBroker
            }
            CallErrorKind::Unsupported => Kind::Unsupported,
            CallErrorKind::Internal => Kind::Internal,
        }
    }

    /// A batch was refused before it was buffered.
    pub(crate) fn of_batch(error: &BatchError) -> Self {
        match error.kind() {
            BatchErrorKind::Corrupt => Kind::Corrupt,
            BatchErrorKind::Invalid => Kind::InvalidRecord,
            BatchErrorKind::InvalidTimestamp => Kind::InvalidTimestamp,
            BatchErrorKind::UnsupportedCompression => Kind::UnsupportedCompression,
        }
    }

    /// The state machine refused a batch.
    pub(crate) fn of_batch_refusal(refusal: BatchRefusal, named_by: NamedBy) -> Self {
        match refusal {
            BatchRefusal::UnknownPartition => Self::unknown_topic(named_by),
            BatchRefusal::OutOfOrderSequence => Kind::OutOfOrderSequence,
            BatchRefusal::StaleProducerEpoch => Kind::StaleProducerEpoch,
            BatchRefusal::DuplicateSequence => Kind::DuplicateSequence,
            BatchRefusal::UnknownTransaction => {
                Kind::Transaction(TransactionRefusal::UnknownProducer)
            }
            BatchRefusal::OutsideTransaction => Kind::OutsideTransaction,
            BatchRefusal::TransactionsFull => Kind::NotStored,
        }
    }

    /// No producer id could be allocated.
    pub(crate) fn of_producer_id(error: &ProducerIdError) -> Self {
        match error {
            ProducerIdError::Fenced => Kind::NoProducerId,
            ProducerIdError::Call(error) => match error.kind() {
                CallErrorKind::Unsupported => Kind::Unsupported,
                CallErrorKind::Internal => Kind::Internal,
                _ => Kind::NoProducerId,
            },
        }
    }

    /// Records could not be read.
    pub(crate) fn of_read(error: &ReadError, named_by: NamedBy) -> Self {
        match error {
            ReadError::OffsetOutOfRange => Kind::OffsetOutOfRange,
            ReadError::UnknownPartition => Self::unknown_topic(named_by),
            // Clients refresh their metadata and try again, as with a broken disk of a Kafka broker.
            ReadError::Storage(_) => Kind::Storage,
            ReadError::Corrupt(_) => Kind::Corrupt,
            ReadError::Unavailable(error) => Self::of_query(error),
        }
    }
}

impl From<ServiceErrorKind> for ServiceError {
    fn from(kind: ServiceErrorKind) -> Self {
        Self::fixed(kind, "")
    }
}

impl From<SecurityError> for ServiceError {
    fn from(error: SecurityError) -> Self {
        match error {
            SecurityError::Call(error) => error.into(),
            SecurityError::TooLong(_) => Self::new(Kind::InvalidRequest, error.to_string()),
            SecurityError::Refused(_) => Self::new(Kind::PolicyViolation, error.to_string()),
        }
    }
}

impl From<CallError> for ServiceError {
    fn from(error: CallError) -> Self {
        Self::new(Kind::of_change(&error), error.to_string())
    }
}

impl From<NameError> for ServiceError {
    fn from(error: NameError) -> Self {
        Self::new(Kind::InvalidTopic, error.to_string())
    }
}

impl From<CreateTopicRefusal> for ServiceError {
    fn from(refusal: CreateTopicRefusal) -> Self {
        match refusal {
            CreateTopicRefusal::Exists(_) => {
                ServiceError::new(Kind::TopicExists, "A topic with this name already exists.")
            }
            CreateTopicRefusal::Collides(_) => ServiceError::fixed(
                Kind::InvalidTopic,
                "the name is not available: choose another one",
            ),
            CreateTopicRefusal::Alias => {
                ServiceError::fixed(Kind::TopicExists, "An alias with this name already exists.")
            }
            CreateTopicRefusal::ClosedNamespace => ServiceError::fixed(
                Kind::PolicyViolation,
                "the namespace does not exist, or is being deleted",
            ),
            CreateTopicRefusal::TooManyPartitions => ServiceError::new(
                Kind::PolicyViolation,
                "the cluster has reached its partition limit",
            ),
        }
    }
}

impl From<CreatePartitionsRefusal> for ServiceError {
    fn from(refusal: CreatePartitionsRefusal) -> Self {
        match refusal {
            CreatePartitionsRefusal::UnknownTopic => Kind::UnknownTopic.into(),
            CreatePartitionsRefusal::Fewer { current } => ServiceError::new(
                Kind::InvalidPartitions,
                format!("the topic already has {current} partitions; the count cannot be reduced"),
            ),
            CreatePartitionsRefusal::TooManyPartitions => ServiceError::new(
                Kind::InvalidPartitions,
                "the cluster has reached its partition limit",
            ),
        }
    }
}

impl From<ShareRefusal> for ServiceError {
    fn from(refusal: ShareRefusal) -> Self {
        let (kind, message) = match refusal {
            ShareRefusal::UnknownGroup => {
                (Kind::Group(GroupError::GroupNotFound), "No share group has this id.")
            }
            ShareRefusal::UnknownPartition => {
                (Kind::UnknownTopic, "The group has no start offset in this partition.")
            }
            ShareRefusal::NotEmpty => {
                (Kind::Group(GroupError::NotEmpty), "The group has members. Stop them first.")
            }
            ShareRefusal::WrongState => (
                Kind::InvalidRecordState,
                "The member does not hold the record. Its lock may have expired.",
            ),
            ShareRefusal::NotDelivered => {
                (Kind::InvalidRequest, "The offset has not been delivered.")
            }
            ShareRefusal::RenewalDisabled => {
                (Kind::InvalidRecordState, "The group has share.renew.acknowledge.enable=false.")
            }
            ShareRefusal::Full => (
                Kind::PolicyViolation,
                "The cluster or the namespace has too many share partitions. Delete unused groups.",
            ),
        };
        Self::fixed(kind, message)
    }
}

impl From<AppendError> for ServiceError {
    fn from(error: AppendError) -> Self {
        match error {
            AppendError::NotStored => ServiceError::new(
                Kind::NotStored,
                "the batch is not stored: the broker cannot reach the object store or the controllers",
            ),
            AppendError::OutcomeUnknown => Kind::TimedOut.into(),
            // Certainly not stored; another broker can store it.
            AppendError::Fenced => Kind::WrongBroker.into(),
        }
    }
}

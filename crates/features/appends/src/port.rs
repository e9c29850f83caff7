//! The requests that a writer makes of a cluster.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_format::owned::{OwnedChange, OwnedDocuments, OwnedOutcome, OwnedVersion};
use ottla_model::{ProducerIdAndEpoch, TimestampMs, TopicId};

/// The cause of a producer's refusal by a limit. Kafka's protocol has no text for it.
pub const ID_LIMIT_ADVICE: &str = "the namespace is at its limit transactional.ids, open.transactions or \
     metadata.percent, or the cluster has no room for ids; see `ottla namespace describe` and `ottla doctor`";

/// The next step after a failed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortReaction {
    /// Send the same request again. It may have taken effect.
    Repeat,
    /// The producer, the document or a topic is not as the writer knows it. Read again, and begin another transaction.
    Restart,
    /// The topic takes no record of this caller.
    RefuseTopic,
    /// A record of the batch is at fault: that with this index, if the cluster names one.
    RefuseRecord(Option<usize>),
    /// Give up.
    Fail,
}

/// A failed request.
#[derive(Debug)]
pub struct PortFailure<E> {
    /// The next step.
    pub reaction: PortReaction,
    /// The error for the caller, if the writer gives up.
    pub error: E,
}

/// The result of a request.
pub type PortResult<T, E> = Result<T, PortFailure<E>>;

/// The facts of a topic that its batches depend on.
#[derive(Clone, Copy, Debug)]
pub struct WritableTopic {
    /// The same for the topic and its aliases.
    pub id: TopicId,
    /// The number of its partitions.
    pub partitions: i32,
    /// Its `max.message.bytes`, if that is known.
    pub batch_bytes_max: Option<usize>,
}

/// The next records of a partition.
#[derive(Clone, Debug)]
pub struct TransactionalBatch<'a> {
    /// The name of the topic.
    pub topic: &'a str,
    /// The index of the partition.
    pub partition: i32,
    /// The number of records.
    pub count: usize,
    /// Their indexes in the append.
    pub indexes: Vec<usize>,
    /// The batch, with its producer and its sequence.
    pub bytes: Bytes,
}

/// The state after a commit.
#[derive(Clone, Copy, Debug)]
pub struct CommittedAppend {
    /// The version of the document.
    pub version: OwnedVersion,
    /// The producer of the next transaction.
    pub producer: ProducerIdAndEpoch,
}

/// The way to one source's transactional id and document.
#[async_trait]
pub trait SourcePort: Send {
    /// The error of the front end.
    type Error: Send;

    /// The bytes of batches in one call of [`Self::produce`], unless the last has more.
    const ROUND_BYTES: usize;

    /// The time-out of its transactions.
    const TRANSACTION_TIMEOUT: Duration;

    /// The time of the wall clock, for timestamps and epochs.
    fn now(&self) -> TimestampMs;

    /// Reads the id's documents, as of this call or later.
    async fn read(&mut self) -> PortResult<OwnedDocuments, Self::Error>;

    /// Changes them outside of a transaction.
    async fn change(&mut self, change: &OwnedChange) -> PortResult<OwnedOutcome, Self::Error>;

    /// Gets a new producer, which aborts the open transaction of any other.
    async fn start_producer(&mut self) -> PortResult<ProducerIdAndEpoch, Self::Error>;

    /// Looks up a topic, and creates a missing one if the cluster allows it. An earlier result may do if it has
    /// `highest_partition`.
    async fn find_topic(
        &mut self,
        name: &str,
        highest_partition: i32,
    ) -> PortResult<WritableTopic, Self::Error>;

    /// Adds batches to the transaction, and returns the outcome of each. Those of a topic are adjacent.
    async fn produce(
        &mut self,
        batches: &[TransactionalBatch<'_>],
    ) -> PortResult<Vec<PortResult<(), Self::Error>>, Self::Error>;

    /// The pause that quotas ask for after the last call of [`Self::produce`].
    fn quota_pause(&self) -> Duration;

    /// Commits the transaction with a change, both or neither. `None` is a conflict. After a failure, the outcome is unknown.
    async fn commit(
        &mut self,
        producer: ProducerIdAndEpoch,
        change: &OwnedChange,
    ) -> PortResult<Option<CommittedAppend>, Self::Error>;

    /// Aborts the transaction. Returns the next producer.
    async fn abort(
        &mut self,
        producer: ProducerIdAndEpoch,
    ) -> PortResult<ProducerIdAndEpoch, Self::Error>;
}

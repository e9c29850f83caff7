//! Transactions: their commands, queries and cluster-wide configs.

use async_trait::async_trait;
use ottla_format::command::{
    CommandBody, EntityConfigs, EntityKind, TransactionRef, TransactionRefusal, replies,
};
use ottla_format::wire_value::{TypedRequest, wire_struct};
use ottla_model::{
    AppliedIndex, GroupId, Offset, PartitionId, ProducerIdAndEpoch, TimestampMs, TransactionState,
    TransactionalId,
};

use crate::{CallError, ControlPlane, TypedCalls as _, commands, queries};

/// Transactional ids that one call returns: 10 MB with the longest ids.
pub const TRANSACTION_PAGE: usize = 10_000;

/// The configs of all brokers that govern transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionConfigs {
    /// The longest time-out that a producer may choose.
    pub timeout_max_ms: i32,
    /// How long an unused transactional id is kept.
    pub id_expiration_ms: i32,
}

impl TransactionConfigs {
    /// The name of the longest time-out.
    pub const TIMEOUT_MAX: &str = "transaction.max.timeout.ms";
    /// The name of the expiration.
    pub const ID_EXPIRATION: &str = "transactional.id.expiration.ms";
    /// Kafka's defaults.
    pub const DEFAULT: Self = Self { timeout_max_ms: 900_000, id_expiration_ms: 604_800_000 };

    /// Those among the configs of brokers and clients. An unreadable value counts as not set.
    pub fn new(configs: &EntityConfigs) -> Self {
        let of_all_brokers = configs.get(&[(EntityKind::Broker, None)].into());
        let value =
            |name: &str| of_all_brokers?.get(name)?.trim().parse().ok().filter(|ms| *ms > 0);
        Self {
            timeout_max_ms: value(Self::TIMEOUT_MAX).unwrap_or(Self::DEFAULT.timeout_max_ms),
            id_expiration_ms: value(Self::ID_EXPIRATION).unwrap_or(Self::DEFAULT.id_expiration_ms),
        }
    }
}

/// A transactional id in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionSummary<N = TransactionalId> {
    /// The id.
    pub id: N,
    /// Its current producer.
    pub producer: ProducerIdAndEpoch,
    /// Its state.
    pub state: TransactionState,
    /// The longest duration of a transaction.
    pub timeout_ms: i32,
    /// The begin of the open or the last transaction, by the wall clock; [`TimestampMs::NONE`] without one.
    pub started: TimestampMs,
}

wire_struct!(TransactionSummary { id, producer, state, timeout_ms, started });

/// A transactional id with the content of its open transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionDescription {
    /// The id and its state.
    pub summary: TransactionSummary,
    /// The partitions, in order.
    pub partitions: Vec<PartitionId>,
    /// The groups.
    pub groups: Vec<GroupId>,
}

wire_struct!(TransactionDescription { summary, partitions, groups });

/// An open transaction with records in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenRange {
    /// The transaction.
    pub transaction: TransactionRef,
    /// Offset of its first record.
    pub first: Offset,
}

wire_struct!(OpenRange { transaction, first });

/// A command of a producer.
pub type TransactionCommand = TypedRequest<CommandBody, replies::TransactionChanged>;

/// The reply to a command of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionReply {
    /// The command's place in the log.
    pub index: AppliedIndex,
    /// The producer after the command.
    pub result: Result<ProducerIdAndEpoch, TransactionRefusal>,
}

/// The control plane as the transaction coordinator sees it.
#[async_trait]
pub trait TransactionControl: Send + Sync + 'static {
    /// Proposes `InitTransactions`, `AddToTransaction` or `EndTransaction`. May be repeated.
    async fn change_transaction(
        &self,
        command: TransactionCommand,
    ) -> Result<TransactionReply, CallError>;

    /// Aborts those of the transactions that are open, and fences their producers.
    async fn abort_transactions(&self, open: Vec<TransactionRef>) -> Result<(), CallError>;

    /// The first [`TRANSACTION_PAGE`] transactional ids behind `after`, in order.
    async fn transactions(
        &self,
        after: Option<TransactionalId>,
        only_open: bool,
    ) -> Result<Vec<TransactionSummary>, CallError>;

    /// A transactional id; `None` when it does not exist.
    async fn transaction(
        &self,
        id: TransactionalId,
    ) -> Result<Option<TransactionDescription>, CallError>;

    /// The open transactions with records in a partition, the oldest first.
    async fn open_ranges(&self, partition: PartitionId) -> Result<Vec<OpenRange>, CallError>;
}

#[async_trait]
impl<C: ControlPlane> TransactionControl for C {
    async fn change_transaction(
        &self,
        command: TransactionCommand,
    ) -> Result<TransactionReply, CallError> {
        let applied = self.apply(command).await?;
        Ok(TransactionReply { index: applied.index, result: applied.reply })
    }

    async fn abort_transactions(&self, open: Vec<TransactionRef>) -> Result<(), CallError> {
        self.apply(commands::abort_transactions(open)).await.map(drop)
    }

    async fn transactions(
        &self,
        after: Option<TransactionalId>,
        only_open: bool,
    ) -> Result<Vec<TransactionSummary>, CallError> {
        self.ask(queries::transactions(after, only_open)).await
    }

    async fn transaction(
        &self,
        id: TransactionalId,
    ) -> Result<Option<TransactionDescription>, CallError> {
        self.ask(queries::transaction(id)).await
    }

    async fn open_ranges(&self, partition: PartitionId) -> Result<Vec<OpenRange>, CallError> {
        self.ask(queries::open_ranges(partition)).await
    }
}

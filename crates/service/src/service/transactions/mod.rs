//! Transactions: the requests of their producers.
//!
//! Every broker serves every transactional id, and keeps nothing of it: each request is one command, and the state
//! machine has the rules. A *coordinator* is only the broker that clients are sent to.
//!
//! # Retry
//!
//! A command is repeated until its outcome is known, for [`limits::CHANGE_WAIT_MAX`] at most. A copy of it may arrive
//! much later. Each command therefore names a log entry that this broker has seen, and the state machine refuses it
//! after a later end of the id's transaction. Only a request that is not late proposes it again (`late_requests`).

mod inspect;

pub(super) use inspect::described_summary;
pub use inspect::{DescribedTransaction, TransactionFilter};

use std::sync::atomic::Ordering;

use ottla_authorizer::AuditEntry;
use ottla_control_api::{
    CallError, CallErrorKind, TransactionCommand, TransactionConfigs, TransactionControl as _,
    TransactionReply, commands, retry,
};
use ottla_env::compiled_once;
use ottla_format::command::{
    AddToTransaction, EndTransaction, InitTransactions, TransactionRefusal,
};
use ottla_format::feature_level::TRANSACTIONS_FROM;
use ottla_groups::GroupError;
use ottla_model::{
    AppliedIndex, ClientName, PartitionId, ProducerIdAndEpoch, ResourceType, TransactionState,
    TransactionalId,
};
use tokio::time::{Instant, timeout_at};

use super::resolver::{AclOperation, is_internal, partition_of, transactional_id};
use super::{Access, Caller, PartitionsOf, Service};
use crate::configs::topic::has_level;
use crate::limits;
use crate::service_error::ServiceErrorKind as Kind;

/// The producer of a transaction, as a request names it.
#[derive(Clone, Copy, Debug)]
pub struct TransactionalProducer<'a> {
    /// Its transactional id.
    pub id: &'a str,
    /// Its producer id and epoch.
    pub producer: ProducerIdAndEpoch,
}

/// A call failed. Clients retry at any coordinator.
fn unavailable(error: &CallError) -> Kind {
    match error.kind() {
        _ if matches!(error, CallError::OverLimit(_)) => Kind::PolicyViolation,
        CallErrorKind::Unsupported => Kind::TransactionsDisabled,
        CallErrorKind::Internal => Kind::Internal,
        _ => Kind::TransactionUnavailable,
    }
}

impl Service {
    /// Checks that the cluster's feature level has transactions.
    #[compiled_once]
    pub async fn check_transactions_enabled(&self) -> Result<(), Kind> {
        match has_level(&self.context, TRANSACTIONS_FROM).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(Kind::TransactionsDisabled),
            Err(_) => Err(Kind::TransactionUnavailable),
        }
    }

    /// Assigns the next epoch of a transactional id, which aborts its open transaction and fences earlier producers.
    /// `expected` is the producer that asks for its own next epoch.
    #[compiled_once]
    pub async fn init_transactions(
        &self,
        caller: &Caller,
        id: &str,
        timeout_ms: i32,
        expected: Option<ProducerIdAndEpoch>,
    ) -> Result<ProducerIdAndEpoch, Kind> {
        let id = transactional_id(self.access(caller), AclOperation::Write, id)?;
        self.check_timeout(timeout_ms).await?;
        let entry = self.audit_abort(caller, &id).await?;
        let begun = self.change_transaction(caller, |seen| {
            let init = InitTransactions { id: id.clone(), seen, timeout_ms, expected };
            commands::init_transactions(init)
        });
        let begun = begun.await;
        entry.finish(&begun.map_err(super::ServiceError::from));
        begun
    }

    /// Begins the audit of a new epoch that aborts a transaction. Operators' tools abort in this way.
    async fn audit_abort(&self, caller: &Caller, id: &TransactionalId) -> Result<AuditEntry, Kind> {
        let access = self.access(caller).of_stored();
        if !access.is_audited() {
            return Ok(AuditEntry::disabled());
        }
        let deadline = Instant::now() + limits::CHANGE_WAIT_MAX;
        let found = self.find_transaction(access.granted(), id.as_str(), deadline).await?;
        let open = found.filter(|found| found.summary.state == TransactionState::Ongoing);
        Ok(open.map_or_else(AuditEntry::disabled, |open| {
            let entry = access.audit("InitProducerId", ResourceType::TransactionalId, id.as_str());
            entry.with("transaction", "abort").with("producer_id", open.summary.producer.id)
        }))
    }

    async fn check_timeout(&self, timeout_ms: i32) -> Result<(), Kind> {
        let mut max_ms = self.context.cluster.transaction_configs().timeout_max_ms;
        if timeout_ms > max_ms {
            // The refusal is fatal to the client, and the limit may just have been raised at another broker.
            let configs = self.context.control.entity_configs().await;
            max_ms = TransactionConfigs::new(&configs.map_err(|e| unavailable(&e))?).timeout_max_ms;
        }
        if (1..=max_ms).contains(&timeout_ms) {
            Ok(())
        } else {
            Err(Kind::InvalidTransactionTimeout)
        }
    }

    /// Adds partitions to a transaction: all of them, or none. Returns the result of each.
    #[compiled_once]
    pub async fn add_to_transaction(
        &self,
        caller: &Caller,
        sender: TransactionalProducer<'_>,
        requested: &[PartitionsOf<&str, ()>],
    ) -> Vec<Vec<Result<(), Kind>>> {
        self.add_partitions_as(self.access(caller), sender, requested).await
    }

    /// The same for a node of Kafka, which has authorized its client. With `verifies_only` it adds nothing, and
    /// refuses the partitions that are not in the transaction.
    #[compiled_once]
    pub async fn add_partitions_for_node(
        &self,
        caller: &Caller,
        (sender, verifies_only): (TransactionalProducer<'_>, bool),
        requested: &[PartitionsOf<&str, ()>],
    ) -> Vec<Vec<Result<(), Kind>>> {
        let access = self.access(caller);
        match access.cluster(AclOperation::ClusterAction) {
            Err(kind) => each_partition(requested, Err(kind)),
            Ok(()) if verifies_only => {
                self.verify_partitions(access.granted(), sender, requested).await
            }
            Ok(()) => self.add_partitions_as(access.granted(), sender, requested).await,
        }
    }

    async fn add_partitions_as(
        &self,
        access: Access<'_>,
        TransactionalProducer { id, producer }: TransactionalProducer<'_>,
        requested: &[PartitionsOf<&str, ()>],
    ) -> Vec<Vec<Result<(), Kind>>> {
        let id = match transactional_id(access, AclOperation::Write, id) {
            Ok(id) => id,
            Err(kind) => return each_partition(requested, Err(kind)),
        };
        let resolved = self.writable_partitions(access, requested).await;
        let Ok(mut partitions) = resolved.iter().flatten().copied().collect::<Result<Vec<_>, _>>()
        else {
            let refused = |one: Result<PartitionId, Kind>| one.and(Err(Kind::NotAttempted));
            return resolved.into_iter().map(|of| of.into_iter().map(refused).collect()).collect();
        };
        partitions.sort_unstable();
        partitions.dedup();
        let added = self.change_transaction(access.caller(), |seen| {
            let (id, partitions) = (id.clone(), partitions.clone());
            let add = AddToTransaction { id, seen, producer, partitions, group: None };
            commands::add_to_transaction(add)
        });
        each_partition(requested, added.await.map(drop))
    }

    async fn writable_partitions(
        &self,
        access: Access<'_>,
        requested: &[PartitionsOf<&str, ()>],
    ) -> Vec<Vec<Result<PartitionId, Kind>>> {
        let resolver = super::Resolver { topics: &*self.context, access };
        let topics = resolver.find_topics(AclOperation::Write, requested).await;
        let resolved = requested.iter().zip(topics).map(|(named, topic)| {
            let resolve = |index| match &topic {
                Ok(topic) if is_internal(topic) => Err(Kind::InvalidTopic),
                Ok(topic) => partition_of(topic, index),
                Err(kind) => Err(*kind),
            };
            named.indexes().map(resolve).collect()
        });
        resolved.collect()
    }

    /// Lets a transaction commit offsets of a group.
    #[compiled_once]
    pub async fn add_offsets(
        &self,
        caller: &Caller,
        TransactionalProducer { id, producer }: TransactionalProducer<'_>,
        group: ClientName,
    ) -> Result<(), Kind> {
        let id = transactional_id(self.access(caller), AclOperation::Write, id)?;
        let group = self.resolver(caller).group(AclOperation::Read, group).map_err(Kind::Group)?;
        if group.as_str().len() > ottla_format::limits::GROUP_ID_BYTES_MAX {
            return Err(Kind::Group(GroupError::InvalidGroupId));
        }
        let added = self.change_transaction(caller, |seen| {
            let (id, group) = (id.clone(), Some(group.clone()));
            let add = AddToTransaction { id, seen, producer, partitions: Vec::new(), group };
            commands::add_to_transaction(add)
        });
        added.await.map(drop)
    }

    /// Commits or aborts a transaction. Returns the producer of the next one, which has a new epoch with `bumps_epoch`.
    #[compiled_once]
    pub async fn end_transaction(
        &self,
        caller: &Caller,
        TransactionalProducer { id, producer }: TransactionalProducer<'_>,
        (commits, bumps_epoch): (bool, bool),
    ) -> Result<ProducerIdAndEpoch, Kind> {
        let id = transactional_id(self.access(caller), AclOperation::Write, id)?;
        self.change_transaction(caller, |seen| {
            let end = EndTransaction { id: id.clone(), seen, producer, commits, bumps_epoch };
            commands::end_transaction(end)
        })
        .await
    }

    /// Proposes a command until it has an outcome. See the module's essay.
    async fn change_transaction(
        &self,
        caller: &Caller,
        command: impl Fn(AppliedIndex) -> TransactionCommand,
    ) -> Result<ProducerIdAndEpoch, Kind> {
        let context = &*self.context;
        let control = self.control_for(caller);
        let (shared, deadline) =
            (&context.producers.seen, Instant::now() + limits::CHANGE_WAIT_MAX);
        let mut seen = AppliedIndex(shared.load(Ordering::Relaxed));
        // A frozen process must not propose for a client that has long continued elsewhere.
        while Instant::now() < deadline {
            let propose = || control.change_transaction(command(seen));
            let reply = timeout_at(deadline, retry(&context.random, Some(deadline), propose)).await;
            let reply = reply.map_err(|_| Kind::TransactionUnavailable)?;
            let TransactionReply { index, result } = reply.map_err(|error| unavailable(&error))?;
            if index < seen {
                // The cluster continues from an earlier state.
                shared.store(index.0, Ordering::Relaxed);
            }
            shared.fetch_max(index.0, Ordering::Relaxed);
            if result != Err(TransactionRefusal::Stale) {
                return result.map_err(Kind::Transaction);
            }
            seen = index;
        }
        Err(Kind::TransactionUnavailable)
    }
}

/// The same result for each requested partition.
fn each_partition(
    requested: &[PartitionsOf<&str, ()>],
    result: Result<(), Kind>,
) -> Vec<Vec<Result<(), Kind>>> {
    requested.iter().map(|named| vec![result; named.partitions.len()]).collect()
}

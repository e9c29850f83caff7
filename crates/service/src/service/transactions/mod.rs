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
//!
//! A request that has waited through a pause of the broker names an entry from before the pause, and no later one.

mod inspect;

pub(super) use inspect::described_summary;
pub use inspect::{DescribedTransaction, TransactionFilter};

use ottla_authorizer::AuditEntry;
use ottla_control_api::{
    CallError, CallErrorKind, TransactionCommand, TransactionConfigs, TransactionControl as _,
    TransactionReply, TransactionSummary, commands,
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
use tokio::time::Instant;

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
        // An engine commits with its documents. Its records alone would be published twice.
        if commits && self.is_pipeline(&id).await.map_err(|_| Kind::TransactionUnavailable)? {
            return Err(Kind::TransactionalIdDenied);
        }
        let ended = self.propose_in_time(caller, !bumps_epoch, |seen| {
            let end = EndTransaction { id: id.clone(), seen, producer, commits, bumps_epoch };
            commands::end_transaction(end)
        });
        match ended.await {
            Err(Kind::Transaction(TransactionRefusal::Stale)) => {
                Box::pin(self.outcome_of_earlier_end(&id, producer, commits)).await
            }
            // As Kafka since KAFKA-20785. Clients recover from a fence, and not from an invalid state.
            Err(Kind::Transaction(TransactionRefusal::InvalidState)) if commits && bumps_epoch => {
                let is_aborted = Box::pin(self.is_aborted_behind(&id, producer)).await?;
                let refusal = match is_aborted {
                    true => TransactionRefusal::Fenced,
                    false => TransactionRefusal::InvalidState,
                };
                Err(Kind::Transaction(refusal))
            }
            ended => ended,
        }
    }

    /// Whether an abort has replaced a producer's epoch, as the time-out of its transaction does.
    async fn is_aborted_behind(
        &self,
        id: &TransactionalId,
        producer: ProducerIdAndEpoch,
    ) -> Result<bool, Kind> {
        Ok(self.summary_of(id).await?.producer != producer)
    }

    async fn summary_of(&self, id: &TransactionalId) -> Result<TransactionSummary, Kind> {
        let deadline = Instant::now() + limits::CHANGE_WAIT_MAX;
        let found = self.in_time(deadline, || self.context.control.transaction(id.clone())).await?;
        Ok(found.ok_or(Kind::TransactionUnavailable)?.summary)
    }

    /// The answer to an end that has found its transaction ended. A first copy may have done that, whose reply a pause took.
    async fn outcome_of_earlier_end(
        &self,
        id: &TransactionalId,
        producer: ProducerIdAndEpoch,
        commits: bool,
    ) -> Result<ProducerIdAndEpoch, Kind> {
        let summary = self.summary_of(id).await?;
        let wanted = match commits {
            true => TransactionState::CompleteCommit,
            false => TransactionState::CompleteAbort,
        };
        if summary.producer != producer {
            return Err(Kind::Transaction(TransactionRefusal::Fenced));
        }
        if summary.state == wanted { Ok(producer) } else { Err(Kind::TransactionUnavailable) }
    }

    /// Proposes a command that could reach a later transaction.
    async fn change_transaction(
        &self,
        caller: &Caller,
        command: impl Fn(AppliedIndex) -> TransactionCommand,
    ) -> Result<ProducerIdAndEpoch, Kind> {
        match self.propose_in_time(caller, true, command).await {
            Err(Kind::Transaction(TransactionRefusal::Stale)) => Err(Kind::TransactionUnavailable),
            outcome => outcome,
        }
    }

    /// Proposes a command until it has an outcome. See the module's essay. With `needs_fence`, the outcome is
    /// [`TransactionRefusal::Stale`] if the id's transaction has ended since the begin of a pause that has held the request.
    async fn propose_in_time(
        &self,
        caller: &Caller,
        needs_fence: bool,
        command: impl Fn(AppliedIndex) -> TransactionCommand,
    ) -> Result<ProducerIdAndEpoch, Kind> {
        let entries = &self.context.producers.seen;
        let control = self.control_for(caller);
        let began = Instant::now();
        let deadline = began + limits::CHANGE_WAIT_MAX;
        let before_pause = || {
            let unread = caller.request.as_ref().and_then(|request| request.paused);
            let handled = || self.fence.pauses.of_request(began, Some(began));
            let since = unread.map(|wait| wait.since).or_else(|| Some(handled()?.began));
            since.filter(|_| needs_fence).map(|since| entries.before(since))
        };
        let mut seen = before_pause().unwrap_or_else(|| entries.newest());
        loop {
            let propose = || control.change_transaction(command(seen));
            let TransactionReply { index, result } = self.in_time(deadline, propose).await?;
            if index < seen {
                entries.go_back_to(index);
            }
            entries.note(index);
            let next = before_pause().map_or(index, |before| before.min(index));
            if result != Err(TransactionRefusal::Stale) || next == seen {
                return result.map_err(Kind::Transaction);
            }
            seen = next;
        }
    }
}

/// The same result for each requested partition.
fn each_partition(
    requested: &[PartitionsOf<&str, ()>],
    result: Result<(), Kind>,
) -> Vec<Vec<Result<(), Kind>>> {
    requested.iter().map(|named| vec![result; named.partitions.len()]).collect()
}

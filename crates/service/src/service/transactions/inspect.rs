//! Transactions as operators see and abort them (KIP-664).

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::{
    CallError, OFFSETS_TOPIC_ID, OpenRange, TRANSACTION_PAGE, TransactionControl as _,
    TransactionDescription, TransactionSummary, offsets_partition,
};
use ottla_env::compiled_once;
use ottla_format::command::TransactionRefusal;
use ottla_groups::GroupError;
use ottla_groups::name_pattern::{Alphabet, InvalidPattern, NamePattern};
use ottla_model::{
    ClientName, PartitionId, ProducerId, ProducerIdAndEpoch, ResourceType, TimestampMs, TopicId,
    TransactionState,
};
use ottla_storage::budget::Reservation;
use tokio::time::Instant;

use super::{TransactionalProducer, each_partition, transactional_id, unavailable};
use crate::late_requests::deadlines::{has_passed, retry, timeout_at};
use crate::limits;
use crate::service::resolver::AclOperation;
use crate::service::{Access, Caller, PartitionsOf, Service, ServiceError};
use crate::service_error::ServiceErrorKind as Kind;

/// The memory of a transactional id or a topic in a result and in its response, without the name.
const ENTRY_BYTES: usize = 256;

/// The transactional ids to list. Each part that is set must match.
#[derive(Debug, Default)]
pub struct TransactionFilter {
    /// One of these states.
    pub states: Option<Vec<TransactionState>>,
    /// One of these producers.
    pub producers: Option<BTreeSet<ProducerId>>,
    /// The last transaction has begun more than so many milliseconds ago.
    pub older_than_ms: Option<i64>,
    /// The whole id matches this regular expression.
    pub pattern: Option<String>,
}

impl TransactionFilter {
    fn passes(&self, listed: &TransactionSummary, now: TimestampMs) -> bool {
        self.states.as_ref().is_none_or(|states| states.contains(&listed.state))
            && self.producers.as_ref().is_none_or(|ids| ids.contains(&listed.producer.id))
            && self.older_than_ms.is_none_or(|ms| now.0.saturating_sub(listed.started.0) > ms)
    }
}

/// A transactional id as a caller sees it; `None` if it may not describe it.
pub(in crate::service) fn described_summary(
    access: Access<'_>,
    stored: TransactionSummary,
) -> Option<TransactionSummary<ClientName>> {
    let name = access.scope().shown(ResourceType::TransactionalId, stored.id.as_str())?;
    let is_allowed = access.permits(AclOperation::Describe, ResourceType::TransactionalId, name);
    is_allowed.then(|| named_summary(name, &stored))
}

fn named_summary(name: &str, stored: &TransactionSummary) -> TransactionSummary<ClientName> {
    let TransactionSummary { producer, state, timeout_ms, started, .. } = *stored;
    TransactionSummary { id: name.into(), producer, state, timeout_ms, started }
}

fn matching(
    pattern: &mut NamePattern,
    page: Vec<TransactionSummary<ClientName>>,
) -> Result<Vec<TransactionSummary<ClientName>>, InvalidPattern> {
    let mut found = Vec::new();
    for one in page {
        if pattern.matches(one.id.as_str())? {
            found.push(one);
        }
    }
    Ok(found)
}

/// A transactional id with the partitions of its open transaction.
#[derive(Clone, Debug)]
pub struct DescribedTransaction {
    /// The id and its state.
    pub summary: TransactionSummary<ClientName>,
    /// The topics that the caller may describe. A group stands as its partition of the offsets topic.
    pub topics: Vec<PartitionsOf<ClientName, ()>>,
}

impl Service {
    /// The transactional ids that this broker coordinates and the caller may describe, with their memory.
    #[compiled_once]
    pub async fn list_transactions(
        &self,
        caller: &Caller,
        filter: &TransactionFilter,
    ) -> Result<(Vec<TransactionSummary<ClientName>>, Reservation), Kind> {
        let (groups, access) = (self.groups(caller), self.access(caller));
        let mut memory = groups.reserve(0).ok_or(Kind::TransactionUnavailable)?;
        let mut listed = Vec::new();
        let invalid = |InvalidPattern| Kind::Group(GroupError::InvalidRegex);
        let mut pattern = None;
        if let Some(expression) = filter.pattern.clone() {
            let compile = move || NamePattern::new(&expression, Alphabet::Unicode).map(Box::new);
            pattern = Some(self.work_for(caller, compile).await.map_err(invalid)?);
        }
        if !self.has_transactions().await? {
            return Ok((listed, memory));
        }
        let ((coordinators, own), now) = (groups.coordinators_and_own(), self.context.clock.now());
        let is_wanted = |one: &TransactionSummary| {
            let id = one.id.as_str();
            coordinators.of_key(id).is_ok_and(|broker| broker.author.broker == own)
                && filter.passes(one, now)
        };
        let only_open = filter.states.as_deref() == Some(&[TransactionState::Ongoing]);
        let (mut after, deadline) = (None, Instant::now() + limits::REQUEST_WAIT_MAX);
        loop {
            let read = || self.context.control.transactions(after.clone(), only_open);
            let page = self.in_time(deadline, read).await?;
            after =
                page.last().filter(|_| page.len() == TRANSACTION_PAGE).map(|last| last.id.clone());
            let wanted = page.into_iter().filter(is_wanted);
            let mut page: Vec<_> =
                wanted.filter_map(|stored| described_summary(access, stored)).collect();
            if let Some(mut compiled) = pattern.take_if(|_| !page.is_empty()) {
                let work = move || (matching(&mut compiled, page), compiled);
                let (matched, compiled) = self.work_for(caller, work).await;
                page = matched.map_err(invalid)?;
                pattern = Some(compiled);
            }
            for one in page {
                if !memory.try_grow(ENTRY_BYTES + 2 * one.id.as_str().len()) {
                    return Err(Kind::TransactionUnavailable);
                }
                listed.push(one);
            }
            if after.is_none() {
                return Ok((listed, memory));
            }
        }
    }

    /// Describes a transactional id. `memory` and `deadline` are those of the request, which may name many.
    #[compiled_once]
    pub async fn describe_transaction(
        &self,
        caller: &Caller,
        id: &str,
        memory: &mut Reservation,
        deadline: Instant,
    ) -> Result<DescribedTransaction, Kind> {
        let found = self.find_transaction(self.access(caller), id, deadline).await?;
        let TransactionDescription { summary, partitions, groups } =
            found.ok_or(Kind::UnknownTransactionalId)?;
        let of_groups = groups.iter().map(|group| (OFFSETS_TOPIC_ID, offsets_partition(group)));
        let mut by_topic: BTreeMap<TopicId, BTreeSet<i32>> = BTreeMap::new();
        for (topic, index) in partitions.iter().map(|id| (id.topic, id.index)).chain(of_groups) {
            by_topic.entry(topic).or_default().insert(index.0);
        }
        let resolver = self.resolver(caller).quiet();
        let mut topics = Vec::new();
        for (id, indexes) in by_topic {
            let Ok(topic) = resolver.under_any_name(AclOperation::Describe, id) else {
                continue;
            };
            if !memory.try_grow(ENTRY_BYTES + topic.name.as_str().len() + 8 * indexes.len()) {
                return Err(Kind::TransactionUnavailable);
            }
            topics.push(PartitionsOf::indexed(topic.name.clone(), indexes));
        }
        Ok(DescribedTransaction { summary: named_summary(id, &summary), topics })
    }

    pub(super) async fn find_transaction(
        &self,
        access: Access<'_>,
        id: &str,
        deadline: Instant,
    ) -> Result<Option<TransactionDescription>, Kind> {
        let id = transactional_id(access, AclOperation::Describe, id)?;
        if !self.has_transactions().await? {
            return Ok(None);
        }
        self.in_time(deadline, || self.context.control.transaction(id.clone())).await
    }

    /// Checks for each partition that it is in a producer's open transaction.
    pub(super) async fn verify_partitions(
        &self,
        access: Access<'_>,
        TransactionalProducer { id, producer }: TransactionalProducer<'_>,
        requested: &[PartitionsOf<&str, ()>],
    ) -> Vec<Vec<Result<(), Kind>>> {
        let found =
            self.find_transaction(access, id, Instant::now() + limits::CHANGE_WAIT_MAX).await;
        let added = found.and_then(|found| match found {
            Some(found) if found.summary.producer == producer => Ok(found.partitions),
            Some(found) if found.summary.producer.id == producer.id => {
                Err(Kind::Transaction(TransactionRefusal::Fenced))
            }
            _ => Err(Kind::Transaction(TransactionRefusal::UnknownProducer)),
        });
        let added = match added {
            Ok(added) => added,
            Err(kind) => return each_partition(requested, Err(kind)),
        };
        let verify = |partition: Result<PartitionId, Kind>| {
            added.binary_search(&partition?).map(drop).map_err(|_| Kind::OutsideTransaction)
        };
        let resolved = self.writable_partitions(access, requested).await.into_iter();
        resolved.map(|of_topic| of_topic.into_iter().map(verify).collect()).collect()
    }

    /// Aborts a producer's open transaction if it has records in one of these partitions, and fences the producer.
    /// The transaction ends in all of its partitions. A partition in which none is open is no error.
    #[compiled_once]
    pub async fn abort_transaction(
        &self,
        caller: &Caller,
        producer: ProducerIdAndEpoch,
        requested: &[PartitionsOf<&str, ()>],
        deadline: Instant,
    ) -> Vec<Vec<Result<(), Kind>>> {
        let access = self.access(caller);
        if let Err(kind) = self.authorize_markers(caller) {
            return each_partition(requested, Err(kind));
        }
        let mut results = Vec::with_capacity(requested.len());
        for of_topic in self.writable_partitions(access.granted(), requested).await {
            let mut aborted = Vec::with_capacity(of_topic.len());
            for partition in of_topic {
                aborted.push(match partition {
                    Ok(partition) => self.abort_in(access, (producer, partition), deadline).await,
                    Err(kind) => Err(kind),
                });
            }
            results.push(aborted);
        }
        results
    }

    /// Checks that the caller may end the transactions of others.
    pub fn authorize_markers(&self, caller: &Caller) -> Result<(), Kind> {
        let access = self.access(caller);
        let of_node = access.quiet().namespace(AclOperation::ClusterAction);
        of_node.or_else(|_| access.namespace(AclOperation::Alter))
    }

    async fn abort_in(
        &self,
        access: Access<'_>,
        (producer, partition): (ProducerIdAndEpoch, PartitionId),
        deadline: Instant,
    ) -> Result<(), Kind> {
        let open = self.open_ranges(partition, deadline).await?.into_iter();
        let mut open = open.map(|range| range.transaction);
        let Some(open) = open.find(|open| open.producer.id == producer.id) else { return Ok(()) };
        if producer.epoch < open.producer.epoch {
            return Err(Kind::StaleProducerEpoch);
        }
        let entry = access.audit(
            "WriteTxnMarkers",
            ResourceType::Cluster,
            ottla_model::AclResource::CLUSTER_NAME,
        );
        let control = self.control_for(access.caller());
        let abort = || control.abort_transactions(vec![open]);
        let aborted = self.in_time(deadline, abort).await;
        entry
            .with("producer_id", producer.id.to_string())
            .finish(&aborted.map_err(ServiceError::from));
        aborted
    }

    /// The open transactions with records in a partition.
    pub(crate) async fn open_ranges(
        &self,
        partition: PartitionId,
        deadline: Instant,
    ) -> Result<Vec<OpenRange>, Kind> {
        if !self.has_transactions().await? {
            return Ok(Vec::new());
        }
        self.in_time(deadline, || self.context.control.open_ranges(partition)).await
    }

    async fn has_transactions(&self) -> Result<bool, Kind> {
        match self.check_transactions_enabled().await {
            Err(Kind::TransactionsDisabled) => Ok(false),
            checked => checked.map(|()| true),
        }
    }

    pub(super) async fn in_time<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        deadline: Instant,
        call: impl FnMut() -> F,
    ) -> Result<T, Kind> {
        if has_passed(deadline) {
            return Err(Kind::TransactionUnavailable);
        }
        let reply = timeout_at(deadline, retry(&self.context.random, deadline, call)).await;
        reply.map_err(|_| Kind::TransactionUnavailable)?.map_err(|error| unavailable(&error))
    }
}

//! The writes of one group to the control plane: in order, one at a time.
//!
//! # Contract
//!
//! A write is retried until its outcome is known or its time has passed. Writes are idempotent,
//! because each replaces whole values: repeating one finds out an unknown outcome. After the time
//! has passed the caller receives a retriable error, and the write may have happened, or may happen
//! until the next one is stored.
//!
//! Writes keep the order of the group's decisions, and each starts after the end of the previous
//! one. So a commit of the old generation never follows the assignment of the new one, and the
//! later of two commits for a partition wins. Consecutive offset commits are merged into one
//! command.
//!
//! Every write names the registration and the group epoch under which the group was loaded, never
//! newer ones. If either is fenced, another broker may have continued with the group, and the state
//! in memory here is void (I-FENCE). The sequence of a write in its epoch keeps a command that was
//! delayed from undoing a later one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Debug;
use std::sync::Arc;

use ottla_control_api::namespace_limits::MemoryShare;
use ottla_control_api::{CallError, GroupStore, OpError, retry};
use ottla_env::Random;
use ottla_format::command::{
    CommitOffsets, CommitPendingOffsets, CommittedOffset, DeleteGroup, DeleteOffsets, GroupFence,
    GroupKind, GroupMember, GroupMetadata, OffsetsTransaction, PutGroup,
};
use ottla_model::{BrokerAuthor, GroupEpoch, GroupId, PartitionId};
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use super::action::{StoreReason, StoredDeletion};
use super::budget::{Charge, GroupBudget, MemoryLimit, MemoryPriority};
use super::classic::client_of;
use super::error::GroupError;
use super::limits::{OFFSETS_PER_WRITE, WRITE_TIMEOUT, WRITES_WAITING_BYTES_MAX};
use super::request::RequestId;
use super::sizes;

/// A write in the queue.
#[derive(Debug)]
enum GroupWrite {
    /// Has memory of its own, because members may change before it is written.
    Metadata(StoreReason, GroupMetadata, Option<Charge>),
    /// The request holds its memory, also that of a deletion.
    Offsets(RequestId, BTreeMap<PartitionId, CommittedOffset>),
    PendingOffsets(RequestId, BTreeMap<PartitionId, CommittedOffset>, Box<OffsetsTransaction>),
    Deletion(RequestId, StoredDeletion),
}

/// The outcome of a write.
#[derive(Debug)]
pub(super) enum FinishedWrite {
    /// The outcome of metadata.
    Metadata(StoreReason, Result<(), GroupError>),
    /// The outcome of the offsets of several requests.
    Offsets {
        /// Whether any offset was stored.
        any_stored: bool,
        /// Each request with its partitions that do not exist.
        results: Vec<(RequestId, Result<Vec<PartitionId>, GroupError>)>,
    },
    /// The outcome of a deletion.
    Deletion(RequestId, StoredDeletion, Result<(), GroupError>),
}

impl FinishedWrite {
    /// Whether the registration behind the write has ended, or its group epoch.
    pub fn is_fenced(&self) -> bool {
        let fenced = GroupError::NotCoordinator;
        match self {
            Self::Metadata(_, result) | Self::Deletion(_, _, result) => *result == Err(fenced),
            Self::Offsets { results, .. } => {
                results.iter().any(|(_, result)| *result == Err(fenced))
            }
        }
    }
}

/// The pending writes of one group, bounded in bytes.
#[derive(Debug, Default)]
pub(super) struct WriteQueue {
    /// Each with its deadline and its size.
    writes: VecDeque<(Instant, usize, GroupWrite)>,
    bytes: usize,
    /// The number of writes that were started.
    last_sequence: u64,
}

impl WriteQueue {
    /// Queues metadata. Returns the reason back if the queue is full or no memory is free: a leader
    /// that joins again and again causes one write each time, also while the control plane is away.
    pub fn push_metadata(
        &mut self,
        now: Instant,
        writer: &GroupWriter,
        reason: StoreReason,
        metadata: GroupMetadata,
    ) -> Result<(), StoreReason> {
        let bytes = sizes::metadata(&writer.group, &metadata);
        let Ok(charge) = writer.charge_metadata(&metadata, bytes) else { return Err(reason) };
        if self.bytes + bytes > WRITES_WAITING_BYTES_MAX {
            return Err(reason);
        }
        self.push(now, bytes, GroupWrite::Metadata(reason, metadata, charge));
        Ok(())
    }

    /// Queues offsets, unless the queue is full.
    pub fn push_offsets(
        &mut self,
        now: Instant,
        request: RequestId,
        offsets: BTreeMap<PartitionId, CommittedOffset>,
        transaction: Option<Box<OffsetsTransaction>>,
    ) -> Result<(), GroupError> {
        let bytes = sizes::offsets(&offsets);
        if self.bytes + bytes > WRITES_WAITING_BYTES_MAX {
            return Err(GroupError::NotAvailable);
        }
        let write = match transaction {
            Some(transaction) => GroupWrite::PendingOffsets(request, offsets, transaction),
            None => GroupWrite::Offsets(request, offsets),
        };
        self.push(now, bytes, write);
        Ok(())
    }

    /// Queues a deletion. The client sends no other one before its response.
    pub fn push_deletion(&mut self, now: Instant, request: RequestId, deletion: StoredDeletion) {
        self.push(now, 0, GroupWrite::Deletion(request, deletion));
    }

    fn push(&mut self, now: Instant, bytes: usize, write: GroupWrite) {
        self.bytes += bytes;
        self.writes.push_back((now + WRITE_TIMEOUT, bytes, write));
    }

    /// Removes the next write. An offset commit comes with the offset commits right behind it, and
    /// with the deadline of the last one.
    fn next(&mut self) -> Option<(Instant, Vec<GroupWrite>)> {
        let (mut deadline, bytes, first) = self.writes.pop_front()?;
        self.bytes -= bytes;
        let mut count = match &first {
            GroupWrite::Metadata(..)
            | GroupWrite::Deletion(..)
            | GroupWrite::PendingOffsets(..) => {
                return Some((deadline, vec![first]));
            }
            GroupWrite::Offsets(_, offsets) => offsets.len(),
        };
        let mut merged = vec![first];
        while let Some((_, _, GroupWrite::Offsets(_, offsets))) = self.writes.front() {
            count += offsets.len();
            if count > OFFSETS_PER_WRITE {
                break;
            }
            let Some((at, bytes, next)) = self.writes.pop_front() else { break };
            deadline = at;
            self.bytes -= bytes;
            merged.push(next);
        }
        Some((deadline, merged))
    }

    /// Removes the next write and starts it.
    pub fn start_next(
        &mut self,
        writer: &GroupWriter,
    ) -> Option<impl Future<Output = FinishedWrite> + Send + use<>> {
        let (deadline, writes) = self.next()?;
        self.last_sequence += 1;
        let (writer, sequence) = (writer.clone(), self.last_sequence);
        let fence = writer.epoch.map(|epoch| GroupFence { epoch, sequence });
        Some(async move { writer.write(deadline, fence, writes).await })
    }
}

/// Writes the metadata and offsets of one group under one registration.
#[derive(Clone)]
pub(super) struct GroupWriter {
    pub control: Arc<dyn GroupStore>,
    pub random: Random,
    pub author: BrokerAuthor,
    /// `None` when the cluster's feature level had no group epochs at the load.
    pub epoch: Option<GroupEpoch>,
    pub group: GroupId,
    pub budget: GroupBudget,
}

impl GroupWriter {
    /// Charges pending metadata to the leader's client. That of an empty group is not worth
    /// charging.
    fn charge_metadata(
        &self,
        metadata: &GroupMetadata,
        bytes: usize,
    ) -> Result<Option<Charge>, MemoryLimit> {
        let is_leader = |member: &&GroupMember| metadata.leader.as_ref() == Some(&member.member_id);
        // A consumer group has no leader.
        let leader = metadata.members.iter().find(is_leader).or(metadata.members.first());
        let Some(leader) = leader else { return Ok(None) };
        let client = client_of(&leader.client_host);
        self.budget.try_charge(client, bytes, MemoryPriority::Member).map(Some)
    }

    async fn write(
        self,
        deadline: Instant,
        fence: Option<GroupFence>,
        writes: Vec<GroupWrite>,
    ) -> FinishedWrite {
        let mut merged = BTreeMap::new();
        let mut commits = Vec::new();
        for write in writes {
            match write {
                GroupWrite::Metadata(reason, metadata, _charge) => {
                    let result = self.put_group(deadline, fence, (reason.kind(), metadata)).await;
                    return FinishedWrite::Metadata(reason, result);
                }
                GroupWrite::Deletion(request, deletion) => {
                    let result = self.delete(deadline, fence, &deletion).await;
                    return FinishedWrite::Deletion(request, deletion, result);
                }
                GroupWrite::PendingOffsets(request, offsets, transaction) => {
                    let result = self.commit_pending(deadline, fence, offsets, *transaction).await;
                    let any_stored = result.is_ok();
                    return FinishedWrite::Offsets { any_stored, results: vec![(request, result)] };
                }
                GroupWrite::Offsets(request, offsets) => {
                    commits.push((request, offsets.keys().copied().collect::<BTreeSet<_>>()));
                    merged.extend(offsets);
                }
            }
        }
        let offsets = merged.len();
        let result = self.commit_offsets(deadline, fence, merged).await;
        let any_stored = result.as_ref().is_ok_and(|missing| missing.len() < offsets);
        let result_of = |(request, partitions): (RequestId, BTreeSet<PartitionId>)| {
            let missing = result.as_ref().map_err(|error| *error).map(|missing| {
                missing.iter().copied().filter(|id| partitions.contains(id)).collect()
            });
            (request, missing)
        };
        let results = commits.into_iter().map(result_of).collect();
        FinishedWrite::Offsets { any_stored, results }
    }

    async fn put_group(
        &self,
        deadline: Instant,
        fence: Option<GroupFence>,
        (kind, metadata): (GroupKind, GroupMetadata),
    ) -> Result<(), GroupError> {
        if kind != GroupKind::Classic && fence.is_none() {
            // The group was loaded before the cluster had epochs.
            return Err(GroupError::Unsupported);
        }
        let (author, group) = (self.author, self.group.clone());
        let request = PutGroup { author, group, kind, metadata, fence };
        match self.retry(deadline, || self.control.put_group(request.clone())).await {
            // The namespace's share of memory has refused it, and members know only this error for a full group.
            Err(GroupError::CommitTooLarge) => Err(GroupError::GroupFull),
            stored => stored,
        }
    }

    async fn commit_offsets(
        &self,
        deadline: Instant,
        fence: Option<GroupFence>,
        offsets: BTreeMap<PartitionId, CommittedOffset>,
    ) -> Result<Vec<PartitionId>, GroupError> {
        let request = CommitOffsets {
            author: self.author,
            group: self.group.clone(),
            offsets: offsets.into_iter().collect(),
            fence,
        };
        self.retry(deadline, || self.control.commit_offsets(request.clone())).await
    }

    async fn commit_pending(
        &self,
        deadline: Instant,
        fence: Option<GroupFence>,
        offsets: BTreeMap<PartitionId, CommittedOffset>,
        transaction: OffsetsTransaction,
    ) -> Result<Vec<PartitionId>, GroupError> {
        // The group was loaded before the cluster had epochs. It is loaded again.
        let fence = fence.ok_or(GroupError::NotCoordinator)?;
        let (author, group, offsets) =
            (self.author, self.group.clone(), offsets.into_iter().collect());
        let command = CommitPendingOffsets { author, group, fence, transaction, offsets };
        self.retry(deadline, || self.control.commit_pending_offsets(command.clone())).await
    }

    async fn delete(
        &self,
        deadline: Instant,
        fence: Option<GroupFence>,
        deletion: &StoredDeletion,
    ) -> Result<(), GroupError> {
        // The group was loaded before the cluster had epochs: the level does not allow deletions.
        let fence = fence.ok_or(GroupError::Unsupported)?;
        let (author, group) = (self.author, self.group.clone());
        match deletion {
            StoredDeletion::Offsets { partitions, .. } if partitions.is_empty() => Ok(()),
            StoredDeletion::Offsets { partitions, committed_until, .. } => {
                let (partitions, committed_until) = (partitions.clone(), *committed_until);
                let command = DeleteOffsets { author, group, partitions, fence, committed_until };
                self.retry(deadline, || self.control.delete_offsets(command.clone())).await
            }
            StoredDeletion::Group => {
                let command = DeleteGroup { author, group, fence };
                self.retry(deadline, || self.control.delete_group(command.clone())).await
            }
        }
    }

    /// Repeats a write until its outcome is known or its time has passed.
    async fn retry<T, R, F>(
        &self,
        deadline: Instant,
        write: impl Fn() -> F + Sync,
    ) -> Result<T, GroupError>
    where
        R: Into<GroupError> + Debug,
        F: Future<Output = Result<T, OpError<R>>>,
    {
        let group = &self.group;
        // A time-out polls its future first, also in a process that was frozen beyond the deadline.
        let in_time = || async {
            if Instant::now() >= deadline {
                std::future::pending::<()>().await;
            }
            write().await
        };
        let Ok(written) = timeout_at(deadline, retry(&self.random, None, in_time)).await else {
            warn!(%group, "timed out writing the group's state to the control plane");
            return Err(GroupError::NotAvailable);
        };
        written.map_err(|error| match error {
            OpError::Refused(refusal) => refusal.into(),
            OpError::Call(CallError::ShuttingDown) => GroupError::NotAvailable,
            OpError::Call(CallError::FeatureLevel { .. }) => GroupError::Unsupported,
            OpError::Call(CallError::OverLimit(text)) if MemoryShare::has_refused(&text) => {
                GroupError::CommitTooLarge
            }
            OpError::Call(CallError::OverLimit(_)) => GroupError::GroupFull,
            OpError::Call(error) => {
                warn!(%group, %error, "cannot write the group's state");
                GroupError::Internal
            }
        })
    }
}

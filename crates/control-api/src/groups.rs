//! Consumer groups as the replicated state keeps them.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use ottla_format::codec::{self, ByteReader};
use ottla_format::command::{
    CommitOffsets, CommitPendingOffsets, CommittedOffset, DeleteGroup, DeleteOffsets, Fenced,
    GroupKind, GroupMetadata, PutGroup, TakeGroup, TransactionRefusal,
};
use ottla_format::feature_level::TRANSACTIONS_FROM;
use ottla_format::limits::OFFSET_METADATA_BYTES_MAX;
use ottla_format::wire_value::{TypedRequest, WireValue, wire_struct};
use ottla_model::{GroupEpoch, GroupId, PartitionId, TimestampMs};

use crate::query::results;
use crate::{CallError, ControlPlane, OpError, Query, TypedCalls as _, commands, queries};

/// Committed offsets that one call returns. Each may have 12 KiB of metadata, and a message holds 16 MiB.
pub const OFFSET_PAGE: usize = 1_000;

const _: () =
    assert!(OFFSET_PAGE * (OFFSET_METADATA_BYTES_MAX + 64) < ottla_rpc::MESSAGE_BYTES_MAX);

/// A group's part of the replicated state.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct GroupState {
    /// By which protocol its members agree.
    pub kind: GroupKind,
    /// `None` when only offsets were ever committed.
    pub metadata: Option<GroupMetadata>,
    /// Committed offsets by partition.
    pub offsets: BTreeMap<PartitionId, CommittedOffset>,
}

/// `kind · option metadata · offsets · [application bytes]`, the last only with the metadata of a Streams group
impl WireValue for GroupState {
    fn put(&self, out: &mut Vec<u8>) {
        self.kind.put(out);
        self.metadata.put(out);
        self.offsets.put(out);
        if let (GroupKind::Streams, Some(metadata)) = (self.kind, &self.metadata) {
            WireValue::put(&metadata.application, out);
        }
    }

    fn read(r: &mut ByteReader<'_>, _: &'static str) -> codec::Result<Self> {
        let kind = GroupKind::read(r, "kind")?;
        let mut metadata = Option::<GroupMetadata>::read(r, "metadata")?;
        let offsets = WireValue::read(r, "offsets")?;
        if let (GroupKind::Streams, Some(metadata)) = (kind, &mut metadata) {
            metadata.application = WireValue::read(r, "application")?;
        }
        Ok(Self { kind, metadata, offsets })
    }
}

/// A group in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupSummary {
    /// Its id.
    pub id: GroupId,
    /// By which protocol its members agree.
    pub kind: GroupKind,
    /// `consumer`, `connect`, …; empty when only offsets were ever committed.
    pub protocol_type: Arc<str>,
    /// Whether it has members.
    pub has_members: bool,
}

wire_struct!(GroupSummary { id, kind, protocol_type, has_members });

/// Offsets that were committed long ago.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldOffsets {
    /// The time of the last commit that counts as old.
    pub until: TimestampMs,
    /// Their partitions, in order.
    pub partitions: BTreeMap<GroupId, Vec<PartitionId>>,
    /// The last one, when there may be more behind it.
    pub last: Option<(GroupId, PartitionId)>,
}

wire_struct!(OldOffsets { until, partitions, last });

/// Stores groups and their offsets for the coordinator.
#[async_trait]
pub trait GroupStore: Send + Sync + 'static {
    /// Begins a load of a group: returns a new group epoch and fences the earlier ones. A read
    /// after it includes everything that they stored. A repeated call returns a newer epoch.
    ///
    /// # Errors
    /// [`CallError::FeatureLevel`] in a cluster whose groups have no epochs yet.
    async fn take_group(&self, command: TakeGroup) -> Result<GroupEpoch, OpError<Fenced>>;

    /// Commits offsets of a group; returns the partitions that do not exist.
    async fn commit_offsets(
        &self,
        command: CommitOffsets,
    ) -> Result<Vec<PartitionId>, OpError<Fenced>>;

    /// Stores offsets in a transaction; returns the partitions that do not exist.
    async fn commit_pending_offsets(
        &self,
        command: CommitPendingOffsets,
    ) -> Result<Vec<PartitionId>, OpError<TransactionRefusal>>;

    /// The partitions in which an open transaction has an offset of the group, in order.
    async fn pending_offsets(&self, group: &GroupId) -> Result<Vec<PartitionId>, CallError>;

    /// Replaces a group's metadata.
    async fn put_group(&self, command: PutGroup) -> Result<(), OpError<Fenced>>;

    /// Deletes offsets of a group.
    ///
    /// # Errors
    /// [`CallError::FeatureLevel`] in a cluster that cannot delete any yet; also of `delete_group`.
    async fn delete_offsets(&self, command: DeleteOffsets) -> Result<(), OpError<Fenced>>;

    /// Deletes a group without members, with its offsets.
    async fn delete_group(&self, command: DeleteGroup) -> Result<(), OpError<Fenced>>;

    /// A group's metadata, current, with one of its offsets if it has any; `None` when it has neither. See
    /// [`GroupStore::group_offsets`] for the others: there can be more than a message holds.
    async fn group(&self, group: &GroupId) -> Result<Option<GroupState>, CallError>;

    /// A group's committed offsets in these partitions, [`OFFSET_PAGE`] at most; current. It costs what the
    /// result has, however many members the group has.
    async fn group_offsets(
        &self,
        group: &GroupId,
        partitions: Vec<PartitionId>,
    ) -> Result<BTreeMap<PartitionId, CommittedOffset>, CallError>;

    /// The first [`OFFSET_PAGE`] of a group's committed offsets behind a partition, in the order of their
    /// partitions; current. A leader of an older version returns all.
    async fn group_offsets_after(
        &self,
        group: &GroupId,
        after: Option<PartitionId>,
    ) -> Result<BTreeMap<PartitionId, CommittedOffset>, CallError>;

    /// The first offsets of groups that were committed `age_ms` ago or earlier, group by group. Those of the
    /// first group begin behind `after`. Below feature level 6 no age is known, and there are none.
    async fn old_offsets(
        &self,
        groups: Vec<GroupId>,
        after: Option<PartitionId>,
        age_ms: i64,
    ) -> Result<OldOffsets, CallError>;

    /// The ids of the first `max` groups that have members, in order, behind `after`; current.
    async fn groups_with_members(
        &self,
        after: Option<GroupId>,
        max: usize,
    ) -> Result<Vec<GroupId>, CallError>;

    /// The first `max` groups with metadata or offsets, by their ids, behind `after`; current.
    async fn groups(
        &self,
        after: Option<GroupId>,
        max: usize,
    ) -> Result<Vec<GroupSummary>, CallError>;
}

#[async_trait]
impl<C: ControlPlane> GroupStore for C {
    async fn take_group(&self, command: TakeGroup) -> Result<GroupEpoch, OpError<Fenced>> {
        self.apply(commands::take_group(command)).await?.reply.map_err(OpError::Refused)
    }

    async fn commit_offsets(
        &self,
        command: CommitOffsets,
    ) -> Result<Vec<PartitionId>, OpError<Fenced>> {
        self.apply(commands::commit_offsets(command)).await?.reply.map_err(OpError::Refused)
    }

    async fn commit_pending_offsets(
        &self,
        command: CommitPendingOffsets,
    ) -> Result<Vec<PartitionId>, OpError<TransactionRefusal>> {
        self.apply(commands::commit_pending_offsets(command)).await?.reply.map_err(OpError::Refused)
    }

    async fn pending_offsets(&self, group: &GroupId) -> Result<Vec<PartitionId>, CallError> {
        match self.ask(queries::pending_offsets(group.clone())).await {
            // A leader of an earlier version lacks the query, and transactions.
            Err(CallError::Internal(_)) if !has_transactions(self).await? => Ok(Vec::new()),
            result => result,
        }
    }

    async fn put_group(&self, command: PutGroup) -> Result<(), OpError<Fenced>> {
        self.apply(commands::put_group(command)).await?.reply.map_err(OpError::Refused)
    }

    async fn delete_offsets(&self, command: DeleteOffsets) -> Result<(), OpError<Fenced>> {
        self.apply(commands::delete_offsets(command)).await?.reply.map_err(OpError::Refused)
    }

    async fn delete_group(&self, command: DeleteGroup) -> Result<(), OpError<Fenced>> {
        self.apply(commands::delete_group(command)).await?.reply.map_err(OpError::Refused)
    }

    async fn group(&self, group: &GroupId) -> Result<Option<GroupState>, CallError> {
        match self.ask(queries::group_metadata(group.clone())).await {
            // During an upgrade, a leader of an older version does not know the query.
            Err(CallError::Internal(_)) => self.ask(queries::group(group.clone())).await,
            found => found,
        }
    }

    async fn group_offsets(
        &self,
        group: &GroupId,
        partitions: Vec<PartitionId>,
    ) -> Result<BTreeMap<PartitionId, CommittedOffset>, CallError> {
        let query = queries::group_offsets(group.clone(), Some(partitions));
        offset_page(self, group, query).await
    }

    async fn group_offsets_after(
        &self,
        group: &GroupId,
        after: Option<PartitionId>,
    ) -> Result<BTreeMap<PartitionId, CommittedOffset>, CallError> {
        let query = queries::group_offset_page(group.clone(), after, OFFSET_PAGE);
        offset_page(self, group, query).await
    }

    async fn old_offsets(
        &self,
        groups: Vec<GroupId>,
        after: Option<PartitionId>,
        age_ms: i64,
    ) -> Result<OldOffsets, CallError> {
        self.ask(queries::old_offsets(groups, after, age_ms)).await
    }

    async fn groups_with_members(
        &self,
        after: Option<GroupId>,
        max: usize,
    ) -> Result<Vec<GroupId>, CallError> {
        self.ask(queries::groups_with_members(after, max)).await
    }
    async fn groups(
        &self,
        after: Option<GroupId>,
        max: usize,
    ) -> Result<Vec<GroupSummary>, CallError> {
        self.ask(queries::groups(after, max)).await
    }
}

/// Some offsets of a group; all of them from a leader of an older version, which does not know the query.
async fn offset_page(
    control: &(impl ControlPlane + ?Sized),
    group: &GroupId,
    query: TypedRequest<Query, results::GroupOffsets>,
) -> Result<BTreeMap<PartitionId, CommittedOffset>, CallError> {
    match control.ask(query).await {
        Err(CallError::Internal(_)) => {
            Ok(control.ask(queries::group(group.clone())).await?.unwrap_or_default().offsets)
        }
        found => found,
    }
}

async fn has_transactions(control: &impl ControlPlane) -> Result<bool, CallError> {
    match control.feature_level().await {
        // Still earlier leaders do not tell their level.
        Err(CallError::Internal(_)) => Ok(false),
        level => Ok(level? >= TRANSACTIONS_FROM),
    }
}

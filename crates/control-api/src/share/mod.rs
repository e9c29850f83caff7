//! The deliveries of share groups, which the state machine owns. All calls need feature level 14.

mod configs;

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use ottla_format::command::{ChangeDeliveries, DeliveryCursor, Fenced, ShareResult};
use ottla_format::state::DeliveryRange;
use ottla_format::wire_value::wire_struct;
use ottla_model::{AppliedIndex, GroupId, Offset, PartitionId};

use crate::{CallError, ControlPlane, OpError, TypedCalls as _, commands, queries};

pub use configs::{ShareConfigs, ShareNumber};

/// The most partitions in one call.
pub const SHARE_PAGE: usize = 10_000;

/// The progress of a share group in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareProgress {
    /// The partition.
    pub partition: PartitionId,
    /// The first unfinished offset.
    pub start: Offset,
    /// The unfinished offsets below the high watermark.
    pub lag: u64,
    /// The records that members hold.
    pub acquired: u64,
    /// The records that wait for their dead letters.
    pub dead: u64,
    /// The deliveries so far that were not a record's first.
    pub redelivered: u64,
    /// The records so far that were rejected or have reached the delivery limit.
    pub failed: u64,
}

wire_struct!(ShareProgress { partition, start, lag, acquired, dead, redelivered, failed });

/// The cursors of some partitions of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareCursors {
    /// The last log entry that they include.
    pub applied: AppliedIndex,
    /// One per partition; `None` without a start offset.
    pub cursors: Vec<Option<DeliveryCursor>>,
}

wire_struct!(ShareCursors { applied, cursors });

/// The next dead letters of a group in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueLetters {
    /// The group.
    pub group: GroupId,
    /// The partition of the records.
    pub source: PartitionId,
    /// The name of the dead-letter topic.
    pub topic: String,
    /// Whether the letters have the content of their records.
    pub copies: bool,
    /// The records.
    pub ranges: Vec<DeliveryRange>,
    /// The target of a plan for exactly these records.
    pub planned: Option<PartitionId>,
}

wire_struct!(DueLetters { group, source, topic, copies, ranges, planned });

/// The log entry of a change of deliveries, and the results of its operations.
pub type ChangedDeliveries = Result<(AppliedIndex, Vec<ShareResult>), OpError<Fenced>>;

/// See the module.
#[async_trait]
pub trait ShareControl: Send + Sync + 'static {
    /// Applies operations once, however often the call is repeated. The command is handed over before this returns.
    fn change_deliveries(&self, command: ChangeDeliveries)
    -> BoxFuture<'static, ChangedDeliveries>;

    /// The cursors of at most [`SHARE_PAGE`] partitions; `None` when no share group has the id.
    async fn share_cursors(
        &self,
        group: GroupId,
        partitions: Vec<PartitionId>,
    ) -> Result<Option<ShareCursors>, CallError>;

    /// The progress in the first [`SHARE_PAGE`] partitions after one.
    async fn share_progress(
        &self,
        group: GroupId,
        after: Option<PartitionId>,
    ) -> Result<Vec<ShareProgress>, CallError>;

    /// The rack that a member has named in its heartbeats.
    async fn member_rack(
        &self,
        group: GroupId,
        member: Arc<str>,
    ) -> Result<Option<Arc<str>>, CallError>;

    /// The next dead letters of these groups, in some partitions. Those of the first group begin after `after`.
    async fn due_letters(
        &self,
        groups: Vec<GroupId>,
        after: Option<PartitionId>,
    ) -> Result<Vec<DueLetters>, CallError>;
}

#[async_trait]
impl<C: ControlPlane> ShareControl for C {
    fn change_deliveries(
        &self,
        command: ChangeDeliveries,
    ) -> BoxFuture<'static, ChangedDeliveries> {
        let applied = self.apply(commands::change_deliveries(command));
        Box::pin(async move {
            let applied = applied.await?;
            Ok((applied.index, applied.reply.map_err(OpError::Refused)?))
        })
    }

    async fn share_cursors(
        &self,
        group: GroupId,
        partitions: Vec<PartitionId>,
    ) -> Result<Option<ShareCursors>, CallError> {
        self.ask(queries::share_cursors(group, partitions)).await
    }

    async fn share_progress(
        &self,
        group: GroupId,
        after: Option<PartitionId>,
    ) -> Result<Vec<ShareProgress>, CallError> {
        self.ask(queries::share_progress(group, after)).await
    }

    async fn member_rack(
        &self,
        group: GroupId,
        member: Arc<str>,
    ) -> Result<Option<Arc<str>>, CallError> {
        self.ask(queries::member_rack(group, member)).await
    }

    async fn due_letters(
        &self,
        groups: Vec<GroupId>,
        after: Option<PartitionId>,
    ) -> Result<Vec<DueLetters>, CallError> {
        self.ask(queries::due_letters(groups, after)).await
    }
}

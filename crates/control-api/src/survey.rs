//! The figures of all topics, groups and objects, for monitoring. No query here reads the object store.

use async_trait::async_trait;
use ottla_format::wire_value::wire_struct;
use ottla_model::{GroupId, Offset, PartitionId, TopicId, TopicName};

use crate::{CallError, ControlPlane, CrowdedTable, PartitionBounds, TypedCalls as _, queries};

/// The partitions or offsets that end a page. A topic or group is never divided.
pub const SURVEY_PAGE: usize = 20_000;

/// A topic with its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SurveyedTopic {
    /// Its id.
    pub id: TopicId,
    /// Its name.
    pub name: TopicName,
    /// The offsets and the stored bytes of each partition.
    pub partitions: Vec<(PartitionBounds, u64)>,
}

wire_struct!(SurveyedTopic { id, name, partitions });

/// A group with its committed offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SurveyedGroup {
    /// Its id.
    pub id: GroupId,
    /// The number of its members.
    pub members: u32,
    /// The time since it last had a member or a commit.
    pub idle_ms: u64,
    /// In the order of their partitions.
    pub offsets: Vec<SurveyedOffset>,
}

wire_struct!(SurveyedGroup { id, members, idle_ms, offsets });

/// A committed offset beside its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SurveyedOffset {
    /// The partition.
    pub partition: PartitionId,
    /// The group's offset.
    pub committed: Offset,
    /// The partition's offsets.
    pub bounds: PartitionBounds,
    /// The largest timestamp of the first unread extent, in milliseconds since 1970.
    pub unread_since_ms: Option<i64>,
}

wire_struct!(SurveyedOffset { partition, committed, bounds, unread_since_ms });

impl SurveyedOffset {
    /// The stored offsets below `end` that the group has not consumed.
    pub fn unread_below(&self, end: Offset) -> i64 {
        end.0.saturating_sub(self.committed.max(self.bounds.log_start).0).max(0)
    }

    /// The lag as Kafka's tools count it: records that retention has deleted are included.
    pub fn lag(&self) -> i64 {
        self.bounds.high_watermark.0.saturating_sub(self.committed.0).max(0)
    }
}

/// Objects, counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ObjectTotals {
    /// Their number.
    pub objects: u64,
    /// Their size.
    pub bytes: u64,
    /// The bytes of their live extents.
    pub live_bytes: u64,
}

wire_struct!(ObjectTotals { objects, bytes, live_bytes });

/// All objects of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SurveyedObjects {
    /// The live ones by level.
    pub levels: Vec<ObjectTotals>,
    /// Those that await deletion.
    pub condemned: ObjectTotals,
    /// The longest wait among those.
    pub condemned_ms: u64,
    /// The time since brokers' objects were enough for a merge.
    pub unmerged_ms: u64,
}

wire_struct!(SurveyedObjects { levels, condemned, condemned_ms, unmerged_ms });

/// See the module. A leader of an earlier version answers [`CallError::Internal`].
#[async_trait]
pub trait Surveys: Send + Sync + 'static {
    /// The topics from an id on, up to the one that reaches `max` partitions or [`SURVEY_PAGE`].
    async fn survey_topics(
        &self,
        from: TopicId,
        max: usize,
    ) -> Result<Vec<SurveyedTopic>, CallError>;

    /// The groups from an id on, up to the one that reaches `max` offsets or [`SURVEY_PAGE`].
    async fn survey_groups(
        &self,
        from: GroupId,
        max: usize,
    ) -> Result<Vec<SurveyedGroup>, CallError>;

    /// The totals of all objects.
    async fn survey_objects(&self) -> Result<SurveyedObjects, CallError>;

    /// The tables of the state that are near their bounds.
    async fn crowded_tables(&self) -> Result<Vec<CrowdedTable>, CallError>;
}

#[async_trait]
impl<C: ControlPlane> Surveys for C {
    async fn survey_topics(
        &self,
        from: TopicId,
        max: usize,
    ) -> Result<Vec<SurveyedTopic>, CallError> {
        self.ask(queries::survey_topics(from, max)).await
    }

    async fn survey_groups(
        &self,
        from: GroupId,
        max: usize,
    ) -> Result<Vec<SurveyedGroup>, CallError> {
        self.ask(queries::survey_groups(from, max)).await
    }

    async fn survey_objects(&self) -> Result<SurveyedObjects, CallError> {
        self.ask(queries::survey_objects()).await
    }

    async fn crowded_tables(&self) -> Result<Vec<CrowdedTable>, CallError> {
        self.ask(queries::crowded_tables()).await
    }
}

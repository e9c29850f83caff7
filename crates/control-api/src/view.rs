//! The part of the replicated state that a broker sees, and how it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_format::command::{DeliveryCursor, ReplicaAssignment, SecurityChange, SecurityEntry};
pub use ottla_format::staged::FlushPlace;
use ottla_format::staged::StagedBatch;
use ottla_format::wire_value::wire_struct;
use ottla_model::{
    AbortedRange, AppliedIndex, BrokerId, BytePosition, ExtentFlags, GroupId, LeaderEpoch,
    ObjectId, ObjectName, Offset, PartitionId, TimestampMs, TopicId, TopicName,
};

use crate::topic_configs::TopicSettings;
use crate::watch::WatchScope;
use crate::{BrokerInfo, PartitionBounds};

/// Neighbouring record batches of one partition, in one object or by value. An extent holds whole
/// batches and no dead bytes, so every batch's base offset follows from the extent's base offset and
/// the batches' own last offset deltas (or stands in its header, see
/// [`ExtentFlags::FINAL_HEADERS`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Extent {
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Offset of its last record.
    pub last_offset: Offset,
    /// The largest timestamp of its records (the append time, when it has one).
    pub max_timestamp: TimestampMs,
    /// Properties of all its batches.
    pub flags: ExtentFlags,
    /// Its bytes.
    pub bytes: ExtentBytes,
}

/// The bytes of an extent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExtentBytes {
    /// By reference.
    Object(ObjectRange),
    /// By value.
    Inline(Bytes),
    /// By value, in the change of its own commit. A watch leaves the bytes out for their writer (`remote::sent_batches`).
    Flushed(FlushPlace, Bytes),
    /// In the journals. A controller replaces the reference by the bytes, so no broker gets it.
    Staged(Arc<StagedBatch>),
}

/// A range of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectRange {
    /// The object.
    pub object: Arc<ObjectRef>,
    /// First byte in the object.
    pub position: BytePosition,
    /// Length in bytes.
    pub length: u32,
}

impl Extent {
    /// Length in bytes.
    pub fn length(&self) -> u64 {
        match &self.bytes {
            ExtentBytes::Object(range) => u64::from(range.length),
            ExtentBytes::Inline(bytes) | ExtentBytes::Flushed(_, bytes) => bytes.len() as u64,
            ExtentBytes::Staged(batch) => u64::from(batch.length),
        }
    }

    /// The positions of its bytes: in its object, or in the bytes that it holds by value.
    pub fn positions(&self) -> Range<u64> {
        let start = match &self.bytes {
            ExtentBytes::Object(range) => range.position.0,
            ExtentBytes::Inline(_) | ExtentBytes::Flushed(..) | ExtentBytes::Staged(_) => 0,
        };
        start..start.saturating_add(self.length())
    }

    /// The one append time of all its records. `None` with create time, and when each batch has an append
    /// time of its own in its header.
    pub fn append_time(&self) -> Option<TimestampMs> {
        let is_one = self.flags.contains(ExtentFlags::LOG_APPEND_TIME)
            && !self.flags.contains(ExtentFlags::FINAL_HEADERS);
        is_one.then_some(self.max_timestamp)
    }

    /// The object that holds it; `None` when it holds its bytes by value.
    pub fn object(&self) -> Option<&Arc<ObjectRef>> {
        match &self.bytes {
            ExtentBytes::Object(range) => Some(&range.object),
            ExtentBytes::Inline(_) | ExtentBytes::Flushed(..) | ExtentBytes::Staged(_) => None,
        }
    }

    /// Its batch, if that is staged.
    pub fn staged(&self) -> Option<&Arc<StagedBatch>> {
        match &self.bytes {
            ExtentBytes::Staged(batch) => Some(batch),
            _ => None,
        }
    }

    /// The same inline extent, with the place of its batch.
    #[must_use]
    pub fn flushed_at(mut self, place: FlushPlace) -> Self {
        if let ExtentBytes::Inline(bytes) = self.bytes {
            self.bytes = ExtentBytes::Flushed(place, bytes);
        }
        self
    }

    /// How many bytes it holds by value.
    pub fn inline_bytes(&self) -> usize {
        match &self.bytes {
            ExtentBytes::Object(_) | ExtentBytes::Staged(_) => 0,
            ExtentBytes::Inline(bytes) | ExtentBytes::Flushed(_, bytes) => bytes.len(),
        }
    }
}

impl fmt::Display for ExtentBytes {
    /// The object's name, or that there is none.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Object(range) => range.object.name.fmt(f),
            Self::Inline(bytes) | Self::Flushed(_, bytes) => {
                write!(f, "{} inline bytes", bytes.len())
            }
            Self::Staged(batch) => write!(f, "{} staged bytes", batch.length),
        }
    }
}

/// An object that extents point into.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectRef {
    /// The control plane's number.
    pub id: ObjectId,
    /// Makes the key, and is checked against the object's header.
    pub name: ObjectName,
    /// Length in bytes.
    pub size: u64,
}

/// A topic as brokers see it.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicInfo {
    /// Its id.
    pub id: TopicId,
    /// Its name.
    pub name: TopicName,
    /// Number of partitions.
    pub partitions: i32,
    /// Virtual replication factor to show.
    pub replication_factor: i16,
    /// Configs that were set, by name.
    pub configs: BTreeMap<String, String>,
    /// The same as values, defaults included: parsed once for all batches.
    pub settings: TopicSettings,
    /// The replicas that an operator has chosen; empty below feature level 9.
    pub assignment: Arc<ReplicaAssignment>,
}

impl TopicInfo {
    /// A topic with these configs set, and without an assignment.
    pub fn new(
        id: TopicId,
        name: TopicName,
        partitions: i32,
        replication_factor: i16,
        configs: BTreeMap<String, String>,
    ) -> Self {
        let settings = TopicSettings::new(&configs);
        Self {
            id,
            name,
            partitions,
            replication_factor,
            configs,
            settings,
            assignment: Arc::default(),
        }
    }

    /// The same topic with other configs set.
    pub fn with_configs(&self, configs: BTreeMap<String, String>) -> Self {
        Self { settings: TopicSettings::new(&configs), configs, ..self.clone() }
    }

    /// The number of replicas in its assignment.
    pub fn assigned_replicas(&self) -> usize {
        self.assignment.values().map(Vec::len).sum()
    }
}

/// The offsets of a partition at one moment.
#[derive(Clone, Debug, PartialEq)]
pub struct PartitionSnapshot {
    /// Which.
    pub partition: PartitionId,
    /// Its offsets.
    pub bounds: PartitionBounds,
}

/// A whole view, at one applied index.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterView {
    /// The last log entry that the view includes.
    pub applied: AppliedIndex,
    /// Living brokers, by id.
    pub brokers: Vec<BrokerInfo>,
    /// Brokers that are fenced and not forgotten, by id; none below feature level 9.
    pub absent_brokers: Arc<[BrokerInfo]>,
    /// The leader epoch of all partitions.
    pub leader_epoch: LeaderEpoch,
    /// Stored topics, by id. The offsets topic follows once its configs or its assignment are changed.
    pub topics: Vec<Arc<TopicInfo>>,
    /// The partitions that the reader has an interest in, in order.
    pub partitions: Vec<PartitionSnapshot>,
}

/// Some entries of the security tables. The pieces from a first to a last one replace everything before them.
#[derive(Clone, Debug, PartialEq)]
pub struct SecurityPiece {
    /// The last log entry that the tables include.
    pub applied: AppliedIndex,
    /// Whether it begins the tables. Earlier pieces without a last one are void.
    pub is_first: bool,
    /// Whether it completes the tables.
    pub is_last: bool,
    /// The entries, in the order of their keys.
    pub entries: Vec<SecurityEntry>,
}

/// One event of a watch.
#[derive(Clone, Debug, PartialEq)]
pub enum WatchEvent {
    /// The whole view: it replaces everything before it.
    Reset(Arc<ClusterView>),
    /// A piece of the security tables, which a watch of them gets instead of a whole view.
    Security(SecurityPiece),
    /// The present offsets of partitions in which the reader's interest has begun. Changes that they
    /// include may follow.
    Offsets(Vec<PartitionSnapshot>),
    /// The changes of the entries up to `applied`, in order, as far as the reader has an interest in
    /// them. The list may be empty: a reader still sees how far the state is.
    Changes {
        /// The last entry included.
        applied: AppliedIndex,
        /// The changes.
        changes: Arc<[Change]>,
    },
}

impl WatchEvent {
    /// Changes the bytes of the extents that `is_affected` selects. An extent for which `replace` has none is left out, with
    /// those before it in its change. The view then has a gap, and its readers ask a controller.
    #[must_use]
    pub fn with_bytes(
        self,
        is_affected: impl Fn(&ExtentBytes) -> bool,
        replace: impl Fn(&ExtentBytes) -> Option<ExtentBytes>,
    ) -> Self {
        let Self::Changes { applied, changes } = &self else { return self };
        let is_changed = |change: &Change| {
            matches!(change, Change::Partition { extents, .. }
                if extents.iter().any(|extent| is_affected(&extent.bytes)))
        };
        if !changes.iter().any(is_changed) {
            return self;
        }
        let changes = changes.iter().cloned().map(|mut change| {
            let Change::Partition { extents, .. } = &mut change else { return change };
            for extent in std::mem::take(extents) {
                if !is_affected(&extent.bytes) {
                    extents.push(extent);
                } else if let Some(bytes) = replace(&extent.bytes) {
                    extents.push(Arc::new(Extent { bytes, ..*extent }));
                } else {
                    extents.clear();
                }
            }
            change
        });
        Self::Changes { applied: *applied, changes: changes.collect() }
    }
}

/// One change of what brokers see.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// A topic was created, grew, or got other configs or replicas.
    Topic(Arc<TopicInfo>),
    /// A topic is gone.
    TopicDeleted(TopicId),
    /// A partition's offsets moved, with the extents that were added, in offset order. The bounds
    /// are those after the last of them.
    Partition {
        /// Which.
        partition: PartitionId,
        /// Its offsets now.
        bounds: PartitionBounds,
        /// The extents that were added.
        extents: Vec<Arc<Extent>>,
    },
    /// A broker registered, or changed. It is not absent any more.
    Broker(BrokerInfo),
    /// A broker's epoch is over.
    BrokerGone(BrokerId),
    /// All brokers that are fenced and not forgotten, by id. From feature level 9 on.
    AbsentBrokers(Arc<[BrokerInfo]>),
    /// One more broker is among them. From feature level 15 on, a fence sends this in place of the list.
    BrokerAbsent(BrokerInfo),
    /// The leader epoch after the other changes of its log entry. From feature level 9 on.
    LeaderEpoch(LeaderEpoch),
    /// An entry of the security tables was put or removed. Only for a watch of them.
    Security(Arc<SecurityChange>),
    /// A transaction was aborted. The change of its partition with the marker follows in the same log entry.
    Aborted {
        /// The partition.
        partition: PartitionId,
        /// Its range there.
        range: AbortedRange,
    },
    /// Key compaction has replaced extents. From feature level 13 on.
    Compacted {
        /// The partition.
        partition: PartitionId,
        /// The extents that begin below this offset are outdated.
        until: Offset,
    },
    /// The cursor of a share group has moved. From feature level 14 on.
    Cursor(Arc<MovedCursor>),
}

/// The cursor of a share group in a partition, after a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MovedCursor {
    /// The group.
    pub group: GroupId,
    /// The partition.
    pub partition: PartitionId,
    /// The log entry.
    pub applied: AppliedIndex,
    /// `None`: the group has no start offset there.
    pub cursor: Option<DeliveryCursor>,
}

wire_struct!(MovedCursor { group, partition, applied, cursor });

impl Change {
    /// The partition that it is about; `None` when it concerns every reader of its scope.
    pub fn partition(&self) -> Option<PartitionId> {
        match self {
            Self::Partition { partition, .. }
            | Self::Aborted { partition, .. }
            | Self::Compacted { partition, .. } => Some(*partition),
            Self::Cursor(moved) => Some(moved.partition),
            _ => None,
        }
    }

    /// The watches that it is for.
    pub fn scope(&self) -> WatchScope {
        match self {
            Self::Security(_) => WatchScope::Security,
            _ => WatchScope::View,
        }
    }

    /// Whether a reader with this scope and interest gets it.
    pub fn is_for(&self, scope: WatchScope, interest: &BTreeSet<PartitionId>) -> bool {
        self.scope() == scope
            && self.partition().is_none_or(|partition| interest.contains(&partition))
    }

    /// Its approximate size in memory, in bytes.
    pub fn memory(&self) -> usize {
        let extent = |extent: &Arc<Extent>| size_of::<(usize, Extent)>() + extent.inline_bytes();
        let held = match self {
            Self::Partition { extents, .. } => extents.iter().map(extent).sum(),
            Self::Topic(topic) => {
                let configs: usize = topic.configs.values().map(String::len).sum();
                let partitions = topic.assignment.len() * size_of::<(i32, Vec<BrokerId>)>();
                let replicas = topic.assigned_replicas() * size_of::<BrokerId>();
                size_of::<TopicInfo>() + configs + partitions + replicas
            }
            Self::AbsentBrokers(brokers) => size_of_val(&**brokers),
            Self::Security(change) => size_of::<SecurityChange>() + change.text_bytes(),
            _ => 0,
        };
        size_of::<Self>() + held
    }
}

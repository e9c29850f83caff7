//! The commands of mirrored topics, whose records and offsets a link copies from another cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_model::{
    GroupId, JobId, JobOutput, LeaderEpoch, LeaseEpoch, Offset, PartitionId, ProducerId, TopicId,
    TopicName,
};

use super::field::{CommandField, ListedField};
use super::texts::{TextCheck, check_text};
use super::{AppendCopies, DocumentChange, DocumentWrite};
use crate::codec::{ByteReader, Result};
use crate::limits::{CONFIG_VALUE_BYTES_MAX, JOB_NAME_BYTES_MAX, OFFSET_METADATA_BYTES_MAX};
use crate::wire_value::{WireValue, wire_enum, wire_struct};

/// The terms on which a partition takes its extents of a copied object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopiedPartition {
    /// The partition.
    pub partition: PartitionId,
    /// Its next offset before the append. Only an empty partition takes extents that begin later.
    pub expected_end: Offset,
    /// Its least log start after the append.
    pub log_start: Offset,
    /// The transactions that begin or end outside these extents, ascending by offset.
    pub transactions: Vec<TransactionEdge>,
}

wire_struct!(CopiedPartition { partition, expected_end, log_start, transactions });

impl CommandField for CopiedPartition {
    fn encode(&self, out: &mut Vec<u8>) {
        self.put(out);
    }

    fn decode(r: &mut ByteReader<'_>, _: u8) -> Result<Self> {
        Self::read(r, "copied partition")
    }
}

impl ListedField for CopiedPartition {
    const BYTES_MIN: usize = 20;
    const COUNT: &'static str = "partition count";
}

/// The first batch or the marker of a transaction in a copied partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionEdge {
    /// The base offset of that batch.
    pub offset: Offset,
    /// The producer id at the source.
    pub producer: ProducerId,
    /// Of a marker: whether it commits. `None`: the transaction begins.
    pub commits: Option<bool>,
}

wire_struct!(TransactionEdge { offset, producer, commits });

/// The committed offsets that a group has at the source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopiedGroup {
    /// The group.
    pub group: GroupId,
    /// Each offset with its metadata, by the mirrored partition.
    pub offsets: BTreeMap<PartitionId, (Offset, Arc<str>)>,
}

wire_struct!(CopiedGroup { group, offsets });

/// See [`CommandBody::CopyPoint`](super::CommandBody::CopyPoint).
#[derive(Clone, Debug, PartialEq)]
pub struct CopyPoint {
    /// The records, or their absence.
    pub records: PointRecords,
    /// The offsets of groups.
    pub groups: Vec<CopiedGroup>,
    /// The changes of the link's documents.
    pub documents: Vec<DocumentWrite>,
    /// Whether the mirrors then have exactly the transactions of the stored point.
    pub is_exact: bool,
}

/// The output of a link's lease that a [`CopyPoint`] decides. Its number keeps a late copy of the command from applying.
#[derive(Clone, Debug, PartialEq)]
pub enum PointRecords {
    /// An object. Boxed, so that no other command grows.
    Object(Box<AppendCopies>),
    /// A number under which no object is written.
    Empty {
        /// The link.
        job: JobId,
        /// Its lease.
        lease: LeaseEpoch,
        /// The number.
        output: JobOutput,
    },
}

/// `has object flag · the fields of AppendCopies, or job, lease and output · groups · documents · is exact flag`
impl CommandField for CopyPoint {
    fn encode(&self, out: &mut Vec<u8>) {
        matches!(self.records, PointRecords::Object(_)).put(out);
        match &self.records {
            PointRecords::Object(append) => append.encode(out),
            PointRecords::Empty { job, lease, output } => {
                job.put(out);
                lease.put(out);
                output.put(out);
            }
        }
        self.groups.put(out);
        self.documents.put(out);
        self.is_exact.put(out);
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        const WHAT: &str = "copied point";
        let records = match bool::read(r, WHAT)? {
            true => PointRecords::Object(Box::new(AppendCopies::decode(r, version)?)),
            false => PointRecords::Empty {
                job: WireValue::read(r, WHAT)?,
                lease: WireValue::read(r, WHAT)?,
                output: WireValue::read(r, WHAT)?,
            },
        };
        Ok(Self {
            records,
            groups: WireValue::read(r, WHAT)?,
            documents: WireValue::read(r, WHAT)?,
            is_exact: WireValue::read(r, WHAT)?,
        })
    }

    fn check_texts(&self) -> TextCheck {
        self.groups.iter().try_for_each(CopiedGroup::check_texts)?;
        DocumentChange { conditions: Vec::new(), writes: self.documents.clone() }.check_texts()
    }
}

/// Makes a writable topic the mirror of the topic that once mirrored it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicReversal {
    /// The topic.
    pub topic: TopicId,
    /// The identity of its new source.
    pub source: Arc<str>,
    /// For each partition of the source, the offset below which both have the same records.
    pub common_ends: Vec<Offset>,
    /// The topic's id if it is cut, because an id never names other records (I-ONE).
    pub new_id: TopicId,
    /// The id of the topic that gets the records behind the common ends.
    pub saved_id: TopicId,
    /// Its name.
    pub saved_name: TopicName,
}

wire_struct!(TopicReversal { topic, source, common_ends, new_id, saved_id, saved_name });

/// See [`CommandBody::ChangeMirror`](super::CommandBody::ChangeMirror). `link` is the name of a link.
#[derive(Clone, Debug, PartialEq)]
pub enum MirrorChange {
    /// Stores offsets of groups in the partitions that the link mirrors, up to their ends.
    CopyOffsets {
        /// The link.
        link: Arc<str>,
        /// The offsets.
        groups: Vec<CopiedGroup>,
    },
    /// Makes a topic of the link writable, with its last offsets of groups. Its open transactions are aborted.
    Switch {
        /// The link.
        link: Arc<str>,
        /// The topic.
        topic: TopicId,
        /// The offsets.
        groups: Vec<CopiedGroup>,
    },
    /// Gives a writable topic to the link.
    Reverse {
        /// The link.
        link: Arc<str>,
        /// The topic, and the place of its surplus records.
        reversal: Arc<TopicReversal>,
    },
    /// Raises the leader epoch to that of a source, which its consumers may remember.
    FollowEpoch(LeaderEpoch),
}

wire_enum!(MirrorChange, "change of a mirror", {
    1 CopyOffsets { link, groups },
    2 Switch { link, topic, groups },
    3 Reverse { link, reversal },
    4 FollowEpoch(epoch),
});

impl CommandField for MirrorChange {
    fn encode(&self, out: &mut Vec<u8>) {
        self.put(out);
    }

    fn decode(r: &mut ByteReader<'_>, _: u8) -> Result<Self> {
        Self::read(r, "change of a mirror")
    }

    fn check_texts(&self) -> TextCheck {
        match self {
            Self::CopyOffsets { groups, .. } | Self::Switch { groups, .. } => {
                groups.iter().try_for_each(CopiedGroup::check_texts)
            }
            Self::Reverse { link, reversal } => {
                check_text("the name of the link", link.len(), JOB_NAME_BYTES_MAX)?;
                check_text("the source", reversal.source.len(), CONFIG_VALUE_BYTES_MAX)
            }
            Self::FollowEpoch(_) => Ok(()),
        }
    }
}

impl CopiedGroup {
    /// Checks the id and the metadata against the limits of the state.
    pub fn check_texts(&self) -> TextCheck {
        self.group.check_texts()?;
        self.offsets.values().try_for_each(|(_, metadata)| {
            check_text("the metadata of an offset", metadata.len(), OFFSET_METADATA_BYTES_MAX)
        })
    }
}

/// Why a mirror was not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MirrorRefusal {
    /// The topic does not exist.
    UnknownTopic,
    /// Another link mirrors the topic.
    OtherLink,
    /// The name or an id of a new topic is in use.
    NameTaken,
    /// The cluster has no room for the partitions of the saved records.
    TooManyPartitions,
}

wire_enum!(MirrorRefusal, "refusal of a mirror", {
    1 UnknownTopic,
    2 OtherLink,
    3 NameTaken,
    4 TooManyPartitions,
});

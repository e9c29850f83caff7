//! Commands of consumer groups. Each write has a place behind the last one, so that two coordinators of a
//! group never both succeed.

use std::sync::Arc;

use ottla_model::{BrokerAuthor, GroupEpoch, GroupId, Offset, PartitionId, TimestampMs};

use super::field::{CommandField, ListedField};
use super::group_metadata::{
    GroupKind, GroupMetadata, check_group_metadata, put_group_kind, put_group_metadata,
    read_group_kind, read_group_metadata,
};
use super::texts::{TextCheck, check_text};
use crate::codec::{ByteReader, Result, put_text, put_varint, put_zigzag};
use crate::limits::OFFSET_METADATA_BYTES_MAX;
use crate::stored_value::{StoredValue, check_lowest};
use crate::wire_value::wire_struct;

/// The version of the stored values inside commands.
const VALUES_VERSION: u8 = 1;

/// The version of PutGroup with consumer groups.
const CONSUMERS_VERSION: u8 = 3;

/// The version of PutGroup with share groups.
const SHARE_VERSION: u8 = 4;

/// The version of PutGroup with Streams groups.
const STREAMS_VERSION: u8 = 5;

/// See [`CommandBody::CommitOffsets`](super::CommandBody::CommitOffsets).
#[derive(Clone, Debug, PartialEq)]
pub struct CommitOffsets {
    /// The coordinator.
    pub author: BrokerAuthor,
    /// The group.
    pub group: GroupId,
    /// The offsets, at most one per partition.
    pub offsets: Vec<(PartitionId, CommittedOffset)>,
    /// As in [`PutGroup`].
    pub fence: Option<GroupFence>,
}

/// `author · group text · list of (partition · committed offset) · [fence]`, the last only in version 2
impl CommandField for CommitOffsets {
    fn version(&self) -> u8 {
        1 + u8::from(self.fence.is_some())
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.author.encode(out);
        self.group.encode(out);
        self.offsets.encode(out);
        put_fence(out, self.fence);
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let (author, group) = (BrokerAuthor::decode(r, version)?, GroupId::decode(r, version)?);
        Ok(Self {
            author,
            group,
            offsets: Vec::decode(r, version)?,
            fence: read_fence(r, version)?,
        })
    }

    fn check_texts(&self) -> TextCheck {
        self.group.check_texts()?;
        self.offsets.check_texts()
    }
}

/// `partition · committed offset`
impl CommandField for (PartitionId, CommittedOffset) {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
        self.1.put_body(VALUES_VERSION, out);
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        Ok((PartitionId::decode(r, version)?, CommittedOffset::read_body(VALUES_VERSION, r)?))
    }

    fn check_texts(&self) -> TextCheck {
        check_text("offset metadata", self.1.metadata.len(), OFFSET_METADATA_BYTES_MAX)
    }
}

impl ListedField for (PartitionId, CommittedOffset) {
    const BYTES_MIN: usize = 20;
    const COUNT: &'static str = "offset count";
}

/// A group's committed offset in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record to consume.
    pub offset: Offset,
    /// The leader epoch from the client, −1 for none.
    pub leader_epoch: i32,
    /// Free text of the client.
    pub metadata: Arc<str>,
}

wire_struct!(CommittedOffset { offset, leader_epoch, metadata });

/// `offset zigzag · leader epoch zigzag · metadata text`
impl StoredValue for CommittedOffset {
    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        put_zigzag(out, self.offset.0);
        put_zigzag(out, i64::from(self.leader_epoch));
        put_text(out, &self.metadata);
    }

    fn read_body(_version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        Ok(Self {
            offset: Offset(r.zigzag("committed offset")?),
            leader_epoch: r.narrow_zigzag("leader epoch")?,
            metadata: r.text("offset metadata")?.into(),
        })
    }
}

/// See [`CommandBody::PutGroup`](super::CommandBody::PutGroup).
#[derive(Clone, Debug, PartialEq)]
pub struct PutGroup {
    /// The coordinator.
    pub author: BrokerAuthor,
    /// The group.
    pub group: GroupId,
    /// The group's protocol, which determines the kind of metadata.
    pub kind: GroupKind,
    /// Its new metadata. A group without members is kept while it has offsets or a fence.
    pub metadata: GroupMetadata,
    /// The place of this write; `None` from a coordinator that loaded the group without an epoch,
    /// because the cluster's feature level did not allow it.
    pub fence: Option<GroupFence>,
}

/// `author · group text · group kind u8 · group metadata · [fence]`, the last from version 2 on
impl CommandField for PutGroup {
    fn version(&self) -> u8 {
        match self.kind {
            GroupKind::Classic => 1 + u8::from(self.fence.is_some()),
            GroupKind::Consumer => CONSUMERS_VERSION,
            GroupKind::Share => SHARE_VERSION,
            GroupKind::Streams => STREAMS_VERSION,
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.author.encode(out);
        self.group.encode(out);
        put_group_kind(out, self.kind);
        put_group_metadata(out, self.kind, &self.metadata);
        put_fence(out, self.fence);
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let (author, group) = (BrokerAuthor::decode(r, version)?, GroupId::decode(r, version)?);
        let kind = read_group_kind(r)?;
        let lowest = match kind {
            GroupKind::Classic => version.min(2),
            GroupKind::Consumer => CONSUMERS_VERSION,
            GroupKind::Share => SHARE_VERSION,
            GroupKind::Streams => STREAMS_VERSION,
        };
        check_lowest(version, lowest)?;
        let metadata = read_group_metadata(r, kind)?;
        Ok(Self { author, group, kind, metadata, fence: read_fence(r, version)? })
    }

    fn check_texts(&self) -> TextCheck {
        self.group.check_texts()?;
        check_group_metadata(&self.metadata)
    }
}

/// See [`CommandBody::DeleteOffsets`](super::CommandBody::DeleteOffsets).
#[derive(Clone, Debug, PartialEq)]
pub struct DeleteOffsets {
    /// The coordinator.
    pub author: BrokerAuthor,
    /// The group.
    pub group: GroupId,
    /// The partitions. One without an offset is left alone.
    pub partitions: Vec<PartitionId>,
    /// The place of this write.
    pub fence: GroupFence,
    /// Offsets that were committed later stay, and those whose time of commit is not known; `None`:
    /// none stays.
    pub committed_until: Option<TimestampMs>,
}

/// `author · group text · list of partition · fence · [committed until zigzag]`, the last only in
/// version 2
///
/// It stores no text, and no group has an id that is too long.
impl CommandField for DeleteOffsets {
    fn version(&self) -> u8 {
        1 + u8::from(self.committed_until.is_some())
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.author.encode(out);
        self.group.encode(out);
        self.partitions.encode(out);
        put_fence(out, Some(self.fence));
        if let Some(until) = self.committed_until {
            until.encode(out);
        }
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let (author, group) = (BrokerAuthor::decode(r, version)?, GroupId::decode(r, version)?);
        let partitions = Vec::decode(r, version)?;
        let fence = GroupFence::read_body(VALUES_VERSION, r)?;
        let committed_until =
            if version < 2 { None } else { Some(TimestampMs(r.zigzag("last commit")?)) };
        Ok(Self { author, group, partitions, fence, committed_until })
    }
}

/// See [`CommandBody::DeleteGroup`](super::CommandBody::DeleteGroup).
#[derive(Clone, Debug, PartialEq)]
pub struct DeleteGroup {
    /// The coordinator, which knows that the group has no members.
    pub author: BrokerAuthor,
    /// The group.
    pub group: GroupId,
    /// The place of this write. The state keeps it until the group expires.
    pub fence: GroupFence,
}

/// `author · group text · fence`
///
/// It stores no text, and no group has an id that is too long.
impl CommandField for DeleteGroup {
    fn encode(&self, out: &mut Vec<u8>) {
        self.author.encode(out);
        self.group.encode(out);
        put_fence(out, Some(self.fence));
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let (author, group) = (BrokerAuthor::decode(r, version)?, GroupId::decode(r, version)?);
        Ok(Self { author, group, fence: GroupFence::read_body(VALUES_VERSION, r)? })
    }
}

/// The place of a write to a group. The state keeps that of a group's last write, and refuses a
/// write that does not belong behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupFence {
    /// The epoch under which the author of the write loaded the group.
    pub epoch: GroupEpoch,
    /// The number of the write in its epoch, from 1. A repeated command has the same one.
    pub sequence: u64,
}

impl GroupFence {
    /// The place before the first write of an epoch.
    pub fn start(epoch: GroupEpoch) -> Self {
        Self { epoch, sequence: 0 }
    }

    /// Whether a write at `self` may follow, or repeat, the last write at `last`. Another epoch may
    /// not, even a newer one: its coordinator has loaded the group without that write.
    pub fn follows(self, last: Self) -> bool {
        self.epoch == last.epoch && self.sequence >= last.sequence
    }
}

/// `group epoch varint · sequence varint`
impl StoredValue for GroupFence {
    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        put_varint(out, self.epoch.0);
        put_varint(out, self.sequence);
    }

    fn read_body(_version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        Ok(Self {
            epoch: GroupEpoch(r.varint("group epoch")?),
            sequence: r.varint("sequence of a write")?,
        })
    }
}

fn put_fence(out: &mut Vec<u8>, fence: Option<GroupFence>) {
    if let Some(fence) = fence {
        fence.put_body(VALUES_VERSION, out);
    }
}

/// The fence of a write to a group, which version 2 has and version 1 lacks.
fn read_fence(r: &mut ByteReader<'_>, version: u8) -> Result<Option<GroupFence>> {
    if version < 2 { Ok(None) } else { GroupFence::read_body(VALUES_VERSION, r).map(Some) }
}

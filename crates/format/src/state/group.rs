//! A consumer group and its offsets.

use std::sync::Arc;

use ottla_model::{GroupId, TimestampMs};

use crate::codec::{ByteReader, Result, put_flag, put_text, put_zigzag};
use crate::command::{
    CommittedOffset, GroupKind, GroupMetadata, put_group_kind, put_group_metadata, read_group_kind,
    read_group_metadata,
};
use crate::stored_value::{StoredValue, put_value};

/// A group's offset in a partition, as the state keeps it.
///
/// `committed offset · [committed at zigzag]`, the last only in version 2
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredOffset {
    /// The offset that a client committed.
    pub committed: CommittedOffset,
    /// The time of the commit; `None` when the cluster's feature level was too low to keep it.
    pub committed_at: Option<TimestampMs>,
}

impl StoredOffset {
    /// Whether it was certainly committed at this time or before it.
    pub fn is_from_before(&self, time: TimestampMs) -> bool {
        self.committed_at.is_some_and(|at| at <= time)
    }

    /// Appends the value's bytes.
    pub fn put(&self, out: &mut Vec<u8>) {
        put_value(out, self);
    }
}

impl StoredValue for StoredOffset {
    fn version(&self) -> u8 {
        1 + u8::from(self.committed_at.is_some())
    }

    fn put_body(&self, version: u8, out: &mut Vec<u8>) {
        self.committed.put_body(version, out);
        if let Some(at) = self.committed_at {
            put_zigzag(out, at.0);
        }
    }

    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let committed = CommittedOffset::read_body(version, r)?;
        let committed_at =
            if version < 2 { None } else { Some(TimestampMs(r.zigzag("time of a commit")?)) };
        Ok(Self { committed, committed_at })
    }
}

/// A group without its offsets.
///
/// `id text · kind u8 · option idle since zigzag · option metadata · [written at zigzag]`, the last only in version 3
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupEntry {
    /// Its id. All other records have only the group's number.
    pub id: GroupId,
    /// Its protocol.
    pub kind: GroupKind,
    /// The time since which it has neither members nor commits; `None` while it has members.
    pub idle_since: Option<TimestampMs>,
    /// Its metadata; `None` for a group that only commits offsets.
    pub metadata: Option<Arc<GroupMetadata>>,
    /// When the metadata of a classic group was stored. `None` for all others, and below feature level 9.
    pub written_at: Option<TimestampMs>,
}

impl GroupEntry {
    /// Appends the value's bytes.
    pub fn put(&self, out: &mut Vec<u8>) {
        put_value(out, self);
    }

    /// Whether it has members.
    pub fn has_members(&self) -> bool {
        self.metadata.as_ref().is_some_and(|metadata| !metadata.members.is_empty())
    }
}

impl StoredValue for GroupEntry {
    fn version(&self) -> u8 {
        match (self.written_at, self.kind) {
            (None, GroupKind::Classic) => 1,
            (None, GroupKind::Consumer) => 2,
            (None, GroupKind::Share) => 4,
            (None, GroupKind::Streams) => 5,
            (Some(_), _) => 3,
        }
    }

    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        put_text(out, self.id.as_str());
        put_group_kind(out, self.kind);
        put_flag(out, self.idle_since.is_some());
        if let Some(since) = self.idle_since {
            put_zigzag(out, since.0);
        }
        put_flag(out, self.metadata.is_some());
        if let Some(metadata) = &self.metadata {
            put_group_metadata(out, self.kind, metadata);
        }
        if let Some(at) = self.written_at {
            put_zigzag(out, at.0);
        }
    }

    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let id = GroupId::from(r.text("group id")?);
        let kind = read_group_kind(r)?;
        let is_idle = r.flag("idle group")?;
        let idle_since = if is_idle { Some(TimestampMs(r.zigzag("idle since")?)) } else { None };
        let has_metadata = r.flag("group metadata")?;
        let metadata =
            if has_metadata { Some(Arc::new(read_group_metadata(r, kind)?)) } else { None };
        let written_at =
            if version != 3 { None } else { Some(TimestampMs(r.zigzag("time of metadata")?)) };
        Ok(Self { id, kind, idle_since, metadata, written_at })
    }
}

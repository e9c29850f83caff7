//! The kind, metadata and members of a group. Records and commands have the same bytes.

use std::sync::Arc;

use bytes::Bytes;

use super::texts::{TextCheck, check_text};
use crate::codec::{
    ByteReader, DecodeError, Result, put_bytes, put_flag, put_text, put_varint, put_zigzag,
};
use crate::limits::GROUP_TEXT_BYTES_MAX;
use crate::wire_value::{wire_enum, wire_struct};

/// The protocol of a group. A group that only commits offsets is a classic one, as in Kafka.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupKind {
    /// JoinGroup and SyncGroup: a member of the group computes the assignment.
    #[default]
    Classic,
    /// ConsumerGroupHeartbeat: the coordinator computes the assignment (KIP-848). See
    /// [`ConsumerAssignment`](super::ConsumerAssignment) for the parts of its members.
    Consumer,
    /// ShareGroupHeartbeat: members share partitions (KIP-932). They are stored like those of a consumer group.
    Share,
    /// StreamsGroupHeartbeat: the coordinator assigns the tasks of an application (KIP-1071). A member's assignment is a
    /// [`ConsumerAssignment`](super::ConsumerAssignment) with the partitions that its active tasks read.
    Streams,
}

wire_enum!(GroupKind, "group kind", {
    1 Classic,
    2 Consumer,
    3 Share,
    4 Streams,
});

impl GroupKind {
    /// Its name in Kafka's responses. For a group that is not classic, this is also the protocol type.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }
}

/// The metadata with which a new coordinator continues a group without a rebalance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMetadata {
    /// The number of completed rebalances; the epoch of a consumer group.
    pub generation: i32,
    /// The protocol type (`consumer`, `connect`, …); opaque.
    pub protocol_type: Arc<str>,
    /// The chosen assignor's name; `None` in an empty group.
    pub protocol: Option<Arc<str>>,
    /// The member id of the leader; `None` in an empty group and in a consumer group.
    pub leader: Option<Arc<str>>,
    /// In order of member id.
    pub members: Vec<GroupMember>,
    /// The topology of a Streams group, which outlasts its members; opaque. No other kind of group stores or sends it.
    pub application: Bytes,
}

wire_struct!(GroupMetadata {
    generation, protocol_type, protocol, leader, members; application: Bytes::new()
});

/// One member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    /// The id that the coordinator assigned.
    pub member_id: Arc<str>,
    /// The client's id for static membership (KIP-345).
    pub instance_id: Option<Arc<str>>,
    /// The client's name for itself.
    pub client_id: Arc<str>,
    /// The client's address.
    pub client_host: Arc<str>,
    /// The time without a heartbeat after which it is removed, in milliseconds.
    pub session_timeout_ms: i32,
    /// The time that a rebalance waits for it, in milliseconds.
    pub rebalance_timeout_ms: i32,
    /// Its assignors in order of preference, each with opaque metadata.
    pub protocols: Vec<(Arc<str>, Bytes)>,
    /// Its part of the assignment; opaque.
    pub assignment: Bytes,
}

wire_struct!(GroupMember {
    member_id,
    instance_id,
    client_id,
    client_host,
    session_timeout_ms,
    rebalance_timeout_ms,
    protocols,
    assignment
});

pub(super) fn check_group_metadata(metadata: &GroupMetadata) -> TextCheck {
    let GroupMetadata { generation: _, protocol_type, protocol, leader, members, application: _ } =
        metadata;
    check_group_text("the protocol type", protocol_type)?;
    check_group_text("the protocol", protocol.as_deref().unwrap_or_default())?;
    check_group_text("the leader's member id", leader.as_deref().unwrap_or_default())?;
    members.iter().try_for_each(check_member)
}

/// Metadata and assignment of a member are bytes, not texts. The length of the command bounds them.
fn check_member(member: &GroupMember) -> TextCheck {
    check_group_text("a member id", &member.member_id)?;
    check_group_text("an instance id", member.instance_id.as_deref().unwrap_or_default())?;
    check_group_text("a client id", &member.client_id)?;
    check_group_text("a client's host", &member.client_host)?;
    member.protocols.iter().try_for_each(|(name, _)| check_group_text("a protocol", name))
}

fn check_group_text(what: &'static str, text: &str) -> TextCheck {
    check_text(what, text.len(), GROUP_TEXT_BYTES_MAX)
}

/// The fewest bytes of a list item, for [`ByteReader::count`].
const MEMBER_BYTES_MIN: usize = 8;
const PROTOCOL_BYTES_MIN: usize = 2;

const CLASSIC: u8 = 1;
const CONSUMER: u8 = 2;
const SHARE: u8 = 3;
const STREAMS: u8 = 4;

/// Appends a group's kind: 1 for a classic one, 2 for a consumer group, 3 for a share group, 4 for a Streams group.
pub(crate) fn put_group_kind(out: &mut Vec<u8>, kind: GroupKind) {
    out.push(match kind {
        GroupKind::Classic => CLASSIC,
        GroupKind::Consumer => CONSUMER,
        GroupKind::Share => SHARE,
        GroupKind::Streams => STREAMS,
    });
}

pub(crate) fn read_group_kind(r: &mut ByteReader<'_>) -> Result<GroupKind> {
    match r.u8("group kind")? {
        CLASSIC => Ok(GroupKind::Classic),
        CONSUMER => Ok(GroupKind::Consumer),
        SHARE => Ok(GroupKind::Share),
        STREAMS => Ok(GroupKind::Streams),
        other => Err(DecodeError::Invalid { what: "group kind", value: i128::from(other) }),
    }
}

/// Appends the metadata of a group.
///
/// ```text
/// generation zigzag · protocol type text · option protocol text · option leader text
/// · list of member · [application bytes], the last only of a Streams group
/// member    id text · option instance text · client id text · client host text
///           · session timeout zigzag · rebalance timeout zigzag
///           · list of (protocol text · metadata bytes) · assignment bytes
/// ```
pub(crate) fn put_group_metadata(out: &mut Vec<u8>, kind: GroupKind, group: &GroupMetadata) {
    put_zigzag(out, i64::from(group.generation));
    put_text(out, &group.protocol_type);
    put_optional_text(out, group.protocol.as_deref());
    put_optional_text(out, group.leader.as_deref());
    put_varint(out, group.members.len() as u64);
    for member in &group.members {
        put_text(out, &member.member_id);
        put_optional_text(out, member.instance_id.as_deref());
        put_text(out, &member.client_id);
        put_text(out, &member.client_host);
        put_zigzag(out, i64::from(member.session_timeout_ms));
        put_zigzag(out, i64::from(member.rebalance_timeout_ms));
        put_varint(out, member.protocols.len() as u64);
        for (name, metadata) in &member.protocols {
            put_text(out, name);
            put_bytes(out, metadata);
        }
        put_bytes(out, &member.assignment);
    }
    if kind == GroupKind::Streams {
        put_bytes(out, &group.application);
    }
}

pub(crate) fn read_group_metadata(
    r: &mut ByteReader<'_>,
    kind: GroupKind,
) -> Result<GroupMetadata> {
    let generation = r.narrow_zigzag("generation")?;
    let protocol_type = r.text("protocol type")?.into();
    let protocol = read_optional_text(r, "protocol")?;
    let leader = read_optional_text(r, "group leader")?;
    let count = r.count(MEMBER_BYTES_MIN, "member count")?;
    // A member is much larger in memory than its fewest bytes: a claimed count must not reserve
    // memory.
    let mut members = Vec::new();
    for _ in 0..count {
        members.push(read_group_member(r)?);
    }
    let application = match kind {
        GroupKind::Streams => Bytes::copy_from_slice(r.bytes("application")?),
        GroupKind::Classic | GroupKind::Consumer | GroupKind::Share => Bytes::new(),
    };
    Ok(GroupMetadata { generation, protocol_type, protocol, leader, members, application })
}

fn read_group_member(r: &mut ByteReader<'_>) -> Result<GroupMember> {
    let member_id = r.text("member id")?.into();
    let instance_id = read_optional_text(r, "instance id")?;
    let client_id = r.text("client id")?.into();
    let client_host = r.text("client host")?.into();
    let session_timeout_ms = r.narrow_zigzag("session timeout")?;
    let rebalance_timeout_ms = r.narrow_zigzag("rebalance timeout")?;
    let protocol_count = r.count(PROTOCOL_BYTES_MIN, "protocol count")?;
    let mut protocols = Vec::new();
    for _ in 0..protocol_count {
        let name = r.text("protocol name")?.into();
        protocols.push((name, r.bytes("protocol metadata")?.to_vec().into()));
    }
    Ok(GroupMember {
        member_id,
        instance_id,
        client_id,
        client_host,
        session_timeout_ms,
        rebalance_timeout_ms,
        protocols,
        assignment: r.bytes("assignment")?.to_vec().into(),
    })
}

fn put_optional_text(out: &mut Vec<u8>, text: Option<&str>) {
    put_flag(out, text.is_some());
    if let Some(text) = text {
        put_text(out, text);
    }
}

fn read_optional_text(r: &mut ByteReader<'_>, what: &'static str) -> Result<Option<Arc<str>>> {
    Ok(if r.flag(what)? { Some(r.text(what)?.into()) } else { None })
}

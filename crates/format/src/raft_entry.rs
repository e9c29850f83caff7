//! The content of a Raft log, in types of our own: log ids, memberships and entries. Snapshots and
//! the checkpoint also carry an applied position: Raft's own state at their applied index.
//!
//! ```text
//! log id       varint term, varint node, varint index
//! member       varint node, text address
//! membership   list of (list of varint node)   one voter set, two while they change
//!              list of member                  ascending node; members in no voter set learn only
//! entry        log id, u8 kind, payload
//!                kind 0 blank       nothing
//!                kind 1 command     the encoded command, up to the end
//!                kind 2 membership  a membership
//! applied      u8 version = 2
//!              option log id                   the last applied entry
//!              option log id                   the entry with the membership
//!              membership
//!              option log id                   the last entry of an installed snapshot; not in version 1
//! ```
//!
//! None of these has a checksum. The surrounding frame, snapshot or checkpoint has one.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::codec::{ByteReader, DecodeError, Result, put_flag, put_text, put_varint};
use crate::command::Command;

/// The version of [`AppliedPosition`] that is written.
const APPLIED_VERSION: u8 = 2;
/// The previous version, which is still read. It has no [`AppliedPosition::installed`].
const APPLIED_VERSION_1: u8 = 1;

/// The identity of a log entry: its leader's Raft term and node, and its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogId {
    /// The leader's Raft term.
    pub term: u64,
    /// The leader.
    pub node: u64,
    /// The index, from 0, without gaps.
    pub index: u64,
}

impl std::fmt::Display for LogId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} (term {} of node {})", self.index, self.term, self.node)
    }
}

/// The nodes of the control plane, and which of them vote.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// One set of voters; two while the membership changes.
    pub voters: Vec<BTreeSet<u64>>,
    /// Every node with the address of its internal listener. A node in no voter set is a learner.
    pub members: BTreeMap<u64, String>,
}

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its identity.
    pub id: LogId,
    /// Its content.
    pub payload: EntryContent,
}

/// The content of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryContent {
    /// Nothing: a new leader's first entry.
    Blank,
    /// An encoded command of the state machine.
    Command(Bytes),
    /// A new membership.
    Membership(Membership),
}

/// The last applied entry of a state, and the membership at that point.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppliedPosition {
    /// The last applied entry.
    pub last: Option<LogId>,
    /// The entry with the membership.
    pub membership_id: Option<LogId>,
    /// The membership.
    pub membership: Membership,
    /// The last entry that came in a snapshot of another node. The log of this node need not have
    /// held the entries up to it.
    pub installed: Option<LogId>,
}

impl LogId {
    /// Appends the encoding.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, self.term);
        put_varint(out, self.node);
        put_varint(out, self.index);
    }

    /// Decodes one.
    pub fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        Ok(Self {
            term: reader.varint("log id term")?,
            node: reader.varint("log id node")?,
            index: reader.varint("log id index")?,
        })
    }

    /// Appends the encoding of an optional log id.
    pub fn encode_option(id: Option<&Self>, out: &mut Vec<u8>) {
        put_flag(out, id.is_some());
        if let Some(id) = id {
            id.encode(out);
        }
    }

    /// Decodes an optional log id.
    pub fn decode_option(reader: &mut ByteReader<'_>) -> Result<Option<Self>> {
        if reader.flag("log id presence")? { Self::decode(reader).map(Some) } else { Ok(None) }
    }
}

impl Membership {
    /// Appends the encoding.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, self.voters.len() as u64);
        for set in &self.voters {
            put_varint(out, set.len() as u64);
            for node in set {
                put_varint(out, *node);
            }
        }
        put_varint(out, self.members.len() as u64);
        for (node, address) in &self.members {
            put_varint(out, *node);
            put_text(out, address);
        }
    }

    /// Decodes one. Nodes must be in order, so that a membership has one encoding.
    pub fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        let mut voters = Vec::new();
        for _ in 0..reader.count(1, "voter sets")? {
            let mut set = BTreeSet::new();
            for _ in 0..reader.count(1, "voters")? {
                let node = reader.varint("voter")?;
                if set.last().is_some_and(|last| *last >= node) {
                    return Err(DecodeError::Invalid { what: "voter", value: i128::from(node) });
                }
                set.insert(node);
            }
            voters.push(set);
        }
        let mut members = BTreeMap::new();
        for _ in 0..reader.count(2, "members")? {
            let node = reader.varint("member")?;
            if members.last_key_value().is_some_and(|(last, _)| *last >= node) {
                return Err(DecodeError::Invalid { what: "member", value: i128::from(node) });
            }
            members.insert(node, reader.text("member address")?.to_owned());
        }
        Ok(Self { voters, members })
    }
}

impl Entry {
    /// Appends the encoding.
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.id.encode(out);
        match &self.payload {
            EntryContent::Blank => out.push(0),
            EntryContent::Command(bytes) => {
                out.push(1);
                out.extend_from_slice(bytes);
            }
            EntryContent::Membership(membership) => {
                out.push(2);
                membership.encode(out);
            }
        }
    }

    /// The room to reserve for its encoding with a length before it. Only a membership can need more.
    pub fn usual_length(&self) -> usize {
        const HEAD_BYTES_MAX: usize = 40;
        match &self.payload {
            EntryContent::Command(bytes) => HEAD_BYTES_MAX + bytes.len(),
            EntryContent::Blank | EntryContent::Membership(_) => HEAD_BYTES_MAX,
        }
    }

    /// Checks that this version of Ottla knows the entry's command; see [`Command::check_known`].
    ///
    /// # Errors
    /// When it does not.
    pub fn check_known(&self) -> Result<()> {
        match &self.payload {
            EntryContent::Command(bytes) => Command::check_known(bytes),
            EntryContent::Blank | EntryContent::Membership(_) => Ok(()),
        }
    }

    /// Decodes one that fills `bytes` exactly.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let mut reader = ByteReader::new(bytes);
        let id = LogId::decode(&mut reader)?;
        let payload = match reader.u8("entry kind")? {
            0 => EntryContent::Blank,
            1 => {
                let length = reader.remaining();
                EntryContent::Command(Bytes::copy_from_slice(reader.take(length, "command")?))
            }
            2 => EntryContent::Membership(Membership::decode(&mut reader)?),
            kind => {
                return Err(DecodeError::Unknown { what: "entry kind", value: kind.into() });
            }
        };
        reader.finish("entry")?;
        Ok(Self { id, payload })
    }
}

impl AppliedPosition {
    /// The encoding.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![APPLIED_VERSION];
        LogId::encode_option(self.last.as_ref(), &mut out);
        LogId::encode_option(self.membership_id.as_ref(), &mut out);
        self.membership.encode(&mut out);
        LogId::encode_option(self.installed.as_ref(), &mut out);
        out
    }

    /// Decodes one that fills `bytes` exactly.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let mut reader = ByteReader::new(bytes);
        let version = reader.u8("applied position version")?;
        if version != APPLIED_VERSION && version != APPLIED_VERSION_1 {
            return Err(DecodeError::UnsupportedVersion {
                what: "applied position",
                found: u16::from(version),
                supported: u16::from(APPLIED_VERSION),
            });
        }
        let position = Self {
            last: LogId::decode_option(&mut reader)?,
            membership_id: LogId::decode_option(&mut reader)?,
            membership: Membership::decode(&mut reader)?,
            installed: match version {
                APPLIED_VERSION_1 => None,
                _ => LogId::decode_option(&mut reader)?,
            },
        };
        reader.finish("applied position")?;
        Ok(position)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn id(term: u64, index: u64) -> LogId {
        LogId { term, node: 7, index }
    }

    pub(crate) fn membership() -> Membership {
        Membership {
            voters: vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 300])],
            members: BTreeMap::from([
                (1, "a:9093".to_owned()),
                (2, String::new()),
                (300, "c:9093".to_owned()),
                (301, "learner:9093".to_owned()),
            ]),
        }
    }

    #[test]
    fn entries_round_trip_and_refuse_a_cut_inside_their_id_or_membership() {
        for payload in [
            EntryContent::Blank,
            EntryContent::Command(Bytes::from_static(b"command")),
            EntryContent::Membership(membership()),
        ] {
            let entry = Entry { id: id(3, 1 << 40), payload };
            let mut out = Vec::new();
            entry.encode(&mut out);
            assert_eq!(Entry::decode(&out).unwrap(), entry);
            let cut_can_show = match &entry.payload {
                EntryContent::Command(bytes) => out.len() - bytes.len(),
                _ => out.len(),
            };
            for cut in 0..cut_can_show {
                assert!(Entry::decode(&out[..cut]).is_err(), "cut at {cut} of {entry:?}");
            }
        }
    }

    #[test]
    fn applied_positions_round_trip_and_refuse_every_cut() {
        let position = AppliedPosition {
            last: Some(id(2, 9)),
            membership_id: Some(id(1, 0)),
            membership: membership(),
            installed: Some(id(2, 7)),
        };
        let out = position.encode();
        assert_eq!(AppliedPosition::decode(&out).unwrap(), position);
        for cut in 0..out.len() {
            assert!(AppliedPosition::decode(&out[..cut]).is_err());
        }
        let none = AppliedPosition::default();
        assert_eq!(AppliedPosition::decode(&none.encode()).unwrap(), none);
    }

    #[test]
    fn an_applied_position_of_the_first_version_was_not_installed() {
        let position = AppliedPosition {
            last: Some(id(2, 9)),
            membership_id: Some(id(1, 0)),
            membership: membership(),
            installed: None,
        };
        let mut first = position.encode();
        first[0] = APPLIED_VERSION_1;
        assert_eq!(first.pop(), Some(0));
        assert_eq!(AppliedPosition::decode(&first).unwrap(), position);
    }

    #[test]
    fn members_out_of_order_are_refused() {
        assert!(Membership::decode(&mut ByteReader::new(&[1, 2, 5, 4, 0])).is_err());
        assert!(Membership::decode(&mut ByteReader::new(&[0, 2, 5, 0, 5, 0])).is_err());
    }
}

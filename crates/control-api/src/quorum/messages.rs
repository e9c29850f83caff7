//! Questions and orders about the members of the control plane. The leader answers them.
//!
//! ```text
//! request   u8 kind: 0 read index · 1 join, varint Raft id, text address · 3 promote, varint Raft id ·
//!           4 remove, varint Raft id · 5 transfer, varint Raft id · 6 clock
//! reply     u8 kind: 0 done · 1 read index, varint · 2 not the leader, text its address or none ·
//!           3 refused, text reason · 4 clock, zigzag
//! ```

use ottla_format::codec::{ByteReader, DecodeError, Result, put_text, put_varint, put_zigzag};
use ottla_model::TimestampMs;

/// A question or an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuorumRequest {
    /// Up to which entry is everything applied that was committed before this question?
    ReadIndex,
    /// A controller is at this address. One that is no member becomes a learner.
    Join {
        /// Its Raft id.
        raft_id: u64,
        /// Its node id and address.
        address: String,
    },
    /// A learner votes from now on.
    Promote(u64),
    /// A member leaves.
    Remove(u64),
    /// Another voter leads.
    TransferLeadership(u64),
    /// What is the time of day? Any controller answers; one of an earlier version fails.
    Clock,
}

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuorumReply {
    /// The order is executed.
    Done,
    /// See [`QuorumRequest::ReadIndex`].
    ReadIndex(u64),
    /// Another node leads: ask there, if it is known.
    NotLeader(Option<String>),
    /// The order is not executed, for this reason.
    Refused(String),
    /// The controller's wall clock.
    Clock(TimestampMs),
}

impl QuorumRequest {
    /// Appends the encoding.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let (kind, raft_id) = match self {
            Self::ReadIndex => return out.push(0),
            Self::Clock => return out.push(6),
            Self::Join { raft_id, address } => {
                out.push(1);
                put_varint(out, *raft_id);
                return put_text(out, address);
            }
            Self::Promote(raft_id) => (3, raft_id),
            Self::Remove(raft_id) => (4, raft_id),
            Self::TransferLeadership(raft_id) => (5, raft_id),
        };
        out.push(kind);
        put_varint(out, *raft_id);
    }

    /// Decodes the body of a message.
    ///
    /// # Errors
    /// When the bytes are no such body.
    pub fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        match reader.u8("quorum request")? {
            0 => Ok(Self::ReadIndex),
            1 => Ok(Self::Join {
                raft_id: reader.varint("raft id")?,
                address: reader.text("member address")?.to_owned(),
            }),
            3 => reader.varint("raft id").map(Self::Promote),
            4 => reader.varint("raft id").map(Self::Remove),
            5 => reader.varint("raft id").map(Self::TransferLeadership),
            6 => Ok(Self::Clock),
            kind => Err(DecodeError::Unknown { what: "quorum request", value: kind.into() }),
        }
    }
}

impl QuorumReply {
    /// Appends the encoding.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Done => out.push(0),
            Self::ReadIndex(index) => {
                out.push(1);
                put_varint(out, *index);
            }
            Self::NotLeader(leader) => {
                out.push(2);
                put_text(out, leader.as_deref().unwrap_or_default());
            }
            Self::Refused(reason) => {
                out.push(3);
                put_text(out, reason);
            }
            Self::Clock(now) => {
                out.push(4);
                put_zigzag(out, now.0);
            }
        }
    }

    /// Decodes the body of a message.
    ///
    /// # Errors
    /// When the bytes are no such body.
    pub fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        match reader.u8("quorum reply")? {
            0 => Ok(Self::Done),
            1 => reader.varint("read index").map(Self::ReadIndex),
            2 => {
                let leader = reader.text("leader")?;
                Ok(Self::NotLeader((!leader.is_empty()).then(|| leader.to_owned())))
            }
            3 => Ok(Self::Refused(reader.text("reason")?.to_owned())),
            4 => Ok(Self::Clock(TimestampMs(reader.zigzag("wall clock")?))),
            kind => Err(DecodeError::Unknown { what: "quorum reply", value: kind.into() }),
        }
    }
}

//! Raft's AppendEntries.
//!
//! ```text
//! request   vote, option log id (the entry before), option log id (committed),
//!           varint count, count × (u32 length, entry)
//! reply     u8 kind: 0 success · 2 conflict · 3 higher vote, vote
//! stream    u8 kind: 0 a request · 1 a notice, log id, varint lease (ms)
//! vote      varint term, varint node, u8 committed
//! ```

use std::time::Duration;

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use openraft::type_config::alias::{LogIdOf, VoteOf};
use ottla_format::codec::{ByteReader, DecodeError, Result, put_varint};
use ottla_format::raft_entry::{Entry, LogId};

use super::{MessageBody, put_log_id, put_vote, read_log_id, read_vote};
use crate::raft::types::{TypeConfig, log_entry, raft_entry};
use crate::raft_log::LogEntry;

/// An entry has at least a log id, a kind, and its length before it.
const ENTRY_BYTES_MIN: usize = 8;

impl MessageBody for AppendEntriesRequest<TypeConfig> {
    fn encode(&self, out: &mut Vec<u8>) {
        put_vote(out, &self.vote);
        put_log_id(out, self.prev_log_id.as_ref());
        put_log_id(out, self.leader_commit.as_ref());
        put_varint(out, self.entries.len() as u64);
        let entries: Vec<Entry> =
            self.entries.iter().map(|entry| log_entry(entry.clone()).entry).collect();
        out.reserve(entries.iter().map(Entry::usual_length).sum::<usize>() + size_of::<u32>());
        for entry in &entries {
            let length_at = out.len();
            out.extend_from_slice(&[0; 4]);
            entry.encode(out);
            let length = (out.len() - length_at - 4) as u32;
            out[length_at..length_at + 4].copy_from_slice(&length.to_le_bytes());
        }
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        let vote = read_vote(reader)?;
        let prev_log_id = read_log_id(reader)?;
        let leader_commit = read_log_id(reader)?;
        let mut next = prev_log_id.map_or(0, |id| id.index.saturating_add(1));
        let mut entries = Vec::new();
        for _ in 0..reader.count(ENTRY_BYTES_MIN, "entries")? {
            let length = reader.u32("entry length")? as usize;
            let entry = Entry::decode(reader.take(length, "entry")?)?;
            let index = entry.id.index;
            let invalid = |what| DecodeError::Invalid { what, value: i128::from(index) };
            if index != next {
                return Err(invalid("entry index"));
            }
            next = next.saturating_add(1);
            let entry = raft_entry(&LogEntry { entry, command: None });
            entries.push(entry.map_err(|_| invalid("membership of an entry"))?);
        }
        Ok(Self { vote, prev_log_id, entries, leader_commit })
    }
}

/// The first message of a stream of appends. It has only the addressee.
#[derive(Clone, Copy, Debug)]
pub struct AppendsOpening;

impl MessageBody for AppendsOpening {
    fn encode(&self, _out: &mut Vec<u8>) {}

    fn decode(_reader: &mut ByteReader<'_>) -> Result<Self> {
        Ok(Self)
    }
}

/// The leader has synced its log up to an entry of its own term, and is a majority together with the addressee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncNotice {
    /// That entry.
    pub synced: LogId,
    /// The rest of the leader's lease of the bucket.
    pub lease: Duration,
}

/// A later message of a stream of appends.
#[derive(Clone, Debug)]
pub enum StreamedAppend {
    /// It gets an [`AppendReply`].
    Request(AppendEntriesRequest<TypeConfig>),
    /// It gets no reply.
    Notice(SyncNotice),
}

impl MessageBody for StreamedAppend {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Request(request) => {
                out.push(0);
                request.encode(out);
            }
            Self::Notice(SyncNotice { synced, lease }) => {
                out.push(1);
                synced.encode(out);
                put_varint(out, u64::try_from(lease.as_millis()).unwrap_or(u64::MAX));
            }
        }
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        match reader.u8("kind of a streamed append")? {
            0 => AppendEntriesRequest::decode(reader).map(Self::Request),
            1 => Ok(Self::Notice(SyncNotice {
                synced: LogId::decode(reader)?,
                lease: Duration::from_millis(reader.varint("lease")?),
            })),
            kind => Err(DecodeError::Unknown { what: "streamed append", value: kind.into() }),
        }
    }
}

/// The entries of a request, by the ids at its ends.
#[derive(Clone, Copy, Debug)]
pub struct AppendRange {
    /// The entry before them.
    pub before: Option<LogIdOf<TypeConfig>>,
    /// The last of them, or else the entry before.
    pub last: Option<LogIdOf<TypeConfig>>,
}

impl AppendRange {
    /// The range of a request.
    pub fn of(request: &AppendEntriesRequest<TypeConfig>) -> Self {
        let before = request.prev_log_id;
        Self { before, last: request.entries.last().map(|entry| entry.log_id).or(before) }
    }
}

/// A follower's answer. It names no entry: the request has them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendReply {
    /// The follower has all entries of the request.
    Success,
    /// It lacks the entry before them.
    Conflict,
    /// It follows a later leader.
    HigherVote(VoteOf<TypeConfig>),
}

impl AppendReply {
    /// What openraft makes of this answer to a request. `None` for a conflict at the start of the log, which
    /// cannot be.
    pub fn result(self, request: AppendRange) -> Option<AppendResult<TypeConfig>> {
        Some(match self {
            Self::Success => Ok(request.last),
            Self::Conflict => Err(AppendError::Conflict { log_id: request.before?, hint: None }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

impl From<AppendResult<TypeConfig>> for AppendReply {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(_) => Self::Success,
            // Earlier releases could not read a hint. Without one, the leader finds the last common entry by bisection.
            Err(AppendError::Conflict { log_id: _, hint: _ }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

impl MessageBody for AppendReply {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Success => out.push(0),
            Self::Conflict => out.push(2),
            Self::HigherVote(vote) => {
                out.push(3);
                put_vote(out, vote);
            }
        }
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        match reader.u8("append result")? {
            0 => Ok(Self::Success),
            2 => Ok(Self::Conflict),
            3 => Ok(Self::HigherVote(read_vote(reader)?)),
            kind => Err(DecodeError::Unknown { what: "append result", value: kind.into() }),
        }
    }
}

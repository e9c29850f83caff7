//! The two steps in which a leader lends its lease of the bucket to its successor.
//!
//! ```text
//! request   u8 step: 0 prepare · 1 grant, varint stamp, varint term, varint node, u64 holder, varint lease (ms),
//!           flag, then varint archive lag (ms); to a node that knows feature level 16, optionally:
//!           varint line, varint first index of the archive's last piece
//! reply     flag, then varint stamp
//! ```

use std::time::Duration;

use ottla_format::codec::{ByteReader, Result, put_flag, put_varint};
use ottla_model::ArchiveLine;

use super::MessageBody;

/// A request of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoanStep {
    /// The successor notes the time, from which the lease will count.
    Prepare,
    /// It gets the lease.
    Grant(LeaseGrant),
}

/// A lease, and the leader's knowledge of the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseGrant {
    /// From the reply to the first step.
    pub stamp: u64,
    /// The term and the Raft id of the leader.
    pub leader: (u64, u64),
    /// Its number in claims.
    pub holder: u64,
    /// The rest of its lease, after that reply.
    pub left: Duration,
    /// The lag of the archive at the same time.
    pub archive_lag: Option<Duration>,
    /// The last piece of the archive that the leader knows.
    pub last_piece: Option<PiecePlace>,
}

/// The place of a piece in the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PiecePlace {
    /// Its line.
    pub line: ArchiveLine,
    /// The index of its first entry.
    pub first: u64,
}

/// The name of the time that the successor has noted. `None`: it takes no loan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoanStamp(pub Option<u64>);

impl MessageBody for LoanStep {
    fn encode(&self, out: &mut Vec<u8>) {
        put_flag(out, *self != Self::Prepare);
        let Self::Grant(grant) = self else { return };
        for number in [grant.stamp, grant.leader.0, grant.leader.1] {
            put_varint(out, number);
        }
        out.extend_from_slice(&grant.holder.to_le_bytes());
        put_varint(out, grant.left.as_millis() as u64);
        put_option(out, grant.archive_lag.map(|lag| lag.as_millis() as u64));
        if let Some(PiecePlace { line, first }) = grant.last_piece {
            put_varint(out, line.0.into());
            put_varint(out, first);
        }
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        if !reader.flag("step of a loan")? {
            return Ok(Self::Prepare);
        }
        Ok(Self::Grant(LeaseGrant {
            stamp: reader.varint("stamp")?,
            leader: (reader.varint("term")?, reader.varint("node")?),
            holder: reader.u64("holder")?,
            left: Duration::from_millis(reader.varint("lease")?),
            archive_lag: read_option(reader, "archive lag")?.map(Duration::from_millis),
            last_piece: (reader.remaining() > 0).then(|| read_place(reader)).transpose()?,
        }))
    }
}

impl MessageBody for LoanStamp {
    fn encode(&self, out: &mut Vec<u8>) {
        put_option(out, self.0);
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        read_option(reader, "stamp").map(Self)
    }
}

fn read_place(reader: &mut ByteReader<'_>) -> Result<PiecePlace> {
    let line = ArchiveLine(reader.narrow("line")?);
    Ok(PiecePlace { line, first: reader.varint("first entry")? })
}

fn put_option(out: &mut Vec<u8>, number: Option<u64>) {
    put_flag(out, number.is_some());
    if let Some(number) = number {
        put_varint(out, number);
    }
}

fn read_option(reader: &mut ByteReader<'_>, what: &'static str) -> Result<Option<u64>> {
    reader.flag(what)?.then(|| reader.varint(what)).transpose()
}

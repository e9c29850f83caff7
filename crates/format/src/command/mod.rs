//! Commands of the state machine, its replies, and the bytes of a command in the Raft log.
//!
//! Only commands change replicated state. A command carries its author with the author's epoch
//! (I-FENCE), its content, and the time that the leader stamped on it. The state machine reads no
//! clock and draws no random number: the proposer puts such values into the command (I-PURE).
//!
//! `table.rs` declares every command and every reply in one row. The file of each family has the
//! structs of its commands, each with its bytes and the limits of its texts.
//!
//! # Bytes
//!
//! ```text
//! command   kind u8 · version u8 · time zigzag · the fields of its row, in order
//! ```
//!
//! Each kind has versions of its own, most only 1. A command is written in the lowest version that
//! can express it, and read in no other. Kind and version come first in all versions, so that a
//! reader can name an unknown command before it reads anything else (see [`crate::feature_level`]).
//!
//! The frame of the log carries the checksum. The codec guarantees the rest: any bytes decode to a
//! command or to an error, a claimed count reserves no memory, and each command has exactly one
//! encoding.

mod assignments;
mod broker_profile;
mod brokers;
mod cluster;
mod consumers;
mod declare;
mod documents;
mod entities;
mod field;
mod from_broker;
mod group_metadata;
mod groups;
mod inline;
mod jobs;
mod lists;
mod merge;
mod mirrors;
mod objects;
mod outcomes;
mod owned;
mod security;
mod sequences;
mod share;
mod staged;
mod stored_jobs;
mod table;
#[cfg(test)]
mod tests;
mod texts;
mod topics;
mod transactions;

use ottla_model::TimestampMs;

use crate::codec::{ByteReader, DecodeError, Result, check_feature_level, put_zigzag};
use crate::feature_level::{self, FeatureLevel};
use crate::stored_value::{check_known, check_lowest};
pub use assignments::*;
pub(crate) use broker_profile::{profile_version, put_profile, read_profile};
pub use brokers::*;
pub use cluster::*;
pub use consumers::*;
pub use documents::*;
pub use entities::*;
use field::CommandField;
pub use from_broker::{EnvelopeSender, FromBroker, NamespaceIdentity};
pub use group_metadata::*;
pub use groups::*;
pub use inline::*;
pub use jobs::*;
pub use lists::*;
pub use merge::*;
pub use mirrors::*;
pub use objects::*;
pub use outcomes::*;
pub use owned::*;
pub use security::*;
pub use sequences::*;
pub use share::*;
pub use staged::*;
pub use stored_jobs::*;
pub use table::*;
pub use texts::TextTooLong;
pub use topics::*;
pub use transactions::*;

/// A command, as one entry of the Raft log holds it.
#[derive(Clone, Debug, PartialEq)]
pub struct Command {
    /// The leader's replicated clock at the proposal. The state machine ignores a time below its
    /// own.
    pub time: TimestampMs,
    /// The change.
    pub body: CommandBody,
}

impl Command {
    /// Appends the command's bytes to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.body.kind() as u8);
        out.push(self.body.version());
        put_zigzag(out, self.time.0);
        self.body.encode(out);
    }

    /// Whether an encoded command is an inline flush.
    pub fn is_inline_flush(bytes: &[u8]) -> bool {
        bytes.first() == Some(&(CommandKind::CommitInline as u8))
    }

    /// Checks that this version of Ottla knows the kind and version of an encoded command. It is
    /// cheap enough for all commands of a log.
    ///
    /// # Errors
    /// An error [of another version](DecodeError::is_of_another_version) when it does not. Damage
    /// of the later bytes is not detected.
    pub fn check_known(bytes: &[u8]) -> Result<()> {
        let mut r = ByteReader::new(bytes);
        let (kind, version) = read_kind(&mut r)?;
        if kind == CommandKind::RaiseFeatureLevel {
            r.zigzag("command time")?;
            check_feature_level(FeatureLevel::decode(&mut r, version)?)?;
        }
        Ok(())
    }

    /// Decodes a command that fills `bytes` exactly.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let mut r = ByteReader::new(bytes);
        let (kind, version) = read_kind(&mut r)?;
        let time = TimestampMs(r.zigzag("command time")?);
        let body = CommandBody::decode(&mut r, kind, version)?;
        check_lowest(version, body.version())?;
        r.finish("command")?;
        Ok(Self { time, body })
    }
}

impl CommandBody {
    /// The feature level that a cluster needs before this command is proposed.
    pub fn needed_level(&self) -> FeatureLevel {
        let level_of = |command: &Self| {
            let level = feature_level::of_version(command.kind().levels(), command.version());
            level.expect("every written version is in the table: a test encodes every kind")
        };
        match self {
            Self::FromBroker(envelope) => level_of(self).max(level_of(&envelope.command)),
            _ => level_of(self),
        }
    }
}

/// Reads kind and version, with which every command begins.
///
/// # Errors
/// When this version of Ottla does not know them.
fn read_kind(r: &mut ByteReader<'_>) -> Result<(CommandKind, u8)> {
    let number = r.u8("command kind")?;
    let version = r.u8("command version")?;
    let kind = CommandKind::of_number(number);
    let kind = kind.ok_or(DecodeError::Unknown { what: "command kind", value: number.into() })?;
    check_known(version, kind.levels(), kind.name(), "command version")?;
    Ok((kind, version))
}

//! The messages between controllers, in an encoding of our own.
//!
//! Their envelope is [that of the questions about members](ottla_control_api::quorum::envelope). Log ids and entries have the
//! encoding of the log ([`ottla_format::raft_entry`]).
//!
//! | File | Has |
//! | --- | --- |
//! | [`append`] | entries and heartbeats |
//! | [`body`] | the way into the envelope and out of it |
//! | [`election`] | votes, and the hand-over of leadership |
//! | [`introduction`] | the question of a first start |
//! | [`lease_loan`] | the lease of the bucket, on its way to the next leader |
//! | [`quorum`] | questions and orders about members |
//! | [`snapshot`] | a snapshot in pieces |

pub mod append;
mod body;
pub mod election;
pub mod introduction;
pub mod lease_loan;
pub mod snapshot;

#[cfg(test)]
mod tests;

use openraft::type_config::alias::{LogIdOf, VoteOf};
pub use ottla_control_api::quorum::messages as quorum;
use ottla_format::codec::{ByteReader, Result, put_flag, put_varint};
use ottla_format::raft_entry::LogId;

pub use self::body::{MessageBody, decode_reply, decode_request, encode_reply, encode_request};
use super::types::{TypeConfig, log_id, raft_log_id, vote_of};

fn put_log_id(out: &mut Vec<u8>, id: Option<&LogIdOf<TypeConfig>>) {
    LogId::encode_option(id.map(log_id).as_ref(), out);
}

fn read_log_id(reader: &mut ByteReader<'_>) -> Result<Option<LogIdOf<TypeConfig>>> {
    Ok(LogId::decode_option(reader)?.map(raft_log_id))
}

fn put_vote(out: &mut Vec<u8>, vote: &VoteOf<TypeConfig>) {
    put_varint(out, vote.leader_id.term);
    put_varint(out, vote.leader_id.node_id);
    put_flag(out, vote.committed);
}

fn read_vote(reader: &mut ByteReader<'_>) -> Result<VoteOf<TypeConfig>> {
    let (term, node) = (reader.varint("vote term")?, reader.varint("vote node")?);
    Ok(vote_of(term, node, reader.flag("vote committed")?))
}

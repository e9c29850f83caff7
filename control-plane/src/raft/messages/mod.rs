//! The messages between controllers, in an encoding of our own.
//!
//! ```text
//! request   u8 version = 1, varint addressee (a Raft id), body, u32 CRC-32C of everything before
//! reply     u8 version = 1, body, u32 CRC-32C of everything before
//! ```
//!
//! The method of a call says which body it is. Log ids and entries have the encoding of the log
//! ([`ottla_format::raft_entry`]). Every request names its addressee: after a disk was wiped, another
//! Raft node answers at the same address. It must not vote, nor acknowledge, for the one that is gone.
//!
//! The checksum covers damage between the two processes. An entry gets its next one in the follower's
//! log, and a damaged entry would be a valid one there.
//!
//! | File | Has |
//! | --- | --- |
//! | [`append`] | entries and heartbeats |
//! | [`election`] | votes, and the hand-over of leadership |
//! | [`introduction`] | the question of a first start |
//! | [`lease_loan`] | the lease of the bucket, on its way to the next leader |
//! | [`quorum`] | questions and orders about members |
//! | [`snapshot`] | a snapshot in pieces |

pub mod append;
pub mod election;
pub mod introduction;
pub mod lease_loan;
pub mod quorum;
pub mod snapshot;

#[cfg(test)]
mod tests;

use bytes::Bytes;
use openraft::type_config::alias::{LogIdOf, VoteOf};
use ottla_format::checksum::crc32c_of;
use ottla_format::codec::{ByteReader, Result, check_crc, check_version, put_flag, put_varint};
use ottla_format::raft_entry::LogId;

use super::types::{TypeConfig, log_id, raft_log_id, vote_of};

/// The version that is written, and the only one that is read.
const VERSION: u8 = 1;

/// The body of a request or a reply.
pub trait MessageBody: Sized {
    /// Appends the encoding.
    fn encode(&self, out: &mut Vec<u8>);

    /// Decodes one.
    ///
    /// # Errors
    /// When the bytes are no such body.
    fn decode(reader: &mut ByteReader<'_>) -> Result<Self>;
}

/// A request to the controller with this Raft id.
pub fn encode_request(addressee: u64, body: &impl MessageBody) -> Bytes {
    let mut out = vec![VERSION];
    put_varint(&mut out, addressee);
    body.encode(&mut out);
    seal(out)
}

/// The addressee and the body of a request.
///
/// # Errors
/// When the bytes are damaged, or another version's.
pub fn decode_request<B: MessageBody>(bytes: &[u8]) -> Result<(u64, B)> {
    let mut reader = unseal(bytes)?;
    let addressee = reader.varint("addressee")?;
    let body = B::decode(&mut reader)?;
    reader.finish("request")?;
    Ok((addressee, body))
}

/// A reply.
pub fn encode_reply(body: &impl MessageBody) -> Bytes {
    let mut out = vec![VERSION];
    body.encode(&mut out);
    seal(out)
}

/// The body of a reply.
///
/// # Errors
/// When the bytes are damaged, or another version's.
pub fn decode_reply<B: MessageBody>(bytes: &[u8]) -> Result<B> {
    let mut reader = unseal(bytes)?;
    let body = B::decode(&mut reader)?;
    reader.finish("reply")?;
    Ok(body)
}

fn seal(mut out: Vec<u8>) -> Bytes {
    let checksum = crc32c_of(&out);
    out.extend_from_slice(&checksum.to_le_bytes());
    out.into()
}

/// Checks checksum and version; the reader is behind the version.
fn unseal(bytes: &[u8]) -> Result<ByteReader<'_>> {
    let mut reader = ByteReader::new(bytes);
    let covered = reader.take(bytes.len().saturating_sub(4), "message")?;
    check_crc("message", covered, reader.u32("message checksum")?)?;
    let mut reader = ByteReader::new(covered);
    let version = reader.u8("message version")?;
    check_version("a message between controllers", version.into(), VERSION.into())?;
    Ok(reader)
}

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

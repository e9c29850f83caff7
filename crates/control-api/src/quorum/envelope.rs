//! The envelope of the messages between controllers.
//!
//! ```text
//! request   u8 version = 1, varint addressee (a Raft id), body, u32 CRC-32C of everything before
//! reply     u8 version = 1, body, u32 CRC-32C of everything before
//! ```
//!
//! The method of a call says which body it is. Every request names its addressee: after a disk was wiped, another
//! Raft node answers at the same address. It must not vote, nor acknowledge, for the one that is gone.
//!
//! The checksum covers damage between the two processes. An entry gets its next one in the follower's
//! log, and a damaged entry would be a valid one there.

use bytes::Bytes;
use ottla_format::checksum::crc32c_of;
use ottla_format::codec::{ByteReader, Result, check_crc, check_version, put_varint};

/// The version that is written, and the only one that is read.
const VERSION: u8 = 1;

/// A request to the controller with this Raft id.
pub fn seal_request(addressee: u64, put_body: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    let mut out = vec![VERSION];
    put_varint(&mut out, addressee);
    put_body(&mut out);
    seal(out)
}

/// The addressee and the body of a request.
///
/// # Errors
/// When the bytes are damaged, or another version's.
pub fn open_request<B>(
    bytes: &[u8],
    read_body: impl FnOnce(&mut ByteReader<'_>) -> Result<B>,
) -> Result<(u64, B)> {
    let mut reader = unseal(bytes)?;
    let addressee = reader.varint("addressee")?;
    let body = read_body(&mut reader)?;
    reader.finish("request")?;
    Ok((addressee, body))
}

/// A reply.
pub fn seal_reply(put_body: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    let mut out = vec![VERSION];
    put_body(&mut out);
    seal(out)
}

/// The body of a reply.
///
/// # Errors
/// When the bytes are damaged, or another version's.
pub fn open_reply<B>(
    bytes: &[u8],
    read_body: impl FnOnce(&mut ByteReader<'_>) -> Result<B>,
) -> Result<B> {
    let mut reader = unseal(bytes)?;
    let body = read_body(&mut reader)?;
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

//! Puts the body of a message into its [envelope](ottla_control_api::quorum::envelope), and takes the body out.

use bytes::Bytes;
use ottla_control_api::quorum::envelope::{open_reply, open_request, seal_reply, seal_request};
use ottla_format::codec::{ByteReader, Result};

use super::quorum::{QuorumReply, QuorumRequest};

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
    seal_request(addressee, |out| body.encode(out))
}

/// The addressee and the body of a request.
///
/// # Errors
/// When the bytes are damaged, or another version's.
pub fn decode_request<B: MessageBody>(bytes: &[u8]) -> Result<(u64, B)> {
    open_request(bytes, B::decode)
}

/// A reply.
pub fn encode_reply(body: &impl MessageBody) -> Bytes {
    seal_reply(|out| body.encode(out))
}

/// The body of a reply.
///
/// # Errors
/// When the bytes are damaged, or another version's.
pub fn decode_reply<B: MessageBody>(bytes: &[u8]) -> Result<B> {
    open_reply(bytes, B::decode)
}

impl MessageBody for QuorumRequest {
    fn encode(&self, out: &mut Vec<u8>) {
        Self::encode(self, out);
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        Self::decode(reader)
    }
}

impl MessageBody for QuorumReply {
    fn encode(&self, out: &mut Vec<u8>) {
        Self::encode(self, out);
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        Self::decode(reader)
    }
}

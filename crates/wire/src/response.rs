//! Response frames in pieces, so that records are written to a socket without a copy.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::Encodable;

use crate::apis::Api;
use crate::codec::MessageCodec;
use crate::limits::WRITE_SLICES_MAX;

/// A response that cannot be encoded: the version lacks a field, or the response is larger than 2
/// GiB. It is a defect of this broker.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the response cannot be encoded: {0}")]
pub struct EncodeError(pub String);

/// Bytes of the length field.
const LENGTH_BYTES: usize = 4;

/// One response frame with its length field, as consecutive pieces.
#[derive(Clone, Debug, Default)]
pub struct Frame {
    pieces: VecDeque<Bytes>,
    length: usize,
}

impl Frame {
    /// The length in bytes of the frame that [`Frame::encode`] returns.
    pub fn encoded_length(
        api: &Api,
        version: i16,
        body: &impl Encodable,
    ) -> Result<usize, EncodeError> {
        let size = MessageCodec::response(api.key, version)
            .length(body)
            .map_err(|error| EncodeError(error.0))?;
        Ok(LENGTH_BYTES + header_bytes(api.response_is_flexible(version)) + size)
    }

    /// Encodes a response of `api` in `version`.
    pub fn encode(
        api: &Api,
        version: i16,
        correlation_id: i32,
        body: &impl Encodable,
    ) -> Result<Self, EncodeError> {
        let bytes = MessageCodec::response(api.key, version)
            .encode(body)
            .map_err(|error| EncodeError(error.0))?;
        let flexible = api.response_is_flexible(version);
        Self::with_header(correlation_id, flexible, [bytes])
    }

    /// Adds length and header to the pieces of a body.
    pub fn with_header(
        correlation_id: i32,
        flexible: bool,
        body: impl IntoIterator<Item = Bytes>,
    ) -> Result<Self, EncodeError> {
        let mut pieces: VecDeque<Bytes> = body.into_iter().filter(|p| !p.is_empty()).collect();
        let after_length = header_bytes(flexible) + pieces.iter().map(Bytes::len).sum::<usize>();
        let length_field = i32::try_from(after_length)
            .map_err(|_| EncodeError(format!("{after_length} bytes do not fit in a frame")))?;
        let mut header = BytesMut::with_capacity(9);
        header.put_i32(length_field);
        header.put_i32(correlation_id);
        if flexible {
            // The number of tagged fields.
            header.put_u8(0);
        }
        pieces.push_front(header.freeze());
        Ok(Self { pieces, length: after_length + LENGTH_BYTES })
    }

    /// A frame without a header: a SASL token after version 0 of SaslHandshake.
    pub fn raw(token: Bytes) -> Result<Self, EncodeError> {
        let length = i32::try_from(token.len()).map_err(|error| EncodeError(error.to_string()))?;
        let whole = Bytes::from([&length.to_be_bytes()[..], &token].concat());
        Ok(Self { length: whole.len(), pieces: [whole].into() })
    }

    /// The number of unwritten bytes.
    pub fn len(&self) -> usize {
        self.length
    }

    /// Whether all bytes are written.
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// The next slices, for one vectored write.
    pub fn slices(&self) -> Vec<IoSlice<'_>> {
        self.pieces.iter().take(WRITE_SLICES_MAX).map(|piece| IoSlice::new(piece)).collect()
    }

    /// Copies the unwritten bytes. The pieces are slices of larger buffers, and would keep all of
    /// those in memory.
    pub fn detach(&mut self) {
        self.pieces = [self.to_bytes()].into();
    }

    /// Removes the first `written` bytes.
    pub fn advance(&mut self, written: usize) {
        let mut left = written.min(self.length);
        self.length -= left;
        while left > 0
            && let Some(piece) = self.pieces.front_mut()
        {
            let step = left.min(piece.len());
            piece.advance(step);
            left -= step;
            if piece.is_empty() {
                self.pieces.pop_front();
            }
        }
    }

    /// A copy of the unwritten bytes.
    pub fn to_bytes(&self) -> Bytes {
        let mut whole = BytesMut::with_capacity(self.length);
        self.pieces.iter().for_each(|piece| whole.put_slice(piece));
        whole.freeze()
    }

    /// The response in an unwritten frame of this API and version, without length and header.
    pub fn into_body(self, api: &Api, version: i16) -> Bytes {
        self.to_bytes().slice(LENGTH_BYTES + header_bytes(api.response_is_flexible(version))..)
    }
}

/// A correlation id, and in flexible versions the number of tagged fields.
const fn header_bytes(flexible: bool) -> usize {
    if flexible { 5 } else { 4 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_detached_frame_keeps_no_other_buffer() {
        let read = Bytes::from(vec![7; 1_000]);
        let mut frame =
            Frame::with_header(7, false, [read.slice(10..20), read.slice(500..520)]).unwrap();
        frame.advance(12);
        let rest = frame.to_bytes();
        assert!(!read.is_unique());
        frame.detach();
        assert!(read.is_unique());
        assert_eq!((frame.len(), frame.to_bytes()), (26, rest));
    }

    #[test]
    fn a_frame_is_written_in_steps_of_any_size() {
        let body = [Bytes::from_static(b"abc"), Bytes::new(), Bytes::from_static(b"defg")];
        let whole = b"\x00\x00\x00\x0c\x00\x00\x00\x07\x00abcdefg";
        for step in 1..=whole.len() + 1 {
            let mut frame = Frame::with_header(7, true, body.clone()).unwrap();
            assert_eq!(frame.len(), whole.len());
            let mut out = Vec::new();
            while !frame.is_empty() {
                let now: Vec<u8> = frame.slices().iter().flat_map(|s| s.to_vec()).collect();
                out.extend_from_slice(&now[..step.min(now.len())]);
                frame.advance(step);
            }
            assert_eq!(out, whole);
        }
    }
}

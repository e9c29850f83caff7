//! The messages of Ottla's private API, by which its library reaches the documents of a transactional id.
//!
//! ```text
//! request    call bytes
//! response   throttle time i32 · error code i16 · message bytes · answer bytes
//! ```
//!
//! Bytes have their length before them, as an `i32`. The headers have no tagged fields. The call and the answer are
//! those of `ottla_format::owned`.

use anyhow::{Result, ensure};
use bytes::Bytes;
use kafka_protocol::protocol::buf::{ByteBuf, ByteBufMut};
use kafka_protocol::protocol::{
    Decodable, Encodable, HeaderVersion, Message, Request, VersionRange,
};

/// Its key, far above those of Kafka.
pub const OWNED_KEY: i16 = 10_000;

/// Its only version.
pub const OWNED_VERSION: i16 = 0;

/// ApiVersions lists the API only for a client with this software name.
pub const OWNED_SOFTWARE: &str = "ottla-library";

const LENGTH_BYTES: usize = size_of::<i32>();

/// A request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnedRequest {
    /// The encoded call.
    pub call: Bytes,
}

/// Its response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnedResponse {
    /// The pause that a quota asks for.
    pub throttle_time_ms: i32,
    /// Kafka's error code, or 0.
    pub error_code: i16,
    /// The text of the error, in UTF-8. It may be empty.
    pub message: Bytes,
    /// The encoded answer; empty with an error.
    pub answer: Bytes,
}

fn put_sized(out: &mut impl ByteBufMut, bytes: &[u8]) -> Result<()> {
    out.put_i32(i32::try_from(bytes.len())?);
    out.put_slice(bytes);
    Ok(())
}

fn take_sized(input: &mut impl ByteBuf) -> Result<Bytes> {
    let length = usize::try_from(bytes::Buf::try_get_i32(input)?)?;
    ensure!(length <= input.remaining(), "the message is truncated");
    Ok(input.copy_to_bytes(length))
}

impl Encodable for OwnedRequest {
    fn encode<B: ByteBufMut>(&self, out: &mut B, _: i16) -> Result<()> {
        put_sized(out, &self.call)
    }

    fn compute_size(&self, _: i16) -> Result<usize> {
        Ok(LENGTH_BYTES + self.call.len())
    }
}

impl Decodable for OwnedRequest {
    fn decode<B: ByteBuf>(input: &mut B, _: i16) -> Result<Self> {
        Ok(Self { call: take_sized(input)? })
    }
}

impl Encodable for OwnedResponse {
    fn encode<B: ByteBufMut>(&self, out: &mut B, _: i16) -> Result<()> {
        out.put_i32(self.throttle_time_ms);
        out.put_i16(self.error_code);
        put_sized(out, &self.message)?;
        put_sized(out, &self.answer)
    }

    fn compute_size(&self, _: i16) -> Result<usize> {
        let numbers = size_of::<i32>() + size_of::<i16>() + 2 * LENGTH_BYTES;
        Ok(numbers + self.message.len() + self.answer.len())
    }
}

impl Decodable for OwnedResponse {
    fn decode<B: ByteBuf>(input: &mut B, _: i16) -> Result<Self> {
        Ok(Self {
            throttle_time_ms: bytes::Buf::try_get_i32(input)?,
            error_code: bytes::Buf::try_get_i16(input)?,
            message: take_sized(input)?,
            answer: take_sized(input)?,
        })
    }
}

impl Message for OwnedRequest {
    const VERSIONS: VersionRange = VersionRange { min: OWNED_VERSION, max: OWNED_VERSION };
    const DEPRECATED_VERSIONS: Option<VersionRange> = None;
}

impl Message for OwnedResponse {
    const VERSIONS: VersionRange = OwnedRequest::VERSIONS;
    const DEPRECATED_VERSIONS: Option<VersionRange> = None;
}

impl HeaderVersion for OwnedRequest {
    fn header_version(_: i16) -> i16 {
        1
    }
}

impl HeaderVersion for OwnedResponse {
    fn header_version(_: i16) -> i16 {
        0
    }
}

impl Request for OwnedRequest {
    const KEY: i16 = OWNED_KEY;
    type Response = OwnedResponse;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::apis::Api;
    use crate::codec::MessageCodec;

    #[test]
    fn the_messages_keep_their_bytes_and_a_truncated_one_is_an_error() {
        let api = Api::find(OWNED_KEY).unwrap();
        assert!(
            !api.request_is_flexible(OWNED_VERSION) && !api.response_is_flexible(OWNED_VERSION)
        );
        let codec = MessageCodec::request(api.key, OWNED_VERSION);
        let request = codec.encode(&OwnedRequest { call: Bytes::from_static(b"call") }).unwrap();
        assert_eq!(request, b"\0\0\0\x04call"[..]);
        assert!(api.shape.check(&request, OWNED_VERSION, false).is_ok());

        let response = OwnedResponse {
            throttle_time_ms: 1,
            error_code: 2,
            message: Bytes::from_static(b"m"),
            answer: Bytes::from_static(b"an"),
        };
        let bytes = codec.encode(&response).unwrap();
        assert_eq!(bytes, b"\0\0\0\x01\0\x02\0\0\0\x01m\0\0\0\x02an"[..]);
        assert_eq!(codec.length(&response), Ok(bytes.len()));
        assert_eq!(codec.decode(&mut bytes.clone()), Ok(response));
        for length in 0..bytes.len() {
            assert!(codec.decode::<OwnedResponse>(&mut bytes.slice(..length)).is_err());
        }
    }
}

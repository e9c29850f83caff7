//! Responses that are a throttle time and one long list: those of DescribeConfigs and CreateTopics.
//!
//! An element has dozens of configs, and as a structure takes ten times its encoded length. So one element exists at
//! a time. A first pass adds up the lengths, and a second one encodes into the memory that was reserved for them.

use bytes::{BufMut, BytesMut};
use kafka_protocol::protocol::Encodable;
use ottla_model::varint;
use ottla_service::{ServiceError, ServiceErrorKind as Kind};
use ottla_wire::response::{EncodeError, Frame};

use crate::limits;
use crate::request::{
    CloseConnection, EncodedResponse, ErrorCodes, ResponseEncoder, ResponseMemory,
};

/// The most bytes of frame header, throttle time, count and tagged fields.
const FIELDS_BYTES: usize = 32;

const TOO_LONG: &str = "the response would exceed `kafka.answer_bytes`; name fewer resources";

/// Encodes the elements with the positions below `count`. The inner error says that there is no memory for them.
pub(super) async fn encode<E: Encodable + ErrorCodes>(
    encoder: &ResponseEncoder,
    responses: &ResponseMemory,
    count: usize,
    element: impl Fn(usize) -> E,
) -> Result<Result<EncodedResponse, ServiceError>, CloseConnection> {
    let failed = |error: &dyn std::fmt::Display| EncodeError(error.to_string());
    let mut bytes = FIELDS_BYTES;
    for at in 0..count {
        take_turns(at).await;
        bytes += element(at).compute_size(encoder.version).map_err(|error| failed(&error))?;
        if bytes > responses.bytes_max() {
            return Ok(Err(ServiceError::fixed(Kind::InvalidRequest, TOO_LONG)));
        }
    }
    let Ok(reserved) = responses.reserve(bytes).await else {
        return Ok(Err(Kind::TimedOut.into()));
    };
    let is_flexible = encoder.api.response_is_flexible(encoder.version);
    let mut body = BytesMut::with_capacity(bytes);
    body.put_i32(encoder.throttle_time_ms());
    put_count(&mut body, count, is_flexible);
    for at in 0..count {
        take_turns(at).await;
        let element = element(at);
        encoder.count_errors(&element);
        element.encode(&mut body, encoder.version).map_err(|error| failed(&error))?;
    }
    if is_flexible {
        // The number of tagged fields.
        body.put_u8(0);
    }
    let frame = Frame::with_header(encoder.correlation_id, is_flexible, [body.freeze()])?;
    // A config may have changed between the passes.
    let memory = responses.correct(reserved, frame.len()).await?;
    Ok(Ok(EncodedResponse { frame, memory }))
}

/// Lets the other connections of this thread run after each slice of elements.
async fn take_turns(at: usize) {
    if (at + 1).is_multiple_of(limits::DESCRIBED_AT_ONCE) {
        tokio::task::yield_now().await;
    }
}

fn put_count(body: &mut BytesMut, count: usize, is_flexible: bool) {
    let count = u32::try_from(count).expect("a request has few enough elements");
    match is_flexible {
        true => varint::put(body, u64::from(count) + 1),
        false => body.put_u32(count),
    }
}

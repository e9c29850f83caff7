//! Request headers.
//!
//! A header is parsed in two steps. Key, version and correlation id have the same place in every
//! request. So a request of an unknown version can be logged, and answered if it is ApiVersions.

use bytes::{Buf, Bytes};
use ottla_model::varint;

use crate::limits::{REQUEST_ELEMENTS_MAX, TEXT_BYTES_MAX};

/// An invalid request. It closes the connection.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The header is incomplete.
    #[error("the request header is truncated")]
    Truncated,
    /// A string is longer than Kafka allows.
    #[error("string too long: {bytes} bytes, the limit is {TEXT_BYTES_MAX}")]
    TextLength {
        /// Its length, as claimed or in UTF-8.
        bytes: usize,
    },
    /// A count is larger than the bytes allow.
    #[error("an array declares {count} elements, but only {bytes} bytes remain")]
    Count {
        /// The count.
        count: u64,
        /// The remaining bytes.
        bytes: usize,
    },
    /// The request has too many elements.
    #[error("the arrays of the request have more than {REQUEST_ELEMENTS_MAX} elements")]
    TooManyElements,
    /// The size of a tagged field is wrong.
    #[error("tagged field {tag} does not have the {bytes} bytes it declares")]
    TagSize {
        /// Its number.
        tag: u32,
        /// The claimed size.
        bytes: usize,
    },
}

/// The first fields of a request, which are the same in every version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestHead {
    /// The key of the API.
    pub api_key: i16,
    /// The version of the API.
    pub version: i16,
    /// The id that the response repeats.
    pub correlation_id: i32,
}

impl RequestHead {
    /// Removes the head from a frame.
    pub fn take(frame: &mut Bytes) -> Result<Self, RequestError> {
        let mut next = |bytes: usize| {
            (frame.remaining() >= bytes).then_some(()).ok_or(RequestError::Truncated)?;
            Ok(frame.split_to(bytes))
        };
        Ok(Self {
            api_key: next(2)?.get_i16(),
            version: next(2)?.get_i16(),
            correlation_id: next(4)?.get_i32(),
        })
    }
}

/// Removes the rest of the header from a frame and returns the client id, which may not be UTF-8.
/// Its length field has two bytes, so it is at most [`TEXT_BYTES_MAX`] long. A `flexible` request
/// has header version 2 with tagged fields. They are skipped, because none is defined.
pub fn take_client_id(frame: &mut Bytes, flexible: bool) -> Result<Option<Bytes>, RequestError> {
    let length = frame.try_get_i16().map_err(|_| RequestError::Truncated)?;
    let client_id = match usize::try_from(length) {
        // −1 means "none"; other negative lengths have no meaning.
        Err(_) => None,
        Ok(length) if length > frame.len() => return Err(RequestError::Truncated),
        Ok(length) => Some(frame.split_to(length)),
    };
    if flexible {
        // Every field has at least two bytes, so the loop ends with the frame.
        for _ in 0..take_unsigned_varint(frame)? {
            take_unsigned_varint(frame)?;
            let size = take_unsigned_varint(frame)? as usize;
            if size > frame.len() {
                return Err(RequestError::Truncated);
            }
            frame.advance(size);
        }
    }
    Ok(client_id)
}

pub(crate) fn take_unsigned_varint(bytes: &mut impl Buf) -> Result<u32, RequestError> {
    let value = varint::read(varint::BYTES_MAX_32, || bytes.try_get_u8());
    value.ok().flatten().map(|value| value as u32).ok_or(RequestError::Truncated)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn both_header_versions_are_parsed() {
        let mut plain = Bytes::from_static(b"\x00\x03\x00\x04\x00\x00\x00\x07\x00\x02mebody");
        let head = RequestHead::take(&mut plain).unwrap();
        assert_eq!(head, RequestHead { api_key: 3, version: 4, correlation_id: 7 });
        let client_id = take_client_id(&mut plain, false).unwrap();
        assert_eq!(client_id.unwrap(), b"me"[..]);
        assert_eq!(plain, b"body"[..]);

        let mut tagged = Bytes::from_static(b"\xff\xff\x01\x05\x03abcbody");
        assert_eq!(take_client_id(&mut tagged, true).unwrap(), None);
        assert_eq!(tagged, b"body"[..]);
    }

    #[test]
    fn incomplete_and_false_headers_are_refused() {
        assert!(RequestHead::take(&mut Bytes::from_static(&[0, 3, 0])).is_err());
        let refused = |bytes: &'static [u8]| {
            take_client_id(&mut Bytes::from_static(bytes), true).unwrap_err()
        };
        assert_eq!(refused(b"\x00\x09me"), RequestError::Truncated);
        assert_eq!(refused(b"\xff\xff\xff\xff\xff\xff\x0f"), RequestError::Truncated);
        assert_eq!(refused(b"\xff\xff\x01\x00\x7f"), RequestError::Truncated);
    }

    proptest! {
        #[test]
        fn no_bytes_panic(
            bytes in proptest::collection::vec(any::<u8>(), 0..60), flexible: bool,
        ) {
            let mut frame = Bytes::from(bytes);
            let _ = RequestHead::take(&mut frame);
            let _ = take_client_id(&mut frame, flexible);
        }
    }
}

//! A response that reports whether its connection has taken it.
//!
//! The connection asks for a piece only while its buffer has room. So a client that vanishes, or stops reading, loses at
//! most the contents of the buffers, and the records of a longer response stay undelivered.

use std::convert::Infallible;

use axum::body::Body;
use axum::http::{StatusCode, header};
use bytes::Bytes;
use futures_util::stream;
use ottla_http_server::{HttpRequest, HttpResponse};
use ottla_service::budgets::Reservation;

use crate::limits::RESPONSE_PIECE_BYTES;

/// Bytes with their memory.
struct CountedText<T> {
    text: T,
    _memory: Reservation,
}

impl<T: AsRef<[u8]>> AsRef<[u8]> for CountedText<T> {
    fn as_ref(&self) -> &[u8] {
        self.text.as_ref()
    }
}

/// Bytes that hold exactly their memory until their last slice is dropped.
pub fn counted_bytes(text: impl AsRef<[u8]> + Send + 'static, mut memory: Reservation) -> Bytes {
    memory.resize(text.as_ref().len());
    Bytes::from_owner(CountedText { text, _memory: memory })
}

/// A response of some bytes. `delivered` is called with its last piece, and otherwise dropped.
pub fn respond_and_report(
    request: &HttpRequest,
    mut text: Bytes,
    delivered: impl FnOnce() + Send + 'static,
) -> HttpResponse {
    let length = text.len();
    let mut delivered = Some(delivered);
    let pieces = std::iter::from_fn(move || {
        let piece = text.split_to(text.len().min(RESPONSE_PIECE_BYTES));
        if let Some(report) = delivered.take_if(|_| text.is_empty()) {
            report();
        }
        (!piece.is_empty()).then_some(Ok::<Bytes, Infallible>(piece))
    });
    let mut response = request.respond(StatusCode::OK, Body::from_stream(stream::iter(pieces)));
    response.headers_mut().insert(header::CONTENT_LENGTH, length.into());
    response
}

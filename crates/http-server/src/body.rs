//! The body of a request: as a whole under the memory budget, or as a stream.
//!
//! Its reader gets the decoded bytes, so limits and the budget apply after decompression.

use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderMap, header};
use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use ottla_env::compiled_once;
use ottla_storage::budget::FrameReservation;
use tokio::time::{Instant, timeout, timeout_at};

use crate::activity::ConnectionActivity;
use crate::caller::HttpCaller;
use crate::error::{HttpError, HttpResult};
use crate::gzip::{GZIP_FIRST_BYTE, GzipDecoder};
use crate::limits::{
    BODY_RATE_MIN, BODY_TIME_MIN, DISCARD_TIME_MAX, GZIP_DECODER_BYTES, SMALL_BODY_BYTES,
    STREAM_SILENCE_MAX,
};
use crate::memory::{HttpReservation, in_time, too_large};
use crate::text::TextDecoder;

/// The unread part of a body. When it is dropped, the connection gets the rest, to [`discard`] it.
pub(crate) struct PendingBody {
    /// `None` after its end.
    incoming: Option<Incoming>,
    activity: Arc<ConnectionActivity>,
    compression: BodyCompression,
    /// `None`: its reader wants the bytes as they are.
    text: Option<TextDecoder>,
}

/// The compression of a body, as far as it is known.
#[derive(Default)]
enum BodyCompression {
    #[default]
    Plain,
    /// The header names gzip. Some clients send it with a plain body, so the first byte decides.
    Announced,
    Gzip(Box<CompressedBody>),
}

struct CompressedBody {
    decoder: GzipDecoder,
    /// The memory of the decoder, from its first piece on.
    memory: Option<HttpReservation>,
}

/// A complete body with its memory.
pub(crate) struct WholeBody {
    pub bytes: Bytes,
    pub reservation: Option<HttpReservation>,
}

impl PendingBody {
    pub fn new(incoming: Incoming, headers: &HeaderMap, activity: Arc<ConnectionActivity>) -> Self {
        let incoming = Some(incoming).filter(|body| !body.is_end_stream());
        let compression = match names_gzip(headers) {
            true => BodyCompression::Announced,
            false => BodyCompression::Plain,
        };
        Self { incoming, activity, compression, text: None }
    }

    /// Whether the client has nothing more to send.
    pub fn is_empty(&self) -> bool {
        self.incoming.is_none()
    }

    pub fn take(&mut self) -> Self {
        Self {
            incoming: self.incoming.take(),
            activity: Arc::clone(&self.activity),
            compression: std::mem::take(&mut self.compression),
            text: self.text.take(),
        }
    }

    /// Makes it return UTF-8 without a byte order mark.
    pub fn decode_as_text(&mut self) {
        self.text.get_or_insert_default();
    }

    fn is_compressed(&self) -> bool {
        matches!(self.compression, BodyCompression::Gzip(_))
    }

    /// Gives up the rest after an error.
    fn abandon(&mut self) {
        self.incoming = None;
        self.compression = BodyCompression::Plain;
        self.text = None;
    }

    /// The next decoded bytes. Cancel safe.
    async fn next_chunk(&mut self, caller: &HttpCaller) -> HttpResult<Option<Bytes>> {
        while let Some(mut chunk) = self.next_plain(caller).await? {
            if let Some(text) = &mut self.text {
                chunk = text.decode(chunk)?;
            }
            if !chunk.is_empty() {
                return Ok(Some(chunk));
            }
        }
        self.text.take().map_or(Ok(()), |text| text.finish())?;
        Ok(None)
    }

    /// The next bytes after decompression, which may be none. Cancel safe.
    async fn next_plain(&mut self, caller: &HttpCaller) -> HttpResult<Option<Bytes>> {
        loop {
            if let BodyCompression::Gzip(body) = &mut self.compression
                && !body.decoder.needs_input()
            {
                if body.memory.is_none() {
                    body.memory = Some(caller.reserve(GZIP_DECODER_BYTES).await?);
                }
                // One chunk of the socket can have thousands of pieces.
                tokio::task::coop::consume_budget().await;
                return body.decoder.next_piece().map(Some);
            }
            let Some(chunk) = self.next_sent().await? else {
                if let BodyCompression::Gzip(body) = std::mem::take(&mut self.compression) {
                    body.decoder.finish()?;
                }
                return Ok(None);
            };
            if let (BodyCompression::Announced, Some(first)) = (&self.compression, chunk.first()) {
                let body = CompressedBody { decoder: GzipDecoder::default(), memory: None };
                self.compression = match *first {
                    GZIP_FIRST_BYTE => BodyCompression::Gzip(Box::new(body)),
                    _ => BodyCompression::Plain,
                };
            }
            let BodyCompression::Gzip(body) = &mut self.compression else { return Ok(Some(chunk)) };
            body.decoder.push(chunk);
        }
    }

    /// The next bytes of the client. Cancel safe.
    async fn next_sent(&mut self) -> HttpResult<Option<Bytes>> {
        while let Some(incoming) = &mut self.incoming {
            let frame = incoming.frame().await;
            if incoming.is_end_stream() || !matches!(frame, Some(Ok(_))) {
                self.incoming = None;
            }
            let frame = frame.transpose().map_err(|error| {
                HttpError::of_code(400, format!("the body is incomplete: {error}"))
            })?;
            if let Some(chunk) = frame.and_then(|frame| frame.into_data().ok()) {
                return Ok(Some(chunk));
            }
        }
        Ok(None)
    }

    /// Reads all. Memory is reserved as the bytes arrive, so a length that a client only claims costs nothing.
    #[compiled_once]
    pub async fn read(&mut self, caller: &HttpCaller, bytes_max: usize) -> HttpResult<WholeBody> {
        let budget = &caller.memory().bodies;
        let bytes_max = bytes_max.min(budget.total() / 2);
        let length = self.incoming.as_ref().map_or(Some(0), |body| body.size_hint().exact());
        let length = length.map_or(bytes_max, |length| length.try_into().unwrap_or(usize::MAX));
        if length > bytes_max {
            return Err(too_large(bytes_max));
        }
        let mut frame: Option<FrameReservation> = None;
        let mut reserved = 0;
        let mut bytes = Vec::new();
        let mut deadline = Instant::now() + BODY_TIME_MIN;
        while let Some(chunk) =
            timeout_at(deadline, self.next_chunk(caller)).await.map_err(too_slow)??
        {
            let may_grow =
                self.is_compressed() || self.text.as_ref().is_some_and(TextDecoder::may_grow);
            let length = if may_grow { bytes_max } else { length };
            let received = bytes.len() + chunk.len();
            if received > length {
                return Err(too_large(bytes_max));
            }
            if received > bytes.capacity() {
                let capacity = (2 * bytes.capacity()).clamp(received, length);
                if capacity > SMALL_BODY_BYTES {
                    let begin = || budget.begin_frame(caller.key(), length);
                    let begun = frame.take().map_or_else(begin, Ok);
                    let frame = frame.insert(begun.map_err(|error| too_large(error.max))?);
                    let began = Instant::now();
                    in_time(frame.grow(capacity - reserved)).await?;
                    reserved = capacity;
                    deadline += began.elapsed();
                }
                bytes.reserve_exact(capacity - bytes.len());
            }
            bytes.extend_from_slice(&chunk);
            let earned = Duration::from_secs(chunk.len() as u64) / BODY_RATE_MIN;
            deadline = (deadline + earned).min(Instant::now() + BODY_TIME_MIN);
        }
        Ok(WholeBody { bytes: bytes.into(), reservation: frame.map(FrameReservation::finish) })
    }
}

impl Drop for PendingBody {
    fn drop(&mut self) {
        if let Some(incoming) = self.incoming.take() {
            self.activity.leave_unread(incoming);
        }
    }
}

/// Other codings are ignored: clients also send such things as the name of a character set there.
fn names_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(header::CONTENT_ENCODING).iter();
    let mut codings =
        values.filter_map(|value| value.to_str().ok()).flat_map(|value| value.split(','));
    codings.any(|coding| {
        ["gzip", "x-gzip"].iter().any(|name| coding.trim().eq_ignore_ascii_case(name))
    })
}

fn too_slow(_: tokio::time::error::Elapsed) -> HttpError {
    HttpError::of_code(408, "the body arrives too slowly; send the request again")
}

/// Reads a body to its end, so that its connection can carry another request. Returns whether that has succeeded.
pub(crate) async fn discard(mut body: Incoming) -> bool {
    let to_end = async {
        while let Some(frame) = body.frame().await {
            frame?;
        }
        Ok::<(), hyper::Error>(())
    };
    matches!(timeout(DISCARD_TIME_MAX, to_end).await, Ok(Ok(())))
}

/// The body of a streamed request. Its reader reserves memory for what it keeps.
pub struct BodyChunks {
    body: PendingBody,
    caller: HttpCaller,
    /// The start of the present wait, which a cancelled call leaves behind.
    silent_since: Option<Instant>,
    /// A chunk that waits for the test whether its client has left.
    unchecked: Option<Bytes>,
}

impl BodyChunks {
    pub(crate) fn new(body: PendingBody, caller: HttpCaller) -> Self {
        Self { body, caller, silent_since: None, unchecked: None }
    }

    /// The next bytes; `None` at the end, and after an error. Cancel safe.
    ///
    /// # Errors
    /// When the client is silent for long or breaks off, its login ends, or the node stops or was paused.
    #[compiled_once]
    pub async fn next(&mut self) -> Option<HttpResult<Bytes>> {
        let chunk = self.next_in_time().await;
        if chunk.is_err() {
            self.body.abandon();
            self.unchecked = None;
        }
        chunk.transpose()
    }

    async fn next_in_time(&mut self) -> HttpResult<Option<Bytes>> {
        if self.unchecked.is_none() {
            self.unchecked = self.receive().await?;
        }
        if self.unchecked.is_some() {
            self.caller.check_lateness().await?;
        }
        Ok(self.unchecked.take())
    }

    async fn receive(&mut self) -> HttpResult<Option<Bytes>> {
        if self.body.is_empty() && !self.body.is_compressed() {
            // The body is complete, whatever happens to its login or its node.
            return self.body.next_chunk(&self.caller).await;
        }
        let activity = Arc::clone(&self.body.activity);
        let deadline = *self.silent_since.get_or_insert_with(Instant::now) + STREAM_SILENCE_MAX;
        let chunk = tokio::select! {
            biased;
            end = activity.until_ended() => Err(end.into()),
            chunk = timeout_at(deadline, self.body.next_chunk(&self.caller)) => chunk.map_err(too_slow).flatten(),
        };
        self.silent_since = None;
        chunk
    }
}

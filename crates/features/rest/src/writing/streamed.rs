//! The produce of v3: a stream of JSON objects, each answered in order when it is durable.
//!
//! The objects that have arrived form a *part*, which is appended at once. Several parts wait for their storage at a time.
//! A client that reads no answers stops the stream, and holds only those parts.

use std::convert::Infallible;

use axum::body::Body;
use axum::http::StatusCode;
use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use ottla_http_server::{
    BodyChunks, HttpCaller, HttpError, HttpRequest, HttpReservation, HttpResponse, HttpResult,
};

use super::TopicAppender;
use super::splitter::{ObjectSplitter, SplitObject};
use super::streamed_record::{ParsedRecord, StoredRecordV3, StreamedReceipt};
use super::v3_append::{AppendedV3, check_cluster, code_in_v3};
use crate::RestState;
use crate::errors::{UNPROCESSABLE, failure};
use crate::json_text::put_json;
use crate::limits::{
    INLINE_WORK_BYTES_MAX, PRODUCE_BYTES_MAX, STREAM_PART_BYTES, STREAM_PART_RECORDS,
    STREAM_PARTS_IN_FLIGHT,
};

/// The request of a streamed produce, as far as it is read.
struct ProduceStream {
    state: RestState,
    caller: HttpCaller,
    topic: String,
    /// `None` after its end.
    body: Option<BodyChunks>,
    /// The unread rest of the last chunk.
    chunk: Bytes,
    splitter: ObjectSplitter,
    /// The memory of a long object that is not complete yet.
    memory: Vec<HttpReservation>,
    reserved_bytes: usize,
}

/// The objects that are appended together.
#[derive(Default)]
struct StreamPart {
    objects: Vec<SplitObject>,
    bytes: usize,
    /// Held until the write path has its records.
    memory: Option<HttpReservation>,
    /// The reason why the stream ends behind them, before the client has ended it.
    interruption: Option<HttpError>,
}

pub async fn produce(state: RestState, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    check_cluster(&state, &request)?;
    let mut body = request.take_body();
    // Before the response, which would cancel a client's `Expect: 100-continue`.
    let first = body.next().await.transpose()?;
    let chunk =
        first.ok_or_else(|| failure(UNPROCESSABLE, "send a JSON object for each record"))?;
    let source = ProduceStream {
        state,
        caller: request.caller().clone(),
        topic: request.parameter("topic_name").to_owned(),
        body: Some(body),
        chunk,
        splitter: ObjectSplitter::new(PRODUCE_BYTES_MAX),
        memory: Vec::new(),
        reserved_bytes: 0,
    };
    let parts = stream::unfold(source, |mut source| async move {
        let service = source.state.backend.service.clone();
        let caller = source.caller.clone();
        // A compressed stream can be long, and have no record.
        let part = service.timed(&caller, Box::pin(source.read_part())).await?;
        let answers = Box::pin(source.append(part)).await;
        Some((answers, source))
    });
    let answers = parts.buffered(STREAM_PARTS_IN_FLIGHT).map(Ok::<Bytes, Infallible>);
    Ok(request.respond(StatusCode::OK, Body::from_stream(answers)))
}

impl ProduceStream {
    /// Waits for an object, and takes those that follow it at once. `None` after the end.
    async fn read_part(&mut self) -> Option<StreamPart> {
        let mut part = StreamPart::default();
        while part.bytes < STREAM_PART_BYTES && part.objects.len() < STREAM_PART_RECORDS {
            if let Some(object) = self.splitter.next_object(&mut self.chunk) {
                part.bytes += object.as_ref().map_or(0, Bytes::len);
                part.objects.push(object);
                continue;
            }
            let next = match part.objects.is_empty() {
                true => self.wait_for_chunk().await,
                false if !self.may_grow(&mut part) => break,
                false => match self.body.as_mut().and_then(|body| body.next().now_or_never()) {
                    Some(next) => next,
                    None => break,
                },
            };
            match next {
                Some(Ok(chunk)) => self.chunk = chunk,
                Some(Err(error)) => {
                    part.interruption = self.body.take().map(|_| error);
                    break;
                }
                None => {
                    part.objects.extend(self.body.take().and(self.splitter.finish()).map(Err));
                    break;
                }
            }
        }
        (!part.objects.is_empty() || part.interruption.is_some()).then_some(part)
    }

    /// Whether a part takes a further chunk. A long one does so only with memory, for which it does not wait.
    fn may_grow(&self, part: &mut StreamPart) -> bool {
        if part.bytes > INLINE_WORK_BYTES_MAX && part.memory.is_none() {
            let reserved = self.caller.reserve(STREAM_PART_BYTES).now_or_never();
            let Some(Ok(memory)) = reserved else { return false };
            part.memory = Some(memory);
        }
        self.splitter.held_bytes() <= INLINE_WORK_BYTES_MAX
    }

    /// Reserves the memory of the unfinished object, and reads on.
    async fn wait_for_chunk(&mut self) -> Option<HttpResult<Bytes>> {
        let held_bytes = self.splitter.held_bytes();
        if held_bytes <= INLINE_WORK_BYTES_MAX {
            self.memory.clear();
            self.reserved_bytes = 0;
        } else if held_bytes > self.reserved_bytes {
            match self.caller.reserve(held_bytes - self.reserved_bytes).await {
                Ok(memory) => self.memory.push(memory),
                Err(error) => return Some(Err(error)),
            }
            self.reserved_bytes = held_bytes;
        }
        self.body.as_mut()?.next().await
    }

    /// Appends the valid records of a part. The result has the answers to all.
    async fn append(&mut self, part: StreamPart) -> BoxFuture<'static, Bytes> {
        let StreamPart { objects, bytes, memory, interruption } = part;
        let count = objects.len();
        let state = self.state.clone();
        let caller = self.caller.clone();
        let topic = self.topic.clone();
        let appending = async {
            let appender = TopicAppender::open(&state, &caller, &topic).await?;
            let parse_all = move || {
                let arena = &mut BytesMut::new();
                objects.into_iter().map(|object| ParsedRecord::parse(object, arena)).collect()
            };
            let parsed = state.backend.convert(&caller, Some(bytes), parse_all).await;
            Ok(AppendedV3::append(&state, &caller, &appender, &topic, parsed).await)
        };
        let appended: HttpResult<_> = state.backend.service.timed(&caller, appending).await;
        drop(memory);
        Box::pin(async move {
            let mut out = Vec::new();
            match appended {
                Ok(records) => {
                    for outcome in records.outcomes().await {
                        put_answer(&receipt(outcome), &mut out);
                    }
                }
                Err(error) => {
                    (0..count).for_each(|_| put_answer(&refusal(error.clone()), &mut out))
                }
            }
            interruption.into_iter().for_each(|error| put_answer(&refusal(error), &mut out));
            out.into()
        })
    }
}

fn receipt(outcome: HttpResult<StoredRecordV3>) -> StreamedReceipt {
    let error_code = StatusCode::OK.as_u16().into();
    outcome.map_or_else(refusal, |record| StreamedReceipt::Stored { error_code, record })
}

fn refusal(error: HttpError) -> StreamedReceipt {
    StreamedReceipt::Failed { error_code: code_in_v3(&error), message: error.message }
}

fn put_answer(receipt: &StreamedReceipt, out: &mut Vec<u8>) {
    put_json(receipt, out);
    out.extend_from_slice(b"\r\n");
}

//! A live tail by server-sent events.
//!
//! The id of an event has the next offset of every partition, and the id of the topic, such as `0:12,1:7@ID`. So any broker
//! continues behind any event, and keeps nothing between connections. The tail reads a page only when the client has taken the one before.

use std::collections::BTreeMap;
use std::convert::Infallible;

use axum::body::Body;
use axum::http::{HeaderValue, StatusCode, header};
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use ottla_http_server::{HttpCaller, HttpRequest, HttpResponse, HttpResult};
use ottla_model::{Offset, PartitionId, PartitionIndex};
use ottla_service::{ClientTopic, IsolationLevel, OffsetTarget, ServiceErrorKind, TopicKey};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::time::Instant;

use super::{
    CollectedPage, PageFetcher, PageTerms, PartitionEnd, ReadIsolation, ReadPosition, ReadStart,
    RecordStyle, RenderState, counted_bytes, render, requested_formats,
};
use crate::RestState;
use crate::errors::{BAD_REQUEST, failure, of_topic, quoted};
use crate::json_text::put_json;
use crate::limits::{TAIL_KEEP_ALIVE, TAIL_PARTITIONS_MAX};
use crate::metadata::{find_offset, find_offsets, find_partition, find_topic};
use crate::state::RestBackend;

/// The terms of a tail.
#[derive(Deserialize, JsonSchema)]
pub struct TailQuery {
    /// Indexes with commas between them. By default all partitions, also later ones.
    partitions: Option<String>,
    /// `latest` (the default), `earliest`, an offset, or a time such as 2027-01-31T12:00:00Z.
    from: Option<String>,
    /// In place of the header Last-Event-ID, which wins.
    last_event_id: Option<String>,
    /// read_committed by default.
    isolation: Option<ReadIsolation>,
}

/// One client's tail of a topic.
struct TopicTail {
    backend: RestBackend,
    caller: HttpCaller,
    fetcher: PageFetcher,
    topic: ClientTopic,
    /// By index.
    positions: Vec<ReadPosition>,
    follows_new_partitions: bool,
    style: RecordStyle,
    isolation: IsolationLevel,
}

/// The id of an event.
struct TailEventId {
    /// The next offsets, by the index of their partition.
    offsets: BTreeMap<i32, Offset>,
    /// The id of the topic. A client that makes an id by itself may leave it out.
    topic: Option<String>,
}

pub async fn tail(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let query: TailQuery = request.query()?;
    let caller = request.caller();
    let mut tail = TopicTail {
        fetcher: PageFetcher::new(&state.backend, caller),
        topic: find_topic(&state.backend.service, caller, request.parameter("topic")).await?,
        backend: state.backend,
        caller: caller.clone(),
        positions: Vec::new(),
        follows_new_partitions: query.partitions.is_none(),
        style: RecordStyle::complete(requested_formats(&request)?),
        isolation: query.isolation.unwrap_or(ReadIsolation::ReadCommitted).into(),
    };
    let last_id = request.header("last-event-id").or(query.last_event_id.as_deref());
    let last_id = last_id.filter(|id| !id.is_empty()).map(parse_id).transpose()?;
    let gaps = Box::pin(tail.start(&query, last_id)).await?;
    // A client that reconnects before the first record continues from here.
    let mut opening = b": ottla\n".to_vec();
    tail.put_id(&mut opening);
    opening.push(b'\n');
    opening.extend(gaps);
    // Before the response, so that a denial is its status.
    let first = Box::pin(tail.read_events(Instant::now())).await?;
    let later = stream::unfold(Some(tail), |tail| async move {
        let mut tail = tail?;
        match Box::pin(tail.next_events()).await {
            Ok(events) => Some((events, Some(tail))),
            Err(error) => Some((named_event("error", &error).into(), None)),
        }
    });
    let events =
        stream::iter([Some(Bytes::from(opening)), first].into_iter().flatten()).chain(later);
    let body = Body::from_stream(events.map(Ok::<Bytes, Infallible>));
    let mut response = request.respond(StatusCode::OK, body);
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    // nginx would collect the events.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    Ok(response)
}

/// An event that is no record. It has no id.
fn named_event(name: &str, data: &impl serde::Serialize) -> Vec<u8> {
    let mut event = format!("event: {name}\ndata: ").into_bytes();
    put_json(data, &mut event);
    event.extend_from_slice(b"\n\n");
    event
}

fn gap_event(index: i32, offset: Offset, next: Offset) -> Vec<u8> {
    let gap = serde_json::json!({"partition": index, "offset": offset.0, "next_offset": next.0});
    named_event("gap", &gap)
}

fn parse_id(id: &str) -> HttpResult<TailEventId> {
    let parse = |position: &str| {
        let (index, offset) = position.split_once(':')?;
        Some((index.parse().ok()?, Offset(offset.parse().ok().filter(|offset| *offset >= 0)?)))
    };
    let mut parts = id.splitn(2, '@');
    let offsets: Option<_> = parts.next().unwrap_or_default().split(',').map(parse).collect();
    let topic = parts.next().map(str::to_owned);
    offsets.map(|offsets| TailEventId { offsets, topic }).ok_or_else(|| {
        failure(BAD_REQUEST, format!("{} is no event id, such as 0:12,1:7", quoted(id)))
    })
}

impl TopicTail {
    /// Finds the first positions. Returns events that report gaps if `last_id` is of an earlier topic with this name.
    async fn start(
        &mut self,
        query: &TailQuery,
        mut last_id: Option<TailEventId>,
    ) -> HttpResult<Vec<u8>> {
        let mut indexes: Vec<i32> = match &query.partitions {
            None => (0..self.topic.partitions).collect(),
            Some(list) => {
                list.split(',').map(str::parse).collect::<Result<_, _>>().map_err(|_| {
                    failure(
                        BAD_REQUEST,
                        format!("{} is no list of partitions, such as 0,2", quoted(list)),
                    )
                })?
            }
        };
        indexes.sort_unstable();
        indexes.dedup();
        check_count(indexes.len())?;
        let mut start = ReadStart::parse(query.from.as_deref().unwrap_or("latest"))?;
        let own_id = self.topic.client_id().to_string();
        let outdated =
            last_id.take_if(|last| last.topic.as_ref().is_some_and(|topic| *topic != own_id));
        if outdated.is_some() {
            start = ReadStart::Found(OffsetTarget::Earliest);
        }
        let offsets = match (last_id, start) {
            // A partition that the id lacks is younger than it.
            (Some(known), _) => indexes
                .iter()
                .map(|index| known.offsets.get(index).copied().unwrap_or(Offset::ZERO))
                .collect(),
            (None, ReadStart::Offset(offset)) => vec![offset; indexes.len()],
            (None, ReadStart::Found(target)) => {
                indexes
                    .iter()
                    .try_for_each(|index| find_partition(&self.topic, *index).map(drop))?;
                let wanted: Vec<_> = indexes.iter().map(|index| (*index, target)).collect();
                let name = self.topic.name.as_str();
                find_offsets(&self.backend.service, &self.caller, name, &wanted, self.isolation)
                    .await?
            }
        };
        let mut gaps = Vec::new();
        for (index, offset) in indexes.into_iter().zip(offsets) {
            if let Some(outdated) = &outdated {
                let old = outdated.offsets.get(&index).copied().unwrap_or(Offset::ZERO);
                gaps.extend(gap_event(index, old, offset));
            }
            let partition = find_partition(&self.topic, index)?;
            self.positions.push(ReadPosition { topic: self.topic.name.clone(), partition, offset });
        }
        Ok(gaps)
    }

    /// Waits for events. A quiet tail gets a comment, which also shows whether the client is still there.
    async fn next_events(&mut self) -> HttpResult<Bytes> {
        let until = Instant::now() + TAIL_KEEP_ALIVE;
        let caller = self.caller.clone();
        let service = self.backend.service.clone();
        while Instant::now() < until {
            self.add_new_partitions()?;
            let events = tokio::select! {
                biased;
                end = caller.until_ended() => return Err(end),
                events = Box::pin(service.timed(&caller, self.read_events(until))) => events?,
            };
            if let Some(events) = events {
                return Ok(events);
            }
        }
        Ok(Bytes::from_static(b": keep-alive\n\n"))
    }

    fn add_new_partitions(&mut self) -> HttpResult<()> {
        let topic = self
            .backend
            .service
            .groups(&self.caller)
            .described_topic(TopicKey::Id(self.topic.client_id()));
        let Some(topic) = topic.filter(|_| self.follows_new_partitions) else { return Ok(()) };
        check_count(topic.partitions.unsigned_abs() as usize)?;
        for index in self.positions.len() as i32..topic.partitions {
            let partition = PartitionId { topic: topic.client_id(), index: PartitionIndex(index) };
            self.positions.push(ReadPosition {
                topic: topic.name.clone(),
                partition,
                offset: Offset::ZERO,
            });
        }
        Ok(())
    }

    /// Fetches once, and returns the events if there are any.
    async fn read_events(&mut self, until: Instant) -> HttpResult<Option<Bytes>> {
        let terms = PageTerms { until, ..PageTerms::waiting(Default::default(), self.isolation) };
        let CollectedPage { records, ends, memory } =
            self.fetcher.fetch(&self.caller, &self.positions, terms).await?;
        let bytes_max = memory.bytes();
        let rendered =
            render(&self.backend, &self.caller, &self.positions, records, self.style, bytes_max)
                .await?;
        let mut text = Vec::new();
        for record in &rendered.records {
            if matches!(record.state, RenderState::Unreached) || text.len() > bytes_max {
                text.shrink_to_fit();
                return Ok(Some(counted_bytes(text, memory)));
            }
            self.positions[record.source].offset = record.offset.plus(1);
            self.put_id(&mut text);
            text.extend_from_slice(b"data: {");
            rendered.put_members(record, &self.positions[record.source], &mut text);
            text.extend_from_slice(b"}\n\n");
        }
        for (source, end) in ends.into_iter().enumerate() {
            match end {
                PartitionEnd::Read { next, .. } => self.positions[source].offset = next,
                PartitionEnd::Postponed => {}
                // The next fetch reports it again, behind these records.
                _ if !rendered.records.is_empty() => {}
                PartitionEnd::OutOfRange => self.pass_gap(source, &mut text).await?,
                PartitionEnd::Deleted => {
                    return Err(of_topic(self.topic.name.as_str(), ServiceErrorKind::UnknownTopic));
                }
                PartitionEnd::Damaged(error) => return Err(error),
            }
        }
        text.shrink_to_fit();
        Ok((!text.is_empty()).then(|| counted_bytes(text, memory)))
    }

    /// Continues at the nearest end of a partition, and tells the client.
    async fn pass_gap(&mut self, source: usize, out: &mut Vec<u8>) -> HttpResult<()> {
        let ReadPosition { topic, partition, offset } = self.positions[source].clone();
        let index = partition.index.0;
        let find = |target| {
            find_offset(
                &self.backend.service,
                &self.caller,
                topic.as_str(),
                (index, target),
                self.isolation,
            )
        };
        let mut next = find(OffsetTarget::Earliest).await?;
        if offset >= next {
            next = find(OffsetTarget::Latest).await?.min(offset);
        }
        self.positions[source].offset = next;
        self.put_id(out);
        out.extend(gap_event(index, offset, next));
        Ok(())
    }

    fn put_id(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"id:");
        for (place, position) in self.positions.iter().enumerate() {
            out.push(if place == 0 { b' ' } else { b',' });
            put_json(&position.partition.index.0, out);
            out.push(b':');
            put_json(&position.offset.0, out);
        }
        out.extend_from_slice(format!("@{}\n", self.topic.client_id()).as_bytes());
    }
}

fn check_count(partitions: usize) -> HttpResult<()> {
    if partitions > TAIL_PARTITIONS_MAX {
        let message = format!(
            "a tail has at most {TAIL_PARTITIONS_MAX} partitions: name some in `partitions`"
        );
        return Err(failure(BAD_REQUEST, message));
    }
    Ok(())
}

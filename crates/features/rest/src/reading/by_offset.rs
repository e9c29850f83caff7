//! A read without an instance. The client keeps its position, so a lost response loses no record.

use axum::http::StatusCode;
use ottla_control_api::{PartitionBounds, TimestampQuery};
use ottla_http_server::{HttpError, HttpRequest, HttpResponse, HttpResult, HttpRoute};
use ottla_model::{Offset, TimestampMs};
use ottla_service::{Caller, IsolationLevel, OffsetTarget, QuotaUse, Service};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::time::Instant;

use super::{
    CollectedPage, PageFetcher, PageTerms, PartitionEnd, ReadIsolation, ReadPosition, RecordInJson,
    RecordStyle, RenderState, counted_bytes, render, requested_formats, wait_of,
};
use crate::RestState;
use crate::errors::{BAD_REQUEST, OFFSET_OUT_OF_RANGE, failure, of_topic, quoted, unavailable};
use crate::limits::{READ_COUNT_DEFAULT, RETRY_TIME};
use crate::metadata::{find_offset, find_topic, named_partition, with_partition};
use crate::time::from_rfc3339;

/// The terms of a read by offset.
#[derive(Deserialize, JsonSchema)]
struct OffsetQuery {
    /// An offset, `earliest` (the default), `latest`, or a time such as 2027-01-31T12:00:00Z.
    offset: Option<String>,
    /// The most records; 100 by default.
    #[schemars(range(min = 1))]
    count: Option<u32>,
    /// The most bytes of keys and values. The first record may have more.
    max_bytes: Option<u32>,
    /// The wait for a record in milliseconds; 0 by default, and at most 60,000.
    timeout: Option<i64>,
    /// read_committed by default.
    isolation: Option<ReadIsolation>,
}

/// Records of one partition.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "it describes the JSON, which is written without a copy in this form")]
pub struct OffsetPage {
    records: Vec<RecordInJson>,
    /// The offset of the next read. Offsets may have gaps.
    next_offset: i64,
    beginning_offset: i64,
    /// The offset behind the last record that the reader may see.
    end_offset: i64,
}

/// The place at which a reader begins.
#[derive(Clone, Copy, Debug)]
pub enum ReadStart {
    Offset(Offset),
    Found(OffsetTarget),
}

impl ReadStart {
    /// Reads an offset, `earliest`, `latest` or a time.
    pub fn parse(text: &str) -> HttpResult<Self> {
        let at_time =
            |ms: i64| OffsetTarget::Timestamp(TimestampQuery::AtOrAfter(TimestampMs(ms.max(0))));
        let start = match (text, text.parse()) {
            ("earliest", _) => Some(Self::Found(OffsetTarget::Earliest)),
            ("latest", _) => Some(Self::Found(OffsetTarget::Latest)),
            (_, Ok(offset @ 0..)) => Some(Self::Offset(Offset(offset))),
            _ => from_rfc3339(text).map(at_time).map(Self::Found),
        };
        start.ok_or_else(|| {
            let expected = "an offset, earliest, latest, or a time such as 2027-01-31T12:00:00Z";
            failure(BAD_REQUEST, format!("{} is no start: send {expected}", quoted(text)))
        })
    }
}

/// The result of a read by offset.
pub struct OffsetRead {
    pub position: ReadPosition,
    pub page: CollectedPage,
    /// The offset behind the page.
    pub next: Offset,
    pub bounds: PartitionBounds,
    pub isolation: IsolationLevel,
}

/// Declares the parameters of [`read_from`].
pub fn with_read_parameters(route: HttpRoute) -> HttpRoute {
    with_partition(route).query::<OffsetQuery>().quota(QuotaUse::Read)
}

/// Reads a page of the partition that a request names: by its query, or the one record at `only`.
pub async fn read_from(
    state: &RestState,
    request: &HttpRequest,
    only: Option<Offset>,
) -> HttpResult<OffsetRead> {
    let service = &state.backend.service;
    let caller = request.caller();
    let query: OffsetQuery = request.query()?;
    let isolation = query.isolation.unwrap_or(ReadIsolation::ReadCommitted).into();
    let start = match only {
        Some(offset) => ReadStart::Offset(offset),
        None => ReadStart::parse(query.offset.as_deref().unwrap_or("earliest"))?,
    };
    let topic = find_topic(service, caller, request.parameter("topic")).await?;
    let partition = named_partition(request, &topic)?;
    let offset = match start {
        ReadStart::Offset(offset) => offset,
        ReadStart::Found(target) => {
            find_offset(
                service,
                caller,
                topic.name.as_str(),
                (partition.index.0, target),
                isolation,
            )
            .await?
        }
    };
    let count = only.map(|_| 1).or(query.count).map_or(READ_COUNT_DEFAULT, |count| count as usize);
    let terms = PageTerms {
        records_max: count.max(1),
        data_bytes_max: query.max_bytes.map_or(usize::MAX, |bytes| bytes as usize),
        ..PageTerms::waiting(wait_of(query.timeout).unwrap_or_default(), isolation)
    };
    let position = ReadPosition { topic: topic.name, partition, offset };
    tokio::select! {
        biased;
        read = Box::pin(read_page(state, caller, position, terms)) => read,
        end = caller.until_ended() => Err(end),
    }
}

async fn read_page(
    state: &RestState,
    caller: &Caller,
    mut position: ReadPosition,
    terms: PageTerms,
) -> HttpResult<OffsetRead> {
    let mut fetcher = PageFetcher::new(&state.backend, caller);
    let give_up = terms.until.max(Instant::now() + RETRY_TIME);
    loop {
        let mut page = fetcher.fetch(caller, std::slice::from_ref(&position), terms).await?;
        match page.ends.pop().expect("a position has an end") {
            PartitionEnd::Read { next, bounds } => {
                let now = Instant::now();
                // Markers and aborted records do not end a read.
                let has_passed_some = next > position.offset && now < give_up;
                if !page.records.is_empty() || (now >= terms.until && !has_passed_some) {
                    return Ok(OffsetRead {
                        position,
                        page,
                        next,
                        bounds,
                        isolation: terms.isolation,
                    });
                }
                position.offset = next;
            }
            PartitionEnd::Postponed if Instant::now() < give_up => {}
            PartitionEnd::Postponed => {
                return Err(unavailable("this broker cannot read the partition now; retry"));
            }
            PartitionEnd::OutOfRange => {
                return Err(out_of_range(&state.backend.service, caller, &position).await?);
            }
            PartitionEnd::Deleted => {
                return Err(of_topic(
                    position.topic.as_str(),
                    ottla_service::ServiceErrorKind::UnknownTopic,
                ));
            }
            PartitionEnd::Damaged(error) => return Err(error),
        }
    }
}

async fn out_of_range(
    service: &Service,
    caller: &Caller,
    position: &ReadPosition,
) -> HttpResult<HttpError> {
    let ReadPosition { topic, partition, offset } = position;
    let find = |target| {
        let wanted = (partition.index.0, target);
        find_offset(service, caller, topic.as_str(), wanted, IsolationLevel::ReadUncommitted)
    };
    let beginning = find(OffsetTarget::Earliest).await?.0;
    let end = find(OffsetTarget::Latest).await?.0;
    let message =
        format!("the offset {} is out of range: read from {beginning} to {end}", offset.0);
    Ok(failure(OFFSET_OUT_OF_RANGE, message))
}

pub async fn read_records(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let style = RecordStyle::complete(requested_formats(&request)?);
    let OffsetRead { position, page, mut next, bounds, isolation } =
        read_from(&state, &request, None).await?;
    let positions = std::slice::from_ref(&position);
    let rendering = render(
        &state.backend,
        request.caller(),
        positions,
        page.records,
        style,
        page.memory.bytes(),
    );
    let rendered = rendering.await?;
    let mut text = Vec::with_capacity(rendered.bytes() + 3 * rendered.records.len() + 128);
    text.extend_from_slice(br#"{"records":["#);
    for (place, record) in rendered.records.iter().enumerate() {
        if matches!(record.state, RenderState::Unreached) {
            next = record.offset;
            break;
        }
        text.extend_from_slice(if place == 0 { b"{" } else { b",{" });
        rendered.put_members(record, &position, &mut text);
        text.push(b'}');
    }
    let end = match isolation {
        IsolationLevel::ReadCommitted => bounds.last_stable,
        IsolationLevel::ReadUncommitted => bounds.high_watermark,
    };
    let offsets = format!(
        r#"],"next_offset":{},"beginning_offset":{},"end_offset":{}}}"#,
        next.0, bounds.log_start.0, end.0
    );
    text.extend_from_slice(offsets.as_bytes());
    Ok(request.respond(StatusCode::OK, counted_bytes(text, page.memory)))
}

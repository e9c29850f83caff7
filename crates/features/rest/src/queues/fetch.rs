//! The fetch of a worker.
//!
//! Only records that are [rendered](super::candidates) are acquired, and each of them is in the response: a release would
//! count as a delivery. A response that its connection does not take releases its records at once.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_groups::GroupError;
use ottla_http_server::{HttpError, HttpRequest, HttpResponse, HttpResult};
use ottla_model::Offset;
use ottla_service::records::{AcknowledgeType, Acknowledgement, AcquiredRange, is_transient};
use ottla_service::{
    Caller, FetchOptions, ServiceError, ServiceErrorKind as Kind, ShareFetchOptions,
    WorkerDelivery, WorkerLocks,
};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::time::Instant;

use super::candidates::{CandidatePage, CandidateRenderer};
use super::receipt::QueueReceipt;
use crate::RestState;
use crate::errors::{ILLEGAL_STATE, UNKNOWN_TOPIC, UNPROCESSABLE, failure, of_service};
use crate::formats::{EmbeddedFormat, RecordFormats};
use crate::json_text::{BoundedList, put_json};
use crate::limits::{
    FETCH_BYTES, QUEUE_OUTBID_RETRIES, QUEUE_RECORDS_DEFAULT, QUEUE_RECORDS_MAX, REQUEST_BYTES_MAX,
    RETRY_PAUSE, RETRY_TIME, TOPICS_MAX,
};
use crate::reading::{RecordInJson, RecordStyle, counted_bytes, respond_and_report, wait_of};
use crate::state::RestBackend;

/// The terms of a worker's fetch. The group's configs say where it starts, and how long a lock lasts.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct QueueFetch {
    topics: BoundedList<String, TOPICS_MAX>,
    /// 10 by default.
    #[schemars(range(min = 1, max = 500))]
    max_records: Option<u32>,
    /// The wait for a record in milliseconds; 0 by default, and at most 60,000.
    timeout: Option<i64>,
    /// The format of values. By default that of the media type in Accept, or else binary.
    format: Option<EmbeddedFormat>,
    /// The format of keys. By default that of values.
    key_format: Option<EmbeddedFormat>,
}

/// Locked records.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "it describes the JSON, which is written without a copy in this form")]
pub struct QueuePage {
    records: Vec<QueueRecord>,
    /// The time after which a record without a verdict is delivered again.
    lock_ms: i32,
}

/// A locked record.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "it describes the JSON, which is written without a copy in this form")]
struct QueueRecord {
    #[serde(flatten)]
    record: RecordInJson,
    /// The number of this delivery, from 1.
    delivery_count: u16,
    /// It names this delivery in an acknowledgement.
    receipt: String,
}

/// The body of a response, and the locks of its records.
struct WorkerPage {
    text: bytes::Bytes,
    locks: WorkerLocks,
}

pub async fn fetch(state: RestState, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let sent: QueueFetch = request.read_json(REQUEST_BYTES_MAX).await?;
    let records_max = sent.max_records.unwrap_or(QUEUE_RECORDS_DEFAULT);
    if sent.topics.0.is_empty() || !(1..=QUEUE_RECORDS_MAX).contains(&records_max) {
        let message = format!(
            "a fetch has at least one topic, and max_records from 1 to {QUEUE_RECORDS_MAX}"
        );
        return Err(failure(UNPROCESSABLE, message));
    }
    let format = sent.format.or(EmbeddedFormat::of_media_type(request.accepted()));
    let style = RecordStyle::complete(RecordFormats::new(sent.key_format, format));
    let until = Instant::now() + wait_of(sent.timeout).unwrap_or_default();
    let fetch = WorkerFetch {
        backend: &state.backend,
        caller: request.caller(),
        group: request.parameter("group"),
        topics: &sent.topics.0,
        candidates: Arc::new(CandidateRenderer::new(&state.backend, request.caller(), style)),
    };
    let WorkerPage { text, locks } = tokio::select! {
        biased;
        page = Box::pin(fetch.until(until, records_max)) => page?,
        end = request.caller().until_ended() => return Err(end),
    };
    Ok(respond_and_report(&request, text, move || locks.keep()))
}

/// The parts of a fetch that stay the same in all its attempts.
struct WorkerFetch<'a> {
    backend: &'a RestBackend,
    caller: &'a Caller,
    group: &'a str,
    topics: &'a [String],
    candidates: Arc<CandidateRenderer>,
}

impl WorkerFetch<'_> {
    async fn until(&self, until: Instant, records_max: u32) -> HttpResult<WorkerPage> {
        let give_up = until.max(Instant::now() + RETRY_TIME);
        let mut retries_left = QUEUE_OUTBID_RETRIES;
        loop {
            let max_wait = until.saturating_duration_since(Instant::now());
            let limits = FetchOptions {
                max_wait,
                min_bytes: 1,
                max_bytes: FETCH_BYTES,
                ..FetchOptions::default()
            };
            let options = ShareFetchOptions { limits, records_max, is_strict: true };
            let acquired = self.acquire(options).await;
            let candidates = self.candidates.take_page()?;
            let delivery = match acquired {
                Err(error) if is_transient(error.kind) && Instant::now() < give_up => {
                    ottla_env::delay(RETRY_PAUSE).await;
                    continue;
                }
                acquired => acquired.map_err(of_queue)?,
            };
            let has_acquired = has_records(&delivery);
            let is_shortened = candidates.as_ref().is_some_and(|page| page.is_shortened);
            if !has_acquired && is_shortened && retries_left > 0 {
                // Other workers have locked the candidates, and further records follow them.
                retries_left -= 1;
                continue;
            }
            let (page, count) = match candidates.filter(|_| has_acquired) {
                Some(candidates) => Box::pin(self.page_of(delivery, candidates)).await?,
                None => (empty_page(delivery), 0),
            };
            // Offsets without records do not end a fetch.
            let end = if has_acquired { give_up } else { until };
            if count > 0 || Instant::now() >= end {
                return Ok(page);
            }
            page.locks.keep();
            if !has_acquired {
                ottla_env::delay(RETRY_PAUSE).await;
            }
        }
    }

    /// An error of a partition fails it only if no other one has records.
    async fn acquire(&self, options: ShareFetchOptions) -> Result<WorkerDelivery, ServiceError> {
        let caller = Caller { connected: Instant::now(), ..self.caller.clone() };
        let sizer = Arc::clone(&self.candidates);
        let service = &self.backend.service;
        let acquiring =
            service.acquire_records(&caller, self.group.into(), self.topics, options, sizer);
        let delivery = Box::pin(acquiring).await?;
        let failure =
            delivery.reply.partitions.values().find_map(|partition| partition.error.clone());
        failure.filter(|_| !has_records(&delivery)).map_or(Ok(delivery), Err)
    }

    /// The response to an acquisition, and the number of its records.
    async fn page_of(
        &self,
        delivery: WorkerDelivery,
        candidates: CandidatePage,
    ) -> HttpResult<(WorkerPage, usize)> {
        let WorkerDelivery { member, reply, locks } = delivery;
        let CandidatePage { positions, rendered, memory, damage, .. } = candidates;
        if let Some(error) = damage {
            return Err(error);
        }
        let mut text = br#"{"records":["#.to_vec();
        let mut count = 0;
        for (source, position) in positions.iter().enumerate() {
            let partition = position.partition;
            let Some(result) = reply.partitions.get(&partition) else { continue };
            let mut found = BTreeSet::new();
            for record in rendered.records.iter().filter(|record| record.source == source) {
                let offset = record.offset;
                let range = result.acquired.iter().find(|(offsets, _)| offsets.contains(&offset));
                let Some((_, delivery_count)) = range else { continue };
                text.extend_from_slice(if count == 0 { b"{" } else { b",{" });
                rendered.put_members(record, position, &mut text);
                text.extend_from_slice(br#","delivery_count":"#);
                put_json(delivery_count, &mut text);
                let receipt = QueueReceipt { member: &member, partition, offset };
                text.extend_from_slice(format!(r#","receipt":"{receipt}"}}"#).as_bytes());
                found.insert(offset);
                count += 1;
            }
            let gaps = gaps_of(&result.acquired, &found);
            if !gaps.is_empty() {
                let service = &self.backend.service;
                let group = self.group.into();
                let accepting =
                    service.acknowledge_records(self.caller, group, &member, partition, gaps);
                // Otherwise their locks expire.
                drop(Box::pin(accepting).await);
            }
        }
        text.extend_from_slice(format!(r#"],"lock_ms":{}}}"#, reply.lock_ms).as_bytes());
        text.shrink_to_fit();
        Ok((WorkerPage { text: counted_bytes(text, memory), locks }, count))
    }
}

fn empty_page(delivery: WorkerDelivery) -> WorkerPage {
    assert!(!has_records(&delivery), "only candidates are acquired");
    let text = format!(r#"{{"records":[],"lock_ms":{}}}"#, delivery.reply.lock_ms);
    WorkerPage { text: text.into(), locks: delivery.locks }
}

fn has_records(delivery: &WorkerDelivery) -> bool {
    delivery.reply.partitions.values().any(|partition| !partition.acquired.is_empty())
}

/// The verdicts on acquired offsets without a record, which key compaction has removed or a marker has.
fn gaps_of(acquired: &[AcquiredRange], found: &BTreeSet<Offset>) -> Vec<Acknowledgement> {
    let mut gaps = Vec::new();
    for (offsets, _) in acquired {
        let mut next = offsets.start;
        for offset in found.range(offsets.clone()).copied().chain([offsets.end]) {
            gaps.extend((next < offset).then_some((next..offset, AcknowledgeType::Accept)));
            next = offset.plus(1);
        }
    }
    gaps
}

fn of_queue(error: ServiceError) -> HttpError {
    match error.kind {
        Kind::UnknownTopic | Kind::UnknownTopicId => {
            HttpError { code: UNKNOWN_TOPIC, ..HttpError::from(error) }
        }
        Kind::Group(GroupError::GroupNotFound) => failure(
            ILLEGAL_STATE,
            "a consumer group has this name; choose another one for the queue",
        ),
        _ => of_service(error),
    }
}

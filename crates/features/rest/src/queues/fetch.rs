//! The fetch of a worker.
//!
//! Each acquired record is in the response, if need be without its content: a release would count as a delivery. A response
//! that its connection does not take releases its records at once.

use std::collections::BTreeSet;

use ottla_groups::GroupError;
use ottla_http_server::{HttpError, HttpRequest, HttpResponse, HttpResult};
use ottla_model::Offset;
use ottla_service::records::{AcknowledgeType, Acknowledgement, AcquiredRange, is_transient};
use ottla_service::{
    Caller, FetchOptions, ServiceError, ServiceErrorKind as Kind, ShareFetchOptions,
    WorkerDelivery, WorkerLocks,
};
use ottla_wire::batch;
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::time::Instant;

use super::receipt::QueueReceipt;
use crate::RestState;
use crate::errors::{
    ILLEGAL_STATE, KAFKA_ERROR, UNKNOWN_TOPIC, UNPROCESSABLE, failure, of_service,
};
use crate::formats::{EmbeddedFormat, RecordFormats};
use crate::json_text::{BoundedList, put_json};
use crate::limits::{
    FETCH_BYTES, PAGE_BYTES_MAX, QUEUE_RECORDS_DEFAULT, QUEUE_RECORDS_MAX, REQUEST_BYTES_MAX,
    RETRY_PAUSE, RETRY_TIME, TOPICS_MAX,
};
use crate::reading::{
    CollectedRecord, ReadPosition, RecordCollector, RecordInJson, RecordStyle, counted_bytes,
    render, reserve_page, respond_and_report, wait_of,
};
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

/// The acquired offsets of one partition, and the batches that have them.
struct AcquiredPartition {
    ranges: Vec<AcquiredRange>,
    batches: Vec<bytes::Bytes>,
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
        style,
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
    style: RecordStyle,
}

impl WorkerFetch<'_> {
    async fn until(&self, until: Instant, records_max: u32) -> HttpResult<WorkerPage> {
        let give_up = until.max(Instant::now() + RETRY_TIME);
        loop {
            let max_wait = until.saturating_duration_since(Instant::now());
            let limits = FetchOptions {
                max_wait,
                min_bytes: 1,
                max_bytes: FETCH_BYTES,
                ..FetchOptions::default()
            };
            let options = ShareFetchOptions { limits, records_max, is_strict: true };
            let delivery = match self.acquire(options).await {
                Err(error) if is_transient(error.kind) && Instant::now() < give_up => {
                    ottla_env::delay(RETRY_PAUSE).await;
                    continue;
                }
                acquired => acquired.map_err(of_queue)?,
            };
            let has_acquired = has_records(&delivery);
            let (page, count) = Box::pin(self.page_of(delivery)).await?;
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
        let acquiring =
            self.backend.service.acquire_records(&caller, self.group.into(), self.topics, options);
        let delivery = Box::pin(acquiring).await?;
        let failure =
            delivery.reply.partitions.values().find_map(|partition| partition.error.clone());
        failure.filter(|_| !has_records(&delivery)).map_or(Ok(delivery), Err)
    }

    /// The response to an acquisition, and the number of its records.
    async fn page_of(&self, delivery: WorkerDelivery) -> HttpResult<(WorkerPage, usize)> {
        let WorkerDelivery { member, topics, reply, locks } = delivery;
        let mut positions = Vec::new();
        let mut acquired = Vec::new();
        for (partition, result) in reply.partitions {
            let Some(topic) = topics.get(&partition.topic).filter(|_| !result.acquired.is_empty())
            else {
                continue;
            };
            positions.push(ReadPosition { topic: topic.clone(), partition, offset: Offset::ZERO });
            acquired.push(AcquiredPartition { ranges: result.acquired, batches: result.records });
        }
        let stored_bytes =
            acquired.iter().flat_map(|partition| &partition.batches).map(bytes::Bytes::len).sum();
        let memory = match stored_bytes {
            0 => self.backend.pages.charge(self.caller.key(), 0),
            // In full, because a record that does not fit is not delivered later.
            _ => reserve_page(self.backend, self.caller, PAGE_BYTES_MAX).await?,
        };
        let collector = RecordCollector::listing_all(memory.bytes());
        let collecting = move || collect(&acquired, collector).map(|records| (records, acquired));
        let cost = (stored_bytes == 0).then_some(0);
        let (records, acquired) = self.backend.convert(self.caller, cost, collecting).await?;
        for (source, partition) in acquired.iter().enumerate() {
            let gaps = gaps_of(source, partition, &records);
            if !gaps.is_empty() {
                let id = positions[source].partition;
                let accepting = self.backend.service.acknowledge_records(
                    self.caller,
                    self.group.into(),
                    &member,
                    id,
                    gaps,
                );
                // Otherwise their locks expire.
                drop(Box::pin(accepting).await);
            }
        }
        let rendered =
            render(self.backend, self.caller, &positions, records, self.style, memory.bytes())
                .await?;
        let mut text = br#"{"records":["#.to_vec();
        for (place, record) in rendered.records.iter().enumerate() {
            let position = &positions[record.source];
            text.extend_from_slice(if place == 0 { b"{" } else { b",{" });
            rendered.put_members(record, position, &mut text);
            let range = acquired[record.source]
                .ranges
                .iter()
                .find(|(offsets, _)| offsets.contains(&record.offset));
            text.extend_from_slice(br#","delivery_count":"#);
            put_json(&range.map(|(_, count)| count), &mut text);
            let receipt = QueueReceipt {
                member: &member,
                partition: position.partition,
                offset: record.offset,
            };
            text.extend_from_slice(format!(r#","receipt":"{receipt}"}}"#).as_bytes());
        }
        text.extend_from_slice(format!(r#"],"lock_ms":{}}}"#, reply.lock_ms).as_bytes());
        text.shrink_to_fit();
        Ok((WorkerPage { text: counted_bytes(text, memory), locks }, rendered.records.len()))
    }
}

fn has_records(delivery: &WorkerDelivery) -> bool {
    delivery.reply.partitions.values().any(|partition| !partition.acquired.is_empty())
}

fn collect(
    acquired: &[AcquiredPartition],
    mut collector: RecordCollector,
) -> HttpResult<Vec<CollectedRecord>> {
    let damaged = |reason: String| failure(KAFKA_ERROR, format!("cannot read a batch: {reason}"));
    for (source, partition) in acquired.iter().enumerate() {
        let is_acquired =
            |offset| partition.ranges.iter().any(|(offsets, _)| offsets.contains(&offset));
        for walked in batch::walk(&partition.batches.concat()) {
            let (_, batch) = walked.map_err(|error| damaged(error.to_string()))?;
            collector
                .add_batch(source, batch, is_acquired)
                .map_err(|error| damaged(error.to_string()))?;
        }
    }
    Ok(collector.records)
}

/// The verdicts on acquired offsets without a record, which key compaction has removed or a marker has.
fn gaps_of(
    source: usize,
    partition: &AcquiredPartition,
    records: &[CollectedRecord],
) -> Vec<Acknowledgement> {
    let of_partition = records.iter().filter(|record| record.source == source);
    let found: BTreeSet<Offset> = of_partition.map(|record| record.offset).collect();
    let mut gaps = Vec::new();
    for (offsets, _) in &partition.ranges {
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

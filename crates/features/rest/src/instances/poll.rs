//! The records of an instance.
//!
//! A record that its format cannot express stops its partition: the client has to move the position. An answer with
//! null in its place would look like a tombstone to clients of Confluent's proxy.

use axum::http::StatusCode;
use ottla_http_server::{HttpError, HttpResult};
use ottla_model::Offset;
use ottla_service::ServiceErrorKind as Kind;
use tokio::time::Instant;

use super::commands::{InstanceReply, PollTerms};
use super::consumer::InstanceConsumer;
use crate::errors::{
    ILLEGAL_STATE, UNKNOWN_TOPIC, UNREADABLE_RECORD, WRONG_FORMAT, failure, of_topic,
};
use crate::limits::{ASSIGNMENT_WAIT, PARTITIONS_MAX, RETRY_PAUSE};
use crate::reading::{
    CollectedPage, PageTerms, PartitionEnd, ReadPosition, RecordStyle, RenderState,
    RenderedRecords, counted_bytes, render, wait_of,
};

/// The result of one fetch.
enum PollStep {
    Records(InstanceReply),
    /// A position has moved without a record, so records may follow at once.
    Moved,
    Nothing,
}

/// The records of a page that a response has.
struct ChosenRecords {
    /// The JSON array, without its end.
    text: Vec<u8>,
    count: usize,
    /// By source: the offset of the first record that it lacks.
    stops: Vec<Option<Offset>>,
    /// The first unreadable record.
    failure: Option<HttpError>,
}

impl InstanceConsumer {
    pub async fn poll(&mut self, terms: PollTerms) -> HttpResult<InstanceReply> {
        let format = self.settings.formats.value;
        if terms.format.is_some_and(|accepted| accepted != format) {
            let name = format.name().to_lowercase();
            let message = format!(
                "the instance has the format {name}; accept that, or application/vnd.kafka.v2+json"
            );
            return Err(failure(WRONG_FORMAT, message));
        }
        if self.subscription.is_none() && self.partitions.is_empty() {
            return Err(failure(
                ILLEGAL_STATE,
                "the instance has no subscription and no assignment; POST one",
            ));
        }
        let until = Instant::now() + wait_of(terms.timeout_ms).unwrap_or(self.settings.wait);
        self.confirm(|_| true);
        self.commit_automatically().await;
        loop {
            let step = Box::pin(self.poll_once(terms, until)).await;
            let settles = self.subscription.as_ref().map(|subscription| subscription.settles);
            let end = match step {
                Ok(PollStep::Records(reply)) => return Ok(reply),
                Ok(PollStep::Moved) => until + ASSIGNMENT_WAIT,
                Ok(PollStep::Nothing) if self.partitions.is_empty() => {
                    until.max(settles.unwrap_or(until))
                }
                Ok(PollStep::Nothing) => until,
                // The next assignment lacks a deleted topic.
                Err(error) if error.code == UNKNOWN_TOPIC && settles.is_some() => {
                    ottla_env::delay(RETRY_PAUSE).await;
                    until
                }
                Err(error)
                    if error.status == StatusCode::SERVICE_UNAVAILABLE
                        && Instant::now() < until =>
                {
                    ottla_env::delay(RETRY_PAUSE).await;
                    continue;
                }
                Err(error) => return Err(error),
            };
            if Instant::now() >= end {
                return Ok(InstanceReply::json(&[(); 0]));
            }
        }
    }

    async fn poll_once(&mut self, terms: PollTerms, until: Instant) -> HttpResult<PollStep> {
        self.keep_up().await?;
        self.find_positions().await?;
        // A successor of the instance begins here, too.
        self.commit_automatically().await;
        let known = self.partitions.iter().filter_map(|(id, own)| {
            Some(ReadPosition { topic: own.topic.clone(), partition: *id, offset: own.position? })
        });
        let positions: Vec<ReadPosition> = known.collect();
        if positions.is_empty() {
            ottla_env::delay(RETRY_PAUSE).await;
            self.subscription.iter_mut().for_each(|subscription| subscription.member.hurry());
            return Ok(PollStep::Nothing);
        }
        let mut until = until.min(self.next_heartbeat().unwrap_or(until));
        if positions.len() < self.partitions.len() {
            until = until.min(Instant::now() + RETRY_PAUSE);
        }
        let page_terms = PageTerms {
            until,
            isolation: self.settings.isolation,
            records_max: usize::MAX,
            data_bytes_max: terms.bytes_max.unwrap_or(usize::MAX),
        };
        let CollectedPage { records, ends, memory } =
            self.fetcher.fetch(&self.caller, &positions, page_terms).await?;
        let style = RecordStyle {
            formats: self.settings.formats,
            has_timestamp: terms.has_timestamps,
            has_headers: terms.has_headers,
        };
        let rendered =
            render(&self.backend, &self.caller, &positions, records, style, memory.bytes()).await?;
        let mut chosen = choose(&rendered, &positions);
        let out_of_range =
            positions.iter().zip(&ends).filter(|(_, end)| matches!(end, PartitionEnd::OutOfRange));
        let out_of_range = out_of_range.map(|(position, _)| position.partition).collect();
        self.reset(out_of_range).await?;
        if chosen.count == 0 {
            return self.pass_without_records(&positions, ends, chosen);
        }
        for ((position, end), stop) in positions.iter().zip(ends).zip(chosen.stops) {
            if let (PartitionEnd::Read { next, .. }, Some(own)) =
                (end, self.partitions.get_mut(&position.partition))
            {
                own.delivering = Some(stop.unwrap_or(next)).filter(|next| *next != position.offset);
            }
        }
        self.delivery = Some(self.backend.service.random().u64());
        self.answered = Instant::now();
        chosen.text.push(b']');
        Ok(PollStep::Records(InstanceReply {
            text: counted_bytes(chosen.text, memory),
            delivery: self.delivery,
        }))
    }

    /// Passes offsets without records, and reports the first error.
    fn pass_without_records(
        &mut self,
        positions: &[ReadPosition],
        ends: Vec<PartitionEnd>,
        chosen: ChosenRecords,
    ) -> HttpResult<PollStep> {
        let mut failure = chosen.failure;
        let mut has_moved = false;
        for ((position, end), stop) in positions.iter().zip(ends).zip(chosen.stops) {
            match end {
                PartitionEnd::Read { next, .. } => {
                    let next = stop.unwrap_or(next);
                    has_moved |= next != position.offset;
                    self.partitions
                        .entry(position.partition)
                        .and_modify(|own| own.position = Some(next));
                }
                PartitionEnd::OutOfRange => has_moved = true,
                PartitionEnd::Deleted => {
                    failure.get_or_insert_with(|| {
                        of_topic(position.topic.as_str(), Kind::UnknownTopic)
                    });
                }
                PartitionEnd::Damaged(error) => drop(failure.get_or_insert(error)),
                PartitionEnd::Postponed => {}
            }
        }
        failure.map_or(Ok(if has_moved { PollStep::Moved } else { PollStep::Nothing }), Err)
    }

    /// Moves the positions behind the pending response if it was delivered.
    pub fn settle(&mut self, is_delivered: bool) {
        self.delivery = None;
        if self.read_topics.len() > PARTITIONS_MAX {
            // A pattern may match ever new topics.
            self.read_topics.clear();
        }
        for (id, own) in &mut self.partitions {
            if let Some(next) = own.delivering.take().filter(|_| is_delivered) {
                if let Some(from) = own.position.replace(next) {
                    own.unconfirmed.add(from, self.answered);
                }
                self.read_topics.insert(own.topic.clone(), id.topic);
            }
        }
    }
}

/// Takes the records of each partition up to its first one without JSON.
fn choose(rendered: &RenderedRecords, positions: &[ReadPosition]) -> ChosenRecords {
    let text = Vec::with_capacity(rendered.bytes() + 3 * rendered.records.len() + 1);
    let mut chosen =
        ChosenRecords { text, count: 0, stops: vec![None; positions.len()], failure: None };
    for record in &rendered.records {
        let position = &positions[record.source];
        match &record.state {
            _ if chosen.stops[record.source].is_some() => continue,
            RenderState::Rendered(_) => {
                chosen.text.extend_from_slice(if chosen.count == 0 { b"[{" } else { b",{" });
                rendered.put_members(record, position, &mut chosen.text);
                chosen.text.push(b'}');
                chosen.count += 1;
                continue;
            }
            RenderState::Unreadable(reason) => {
                let message = format!(
                    "topic {}, partition {}, offset {}: {reason}; POST a position behind it, or use another format",
                    position.topic, position.partition.index, record.offset.0
                );
                chosen.failure.get_or_insert_with(|| failure(UNREADABLE_RECORD, message));
            }
            RenderState::Unreached => {}
        }
        chosen.stops[record.source] = Some(record.offset);
    }
    chosen
}

//! The storage of records, each with its own outcome.
//!
//! The write path accepts or refuses a whole batch, and refuses it before the next one is appended. The appender then
//! fails the records that the refusal names, and appends the others again, still ahead of later ones. Each repetition
//! halves them, so a batch of bad records costs its length times a logarithm.
//!
//! The batches have no producer id. An id for each request would push those of Kafka's producers out of the state, and
//! could not detect a client's repetition anyway. So nothing is repeated after an unknown outcome: the client decides.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use ottla_http_server::{HttpError, HttpResult};
use ottla_model::TimestampMs;
use ottla_service::client_errors::{
    ClientErrorKey, ClientErrors, ErrorClient, ErrorPersistence, ErrorResource,
};
use ottla_service::records::{NewRecord, Partitioner};
use ottla_service::{
    AddressedBatch, BatchRejection, BatchWrite, Caller, ClientChannel, ClientTopic, PendingProduce,
    ServiceErrorKind as Kind, TopicKey,
};
use ottla_wire::batch::packer::{BatchSender, PackedBatch};

use crate::RestState;
use crate::errors::{RECORD_REFUSED, RECORD_TOO_LARGE, failure, of_topic, unavailable};
use crate::limits::{BATCH_BYTES, RETRY_TIME, ROUND_BYTES};
use crate::metadata::find_partition;

/// The place and the time of a durable record.
#[derive(Clone, Copy, Debug)]
pub struct DurableRecord {
    pub partition: i32,
    pub offset: i64,
    pub timestamp: TimestampMs,
}

/// Writes records of one caller to one topic.
pub struct TopicAppender<'a> {
    state: &'a RestState,
    caller: &'a Caller,
    channel: Arc<ClientChannel>,
    pub topic: ClientTopic,
    batch_bytes_max: usize,
}

/// Records that are in the write path's buffer, or have failed. Dropping this gives them up.
pub struct AppendedRecords {
    topic: ClientTopic,
    /// Those in a batch lack their offset.
    outcomes: Vec<HttpResult<DurableRecord>>,
    rounds: Vec<AppendedRound>,
    client: ErrorClient,
    client_errors: Arc<ClientErrors>,
}

/// One produce, with a batch for each of some partitions.
struct AppendedRound {
    produce: PendingProduce,
    /// The places of each batch's records in the request; none for a batch that was refused.
    places: Vec<Vec<usize>>,
}

/// The places of the records that wait for a batch, by partition. No batch spans two runs.
type WaitingRuns = BTreeMap<i32, VecDeque<Vec<usize>>>;

struct BuiltBatch {
    partition: i32,
    places: Vec<usize>,
    bytes: Bytes,
}

impl<'a> TopicAppender<'a> {
    /// Checks the right to write, and creates a missing topic if the broker's settings allow it.
    pub async fn open(state: &'a RestState, caller: &'a Caller, name: &str) -> HttpResult<Self> {
        let service = &state.backend.service;
        let found = service.topic_to_write(caller, name).await;
        let (topic, batch_bytes_max) = found.map_err(|kind| of_topic(name, kind))?;
        let channel = state.channels.of(service, caller);
        Ok(Self { state, caller, channel, topic, batch_bytes_max })
    }

    /// Returns when the valid records are in the buffer, in their order. Those that are errors keep their places.
    pub async fn append(&self, sent: Vec<HttpResult<NewRecord>>) -> AppendedRecords {
        let service = &self.state.backend.service;
        let now = service.now();
        let turn = service.random().u64() as u32;
        let mut records = Vec::with_capacity(sent.len());
        let mut outcomes = Vec::with_capacity(sent.len());
        let mut by_partition: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
        for (place, record) in sent.into_iter().enumerate() {
            let placed = record.and_then(|record| Ok((self.partition_of(&record, turn)?, record)));
            match placed {
                Ok((partition, record)) => {
                    let timestamp = record.timestamp.unwrap_or(now);
                    by_partition.entry(partition).or_default().push(place);
                    outcomes.push(Ok(DurableRecord { partition, offset: -1, timestamp }));
                    records.push(NewRecord { timestamp: Some(timestamp), ..record });
                }
                Err(error) => {
                    outcomes.push(Err(error));
                    records.push(NewRecord::default());
                }
            }
        }
        let runs = by_partition.into_iter().map(|(index, places)| (index, [places].into()));
        let mut waiting: WaitingRuns = runs.collect();
        let mut appended = AppendedRecords {
            topic: self.topic.clone(),
            outcomes,
            rounds: Vec::new(),
            client: self.caller.into(),
            client_errors: Arc::clone(service.client_errors()),
        };
        while !waiting.is_empty() {
            let batches = self.build_round(&records, &mut waiting, &mut appended);
            Box::pin(self.append_round(batches, &mut waiting, &mut appended)).await;
            waiting.retain(|_, runs| !runs.is_empty());
            if !waiting.is_empty() {
                tokio::task::yield_now().await;
            }
        }
        appended
    }

    fn partition_of(&self, record: &NewRecord, turn: u32) -> HttpResult<i32> {
        match record.partition {
            Some(index) => find_partition(&self.topic, index).map(|_| index),
            None => {
                Ok(Partitioner::Java.partition(record.key.as_deref(), self.topic.partitions, turn))
            }
        }
    }

    /// Takes the next batch of each partition, as far as they fit.
    fn build_round(
        &self,
        records: &[NewRecord],
        waiting: &mut WaitingRuns,
        appended: &mut AppendedRecords,
    ) -> Vec<BuiltBatch> {
        let mut batches = Vec::new();
        let mut round_bytes = 0;
        for (&partition, runs) in waiting {
            if round_bytes >= ROUND_BYTES {
                break;
            }
            let Some(mut places) = runs.pop_front() else { continue };
            let contents = places.iter().map(|place| &records[*place]);
            let contents =
                contents.map(|record| record.content().at(record.timestamp.unwrap_or_default()));
            let batch = PackedBatch::of_first(contents, self.batch_bytes_max.min(BATCH_BYTES));
            let count = batch.count();
            let bytes = batch.stamp(BatchSender::Plain);
            if count < places.len() {
                runs.push_front(places.split_off(count));
            }
            round_bytes += bytes.len();
            if bytes.len() > self.batch_bytes_max {
                let message = format!(
                    "the record has {} bytes; the topic's max.message.bytes is {}",
                    bytes.len(),
                    self.batch_bytes_max
                );
                appended.fail(&places, &failure(RECORD_TOO_LARGE, message));
                continue;
            }
            batches.push(BuiltBatch { partition, places, bytes });
        }
        batches
    }

    async fn append_round(
        &self,
        batches: Vec<BuiltBatch>,
        waiting: &mut WaitingRuns,
        appended: &mut AppendedRecords,
    ) {
        if batches.is_empty() {
            return;
        }
        let service = &self.state.backend.service;
        let addressed = batches.iter().map(|batch| AddressedBatch {
            topic: TopicKey::Id(self.topic.client_id()),
            partition: batch.partition,
            bytes: batch.bytes.clone(),
        });
        let write = BatchWrite {
            batches: addressed.collect(),
            transactional_id: None,
            timeout: RETRY_TIME,
        };
        let Ok(produce) = service.write_batches(self.caller, &self.channel, write).await else {
            let message = "the record exceeds the memory for writes; see produce.budget_bytes";
            let error = failure(RECORD_TOO_LARGE, message);
            return batches.iter().for_each(|batch| appended.fail(&batch.places, &error));
        };
        let mut places = Vec::with_capacity(batches.len());
        for (batch, rejection) in batches.into_iter().zip(produce.rejected_batches()) {
            let Some(rejection) = rejection else {
                places.push(batch.places);
                continue;
            };
            places.push(Vec::new());
            let mut first = appended.fail_refused(batch.places, rejection);
            let second = first.split_off(first.len() / 2);
            let runs = waiting.entry(batch.partition).or_default();
            for run in [second, first].into_iter().filter(|run| !run.is_empty()) {
                runs.push_front(run);
            }
        }
        if places.iter().any(|places| !places.is_empty()) {
            appended.rounds.push(AppendedRound { produce, places });
        }
    }
}

impl AppendedRecords {
    fn fail(&mut self, places: &[usize], error: &HttpError) {
        places.iter().for_each(|place| self.outcomes[*place] = Err(error.clone()));
    }

    /// Fails the records at fault in a refused batch, and returns the others.
    fn fail_refused(&mut self, mut places: Vec<usize>, rejection: &BatchRejection) -> Vec<usize> {
        for (index, reason) in &rejection.records {
            if let Some(place) = usize::try_from(*index).ok().and_then(|index| places.get(index)) {
                let message = format!("the topic refuses the record: {reason}");
                self.outcomes[*place] = Err(failure(RECORD_REFUSED, message));
            }
        }
        let may_be_of_one_record = matches!(
            rejection.error.kind,
            Kind::InvalidRecord | Kind::InvalidTimestamp | Kind::BatchTooLarge
        );
        let is_divisible = may_be_of_one_record && places.len() > 1;
        places.retain(|place| self.outcomes[*place].is_ok());
        if is_divisible {
            return places;
        }
        self.fail(&places, &of_topic(self.topic.name.as_str(), rejection.error.clone()));
        Vec::new()
    }

    /// Waits until each record is durable or has failed.
    pub async fn outcomes(mut self) -> Vec<HttpResult<DurableRecord>> {
        for AppendedRound { produce, places } in std::mem::take(&mut self.rounds) {
            let batches = produce.outcomes().await.into_iter().flatten();
            for ((_, outcome), places) in batches.zip(places) {
                let stored = match outcome {
                    Ok(stored) => stored,
                    Err(rejection) if rejection.error.kind == Kind::TimedOut => {
                        let message =
                            "the write has timed out; the record may or may not be stored";
                        self.fail(&places, &unavailable(message));
                        continue;
                    }
                    Err(rejection) => {
                        self.fail(&places, &of_topic(self.topic.name.as_str(), rejection.error));
                        continue;
                    }
                };
                for (offset, place) in (stored.base_offset.0..).zip(places) {
                    if let Ok(record) = &mut self.outcomes[place] {
                        record.offset = offset;
                        record.timestamp = stored.append_time.unwrap_or(record.timestamp);
                    }
                }
            }
        }
        let are_stored = self.outcomes.iter().flatten().all(|record| record.offset >= 0);
        assert!(are_stored, "a record without an error is durable");
        self.note_first_error();
        self.outcomes
    }

    /// The errors of records are in a response with a status of success, where the listener does not see them.
    fn note_first_error(&self) {
        let Some(Err(error)) = self.outcomes.iter().find(|outcome| outcome.is_err()) else {
            return;
        };
        let key = ClientErrorKey {
            client: self.client.clone(),
            operation: "Produce",
            error: format!("HTTP {}", error.status.as_u16()),
            resource: ErrorResource::named("topic", self.topic.name.as_str()),
        };
        let persistence = match error.status.is_server_error() {
            true => ErrorPersistence::Routine,
            false => ErrorPersistence::Refusal,
        };
        self.client_errors.note(&key, persistence, &error.message);
    }
}

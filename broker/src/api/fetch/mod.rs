//! Fetch (key 1), versions 4–18.
//!
//! Reads whole record batches from the requested offsets on, and waits for more as long as the
//! client allows. The response names topics as the request did. Every known partition has its high
//! watermark, last stable offset and log start in the response, also without records.
//!
//! An incremental request of a fetch session stands for all partitions of the session (`session`). It is
//! served as the full request with them: also the bytes that end its wait count over all. Only then does
//! its response lose the partitions without news.
//!
//! # Memory
//!
//! Only the [`ResponseTopics`] and the [`FetchParams`] of a request are kept while it waits. They have
//! partitions in a compact form and topics as references into the view: neither the frame nor the decoded
//! request stays in memory. Their budget is `fetch_plans`. A fetch without room in it does not wait for records:
//! it is answered at once. Without records, its client is asked to pause for the time that it
//! would have waited (KIP-219). Such a fetch keeps the memory of its request, and waits for no
//! other memory. Without memory for its pass or its records, the response has no records.
//!
//! A response reserves memory for all of it, records and repeated names. While a fetch waits for
//! that memory, a response behind it may need some, too. Then this one is sent without records.
//!
//! - v4: isolation level (KIP-98). v5: log start offset (KIP-107).
//! - v7: fetch sessions (KIP-227). v9: leader epoch (KIP-320). v10: zstd (KIP-110).
//! - v11: rack and preferred replica (KIP-392), for consumers that read from another zone than their
//!   own (`preferred_replica`).
//! - v12: flexible versions, last fetched epoch (KIP-595), which only truncation would need.
//! - v13: topics by id (KIP-516). v14: tiered storage errors. v15: replica state (KIP-903).
//! - v16: leader hints (KIP-951), never sent. v17, v18: for replicas (KIP-853, KIP-1166).
//!
//! Sources: Kafka's `FetchRequest.json`, `KafkaApis.handleFetchRequest`.

mod preferred_replica;
mod response_topics;
mod session;

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::{ApiKey, FetchRequest};
use ottla_control_api::PartitionBounds;
use ottla_model::ClientKey;
use ottla_storage::budget::Reservation;
use ottla_storage::read::{
    FetchParams, FetchPartitions, FetchedPartition, FetchedRecords, IsolationLevel, PassMemory,
    ReadError,
};
use ottla_wire::batch;
use ottla_wire::fetch_response::FetchResponse;
use tokio::time::timeout;

use self::preferred_replica::PreferredReplicas;
use self::response_topics::ResponseTopics;
use self::session::SessionFetch;
use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors::NamedBy;
use crate::limits;
use crate::request::{
    CloseConnection, EncodedResponse, ErrorCodes, FetchPositions, LongPoll, PendingResponse,
    RequestContext, RequestMemory,
};

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::Fetch, start: |request| Box::pin(std::future::ready(start(request))) };

/// The first version that names topics by id.
const BY_ID_FROM: i16 = 13;

/// Starts a fetch. Its response follows when there are records, or when its wait is over. It keeps
/// nothing of the frame.
fn start(scope: RequestContext<'_>) -> Result<PendingResponse, CloseConnection> {
    let RequestContext { context, connection, mut request, memory, .. } = scope;
    let (long_polls, positions) = (scope.long_polls, scope.fetch_positions.clone());
    let body: FetchRequest = request.decode()?;
    connection.note_rack(&body.rack_id);
    let encoder = request.encoder();
    drop(request);
    if body.replica_id.0 >= 0 || body.replica_state.replica_id.0 >= 0 {
        let reason = "a Fetch claims to come from a replica; there are none";
        return Err(CloseConnection::Refused(reason));
    }
    let named_by = named_by(encoder.version);
    let session = SessionFetch::begin(context, connection, scope.fetch_session, named_by, &body);
    let fetch = PendingFetch::new(context, connection, encoder.version, body, session, memory);
    let (context, long_poll) = (context.clone(), long_polls.begin());
    Ok(PendingResponse::Response(Box::pin(async move {
        let (response, mut memory) = fetch.response(&context, &long_poll, &positions).await?;
        let frame = encoder.fetch_frame(&context, &response)?;
        // The response of a session has fewer partitions than memory was reserved for.
        if let Some(memory) = memory.as_mut().filter(|memory| frame.len() < memory.bytes()) {
            memory.resize(frame.len());
        }
        Ok(EncodedResponse { frame, memory })
    })))
}

fn named_by(version: i16) -> NamedBy {
    if version >= BY_ID_FROM { NamedBy::Id } else { NamedBy::Name }
}

/// A request that was decoded and is not answered.
struct PendingFetch {
    client: ClientKey,
    named_by: NamedBy,
    /// The session that it belongs to, or the error for the whole request.
    session: Result<Option<SessionFetch>, Kafka>,
    topics: ResponseTopics,
    read: FetchParams,
    /// Set when the client should fetch from its own zone instead.
    preferred: Option<PreferredReplicas>,
    /// The pause that its client is asked for when the response has no records.
    throttle: Duration,
    memory: PlanMemory,
}

/// The reservation for the parts of a request that are kept until its response.
enum PlanMemory {
    /// One of the budget `fetch_plans`: the fetch may wait.
    Plan(#[expect(dead_code, reason = "held until it is dropped")] Reservation),
    /// That of the request, because `fetch_plans` had no room.
    Request(#[expect(dead_code, reason = "held until it is dropped")] RequestMemory),
}

impl PendingFetch {
    /// Keeps the parts of a request that its response needs.
    fn new(
        context: &Context,
        connection: &mut ConnectionInfo,
        version: i16,
        request: FetchRequest,
        session: Result<Option<SessionFetch>, Kafka>,
        memory: RequestMemory,
    ) -> Self {
        let (named_by, departures) = (named_by(version), context.departures(connection));
        let (topics, partitions) = match &session {
            Ok(Some(session)) => session.response_topics(context, named_by, &departures),
            Ok(None) => {
                ResponseTopics::new(context, named_by, &departures, session::wanted(&request))
            }
            Err(_) => Default::default(),
        };
        let preferred = if partitions.is_empty() {
            None
        } else {
            PreferredReplicas::of(context, connection, version)
        };
        let (budgets, client) = (&context.budgets, connection.share());
        let reserved = budgets.fetch_plans.try_reserve(client, topics.bytes(&partitions));
        let may_wait = reserved.is_some();
        let pass_memory = PassMemory { budget: budgets.fetch_passes.clone(), client, may_wait };
        let mut read = fetch_params(&request, topics.has_errors(), partitions, pass_memory);
        read.served_come_last = matches!(&session, Ok(Some(_)));
        let mut throttle = Duration::ZERO;
        if !may_wait {
            throttle = std::mem::take(&mut read.max_wait);
        }
        let memory = reserved.map_or(PlanMemory::Request(memory), PlanMemory::Plan);
        Self { client, named_by, session, topics, read, preferred, throttle, memory }
    }

    /// Waits for records, and reads them. Returns the response with its memory.
    async fn response(
        self,
        context: &Context,
        long_poll: &LongPoll,
        positions: &FetchPositions,
    ) -> Result<(FetchResponse, Option<Reservation>), CloseConnection> {
        let requested = Arc::clone(&self.read.partitions);
        let isolation = self.read.isolation;
        let reader = RecordReader {
            context,
            long_poll,
            client: self.client,
            may_wait: matches!(self.memory, PlanMemory::Plan(_)),
            overhead_bytes: self.topics.overhead_bytes(),
        };
        let is_current = match self.preferred.is_some() || positions.are_continued_by(&requested) {
            true => Ok(()),
            false => context.reader.reach_leader().await,
        };
        let (fetched, memory) = match is_current {
            Ok(()) if self.preferred.is_some() => {
                (without_offsets(&requested, None), reader.reserve_overhead().await?)
            }
            Ok(()) => reader.read(self.read).await?,
            Err(error) => {
                (without_offsets(&requested, Some(error)), reader.reserve_overhead().await?)
            }
        };
        positions.advance(&requested, &fetched);
        let throttle = if has_records_or_errors(&fetched) { Duration::ZERO } else { self.throttle };
        let mut response = FetchResponse {
            throttle_time_ms: i32::try_from(throttle.as_millis()).unwrap_or(i32::MAX),
            error_code: self.session.as_ref().err().map_or(0, Kafka::code),
            session_id: 0,
            topics: self.topics.response(&requested, fetched, self.named_by, isolation),
        };
        if let Some(preferred) = self.preferred {
            preferred.name_in(context, &mut response.topics);
            positions.clear();
        }
        if let Ok(Some(session)) = self.session {
            session.complete(&mut response);
        }
        Ok((response, memory))
    }
}

/// The parameters of the read that a request asks for.
fn fetch_params(
    request: &FetchRequest,
    has_errors: bool,
    partitions: FetchPartitions,
    memory: PassMemory,
) -> FetchParams {
    let max_bytes = usize::try_from(request.max_bytes).unwrap_or(0).min(limits::FETCH_BYTES_MAX);
    let max_wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    FetchParams {
        // An error is sent at once.
        max_wait: match has_errors || partitions.is_empty() {
            true => Duration::ZERO,
            false => max_wait.min(limits::FETCH_WAIT_MAX),
        },
        min_bytes: usize::try_from(request.min_bytes).unwrap_or(0).min(max_bytes),
        max_bytes,
        isolation: if request.isolation_level == 1 {
            IsolationLevel::ReadCommitted
        } else {
            IsolationLevel::ReadUncommitted
        },
        partitions: Arc::new(partitions),
        served_come_last: false,
        memory: Some(memory),
    }
}

/// Reads records, and reserves the memory of the response.
///
/// The length of the records is known only when they were read, and a fetch that waits for records
/// must not hold memory for them. So the fetch reserves memory after it has read. Without free
/// memory it drops the records, waits, and reads again: fewer records, so that others get memory,
/// too. When there is none in time, or the fetch may not wait, the response has offsets and no
/// records.
struct RecordReader<'a> {
    context: &'a Context,
    long_poll: &'a LongPoll,
    client: ClientKey,
    may_wait: bool,
    /// Bytes of the response besides its records. Most responses have few, those that repeat very
    /// many names have megabytes.
    overhead_bytes: usize,
}

impl RecordReader<'_> {
    /// The partitions of the response, and its memory.
    async fn read(
        &self,
        request: FetchParams,
    ) -> Result<(Vec<FetchedPartition>, Option<Reservation>), CloseConnection> {
        let (reader, budget) = (&self.context.reader, &self.context.budgets.responses);
        let at_once = FetchParams { max_wait: Duration::ZERO, ..request.clone() };
        let mut fetched = tokio::select! {
            biased;
            fetched = reader.fetch(request) => fetched,
            // The broker stops, the client has left, or a response behind this one needs memory:
            // respond with the records that there are.
            () = self.context.until_draining() => reader.fetch(at_once.clone()).await,
            () = self.long_poll.interrupted() => reader.fetch(at_once.clone()).await,
        };
        let bytes = records_bytes(&fetched) + self.overhead_bytes;
        if bytes <= limits::SMALL_RESPONSE_BYTES {
            return Ok((fetched, None));
        }
        if let Some(memory) = budget.try_reserve(self.client, bytes) {
            return Ok((fetched, Some(memory)));
        }
        let first_batch = first_batch_bytes(&fetched);
        let max_bytes =
            records_bytes(&fetched).min(limits::PRESSED_RESPONSE_BYTES.max(first_batch));
        drop_records(&mut fetched);
        if !self.may_wait {
            return Ok((fetched, self.reserve_overhead().await?));
        }
        // A batch may be longer than the whole budget. It is sent all the same, alone.
        let total = budget.total();
        let Some(mut memory) = self.reserve(total.min(max_bytes + self.overhead_bytes)).await
        else {
            return Ok((fetched, self.reserve_overhead().await?));
        };
        drop(fetched);
        let mut fetched = reader.fetch(FetchParams { max_bytes, ..at_once }).await;
        let bytes = records_bytes(&fetched) + self.overhead_bytes;
        if bytes > memory.bytes() && memory.bytes() < total {
            // Another batch than before is the first now, and longer than the reservation.
            drop_records(&mut fetched);
        }
        memory.resize(records_bytes(&fetched) + self.overhead_bytes);
        Ok((fetched, Some(memory)))
    }

    /// Waits for memory; `None` when there is none in time, or a response behind this one needs
    /// some. That one would wait for this one, and hold the memory that this one waits for.
    async fn reserve(&self, bytes: usize) -> Option<Reservation> {
        let reserve = self.context.budgets.responses.reserve(self.client, bytes);
        tokio::select! {
            biased;
            granted = timeout(limits::REQUEST_WAIT_MAX, reserve) => granted.ok()?.ok(),
            () = self.long_poll.interrupted() => None,
        }
    }

    /// Reserves the memory of a response without records. A fetch that may not wait holds the
    /// memory of its request, and does not wait for this memory either.
    async fn reserve_overhead(&self) -> Result<Option<Reservation>, CloseConnection> {
        let (budget, bytes) = (&self.context.budgets.responses, self.overhead_bytes);
        if bytes <= limits::SMALL_RESPONSE_BYTES {
            return Ok(None);
        }
        let memory = if self.may_wait {
            let reserve = budget.reserve(self.client, bytes);
            timeout(limits::REQUEST_WAIT_MAX, reserve).await.ok().and_then(Result::ok)
        } else {
            budget.try_reserve(self.client, bytes)
        };
        memory.map(Some).ok_or(CloseConnection::NoResponseMemory { bytes })
    }
}

/// Whether a client has records or an error to process before its next fetch.
fn has_records_or_errors(fetched: &[FetchedPartition]) -> bool {
    fetched.iter().any(|partition| partition.records.length > 0 || partition.error.is_some())
}

/// The result of partitions whose offsets this broker does not show.
fn without_offsets(requested: &FetchPartitions, error: Option<ReadError>) -> Vec<FetchedPartition> {
    let result = |_| FetchedPartition {
        bounds: PartitionBounds::default(),
        records: FetchedRecords::default(),
        error: error.clone(),
    };
    requested.iter().map(result).collect()
}

fn records_bytes(fetched: &[FetchedPartition]) -> usize {
    fetched.iter().map(|partition| partition.records.length).sum()
}

fn drop_records(fetched: &mut [FetchedPartition]) {
    fetched.iter_mut().for_each(|partition| partition.records = FetchedRecords::default());
}

/// Length of the batch that is sent whatever the limits.
fn first_batch_bytes(fetched: &[FetchedPartition]) -> usize {
    let first = fetched.iter().find_map(|partition| partition.records.pieces.first());
    let header = first.and_then(|header| batch::parse_head(header).ok());
    header.map_or(0, |header| header.length as usize)
}

impl ErrorCodes for FetchResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

//! Produce: checks batches, and appends the valid ones to the write path's buffer.
//!
//! Bytes are stored as received. One invalid partition never fails another. Before the append, only the check of
//! compressed records, schema validation, a skip of sequences and the refusal of a blocked producer wait.
//! Batches are stored in the order in which their calls return.

mod blocked;
mod check;
mod need;
mod schemas;
mod skipped;
mod two_names;

pub use check::BatchRejection;
pub(super) use need::SharedNeed;
pub use schemas::{SchemaValidator, TopicBatches};

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::topic_configs::WriteClass;
use ottla_env::compiled_once;
use ottla_env::net::PeerClose;
use ottla_format::command::{BatchOutcome, BatchRefusal};
use ottla_model::{Offset, PartitionId, ProducerId, ResourceType, TimestampMs};
use ottla_storage::budget::{BudgetError, Reservation};
use ottla_storage::view::View;
use ottla_storage::write::{
    AppendBatch, AppendError, AppendRequest, AppendResult, AppendTicket, ClientWait, InlineAccess,
    RouteNeed,
};
use tokio::time::Instant;

use self::need::{RequestFacts, WatchedRequest};
use super::traffic::TrafficMeter;
use super::{AclOperation, Caller, ClientChannel, ClientTopic, PartitionsOf, Service, TopicKey};
use crate::late_requests::is_late;
use crate::limits;
use crate::routing::cut_off::CutOffBrokers;
use crate::routing::libraries::{
    FollowedRefusals, gains_from_spare_ids, renumbers_batches_in_flight,
};
use crate::routing::producer_window::SharedWindow;
use crate::routing::route::LeaderEndpoint;
use crate::service_error::{NamedBy, ServiceError, ServiceErrorKind as Kind};
use crate::stop::StopPhase;

/// The batches of one produce, and the terms of their storage.
#[derive(Debug)]
pub struct ProduceParams<'a> {
    /// One record batch for each partition.
    pub topics: Vec<PartitionsOf<TopicKey<'a>, Bytes>>,
    /// 1 and −1: the caller waits until the batches are durable. 0: it does not. Any other value rejects all batches.
    pub acks: i16,
    /// The transactional id that the caller names.
    pub transactional_id: Option<&'a str>,
    /// Whether a transactional batch adds its partition to the transaction (KIP-890).
    pub adds_partitions: bool,
    /// The refusals that move the caller to another broker. Other batches of moved partitions are stored.
    pub follows: FollowedRefusals,
    /// The time after which an undecided batch is reported as timed out. It counts with `acks` −1 only.
    pub timeout: Duration,
    /// The time from which `timeout` counts.
    pub arrival: Instant,
    /// Whether the caller's protocol has batches that are compressed with zstd.
    pub allows_zstd: bool,
    /// The length of the buffer of which the batches are slices. Batches that are a small part of it are copied.
    pub buffer_bytes: usize,
    /// The memory of that buffer, from [`Service::reserve_produce`]. It is released when the batches are decided.
    pub memory: Option<Reservation>,
}

/// A produce whose valid batches are in the buffer. Dropping it gives them up, unless `acks` is 0.
pub struct PendingProduce {
    view: Arc<View>,
    /// `Ok`: the next outcome of the ticket belongs to the partition.
    topics: Vec<PartitionsOf<NamedBy, Result<AppendedBatch, BatchRejection>>>,
    ticket: AppendTicket,
    counted: CountedProduce,
    route: RouteWatch,
    /// The window that learns the time since its arrival.
    window: Option<(SharedWindow, Instant)>,
    cut_off: CutOffBrokers,
    /// The brokers that its rejections name.
    leaders: Vec<LeaderEndpoint>,
}

/// Reports the route that a produce has taken.
struct RouteWatch {
    /// The bytes of its batches in the buffer.
    bytes: usize,
    /// `None` without a response, or without a batch.
    request: Option<WatchedRequest>,
    traffic: TrafficMeter,
}

impl RouteWatch {
    fn end(self, inline_bytes: usize) {
        self.traffic.note_inline(inline_bytes);
        if let Some(request) = self.request.filter(|_| inline_bytes < self.bytes) {
            request.note_object();
        }
    }
}

/// The change that would move a request to objects, where the batch settings of its library would not.
fn object_remedy(batches: &[AppendBatch], facts: RequestFacts) -> Option<&'static str> {
    let is_low_latency = batches.iter().any(|append| append.class == WriteClass::LowLatency);
    if is_low_latency || facts.has_lingered || facts.is_full {
        return Some("ottla.write.class=bulk on its topics");
    }
    (facts.records == 1).then_some("asynchronous sends in batches of 100 ms")
}

/// The offsets and times of a stored batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcknowledgedBatch {
    /// The offset of its first record.
    pub base_offset: Offset,
    /// Its timestamp, when its topic has the type LogAppendTime.
    pub append_time: Option<TimestampMs>,
    /// The first offset of its partition.
    pub log_start: Offset,
}

/// The index of a partition, and the outcome of its batch.
pub type ProduceOutcome = (i32, Result<AcknowledgedBatch, BatchRejection>);

/// A batch that is in the buffer.
struct AppendedBatch {
    partition: PartitionId,
    /// The number of its offsets.
    offsets: i64,
    /// Whether an old epoch means that its producer has renumbered it, and waits for a reason to send it again.
    may_be_renumbered: bool,
}

impl AppendedBatch {
    fn of(append: &AppendBatch, producer_renumbers: bool) -> Self {
        Self {
            partition: append.partition,
            offsets: i64::from(append.batch.last_offset_delta()) + 1,
            may_be_renumbered: producer_renumbers && append.transaction.is_none(),
        }
    }

    /// The refusal for its producer. In Kafka, a renumbered batch would meet a broker that no longer leads.
    fn refusal(&self, refusal: BatchRefusal, named_by: NamedBy) -> Kind {
        match refusal {
            BatchRefusal::StaleProducerEpoch if self.may_be_renumbered => Kind::WrongBroker,
            _ => Kind::of_batch_refusal(refusal, named_by),
        }
    }
}

/// Counts a request of a channel as pending until it is dropped.
struct CountedProduce(Arc<AtomicU32>);

impl CountedProduce {
    fn new(count: Arc<AtomicU32>) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for CountedProduce {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Service {
    /// Waits for the memory of a produce of `bytes`, within the caller's share of the write path's budget.
    #[compiled_once]
    pub async fn reserve_produce(
        &self,
        caller: &Caller,
        bytes: usize,
    ) -> Result<Reservation, BudgetError> {
        self.context.writer().budget().reserve(caller.key(), bytes).await
    }

    /// Checks batches and appends the valid ones. Returns when they are in the buffer.
    #[compiled_once]
    pub async fn produce(
        &self,
        caller: &Caller,
        channel: &ClientChannel,
        params: ProduceParams<'_>,
    ) -> PendingProduce {
        let ProduceParams { topics, acks, allows_zstd, follows, .. } = params;
        self.meter_produce(caller, &topics, params.buffer_bytes).await;
        let departures = check::followed_departures(self, caller, &topics, follows);
        let named = (params.transactional_id, params.adds_partitions);
        let transaction = check::check_transaction(self, caller, &topics, named).await;
        let is_own = channel.is_own;
        let terms = check::BatchTerms {
            acks,
            allows_zstd,
            is_own,
            writes_pipeline: channel.writes_pipeline,
            departures: departures.as_ref(),
            transaction,
        };
        let mut checked = skipped::check_and_skip(self, caller, topics, terms).await;
        let is_watched = acks == -1
            && follows != FollowedRefusals::Never
            && gains_from_spare_ids(&caller.software);
        if is_watched {
            blocked::refuse_blocked(&self.context, caller, channel, &mut checked).await;
        }
        let leaders = departures.map_or_else(Vec::new, |departures| {
            let batches = checked.iter().flat_map(|topic| &topic.partitions);
            let hints = batches.filter_map(|(_, batch)| batch.as_ref().err()?.leader);
            let named: BTreeSet<_> = hints.map(|hint| hint.broker).collect();
            departures.route.endpoints(|broker| named.contains(&broker))
        });
        let renumbers = renumbers_batches_in_flight(&caller.software);
        let mut batches = Vec::new();
        let topics = checked.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|(index, checked)| {
                let appended = checked.map(|batch| {
                    let appended = AppendedBatch::of(&batch, renumbers);
                    batches.push(batch);
                    appended
                });
                (index, appended)
            });
            PartitionsOf::new(topic.topic, partitions)
        });
        let topics = topics.collect();
        // A parting connection has no responses either.
        let has_response = acks != 0 && !channel.producer.is_parting;
        let (inline, route) = self.choose_route(channel, &batches, has_response);
        detach_small_part(&mut batches, params.buffer_bytes);
        if self.context.stop.has_reached(StopPhase::Farewell) {
            batches.iter_mut().for_each(|batch| batch.linger = Some(Duration::ZERO));
        }
        // Before the append: the write path reads the count when it gets the batches.
        let counted = CountedProduce::new(channel.pending_produces.clone());
        let window =
            (is_watched && !batches.is_empty()).then(|| (channel.window.clone(), params.arrival));
        let timeout = if acks == -1 { params.timeout } else { limits::UNTIMED_PRODUCE_MAX };
        let (arrival, wait) = client_wait(caller, params.arrival, timeout);
        let ticket = self.context.writer().append(AppendRequest {
            arrival,
            timeout,
            wait: if has_response { wait } else { ClientWait::None },
            client: caller.key(),
            inline,
            connection: channel.id,
            pending_produces: counted.0.clone(),
            reservation: params.memory,
            batches,
        });
        let (view, cut_off) = (self.context.view.clone(), self.context.placements.cut_off.clone());
        PendingProduce { view, topics, ticket, counted, route, window, cut_off, leaders }
    }

    /// Counts the batches of a produce, and returns the terms on which they may go inline.
    fn choose_route(
        &self,
        channel: &ClientChannel,
        batches: &[AppendBatch],
        has_response: bool,
    ) -> (InlineAccess, RouteWatch) {
        if !channel.is_own && !batches.is_empty() {
            let presence = self.context.producers.reports.note_produce();
            channel.presence.get_or_init(|| presence.clone());
        }
        let facts = RequestFacts::of(batches, self.context.clock.now());
        let bytes = facts.bytes;
        let (need, request) =
            (has_response && bytes > 0).then(|| channel.need.watch(facts)).unzip();
        let access = self.context.inline_access(need.unwrap_or(RouteNeed::Unknown));
        channel.traffic.note_produced(batches, access, object_remedy(batches, facts));
        (access, RouteWatch { bytes, request, traffic: channel.traffic.clone() })
    }

    /// An existing topic that the caller may write. A denial is not audited.
    pub(crate) fn writable_topic(&self, caller: &Caller, name: &str) -> Option<ClientTopic> {
        self.resolver(caller).quiet().topic(AclOperation::Write, TopicKey::Name(name)).ok()
    }

    /// A topic that the caller may write, with the bytes of its longest batch. A missing one is created, if the
    /// broker's settings allow it.
    #[compiled_once]
    pub async fn topic_to_write(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<(ClientTopic, usize), Kind> {
        let topic = match self.resolver(caller).topic(AclOperation::Write, TopicKey::Name(name)) {
            Err(Kind::UnknownTopic) => {
                let found =
                    Box::pin(self.describe_topics(caller, vec![TopicKey::Name(name)], true));
                found.await.pop().unwrap_or(Err(Kind::UnknownTopic))?
            }
            topic => topic?,
        };
        let batch_bytes_max = self.context.cluster.of_topic(&topic).batch_bytes_max;
        Ok((topic, batch_bytes_max))
    }

    /// The number of partitions of a topic that the caller writes, if it exists.
    pub fn partition_count(&self, caller: &Caller, name: &str) -> Option<usize> {
        usize::try_from(self.writable_topic(caller, name)?.partitions).ok()
    }

    /// Checks that the caller may get the id of an idempotent producer, or of a transactional one.
    pub fn authorize_producer(
        &self,
        caller: &Caller,
        transactional_id: Option<&str>,
    ) -> Result<(), Kind> {
        let access = self.access(caller);
        match transactional_id {
            Some(id) => access.require(AclOperation::Write, ResourceType::TransactionalId, id),
            None => access.idempotent_write(),
        }
    }

    /// Allocates the id of an idempotent producer. Its epoch is 0.
    #[compiled_once]
    pub async fn new_producer_id(&self, caller: &Caller) -> Result<ProducerId, Kind> {
        self.authorize_producer(caller, None)?;
        let id = self.context.producers.ids.next(self.context.view.leader_epoch()).await;
        id.map_err(|error| Kind::of_producer_id(&error))
    }
}

/// Copies the valid batches when they are a small part of their frame. The cache may keep them for
/// long, and as slices they would keep the refused batches of the frame with them.
fn detach_small_part(batches: &mut [AppendBatch], frame_bytes: usize) {
    let valid: usize = batches.iter().map(|append| append.batch.bytes().len()).sum();
    if valid < frame_bytes / limits::FRAME_KEPT_SHARE_MIN {
        for append in batches {
            append.batch.detach();
        }
    }
}

impl PendingProduce {
    /// The rejections of the batches that did not reach the buffer.
    pub fn rejections(&self) -> impl Iterator<Item = &BatchRejection> {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.filter_map(|(_, appended)| appended.as_ref().err())
    }

    /// For each batch, in the order of the request: its rejection, or `None` if it is in the buffer.
    pub fn rejected_batches(&self) -> impl Iterator<Item = Option<&BatchRejection>> {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.map(|(_, appended)| appended.as_ref().err())
    }

    /// The endpoints of the leaders that those rejections name.
    pub fn leaders(&self) -> &[LeaderEndpoint] {
        &self.leaders
    }

    /// Waits until all batches are decided, the time-out is over, or the broker is cut off. Returns the outcomes of
    /// each topic, in the order of the request.
    #[compiled_once]
    pub async fn outcomes(self) -> Vec<Vec<ProduceOutcome>> {
        let Self { view, topics, mut ticket, counted, route, window, cut_off, .. } = self;
        let outcomes = tokio::select! {
            biased;
            outcomes = &mut ticket => outcomes,
            () = cut_off.until_cut_off() => Vec::new(),
        };
        route.end(ticket.inline_bytes());
        drop((ticket, counted));
        if let Some((window, arrival)) = window {
            window.lock().note_response(arrival.elapsed());
        }
        let mut outcomes = outcomes.into_iter();
        let topics = topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|(index, appended)| {
                let result = appended.and_then(|appended| {
                    // A broker that is cut off has none.
                    let outcome = outcomes.next().unwrap_or(Err(AppendError::OutcomeUnknown));
                    let stored = stored(outcome, &appended, topic.topic)?;
                    // No fetch shows an older log start after this response (I-FWD), and the next
                    // one finds the records.
                    let end = stored.base_offset.plus(appended.offsets);
                    let log_start = view.merge_appended(appended.partition, stored.log_start, end);
                    Ok(AcknowledgedBatch { log_start, ..stored })
                });
                (index, result)
            });
            partitions.collect()
        });
        topics.collect()
    }
}

fn stored(
    outcome: AppendResult,
    batch: &AppendedBatch,
    named_by: NamedBy,
) -> Result<AcknowledgedBatch, ServiceError> {
    match outcome {
        Ok(
            BatchOutcome::Appended { base_offset, append_time, log_start }
            | BatchOutcome::Duplicate { base_offset, append_time, log_start },
        ) => Ok(AcknowledgedBatch { base_offset, append_time, log_start }),
        Ok(BatchOutcome::Refused(refusal)) => Err(batch.refusal(refusal, named_by).into()),
        Err(error) => Err(error.into()),
    }
}

/// The time from which the time-out of a produce counts, and the end of its client's wait. A request that may have waited
/// through a pause counts from the begin of that.
fn client_wait(caller: &Caller, arrival: Instant, timeout: Duration) -> (Instant, ClientWait) {
    let Some(request) = &caller.request else {
        return (arrival, ClientWait::Until(PeerClose::default()));
    };
    let until_close = ClientWait::Until(request.peer_close.clone());
    match request.paused {
        Some(wait) if is_late(request) || wait.since.elapsed() >= timeout => {
            (arrival, ClientWait::Over)
        }
        Some(wait) => (wait.since.min(arrival), until_close),
        None => (arrival, until_close),
    }
}

#[cfg(test)]
mod tests {
    use ottla_control_api::topic_configs::WriteClass;
    use ottla_model::{PartitionIndex, TopicId};
    use ottla_test_kit::batch::of_values;
    use ottla_wire::decompress::{OutputLimits, Scratch};
    use ottla_wire::verify::{ReceivedBatch, RecordRules};

    use super::*;

    /// A frame with a batch between other bytes, and the batch as a slice of it.
    fn frame(around: usize) -> (Bytes, AppendBatch) {
        let batch = of_values(&[b"value"], 0);
        let frame: Bytes = [&vec![0; around][..], &batch, &vec![0; around]].concat().into();
        let received = ReceivedBatch::read(frame.slice(around..around + batch.len())).unwrap();
        let scratch = &mut Scratch::default();
        let batch = received.verify(&RecordRules::NONE, OutputLimits::SMALL, scratch).unwrap();
        let partition = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };
        (
            frame,
            AppendBatch {
                partition,
                batch,
                linger: None,
                class: WriteClass::Standard,
                transaction: None,
            },
        )
    }

    #[test]
    fn batches_that_are_a_small_part_of_their_frame_do_not_keep_it_in_memory() {
        let (frame, mut append) = frame(10_000);
        let sent = append.batch.bytes().clone();
        detach_small_part(std::slice::from_mut(&mut append), frame.len());
        assert_eq!(append.batch.bytes(), &sent);
        drop(sent);
        assert!(frame.is_unique(), "the batch keeps its frame in memory");
    }

    #[test]
    fn batches_that_are_most_of_their_frame_are_not_copied() {
        let (frame, mut append) = frame(20);
        let place = append.batch.bytes().as_ptr();
        detach_small_part(std::slice::from_mut(&mut append), frame.len());
        assert_eq!(append.batch.bytes().as_ptr(), place);
    }
}

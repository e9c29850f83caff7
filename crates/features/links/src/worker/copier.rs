//! The loop that copies records: one fetch in flight for each broker of the source, one growing object, and its uploads.
//!
//! Commits follow the order of the objects. One that a partition refuses, or whose reply is lost, makes the copier drop all
//! that it holds, and continue from the ends in the state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesOrdered, FuturesUnordered};
use futures_util::{FutureExt as _, StreamExt as _, stream};
use ottla_client::kafka::error_text;
use ottla_control_api::view::TopicInfo;
use ottla_format::command::AppendCopies;
use ottla_jobs::{JobError, JobProgress};
use ottla_model::{Offset, PartitionId, TopicId};
use ottla_service::{IsolationLevel, MirrorService, ServiceErrorKind};
use ottla_storage::merge::{CopyBuffer, MergeError, MergeLease, MergeParts};
use ottla_wire::batch;
use tokio::time::{Instant, sleep_until};

use super::fetcher::BrokerFetch;
use super::health::ProblemSubject;
use super::memory::{BufferedResponses, covers, is_in_the_way, next_fetch_bytes};
use super::partition::{FollowedPartition, PartVerdict};
use super::{CopyPlan, LinkRun};
use crate::checkpoint::SourceGap;
use crate::error::{LinkError, LinkResult};
use crate::limits::{
    CALLS_AT_ONCE, FETCH_BYTES, FETCH_PAUSE, FETCH_PAUSE_PER_PARTITION, FETCH_WAIT, FETCHES_BYTES,
    HEALTH_INTERVAL, OBJECT_BYTES, PROBLEMS_MAX, RETRY_PAUSE, UPLOADS_MAX,
};
use crate::records::ComparedRecords;
use crate::source::{FetchTerms, SourceCluster, SourceConnection, SourceFetch, SourcePart};

/// The interval at which lasting errors are noted.
const SURVEY_INTERVAL: Duration = Duration::from_secs(1);

/// The copier of one link.
pub struct Copier<'a> {
    shared: &'a LinkRun,
    parts: &'a MergeParts,
    progress: &'a JobProgress,
    lease: &'a mut MergeLease,
    plan: Arc<CopyPlan>,
    /// The mirrors of the plan that have key compaction.
    compacted: BTreeMap<TopicId, Arc<TopicInfo>>,
    /// For questions beside the fetches.
    source: SourceCluster,
    partitions: BTreeMap<PartitionId, FollowedPartition>,
    brokers: BTreeMap<i32, BrokerLane>,
    fetches: FuturesUnordered<BoxFuture<'static, (BrokerFetch, LinkResult<Vec<SourcePart>>)>>,
    buffer: CopyBuffer,
    buffered: BufferedResponses,
    uploads: FuturesOrdered<BoxFuture<'static, Result<AppendCopies, MergeError>>>,
    /// The time from which the rate limit allows the next fetch.
    rate_allows: Instant,
}

/// The fetches from one broker of the source.
struct BrokerLane {
    is_busy: bool,
    connection: Option<SourceConnection>,
    not_before: Instant,
    /// The most bytes that the next fetch needs.
    next_bytes: usize,
    /// The next fetch begins behind this partition, so that none starves.
    last_served: Option<PartitionId>,
    /// The error of the last fetch, and the time since which there are errors.
    failing: Option<(LinkError, Instant)>,
}

impl<'a> Copier<'a> {
    pub fn new(
        shared: &'a LinkRun,
        parts: &'a MergeParts,
        progress: &'a JobProgress,
        lease: &'a mut MergeLease,
    ) -> Self {
        Self {
            shared,
            parts,
            progress,
            lease,
            plan: Arc::default(),
            compacted: BTreeMap::new(),
            source: SourceCluster::new(&shared.link),
            partitions: BTreeMap::new(),
            brokers: BTreeMap::new(),
            fetches: FuturesUnordered::new(),
            buffer: CopyBuffer::default(),
            buffered: BufferedResponses::default(),
            uploads: FuturesOrdered::new(),
            rate_allows: Instant::now(),
        }
    }

    /// Copies until this cluster fails, or the lease is over.
    pub async fn run(mut self) -> JobError {
        let mut plans = self.shared.plan.subscribe();
        let mut survey_due = Instant::now();
        loop {
            self.progress.note();
            self.start_upload();
            self.start_fetches();
            let upload_due = self.buffered.due.filter(|_| self.uploads.is_empty());
            let result = tokio::select! {
                biased;
                Some(uploaded) = self.uploads.next() => self.commit(uploaded).await,
                Ok(()) = plans.changed() => {
                    let plan = Arc::clone(&plans.borrow_and_update());
                    self.adopt(plan).await.map_err(JobError::from)
                }
                () = sleep_until(survey_due) => {
                    survey_due = Instant::now() + SURVEY_INTERVAL;
                    self.survey();
                    Ok(())
                }
                Some((fetch, parts)) = self.fetches.next() => {
                    self.receive(fetch, parts).await.map_err(JobError::from)
                }
                () = sleep_until(upload_due.unwrap_or(survey_due)) => Ok(()),
            };
            if let Err(error) = result {
                return error;
            }
        }
    }

    /// Follows the partitions of a plan. New ones begin at their ends in the state.
    async fn adopt(&mut self, plan: Arc<CopyPlan>) -> LinkResult<()> {
        let board = &self.shared.board;
        let topics: Vec<_> =
            plan.topics.iter().filter(|one| board.stop_of(one.local.id).is_none()).collect();
        let mut new = Vec::new();
        for topic in &topics {
            if topic.partitions().any(|(id, _)| !self.partitions.contains_key(&id)) {
                new.push(Arc::clone(&topic.local));
            }
        }
        let positions = self.shared.mirrors()?.positions(&new).await?;
        let mut known = std::mem::take(&mut self.partitions);
        for topic in topics {
            let segment_ms = topic.local.settings.segment_ms;
            for (id, source) in topic.partitions() {
                let followed = match known.remove(&id) {
                    Some(followed) => Some(followed.moved_to(source)),
                    None => {
                        positions.get(&id).map(|at| FollowedPartition::new(source, at, segment_ms))
                    }
                };
                self.partitions.extend(followed.map(|followed| (id, followed)));
            }
        }
        // One that left the plan and returned would otherwise begin before its buffered records.
        let unsettled = known.into_iter().filter(|(_, gone)| gone.committed < gone.end.offset);
        self.partitions.extend(unsettled.map(|(id, gone)| (id, gone.unplanned())));
        self.brokers.retain(|broker, lane| lane.is_busy || plan.brokers.contains_key(broker));
        let compacted = plan.topics.iter().filter(|topic| topic.local.settings.keys_required);
        self.compacted =
            compacted.map(|topic| (topic.local.id, Arc::clone(&topic.local))).collect();
        self.plan = plan;
        Ok(())
    }

    fn start_fetches(&mut self) {
        let is_idle = |broker: &&i32| self.brokers.get(broker).is_none_or(|lane| !lane.is_busy);
        let idle: BTreeSet<i32> = self.plan.brokers.keys().filter(is_idle).copied().collect();
        if idle.is_empty() || self.buffer.bytes() >= OBJECT_BYTES {
            return;
        }
        let mut led: BTreeMap<i32, Vec<PartitionId>> = BTreeMap::new();
        for (id, partition) in &self.partitions {
            if let Some(leader) = partition.leader().filter(|leader| idle.contains(leader)) {
                led.entry(leader).or_default().push(*id);
            }
        }
        let share = (FETCHES_BYTES / self.plan.brokers.len()).clamp(FETCH_BYTES[0], FETCH_BYTES[1]);
        let rate =
            self.shared.link.settings.rate.unwrap_or(u64::MAX) / self.plan.brokers.len() as u64;
        let bytes_max = (share as u64).min(rate / 2).max(1) as usize;
        for (broker, mut ids) in led {
            let lane = self.brokers.entry(broker).or_insert_with(|| BrokerLane {
                is_busy: false,
                connection: None,
                not_before: Instant::now(),
                next_bytes: next_fetch_bytes(0, false),
                last_served: None,
                failing: None,
            });
            lane.is_busy = true;
            let served = ids.partition_point(|id| Some(*id) <= lane.last_served);
            ids.rotate_left(served);
            let wanted = ids.iter().map(|id| &self.partitions[id]);
            let wanted = wanted
                .map(|one| SourceFetch { partition: one.source.clone(), offset: one.wanted() });
            let bytes_max = bytes_max.min(lane.next_bytes);
            let fetch = BrokerFetch {
                link: Arc::clone(&self.shared.link),
                broker,
                address: self.plan.brokers[&broker].clone(),
                connection: lane.connection.take(),
                not_before: lane.not_before.max(self.rate_allows),
                terms: FetchTerms { bytes_max, wait: FETCH_WAIT, is_committed_only: false },
                wanted: wanted.collect(),
                ids,
                memory: self.shared.memory.separate().empty_reservation(),
            };
            self.fetches.push(Box::pin(fetch.run()));
        }
    }

    async fn receive(
        &mut self,
        mut fetch: BrokerFetch,
        parts: LinkResult<Vec<SourcePart>>,
    ) -> LinkResult<()> {
        let parts = match parts {
            Ok(parts) => Box::pin(self.find_vanished(&fetch, &parts)).await.map(|()| parts),
            failed => failed,
        };
        let now = Instant::now();
        let lane = self.brokers.get_mut(&fetch.broker).expect("a busy lane stays");
        lane.is_busy = false;
        lane.connection = fetch.connection.take();
        let failing_since = lane.failing.take().map_or(now, |(_, since)| since);
        let parts = match parts {
            Ok(parts) => parts,
            Err(error) => {
                lane.failing = Some((error, failing_since));
                lane.not_before = now + RETRY_PAUSE;
                lane.next_bytes = next_fetch_bytes(0, false);
                for id in &fetch.ids {
                    self.partitions
                        .entry(*id)
                        .and_modify(|partition| partition.is_verified = false);
                }
                self.shared.is_plan_stale.notify_one();
                return Ok(());
            }
        };
        let bytes: usize = parts.iter().map(|part| part.records.len()).sum();
        let buffered = self.buffer.bytes();
        let doubtful = self.accept(&mut fetch, &parts);
        let served = fetch.ids.iter().zip(&parts).filter(|(_, part)| !part.records.is_empty());
        let last_served = served.map(|(id, _)| *id).next_back();
        // A response without new records can be as large as any, and can come at once.
        let is_full = bytes >= fetch.terms.bytes_max / 4 && self.buffer.bytes() > buffered;
        let pause = FETCH_PAUSE + FETCH_PAUSE_PER_PARTITION * fetch.ids.len() as u32;
        self.brokers.entry(fetch.broker).and_modify(|lane| {
            lane.not_before = if is_full { now } else { now + pause };
            lane.next_bytes = next_fetch_bytes(bytes, is_full);
            lane.last_served = last_served.or(lane.last_served);
        });
        if let Some(rate) = self.shared.link.settings.rate {
            self.rate_allows =
                self.rate_allows.max(now) + Duration::from_secs_f64(bytes as f64 / rate as f64);
        }
        if self.buffer.bytes() > buffered {
            self.buffered.add(fetch.memory.take(), now);
        }
        self.note_gaps(&fetch).await?;
        self.compare(doubtful).await
    }

    /// Finds the transactions that have vanished at the source, where a response may lack their markers.
    async fn find_vanished(&mut self, fetch: &BrokerFetch, parts: &[SourcePart]) -> LinkResult<()> {
        for (id, part) in fetch.ids.iter().zip(parts) {
            let Some(partition) = self.partitions.get_mut(id) else { continue };
            partition.gaps.vanished.clear();
            let Some(topic) = self.compacted.get(&id.topic) else { continue };
            let FollowedPartition { gaps, end, source, .. } = partition;
            if let Some(first) = gaps.doubtful_from(end, part, delete_retention(topic)) {
                self.source.know(&self.plan.brokers);
                let present = self.source.open_producers(source, first..end.offset).await?;
                gaps.vanished = &end.open - &present;
                self.progress.note();
            }
        }
        Ok(())
    }

    /// Asks for a check of the compacted topics whose response may lack tombstones, before it is committed.
    async fn note_gaps(&mut self, fetch: &BrokerFetch) -> LinkResult<()> {
        for id in &fetch.ids {
            let Some(topic) = self.compacted.get(&id.topic) else { continue };
            let Some(partition) = self.partitions.get_mut(id) else { continue };
            let complete_at = partition.is_complete().then_some(fetch.not_before);
            if partition.gaps.may_lack_tombstones(complete_at, delete_retention(topic)) {
                self.shared.unchecked.add(&self.shared.mirrors()?, topic).await?;
            }
        }
        Ok(())
    }

    /// Buffers the records of a response. Returns the batches to compare with stored ones.
    ///
    /// The partitions for which there is no memory are removed from the fetch.
    fn accept(
        &mut self,
        fetch: &mut BrokerFetch,
        parts: &[SourcePart],
    ) -> Vec<(PartitionId, Bytes)> {
        let mut doubtful = Vec::new();
        let buffered = self.buffer.bytes();
        let mut accepted = 0;
        let has_started = self.shared.board.has_started(self.plan.hash());
        for ((id, wanted), part) in fetch.ids.iter().zip(&fetch.wanted).zip(parts) {
            accepted += 1;
            // The partition may have moved to another lane, or have begun again.
            let is_current = |one: &&mut FollowedPartition| {
                one.wanted() == wanted.offset && one.leader() == Some(fetch.broker)
            };
            let Some(partition) = self.partitions.get_mut(id).filter(is_current) else { continue };
            partition.began_at_zero |= has_started;
            match partition.accept(*id, part, &mut self.buffer) {
                PartVerdict::Continue => {}
                PartVerdict::Retry => self.shared.is_plan_stale.notify_one(),
                PartVerdict::Compare(batch) => doubtful.push((*id, batch)),
                PartVerdict::Missed([from, until]) => {
                    let gap = SourceGap { place: wanted.partition.to_string(), from, until };
                    tracing::warn!(link = &*self.shared.link.name, "{}", gap.line());
                    self.shared.board.add_gap(gap);
                }
                PartVerdict::Stop(reason) => self.stop(*id, reason),
            }
            let added = self.buffer.bytes() - buffered;
            if !covers(&mut fetch.memory, added) && added > 2 * fetch.terms.bytes_max {
                break;
            }
        }
        fetch.ids.truncate(accepted);
        doubtful
    }

    async fn compare(&mut self, doubtful: Vec<(PartitionId, Bytes)>) -> LinkResult<()> {
        if doubtful.is_empty() {
            return Ok(());
        }
        let mirrors = self.shared.mirrors()?;
        let comparisons: Vec<_> =
            doubtful.into_iter().map(|(id, batch)| agrees(&mirrors, id, batch)).collect();
        let mut results = stream::iter(comparisons).buffered(CALLS_AT_ONCE);
        while let Some(result) = results.next().await {
            self.progress.note();
            let (id, agreed) = result?;
            let Some(partition) = self.partitions.get_mut(&id) else { continue };
            match agreed {
                Some(header) => partition.confirm(&header),
                None => {
                    let reason = partition.truncation();
                    self.stop(id, reason);
                }
            }
        }
        Ok(())
    }

    fn stop(&mut self, id: PartitionId, reason: String) {
        self.shared.board.stop(id.topic, reason);
        self.shared.is_plan_stale.notify_one();
        self.partitions.retain(|other, _| other.topic != id.topic);
    }

    /// Uploads a full buffer beside others, and one that has lingered after them.
    fn start_upload(&mut self) {
        let is_full = self.buffer.bytes() >= OBJECT_BYTES && self.uploads.len() < UPLOADS_MAX;
        let is_due = self.buffered.due.is_some_and(|due| Instant::now() >= due)
            || is_in_the_way(self.buffer.bytes(), &self.shared.memory);
        if is_full || (is_due && self.uploads.is_empty()) {
            let memory = std::mem::take(&mut self.buffered);
            let upload =
                std::mem::take(&mut self.buffer).upload(self.parts, self.progress, self.lease);
            self.uploads.push_back(Box::pin(upload.inspect(move |_| drop(memory))));
        }
    }

    async fn commit(&mut self, uploaded: Result<AppendCopies, MergeError>) -> Result<(), JobError> {
        let append = uploaded?;
        self.shared.board.until_gaps_stored().await;
        let ends: Vec<(PartitionId, Offset)> = append
            .output
            .extents
            .iter()
            .map(|one| (one.partition, one.last_offset().plus(1)))
            .collect();
        let mirrors = self.shared.mirrors()?;
        let admitted = mirrors.admit_copies(&append, || self.progress.note());
        admitted.await.map_err(LinkError::from)?;
        if mirrors.append(append).await? {
            for (id, end) in ends {
                self.partitions.entry(id).and_modify(|partition| partition.committed = end);
            }
            return Ok(());
        }
        self.uploads = FuturesOrdered::new();
        self.buffer = CopyBuffer::default();
        self.buffered = BufferedResponses::default();
        self.partitions.clear();
        self.shared.is_plan_stale.notify_one();
        Ok(())
    }

    /// Notes the errors that have lasted.
    fn survey(&self) {
        let now = Instant::now();
        let has_lasted = |since: &Instant| now - *since >= HEALTH_INTERVAL;
        let lanes = self
            .brokers
            .values()
            .filter(|lane| lane.is_busy)
            .filter_map(|lane| lane.failing.as_ref());
        let mut problems: Vec<String> = lanes
            .filter(|(_, since)| has_lasted(since))
            .map(|(error, _)| error.to_string())
            .collect();
        for partition in self.partitions.values().filter(|partition| partition.leader().is_some()) {
            if let Some((code, _)) = partition.failing.filter(|(_, since)| has_lasted(since))
                && problems.len() < PROBLEMS_MAX / 4
            {
                problems.push(format!(
                    "{}: {}",
                    partition.source,
                    error_text(code, None).unwrap_or_default()
                ));
            }
        }
        let error = problems.first().map(|problem| format!("cannot fetch: {problem}"));
        self.shared.board.set_fetch_error(error);
        self.shared.board.set_problems(ProblemSubject::Records, problems);
    }
}

/// The time for which the source of a mirror keeps tombstones and markers.
fn delete_retention(topic: &TopicInfo) -> Duration {
    Duration::from_millis(topic.settings.compaction.delete_retention_ms.max(0).unsigned_abs())
}

/// Compares a batch of the source with the stored records at its last offset. Returns its header if they agree.
async fn agrees(
    mirrors: &MirrorService,
    id: PartitionId,
    theirs: Bytes,
) -> LinkResult<(PartitionId, Option<batch::BatchHeader>)> {
    let header = batch::parse(&theirs).map_err(LinkError::of_source)?;
    let last = Offset(header.base_offset).plus(header.last_offset_delta.into());
    let own = match mirrors.read(id, last, 1, IsolationLevel::ReadUncommitted).await {
        Ok(own) => Bytes::from(own.records.pieces.concat()),
        // Retention has removed them here, or the topic is gone.
        Err(error)
            if matches!(
                error.kind,
                ServiceErrorKind::OffsetOutOfRange | ServiceErrorKind::UnknownTopicId
            ) =>
        {
            Bytes::new()
        }
        Err(error) => return Err(error.into()),
    };
    let is_same = batch::parse(&own).is_ok_and(|own| own.crc == header.crc);
    let decoded = |batches| ComparedRecords::of(batches, Vec::new()).ok();
    let is_contradicted =
        || decoded(&own).zip(decoded(&theirs)).is_none_or(|(own, theirs)| own.contradicts(&theirs));
    Ok((id, (is_same || !is_contradicted()).then_some(header)))
}

//! The loop that copies records: one fetch in flight for each broker of the source, one growing object, and its uploads.
//!
//! Commits follow the order of the objects. One that a partition refuses, or whose reply is lost, makes the copier drop all
//! that it holds, and continue from the ends in the state.
//!
//! | Module | Task |
//! | --- | --- |
//! | this one | fetches, and buffers the records |
//! | `collector` | keeps back the records that wait for a point of the source |
//! | `commits` | uploads and commits |

mod collector;
mod commits;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesOrdered, FuturesUnordered};
use futures_util::{StreamExt as _, stream};
use kafka_protocol::ResponseError;
use ottla_client::kafka::error_text;
use ottla_control_api::view::TopicInfo;
use ottla_jobs::{JobError, JobProgress};
use ottla_model::{PartitionId, TopicId};
use ottla_storage::merge::{MergeError, MergeLease, MergeParts};
use tokio::time::{Instant, sleep_until};

use self::collector::{AdmittedPart, PointCollector, has_commit};
use self::commits::ReadyCommit;
use super::fetcher::BrokerFetch;
use super::health::ProblemSubject;
use super::memory::{BufferedObject, covers, next_fetch_bytes};
use super::partition::{FollowedPartition, PartVerdict};
use super::{CopyPlan, LinkRun};
use crate::checkpoint::SourceGap;
use crate::error::{LinkError, LinkResult};
use crate::limits::{
    CALLS_AT_ONCE, FETCH_BYTES, FETCH_PAUSE, FETCH_PAUSE_PER_PARTITION, FETCH_WAIT, FETCHES_BYTES,
    HEALTH_INTERVAL, OBJECT_BYTES, PROBLEMS_MAX, RETRY_PAUSE,
};
use crate::points::is_point_exact;
use crate::records::agrees;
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
    next: BufferedObject,
    uploads: FuturesOrdered<BoxFuture<'static, Result<ReadyCommit, MergeError>>>,
    point: PointCollector,
    /// The gate's count of passed markers at which the stored point was exact. `None` if the state knows that it is not.
    exact_at: Option<u64>,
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
            next: BufferedObject::default(),
            uploads: FuturesOrdered::new(),
            point: PointCollector::default(),
            exact_at: None,
            rate_allows: Instant::now(),
        }
    }

    /// Copies until this cluster fails, or the lease is over.
    pub async fn run(mut self) -> JobError {
        let mut plans = self.shared.plan.subscribe();
        let mut slices = self.shared.slices.subscribe();
        let mut survey_due = Instant::now();
        if let Err(error) = self.read_exactness().await {
            return error.into();
        }
        loop {
            self.progress.note();
            self.start_upload();
            self.advance_point();
            self.start_fetches();
            let upload_due = self.next.due.filter(|_| self.uploads.is_empty());
            let result = tokio::select! {
                biased;
                Some(uploaded) = self.uploads.next() => self.commit(uploaded).await,
                Ok(()) = plans.changed() => {
                    let plan = Arc::clone(&plans.borrow_and_update());
                    self.adopt(plan).await.map_err(JobError::from)
                }
                Ok(()) = slices.changed() => self.adopt(Arc::clone(&self.plan)).await.map_err(JobError::from),
                goal = self.shared.gate.next_goal() => {
                    self.point.aim_at(goal);
                    Ok(())
                }
                () = sleep_until(survey_due) => {
                    survey_due = Instant::now() + SURVEY_INTERVAL;
                    self.survey();
                    Box::pin(self.tend_point()).await.map_err(JobError::from)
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

    async fn read_exactness(&mut self) -> LinkResult<()> {
        if self.shared.slices.borrow().is_main {
            let is_exact = is_point_exact(&self.shared.mirrors()?, &self.shared.link.name).await?;
            self.exact_at = is_exact.then(|| self.shared.gate.passed());
        }
        Ok(())
    }

    async fn tend_point(&mut self) -> LinkResult<()> {
        self.mark_transactional().await?;
        self.look_at_other_partitions().await
    }

    /// Follows the partitions of a plan that are in this worker's slices. New ones begin at their ends in the state.
    async fn adopt(&mut self, plan: Arc<CopyPlan>) -> LinkResult<()> {
        let board = &self.shared.board;
        let topics: Vec<_> =
            plan.topics.iter().filter(|one| board.stop_of(one.local.id).is_none()).collect();
        let slices = Arc::clone(&self.shared.slices.borrow());
        let mut new = Vec::new();
        for topic in &topics {
            if topic
                .partitions()
                .any(|(id, _)| slices.has(&topic.local, id) && !self.partitions.contains_key(&id))
            {
                new.push(Arc::clone(&topic.local));
            }
        }
        let positions = self.shared.mirrors()?.positions(&new).await?;
        let mut known = std::mem::take(&mut self.partitions);
        for topic in topics {
            let segment_ms = topic.local.settings.segment_ms;
            for (id, source) in topic.partitions().filter(|(id, _)| slices.has(&topic.local, *id)) {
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
        if idle.is_empty() || self.next.buffer.bytes() >= OBJECT_BYTES {
            return;
        }
        let mut led: BTreeMap<i32, Vec<PartitionId>> = BTreeMap::new();
        for (id, partition) in
            self.partitions.iter().filter(|(id, _)| !self.point.held.contains(id))
        {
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
                copied: ids.iter().map(|id| self.partitions[id].copied_end()).collect(),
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
        let buffered = self.buffered_bytes();
        let collected = self.point.object.buffer.bytes();
        let doubtful = self.accept(&mut fetch, &parts);
        let served = fetch.ids.iter().zip(&parts).filter(|(_, part)| !part.records.is_empty());
        let last_served = served.map(|(id, _)| *id).next_back();
        // A response without new records can be as large as any, and can come at once.
        let is_full = bytes >= fetch.terms.bytes_max / 4 && self.buffered_bytes() > buffered;
        let pause = FETCH_PAUSE + FETCH_PAUSE_PER_PARTITION * fetch.ids.len() as u32;
        self.brokers.entry(fetch.broker).and_modify(|lane| {
            let throttled_until =
                lane.connection.as_ref().and_then(SourceConnection::throttled_until);
            lane.not_before = throttled_until.unwrap_or(if is_full { now } else { now + pause });
            lane.next_bytes = next_fetch_bytes(bytes, is_full);
            lane.last_served = last_served.or(lane.last_served);
        });
        if let Some(rate) = self.shared.link.settings.rate {
            self.rate_allows =
                self.rate_allows.max(now) + Duration::from_secs_f64(bytes as f64 / rate as f64);
        }
        if self.point.object.buffer.bytes() > collected {
            self.point.object.add(fetch.memory.take(), now);
        }
        if self.next.buffer.bytes() > buffered - collected {
            self.next.add(fetch.memory.take(), now);
        }
        self.shared.fetched_bytes.fetch_add(self.buffered_bytes() - buffered, Ordering::Relaxed);
        self.note_gaps(&fetch).await?;
        self.compare(doubtful).await
    }

    fn buffered_bytes(&self) -> usize {
        self.next.buffer.bytes() + self.point.object.buffer.bytes()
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
            let goal = self.point.goal.as_ref().filter(|_| self.point.held.contains(id));
            let complete_at = complete_at.or(goal.map(|goal| goal.read_at));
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
        let buffered = self.buffered_bytes();
        let mut accepted = 0;
        let has_started = self.shared.board.has_started(self.plan.hash());
        let is_main = self.shared.slices.borrow().is_main;
        for ((id, wanted), part) in fetch.ids.iter().zip(&fetch.wanted).zip(parts) {
            accepted += 1;
            // The partition may have moved to another lane, or have begun again.
            let is_current = |one: &&mut FollowedPartition| {
                one.wanted() == wanted.offset && one.leader() == Some(fetch.broker)
            };
            let Some(partition) = self.partitions.get_mut(id).filter(is_current) else { continue };
            let is_outside = part.error_code == ResponseError::OffsetOutOfRange.code();
            if !is_main && is_outside && part.log_start > partition.end.offset {
                // The main worker passes the gap. The next plan brings the partition back, at its new end.
                let left =
                    self.partitions.remove(id).filter(|left| left.committed < left.end.offset);
                self.partitions.extend(left.map(|left| (*id, left.unplanned())));
                continue;
            }
            partition.began_at_zero |= has_started;
            match self.accept_part(*id, part) {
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
            let added = self.buffered_bytes() - buffered;
            if !covers(&mut fetch.memory, added) && added > 2 * fetch.terms.bytes_max {
                break;
            }
        }
        fetch.ids.truncate(accepted);
        doubtful
    }

    /// Buffers the records of a followed partition, as far as the gate lets them pass.
    fn accept_part(&mut self, id: PartitionId, part: &SourcePart) -> PartVerdict {
        let partition = self.partitions.get_mut(&id).expect("the caller has found it");
        let gate = &self.shared.gate;
        let is_gated = self.plan.gated.contains(&id.topic) && !gate.is_open();
        if !is_gated && !self.point.collected.contains(&id) {
            let has_points = !self.plan.gated.is_empty() || self.exact_at.is_some();
            if has_points && has_commit(part, partition.end.offset) {
                gate.note_passed();
            }
            return partition.accept(id, part, &mut self.next.buffer);
        }
        let AdmittedPart { part, is_collected, is_cut } =
            self.point.admit(id, partition.end.offset, part);
        let buffer =
            if is_collected { &mut self.point.object.buffer } else { &mut self.next.buffer };
        let verdict = partition.accept(id, &part, buffer);
        if is_cut && partition.is_verified && verdict == PartVerdict::Continue {
            self.point.held.insert(id);
        }
        verdict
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

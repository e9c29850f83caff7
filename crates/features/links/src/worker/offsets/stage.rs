//! Offsets that wait until the mirrors have all that the source had when they were read.
//!
//! Kafka writes the markers of a transaction one by one, so its offsets can be visible while its records are undecided.
//! A stage therefore also waits for the transactions that were open. One that stays open for longer than a marker can be
//! late has committed nothing, and the stage then waits only for the records up to that moment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_env::delay;
use ottla_format::command::{CopiedGroup, PartitionTrim};
use ottla_model::{GroupId, Offset, PartitionId, TopicId};
use tokio::time::Instant;

use super::points::OfferedPoint;
use crate::error::LinkResult;
use crate::groups::CopiedOffsets;
use crate::limits::{LATE_MARKER_MAX, STAGE_LOOK_INTERVAL, STAGE_WAIT_REPORTED};
use crate::source::{LATEST, SourceCluster, SourcePartition};
use crate::worker::{CopyPlan, LinkRun};

pub struct OffsetStage {
    pub offsets: CopiedOffsets,
    pub trims: Vec<PartitionTrim>,
    pub read_at: Instant,
    /// The point of an Ottla, which has the offsets of the consumer groups. The copier then waits for the records.
    pub point: Option<OfferedPoint>,
    /// The partitions that have not reached their ends; `None` until the ends are read.
    awaited: Option<Vec<AwaitedEnd>>,
    /// The time until which it also waits for open transactions.
    decisions_until: Option<Instant>,
}

struct AwaitedEnd {
    id: PartitionId,
    source: SourcePartition,
    end: Offset,
}

impl OffsetStage {
    pub fn new(offsets: CopiedOffsets, trims: Vec<PartitionTrim>, read_at: Instant) -> Self {
        Self { offsets, trims, read_at, point: None, awaited: None, decisions_until: None }
    }

    /// Keeps the stage from undoing a later reset at the source. `news` has all offsets that differ from the stored ones.
    pub fn limit_to(&mut self, news: &CopiedOffsets) {
        let latest: BTreeMap<&GroupId, &CopiedGroup> =
            news.all().map(|copy| (&copy.group, copy)).collect();
        for groups in [&mut self.offsets.consumer_groups, &mut self.offsets.share_groups] {
            groups.retain_mut(|staged| {
                let Some(latest) = latest.get(&staged.group) else { return false };
                staged.offsets.retain(|id, offset| {
                    let Some(newer) = latest.offsets.get(id) else { return false };
                    if newer.0 < offset.0 {
                        offset.clone_from(newer);
                    }
                    true
                });
                !staged.offsets.is_empty()
            });
        }
    }

    pub fn is_measured(&self) -> bool {
        self.awaited.is_some()
    }

    /// Reads the ends that the mirrors must reach.
    pub async fn measure(&mut self, source: &mut SourceCluster, plan: &CopyPlan) -> LinkResult<()> {
        source.know(&plan.brokers);
        let awaited = plan.topics.iter().flat_map(|topic| topic.partitions());
        let mut awaited: Vec<_> =
            awaited.map(|(id, source)| AwaitedEnd { id, source, end: Offset::ZERO }).collect();
        read_ends(source, &mut awaited).await?;
        self.awaited = Some(awaited);
        self.decisions_until = (!plan.has_atomic_markers).then(|| Instant::now() + LATE_MARKER_MAX);
        Ok(())
    }

    /// Whether all mirrors reach their ends before a deadline. One that has left the link is not waited for.
    pub async fn is_reached_before(
        &mut self,
        shared: &LinkRun,
        source: &mut SourceCluster,
        deadline: Instant,
    ) -> LinkResult<bool> {
        let awaited = self.awaited.as_mut().expect("the stage is measured");
        loop {
            let plan = Arc::clone(&shared.plan.borrow());
            let ids: BTreeSet<TopicId> =
                awaited.iter().map(|partition| partition.id.topic).collect();
            let topics = plan.topics.iter().filter(|topic| ids.contains(&topic.local.id));
            let topics: Vec<_> = topics.map(|topic| Arc::clone(&topic.local)).collect();
            let positions = shared.mirrors()?.positions(&topics).await?;
            let mut lacks_records = false;
            awaited.retain(|partition| {
                let Some(bounds) = positions.get(&partition.id).map(|own| own.bounds) else {
                    return false;
                };
                lacks_records |= bounds.high_watermark < partition.end;
                let reached = if self.decisions_until.is_some() {
                    bounds.last_stable
                } else {
                    bounds.high_watermark
                };
                reached < partition.end
            });
            if awaited.is_empty() || Instant::now() >= deadline {
                return Ok(awaited.is_empty());
            }
            if !lacks_records && self.decisions_until.is_some_and(|until| Instant::now() >= until) {
                // The leaders may have moved since the stage was measured.
                let present: BTreeMap<_, _> =
                    plan.topics.iter().map(|topic| (topic.local.id, &topic.source)).collect();
                for partition in awaited.iter_mut() {
                    partition.source.topic = Arc::clone(present[&partition.id.topic]);
                }
                awaited.retain(|partition| {
                    (partition.source.index as usize) < partition.source.topic.leaders.len()
                });
                read_ends(source, awaited).await?;
                self.decisions_until = None;
            }
            delay(STAGE_LOOK_INTERVAL).await;
        }
    }

    /// The problem of a stage that has waited for long.
    pub fn lasting_wait(&self) -> Option<String> {
        let awaited = match self.awaited.as_deref() {
            Some([first, ..]) => format!("{} is copied up to offset {}", first.source, first.end),
            _ if self.point.is_some() => "all partitions are copied up to their time".to_owned(),
            _ => "all topics have a mirror, and a leader at the source".to_owned(),
        };
        (self.read_at.elapsed() >= STAGE_WAIT_REPORTED)
            .then(|| format!("the offsets of groups wait until {awaited}"))
    }
}

/// Waits for a plan with every topic that the source had at a time.
pub async fn plan_after(shared: &LinkRun, time: Instant) -> Arc<CopyPlan> {
    let mut plans = shared.plan.subscribe();
    shared.is_plan_stale.notify_one();
    let is_new = |plan: &Arc<CopyPlan>| plan.complete_at.is_some_and(|at| at >= time);
    Arc::clone(&plans.wait_for(is_new).await.expect("the run has the sender"))
}

async fn read_ends(source: &mut SourceCluster, awaited: &mut [AwaitedEnd]) -> LinkResult<()> {
    let partitions: Vec<_> = awaited.iter().map(|partition| partition.source.clone()).collect();
    for (partition, end) in awaited.iter_mut().zip(source.offsets(&partitions, LATEST).await?) {
        partition.end = end;
    }
    Ok(())
}

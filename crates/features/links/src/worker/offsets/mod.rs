//! The loop that copies the offsets of groups, and on request the log starts.
//!
//! # Offsets never overtake outputs
//!
//! An application commits an offset after it has written the outputs of the records before it, to any topic. A copy of
//! that offset without those outputs would skip work after a failover. So offsets that move forward wait in a `stage`
//! until all mirrors have everything that the source had when the offsets were read.
//!
//! Meanwhile a group gets only offsets that repeat work: the log start where it has none, since its consumers might
//! otherwise begin at the end, and an offset that the source has moved back.
//!
//! The offsets of an Ottla come from its `points`, and are stored together with the transactions that have committed them.
//!
//! Log starts are read before the offsets, and applied after them. So they remove no record that a group still needs.

mod points;
mod stage;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_control_api::MirrorPosition;
use ottla_env::delay;
use ottla_format::command::{CopiedGroup, PartitionTrim};
use ottla_model::{GroupId, Offset, PartitionId, TopicId};
use ottla_service::{MirrorService, ServiceError};
use tokio::time::{Instant, timeout};

use self::points::PointFollower;
use self::stage::{OffsetStage, plan_after};
use super::health::ProblemSubject;
use super::{CopyPlan, LinkRun, pause_after};
use crate::error::LinkResult;
use crate::groups::{CopiedOffsets, store_offsets, store_share_starts};
use crate::limits::{CALLS_AT_ONCE, FOLLOW_INTERVAL, OFFSETS_REFRESH};
use crate::log_starts::due_trims;
use crate::source::SourceCluster;

type MirrorPositions = BTreeMap<PartitionId, MirrorPosition>;

/// An offset that a group has here.
#[derive(Clone, PartialEq)]
struct StoredOffset {
    offset: Offset,
    /// `None` unless this worker has stored the offset as one of the source.
    metadata: Option<Arc<str>>,
}

struct OffsetFollower<'a> {
    shared: &'a LinkRun,
    source: SourceCluster,
    stored: BTreeMap<GroupId, BTreeMap<PartitionId, StoredOffset>>,
    stored_since: Instant,
    stage: Option<OffsetStage>,
    points: PointFollower,
    /// The share groups that have refused the last stage.
    refusals: Vec<String>,
}

pub async fn follow<Never>(shared: &LinkRun) -> Never {
    let mut follower = OffsetFollower {
        shared,
        source: SourceCluster::new(&shared.link),
        stored: BTreeMap::new(),
        stored_since: Instant::now(),
        stage: None,
        points: PointFollower::default(),
        refusals: Vec::new(),
    };
    let mut has_failed = false;
    loop {
        let began = Instant::now();
        let mut result = Box::pin(follower.round()).await;
        let next = Instant::now() + pause_after(began, FOLLOW_INTERVAL);
        // Also after a failure: the mirrors may reach a stage although the source is gone.
        if let Err(error) = Box::pin(follower.apply_stage_before(next)).await {
            result = result.and(Err(error));
        }
        // A single failure is usually a coordinator that moves.
        if result.is_ok() || has_failed {
            let failure = |error| vec![format!("cannot copy the offsets of groups: {error}")];
            shared
                .board
                .set_problems(ProblemSubject::Groups, result.clone().unwrap_or_else(failure));
        }
        has_failed = result.is_err();
        delay(next.saturating_duration_since(Instant::now())).await;
    }
}

impl OffsetFollower<'_> {
    /// Reads the source, and stores the offsets that need no wait. Returns the groups that cannot be copied.
    async fn round(&mut self) -> LinkResult<Vec<String>> {
        let plan = Arc::clone(&self.shared.plan.borrow());
        if plan.topics.is_empty() {
            return Ok(Vec::new());
        }
        self.source.know(&plan.brokers);
        let mirrors = self.shared.mirrors()?;
        let trims = match self.stage {
            Some(_) => Vec::new(),
            None => due_trims(&mut self.source, &mirrors, &plan.topics).await?,
        };
        let groups = self.source.groups().await?;
        let read_at = Instant::now();
        let mut point = match self.stage {
            Some(_) => None,
            None => Box::pin(self.points.read(self.shared, &mut self.source, &mirrors)).await?,
        };
        let plan = point.as_ref().map_or(plan, |point| Arc::clone(&point.plan));
        let mut latest = CopiedOffsets::of(&groups, &plan.topics);
        if let Some(point) = &mut point {
            latest.consumer_groups = point.take_groups();
            point.problems.clone_from(&latest.problems);
        }
        let mut news = self.news_in(latest);
        let positions = positions_of(&mirrors, &plan, &news).await?;
        let has_stored = self.store_repeating(&mirrors, &news, &positions).await;
        if let Some(offered) = self.stage.as_mut().and_then(|stage| stage.point.as_mut())
            && !matches!(has_stored, Ok(false))
        {
            // The copier may have stored them just before. The next point has them again.
            offered.groups.clear();
        }
        has_stored?;
        let mut problems = std::mem::take(&mut news.problems);
        let is_ahead = |group: &&CopiedGroup| {
            let mut offsets = group.offsets.iter();
            offsets.any(|(id, (offset, _))| {
                positions.get(id).is_some_and(|own| own.bounds.high_watermark < *offset)
            })
        };
        // A group that keeps up with its producers is ahead for a moment in most rounds.
        let ahead = news.all().filter(|_| self.stage.is_some()).filter(is_ahead);
        self.shared.board.set_groups_ahead(ahead.map(|group| &group.group));
        let offered = point.and_then(|point| {
            self.points.offer(self.shared, &point, std::mem::take(&mut news.consumer_groups))
        });
        match &mut self.stage {
            Some(stage) => {
                stage.limit_to(&news);
                problems.extend(stage.lasting_wait());
            }
            None if offered.is_none() && trims.is_empty() && news.all().next().is_none() => {
                self.refusals.clear()
            }
            None => self.stage.insert(OffsetStage::new(news, trims, read_at)).point = offered,
        }
        problems.extend(self.refusals.iter().cloned().chain(self.points.problem()));
        Ok(problems)
    }

    /// Leaves out the offsets that are stored, and forgets those that the source no longer has.
    fn news_in(&mut self, mut latest: CopiedOffsets) -> CopiedOffsets {
        let mut earlier = std::mem::take(&mut self.stored);
        if self.stored_since.elapsed() >= OFFSETS_REFRESH {
            earlier.clear();
            self.stored_since = Instant::now();
        }
        for groups in [&mut latest.consumer_groups, &mut latest.share_groups] {
            groups.retain_mut(|copy| {
                let mut stored = earlier.remove(&copy.group).unwrap_or_default();
                stored.retain(|id, _| copy.offsets.contains_key(id));
                copy.offsets.retain(|id, (offset, metadata)| {
                    stored.get(id).is_none_or(|own| {
                        own.offset != *offset || own.metadata.as_ref() != Some(metadata)
                    })
                });
                self.stored.insert(copy.group.clone(), stored);
                !copy.offsets.is_empty()
            });
        }
        latest
    }

    /// Stores the offsets that can only repeat work. Returns whether a consumer group had one.
    async fn store_repeating(
        &mut self,
        mirrors: &MirrorService,
        news: &CopiedOffsets,
        positions: &MirrorPositions,
    ) -> LinkResult<bool> {
        self.read_own(mirrors, &news.consumer_groups).await?;
        let mut repeating = Vec::new();
        for copy in &news.consumer_groups {
            let stored = self.stored.entry(copy.group.clone()).or_default();
            let mut offsets = BTreeMap::new();
            for (id, (latest, _)) in &copy.offsets {
                let Some(position) = positions.get(id) else { continue };
                let own = stored.get(id).map(|own| own.offset);
                let offset = repeating_offset(own, *latest, position.bounds.log_start);
                if own != Some(offset) {
                    stored.insert(*id, StoredOffset { offset, metadata: None });
                    offsets.insert(*id, (offset, Arc::from("")));
                }
            }
            repeating.extend(
                (!offsets.is_empty()).then(|| CopiedGroup { group: copy.group.clone(), offsets }),
            );
        }
        let has_stored = !repeating.is_empty();
        store_offsets(mirrors, &self.shared.link.name, repeating)
            .await
            .inspect_err(|_| self.stored.clear())?;
        for copy in &news.share_groups {
            let stored = self.stored.entry(copy.group.clone()).or_default();
            let unknown = copy.offsets.keys().filter(|id| !stored.contains_key(id));
            let starts: Vec<_> = unknown.map(|id| (*id, Offset::ZERO)).collect();
            // The stage reports a refusal.
            if mirrors.copy_share_starts(&copy.group, starts.clone(), false).await.is_ok() {
                stored.extend(
                    starts
                        .into_iter()
                        .map(|(id, offset)| (id, StoredOffset { offset, metadata: None })),
                );
            }
        }
        Ok(has_stored)
    }

    /// Reads the offsets that an earlier worker, or a consumer of the mirrors, has stored.
    async fn read_own(
        &mut self,
        mirrors: &MirrorService,
        groups: &[CopiedGroup],
    ) -> LinkResult<()> {
        let mut reads = Vec::new();
        for copy in groups {
            let stored = self.stored.entry(copy.group.clone()).or_default();
            let unknown = copy.offsets.keys().filter(|id| !stored.contains_key(id));
            let unknown: Vec<PartitionId> = unknown.copied().collect();
            if !unknown.is_empty() {
                reads.push(async move {
                    Ok::<_, ServiceError>((
                        &copy.group,
                        mirrors.group_offsets(&copy.group, unknown).await?,
                    ))
                });
            }
        }
        let found: Vec<_> = stream::iter(reads).buffered(CALLS_AT_ONCE).try_collect().await?;
        for (group, offsets) in found {
            let own = offsets
                .into_iter()
                .map(|(id, offset)| (id, StoredOffset { offset, metadata: None }));
            self.stored.entry(group.clone()).or_default().extend(own);
        }
        Ok(())
    }

    /// Applies the stage if the mirrors reach it in time.
    async fn apply_stage_before(&mut self, deadline: Instant) -> LinkResult<()> {
        let Some(stage) = &mut self.stage else { return Ok(()) };
        if let Some(point) = &mut stage.point {
            let Some(is_stored) = self.points.outcome(self.shared, point, deadline).await else {
                return Ok(());
            };
            let groups = std::mem::take(&mut point.groups);
            let OffsetStage { offsets, trims, .. } = self.stage.take().expect("it has the point");
            if !is_stored {
                self.stored.clear();
                return Ok(());
            }
            self.note_stored(groups);
            return self.apply(offsets, trims).await;
        }
        if !stage.is_measured() {
            let within = deadline.saturating_duration_since(Instant::now());
            let Ok(plan) = timeout(within, plan_after(self.shared, stage.read_at)).await else {
                return Ok(());
            };
            stage.measure(&mut self.source, &plan).await?;
        }
        if !stage.is_reached_before(self.shared, &mut self.source, deadline).await? {
            return Ok(());
        }
        let OffsetStage { offsets, trims, .. } = self.stage.take().expect("it was just reached");
        self.apply(offsets, trims).await
    }

    async fn apply(&mut self, offsets: CopiedOffsets, trims: Vec<PartitionTrim>) -> LinkResult<()> {
        let mirrors = self.shared.mirrors()?;
        let stored =
            store_offsets(&mirrors, &self.shared.link.name, offsets.consumer_groups.clone()).await;
        stored.inspect_err(|_| self.stored.clear())?;
        let mut applied = offsets.consumer_groups;
        self.refusals.clear();
        for copy in offsets.share_groups {
            match store_share_starts(&mirrors, &copy).await {
                None => applied.push(copy),
                Some(refusal) => self.refusals.push(refusal),
            }
        }
        self.note_stored(applied);
        Ok(mirrors.trim(trims).await?)
    }

    fn note_stored(&mut self, groups: Vec<CopiedGroup>) {
        for CopiedGroup { group, offsets } in groups {
            let own = offsets.into_iter().map(|(id, (offset, metadata))| {
                (id, StoredOffset { offset, metadata: Some(metadata) })
            });
            self.stored.entry(group).or_default().extend(own);
        }
    }
}

/// The offset of a group while the source's `latest` waits. An offset before the log start would make its consumers reset.
fn repeating_offset(own: Option<Offset>, latest: Offset, log_start: Offset) -> Offset {
    own.unwrap_or(log_start).max(log_start).min(latest)
}

/// The positions of the mirrors in which these groups have offsets.
async fn positions_of(
    mirrors: &MirrorService,
    plan: &CopyPlan,
    groups: &CopiedOffsets,
) -> LinkResult<MirrorPositions> {
    let used: BTreeSet<TopicId> =
        groups.all().flat_map(|group| group.offsets.keys().map(|id| id.topic)).collect();
    let topics = plan.topics.iter().filter(|topic| used.contains(&topic.local.id));
    let topics: Vec<_> = topics.map(|topic| Arc::clone(&topic.local)).collect();
    Ok(mirrors.positions(&topics).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_waiting_group_never_moves_past_a_record_that_the_mirror_has() {
        let offset = |own: Option<i64>, latest, log_start| {
            repeating_offset(own.map(Offset), Offset(latest), Offset(log_start)).0
        };
        assert_eq!(offset(None, 200, 0), 0);
        assert_eq!(offset(Some(20), 200, 0), 20);
        assert_eq!(offset(Some(0), 200, 50), 50, "the mirror has begun at the source's log start");
        assert_eq!(offset(Some(200), 10, 0), 10, "a reset");
        assert_eq!(offset(None, 10, 50), 10, "the group is behind the log start at the source too");
    }
}

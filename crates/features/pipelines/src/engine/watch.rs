//! The looks of an engine at its surroundings. They run beside its loop, so that no round waits for them.

use std::collections::BTreeMap;

use ottla_env::delay;
use ottla_groups::GroupError;
use ottla_jobs::{JobProgress, JobRun};
use ottla_service::records::is_transient;
use ottla_service::{GroupOverview, ServiceErrorKind};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::CLIENT_ID;
use super::layout::EngineLayout;
use crate::error::{PipelineError, PipelineErrorKind, PipelineResult};
use crate::judge::{LaneSighting, PipelineJudge, StageSighting, TaskHolder};
use crate::limits::{HEALTH_INTERVAL, IDLE_STAGE_LOOKS, WATCH_INTERVAL};
use crate::log::PipelineAccess;
use crate::reports::EngineHealth;
use crate::stored::{self, PipelineDocuments, TopicPositions, WRITER_KEY, WriterMark};

/// The news that the loop and the watch leave for each other.
#[derive(Default)]
pub(super) struct EngineBoard(Mutex<BoardNews>);

#[derive(Default)]
struct BoardNews {
    /// For the loop: the result of the session.
    end: Option<PipelineResult<()>>,
    /// For the loop, by slot.
    sightings: BTreeMap<usize, StageSighting>,
    /// For the watch. The loop renews it once the watch has taken it.
    snapshot: Option<EngineSnapshot>,
    is_snapshot_wanted: bool,
}

/// The state of the judge after a commit.
struct EngineSnapshot {
    health: EngineHealth,
    source: TopicPositions,
    /// The slots of the stages that have tasks.
    busy: Vec<usize>,
}

impl EngineBoard {
    /// Whether [`Self::exchange`] has something to do.
    pub fn has_news(&self) -> bool {
        let news = self.0.lock();
        news.end.is_some() || !news.sightings.is_empty() || news.is_snapshot_wanted
    }

    /// Applies the sightings between two rounds. Returns the result of the session, if it has to end.
    pub fn exchange(
        &self,
        judge: &mut PipelineJudge,
        source_error: Option<&str>,
        has_committed: bool,
    ) -> Option<PipelineResult<()>> {
        let mut news = self.0.lock();
        for (slot, sighting) in std::mem::take(&mut news.sightings) {
            judge.observe(slot, &sighting);
        }
        if has_committed && std::mem::take(&mut news.is_snapshot_wanted) {
            let progress = &judge.documents.progress;
            let stages = judge.stage_health();
            let busy = stages.iter().filter(|(_, stage)| stage.waiting + stage.working > 0);
            let busy = busy.map(|(slot, _)| *slot).collect();
            let health = EngineHealth {
                counts: progress.counts,
                source_lag: 0,
                source_error: source_error.map(str::to_owned),
                last_loss: progress.last_loss.clone(),
                stages: stages.into_iter().map(|(_, stage)| stage).collect(),
            };
            news.snapshot = Some(EngineSnapshot { health, source: progress.source.clone(), busy });
        }
        news.end.take()
    }
}

/// The state of the watch between two looks.
#[derive(Default)]
struct EarlierLooks {
    count: u64,
    saved_at: Option<Instant>,
    /// The members of each stage's groups, by slot.
    members: BTreeMap<usize, u32>,
    /// The offsets of each stage's consumer group, by slot and partition.
    committed: BTreeMap<usize, BTreeMap<i32, i64>>,
}

pub(super) struct EngineWatch<'a> {
    pub access: PipelineAccess<'a>,
    pub board: &'a EngineBoard,
    /// As at the start of the session.
    pub documents: PipelineDocuments,
    pub layout: EngineLayout,
    pub mark: WriterMark,
    pub progress: JobProgress,
}

impl EngineWatch<'_> {
    /// Never returns. It asks the loop to end the session, so that no round is cut off.
    pub async fn run(&self, run: &mut JobRun) -> PipelineResult<()> {
        let mut earlier = EarlierLooks::default();
        let end = loop {
            self.board.0.lock().is_snapshot_wanted = true;
            delay(WATCH_INTERVAL).await;
            match self.look(run, &mut earlier).await {
                Ok(true) => {}
                Ok(false) => break Ok(()),
                Err(PipelineError { kind: PipelineErrorKind::Service(kind), .. })
                    if is_transient(kind) => {}
                Err(error) => break Err(error),
            }
        };
        self.board.0.lock().end = Some(end);
        std::future::pending().await
    }

    /// Returns whether the session continues.
    async fn look(&self, run: &mut JobRun, earlier: &mut EarlierLooks) -> PipelineResult<bool> {
        let access = self.access;
        // The commits have their own fence, so the session outlasts a control plane that does not answer.
        let Ok(answer) = run.acquire(run.job()).await else { return Ok(true) };
        if answer.lease().is_none() {
            return Ok(false);
        }
        if let Some(owner) = run.definition().and_then(|job| job.owner.as_ref()) {
            access.service.caller_for(owner, CLIENT_ID)?;
        }
        let mark = access.read_owned(WRITER_KEY).await?;
        if mark.get(WRITER_KEY) != Some(&stored::encode(&self.mark)) {
            return Ok(false);
        }
        // The next session reports a topic that is missing or denied, if its versions still need that.
        if Box::pin(EngineLayout::find(access, &self.documents)).await.ok().as_ref()
            != Some(&self.layout)
        {
            return Ok(false);
        }
        // The loop may wait for a quota for longer than a job may stand still.
        if access.service.produce_allowance(access.caller, WATCH_INTERVAL).is_some() {
            self.progress.note();
        }
        let Some(snapshot) = self.board.0.lock().snapshot.take() else { return Ok(true) };
        self.look_at_stages(&snapshot.busy, earlier).await?;
        let saved_at = &mut earlier.saved_at;
        if saved_at.is_none_or(|time| time.elapsed() >= HEALTH_INTERVAL) {
            let health = EngineHealth {
                source_lag: self.source_lag(&snapshot.source).await,
                ..snapshot.health
            };
            let json = serde_json::to_vec(&health).expect("it has only texts and numbers");
            // The first one also removes the failure of an earlier session.
            if (saved_at.is_none() || json != run.checkpoint())
                && run.save(json.into()).await.is_ok()
            {
                *saved_at = Some(Instant::now());
            }
        }
        Ok(true)
    }

    async fn look_at_stages(
        &self,
        busy: &[usize],
        earlier: &mut EarlierLooks,
    ) -> PipelineResult<()> {
        let includes_idle = earlier.count.is_multiple_of(IDLE_STAGE_LOOKS);
        earlier.count += 1;
        for slot in self.layout.results.keys().copied() {
            let members = earlier.members.entry(slot).or_default();
            let stage = &self.documents.progress.stages[slot].name;
            let sighting = match includes_idle || busy.contains(&slot) {
                true => self.sighting(stage, earlier.committed.entry(slot).or_default()).await?,
                false => StageSighting { members: *members, ..StageSighting::default() },
            };
            *members = sighting.members;
            self.board.0.lock().sightings.insert(slot, sighting);
        }
        Ok(())
    }

    async fn source_lag(&self, positions: &TopicPositions) -> u64 {
        let source = self.access.bounds(&self.documents.present().definition.source).await;
        source.map_or(0, |(topic, bounds)| positions.lag(topic.id, &bounds))
    }

    /// `committed` has the offsets of the consumer group from the last look.
    async fn sighting(
        &self,
        stage: &str,
        committed: &mut BTreeMap<i32, i64>,
    ) -> PipelineResult<StageSighting> {
        let PipelineAccess { service, caller, names } = self.access;
        let topic = names.task_topic(stage);
        let (_, bounds) = self.access.bounds(&topic).await?;
        let lanes = bounds.iter().map(|bounds| LaneSighting {
            log_start: bounds.log_start.0,
            end: bounds.last_stable.0,
            ..LaneSighting::default()
        });
        let mut sighting = StageSighting { lanes: lanes.collect(), ..StageSighting::default() };
        let mut present = BTreeMap::new();
        for group in [names.consumer_group(stage), names.share_group(stage)] {
            match Box::pin(service.group_overview(caller, group.as_str().into())).await {
                Ok(overview) => add_group(&mut sighting, &mut present, &topic, &overview),
                Err(error) if error.kind == ServiceErrorKind::Group(GroupError::GroupNotFound) => {}
                Err(error) => {
                    return Err(PipelineError::during(
                        &format!("describe the group {group}"),
                        error,
                    ));
                }
            }
        }
        let mut expired = std::mem::replace(committed, present);
        expired.retain(|partition, offset| {
            let lane = sighting.lanes.get(*partition as usize);
            !committed.contains_key(partition)
                && lane.is_some_and(|lane| (1..=lane.end).contains(offset))
        });
        if !expired.is_empty() && sighting.consumers.is_empty() {
            // Otherwise the next worker would begin with the first task that the topic still has.
            let restored = Box::pin(self.access.commit_task_offsets(stage, expired, None)).await;
            if let Err(error) = restored {
                tracing::info!(pipeline = names.0, stage, %error, "expired offsets are not restored");
            }
        }
        Ok(sighting)
    }
}

/// The offsets of a consumer group also go into `committed`.
fn add_group(
    sighting: &mut StageSighting,
    committed: &mut BTreeMap<i32, i64>,
    topic: &str,
    group: &GroupOverview,
) {
    let is_shared = group.protocol == "share";
    if !is_shared {
        sighting.generation = group.generation;
        let ids = group.members.iter().map(|member| member.member.member_id.clone());
        sighting.consumers.extend(ids);
    }
    for member in &group.members {
        sighting.members += 1;
        let partitions = member.assignment.get(topic).filter(|_| !is_shared);
        for partition in partitions.into_iter().flatten() {
            if let Some(lane) =
                usize::try_from(*partition).ok().and_then(|index| sighting.lanes.get_mut(index))
            {
                lane.holder = Some(TaskHolder::Member(member.member.member_id.clone()));
            }
        }
    }
    for (_, offset) in group.offsets.iter().filter(|(name, _)| name.as_str() == topic) {
        let Some(lane) = sighting.lanes.get_mut(offset.partition.index.0 as usize) else {
            continue;
        };
        // The offset 0 of the consumer group is the pipeline's own.
        if is_shared || offset.committed.0 > 0 {
            lane.passed = lane.passed.max(Some(offset.committed.0));
        }
        if !is_shared {
            committed.insert(offset.partition.index.0, offset.committed.0);
        }
        let locks = group.deliveries.iter().find(|delivery| delivery.partition == offset.partition);
        if let Some(locks) = locks.filter(|locks| locks.acquired > 0) {
            // Records are delivered in order, so at least these have been.
            let below = locks.start.0.saturating_add_unsigned(locks.acquired);
            lane.holder = Some(TaskHolder::Locks(below));
        }
    }
}

//! The copier's uploads and commits, of its objects and of points.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::stream::FuturesOrdered;
use ottla_control_api::MirrorConfigs;
use ottla_format::command::{AppendCopies, CopyPoint, PointRecords};
use ottla_jobs::JobError;
use ottla_model::{Offset, PartitionId, TopicId};
use ottla_service::MirrorService;
use ottla_storage::merge::MergeError;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Copier;
use super::collector::PointCollector;
use crate::error::{LinkError, LinkResult};
use crate::groups::take_command;
use crate::limits::{OBJECT_BYTES, POINT_OBJECT_BYTES, POINT_WAIT_MAX, UPLOADS_MAX};
use crate::worker::memory::{BufferedObject, is_in_the_way};

/// An entry of the queue of commits, once its object is uploaded.
pub(super) struct ReadyCommit {
    /// Only a point can be without one.
    object: Option<AppendCopies>,
    point: Option<PointCommands>,
}

/// The commands of a point. The first one takes the object, if there is one.
struct PointCommands {
    commands: Vec<CopyPoint>,
    /// See [`PointGoal`](crate::worker::gate::PointGoal).
    passed: Option<u64>,
    stored: oneshot::Sender<bool>,
}

impl Copier<'_> {
    /// Uploads a full buffer beside others, and one that has lingered after them.
    pub(super) fn start_upload(&mut self) {
        let is_full = self.next.buffer.bytes() >= OBJECT_BYTES && self.uploads.len() < UPLOADS_MAX;
        let is_due = self.next.due.is_some_and(|due| Instant::now() >= due)
            || is_in_the_way(self.next.buffer.bytes(), &self.shared.memory);
        if is_full || (is_due && self.uploads.is_empty()) {
            self.upload_buffer();
        }
    }

    fn upload_buffer(&mut self) {
        let object = std::mem::take(&mut self.next);
        let upload = self.upload(object);
        self.uploads.push_back(Box::pin(async move {
            Ok(ReadyCommit { object: upload.await?, point: None })
        }));
    }

    /// Starts the upload of a buffer, unless it is empty.
    fn upload(
        &mut self,
        BufferedObject { buffer, memory, .. }: BufferedObject,
    ) -> impl Future<Output = Result<Option<AppendCopies>, MergeError>> + use<> {
        let started = (buffer.bytes() > 0).then(|| {
            (buffer.upload(self.parts, self.progress, self.lease), self.shared.schemas.ask())
        });
        async move {
            let Some((upload, schemas)) = started else { return Ok(None) };
            let uploaded = upload.await;
            drop(memory);
            schemas.await;
            uploaded.map(Some)
        }
    }

    /// Queues the point behind all records that it needs, once they are fetched. Gives up one that takes too much.
    pub(super) fn advance_point(&mut self) {
        // A part keeps its markers back until the main worker takes their topic.
        if !self.shared.slices.borrow().is_main {
            return;
        }
        let PointCollector {
            awaited,
            held,
            object: BufferedObject { buffer, .. },
            waiting_since,
            ..
        } = &mut self.point;
        awaited.retain(|(id, end)| {
            !held.contains(id) && self.partitions.get(id).is_none_or(|own| own.end.offset < *end)
        });
        let has_records = buffer.bytes() > 0;
        let is_costly = buffer.bytes() >= POINT_OBJECT_BYTES
            || is_in_the_way(buffer.bytes(), &self.shared.memory)
            || waiting_since.is_some_and(|since| since.elapsed() >= POINT_WAIT_MAX);
        if self.point.goal.is_some() && self.point.awaited.is_empty() {
            // A point without records can wait for the next object.
            if (has_records || self.next.buffer.bytes() == 0) && self.uploads.len() <= UPLOADS_MAX {
                self.queue_point();
            }
        } else if self.point.waiting_since.is_some() && (is_costly || self.shared.gate.is_open()) {
            self.shared.gate.open();
            self.point.held.clear();
            self.point.collected.clear();
            self.point.waiting_since = None;
            // A source that has failed in the middle of a point must leave the last one exact.
            if has_records {
                self.start_over();
            }
        }
    }

    fn queue_point(&mut self) {
        if self.next.buffer.bytes() > 0 {
            self.upload_buffer();
        }
        let held = std::mem::take(&mut self.point.held);
        let waiting_since = (!held.is_empty()).then(Instant::now);
        let next = PointCollector { held, waiting_since, ..PointCollector::default() };
        let PointCollector { goal, object, .. } = std::mem::replace(&mut self.point, next);
        let mut goal = goal.expect("the caller has seen it");
        let upload = self.upload(object);
        let mut documents = goal.documents.into_iter().peekable();
        let mut commands = Vec::new();
        while documents.peek().is_some() || !goal.groups.is_empty() {
            let job = self.lease.job;
            let lease = self.lease.epoch;
            commands.push(CopyPoint {
                records: PointRecords::Empty { job, lease, output: self.lease.take_output() },
                groups: take_command(&mut goal.groups),
                documents: documents.next().unwrap_or_default(),
                is_exact: false,
            });
        }
        let point = Some(PointCommands { commands, passed: goal.passed, stored: goal.stored });
        self.uploads
            .push_back(Box::pin(async move { Ok(ReadyCommit { object: upload.await?, point }) }));
    }

    /// Looks in the state for the partitions of the goal that other workers copy, and ignores those that have left the link.
    pub(super) async fn look_at_other_partitions(&mut self) -> LinkResult<()> {
        let is_copied_here =
            |id: &PartitionId| self.partitions.get(id).is_some_and(|own| own.leader().is_some());
        let others = self.point.awaited.iter().filter(|(id, _)| !is_copied_here(id));
        let others: BTreeSet<TopicId> = others.map(|(id, _)| id.topic).collect();
        if others.is_empty() {
            return Ok(());
        }
        let topics = self.plan.topics.iter().filter(|topic| others.contains(&topic.local.id));
        let topics: Vec<_> = topics.map(|topic| Arc::clone(&topic.local)).collect();
        let positions = self.shared.mirrors()?.positions(&topics).await?;
        self.point.awaited.retain(|(id, end)| {
            !others.contains(&id.topic)
                || positions.get(id).is_some_and(|own| own.bounds.high_watermark < *end)
        });
        Ok(())
    }

    /// Notes at their mirrors the topics that wait for a point, so that only the main worker copies them.
    pub(super) async fn mark_transactional(&mut self) -> LinkResult<()> {
        let waiting = self.point.held.iter().chain(&self.point.collected);
        let waiting: BTreeSet<TopicId> = waiting.map(|id| id.topic).collect();
        for topic in self.plan.topics.iter().filter(|topic| waiting.contains(&topic.local.id)) {
            if !topic.local.configs.contains_key(MirrorConfigs::TRANSACTIONAL) {
                let mark = [(MirrorConfigs::TRANSACTIONAL.to_owned(), true.to_string())];
                self.shared.mirrors()?.configure(&topic.local, mark.into()).await?;
                self.shared.is_plan_stale.notify_one();
                self.progress.note();
            }
        }
        Ok(())
    }

    pub(super) async fn commit(
        &mut self,
        ready: Result<ReadyCommit, MergeError>,
    ) -> Result<(), JobError> {
        let ReadyCommit { object, point } = ready?;
        let mirrors = self.shared.mirrors()?;
        let mut ends: Vec<(PartitionId, Offset)> = Vec::new();
        if let Some(append) = &object {
            self.shared.board.until_gaps_stored().await;
            let extents = append.output.extents.iter();
            ends.extend(extents.map(|extent| (extent.partition, extent.last_offset().plus(1))));
            let admitted = mirrors.admit_copies(append, || self.progress.note());
            admitted.await.map_err(LinkError::from)?;
        }
        let is_whole = match point {
            Some(point) => self.commit_point(&mirrors, object, point).await?,
            None => self.commit_object(&mirrors, object.expect("it is no point")).await?,
        };
        if is_whole {
            for (id, end) in ends {
                self.partitions.entry(id).and_modify(|partition| partition.committed = end);
            }
        } else {
            self.start_over();
        }
        Ok(())
    }

    /// If a marker has passed the gate since the stored point, the first object that may have it ends that point's exactness.
    async fn commit_object(
        &mut self,
        mirrors: &MirrorService,
        append: AppendCopies,
    ) -> Result<bool, JobError> {
        let passed = self.shared.gate.passed();
        if self.exact_at.take_if(|at| *at != passed).is_none() {
            return Ok(mirrors.append(append).await?);
        }
        let records = PointRecords::Object(append.into());
        let command =
            CopyPoint { records, groups: Vec::new(), documents: Vec::new(), is_exact: false };
        Ok(mirrors.copy_point(command).await?)
    }

    async fn commit_point(
        &mut self,
        mirrors: &MirrorService,
        object: Option<AppendCopies>,
        PointCommands { mut commands, passed, stored }: PointCommands,
    ) -> Result<bool, JobError> {
        let exact_at = passed.filter(|at| *at == self.shared.gate.passed());
        commands.last_mut().expect("a point has a command").is_exact = exact_at.is_some();
        let is_needed = object.is_some()
            || exact_at.is_some() != self.exact_at.is_some()
            || commands
                .iter()
                .any(|command| !command.groups.is_empty() || !command.documents.is_empty());
        if let Some(append) = object {
            commands[0].records = PointRecords::Object(append.into());
        }
        // A command that is not confirmed may still have applied.
        self.exact_at = self.exact_at.or(exact_at);
        for command in commands.into_iter().filter(|_| is_needed) {
            if !mirrors.copy_point(command).await? {
                return Ok(false);
            }
            self.progress.note();
        }
        self.exact_at = exact_at;
        // Its receiver ends only together with the copier.
        _ = stored.send(exact_at.is_some());
        Ok(true)
    }

    /// Drops all that is not committed. The next plan brings the partitions back, at their ends in the state.
    fn start_over(&mut self) {
        self.uploads = FuturesOrdered::new();
        self.next = BufferedObject::default();
        self.point =
            PointCollector { waiting_since: self.point.waiting_since, ..PointCollector::default() };
        self.partitions.clear();
        self.shared.is_plan_stale.notify_one();
    }
}

//! The transaction of a round. It borrows nothing of the judge, which decides the next round meanwhile.

use std::collections::BTreeMap;

use ottla_service::owned::{OwnedChange, OwnedHold};
use tokio::time::Instant;

use super::inputs::EngineInputs;
use super::round_memory::RoundMemory;
use crate::judge::{
    AttemptCounts, PipelineJudge, RoundWrites, SkippedTasks, TargetPartition, TargetTopic,
};
use crate::limits::HOLD_INTERVAL;
use crate::log::{PipelineAccess, PipelineWriter, RoundFailure};
use crate::stored::{self, PROGRESS_KEY, PipelineProgress, version_key};

/// The offset behind the marker of a commit, in each partition that it has written.
pub(super) type CommittedEnds = BTreeMap<TargetPartition, i64>;

/// A round whose decisions are complete.
pub(super) struct SealedRound {
    writes: RoundWrites,
    skips: Vec<SkippedTasks>,
    change: OwnedChange,
    progress: PipelineProgress,
    attempts: AttemptCounts,
    /// It covers the records until they are committed.
    memory: RoundMemory,
}

pub(super) struct RoundCommitter<'a> {
    access: PipelineAccess<'a>,
    writer: PipelineWriter<'a>,
    topics: Vec<TargetTopic>,
    pub committed: PipelineProgress,
    /// The holds that this session has stored, and when.
    holds: Option<(Vec<OwnedHold>, Instant)>,
}

impl<'a> RoundCommitter<'a> {
    pub fn new(
        access: PipelineAccess<'a>,
        writer: PipelineWriter<'a>,
        topics: Vec<TargetTopic>,
        committed: PipelineProgress,
    ) -> Self {
        Self { access, writer, topics, committed, holds: None }
    }

    /// The first round of a session always commits.
    pub fn has_committed(&self) -> bool {
        self.holds.is_some()
    }

    /// Ends the judge's round, once the one before has committed. `None`: it has changed nothing.
    pub fn seal(
        &self,
        judge: &mut PipelineJudge,
        inputs: &EngineInputs<'_>,
        memory: RoundMemory,
    ) -> Option<SealedRound> {
        let floor = judge.documents.progress.floor;
        let writes = judge.end_round();
        let skips = judge.take_skips();
        let documents = &mut judge.documents;
        if writes.is_empty() {
            // Without instances it would move behind the marker of the last commit, which is worth no further one.
            documents.progress.floor = floor;
        }
        inputs.store_positions(&mut documents.progress);
        let mut change = self.writer.next_change();
        for version in documents.progress.remove_unused_versions() {
            documents.versions.remove(&version);
            change = change.remove(&version_key(version));
        }
        if self.holds.as_ref().is_none_or(|(_, since)| since.elapsed() >= HOLD_INTERVAL) {
            change.holds = Some(inputs.holds(&documents.progress))
                .filter(|holds| self.holds.as_ref().is_none_or(|(held, _)| held != holds));
        }
        if writes.is_empty()
            && skips.is_empty()
            && change.holds.is_none()
            && documents.progress == self.committed
        {
            return None;
        }
        Some(SealedRound {
            writes,
            skips,
            change: change.put(PROGRESS_KEY, stored::encode(&documents.progress)),
            progress: documents.progress.clone(),
            attempts: std::mem::take(&mut judge.attempts),
            memory,
        })
    }

    /// Writes and commits a round. After a failure it aborts the transaction.
    pub async fn commit(&mut self, round: SealedRound) -> Result<CommittedEnds, RoundFailure> {
        let outcome = Box::pin(self.try_commit(round)).await;
        if outcome.is_err() {
            self.writer.abort().await;
        }
        outcome
    }

    async fn try_commit(&mut self, round: SealedRound) -> Result<CommittedEnds, RoundFailure> {
        let SealedRound { writes, skips, change, progress, attempts, memory } = round;
        let ends = self.writer.write(&self.topics, writes).await?;
        for SkippedTasks { slot, offsets } in skips {
            Box::pin(self.writer.skip_tasks(&progress.stages[slot].name, offsets)).await;
        }
        let holds = change.holds.clone();
        self.writer.commit(change).await?;
        drop(memory);
        self.committed = progress;
        if let Some(holds) = holds {
            self.holds = Some((holds, Instant::now()));
        }
        self.count(attempts);
        Ok(ends)
    }

    fn count(&self, attempts: AttemptCounts) {
        let metrics = self.access.service.metrics().pipelines();
        metrics.commits.inc();
        for (outcome, count) in [
            ("completed", attempts.completed),
            ("error", attempts.errors),
            ("refused", attempts.refused),
            ("timed_out", attempts.timed_out),
            ("ignored", attempts.ignored),
        ] {
            if count > 0 {
                metrics.attempts.with([outcome]).add(count);
            }
        }
    }
}

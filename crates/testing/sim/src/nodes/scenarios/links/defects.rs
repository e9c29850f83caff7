//! The planted defects of links, at the control plane of the target.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_control_api::{
    AppliedCommand, CallError, CallFuture, ControlPlane, MirrorConfigs, TypedCalls as _, queries,
};
use ottla_format::command::{
    AppendCopies, BatchOutcome, BatchRefusal, ChangeTopicConfigs, CommandBody, CommandReply,
    CommitObjects, CopiedGroup, CopyPoint, MirrorChange, ObjectOutcome, PointRecords,
};
use ottla_model::{JobOutput, Offset, ProducerId, TopicId};

use crate::nodes::lock;

/// The facts that a scenario tells its defects, because no single control plane has them.
pub(super) static FACTS: Mutex<SwitchFacts> = Mutex::new(SwitchFacts {
    is_failback: false,
    has_stored_point: false,
    earlier_producers: BTreeSet::new(),
    east_offsets: Vec::new(),
    compacted_end: Offset::ZERO,
});

/// See [`FACTS`].
pub(super) struct SwitchFacts {
    /// Whether the reversal has begun.
    pub is_failback: bool,
    /// Whether the link has sent its first point.
    pub has_stored_point: bool,
    /// The producers that have written before the last switch.
    pub earlier_producers: BTreeSet<ProducerId>,
    /// The offsets that the east had at the cut, in the partitions of the site that switches next.
    pub east_offsets: Vec<CopiedGroup>,
    /// The end of the compacted partition at the failover.
    pub compacted_end: Offset,
}

/// The defects of a failover, a reversal and a failback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SwitchDefect {
    /// After a switch, a cluster issues the producer ids of its source again.
    ProducerIdsShared,
    /// After the failback, a topic expects the sequences that its producers had before the failover.
    OldSequencesExpected,
    /// A reversal keeps the start of a compacted partition.
    CompactedPartitionKept,
    /// A failover has the last offsets of the source, whatever the lag of the records.
    OffsetsOvertakeRecords,
    /// A reversal cuts the outputs, and does not move the offsets to the log start.
    OffsetsNotRewound,
    /// The old site keeps its own offsets where they are higher.
    OffsetsOnlyMoveForward,
    /// After the failback, a topic has the generation from before the failover.
    GenerationNotRaised,
    /// The records of later points are stored without their positions.
    PositionsStayBehind,
}

impl SwitchDefect {
    /// Proposes a command, as the defect changes it.
    pub fn propose(
        self,
        control: &Arc<dyn ControlPlane>,
        command: CommandBody,
    ) -> CallFuture<AppliedCommand> {
        let is_failback = lock(&FACTS).is_failback;
        match (self, command.content()) {
            (Self::ProducerIdsShared, CommandBody::AllocateProducerIds(_)) => {
                Box::pin(with_earlier_ids(control.propose(command)))
            }
            (Self::OldSequencesExpected, CommandBody::CommitObjects(commit)) if is_failback => {
                let refusal = BatchOutcome::Refused(BatchRefusal::OutOfOrderSequence);
                commit_without_earlier_producers(&**control, commit.clone(), refusal)
            }
            (
                Self::GenerationNotRaised,
                CommandBody::ChangeMirror(MirrorChange::Switch { topic, .. }),
            ) if is_failback => {
                Box::pin(switch_with_old_generation(Arc::clone(control), *topic, command.clone()))
            }
            (Self::PositionsStayBehind, CommandBody::CopyPoint(point)) => {
                let mut point = point.clone();
                let is_later = std::mem::replace(&mut lock(&FACTS).has_stored_point, true);
                point.documents.retain(|_| !is_later);
                control.propose(CommandBody::CopyPoint(point))
            }
            (_, CommandBody::ChangeMirror(change)) => {
                control.propose(CommandBody::ChangeMirror(self.distort(change.clone())))
            }
            _ => control.propose(command),
        }
    }

    fn distort(self, mut change: MirrorChange) -> MirrorChange {
        let facts = lock(&FACTS);
        let wrong_offsets = match facts.is_failback {
            true => Self::OffsetsOnlyMoveForward,
            false => Self::OffsetsOvertakeRecords,
        };
        match &mut change {
            MirrorChange::Switch { groups, .. } if self == wrong_offsets => {
                groups.clone_from(&facts.east_offsets);
            }
            MirrorChange::CopyOffsets { groups, .. }
                if self == Self::OffsetsNotRewound && facts.is_failback =>
            {
                groups.retain(|copy| copy.offsets.values().any(|(offset, _)| offset.0 > 0));
            }
            MirrorChange::Reverse { reversal, .. }
                if self == Self::CompactedPartitionKept
                    && reversal.common_ends == [Offset::ZERO] =>
            {
                Arc::make_mut(reversal).common_ends = vec![facts.compacted_end];
            }
            _ => {}
        }
        change
    }
}

async fn with_earlier_ids(
    allocation: CallFuture<AppliedCommand>,
) -> Result<AppliedCommand, CallError> {
    let mut applied = allocation.await?;
    if let Some(earlier) = lock(&FACTS).earlier_producers.first() {
        applied.reply = CommandReply::ProducerIds(Ok(*earlier));
    }
    Ok(applied)
}

async fn switch_with_old_generation(
    control: Arc<dyn ControlPlane>,
    topic: TopicId,
    switch: CommandBody,
) -> Result<AppliedCommand, CallError> {
    let applied = control.propose(switch).await?;
    let changes = [(MirrorConfigs::GENERATION.to_owned(), Some("0".to_owned()))].into();
    let reset = ChangeTopicConfigs { topic, changes, expected: BTreeMap::new() };
    control.propose(CommandBody::ChangeTopicConfigs(reset)).await?;
    Ok(applied)
}

/// It has a task of its own, because the end of the lease cancels the worker.
pub fn append_despite_fence(
    control: Arc<dyn ControlPlane>,
    command: CommandBody,
) -> CallFuture<AppliedCommand> {
    let append = tokio::spawn(append_under_next_lease(control, command));
    Box::pin(async move { append.await.expect("the defect does not panic") })
}

async fn append_under_next_lease(
    control: Arc<dyn ControlPlane>,
    command: CommandBody,
) -> Result<AppliedCommand, CallError> {
    let mut append = match command.content() {
        CommandBody::AppendCopies(append) => append.clone(),
        CommandBody::CopyPoint(CopyPoint { records: PointRecords::Object(append), .. }) => {
            AppendCopies::clone(append)
        }
        _ => return control.propose(command).await,
    };
    // An earlier look at the lease could precede the worker's freeze.
    let applied = control.propose(command).await?;
    if !matches!(applied.reply, CommandReply::CopiesAppended(Err(_))) {
        return Ok(applied);
    }
    // The job may wait for the same broker, which then has no lease yet.
    let mut present = control.held_lease(append.job).await?;
    while present.is_none() {
        ottla_env::delay(Duration::from_millis(500)).await;
        present = control.held_lease(append.job).await?;
    }
    if let Some(lease) = present.filter(|lease| lease.epoch != append.output.lease) {
        append.output.lease = lease.epoch;
        append.output.output = JobOutput(1_000);
        for terms in &mut append.partitions {
            let positions =
                control.ask(queries::mirror_positions(vec![terms.partition.topic])).await?;
            let end = positions[terms.partition.index.0 as usize].bounds.high_watermark;
            let shift = end.0 - terms.expected_end.0;
            terms.expected_end = end;
            terms.transactions.clear();
            let extents = append
                .output
                .extents
                .iter_mut()
                .filter(|extent| extent.partition == terms.partition);
            extents.for_each(|extent| extent.base_offset = extent.base_offset.plus(shift));
        }
    }
    control.propose(CommandBody::AppendCopies(append)).await
}

pub fn commit_as_duplicates(
    control: &dyn ControlPlane,
    commit: CommitObjects,
) -> CallFuture<AppliedCommand> {
    let duplicate = BatchOutcome::Duplicate {
        base_offset: Offset::ZERO,
        append_time: None,
        log_start: Offset::ZERO,
    };
    commit_without_earlier_producers(control, commit, duplicate)
}

/// The batches of earlier producers are not stored, and get this outcome.
fn commit_without_earlier_producers(
    control: &dyn ControlPlane,
    mut commit: CommitObjects,
    planted: BatchOutcome,
) -> CallFuture<AppliedCommand> {
    let earlier = lock(&FACTS).earlier_producers.clone();
    for batch in commit.objects.iter_mut().flat_map(|object| &mut object.batches) {
        if batch.producer.is_some_and(|producer| earlier.contains(&producer.id)) {
            batch.partition.topic = TopicId::ZERO;
        }
    }
    let applied = control.propose(CommandBody::CommitObjects(commit));
    let replace = move |outcome: &BatchOutcome| match outcome {
        BatchOutcome::Refused(BatchRefusal::UnknownPartition) => planted,
        other => *other,
    };
    Box::pin(async move {
        let mut applied = applied.await?;
        if let CommandReply::ObjectOutcomes(outcomes) = &mut applied.reply {
            for outcome in outcomes {
                if let ObjectOutcome::Committed(batches) = outcome {
                    *batches = batches.iter().map(replace).collect();
                }
            }
        }
        Ok(applied)
    })
}

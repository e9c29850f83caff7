//! The planted defects of links, at the control plane of the target.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use ottla_control_api::{
    AppliedCommand, CallError, CallFuture, ControlPlane, TypedCalls as _, queries,
};
use ottla_format::command::{
    AppendCopies, BatchOutcome, BatchRefusal, CommandBody, CommandReply, CommitObjects,
    ObjectOutcome,
};
use ottla_model::{JobOutput, Offset, ProducerId, TopicId};

use crate::nodes::lock;

/// The producers of the copied batches, from the switch on.
pub(super) static COPIED_PRODUCERS: Mutex<BTreeSet<ProducerId>> = Mutex::new(BTreeSet::new());

pub async fn append_despite_fence(
    control: Arc<dyn ControlPlane>,
    mut append: AppendCopies,
) -> Result<AppliedCommand, CallError> {
    // An earlier look at the lease could precede the worker's freeze.
    let applied = control.propose(CommandBody::AppendCopies(append.clone())).await?;
    if !matches!(applied.reply, CommandReply::CopiesAppended(Err(_))) {
        return Ok(applied);
    }
    let present = control.held_lease(append.job).await?;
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
            let extents =
                append.output.extents.iter_mut().filter(|one| one.partition == terms.partition);
            extents.for_each(|extent| extent.base_offset = extent.base_offset.plus(shift));
        }
    }
    control.propose(CommandBody::AppendCopies(append)).await
}

pub fn commit_with_copied_producers(
    control: &dyn ControlPlane,
    mut commit: CommitObjects,
) -> CallFuture<AppliedCommand> {
    for batch in commit.objects.iter_mut().flat_map(|object| &mut object.batches) {
        if batch.producer.is_some_and(|producer| lock(&COPIED_PRODUCERS).contains(&producer.id)) {
            batch.partition.topic = TopicId::ZERO;
        }
    }
    let applied = control.propose(CommandBody::CommitObjects(commit));
    let as_duplicate = |outcome: &BatchOutcome| match outcome {
        BatchOutcome::Refused(BatchRefusal::UnknownPartition) => BatchOutcome::Duplicate {
            base_offset: Offset::ZERO,
            append_time: None,
            log_start: Offset::ZERO,
        },
        other => *other,
    };
    Box::pin(async move {
        let mut applied = applied.await?;
        if let CommandReply::ObjectOutcomes(outcomes) = &mut applied.reply {
            for outcome in outcomes {
                if let ObjectOutcome::Committed(batches) = outcome {
                    *batches = batches.iter().map(as_duplicate).collect();
                }
            }
        }
        Ok(applied)
    })
}

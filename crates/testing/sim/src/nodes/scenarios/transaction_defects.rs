//! The planted defects of transactions, between a broker and its control plane.

use std::sync::Arc;

use ottla_control_api::{AppliedCommand, CallFuture, ControlPlane, InlineExtent, QueryResult};
use ottla_format::command::{CommandBody, CommitOffsets, EndTransaction};
use ottla_format::marker::MARKER_BYTES;
use ottla_model::ExtentFlags;

use super::RuleDefect;

/// The position of the outcome in a marker.
const OUTCOME_AT: usize = 69;

/// Proposes a command, as a defect changes it.
pub(super) fn propose(
    control: &Arc<dyn ControlPlane>,
    defect: RuleDefect,
    command: CommandBody,
) -> CallFuture<AppliedCommand> {
    let (author, mut command) = command.open();
    let before = match (defect, &mut command) {
        (RuleDefect::OffsetsAppliedEarly, CommandBody::CommitPendingOffsets(commit)) => {
            let (author, group, offsets) =
                (commit.author, commit.group.clone(), commit.offsets.clone());
            Some(CommandBody::CommitOffsets(CommitOffsets {
                author,
                group,
                offsets,
                fence: Some(commit.fence),
            }))
        }
        (RuleDefect::OffsetsDropped, CommandBody::CommitPendingOffsets(commit)) => {
            commit.offsets.clear();
            None
        }
        (RuleDefect::DelayedEndApplied, CommandBody::AddToTransaction(add))
            if add.group.is_some() =>
        {
            let (id, seen, producer) = (add.id.clone(), add.seen, add.producer);
            Some(CommandBody::EndTransaction(EndTransaction {
                id,
                seen,
                producer,
                commits: true,
                bumps_epoch: false,
            }))
        }
        (RuleDefect::TimeOutIgnored, CommandBody::InitTransactions(init)) => {
            init.timeout_ms = i32::MAX;
            None
        }
        _ => None,
    };
    let command = match author {
        Some(author) => command.authored_by(author),
        None => command,
    };
    let Some(before) = before else { return control.propose(command) };
    let (first, control) = (control.propose(before), Arc::clone(control));
    Box::pin(async move {
        first.await?;
        control.propose(command).await
    })
}

/// Removes the aborted ranges from the plan of a merge.
pub(super) fn without_aborts(found: QueryResult) -> QueryResult {
    let QueryResult::MergeAssignment(Ok(mut step)) = found else { return found };
    step.plan.transactions.iter_mut().for_each(|partition| partition.aborted.clear());
    QueryResult::MergeAssignment(Ok(step))
}

/// Swaps the records of two consecutive committed transactions of a partition.
pub(super) fn with_swapped_transactions(found: QueryResult) -> QueryResult {
    let QueryResult::InlineExtents(mut page) = found else { return found };
    let is_commit =
        |extent: &InlineExtent| extent.bytes.len() == MARKER_BYTES && extent.bytes[OUTCOME_AT] == 1;
    let is_records = |extent: &InlineExtent| {
        extent.flags.contains(ExtentFlags::TRANSACTIONAL) && extent.bytes.len() != MARKER_BYTES
    };
    let pair = page.extents.windows(4).position(|four| {
        four[3].partition == four[0].partition
            && four[3].base_offset == four[0].base_offset.plus(3)
            && four.chunks(2).all(|two| is_records(&two[0]) && is_commit(&two[1]))
    });
    if let Some([first, _, second, ..]) = pair.map(|at| &mut page.extents[at..]) {
        std::mem::swap(&mut first.bytes, &mut second.bytes);
    }
    QueryResult::InlineExtents(page)
}

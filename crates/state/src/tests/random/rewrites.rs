//! Merges and moves that fit the state, or nearly.

use ottla_format::command::*;
use ottla_model::*;

use super::Comparison;
use crate::tests::fixture::{merged_pieces, partition};
use crate::tests::operations::Merge;

impl Comparison {
    /// The merge of some extents as the state has them.
    pub(super) fn merge(&self, job: JobId, merge: Merge) -> CommitMerge {
        let id = partition(self.id(merge.topic), merge.index);
        let found = self.state.topics.partition(id).into_iter().flat_map(|p| p.extents().iter());
        // Most moves begin with an inline extent.
        let is_before_inline = job == JobId::MOVE && !merge.lacks_input;
        let found = found.skip(merge.from).skip_while(|e| is_before_inline && e.object().is_some());
        let chosen: Vec<_> = found.take(merge.count).collect();
        let mut inputs: Vec<ObjectId> = chosen.iter().filter_map(|e| e.object()).collect();
        inputs.sort_unstable();
        inputs.dedup();
        if merge.lacks_input {
            inputs.pop();
        }
        let range =
            chosen.first().zip(chosen.last()).map(|(a, b)| (a.base_offset, b.last_offset()));
        let extents = range.map(|range| merged_pieces(id, range, merge.pieces));
        let lease = self.state.leases.get(job);
        let outputs = lease.and_then(|lease| lease.outputs.as_ref());
        let next = outputs.map_or(0, |outputs| outputs.next.0);
        CommitMerge {
            lease: self.lease(job, merge.stale),
            output: JobOutput(next.saturating_add_signed(merge.skew as i32)),
            attempt: Attempt(0),
            size: 1 << 20,
            level: 1,
            inputs,
            extents: extents.unwrap_or_default(),
        }
    }
}

//! Inline flushes of the naive model.

use ottla_format::command::*;
use ottla_model::ObjectSeq;

use super::{INLINE, Model};

impl Model {
    pub(super) fn flush(&mut self, flush: &CommitInline) -> ObjectOutcome {
        let Some(epoch) = self.unfenced(flush.author) else { return ObjectOutcome::Fenced };
        let last = epoch.flushes.keys().last().copied();
        if let Some(outcome) = epoch.flushes.get(&flush.seq.0) {
            return outcome.clone();
        }
        if last > Some(flush.seq.0) {
            return ObjectOutcome::BelowFrontier;
        }
        let frontier = flush.seq.0.saturating_sub(flush.follows.into());
        if flush.follows > 0 && last.map(|last| last + 1) != Some(flush.seq.0) {
            return ObjectOutcome::NotYet {
                next: ObjectSeq(last.map_or(frontier, |last| last + 1)),
            };
        }
        epoch.flushes.retain(|seq, _| *seq >= frontier);
        let follows_declined = epoch.flushes.values().last() == Some(&ObjectOutcome::Abandoned);
        let values = self.entity_configs.values().filter_map(|set| set.get("ottla.inline.enable"));
        let outcome = if values.eq(["true"]) && !flush.batches.is_empty() && !follows_declined {
            let batches = flush.batches.iter().map(|batch| self.append(INLINE, &batch.summary()));
            ObjectOutcome::Committed(batches.collect())
        } else {
            ObjectOutcome::Abandoned
        };
        self.unfenced(flush.author).unwrap().flushes.insert(flush.seq.0, outcome.clone());
        self.expire_tokens();
        outcome
    }
}

//! Inline flushes of the naive model.

use ottla_format::command::*;

use super::{INLINE, Model};

impl Model {
    pub(super) fn flush(&mut self, flush: &CommitInline) -> ObjectOutcome {
        let Some(epoch) = self.unfenced(flush.author) else { return ObjectOutcome::Fenced };
        if epoch.flushes.keys().any(|seq| *seq > flush.seq.0) {
            return ObjectOutcome::BelowFrontier;
        }
        if let Some(outcome) = epoch.flushes.get(&flush.seq.0) {
            return outcome.clone();
        }
        let values = self.entity_configs.values().filter_map(|set| set.get("ottla.inline.enable"));
        let outcome = if values.eq(["true"]) && !flush.batches.is_empty() {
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

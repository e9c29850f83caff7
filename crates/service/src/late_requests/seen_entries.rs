//! The log entry that a broker has seen, now and before its last pauses.
//!
//! A command of a transaction names such an entry, and is refused if the id's transaction has ended since. A request that
//! has waited through a pause names the entry from before the pause. It then cannot reach a later transaction, even if its
//! client has continued elsewhere and left the connection open.

use std::collections::VecDeque;

use ottla_model::AppliedIndex;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::limits::PAUSES_KEPT_MAX;
use super::{Pause, Pauses};

/// See the module.
#[derive(Debug)]
pub(crate) struct SeenEntries {
    pauses: Pauses,
    history: Mutex<SeenHistory>,
}

#[derive(Debug, Default)]
struct SeenHistory {
    newest: AppliedIndex,
    /// The newest entry at the begin of a pause. The oldest is first.
    before: VecDeque<(Pause, AppliedIndex)>,
}

impl SeenEntries {
    pub fn new(pauses: Pauses) -> Self {
        Self { pauses, history: Mutex::default() }
    }

    pub fn pauses(&self) -> &Pauses {
        &self.pauses
    }

    pub fn newest(&self) -> AppliedIndex {
        self.history.lock().newest
    }

    /// The newest entry that the broker knew at the begin of a pause.
    pub fn before(&self, began: Instant) -> AppliedIndex {
        let history = self.history.lock();
        let first_change = history.before.iter().find(|(later, _)| later.began >= began);
        first_change.map_or(history.newest, |(_, entry)| history.newest.min(*entry))
    }

    /// Notes an applied entry.
    pub fn note(&self, entry: AppliedIndex) {
        let mut history = self.history.lock();
        let pause = self.pauses.last_before(Instant::now());
        let known = history.before.back().map(|(known, _)| *known);
        if let Some(pause) = pause.filter(|pause| Some(*pause) != known) {
            if history.before.len() == PAUSES_KEPT_MAX {
                history.before.pop_front();
            }
            let newest = history.newest;
            history.before.push_back((pause, newest));
        }
        history.newest = history.newest.max(entry);
    }

    /// The cluster continues from an earlier state, which ends with this entry.
    pub fn go_back_to(&self, entry: AppliedIndex) {
        self.history.lock().newest = entry;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;
    use crate::late_requests::limits::PAUSE_MIN;

    #[tokio::test(start_paused = true)]
    async fn an_entry_that_is_learned_after_a_pause_does_not_count_before_it() {
        let pauses = Pauses::watched().await;
        let seen = SeenEntries::new(pauses.clone());
        let mut all = Vec::new();
        for entry in [1, 2, 3].map(AppliedIndex) {
            seen.note(entry);
            advance(PAUSE_MIN).await;
            all.push(pauses.last_before(Instant::now()).unwrap().began);
            assert_eq!(seen.before(all[all.len() - 1]), entry);
        }
        seen.note(AppliedIndex(9));
        assert!(all.iter().map(|began| seen.before(*began).0).eq([1, 2, 3]));
        assert_eq!(seen.newest(), AppliedIndex(9));
    }
}

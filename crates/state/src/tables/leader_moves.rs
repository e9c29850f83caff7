//! The counter behind the leader epoch.

use ottla_format::state::{LeaderMovesEntry, StateKey, StateKeyKind, StateRecord};

use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::change_tracker::ChangeTracker;

/// The number of commands that could move leaders.
#[derive(Clone, Debug, Default)]
pub struct LeaderMoves(Option<LeaderMovesEntry>);

impl LeaderMoves {
    pub(crate) fn get(&self) -> Option<LeaderMovesEntry> {
        self.0
    }

    pub(crate) fn count(&mut self, added: u64, tracker: &mut ChangeTracker) {
        let moves = LeaderMovesEntry(self.0.map_or(0, |moves| moves.0).saturating_add(added));
        tracker.replaced(StateKey::LeaderMoves, self.0.replace(moves).as_ref(), &moves);
    }
}

impl Table for LeaderMoves {
    const KINDS: &[StateKeyKind] = &[StateKeyKind::LeaderMoves];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        let StateRecord::LeaderMoves(moves) = record else { return Err(FOREIGN_RECORD) };
        self.0 = Some(moves);
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        self.0.iter().map(|moves| record(&StateKey::LeaderMoves, moves))
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        write(put_or_remove(key, self.0.as_ref()));
    }
}

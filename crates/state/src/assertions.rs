//! Assertions that hold every change to the invariants, in release builds too.
//!
//! [`super::invariants`] walks a whole state and is for tests and simulation. The assertions here
//! cost a few comparisons, because they look only at entries that a change has just touched: a
//! partition after an append, trim or replacement, a broker after a decision, an object after a
//! release, the counters after a command.
//!
//! A state with a broken invariant gives wrong answers: an offset twice, a record that no reader
//! finds, an object deleted under its readers. Therefore a failed assertion panics in the middle of
//! the apply. The panic poisons the lock of the state, so that nobody reads it or cuts a checkpoint
//! of it, and the process ends with the message. The command is in the log: a start with a
//! corrected version applies it again.

use ottla_model::PartitionId;

use super::State;

/// Asserts an invariant by its id. `found` describes the violation, with the numbers.
///
/// # Panics
/// When the invariant does not hold.
#[track_caller]
pub(super) fn assert_invariant(id: &'static str, holds: bool, found: impl FnOnce() -> String) {
    if !holds {
        broken(id, &found());
    }
}

#[cold]
#[track_caller]
fn broken(id: &'static str, found: &str) -> ! {
    panic!(
        "{id} is broken: {found}. This is a bug in Ottla; the node exits, because its next \
         responses would be wrong. Nothing that was acknowledged is lost. Please report this line \
         with the log before it, and keep an unchanged copy of the folder controller in \
         node.data_dir"
    )
}

impl State {
    /// Moves a partition's next offset back, so that the next append would assign an offset twice.
    /// For tests of a node whose state machine fails.
    #[doc(hidden)]
    pub fn break_an_invariant(&mut self, partition: PartitionId) {
        let partition = self.topics.partition_mut(partition).expect("a partition");
        partition.next_offset = partition.next_offset.plus(-1);
    }
}

//! The clients that only some runs have: those of transactions, of a compacted topic and of a share group.

use ottla_env::Random;

use super::world::{SECOND_MS, World};

impl World {
    /// Draws the clients of a run. They begin after the last loss of all disks, which their checkers do not allow for.
    pub(super) fn draw_actors(&mut self, seed: u64) {
        let after_losses =
            self.faults.all_disks.max(self.faults.more.all_disks).map_or(0, |at| at + 1);
        let draw = |bits: u32, share: f64| {
            Random::seeded(seed.rotate_left(bits)).chance(share).then_some(after_losses)
        };
        self.operator.ledger_from = draw(32, 0.5);
        self.operator.table_from = draw(16, 0.4);
        self.operator.queue_from = draw(48, 0.5);
    }

    /// The step of this second.
    pub(super) fn run_actors(&mut self) {
        let second = Some(self.now_ms / SECOND_MS);
        self.run_table();
        if self.operator.ledger_from == second {
            self.start_ledger(2);
        }
        if self.operator.queue_from == second {
            self.start_queue();
        }
    }
}

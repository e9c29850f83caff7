//! The working memory of one round: the records that it has read, and those that it writes.

use ottla_jobs::{JobMemoryAccount, JobReservation};

use crate::limits::{ROUND_MEMORY_STEP, WRITTEN_COPIES};
use crate::log::{ReadReservation, round_memory};

/// Released when the round is dropped.
pub(super) struct RoundMemory {
    reservation: JobReservation,
    /// The part that fetched records have.
    read_bytes: usize,
}

impl RoundMemory {
    pub fn new(account: &JobMemoryAccount) -> Self {
        Self { reservation: account.empty_reservation(), read_bytes: 0 }
    }

    /// Takes the memory of a fetch over.
    pub fn add_read(&mut self, read: Option<ReadReservation>) {
        if let Some(ReadReservation { reservation, decoded_bytes }) = read {
            self.reservation.merge(reservation);
            self.read_bytes += decoded_bytes;
        }
    }

    /// Waits for the memory of a round that has fetched nothing, and works on so many kept bytes.
    pub async fn reserve_unless_read(&mut self, kept_bytes: usize) {
        if self.reservation.bytes() == 0 {
            let writes = round_memory(kept_bytes) - kept_bytes + ROUND_MEMORY_STEP;
            self.reservation.grow(writes.min(self.reservation.account().portion())).await;
        }
    }

    /// Grows to cover these written bytes. Returns false if the budget has no more, so that the round must end.
    pub fn covers(&mut self, written_bytes: usize) -> bool {
        let needed = self.needed(written_bytes);
        needed <= self.reservation.bytes()
            || self.reservation.grow_up_to(needed + ROUND_MEMORY_STEP) >= needed
    }

    /// Whether a further fetch would probably get its memory without a wait.
    pub fn can_read(&self) -> bool {
        let account = self.reservation.account();
        account.room() >= account.portion()
    }

    /// Holds exactly what is in use, before a wait.
    pub fn settle(&mut self, written_bytes: usize) {
        self.reservation.resize(self.needed(written_bytes));
    }

    fn needed(&self, written_bytes: usize) -> usize {
        self.read_bytes + WRITTEN_COPIES * written_bytes
    }
}

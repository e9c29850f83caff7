//! The memory of an engine's fetch, out of the node's budget for jobs.
//!
//! A fetch that waits for records holds none. A fetch with records reserves for their batches, for the records after
//! decompression, and for the writes that they will cause. When the budget is busy, it decodes only as many batches as it has
//! memory for, and at least one.

use ottla_jobs::{JobMemoryAccount, JobReservation};

use super::decoding::{DecodedFetches, EncodedFetches};
use crate::limits::{
    DECODED_BATCH_BYTES_MAX, DECODED_BYTES, FETCH_BYTES, RECORDS_PER_BATCH_BYTE, ROUND_BYTES,
    ROUND_MEMORY_STEP, WRITES_PER_READ, WRITTEN_COPIES,
};

/// The memory of a round whose records have this much.
pub(crate) fn round_memory(decoded: usize) -> usize {
    decoded + WRITTEN_COPIES * (WRITES_PER_READ * decoded).min(ROUND_BYTES)
}

/// The inverse of [`round_memory`].
fn decoded_room(memory: usize) -> usize {
    let with_all_writes = memory / (1 + WRITTEN_COPIES * WRITES_PER_READ);
    with_all_writes.max(memory.saturating_sub(WRITTEN_COPIES * ROUND_BYTES))
}

/// The part of the budget for jobs that an engine holds for its current fetch.
pub(super) struct ReadMemory {
    pub reservation: JobReservation,
    /// The decoded size of the first batch of the last fetch, which is the guess for the next batch.
    batch_bytes: usize,
}

impl ReadMemory {
    pub fn new(account: &JobMemoryAccount) -> Self {
        Self { reservation: account.empty_reservation(), batch_bytes: 0 }
    }

    /// Waits for the memory of a fetch that expects so many bytes of batches. Returns the bytes that it may read.
    pub async fn reserve(&mut self, expected: usize) -> usize {
        let wanted = self.least_for(expected);
        let for_one_batch = round_memory(self.batch_bytes);
        let portion = self.reservation.account().portion().max(for_one_batch + for_one_batch / 4);
        self.reservation.grow(wanted.min(portion)).await;
        let granted = self.reservation.grow_up_to(wanted);
        if granted >= wanted { expected } else { decoded_room(granted).clamp(1, expected) }
    }

    /// Reserves for batches that have arrived. Returns false if that needs a wait.
    pub fn try_reserve(&mut self, encoded: usize) -> bool {
        encoded == 0 || self.reservation.try_grow(self.least_for(encoded))
    }

    /// The most bytes of a fetch that has not reserved any memory.
    pub fn unreserved_fetch_bytes(&self) -> usize {
        FETCH_BYTES.min(self.reservation.account().portion()).max(1)
    }

    /// Decodes as much as fits, with all memory that is free now. Afterwards it holds the memory of their round.
    pub fn decode(&mut self, fetches: &EncodedFetches) -> Option<DecodedFetches> {
        let encoded = fetches.bytes();
        let useful = match fetches.is_compressed() {
            true => DECODED_BYTES + self.batch_bytes,
            false => (encoded * RECORDS_PER_BATCH_BYTE).min(DECODED_BYTES + encoded),
        };
        let held = self.reservation.grow_up_to(encoded + round_memory(useful));
        let decoded = fetches.decode(decoded_room(held.saturating_sub(encoded)))?;
        if decoded.bytes > 0 {
            self.batch_bytes = decoded.first_batch_bytes;
        }
        self.reservation.resize(round_memory(decoded.bytes));
        Some(decoded)
    }

    /// Waits for four times the room in which the first batch did not fit. Its size is unknown until it is decompressed.
    pub async fn enlarge(&mut self, encoded: usize) {
        let room = decoded_room(self.reservation.bytes().saturating_sub(encoded));
        assert!(room < DECODED_BATCH_BYTES_MAX, "every batch is decoded or refused in that room");
        let room = (4 * room.max(encoded)).clamp(ROUND_MEMORY_STEP, DECODED_BATCH_BYTES_MAX);
        self.reservation.resize(encoded);
        self.reservation.grow(round_memory(room)).await;
    }

    fn least_for(&self, encoded: usize) -> usize {
        let decoded = (encoded + encoded / 4).max(self.batch_bytes + self.batch_bytes / 8);
        encoded + round_memory(decoded) + ROUND_MEMORY_STEP
    }
}

//! The memory of a copier, out of the node's budget for jobs.
//!
//! Each fetch reserves for its response before it is sent. That reservation follows the records into the buffer and into
//! their upload, neither of which waits for memory. When the budget is busy, fetches and objects become smaller.

use ottla_jobs::{JobMemoryAccount, JobReservation};
use ottla_storage::merge::CopyBuffer;
use tokio::time::Instant;

use crate::limits::{EARLY_OBJECT_BYTES, FETCH_BYTES, OBJECT_LINGER, QUIET_FETCH_BYTES};

/// The records of an object before its upload, with the memory of their responses.
#[derive(Default)]
pub struct BufferedObject {
    pub buffer: CopyBuffer,
    /// The time at which the buffer is uploaded; `None` while it is empty.
    pub due: Option<Instant>,
    pub memory: Vec<JobReservation>,
}

impl BufferedObject {
    /// Keeps the memory of a response that has added records.
    pub fn add(&mut self, memory: JobReservation, now: Instant) {
        self.due.get_or_insert(now + OBJECT_LINGER);
        self.memory.push(memory);
    }
}

/// Whether a buffer should be uploaded before it is full or due, because fetches wait for its memory.
pub fn is_in_the_way(buffered_bytes: usize, account: &JobMemoryAccount) -> bool {
    buffered_bytes >= EARLY_OBJECT_BYTES && account.room() < FETCH_BYTES[0]
}

/// The size of the fetch after one with this response. A quiet source costs little memory, and is never asked for so little
/// that the same flow would fill the response.
pub fn next_fetch_bytes(response_bytes: usize, is_full: bool) -> usize {
    if is_full { usize::MAX } else { response_bytes.saturating_mul(8).max(QUIET_FETCH_BYTES) }
}

/// Grows a response's memory to the bytes that it has added to the buffer. These exceed the response when messages of the old
/// formats are converted. Returns false if the budget has no more.
pub fn covers(memory: &mut JobReservation, added_bytes: usize) -> bool {
    let is_covered = added_bytes <= memory.bytes() || memory.grow_up_to(added_bytes) >= added_bytes;
    if !is_covered {
        memory.resize(added_bytes);
    }
    is_covered
}

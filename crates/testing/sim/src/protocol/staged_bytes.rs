//! The bytes of the batches that brokers have staged. The checker finds only their references in the state.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ottla_format::checksum::crc32c_of;
use ottla_format::command::CommitInline;
use ottla_format::staged::{FlushPlace, StagedBatch};

/// Far more than a cluster stages between two checks. The oldest are of declined flushes, or of duplicates.
const KEPT_MAX: usize = 10_000;

type BytesByPlace = BTreeMap<(FlushPlace, u32), Arc<[u8]>>;

/// Each run has a process of its own. The checksum tells its clusters apart.
static STAGED: Mutex<BytesByPlace> = Mutex::new(BTreeMap::new());

fn staged() -> MutexGuard<'static, BytesByPlace> {
    STAGED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Remembers the batches of a flush, and returns their checksums.
pub fn remember(flush: &CommitInline) -> Vec<u32> {
    let mut staged = staged();
    let mut checksums = Vec::new();
    for (bytes, index) in flush.batches.iter().filter_map(|batch| batch.bytes.carried()).zip(0..) {
        let place = FlushPlace { author: flush.author, seq: flush.seq, index };
        checksums.push(crc32c_of(bytes));
        staged.insert((place, crc32c_of(bytes)), Arc::clone(bytes));
    }
    while staged.len() > KEPT_MAX {
        staged.pop_first();
    }
    checksums
}

/// Forgets the bytes of a batch, and returns them.
pub fn take(batch: &StagedBatch) -> Option<Arc<[u8]>> {
    staged().remove(&(batch.place, batch.checksum))
}

//! Who goes first on a disk.
//!
//! A disk serves what it was given in turn. An acknowledgement waits for two syncs, each of which is
//! short, and behind a large read takes as long as that read. Readers of what is old can wait; so
//! they hold back while a sync is under way, and a sync finds at most one read before it.
//! While nothing is synced, reads overlap, so that the disk never waits for the next one.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::time::Instant;

/// For so long after a sync, further ones are expected.
const SYNCS_EXPECTED_FOR: Duration = Duration::from_millis(250);

/// The longest wait of a read for the one before it, which may hang.
const READ_WAIT_MAX: Duration = Duration::from_secs(1);

/// What syncs and large reads of one disk agree by; cheap to clone. All of it blocks: it is for
/// threads that may.
#[derive(Clone, Debug, Default)]
pub struct DiskTurns(Arc<Turns>);

#[derive(Debug, Default)]
struct Turns {
    /// Syncs under way.
    syncs: Mutex<usize>,
    none: Condvar,
    reads: Mutex<DiskReads>,
    read_ended: Condvar,
}

#[derive(Debug, Default)]
struct DiskReads {
    under_way: usize,
    last_sync: Option<Instant>,
}

impl DiskTurns {
    /// A sync goes before reads, until what this returns is dropped. Never waits.
    #[must_use = "the sync's turn ends when this is dropped"]
    pub fn sync(&self) -> SyncTurn<'_> {
        *self.0.syncs.lock() += 1;
        self.0.reads.lock().last_sync = Some(Instant::now());
        SyncTurn(&self.0)
    }

    /// The turn of a large read of old records. While syncs are expected, it waits for other such reads. Then it
    /// [gives way](Self::give_way).
    #[must_use = "the read's turn ends when this is dropped"]
    pub fn read(&self, patience: Duration) -> ReadTurn<'_> {
        let must_wait = |reads: &mut DiskReads| {
            reads.under_way > 0
                && reads.last_sync.is_some_and(|at| at.elapsed() < SYNCS_EXPECTED_FOR)
        };
        let mut reads = self.0.reads.lock();
        self.0.read_ended.wait_while_for(&mut reads, must_wait, READ_WAIT_MAX);
        reads.under_way += 1;
        drop(reads);
        self.give_way(patience);
        ReadTurn(&self.0)
    }

    /// A large read lets syncs go before it: waits until none is under way, but no longer than
    /// `patience`.
    pub fn give_way(&self, patience: Duration) {
        let mut syncs = self.0.syncs.lock();
        // Its time over or not: now it reads.
        self.0.none.wait_while_for(&mut syncs, |syncs| *syncs > 0, patience);
    }
}

/// A sync that is under way.
#[derive(Debug)]
pub struct SyncTurn<'a>(&'a Turns);

impl Drop for SyncTurn<'_> {
    fn drop(&mut self) {
        let mut syncs = self.0.syncs.lock();
        *syncs = syncs.saturating_sub(1);
        if *syncs == 0 {
            self.0.none.notify_all();
        }
    }
}

/// A read that is under way.
#[derive(Debug)]
pub struct ReadTurn<'a>(&'a Turns);

impl Drop for ReadTurn<'_> {
    fn drop(&mut self) {
        self.0.reads.lock().under_way -= 1;
        self.0.read_ended.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::thread;

    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    #[test]
    fn a_read_waits_for_the_last_sync() {
        let turns = DiskTurns::default();
        turns.give_way(LONG);
        let (first, second) = (turns.sync(), turns.sync());
        let read = AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| {
                turns.give_way(LONG);
                read.store(true, Ordering::SeqCst);
            });
            drop(first);
            assert!(!read.load(Ordering::SeqCst));
            drop(second);
        });
        assert!(read.load(Ordering::SeqCst));
    }

    #[test]
    fn reads_overlap_only_while_no_sync_is_expected() {
        let turns = DiskTurns::default();
        let overlapping = [turns.read(LONG), turns.read(LONG)];
        assert_eq!(turns.0.reads.lock().under_way, 2);
        let began = Instant::now();
        drop(turns.sync());
        drop(turns.read(LONG));
        assert!(began.elapsed() >= SYNCS_EXPECTED_FOR);
        drop(overlapping);
    }

    #[test]
    fn a_read_does_not_wait_for_ever() {
        let turns = DiskTurns::default();
        let _never_ends = turns.sync();
        turns.give_way(Duration::from_millis(1));
    }
}

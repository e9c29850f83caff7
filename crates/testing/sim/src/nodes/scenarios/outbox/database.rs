//! A primary with one table, one slot and a synchronous standby, and an application that inserts rows.

use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_env::delay;

use crate::nodes::lock;

/// The application commits this often. The standby is up to one commit behind.
const TICK: Duration = Duration::from_millis(50);

/// The standby copies the slot at every so many ticks.
const SLOT_COPY_TICKS: u64 = 40;

/// The length of a commit record, and of the WAL before it.
pub(super) const COMMIT_BYTES: u64 = 32;

/// A committed transaction.
#[derive(Clone)]
pub(super) struct WalCommit {
    pub lsn: u64,
    /// The ids of its rows. No id is used twice, also after a promotion.
    pub rows: Range<u64>,
}

#[derive(Default)]
pub(super) struct Database {
    pub commits: Vec<WalCommit>,
    pub wal_end: u64,
    /// The standby has the WAL up to here.
    pub replicated: u64,
    /// That of the primary: 1, and 2 after the promotion.
    pub timeline: u32,
    /// The end of the first timeline.
    pub forked_at: u64,
    /// The confirmed position of the slot.
    pub slot: Option<u64>,
    /// The server process that streams the slot.
    pub reader: Option<u32>,
    pub awaits_standby: bool,
    pub is_standby_cut_off: bool,
    pub is_application_stopped: bool,
    copied_slot: Option<u64>,
    next_row: u64,
}

pub(super) type SharedDatabase = Arc<Mutex<Database>>;

impl Database {
    pub fn new(awaits_standby: bool) -> SharedDatabase {
        let wal_end = 1 << 24;
        let database =
            Self { wal_end, replicated: wal_end, timeline: 1, awaits_standby, ..Self::default() };
        Arc::new(Mutex::new(database))
    }

    /// The ids of all rows, in commit order.
    pub fn rows(&self) -> impl Iterator<Item = u64> {
        self.commits.iter().flat_map(|commit| commit.rows.clone())
    }

    pub fn has_copied_slot(&self) -> bool {
        self.copied_slot.is_some()
    }

    /// The standby becomes the primary, with its WAL and its copy of the slot.
    pub fn promote(&mut self) {
        let end = self.replicated;
        self.commits.retain(|commit| commit.lsn < end);
        self.wal_end = end;
        self.forked_at = end;
        self.timeline = 2;
        self.slot = self.copied_slot;
        self.reader = None;
        // It has a new standby at once.
        self.is_standby_cut_off = false;
    }

    fn tick(&mut self, count: u64) {
        if !self.is_standby_cut_off {
            self.replicated = self.wal_end;
            if count.is_multiple_of(SLOT_COPY_TICKS) {
                self.copied_slot = self.slot;
            }
        }
        let has_begun = self.reader.is_some() || self.next_row > 0;
        if has_begun && !self.is_application_stopped {
            let rows = self.next_row..self.next_row + 1 + count % 7;
            self.next_row = rows.end;
            self.commits.push(WalCommit { lsn: self.wal_end + COMMIT_BYTES, rows });
            self.wal_end += 2 * COMMIT_BYTES;
        }
    }
}

/// Runs the application and the standby.
pub(super) async fn run(database: SharedDatabase) {
    for count in 1.. {
        delay(TICK).await;
        lock(&database).tick(count);
    }
}

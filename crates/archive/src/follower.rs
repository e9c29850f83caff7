//! Follows an archive with reads alone: that of a cluster, or the log of a process that owns a bucket.
//!
//! The follower asks for the piece that continues its state. A missing one is usually not written yet, but may be deleted
//! already. Its key may even have been used again, by an owner that was frozen. So the follower lists the snapshots now and
//! then. While none is ahead of it, its next piece stays for a known time. Otherwise it reads the archive anew.

use std::sync::Arc;

use ottla_env::{Clock, compiled_once};
use ottla_model::{ClusterId, TimestampMs};
use ottla_object_io::{Store, StoreErrorKind};
use ottla_state::State;
use tokio::time::Instant;

use crate::limits::{FOLLOWER_LISTING_AFTER, FOLLOWER_PIECES_AT_ONCE, FOLLOWER_TRUST};
use crate::{ArchiveError, ArchiveListing, ArchivedState, read_archive, read_piece};

/// A state that follows the archive in a bucket.
#[derive(Debug)]
pub struct ArchiveFollower {
    store: Arc<dyn Store>,
    clock: Clock,
    archived: ArchivedState,
    /// The begin of the last listing that had no snapshot ahead of the state, by both clocks.
    checked: (Instant, TimestampMs),
}

impl ArchiveFollower {
    /// Reads the archive.
    ///
    /// # Errors
    /// When there is none, or it cannot be read.
    pub async fn open(
        store: Arc<dyn Store>,
        cluster: ClusterId,
        clock: Clock,
    ) -> Result<Self, ArchiveError> {
        let checked = (Instant::now(), clock.now());
        let archived = read_archive(&*store, cluster).await?;
        Ok(Self { store, clock, archived, checked })
    }

    /// The newest state that it has read.
    pub fn state(&self) -> &State {
        &self.archived.state
    }

    /// Reads on. Returns whether it has reached the end. It can be cancelled, and repeated after an error.
    ///
    /// # Errors
    /// When the archive cannot be read.
    #[compiled_once]
    pub async fn advance(&mut self) -> Result<bool, ArchiveError> {
        let cluster = self.state().cluster();
        let mut is_at_end = false;
        for _ in 0..FOLLOWER_PIECES_AT_ONCE {
            let ArchivedState { line, next, next_piece, .. } = self.archived;
            let mut read = read_piece(&*self.store, cluster, line, next_piece).await;
            // After a gap, the log continues behind a snapshot.
            if is_missing(&read) && next_piece < next {
                read = read_piece(&*self.store, cluster, line, next).await;
            }
            if !self.is_checked_within(FOLLOWER_TRUST) {
                return self.read_anew().await;
            }
            // A restore ends a line with an empty piece. The next line exists once it has its snapshot.
            is_at_end = is_missing(&read) || matches!(&read, Ok(piece) if piece.entries.is_empty());
            if is_at_end {
                break;
            }
            self.archived.apply(read?)?;
        }
        if self.is_checked_within(FOLLOWER_LISTING_AFTER) {
            return Ok(is_at_end);
        }
        let began = (Instant::now(), self.clock.now());
        let snapshots = ArchiveListing::read_snapshots(&*self.store, cluster).await?;
        let line = self.archived.line;
        let newest = snapshots.snapshots(line).next().map(|snapshot| snapshot.applied.0);
        let is_behind = newest.is_some_and(|newest| newest >= self.archived.next);
        if is_behind || snapshots.newest_line() > Some(line) {
            return self.read_anew().await;
        }
        self.checked = began;
        Ok(is_at_end)
    }

    async fn read_anew(&mut self) -> Result<bool, ArchiveError> {
        let store = Arc::clone(&self.store);
        let mut new = Self::open(store, self.state().cluster(), self.clock.clone()).await?;
        // A listing may be stale.
        if (new.archived.line, new.archived.next) < (self.archived.line, self.archived.next) {
            std::mem::swap(&mut new.archived, &mut self.archived);
        }
        *self = new;
        Ok(true)
    }

    fn is_checked_within(&self, time: std::time::Duration) -> bool {
        let (at, wall) = self.checked;
        let wall_ms = self.clock.now().0.saturating_sub(wall.0).max(0).cast_unsigned();
        at.elapsed() < time && u128::from(wall_ms) < time.as_millis()
    }
}

fn is_missing<T>(read: &Result<T, ArchiveError>) -> bool {
    matches!(read, Err(ArchiveError::Store(error)) if error.kind() == StoreErrorKind::NotFound)
}

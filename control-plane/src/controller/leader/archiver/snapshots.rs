//! The archiver's snapshots: those that bound the log behind them, and those that bridge a gap in it.

use std::io;

use ottla_control_api::pause_config;
use ottla_env::delay;
use ottla_format::command::{ConfigEntity, EntityKind};
use ottla_model::{AppliedIndex, JobId};
use parking_lot::Mutex;

use super::Archiver;
use crate::archive::{ArchiveError, ArchiveListing, LineWriter, LogTail};
use crate::limits::{ARCHIVE_RENEWALS_PER_DEADLINE, ARCHIVE_RETRY_MAX, ARCHIVE_SNAPSHOTS_KEPT};
use crate::state::State;

impl Archiver {
    /// The index behind an archived snapshot that has the entry `first`.
    pub(super) async fn skip_to_snapshot(
        &self,
        first: u64,
        tail: &Mutex<LogTail>,
    ) -> Result<u64, ArchiveError> {
        let LineWriter { store, cluster, .. } = &self.writer;
        let listing = ArchiveListing::read(&**store, *cluster).await?;
        match self.behind_snapshot(&listing, first).await? {
            Some(next) => Ok(next),
            None => self.write_behind_snapshot(first, tail).await,
        }
    }

    /// The index behind the newest snapshot in a listing that can be read and has the entry `first`. The listing
    /// also shows those that were cut short, and the log would be useless behind them.
    pub(super) async fn behind_snapshot(
        &self,
        listing: &ArchiveListing,
        first: u64,
    ) -> Result<Option<u64>, ArchiveError> {
        let later =
            listing.snapshots(self.writer.line).take_while(|found| found.applied.0 >= first);
        for snapshot in later {
            if self.writer.is_readable(snapshot).await? {
                return Ok(Some(snapshot.applied.0 + 1));
            }
        }
        Ok(None)
    }

    /// Whether one of the snapshots that stay can be read.
    async fn has_readable(&self, listing: &ArchiveListing) -> Result<bool, ArchiveError> {
        for snapshot in listing.snapshots(self.writer.line).take(ARCHIVE_SNAPSHOTS_KEPT) {
            if self.writer.is_readable(snapshot).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Archives a snapshot that has the entry `first`, and returns the index behind it.
    pub(super) async fn write_behind_snapshot(
        &self,
        first: u64,
        tail: &Mutex<LogTail>,
    ) -> Result<u64, ArchiveError> {
        // No piece behind it could give bytes to its staged extents in time.
        let unstaged = self.machine.with(State::unstaged_since).ok_or(ArchiveError::StillStaged)?;
        match self.ship_snapshot(unstaged.max(AppliedIndex(first)), tail).await? {
            Some(AppliedIndex(applied)) => Ok(applied + 1),
            None => Err(io::Error::other("waiting for a new snapshot").into()),
        }
    }

    /// Ships snapshots for ever. Returns when somebody else continues the cluster.
    pub(super) async fn ship_snapshots(&self, tail: &Mutex<LogTail>) -> ArchiveError {
        let mut wanted = None;
        loop {
            delay(self.options.interval).await;
            let present = *tail.lock();
            let is_renewal = self.is_renewal_due();
            if !is_renewal && !present.is_long(self.options.tail_pieces_max) {
                continue;
            }
            let applied = *wanted.get_or_insert(self.machine.with(|state| state.applied()));
            if is_renewal {
                self.forced.send_replace(applied);
            }
            match self.ship_snapshot(applied, tail).await {
                Ok(Some(_)) => wanted = None,
                Ok(None) => {}
                Err(error @ ArchiveError::Continued(_)) => return error,
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "cannot archive a snapshot; a later one will be archived"
                    );
                    delay(ARCHIVE_RETRY_MAX).await;
                }
            }
        }
    }

    /// Whether the archive may hold deleted records, and its last snapshot is old.
    fn is_renewal_due(&self) -> bool {
        let Some(renewed) = *self.renewed.borrow() else { return false };
        let start = *self.control.start.borrow();
        let (now, configs) = self.machine.with(|state| (state.time(), state.merge_configs()));
        let age_ms = now.0.saturating_sub(renewed.0);
        // Nothing is deleted within `kept`. The store's times have whole seconds.
        let is_awaited = start < *self.control.wanted_start.borrow()
            && age_ms as u128 >= self.options.kept.as_millis() / 2 + 1_000;
        let is_old = start <= self.machine.last_non_tick()
            && age_ms >= configs.purge_deadline_ms / ARCHIVE_RENEWALS_PER_DEADLINE;
        (is_awaited || is_old) && !self.machine.with(is_sweep_paused)
    }

    /// Archives the newest snapshot of this node, if it has the entry `wanted`, and removes what no restore needs any
    /// more. Returns the last entry in it. `None`: a new one was asked for, or the log is not archived up to its staged extents (I-WHOLE).
    async fn ship_snapshot(
        &self,
        wanted: AppliedIndex,
        tail: &Mutex<LogTail>,
    ) -> Result<Option<AppliedIndex>, ArchiveError> {
        let newest = self.raft.get_snapshot().await.map_err(io::Error::other)?;
        let newest = newest.map(|newest| newest.snapshot);
        let Some(file) = newest.filter(|file| file.info().identity.applied >= wanted) else {
            self.raft.trigger().snapshot().await.map_err(io::Error::other)?;
            return Ok(None);
        };
        let applied = file.info().identity.applied;
        let is_whole = self.machine.with(|state| state.whole_up_to(applied)).is_some();
        if !is_whole && *self.control.reached.borrow() < applied {
            return Ok(None);
        }
        let LineWriter { store, cluster, line } = &self.writer;
        // First: an archive that cannot be listed must not fill up with snapshots.
        let mut listing = ArchiveListing::read(&**store, *cluster).await?;
        if listing.has_open_earlier_line(*line) {
            self.until_proven().await?;
            self.writer.end_earlier_lines(&listing).await;
            listing = ArchiveListing::read(&**store, *cluster).await?;
        }
        let reach = self.options.reach(&listing, self.machine.with(is_sweep_paused));
        let unneeded = self.writer.unneeded(&listing, reach).await;
        let upload = self.options.random.u64().max(1);
        self.until_proven().await?;
        let written = self.writer.write_snapshot(file.snapshots(), file.info(), upload).await;
        // The snapshots in the listing may all be damaged, and the new one is whole. Without it, a full store needs the
        // room.
        if written.is_ok() || (!unneeded.is_empty() && self.has_readable(&listing).await?) {
            self.until_proven().await?;
            self.writer.delete(unneeded).await;
        }
        written?;
        self.metrics.archive.snapshots.inc();
        // The few pieces since the listing do not count.
        *tail.lock() = LogTail {
            snapshot_bytes: file.info().length,
            ..listing.tail_from(*line, applied.0 + 1)
        };
        self.renewed.send_replace(Some(self.machine.with(State::time)));
        self.control.start.send_replace(listing.start(*line));
        if listing.start(*line) < *self.control.wanted_start.borrow() {
            // Deletes can fail.
            self.control
                .start
                .send_replace(ArchiveListing::read(&**store, *cluster).await?.start(*line));
        }
        Ok(Some(applied))
    }
}

/// Whether an operator has paused the deletes of objects.
fn is_sweep_paused(state: &State) -> bool {
    let configs = state.entity_configs();
    let of_all = configs.get(&ConfigEntity::from([(EntityKind::Broker, None)]));
    let paused = pause_config(JobId::SWEEP).and_then(|config| of_all?.get(config));
    paused.is_some_and(|value| value == "true")
}

//! A leader's task that writes the log and snapshots to the [archive](crate::archive).
//!
//! Two loops run beside each other. One ships new entries, at most one piece per interval while it keeps up,
//! and nothing while only ticks are written. A new topic or partition hurries it, because the first
//! records wait for the archive. The other one ships a snapshot when the log behind the last one
//! has become long, or when the archive has to be renewed.
//!
//! The archive has an entry only once it also has the commands that end the staging of all extents up to it (I-WHOLE). So each
//! round first waits for those commands, and ships the entries up to them.
//!
//! The task only reads files of this node. While the store is away the entries stay on disk; when the log is
//! purged meanwhile, the archive continues from the newest snapshot.

mod lent_piece;
mod snapshots;

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use openraft::ReadPolicy;
use ottla_control_api::CallError;
use ottla_env::delay;
use ottla_format::archive::ArchivePiece;
use ottla_format::raft_entry::{Entry, LogId};
use ottla_model::{AppliedIndex, ArchiveLine, TimestampMs};
use ottla_object_io::keys;
use ottla_telemetry::{FaultKind, Metrics};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use super::client_changes::until_rest_is_given_up;
use crate::archive::{ArchiveError, ArchiveListing, LineWriter, LogTail, line_of};
use crate::controller::archive_control::{ArchiveControl, ArchiveOptions};
use crate::controller::ownership::proof::ProofGate;
use crate::controller::parts::ControllerParts;
use crate::controller::proposer::TermEnd;
use crate::controller::staging_control::StagingControl;
use crate::limits::{
    ARCHIVE_BEHIND_REPORTED, ARCHIVE_PIECE_BYTES, ARCHIVE_RETRY_MAX, ARCHIVE_RETRY_MIN,
    CALL_DEADLINE,
};
use crate::raft::messages::lease_loan::PiecePlace;
use crate::raft::{Raft, StateMachine};
use crate::raft_log::{RaftLog, replay_weight};
use crate::state::State;

/// The task of a term. It begins when the archive does, and ends with the term.
pub(crate) async fn archive(parts: &ControllerParts, gate: &ProofGate, mut ended: TermEnd) {
    let mut begun = parts.archive.options.subscribe();
    let options = tokio::select! {
        biased;
        _ = ended.wait_for(Option::is_some) => return,
        options = begun.wait_for(Option::is_some) => options.ok().and_then(|options| options.clone()),
    };
    let Some(options) = options else { return };
    while Archiver::new(parts, gate, options.clone()).run(&mut ended).await.is_continue() {}
    parts.archive.state.send_replace(None);
    parts.archive.complete.send_replace(None);
    parts.archive.last_piece.send_replace(None);
    parts.archive.is_behind.send_replace(false);
    parts.metrics.archive.behind_seconds.set(0);
    parts.metrics.faults.end(FaultKind::ArchiveBehind);
}

/// Writes to one line of the archive.
struct Archiver {
    raft: Raft,
    machine: StateMachine,
    log: RaftLog,
    metrics: Arc<Metrics>,
    writer: LineWriter,
    /// The state had this entry when it belonged to the line.
    since: AppliedIndex,
    options: ArchiveOptions,
    control: ArchiveControl,
    gate: ProofGate,
    staging: StagingControl,
    /// The replicated time of the last snapshot, once it is known.
    renewed: watch::Sender<Option<TimestampMs>>,
    /// The log is shipped up to here, even if it has only ticks: the last piece is never deleted.
    forced: watch::Sender<AppliedIndex>,
    /// It has found the piece that the leader before has named, and continues there without a listing.
    has_lent_piece: watch::Sender<bool>,
}

impl Archiver {
    fn new(parts: &ControllerParts, gate: &ProofGate, options: ArchiveOptions) -> Self {
        let ControllerParts { raft, machine, log, metrics, archive: control, staging, .. } =
            parts.clone();
        let (cluster, line, since) =
            machine.with(|state| (state.cluster(), line_of(state), state.applied()));
        let writer = LineWriter { store: options.store.clone(), cluster, line };
        control.state.send_replace(None);
        control.complete.send_replace(None);
        control.last_piece.send_replace(None);
        control.failure.send_replace(None);
        control.start.send_replace(AppliedIndex(0));
        let (renewed, forced) = Default::default();
        Self {
            raft,
            machine,
            log,
            metrics,
            writer,
            since,
            options,
            control,
            gate: gate.clone(),
            staging,
            renewed,
            forced,
            has_lent_piece: watch::Sender::new(false),
        }
    }

    /// Runs until the term has ended, or until another cluster continues this one. Continues when the state
    /// belongs to another line.
    async fn run(self, ended: &mut TermEnd) -> ControlFlow<()> {
        let tail = Mutex::new(LogTail::default());
        let mut next = None;
        let continued = tokio::select! {
            biased;
            _ = ended.wait_for(Option::is_some) => None,
            end = self.ship_log(&mut next, &tail) => match end {
                Some(error) => Some(error),
                None => return ControlFlow::Continue(()),
            },
            error = self.ship_snapshots(&tail) => Some(error),
            error = self.list_behind_lent_piece(&tail) => Some(error),
        };
        if let Some(error) = continued {
            self.control.diverge(&self.metrics, &error);
        } else if *ended.borrow() == Some(CallError::ShuttingDown) && self.is_behind(next) {
            // No other leader follows at once, and the disk may go with the process.
            tokio::select! {
                biased;
                () = self.ship_rest(&mut next, &tail) => {}
                () = until_rest_is_given_up(&self.control, &self.log, &self.machine) => {
                    tracing::warn!("shutting down with the last Raft log entries not archived");
                }
            }
        }
        ControlFlow::Break(())
    }

    /// Ships entries until none is left, or until somebody else continues the cluster.
    async fn ship_rest(&self, next: &mut Option<u64>, tail: &Mutex<LogTail>) {
        while self.is_behind(*next) && self.machine.with(line_of) == self.writer.line {
            match self.ship_entries(next, tail).await {
                Ok(()) => {}
                Err(ArchiveError::Continued(_) | ArchiveError::Diverged(_)) => return,
                Err(_) => delay(ARCHIVE_RETRY_MIN).await,
            }
        }
    }

    /// Whether the archive lacks more than ticks. `next` is the first entry that it lacks, once that is known.
    fn is_behind(&self, next: Option<u64>) -> bool {
        let last = self.machine.last_non_tick();
        next.is_none_or(|next| last.max(*self.forced.borrow()).0 >= next)
            || *self.control.reached.borrow() < last
    }

    /// Ships entries for ever. Returns when somebody else continues the cluster, with that error, or when
    /// the state belongs to another line.
    async fn ship_log(
        &self,
        next: &mut Option<u64>,
        tail: &Mutex<LogTail>,
    ) -> Option<ArchiveError> {
        let mut steps = interval(self.options.interval);
        steps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The archive had all entries that were applied by then.
        let mut complete = Instant::now();
        let mut pause = self.options.interval;
        loop {
            tokio::select! {
                biased;
                _ = steps.tick() => {}
                () = self.control.until_hurried() => {}
            }
            let now = Instant::now();
            // Read first: the archive has all that is applied now when one of the next steps is done.
            let (time, line) = self.machine.with(|state| (state.time(), line_of(state)));
            if line != self.writer.line {
                return None;
            }
            if !self.is_behind(*next) {
                complete = now;
                self.control.complete.send_replace(Some(now));
                self.control.archived.send_replace(Some(time));
                continue;
            }
            match self.ship_entries(next, tail).await {
                Ok(()) => {
                    self.control.complete.send_replace(Some(now));
                    self.control.archived.send_replace(Some(time));
                    self.metrics.archive.lag_seconds.time(complete.elapsed());
                    self.metrics.faults.end(FaultKind::ArchiveBehind);
                    self.control.failure.send_replace(None);
                    self.control.is_behind.send_replace(false);
                    (complete, pause) = (now, self.options.interval);
                }
                Err(error @ (ArchiveError::Continued(_) | ArchiveError::Diverged(_))) => {
                    return Some(error);
                }
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "the Raft log is not archived to the object store; retrying. Unreferenced \
                         objects are not deleted until it succeeds"
                    );
                    if complete.elapsed() >= ARCHIVE_BEHIND_REPORTED {
                        self.control.is_behind.send_replace(true);
                        self.metrics.faults.begin(FaultKind::ArchiveBehind, &error);
                    }
                    pause = (pause * 2).min(ARCHIVE_RETRY_MAX);
                    self.rest(pause, &error).await;
                }
            }
            let behind = if complete == now { 0 } else { complete.elapsed().as_secs() };
            self.metrics.archive.behind_seconds.set(i64::try_from(behind).unwrap_or(i64::MAX));
        }
    }

    /// Pauses after a failure. Commits that wait for the archive cut the pause short, and so does a missing lease that
    /// arrives.
    async fn rest(&self, pause: Duration, error: &ArchiveError) {
        let is_unproven = matches!(error, ArchiveError::Unproven(_));
        if !is_unproven || self.gate.proof.borrow().failure.is_some() {
            self.control.failure.send_replace(Some(error.to_string()));
        }
        let least = pause.min(ARCHIVE_RETRY_MIN);
        delay(least).await;
        tokio::select! {
            biased;
            () = self.control.until_hurried() => self.control.hurry(),
            () = self.gate.until_leased(), if is_unproven => self.control.hurry(),
            () = delay(pause.saturating_sub(least)) => {}
        }
    }

    /// Waits for the lease under which the archive is changed.
    async fn until_proven(&self) -> Result<(), ArchiveError> {
        self.gate.until_proven().await.map_err(ArchiveError::Unproven)
    }

    /// Ships all entries that are applied now. `next` is the first one that the archive lacks, once that is
    /// known.
    async fn ship_entries(
        &self,
        next: &mut Option<u64>,
        tail: &Mutex<LogTail>,
    ) -> Result<(), ArchiveError> {
        let state = self.machine.state();
        let AppliedIndex(last) = self.until_settled(&state).await?;
        loop {
            let first = match *next {
                Some(next) => next,
                None => match self.end_of_lent_piece().await? {
                    Some(end) => *next.insert(end),
                    None => *next.insert(self.find_end(tail).await?),
                },
            };
            if let Some(whole) = state.whole_up_to(AppliedIndex(first.saturating_sub(1))) {
                self.control.note_reached(whole);
            }
            if first > last {
                self.control.note_reached(state.applied());
                self.control.state.send_replace(Some(state));
                return Ok(());
            }
            let entries = self.log.read_up_to(first..last + 1, ARCHIVE_PIECE_BYTES).await?;
            if entries.first().is_none_or(|found| found.entry.id.index != first) {
                *next = Some(self.skip_purged(first, tail).await?);
                continue;
            }
            let entries: Vec<Entry> = entries.iter().map(|entry| entry.entry.clone()).collect();
            let bytes: u64 = entries.iter().map(replay_weight).sum();
            if !self.may_write_under_loan() {
                self.until_proven().await?;
            }
            let piece = self.writer.write_piece(first, entries).await?;
            self.check_own(&piece).await?;
            *next = Some(piece.end());
            let mut tail = tail.lock();
            tail.pieces += 1;
            tail.bytes += bytes;
        }
    }

    /// Waits until no extent of a state is staged any more, and returns the last entry that the archive needs for that state.
    async fn until_settled(&self, state: &State) -> Result<AppliedIndex, ArchiveError> {
        if state.oldest_staged().is_none() {
            return Ok(state.applied());
        }
        let settled = timeout(CALL_DEADLINE, self.staging.settle(state.applied())).await;
        settled.map_err(|_| ArchiveError::StillStaged)?;
        Ok(self.machine.with(State::applied))
    }

    /// Lists the archive, and notes its start, its tail and its age.
    async fn list(&self, tail: &Mutex<LogTail>) -> Result<ArchiveListing, ArchiveError> {
        let LineWriter { store, cluster, line } = &self.writer;
        let listing = ArchiveListing::read(&**store, *cluster).await?;
        if listing.newest_line() > Some(*line) {
            let folder = keys::archived_snapshot_folder(*cluster);
            return Err(ArchiveError::Continued(folder));
        }
        *tail.lock() = listing.tail(*line);
        self.control.start.send_replace(listing.start(*line));
        let (now, wall) = self.machine.with(|state| (state.time(), state.append_time()));
        let age_ms = listing.renewed(*line).map_or(0, |at| wall.0.saturating_sub(at.0).max(0));
        self.renewed.send_replace(Some(TimestampMs(now.0.saturating_sub(age_ms))));
        Ok(listing)
    }

    /// The first entry that the archive lacks.
    async fn find_end(&self, tail: &Mutex<LogTail>) -> Result<u64, ArchiveError> {
        let listing = self.list(tail).await?;
        let line = &self.writer.line;
        let Some(first) = listing.last_piece(*line) else {
            // Only the first line begins with the first entry.
            if *line == ArchiveLine(0) {
                return Ok(0);
            }
            return match self.behind_snapshot(&listing, 0).await? {
                Some(next) => Ok(next),
                None => self.write_behind_snapshot(self.since.0, tail).await,
            };
        };
        let piece = match self.writer.read_piece(first).await {
            Err(error @ (ArchiveError::Damaged { .. } | ArchiveError::Misplaced(_))) => {
                tracing::error!(
                    %error,
                    "the archived log is damaged; the archive continues from a snapshot"
                );
                return self.skip_to_snapshot(first, tail).await;
            }
            piece => piece?,
        };
        self.check_own(&piece).await?;
        // A later snapshot does not count: as long as this node has the entries, the log has no gap.
        Ok(piece.end())
    }

    /// Checks that a piece of this line has entries of this node's log, which has all that were committed. It is then
    /// the last one that this leader knows.
    async fn check_own(&self, piece: &ArchivePiece) -> Result<(), ArchiveError> {
        let LineWriter { cluster, line, .. } = self.writer;
        let key = keys::archived_log(cluster, line, piece.first);
        let Some(LogId { index, .. }) = piece.entries.last().map(|last| last.id) else {
            return Err(ArchiveError::Continued(key));
        };
        let own = self.log.read(index..index + 1).await?;
        let is_own = match own.first() {
            // Two copies can write different entries under one id.
            Some(own) => Some(&own.entry) == piece.entries.last(),
            None => self.log.ends().0.is_some_and(|purged| index <= purged.index),
        };
        if is_own {
            self.control.last_piece.send_replace(Some(PiecePlace { line, first: piece.first }));
            return Ok(());
        }
        // A node that does not lead any more lacks what the next leader has archived.
        let leads = self.raft.ensure_linearizable(ReadPolicy::ReadIndex);
        timeout(CALL_DEADLINE, leads).await.map_err(io::Error::from)?.map_err(io::Error::other)?;
        Err(ArchiveError::Diverged(key))
    }

    /// The first entry that the archive lacks, when the log was purged beyond `first`.
    async fn skip_purged(&self, first: u64, tail: &Mutex<LogTail>) -> Result<u64, ArchiveError> {
        // Another leader may have archived a snapshot since, and a restore may have ended the line.
        let end = self.find_end(tail).await?;
        if end > first { Ok(end) } else { self.skip_to_snapshot(first, tail).await }
    }
}

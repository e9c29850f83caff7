//! A stop that leaves every acknowledged change in the archive, or reports that it has not.
//!
//! The disks may go with the processes, and a controller cannot know whether the others stay. So each one waits until the
//! archive has the *client changes* that it has applied. It stays a voter meanwhile, so that the leader keeps its majority.
//!
//! | The controller | Learns the end of the archive from |
//! | --- | --- |
//! | leads | its archiver. It hands over afterwards, or when that fails: a successor needs many more requests |
//! | follows | the leader, which ships its log at once |
//! | has no leader that answers this question | the bucket |
//!
//! A leader without a successor acknowledges until its term ends, and archives the rest then. A successor can still
//! appear and write that rest first, so the controller keeps asking during and after its own end. A stop therefore fails only at
//! its deadline, or when another history owns the bucket.

use std::convert::Infallible;

use ottla_control_api::{ControlPlane, TypedCalls as _, queries};
use ottla_env::{compiled_once, delay};
use ottla_model::{AppliedIndex, ClusterId};
use ottla_object_io::Store;
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::start_stop::Controller;
use crate::archive::{ArchiveError, ArchiveListing, line_of, read_piece};
use crate::controller::archive_control::ArchiveControl;
use crate::controller::leader::client_changes::last_client_change;
use crate::controller::leader::leadership::ControllerRole;
use crate::limits::{
    ARCHIVE_END_LISTING_PAUSE, ARCHIVE_END_POLL, STOP_CATCH_UP_MAX, TRANSFER_DEADLINE,
    TRANSFER_RETRY_PAUSE,
};
use crate::raft::{
    HandsOver as _, Raft, StateMachine, choose_successor, follows_another, hand_over, hand_over_to,
};
use crate::state::State;

/// A stop that ended before the archive had every acknowledged change.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "stopped before the archive in the object store had all acknowledged records and offsets: it \
     is not known to have Raft log entry {needed} ({reason}). The controllers' data directories \
     have them, and a restore may not: keep those, and start the controllers again to complete \
     the archive"
)]
pub struct IncompleteArchive {
    /// The last client change.
    pub needed: AppliedIndex,
    /// The obstacle.
    pub reason: String,
}

impl Controller {
    /// Stops once the archive has every acknowledged change, or at the deadline. `leader` reaches the cluster's leader.
    ///
    /// # Errors
    /// When the archive may lack such a change. The controller has stopped all the same.
    #[compiled_once]
    pub async fn stop_archived(
        self,
        leader: &dyn ControlPlane,
        deadline: Instant,
    ) -> Result<(), IncompleteArchive> {
        self.tasks.loans.close();
        let archive = self.tasks.archive.clone();
        let options = archive.options.borrow().clone();
        let Some(options) = options else {
            self.stop().await;
            return Ok(());
        };
        if !self.leads() {
            drop(timeout(STOP_CATCH_UP_MAX, self.until_caught_up()).await);
        }
        let archive_end = ArchiveEndWatch {
            archive: &archive,
            machine: self.machine.clone(),
            role: self.control.role.clone(),
            cluster: self.cluster_id(),
            leader,
            store: &*options.store,
        };
        let mut needed = last_client_change(&self.log, &self.machine).await;
        if self.leads() {
            let mut failure = archive.failure.subscribe();
            tokio::select! {
                biased;
                () = archive_end.until_archived(needed) => {}
                _ = failure.wait_for(Option::is_some) => {}
                () = sleep_until(deadline - TRANSFER_DEADLINE) => {}
            }
        }
        self.hand_over().await;
        tokio::select! {
            biased;
            _ = timeout_at(deadline, archive_end.until_archived(needed)) => {}
            never = self.pass_election_on() => match never {},
        }

        // The role follows Raft in another task, so it can still say "leading" after a hand-over.
        let has_successor = follows_another(&self.raft);
        let is_last_leader = self.leads() && !has_successor;
        let log = self.log.clone();
        let raft = self.raft.clone();
        archive.stop_deadline.send_replace(Some(deadline));
        let applied = self.machine.with(State::applied);
        tokio::select! {
            biased;
            () = self.end() => {}
            never = archive_end.follow(applied), if is_last_leader => match never {},
            never = keep_handing_over(&raft), if is_last_leader => match never {},
        }
        if is_last_leader {
            needed = last_client_change(&log, &archive_end.machine).await;
        }
        drop(timeout_at(deadline, archive_end.until_archived(needed)).await);
        if *archive.reached.borrow() >= needed {
            return Ok(());
        }
        let obstacle = match (is_last_leader, has_successor) {
            (true, _) => "the object store has not answered in time",
            (false, true) => "the leader has not written it in time",
            (false, false) => "no leader writes the archive",
        };
        let failure = archive.divergence().or_else(|| archive.failure.borrow().clone());
        Err(IncompleteArchive { needed, reason: failure.unwrap_or_else(|| obstacle.to_owned()) })
    }

    /// Hands leadership over, if this controller has it, with its lease of the bucket.
    pub(super) async fn hand_over(&self) {
        let Some(successor) = choose_successor(&self.raft) else { return };
        self.control.prepare_hand_over(successor).await;
        hand_over_to(&self.raft, successor).await;
    }

    /// Hands over once more when this controller is elected, and has to wait for the lease of a leader that has failed. Its
    /// successor would wait all over again.
    async fn pass_election_on(&self) -> Infallible {
        let mut role = self.control.role.clone();
        let leads = |role: &ControllerRole| matches!(role, ControllerRole::Leading(_));
        drop(role.wait_for(|role| !leads(role)).await);
        drop(role.wait_for(leads).await);
        if let Ok(term) = self.control.term() {
            drop(term.gate.proof.subscribe().wait_for(|proof| proof.is_outlasting).await);
            hand_over(&self.raft).await;
        }
        std::future::pending().await
    }

    fn leads(&self) -> bool {
        self.control.term().is_ok()
    }
}

/// Repeats a hand-over that has failed. While a last leader waits for the store, its followers hear from it and hold no election.
async fn keep_handing_over(raft: &Raft) -> Infallible {
    loop {
        delay(TRANSFER_RETRY_PAUSE).await;
        hand_over(raft).await;
    }
}

/// The sources from which a controller learns the end of the archive. They outlast the controller.
struct ArchiveEndWatch<'a> {
    archive: &'a ArchiveControl,
    machine: StateMachine,
    role: watch::Receiver<ControllerRole>,
    cluster: ClusterId,
    leader: &'a dyn ControlPlane,
    store: &'a dyn Store,
}

impl ArchiveEndWatch<'_> {
    /// Waits until the archive has an entry, or can never get it.
    async fn until_archived(&self, needed: AppliedIndex) {
        let mut reached = self.archive.reached.subscribe();
        tokio::select! {
            biased;
            _ = reached.wait_for(|reached| *reached >= needed) => {}
            _ = self.archive.until_diverged() => {}
            never = self.follow(needed) => match never {},
        }
    }

    /// Notes each progress of the archive that another controller makes, and asks the leader to hurry up to `wanted`.
    async fn follow(&self, wanted: AppliedIndex) -> Infallible {
        tokio::select! {
            biased;
            never = self.ask_leader(wanted) => match never {},
            never = self.watch_bucket() => match never {},
        }
    }

    async fn ask_leader(&self, needed: AppliedIndex) -> Infallible {
        loop {
            if let Ok(last) = self.leader.ask(queries::archived_up_to(needed)).await {
                self.archive.note_reached(last);
            }
            delay(ARCHIVE_END_POLL).await;
        }
    }

    async fn watch_bucket(&self) -> Infallible {
        loop {
            delay(ARCHIVE_END_LISTING_PAUSE).await;
            if matches!(*self.role.borrow(), ControllerRole::Leading(_)) {
                continue;
            }
            match self.read_archive_end().await {
                Ok(end) => {
                    let whole = self.machine.with(|state| state.whole_up_to(end));
                    self.archive.note_reached(whole.unwrap_or_default());
                }
                Err(error) => drop(self.archive.failure.send_replace(Some(error.to_string()))),
            }
        }
    }

    /// The last entry in the archived log of this history's line, or in its first snapshot.
    async fn read_archive_end(&self) -> Result<AppliedIndex, ArchiveError> {
        let line = self.machine.with(line_of);
        let listing = ArchiveListing::read(self.store, self.cluster).await?;
        let Some(first) = listing.last_piece(line) else {
            let newest = listing.snapshots(line).next();
            return Ok(newest.map_or(AppliedIndex(0), |snapshot| snapshot.applied));
        };
        let piece = read_piece(self.store, self.cluster, line, first).await?;
        Ok(AppliedIndex(piece.end().saturating_sub(1)))
    }
}

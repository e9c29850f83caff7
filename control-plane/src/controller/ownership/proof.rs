//! The gate of I-OWNER: a leader acknowledges records and permits deletions only under the lease of a claim.
//!
//! A commit passes the gate twice. The first check keeps records out of a history that does not own the bucket. The
//! second one follows the apply, and makes the acknowledgement safe: the object and the entry existed under the lease,
//! so the next owner finds them however late the reply leaves. A freeze between the two fails the second.
//!
//! A broker that takes a follower's [early reply](ottla_control_api::EarlyReply) makes the second check itself.
//!
//! Replies to a broker keep their order, so a commit that waits delays its group commits. A commit therefore waits
//! [`PROOF_WAIT_MAX`] at most, and later ones are refused at once until there is a lease again.
//!
//! A full store accepts no claim, and only deletes can make room for one. The keeper then *confirms* by reading that the
//! newest claim is of this history. That permits a start, and the deletion of objects whose condemnation is archived: no
//! history that can continue the bucket needs those. It permits no commit.
//!
//! A controller without a bucket has no gate.

use std::time::Duration;

use ottla_control_api::{AppliedCommand, CallError, CallFuture, ObjectStanding};
use ottla_env::Clock;
use ottla_format::command::{CommandBody, CommandReply, EndTransaction, ObjectOutcome};
use ottla_model::{
    ArchiveLine, BrokerEpoch, BrokerId, ObjectName, ObjectOrigin, ObjectSeq, PartitionId,
};
use ottla_object_io::StoreError;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::archive_lag::ArchiveLag;
use super::earlier_brokers::EarlierBrokers;
use super::lease::{LeaseExtension, Proof};
use super::lease_loan::BorrowedLease;
use crate::archive::line_of;
use crate::controller::archive_control::ArchiveControl;
use crate::controller::bucket_control::BucketOptions;
use crate::controller::parts::ControllerParts;
use crate::controller::proposer::Proposer;
use crate::limits::{
    CLAIM_FAILURES_MAX, DOUBTED_UPLOADS, FRESH_CLAIM_WAIT_MAX, PRODUCERS_EXPECTED_FOR,
    PROOF_WAIT_MAX,
};
use crate::raft::StateMachine;
use crate::raft::messages::lease_loan::PiecePlace;
use crate::state::State;

/// The gate of one term; cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ProofGate {
    pub proof: watch::Sender<Proof>,
    /// The term and the Raft id of its leader.
    pub leader: (u64, u64),
    /// The number in claims of the leader that has lent its lease.
    pub lender: Option<u64>,
    /// The last piece of the archive that it knew.
    pub lent_piece: Option<PiecePlace>,
    options: watch::Receiver<Option<BucketOptions>>,
    archive: ArchiveControl,
    lag: ArchiveLag,
    /// The line of the archive when the term began.
    line: ArchiveLine,
    earlier: EarlierBrokers,
    machine: StateMachine,
    clock: Clock,
}

impl ProofGate {
    pub fn new(parts: &ControllerParts, node: BrokerId, leader: (u64, u64)) -> Self {
        let loan = BorrowedLease::take(parts, leader);
        let archive_complete = loan.and_then(|loan| loan.archive_complete);
        // The lender's commits have shown that the archive has the partitions with records.
        let is_archive_late = archive_complete.is_some();
        let extension =
            LeaseExtension { borrowed: loan.map(|loan| loan.lease), ..LeaseExtension::default() };
        let proof = Proof { extension, is_archive_late, ..Proof::default() };
        Self {
            proof: watch::Sender::new(proof),
            leader,
            lender: loan.map(|loan| loan.holder),
            lent_piece: loan.and_then(|loan| loan.last_piece),
            options: parts.bucket.options.subscribe(),
            archive: parts.archive.clone(),
            lag: ArchiveLag::new(parts.archive.clone(), archive_complete),
            line: parts.machine.with(line_of),
            earlier: parts.machine.with(|state| EarlierBrokers::new(state, node)),
            machine: parts.machine.clone(),
            clock: parts.clock.clone(),
        }
    }

    /// Proposes a command, as far as the proof allows.
    pub fn propose(&self, proposer: &Proposer, command: CommandBody) -> CallFuture<AppliedCommand> {
        if let Some(reason) = self.archive.divergence() {
            return Box::pin(std::future::ready(Err(CallError::Unavailable(reason))));
        }
        match command {
            _ if !self.has_bucket() => Box::pin(proposer.propose(command)),
            CommandBody::CommitObjects(_)
            | CommandBody::CommitInline(_)
            | CommandBody::CommitMerge(_)
            | CommandBody::CommitMove(_)
            | CommandBody::CommitUpload(_)
            | CommandBody::CommitOutput(_)
            | CommandBody::CommitIndex(_)
            | CommandBody::ChangeOwned(_)
            | CommandBody::EndTransaction(EndTransaction { commits: true, .. }) => {
                self.clone().commit(proposer, command)
            }
            CommandBody::CreateTopic(_) | CommandBody::CreatePartitions(_) => {
                // The first records follow at once, and wait for the archive.
                let (applied, archive) = (proposer.propose(command), self.archive.clone());
                Box::pin(async move {
                    let applied = applied.await;
                    archive.hurry();
                    applied
                })
            }
            _ => Box::pin(proposer.propose(command)),
        }
    }

    fn commit(self, proposer: &Proposer, command: CommandBody) -> CallFuture<AppliedCommand> {
        let is_open =
            self.may_commit() && self.is_placed(&command, self.archive.state.borrow().as_ref());
        let is_unchecked =
            self.machine.with(|state| self.earlier.unchecked(state, &command).is_some());
        if is_open && !is_unchecked {
            return self.submit(proposer, command);
        }
        // Later commits can pass it. The state machine answers those with "not yet".
        let proposer = proposer.clone();
        Box::pin(async move {
            let deadline = Instant::now() + PROOF_WAIT_MAX;
            self.until_unblocked().await.map_err(CallError::Unavailable)?;
            self.until_placed(&command, deadline).await?;
            let options = self.options.borrow().clone();
            if let Some(options) = options {
                // The lease grows with the store's latency.
                let patience = self.proof.borrow().lease.map(|lease| lease.length / 2);
                let (state, patience) = (self.machine.state(), patience.unwrap_or(PROOF_WAIT_MAX));
                self.earlier.check((options.store, &state), &command, patience).await?;
            }
            self.submit(&proposer, command).await
        })
    }

    /// Hands a commit over, as far as the lag of the archive allows. Its reply needs the lease again.
    fn submit(self, proposer: &Proposer, mut command: CommandBody) -> CallFuture<AppliedCommand> {
        if let Err(error) = self.bound_lag(&mut command) {
            return Box::pin(std::future::ready(Err(error)));
        }
        let inline_bytes = match &command {
            CommandBody::CommitInline(flush) => Some(flush.carried_bytes()),
            _ => None,
        };
        let applied = proposer.propose(command);
        Box::pin(async move {
            let applied = applied.await?;
            if let CommandReply::ObjectOutcomes(outcomes) = &applied.reply
                && let Some(bytes) = inline_bytes
                && matches!(outcomes[..], [ObjectOutcome::Committed(_)])
            {
                self.lag.note_flush(applied.index, bytes as u64);
            }
            self.until_unblocked().await.map_err(CallError::OutcomeUnknown)?;
            Ok(applied)
        })
    }

    /// See [`ArchiveControl::renew_to`]. `None` without an archive.
    pub fn renew_archive(
        &self,
        start: ottla_model::AppliedIndex,
    ) -> Option<ottla_model::AppliedIndex> {
        let of_bucket_log = self.archive.bucket_log.as_ref().map(|log| log.renew_to(start));
        of_bucket_log.or_else(|| self.has_archive().then(|| self.archive.renew_to(start)))
    }

    /// See [`Query::ArchivedUpTo`](ottla_control_api::Query::ArchivedUpTo).
    pub fn archived_up_to(&self, wanted: ottla_model::AppliedIndex) -> ottla_model::AppliedIndex {
        let applied = self.machine.with(State::applied);
        let reached = *self.archive.reached.borrow();
        if !self.has_archive() || reached >= self.machine.last_non_tick() {
            return applied;
        }
        if reached < wanted {
            self.archive.hurry();
        }
        reached
    }

    /// The last piece of the archive that this term knows.
    pub fn last_piece(&self) -> Option<PiecePlace> {
        *self.archive.last_piece.borrow()
    }

    /// The lag of the archive in this term.
    pub fn lag(&self) -> &ArchiveLag {
        &self.lag
    }

    /// Applies the rules of [`ArchiveLag`].
    fn bound_lag(&self, command: &mut CommandBody) -> Result<(), CallError> {
        match command {
            _ if !self.has_archive() => {}
            // Only the state machine can decline: an earlier send of the flush may be stored.
            CommandBody::CommitInline(flush) if !self.lag.admits_flush() => flush.batches.clear(),
            CommandBody::CommitObjects(_) if self.machine.with(State::is_inline_enabled) => {
                self.lag.check_objects()?;
            }
            CommandBody::EndTransaction(_) => self.lag.check_transaction_commit()?,
            CommandBody::ChangeOwned(command) if command.producer.is_some() => {
                self.lag.check_transaction_commit()?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Whether the archived state has every partition that a command adds records to.
    ///
    /// That state is unknown until the archiver of this term has caught up. When it is late, a partition's records
    /// stand in for it: the first of them passed this check, unless an accepted loss has begun another line since.
    fn is_placed(&self, command: &CommandBody, archived: Option<&State>) -> bool {
        match command {
            _ if !self.has_archive() => true,
            CommandBody::CommitObjects(commit) => {
                let batches = commit.objects.iter().flat_map(|object| &object.batches);
                self.are_placed(batches.map(|batch| batch.partition), archived)
            }
            CommandBody::CommitInline(flush) => {
                self.are_placed(flush.batches.iter().map(|batch| batch.partition), archived)
            }
            _ => true,
        }
    }

    fn are_placed(
        &self,
        mut partitions: impl Iterator<Item = PartitionId>,
        archived: Option<&State>,
    ) -> bool {
        let records_suffice = archived.is_none()
            && self.proof.borrow().is_archive_late
            && self.machine.with(line_of) == self.line;
        partitions.all(|partition| {
            if archived.is_some_and(|archived| archived.bounds(partition).is_some()) {
                return true;
            }
            // The state machine refuses a batch for a partition that it lacks.
            let bounds = self.machine.with(|state| state.bounds(partition));
            bounds.is_none_or(|bounds| records_suffice && bounds.high_watermark.0 > 0)
        })
    }

    async fn until_placed(
        &self,
        command: &CommandBody,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let mut archived = self.archive.state.subscribe();
        if self.is_placed(command, archived.borrow().as_ref()) {
            return Ok(());
        }
        self.archive.hurry();
        let placed = archived.wait_for(|archived| self.is_placed(command, archived.as_ref()));
        let is_failing = *self.archive.is_behind.borrow();
        if !is_failing && timeout_at(deadline, placed).await.is_ok() {
            return Ok(());
        }
        self.proof.send_modify(|proof| proof.is_archive_late = true);
        if self.is_placed(command, self.archive.state.borrow().as_ref()) {
            return Ok(());
        }
        Err(CallError::Unavailable(
            "the archive of the Raft log is behind, and may lack a partition of these records"
                .to_owned(),
        ))
    }

    fn has_bucket(&self) -> bool {
        self.options.borrow().is_some()
    }

    fn has_archive(&self) -> bool {
        self.options.borrow().as_ref().is_some_and(|options| options.has_archive)
    }

    fn has_lease(&self, proof: &Proof) -> bool {
        proof.lease.is_some_and(|lease| !lease.left(&self.clock).is_zero())
    }

    fn is_proven(&self) -> bool {
        self.archive.divergence().is_none()
            && (!self.has_bucket() || self.has_lease(&self.proof.borrow()))
    }

    /// Whether there is a lease, or a loan.
    pub fn may_commit(&self) -> bool {
        !self.commit_time_left().is_zero()
    }

    /// For how long commits may be acknowledged, by the term's own lease or by its loan.
    pub fn commit_time_left(&self) -> Duration {
        if self.archive.divergence().is_some() {
            return Duration::ZERO;
        }
        if !self.has_bucket() {
            return Duration::MAX;
        }
        let proof = self.proof.borrow();
        let leases = proof.lease.into_iter().chain(proof.extension.borrowed);
        leases.map(|lease| lease.left(&self.clock)).max().unwrap_or_default()
    }

    /// Keeps the claim until its lease ends. Returns the rest of that, with the number of its holder.
    pub fn lend(&self) -> Option<(Duration, u64)> {
        let mut loan = None;
        self.proof.send_modify(|proof| {
            let left = proof.lease.map(|lease| lease.left(&self.clock));
            loan = left.zip(proof.claim.map(|(_, holder)| holder));
            proof.extension.lent = proof.lease.or(proof.extension.lent);
        });
        loan
    }

    /// Has the keeper hold a lease for the next seconds, so that the next commit waits for no claim.
    pub fn expect_commits(&self) {
        self.proof.send_modify(|proof| {
            proof.extension.expected_until = Some(Instant::now() + PRODUCERS_EXPECTED_FOR);
            proof.is_wanted |= !self.has_lease(proof);
        });
    }

    /// Waits for a lease on behalf of a commit. Returns the reason why there is none.
    async fn until_unblocked(&self) -> Result<(), String> {
        if self.may_commit() {
            return Ok(());
        }
        let mut since = Instant::now();
        self.proof.send_modify(|proof| {
            if !self.has_lease(proof) {
                since = *proof.blocked_since.get_or_insert(since);
            }
        });
        self.until_proven_by(since + PROOF_WAIT_MAX).await
    }

    /// Waits for a lease, for a short time.
    pub async fn until_proven(&self) -> Result<(), CallError> {
        self.until_proven_by(Instant::now() + PROOF_WAIT_MAX).await.map_err(CallError::Unavailable)
    }

    /// Waits for a lease or a confirmation, for a short time. Either permits the deletion of condemned objects.
    pub async fn until_confirmed(&self) -> Result<(), CallError> {
        let is_confirmed = |proof: &Proof| {
            proof.confirmed.is_some_and(|confirmed| !confirmed.left(&self.clock).is_zero())
                && self.archive.divergence().is_none()
        };
        let mut proof = self.proof.subscribe();
        tokio::select! {
            biased;
            proven = self.until_proven() => proven,
            true = async { proof.wait_for(is_confirmed).await.is_ok() } => Ok(()),
        }
    }

    /// Waits for a lease, without asking for one.
    pub async fn until_leased(&self) {
        // The sender lives as long as this gate.
        drop(self.proof.subscribe().wait_for(|proof| self.has_lease(proof)).await);
    }

    async fn until_proven_by(&self, deadline: Instant) -> Result<(), String> {
        if !self.is_proven() {
            self.proof.send_modify(|proof| proof.is_wanted |= !self.has_lease(proof));
            let mut proof = self.proof.subscribe();
            let decided = proof.wait_for(|proof| proof.is_over || self.has_lease(proof));
            drop(timeout_at(deadline, decided).await);
        }
        if self.is_proven() { Ok(()) } else { Err(self.refusal()) }
    }

    fn refusal(&self) -> String {
        self.archive.divergence().unwrap_or_else(|| {
            let obstacle = self.proof.borrow().obstacle();
            format!("the leader cannot prove that it owns the object store: {obstacle}")
        })
    }

    /// Permits the deletion of orphans. Uploads that another history may have acknowledged become foreign.
    pub async fn judge(
        &self,
        names: &[ObjectName],
        standings: &mut [ObjectStanding],
    ) -> Result<(), CallError> {
        if !standings.contains(&ObjectStanding::Orphan) {
            return Ok(());
        }
        self.until_proven().await?;
        let doubted = self.proof.borrow().doubted.clone();
        for (name, standing) in names.iter().zip(standings) {
            if *standing == ObjectStanding::Orphan && is_doubted(&doubted, name) {
                *standing = ObjectStanding::Foreign;
            }
        }
        Ok(())
    }

    /// Number and holder of a claim that is written after this call, or in a full store of the newest one. `None` without
    /// a bucket.
    pub async fn fresh_claim(&self) -> Result<Option<(u64, u64)>, CallError> {
        if !self.has_bucket() {
            return Ok(None);
        }
        let mut asked = 0;
        self.proof.send_modify(|proof| {
            if proof.fresh_until.is_some_and(|until| Instant::now() < until) {
                return;
            }
            proof.asked += 1;
            asked = proof.asked;
            if !self.has_lease(proof) {
                proof.blocked_since.get_or_insert_with(Instant::now);
            }
        });
        let mut proof = self.proof.subscribe();
        let decided = proof.wait_for(|proof| proof.is_over || proof.answered >= asked);
        drop(timeout(FRESH_CLAIM_WAIT_MAX, decided).await);
        let claim = Some(proof.borrow()).filter(|now| now.answered >= asked).map(|now| {
            if now.confirmed.is_some() {
                // A copy of the store has that claim too.
                self.earlier.doubt_all();
            }
            now.claim
        });
        claim.ok_or_else(|| CallError::Unavailable(self.refusal()))
    }

    /// Waits for the first claim of the term, or for its confirmation in a full store. `false`: the term ended first.
    pub async fn until_claimed(&self) -> Result<bool, StoreError> {
        let given_up = |proof: &Proof| {
            let failure = proof.failure.clone();
            failure.filter(|(attempts, _)| *attempts >= CLAIM_FAILURES_MAX).map(|(_, error)| error)
        };
        let is_owner = |proof: &Proof| proof.claim.is_some() || proof.confirmed.is_some();
        let mut proof = self.proof.subscribe();
        let decided = proof.wait_for(|now| now.is_over || is_owner(now) || given_up(now).is_some());
        // The sender lives as long as this gate.
        let Ok(now) = decided.await else { return Ok(false) };
        given_up(&now).filter(|_| !is_owner(&now)).map_or(Ok(is_owner(&now)), Err)
    }
}

fn is_doubted(doubted: &[(BrokerEpoch, ObjectSeq)], name: &ObjectName) -> bool {
    let ObjectOrigin::Wal { author, seq, .. } = name.origin else { return false };
    let is_within = |from: ObjectSeq| seq >= from && seq.0 - from.0 < DOUBTED_UPLOADS;
    doubted.iter().any(|(epoch, from)| *epoch == author.epoch && is_within(*from))
}

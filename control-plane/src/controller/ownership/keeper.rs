//! A leader's task that keeps its claim of the bucket, and with it the lease of the [gate](super::proof).
//!
//! The keeper claims when its term begins. After half of the shortest lease it renews if the log has more than ticks or
//! producers are connected, and releases otherwise. So an idle cluster sends no requests, and the newest claim names an
//! entry that older copies lack.
//!
//! # Slow stores
//!
//! The first claim after an idle time takes three requests in a row. Its lease follows the time of the first one, so that it
//! outlasts the other two. A claim is released only after half of its lease without news, and a release that is overtaken by
//! a demand becomes a renewal.
//!
//! # Taking over
//!
//! The log must have the entry of the newest claim. A claim that is held may belong to a leader that still
//! acknowledges, so the keeper waits for its lease to end. It skips the wait when that leader cannot commit:
//!
//! * The leader had this very data directory, whose lock this process holds.
//! * This process received entries from it, so both are members of one running Raft group.
//! * It has [lent](super::lease_loan) its lease to this leader.
//!
//! After a wait, these files may be a copy from within the last lease. The uploads that they leave undecided may be
//! acknowledged, and are never orphans. Each claim passes that list on.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use openraft::ReadPolicy;
use ottla_control_api::BackOff;
use ottla_env::delay;
use ottla_format::claim::{Claim, ClaimKind, EntryMark};
use ottla_model::{BrokerEpoch, ClusterId, ObjectId, ObjectSeq};
use ottla_object_io::limits::READ_TIMEOUT;
use ottla_object_io::{Store, StoreError, keys};
use ottla_telemetry::FaultKind;
use tokio::time::{Instant, timeout};

use super::claim_delays::{hand_over_when_blocked, timed};
use super::later_objects::find_missing_run;
use super::lease::ClaimLease;
use super::own_history::{Divergence, OwnHistory};
use super::proof::ProofGate;
use crate::archive::claims::{ChainEnd, StoredClaim, hedged, list_claims, read_claim, write_claim};
use crate::archive::{ArchiveError, line_of};
use crate::controller::bucket_control::BucketOptions;
use crate::controller::parts::ControllerParts;
use crate::limits::{
    CALL_DEADLINE, CLAIM_FAILURES_MAX, CLAIM_HEDGE_AFTER, CLAIM_LEASE, CLAIM_LEASE_MAX,
    CLAIM_LEASE_READS, CLAIM_LEASE_WRITES, CLAIM_RELEASE_MAX, CLAIM_STEP, CLAIMS_KEPT,
    DOUBTED_BROKERS_MAX,
};

/// The reason why a claim was not written.
#[derive(Debug)]
enum ClaimFailure {
    /// The chain has changed, and is read again.
    Overtaken,
    Diverged(Divergence),
    Failed(ArchiveError),
}

impl<E: Into<ArchiveError>> From<E> for ClaimFailure {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

/// See the module.
pub(crate) struct Keeper {
    parts: ControllerParts,
    gate: ProofGate,
    cluster: ClusterId,
    term: u64,
    address: String,
    /// Drawn when the bucket is known.
    holder: u64,
    /// The first undecided upload of each broker when the term began.
    undecided: Vec<(BrokerEpoch, ObjectSeq)>,
    /// The newest claim, if it is this keeper's.
    own: Option<Claim>,
    /// The number of another holder's claim whose lease is over.
    outlasted: Option<u64>,
    /// The times that the last two claims took. The shorter one is the store's usual speed.
    took: [Duration; 2],
    /// The end of the last claim's requests.
    claimed: Instant,
}

impl Keeper {
    pub fn new(parts: &ControllerParts, gate: ProofGate, address: String) -> Self {
        let (term, _) = gate.leader;
        let (cluster, undecided) =
            parts.machine.with(|state| (state.cluster(), state.undecided_uploads().collect()));
        let (parts, took) = (parts.clone(), [Duration::ZERO; 2]);
        Self {
            parts,
            gate,
            cluster,
            term,
            address,
            holder: 0,
            undecided,
            own: None,
            outlasted: None,
            took,
            claimed: Instant::now(),
        }
    }

    /// Keeps the claim from when the bucket is known, until this is dropped. A divergence ends the controller.
    pub async fn run(&mut self) -> Infallible {
        let mut known = self.parts.bucket.options.subscribe();
        let options = known.wait_for(Option::is_some).await.ok().and_then(|known| known.clone());
        if let Some(options) = options {
            self.holder = options.random.u64();
            let (parts, gate) = (self.parts.clone(), self.gate.clone());
            let divergence = tokio::select! {
                biased;
                divergence = self.keep(&options) => divergence,
                never = hand_over_when_blocked(&parts, &gate) => match never {},
            };
            parts.archive.diverge(&parts.metrics, &divergence);
            self.lose_claim();
        }
        std::future::pending().await
    }

    /// Ends the lease, and releases the claim so that the next owner need not wait.
    pub async fn end(mut self) {
        let mut has_loan = false;
        self.gate.proof.send_modify(|proof| {
            has_loan = proof.extension.borrowed.take().is_some();
            proof.lease = None;
            proof.confirmed = None;
            proof.is_over = true;
        });
        self.parts.metrics.faults.end(FaultKind::BucketUnproven);
        let options = self.parts.bucket.options.borrow().clone();
        let is_held = self.own.as_ref().map_or(has_loan, |own| own.kind == ClaimKind::Held);
        let Some(options) = options.filter(|_| is_held && !self.is_lent()) else { return };
        let released = self.claim(&*options.store, ClaimKind::Released);
        if !matches!(timeout(CLAIM_RELEASE_MAX, released).await, Ok(Ok(()))) {
            tracing::debug!("the claim of the object store is not released");
        }
    }

    async fn keep(&mut self, options: &BucketOptions) -> Divergence {
        let mut back_off = BackOff::new(options.random.clone());
        loop {
            let kind = self.until_due().await;
            match self.claim(&*options.store, kind).await {
                Ok(()) => {
                    back_off.reset();
                    continue;
                }
                Err(ClaimFailure::Diverged(divergence)) => return divergence,
                Err(ClaimFailure::Overtaken) => self.lose_claim(),
                Err(ClaimFailure::Failed(error)) => self.note_failure(error),
            }
            delay(back_off.next_pause()).await;
        }
    }

    fn lose_claim(&mut self) {
        self.own = None;
        self.gate.proof.send_modify(|proof| {
            proof.lease = None;
            proof.confirmed = None;
        });
    }

    fn note_failure(&self, error: ArchiveError) {
        tracing::debug!(%error, "cannot claim the object store; retrying");
        let error = error.into_store_error(keys::height_folder(self.cluster));
        let before = self.gate.proof.borrow().failure.as_ref().map_or(0, |(attempts, _)| *attempts);
        let attempts = before.saturating_add(1);
        if attempts >= CLAIM_FAILURES_MAX {
            self.parts.metrics.faults.begin(FaultKind::BucketUnproven, &error);
        }
        self.gate.proof.send_modify(|proof| proof.failure = Some((attempts, error)));
    }

    fn lease_left(&self) -> Duration {
        let lease = self.gate.proof.borrow().lease;
        lease.map_or(Duration::ZERO, |lease| lease.left(&self.parts.clock))
    }

    /// Whether a caller waits for a claim.
    fn is_demanded(&self) -> bool {
        let proof = self.gate.proof.borrow();
        !proof.is_over && (proof.is_wanted || proof.asked > proof.answered)
    }

    /// Whether a successor may commit under this keeper's lease, or a follower reply to an entry that this node has not applied.
    fn is_lent(&self) -> bool {
        let lent = self.gate.proof.borrow().extension.lent;
        lent.is_some_and(|lease| !lease.left(&self.parts.clock).is_zero())
            || !self.parts.machine.has_reached(self.parts.notices.announced())
    }

    /// Whether the log has more than ticks behind the entry of a claim, or may have at any moment.
    fn has_news(&self, own: &Claim) -> bool {
        let expected_until = self.gate.proof.borrow().extension.expected_until;
        self.parts.machine.last_non_tick().0 > own.entry.id.index
            || expected_until.is_some_and(|until| Instant::now() < until)
            || self.is_lent()
    }

    /// Waits until a claim is due, and returns its kind.
    async fn until_due(&self) -> ClaimKind {
        let Some(own) = &self.own else { return ClaimKind::Held };
        let mut proof = self.gate.proof.subscribe();
        loop {
            proof.mark_unchanged();
            let length = Duration::from_millis(own.lease_ms.into());
            let is_young = length.saturating_sub(self.lease_left()) < CLAIM_LEASE / 2;
            if self.is_demanded() || (self.has_news(own) && !is_young) {
                return ClaimKind::Held;
            }
            // The commits that have waited for a slow claim are still to come.
            let is_idle = self.claimed.elapsed() >= (self.took[0] * 3 / 2).min(length / 2);
            if own.kind == ClaimKind::Held && !is_young && is_idle {
                return ClaimKind::Released;
            }
            drop(timeout(CLAIM_STEP, proof.changed()).await);
        }
    }

    /// Writes the next claim.
    async fn claim(&mut self, store: &dyn Store, mut kind: ClaimKind) -> Result<(), ClaimFailure> {
        let attempted = Instant::now();
        let mut usual = self.took[0].min(self.took[1]);
        let patience = usual.max(CLAIM_HEDGE_AFTER);
        let (end, read_time) = match self.own.clone() {
            Some(own) => self.read_own(store, own, patience).await?,
            None => self.take_over(store).await?,
        };
        self.note_answer();
        if let Some(own) = &self.own {
            // A slow read after a slow claim shows a slow store, one claim earlier.
            usual = usual.max(self.took[0].min(attempted.elapsed()));
            let is_over = self.gate.proof.borrow().is_over;
            if !is_over && (self.is_demanded() || self.has_news(own)) {
                kind = ClaimKind::Held;
            }
        }
        if kind == ClaimKind::Released {
            // First: the claim names an entry behind everything that was acknowledged, and no loan follows.
            self.gate.proof.send_modify(|proof| proof.lease = None);
            if self.is_lent() {
                kind = ClaimKind::Held;
            }
        }
        let asked = self.gate.proof.borrow().asked;
        let length = (usual * CLAIM_LEASE_WRITES).max(read_time * CLAIM_LEASE_READS);
        let borrowed = self.gate.proof.borrow().extension.borrowed;
        let length =
            length.max(borrowed.map_or(Duration::ZERO, |lease| lease.left(&self.parts.clock)));
        // An attempt without an answer may become the newest claim, so it covers the present lease.
        let lease =
            self.begin_lease(length.clamp(CLAIM_LEASE, CLAIM_LEASE_MAX).max(self.lease_left()));
        let claim = self.next_claim(&end, kind, lease.length).await?;
        let older = match self.write(store, &claim, patience.max(read_time)).await {
            Err(full @ ClaimFailure::Failed(ArchiveError::Store(StoreError::Full { .. }))) => {
                self.confirm(store, &end, lease.length).await?;
                return Err(full);
            }
            written => written?,
        };
        self.took = [lease.began.elapsed(), self.took[0]];
        self.claimed = Instant::now();
        self.own = Some(claim.clone());
        self.parts.metrics.faults.end(FaultKind::BucketUnproven);
        self.gate.proof.send_modify(|proof| {
            proof.failure = None;
            if kind == ClaimKind::Held {
                proof.confirmed = None;
                proof.extension.borrowed = None;
                // A successor may use all of a lent lease.
                let lease = proof.extension.lent.map_or(lease.used_part(length), |_| lease);
                (proof.lease, proof.claim) = (Some(lease), Some((claim.number, claim.holder)));
                (proof.is_wanted, proof.blocked_since, proof.answered) = (false, None, asked);
                proof.note_duration(attempted.elapsed().min(self.took[0] * 2));
            }
        });
        self.parts.bucket.record(&claim).await;
        // The next listing finds those that remain.
        if !older.is_empty() && !self.is_demanded() {
            drop(timeout(CLAIM_RELEASE_MAX, store.delete_many(&older)).await);
        }
        Ok(())
    }

    fn begin_lease(&self, length: Duration) -> ClaimLease {
        ClaimLease { began: Instant::now(), began_wall: self.parts.clock.now(), length }
    }

    fn note_answer(&self) {
        self.gate.proof.send_modify(|proof| proof.answers += 1);
    }

    /// Checks that the bucket still has this keeper's last claim. Returns it with the time of the read.
    async fn read_own(
        &self,
        store: &dyn Store,
        own: Claim,
        patience: Duration,
    ) -> Result<(ChainEnd, Duration), ClaimFailure> {
        let read = hedged(patience, || read_claim(store, self.cluster, own.number));
        let (found, took) = timed(read).await;
        match found? {
            // A bucket that was put back lacks it.
            StoredClaim::Missing => Err(ClaimFailure::Overtaken),
            StoredClaim::Whole(found) if found != own => Err(ClaimFailure::Overtaken),
            // A request that was repeated after its timeout shows an outage, not the store's speed.
            _ if took >= READ_TIMEOUT => Ok((ChainEnd::at(own), Duration::ZERO)),
            _ => Ok((ChainEnd::at(own), took)),
        }
    }

    /// Makes a claim the newest one. Returns the keys of the claims that are not needed any more.
    async fn write(
        &self,
        store: &dyn Store,
        claim: &Claim,
        patience: Duration,
    ) -> Result<Vec<String>, ClaimFailure> {
        if !hedged(patience, || write_claim(store, claim)).await? {
            return Err(ClaimFailure::Overtaken);
        }
        self.note_answer();
        let mut older: Vec<u64> = claim.number.checked_sub(CLAIMS_KEPT).into_iter().collect();
        // Without a lease, others may have used this number and deleted it.
        if claim.kind == ClaimKind::Held && self.lease_left().is_zero() {
            older = hedged(patience, || list_claims(store, self.cluster)).await?;
            if older.last() > Some(&claim.number) {
                return Err(ClaimFailure::Overtaken);
            }
        }
        older.retain(|number| *number > 0 && number + CLAIMS_KEPT <= claim.number);
        Ok(older.iter().map(|old| keys::claim(self.cluster, *old)).collect())
    }

    /// Confirms that the chain still has this end. A full store may refuse a create before it looks at the key.
    async fn confirm(
        &self,
        store: &dyn Store,
        end: &ChainEnd,
        length: Duration,
    ) -> Result<(), ClaimFailure> {
        let asked = self.gate.proof.borrow().asked;
        let confirmed = self.begin_lease(length);
        if ChainEnd::read(store, self.cluster).await?.number != end.number {
            return Err(ClaimFailure::Overtaken);
        }
        self.gate.proof.send_modify(|proof| {
            proof.confirmed = (!proof.is_over).then_some(confirmed);
            proof.claim = end.claim.as_ref().map(|claim| (claim.number, claim.holder));
            proof.answered = asked;
            proof.note_duration(confirmed.began.elapsed() * 2);
        });
        Ok(())
    }

    async fn next_claim(
        &self,
        end: &ChainEnd,
        kind: ClaimKind,
        lease: Duration,
    ) -> Result<Claim, ClaimFailure> {
        let ControllerParts { machine, log, bucket, .. } = &self.parts;
        let previous = end.claim.as_ref().filter(|claim| !claim.kind.is_fence());
        let index = machine.last_non_tick().0.max(previous.map_or(0, |last| last.entry.id.index));
        let state = machine.state();
        let entry = match log.read(index..index + 1).await?.first() {
            Some(logged) => EntryMark::of(&logged.entry),
            None => {
                let purged = log.ends().0.ok_or_else(|| io::Error::other("the log is empty"))?;
                EntryMark { id: purged, crc: None }
            }
        };
        let known = previous.map_or(ObjectId(0), |last| last.next_object);
        let newest = state.objects().after(known.0.checked_sub(1).map(ObjectId)).last();
        Ok(Claim {
            cluster: self.cluster,
            number: end.number + 1,
            kind,
            holder: self.holder,
            term: self.term,
            line: line_of(&state),
            entry,
            next_object: newest.map_or(known, |(id, _)| ObjectId(id.0 + 1)),
            lease_ms: u32::try_from(lease.as_millis() + 1).unwrap_or(u32::MAX),
            directory: bucket.directory.lock_identity(),
            address: self.address.clone(),
            doubted: self.gate.proof.borrow().doubted.clone(),
        })
    }

    /// Reads the end of the chain, and returns it once this leader may continue it, with the time of one read.
    async fn take_over(&mut self, store: &dyn Store) -> Result<(ChainEnd, Duration), ClaimFailure> {
        let last_claim = self.parts.bucket.last_claim();
        let read = ChainEnd::read_in_steps(store, self.cluster, || self.note_answer());
        let (end, took) = timed(read).await;
        let end = end?.with_own(last_claim.as_ref());
        self.note_answer();
        if let Some(divergence) = self.compare(store, end.claim.as_ref()).await? {
            // A leader that was deposed lacks the entries of its successor.
            let leads = self.parts.raft.ensure_linearizable(ReadPolicy::ReadIndex);
            let leads = timeout(CALL_DEADLINE, leads).await.map_err(io::Error::from)?;
            leads.map_err(io::Error::other)?;
            return Err(ClaimFailure::Diverged(divergence));
        }
        let mut doubted = end.claim.as_ref().map(|claim| claim.doubted.clone()).unwrap_or_default();
        if end.lease().is_some() && !end.whole().is_some_and(|claim| self.is_powerless(claim)) {
            self.outlast(store, &end).await?;
            doubted.retain(|earlier| !self.undecided.contains(earlier));
            doubted.extend(&self.undecided);
            doubted.drain(..doubted.len().saturating_sub(DOUBTED_BROKERS_MAX));
        }
        self.gate.proof.send_modify(|proof| proof.doubted = doubted);
        // A listing and two reads.
        Ok((end, took / 3))
    }

    /// Waits for the lease at the end of the chain, unless an earlier attempt has.
    async fn outlast(&mut self, store: &dyn Store, end: &ChainEnd) -> Result<(), ClaimFailure> {
        if self.outlasted != Some(end.number) {
            self.gate.proof.send_modify(|proof| proof.is_outlasting = true);
            self.outlasted = end.outlast(store, self.cluster).await.then_some(end.number);
            self.gate.proof.send_modify(|proof| proof.is_outlasting = false);
            if self.outlasted.is_some() {
                tracing::warn!(
                    "the last leader did not stop cleanly, and this data directory may be a copy \
                     from its last second; uploads that it has not committed stay as foreign \
                     objects, which `ottla object orphans` lists"
                );
            }
        }
        self.outlasted.map(drop).ok_or(ClaimFailure::Overtaken)
    }

    /// Compares this leader's history with the newest claim.
    async fn compare(
        &self,
        store: &dyn Store,
        newest: Option<&Claim>,
    ) -> Result<Option<Divergence>, ClaimFailure> {
        let ControllerParts { machine, log, bucket, .. } = &self.parts;
        let (log, state, last_claim) = (log.clone(), machine.state(), bucket.last_claim());
        let history = OwnHistory { log, state, last_claim };
        if let Some(claim) = newest {
            if claim.holder != self.holder && claim.term >= self.term {
                return Ok(Some(Divergence::OtherHistory));
            }
            let divergence = history.compare_claim(line_of(&history.state), claim).await?;
            if divergence.is_some() || claim.kind.is_fence() || history.knows_as_last(claim) {
                return Ok(divergence);
            }
        }
        let accepted = bucket.options.borrow().as_ref().and_then(|options| options.accepted_loss);
        // A migration accepts missing objects by another number, just before the first claim.
        if newest.is_none() && history.last_claim.is_none() && accepted.is_some() {
            return Ok(None);
        }
        let from = newest.map(|claim| claim.next_object);
        let missing = find_missing_run(store, &history.state, from).await?;
        let up_to = missing.map(|object| object.0).filter(|up_to| Some(*up_to) != accepted);
        Ok(up_to.map(|up_to| Divergence::MissingObjects { up_to }))
    }

    /// Whether the holder of a claim is this keeper, or cannot commit any more.
    fn is_powerless(&self, claim: &Claim) -> bool {
        let ControllerParts { log, bucket, .. } = &self.parts;
        let directory = bucket.directory.lock_identity();
        let before_term = log.ids(claim.entry.id.index).into_iter().rfind(|id| id.term < self.term);
        claim.holder == self.holder
            || Some(claim.holder) == self.gate.lender
            || (directory.is_some() && directory == claim.directory)
            || before_term.is_some_and(|id| id.term == claim.term && id.index > bucket.last_at_open)
    }
}

//! The lease of a claim, and the values about it that the keeper and the gate share.

use std::time::Duration;

use ottla_env::Clock;
use ottla_model::{BrokerEpoch, ObjectSeq, TimestampMs};
use ottla_object_io::StoreError;
use tokio::time::Instant;

use crate::limits::{CLAIM_LEASE, CLAIM_LEASE_WRITES, FRESH_CLAIM_WAIT_MAX};

/// The time in which a claim proves ownership.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClaimLease {
    /// A moment before the claim was written.
    pub began: Instant,
    /// The same by the wall clock, which also runs while the machine is suspended.
    pub began_wall: TimestampMs,
    pub length: Duration,
}

impl ClaimLease {
    /// The rest of the lease, by the clock that leaves less.
    pub fn left(&self, clock: &Clock) -> Duration {
        let wall_ms = u64::try_from(clock.now().0.saturating_sub(self.began_wall.0)).unwrap_or(0);
        let by_wall = Duration::from_millis(wall_ms) / clock.pace();
        self.length.saturating_sub(self.began.elapsed().max(by_wall))
    }

    /// The part that its holder uses once the claim is written. `needed` is the length that the store's speed has asked for.
    ///
    /// Each claim covers the lease in use, so one slow request would lengthen all claims of the next minute, and the wait after
    /// a crash with them.
    pub fn used_part(self, needed: Duration) -> Self {
        let is_quick = needed.max(self.began.elapsed() * CLAIM_LEASE_WRITES) <= CLAIM_LEASE;
        Self { length: if is_quick { CLAIM_LEASE } else { self.length }, ..self }
    }
}

/// The values that the keeper and the callers of a term exchange.
#[derive(Debug, Default)]
pub(crate) struct Proof {
    pub lease: Option<ClaimLease>,
    /// The time in which a read shows that no other history has claimed a store that is full.
    pub confirmed: Option<ClaimLease>,
    /// The requests of the keeper that the store has answered.
    pub answers: u64,
    /// Number and holder of the last claim that was held or confirmed.
    pub claim: Option<(u64, u64)>,
    /// See [`Claim::doubted`](ottla_format::claim::Claim::doubted).
    pub doubted: Vec<(BrokerEpoch, ObjectSeq)>,
    /// A caller has found no lease.
    pub is_wanted: bool,
    /// Since when commits, or nodes that start, wait for a lease.
    pub blocked_since: Option<Instant>,
    /// The requests for a fresh claim so far.
    pub asked: u64,
    /// The requests from before the last claim.
    pub answered: u64,
    /// Until then the last claim also answers later requests.
    pub fresh_until: Option<Instant>,
    /// The keeper waits for the lease of another holder to end.
    pub is_outlasting: bool,
    /// The number of attempts that failed in a row, and the last error.
    pub failure: Option<(u32, StoreError)>,
    /// A commit has waited for the archive in vain.
    pub is_archive_late: bool,
    /// No lease follows in this term.
    pub is_over: bool,
    pub extension: LeaseExtension,
}

/// The times beyond a term's own commits in which a claim counts.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeaseExtension {
    /// The lease of the leader before, until the first claim of this term. It permits commits, and
    /// pieces behind the one that it names.
    pub borrowed: Option<ClaimLease>,
    /// The lease that a successor may be using.
    pub lent: Option<ClaimLease>,
    /// Until then producers are connected.
    pub expected_until: Option<Instant>,
}

impl Proof {
    /// Notes the time that a claim took. A slow one outlasts the call that asked for it, and answers its repetition.
    pub fn note_duration(&mut self, took: Duration) {
        self.fresh_until = (took > FRESH_CLAIM_WAIT_MAX / 2).then(|| Instant::now() + took);
    }

    /// The reason why there is no lease.
    pub fn obstacle(&self) -> String {
        match &self.failure {
            _ if self.is_over => "its term is over".to_owned(),
            _ if self.is_outlasting => "it waits for the lease of the last owner".to_owned(),
            Some((_, error)) => error.to_string(),
            None => "the object store has not answered yet".to_owned(),
        }
    }
}

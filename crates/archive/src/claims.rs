//! The chain of claims in a bucket, which decides the one history that owns it (I-OWNER).
//!
//! Claims have consecutive numbers, each is created once, and the highest counts. So of two writers that
//! continue the same claim, one fails. A claim that is held is continued only after its lease: the next writer
//! watches it for that long, and gives way when the holder renews.
//!
//! Old claims are deleted, so a writer that was away can create a number a second time. It finds that out by a
//! listing after its write, because the highest claims always stay.

use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ottla_env::{Random, delay};
use ottla_format::claim::{Claim, ClaimKind, EntryMark};
use ottla_model::{AppliedIndex, ArchiveLine, ClusterId, ObjectId};
use ottla_object_io::{Store, StoreErrorKind, get_decoded, keys};
use tokio::time::{Instant, timeout, timeout_at};

use super::{ArchiveError, ArchiveListing};
use crate::limits::{
    CLAIM_LEASE, CLAIM_LEASE_MARGIN_PERCENT, CLAIM_LEASE_MAX, CLAIM_REQUESTS_AT_ONCE,
    CLAIM_WATCH_STEP, CLAIMS_KEPT, FENCE_ATTEMPTS_MAX,
};

/// The object under the key of a claim.
#[derive(Debug, PartialEq, Eq)]
pub enum StoredClaim {
    /// There is none.
    Missing,
    /// It cannot be decoded.
    Damaged,
    /// A claim.
    Whole(Claim),
}

/// The end of the chain.
#[derive(Clone, Debug, Default)]
pub struct ChainEnd {
    /// The highest number; 0 in a bucket without claims.
    pub number: u64,
    /// The newest claim that can be read.
    pub claim: Option<Claim>,
}

impl ChainEnd {
    /// The end of a chain whose newest claim is this one.
    pub fn at(claim: Claim) -> Self {
        Self { number: claim.number, claim: Some(claim) }
    }

    /// Reads it. A listing may be stale, so reads of the next numbers confirm it.
    pub async fn read(store: &dyn Store, cluster: ClusterId) -> Result<Self, ArchiveError> {
        Self::read_in_steps(store, cluster, || {}).await
    }

    /// The same, with a call of `on_answer` before each further request.
    pub async fn read_in_steps(
        store: &dyn Store,
        cluster: ClusterId,
        on_answer: impl Fn(),
    ) -> Result<Self, ArchiveError> {
        let mut number = list_claims(store, cluster).await?.last().copied().unwrap_or(0);
        for _ in 0..CLAIMS_KEPT {
            on_answer();
            if read_claim(store, cluster, number + 1).await? == StoredClaim::Missing {
                break;
            }
            number += 1;
        }
        for earlier in (number.saturating_sub(CLAIMS_KEPT) + 1..=number).rev() {
            on_answer();
            if let StoredClaim::Whole(claim) = read_claim(store, cluster, earlier).await? {
                return Ok(Self { number, claim: Some(claim) });
            }
        }
        Ok(Self { number, claim: None })
    }

    /// Puts a claim that this node wrote in the place of one that cannot be read.
    pub fn with_own(mut self, own: Option<&Claim>) -> Self {
        let readable = self.claim.as_ref().map_or(0, |claim| claim.number);
        if let Some(own) = own.filter(|own| readable < own.number && own.number <= self.number) {
            self.claim = Some(own.clone());
        }
        self
    }

    /// The highest claim, unless it is damaged.
    pub fn whole(&self) -> Option<&Claim> {
        self.claim.as_ref().filter(|claim| claim.number == self.number)
    }

    /// The lease that a holder may still have. A damaged claim counts as held.
    pub fn lease(&self) -> Option<Duration> {
        if self.number == 0 || self.whole().is_some_and(|claim| claim.kind != ClaimKind::Held) {
            return None;
        }
        let recorded = self.claim.as_ref().map_or(0, |claim| claim.lease_ms);
        Some(Duration::from_millis(recorded.into()).clamp(CLAIM_LEASE, CLAIM_LEASE_MAX))
    }

    /// Waits until that lease is over. `false`: the chain has another claim by now.
    pub async fn outlast(&self, store: &dyn Store, cluster: ClusterId) -> bool {
        let Some(lease) = self.lease() else { return true };
        let end = Instant::now() + lease + lease * CLAIM_LEASE_MARGIN_PERCENT / 100;
        tracing::info!(
            seconds = lease.as_secs(),
            "waiting for the lease of the object store's last owner to end"
        );
        while Instant::now() < end {
            delay(CLAIM_WATCH_STEP.min(end.saturating_duration_since(Instant::now()))).await;
            // A failed or late read misses nothing: the next write finds the number taken.
            let read = read_claim(store, cluster, self.number + 1);
            let next = timeout_at(end + CLAIM_WATCH_STEP, read).await;
            if matches!(next, Ok(Ok(StoredClaim::Whole(_) | StoredClaim::Damaged))) {
                return false;
            }
        }
        true
    }
}

/// The numbers of the claims, ascending.
pub async fn list_claims(store: &dyn Store, cluster: ClusterId) -> Result<Vec<u64>, ArchiveError> {
    let listed = store.list(&keys::height_folder(cluster)).await?;
    Ok(listed.iter().filter_map(|object| keys::claim_at(cluster, &object.key)).collect())
}

/// Reads a claim. One of a later format is an error: it is no damage, and says something unknown.
pub async fn read_claim(
    store: &dyn Store,
    cluster: ClusterId,
    number: u64,
) -> Result<StoredClaim, ArchiveError> {
    let key = keys::claim(cluster, number);
    let decode = |bytes: Bytes| match Claim::decode(&bytes) {
        Ok(claim) if (claim.cluster, claim.number) == (cluster, number) => Ok(claim),
        Ok(_) => Err(ArchiveError::Misplaced(key.clone())),
        Err(source) => Err(ArchiveError::Damaged { key: key.clone(), source }),
    };
    match get_decoded(store, &key, decode).await {
        Ok(claim) => Ok(StoredClaim::Whole(claim)),
        Err(ArchiveError::Store(error)) if error.kind() == StoreErrorKind::NotFound => {
            Ok(StoredClaim::Missing)
        }
        Err(ArchiveError::Damaged { source, .. }) if !source.is_of_another_version() => {
            Ok(StoredClaim::Damaged)
        }
        Err(ArchiveError::Misplaced(_)) => Ok(StoredClaim::Damaged),
        Err(error) => Err(error),
    }
}

/// Writes a claim. `false`: another one has its number. It can be repeated.
pub async fn write_claim(store: &dyn Store, claim: &Claim) -> Result<bool, ArchiveError> {
    let key = keys::claim(claim.cluster, claim.number);
    if store.put_if_absent(&key, Bytes::from(claim.encode())).await? {
        return Ok(true);
    }
    let found = read_claim(store, claim.cluster, claim.number).await?;
    Ok(matches!(found, StoredClaim::Whole(found) if found == *claim))
}

/// Runs an idempotent request, and another one beside it each time that none has answered within `patience`. The first
/// answer counts. Every commit waits for a late claim, so one slow request must not decide its time.
pub async fn hedged<F: Future>(patience: Duration, request: impl Fn() -> F) -> F::Output {
    let mut running = FuturesUnordered::new();
    loop {
        if running.len() < CLAIM_REQUESTS_AT_ONCE {
            running.push(request());
        }
        if let Ok(Some(answer)) = timeout(patience, running.next()).await {
            return answer;
        }
    }
}

/// The newest claim in a bucket. `None`: only releases without claims have used it.
///
/// # Errors
/// When the store does not answer.
pub async fn newest_claim(
    store: &dyn Store,
    cluster: ClusterId,
) -> Result<Option<Claim>, ArchiveError> {
    Ok(ChainEnd::read(store, cluster).await?.claim)
}

/// Whether a store has a holder's claim of this number, or a later one of the same holder.
///
/// # Errors
/// When the store does not answer.
pub async fn has_claim(
    store: &dyn Store,
    cluster: ClusterId,
    (number, holder): (u64, u64),
) -> Result<bool, ArchiveError> {
    let claim = match read_claim(store, cluster, number).await? {
        StoredClaim::Whole(claim) => Some(claim),
        StoredClaim::Missing | StoredClaim::Damaged => newest_claim(store, cluster).await?,
    };
    Ok(claim.is_some_and(|claim| claim.holder == holder && claim.number >= number))
}

/// Ends every present history of a cluster, for a restore. Once this returns, none of them acknowledges or deletes
/// anything. Returns the lowest line that the restored state can have. It can be repeated.
///
/// # Errors
/// When a leader renews or releases its lease meanwhile; nothing was written then. When the store does not answer.
pub async fn fence_for_restore(
    store: &dyn Store,
    cluster: ClusterId,
    random: &Random,
) -> Result<ArchiveLine, ArchiveError> {
    let unused = ArchiveListing::read(store, cluster).await?.unused_line();
    let next = |newest: Option<&Claim>| {
        let line = newest.map_or(0, |claim| claim.line.0).saturating_add(1);
        let index = newest.map_or(0, |claim| claim.entry.id.index);
        Ok(Some((ClaimKind::Restore, ArchiveLine(line).max(unused), index)))
    };
    Ok(fence(store, cluster, random, next).await?.unwrap_or(unused))
}

/// Ends every history below a line, for an accepted loss of the entries up to `height`. It does nothing when another
/// controller has ended them.
///
/// # Errors
/// When a leader renews its lease, or has gone beyond the height. When the store does not answer.
pub async fn fence_for_loss(
    store: &dyn Store,
    cluster: ClusterId,
    (line, height): (ArchiveLine, AppliedIndex),
    random: &Random,
) -> Result<(), ArchiveError> {
    let next = |newest: Option<&Claim>| match newest {
        Some(claim) if claim.line >= line && claim.kind != ClaimKind::Restore => Ok(None),
        Some(claim) if claim.line >= line || claim.entry.id.index > height.0 => {
            Err(ArchiveError::StillHeld { address: claim.address.clone() })
        }
        _ => Ok(Some((ClaimKind::Loss, line, height.0))),
    };
    fence(store, cluster, random, next).await.map(drop)
}

/// The kind, line and index of the fence that follows a claim; `None`: none is needed.
type NextFence = Result<Option<(ClaimKind, ArchiveLine, u64)>, ArchiveError>;

/// Writes a fence behind the lease of the newest claim, and returns its line.
async fn fence(
    store: &dyn Store,
    cluster: ClusterId,
    random: &Random,
    next: impl Fn(Option<&Claim>) -> NextFence,
) -> Result<Option<ArchiveLine>, ArchiveError> {
    let mut address = String::new();
    for attempt in 0..FENCE_ATTEMPTS_MAX {
        let end = ChainEnd::read(store, cluster).await?;
        let Some((kind, line, index)) = next(end.claim.as_ref())? else { return Ok(None) };
        address = end.claim.as_ref().map(|claim| claim.address.clone()).unwrap_or_default();
        // A claim that overtook the last attempt shows a living leader, even if it is a release.
        let has_written = end.whole().is_some_and(|claim| !claim.kind.is_fence());
        if attempt > 0 && (end.lease().is_some() || (kind == ClaimKind::Restore && has_written)) {
            break;
        }
        let fence = Claim {
            cluster,
            number: end.number + 1,
            kind,
            holder: random.u64(),
            term: 0,
            line,
            entry: EntryMark::at(index),
            next_object: ObjectId(0),
            lease_ms: 0,
            directory: None,
            address: String::new(),
            doubted: Vec::new(),
        };
        if end.outlast(store, cluster).await
            && write_claim(store, &fence).await?
            && list_claims(store, cluster).await?.last() <= Some(&fence.number)
        {
            return Ok(Some(line));
        }
    }
    Err(ArchiveError::StillHeld { address })
}

#[cfg(test)]
mod tests {
    use ottla_object_io::faults::{FaultStore, ReadFault};

    use super::*;

    const CLUSTER: ClusterId = ClusterId(7);

    async fn write(store: &dyn Store, number: u64, kind: ClaimKind, lease_ms: u32) {
        let claim = Claim {
            cluster: CLUSTER,
            number,
            kind,
            holder: 1,
            term: 1,
            line: ArchiveLine(0),
            entry: EntryMark::at(10 * number),
            next_object: ObjectId(0),
            lease_ms,
            directory: None,
            address: "leader:9093".to_owned(),
            doubted: Vec::new(),
        };
        assert!(write_claim(store, &claim).await.unwrap());
    }

    #[tokio::test(start_paused = true)]
    async fn a_restore_waits_for_the_recorded_lease_and_not_for_a_released_one() {
        let (store, random) = (ottla_object_io::memory(), Random::seeded(1));
        write(&*store, 1, ClaimKind::Held, 20_000).await;
        let began = Instant::now();
        assert_eq!(fence_for_restore(&*store, CLUSTER, &random).await.unwrap(), ArchiveLine(1));
        assert!(began.elapsed() > Duration::from_secs(20));

        write(&*store, 3, ClaimKind::Released, 20_000).await;
        let began = Instant::now();
        fence_for_restore(&*store, CLUSTER, &random).await.unwrap();
        assert_eq!(fence_for_restore(&*store, CLUSTER, &random).await.unwrap(), ArchiveLine(2));
        assert_eq!(began.elapsed(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_that_hangs_does_not_extend_the_wait_for_a_lease() {
        let store = FaultStore::new(ottla_object_io::memory(), Random::seeded(1));
        write(&*store, 1, ClaimKind::Held, 5_000).await;
        let end = ChainEnd::read(&*store, CLUSTER).await.unwrap();
        store.script_read(ReadFault::Slow(Duration::from_secs(9)));
        let began = Instant::now();
        assert!(end.outlast(&*store, CLUSTER).await);
        assert_eq!(began.elapsed(), Duration::from_millis(5_500) + CLAIM_WATCH_STEP);
    }

    #[tokio::test(start_paused = true)]
    async fn a_holder_that_renews_is_not_fenced() {
        let (store, random) = (ottla_object_io::memory(), Random::seeded(1));
        write(&*store, 1, ClaimKind::Held, 5_000).await;
        let renewal = async {
            delay(CLAIM_LEASE / 2).await;
            write(&*store, 2, ClaimKind::Held, 5_000).await;
        };
        let (fenced, ()) = tokio::join!(fence_for_restore(&*store, CLUSTER, &random), renewal);
        assert!(fenced.unwrap_err().to_string().contains("leader:9093"));
        assert_eq!(list_claims(&*store, CLUSTER).await.unwrap(), [1, 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_holder_that_releases_during_the_wait_is_fenced_only_by_a_repetition() {
        let (store, random) = (ottla_object_io::memory(), Random::seeded(1));
        write(&*store, 1, ClaimKind::Held, 5_000).await;
        let release = async {
            delay(CLAIM_LEASE / 2).await;
            write(&*store, 2, ClaimKind::Released, 5_000).await;
        };
        let (fenced, ()) = tokio::join!(fence_for_restore(&*store, CLUSTER, &random), release);
        assert!(matches!(fenced, Err(ArchiveError::StillHeld { .. })), "{fenced:?}");
        assert_eq!(list_claims(&*store, CLUSTER).await.unwrap(), [1, 2]);
        fence_for_restore(&*store, CLUSTER, &random).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_loss_is_fenced_once_and_only_up_to_the_accepted_entry() {
        let (store, random) = (ottla_object_io::memory(), Random::seeded(1));
        write(&*store, 1, ClaimKind::Released, 0).await;
        let up_to = |height| (ArchiveLine(1), AppliedIndex(height));
        fence_for_loss(&*store, CLUSTER, up_to(9), &random).await.unwrap_err();
        for _ in 0..2 {
            fence_for_loss(&*store, CLUSTER, up_to(10), &random).await.unwrap();
        }
        assert_eq!(list_claims(&*store, CLUSTER).await.unwrap(), [1, 2]);
    }

    #[tokio::test]
    async fn a_damaged_claim_counts_as_held_and_the_one_before_names_the_history() {
        let store = ottla_object_io::memory();
        write(&*store, 1, ClaimKind::Released, 0).await;
        store.put_if_absent(&keys::claim(CLUSTER, 2), Bytes::from_static(b"x")).await.unwrap();
        let end = ChainEnd::read(&*store, CLUSTER).await.unwrap();
        assert_eq!((end.number, end.lease()), (2, Some(CLAIM_LEASE)));
        let own = Claim { number: 2, ..end.claim.clone().unwrap() };
        assert_eq!(end.claim.as_ref().unwrap().number, 1);
        assert_eq!(end.with_own(Some(&own)).whole(), Some(&own));
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_request_is_overtaken_by_its_hedge() {
        let (began, seconds) = (Instant::now(), std::cell::Cell::new(60));
        hedged(Duration::from_secs(1), || delay(Duration::from_secs(seconds.replace(1)))).await;
        assert_eq!(began.elapsed(), Duration::from_secs(2));
    }
}

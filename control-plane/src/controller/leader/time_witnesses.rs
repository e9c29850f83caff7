//! A leader's task that has a [gap in its time](crate::controller::time_gaps) confirmed.
//!
//! The confirmed time is the earlier of the leader's wall clock and that of a witness, so one wrong clock moves nothing.
//!
//! | Witness | Its time | The gap is downtime |
//! | --- | --- | --- |
//! | the store | the date of a new claim | if no earlier claim is dated after the gap's begin |
//! | a majority of the controllers | the latest that all of them have reached | never: they do not know the past |
//!
//! A later claim shows that a leader worked while the cluster's time was behind: its clock was slow, or the state is an
//! old one that was restored.
//!
//! A lone controller on a directory has no other clock, and usually runs on a laptop. Its timestamps follow that clock by
//! up to [`OWN_CLOCK_STEP_MS_MAX`] in both directions. The gap is downtime up to [`OWN_CLOCK_DOWNTIME_MS_MAX`].

use std::convert::Infallible;
use std::sync::Arc;

use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use ottla_env::delay;
use ottla_format::command::CommandBody;
use ottla_model::{HostPort, TimestampMs};
use ottla_object_io::{Store, keys};
use ottla_rpc::{Method, Peers};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::controller::bucket_control::StoreClock;
use crate::controller::ownership::proof::ProofGate;
use crate::controller::parts::ControllerParts;
use crate::controller::proposer::{Proposer, TermEnd};
use crate::controller::replicated_clock::ReplicatedClock;
use crate::controller::time_gaps::{ConfirmedTime, TimeGap, millis_between};
use crate::limits::{
    CALL_DEADLINE, INTRODUCTION_DEADLINE, OWN_CLOCK_DOWNTIME_MS_MAX, OWN_CLOCK_STEP_MS_MAX,
    STORE_TIME_LAG_MS, TIME_GAP_MS_MIN, WITNESS_RETRY,
};
use crate::raft::MemberAddress;
use crate::raft::messages::quorum::{QuorumReply, QuorumRequest};
use crate::raft::messages::{decode_reply, encode_request};

/// The store's view of a gap.
#[derive(Clone, Copy, Debug)]
struct StoreTime {
    /// Its clock has reached this time.
    now: TimestampMs,
    /// Whether its earlier claims show that the cluster's time was right before the gap.
    was_right: bool,
}

/// The task that asks other clocks about each gap.
pub(crate) struct TimeWitnesses {
    pub parts: ControllerParts,
    pub gate: ProofGate,
    pub proposer: Proposer,
    pub clock: Arc<Mutex<ReplicatedClock>>,
    pub peers: Option<Peers>,
}

impl TimeWitnesses {
    /// Runs until the term has ended.
    pub async fn run(self, mut ended: TermEnd) {
        tokio::select! {
            biased;
            _ = ended.wait_for(Option::is_some) => {}
            never = self.decide_gaps() => match never {},
        }
    }

    async fn decide_gaps(&self) -> Infallible {
        let mut known = self.parts.bucket.options.subscribe();
        let bucket = known.wait_for(Option::is_some).await.ok().and_then(|known| known.clone());
        let Some((store, kind)) = bucket.and_then(|bucket| Some((bucket.store, bucket.clock?)))
        else {
            match std::future::pending::<Infallible>().await {}
        };
        let mut gaps = self.clock.lock().gaps.subscribe();
        loop {
            let open = gaps.wait_for(Option::is_some).await.ok().and_then(|open| *open);
            let gap = open.expect("the clock lives as long as this task");
            let dated = timeout(CALL_DEADLINE, self.store_time(&*store, gap)).await.ok().flatten();
            let confirmed = self.confirm(gap, kind, dated).await;
            if confirmed.is_none() && dated.is_none() {
                delay(WITNESS_RETRY).await;
                continue;
            }
            if !self.clock.lock().gaps.decide(gap.noticed, confirmed) {
                continue;
            }
            if confirmed.is_some() {
                // The proposer makes the step before it.
                drop(self.proposer.propose(CommandBody::Tick));
            } else {
                self.clock.lock().report_unconfirmed();
            }
        }
    }

    async fn confirm(
        &self,
        gap: TimeGap,
        kind: StoreClock,
        dated: Option<StoreTime>,
    ) -> Option<ConfirmedTime> {
        let others = self.other_voters();
        let own = self.parts.clock.now();
        let gap_ms = own.0.saturating_sub(gap.from.0);
        let by_store = dated.and_then(|dated| agreed(gap, own, dated.now));
        let was_right = dated.is_some_and(|dated| dated.was_right);
        if kind == StoreClock::FileSystem && others.is_empty() {
            let is_downtime =
                was_right && by_store == Some(own) && gap_ms <= OWN_CLOCK_DOWNTIME_MS_MAX;
            let confirmed = ConfirmedTime { wall: own, at: Instant::now(), is_downtime };
            return (gap_ms.saturating_abs() <= OWN_CLOCK_STEP_MS_MAX).then_some(confirmed);
        }
        if let Some(wall) = by_store {
            return Some(ConfirmedTime { wall, at: Instant::now(), is_downtime: was_right });
        }
        let of_majority = self.majority_time(&others).await?;
        let wall = agreed(gap, self.parts.clock.now(), of_majority)?;
        Some(ConfirmedTime { wall, at: Instant::now(), is_downtime: false })
    }

    /// Waits for a new claim, and reads the dates of the claims. `None`: the listing fails, or lacks it.
    async fn store_time(&self, store: &dyn Store, gap: TimeGap) -> Option<StoreTime> {
        let (number, _) = loop {
            // The lease of the last owner can outlast one call.
            match self.gate.fresh_claim().await {
                Ok(claim) => break claim?,
                Err(_) => delay(WITNESS_RETRY).await,
            }
        };
        let claimed = Instant::now();
        let cluster = self.parts.machine.with(|state| state.cluster());
        let mut claims = store.list(&keys::height_folder(cluster)).await.ok()?;
        claims.retain(|object| keys::claim_at(cluster, &object.key).is_some());
        let fresh = claims.iter().find(|object| object.key == keys::claim(cluster, number))?;
        let now_ms = fresh.modified_ms.saturating_add(millis_between(claimed, Instant::now()));
        // Earlier than the moment at which the gap was noticed, by the store's clock.
        let noticed_ms =
            fresh.modified_ms.saturating_sub(millis_between(gap.noticed, claimed) + 1_000);
        let dates = claims.iter().map(|object| object.modified_ms);
        let last_before = dates.filter(|date| *date < noticed_ms).max();
        let was_right =
            last_before.is_some_and(|date| date.saturating_sub(gap.from.0) < TIME_GAP_MS_MIN);
        Some(StoreTime { now: TimestampMs(now_ms), was_right })
    }

    fn other_voters(&self) -> Vec<Option<HostPort>> {
        let metrics = self.parts.raft.server_metrics();
        let server = metrics.borrow_watched();
        let membership = server.membership_config.membership();
        let address = |id| {
            let member = membership.get_node(&id)?.addr.parse::<MemberAddress>().ok()?;
            Some(member.address)
        };
        membership.voter_ids().filter(|id| *id != server.id).map(address).collect()
    }

    /// The latest time that enough other voters have reached to be a majority with this one.
    async fn majority_time(&self, others: &[Option<HostPort>]) -> Option<TimestampMs> {
        let peers = self.peers.as_ref()?;
        let asked = others.iter().flatten().map(async |address| {
            let request = encode_request(0, &QuorumRequest::Clock);
            let reply = peers.call(address, Method::Quorum, request, INTRODUCTION_DEADLINE).await;
            match decode_reply(&reply.ok()?) {
                Ok(QuorumReply::Clock(now)) => Some(now),
                _ => None,
            }
        });
        let asked: Vec<_> = asked.collect();
        let mut times: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
        times.sort_unstable();
        times.into_iter().rev().nth(others.len().div_ceil(2).checked_sub(1)?)
    }
}

/// The time that the leader's clock and a witness's have both reached, if that is clearly beyond a gap's begin.
fn agreed(gap: TimeGap, own: TimestampMs, witness: TimestampMs) -> Option<TimestampMs> {
    let is_close = own.0.saturating_sub(witness.0) <= STORE_TIME_LAG_MS;
    let wall = if is_close { own } else { witness };
    // The cluster's time has passed at up to twice real speed since.
    let reached_ms =
        gap.from.0.saturating_add(millis_between(gap.noticed, Instant::now()).saturating_mul(2));
    (wall.0.saturating_sub(reached_ms) > STORE_TIME_LAG_MS).then_some(wall)
}

//! The time that the store takes for claims, and the hand-over of a leader that gets none.
//!
//! Time is counted in steps here, because a freeze of the process says nothing about the store.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use ottla_env::delay;
use ottla_telemetry::FaultKind;
use tokio::time::{Instant, timeout};

use super::proof::ProofGate;
use crate::controller::parts::ControllerParts;
use crate::limits::{CLAIM_STEP, HAND_OVER_AFTER};
use crate::raft::hand_over;

/// Runs requests, and returns their result with the time that they took.
pub(crate) async fn timed<F: Future>(requests: F) -> (F::Output, Duration) {
    let began = Instant::now();
    let mut requests = pin!(requests);
    let mut counted = Duration::ZERO;
    loop {
        counted += CLAIM_STEP;
        if let Ok(done) = timeout(CLAIM_STEP, &mut requests).await {
            return (done, counted.min(began.elapsed()));
        }
    }
}

/// Hands leadership over when commits wait for a claim. Their brokers reach the store, so another controller may too.
///
/// A leader stays while a slow store answers, because its successor would need twice as many requests. It also stays on
/// a full store.
pub(crate) async fn hand_over_when_blocked(
    parts: &ControllerParts,
    gate: &ProofGate,
) -> Infallible {
    let mut blocked = Duration::ZERO;
    let mut answers = 0;
    loop {
        delay(CLAIM_STEP).await;
        let (obstacle, is_full) = {
            let proof = gate.proof.borrow();
            let is_advancing = proof.answers > answers && proof.failure.is_none();
            answers = proof.answers;
            let is_blocked = proof.blocked_since.is_some() && !proof.is_outlasting && !is_advancing;
            let is_full = proof.confirmed.is_some_and(|read| !read.left(&parts.clock).is_zero());
            (is_blocked.then(|| proof.obstacle()), is_full)
        };
        blocked = if obstacle.is_some() { blocked + CLAIM_STEP } else { Duration::ZERO };
        if let Some(obstacle) = obstacle.filter(|_| blocked >= HAND_OVER_AFTER) {
            parts.metrics.faults.begin(FaultKind::BucketUnproven, obstacle);
            if !is_full && parts.bucket.reserve_hand_over() {
                hand_over(&parts.raft).await;
            }
        }
    }
}

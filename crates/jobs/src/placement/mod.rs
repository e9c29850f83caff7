//! The spread of stored jobs over the nodes.
//!
//! At each look, a node reports its kinds to the leader and gets the list of all nodes and leases. Every node derives the same
//! `plan` from that list. The plan is only a preference, so a stale or missing one delays a job but never stops it:
//!
//! * A worker leaves a free lease to the planned node for a few seconds, and then takes it itself.
//! * A node releases a running job when two plans in a row move it. The target has then seen such a plan too.
//! * A node whose hand-over misses its target makes no further one for a growing time.
//! * A job that has failed on a node is not planned for that node for a growing time.

mod plan;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_control_api::{JobHosts, JobSummary};
use ottla_model::{BrokerId, JobId};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use self::plan::{JobMove, JobPlan};
use crate::limits::{DECLINE_TIME, HAND_OVER_BACK_OFF, HAND_OVER_TIME_MAX, HAND_OVERS_AT_ONCE};

/// The place of one job, as its worker and its supervisor on this node know it.
#[derive(Default)]
pub(crate) struct JobPlace {
    next_holder: Mutex<Option<BrokerId>>,
    declined: Mutex<GrowingPause>,
    /// Asks the supervisor to cancel the worker and to release the lease.
    pub hand_over: Notify,
}

impl JobPlace {
    /// Whether another node should take the lease when it is free.
    pub fn is_planned_elsewhere(&self, own: BrokerId) -> bool {
        self.next_holder.lock().is_some_and(|node| node != own)
    }

    /// Notes that the job has failed here, for a reason that another node may not have.
    pub fn decline(&self) {
        self.declined.lock().begin(DECLINE_TIME);
    }

    pub fn is_declined(&self) -> bool {
        self.declined.lock().is_running()
    }
}

/// A pause that is four times as long whenever it is needed again, unless the longest one has passed since its end.
#[derive(Default)]
struct GrowingPause {
    /// The end and the length of the last one.
    last: Option<(Instant, Duration)>,
}

impl GrowingPause {
    fn begin(&mut self, [first, longest]: [Duration; 2]) {
        let now = Instant::now();
        let length = match self.last {
            Some((end, length)) if now < end => length,
            Some((end, length)) if now < end + longest => (length * 4).min(longest),
            _ => first,
        };
        self.last = Some((now + length, length));
    }

    fn is_running(&self) -> bool {
        self.last.is_some_and(|(end, _)| Instant::now() < end)
    }
}

/// One node's part in the spread.
#[derive(Default)]
pub(crate) struct JobSpreader {
    /// The moves from this node in the last plan.
    proposed: Vec<JobMove>,
    /// The jobs that this node has released and that have no new holder yet, each with the time of its release.
    in_flight: Vec<(JobMove, Instant)>,
    back_off: GrowingPause,
}

impl JobSpreader {
    /// Tells each job its place, and begins the hand-overs that are due. Empty lists leave every job to any node.
    pub fn follow(
        &mut self,
        own: BrokerId,
        jobs: &[JobSummary],
        listed: &JobHosts,
        places: &BTreeMap<JobId, &JobPlace>,
    ) {
        let JobPlan { next_holders, mut moves } = JobPlan::new(jobs, listed);
        for (job, place) in places {
            *place.next_holder.lock() = next_holders.get(job).copied();
        }
        if !listed.hosts.is_empty() {
            self.check_hand_overs(listed, &places.keys().copied().collect());
        }
        moves.retain(|planned| planned.from == own);
        let earlier = std::mem::replace(&mut self.proposed, moves);
        if self.back_off.is_running() || !self.in_flight.is_empty() {
            return;
        }
        let first = self.proposed.iter().take(HAND_OVERS_AT_ONCE);
        for planned in first.filter(|planned| earlier.contains(planned)) {
            if let Some(place) = places.get(&planned.job) {
                place.hand_over.notify_one();
                self.in_flight.push((*planned, Instant::now()));
            }
        }
    }

    /// Forgets the hand-overs that have ended, and backs off if a job has not reached its target.
    fn check_hand_overs(&mut self, listed: &JobHosts, running: &BTreeSet<JobId>) {
        self.in_flight.retain(|(JobMove { job, from, to }, since)| {
            let holder = listed.holders.get(job);
            if holder == Some(to) || !running.contains(job) {
                return false;
            }
            let is_pending =
                holder.is_none_or(|holder| holder == from) && since.elapsed() < HAND_OVER_TIME_MAX;
            if !is_pending {
                tracing::info!(%job, target = to.0, "a job has not reached the node that it was handed to");
                self.back_off.begin(HAND_OVER_BACK_OFF);
            }
            is_pending
        });
    }
}

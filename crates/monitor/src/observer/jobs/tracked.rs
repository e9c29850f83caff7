//! One job over time: how long it has failed or waited, and the state that follows from that.

use std::time::Duration;

use super::{JobActivity, JobBasis, JobFacts, JobRules, JobState, LossLedger};
use crate::limits::{JOB_LAG_GRACE, JOB_STALL_GRACE};
use crate::observer::{ObserverOptions, matches_name};

const NO_NODE: &str = "no node runs it";

/// A job at one observation.
#[derive(Debug)]
pub(super) struct TrackedJob {
    pub facts: JobFacts,
    /// With the losses of this observation, which may not be stored yet.
    pub ledger: LossLedger,
    pub state: JobState,
    pub clocks: JobClocks,
    time_ms: i64,
}

/// The times at which the present conditions of a job began. A new leader begins them anew.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct JobClocks {
    first_seen_ms: i64,
    /// The job has failed, or has had no node, since then.
    failing_since_ms: Option<i64>,
    /// Input has waited since then, and the position has not moved.
    standing_since_ms: Option<i64>,
    /// Offsets behind the position have been deleted since then, and the position has not moved.
    overtaken_since_ms: Option<i64>,
    /// An end of the input that the job has not reached.
    awaited: Option<AwaitedEnd>,
    /// The last observation with another position than the one before.
    pub moved_ms: Option<i64>,
    /// The last known position.
    position: Option<u64>,
    /// The records that the job has passed on. They can grow while its position stays.
    accepted: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct AwaitedEnd {
    end: u64,
    since_ms: i64,
}

impl JobClocks {
    /// An observation that lacks the lag ends no wait: a worker that restarts again and again has made no progress.
    fn next(self, facts: &JobFacts, now_ms: i64) -> Self {
        let differs =
            |was: Option<u64>, is: Option<u64>| was.zip(is).is_some_and(|(was, is)| was != is);
        let has_moved = differs(self.position, facts.position)
            || differs(self.accepted, Some(facts.counts.accepted));
        let mut next = Self {
            first_seen_ms: self.first_seen_ms,
            moved_ms: has_moved.then_some(now_ms).or(self.moved_ms),
            position: facts.position.or(self.position),
            accepted: Some(facts.counts.accepted),
            ..Self::default()
        };
        next.failing_since_ms = match &facts.activity {
            JobActivity::Failing { since_ms: Some(since), .. } => Some(*since),
            JobActivity::Failing { .. } | JobActivity::Unassigned => {
                Some(self.failing_since_ms.unwrap_or(now_ms))
            }
            _ => None,
        };
        let should_move = facts.activity != JobActivity::Paused && !facts.is_held_back;
        let Some(input) = facts.input else {
            next.standing_since_ms = self.standing_since_ms.filter(|_| should_move && !has_moved);
            next.awaited = self.awaited;
            return next;
        };
        let overtaken_since_ms =
            self.overtaken_since_ms.filter(|_| !differs(self.position, facts.position));
        next.overtaken_since_ms =
            (input.overtaken > 0).then(|| overtaken_since_ms.unwrap_or(now_ms));
        if input.lag > 0 {
            next.standing_since_ms = should_move
                .then(|| self.standing_since_ms.filter(|_| !has_moved).unwrap_or(now_ms));
            let reached = input.end.saturating_sub(input.lag);
            // An input that has become shorter is another one.
            let pending = self.awaited.filter(|old| reached < old.end && old.end <= input.end);
            next.awaited = pending.or(Some(AwaitedEnd { end: input.end, since_ms: now_ms }));
        }
        next
    }
}

impl TrackedJob {
    pub fn follow(
        facts: JobFacts,
        mut ledger: LossLedger,
        earlier: Option<&Self>,
        basis: JobBasis<'_>,
    ) -> Self {
        let JobBasis { options, time_ms, .. } = basis;
        let first = JobClocks { first_seen_ms: time_ms, ..JobClocks::default() };
        let clocks = earlier.map_or(first, |earlier| earlier.clocks).next(&facts, time_ms);
        // A worker may have read the deleted records just before their deletion. It then moves within a moment.
        let standing = elapsed(clocks.overtaken_since_ms, time_ms);
        let lasting = facts.input.filter(|_| standing.is_some_and(|time| time >= JOB_STALL_GRACE));
        ledger.guard = facts.guard.clone();
        ledger.add_losses(&facts.counts, lasting.map_or(0, |input| input.overtaken), time_ms);
        let last_lag = earlier.and_then(|earlier| earlier.facts.lag());
        if let Some(lag) = last_lag.filter(|lag| *lag > 0 && facts.is_input_deleted) {
            ledger.add_deleted_input(lag, time_ms);
        }
        ledger.add_rejections(&facts.counts, earlier.and_then(|earlier| earlier.clocks.accepted));
        let mut job = Self { facts, ledger, state: JobState::Running, clocks, time_ms };
        job.state = job.judge(options);
        job
    }

    /// The ledger of this job if it has been deleted since, with the deleted offsets that it will now never pass.
    pub fn last_ledger(&self, stored: Option<&LossLedger>, time_ms: i64) -> Option<LossLedger> {
        let overtaken = self.facts.input.map(|input| input.overtaken).filter(|count| *count > 0)?;
        let mut ledger = stored.unwrap_or(&self.ledger).clone();
        ledger.add_losses(&self.facts.counts, overtaken, time_ms);
        Some(ledger)
    }

    /// A job of which only the ledger is left.
    pub fn deleted(key: &str, ledger: &LossLedger, time_ms: i64) -> Option<Self> {
        let (kind, stored_name) = LossLedger::parse_key(key)?;
        let facts = JobFacts {
            guard: ledger.guard.clone(),
            activity: JobActivity::Stopped,
            ..JobFacts::new(JobRules::new(kind.to_owned()), stored_name)
        };
        let clocks = JobClocks { first_seen_ms: time_ms, ..JobClocks::default() };
        Some(Self { facts, ledger: ledger.clone(), state: JobState::Deleted, clocks, time_ms })
    }

    fn judge(&self, options: &ObserverOptions) -> JobState {
        match self.facts.activity {
            JobActivity::Paused => JobState::Paused,
            JobActivity::Stopped => JobState::Stopped,
            JobActivity::Failing { .. } | JobActivity::PartlyStopped(_) => JobState::Failing,
            JobActivity::Unassigned => JobState::Unassigned,
            JobActivity::Working if self.stall(options).is_some() => JobState::Stalled,
            JobActivity::Working if self.ledger.is_rejecting() => JobState::Rejecting,
            JobActivity::Working if self.is_behind(options) => JobState::Behind,
            JobActivity::Working => JobState::Running,
        }
    }

    /// The reason why the job does not work.
    pub fn error(&self) -> Option<&str> {
        match &self.facts.activity {
            JobActivity::Failing { reason, .. } | JobActivity::PartlyStopped(reason) => {
                Some(reason)
            }
            JobActivity::Unassigned => Some(NO_NODE),
            _ => None,
        }
    }

    /// The duration of a failure that has lasted long enough for a finding.
    pub fn lasting_failure(&self, options: &ObserverOptions) -> Option<Duration> {
        let rules = &self.facts.rules;
        let patience = match self.facts.activity {
            JobActivity::Unassigned => options.stall_time.max(rules.unassigned_time),
            _ if rules.reports_lasting_failures => Duration::ZERO,
            _ => options.stall_time,
        };
        // A worker outside the cluster needs a moment to report again after the cluster was down.
        let watched = elapsed(Some(self.clocks.first_seen_ms), self.time_ms)?;
        let failing = elapsed(self.clocks.failing_since_ms, self.time_ms)?;
        (failing >= patience && watched >= patience.min(JOB_STALL_GRACE)).then_some(failing)
    }

    /// The time without progress, if input has waited for too long.
    pub fn stall(&self, options: &ObserverOptions) -> Option<Duration> {
        let patience = self.facts.usual_delay.saturating_add(options.stall_time + JOB_STALL_GRACE);
        let standing = elapsed(self.clocks.standing_since_ms, self.time_ms);
        standing.filter(|time| *time >= patience && !self.is_ignored(options))
    }

    /// The time for which the oldest unprocessed input has been known; `None` if the lag is unknown.
    pub fn waited(&self) -> Option<Duration> {
        let since_ms = self.clocks.awaited.map(|awaited| awaited.since_ms);
        Some(self.facts.input?.waited.or(elapsed(since_ms, self.time_ms)).unwrap_or_default())
    }

    pub fn is_behind(&self, options: &ObserverOptions) -> bool {
        let allowed = self.facts.usual_delay.saturating_add(JOB_LAG_GRACE);
        self.waited().is_some_and(|waited| waited >= allowed) && !self.is_ignored(options)
    }

    fn is_ignored(&self, options: &ObserverOptions) -> bool {
        let name = format!("{}/{}", self.facts.rules.kind, self.facts.stored_name);
        let entries = options.ignored_groups.iter();
        entries
            .filter_map(|entry| entry.strip_prefix("job:"))
            .any(|pattern| matches_name(pattern, &name))
    }
}

fn elapsed(since_ms: Option<i64>, now_ms: i64) -> Option<Duration> {
    Some(Duration::from_millis(now_ms.saturating_sub(since_ms?).max(0).unsigned_abs()))
}

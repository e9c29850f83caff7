//! A leader's task for everything that is due as time passes: the ends of sessions, ticks, the expiry of
//! records, producers, groups, transactions, record locks and broker ids, the begin of the delay of condemned objects. It makes a step every half
//! second. An idle cluster costs next to nothing, and no log but a tick every [`TICK_INTERVAL`].
//!
//! One command expires a bounded number of records, producers or groups, so that no apply takes long. While more
//! are due, the next one is proposed as soon as the last one is applied, and not a step later. So the log has one
//! such command of each kind at a time, and the commits of producers come between them.
//!
//! The housekeeper waits for no other reply. Whatever was not applied is proposed again by a later step.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join3, join4, join5};
use ottla_control_api::BrokerInfo;
use ottla_format::command::{CommandBody, StepTime};
use ottla_model::{AppliedIndex, BrokerId, PartitionId, TimestampMs};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};

use super::applied_times::AppliedTimes;
use super::gone_brokers::GoneBrokers;
use super::sessions::Sessions;
use super::state_pressure::StatePressure;
use super::storage_charges::limit_holds;
use crate::controller::proposer::{Proposer, TermEnd};
use crate::controller::replicated_clock::ReplicatedClock;
use crate::limits::{
    CATCH_UP_RECORDED_MS, HOUSEKEEPING_STEP, PRODUCERS_CROWDED_MS, RETENTION_PARTITIONS,
    TICK_INTERVAL,
};
use crate::raft::StateMachine;
use crate::state::ages::ClockObservations;
use crate::state::grace::PastEnds;
use crate::state::semantics::{DEPARTURES_FROM, PRODUCER_EXPIRY_MS, REAL_AGES_FROM};

/// See the module.
pub struct Housekeeper {
    /// This process, whose broker is not gone.
    pub(crate) node: BrokerId,
    pub(crate) machine: StateMachine,
    pub(crate) proposer: Proposer,
    pub(crate) sessions: Arc<Mutex<Sessions>>,
    pub(crate) clock: Arc<Mutex<ReplicatedClock>>,
    pub(crate) applied: Arc<Mutex<AppliedTimes>>,
    /// How far the archive is, when condemned objects have to wait for it.
    pub(crate) archived: Option<watch::Receiver<Option<TimestampMs>>>,
    /// How long the offsets of a group without members are kept.
    pub(crate) offsets_retention: Duration,
    pub(crate) pressure: StatePressure,
}

impl Housekeeper {
    /// Runs until the term has ended.
    pub(crate) async fn run(self, mut ended: TermEnd) {
        let work = join5(
            self.make_steps(),
            self.expire_records(),
            self.expire(|time| self.expired_producers(time)),
            self.expire(|time| self.expired_groups(time)),
            self.expire(|_| self.expired_brokers()),
        );
        let timeouts = join3(
            self.expire(|time| self.expired_locks(time)),
            self.expire(|time| self.timed_out_transactions(time)),
            self.expire(|time| self.expired_transactional_ids(time)),
        );
        let floors = limit_holds(&self.machine, &self.proposer);
        tokio::select! {
            biased;
            _ = ended.wait_for(Option::is_some) => {}
            _ = join4(work, timeouts, self.mark_arrivals(), floors) => {}
        }
        self.pressure.end();
    }

    async fn make_steps(&self) {
        let mut ticks = TickSchedule::new(Instant::now());
        let mut gone = GoneBrokers::default();
        let mut steps = step_timer();
        loop {
            steps.tick().await;
            self.step(Instant::now(), &mut ticks, &mut gone);
        }
    }

    fn step(&self, now: Instant, ticks: &mut TickSchedule, gone: &mut GoneBrokers) {
        let (time, wall_when_off) = self.observe_clock(now);
        self.end_sessions(now, gone);
        if ticks.is_due(now, self.machine.with(|state| state.applied())) {
            drop(self.proposer.propose(CommandBody::Tick));
        }
        self.step_time_of_new_cluster(wall_when_off);
        self.record_catch_up();
        self.confirm_condemned(time);
        self.machine.with(|state| self.pressure.observe(state));
    }

    /// Records the gain of a catch-up, and its end. The next leader would take the gain for real time otherwise.
    fn record_catch_up(&self) {
        let gained_ms = self.clocks().catching_up_ms;
        let is_due = self.machine.with(|state| {
            let recorded_ms = state.catch_up_ms().unwrap_or(0);
            let unrecorded_ms = gained_ms.saturating_sub(recorded_ms);
            state.feature_level() >= REAL_AGES_FROM
                && !(0..CATCH_UP_RECORDED_MS).contains(&unrecorded_ms)
        });
        if is_due {
            drop(self.proposer.propose(CommandBody::RecordCatchUp { gained_ms }));
        }
    }

    /// Fences the brokers whose session is over.
    fn end_sessions(&self, now: Instant, gone: &mut GoneBrokers) {
        let living: Vec<_> = self.machine.with(|state| state.living_brokers().collect());
        let ended = {
            let mut sessions = self.sessions.lock();
            gone.found().into_iter().for_each(|author| sessions.end(author, now));
            let ended = sessions.step(living.iter().map(|broker| broker.author), now);
            for BrokerInfo { author, profile, .. } in living {
                if author.broker != self.node && sessions.is_silent(author, now) {
                    gone.ask(author, profile.internal.clone());
                }
            }
            let with_epoch = |author| (author, sessions.newest_epoch_at_renewal(author));
            ended.into_iter().map(with_epoch).collect::<Vec<_>>()
        };
        for (author, newest_epoch) in ended {
            tracing::info!(
                broker = author.broker.0,
                epoch = author.epoch.0,
                "a session is over: fencing the broker"
            );
            let command = if self.machine.with(|state| state.feature_level()) >= DEPARTURES_FROM {
                CommandBody::ExpireSession { author, newest_epoch }
            } else {
                CommandBody::FenceBroker(author)
            };
            drop(self.proposer.propose(command));
        }
    }

    /// Begins the delay of condemned objects, for this leader and the next ones.
    fn confirm_condemned(&self, time: TimestampMs) {
        let clocks = self.clocks();
        self.applied.lock().adjust_to(&clocks);
        // A later command can have the same time as the last one.
        let before = match &self.archived {
            None => Some(self.machine.with(|state| state.time())),
            Some(archived) => *archived.borrow(),
        };
        let Some(before) = before else { return };
        let since = {
            let mut applied = self.applied.lock();
            applied.note(time, before);
            applied.one_step_before(time)
        };
        let confirm = CommandBody::ConfirmCondemned { before };
        let is_due = self.machine.with(|state| {
            state.feature_level() >= confirm.needed_level()
                && state.needs_confirmation(before, since)
        });
        if is_due {
            drop(self.proposer.propose(confirm));
        }
    }

    /// Replicated time, and the machine's when that is far from it.
    fn observe_clock(&self, now: Instant) -> (TimestampMs, Option<TimestampMs>) {
        let offset_ms = self.machine.with(|state| state.wall_offset_ms());
        let mut clock = self.clock.lock();
        clock.set_wall_offset(offset_ms);
        (clock.observe(now), clock.wall_when_off())
    }

    /// The clocks now. They include every step of time in a state that was read before the call.
    fn clocks(&self) -> ClockObservations {
        self.observe_clock(Instant::now());
        self.clock.lock().observations()
    }

    /// Steps time to a wall clock that was corrected before the first topic, object or group. The state
    /// refuses the step when there is one by now.
    fn step_time_of_new_cluster(&self, wall_when_off: Option<TimestampMs>) {
        let Some(wall) = wall_when_off else { return };
        if self.machine.with(|state| state.is_without_times()) {
            tracing::info!(
                "stepping replicated time to the wall clock: the cluster has no topics, objects or \
                 groups yet"
            );
            let step = StepTime { wall, is_accepted: false };
            drop(self.proposer.propose(CommandBody::StepTime(step)));
        }
    }

    /// Trims expired records: those of the next partitions in each step, and more while very many are expired.
    async fn expire_records(&self) {
        let (mut steps, mut from, mut past) = (step_timer(), None, PastEnds::default());
        loop {
            steps.tick().await;
            while self.trim_partitions(&mut from, &mut past).await {}
        }
    }

    /// Trims expired records in the next partitions from `from` on, and moves it to where to continue. Returns
    /// whether to continue at once: the trims are applied, and more records are probably expired.
    async fn trim_partitions(&self, from: &mut Option<PartitionId>, past: &mut PastEnds) -> bool {
        let found = {
            let state = self.machine.state();
            let (now, _) = self.observe_clock(Instant::now());
            state.records_to_trim((&self.clocks(), now), past, *from, RETENTION_PARTITIONS)
        };
        *from = found.next;
        if found.trims.is_empty() {
            return false;
        }
        let trimmed = self.proposer.propose(CommandBody::TrimPartitions(found.trims)).await;
        found.is_full && trimmed.is_ok()
    }

    /// Marks the arrival of held records: those of the next partitions in each step.
    async fn mark_arrivals(&self) {
        let mut steps = step_timer();
        let mut from = None;
        loop {
            steps.tick().await;
            let clocks = self.clocks();
            let due = self.machine.state().arrivals_to_mark(&clocks, from, RETENTION_PARTITIONS);
            from = due.next;
            if !due.partitions.is_empty() {
                // After a failure, the next look at these partitions finds them again.
                drop(self.proposer.propose(CommandBody::MarkArrivals(due.partitions)).await);
            }
        }
    }

    /// Proposes the command that `expired` returns for a time, until there is none. Entries that expire meanwhile
    /// wait for the next step: otherwise each would get a command of its own.
    async fn expire(&self, expired: impl Fn(TimestampMs) -> Option<CommandBody>) {
        let mut steps = step_timer();
        loop {
            steps.tick().await;
            let (time, _) = self.observe_clock(Instant::now());
            while let Some(command) = expired(time)
                && self.proposer.propose(command).await.is_ok()
            {}
        }
    }

    /// The command that expires producers after their time, or before it when there are too many.
    fn expired_producers(&self, time: TimestampMs) -> Option<CommandBody> {
        let clocks = self.clocks();
        self.machine.with(|state| {
            let is_crowded = state.size().producers > self.pressure.producers_max();
            let kept_ms = if is_crowded { PRODUCERS_CROWDED_MS } else { PRODUCER_EXPIRY_MS };
            let until = TimestampMs(time.0.saturating_sub(clocks.replicated_ms(kept_ms)));
            let is_due = state.has_producers_used_until(until);
            is_due.then_some(CommandBody::ExpireProducers { until })
        })
    }

    /// The command that expires groups without members after their time.
    fn expired_groups(&self, time: TimestampMs) -> Option<CommandBody> {
        let retention_ms = i64::try_from(self.offsets_retention.as_millis()).unwrap_or(i64::MAX);
        let clocks = self.clocks();
        self.machine.with(|state| {
            let age_ms = state.offsets_age_ms(retention_ms, &clocks);
            let until = TimestampMs(time.0.saturating_sub(age_ms));
            state.has_idle_groups(until).then_some(CommandBody::ExpireGroups { until })
        })
    }

    fn expired_locks(&self, time: TimestampMs) -> Option<CommandBody> {
        // A copy, because the search visits every share partition with a lock.
        self.machine.state().expired_locks(time, &self.clocks())
    }

    fn timed_out_transactions(&self, time: TimestampMs) -> Option<CommandBody> {
        let clocks = self.clocks();
        let command = self.machine.with(|state| state.timed_out_transactions(time, &clocks))?;
        if let CommandBody::AbortTransactions(open) = &command {
            let producer_id = open.first().map(|first| first.producer.id.0);
            tracing::info!(
                count = open.len(),
                producer_id,
                "aborting transactions after their time-out"
            );
        }
        Some(command)
    }

    fn expired_transactional_ids(&self, time: TimestampMs) -> Option<CommandBody> {
        let clocks = self.clocks();
        self.machine.with(|state| state.expired_transactional_ids(time, &clocks))
    }

    /// The command that forgets brokers that have been absent for long.
    fn expired_brokers(&self) -> Option<CommandBody> {
        let authors = self.machine.with(|state| state.brokers_to_forget());
        for author in &authors {
            tracing::info!(broker = author.broker.0, "forgetting the id of an absent broker");
        }
        (!authors.is_empty()).then_some(CommandBody::ForgetBrokers(authors))
    }
}

/// Ticks for the steps of one kind of work.
fn step_timer() -> Interval {
    let mut steps = interval(HOUSEKEEPING_STEP);
    steps.set_missed_tick_behavior(MissedTickBehavior::Delay);
    steps
}

/// When a log without entries gets a tick. A start continues from the time of the last entry, and a broker
/// that hears of no entry takes its controller for one that is cut off. The machine's monotonic clock decides:
/// replicated time may be slower.
#[derive(Debug)]
struct TickSchedule {
    applied: AppliedIndex,
    /// When the last entry was applied, or the last tick proposed.
    since: Instant,
}

impl TickSchedule {
    fn new(now: Instant) -> Self {
        Self { applied: AppliedIndex(0), since: now }
    }

    /// Whether a tick is due, with this entry as the last one. Never before the last tick had time to be
    /// applied.
    fn is_due(&mut self, now: Instant, applied: AppliedIndex) -> bool {
        if self.applied != applied {
            (self.applied, self.since) = (applied, now);
        }
        let is_due = now.saturating_duration_since(self.since) >= TICK_INTERVAL;
        if is_due {
            self.since = now;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ticks in an hour of steps, in which entries are applied in these seconds.
    fn ticks_of_an_hour(entries: impl Fn(u64) -> bool) -> usize {
        let t0 = Instant::now();
        let (mut ticks, mut applied, mut proposed) = (TickSchedule::new(t0), 1, 0);
        for step in 0..2 * 3_600 {
            let at = HOUSEKEEPING_STEP * step;
            let is_tick = ticks.is_due(t0 + at, AppliedIndex(applied));
            proposed += usize::from(is_tick);
            applied += u64::from(is_tick || entries(at.as_secs()));
        }
        proposed
    }

    #[test]
    fn an_idle_cluster_writes_a_tick_in_each_interval() {
        // The next interval begins with the step that sees the tick applied.
        let interval = TICK_INTERVAL + HOUSEKEEPING_STEP;
        let expected = 3_600_000 / interval.as_millis() as usize;
        assert_eq!(ticks_of_an_hour(|_| false), expected);
    }

    #[test]
    fn a_busy_cluster_writes_no_ticks() {
        assert_eq!(ticks_of_an_hour(|second| second % 5 == 0), 0);
    }

    #[test]
    fn a_tick_that_is_not_applied_is_proposed_again_one_interval_later_only() {
        let t0 = Instant::now();
        let mut ticks = TickSchedule::new(t0);
        let mut is_due = |after| ticks.is_due(t0 + after, AppliedIndex(0));
        assert!(!is_due(HOUSEKEEPING_STEP));
        assert!(is_due(TICK_INTERVAL));
        assert!(!is_due(TICK_INTERVAL + HOUSEKEEPING_STEP));
        assert!(is_due(2 * TICK_INTERVAL));
    }
}

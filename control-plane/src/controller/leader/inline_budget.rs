//! Divides the cluster's inline budget among brokers, and keeps the route from crowding out other work.
//!
//! A broker that reports producers is granted what the others leave, and at least an equal share. The grants shrink while
//! the move or the archive falls behind, so that more of the load goes into objects. A flush beyond the hard bounds is
//! declined. Only a cluster that stages most of its bytes gets more than [`InlineConfigs::CARRIED_RATE_MAX`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::{AppliedCommand, CallFuture, InlineConfigs, fair_share};
use ottla_format::command::CommandBody;
use ottla_model::BrokerId;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::limits::{INLINE_IN_FLIGHT_BYTES_MAX, INLINE_LAG_MAX};
use crate::raft::StateMachine;
use crate::state::State;

/// The time over which the use of each broker is measured.
const PERIOD: Duration = Duration::from_secs(1);

/// The grants shrink from this part of a bound on, in percent.
const SHRINK_FROM_PERCENT: u64 = 65;

/// They keep this part of the budget, in percent.
const GRANT_PERCENT_MIN: u64 = 10;

/// The budget in one term.
#[derive(Debug)]
pub(crate) struct InlineBudget {
    machine: StateMachine,
    /// The bytes of flushes that may still be proposed.
    in_flight: Arc<Semaphore>,
    usage: Mutex<BrokerUsage>,
}

/// The bytes of each broker's flushes.
#[derive(Debug)]
struct BrokerUsage {
    period_start: Instant,
    present: BTreeMap<BrokerId, u64>,
    last: BTreeMap<BrokerId, u64>,
    /// The bytes that were not staged, in the present period and in the last one.
    carried: [u64; 2],
}

impl InlineBudget {
    pub fn new(machine: StateMachine) -> Self {
        let in_flight = Arc::new(Semaphore::new(INLINE_IN_FLIGHT_BYTES_MAX as usize));
        Self { machine, in_flight, usage: Mutex::new(BrokerUsage::new(Instant::now())) }
    }

    /// Proposes a command. A flush is counted, or declined.
    pub fn admit(
        &self,
        mut command: CommandBody,
        propose: impl FnOnce(CommandBody) -> CallFuture<AppliedCommand>,
    ) -> CallFuture<AppliedCommand> {
        let CommandBody::CommitInline(flush) = &mut command else { return propose(command) };
        let bytes = u32::try_from(flush.carried_bytes()).unwrap_or(u32::MAX);
        let room = Arc::clone(&self.in_flight).try_acquire_many_owned(bytes);
        if room.is_err() || self.machine.facts().inline_fill_percent() >= 100 {
            // Only the state machine can decline: an earlier send of the flush may be stored.
            flush.batches.clear();
        } else {
            let mut usage = self.usage.lock();
            usage.add(flush.author.broker, flush.record_bytes() as u64, Instant::now());
            usage.carried[0] += u64::from(bytes);
        }
        let applied = propose(command);
        Box::pin(async move {
            let _room = room;
            applied.await
        })
    }

    /// The bytes per second that a broker may write inline.
    pub fn grant(&self, broker: BrokerId, archive_lag: Option<Duration>) -> u64 {
        let configs = self.machine.with(State::inline_configs);
        let fill = self.machine.facts().inline_fill_percent();
        let lag = archive_lag.unwrap_or_default().as_millis() * 100 / INLINE_LAG_MAX.as_millis();
        self.usage.lock().grant(broker, configs, fill.max(lag as u64), Instant::now())
    }
}

impl BrokerUsage {
    fn new(now: Instant) -> Self {
        Self { period_start: now, present: BTreeMap::new(), last: BTreeMap::new(), carried: [0; 2] }
    }

    fn add(&mut self, broker: BrokerId, bytes: u64, now: Instant) {
        self.advance(now);
        *self.present.entry(broker).or_default() += bytes;
    }

    fn advance(&mut self, now: Instant) {
        let age = now.saturating_duration_since(self.period_start);
        if age >= 2 * PERIOD {
            *self = Self::new(now);
        } else if age >= PERIOD {
            self.last = std::mem::take(&mut self.present);
            self.carried = [0, self.carried[0]];
            self.period_start += PERIOD;
        }
    }

    /// `pressure`: the fuller one of state and archive, in percent of its bound.
    fn grant(
        &mut self,
        broker: BrokerId,
        configs: InlineConfigs,
        pressure: u64,
        now: Instant,
    ) -> u64 {
        self.advance(now);
        let percent = 100_u64.saturating_sub(pressure) * 100 / (100 - SHRINK_FROM_PERCENT);
        let percent = percent.clamp(GRANT_PERCENT_MIN, 100);
        let mut used = self.last.clone();
        for (other, bytes) in &self.present {
            used.entry(*other).and_modify(|last| *last = (*last).max(*bytes)).or_insert(*bytes);
        }
        used.insert(broker, u64::MAX);
        let all: u64 = self.last.values().chain(self.present.values()).sum();
        let is_staging = all > 2 * self.carried.iter().sum::<u64>();
        let rate_max = if is_staging { u64::MAX } else { InlineConfigs::CARRIED_RATE_MAX };
        let share = fair_share(used.into_values().collect(), configs.cluster_rate.min(rate_max));
        if configs.is_enabled { share.min(configs.broker_rate) * percent / 100 } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIGS: InlineConfigs =
        InlineConfigs { is_enabled: true, broker_rate: 800, cluster_rate: 900 };

    #[test]
    fn a_broker_gets_what_the_others_leave_and_at_least_an_equal_share() {
        let start = Instant::now();
        let mut usage = BrokerUsage::new(start);
        assert_eq!(usage.grant(BrokerId(1), CONFIGS, 0, start), 800);
        usage.add(BrokerId(1), 800, start);
        usage.add(BrokerId(2), 200, start);
        let grants = [1, 2, 3].map(|id| usage.grant(BrokerId(id), CONFIGS, 0, start + PERIOD));
        assert_eq!(grants, [700, 450, 350]);
        assert_eq!(usage.grant(BrokerId(3), CONFIGS, 0, start + 2 * PERIOD), 800);
    }

    #[test]
    fn grants_shrink_gradually_under_pressure() {
        let start = Instant::now();
        let mut usage = BrokerUsage::new(start);
        let grants = [65, 72, 86, 100, 500]
            .map(|pressure| usage.grant(BrokerId(1), CONFIGS, pressure, start));
        assert_eq!(grants, [800, 640, 320, 80, 80]);
    }
}

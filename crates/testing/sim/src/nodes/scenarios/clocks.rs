//! The cluster's time after a stop, and under a leader whose clock is wrong.

use super::steps::{HARM_MS, IDLE_MS, small_cluster};
use super::{RuleDefect, Scenario};
use crate::nodes::layout::{ClientSet, Layout};
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// A stop, or the error of a clock: shorter than the default retention.
const GAP_MS: i64 = 86_400_000;
/// In a scenario, a cluster gains less than this by catching up with a wrong clock.
const TOLERANCE_MS: i64 = 60_000;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "downtime",
        layout: || layout(1),
        run: World::start_after_downtime,
        defect: Some((RuleDefect::DowntimeNotConfirmed, "C1")),
    },
    Scenario {
        name: "wrong_leader_clock",
        layout: || layout(3),
        run: World::advance_leaders_clock,
        defect: Some((RuleDefect::OwnClockTrusted, "C1")),
    },
];

fn layout(controllers: usize) -> Layout {
    small_cluster(controllers, ClientSet::Producers)
}

/// The error in the dates of claims by which a defect misleads the leader.
pub(in crate::nodes) fn wrong_claim_date_ms(defect: RuleDefect) -> i64 {
    match defect {
        RuleDefect::DowntimeNotConfirmed => -GAP_MS,
        RuleDefect::OwnClockTrusted => GAP_MS,
        _ => 0,
    }
}

impl World {
    /// The only controller is down for a day, so the store is its only witness.
    fn start_after_downtime(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.shut_down(0)?;
        self.clock.advance(GAP_MS);
        self.servers.iter().for_each(|server| server.clock.clock.advance(GAP_MS));
        self.start_again(0);
        self.begin()?;
        self.pass(IDLE_MS)?;
        self.check_time_of_day()?;
        self.end()
    }

    fn advance_leaders_clock(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let leader = self.leader().ok_or("there is no leader")?;
        self.servers[leader].clock.clock.advance(GAP_MS);
        self.pass(HARM_MS)?;
        self.check_time_of_day()?;
        self.end()
    }

    /// C1: the cluster stamps records with the true time of day.
    fn check_time_of_day(&self) -> Result<(), Violation> {
        let state = self.leaders_state().ok_or("there is no leader")?;
        let ahead_ms = state.append_time().0 - self.clock.now().0;
        if ahead_ms.abs() > TOLERANCE_MS {
            return Err(format!("C1: the cluster's time is {ahead_ms} ms ahead"));
        }
        Ok(())
    }
}

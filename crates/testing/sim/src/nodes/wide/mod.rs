//! A wide cluster: up to 100 brokers in each of three zones, with default settings and under load.
//!
//! After a steady phase, the leader's zone is killed and starts again, all its nodes at once. The next leader's zone is
//! then stopped in order and starts again. The world checks every invariant after each turn.
//!
//! A run reports the work of each phase as counts, and its waits in virtual time. Both follow from the seed alone, so
//! tests can bound them, and compare clusters of different sizes. A run says nothing about CPU time: any work takes no
//! virtual time.

#![allow(clippy::print_stdout, reason = "the caller reads the counts")]

mod cluster;
mod defect;
mod load;
mod meter;
mod phases;

pub(super) use defect::RereadingWatch;
pub(super) use load::{STANDARD_TOPIC, create_topics};
pub use meter::{WorkKind, WorkLevel};

use super::counts::Report;
use super::runs::{Machines, number, process, report_of};
use super::trace::Trace;
use crate::protocol::checker::Violation;

/// The variables with the fields of a [`WidePlan`].
const ZONE_BROKERS: &str = "OTTLA_SIM_WIDE";
const AWAITS_MERGE: &str = "OTTLA_SIM_WIDE_MERGE";
const HAS_DEFECT: &str = "OTTLA_SIM_WIDE_DEFECT";

/// The size and the course of a run.
#[derive(Clone, Copy, Debug)]
pub struct WidePlan {
    /// The brokers in each zone.
    pub zone_brokers: usize,
    /// Whether it has [`WidePhase::Merge`], which doubles its length.
    pub awaits_merge: bool,
    /// Whether brokers ask the leader for all brokers whenever one changes.
    pub has_defect: bool,
}

/// The parts of a run, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WidePhase {
    /// All nodes start at once, and then all clients.
    Start,
    /// Nothing fails.
    Steady,
    /// A zone is killed, and starts again.
    Kill,
    /// A zone is stopped in order, and starts again.
    Stop,
    /// Nothing fails, and the first merges run.
    Merge,
}

/// The counts of a run that has kept all invariants.
#[derive(Debug)]
pub struct WideReport {
    /// The brokers of all zones.
    pub brokers: u64,
    report: Report,
}

impl WidePlan {
    /// Runs it in a process of its own.
    ///
    /// # Errors
    /// The broken promise.
    pub fn run(self) -> Result<WideReport, String> {
        let seed = number("OTTLA_SIM_SEED").unwrap_or(1);
        let mut command = process(Machines::Cluster, seed);
        command.env(ZONE_BROKERS, self.zone_brokers.to_string());
        command.env(AWAITS_MERGE, u8::from(self.awaits_merge).to_string());
        command.env(HAS_DEFECT, u8::from(self.has_defect).to_string());
        let report = report_of(command)?;
        println!("{self:?}, seed {seed}: {report}");
        Ok(WideReport { brokers: (cluster::ZONES * self.zone_brokers) as u64, report })
    }
}

impl WideReport {
    /// A count of a phase, by its name.
    ///
    /// # Panics
    /// When the run has none.
    #[track_caller]
    pub fn count(&self, phase: WidePhase, name: &str) -> u64 {
        let name = format!("{phase:?} {name}");
        let Some(count) = self.report.events.0.get(&name) else { panic!("no count of {name}") };
        *count
    }

    /// The work of a whole phase.
    pub fn total(&self, phase: WidePhase, work: WorkKind) -> u64 {
        self.count(phase, &format!("{work:?}"))
    }

    /// The work in the busiest second of a phase.
    pub fn peak(&self, phase: WidePhase, work: WorkKind) -> u64 {
        self.count(phase, &format!("peak {work:?}"))
    }

    /// The highest level in a phase.
    pub fn level(&self, phase: WidePhase, level: WorkLevel) -> u64 {
        self.count(phase, &format!("{level:?}"))
    }

    /// Whether the world has counted an event with this name, such as a start that failed.
    pub fn has_event(&self, name: &str) -> bool {
        self.report.events.0.contains_key(name)
    }
}

/// Whether this process was started for a wide cluster.
pub(super) fn is_asked() -> bool {
    number(ZONE_BROKERS).is_some()
}

/// Runs the plan of this process.
pub(super) fn run_here(seed: u64, trace: Trace) -> Result<Report, Violation> {
    let plan = WidePlan {
        zone_brokers: number(ZONE_BROKERS).expect("it is asked for") as usize,
        awaits_merge: number(AWAITS_MERGE) == Some(1),
        has_defect: number(HAS_DEFECT) == Some(1),
    };
    phases::WideWorld::new(seed, plan, trace).run()
}

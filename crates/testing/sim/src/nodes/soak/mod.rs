//! One cluster that lives for 1,000 hours, under a light load on every feature and a fault in every hour.
//!
//! A short simulation cannot show slow growth. This one measures everything that could grow once an hour (`samples`), and
//! demands that it is flat after two weeks (`series`). `docs/soak.md` describes the method.
//!
//! # Time
//!
//! The wall clocks run [`PACE`] times as fast as the monotonic ones. Retention and expiry count replicated time, which
//! follows the wall clock, so they keep their defaults. Heartbeats, polls and time-outs count monotonic time, so all are
//! stretched alike and keep their proportions. An *hour* in this module is one of the wall clock.
//!
//! # Survivors
//!
//! A restart would hide a leak in memory. One controller and one broker therefore never restart. They also keep the
//! leadership and the jobs for up to two weeks in a row (`faults`).
//!
//! | Variable | Effect |
//! | --- | --- |
//! | `OTTLA_SOAK_HOURS` | the length of the run |
//! | `OTTLA_SIM_SEED` | its seed |
//! | `OTTLA_SOAK_PACE` | another pace |
//! | `OTTLA_SOAK_LEAK=1` | plants a leak in the surviving broker |
//! | `OTTLA_SIM_TRACE` | a file for the log lines of the nodes |

#![allow(clippy::print_stdout, reason = "the caller reads the progress and the findings")]

mod chores;
mod cluster;
mod counters;
mod faults;
mod hours;
mod journal;
mod samples;
mod series;

use std::fs::File;
use std::process::Command;
use std::thread;
use std::time::Duration;

pub use self::series::{FlatnessRule, SeriesUnit, SoakSeries};

use self::hours::{SoakPlan, SoakRun};
use self::journal::SoakJournal;
use super::log_lines::LogLines;
use super::runs::{Machines, TRACE, number, process};
use super::trace::Trace;

/// The speed of the wall clocks. An hour has 80 seconds of heartbeats, which is room for a fault and the recovery from it.
pub const PACE: u64 = 45;

const HOURS: &str = "OTTLA_SOAK_HOURS";
const OTHER_PACE: &str = "OTTLA_SOAK_PACE";
const LEAK: &str = "OTTLA_SOAK_LEAK";
/// The variable that replaces each week of the rule by an hour.
const MINIATURE: &str = "OTTLA_SOAK_MINIATURE";

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// The real time in which an hour must end.
const HOUR_TIME_MAX: Duration = Duration::from_secs(600);

/// The beginning of each line about a broken promise.
const FINDING: &str = "broken: ";

/// Whether this process was started for a soak.
pub(super) fn is_asked() -> bool {
    number(HOURS).is_some()
}

/// Runs the soak in this process. It prints its series at the end, also after a panic.
pub(super) fn run_here(seed: u64) {
    ottla_simulated_system::seed(seed);
    let is_miniature = number(MINIATURE).is_some();
    let plan = SoakPlan {
        hours: number(HOURS).expect("a soak was asked for"),
        pace: number(OTHER_PACE).unwrap_or(PACE),
        has_leak: number(LEAK).is_some(),
        is_miniature,
    };
    let rule = if is_miniature { FlatnessRule::MINIATURE } else { FlatnessRule::TWO_WEEKS };
    let journal = SoakJournal::new(rule);
    let file = std::env::var_os(TRACE);
    let log = Trace::new(file.map(|path| File::create(path).expect("the log can be written")));
    tracing::subscriber::set_global_default(LogLines(log.clone())).expect("nobody else logs");
    let watched = journal.clone();
    drop(thread::spawn(move || end_stalled_run(&watched)));
    let last_journal = journal.clone();
    let last_log = log.clone();
    std::panic::set_hook(Box::new(move |panic| {
        last_log.flush();
        println!("{FINDING}{}", panic.to_string().replace('\n', " "));
        last_journal.print_tables();
        std::process::exit(101);
    }));
    if let Err(violation) = SoakRun::start(seed, plan, &journal, &log).and_then(SoakRun::live) {
        journal.report("the run", violation);
    }
    log.flush();
    journal.print_tables();
    if !journal.print_verdict() {
        std::process::exit(101);
    }
}

/// A task that never waits keeps the simulated time from advancing.
fn end_stalled_run(journal: &SoakJournal) {
    loop {
        let hour = journal.hour();
        #[expect(clippy::disallowed_methods, reason = "the real time counts")]
        thread::sleep(HOUR_TIME_MAX);
        assert!(journal.hour() > hour, "L1: hour {hour} has no end after {HOUR_TIME_MAX:?}");
    }
}

fn soak_process(hours: u64) -> Command {
    let mut command = process(Machines::Cluster, number("OTTLA_SIM_SEED").unwrap_or(1));
    command.env(HOURS, hours.to_string());
    command
}

/// Runs a soak of the hours that the variable names, and shows its output. Without the variable it does nothing.
#[track_caller]
pub fn assert_cluster_stays_flat() {
    let Some(hours) = number(HOURS) else { return };
    let status = soak_process(hours).status().expect("this program can be started again");
    assert!(status.success(), "the soak has failed; see its last lines");
}

/// Runs the first hours of a soak with a planted leak, and returns its findings. Retention has not begun, so they also
/// name series that merely fill.
pub fn findings_of_leaking_miniature() -> Vec<String> {
    let mut command = soak_process(FlatnessRule::MINIATURE.warm_up_hours + 2);
    let output = command.env(MINIATURE, "1").env(LEAK, "1").output();
    let output = output.expect("this program can be started again");
    let text = String::from_utf8_lossy(&output.stdout);
    println!("{text}{}", String::from_utf8_lossy(&output.stderr));
    text.lines().filter_map(|line| line.strip_prefix(FINDING)).map(str::to_owned).collect()
}

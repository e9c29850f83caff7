//! Several group coordinators over one control plane, with consumers, from one seed.
//!
//! # Real and simulated parts
//!
//! Real: the coordinators with their tasks, the state machine. Simulated: time, which jumps to the next
//! timer; the network between each broker and the control plane, which loses, doubles and delays
//! commands; each broker's view of the cluster, which lags behind; the consumers, those of the
//! classic protocol (`consumer`) and those of the newer one (`modern`).
//!
//! # Events
//!
//! Brokers leave and return, register anew, and learn of all that late, each at its own time. So two of
//! them often believe to coordinate the same group. Commands of timed-out calls arrive seconds later.
//! Then all faults end, and every group must come to rest at its coordinator.
//!
//! # Checks
//!
//! The checker (`checker`) sees every command that the state machine applied and every response to a
//! consumer. Defects of the fence (`defects`) show that it finds what it looks for.
//!
//! # A process for each run
//!
//! tokio draws the order in which it wakes tasks from the system. A run is therefore a process of its
//! own, as in the simulation of whole nodes, and a seed always gives the same one.
//!
//! `OTTLA_SIM_SEED=n` runs one seed, `OTTLA_SIM_SEEDS=n` runs more.

#![allow(clippy::print_stdout, reason = "the caller reads the seeds and the findings")]
#![allow(clippy::unwrap_used, reason = "a panic fails the run")]

mod brokers;
mod checker;
mod consumer;
mod control_plane;
mod defects;
mod modern;
mod world;

use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

use defects::Defect;

/// The variable that makes a process run a seed.
const RUN: &str = "OTTLA_SIM_RUN";
/// The variable that plants a defect, by its place in [`Defect::ALL`].
const DEFECT: &str = "OTTLA_SIM_DEFECT";

/// Seeds of a plain test run.
const SEEDS: u64 = 40;
/// Seeds in which each defect must show.
const SEEDS_FOR_A_DEFECT: u64 = 40;
/// Each promise is evaluated at least this often in a plain run, and each danger met.
const EVENTS_MIN: u64 = 100;

/// Locks a mutex and ignores poisoning: a run ends with its first panic.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect("a number"))
}

/// Runs one seed. The other tests start it in a process of its own.
#[test]
#[ignore = "run by the others, in a process of its own"]
fn run_of_one_seed() {
    let Some(seed) = number(RUN) else { return };
    drop(std::thread::spawn(move || ottla_sim::nodes::runs::end_late_run(seed)));
    ottla_simulated_system::seed(seed);
    let defect = number(DEFECT).map(|at| Defect::ALL[at as usize]);
    match world::run(seed, defect) {
        Ok(report) => println!("{report}"),
        Err(violation) => println!("{violation}"),
    }
}

/// Runs a seed in a process of its own. Returns its report, or the first broken promise.
fn run(seed: u64, defect: Option<usize>) -> Result<String, String> {
    let own = std::env::current_exe().expect("this program has a path");
    let mut command = Command::new(own);
    command.args(["groups::run_of_one_seed", "--exact", "--ignored", "--nocapture"]);
    command.env(RUN, seed.to_string());
    command.envs(defect.map(|at| (DEFECT, at.to_string())));
    let output = command.output().expect("this program can be started again");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let line = |begin| stdout.lines().find(|line| line.starts_with(begin)).map(str::to_owned);
    match (line(checker::REPORT), line(checker::VIOLATION)) {
        (Some(report), None) => Ok(report),
        (None, Some(violation)) => Err(violation),
        _ => panic!("seed {seed}:\n{stdout}\n{}", String::from_utf8_lossy(&output.stderr)),
    }
}

#[test]
fn a_group_has_one_coordinator_whatever_the_brokers_believe() {
    if let Some(seed) = number("OTTLA_SIM_SEED") {
        return println!("{}", run(seed, None).unwrap());
    }
    let mut totals = vec![0; checker::COUNTS];
    for seed in 0..number("OTTLA_SIM_SEEDS").unwrap_or(SEEDS) {
        let report = run(seed, None).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        let counts = report.split_whitespace().filter_map(|word| word.parse::<u64>().ok());
        totals.iter_mut().zip(counts).for_each(|(total, count)| *total += count);
    }
    println!("{totals:?}");
    assert!(totals.iter().all(|total| *total >= EVENTS_MIN), "{totals:?}");
}

#[test]
fn a_seed_gives_the_same_run_every_time() {
    for seed in 0..3 {
        assert_eq!(run(seed, None), run(seed, None), "seed {seed}");
    }
}

#[test]
fn planted_defects_are_found() {
    for (at, defect) in Defect::ALL.iter().enumerate() {
        let found =
            (0..SEEDS_FOR_A_DEFECT).find_map(|seed| Some((seed, run(seed, Some(at)).err()?)));
        println!("{defect:?}: {found:?}");
        assert!(found.is_some(), "no seed finds {defect:?}");
    }
}

//! Several group coordinators over one control plane, with consumers, from one seed.
//!
//! # Real and simulated parts
//!
//! Real: the coordinators with their tasks, the state machine. Simulated: time, which jumps to the next
//! timer; the network between each broker and the control plane, which loses, doubles and delays
//! commands; each broker's view of the cluster, which lags behind; the consumers, those of the
//! classic protocol (`consumer`) and those of the newer one (`modern`). A second scenario has the threads of
//! Streams applications (`streams`), which also lose responses and stall.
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
//! consumer. Planted defects (`defects`) show that it finds what it looks for.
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
mod streams;
mod world;

use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

use defects::Defect;
use world::GroupScenario::{self, Consumers, Streams};

/// The variable that makes a process run a seed.
const RUN: &str = "OTTLA_SIM_RUN";
/// The variable that plants a defect, by its place in [`Defect::ALL`].
const DEFECT: &str = "OTTLA_SIM_DEFECT";
/// The variable that selects the scenario with Streams groups.
const WITH_STREAMS: &str = "OTTLA_SIM_STREAMS";

/// Seeds of a plain test run.
const SEEDS: u64 = 40;
const STREAMS_SEEDS: u64 = 8;
/// Seeds in which each defect must show.
const SEEDS_FOR_A_DEFECT: u64 = 40;
/// Each promise is evaluated at least this often in a plain run, and each danger met.
const EVENTS_MIN: u64 = 100;
const STREAMS_EVENTS_MIN: u64 = 20;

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
    let scenario = if number(WITH_STREAMS).is_some() { Streams } else { Consumers };
    match world::run(scenario, seed, defect) {
        Ok(report) => println!("{report}"),
        Err(violation) => println!("{violation}"),
    }
}

/// Runs a seed in a process of its own. Returns its report, or the first broken promise.
fn run(scenario: GroupScenario, seed: u64, defect: Option<Defect>) -> Result<String, String> {
    let own = std::env::current_exe().expect("this program has a path");
    let mut command = Command::new(own);
    command.args(["groups::run_of_one_seed", "--exact", "--ignored", "--nocapture"]);
    command.env(RUN, seed.to_string());
    command.envs(defect.map(|defect| (DEFECT, (defect as usize).to_string())));
    command.envs((scenario == Streams).then_some((WITH_STREAMS, "1")));
    let output = command.output().expect("this program can be started again");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let line = |begin| stdout.lines().find(|line| line.starts_with(begin)).map(str::to_owned);
    match (line(checker::REPORT), line(checker::VIOLATION)) {
        (Some(report), None) => Ok(report),
        (None, Some(violation)) => Err(violation),
        _ => panic!("seed {seed}:\n{stdout}\n{}", String::from_utf8_lossy(&output.stderr)),
    }
}

/// Runs seeds without a defect. The first `counts` numbers of their reports must add up to `events_min` each.
fn run_seeds(scenario: GroupScenario, seeds: u64, counts: usize, events_min: u64) {
    if let Some(seed) = number("OTTLA_SIM_SEED") {
        return println!("{}", run(scenario, seed, None).unwrap());
    }
    let mut totals = vec![0; counts];
    for seed in 0..number("OTTLA_SIM_SEEDS").unwrap_or(seeds) {
        let report = run(scenario, seed, None)
            .unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        let counts = report.split_whitespace().filter_map(|word| word.parse::<u64>().ok());
        totals.iter_mut().zip(counts).for_each(|(total, count)| *total += count);
    }
    println!("{totals:?}");
    assert!(totals.iter().all(|total| *total >= events_min), "{totals:?}");
}

/// Runs seeds with a defect until one breaks a promise whose text has `words`.
fn find(scenario: GroupScenario, defect: Defect, words: &str) {
    let broken = |seed| Some((seed, run(scenario, seed, Some(defect)).err()?));
    let found =
        (0..SEEDS_FOR_A_DEFECT).filter_map(broken).find(|(_, violation)| violation.contains(words));
    println!("{defect:?}: {found:?}");
    assert!(found.is_some(), "no seed finds {defect:?}");
}

#[test]
fn a_group_has_one_coordinator_whatever_the_brokers_believe() {
    run_seeds(Consumers, SEEDS, checker::COUNTS - 1, EVENTS_MIN);
}

#[test]
fn a_group_of_streams_has_each_task_active_in_at_most_one_member() {
    run_seeds(Streams, STREAMS_SEEDS, checker::COUNTS, STREAMS_EVENTS_MIN);
}

#[test]
fn a_seed_gives_the_same_run_every_time() {
    for (scenario, seed) in [(Consumers, 0), (Consumers, 1), (Consumers, 2), (Streams, 0)] {
        assert_eq!(run(scenario, seed, None), run(scenario, seed, None), "seed {seed}");
    }
}

#[test]
fn planted_defects_are_found() {
    for defect in Defect::ALL.into_iter().filter(|defect| *defect != Defect::MembersNotLoaded) {
        find(Consumers, defect, checker::VIOLATION);
    }
}

#[test]
fn a_task_that_is_active_twice_is_found() {
    find(Streams, Defect::MembersNotLoaded, "G2");
}

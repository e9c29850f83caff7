//! Runs of seeds, each in a process of its own.
//!
//! `OTTLA_SIM_SEED=n` runs one seed, and a variable of each kind of machines says how many are run.
//! `OTTLA_SIM_MINUTES=n` simulates n minutes with faults in each, and `OTTLA_SIM_BEGIN=n` only the first n
//! seconds. `OTTLA_SIM_DEFECT=n` searches for one planted defect instead of all.
//! `OTTLA_SIM_TRACE=file` writes the trace of one seed to a file. `long_run` and `scenarios` have more variables.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the caller reads the seeds and the findings"
)]

use std::fs::File;
use std::ops::Range;
use std::process::Command;
use std::thread;
use std::time::Duration;

use super::counts::Report;
use super::defects::Defect;
use super::failures::Failure;
use super::life_events::LifeEvent;
use super::log_lines::LogLines;
use super::scenarios::{self, SCENARIO};
use super::trace::Trace;
use super::world::World;
use crate::protocol::checker::Violation;

/// The variable that makes a process run a seed.
const RUN: &str = "OTTLA_SIM_RUN";
/// The variable with the time with faults, in minutes.
pub(super) const MINUTES: &str = "OTTLA_SIM_MINUTES";
/// The variable that plants a defect, by its place in the list of its world.
const DEFECT: &str = "OTTLA_SIM_DEFECT";
/// The variable that lets single parts fail instead: from this place in [`Failure::ALL`] on, three of them at most.
const FAILURES: &str = "OTTLA_SIM_FAILURES";
/// The variable that puts a broker into a crash loop instead.
const CRASH_LOOP: &str = "OTTLA_SIM_CRASH_LOOP";
/// The variable that lets one event happen instead, by its place in [`LifeEvent::ALL`].
const LIFE_EVENT: &str = "OTTLA_SIM_LIFE_EVENT";
/// The variable that names the file for the trace.
pub(super) const TRACE: &str = "OTTLA_SIM_TRACE";
/// The variable that ends a run after some seconds, before everything comes to rest.
const BEGIN: &str = "OTTLA_SIM_BEGIN";
/// The variable that makes such a run stand still in real time now and then.
const PAUSES: &str = "OTTLA_SIM_PAUSES";
/// The longest run, in real time. A task that never waits keeps the simulated time from advancing.
const RUN_TIME_MAX: Duration = Duration::from_secs(3_600);

/// The machines of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Machines {
    /// One node with all roles.
    One,
    /// Controllers and brokers in three zones.
    Cluster,
}

impl Machines {
    /// The time with faults: a cluster needs ten times as long to simulate.
    fn usual_ms(self) -> u64 {
        match self {
            Self::One => 60_000,
            Self::Cluster => 25_000,
        }
    }

    /// The test of the calling program that calls [`run_here`] with these machines.
    fn entry_point(self) -> &'static str {
        match self {
            Self::One => "node::run_of_one_seed",
            Self::Cluster => "clusters::run_of_one_seed",
        }
    }
}

fn first_failures(first: usize) -> &'static [Failure] {
    let failures = &Failure::ALL[first..];
    &failures[..failures.len().min(3)]
}

/// The number in a variable.
pub(super) fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect("a number"))
}

/// Runs the seed of this process, when another one has started it for that.
pub fn run_here(machines: Machines) {
    let Some(seed) = number(RUN) else { return };
    if super::soak::is_asked() {
        return super::soak::run_here(seed);
    }
    drop(thread::spawn(move || end_late_run(seed)));
    ottla_simulated_system::seed(seed);
    let file = std::env::var_os(TRACE);
    let trace = Trace::new(file.map(|path| File::create(path).expect("the trace can be written")));
    // Tasks of clients check promises too. Nobody waits for a task that panics.
    let last_lines = trace.clone();
    std::panic::set_hook(Box::new(move |panic| {
        last_lines.flush();
        eprintln!("seed {seed}: {}", panic.to_string().replace('\n', " "));
        std::process::exit(101);
    }));
    tracing::subscriber::set_global_default(LogLines(trace.clone())).expect("nobody else logs");
    let ended = match std::env::var(SCENARIO) {
        Ok(name) => scenarios::run_here(&name, seed, trace.clone()),
        Err(_) if super::wide::is_asked() => super::wide::run_here(seed, trace.clone()),
        Err(_) => run_world(machines, seed, trace.clone()),
    };
    trace.flush();
    match ended {
        Ok(report) => println!("seed {seed}: {report}"),
        Err(broken) => panic!("{broken}"),
    }
}

/// Runs a world that a seed draws, as the variables say.
fn run_world(machines: Machines, seed: u64, trace: Trace) -> Result<Report, Violation> {
    let defect = number(DEFECT).map(|at| Defect::of(machines)[at as usize]);
    let event = number(LIFE_EVENT).map(|at| LifeEvent::ALL[at as usize]);
    let ms = number(MINUTES).map_or(machines.usual_ms(), |minutes| minutes * 60_000);
    let world = World::new(seed, machines, trace, defect, ms);
    if let Some(seconds) = number(BEGIN) {
        world.run_begin(seconds * 1_000, number(PAUSES).is_some())
    } else if let Some(first) = number(FAILURES) {
        world.run_failures(first_failures(first as usize))
    } else if let Some(event) = event.or(defect.and_then(Defect::event)) {
        world.run_life_event(event)
    } else if number(CRASH_LOOP).is_some() {
        world.run_crash_loop()
    } else {
        world.run(ms)
    }
}

/// Ends the process when its run takes too long.
pub fn end_late_run(seed: u64) {
    #[expect(clippy::disallowed_methods, reason = "the real time counts")]
    thread::sleep(RUN_TIME_MAX);
    eprintln!("seed {seed}: L1: no end after {RUN_TIME_MAX:?}");
    std::process::exit(101);
}

/// The command of a process that runs a seed.
pub(super) fn process(machines: Machines, seed: u64) -> Command {
    let own = std::env::current_exe().expect("this program has a path");
    let mut command = Command::new(own);
    // With one thread, as on one core, the test's name would stand in front of its result line.
    command.args([
        machines.entry_point(),
        "--exact",
        "--ignored",
        "--nocapture",
        "--test-threads=2",
    ]);
    command.env(RUN, seed.to_string()).env_remove(DEFECT).env_remove(SCENARIO);
    // Each start of a node would read all authorities of the machine: a quarter of a run's time.
    let one = concat!(env!("CARGO_MANIFEST_DIR"), "/../../client/src/files/samples/plain.pem");
    command.env("SSL_CERT_FILE", one).env_remove("SSL_CERT_DIR").env_remove("AWS_CA_BUNDLE");
    command
}

/// Runs a process of a seed.
///
/// # Errors
/// The broken promise, or the output of a process without one.
pub(super) fn report_of(mut command: Command) -> Result<Report, String> {
    let output = command.output().map_err(|error| error.to_string())?;
    let [stdout, stderr] =
        [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    let result = |text: &str| {
        let line = text.lines().find(|line| line.starts_with("seed"))?;
        Some(line.split_once(": ")?.1.to_owned())
    };
    if !output.status.success() {
        return Err(result(&stderr).unwrap_or_else(|| format!("{}: {stderr}", output.status)));
    }
    let report = result(&stdout).and_then(|line| Report::parse(&line));
    report.ok_or_else(|| format!("no result: {stdout}"))
}

/// Runs a process of a seed and returns the line that it prints.
fn run(seed: u64, mut command: Command) -> String {
    let output = command.output().expect("this program can be started again");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "seed {seed}:\n{stdout}\n{stderr}");
    stdout.lines().filter(|line| line.starts_with("seed")).collect()
}

/// Runs the seed that is asked for, or as many as the variable says.
pub fn run_seeds(machines: Machines, variable: &str, usual: Range<u64>) {
    let seeds = match number("OTTLA_SIM_SEED") {
        Some(seed) => seed..seed + 1,
        None => number(variable).map_or(usual, |count| 0..count),
    };
    seeds.for_each(|seed| println!("{}", run(seed, process(machines, seed))));
}

/// Lets three parts of a cluster fail, one after another. `first` is the place of the first failure.
pub fn run_failures(first: usize, usual_seed: u64) {
    let seed = number("OTTLA_SIM_SEED").unwrap_or(usual_seed);
    let mut command = process(Machines::Cluster, seed);
    command.env(FAILURES, first.to_string());
    println!("{}", run(seed, command));
}

/// Lets each of the long events happen to a cluster of its own.
pub fn run_life_events(usual_seed: u64) {
    let seed = number("OTTLA_SIM_SEED").unwrap_or(usual_seed);
    for (at, event) in LifeEvent::ALL.iter().enumerate() {
        let mut command = process(Machines::Cluster, seed);
        command.env(LIFE_EVENT, at.to_string());
        println!("{event:?}: {}", run(seed, command));
    }
}

/// Kills a broker of a cluster again and again.
pub fn run_crash_loop(usual_seed: u64) {
    let seed = number("OTTLA_SIM_SEED").unwrap_or(usual_seed);
    let mut command = process(Machines::Cluster, seed);
    command.env(CRASH_LOOP, "1");
    println!("{}", run(seed, command));
}

/// Runs the first seconds of a seed twice, once with pauses in real time, and compares the traces line by
/// line.
#[track_caller]
pub fn assert_same_traces(machines: Machines, seed: u64, seconds: u64) {
    let folder = tempfile::tempdir().expect("there is room for a trace");
    let traces = ["fast", "slow"].map(|name| {
        let path = folder.path().join(name);
        let mut command = process(machines, seed);
        command.env(TRACE, &path).env(BEGIN, seconds.to_string());
        if name == "slow" {
            command.env(PAUSES, "1");
        }
        run(seed, command);
        std::fs::read_to_string(path).expect("the run wrote its trace")
    });
    let lines = traces[0].lines().zip(traces[1].lines());
    if let Some((at, (first, second))) = lines.enumerate().find(|(_, (a, b))| a != b) {
        panic!("line {} is once\n{first}\nand once\n{second}", at + 1);
    }
    assert_eq!(traces[0].len(), traces[1].len());
}

/// A late seed that finds a defect. Trying it first saves runs; when a change shifts it, the search only takes longer.
fn likely_seed(machines: Machines, defect: Defect) -> Option<u64> {
    match (machines, defect) {
        (Machines::Cluster, Defect::DeletionNotShown) => Some(3),
        (Machines::Cluster, Defect::ProducerIdsAssignedTwice) => Some(5),
        (Machines::Cluster, Defect::DelayFromProposal) => Some(11),
        _ => None,
    }
}

/// Finds every planted defect, or the one that is asked for.
#[track_caller]
pub fn assert_defects_are_found(machines: Machines, seeds: Range<u64>) {
    let defects = Defect::of(machines);
    let asked = match std::env::var(DEFECT).as_deref() {
        Ok("all") | Err(_) => None,
        Ok(_) => number(DEFECT),
    };
    for (at, defect) in (0..).zip(defects) {
        if asked.is_some_and(|asked| asked != at) {
            continue;
        }
        let finds = |seed: &u64| {
            let output = process(machines, *seed).env(DEFECT, at.to_string()).output();
            let output = output.expect("this program can be started again");
            let stderr = String::from_utf8_lossy(&output.stderr);
            stderr
                .lines()
                .filter(|line| line.starts_with("seed"))
                .for_each(|line| println!("{line}"));
            !output.status.success()
        };
        let likely = likely_seed(machines, *defect);
        let others = seeds.clone().filter(|seed| Some(*seed) != likely);
        let found = likely.into_iter().chain(others).find(finds);
        println!("{defect:?}: found by seed {found:?}");
        assert!(found.is_some(), "no seed finds {defect:?}");
    }
}

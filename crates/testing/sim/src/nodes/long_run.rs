//! A long run: one cluster after another on each core, until enough time was simulated or has passed.
//!
//! `OTTLA_SIM_FOR=10` simulates ten hours of clusters, `OTTLA_SIM_FOR=10m` takes ten minutes. The first seed
//! is `OTTLA_SIM_SEED`, or else drawn. A failure is printed with its seed and ends nothing: the rest of the
//! seeds still run.
//!
//! Each seed also runs one of the directed `scenarios`, which have the mistakes that end a cluster's history.

#![allow(clippy::print_stdout, reason = "the caller reads the seeds and the findings")]

use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use ottla_env::{Clock, Random};

use super::counts::Report;
use super::lock;
use super::runs::{MINUTES, Machines, number, process, report_of};
use super::scenarios;

/// The time with faults in each run, in minutes. Founding a cluster and coming to rest take about two more.
const RUN_MINUTES: u64 = 10;
const HOUR_MS: u64 = 3_600_000;

/// The end of a long run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// After so much simulated time, of all clusters together.
    SimulatedMs(u64),
    /// At this time of the real clock.
    AtMs(i64),
}

/// The state that the workers share.
struct Progress {
    next_seed: u64,
    finished: u64,
    total: Report,
    failures: Vec<String>,
}

fn end(text: &str) -> End {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let count: f64 = digits.parse().expect("10 hours of clusters, or 90s, 10m, 1h of time");
    let unit = match &text[digits.len()..] {
        "" => return End::SimulatedMs((count * HOUR_MS as f64) as u64),
        "s" => 1,
        "m" => 60,
        "h" => 3_600,
        unit => panic!("{unit:?} is no unit (90s, 10m, 1h)"),
    };
    let time = Duration::from_secs(unit).mul_f64(count);
    End::AtMs(Clock::system().now().0 + time.as_millis() as i64)
}

impl Progress {
    fn is_over(&self, end: End) -> bool {
        match end {
            End::SimulatedMs(ms) => self.total.simulated_ms() >= ms,
            End::AtMs(time) => Clock::system().now().0 >= time,
        }
    }

    /// Adds the result of a seed.
    fn add(&mut self, seed: u64, result: Result<Report, String>) {
        self.finished += 1;
        match result {
            Ok(report) => {
                println!("seed {seed}: {} min, no failure", report.simulated_ms() / 60_000);
                self.total.add_all(&report);
            }
            Err(failure) => {
                println!("seed {seed}: FAILED: {failure}");
                self.failures.push(format!("seed {seed}: {failure}"));
            }
        }
    }
}

/// Runs clusters for as long as the variable says. Without it there is nothing to do.
#[track_caller]
pub fn run_for_long() {
    let Ok(text) = std::env::var("OTTLA_SIM_FOR") else { return };
    let end = end(&text);
    let minutes = number(MINUTES).unwrap_or(RUN_MINUTES);
    let first = number("OTTLA_SIM_SEED").unwrap_or_else(|| Random::system().below(1 << 32));
    let cores = thread::available_parallelism().map_or(1, usize::from);
    println!("from seed {first} on, {minutes} minutes with faults in each, {cores} at a time");
    let progress = Mutex::new(Progress {
        next_seed: first,
        finished: 0,
        total: Report::default(),
        failures: Vec::new(),
    });
    let work = || {
        loop {
            let seed = {
                let mut progress = lock(&progress);
                if progress.is_over(end) {
                    return;
                }
                progress.next_seed += 1;
                progress.next_seed - 1
            };
            let mut command = process(Machines::Cluster, seed);
            command.env(MINUTES, minutes.to_string());
            let result = report_of(command).and_then(|mut report| {
                report.add_all(&scenarios::run_one_of(seed)?);
                Ok(report)
            });
            lock(&progress).add(seed, result);
        }
    };
    thread::scope(|scope| (0..cores).for_each(|_| drop(scope.spawn(work))));
    let Progress { finished, total, failures, .. } = &*lock(&progress);
    let hours = total.simulated_ms() as f64 / HOUR_MS as f64;
    println!("\n{hours:.2} cluster-hours in {finished} runs, {} failures", failures.len());
    println!("events: {}\nchecks: {}", total.events, total.checks);
    assert!(
        failures.is_empty(),
        "repeat one with {MINUTES}={minutes} OTTLA_SIM_SEED=n:\n{}",
        failures.join("\n")
    );
}

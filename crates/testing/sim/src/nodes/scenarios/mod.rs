//! Directed scenarios: one for each rule against an operator's mistake or a half-broken node, and for what clients see.
//!
//! A scenario takes about a minute of a small cluster, and draws no faults. It must pass as it is. With each planted
//! defect it must break the promise that its row names, at the first seed.
//!
//! A long run also runs them with its own seeds.
//!
//! `OTTLA_SIM_SCENARIO=name` selects one, and `OTTLA_SIM_SEED=n` another seed. `OTTLA_SIM_TRACE=file` writes the
//! trace without the defect to that file, and the one with it to `file.defect`. Further defects add their numbers.

#![allow(clippy::print_stdout, reason = "the caller reads the findings")]

mod appends;
mod balanced;
mod broken_links;
mod classes;
mod client_view;
mod clocks;
mod copies;
mod events;
mod growth;
mod guests;
mod half_broken;
mod identities;
mod inline;
mod jobs;
mod journal_rate;
mod journals;
mod late_requests;
mod links;
mod list_edits;
mod merges;
mod namespaces;
mod observer;
mod outages;
mod outbox;
mod pipelines;
mod restores;
mod rights;
mod rule_defect;
mod schemas;
mod share;
mod slow_brokers;
mod spare_ids;
mod stale_changes;
mod step_engines;
mod steps;
mod stores;
pub(super) mod tables;
mod transaction_defects;
mod transactions;
mod zone_cache;

use std::process::Command;

pub(super) use clocks::wrong_claim_date_ms;
pub(super) use merges::with_planner;
pub(super) use rule_defect::{BrokenRule, RuleDefect};

use super::counts::Report;
use super::layout::Layout;
use super::runs::{Machines, TRACE, number, process, report_of};
use super::trace::Trace;
use super::world::World;
use crate::protocol::checker::Violation;

/// The variable that selects a scenario by its name.
pub(super) const SCENARIO: &str = "OTTLA_SIM_SCENARIO";
/// The variable that plants a defect of the scenario, by its number from 1.
const PLANTED: &str = "OTTLA_SIM_PLANTED";
/// The variable whose value 0 leaves out the runs with planted defects.
const RUNS_DEFECTS: &str = "OTTLA_SIM_DEFECTS";

/// The subjects of the scenarios.
#[derive(Clone, Copy, Debug)]
pub enum Subject {
    /// Copies of volumes and buckets.
    Copies,
    /// Restores beside the old cluster, and from an archive that lacks something.
    Restores,
    /// Nodes that have lost a part of what they need.
    HalfBroken,
    /// Names, ids, settings and clocks.
    Identities,
    /// The leaders, replicas and records that clients see.
    ClientView,
    /// Users and ACLs.
    Rights,
    /// Clients behind load balancers.
    Balanced,
    /// The inline route.
    Inline,
    /// Flushes that are staged in journals.
    Journals,
    /// A high rate of such flushes. It takes much memory, so no long run has it.
    JournalRate,
    /// Producers that need more requests in flight.
    SpareIds,
    /// Transactions.
    Transactions,
    /// The merge of objects.
    Merges,
    /// The leader's metrics about the cluster.
    Observer,
    /// Share groups.
    Share,
    /// The time that a failed follower, zone or broker costs clients.
    Outages,
    /// Requests that their clients have given up.
    LateRequests,
    /// A store that is full or slow.
    Stores,
    /// Downtime, and wrong clocks.
    Clocks,
    /// Stored jobs.
    Jobs,
    /// The ids of schemas.
    Schemas,
    /// Partitions that grow with the load.
    Growth,
    /// The deletion of namespaces.
    Namespaces,
    /// Two clusters with a link.
    Links,
    /// Iceberg tables.
    Tables,
    /// The events of changes.
    Events,
    /// The move of old records to a storage class.
    Classes,
    /// The engine of a pipeline.
    Pipelines,
    /// Ordered appends.
    Appends,
    /// A stream engine on durable steps.
    StepEngines,
    /// The relay of an outbox table.
    Outbox,
    /// Simultaneous edits of a list config.
    ListEdits,
    /// Changes of topics at a broker with an old view.
    StaleChanges,
    /// Brokers that are throttled, or refuse their clients.
    SlowBrokers,
    /// Controllers that reach only some of the others.
    BrokenLinks,
    /// The bytes that the brokers of a zone exchange.
    ZoneCache,
}

struct Scenario {
    name: &'static str,
    layout: fn() -> Layout,
    run: fn(&mut World) -> Result<(), Violation>,
    /// Its defect, and the promise that finds it.
    defect: Option<(RuleDefect, &'static str)>,
}

impl Subject {
    const ALL: [Self; 35] = [
        Self::Copies,
        Self::Restores,
        Self::HalfBroken,
        Self::Identities,
        Self::ClientView,
        Self::Rights,
        Self::Balanced,
        Self::Inline,
        Self::SpareIds,
        Self::Transactions,
        Self::Merges,
        Self::Observer,
        Self::Share,
        Self::Outages,
        Self::LateRequests,
        Self::Stores,
        Self::Clocks,
        Self::Jobs,
        Self::Schemas,
        Self::Growth,
        Self::Namespaces,
        Self::Links,
        Self::Tables,
        Self::Events,
        Self::Classes,
        Self::Pipelines,
        Self::Appends,
        Self::StepEngines,
        Self::Outbox,
        Self::ListEdits,
        Self::StaleChanges,
        Self::SlowBrokers,
        Self::BrokenLinks,
        Self::ZoneCache,
        Self::Journals,
    ];

    fn scenarios(self) -> &'static [Scenario] {
        match self {
            Self::Copies => copies::SCENARIOS,
            Self::Restores => restores::SCENARIOS,
            Self::HalfBroken => half_broken::SCENARIOS,
            Self::Identities => identities::SCENARIOS,
            Self::ClientView => client_view::SCENARIOS,
            Self::Rights => rights::SCENARIOS,
            Self::Balanced => balanced::SCENARIOS,
            Self::Inline => inline::SCENARIOS,
            Self::Journals => journals::SCENARIOS,
            Self::JournalRate => journal_rate::SCENARIOS,
            Self::SpareIds => spare_ids::SCENARIOS,
            Self::Transactions => transactions::SCENARIOS,
            Self::Merges => merges::SCENARIOS,
            Self::Observer => observer::SCENARIOS,
            Self::Share => share::SCENARIOS,
            Self::Outages => outages::SCENARIOS,
            Self::LateRequests => late_requests::SCENARIOS,
            Self::Stores => stores::SCENARIOS,
            Self::Clocks => clocks::SCENARIOS,
            Self::Jobs => jobs::SCENARIOS,
            Self::Schemas => schemas::SCENARIOS,
            Self::Growth => growth::SCENARIOS,
            Self::Namespaces => namespaces::SCENARIOS,
            Self::Links => links::SCENARIOS,
            Self::Tables => tables::SCENARIOS,
            Self::Events => events::SCENARIOS,
            Self::Classes => classes::SCENARIOS,
            Self::Pipelines => pipelines::SCENARIOS,
            Self::Appends => appends::SCENARIOS,
            Self::StepEngines => step_engines::SCENARIOS,
            Self::Outbox => outbox::SCENARIOS,
            Self::ListEdits => list_edits::SCENARIOS,
            Self::StaleChanges => stale_changes::SCENARIOS,
            Self::SlowBrokers => slow_brokers::SCENARIOS,
            Self::BrokenLinks => broken_links::SCENARIOS,
            Self::ZoneCache => zone_cache::SCENARIOS,
        }
    }
}

fn all() -> impl Iterator<Item = &'static Scenario> {
    Subject::ALL.iter().flat_map(|subject| subject.scenarios())
}

fn named(name: &str) -> &'static Scenario {
    let mut known = all().chain(journal_rate::SCENARIOS);
    known.find(|scenario| scenario.name == name).expect("a scenario has this name")
}

/// Runs a scenario in this process.
pub(super) fn run_here(name: &str, seed: u64, trace: Trace) -> Result<Report, Violation> {
    let scenario = named(name);
    let defect = number(PLANTED).and_then(|number| scenario.defects().nth(number as usize - 1));
    let mut world = World::directed(seed, (scenario.layout)(), trace, defect.map(|at| at.0));
    (scenario.run)(&mut world)?;
    Ok(world.report())
}

/// Runs the scenario whose turn it is in a long run, with that run's seed and without a defect.
pub(super) fn run_one_of(seed: u64) -> Result<Report, String> {
    let scenario = all().nth((seed % all().count() as u64) as usize).expect("there are so many");
    report_of(scenario.process(seed))
        .map_err(|broken| format!("{SCENARIO}={}: {broken}", scenario.name))
}

impl Scenario {
    fn process(&self, seed: u64) -> Command {
        let mut command = process(Machines::Cluster, seed);
        command.env(SCENARIO, self.name);
        command
    }

    /// Its defects, each with the promise that finds it.
    fn defects(&self) -> impl Iterator<Item = (RuleDefect, &'static str)> {
        self.defect.into_iter().chain(links::further_defects(self.name).iter().copied())
    }

    /// Runs it without a defect and with each one, in processes of their own.
    fn check(&self, seed: u64) -> Result<(), String> {
        let report = report_of(self.process(seed))?;
        println!("{}: passes in {} ms", self.name, report.simulated_ms());
        if number(RUNS_DEFECTS) == Some(0) {
            return Ok(());
        }
        let mut failures = Vec::new();
        for (number, (defect, promise)) in (1_u32..).zip(self.defects()) {
            let mut planted = self.process(seed);
            planted.env(PLANTED, number.to_string());
            if let Ok(trace) = std::env::var(TRACE) {
                let suffix = if number == 1 { String::new() } else { number.to_string() };
                planted.env(TRACE, format!("{trace}.defect{suffix}"));
            }
            failures.extend(self.check_found(planted, defect, promise).err());
        }
        if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
    }

    fn check_found(
        &self,
        planted: Command,
        defect: RuleDefect,
        promise: &str,
    ) -> Result<(), String> {
        match report_of(planted) {
            Ok(_) => Err(format!("{defect:?} is not found")),
            Err(broken) if broken.contains(&format!(" {promise}: ")) => {
                println!("{}: {defect:?} is found: {broken}", self.name);
                Ok(())
            }
            Err(broken) => Err(format!("{defect:?} does not break {promise}, but: {broken}")),
        }
    }
}

/// Runs the scenarios of a subject. Each must pass, and must find its defect.
#[track_caller]
pub fn assert_rules_hold(subject: Subject) {
    let seed = number("OTTLA_SIM_SEED").unwrap_or(1);
    let asked = std::env::var(SCENARIO).ok().map(|name| named(&name).name);
    let scenarios = subject.scenarios().iter();
    let failures: Vec<_> = scenarios
        .filter(|scenario| asked.is_none_or(|name| name == scenario.name))
        .filter_map(|scenario| Some(format!("{}: {}", scenario.name, scenario.check(seed).err()?)))
        .collect();
    assert!(failures.is_empty(), "seed {seed}:\n{}", failures.join("\n"));
}

//! Many brokers, and a zone that restarts at once: see [`ottla_sim::nodes::wide`].

use ottla_sim::nodes::wide::{WidePhase, WidePlan, WideReport, WorkKind, WorkLevel};

/// The calls at the leader for each broker, in the busiest second. No bound here depends on the size of the cluster.
const LEADER_CALLS_MAX: u64 = 15;
/// The commands without records for each broker, in a restart of a zone.
const OTHER_COMMANDS_MAX: u64 = 10;
/// The connections at one controller for each broker.
const CONTROLLER_CONNECTIONS_MAX: u64 = 6;

fn run(zone_brokers: usize, has_defect: bool) -> WideReport {
    WidePlan { zone_brokers, awaits_merge: false, has_defect }.run().expect("every promise holds")
}

fn leader_calls(report: &WideReport, phase: WidePhase) -> u64 {
    report.peak(phase, WorkKind::LeaderCalls) / report.brokers
}

/// The run itself checks the invariants, and the progress of every client.
fn assert_zone_restarts(zone_brokers: usize) {
    let report = run(zone_brokers, false);
    assert!(!report.has_event("start given up"));
    for phase in [WidePhase::Kill, WidePhase::Stop] {
        assert_eq!(report.count(phase, "brokers that write again"), zone_brokers as u64);
        assert!(leader_calls(&report, phase) <= LEADER_CALLS_MAX);
        let commands = report.total(phase, WorkKind::OtherCommands);
        assert!(commands <= OTHER_COMMANDS_MAX * report.brokers);
        let connections = report.level(phase, WorkLevel::ControllerConnections);
        assert!(connections <= CONTROLLER_CONNECTIONS_MAX * report.brokers);
    }
}

#[test]
fn a_zone_restarts_at_once() {
    assert_zone_restarts(5);
}

#[test]
#[ignore = "make wide"]
fn a_zone_of_a_hundred_brokers_restarts_at_once() {
    assert_zone_restarts(100);
}

#[test]
#[ignore = "make wide"]
fn work_that_grows_with_the_square_of_the_brokers_is_found() {
    assert!(leader_calls(&run(20, true), WidePhase::Kill) > LEADER_CALLS_MAX);
}

//! The findings for given facts.

use std::time::Duration;

use ottla_telemetry::{ActiveFault, FaultKind};

use super::*;
use crate::limits::MISSING_ENTRIES_MAX;
use crate::{BrokerReport, ClusterReport, ControllerReport};

fn address(node: i32) -> String {
    format!("n{node}:9093")
}

/// A healthy cluster: controllers 1 to 3, and brokers 11 and 12, which are compactors too.
fn healthy() -> ClusterFacts {
    let controller = |node: i32| ControllerReport {
        node: Some(node),
        raft_id: format!("10{node}"),
        address: address(node),
        role: if node == 1 { "leader" } else { "voter" }.to_owned(),
        missing_entries: Some(0),
    };
    let broker = |node| BrokerReport {
        node,
        zone: String::new(),
        endpoints: vec![format!("n{node}:9092")],
        address: address(node),
        version: String::new(),
        state: "serving".to_owned(),
    };
    let answer = |node| {
        let roles = if node < 10 { &["controller"][..] } else { &["broker", "compactor"] };
        let report = NodeReport {
            node,
            roles: roles.iter().map(|&role| role.to_owned()).collect(),
            faults: Vec::new(),
            settings: [("a.b".to_owned(), "7d".to_owned())].into(),
            ..NodeReport::default()
        };
        (address(node), NodeAnswer::Report(report))
    };
    let (controllers, brokers) = ([1, 2, 3].map(controller).into(), [11, 12].map(broker).into());
    ClusterFacts {
        known_controllers: [1, 2, 3].map(address).into(),
        answers: [1, 2, 3, 11, 12].map(answer).into(),
        ..ClusterReport { cluster: String::new(), term: 1, controllers, brokers }.into()
    }
}

fn leader(facts: &mut ClusterFacts) -> &mut LeaderFacts {
    facts.leader.as_mut().unwrap()
}

fn report(facts: &mut ClusterFacts, node: i32) -> &mut NodeReport {
    let Some(NodeAnswer::Report(report)) = facts.answers.get_mut(&address(node)) else { panic!() };
    report
}

fn silence(facts: &mut ClusterFacts, node: i32) {
    facts.answers.insert(address(node), NodeAnswer::Silent("refused".to_owned()));
}

#[track_caller]
fn check(facts: &ClusterFacts, expected: &[&str]) {
    let found = findings(facts);
    assert!(found.iter().all(|finding| !finding.remedy.is_empty()), "{found:?}");
    let lines: Vec<_> = found.iter().map(|one| format!("{}: {}", one.id, one.message)).collect();
    assert_eq!(lines, expected);
}

#[test]
fn nodes_of_an_earlier_release_and_retired_addresses_are_no_problem() {
    let mut facts = healthy();
    check(&facts, &[]);
    facts.known_controllers.push(address(4));
    silence(&mut facts, 4);
    report(&mut facts, 11).roles.pop();
    facts.answers.insert(address(12), NodeAnswer::EarlierRelease);
    check(&facts, &[]);
    check(&leader(&mut facts).cluster.clone().into(), &[]);
}

#[test]
fn a_silent_voter_and_a_lack_of_brokers_are_problems() {
    let mut facts = healthy();
    silence(&mut facts, 3);
    leader(&mut facts).cluster.controllers[2].missing_entries = None;
    check(&facts, &["controller_silent: controller 3 at n3:9093 does not answer"]);
    let mut facts = healthy();
    let cluster = &mut leader(&mut facts).cluster;
    cluster.controllers[2].missing_entries = Some(MISSING_ENTRIES_MAX + 1);
    cluster.brokers[0].state = "draining".to_owned();
    // A compactor is registered like a broker.
    cluster.brokers[1].endpoints.clear();
    let behind = "controller_behind: controller 3 at n3:9093 lacks 10001 entries";
    check(&facts, &[behind, "no_broker: no broker serves clients"]);
}

#[test]
fn a_learner_and_a_removed_controller_that_runs_do_not_vote() {
    let mut facts = healthy();
    let fewer = "controller_not_voting: fewer voters (2) than controllers: controller 3 at n3:9093";
    leader(&mut facts).cluster.controllers[2].role = "learner".to_owned();
    check(&facts, &[&format!("{fewer} is a learner")]);
    assert_eq!(findings(&facts)[0].remedy, "run `ottla quorum promote 103`");
    leader(&mut facts).cluster.controllers.pop();
    check(&facts, &[&format!("{fewer} is no member")]);
}

#[test]
fn without_a_leader_the_silent_controllers_are_named() {
    let mut facts = ClusterFacts { leader: Err("an election".to_owned()), ..healthy() };
    check(&facts, &["no_quorum: no leader answers: an election"]);
    silence(&mut facts, 2);
    silence(&mut facts, 3);
    let expected = [
        "no_quorum: no leader answers, and 2 of 3 controllers are silent",
        "controller_silent: the controller at n2:9093 does not answer",
        "controller_silent: the controller at n3:9093 does not answer",
    ];
    check(&facts, &expected);
}

#[test]
fn a_registered_node_must_answer_at_its_address() {
    let mut facts = healthy();
    silence(&mut facts, 11);
    report(&mut facts, 12).node = 13;
    let expected = [
        "node_silent: node 11 at n11:9093 does not answer: refused",
        "node_silent: node 12 at n12:9093 does not answer: node 13 answers there",
    ];
    check(&facts, &expected);
}

#[test]
fn a_vanished_broker_no_compactor_and_a_paused_job_are_problems() {
    let mut facts = healthy();
    report(&mut facts, 11).roles.pop();
    let known = leader(&mut facts);
    known.vanished.extend(known.cluster.brokers.pop());
    known.paused_jobs.push("sweep");
    let expected = [
        "broker_vanished: broker 12 at n12:9093 vanished without leaving",
        "no_compactor: no compactor runs, so no object is merged or deleted",
        "job_paused: the sweep is paused",
    ];
    check(&facts, &expected);
}

#[test]
fn a_command_that_holds_a_lease_is_no_node() {
    let mut facts = healthy();
    let mut cluster = leader(&mut facts).cluster.clone();
    let address = ottla_model::HostPort::default().to_string();
    let command = BrokerReport { node: i32::MAX, address, ..cluster.brokers[0].clone() };
    cluster.brokers.push(command.clone());
    assert_eq!(Ok(LeaderFacts::new(cluster, vec![command], Vec::new())), facts.leader);
}

#[test]
fn every_fault_of_a_node_is_a_finding_with_the_id_of_its_kind() {
    for &kind in FaultKind::ALL.iter().filter(|kind| **kind != FaultKind::SettingsDiffer) {
        let mut facts = healthy();
        let fault = ActiveFault { kind, detail: "why".to_owned(), lasted: Duration::from_secs(5) };
        report(&mut facts, 12).faults.push((&fault).into());
        check(&facts, &[&format!("{}: broker 12, for 5 s: {}: why", kind.id(), kind.summary())]);
    }
}

#[test]
fn a_setting_differs_only_between_nodes_that_use_it() {
    let mut facts = healthy();
    report(&mut facts, 1).settings.clear();
    check(&facts, &[]);
    report(&mut facts, 12).settings.insert("a.b".to_owned(), "90d".to_owned());
    let differs = r#"the setting a.b differs: "7d" on nodes 2,3,11, "90d" on node 12"#;
    check(&facts, &[&format!("settings_differ: {differs}")]);
}

#[test]
fn the_usage_has_each_node_once_with_its_counters_or_a_reason() {
    let mut facts = healthy();
    report(&mut facts, 1).usage = Some("a 1\n".to_owned());
    facts.answers.insert(address(3), NodeAnswer::EarlierRelease);
    facts.answers.insert(address(12), NodeAnswer::Silent("down".to_owned()));
    // Node 1 is a broker too, and node 11 has vanished.
    let leader = facts.leader.as_mut().unwrap();
    leader.vanished.push(leader.cluster.brokers[0].clone());
    (leader.cluster.brokers[0].node, leader.cluster.brokers[0].address) = (1, address(1));
    facts.answers.remove(&address(11));
    let expected = [
        (1, UsageAnswer::Metrics("a 1\n".to_owned())),
        (2, UsageAnswer::EarlierRelease),
        (3, UsageAnswer::EarlierRelease),
        (11, UsageAnswer::Silent("its session has expired".to_owned())),
        (12, UsageAnswer::Silent("down".to_owned())),
    ];
    let expected = expected.map(|(node, answer)| NodeUsage { node: Some(node), answer });
    assert_eq!(ClusterUsage::of(&facts).unwrap().nodes, expected);
}

#[test]
fn a_warning_names_its_node_and_is_no_finding() {
    let mut facts = healthy();
    let warning = super::Finding::new("unsecured_listener", None, "open".to_owned(), "close it");
    report(&mut facts, 11).warnings.push(warning);
    assert_eq!(findings(&facts), []);
    let [warning] = &super::warnings(&facts)[..] else { panic!("not one warning") };
    assert_eq!((warning.node, warning.message.as_str()), (Some(11), "node 11: open"));
}

#[test]
fn differing_authorization_is_a_warning() {
    let mut facts = healthy();
    for (node, value) in [(1, "true"), (11, "true"), (12, "false")] {
        report(&mut facts, node).authorization = [("a.c".to_owned(), value.to_owned())].into();
    }
    assert_eq!(findings(&facts), []);
    let [warning] = &super::warnings(&facts)[..] else { panic!("not one warning") };
    let expected = r#"the setting a.c differs: "false" on node 12, "true" on nodes 1,11"#;
    assert_eq!(warning.message, expected);
}

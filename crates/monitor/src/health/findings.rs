//! The findings about a cluster: a pure function of its facts.

use std::collections::{BTreeMap, BTreeSet};

use ottla_telemetry::FaultKind;

use super::facts::{ClusterFacts, LeaderFacts, NodeAnswer};
use super::finding::Finding;
use super::node_report::NodeReport;
use super::remedies::remedy;
use crate::cluster_report::ControllerReport;
use crate::limits::MISSING_ENTRIES_MAX;

/// All problems that the facts show, those of the control plane first.
pub fn findings(facts: &ClusterFacts) -> Vec<Finding> {
    let mut found = Vec::new();
    match &facts.leader {
        Ok(leader) => {
            found.extend(leader.cluster.controllers.iter().filter_map(lagging_voter));
            found.extend(non_voters(facts, leader));
            found.extend(no_broker(leader));
            found.extend(silent_nodes(facts, leader));
            found.extend(vanished_brokers(leader));
            found.extend(no_compactor(facts, leader));
            found.extend(paused_jobs(leader));
        }
        Err(reason) => found.extend(no_quorum(facts, reason)),
    }
    let reports = facts.reports();
    found.extend(reports.values().flat_map(|report| faults(report)));
    let kind = FaultKind::SettingsDiffer;
    let differing = differences(&reports, |report| &report.settings);
    found.extend(differing.map(|message| Finding::new(kind.id(), None, message, remedy(kind))));
    found
}

/// The warnings of all nodes.
pub fn warnings(facts: &ClusterFacts) -> Vec<Finding> {
    let of_node = |(node, report): (i32, &NodeReport)| {
        let named = move |one: Finding| {
            let message = format!("node {node}: {}", one.message);
            Finding::new(&one.id, Some(node), message, &one.remedy).with_evidence(one.evidence)
        };
        report.warnings.clone().into_iter().map(named)
    };
    let reports = facts.reports();
    let remedy = "make it equal: a client has the rights that the most lenient node gives it";
    let differing = differences(&reports, |report| &report.authorization)
        .map(|message| Finding::new("authorization_differs", None, message, remedy));
    reports.clone().into_iter().flat_map(of_node).chain(differing).collect()
}

fn controller_name(ControllerReport { node, address, .. }: &ControllerReport) -> String {
    format!("controller {} at {address}", node.map_or("?".to_owned(), |node| node.to_string()))
}

const START_CONTROLLER: &str =
    "start it or repair its network; if it is gone for good, run `ottla quorum remove`";

fn no_quorum(facts: &ClusterFacts, reason: &str) -> Vec<Finding> {
    let silent = |address: &String| {
        let NodeAnswer::Silent(_) = facts.answers.get(address)? else { return None };
        let message = format!("the controller at {address} does not answer");
        Some(Finding::new("controller_silent", None, message, "start it, or repair its network"))
    };
    let silent: Vec<Finding> = facts.known_controllers.iter().filter_map(silent).collect();
    let message = match silent.len() {
        0 => format!("no leader answers: {reason}"),
        count => format!(
            "no leader answers, and {count} of {} controllers are silent",
            facts.known_controllers.len()
        ),
    };
    let remedy = "bring a majority of the controllers back; if their disks are lost, run `ottla \
                  controller restore`";
    let evidence = silent.iter().map(|one| one.message.clone());
    [Finding::new("no_quorum", None, message, remedy).with_evidence(evidence)]
        .into_iter()
        .chain(silent)
        .collect()
}

fn lagging_voter(member: &ControllerReport) -> Option<Finding> {
    let (id, problem, remedy) = match member.missing_entries {
        _ if member.role == "learner" => return None,
        None => ("controller_silent", "does not answer".to_owned(), START_CONTROLLER),
        Some(missing) if missing > MISSING_ENTRIES_MAX => {
            let remedy = "wait until it has caught up, or check its disk and network";
            ("controller_behind", format!("lacks {missing} entries"), remedy)
        }
        Some(_) => return None,
    };
    Some(Finding::new(id, member.node, format!("{} {problem}", controller_name(member)), remedy))
}

/// Learners, and controllers that run without being members.
fn non_voters(facts: &ClusterFacts, leader: &LeaderFacts) -> Vec<Finding> {
    let members = &leader.cluster.controllers;
    let voters = members.iter().filter(|member| member.role != "learner").count();
    let finding = |node, problem: String, remedy: &str| {
        let message = format!("fewer voters ({voters}) than controllers: {problem}");
        Finding::new("controller_not_voting", node, message, remedy)
    };
    let learners = members.iter().filter(|member| member.role == "learner").map(|learner| {
        let id = &learner.raft_id;
        let remedy = match learner.missing_entries {
            Some(_) => format!("run `ottla quorum promote {id}`"),
            None => format!("start and promote it, or run `ottla quorum remove {id}`"),
        };
        finding(learner.node, format!("{} is a learner", controller_name(learner)), &remedy)
            .with_command(format!("ottla quorum promote {id}"))
    });
    let outsiders = facts.answers.iter().filter_map(|(address, answer)| {
        let NodeAnswer::Report(report) = answer else { return None };
        let is_it =
            |one: &ControllerReport| one.node == Some(report.node) || one.address == *address;
        (report.has_role("controller") && !members.iter().any(is_it)).then(|| {
            let problem = format!("controller {} at {address} is no member", report.node);
            let remedy = "stop it, or start it with an empty data directory and promote it";
            finding(Some(report.node), problem, remedy)
        })
    });
    learners.chain(outsiders).collect()
}

fn no_broker(leader: &LeaderFacts) -> Option<Finding> {
    let mut brokers = leader.cluster.brokers.iter();
    let is_served = brokers.any(|one| one.state == "serving" && !one.endpoints.is_empty());
    let remedy = "start a node with the role broker, or run `ottla node undrain`";
    (!is_served).then(|| Finding::new("no_broker", None, "no broker serves clients".into(), remedy))
}

/// Nodes whose faults are unknown, unless the leader misses them too.
fn silent_nodes(facts: &ClusterFacts, leader: &LeaderFacts) -> Vec<Finding> {
    let cluster = &leader.cluster;
    let controllers = cluster.controllers.iter().filter(|one| one.missing_entries.is_some());
    let controllers = controllers.filter_map(|one| Some((one.node?, &one.address)));
    let brokers = cluster.brokers.iter().map(|one| (one.node, &one.address));
    let is_missed = |node: i32| {
        let mut members = cluster.controllers.iter();
        members.any(|one| one.node == Some(node) && one.missing_entries.is_none())
    };
    let nodes: BTreeSet<_> = controllers.chain(brokers).collect();
    let silent = |(node, address): (i32, &String)| {
        let reason = match facts.answers.get(address)? {
            NodeAnswer::Silent(reason) if !is_missed(node) => reason.clone(),
            NodeAnswer::Report(other) if other.node != node => {
                format!("node {} answers there", other.node)
            }
            _ => return None,
        };
        let message = format!("node {node} at {address} does not answer: {reason}");
        let remedy = "check that it runs, and that other nodes reach its rpc.advertise";
        Some(Finding::new("node_silent", Some(node), message, remedy))
    };
    nodes.into_iter().filter_map(silent).collect()
}

fn vanished_brokers(leader: &LeaderFacts) -> impl Iterator<Item = Finding> {
    leader.vanished.iter().map(|broker| {
        let (node, address) = (broker.node, &broker.address);
        let role = if broker.endpoints.is_empty() { "compactor" } else { "broker" };
        let message = format!("{role} {node} at {address} vanished without leaving");
        let remedy = format!("start it again, or run `ottla node forget {node}`");
        Finding::new("broker_vanished", Some(node), message, &remedy)
            .with_command(format!("ottla node forget {node}"))
    })
}

/// Every compactor is registered. A node without a report may be one.
fn no_compactor(facts: &ClusterFacts, leader: &LeaderFacts) -> Option<Finding> {
    let is_none = |address| match facts.answers.get(address) {
        Some(NodeAnswer::Report(report)) => !report.has_role("compactor"),
        _ => false,
    };
    leader.cluster.brokers.iter().all(|one| is_none(&one.address)).then(|| {
        let message = "no compactor runs, so no object is merged or deleted".to_owned();
        Finding::new("no_compactor", None, message, "add compactor to node.roles of a node")
    })
}

fn paused_jobs(leader: &LeaderFacts) -> impl Iterator<Item = Finding> {
    leader.paused_jobs.iter().map(|job| {
        let remedy = format!("run `ottla {job} resume`");
        Finding::new("job_paused", None, format!("the {job} is paused"), &remedy)
            .with_command(format!("ottla {job} resume"))
    })
}

fn faults(report: &NodeReport) -> impl Iterator<Item = Finding> {
    let role = match (report.has_role("broker"), report.has_role("controller")) {
        (true, _) => "broker",
        (false, true) => "controller",
        (false, false) => "node",
    };
    // A node compares itself with few others, and seldom. `differences` has all reports.
    let own = report.faults.iter().filter(|fault| fault.id != FaultKind::SettingsDiffer.id());
    own.map(move |fault| {
        let (node, seconds) = (report.node, fault.seconds);
        let message = format!("{role} {node}, for {seconds} s: {}", fault.message);
        Finding::new(&fault.id, Some(node), message, &fault.remedy)
    })
}

/// A message for each setting that has several values.
fn differences<'a>(
    reports: &BTreeMap<i32, &'a NodeReport>,
    settings_of: fn(&NodeReport) -> &BTreeMap<String, String>,
) -> impl Iterator<Item = String> + use<'a> {
    let mut settings: BTreeMap<&str, BTreeMap<&str, Vec<String>>> = BTreeMap::new();
    for (node, report) in reports {
        for (name, value) in settings_of(report) {
            settings.entry(name).or_default().entry(value).or_default().push(node.to_string());
        }
    }
    let on_nodes = |(value, nodes): (&&str, &Vec<String>)| {
        let noun = if nodes.len() == 1 { "node" } else { "nodes" };
        format!("\"{value}\" on {noun} {}", nodes.join(","))
    };
    settings.into_iter().filter(|(_, values)| values.len() > 1).map(move |(name, values)| {
        let values: Vec<String> = values.iter().map(on_nodes).collect();
        format!("the setting {name} differs: {}", values.join(", "))
    })
}

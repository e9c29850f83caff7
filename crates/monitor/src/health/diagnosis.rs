//! All findings together: ranked for `ottla doctor` and the console, and divided for `ottla cluster health`.

use std::collections::{BTreeMap, BTreeSet};

use ottla_model::quoted;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::catalog::{CATALOG, Severity};
use super::facts::{ClusterFacts, NodeAnswer};
use super::finding::Finding;
use super::findings::{findings, warnings};

/// The result of a health check.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HealthReport {
    /// Empty in a healthy cluster.
    pub findings: Vec<Finding>,
    /// Risks that leave the cluster healthy. An earlier release reports none.
    #[serde(default)]
    pub warnings: Vec<Finding>,
}

impl HealthReport {
    /// Adds severities, commands and runbooks to the report of an earlier release.
    pub fn completed(mut self) -> Self {
        for one in
            self.findings.iter_mut().chain(&mut self.warnings).filter(|one| one.runbook.is_empty())
        {
            *one = Finding::new(&one.id, one.node, one.message.clone(), &one.remedy);
        }
        self
    }

    /// The observer's findings are warnings here: rollouts wait for a healthy cluster, and no consumer may block them.
    pub fn of(facts: &ClusterFacts) -> Self {
        let observed =
            facts.observed.iter().filter(|one| one.severity != Severity::Notice).cloned();
        Self {
            findings: findings(facts),
            warnings: warnings(facts).into_iter().chain(observed).collect(),
        }
    }
}

/// The state of a cluster in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum HealthVerdict {
    /// Notices at most.
    Healthy,
    /// A warning.
    Degraded,
    /// A critical finding.
    Critical,
}

/// The ranked findings about a cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Diagnosis {
    /// The worst severity.
    pub verdict: HealthVerdict,
    /// By severity, and causes before their symptoms.
    pub findings: Vec<Finding>,
}

impl Diagnosis {
    /// All that the facts show.
    pub fn of(facts: &ClusterFacts) -> Self {
        let notices = version_skew(facts).into_iter().chain(quorum_in_one_zone(facts)).collect();
        Self::ranked([findings(facts), warnings(facts), facts.observed.clone(), notices].concat())
    }

    /// Ranks findings. Those with one id keep their order.
    pub fn ranked(mut findings: Vec<Finding>) -> Self {
        let rank =
            |one: &Finding| CATALOG.iter().position(|(id, ..)| *id == one.id).unwrap_or(usize::MAX);
        findings.sort_by_key(|one| (one.severity, rank(one)));
        let verdict = match findings.first().map(|worst| worst.severity) {
            Some(Severity::Critical) => HealthVerdict::Critical,
            Some(Severity::Warning) => HealthVerdict::Degraded,
            Some(Severity::Notice) | None => HealthVerdict::Healthy,
        };
        Self { verdict, findings }
    }
}

fn version_skew(facts: &ClusterFacts) -> Option<Finding> {
    let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (address, answer) in &facts.answers {
        let version = match answer {
            NodeAnswer::Report(report) => report.process.as_ref().map(|process| &*process.version),
            NodeAnswer::EarlierRelease => None,
            NodeAnswer::Silent(_) => continue,
        };
        nodes.entry(version.unwrap_or("an earlier release")).or_default().push(address);
    }
    (nodes.len() > 1).then(|| {
        let message = format!("nodes run {} different builds", nodes.len());
        let evidence = nodes.iter().map(|(version, at)| format!("{version} at {}", at.join(", ")));
        Finding::new("version_skew", None, message, "finish the rolling upgrade")
            .with_evidence(evidence)
    })
}

/// Finds a zone that has too many of the voters to be lost, in a cluster with several zones.
fn quorum_in_one_zone(facts: &ClusterFacts) -> Option<Finding> {
    let reports = facts.reports();
    let zone_of = |node: i32| Some(reports.get(&node)?.process.as_ref()?.zone.as_str());
    let zones: BTreeSet<&str> = reports.keys().filter_map(|node| zone_of(*node)).collect();
    let members = &facts.leader.as_ref().ok()?.cluster.controllers;
    let voters: Vec<_> = members.iter().filter(|member| member.role != "learner").collect();
    let mut by_zone: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for node in voters.iter().filter_map(|voter| voter.node) {
        if let Some(zone) = zone_of(node).filter(|zone| !zone.is_empty()) {
            by_zone.entry(zone).or_default().push(node.to_string());
        }
    }
    let (zone, nodes) = by_zone.iter().max_by_key(|(_, nodes)| nodes.len())?;
    let has_other_zones = zones.iter().any(|other| !other.is_empty() && other != zone);
    (voters.len() >= 3 && 2 * nodes.len() >= voters.len() && has_other_zones).then(|| {
        let message = format!(
            "zone {} has {} of {} voters, so its loss stops all writes",
            quoted(zone),
            nodes.len(),
            voters.len()
        );
        let evidence = by_zone.iter().map(|(zone, nodes)| {
            format!("zone {}: controllers {}", quoted(zone), nodes.join(", "))
        });
        let remedy = "replace these controllers, one at a time, until they are in three zones";
        Finding::new("quorum_in_one_zone", None, message, remedy).with_evidence(evidence)
    })
}

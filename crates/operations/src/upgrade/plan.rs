//! The plan of an upgrade to this program's release: its verdict, its steps, and its consequences.

use ottla_client::failure::{Failure, FailureKind};
use ottla_env::compiled_once;
use ottla_format::feature_level::NEWEST;
use serde::Serialize;

use super::NodeVersion;
use super::checklist::{ChecklistItem, checklist};
use super::manual::{ADDITIONS, LevelFact, ONE_WAY_CHANGES, RELEASES, level_facts, release_number};
use super::observation::{ObservedProcesses, ObservedRelease};
use super::rewrites::{PlannedRewrite, rewrites, rewrites_objects};
use crate::access::FoundCluster;
use crate::cost::{CURRENCY, Price};

/// The position of this program's release in [`RELEASES`].
const OWN: usize = RELEASES.len() - 1;
const OWN_VERSION: &str = RELEASES[OWN].0;

const MIGRATION: &str = "The first start migrates the data directory, and 0.1.0 cannot open it \
    afterwards. The migration turns retention and key compaction off in existing topics, unless a \
    topic has its own compaction lag.";

/// Whether an upgrade is possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum UpgradeVerdict {
    /// The steps of the plan lead to the release and the level.
    Compatible,
    /// The version of a node is unknown.
    Unknown,
    /// The upgrade is not supported.
    Incompatible,
}

/// The consequences of an upgrade to this program's release.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UpgradePlan {
    /// The cluster's id.
    pub cluster: String,
    /// Its feature level.
    pub feature_level: u16,
    /// The release of this program.
    pub target_release: &'static str,
    /// The feature level after the upgrade.
    pub target_level: u16,
    /// Whether the upgrade is possible.
    pub verdict: UpgradeVerdict,
    /// The reasons for any other verdict than `compatible`.
    pub reasons: Vec<String>,
    /// The controllers, and the running brokers and compactors.
    pub nodes: Vec<NodeVersion>,
    /// The remaining steps in their order; none if the upgrade is incompatible.
    pub steps: Vec<String>,
    /// The additions of each new level.
    pub adds: Vec<LevelFact>,
    /// The effects that cannot be undone.
    pub irreversible: Vec<String>,
    /// The stored records that are written again.
    pub rewrites: Vec<PlannedRewrite>,
    /// The price of all rewrites.
    pub cost: f64,
    /// The currency of all prices.
    pub currency: &'static str,
    /// The changes since the cluster's release.
    pub checklist: Vec<ChecklistItem>,
}

impl UpgradePlan {
    /// Plans the upgrade to a level; `None` stands for the newest. `prices` replace default prices.
    ///
    /// # Errors
    /// When no leader answers, or the files or the store of a stopped node cannot be read.
    #[compiled_once]
    pub async fn read(
        found: FoundCluster,
        level: Option<u16>,
        prices: &[Price],
    ) -> Result<Self, Failure> {
        let target = level.unwrap_or(NEWEST.0);
        let observed = Box::pin(ObservedRelease::read(found, target)).await?;
        Ok(Self::new(&observed, target, prices))
    }

    /// Fails unless the upgrade is known to be possible.
    ///
    /// # Errors
    /// The reasons of the verdict.
    pub fn check(&self) -> Result<(), Failure> {
        let kind = match self.verdict {
            UpgradeVerdict::Compatible => return Ok(()),
            UpgradeVerdict::Unknown => FailureKind::Partial,
            UpgradeVerdict::Incompatible => FailureKind::Unhealthy,
        };
        Err(Failure::of_lines(&self.reasons).with_kind(kind))
    }

    pub(super) fn new(observed: &ObservedRelease, target: u16, prices: &[Price]) -> Self {
        let current = observed.feature_level;
        let nodes = match &observed.processes {
            ObservedProcesses::Running(nodes) => nodes.clone(),
            ObservedProcesses::Stopped | ObservedProcesses::Format1 => Vec::new(),
        };
        let mut reasons = obstacles(current, target, &nodes);
        let doubts = doubts(&nodes);
        let verdict = match (reasons.is_empty(), doubts.is_empty()) {
            (false, _) => UpgradeVerdict::Incompatible,
            (true, false) => UpgradeVerdict::Unknown,
            (true, true) => UpgradeVerdict::Compatible,
        };
        reasons.extend(doubts);
        let rewrites = if rewrites_objects(current, target) {
            rewrites(&observed.object_sizes, observed.large_from_bytes, prices)
        } else {
            Vec::new()
        };
        // Some items concern the restarts, and others the raise.
        let oldest = nodes.iter().filter_map(release_of).min().unwrap_or(OWN);
        let earlier = RELEASES[..OWN].iter().enumerate();
        let left = earlier.filter(|(number, (_, level))| oldest <= *number || current <= *level);
        let checklist =
            left.flat_map(|(_, (release, _))| checklist(release, observed.subjects.as_ref()));
        Self {
            cluster: observed.cluster.to_string(),
            feature_level: current,
            target_release: OWN_VERSION,
            target_level: target,
            verdict,
            reasons,
            steps: match verdict {
                UpgradeVerdict::Incompatible => Vec::new(),
                _ => steps(observed, target),
            },
            adds: level_facts(ADDITIONS, &(current.saturating_add(1)..=target)),
            irreversible: irreversible(observed, target),
            cost: rewrites.iter().fold(0.0, |sum, rewrite| sum + rewrite.cost),
            rewrites,
            currency: CURRENCY,
            checklist: checklist.collect(),
            nodes,
        }
    }
}

fn release_of(node: &NodeVersion) -> Option<usize> {
    release_number(node.version.as_deref()?)
}

/// Such as `node 1` or `nodes 1, 2`; `None` if no node is selected.
fn named(nodes: &[NodeVersion], is_selected: impl Fn(&NodeVersion) -> bool) -> Option<String> {
    let selected = nodes.iter().filter(|node| is_selected(node));
    let names: Vec<String> =
        selected.map(|node| node.node.map_or(node.address.clone(), |id| id.to_string())).collect();
    match names.len() {
        0 => None,
        1 => Some(format!("node {}", names[0])),
        _ => Some(format!("nodes {}", names.join(", "))),
    }
}

/// The reasons why the upgrade is not supported.
fn obstacles(current: u16, target: u16, nodes: &[NodeVersion]) -> Vec<String> {
    let mut reasons = Vec::new();
    if current.max(target) > NEWEST.0 {
        reasons.push(format!(
            "{OWN_VERSION} supports feature levels up to {NEWEST}, not {}: use a later release",
            current.max(target)
        ));
    } else if target < current {
        reasons.push(format!(
            "the cluster has feature level {current}, which cannot be lowered to {target}"
        ));
    }
    let is_too_old = |node: &NodeVersion| release_of(node).is_some_and(|release| release + 1 < OWN);
    // A single node never runs beside another release.
    if let Some(too_old) = named(nodes, is_too_old).filter(|_| nodes.len() > 1) {
        let previous = RELEASES[OWN - 1].0;
        reasons.push(format!(
            "only {previous} can run beside {OWN_VERSION}: first upgrade {too_old} to {previous}, \
             or stop all nodes before you start one with {OWN_VERSION}"
        ));
    }
    reasons
}

/// The reasons why it is unknown whether the upgrade is supported.
fn doubts(nodes: &[NodeVersion]) -> Vec<String> {
    let silent = named(nodes, |node| node.version.is_none()).map(|silent| {
        format!(
            "the version of {silent} is unknown: start each controller that does not answer, or \
             remove it with `ottla quorum remove`"
        )
    });
    let is_later = |node: &NodeVersion| node.version.is_some() && release_of(node).is_none();
    let later = named(nodes, is_later).map(|later| {
        format!("{OWN_VERSION} does not know the release of {later}: plan with that release")
    });
    silent.into_iter().chain(later).collect()
}

fn steps(observed: &ObservedRelease, target: u16) -> Vec<String> {
    let is_raised = observed.feature_level < target;
    let mut steps = Vec::new();
    match &observed.processes {
        ObservedProcesses::Format1 => {
            steps.push("To keep a way back, copy the data directory and the bucket.".to_owned());
            let limit = match target < NEWEST.0 {
                true => format!(", and node.feature_level_max = {target}"),
                false => String::new(),
            };
            steps.push(format!("Start the node with {OWN_VERSION} and the same settings{limit}."));
            return steps;
        }
        ObservedProcesses::Stopped => steps.push(format!("Start the node with {OWN_VERSION}.")),
        ObservedProcesses::Running(nodes) => {
            let is_earlier = |node: &NodeVersion| release_of(node).is_some_and(|own| own < OWN);
            steps.extend(named(nodes, is_earlier).map(|earlier| {
                format!(
                    "Restart {earlier} with {OWN_VERSION}, one at a time. You can still roll back."
                )
            }));
            // The setting is the only reason why a node supports less than its release.
            let is_limited = |node: &NodeVersion| {
                let supported = release_of(node).map(|release| RELEASES[release].1.min(target));
                node.feature_level_max.is_some_and(|limit| Some(limit) < supported)
            };
            steps.extend(named(nodes, is_limited).map(|limited| {
                format!("Restart {limited} without node.feature_level_max, one at a time.")
            }));
        }
    }
    if is_raised {
        let flag = if target < NEWEST.0 { format!(" --level {target}") } else { String::new() };
        steps.push(format!("Run `ottla cluster upgrade finalize{flag}`."));
    }
    steps
}

fn irreversible(observed: &ObservedRelease, target: u16) -> Vec<String> {
    let current = observed.feature_level;
    let mut effects = Vec::new();
    if matches!(observed.processes, ObservedProcesses::Format1) {
        effects.push(MIGRATION.to_owned());
    } else if current < target {
        let excluded = RELEASES[1..].iter().filter(|(_, level)| (current..target).contains(level));
        let excluded: Vec<&str> = excluded.map(|(release, _)| *release).collect();
        let mut effect = format!("After finalizing, the feature level cannot return to {current}");
        match excluded.split_last() {
            None => {}
            Some((only, [])) => effect += &format!(", and {only} can no longer start"),
            Some((last, others)) => {
                effect += &format!(", and {} and {last} can no longer start", others.join(", "));
            }
        }
        effects.push(effect + ".");
    }
    let changes = level_facts(ONE_WAY_CHANGES, &(current.saturating_add(1)..=target));
    effects.extend(changes.iter().map(|change| format!("Level {}: {}", change.level, change.text)));
    effects
}

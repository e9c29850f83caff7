//! Plans for clusters of each release.

use ottla_client::failure::FailureKind;
use ottla_format::feature_level::NEWEST;
use ottla_model::ClusterId;

use super::observation::{ObservedProcesses, ObservedRelease};
use super::{NodeVersion, UpgradePlan, UpgradeVerdict};

const OWN: (&str, u16) = (env!("CARGO_PKG_VERSION"), NEWEST.0);
const SECOND: (&str, u16) = ("0.2.0", 7);
const THIRD: (&str, u16) = ("0.3.0", 14);
const PREVIOUS: (&str, u16) = ("0.4.0", 15);

/// Nodes with these versions and levels. An empty version does not answer.
fn running(versions: &[(&str, u16)]) -> ObservedProcesses {
    let node = |(id, (version, level)): (i32, &(&str, u16))| NodeVersion {
        node: Some(id),
        version: (!version.is_empty()).then(|| (*version).to_owned()),
        feature_level_max: (!version.is_empty()).then_some(*level),
        ..NodeVersion::default()
    };
    ObservedProcesses::Running((1..).zip(versions).map(node).collect())
}

fn plan(processes: ObservedProcesses, feature_level: u16, target: u16) -> UpgradePlan {
    let observed = ObservedRelease {
        cluster: ClusterId(1),
        feature_level,
        processes,
        object_sizes: vec![100, 200],
        large_from_bytes: u64::MAX,
        subjects: None,
    };
    UpgradePlan::new(&observed, target, &[])
}

fn failure_kind(plan: &UpgradePlan) -> Option<FailureKind> {
    plan.check().err().map(|failure| failure.kind())
}

#[test]
fn a_cluster_of_the_previous_release_restarts_its_old_nodes_and_rewrites_nothing() {
    let plan = plan(running(&[PREVIOUS, OWN, PREVIOUS]), 15, 16);
    assert_eq!((plan.verdict, failure_kind(&plan)), (UpgradeVerdict::Compatible, None));
    assert!(plan.steps[0].starts_with("Restart nodes 1, 3 with"), "{:?}", plan.steps);
    assert!(plan.steps[1].contains("upgrade finalize") && plan.steps.len() == 2);
    assert!(plan.irreversible[0].ends_with("return to 15, and 0.4.0 can no longer start."));
    assert_eq!(plan.adds.iter().map(|fact| &*fact.level).collect::<Vec<_>>(), ["16"]);
    assert!(plan.rewrites.is_empty() && plan.cost == 0.0);
    assert!(!plan.checklist.is_empty());
    assert!(plan.checklist.iter().all(|item| item.release == "0.4.0"));
}

#[test]
fn a_release_can_be_skipped_only_by_nodes_that_never_run_beside_the_new_one() {
    let rolling = plan(running(&[PREVIOUS, THIRD]), 14, NEWEST.0);
    assert_eq!(failure_kind(&rolling), Some(FailureKind::Unhealthy));
    assert!(
        rolling.reasons[0].contains("first upgrade node 2 to 0.4.0") && rolling.steps.is_empty()
    );
    for processes in [running(&[SECOND]), ObservedProcesses::Stopped] {
        let plan = plan(processes, 7, NEWEST.0);
        assert_eq!(plan.verdict, UpgradeVerdict::Compatible);
        assert!(plan.irreversible[0].contains("0.2.0, 0.3.0 and 0.4.0 can no longer start"));
        assert!(plan.irreversible.iter().any(|effect| effect.starts_with("Level 13: ")));
        assert_eq!((plan.rewrites[0].objects, plan.rewrites[0].bytes), (2, 300));
        assert!(plan.checklist.iter().any(|item| item.release == "0.2.0"));
    }
}

#[test]
fn a_silent_node_or_a_later_release_makes_the_verdict_unknown() {
    for other in [("", 0), ("99.0.0", 99)] {
        let plan = plan(running(&[PREVIOUS, other]), 15, NEWEST.0);
        assert_eq!(plan.verdict, UpgradeVerdict::Unknown);
        assert_eq!(failure_kind(&plan), Some(FailureKind::Partial));
        assert!(plan.reasons[0].contains("node 2"), "{:?}", plan.reasons);
    }
}

#[test]
fn a_level_can_neither_fall_nor_exceed_this_release() {
    for (current, target) in [(14, 13), (14, NEWEST.0 + 1), (NEWEST.0 + 1, NEWEST.0)] {
        let plan = plan(running(&[OWN]), current, target);
        assert_eq!(plan.verdict, UpgradeVerdict::Incompatible, "{current} to {target}");
    }
}

#[test]
fn a_limit_in_the_settings_is_a_step_only_if_it_is_below_the_target() {
    let limited = || running(&[(OWN.0, 12), OWN]);
    assert!(plan(limited(), 7, 13).steps[0].starts_with("Restart node 1 without"));
    let below = plan(limited(), 7, 12);
    assert_eq!(below.steps, ["Run `ottla cluster upgrade finalize --level 12`."]);
    assert!(below.rewrites.is_empty());
}

#[test]
fn a_finished_upgrade_has_an_empty_plan() {
    let plan = plan(running(&[OWN, OWN]), NEWEST.0, NEWEST.0);
    assert_eq!(plan.verdict, UpgradeVerdict::Compatible);
    assert!(plan.steps.is_empty() && plan.adds.is_empty() && plan.irreversible.is_empty());
    assert!(plan.rewrites.is_empty() && plan.checklist.is_empty());
}

#[test]
fn the_first_release_has_no_way_back_from_its_first_start() {
    let plan = plan(ObservedProcesses::Format1, 1, NEWEST.0);
    assert!(plan.irreversible[0].contains("0.1.0 cannot open it"));
    assert!(plan.steps.iter().all(|step| !step.contains("finalize")), "{:?}", plan.steps);
    assert_eq!(plan.rewrites.len(), 1);
}

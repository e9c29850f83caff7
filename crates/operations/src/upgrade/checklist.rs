//! The checklist of an upgrade, and the items that a cluster's state decides.

use std::collections::BTreeSet;

use ottla_control_api::ShareConfigs;
use ottla_control_api::security::SecuritySnapshot;
use ottla_control_api::stray_names::StrayName;
use ottla_format::command::{EntityConfigs, EntityKind};
use ottla_model::{counted, printable};
use serde::Serialize;

use super::manual::checklist_rows;
use crate::limits::CHECKLIST_NAMES_MAX;

type ChecklistCheck = fn(&ChecklistSubjects) -> ChecklistFinding;

/// The items that the state can decide, each by the beginning of its change in the manual.
const CHECKS: [(&str, ChecklistCheck); 6] = [
    ("Names that begin like", stray_names),
    ("A new password ends", |subjects| any_of("owner of tokens", &subjects.token_owners)),
    ("The tokens of users that", deleted_token_owners),
    ("Reads in the console count", quotas),
    ("Dead letters that were", |subjects| any_of("group", &subjects.letter_groups)),
    ("Stored quotas take effect", quotas),
];

/// A change since a release, which may need an action.
#[derive(Debug, Serialize)]
pub struct ChecklistItem {
    /// The last release without the change.
    pub release: &'static str,
    /// The change.
    pub change: String,
    /// The action of an operator whom it concerns.
    pub action: String,
    /// Whether it concerns this cluster.
    #[serde(flatten)]
    pub finding: ChecklistFinding,
}

/// The state's answer to an item of the checklist.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct ChecklistFinding {
    /// Not set: unknown.
    pub applies: Option<bool>,
    /// The entries of the state that the item is about.
    pub evidence: Option<String>,
}

/// The entries of the state that items are about.
#[derive(Debug, Default)]
pub(super) struct ChecklistSubjects {
    token_owners: BTreeSet<String>,
    owners_without_password: BTreeSet<String>,
    letter_groups: BTreeSet<String>,
    quotas: usize,
    stray_names: BTreeSet<StrayName>,
}

impl ChecklistSubjects {
    pub(super) fn new(
        tables: &SecuritySnapshot,
        configs: &EntityConfigs,
        stray_names: BTreeSet<StrayName>,
    ) -> Self {
        let owners = || tables.tokens().map(|token| token.owner.name());
        let without_password =
            owners().filter(|owner| tables.credentials_of(owner).next().is_none());
        // The configs of groups move into a table at level 15.
        let in_configs = configs.iter().filter_map(|(entity, values)| {
            values.get(ShareConfigs::LETTER_TOPIC).filter(|topic| !topic.is_empty())?;
            entity.get(&EntityKind::Group)?.clone()
        });
        let in_table = tables.letter_groups().filter(|group| {
            tables.group_configs(group).is_some_and(|entry| entry.letter_owner.is_none())
        });
        Self {
            token_owners: owners().map(str::to_owned).collect(),
            owners_without_password: without_password.map(str::to_owned).collect(),
            letter_groups: in_configs.chain(in_table.map(ToString::to_string)).collect(),
            quotas: tables.quotas().count(),
            stray_names,
        }
    }
}

/// The items since a release. Without `subjects`, it is unknown for each whether it applies.
pub(super) fn checklist(
    release: &'static str,
    subjects: Option<&ChecklistSubjects>,
) -> Vec<ChecklistItem> {
    let item = |(change, action): (String, String)| {
        let check = CHECKS.iter().find(|(beginning, _)| change.starts_with(beginning));
        let finding = check.zip(subjects).map(|((_, check), subjects)| check(subjects));
        ChecklistItem { release, change, action, finding: finding.unwrap_or_default() }
    };
    checklist_rows(release).into_iter().map(item).collect()
}

fn any_of(kind: &str, names: &BTreeSet<String>) -> ChecklistFinding {
    if names.is_empty() {
        return ChecklistFinding { applies: Some(false), evidence: None };
    }
    let shown: Vec<&str> = names.iter().take(CHECKLIST_NAMES_MAX).map(String::as_str).collect();
    let mut evidence = format!("{kind}: {}", shown.join(", "));
    if names.len() > shown.len() {
        evidence += &format!(" and {} more", names.len() - shown.len());
    }
    ChecklistFinding { applies: Some(true), evidence: Some(evidence) }
}

/// An owner without a password was deleted, or logs in with a certificate or at an issuer. The state cannot tell.
fn deleted_token_owners(subjects: &ChecklistSubjects) -> ChecklistFinding {
    let finding = any_of("owner without a password", &subjects.owners_without_password);
    ChecklistFinding { applies: finding.applies.filter(|applies| !applies), ..finding }
}

/// Names each kind on its own, so that many groups hide no user.
fn stray_names(subjects: &ChecklistSubjects) -> ChecklistFinding {
    let all: Vec<&StrayName> = subjects.stray_names.iter().collect();
    let of_kind = |same: &[&StrayName]| {
        any_of(same[0].kind, &same.iter().map(|stray| printable(&stray.name)).collect()).evidence
    };
    let kinds: Vec<String> = all.chunk_by(|a, b| a.kind == b.kind).filter_map(of_kind).collect();
    let applies = !kinds.is_empty();
    ChecklistFinding { applies: Some(applies), evidence: applies.then(|| kinds.join("; ")) }
}

fn quotas(subjects: &ChecklistSubjects) -> ChecklistFinding {
    let applies = subjects.quotas > 0;
    let evidence = applies.then(|| format!("quotas of {}", counted(subjects.quotas, "client")));
    ChecklistFinding { applies: Some(applies), evidence }
}

#[cfg(test)]
mod tests {
    use super::super::manual::RELEASES;
    use super::*;

    fn finding(subjects: Option<&ChecklistSubjects>, beginning: &str) -> ChecklistFinding {
        let mut items = checklist("0.3.0", subjects).into_iter();
        items.find(|item| item.change.starts_with(beginning)).unwrap().finding
    }

    #[test]
    fn every_check_belongs_to_one_item_of_the_manual() {
        let rows: Vec<_> =
            RELEASES.iter().flat_map(|(release, _)| checklist_rows(release)).collect();
        for (beginning, _) in CHECKS {
            let items = rows.iter().filter(|(change, _)| change.starts_with(beginning));
            assert_eq!(items.count(), 1, "{beginning}");
        }
    }

    #[test]
    fn an_item_is_unknown_unless_the_state_decides_it() {
        let empty = ChecklistSubjects::default();
        assert_eq!(finding(Some(&empty), "Dead letters").applies, Some(false));
        assert_eq!(finding(Some(&empty), "The tokens of users").applies, Some(false));
        assert_eq!(finding(Some(&empty), "Only a certificate").applies, None);
        assert_eq!(finding(None, "Dead letters").applies, None);

        let owners_without_password = ["ann".to_owned()].into();
        let subjects = ChecklistSubjects { owners_without_password, ..empty };
        let evidence = Some("owner without a password: ann".to_owned());
        assert_eq!(
            finding(Some(&subjects), "The tokens of users"),
            ChecklistFinding { applies: None, evidence }
        );
    }

    #[test]
    fn groups_with_dead_letters_are_named_up_to_a_bound() {
        let group = |number: usize| {
            let entity = [(EntityKind::Group, Some(format!("g{number}")))].into();
            (entity, [(ShareConfigs::LETTER_TOPIC.to_owned(), "dead".to_owned())].into())
        };
        let configs: EntityConfigs = (0..CHECKLIST_NAMES_MAX + 2).map(group).collect();
        let subjects =
            ChecklistSubjects::new(&SecuritySnapshot::default(), &configs, BTreeSet::new());
        let evidence = Some("group: g0, g1, g2, g3, g4 and 2 more".to_owned());
        assert_eq!(
            finding(Some(&subjects), "Dead letters"),
            ChecklistFinding { applies: Some(true), evidence }
        );
    }
}

//! The check of the shares that namespaces and users have of the metadata.
//!
//! A share of `default` is a warning, since operators and every team without a namespace work there. Any other share
//! concerns one team, and is a notice.

use std::cmp::Reverse;

use ottla_control_api::namespace_limits::{CrowdedShare, ShareKind};
use ottla_model::{NamespaceName, human_bytes};

use crate::health::Finding;

/// The shares of `default` first, and then the fullest.
pub(super) fn crowded(shares: &[CrowdedShare]) -> Vec<Finding> {
    let mut shares: Vec<_> = shares.iter().collect();
    shares.sort_by_key(|share| Reverse((is_of_default(share), percent(share))));
    shares.into_iter().map(finding).collect()
}

fn is_of_default(share: &CrowdedShare) -> bool {
    *share.namespace == *NamespaceName::default_namespace().as_str()
}

fn percent(share: &CrowdedShare) -> u64 {
    share.used.saturating_mul(100) / share.max.max(1)
}

fn finding(share: &CrowdedShare) -> Finding {
    let name = &share.namespace;
    let amount = format!("{} of {}", human_bytes(share.used), human_bytes(share.max));
    let (mut message, remedy) = match share.kind {
        ShareKind::Memory => (
            format!("namespace {name} uses {amount} in its share of the controllers' memory"),
            "delete unused groups, topics or schemas, or raise its metadata.percent or metadata.bytes",
        ),
        ShareKind::Producers => (
            format!(
                "the idempotent producers of namespace {name} take {amount} in the controllers' memory"
            ),
            "let its applications reuse their producers",
        ),
        ShareKind::Schemas => (
            format!("the schemas of namespace {name} take {amount} in its limit schema.bytes"),
            "delete unused subjects permanently, or raise its schema.bytes",
        ),
        ShareKind::UserSchemas => (
            format!(
                "the schemas of one user of namespace {name} take {amount} in that user's share"
            ),
            "delete unused subjects permanently, or raise the namespace's schema.bytes",
        ),
        ShareKind::Jobs => (
            format!("users have {} stored jobs, and may have {}", share.used, share.max),
            "delete unused pipelines and links",
        ),
    };
    if share.has_refused {
        message += ", and a request for more was refused";
    }
    let mut parts: Vec<_> = share.parts.iter().collect();
    parts.sort_by_key(|(_, bytes)| Reverse(**bytes));
    let parts =
        parts.into_iter().map(|(part, bytes)| format!("{} for {part}", human_bytes(*bytes)));
    let evidence: Vec<String> = std::iter::once(message.clone()).chain(parts).collect();
    let is_warning = is_of_default(share) && share.kind != ShareKind::Producers;
    let id = if is_warning { "metadata_share_full" } else { "namespace_metadata_full" };
    Finding::new(id, None, message, remedy)
        .with_evidence(evidence)
        .with_command(format!("ottla namespace describe {name}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_comes_first_as_a_warning_and_the_evidence_has_the_largest_use_first() {
        let share = |namespace: &str, used| CrowdedShare {
            namespace: namespace.into(),
            kind: ShareKind::Memory,
            used,
            max: 1_000,
            has_refused: used > 1_000,
            parts: [("jobs".to_owned(), 1), ("schemas".to_owned(), used - 1)].into(),
        };
        let found = crowded(&[share("red", 5_000), share("default", 900)]);
        let ids: Vec<_> = found.iter().map(|finding| finding.id.as_str()).collect();
        assert_eq!(ids, ["metadata_share_full", "namespace_metadata_full"]);
        assert!(found[1].message.starts_with("namespace red uses"), "{found:?}");
        assert!(found[1].message.ends_with("was refused"), "{found:?}");
        assert!(found[1].evidence[1].ends_with("for schemas"), "{found:?}");
    }
}

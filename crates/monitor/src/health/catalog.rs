//! Every kind of finding. `docs/operations/runbooks.md` has a section for each.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::Severity::{Critical, Notice, Warning};

/// The urgency of a finding, the highest first.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub enum Severity {
    /// Clients are affected now, or records are at risk.
    Critical,
    /// Somebody has to act soon.
    #[default]
    Warning,
    /// Advice. The cluster is healthy.
    Notice,
}

impl Severity {
    /// Its name in JSON and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Critical => "critical",
            Warning => "warning",
            Notice => "notice",
        }
    }
}

/// Id, severity and usual command, in the order of the ranking: a cause precedes its symptoms.
pub const CATALOG: &[(&str, Severity, &str)] = &[
    ("no_answer", Critical, "ottla node ready"),
    ("no_quorum", Critical, "ottla cluster health --wait"),
    ("history_diverged", Critical, "ottla controller restore --help"),
    ("foreign_store", Critical, "ottla config print"),
    ("store_full", Critical, "ottla object usage"),
    ("store_denied", Critical, "ottla object-store check"),
    ("store_unreachable", Critical, "ottla object-store check"),
    ("store_slow", Critical, "ottla object-store check"),
    ("missing_objects", Critical, "ottla fsck"),
    ("staged_records_lost", Critical, "ottla quorum status"),
    ("bucket_unproven", Critical, "ottla object-store check"),
    ("no_broker", Critical, "ottla node list"),
    ("metadata_memory", Critical, "ottla merge status"),
    ("canary_failing", Critical, "ottla cluster test"),
    ("store_unfenced", Warning, "ottla object-store check"),
    ("disk_nearly_full", Warning, "ottla quorum status"),
    ("controller_silent", Warning, "ottla quorum status"),
    ("wrong_node", Warning, "ottla cluster nodes"),
    ("node_silent", Warning, "ottla cluster nodes"),
    ("broker_vanished", Warning, "ottla cluster nodes"),
    ("no_leader", Warning, "ottla quorum status"),
    ("no_session", Warning, "ottla quorum status"),
    ("stepped_aside", Warning, "ottla object-store check"),
    ("refuses_requests", Warning, "ottla doctor"),
    ("store_errors", Warning, "ottla object-store check"),
    ("archive_behind", Warning, "ottla object-store check"),
    ("disk_slow", Warning, "ottla quorum status"),
    ("controller_behind", Warning, "ottla quorum status"),
    ("controller_not_voting", Warning, "ottla quorum status"),
    ("watch_behind", Warning, "ottla quorum status"),
    ("certificate_expires", Warning, "ottla config check"),
    ("no_compactor", Warning, "ottla merge status"),
    ("job_paused", Warning, "ottla merge status"),
    ("objects_unreadable", Warning, "ottla fsck --deep"),
    ("moves_behind", Warning, "ottla cluster health"),
    ("merges_behind", Warning, "ottla merge run"),
    ("deletions_behind", Warning, "ottla sweep status"),
    ("purge_overdue", Warning, "ottla topic purge"),
    ("table_nearly_full", Warning, "ottla topic list"),
    ("metadata_share_full", Warning, "ottla namespace describe default"),
    ("link_failing", Warning, "ottla link list"),
    ("link_topic_stopped", Warning, "ottla link list"),
    ("link_deleted", Warning, "ottla link list"),
    ("iceberg_failing", Warning, "ottla table list"),
    ("iceberg_lagging", Warning, "ottla table list"),
    ("pipeline_failing", Warning, "ottla pipeline list"),
    ("pipeline_loses_records", Warning, "ottla pipeline list"),
    ("stage_blocked", Warning, "ottla pipeline list"),
    ("stage_without_workers", Warning, "ottla pipeline list"),
    ("step_input_loses_records", Warning, "ottla source list"),
    ("job_failing", Warning, "ottla job list"),
    ("job_stalled", Warning, "ottla job list"),
    ("job_rejects_input", Warning, "ottla job list"),
    ("job_lost_records", Warning, "ottla job list"),
    ("zone_without_broker", Warning, "ottla client list"),
    ("wrong_address", Warning, "ottla node list"),
    ("transaction_stuck", Warning, "ottla txn list --open"),
    ("client_failing", Warning, "ottla client list"),
    ("streams_group_not_ready", Warning, "ottla group list"),
    ("group_unstable", Warning, "ottla group list"),
    ("group_loses_records", Warning, "ottla group list"),
    ("group_stalled", Warning, "ottla group list"),
    ("group_falling_behind", Warning, "ottla group list"),
    ("settings_differ", Warning, "ottla config print"),
    ("authorization_differs", Warning, "ottla config print"),
    ("unsecured_listener", Notice, "ottla config check"),
    ("store_risk_accepted", Notice, "ottla object-store check"),
    ("quorum_in_one_zone", Notice, "ottla cluster nodes"),
    ("address_unverified", Notice, "ottla node list"),
    ("link_incomplete", Notice, "ottla link list"),
    ("link_lagging", Notice, "ottla link list"),
    ("iceberg_incomplete", Notice, "ottla table list"),
    ("iceberg_small_files", Notice, "ottla table list"),
    ("pipeline_instances_failed", Notice, "ottla pipeline list"),
    ("job_lagging", Notice, "ottla job list"),
    ("job_rejected_records", Notice, "ottla job list"),
    ("namespace_at_limit", Notice, "ottla namespace list"),
    ("namespace_metadata_full", Notice, "ottla namespace list"),
    ("namespace_over_soft_limit", Notice, "ottla namespace list"),
    ("client_throttled", Notice, "ottla quota list"),
    ("growth_blocked", Notice, "ottla topic list"),
    ("hot_partition", Notice, "ottla topic list"),
    ("client_defect", Notice, "ottla client list"),
    ("cross_zone_traffic", Notice, "ottla client list"),
    ("journal_failing", Notice, "ottla quorum status"),
    ("inline_budget_exhausted", Notice, "ottla client list"),
    ("costly_producers", Notice, "ottla client list"),
    ("tiny_batches", Notice, "ottla client list"),
    ("version_skew", Notice, "ottla cluster upgrade status"),
    ("not_observed", Notice, "ottla quorum status"),
    ("costly_bucket", Notice, "ottla cluster cost"),
];

pub(super) fn runbook_url(id: &str) -> String {
    format!("{}/blob/main/docs/operations/runbooks.md#{id}", env!("CARGO_PKG_REPOSITORY"))
}

#[cfg(test)]
mod tests {
    use ottla_telemetry::FaultKind;

    use super::*;

    #[test]
    fn every_fault_is_listed_and_severities_descend() {
        assert!(CATALOG.is_sorted_by_key(|(_, severity, _)| severity));
        for kind in FaultKind::ALL {
            assert_eq!(CATALOG.iter().filter(|(id, ..)| *id == kind.id()).count(), 1, "{kind:?}");
        }
    }

    #[test]
    fn every_finding_has_a_runbook_and_all_but_notices_have_an_alert() {
        let read = |path| {
            std::fs::read_to_string(format!("{}/../../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
        };
        let (runbooks, alerts) =
            (read("docs/operations/runbooks.md"), read("deploy/monitoring/alerts.yaml"));
        for (id, severity, _) in CATALOG {
            assert!(runbooks.contains(&format!("\n### {id}\n")), "{id} has no runbook");
            assert!(*severity == Notice || alerts.contains(id), "{id} has no alert");
        }
    }
}

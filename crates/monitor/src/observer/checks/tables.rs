//! The check of the bounds on the state.

use ottla_control_api::security::SecurityTable;
use ottla_control_api::{BoundedTable, CrowdedTable};
use ottla_model::quoted;

use crate::health::Finding;
use crate::observer::Observation;

pub(super) fn crowded(seen: &Observation) -> Vec<Finding> {
    seen.tables.iter().map(finding).collect()
}

fn finding(CrowdedTable { table, percent, main_user }: &CrowdedTable) -> Finding {
    let mut message = format!("the table of {table} is {percent} % full");
    if let Some((name, share)) = main_user {
        let is_principal = name.starts_with("User:") || name.starts_with("Group:");
        let holder = if is_principal { "" } else { "the names that begin with " };
        message += &format!(", with {share} % of it for {holder}{}", quoted(name));
    }
    let (remedy, command) = match table {
        BoundedTable::Partitions => ("delete unused topics", "topic list"),
        BoundedTable::AssignedReplicas => {
            ("delete unused topics, or their assignments", "topic list")
        }
        BoundedTable::TransactionalIds => (
            "let applications reuse their ids, or lower transactional.id.expiration.ms",
            "txn list",
        ),
        BoundedTable::OpenTransactions => ("abort large transactions", "txn list --open"),
        BoundedTable::SharePartitions | BoundedTable::DeliveryRanges => {
            ("delete unused share groups", "group list")
        }
        BoundedTable::BrokerConfigs => (
            "finalize the upgrade, or delete configs of groups and subscriptions",
            "cluster upgrade status",
        ),
        BoundedTable::Security(SecurityTable::Acls) => {
            ("replace ACLs by prefixed ones", "acl list")
        }
        BoundedTable::Security(SecurityTable::Quotas) => {
            ("replace quotas by defaults", "quota list")
        }
        BoundedTable::Security(SecurityTable::GroupConfigs) => {
            ("delete the configs of unused groups", "group list")
        }
        BoundedTable::Security(SecurityTable::Namespaces) => {
            ("delete unused namespaces", "namespace list")
        }
        BoundedTable::Security(SecurityTable::Aliases) => ("delete unused aliases", "alias list"),
        BoundedTable::Documents => ("delete unused subjects permanently, or cuts", "schema list"),
        BoundedTable::OwnedDocuments => {
            ("delete unused sources and pipelines, and expire steps", "source list")
        }
        BoundedTable::Security(_) => ("delete unused users, and revoke their tokens", "user list"),
    };
    let has_ids = matches!(table, BoundedTable::TransactionalIds | BoundedTable::OpenTransactions);
    let id = main_user.as_ref().filter(|_| has_ids).map(|(name, _)| name.as_str());
    Finding::new("table_nearly_full", None, message, remedy)
        .with_command(format!("ottla {command}"))
        .naming_transactional_id(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_names_the_table_and_its_main_user_to_those_who_may_list_it() {
        let main_user = Some(("ads-".to_owned(), 70));
        let mut found = finding(&CrowdedTable {
            table: BoundedTable::TransactionalIds,
            percent: 85,
            main_user,
        });
        found.hide_transactional_id(|id| id == "ads-");
        let expected = "the table of transactional ids is 85 % full, with 70 % of it for the names that begin with ads-";
        assert_eq!(found.message, expected);
        found.hide_transactional_id(|_| false);
        assert!(!serde_json::to_string(&found).unwrap().contains("ads-"), "{found:?}");
    }
}

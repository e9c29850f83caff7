//! The tables that are near their bounds, each with its main user.

use std::collections::BTreeMap;

use ottla_control_api::{BoundedTable, CrowdedTable};
use ottla_format::command::{SecurityEntry, SecurityTable};

use crate::State;
use crate::limits::{
    CROWDED_PERCENT, SCHEMAS_BYTES_MAX, TENANT_DOCUMENTS_BYTES_MAX, USERS_COUNTED_MAX,
};
use crate::semantics::{
    ASSIGNED_REPLICAS_MAX, DELIVERY_RANGES_MAX, ENTITY_CONFIGS_BYTES_MAX,
    OPEN_TRANSACTIONS_BYTES_MAX, OWNED_BYTES_MAX, PARTITIONS_MAX, SECURITY_TABLE_BYTES_MAX,
    SHARE_PARTITIONS_MAX, TRANSACTIONAL_IDS_BYTES_MAX,
};
use crate::tables::table::Table as _;

impl State {
    /// See [`Surveys::crowded_tables`](ottla_control_api::Surveys::crowded_tables). Only such a table is read.
    pub fn crowded_tables(&self) -> Vec<CrowdedTable> {
        let crowded = BoundedTable::ALL.into_iter().filter_map(|table| {
            let percent = self.percent_used(table);
            (percent >= CROWDED_PERCENT).then(|| {
                let main_user = self.main_user(table).map(|(name, share)| (name.to_owned(), share));
                CrowdedTable { table, percent, main_user }
            })
        });
        crowded.collect()
    }

    fn percent_used(&self, table: BoundedTable) -> u64 {
        let of = |used: usize, max: usize| (100 * used / max) as u64;
        let (ids_bytes, open_bytes) = self.transactions.bytes();
        match table {
            BoundedTable::Partitions => of(self.topics.partition_count(), PARTITIONS_MAX),
            BoundedTable::AssignedReplicas => {
                of(self.topics.assigned_replicas(), ASSIGNED_REPLICAS_MAX)
            }
            BoundedTable::TransactionalIds => 100 * ids_bytes / TRANSACTIONAL_IDS_BYTES_MAX,
            BoundedTable::OpenTransactions => 100 * open_bytes / OPEN_TRANSACTIONS_BYTES_MAX,
            BoundedTable::SharePartitions => of(self.deliveries.count(), SHARE_PARTITIONS_MAX),
            BoundedTable::DeliveryRanges => 100 * self.deliveries.ranges() / DELIVERY_RANGES_MAX,
            BoundedTable::BrokerConfigs => {
                of(self.entity_configs.text_bytes() as usize, ENTITY_CONFIGS_BYTES_MAX)
            }
            BoundedTable::Documents => {
                // By the bounds at which schemas are refused.
                let all = self.documents.memory_bytes() as u64;
                let schemas = self.documents.schema_bytes().all as u64;
                (100 * all / TENANT_DOCUMENTS_BYTES_MAX).max(100 * schemas / SCHEMAS_BYTES_MAX)
            }
            BoundedTable::OwnedDocuments => {
                // A namespace must leave as much free as it holds.
                let needed = self.documents.owned_bytes() + self.documents.most_owned_bytes();
                of(needed, OWNED_BYTES_MAX).min(100)
            }
            BoundedTable::Security(table) => {
                let entries = self.security.counts()[table as usize] as usize;
                let by_bytes = of(self.security.bytes_of(table), SECURITY_TABLE_BYTES_MAX);
                of(entries, table.entries_max()).max(by_bytes)
            }
        }
    }

    /// A principal where the entries have one. Otherwise a group, or the prefix of names that a team commonly has.
    fn main_user(&self, table: BoundedTable) -> Option<(&str, u64)> {
        let topics = self.topics.iter().map(|topic| &**topic.info());
        let ids = self.transactions.after(None);
        let deliveries = self.deliveries.iter();
        let group_id = |group| self.groups.by_number[&group].entry.id.as_str();
        match table {
            BoundedTable::Partitions => {
                heaviest(topics.map(|one| (prefix(one.name.as_str()), one.partitions as usize)))
            }
            BoundedTable::AssignedReplicas => {
                heaviest(topics.map(|one| (prefix(one.name.as_str()), one.assigned_replicas())))
            }
            BoundedTable::TransactionalIds => {
                heaviest(ids.map(|one| (prefix(one.entry.id.as_str()), 1)))
            }
            BoundedTable::OpenTransactions => heaviest(ids.filter_map(|one| {
                let bytes = self.transactions.bytes_of(one.open()?.producer.id);
                Some((prefix(one.entry.id.as_str()), bytes as usize))
            })),
            BoundedTable::SharePartitions => {
                heaviest(deliveries.map(|((group, _), _)| (prefix(group_id(group)), 1)))
            }
            BoundedTable::DeliveryRanges => heaviest(
                deliveries.map(|((group, _), entry)| (prefix(group_id(group)), entry.ranges.len())),
            ),
            BoundedTable::BrokerConfigs => {
                heaviest(self.entity_configs.entry()?.iter().map(|(entity, configs)| {
                    let name = entity.values().flatten().next_back().map_or("", String::as_str);
                    let bytes = configs.iter().map(|(config, value)| config.len() + value.len());
                    (prefix(name), name.len() + bytes.sum::<usize>())
                }))
            }
            // Not everybody who reads findings may list these.
            BoundedTable::Security(SecurityTable::Quotas)
            | BoundedTable::Documents
            | BoundedTable::OwnedDocuments => None,
            BoundedTable::Security(table) => heaviest(
                self.security.entries_of(table).map(|entry| (user_of(entry), entry.text_bytes())),
            ),
        }
    }
}

fn user_of(entry: &SecurityEntry) -> &str {
    match (entry, entry.holder()) {
        (_, Some(holder)) => holder.as_str(),
        (SecurityEntry::Acl(acl), _) => acl.principal.as_str(),
        (SecurityEntry::Credential { user, .. }, _) => prefix(user),
        (SecurityEntry::GroupConfigs(entry), _) => prefix(entry.group.as_str()),
        (SecurityEntry::Alias(alias), _) => prefix(alias.name.as_str()),
        _ => "",
    }
}

/// A name up to and with its first separator, or up to its first digit.
fn prefix(name: &str) -> &str {
    let mut rest = name.char_indices().skip(1);
    match rest.find(|(_, char)| char.is_ascii_punctuation() || char.is_ascii_digit()) {
        Some((at, char)) if char.is_ascii_digit() => &name[..at],
        Some((at, _)) => &name[..=at],
        None => name,
    }
}

/// The name with the most weight, and its part of all in percent. When the list of names is full, the lighter half
/// of them is forgotten.
fn heaviest<'a>(entries: impl Iterator<Item = (&'a str, usize)>) -> Option<(&'a str, u64)> {
    let mut weights: BTreeMap<&str, usize> = BTreeMap::new();
    let mut total = 0;
    for (name, weight) in entries {
        total += weight;
        *weights.entry(name).or_default() += weight;
        if weights.len() > USERS_COUNTED_MAX {
            let mut all: Vec<usize> = weights.values().copied().collect();
            let median = *all.select_nth_unstable(USERS_COUNTED_MAX / 2).1;
            weights.retain(|_, weight| *weight > median);
        }
    }
    weights.remove("");
    let (name, weight) = weights.into_iter().max_by_key(|(_, weight)| *weight)?;
    Some((name, (100 * weight / total.max(1)) as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_main_user_is_found_among_any_number_of_names() {
        let names = ["ads.clicks", "ads-1", "job17", "_own", ""].map(prefix);
        assert_eq!(names, ["ads.", "ads-", "job", "_own", ""]);
        let others: Vec<String> = (0..30_000).map(|number| number.to_string()).collect();
        let entries = others.iter().flat_map(|other| [(other.as_str(), 1), ("ads.", 1)]);
        assert_eq!(heaviest(entries), Some(("ads.", 50)));
    }
}

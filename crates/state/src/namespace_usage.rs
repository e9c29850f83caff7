//! The entries that each namespace holds, and those that a command would add.
//!
//! The state keeps no counters for this, and `apply` knows no limit of a namespace. The leader counts when it needs to,
//! and refuses a command before it is proposed.

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::ClusterTopic;
use ottla_control_api::namespace_limits::{
    MeasuredUse, NamespaceLimit, NamespaceMeasure as Measure, NamespaceStanding, NamespaceUsage,
    percent_of_table, refusal,
};
use ottla_format::command::{
    AssignReplicas, CommandBody, CreateTopic, SecurityChange, SecurityEntry, SecurityKey,
    SecurityTable,
};
use ottla_format::owned::OwnerKeys;
use ottla_model::{GroupId, NamespaceName, PartitionId, TransactionalId};

use crate::State;
use crate::semantics::{
    ASSIGNED_REPLICAS_MAX, OPEN_TRANSACTIONS_BYTES_MAX, PARTITIONS_MAX, SECURITY_TABLE_BYTES_MAX,
    SHARE_PARTITIONS_MAX, TRANSACTION_ENTRY_BYTES, TRANSACTIONAL_IDS_BYTES_MAX,
};

/// The measures that are security tables.
const SECURITY_MEASURES: [(Measure, SecurityTable); 6] = [
    (Measure::Credentials, SecurityTable::Credentials),
    (Measure::Acls, SecurityTable::Acls),
    (Measure::Quotas, SecurityTable::Quotas),
    (Measure::Tokens, SecurityTable::Tokens),
    (Measure::GroupConfigs, SecurityTable::GroupConfigs),
    (Measure::Aliases, SecurityTable::Aliases),
];

/// An amount of a measure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeldAmount {
    /// In the unit of its limit.
    pub count: u64,
    /// Its weight in a table that is bounded by bytes.
    pub bytes: u64,
}

impl HeldAmount {
    fn of(count: usize) -> Self {
        Self { count: count as u64, bytes: 0 }
    }

    /// The sum of both.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self { count: self.count + other.count, bytes: self.bytes + other.bytes }
    }

    /// The part of it beyond the other one.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        Self {
            count: self.count.saturating_sub(other.count),
            bytes: self.bytes.saturating_sub(other.bytes),
        }
    }

    /// Whether it is nothing.
    pub fn is_zero(self) -> bool {
        self == Self::default()
    }

    /// This amount of a measure, beside the bound of its table.
    pub fn as_use_of(self, measure: Measure) -> MeasuredUse {
        let bound = table_bound(measure);
        let percent = |held: u64, max| (100 * u128::from(held)).checked_div(u128::from(max));
        let fuller = percent(self.count, bound.count).max(percent(self.bytes, bound.bytes));
        MeasuredUse { amount: self.count, table_percent: fuller.unwrap_or(0) as u64 }
    }
}

/// The bound of a measure's table. A part that is 0 is not bounded.
fn table_bound(measure: Measure) -> HeldAmount {
    match measure {
        Measure::Partitions => HeldAmount::of(PARTITIONS_MAX),
        Measure::AssignedReplicas => HeldAmount::of(ASSIGNED_REPLICAS_MAX),
        Measure::SharePartitions => HeldAmount::of(SHARE_PARTITIONS_MAX),
        Measure::TransactionalIds => HeldAmount { count: 0, bytes: TRANSACTIONAL_IDS_BYTES_MAX },
        Measure::OpenTransactions => HeldAmount { count: 0, bytes: OPEN_TRANSACTIONS_BYTES_MAX },
        _ => security_table(measure).map_or_else(HeldAmount::default, |table| HeldAmount {
            count: table.entries_max() as u64,
            bytes: SECURITY_TABLE_BYTES_MAX as u64,
        }),
    }
}

fn security_table(measure: Measure) -> Option<SecurityTable> {
    SECURITY_MEASURES.iter().find(|(known, _)| *known == measure).map(|(_, table)| *table)
}

/// The growth of one measure of one namespace by a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamespaceGrowth {
    /// The namespace.
    pub namespace: NamespaceName,
    /// The measure.
    pub measure: Measure,
    /// Zero for a measure that grows later, in commands that many namespaces share. It must be within its limits now.
    pub added: HeldAmount,
    count_max: Option<u64>,
    percent_max: Option<u64>,
}

impl NamespaceGrowth {
    /// Whether a limit applies to it.
    pub fn is_limited(&self) -> bool {
        self.count_max.is_some() || self.percent_max.is_some()
    }

    /// The text of its refusal, if it does not fit beside the amount that the namespace holds.
    pub fn refusal_beside(&self, held: HeldAmount) -> Option<String> {
        let after = held.plus(self.added);
        // A namespace beyond a lowered limit can still change the entries that it has.
        let counts = self.added.count > 0 || self.added.is_zero();
        let bound = table_bound(self.measure);
        let exceeds_share = |percent: &u64| {
            let exceeds = |amount, max| max > 0 && amount > max * percent / 100;
            (counts && exceeds(after.count, bound.count)) || exceeds(after.bytes, bound.bytes)
        };
        let (limit, value) = match self.count_max.filter(|max| counts && after.count > *max) {
            Some(max) => (NamespaceLimit::Hard(self.measure), max),
            None => (NamespaceLimit::MetadataPercent, self.percent_max.filter(exceeds_share)?),
        };
        let entries = self.measure.name().replace('.', " ");
        let remedy = match self.added.count {
            0 => format!("reduce its {entries}"),
            added => {
                format!("it has {} {entries} and asks for {added} more; free some", held.count)
            }
        };
        Some(refusal(&self.namespace, limit, value, &remedy))
    }
}

/// Amounts by namespace and measure.
#[derive(Default)]
struct GrowthSums(BTreeMap<(NamespaceName, Measure), HeldAmount>);

impl GrowthSums {
    fn add(&mut self, stored_name: &str, measure: Measure, amount: HeldAmount) {
        if !amount.is_zero() {
            let sum = self.require(stored_name, measure);
            *sum = sum.plus(amount);
        }
    }

    fn require(&mut self, stored_name: &str, measure: Measure) -> &mut HeldAmount {
        self.0.entry((NamespaceName::of_stored(stored_name), measure)).or_default()
    }
}

/// Whether a command of this kind can add to a measure or use a reserve. Commits of records cannot be refused for one namespace.
pub fn may_grow_namespace(command: &CommandBody) -> bool {
    matches!(
        command,
        CommandBody::CreateTopic(_)
            | CommandBody::CreatePartitions(_)
            | CommandBody::AssignReplicas(_)
            | CommandBody::PutGroup(_)
            | CommandBody::CommitOffsets(_)
            | CommandBody::CommitPendingOffsets(_)
            | CommandBody::InitTransactions(_)
            | CommandBody::ChangeSecurity(_)
            | CommandBody::AddToTransaction(_)
            | CommandBody::ChangeTopicConfigs(_)
            | CommandBody::ChangeOwned(_)
            | CommandBody::ChangeDocuments(_)
            | CommandBody::ChangeJob(_)
    )
}

impl State {
    /// Whether a namespace exists besides `default`, or that one has an entry for its limits.
    pub fn has_namespace_entries(&self) -> bool {
        self.security.counts()[SecurityTable::Namespaces as usize] > 0
    }

    /// The namespaces that have an entry, with their limits and without their use. It walks over all security tables.
    pub fn namespace_limits(&self) -> NamespaceUsage {
        let entries = self.security.entries_of(SecurityTable::Namespaces).filter_map(|entry| {
            let SecurityEntry::Namespace(entry) = entry else { return None };
            let id = if entry.name.is_default() { 0 } else { entry.id };
            let standing =
                NamespaceStanding { id, limits: entry.limits.clone(), used: BTreeMap::new() };
            Some((entry.name.as_str().into(), standing))
        });
        entries.collect()
    }

    /// The amount that each namespace holds of a measure. It walks over one whole table.
    pub fn held_by_namespaces(&self, measure: Measure) -> BTreeMap<NamespaceName, HeldAmount> {
        let topics = self.topics.iter().filter(|topic| !ClusterTopic::has_id(topic.info().id));
        let infos = topics.map(|topic| (topic.info().name.as_str(), topic));
        let ids = self.transactions.after(None);
        match measure {
            Measure::StoredBytes => self.stored_bytes_by_namespace(),
            Measure::MetadataBytes => self.memory_ledger().in_shares(),
            Measure::Partitions => {
                sum(infos.map(|(name, topic)| (name, partitions(topic.info().partitions))))
            }
            Measure::AssignedReplicas => {
                sum(infos
                    .map(|(name, topic)| (name, HeldAmount::of(topic.info().assigned_replicas()))))
            }
            Measure::Groups => {
                let groups = self.groups.by_number.values().filter(|group| group.is_listed());
                sum(groups.map(|group| (group.entry.id.as_str(), HeldAmount::of(1))))
            }
            Measure::SharePartitions => sum(self.deliveries.iter().map(|((group, _), _)| {
                (self.groups.by_number[&group].entry.id.as_str(), HeldAmount::of(1))
            })),
            Measure::TransactionalIds => {
                let heads = OwnerKeys("").heads();
                let owners = self.documents.range(&heads, None);
                let owners = owners.filter_map(|head| Some(OwnerKeys::of_head(&head.key)?.0));
                let only_owners = owners
                    .filter(|id| self.transactions.get(&TransactionalId::from(*id)).is_none());
                let ids = ids.map(|known| known.entry.id.as_str());
                let ids = ids.map(|id| (id, transactional_id(id)));
                sum(ids.chain(only_owners.map(|id| (id, HeldAmount::of(1)))))
            }
            Measure::OpenTransactions => sum(ids.filter_map(|known| {
                let bytes = self.transactions.bytes_of(known.open()?.producer.id);
                Some((known.entry.id.as_str(), HeldAmount { count: 1, bytes }))
            })),
            _ => {
                let table = security_table(measure).into_iter();
                let entries = table.flat_map(|table| self.security.entries_of(table));
                sum(entries.map(|entry| (entry.namespace_prefix(), security_entry(entry))))
            }
        }
    }

    /// The amounts that a command would add to this state, each with the limits of its namespace.
    pub fn namespace_growth(&self, command: &CommandBody) -> Vec<NamespaceGrowth> {
        let mut sums = GrowthSums::default();
        match command {
            CommandBody::CreateTopic(create) if self.is_new_topic(create) => {
                sums.add(create.name.as_str(), Measure::Partitions, partitions(create.partitions));
            }
            CommandBody::CreatePartitions(create) => {
                if let Some(topic) = self.topics.get(create.topic).map(|topic| topic.info()) {
                    let added = partitions(create.total).minus(partitions(topic.partitions));
                    sums.add(topic.name.as_str(), Measure::Partitions, added);
                }
            }
            CommandBody::AssignReplicas(assign) => self.add_replicas(assign, &mut sums),
            CommandBody::PutGroup(put) => self.add_group(&put.group, &mut sums),
            CommandBody::CommitOffsets(commit) => self.add_group(&commit.group, &mut sums),
            CommandBody::CommitPendingOffsets(commit) => {
                self.add_group(&commit.group, &mut sums);
                let offsets: Vec<_> = commit.offsets.iter().collect();
                let producer = commit.transaction.producer.id;
                let bytes = self.transactions.added_bytes(producer, &commit.group, &offsets);
                self.add_to_open(&commit.transaction.id, bytes, &mut sums);
            }
            CommandBody::AddToTransaction(add) => {
                let partitions = add.partitions.iter();
                let new =
                    partitions.filter(|id| !self.transactions.has_partition(add.producer.id, **id));
                self.add_to_open(&add.id, new.count() as u64 * TRANSACTION_ENTRY_BYTES, &mut sums);
            }
            CommandBody::InitTransactions(init) if self.transactions.get(&init.id).is_none() => {
                let id = init.id.as_str();
                let counted = HeldAmount::of(usize::from(self.owns_documents(id)));
                sums.add(id, Measure::TransactionalIds, transactional_id(id).minus(counted));
                sums.require(id, Measure::OpenTransactions);
            }
            CommandBody::ChangeOwned(change) if self.transactions.get(&change.id).is_none() => {
                let is_new = !self.owns_documents(change.id.as_str());
                let added = HeldAmount::of(usize::from(is_new));
                sums.add(change.id.as_str(), Measure::TransactionalIds, added);
            }
            CommandBody::ChangeSecurity(changes) => self.add_security(changes, &mut sums),
            _ => {}
        }
        self.with_limits(sums)
    }

    /// The same for the first start offsets of a share group in these partitions, which may also create the group.
    pub fn share_start_growth(
        &self,
        group: &GroupId,
        partitions: &[PartitionId],
    ) -> Vec<NamespaceGrowth> {
        let mut sums = GrowthSums::default();
        self.add_group(group, &mut sums);
        let number = self.groups.numbers.get(group);
        let is_new = |id: &&PartitionId| {
            number.is_none_or(|number| self.deliveries.get((*number, **id)).is_none())
        };
        let added = HeldAmount::of(partitions.iter().filter(is_new).count());
        sums.add(group.as_str(), Measure::SharePartitions, added);
        let mut all = self.with_limits(sums);
        // The limit `share.partitions` refuses only the members of a new group.
        for growth in all.iter_mut().filter(|growth| growth.measure == Measure::SharePartitions) {
            growth.count_max = None;
        }
        all
    }

    fn with_limits(&self, sums: GrowthSums) -> Vec<NamespaceGrowth> {
        let unset = BTreeMap::new();
        let growth = sums.0.into_iter().map(|((namespace, measure), added)| {
            let limits = self.namespace(&namespace).map_or(&unset, |entry| &entry.limits);
            let has_bound = !table_bound(measure).is_zero() && self.has_namespace_entries();
            NamespaceGrowth {
                count_max: NamespaceLimit::Hard(measure).value_in(limits),
                percent_max: percent_of_table(&namespace, limits, measure).filter(|_| has_bound),
                namespace,
                measure,
                added,
            }
        });
        growth.collect()
    }

    /// Whether all open transactions together exceed the smallest share of their table. Otherwise no namespace can
    /// exceed its own, and transactions grow without a check.
    pub fn has_large_open_transactions(&self) -> bool {
        self.transactions.bytes().1 > OPEN_TRANSACTIONS_BYTES_MAX / 100
    }

    fn add_to_open(&self, id: &TransactionalId, bytes: u64, sums: &mut GrowthSums) {
        if self.has_large_open_transactions() {
            sums.add(id.as_str(), Measure::OpenTransactions, HeldAmount { count: 0, bytes });
        }
    }

    /// Whether a command would create a topic of a namespace.
    pub(crate) fn is_new_topic(&self, create: &CreateTopic) -> bool {
        !self.topics.was_created(create.id)
            && self.topics.with_colliding_name(&create.name).is_none()
            && !ClusterTopic::has_id(create.id)
    }

    /// Such an id counts once, also without a producer, and never expires.
    pub(crate) fn owns_documents(&self, id: &str) -> bool {
        self.documents.get(&OwnerKeys(id).head()).is_some()
    }

    fn add_replicas(&self, assign: &AssignReplicas, sums: &mut GrowthSums) {
        let Some(topic) = self.topics.get(assign.topic).map(|topic| topic.info()) else { return };
        let after = assign.partitions.values().map(Vec::len).sum();
        let replaced = assign.partitions.keys().filter_map(|index| topic.assignment.get(index));
        let added = HeldAmount::of(after).minus(HeldAmount::of(replaced.map(Vec::len).sum()));
        sums.add(topic.name.as_str(), Measure::AssignedReplicas, added);
    }

    fn add_group(&self, group: &GroupId, sums: &mut GrowthSums) {
        let known = self.groups.numbers.get(group).map(|number| &self.groups.by_number[number]);
        if !known.is_some_and(|known| known.is_listed()) {
            sums.add(group.as_str(), Measure::Groups, HeldAmount::of(1));
            sums.require(group.as_str(), Measure::SharePartitions);
        }
    }

    /// Removals are not subtracted: the sums are upper bounds.
    fn add_security(&self, changes: &[SecurityChange], sums: &mut GrowthSums) {
        let mut counted = BTreeSet::<SecurityKey>::new();
        for change in changes {
            let after = match change {
                SecurityChange::Put(entry) => Some(entry.clone()),
                SecurityChange::ConfigureGroup(edit) => {
                    let configs = edit.applied_to(self.security.group_configs(&edit.group));
                    configs.map(|configs| SecurityEntry::GroupConfigs(configs.into()))
                }
                _ => None,
            };
            let Some(after) = after else { continue };
            let known = SECURITY_MEASURES.iter().find(|(_, table)| *table == after.table());
            let Some((measure, _)) = known else { continue };
            let key = after.key();
            let before = self.security.get(&key).map(security_entry).unwrap_or_default();
            let mut added = security_entry(&after).minus(before);
            if !counted.insert(key) {
                added.count = 0;
            }
            sums.add(after.namespace_prefix(), *measure, added);
        }
    }
}

fn partitions(count: i32) -> HeldAmount {
    HeldAmount { count: u64::try_from(count).unwrap_or(0), bytes: 0 }
}

fn transactional_id(id: &str) -> HeldAmount {
    HeldAmount { count: 1, bytes: TRANSACTION_ENTRY_BYTES + id.len() as u64 }
}

fn security_entry(entry: &SecurityEntry) -> HeldAmount {
    HeldAmount { count: 1, bytes: entry.text_bytes() as u64 }
}

/// Sums amounts by the namespaces of their stored names.
pub(crate) fn sum<'a>(
    amounts: impl Iterator<Item = (&'a str, HeldAmount)>,
) -> BTreeMap<NamespaceName, HeldAmount> {
    let mut by_prefix: BTreeMap<&str, HeldAmount> = BTreeMap::new();
    for (stored_name, amount) in amounts.filter(|(_, amount)| !amount.is_zero()) {
        let sum = by_prefix.entry(NamespaceName::prefix_in(stored_name)).or_default();
        *sum = sum.plus(amount);
    }
    by_prefix.into_iter().map(|(prefix, sum)| (NamespaceName::of_stored(prefix), sum)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn growth(measure: Measure, added: HeldAmount, count_max: Option<u64>) -> NamespaceGrowth {
        let namespace = NamespaceName::new("red").unwrap();
        NamespaceGrowth { namespace, measure, added, count_max, percent_max: Some(25) }
    }

    #[test]
    fn a_refusal_names_the_limit_or_the_share_of_the_table() {
        let three = growth(Measure::Partitions, HeldAmount::of(3), Some(10));
        assert_eq!(three.refusal_beside(HeldAmount::of(7)), None);
        let text = three.refusal_beside(HeldAmount::of(8)).unwrap();
        assert!(text.contains("red is at its limit partitions=10: it has 8 partitions"), "{text}");
        let three = NamespaceGrowth { count_max: None, ..three };
        assert_eq!(three.refusal_beside(HeldAmount::of(PARTITIONS_MAX / 4 - 3)), None);
        let text = three.refusal_beside(HeldAmount::of(PARTITIONS_MAX / 4)).unwrap();
        assert!(text.contains("metadata.percent=25"), "{text}");
    }

    #[test]
    fn long_texts_fill_a_share_before_their_number_does() {
        let held = HeldAmount { count: 5, bytes: SECURITY_TABLE_BYTES_MAX as u64 / 4 };
        assert_eq!(held.as_use_of(Measure::Acls), MeasuredUse { amount: 5, table_percent: 25 });
        let another = growth(Measure::Acls, HeldAmount { count: 1, bytes: 1 }, None);
        assert!(another.refusal_beside(held).is_some());
    }

    #[test]
    fn beyond_a_lowered_limit_entries_can_change_but_nothing_that_needs_more_begins() {
        let longer = growth(Measure::GroupConfigs, HeldAmount { count: 0, bytes: 9 }, Some(1));
        assert_eq!(longer.refusal_beside(HeldAmount::of(5)), None);
        let later = growth(Measure::SharePartitions, HeldAmount::default(), Some(5));
        assert_eq!(later.refusal_beside(HeldAmount::of(5)), None);
        assert!(later.refusal_beside(HeldAmount::of(6)).is_some());
    }
}

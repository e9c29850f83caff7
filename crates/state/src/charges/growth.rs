//! The memory that a command would add to namespaces.
//!
//! A command that adds nothing is never refused. Neither is one that replaces a value by a short one: the entry's own
//! weight dwarfs that growth, and a position must be able to gain a digit. The next count finds those bytes.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::ClusterTopic;
use ottla_control_api::namespace_limits::{MemoryShare, NamespaceMeasure as Measure};
use ottla_control_api::topic_configs::GrowthPolicy;
use ottla_format::command::{
    ChangeOwned, ChangeTopicConfigs, CommandBody, CommittedOffset, CreatePartitions, CreateTopic,
    DocumentChange, PutGroup,
};
use ottla_format::hold::RecordHold;
use ottla_format::owned::OwnerKeys;
use ottla_model::{GroupId, GroupNumber, NamespaceName, PartitionId};

use super::weights;
use crate::State;
use crate::limits::{POSITION_GROWTH_BYTES, SHORT_CONFIGS_BYTES, SHORT_VALUE_BYTES};
use crate::namespace_usage::NamespaceGrowth;
use crate::size::{
    ASSIGNED_REPLICA_BYTES, GROUP_OFFSET_BYTES, SECURITY_ENTRY_BYTES, SHARE_PARTITION_BYTES,
};
use crate::tables::document_kinds::DocumentKind;
use crate::tables::documents::memory_of;
use crate::tables::groups::Group;

/// Decides how far a growth may take a namespace beyond its share. New things are refused first, so that running
/// applications continue and an administrator can act.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GrowthClass {
    /// A new group, topic, id, schema or job. It must fit the share.
    New,
    /// The growth of a group or an id that exists. It has an eighth of the share as headroom.
    Running,
    /// The work of an administrator, or the next position of a running job. It has a quarter.
    Essential,
    /// The content of an open transaction. It has a quarter too, and beyond that waits for other transactions to end.
    Transient,
}

impl GrowthClass {
    /// The bytes up to which a namespace may grow. `base` is its share, or the higher amount at which the leader has
    /// found it, as after an upgrade.
    pub fn ceiling(self, share: u64, base: u64) -> u64 {
        match self {
            Self::New => share,
            Self::Running => base + share / 8,
            Self::Essential | Self::Transient => base + share / 4,
        }
    }
}

/// The memory that a command would add to one namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemoryGrowth {
    /// The namespace.
    pub namespace: NamespaceName,
    /// Never 0.
    pub bytes: u64,
    /// The lowest class among the parts of the command.
    pub class: GrowthClass,
    /// The namespace's share.
    pub share: MemoryShare,
}

/// The growth by the prefixes of namespaces.
#[derive(Default)]
struct MemorySums<'a>(BTreeMap<&'a str, (u64, GrowthClass)>);

impl<'a> MemorySums<'a> {
    fn add(&mut self, stored_name: &'a str, bytes: u64, class: GrowthClass) {
        if bytes > 0 {
            let sum = self.0.entry(NamespaceName::prefix_in(stored_name)).or_insert((0, class));
            *sum = (sum.0 + bytes, sum.1.min(class));
        }
    }
}

/// The memory of the values that a command writes, and of those that it replaces.
#[derive(Clone, Copy, Default)]
pub(super) struct Replacement {
    written: u64,
    freed: u64,
}

impl Replacement {
    /// Notes one value by its weights, which are 0 for an absent one.
    fn note(&mut self, before: u64, after: u64, value_bytes: usize) {
        let is_negligible = before > 0 && after > before && value_bytes <= SHORT_VALUE_BYTES;
        if !is_negligible {
            self.written += after;
            self.freed += before;
        }
    }

    pub(super) fn growth(self) -> u64 {
        self.written.saturating_sub(self.freed)
    }
}

impl State {
    /// The memory that a command would add. `entries` is its [`State::namespace_growth`].
    pub fn memory_growth(
        &self,
        command: &CommandBody,
        entries: &[NamespaceGrowth],
        state_bytes_max: u64,
    ) -> Vec<MemoryGrowth> {
        let mut sums = MemorySums::default();
        entries.iter().for_each(|growth| add_entries(growth, &mut sums));
        match command {
            CommandBody::CreateTopic(create) => self.weigh_topic(create, &mut sums),
            CommandBody::CreatePartitions(create) => self.weigh_partitions(create, &mut sums),
            CommandBody::ChangeTopicConfigs(change) => self.weigh_configs(change, &mut sums),
            CommandBody::PutGroup(put) => self.weigh_group(put, &mut sums),
            CommandBody::CommitOffsets(commit) => {
                self.weigh_offsets(&commit.group, &commit.offsets, &mut sums);
            }
            // They become committed offsets with a command that cannot be refused.
            CommandBody::CommitPendingOffsets(commit) => {
                self.weigh_offsets(&commit.group, &commit.offsets, &mut sums);
            }
            CommandBody::ChangeOwned(change) => {
                let bytes = self.owned_growth(change);
                sums.add(change.id.as_str(), bytes, self.owned_class(change, bytes));
            }
            CommandBody::ChangeDocuments(change) => self.weigh_documents(change, &mut sums),
            // The job of an id follows its documents, which had to fit the share. Other jobs are those of operators.
            _ => {}
        }
        self.with_shares(sums, state_bytes_max)
    }

    /// The same for the start of a share group. `entries` is its [`State::share_start_growth`].
    pub fn share_start_memory(
        &self,
        group: &GroupId,
        entries: &[NamespaceGrowth],
        state_bytes_max: u64,
    ) -> Vec<MemoryGrowth> {
        let mut sums = MemorySums::default();
        entries.iter().for_each(|growth| add_entries(growth, &mut sums));
        add_to_group(group, self.known_group(group), 0, &mut sums);
        self.with_shares(sums, state_bytes_max)
    }

    fn with_shares(&self, sums: MemorySums<'_>, state_bytes_max: u64) -> Vec<MemoryGrowth> {
        let growth = sums.0.into_iter().map(|(prefix, (bytes, class))| {
            let namespace = NamespaceName::of_stored(prefix);
            let share = self.memory_share(&namespace, state_bytes_max);
            MemoryGrowth { namespace, bytes, class, share }
        });
        // In an ordinary cluster, `default` is so far from its share that no command needs to wait for a count.
        let is_far_below = |growth: &MemoryGrowth| {
            growth.namespace.is_default()
                && self.rough_memory_in_shares() + growth.bytes < growth.share.bytes / 2
        };
        growth.filter(|growth| !is_far_below(growth)).collect()
    }

    fn weigh_topic<'a>(&self, create: &'a CreateTopic, sums: &mut MemorySums<'a>) {
        if self.is_new_topic(create) {
            let name = create.name.as_str();
            let configs = weights::configs(&create.configs);
            let class =
                if configs <= SHORT_CONFIGS_BYTES { topic_class(name) } else { GrowthClass::New };
            let bytes = weights::bare_topic(name) + weights::partitions(create.partitions);
            sums.add(name, bytes + configs, class);
        }
    }

    /// With a growth policy, the topic's groups get offsets in the new partitions.
    fn weigh_partitions<'a>(&'a self, create: &CreatePartitions, sums: &mut MemorySums<'a>) {
        let Some(topic) = self.topics.get(create.topic).map(|topic| topic.info()) else { return };
        let added = create.total.saturating_sub(topic.partitions).max(0);
        let mut bytes = weights::partitions(added);
        if GrowthPolicy::of(&topic.configs).is_some() {
            let all = (topic.id, GroupNumber(0))..=(topic.id, GroupNumber(u64::MAX));
            let groups = self.groups.by_topic.range(all).count() as u64;
            bytes += groups * u64::from(added.unsigned_abs()) * GROUP_OFFSET_BYTES;
        }
        sums.add(topic.name.as_str(), bytes, topic_class(topic.name.as_str()));
    }

    /// A topic with short configs can always change them, so that its owner can shorten the retention.
    fn weigh_configs<'a>(&'a self, change: &ChangeTopicConfigs, sums: &mut MemorySums<'a>) {
        let topic = self.topics.get(change.topic).filter(|_| !ClusterTopic::has_id(change.topic));
        let Some(topic) = topic.map(|topic| topic.info()) else { return };
        let mut replacement = Replacement::default();
        for (name, value) in &change.changes {
            let weight = |value: Option<&String>| value.map_or(0, |v| weights::config(name, v));
            replacement.freed += weight(topic.configs.get(name));
            replacement.written += weight(value.as_ref());
        }
        let bytes = replacement.growth();
        if weights::configs(&topic.configs) + bytes > SHORT_CONFIGS_BYTES {
            let is_short = bytes <= SHORT_VALUE_BYTES as u64;
            let class = if is_short { GrowthClass::Running } else { GrowthClass::New };
            sums.add(topic.name.as_str(), bytes, class);
        }
    }

    fn weigh_group<'a>(&self, put: &'a PutGroup, sums: &mut MemorySums<'a>) {
        let group = self.known_group(&put.group);
        // The last member must be able to leave.
        if group.is_some() && put.metadata.members.is_empty() && put.metadata.application.is_empty()
        {
            return;
        }
        let stored = group.and_then(|group| group.entry.metadata.as_deref());
        let before = stored.map_or(0, weights::group_metadata);
        let bytes = weights::group_metadata(&put.metadata).saturating_sub(before);
        add_to_group(&put.group, group, bytes, sums);
    }

    fn weigh_offsets<'a>(
        &self,
        id: &'a GroupId,
        offsets: &[(PartitionId, CommittedOffset)],
        sums: &mut MemorySums<'a>,
    ) {
        let group = self.known_group(id);
        let mut replacement = Replacement::default();
        for (partition, offset) in offsets {
            let stored = group.and_then(|group| group.offsets.get(partition));
            let before = stored.map_or(0, |stored| weights::offset(&stored.committed));
            replacement.note(before, weights::offset(offset), offset.metadata.len());
        }
        add_to_group(id, group, replacement.growth(), sums);
    }

    fn known_group(&self, id: &GroupId) -> Option<&Group> {
        self.groups.by_number.get(self.groups.numbers.get(id)?).map(Arc::as_ref)
    }

    /// The memory that a change adds to the documents of an id. A hold on a topic that it holds already can always move.
    pub(super) fn owned_growth(&self, command: &ChangeOwned) -> u64 {
        let keys = OwnerKeys(command.id.as_str());
        let mut replacement = Replacement::default();
        let writes = command.change.writes.iter();
        let last_values: BTreeMap<_, _> = writes.map(|write| (&write.key, &write.value)).collect();
        for (key, value) in last_values {
            self.note_document(&keys.document(key), value.as_ref(), &mut replacement);
        }
        for hold in command.change.holds.iter().flatten() {
            let key = keys.hold(hold.topic);
            if self.documents.get(&key).is_none() {
                let value = RecordHold { offsets: hold.offsets.clone(), until: None }.encode();
                replacement.written += memory_of(&key, &value) as u64;
            }
        }
        replacement.growth()
    }

    /// The class of a change that adds these bytes to the documents of an id.
    pub(super) fn owned_class(&self, command: &ChangeOwned, bytes: u64) -> GrowthClass {
        match self.owns_documents(command.id.as_str()) {
            false => GrowthClass::New,
            true if bytes > POSITION_GROWTH_BYTES => GrowthClass::Running,
            true => GrowthClass::Essential,
        }
    }

    /// The documents of jobs and of operators are charged, but the share of memory never refuses them.
    fn weigh_documents<'a>(&self, change: &'a DocumentChange, sums: &mut MemorySums<'a>) {
        let mut by_prefix: BTreeMap<&str, Replacement> = BTreeMap::new();
        for (key, value) in last_values(change) {
            if let DocumentKind::Schema(name) | DocumentKind::Other(name) = DocumentKind::of(key) {
                let replacement = by_prefix.entry(NamespaceName::prefix_in(name)).or_default();
                self.note_document(key, value, replacement);
            }
        }
        for (prefix, replacement) in by_prefix {
            sums.add(prefix, replacement.growth(), GrowthClass::New);
        }
    }

    pub(super) fn note_document(&self, key: &str, value: Option<&Bytes>, sum: &mut Replacement) {
        let weight = |value: Option<&Bytes>| value.map_or(0, |value| memory_of(key, value) as u64);
        let stored = self.documents.get(key).map(|entry| &entry.value);
        sum.note(weight(stored), weight(value), value.map_or(0, Bytes::len));
    }
}

/// The last write of each key.
pub(super) fn last_values(change: &DocumentChange) -> BTreeMap<&str, Option<&Bytes>> {
    change.writes.iter().map(|write| (&*write.key, write.value.as_ref())).collect()
}

/// The topics of operators and of links are in `default`, where the groups of any user can fill the share.
fn topic_class(stored_name: &str) -> GrowthClass {
    match NamespaceName::prefix_in(stored_name) {
        "" => GrowthClass::Essential,
        _ => GrowthClass::New,
    }
}

fn add_to_group<'a>(id: &'a GroupId, known: Option<&Group>, bytes: u64, sums: &mut MemorySums<'a>) {
    match known {
        Some(group) if group.is_listed() => sums.add(id.as_str(), bytes, GrowthClass::Running),
        Some(_) => sums.add(id.as_str(), bytes, GrowthClass::New),
        None => sums.add(id.as_str(), bytes + weights::bare_group(id), GrowthClass::New),
    }
}

/// Adds the memory of entries whose growth their own measures have found.
fn add_entries<'a>(growth: &'a NamespaceGrowth, sums: &mut MemorySums<'a>) {
    let NamespaceGrowth { namespace, measure, added, .. } = growth;
    let name = namespace.prefix();
    let of_security = added.count * SECURITY_ENTRY_BYTES + added.bytes;
    match measure {
        Measure::AssignedReplicas => {
            sums.add(name, added.count * ASSIGNED_REPLICA_BYTES, GrowthClass::Essential);
        }
        Measure::SharePartitions => {
            sums.add(name, added.count * SHARE_PARTITION_BYTES, GrowthClass::Running);
        }
        Measure::TransactionalIds => sums.add(name, added.bytes, GrowthClass::New),
        Measure::OpenTransactions => sums.add(name, added.bytes, GrowthClass::Transient),
        Measure::Tokens | Measure::GroupConfigs => sums.add(name, of_security, GrowthClass::New),
        // In `default` only operators add these, and they must always be able to lock a user out.
        Measure::Credentials | Measure::Acls | Measure::Quotas | Measure::Aliases
            if !namespace.is_default() =>
        {
            sums.add(name, of_security, GrowthClass::Essential);
        }
        _ => {}
    }
}

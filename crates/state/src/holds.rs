//! The holders of a topic's records, for whom retention and key compaction wait.
//!
//! | Holder | Keeps | Bound |
//! | --- | --- | --- |
//! | a group in `ottla.retention.hold.groups` | unconsumed records, from retention | `ottla.retention.hold.max.ms` |
//! | a [`RecordHold`] without an end, such as a table's or a transactional id's | records from its offsets on, also from key compaction | the same |
//! | a [`RecordHold`] with an end | the same | that time |
//!
//! The bound counts from the [arrival](crate::arrivals) of a record; below feature level 16, from its timestamp. Against key
//! compaction it also counts from the last change of a transactional id.
//!
//! The hold of a transactional id on another namespace's topic applies only while its own namespace has an alias of it.
//!
//! The groups are those of the topic's namespace.
//! A group that has committed no offset has consumed nothing. A share group has consumed up to its start offset.

use std::collections::BTreeSet;

use ottla_control_api::names::NameScope;
use ottla_control_api::topic_configs::{HOLD_GROUPS, HOLD_MAX, TableMode, number};
use ottla_format::hold::RecordHold;
use ottla_format::owned::{OwnerHead, OwnerKeys};
use ottla_model::{GroupId, NamespaceName, Offset, PartitionId, TimestampMs};

use crate::State;
use crate::ages::ClockObservations;
use crate::tables::topics::Topic;

/// The holders of one topic at one time.
#[derive(Default)]
pub(crate) struct TopicHolds {
    groups: Vec<GroupId>,
    documents: Vec<RecordHold>,
    /// Those of them whose transactional ids have changed within the topic's bound.
    active: Vec<RecordHold>,
}

impl State {
    pub(crate) fn holds_of(&self, topic: &Topic, clocks: &ClockObservations) -> TopicHolds {
        let info = topic.info();
        let names = info.configs.get(HOLD_GROUPS);
        let names = names.into_iter().flat_map(|names| names.split(',')).map(str::trim);
        let has_escaped_names =
            self.security.get(&ottla_format::command::SecurityKey::EscapedNames).is_some();
        let scope = NameScope::of_stored(info.name.as_str()).allowing_reserved(has_escaped_names);
        let named = names.filter(|name| !name.is_empty());
        let groups = named.filter_map(|name| scope.group(&name.into())).collect();
        let now = self.oldest_kept(Some(0), clocks).create_time;
        let of_table = RecordHold::key(info.id, RecordHold::OF_TABLE);
        let range = RecordHold::all_of(info.id);
        let others = self.documents.range(&range, None).filter(|entry| entry.key != of_table);
        let mut documents = Vec::new();
        let mut active = Vec::new();
        let mut sharers = None;
        for entry in others {
            let owner = RecordHold::parse_key(&entry.key);
            let owner = owner.and_then(|(_, holder)| OwnerKeys::of_holder(holder));
            if let Some(namespace) = owner.map(|owner| NamespaceName::of_stored(owner.0))
                && namespace != scope.namespace()
                && !sharers.get_or_insert_with(|| self.sharers_of(topic)).contains(&namespace)
            {
                continue;
            }
            let hold = RecordHold::decode(&entry.value);
            if let Some(changed) = owner.and_then(|owner| self.last_change_of(owner)) {
                let oldest = self.oldest_kept(Some(number(&info.configs, HOLD_MAX)), clocks);
                active.extend((changed > oldest.append_time).then(|| hold.clone()));
            }
            documents.push(hold);
        }
        documents.retain(|hold| hold.until.is_none_or(|until| until > now));
        if TableMode::of(&info.configs).is_some() {
            let stored = self.documents.get(&of_table);
            documents
                .push(stored.map(|entry| RecordHold::decode(&entry.value)).unwrap_or_default());
        }
        TopicHolds { groups, documents, active }
    }

    /// The namespaces that have an alias of a topic.
    fn sharers_of(&self, topic: &Topic) -> BTreeSet<NamespaceName> {
        let aliases = self.security.aliases_of(topic.info().id);
        aliases.iter().map(|alias| NamespaceName::of_stored(alias.as_str())).collect()
    }

    fn last_change_of(&self, owner: OwnerKeys<'_>) -> Option<TimestampMs> {
        let head = self.documents.get(&owner.head())?;
        Some(OwnerHead::decode(&head.value).ok()?.changed)
    }
}

impl TopicHolds {
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty() && self.documents.is_empty()
    }

    /// The first offset that stays whatever its age.
    pub fn firm_start(&self, id: PartitionId) -> Offset {
        let firm = self.documents.iter().filter(|hold| hold.until.is_some());
        firm.map(|hold| hold.start(id.index)).min().unwrap_or(Offset(i64::MAX))
    }

    /// The first offset that key compaction leaves whatever its age.
    pub fn firm_uncompacted_start(&self, id: PartitionId) -> Offset {
        self.active.iter().map(|hold| hold.start(id.index)).fold(self.firm_start(id), Offset::min)
    }

    /// The first offset that key compaction leaves within the topic's bound.
    pub fn uncompacted_start(&self, id: PartitionId) -> Option<Offset> {
        let bounded = self.documents.iter().filter(|hold| hold.until.is_none());
        bounded.map(|hold| hold.start(id.index)).min()
    }

    /// The first offset that retention leaves within the topic's bound.
    pub fn retained_start(&self, state: &State, id: PartitionId) -> Option<Offset> {
        let consumed = |group| state.consumed(group, id).unwrap_or(Offset::ZERO);
        self.groups.iter().map(consumed).chain(self.uncompacted_start(id)).min()
    }
}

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
//! A holder of another namespace is [charged](crate::stored_bytes) for the records that only it keeps, and its hold begins no
//! earlier than that namespace's [floor](crate::hold_floors).
//!
//! The groups are those of the topic's namespace.
//! A group that has committed no offset has consumed nothing. A share group has consumed up to its start offset.

use std::collections::BTreeSet;

use ottla_control_api::RecordHolder;
use ottla_control_api::names::NameScope;
use ottla_control_api::topic_configs::{HOLD_GROUPS, HOLD_MAX, TableMode, number};
use ottla_format::cut::CutKeys;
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
    documents: Vec<DocumentHold>,
}

struct DocumentHold {
    holder: RecordHolder,
    hold: RecordHold,
    /// Whether its transactional id has changed within the topic's bound.
    is_active: bool,
    /// Whether the holder is in another namespace than the topic.
    is_foreign: bool,
}

/// The holder that the last part of a hold's key names.
pub(crate) fn holder_of_key(holder: &str) -> RecordHolder {
    if holder == RecordHold::OF_TABLE {
        RecordHolder::Table
    } else if let Some(OwnerKeys(id)) = OwnerKeys::of_holder(holder) {
        RecordHolder::TransactionalId(id.into())
    } else if let Some(cut) = CutKeys::of_holder(holder) {
        RecordHolder::Cut([cut.scope, cut.name].concat().into())
    } else {
        RecordHolder::Unknown
    }
}

/// Moves the start of a hold to a floor, in the partitions in which that is later.
fn raise(hold: &mut RecordHold, floor: &RecordHold) {
    hold.offsets.resize(hold.offsets.len().max(floor.offsets.len()), Offset::ZERO);
    for (start, floor) in hold.offsets.iter_mut().zip(&floor.offsets) {
        *start = (*start).max(*floor);
    }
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
        let mut sharers = None;
        for entry in others {
            let named = RecordHold::parse_key(&entry.key).map_or("", |(_, holder)| holder);
            let holder = holder_of_key(named);
            let owner = OwnerKeys::of_holder(named);
            let foreign = holder.namespace().filter(|namespace| *namespace != scope.namespace());
            if let Some(namespace) = foreign.as_ref().filter(|_| owner.is_some())
                && !sharers.get_or_insert_with(|| self.sharers_of(topic)).contains(namespace)
            {
                continue;
            }
            let mut hold = RecordHold::decode(&entry.value);
            if let Some(floor) = foreign.as_ref().and_then(|name| self.hold_floor(info.id, name)) {
                raise(&mut hold, &floor);
            }
            let is_active = owner.and_then(|owner| self.last_change_of(owner)).is_some_and(|at| {
                at > self.oldest_kept(Some(number(&info.configs, HOLD_MAX)), clocks).append_time
            });
            documents.push(DocumentHold { holder, hold, is_active, is_foreign: foreign.is_some() });
        }
        documents.retain(|document| document.hold.until.is_none_or(|until| until > now));
        if TableMode::of(&info.configs).is_some() {
            let stored = self.documents.get(&of_table);
            let hold = stored.map(|entry| RecordHold::decode(&entry.value)).unwrap_or_default();
            let holder = RecordHolder::Table;
            documents.push(DocumentHold { holder, hold, is_active: false, is_foreign: false });
        }
        TopicHolds { groups, documents }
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

    fn holds(&self) -> impl Iterator<Item = &RecordHold> {
        self.documents.iter().map(|document| &document.hold)
    }

    /// The holders in the topic's namespace, and those in others.
    pub fn split_foreign(self) -> (Self, Self) {
        let (foreign, own) = self.documents.into_iter().partition(|document| document.is_foreign);
        let foreign = Self { groups: Vec::new(), documents: foreign };
        (Self { groups: self.groups, documents: own }, foreign)
    }

    /// The holder with a document that is furthest behind in a partition, with its first held offset.
    pub fn earliest_document(&self, id: PartitionId) -> Option<(Offset, RecordHolder)> {
        let first = self.documents.iter().min_by_key(|document| document.hold.start(id.index))?;
        Some((first.hold.start(id.index), first.holder.clone()))
    }

    /// The same among all holders.
    pub fn earliest_reader(
        &self,
        state: &State,
        id: PartitionId,
    ) -> Option<(Offset, RecordHolder)> {
        let groups = self.groups.iter().map(|group| {
            let consumed = state.consumed(group, id).unwrap_or(Offset::ZERO);
            (consumed, RecordHolder::Group(group.as_str().into()))
        });
        groups.chain(self.earliest_document(id)).min()
    }

    /// The first offset that stays whatever its age.
    pub fn firm_start(&self, id: PartitionId) -> Offset {
        let firm = self.holds().filter(|hold| hold.until.is_some());
        firm.map(|hold| hold.start(id.index)).min().unwrap_or(Offset(i64::MAX))
    }

    /// The first offset that key compaction leaves whatever its age.
    pub fn firm_uncompacted_start(&self, id: PartitionId) -> Offset {
        let active = self.documents.iter().filter(|document| document.is_active);
        active.map(|document| document.hold.start(id.index)).fold(self.firm_start(id), Offset::min)
    }

    /// The first offset that key compaction leaves within the topic's bound.
    pub fn uncompacted_start(&self, id: PartitionId) -> Option<Offset> {
        let bounded = self.holds().filter(|hold| hold.until.is_none());
        bounded.map(|hold| hold.start(id.index)).min()
    }

    /// The first offset that retention leaves within the topic's bound.
    pub fn retained_start(&self, state: &State, id: PartitionId) -> Option<Offset> {
        let consumed = |group| state.consumed(group, id).unwrap_or(Offset::ZERO);
        self.groups.iter().map(consumed).chain(self.uncompacted_start(id)).min()
    }
}

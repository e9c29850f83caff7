//! Consumer groups: committed offsets and durable metadata.
//!
//! A group has a *number*, which a counter of the state assigns when the group is created. Offsets,
//! indexes and records have the number; the id, a text that a client chose, is kept once. No number
//! is assigned twice, so that no offset of a forgotten group shows in a later one with the same id.
//!
//! A group without members is *idle* since its last member left or its last offset was committed,
//! in replicated time. An index by that time finds expired groups without a scan. Groups with
//! members are in an index of their own. Their coordinator loads them after a start, because
//! members that died with it do not send requests.
//!
//! A coordinator stores the first members of a group with their assignment, up to minutes after they joined. It
//! has loaded the group by then, and that counts as a use. Otherwise the group could expire while they join.
//!
//! # Fence
//!
//! A coordinator that loads a group gets a *group epoch*. The group keeps the epoch and the sequence
//! of its last write, and refuses a write that does not follow it ([`GroupFence::follows`]). So a
//! former coordinator stores nothing, and neither does a late command of the present one.
//!
//! A group that does not exist has no fence. It belongs to the first coordinator that writes it, and
//! the others learn that from the refusal of their writes. Thus a request about a group that does not
//! exist leaves nothing in the state.
//!
//! A group with a fence is forgotten only when it expires, also without members and offsets, and
//! when it is deleted. Otherwise a late command could create it again.

mod reads;
mod records;
mod removal;

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use ottla_control_api::offsets_partition;
use ottla_control_api::topic_configs::GrowthPolicy;
use ottla_format::command::{
    CommittedOffset, Fenced, GroupFence, GroupKind, GroupMember, GroupMetadata, PutGroup,
};
use ottla_format::state::{GroupEntry, StateKey, StoredOffset};
use ottla_model::{
    GroupEpoch, GroupId, GroupNumber, Offset, PartitionId, PartitionIndex, TimestampMs, TopicId,
};

use crate::change_tracker::ChangeTracker;
use crate::semantics::{COMMIT_TIMES_FROM, FULL_OFFSETS_TOPIC_FROM, LOADS_ARE_USES_FROM};
pub(crate) use removal::GroupRemoval;

/// A group, which exists while it has members, an offset or a fence. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Group {
    pub(crate) entry: GroupEntry,
    /// The place of the last write; `None` when no coordinator had a group epoch yet.
    pub(crate) fence: Option<GroupFence>,
    pub(crate) offsets: OrdMap<PartitionId, StoredOffset>,
}

/// All groups. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Groups {
    pub(crate) numbers: OrdMap<GroupId, GroupNumber>,
    pub(crate) by_number: OrdMap<GroupNumber, Arc<Group>>,
    /// The groups with offsets in a topic, so that its deletion visits no others.
    pub(crate) by_topic: OrdSet<(TopicId, GroupNumber)>,
    /// The groups without members, the longest idle first.
    pub(crate) idle: OrdSet<(TimestampMs, GroupNumber)>,
    /// The groups with members.
    pub(crate) active: OrdSet<GroupId>,
    /// The time of the last write in each partition of the offsets topic. Right together with the tombstones only.
    pub(crate) last_writes: OrdMap<PartitionIndex, TimestampMs>,
}

impl Group {
    /// The bytes of texts that clients chose: in the entry and beside the offsets.
    pub(crate) fn text_bytes(&self) -> u64 {
        let offsets = self.offsets.values().map(|offset| offset.committed.metadata.len() as u64);
        entry_text_bytes(&self.entry) + offsets.sum::<u64>()
    }

    /// The partitions of a topic in which the group has an offset.
    pub(crate) fn partitions_of(&self, topic: TopicId) -> impl Iterator<Item = PartitionId> {
        let partition = |index| PartitionId { topic, index: PartitionIndex(index) };
        self.offsets.range(partition(i32::MIN)..=partition(i32::MAX)).map(|(id, _)| *id)
    }

    /// Whether clients see the group: it has more than a fence.
    pub(crate) fn is_listed(&self) -> bool {
        self.entry.metadata.is_some() || !self.offsets.is_empty()
    }

    /// Whether the group has anything to be kept for.
    pub(crate) fn is_needed(&self) -> bool {
        self.entry.has_members() || !self.offsets.is_empty() || self.fence.is_some()
    }
}

impl Groups {
    /// Begins a group epoch: writes of the earlier ones are refused from now on.
    pub(crate) fn take(&mut self, group: &GroupId, epoch: GroupEpoch, tracker: &mut ChangeTracker) {
        let Some(number) = self.numbers.get(group).copied() else { return };
        self.set_fence(number, GroupFence::start(epoch), tracker);
        if tracker.counters.feature_level >= LOADS_ARE_USES_FROM {
            self.refresh_idle_time(number, tracker);
        }
    }

    /// Checks that a write may follow the last one of its group.
    pub(crate) fn check_fence(
        &self,
        group: &GroupId,
        write: Option<GroupFence>,
    ) -> Result<(), Fenced> {
        let Some(group) = self.numbers.get(group).and_then(|n| self.by_number.get(n)) else {
            return Ok(());
        };
        let is_accepted = match (group.fence, write) {
            (Some(last), Some(write)) => write.follows(last),
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        };
        if is_accepted { Ok(()) } else { Err(Fenced) }
    }

    fn set_fence(&mut self, number: GroupNumber, fence: GroupFence, tracker: &mut ChangeTracker) {
        let Some(group) = self.by_number.get_mut(&number) else { return };
        if group.fence == Some(fence) {
            return;
        }
        let before = Arc::make_mut(group).fence.replace(fence);
        fence_removed(number, before, tracker);
        tracker.added(StateKey::GroupFence(number), &fence);
    }

    /// The place of a group's last write.
    pub(crate) fn fence(&self, group: &GroupId) -> Option<GroupFence> {
        self.by_number.get(self.numbers.get(group)?)?.fence
    }

    /// Notes a write that another table stores. The group is created if it does not exist.
    pub(crate) fn note_write(
        &mut self,
        group: &GroupId,
        fence: GroupFence,
        tracker: &mut ChangeTracker,
    ) {
        let number = self.get_or_create(group, tracker);
        self.refresh_idle_time(number, tracker);
        self.set_fence(number, fence, tracker);
    }

    /// Stores offsets, and the place of their write if they have one. The group is created if it does not exist.
    pub(crate) fn commit_offsets(
        &mut self,
        (group, fence): (&GroupId, Option<GroupFence>),
        offsets: &[&(PartitionId, CommittedOffset)],
        tracker: &mut ChangeTracker,
    ) {
        let number = self.get_or_create(group, tracker);
        let keeps_time = tracker.counters.feature_level >= COMMIT_TIMES_FROM;
        let committed_at = keeps_time.then_some(tracker.counters.time);
        for (partition, committed) in offsets {
            let offset = StoredOffset { committed: committed.clone(), committed_at };
            self.put_offset(number, *partition, offset, tracker);
        }
        self.refresh_idle_time(number, tracker);
        committed_at.into_iter().for_each(|at| self.written(group, at));
        fence.into_iter().for_each(|fence| self.set_fence(number, fence, tracker));
    }

    /// Gives a group the first offsets of partitions in which it has none. That is no use of the group, so its expiry stays.
    pub(crate) fn start_in(
        &mut self,
        number: GroupNumber,
        starts: impl Iterator<Item = (PartitionId, Offset)>,
        tracker: &mut ChangeTracker,
    ) {
        let now = tracker.counters.time;
        let leader_epoch = GrowthPolicy::START_EPOCH;
        for (partition, offset) in starts {
            if self.by_number[&number].offsets.contains_key(&partition) {
                continue;
            }
            let committed = CommittedOffset { offset, leader_epoch, metadata: "".into() };
            let offset = StoredOffset { committed, committed_at: Some(now) };
            self.put_offset(number, partition, offset, tracker);
        }
        let group = self.by_number[&number].entry.id.clone();
        self.written(&group, now);
    }

    fn put_offset(
        &mut self,
        number: GroupNumber,
        partition: PartitionId,
        offset: StoredOffset,
        tracker: &mut ChangeTracker,
    ) {
        let key = StateKey::GroupOffset(number, partition);
        tracker.digest.add(&key, |out| offset.put(out));
        tracker.counts.text_bytes += offset.committed.metadata.len() as u64;
        if let Some(before) = self.insert_offset(number, partition, offset).flatten() {
            tracker.digest.remove(&key, |out| before.put(out));
            tracker.counts.text_bytes -= before.committed.metadata.len() as u64;
        } else {
            tracker.counts.group_offsets += 1;
        }
        tracker.dirty.mark(StateKey::GroupOffset(number, partition));
    }

    /// Replaces a group's metadata. A group without members is kept while it has offsets or a fence.
    pub(crate) fn put(
        &mut self,
        put: &PutGroup,
        tracker: &mut ChangeTracker,
    ) -> Option<GroupRemoval> {
        let known = self.numbers.get(&put.group).copied();
        let group = known.and_then(|number| self.by_number.get(&number));
        let has_offsets = group.is_some_and(|group| !group.offsets.is_empty());
        if put.metadata.members.is_empty() && !has_offsets && put.fence.is_none() {
            return known.and_then(|number| self.remove(number, tracker));
        }
        let was_shown = group.is_some_and(|group| group.entry.written_at.is_some());
        let is_shown = put.kind == GroupKind::Classic
            && tracker.counters.feature_level >= FULL_OFFSETS_TOPIC_FROM;
        let written_at = is_shown.then_some(tracker.counters.time);
        let number = self.get_or_create(&put.group, tracker);
        self.change(number, tracker, |entry| {
            entry.kind = put.kind;
            entry.metadata = Some(Arc::new(put.metadata.clone()));
            entry.written_at = written_at;
        });
        written_at.into_iter().for_each(|at| self.written(&put.group, at));
        put.fence.into_iter().for_each(|fence| self.set_fence(number, fence, tracker));
        // A classic group that becomes a consumer group loses its record, as in Kafka.
        (was_shown && !is_shown).then(|| GroupRemoval::of_group(&put.group))
    }

    /// Gives a group an id that no other has. For the offsets topic, its records are written now under the new id.
    /// Returns the records that are gone under the old one.
    pub(crate) fn rename(
        &mut self,
        old: &GroupId,
        new: &GroupId,
        tracker: &mut ChangeTracker,
    ) -> GroupRemoval {
        let now = tracker.counters.time;
        let number = self.numbers.remove(old).expect("the caller has found the group");
        let displaced = self.numbers.insert(new.clone(), number);
        assert_eq!(displaced, None, "{new} is the id of another group");
        let before = Arc::clone(&self.by_number[&number]);
        self.change(number, tracker, |entry| {
            entry.id = new.clone();
            entry.written_at = entry.written_at.map(|_| now);
        });
        for (partition, offset) in &before.offsets {
            let offset = StoredOffset { committed_at: Some(now), ..offset.clone() };
            self.put_offset(number, *partition, offset, tracker);
        }
        if before.entry.written_at.is_some() || !before.offsets.is_empty() {
            self.written(new, now);
        }
        let offsets = before.offsets.keys().copied().collect();
        GroupRemoval { group: old.clone(), offsets, is_group_gone: before.is_listed() }
    }

    /// Removes the members of all groups. A group without offsets and without a fence goes with them.
    pub(crate) fn remove_members(&mut self, tracker: &mut ChangeTracker) -> Vec<GroupRemoval> {
        let (now, mut removals) = (tracker.counters.time, Vec::new());
        for id in self.active.clone() {
            let number = self.numbers[&id];
            let written_at = self.by_number[&number].entry.written_at.map(|_| now);
            self.change(number, tracker, |entry| {
                let metadata = Arc::make_mut(entry.metadata.as_mut().expect("it has members"));
                (metadata.members, metadata.leader, metadata.protocol) = (Vec::new(), None, None);
                entry.written_at = written_at;
            });
            written_at.into_iter().for_each(|at| self.written(&id, at));
            if !self.by_number[&number].is_needed() {
                removals.extend(self.remove(number, tracker));
            }
        }
        removals
    }

    fn written(&mut self, group: &GroupId, at: TimestampMs) {
        self.last_writes.insert(offsets_partition(group), at);
    }

    /// The number of the group with this id, which is created if it does not exist.
    fn get_or_create(&mut self, id: &GroupId, tracker: &mut ChangeTracker) -> GroupNumber {
        if let Some(number) = self.numbers.get(id) {
            return *number;
        }
        let number = tracker.counters.next_group;
        tracker.counters.next_group = GroupNumber(number.0 + 1);
        let entry = GroupEntry {
            id: id.clone(),
            kind: GroupKind::Classic,
            idle_since: Some(tracker.counters.time),
            metadata: None,
            written_at: None,
        };
        self.entry_added(number, &entry, tracker);
        self.insert(number, entry);
        number
    }

    /// Sets the idle time of a group without members to now.
    fn refresh_idle_time(&mut self, number: GroupNumber, tracker: &mut ChangeTracker) {
        let now = tracker.counters.time;
        let is_current = |group: &Arc<Group>| group.entry.idle_since.is_none_or(|at| at == now);
        if !self.by_number.get(&number).is_some_and(is_current) {
            self.change(number, tracker, |_| {});
        }
    }

    /// Changes a group's entry, and sets its idle time to now if it has no members.
    fn change(
        &mut self,
        number: GroupNumber,
        tracker: &mut ChangeTracker,
        change: impl FnOnce(&mut GroupEntry),
    ) {
        let Some(group) = self.by_number.get(&number) else { return };
        let mut entry = group.entry.clone();
        self.entry_removed(number, &entry, tracker);
        change(&mut entry);
        entry.idle_since = (!entry.has_members()).then_some(tracker.counters.time);
        self.entry_added(number, &entry, tracker);
        if let Some(group) = self.by_number.get_mut(&number) {
            Arc::make_mut(group).entry = entry;
        }
    }

    /// Records and indexes an entry that the state now has.
    fn entry_added(
        &mut self,
        number: GroupNumber,
        entry: &GroupEntry,
        tracker: &mut ChangeTracker,
    ) {
        tracker.added(StateKey::Group(number), entry);
        tracker.counts.text_bytes += entry_text_bytes(entry);
        self.index(number, entry);
    }

    /// The reverse of [`Groups::entry_added`].
    fn entry_removed(
        &mut self,
        number: GroupNumber,
        entry: &GroupEntry,
        tracker: &mut ChangeTracker,
    ) {
        tracker.removed(StateKey::Group(number), entry);
        tracker.counts.text_bytes -= entry_text_bytes(entry);
        if let Some(since) = entry.idle_since {
            self.idle.remove(&(since, number));
        } else {
            self.active.remove(&entry.id);
        }
    }

    fn index(&mut self, number: GroupNumber, entry: &GroupEntry) {
        if let Some(since) = entry.idle_since {
            self.idle.insert((since, number));
        } else {
            self.active.insert(entry.id.clone());
        }
    }

    /// Inserts a new group without offsets. The caller indexes it.
    fn insert(&mut self, number: GroupNumber, entry: GroupEntry) {
        self.numbers.insert(entry.id.clone(), number);
        let group = Group { entry, fence: None, offsets: OrdMap::new() };
        self.by_number.insert(number, Arc::new(group));
    }

    /// Inserts an offset. Returns the previous one; the outer `None` means that there is no such
    /// group.
    fn insert_offset(
        &mut self,
        number: GroupNumber,
        partition: PartitionId,
        offset: StoredOffset,
    ) -> Option<Option<StoredOffset>> {
        let group = Arc::make_mut(self.by_number.get_mut(&number)?);
        let before = group.offsets.insert(partition, offset);
        if before.is_none() {
            self.by_topic.insert((partition.topic, number));
        }
        Some(before)
    }
}

/// Records that a group no longer has this fence.
fn fence_removed(number: GroupNumber, fence: Option<GroupFence>, tracker: &mut ChangeTracker) {
    if let Some(fence) = fence {
        tracker.removed(StateKey::GroupFence(number), &fence);
    }
}

/// The bytes of the texts in a group's entry.
fn entry_text_bytes(entry: &GroupEntry) -> u64 {
    (entry.id.as_str().len() + entry.metadata.as_deref().map_or(0, metadata_bytes)) as u64
}

/// The bytes of the texts in a group's metadata, subscriptions and assignments of members included.
pub(crate) fn metadata_bytes(metadata: &GroupMetadata) -> usize {
    let of_member = |member: &GroupMember| {
        let protocols = member.protocols.iter().map(|(name, bytes)| name.len() + bytes.len());
        member.member_id.len()
            + member.instance_id.as_deref().map_or(0, str::len)
            + member.client_id.len()
            + member.client_host.len()
            + protocols.sum::<usize>()
            + member.assignment.len()
    };
    let members: usize = metadata.members.iter().map(of_member).sum();
    metadata.protocol_type.len() + metadata.application.len() + members
}

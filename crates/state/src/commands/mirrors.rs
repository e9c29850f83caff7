//! Mirrored topics: appends at the offsets of their source, and the switches between mirrored and writable.
//!
//! A mirrored partition takes no batch of a producer, and remembers no producer of the source. So no copied producer id
//! makes a later write look like a duplicate. Its open transactions have no transactional id and no deadline: they end with
//! a copied marker, or with the switch.
//!
//! A producer that keeps running through a switch brings its id and its sequences along. So a cluster with mirrors assigns
//! ids from a range that follows from its own id, and a switched topic takes any sequence of an earlier producer.
//!
//! A reversal never moves an offset back under the same topic id (I-ONE, I-FWD). It deletes the topic, and divides its extents
//! between two new ones. The extent that holds a common end goes to the saved records, and the link copies its first part again.
//! The aliases and the offsets of consumer groups pass to the common part.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::topic_configs::GrowthPolicy;
use ottla_control_api::view::{Change, TopicInfo};
use ottla_control_api::{COPIED_OFFSET_EPOCH, LINK_PART_SEPARATOR, MirrorConfigs, MirrorPosition};
use ottla_format::command::{
    AliasEntry, AppendCopies, CommittedOffset, CopiedGroup, CopyPoint, DocumentChange,
    DocumentWrite, Fenced, GroupKind, MirrorChange, MirrorRefusal, PointRecords, SecurityEntry,
    TopicReversal, check_topic_configs,
};
use ottla_format::point::exact_point_key;
use ottla_format::state::{ExtentEntry, ObjectEntry, ObjectStatus};
use ottla_model::{
    GroupNumber, ObjectId, ObjectName, Offset, PartitionId, ProducerEpoch, ProducerId,
    ProducerIdAndEpoch, TimestampMs, TopicId,
};

use super::partitions::{entry, refer};
use crate::State;
use crate::semantics::{
    OWN_PRODUCER_ID_BANDS, PRODUCER_ID_BAND, PRODUCER_IDS_SKIPPED, SAFE_SWITCHES_FROM,
};
use crate::tables::objects::dead_since;
use crate::tables::released_extents::ReleasedExtents;
use crate::tables::topics::Topic;
use crate::view_changes::{ViewChanges, view_extent};

impl State {
    /// The end of each partition of the topics that exist.
    pub fn mirror_positions(&self, topics: &[TopicId]) -> Vec<MirrorPosition> {
        let topics = topics.iter().filter_map(|topic| self.topics.get(*topic));
        let positions = topics.flat_map(Topic::partitions).map(|(id, partition)| MirrorPosition {
            partition: id,
            bounds: partition.bounds(),
            last_timestamp: (partition.extents.last())
                .map_or(TimestampMs::NONE, |extent| extent.max_timestamp),
            open: partition.ranges.open().map(|(producer, _)| producer).collect(),
        });
        positions.collect()
    }

    /// Partitions are independent: one that has another end, or is not mirrored by this link, takes nothing.
    pub(super) fn append_copies(
        &mut self,
        append: &AppendCopies,
        changes: &mut ViewChanges,
    ) -> Result<bool, Fenced> {
        let AppendCopies { job, output, partitions } = append;
        self.check_lease(*job, output.lease)?;
        let name = Arc::clone(&self.jobs.get(*job).ok_or(Fenced)?.definition.name);
        let link = name.split(LINK_PART_SEPARATOR).next();
        let Some(nonce) = self.leases.decide_output(*job, output.output, &mut self.tracker) else {
            return Ok(false);
        };
        let number = self.tracker.counters.next_object;
        self.tracker.counters.next_object = ObjectId(number.0 + 1);
        let mut object = ObjectEntry {
            name: ObjectName::merged(*job, nonce, output.output, output.attempt),
            size: output.size,
            live_bytes: 0,
            references: 0,
            status: ObjectStatus::Live,
            level: output.level,
            dead_since: ObjectEntry::ALL_LIVE,
        };
        let mut appended = Vec::new();
        let runs = output.extents.chunk_by(|a, b| a.partition == b.partition);
        for (run, terms) in runs.zip(partitions) {
            let id = terms.partition;
            let extents: Vec<ExtentEntry> = run.iter().map(|one| entry(one, number)).collect();
            let is_mirrored = run[0].partition == id && self.link_of(id.topic) == link;
            let partition = self.topics.partition_mut(id).filter(|_| is_mirrored);
            if let Some(partition) = partition.filter(|one| one.accepts_copies(terms, &extents)) {
                let aborted = partition.append_copies(terms, &extents, &mut self.tracker);
                aborted
                    .into_iter()
                    .for_each(|range| changes.push(Change::Aborted { partition: id, range }));
                refer(&mut object, &extents);
                appended.push((terms, extents));
            }
        }
        let is_whole = object.references as usize == output.extents.len();
        object.dead_since = dead_since(!is_whole, &self.tracker);
        if object.references == 0 {
            object.status = ObjectStatus::Condemned { at: self.time() };
        }
        self.objects.insert(number, object, &mut self.tracker);
        for (terms, extents) in appended {
            self.show_copies(terms.partition, terms.log_start, extents, changes);
        }
        self.take_own_producer_ids(changes);
        Ok(is_whole)
    }

    /// The offsets and the documents follow only if all partitions take their records. Otherwise, and if the table of
    /// documents is full, the stored point stays behind the records, and is no longer exact.
    pub(super) fn copy_point(
        &mut self,
        command: &CopyPoint,
        changes: &mut ViewChanges,
    ) -> Result<bool, Fenced> {
        let CopyPoint { records, groups, documents, is_exact } = command;
        let (job, is_whole) = match records {
            PointRecords::Object(append) => {
                let next_object = self.tracker.counters.next_object;
                let is_whole = self.append_copies(append, changes)?;
                (append.job, (self.tracker.counters.next_object != next_object).then_some(is_whole))
            }
            PointRecords::Empty { job, lease, output } => {
                self.check_lease(*job, *lease)?;
                (*job, self.leases.decide_output(*job, *output, &mut self.tracker).map(|_| true))
            }
        };
        let link = Arc::clone(&self.jobs.get(job).ok_or(Fenced)?.definition.name);
        // A repetition, or a late copy.
        let Some(is_whole) = is_whole else { return Ok(false) };
        let exact = |is_exact: bool| DocumentWrite {
            key: exact_point_key(&link),
            value: is_exact.then(Bytes::new),
        };
        let mut write = |writes: Vec<DocumentWrite>| {
            let change = DocumentChange { conditions: Vec::new(), writes };
            self.change_documents(&change, changes).is_ok()
        };
        let is_stored = is_whole && write([&documents[..], &[exact(*is_exact)]].concat());
        if !is_stored {
            assert!(write(vec![exact(false)]), "a removal always fits");
        }
        if is_whole {
            self.copy_offsets(&link, groups);
        }
        Ok(is_stored)
    }

    /// Continues the producer ids in this cluster's own range. Brokers drop their blocks of ids with the new leader epoch.
    fn take_own_producer_ids(&mut self, changes: &mut ViewChanges) {
        let next = self.tracker.counters.next_producer_id.0;
        if self.feature_level() >= SAFE_SWITCHES_FROM && next < PRODUCER_ID_BAND {
            let cluster = self.cluster().0;
            let band = 1 + (cluster % OWN_PRODUCER_ID_BANDS as u128) as i64;
            // The ids that losses have skipped stay skipped. Half of the distance to the next skip remains to be assigned.
            let skipped = next - next % PRODUCER_IDS_SKIPPED;
            let place = ((cluster >> 64) % (PRODUCER_IDS_SKIPPED / 2) as u128) as i64;
            self.tracker.counters.next_producer_id =
                ProducerId(band * PRODUCER_ID_BAND + skipped + place);
            // Otherwise the skipped ids, which are those of other clusters, would have to begin with sequence 0.
            self.producer_ids.time_lost(&mut self.tracker);
            self.move_leaders(changes);
        }
    }

    /// Moves the log start to that of the source, and notifies watchers of the extents that remain.
    fn show_copies(
        &mut self,
        id: PartitionId,
        log_start: Offset,
        extents: Vec<ExtentEntry>,
        changes: &mut ViewChanges,
    ) {
        let Self { tracker, topics, objects, .. } = self;
        let partition = topics.partition_mut(id).expect("it has just taken the extents");
        if log_start > partition.log_start {
            let mut released = ReleasedExtents::default();
            partition.trim(id, log_start, &mut released, tracker);
            if let Some(object) = partition.partly_trimmed().and_then(ExtentEntry::object) {
                objects.note_dead_records(object, tracker);
            }
            objects.release(&released, tracker);
        }
        let remaining = extents.iter().filter(|extent| extent.last_offset() >= partition.log_start);
        let shown =
            remaining.filter_map(|one| view_extent(one, |object| objects.reference(object)));
        changes.push_extents(id, partition.bounds(), shown.map(Arc::new).collect());
    }

    pub(super) fn change_mirror(
        &mut self,
        change: &MirrorChange,
        changes: &mut ViewChanges,
    ) -> Result<(), MirrorRefusal> {
        match change {
            MirrorChange::CopyOffsets { link, groups } => self.copy_offsets(link, groups),
            MirrorChange::Switch { link, topic, groups } => {
                if self.is_mirrored_by(*topic, link)? {
                    self.copy_offsets(link, groups);
                    self.switch(*topic, changes);
                }
            }
            MirrorChange::Reverse { link, reversal } => {
                let is_repeated = self.topics.was_created(reversal.new_id);
                if !is_repeated && !self.is_mirrored_by(reversal.topic, link)? {
                    self.reverse(link, reversal, changes)?;
                }
            }
            MirrorChange::FollowEpoch(epoch) => self.follow_epoch(*epoch, changes),
        }
        self.take_own_producer_ids(changes);
        Ok(())
    }

    fn link_of(&self, topic: TopicId) -> Option<&str> {
        self.topics.get(topic)?.info().configs.get(MirrorConfigs::LINK).map(String::as_str)
    }

    /// `false`: the topic is writable.
    fn is_mirrored_by(&self, topic: TopicId, link: &str) -> Result<bool, MirrorRefusal> {
        self.topics.get(topic).ok_or(MirrorRefusal::UnknownTopic)?;
        match self.link_of(topic) {
            Some(other) if other != link => Err(MirrorRefusal::OtherLink),
            own => Ok(own.is_some()),
        }
    }

    /// A copied offset follows its source in both directions. One that a consumer has committed here moves only forward, and
    /// only while the group has no members.
    fn copy_offsets(&mut self, link: &str, groups: &[CopiedGroup]) {
        self.tombstones.expire(&mut self.tracker);
        for CopiedGroup { group, offsets } in groups {
            let number = self.groups.numbers.get(group);
            let known = number.and_then(|number| self.groups.by_number.get(number));
            if known.is_some_and(|known| known.entry.kind == GroupKind::Share) {
                continue;
            }
            let has_members = known.is_some_and(|known| known.entry.has_members());
            let partitions: Vec<PartitionId> = offsets.keys().copied().collect();
            let present = self.group_offsets(group, Some(&partitions));
            let copied = offsets.iter().filter_map(|(id, (offset, metadata))| {
                let is_mirrored = self.link_of(id.topic) == Some(link);
                let end = self.topics.partition(*id).filter(|_| is_mirrored)?.next_offset;
                let offset = end.min(*offset);
                let follows = present.get(id).is_none_or(|own| {
                    [COPIED_OFFSET_EPOCH, GrowthPolicy::START_EPOCH].contains(&own.leader_epoch)
                        || (!has_members && own.offset < offset)
                });
                let metadata = Arc::clone(metadata);
                let copy = CommittedOffset { offset, leader_epoch: COPIED_OFFSET_EPOCH, metadata };
                follows.then_some((*id, copy))
            });
            let copied: Vec<_> = copied.collect();
            if !copied.is_empty() {
                let copied: Vec<_> = copied.iter().collect();
                self.groups.commit_offsets((group, None), &copied, &mut self.tracker);
            }
        }
    }

    fn switch(&mut self, id: TopicId, changes: &mut ViewChanges) {
        let topic = self.topics.get(id).expect("the caller has found it").clone();
        let mut configs = topic.info().configs.clone();
        let link = configs.remove(MirrorConfigs::LINK).unwrap_or_default();
        configs.remove(MirrorConfigs::STOPPED);
        configs.insert(MirrorConfigs::FORMER_LINK.to_owned(), link);
        let ends: Vec<String> =
            topic.partitions().map(|(_, one)| one.bounds().last_stable.0.to_string()).collect();
        configs.insert(MirrorConfigs::SWITCHED_AT.to_owned(), ends.join(","));
        if check_topic_configs(&configs).is_err() {
            configs.remove(MirrorConfigs::SWITCHED_AT);
        }
        self.replace_topic_info(topic.info().with_configs(configs), changes);
        if self.feature_level() >= SAFE_SWITCHES_FROM {
            let next = self.tracker.counters.next_producer_id;
            self.topics.forget_producers(id, next, &mut self.tracker);
        }
        for (id, partition) in topic.partitions() {
            for (producer, _) in partition.ranges.open() {
                let producer = ProducerIdAndEpoch { id: producer, epoch: ProducerEpoch(0) };
                self.write_marker(id, producer, false, changes);
            }
        }
    }

    fn reverse(
        &mut self,
        link: &str,
        reversal: &TopicReversal,
        changes: &mut ViewChanges,
    ) -> Result<(), MirrorRefusal> {
        let topic = self.topics.get(reversal.topic).expect("the caller has found it").clone();
        let mut configs = topic.info().configs.clone();
        configs.retain(|name, _| !MirrorConfigs::ALL.contains(&name.as_str()));
        configs.insert(MirrorConfigs::LINK.to_owned(), link.to_owned());
        configs.insert(MirrorConfigs::SOURCE.to_owned(), reversal.source.to_string());
        let mirrored = topic.info().with_configs(configs);
        let has_surplus = topic.partitions().any(|(id, partition)| {
            common_end(reversal, id).is_none_or(|end| partition.next_offset > end)
                || partition.ranges.first_open().is_some()
        });
        if !has_surplus {
            self.replace_topic_info(mirrored, changes);
            if self.feature_level() >= SAFE_SWITCHES_FROM {
                self.mark_offsets_as_copied(reversal.topic);
            }
            return Ok(());
        }
        let TopicReversal { new_id, saved_id, ref saved_name, .. } = *reversal;
        let is_id_taken = new_id == saved_id || self.topics.was_created(saved_id);
        if is_id_taken
            || self.topics.with_colliding_name(saved_name).is_some()
            || self.security.colliding_alias(saved_name).is_some()
        {
            return Err(MirrorRefusal::NameTaken);
        }
        if !self.has_room_for_partitions(mirrored.partitions) {
            return Err(MirrorRefusal::TooManyPartitions);
        }
        // They could otherwise commit without their part in this topic.
        let open = topic.partitions().flat_map(|(id, _)| self.open_ranges(id));
        let open: Vec<_> = open.map(|range| range.transaction).collect();
        self.abort_transactions(&open, changes);
        changes.forget_partitions_of(reversal.topic);
        let aliases = self.aliases_after(reversal);
        let groups = self.offsets_moved(reversal.topic, reversal.new_id);
        self.divide(mirrored, reversal, changes);
        for alias in aliases {
            // A namespace that is being deleted refuses it, and needs it no more.
            _ = self.put_entry(SecurityEntry::Alias(Arc::new(alias)), changes);
        }
        self.copy_offsets(link, &groups);
        Ok(())
    }

    /// The aliases of a topic, for its common part. Each gets a new id, as the topic does.
    fn aliases_after(&self, reversal: &TopicReversal) -> Vec<AliasEntry> {
        let names = self.security.aliases_of(reversal.topic);
        let aliases = names.iter().filter_map(|name| self.security.colliding_alias(name));
        let moved = aliases.map(|alias| AliasEntry {
            name: alias.name.clone(),
            id: TopicId(alias.id.0 ^ reversal.topic.0 ^ reversal.new_id.0),
            topic: reversal.new_id,
        });
        moved.collect()
    }

    /// Lets the offsets in a topic go back to those of its source. The outputs of the records in between may have been cut.
    fn mark_offsets_as_copied(&mut self, topic: TopicId) {
        for CopiedGroup { group, offsets } in self.offsets_moved(topic, topic) {
            let copied = offsets.into_iter().map(|(id, (offset, metadata))| {
                (id, CommittedOffset { offset, leader_epoch: COPIED_OFFSET_EPOCH, metadata })
            });
            let copied: Vec<_> = copied.collect();
            let copied: Vec<_> = copied.iter().collect();
            self.groups.commit_offsets((&group, None), &copied, &mut self.tracker);
        }
    }

    /// The offsets in a topic, under the id that it will have. The source lacks those of the groups that exist only here.
    fn offsets_moved(&self, topic: TopicId, new_id: TopicId) -> Vec<CopiedGroup> {
        let all = (topic, GroupNumber(0))..=(topic, GroupNumber(u64::MAX));
        let mut groups = Vec::new();
        for (_, number) in self.groups.by_topic.range(all) {
            let group = &self.groups.by_number[number];
            let offsets = group.partitions_of(topic).map(|id| {
                let committed = &group.offsets[&id].committed;
                let common = PartitionId { topic: new_id, ..id };
                (common, (committed.offset, Arc::clone(&committed.metadata)))
            });
            groups.push(CopiedGroup { group: group.entry.id.clone(), offsets: offsets.collect() });
        }
        groups
    }

    /// Replaces a topic by its common part and its saved records. Its objects keep their references.
    fn divide(&mut self, mirrored: TopicInfo, reversal: &TopicReversal, changes: &mut ViewChanges) {
        let whole = self.topics.get(reversal.topic).expect("the caller has found it").clone();
        let released = self.remove_topic(reversal.topic, changes).expect("it exists");
        self.tracker.counts.inline_bytes -= released.inline_bytes();
        let unlimited = ["retention.ms", "retention.bytes"].map(|name| (name.into(), "-1".into()));
        let saved = TopicInfo::new(
            reversal.saved_id,
            reversal.saved_name.clone(),
            mirrored.partitions,
            mirrored.replication_factor,
            BTreeMap::from(unlimited),
        );
        let partitions = mirrored.partitions.min(reversal.common_ends.len().max(1) as i32);
        let common =
            TopicInfo { id: reversal.new_id, partitions, assignment: Arc::default(), ..mirrored };
        let Self { tracker, topics, producer_ids, .. } = self;
        for info in [common, saved] {
            let created = topics.create(info, producer_ids.first_after_deletion(), tracker);
            changes.push(Change::Topic(created));
        }
        for (id, old) in whole.partitions() {
            let end = common_end(reversal, id).unwrap_or(Offset::ZERO);
            let common = PartitionId { topic: reversal.new_id, ..id };
            if let Some(partition) = topics.partition_mut(common) {
                partition.take_before(common, old, end, tracker);
                changes.push_extents(common, partition.bounds(), Vec::new());
            }
            let saved = PartitionId { topic: reversal.saved_id, ..id };
            let partition = topics.partition_mut(saved).expect("it has as many partitions");
            partition.take_from(saved, old, end, tracker);
            changes.push_extents(saved, partition.bounds(), Vec::new());
        }
    }
}

fn common_end(reversal: &TopicReversal, id: PartitionId) -> Option<Offset> {
    let end = reversal.common_ends.get(usize::try_from(id.index.0).ok()?)?;
    Some(Offset::ZERO.max(*end))
}

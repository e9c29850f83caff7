//! Index objects: extents leave the state for a list in the bucket, and return when a rewrite needs them.
//!
//! Neither command moves a record, so watchers learn nothing: what they know stays true. An indexed extent covers exactly
//! the offsets of its list (I-DENSE), and its index object pins the objects of the list (I-LIVE).

use std::collections::BTreeMap;

use ottla_format::command::{CommitOutput, Fenced, MergeOutcome, OpenIndex, OpenedList};
use ottla_format::state::{ExtentEntry, ListSpan, ObjectEntry, ObjectStatus, index_level};
use ottla_model::{ObjectId, ObjectName, TopicId};

use super::partitions::entry;
use crate::State;
use crate::tables::indexed_extents::can_be_listed;
use crate::tables::objects::ExtentsByObject;
use crate::view_changes::ViewChanges;

impl State {
    pub(super) fn commit_index(
        &mut self,
        CommitOutput { job, output: commit }: &CommitOutput,
        _: &mut ViewChanges,
    ) -> Result<MergeOutcome, Fenced> {
        self.check_lease(*job, commit.lease)?;
        let Self { tracker, topics, objects, leases, .. } = self;
        let Some(nonce) = leases.decide_output(*job, commit.output, tracker) else {
            return Ok(MergeOutcome::DecidedEarlier);
        };
        let index = tracker.counters.next_object;
        tracker.counters.next_object = ObjectId(index.0 + 1);
        let mut inputs = commit.inputs.clone();
        inputs.retain(|id| objects.get(*id).is_some_and(ObjectEntry::can_be_pinned));
        let is_input = |object| inputs.binary_search(&object).is_ok();
        let mut listed = ExtentsByObject::default();
        let mut spans: BTreeMap<TopicId, u64> = BTreeMap::new();
        let mut extents = 0;
        for merged in &commit.extents {
            let indexed = entry(merged, index);
            let partition = topics.partition_mut(merged.partition).filter(|_| indexed.is_indexed());
            let replaced = partition.and_then(|partition| {
                partition.replace_by_indexed(merged.partition, &indexed, is_input, tracker)
            });
            if let Some(replaced) = replaced {
                listed.add(&replaced);
                let began =
                    replaced.first().map_or(indexed.max_timestamp, |first| first.max_timestamp);
                let span = spans.entry(merged.partition.topic).or_default();
                *span = began.0.abs_diff(indexed.max_timestamp.0).max(*span);
                extents += 1;
            }
        }
        let condemned = ObjectStatus::Condemned { at: tracker.counters.time };
        let object = ObjectEntry {
            name: ObjectName::merged(*job, nonce, commit.output, commit.attempt),
            size: commit.size,
            live_bytes: 0,
            references: extents,
            status: if extents > 0 { ObjectStatus::Live } else { condemned },
            level: index_level(commit.level),
            dead_since: ObjectEntry::ALL_LIVE,
        };
        objects.insert(index, object, tracker);
        if extents > 0 {
            let spans = spans.into_iter().map(|(topic, ms)| ListSpan { topic, ms });
            objects.pin(index, &listed, spans.collect(), tracker);
        }
        Ok(MergeOutcome::Committed { extents })
    }

    pub(super) fn open_index(
        &mut self,
        open: &OpenIndex,
        _: &mut ViewChanges,
    ) -> Result<(), Fenced> {
        self.check_lease(open.job, open.lease)?;
        let mut opened = ExtentsByObject::default();
        let mut extents = 0;
        let mut bytes = 0;
        for list in &open.lists {
            if let Some(indexed) = self.open_list(open.index, list, &mut opened) {
                extents += 1;
                bytes += indexed.length();
            }
        }
        if extents > 0 {
            self.objects.unpin(open.index, &opened, &mut self.tracker);
            self.objects.release_indexed(open.index, extents, bytes, &mut self.tracker);
        }
        Ok(())
    }

    /// Replaces an indexed extent by the live extents of its list, and adds those to `opened`. Returns the indexed extent.
    fn open_list(
        &mut self,
        index: ObjectId,
        list: &OpenedList,
        opened: &mut ExtentsByObject,
    ) -> Option<ExtentEntry> {
        let Self { tracker, topics, objects, .. } = self;
        let partition = topics.partition_mut(list.partition)?;
        let mut listed: Vec<ExtentEntry> = list.extents.iter().map(ExtentEntry::from).collect();
        let base_offset = partition.indexed_extent(index, &listed)?.base_offset;
        listed.retain(|extent| extent.last_offset() >= partition.log_start);
        let mut own = ExtentsByObject::default();
        own.add(&listed);
        let pins = objects.index_objects().get(index)?;
        if !own.are_pinned_by(pins, opened) || !listed.iter().all(can_be_listed) {
            return None;
        }
        let indexed = partition.exchange(list.partition, base_offset, &listed, tracker)?.pop();
        opened.add(&listed);
        let cut = listed.first().filter(|first| first.base_offset < partition.log_start);
        if let Some(object) = cut.and_then(ExtentEntry::object) {
            objects.inherit_dead_records(object, index, tracker);
        }
        indexed
    }
}

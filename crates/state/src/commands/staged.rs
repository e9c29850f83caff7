//! The end of staged extents: their broker uploads them, or else the leader puts their bytes into the log.
//!
//! Both commands name an extent by its partition and offset, and ignore one that is not staged. So they can be repeated, and
//! can meet each other, in any order. Watchers learn nothing: the records stay the same.

use std::sync::Arc;

use ottla_format::command::{CommandBody, CommitUpload, UnstagedBatch, UploadedBatch};
use ottla_format::empty_batch::batch_without_records;
use ottla_format::staged::upload_seq;
use ottla_format::state::{ExtentEntry, ExtentLocation, ObjectEntry, ObjectStatus};
use ottla_model::{BytePosition, ExtentFlags, ObjectId, ObjectName, Offset};

use super::partitions::ReplacingExtents;
use crate::tables::objects::dead_since;
use crate::tables::partition::Partition;
use crate::tables::released_extents::ReleasedExtents;
use crate::view_changes::ViewChanges;
use crate::{StagedExtent, State};

/// A command that has replaced staged extents in a later state.
#[derive(Clone, Copy, Debug)]
pub struct LaterCommand<'a> {
    /// Its body. Other kinds than the two of this module have no effect.
    pub body: &'a CommandBody,
    /// The object that it has committed there, if any.
    pub object: Option<ObjectId>,
}

impl State {
    pub(super) fn commit_upload(&mut self, upload: &CommitUpload, _: &mut ViewChanges) {
        let Self { tracker, topics, objects, brokers, settled_objects, .. } = self;
        let Some(broker) = brokers.unfenced(upload.author) else { return };
        let seq = upload_seq(upload.last_flush);
        let name = ObjectName::wal(upload.author, broker.entry().nonce, seq, upload.attempt);
        if objects.index().has_name(name) {
            return;
        }
        let number = tracker.counters.next_object;
        let mut object = ObjectEntry {
            name,
            size: upload.size,
            live_bytes: 0,
            references: 0,
            status: ObjectStatus::Live,
            level: 0,
            // Records that were deleted since their commit are unknown here.
            dead_since: dead_since(true, tracker),
        };
        let mut released = ReleasedExtents::default();
        let is_staged = |extent: &ExtentEntry| extent.staged().is_some();
        for batches in upload.batches.chunk_by(|a, b| a.partition == b.partition) {
            let Some(id) = batches.first().map(|batch| batch.partition) else { continue };
            let Some(partition) = topics.partition_mut(id) else { continue };
            let extents = uploaded_extents(partition, upload, batches, number);
            let placed = ReplacingExtents { partition: id, extents: &extents, is_move: true };
            placed.put_into(partition, &mut object, is_staged, &mut released, tracker);
        }
        if object.references > 0 {
            settled_objects.advance(tracker);
            tracker.counters.next_object = ObjectId(number.0 + 1);
            objects.insert(number, object, tracker);
        }
    }

    pub(super) fn unstage_batches(&mut self, batches: &[UnstagedBatch], _: &mut ViewChanges) {
        for batch in batches {
            if self.has_inline_room(1, batch.bytes.as_ref().map_or(0, |bytes| bytes.len())) {
                self.unstage(batch);
            }
        }
    }

    fn unstage(&mut self, batch: &UnstagedBatch) {
        let id = batch.partition;
        let Some(partition) = self.topics.partition_mut(id) else { return };
        let Some(extent) = staged_at(partition, batch.base_offset) else { return };
        let bytes = match &batch.bytes {
            Some(bytes) if extent.staged().is_some_and(|staged| staged.has_bytes(bytes)) => {
                Arc::clone(bytes)
            }
            Some(_) => return,
            None => Arc::new(batch_without_records(extent.last_offset_delta, extent.max_timestamp)),
        };
        let inline = [ExtentEntry { location: ExtentLocation::Inline(bytes), ..extent.clone() }];
        self.tracker.extent_unstaged(id, &inline[0]);
        let released = &mut ReleasedExtents::default();
        let placed =
            partition.replace_by_merged(id, &inline, |_| true, released, &mut self.tracker);
        assert_eq!(placed.len(), 1, "I-DENSE: an extent takes the place of one with its offsets");
    }

    /// Gives all staged extents their bytes from later commands, for a state that is used without the journals. The applied
    /// index stays, and objects get the numbers that they have in the later state.
    ///
    /// No staged extent of this state may be left after those commands. So one that they do not replace was deleted by
    /// another command, and keeps only its offsets.
    pub fn settle_staged<'a>(&mut self, later: impl IntoIterator<Item = LaterCommand<'a>>) {
        let counters_before = self.tracker.counters;
        for command in later {
            match (command.body, command.object) {
                (CommandBody::CommitUpload(upload), Some(object)) => {
                    self.tracker.counters.next_object = object;
                    self.commit_upload(upload, &mut ViewChanges::default());
                }
                (CommandBody::UnstageBatches(batches), _) => {
                    batches.iter().for_each(|batch| self.unstage(batch));
                }
                _ => {}
            }
        }
        for &StagedExtent { partition, base_offset, .. } in self.tracker.staged.clone().iter() {
            self.unstage(&UnstagedBatch { partition, base_offset, bytes: None });
        }
        self.tracker.record_counters(counters_before);
    }
}

fn staged_at(partition: &Partition, base_offset: Offset) -> Option<&ExtentEntry> {
    let extent = partition.extents().from_offset(base_offset).next()?;
    (extent.base_offset == base_offset && extent.staged().is_some()).then_some(extent)
}

/// The extents of an upload in one partition. Batches that follow each other in the log and in the object share one.
fn uploaded_extents(
    partition: &Partition,
    upload: &CommitUpload,
    batches: &[UploadedBatch],
    object: ObjectId,
) -> Vec<ExtentEntry> {
    let mut extents: Vec<ExtentEntry> = Vec::new();
    for &UploadedBatch { base_offset, position, .. } in batches {
        let Some(extent) = staged_at(partition, base_offset) else { continue };
        let Some(staged) = extent.staged() else { continue };
        let end = position.0.checked_add(staged.length.into());
        let is_valid = staged.place.author == upload.author
            && staged.place.seq <= upload.last_flush
            && end.is_some_and(|end| end <= upload.size)
            && extents.last().is_none_or(|last| last.last_offset() < base_offset);
        if is_valid && !extents.last_mut().is_some_and(|last| try_join(last, extent, position)) {
            let location = ExtentLocation::Object { object, position, length: staged.length };
            extents.push(ExtentEntry { location, ..extent.clone() });
        }
    }
    extents
}

/// Adds the batch of a staged extent to the extent before it in the object, if they can be one.
fn try_join(extent: &mut ExtentEntry, next: &ExtentEntry, next_position: BytePosition) -> bool {
    // Batches without final headers share the append time of their extent.
    let has_other_time = next.flags.contains(ExtentFlags::LOG_APPEND_TIME)
        && next.max_timestamp != extent.max_timestamp;
    if extent.last_offset().plus(1) != next.base_offset
        || extent.flags != next.flags
        || has_other_time
    {
        return false;
    }
    let ExtentLocation::Object { position, length, .. } = &mut extent.location else {
        return false;
    };
    let joined_length = u32::try_from(u64::from(*length) + next.length());
    let joined_delta = u32::try_from(next.last_offset().0 - extent.base_offset.0);
    let (Ok(joined_length), Ok(joined_delta)) = (joined_length, joined_delta) else { return false };
    if position.0 + u64::from(*length) != next_position.0 {
        return false;
    }
    *length = joined_length;
    extent.last_offset_delta = joined_delta;
    extent.max_timestamp = extent.max_timestamp.max(next.max_timestamp);
    true
}

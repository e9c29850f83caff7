//! Commands that commit, abandon and forget objects. A commit assigns the offsets.

use ottla_format::codec::Result;
use ottla_format::state::{ExtentEntry, ExtentLocation, ObjectEntry, ObjectStatus, RecentBatch};
use ottla_model::{
    BrokerAuthor, BytePosition, ExtentFlags, ObjectId, ObjectName, ObjectSeq, Offset, TimestampMs,
};

use super::{V1Broker, V1State};
use crate::commit::{V1Batch, V1Upload};
use crate::identity::invalid;
use crate::limits::OUTCOMES_KEPT_MAX;

impl V1Broker {
    fn advance_frontier(&mut self, frontier: u64) {
        self.frontier = self.frontier.max(frontier.min(self.next));
    }

    /// Decides an object if it is the next one. Returns whether it was.
    fn decide(&mut self, seq: u64) -> bool {
        let is_next = seq == self.next && seq.saturating_sub(self.frontier) < OUTCOMES_KEPT_MAX;
        self.next = self.next.saturating_add(u64::from(is_next));
        is_next
    }
}

impl V1State {
    pub(super) fn abandon(&mut self, author: BrokerAuthor, frontier: u64, seq: u64) {
        if let Some(broker) = self.unfenced(author) {
            broker.advance_frontier(frontier);
            broker.decide(seq);
        }
    }

    pub(super) fn commit(
        &mut self,
        author: BrokerAuthor,
        frontier: u64,
        uploads: &[V1Upload],
    ) -> Result<()> {
        let Some(broker) = self.unfenced(author) else { return Ok(()) };
        broker.advance_frontier(frontier);
        let nonce = broker.nonce;
        let decided: Vec<_> = uploads.iter().filter(|upload| broker.decide(upload.seq)).collect();
        for upload in decided {
            let name = ObjectName::wal(author, nonce, ObjectSeq(upload.seq), upload.attempt);
            self.commit_upload(name, upload)?;
        }
        Ok(())
    }

    fn commit_upload(&mut self, name: ObjectName, upload: &V1Upload) -> Result<()> {
        let id = ObjectId(self.counters.next_object);
        self.counters.next_object = id.0.saturating_add(1);
        let (mut references, mut live_bytes) = (0_u32, 0_u64);
        for run in upload.batches.chunk_by(|a, b| a.partition == b.partition) {
            for extent in self.append_run(id, run)? {
                references = references.saturating_add(1);
                live_bytes = live_bytes.saturating_add(extent.length());
            }
        }
        let condemned = ObjectStatus::Condemned { at: self.counters.time };
        let status = if references > 0 { ObjectStatus::Live } else { condemned };
        let size = upload.size;
        self.objects.insert(
            id,
            ObjectEntry {
                name,
                size,
                live_bytes,
                references,
                status,
                level: 0,
                dead_since: ObjectEntry::UNTRACKED,
            },
        );
        Ok(())
    }

    /// Stores the acceptable batches of one partition, and returns their extents. A batch that is not
    /// stored ends the extent before it.
    fn append_run(&mut self, object: ObjectId, run: &[V1Batch]) -> Result<&[ExtentEntry]> {
        let Some(id) = run.first().map(|batch| batch.partition) else { return Ok(&[]) };
        let (Some(topic), Some(partition)) =
            (self.topics.get(&id.topic), self.partitions.get_mut(&id))
        else {
            return Ok(&[]);
        };
        let now = self.counters.time;
        let timestamp_type = topic.configs.get("message.timestamp.type");
        let append_time = timestamp_type.is_some_and(|kind| kind == "LogAppendTime").then_some(now);
        let extents_before = partition.extents.len();
        let mut is_open = false;
        for batch in run {
            if !partition.accepts(batch) {
                is_open = false;
                continue;
            }
            let base_offset = partition.next_offset;
            let next_offset = base_offset.0.checked_add(i64::from(batch.records));
            partition.next_offset = Offset(next_offset.ok_or(invalid("offset", base_offset.0))?);
            let open = partition.extents.last_mut().filter(|_| is_open);
            if open.and_then(|extent| extend(extent, batch)).is_none() {
                partition.extents.push(new_extent(object, batch, base_offset, append_time));
            }
            is_open = true;
            if let Some(producer) = batch.producer {
                let stored = RecentBatch {
                    base_sequence: producer.base_sequence,
                    last_sequence: producer.base_sequence.plus(batch.records - 1),
                    base_offset,
                    append_time: append_time.unwrap_or(TimestampMs::NONE),
                };
                let used_before = partition.remember(producer, stored, now);
                self.producer_uses.remove(&(used_before, id, producer.id));
                self.producer_uses.insert((now, id, producer.id));
            }
        }
        Ok(partition.extents.split_at(extents_before).1)
    }

    /// Takes an extent from its object, which is condemned with its last one.
    pub(super) fn release(&mut self, extent: &ExtentEntry) {
        let Some(object) = extent.object().and_then(|id| self.objects.get_mut(&id)) else { return };
        object.references = object.references.saturating_sub(1);
        object.live_bytes = object.live_bytes.saturating_sub(extent.length());
        if object.references == 0 && object.status == ObjectStatus::Live {
            object.status = ObjectStatus::Condemned { at: self.counters.time };
        }
    }

    pub(super) fn forget_objects(&mut self, objects: &[ObjectId]) {
        for id in objects {
            if self.objects.get(id).is_some_and(|object| object.status != ObjectStatus::Live) {
                self.objects.remove(id);
            }
        }
    }
}

fn new_extent(
    object: ObjectId,
    batch: &V1Batch,
    base_offset: Offset,
    append_time: Option<TimestampMs>,
) -> ExtentEntry {
    let (position, length) = (BytePosition(batch.position), batch.length);
    ExtentEntry {
        base_offset,
        last_offset_delta: (batch.records - 1).unsigned_abs(),
        max_timestamp: append_time.unwrap_or(batch.max_timestamp),
        flags: append_time.map_or(ExtentFlags::NONE, |_| ExtentFlags::LOG_APPEND_TIME),
        location: ExtentLocation::Object { object, position, length },
    }
}

/// Adds a batch to an extent. `None`, and no change, when it does not follow in the object, or the
/// extent would exceed today's 32 bits.
fn extend(extent: &mut ExtentEntry, batch: &V1Batch) -> Option<()> {
    let ExtentLocation::Object { position, length, .. } = &mut extent.location else { return None };
    if position.0.checked_add(u64::from(*length))? != batch.position {
        return None;
    }
    let last_offset_delta = extent.last_offset_delta.checked_add(batch.records.unsigned_abs())?;
    *length = length.checked_add(batch.length)?;
    extent.last_offset_delta = last_offset_delta;
    if extent.flags == ExtentFlags::NONE {
        extent.max_timestamp = extent.max_timestamp.max(batch.max_timestamp);
    }
    Some(())
}

//! The changes inside batches: records below the log start and replaced ones go, and the topic's codec is applied.
//!
//! A record that stays keeps its offset, timestamp, key, value and headers. A batch keeps its producer and its last
//! offset. An *opaque* batch is malformed or too large to decompress, and stays as it is.

use std::collections::BTreeMap;

use ottla_control_api::TopicLayout;
use ottla_control_api::topic_configs::TopicCodec;
use ottla_model::{Offset, PartitionId, TimestampMs, TimestampType};
use ottla_wire::batch::{BATCH_HEADER_BYTES, BatchHeader, Compression};
use ottla_wire::compress::compress;
use ottla_wire::decompress::Scratch;
use ottla_wire::records::PlainRecords;

use super::batches::FinalBatch;
use super::cleaner::{KeysEnd, PartitionCleaner};
use super::key_map::KeyMap;
use crate::limits::EDITED_BATCH_BYTES_MAX;

/// Edits the batches of one merge, in order. Its work blocks a thread.
#[derive(Default)]
pub(super) struct BatchEditor {
    scratch: Scratch,
    /// The keys of a key compaction.
    pub keys: Option<KeyMap>,
    /// The partitions that its first pass has reached.
    pub cleaners: BTreeMap<PartitionId, PartitionCleaner>,
    /// The bytes by which another codec may still lengthen the present extent.
    pub growth_left: usize,
    /// The opaque batches that may have records to remove.
    pub opaque_batches: u64,
}

/// The changes in one partition, besides key compaction.
#[derive(Clone, Copy)]
pub(super) struct BatchEdit {
    pub partition: PartitionId,
    pub log_start: Offset,
    pub layout: TopicLayout,
}

impl BatchEditor {
    /// The memory of the keys, and of the marks of replaced records.
    pub fn key_bytes(&self) -> usize {
        self.keys.as_ref().map_or(0, KeyMap::bytes) + self.marks_bytes()
    }

    fn marks_bytes(&self) -> usize {
        self.cleaners.values().map(|cleaner| cleaner.replaced.bytes()).sum()
    }

    /// Marks the records that the keys replace. `false`: the marks of all partitions would exceed `bytes_max`.
    pub fn mark_replaced(
        &mut self,
        partition: PartitionId,
        batches: &[FinalBatch],
        bytes_max: usize,
    ) -> bool {
        let left = bytes_max.saturating_sub(self.marks_bytes());
        let (keys, cleaner) = self
            .keys
            .as_ref()
            .zip(self.cleaners.get_mut(&partition))
            .expect("the partition is compacted");
        let bytes_max = cleaner.replaced.bytes() + left;
        batches.iter().all(|batch| {
            let records = PlainRecords::read(
                &batch.header(),
                &batch.records,
                EDITED_BATCH_BYTES_MAX,
                &mut self.scratch,
            );
            cleaner.mark(keys, batch, records.as_ref(), bytes_max)
        })
    }

    /// The first pass of key compaction.
    pub fn note_keys(
        &mut self,
        partition: PartitionId,
        batches: &[FinalBatch],
    ) -> Result<(), KeysEnd> {
        let (keys, cleaner) = self
            .keys
            .as_mut()
            .zip(self.cleaners.get_mut(&partition))
            .expect("the partition is compacted");
        batches.iter().try_for_each(|batch| {
            let records = PlainRecords::read(
                &batch.header(),
                &batch.records,
                EDITED_BATCH_BYTES_MAX,
                &mut self.scratch,
            );
            cleaner.note(keys, batch, records.as_ref())
        })
    }

    /// The remainder of the next batch.
    pub fn edit(&mut self, edit: &BatchEdit, mut batch: FinalBatch) -> Option<FinalBatch> {
        let header = batch.header();
        let mut cleaning = self.cleaners.get_mut(&edit.partition).zip(self.keys.as_ref());
        if let Some((cleaner, _)) = &mut cleaning {
            cleaner.replaced.enter_batch(header.record_count);
        }
        if batch.last_offset() < edit.log_start
            || cleaning.as_mut().is_some_and(|(cleaner, _)| !cleaner.keeps_batch(&batch))
        {
            return None;
        }
        let trimmed = (edit.log_start.0 - header.base_offset).max(0) as i32;
        let may_remove = trimmed > 0 || cleaning.is_some();
        if header.is_control() {
            return Some(FinalBatch { max_timestamp: TimestampMs(header.max_timestamp), ..batch });
        } else if !may_remove && other_codec(edit.layout, &header).is_none() {
            return Some(batch);
        }
        let Some(records) =
            PlainRecords::read(&header, &batch.records, EDITED_BATCH_BYTES_MAX, &mut self.scratch)
        else {
            self.opaque_batches += u64::from(may_remove);
            cleaning.into_iter().for_each(|(cleaner, _)| cleaner.keeps_tombstones = true);
            return Some(batch);
        };
        let (mut plain, mut record_count, mut latest) =
            (Vec::with_capacity(batch.records.len()), 0, None);
        for (at, record) in
            records.iter().enumerate().filter(|(_, record)| record.offset_delta >= trimmed)
        {
            let offset = Offset(header.base_offset).plus(record.offset_delta.into());
            if cleaning
                .as_mut()
                .is_none_or(|(cleaner, keys)| cleaner.keeps_record(keys, (at, offset), &record))
            {
                record.put((record.offset_delta - trimmed).unsigned_abs(), &mut plain);
                record_count += 1;
                latest =
                    latest.max(Some(header.base_timestamp.saturating_add(record.timestamp_delta)));
            }
        }
        let max_timestamp = match (latest?, header.timestamp_type()) {
            (latest, TimestampType::CreateTime) => latest,
            (_, TimestampType::LogAppendTime) => header.max_timestamp,
        };
        (batch.max_timestamp, batch.begins_part) = (TimestampMs(max_timestamp), true);
        let remainder = BatchHeader {
            base_offset: header.base_offset + i64::from(trimmed),
            last_offset_delta: header.last_offset_delta - trimmed,
            base_sequence: header
                .producer()
                .map_or(header.base_sequence, |sender| sender.base_sequence.plus(trimmed).0),
            max_timestamp,
            record_count,
            ..header
        };
        Some(self.pack(edit.layout, batch, remainder, plain))
    }

    /// The batch with a new header and these records, in the topic's codec if that fits. It stays as it is if nothing changes.
    fn pack(
        &mut self,
        layout: TopicLayout,
        batch: FinalBatch,
        remainder: BatchHeader,
        plain: Vec<u8>,
    ) -> FinalBatch {
        let header = batch.header();
        let is_cut = remainder.base_offset > header.base_offset
            || remainder.record_count < header.record_count;
        let room = layout.batch_bytes_max.saturating_sub(BATCH_HEADER_BYTES);
        let room = room.clamp(batch.records.len(), batch.records.len() + self.growth_left);
        let recoded = other_codec(layout, &header)
            .map(|wanted| packed(wanted, plain.clone()))
            .filter(|(_, body)| body.len() <= room);
        let (codec, body) = match (recoded, header.compression()) {
            (Some(recoded), _) => recoded,
            (None, Ok(own)) if is_cut => packed((own, None), plain),
            (None, _) => return batch,
        };
        self.growth_left =
            self.growth_left.saturating_sub(body.len().saturating_sub(batch.records.len()));
        FinalBatch { head: remainder.for_body(codec, &body), records: body.into(), ..batch }
    }
}

/// The topic's codec with its level, unless a batch has that codec.
fn other_codec(layout: TopicLayout, header: &BatchHeader) -> Option<(Compression, Option<i32>)> {
    layout.codec.map(codec_and_level).filter(|(codec, _)| Ok(*codec) != header.compression())
}

fn packed((codec, level): (Compression, Option<i32>), plain: Vec<u8>) -> (Compression, Vec<u8>) {
    let mut body = compress(codec, level, plain).expect("any bytes can be compressed into memory");
    // Some codecs reserve the plain size.
    body.shrink_to_fit();
    (codec, body)
}

fn codec_and_level(codec: TopicCodec) -> (Compression, Option<i32>) {
    match codec {
        TopicCodec::Uncompressed => (Compression::None, None),
        TopicCodec::Gzip(level) => (Compression::Gzip, Some(level)),
        TopicCodec::Snappy => (Compression::Snappy, None),
        TopicCodec::Lz4 => (Compression::Lz4, None),
        TopicCodec::Zstd(level) => (Compression::Zstd, Some(level)),
    }
}

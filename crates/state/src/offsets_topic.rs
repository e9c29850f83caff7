//! The committed offsets as the log of the offsets topic. `ottla_control_api::OffsetsTopicQueries` says how.

use ottla_control_api::{
    OFFSETS_TOPIC_READS_MAX, OffsetRecord, OffsetsTopicPage, OffsetsTopicRead, first_offset_at,
    offsets_partition, time_of_offset,
};
use ottla_format::command::CommittedOffset;
use ottla_model::{Offset, PartitionId, PartitionIndex, TimestampMs};

use super::State;
use super::tables::groups::Group;
use crate::limits::OFFSETS_TOPIC_BYTES_MAX;

/// The bytes of a record besides its texts.
const RECORD_FIELDS_BYTES: usize = 32;

/// A committed offset with its place in the log.
struct TimedOffset<'a> {
    at: TimestampMs,
    group: &'a Group,
    partition: PartitionId,
    committed: &'a CommittedOffset,
}

/// A partition of the topic, from the time on that its readers ask for.
#[derive(Default)]
struct CommitOrder<'a> {
    /// By time; within a millisecond by group number and partition.
    entries: Vec<TimedOffset<'a>>,
    last: Option<TimestampMs>,
    has_hidden: bool,
}

impl State {
    /// The ends of all partitions, and the first records of each read. Offsets without the time of their commit are
    /// left out. Visits every committed offset: 20 ms for half a million, and 40 with a full page.
    pub fn offsets_topic(&self, reads: &[OffsetsTopicRead]) -> OffsetsTopicPage {
        let reads = &reads[..reads.len().min(OFFSETS_TOPIC_READS_MAX)];
        let read_bytes = OFFSETS_TOPIC_BYTES_MAX / reads.len().max(1);
        let mut page = OffsetsTopicPage {
            next: first_offset_at(self.time()),
            wall_offset_ms: self.wall_offset_ms(),
            records: vec![Vec::new(); reads.len()],
            ..OffsetsTopicPage::default()
        };
        let mut groups: Vec<Vec<&Group>> = vec![Vec::new(); page.ends.len()];
        for group in self.groups.by_number.values() {
            groups[offsets_partition(&group.entry.id).0 as usize].push(group);
        }
        for ((index, groups), end) in (0..).zip(groups).zip(&mut page.ends) {
            let of_partition = |read: &&OffsetsTopicRead| read.partition == PartitionIndex(index);
            let from =
                reads.iter().filter(of_partition).map(|read| time_of_offset(read.from)).min();
            let log = CommitOrder::new(&groups, from, self.time());
            *end = log.last.map_or(Offset(0), behind);
            page.is_behind |= log.has_hidden;
            for (read, records) in reads.iter().zip(&mut page.records) {
                if of_partition(&read) {
                    *records = self.offset_records(&log, read.from, read_bytes);
                }
            }
        }
        page
    }

    /// The first records from an offset on: at least one if there is any, up to the one that reaches `bytes_max`.
    fn offset_records(
        &self,
        log: &CommitOrder<'_>,
        from: Offset,
        bytes_max: usize,
    ) -> Vec<OffsetRecord> {
        let mut bytes = 0;
        let mut records = Vec::new();
        for (offset, entry) in log.numbered().skip_while(|(offset, _)| *offset < from) {
            if bytes >= bytes_max {
                break;
            }
            let Some(topic) = self.topics.get(entry.partition.topic) else { continue };
            let record = OffsetRecord {
                offset,
                group: entry.group.entry.id.clone(),
                topic: topic.info().name.clone(),
                partition: entry.partition.index,
                committed: entry.committed.clone(),
            };
            let texts = [record.group.as_str(), record.topic.as_str(), &record.committed.metadata];
            bytes += RECORD_FIELDS_BYTES + texts.iter().map(|text| text.len()).sum::<usize>();
            records.push(record);
        }
        records
    }
}

impl<'a> CommitOrder<'a> {
    /// The offsets of these groups, without those committed at `now`. Without `from`, only the end is known.
    fn new(groups: &[&'a Group], from: Option<TimestampMs>, now: TimestampMs) -> Self {
        let mut log = Self::default();
        for group in groups {
            for (partition, stored) in &group.offsets {
                let Some(at) = stored.committed_at else { continue };
                if at >= now {
                    log.has_hidden = true;
                    continue;
                }
                log.last = log.last.max(Some(at));
                if from.is_some_and(|from| from <= at) {
                    let (partition, committed) = (*partition, &stored.committed);
                    log.entries.push(TimedOffset { at, group, partition, committed });
                }
            }
        }
        log.entries.sort_by_key(|entry| entry.at);
        log
    }

    /// The entries with their offsets: the last of their millisecond.
    fn numbered(&self) -> impl Iterator<Item = (Offset, &TimedOffset<'a>)> {
        self.entries.chunk_by(|one, next| one.at == next.at).flat_map(|same| {
            let first = behind(same[0].at).0 - same.len() as i64;
            (first..).map(Offset).zip(same)
        })
    }
}

/// The offset behind the last one of a millisecond.
fn behind(time: TimestampMs) -> Offset {
    first_offset_at(TimestampMs(time.0.saturating_add(1)))
}

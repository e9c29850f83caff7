//! The offsets that a table has, in its properties. Those outlive every snapshot.

use std::collections::BTreeMap;

use ottla_control_api::topic_configs::TableStart;
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{MirrorConfigs, PartitionCleanup};
use ottla_iceberg_format::{IcebergError, IcebergResult, IcebergTable};
use ottla_model::{Offset, PartitionId, PartitionIndex, TopicId};

const TOPIC: &str = "ottla.topic-id";
const OFFSETS: &str = "ottla.offsets";
const MISSED: &str = "ottla.missed-records";
const COMPACTED: &str = "ottla.compacted-before";

/// The place from which a table continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TablePositions {
    pub topic: TopicId,
    /// The next offset of each partition; 0 for further ones.
    pub offsets: Vec<Offset>,
    /// The offsets that were removed before they became rows.
    pub missed: u64,
    /// Key compaction had passed these offsets before the table began, so it has missed nothing there; 0 for further
    /// partitions. `None` until the writer has looked.
    pub compacted_before: Option<Vec<Offset>>,
}

fn damaged(name: &str) -> IcebergError {
    IcebergError::invalid(format!(
        "another program has changed the table property {name}: restore it, or drop the table"
    ))
}

fn parse_offsets(list: &str, name: &str) -> IcebergResult<Vec<Offset>> {
    let offset = |text: &str| text.parse().ok().filter(|offset| *offset >= 0).map(Offset);
    list.split_terminator(',').map(offset).collect::<Option<_>>().ok_or_else(|| damaged(name))
}

fn offsets_text(offsets: &[Offset]) -> String {
    offsets.iter().map(|offset| offset.0.to_string()).collect::<Vec<_>>().join(",")
}

fn sum(offsets: impl Iterator<Item = Offset>) -> u64 {
    offsets.map(|offset| offset.0.unsigned_abs()).fold(0, u64::saturating_add)
}

impl TablePositions {
    /// The positions of the last commit, in the topic that the table then had.
    pub fn stored(table: &IcebergTable) -> IcebergResult<Self> {
        let property = |name: &str| table.property(name).ok_or_else(|| damaged(name));
        let compacted = table.property(COMPACTED).map(|list| parse_offsets(list, COMPACTED));
        Ok(Self {
            missed: property(MISSED)?.parse().map_err(|_| damaged(MISSED))?,
            topic: TopicId(u128::from_str_radix(property(TOPIC)?, 16).map_err(|_| damaged(TOPIC))?),
            offsets: parse_offsets(property(OFFSETS)?, OFFSETS)?,
            compacted_before: compacted.transpose()?,
        })
    }

    /// The positions of a table in a topic. One that has replaced an earlier topic of its name begins at 0.
    pub fn of(table: &IcebergTable, topic: &TopicInfo) -> IcebergResult<Self> {
        let stored = Self::stored(table)?;
        if stored.topic == topic.id {
            return Ok(stored);
        }
        if topic.configs.contains_key(MirrorConfigs::SOURCE) {
            return Err(IcebergError::invalid(
                "a link has replaced the topic by a mirror, whose records the table may have: drop the table, and set its \
                 mode again",
            ));
        }
        Ok(Self { topic: topic.id, offsets: Vec::new(), compacted_before: None, ..stored })
    }

    /// The first positions in a topic. They have `missed`, and the offsets that the topic has deleted since its table was
    /// turned on.
    pub fn first(topic: &TopicInfo, partitions: &[PartitionCleanup], missed: u64) -> Self {
        let offsets: Vec<Offset> =
            partitions.iter().map(|partition| partition.bounds.log_start).collect();
        let start = TableStart::of(&topic.configs);
        let deleted = sum(offsets.iter().copied());
        let since = start.map_or(0, |start| deleted.saturating_sub(start.deleted));
        let was_uncompacted = start.is_some_and(|start| start.compacted == 0);
        let compacted_before = was_uncompacted.then(Vec::new);
        let mut first = Self {
            topic: topic.id,
            offsets,
            missed: missed.saturating_add(since),
            compacted_before,
        };
        first.note_compaction(partitions);
        first
    }

    /// Accepts the present progress of key compaction as older than the table, unless the table has such a note.
    pub fn note_compaction(&mut self, partitions: &[PartitionCleanup]) {
        self.compacted_before.get_or_insert_with(|| {
            let passed = |partition: &PartitionCleanup| {
                partition
                    .clean_until
                    .filter(|until| *until > partition.bounds.log_start)
                    .unwrap_or(Offset::ZERO)
            };
            let mut ends: Vec<Offset> = partitions.iter().map(passed).collect();
            ends.truncate(ends.iter().rposition(|end| *end > Offset::ZERO).map_or(0, |at| at + 1));
            ends
        });
    }

    pub fn properties(&self) -> BTreeMap<String, String> {
        let always = [
            (TOPIC, format!("{:032x}", self.topic.0)),
            (OFFSETS, offsets_text(&self.offsets)),
            (MISSED, self.missed.to_string()),
        ];
        // Some catalogs drop a property with an empty value.
        let compacted = self.compacted_before.as_deref().map(|ends| match ends {
            [] => (COMPACTED, "0".to_owned()),
            ends => (COMPACTED, offsets_text(ends)),
        });
        always.into_iter().chain(compacted).map(|(name, value)| (name.to_owned(), value)).collect()
    }

    pub fn partition(&self, index: usize) -> PartitionId {
        PartitionId { topic: self.topic, index: PartitionIndex(index as i32) }
    }

    /// The sum of the next offsets.
    pub fn reached(&self) -> u64 {
        sum(self.offsets.iter().copied())
    }

    /// The offsets of a partition that were deleted ahead of the table. The log start of a mirror may come with its first
    /// record.
    pub fn deleted_ahead(&self, index: usize, log_start: Offset, topic: &TopicInfo) -> u64 {
        let next = self.offsets.get(index).copied().unwrap_or(Offset::ZERO);
        let is_before_mirror =
            next == Offset::ZERO && topic.configs.contains_key(MirrorConfigs::SOURCE);
        if next < log_start && !is_before_mirror { log_start.0.abs_diff(next.0) } else { 0 }
    }

    /// Continues a partition at its log start.
    pub fn skip_deleted(&mut self, index: usize, log_start: Offset, topic: &TopicInfo) {
        self.missed = self.missed.saturating_add(self.deleted_ahead(index, log_start, topic));
        self.offsets[index] = self.offsets[index].max(log_start);
    }
}

//! The offsets that a table has, in its properties. Those outlive every snapshot.

use std::collections::BTreeMap;

use ottla_control_api::MirrorConfigs;
use ottla_control_api::view::TopicInfo;
use ottla_iceberg_format::{IcebergError, IcebergResult, IcebergTable};
use ottla_model::{Offset, PartitionId, PartitionIndex, TopicId};

const TOPIC: &str = "ottla.topic-id";
const OFFSETS: &str = "ottla.offsets";
const MISSED: &str = "ottla.missed-records";

/// The place from which a table continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TablePositions {
    pub topic: TopicId,
    /// The next offset of each partition; 0 for further ones.
    pub offsets: Vec<Offset>,
    /// The offsets that were deleted before they became rows.
    pub missed: u64,
}

impl TablePositions {
    /// The positions of a table in a topic. One that has replaced an earlier topic of its name begins at 0.
    pub fn of(table: &IcebergTable, topic: &TopicInfo) -> IcebergResult<Self> {
        let damaged = |name: &str| {
            IcebergError::invalid(format!(
                "another program has changed the table property {name}: restore it, or drop the table"
            ))
        };
        let property = |name: &str| table.property(name).ok_or_else(|| damaged(name));
        let missed = property(MISSED)?.parse().map_err(|_| damaged(MISSED))?;
        let known = u128::from_str_radix(property(TOPIC)?, 16).map_err(|_| damaged(TOPIC))?;
        if known != topic.id.0 && topic.configs.contains_key(MirrorConfigs::SOURCE) {
            return Err(IcebergError::invalid(
                "a link has replaced the topic by a mirror, whose records the table may have: drop the table, and set its \
                 mode again",
            ));
        }
        let listed = property(OFFSETS)?.split_terminator(',').filter(|_| known == topic.id.0);
        let offset = |text: &str| text.parse().ok().filter(|offset| *offset >= 0).map(Offset);
        let offsets = listed.map(offset).collect::<Option<_>>().ok_or_else(|| damaged(OFFSETS))?;
        Ok(Self { topic: topic.id, offsets, missed })
    }

    pub fn properties(&self) -> BTreeMap<String, String> {
        let offsets: Vec<String> = self.offsets.iter().map(|offset| offset.0.to_string()).collect();
        let properties = [
            (TOPIC, format!("{:032x}", self.topic.0)),
            (OFFSETS, offsets.join(",")),
            (MISSED, self.missed.to_string()),
        ];
        properties.map(|(name, value)| (name.to_owned(), value)).into()
    }

    pub fn partition(&self, index: usize) -> PartitionId {
        PartitionId { topic: self.topic, index: PartitionIndex(index as i32) }
    }

    /// Continues a partition at its log start. That of a mirror may come with its first record.
    pub fn skip_deleted(&mut self, index: usize, log_start: Offset, topic: &TopicInfo) {
        let next = self.offsets[index];
        if next < log_start
            && !(next == Offset::ZERO && topic.configs.contains_key(MirrorConfigs::SOURCE))
        {
            self.missed = self.missed.saturating_add(log_start.0.abs_diff(next.0));
        }
        self.offsets[index] = next.max(log_start);
    }
}

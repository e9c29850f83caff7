//! The offsets of positions in a topic, and moves to them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::limits::CLOCK_SKEW_MS_MAX;
use ottla_client::topics::{OffsetRanges, describe_command, topic_offsets};
use ottla_env::Clock;
use ottla_model::position::Position;
use ottla_node::utc;
use serde::Serialize;

/// The smallest offset that looks like a time in seconds since 1970.
const TIME_LIKE_OFFSET_MIN: i64 = 1_000_000_000;

/// A change of a partition's log start, or of its committed offset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OffsetMove {
    /// The topic's name.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// `None` for a partition without a committed offset.
    pub before: Option<i64>,
    /// The new offset.
    pub after: i64,
}

impl OffsetMove {
    /// Whether the offset changes.
    pub fn is_change(&self) -> bool {
        self.before != Some(self.after)
    }

    /// The records that the move passes: negative backwards.
    pub fn distance(&self) -> i64 {
        self.before.map_or(0, |before| self.after.saturating_sub(before))
    }
}

/// The moves of one command.
#[derive(Debug, Default, Serialize)]
pub struct OffsetMoves {
    /// Also those that change nothing.
    pub partitions: Vec<OffsetMove>,
}

impl OffsetMoves {
    /// Those that change an offset.
    pub fn changes(&self) -> impl Iterator<Item = &OffsetMove> {
        self.partitions.iter().filter(|one| one.is_change())
    }
}

/// The offset of a position in each partition. Only an explicit one can lie outside of a range.
pub async fn offsets_of(
    position: Position,
    client: &mut ClusterClient,
    topic: &str,
    ranges: &OffsetRanges,
) -> Result<BTreeMap<i32, i64>, Failure> {
    let by_time = offsets_by_time(position, client, topic, ranges).await?;
    let offset = |(partition, range): (&i32, &Range<i64>)| {
        (*partition, position.within(range, by_time.get(partition).copied()))
    };
    Ok(ranges.iter().map(offset).collect())
}

/// The look-up of a position that is a time. The ranges are older, so a record that arrives meanwhile is not skipped.
pub(crate) async fn offsets_by_time(
    position: Position,
    client: &mut ClusterClient,
    topic: &str,
    ranges: &OffsetRanges,
) -> Result<BTreeMap<i32, i64>, Failure> {
    let Position::Time(time) = position else { return Ok(BTreeMap::new()) };
    let partitions: BTreeSet<i32> = ranges.keys().copied().collect();
    topic_offsets(client, topic, &partitions, time.0).await
}

/// Whether a position is a time that has not come yet.
pub fn is_future(position: Position) -> bool {
    matches!(position, Position::Time(time) if time.0 > Clock::system().now().0 + CLOCK_SKEW_MS_MAX)
}

/// A position for people.
pub fn position_text(position: Position) -> String {
    match position {
        Position::Start => "the log start".to_owned(),
        Position::End => "the log end".to_owned(),
        Position::Offset(offset) => format!("offset {offset}"),
        Position::BeforeEnd(count) => format!("the log end minus {count}"),
        Position::Time(time) => utc(time),
    }
}

/// The failure for an offset that a partition does not have.
pub fn out_of_range(topic: &str, partition: i32, offset: i64, range: &Range<i64>) -> Failure {
    let failure = Failure::new(format!(
        "topic {topic}, partition {partition}: offset {offset} is out of range: the log start is \
         {} and the log end is {}; see `{}`",
        range.start,
        range.end,
        describe_command(topic)
    ));
    match offset >= TIME_LIKE_OFFSET_MIN && offset > range.end {
        true => failure.with_advice(&format!("a time is written @{offset}")),
        false => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_that_looks_like_a_time_gets_its_spelling() {
        let refusal = out_of_range("t", 0, 1_766_498_400, &(8..20)).to_string();
        assert!(refusal.contains("log end is 20") && refusal.contains("@1766498400"), "{refusal}");
    }
}

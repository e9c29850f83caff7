//! How long held records have waited for their holder.
//!
//! `ottla.retention.hold.max.ms` bounds that wait. A timestamp cannot measure it: a replay or a link writes records that
//! are a month old at their arrival. An extent has no commit time either, because a merge joins records of many commits.
//!
//! So the leader *marks* a partition that has held records: the state then stores its end with the present time. A record
//! counts as having arrived at the first mark behind it. Marks are an eighth of the bound apart, so a record waits that much
//! longer at most, and never less. They are replicated, so the wait survives a change of leader.

use ottla_control_api::topic_configs::{HOLD_MAX, number};
use ottla_format::feature_level::ARRIVAL_MARKS_FROM;
use ottla_model::{Offset, PartitionId, PartitionIndex, TimestampMs, TopicId};

use crate::State;
use crate::ages::ClockObservations;
use crate::semantics::ARRIVAL_MARKS_MAX;

/// The marks of a partition within its topic's bound, at most.
const MARKS_PER_BOUND: i64 = 8;

// A mark must reach the age of the bound before later ones replace it.
const _: () = assert!(ARRIVAL_MARKS_MAX as i64 > MARKS_PER_BOUND + 1);

/// The result of a look at some partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DueMarks {
    /// The partitions that need a mark.
    pub partitions: Vec<PartitionId>,
    /// The partition to continue with; `None` after the last one.
    pub next: Option<PartitionId>,
}

impl State {
    /// Looks for partitions that need a mark, from `from` on. It examines `max` of them; a topic without holders counts as one.
    pub fn arrivals_to_mark(
        &self,
        clocks: &ClockObservations,
        from: Option<PartitionId>,
        max: usize,
    ) -> DueMarks {
        let mut due = DueMarks::default();
        if self.feature_level() < ARRIVAL_MARKS_FROM {
            return due;
        }
        let from = from.unwrap_or(PartitionId { topic: TopicId::ZERO, index: PartitionIndex(0) });
        let mut left = max;
        for topic in self.topics.from(from.topic) {
            let holds = self.holds_of(topic, clocks);
            let bound_ms = number(&topic.info().configs, HOLD_MAX);
            for (id, partition) in topic.partitions().skip_while(|(id, _)| *id < from) {
                if left == 0 {
                    return DueMarks { next: Some(id), ..due };
                }
                left -= 1;
                let Some(held_from) = holds.retained_start(self, id).filter(|_| bound_ms > 0)
                else {
                    break;
                };
                let last = self.arrivals.marks(id).last();
                let unmarked_from = last.map_or(partition.log_start, |last| last.end);
                let has_paused = last.is_none_or(|last| {
                    self.has_passed(last.at, bound_ms / MARKS_PER_BOUND, clocks)
                });
                let first_needing = held_from.max(unmarked_from).max(partition.log_start);
                if has_paused && first_needing < partition.next_offset {
                    due.partitions.push(id);
                }
            }
        }
        due
    }

    /// The offset below which the held records of a partition have waited for the whole bound. `None` below the feature
    /// level of marks, where only timestamps can tell.
    pub(crate) fn waited_until(
        &self,
        id: PartitionId,
        bound_ms: i64,
        clocks: &ClockObservations,
    ) -> Option<Offset> {
        if self.feature_level() < ARRIVAL_MARKS_FROM {
            return None;
        }
        if bound_ms == 0 {
            return Some(Offset(i64::MAX));
        }
        let marks = self.arrivals.marks(id);
        let waited = marks.iter().rfind(|mark| self.has_passed(mark.at, bound_ms, clocks));
        Some(waited.map_or(Offset::ZERO, |mark| mark.end))
    }

    /// Whether so many real milliseconds have certainly passed since a replicated time.
    fn has_passed(&self, since: TimestampMs, ms: i64, clocks: &ClockObservations) -> bool {
        since.0.saturating_add(clocks.replicated_ms(ms)) <= self.time().0
    }
}

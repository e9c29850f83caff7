//! Fetches the runs of a step again. A run is verified before a reader sees any of its records.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use ottla_library::ranges::{FetchedRange, RangeToFetch};
use ottla_library::{Error, ErrorKind, Result, StoredRecord};
use ottla_model::PartitionId;

use super::SharedInput;
use crate::documents::StepRun;
use crate::limits::{
    REPLAY_AHEAD_BYTES, REPLAY_PARTITIONS, REPLAY_SLACK_BYTES, STALLED_FETCHES_MAX,
};
use crate::store::ALIAS_LOST;
use crate::tally::{RecordTally, fetched_bytes};

/// Fetched records of one partition.
struct ReplayBuffer {
    /// It has all records of these offsets.
    offsets: Range<i64>,
    records: VecDeque<StoredRecord>,
    bytes: u64,
}

impl ReplayBuffer {
    fn at(offset: i64) -> Self {
        Self { offsets: offset..offset, records: VecDeque::new(), bytes: 0 }
    }
}

/// A range of a fetch, with the bytes that the step has in it.
struct ReplayRange {
    range: RangeToFetch,
    bytes: u64,
}

/// The records that one reader has fetched ahead.
pub(super) struct StepReplay {
    step: u64,
    buffers: BTreeMap<PartitionId, ReplayBuffer>,
}

impl StepReplay {
    pub fn new(step: u64) -> Self {
        Self { step, buffers: BTreeMap::new() }
    }

    /// The records of the first of the step's remaining runs.
    pub async fn read(
        &mut self,
        input: &SharedInput,
        runs: &[StepRun],
    ) -> Result<Vec<StoredRecord>> {
        let run = &runs[0];
        let start = run.offsets.start;
        let buffer = self.buffers.entry(run.partition).or_insert(ReplayBuffer::at(start));
        if !buffer.offsets.contains(&start) {
            *buffer = ReplayBuffer::at(start);
        }
        let mut stalled = 0;
        while let fetched_until = self.buffers[&run.partition].offsets.end
            && fetched_until < run.offsets.end
        {
            self.fetch(input, runs).await?;
            let has_advanced = self.buffers[&run.partition].offsets.end > fetched_until;
            stalled = if has_advanced { 0 } else { stalled + 1 };
            if stalled >= STALLED_FETCHES_MAX {
                return Err(self.failure(input, run, ErrorKind::Unavailable, "have not arrived"));
            }
        }
        let buffer = self.buffers.get_mut(&run.partition).expect("a fetch keeps this buffer");
        let count = buffer.records.partition_point(|record| record.offset < run.offsets.end);
        let records: Vec<StoredRecord> = buffer.records.drain(..count).collect();
        buffer.offsets.start = run.offsets.end;
        buffer.bytes -= fetched_bytes(&records);
        let mut tally = RecordTally::default();
        records.iter().for_each(|record| tally.add_read(record));
        if tally != run.tally {
            let reason = match run.tally.count {
                recorded if recorded == tally.count => {
                    "have changed: they are other records than the recorded ones".to_owned()
                }
                recorded => format!(
                    "have changed ({count} records instead of the recorded {recorded}), by key \
                     compaction, a purge or a repair"
                ),
            };
            return Err(self.failure(input, run, ErrorKind::NotFound, &reason));
        }
        Ok(records)
    }

    /// Fetches once for the first run, and for later runs of other partitions as far as the response has room.
    async fn fetch(&mut self, input: &SharedInput, runs: &[StepRun]) -> Result<()> {
        let run = &runs[0];
        if self.buffers.values().map(|buffer| buffer.bytes).sum::<u64>() > REPLAY_AHEAD_BYTES {
            self.buffers.retain(|partition, _| *partition == run.partition);
        }
        let plan = self.plan(input, runs);
        if plan.first().is_none_or(|first| first.range.partition != run.partition) {
            return Err(self.failure(
                input,
                run,
                ErrorKind::NotFound,
                "are of a topic that the input no longer reads",
            ));
        }
        let bytes = plan.iter().map(|planned| planned.bytes).max().unwrap_or(0);
        let bytes = bytes.saturating_add(REPLAY_SLACK_BYTES) as usize;
        let ranges: Vec<RangeToFetch> = plan.into_iter().map(|planned| planned.range).collect();
        let fetched = input.fetcher.lock().await.fetch(&ranges, bytes).await?;
        for (range, fetched) in ranges.iter().zip(fetched) {
            let reason = match fetched {
                FetchedRange::Records { records, next } => {
                    self.add(range, records, next);
                    continue;
                }
                // Its own run meets the failure again.
                _ if range.partition != run.partition => continue,
                FetchedRange::OutOfRange => {
                    "were deleted, by a trim, a purge, or retention after ottla.retention.hold.max.ms"
                }
                FetchedRange::TopicDeleted if range.client_id != range.partition.topic => {
                    &format!("are out of reach, because that alias {ALIAS_LOST}")
                }
                FetchedRange::TopicDeleted => "were deleted with their topic",
            };
            return Err(self.failure(input, run, ErrorKind::NotFound, reason));
        }
        Ok(())
    }

    fn plan(&self, input: &SharedInput, runs: &[StepRun]) -> Vec<ReplayRange> {
        let ledger = input.ledger.borrow();
        let mut plan: Vec<ReplayRange> = Vec::new();
        for (place, run) in runs.iter().enumerate() {
            if let Some(planned) = plan.iter_mut().find(|had| had.range.partition == run.partition)
            {
                planned.range.offsets.end = run.offsets.end;
                planned.bytes = planned.bytes.saturating_add(run.bytes);
                continue;
            }
            let start = match self.buffers.get(&run.partition) {
                Some(buffer) if place == 0 => buffer.offsets.end,
                Some(buffer) if !buffer.records.is_empty() => continue,
                _ => run.offsets.start,
            };
            if let Some(topic) = ledger.topics.get(&run.partition.topic)
                && plan.len() < REPLAY_PARTITIONS
            {
                let range = RangeToFetch {
                    topic: Arc::clone(&topic.name),
                    client_id: topic.client_id,
                    partition: run.partition,
                    offsets: start..run.offsets.end,
                };
                plan.push(ReplayRange { range, bytes: run.bytes });
            }
        }
        plan
    }

    fn add(&mut self, range: &RangeToFetch, records: Vec<StoredRecord>, next: i64) {
        let start = range.offsets.start;
        let buffer = self.buffers.entry(range.partition).or_insert(ReplayBuffer::at(start));
        if buffer.offsets.end != start {
            *buffer = ReplayBuffer::at(start);
        }
        buffer.offsets.end = next;
        buffer.bytes += fetched_bytes(&records);
        buffer.records.extend(records);
    }

    fn failure(&self, input: &SharedInput, run: &StepRun, kind: ErrorKind, reason: &str) -> Error {
        let topic = match input.ledger.borrow().topics.get(&run.partition.topic) {
            Some(topic) => topic.name.to_string(),
            None => format!("id {:032x}", run.partition.topic.0),
        };
        let message = format!(
            "step {} cannot be replayed: offsets {} to {} of topic {topic}, partition {} {reason}",
            self.step,
            run.offsets.start,
            run.offsets.end - 1,
            run.partition.index.0
        );
        input.endpoint.error(kind, message)
    }
}

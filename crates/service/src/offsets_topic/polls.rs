//! Polls of the control plane for the offsets topic: one at a time, and one a second at most.
//!
//! A reader names its reads and waits for the next poll, which serves all readers that wait. A poll can cost the
//! control plane a look at every committed offset, so more readers must not cause more polls.
//!
//! One of the waiting readers makes the poll. When its client leaves, the next one does. The result of the last poll
//! stays in memory: some 4 MiB of records, and the metadata of one more group.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::{
    CallError, OFFSETS_TOPIC_READS_MAX, OffsetsTopicQueries, OffsetsTopicRead,
};
use ottla_env::{compiled_once, delay};
use ottla_model::{Offset, PartitionIndex};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::batches::{self, OffsetsBatch};
use super::ends::{end_of, query};
use crate::limits::{OFFSETS_TOPIC_INTERVAL, OFFSETS_TOPIC_WAIT_MAX, OFFSETS_TOPIC_WAITING_MAX};

/// The polls of one broker.
pub(super) struct OffsetsTopicPolls {
    control: Arc<dyn OffsetsTopicQueries>,
    turn: Semaphore,
    state: Mutex<PollState>,
}

struct PollState {
    /// The reads for the next polls, the oldest first.
    waiting: Vec<OffsetsTopicRead>,
    /// No poll begins earlier.
    next: Instant,
    last: Arc<OffsetsTopicPoll>,
}

/// The result of a poll.
pub(super) struct OffsetsTopicPoll {
    pub began: Instant,
    /// `None`: there was no poll yet.
    ended: Option<Instant>,
    pub found: Result<FoundOffsets, CallError>,
}

/// The topic at the time of a poll.
pub(super) struct FoundOffsets {
    ends: Vec<Offset>,
    /// No record has a higher offset yet.
    next: Offset,
    batches: BTreeMap<OffsetsTopicRead, Vec<OffsetsBatch>>,
}

impl FoundOffsets {
    /// The offset behind the last record of a partition.
    pub fn end(&self, partition: PartitionIndex) -> Offset {
        end_of(&self.ends, partition)
    }

    /// The first batches of a read; none when it is at the end, or was not part of the poll.
    pub fn batches(&self, read: OffsetsTopicRead) -> &[OffsetsBatch] {
        self.batches.get(&read).map_or(&[], Vec::as_slice)
    }
}

impl OffsetsTopicPoll {
    fn is_recent(&self) -> bool {
        self.ended.is_some_and(|ended| ended.elapsed() < OFFSETS_TOPIC_INTERVAL)
    }

    fn has_records(&self, reads: &[OffsetsTopicRead]) -> bool {
        let found = self.found.as_ref();
        found.is_ok_and(|found| reads.iter().any(|read| !found.batches(*read).is_empty()))
    }

    /// Whether it says too little about reads that began at `started`: there are records that it does not have, or
    /// another broker may have shown an offset since.
    fn is_incomplete(&self, reads: &[OffsetsTopicRead], started: Instant) -> bool {
        let Ok(found) = &self.found else { return false };
        let is_ahead = |read: &OffsetsTopicRead| read.from > found.next && self.began < started;
        reads.iter().any(|read| read.from < found.end(read.partition) || is_ahead(read))
    }

    /// Whether a read that began at `started` is from an offset that no broker can have shown.
    pub fn is_beyond(&self, from: Offset, started: Instant) -> bool {
        self.found.as_ref().is_ok_and(|found| from > found.next) && self.began >= started
    }
}

impl OffsetsTopicPolls {
    pub fn new(control: Arc<dyn OffsetsTopicQueries>) -> Self {
        let began = Instant::now();
        let found = Err(CallError::Unavailable("the offsets are not loaded yet".to_owned()));
        let last = Arc::new(OffsetsTopicPoll { began, ended: None, found });
        let state = PollState { waiting: Vec::new(), next: began, last };
        Self { control, turn: Semaphore::new(1), state: Mutex::new(state) }
    }

    /// Waits until there are records for one of the reads, or until the deadline. Records that exist are waited for
    /// up to [`OFFSETS_TOPIC_WAIT_MAX`], whatever the deadline: one of the next polls has some of them.
    #[compiled_once]
    pub async fn read(
        &self,
        reads: &[OffsetsTopicRead],
        deadline: Instant,
    ) -> Arc<OffsetsTopicPoll> {
        let started = Instant::now();
        let extended = deadline.max(started + OFFSETS_TOPIC_WAIT_MAX);
        let mut seen = self.last();
        while !(seen.is_recent() && seen.has_records(reads)) {
            self.wait_for(reads);
            let is_enough = seen.is_recent() && !seen.is_incomplete(reads, started);
            let next = self.next(&seen, if is_enough { deadline } else { extended }).await;
            if Arc::ptr_eq(&next, &seen) {
                break;
            }
            seen = next;
        }
        seen
    }

    /// Adds reads to the next poll. Those above a bound are added by a later call. A client that names more than a
    /// poll takes repeats itself.
    fn wait_for(&self, reads: &[OffsetsTopicRead]) {
        let waiting = &mut self.state.lock().waiting;
        for read in reads.iter().take(OFFSETS_TOPIC_READS_MAX) {
            if waiting.len() < OFFSETS_TOPIC_WAITING_MAX && !waiting.contains(read) {
                waiting.push(*read);
            }
        }
    }

    /// A later poll than `seen`: that of another reader, or one of its own. `seen` itself at the deadline; a poll
    /// that has begun is not given up for it.
    async fn next(&self, seen: &Arc<OffsetsTopicPoll>, deadline: Instant) -> Arc<OffsetsTopicPoll> {
        let Ok(_turn) = timeout_at(deadline, self.turn.acquire()).await else {
            return seen.clone();
        };
        let last = self.last();
        if last.is_recent() && !Arc::ptr_eq(&last, seen) {
            return last;
        }
        let pause = self.state.lock().next.saturating_duration_since(Instant::now());
        if timeout_at(deadline, delay(pause)).await.is_err() {
            return seen.clone();
        }
        let reads = {
            let mut state = self.state.lock();
            // Also when this reader leaves before the reply.
            state.next = Instant::now() + OFFSETS_TOPIC_INTERVAL;
            state.waiting.iter().take(OFFSETS_TOPIC_READS_MAX).copied().collect()
        };
        let poll = Arc::new(self.poll(reads).await);
        let mut state = self.state.lock();
        state.next = Instant::now() + OFFSETS_TOPIC_INTERVAL;
        state.last = Arc::clone(&poll);
        poll
    }

    async fn poll(&self, reads: Vec<OffsetsTopicRead>) -> OffsetsTopicPoll {
        let began = Instant::now();
        let found = query(&*self.control, reads.clone()).await.map(|page| {
            self.state.lock().waiting.retain(|read| !reads.contains(read));
            let encoded = |records: Vec<_>| batches::encode(&records, page.wall_offset_ms);
            FoundOffsets {
                ends: page.ends,
                next: page.next,
                batches: reads.into_iter().zip(page.records.into_iter().map(encoded)).collect(),
            }
        });
        OffsetsTopicPoll { began, ended: Some(Instant::now()), found }
    }

    fn last(&self) -> Arc<OffsetsTopicPoll> {
        self.state.lock().last.clone()
    }
}

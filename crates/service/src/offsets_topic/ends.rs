//! The current ends of the offsets topic, and its oldest records, for look-ups.
//!
//! A look-up uses a query that began after it did. So it includes every commit that was acknowledged before, and no
//! broker shows a lower end than another one has (I-FWD). One query runs at a time, for all look-ups that wait.
//!
//! A query scans the committed offsets of each partition whose oldest record is wanted, and all of them below feature
//! level 9. A pause follows each in proportion to its duration, so look-ups cannot keep a core of the leader busy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::{
    CallError, OFFSETS_TOPIC_PARTITIONS, OffsetsTopicPage, OffsetsTopicQueries, OffsetsTopicRead,
};
use ottla_env::{compiled_once, delay};
use ottla_model::{Offset, PartitionIndex};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::limits::{OFFSETS_TOPIC_INTERVAL, OFFSETS_TOPIC_PAUSE_FACTOR, OFFSETS_TOPIC_POLL_MAX};

/// The queries of one broker.
pub(super) struct OffsetsTopicEnds {
    control: Arc<dyn OffsetsTopicQueries>,
    turn: Semaphore,
    state: Mutex<EndQueries>,
}

#[derive(Default)]
struct EndQueries {
    /// The number of queries that have begun.
    begun: u64,
    /// The partitions whose oldest records the next query reads.
    wanted: BTreeSet<PartitionIndex>,
    /// The highest start of each partition that a look-up has shown.
    shown_starts: BTreeMap<PartitionIndex, Offset>,
    last: Option<FoundEnds>,
}

struct FoundEnds {
    /// The number of its query, from 1.
    number: u64,
    began: Instant,
    /// No later query begins before this.
    next: Instant,
    edges: Result<Arc<OffsetsTopicEdges>, CallError>,
}

/// The result of a query.
pub(super) struct OffsetsTopicEdges {
    /// The topic without records.
    pub page: OffsetsTopicPage,
    /// The offset of the oldest record in some partitions; the end of one without any.
    starts: BTreeMap<PartitionIndex, Offset>,
}

impl OffsetsTopicEdges {
    /// The control plane fills a page in the order of the partitions, and may have no room left for a later one.
    fn new(wanted: BTreeSet<PartitionIndex>, mut page: OffsetsTopicPage) -> Self {
        let mut records = std::mem::take(&mut page.records).into_iter();
        let mut starts = BTreeMap::new();
        let mut may_be_full = false;
        for partition in wanted {
            let end = end_of(&page.ends, partition);
            let oldest = records.next().and_then(|records| Some(records.first()?.offset));
            may_be_full |= oldest.is_some();
            if oldest.is_some() || !may_be_full || end == Offset(0) {
                starts.insert(partition, oldest.unwrap_or(end));
            }
        }
        Self { page, starts }
    }
}

impl OffsetsTopicEnds {
    pub fn new(control: Arc<dyn OffsetsTopicQueries>) -> Self {
        Self { control, turn: Semaphore::new(1), state: Mutex::default() }
    }

    /// The offset of the oldest record of a partition, or its end. Records only leave or are appended, so it never
    /// goes back.
    #[compiled_once]
    pub async fn start(&self, partition: PartitionIndex) -> Result<Offset, CallError> {
        // Each query serves at least the first of its partitions.
        for _ in 0..OFFSETS_TOPIC_PARTITIONS {
            self.state.lock().wanted.insert(partition);
            if let Some(start) = self.current().await?.starts.get(&partition) {
                let mut state = self.state.lock();
                let shown = state.shown_starts.entry(partition).or_insert(*start);
                *shown = (*shown).max(*start);
                return Ok(*start);
            }
        }
        Err(CallError::Unavailable("the oldest offset is not loaded yet".to_owned()))
    }

    /// The start that a look-up has last shown; 0 before the first. The present one would cost a scan.
    pub fn shown_start(&self, partition: PartitionIndex) -> Offset {
        self.state.lock().shown_starts.get(&partition).copied().unwrap_or(Offset(0))
    }

    /// The topic now.
    #[compiled_once]
    pub async fn current(&self) -> Result<Arc<OffsetsTopicEdges>, CallError> {
        let earlier = self.state.lock().begun;
        // Not an error: nobody closes it.
        let _turn = self.turn.acquire().await;
        let pause = match &self.state.lock().last {
            Some(last) if last.number > earlier => return last.edges.clone(),
            Some(last) => last.next.saturating_duration_since(Instant::now()),
            None => Duration::ZERO,
        };
        if !pause.is_zero() {
            delay(pause).await;
        }
        let (number, wanted) = {
            let mut state = self.state.lock();
            state.begun += 1;
            (state.begun, std::mem::take(&mut state.wanted))
        };
        let began = Instant::now();
        let reads = wanted.iter().map(|&partition| OffsetsTopicRead { partition, from: Offset(0) });
        let page = query(&*self.control, reads.collect()).await;
        let edges = page.map(|page| Arc::new(OffsetsTopicEdges::new(wanted, page)));
        let pause = (OFFSETS_TOPIC_PAUSE_FACTOR * began.elapsed()).min(OFFSETS_TOPIC_INTERVAL / 10);
        let next = Instant::now() + pause;
        self.state.lock().last = Some(FoundEnds { number, began, next, edges: edges.clone() });
        edges
    }

    /// The end that a look-up has shown, if its query began at `since` or later; 0 otherwise.
    pub fn shown_since(&self, partition: PartitionIndex, since: Instant) -> Offset {
        let state = self.state.lock();
        let last = state.last.as_ref().filter(|last| last.began >= since);
        let edges = last.and_then(|last| last.edges.as_ref().ok());
        edges.map_or(Offset(0), |edges| end_of(&edges.page.ends, partition))
    }
}

/// Asks the control plane, for [`OFFSETS_TOPIC_POLL_MAX`] at most.
pub(super) async fn query(
    control: &dyn OffsetsTopicQueries,
    reads: Vec<OffsetsTopicRead>,
) -> Result<OffsetsTopicPage, CallError> {
    let page = timeout(OFFSETS_TOPIC_POLL_MAX, control.read_offsets_topic(reads)).await;
    page.unwrap_or_else(|_| Err(CallError::OutcomeUnknown("the request timed out".to_owned())))
}

/// The end of a partition among those of all.
pub(super) fn end_of(ends: &[Offset], partition: PartitionIndex) -> Offset {
    let index = usize::try_from(partition.0).ok();
    index.and_then(|index| ends.get(index)).copied().unwrap_or(Offset(0))
}

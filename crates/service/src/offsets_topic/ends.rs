//! The current ends of the offsets topic, for look-ups.
//!
//! A look-up uses a query that began after it did. So it includes every commit that was acknowledged before, and no
//! broker shows a lower end than another one has (I-FWD). One query runs at a time, for all look-ups that wait.
//!
//! Below feature level 9 a query scans all committed offsets. A pause follows each in proportion to its duration, so
//! look-ups cannot keep a core of the leader busy.

use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::{CallError, OffsetsTopicPage, OffsetsTopicQueries, OffsetsTopicRead};
use ottla_env::delay;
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
    last: Option<FoundEnds>,
}

struct FoundEnds {
    /// The number of its query, from 1.
    number: u64,
    began: Instant,
    /// No later query begins before this.
    next: Instant,
    page: Result<Arc<OffsetsTopicPage>, CallError>,
}

impl OffsetsTopicEnds {
    pub fn new(control: Arc<dyn OffsetsTopicQueries>) -> Self {
        Self { control, turn: Semaphore::new(1), state: Mutex::default() }
    }

    /// The topic now, without records.
    pub async fn current(&self) -> Result<Arc<OffsetsTopicPage>, CallError> {
        let earlier = self.state.lock().begun;
        // Not an error: nobody closes it.
        let _turn = self.turn.acquire().await;
        let pause = match &self.state.lock().last {
            Some(last) if last.number > earlier => return last.page.clone(),
            Some(last) => last.next.saturating_duration_since(Instant::now()),
            None => Duration::ZERO,
        };
        if !pause.is_zero() {
            delay(pause).await;
        }
        let number = {
            let mut state = self.state.lock();
            state.begun += 1;
            state.begun
        };
        let began = Instant::now();
        let page = query(&*self.control, Vec::new()).await.map(Arc::new);
        let pause = (OFFSETS_TOPIC_PAUSE_FACTOR * began.elapsed()).min(OFFSETS_TOPIC_INTERVAL / 10);
        let next = Instant::now() + pause;
        self.state.lock().last = Some(FoundEnds { number, began, next, page: page.clone() });
        page
    }

    /// The end that a look-up has shown, if its query began at `since` or later; 0 otherwise.
    pub fn shown_since(&self, partition: PartitionIndex, since: Instant) -> Offset {
        let state = self.state.lock();
        let last = state.last.as_ref().filter(|last| last.began >= since);
        let page = last.and_then(|last| last.page.as_ref().ok());
        page.map_or(Offset(0), |page| end_of(&page.ends, partition))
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

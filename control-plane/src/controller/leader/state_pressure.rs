//! Backpressure on producers while merges are behind and the state nears the leader's memory.
//!
//! | The state has, of its limit | The leader |
//! | --- | --- |
//! | [`SLOWED_FROM_PERCENT`] | declines inline flushes, and delays the replies to commits by up to [`DELAY_MAX`] |
//! | all | refuses commits; brokers and producers retry |
//!
//! Slower replies also make objects larger, with fewer extents for the same records. Without a merge that is due,
//! waiting would free nothing, and nobody waits.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_control_api::{AppliedCommand, CallError, CallFuture};
use ottla_env::delay;
use ottla_format::command::CommandBody;
use ottla_model::{Offset, PartitionId};
use ottla_telemetry::Metrics;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::PRODUCERS_KEPT_MAX;
use crate::state::State;
use crate::state::merge_plan::MergeBacklog;
use crate::state::size::PRODUCER_BYTES;

/// The usage from which producers are slowed.
const SLOWED_FROM_PERCENT: u64 = 80;

/// The delay at the limit. Brokers repeat a commit after five seconds.
const DELAY_MAX: Duration = Duration::from_secs(2);

/// The pressure in one term; cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct StatePressure {
    bytes_max: u64,
    /// The usage while a merge is due; otherwise 0.
    percent: Arc<AtomicU64>,
    /// An inline extent that waits for a move, since this time at least.
    unmoved: Arc<Mutex<Option<UnmovedExtent>>>,
    metrics: Arc<Metrics>,
}

type UnmovedExtent = ((PartitionId, Offset), Instant);

impl StatePressure {
    pub fn new(bytes_max: u64, metrics: Arc<Metrics>) -> Self {
        Self {
            bytes_max: bytes_max.max(1),
            percent: Arc::default(),
            unmoved: Arc::default(),
            metrics,
        }
    }

    /// The number of producers beyond which they expire early: at most those that fill half of the state's memory.
    pub fn producers_max(&self) -> u64 {
        PRODUCERS_KEPT_MAX.min(self.bytes_max / 2 / PRODUCER_BYTES)
    }

    /// Measures a state, and sets the gauges.
    pub fn observe(&self, state: &State) {
        let (usage, backlog) = (state.size().bytes() * 100 / self.bytes_max, state.merge_backlog());
        let percent = backlog.age_ms.map_or(0, |_| usage);
        if self.percent.swap(percent, Ordering::Relaxed) < SLOWED_FROM_PERCENT
            && percent >= SLOWED_FROM_PERCENT
        {
            tracing::warn!("slowing producers: {}", advice(percent));
        }
        self.report(usage, backlog);
        let mut unmoved = self.unmoved.lock();
        let waiting = unmoved.filter(|(place, _)| state.has_inline_extent(*place));
        *unmoved = waiting.or_else(|| Some((state.last_inline_extent()?, Instant::now())));
        let seconds = unmoved.map_or(0, |(_, since)| since.elapsed().as_secs());
        self.metrics.inline().backlog_seconds.set(seconds.cast_signed());
    }

    /// Resets the gauges at the end of the term.
    pub fn end(&self) {
        self.report(0, MergeBacklog::default());
        self.metrics.inline().backlog_seconds.set(0);
    }

    fn report(&self, usage: u64, MergeBacklog { bytes, age_ms, purge_age_ms }: MergeBacklog) {
        self.metrics.state.usage.set(usage as f64 / 100.0);
        self.metrics.merge.backlog_bytes.set(bytes.cast_signed());
        self.metrics.merge.backlog_seconds.set(age_ms.unwrap_or(0) / 1_000);
        self.metrics.merge.purge_backlog_seconds.set(purge_age_ms / 1_000);
    }

    /// Proposes a command under the rules of the module.
    pub fn admit(
        &self,
        mut command: CommandBody,
        propose: impl FnOnce(CommandBody) -> CallFuture<AppliedCommand>,
    ) -> CallFuture<AppliedCommand> {
        let percent = self.percent.load(Ordering::Relaxed);
        match (&mut command, percent) {
            // Only the state machine can decline: an earlier send of the flush may be stored.
            (CommandBody::CommitInline(flush), SLOWED_FROM_PERCENT..) => flush.batches.clear(),
            (CommandBody::CommitObjects(_), 100..) => {
                return Box::pin(std::future::ready(Err(CallError::Unavailable(advice(percent)))));
            }
            (CommandBody::CommitObjects(_), SLOWED_FROM_PERCENT..) => {
                let steps = (percent + 1 - SLOWED_FROM_PERCENT) as u32;
                let (pause, applied) =
                    (DELAY_MAX * steps / (100 - SLOWED_FROM_PERCENT) as u32, propose(command));
                return Box::pin(async move { tokio::join!(applied, delay(pause)).0 });
            }
            _ => {}
        }
        propose(command)
    }
}

fn advice(percent: u64) -> String {
    format!(
        "merges are behind, and the metadata takes {percent} % of its memory on the leader: check \
         `ottla merge status`, add compactors, or give the controllers more memory"
    )
}

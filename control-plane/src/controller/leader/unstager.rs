//! A leader's task that ends the staging of batches whose broker does not upload them.
//!
//! The archive, a purge and a change of the voters all wait for staged extents to go. They
//! [call](StagingControl::settle) for uploads, and this task calls once a second if nobody else does. The broker may be gone,
//! or the store down. So batches that are still staged a moment after the call are read from the journals, and go into the
//! log as inline records.

use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::CallError;
use ottla_format::command::{CommandBody, UnstagedBatch};
use ottla_format::staged::StagedBatch;
use ottla_model::AppliedIndex;
use ottla_telemetry::Metrics;
use tokio::time::{Instant, timeout};

use crate::controller::parts::ControllerParts;
use crate::controller::proposer::{Proposer, TermEnd};
use crate::controller::staging_control::StagingControl;
use crate::flush_journal::{FoundBatches, JournalReader};
use crate::raft::StateMachine;
use crate::state::{StagedExtent, State};

/// The longest time without a call. The archive's usual interval is shorter.
const CALL_INTERVAL: Duration = Duration::from_secs(1);

/// The time that a broker has for its upload. With the archive's interval and a PUT, it stays below the two seconds of lag at
/// which flushes are declined.
const UPLOAD_WAIT: Duration = Duration::from_millis(700);

/// A command ends with the batch that reaches so many bytes. Each batch counts a hundred more.
const COMMAND_BYTES: usize = 1 << 20;

/// A broker that lives can upload batches that no journal has. It has given up long before this time.
const LOST_AFTER: Duration = Duration::from_secs(30);

/// The task of one term.
pub(super) struct Unstager {
    machine: StateMachine,
    staging: StagingControl,
    reader: JournalReader,
    proposer: Proposer,
    metrics: Arc<Metrics>,
    /// The extents up to this entry have been staged since this time at least.
    waiting: Option<(AppliedIndex, Instant)>,
}

impl Unstager {
    pub fn new(parts: &ControllerParts, proposer: Proposer) -> Self {
        let ControllerParts { machine, staging, journals: reader, metrics, .. } = parts.clone();
        Self { machine, staging, reader, proposer, metrics, waiting: None }
    }

    /// Runs until the term ends.
    pub async fn run(mut self, mut ended: TermEnd) {
        tokio::select! {
            biased;
            _ = ended.wait_for(Option::is_some) => {}
            () = self.follow_calls() => {}
        }
    }

    async fn follow_calls(&mut self) {
        self.staging.until_used().await;
        let mut calls = self.staging.calls();
        calls.mark_changed();
        loop {
            let last = match timeout(CALL_INTERVAL, calls.changed()).await {
                Ok(_) => *calls.borrow_and_update(),
                Err(_) => self.machine.with(State::applied),
            };
            if timeout(UPLOAD_WAIT, self.staging.settle(last)).await.is_ok() {
                continue;
            }
            let waiting = self.waiting.filter(|(entry, _)| self.staging.has_staged(*entry));
            self.waiting = waiting.or(Some((last, Instant::now())));
            if let Err(error) = self.unstage_up_to(last).await {
                tracing::debug!(%error, "staged records stay in the journals for now");
            }
        }
    }

    /// Passes once over the staged extents of the entries up to `last`.
    async fn unstage_up_to(&self, last: AppliedIndex) -> Result<(), CallError> {
        let mut after = None;
        loop {
            let state = self.machine.state();
            let extents = next_extents(&state, after, last);
            let Some(newest) = extents.last() else { return Ok(()) };
            after = Some(order_of(&newest.batch));
            let wanted: Vec<StagedBatch> = extents.iter().map(|extent| *extent.batch).collect();
            let bytes = wanted.iter().map(|batch| batch.length as usize).sum();
            if !state.has_inline_room(wanted.len(), bytes) {
                return Err(CallError::Unavailable(
                    "the inline records wait for a move".to_owned(),
                ));
            }
            let found = self.reader.find(&wanted, self.staging.other_voters()).await;
            let batches: Vec<UnstagedBatch> =
                extents.iter().filter_map(|extent| self.unstaged(&state, extent, &found)).collect();
            if batches.is_empty() {
                continue;
            }
            // First: the command can be applied although its proposal fails.
            self.report_lost(&self.still_staged_without_bytes(&batches));
            self.proposer.propose(CommandBody::UnstageBatches(batches)).await?;
            let unstaged = found.bytes.values().map(|bytes| bytes.len() as u64).sum();
            self.metrics.inline().unstaged_bytes.add(unstaged);
        }
    }

    fn report_lost(&self, lost: &[StagedExtent]) {
        for StagedExtent { partition, base_offset: offset, .. } in lost {
            self.metrics.inline().lost_batches.inc();
            self.metrics.inline().last_loss.set(self.machine.with(State::time).0 / 1_000);
            tracing::error!(
                %partition, %offset,
                "an acknowledged batch is lost: its broker has not uploaded it, and no \
                 controller's journal has it. Its offsets stay without records"
            );
        }
    }

    /// `None`: its bytes may still be found.
    fn unstaged(
        &self,
        state: &State,
        extent: &StagedExtent,
        found: &FoundBatches,
    ) -> Option<UnstagedBatch> {
        let StagedExtent { partition, base_offset, ref batch } = *extent;
        let bytes = found.bytes.get(&batch.place).map(|bytes| Arc::from(&bytes[..]));
        let is_overdue = |(entry, since): (AppliedIndex, Instant)| {
            batch.entry <= entry && since.elapsed() >= LOST_AFTER
        };
        let is_lost = || {
            self.staging.are_all_voters(&found.lacking)
                && (state.is_fenced(batch.place.author) || self.waiting.is_some_and(is_overdue))
        };
        (bytes.is_some() || is_lost()).then_some(UnstagedBatch { partition, base_offset, bytes })
    }

    /// Journals also lack the batches that were uploaded during the search.
    fn still_staged_without_bytes(&self, batches: &[UnstagedBatch]) -> Vec<StagedExtent> {
        let empty = batches.iter().filter(|batch| batch.bytes.is_none());
        let places: std::collections::BTreeSet<_> =
            empty.map(|batch| (batch.partition, batch.base_offset)).collect();
        if places.is_empty() {
            return Vec::new();
        }
        let is_lost =
            |extent: &&StagedExtent| places.contains(&(extent.partition, extent.base_offset));
        self.machine.state().staged_extents().filter(is_lost).cloned().collect()
    }
}

fn order_of(batch: &StagedBatch) -> (AppliedIndex, u32) {
    (batch.entry, batch.place.index)
}

/// The extents for one command.
fn next_extents(
    state: &State,
    after: Option<(AppliedIndex, u32)>,
    last: AppliedIndex,
) -> Vec<StagedExtent> {
    let later = state.staged_extents().skip_while(|extent| Some(order_of(&extent.batch)) <= after);
    let mut bytes = 0;
    let fitting = later.take_while(|extent| {
        let has_room = bytes < COMMAND_BYTES;
        bytes += extent.batch.length as usize + 100;
        has_room && extent.batch.entry <= last
    });
    fitting.cloned().collect()
}

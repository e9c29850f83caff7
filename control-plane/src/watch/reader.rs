//! One watch: its queue, which the state machine fills, and its reader.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::view::{Change, WatchEvent};
use ottla_control_api::watch::{InterestChange, Watch, WatchScope};
use ottla_model::{AppliedIndex, PartitionId};
use tokio::sync::Notify;
use tokio::time::timeout;

use super::{ReaderId, Readers, Watches};
use crate::limits::{WATCH_PROGRESS, WATCH_QUEUE};
use crate::state::tables::security::SecurityPieces;

/// The changes that wait for a reader, and its interest.
#[derive(Debug)]
pub(super) struct ReaderQueue {
    /// The last entry whose changes the reader has received; `None` before its first view.
    position: Option<AppliedIndex>,
    scope: WatchScope,
    /// Later changes, with their entries.
    changes: Vec<(AppliedIndex, Change)>,
    /// The queue lacks changes: the reader continues with the recent ones, or with a view.
    is_behind: bool,
    interest: BTreeSet<PartitionId>,
    /// The part of the interest whose offsets the reader lacks.
    without_offsets: BTreeSet<PartitionId>,
    /// The last entry that the reader waits for.
    awaited: Option<AppliedIndex>,
    wake: Arc<Notify>,
}

/// The next step of a reader.
enum ReaderStep {
    Deliver(WatchEvent),
    /// Make a view, with the offsets of these partitions.
    View(BTreeSet<PartitionId>),
    /// Begin the pieces of the security tables.
    Security,
    /// Look up the offsets of these partitions.
    Offsets(BTreeSet<PartitionId>),
    Wait,
    End,
}

impl ReaderQueue {
    pub fn new(position: Option<AppliedIndex>, scope: WatchScope) -> Self {
        Self {
            position,
            scope,
            changes: Vec::new(),
            is_behind: true,
            interest: BTreeSet::new(),
            without_offsets: BTreeSet::new(),
            awaited: None,
            wake: Arc::default(),
        }
    }

    pub fn wake(&self) -> Arc<Notify> {
        Arc::clone(&self.wake)
    }

    /// Whether the reader is told of every entry, because it waits for one.
    pub fn is_awaiting(&self) -> bool {
        self.awaited.is_some()
    }

    pub fn interest(&self) -> &BTreeSet<PartitionId> {
        &self.interest
    }

    pub fn push(&mut self, at: AppliedIndex, change: &Change) {
        // A view is copied from the state, which may be ahead of the published changes.
        if self.is_behind || self.position >= Some(at) || change.scope() != self.scope {
            return;
        }
        if self.changes.len() < WATCH_QUEUE {
            self.changes.push((at, change.clone()));
            self.wake.notify_one();
        } else {
            self.fall_behind();
        }
    }

    /// The reader continues from its position, or with a view.
    pub fn fall_behind(&mut self) {
        self.is_behind = true;
        self.changes = Vec::new();
        self.wake.notify_one();
    }

    pub fn change_interest(&mut self, change: &InterestChange) {
        for partition in &change.ended {
            self.interest.remove(partition);
            self.without_offsets.remove(partition);
        }
        self.interest.extend(&change.begun);
        self.without_offsets.extend(&change.begun);
        self.awaited = self.awaited.max(change.awaited);
        self.wake.notify_one();
    }

    /// The reader has a view up to `position`. Queued changes that it includes are dropped.
    fn advance(&mut self, position: AppliedIndex) {
        self.position = Some(position);
        self.changes.retain(|(at, _)| *at > position);
    }

    /// The next step when the state machine has published the changes in `recent`. `is_late`: the
    /// reader has waited for a while, and is told how far the state is.
    fn next_step(&mut self, recent: &super::RecentChanges, is_late: bool) -> ReaderStep {
        let applied = recent.applied();
        if self.position.is_some_and(|position| position > applied) {
            return ReaderStep::Wait;
        }
        if self.is_behind {
            let missed = self
                .position
                .and_then(|position| recent.after(position, self.scope, &self.interest));
            let Some((up_to, changes)) = missed else {
                self.is_behind = false;
                self.without_offsets.clear();
                return match self.scope {
                    WatchScope::View => ReaderStep::View(self.interest.clone()),
                    WatchScope::Security => ReaderStep::Security,
                };
            };
            self.is_behind = up_to < applied;
            if self.position != Some(up_to) {
                return self.deliver(up_to, changes);
            }
        }
        let is_told = is_late || self.is_awaiting();
        if !self.changes.is_empty() || (is_told && self.position != Some(applied)) {
            let changes = std::mem::take(&mut self.changes);
            return self.deliver(applied, changes.into_iter().map(|(_, change)| change).collect());
        }
        if !self.without_offsets.is_empty() {
            return ReaderStep::Offsets(std::mem::take(&mut self.without_offsets));
        }
        ReaderStep::Wait
    }

    fn deliver(&mut self, applied: AppliedIndex, changes: Vec<Change>) -> ReaderStep {
        self.position = Some(applied);
        self.awaited.take_if(|awaited| *awaited <= applied);
        ReaderStep::Deliver(WatchEvent::Changes { applied, changes: changes.into() })
    }
}

impl Readers {
    fn next_step(&mut self, id: ReaderId, is_late: bool) -> ReaderStep {
        match self.queues.get_mut(&id) {
            Some(queue) if !self.is_closed || !queue.changes.is_empty() => {
                queue.next_step(&self.recent, is_late)
            }
            _ => ReaderStep::End,
        }
    }
}

/// A watch of the state in this process.
#[derive(Debug)]
pub struct StateWatch {
    watches: Watches,
    id: ReaderId,
    wake: Arc<Notify>,
    /// The pieces of the security tables that the reader lacks. They come before anything else.
    pieces: Option<SecurityPieces>,
}

impl StateWatch {
    pub(super) fn new(watches: Watches, id: ReaderId, wake: Arc<Notify>) -> Self {
        Self { watches, id, wake, pieces: None }
    }

    fn view(&self, interest: BTreeSet<PartitionId>) -> WatchEvent {
        let view = (self.watches.copy_state)().view(interest);
        self.advance(view.applied);
        WatchEvent::Reset(view.into())
    }

    fn begin_pieces(&mut self) {
        let state = (self.watches.copy_state)();
        self.advance(state.applied());
        self.pieces = Some(state.security_pieces());
    }

    fn next_piece(&mut self) -> Option<WatchEvent> {
        let piece = self.pieces.as_mut()?.next()?;
        // They hold a copy of the tables.
        self.pieces.take_if(|_| piece.is_last);
        Some(WatchEvent::Security(piece))
    }

    fn advance(&self, position: AppliedIndex) {
        if let Some(queue) = self.watches.lock().queues.get_mut(&self.id) {
            queue.advance(position);
        }
    }

    fn offsets(&self, partitions: BTreeSet<PartitionId>) -> WatchEvent {
        WatchEvent::Offsets((self.watches.copy_state)().offsets(partitions).collect())
    }
}

#[async_trait]
impl Watch for StateWatch {
    async fn next(&mut self) -> Option<WatchEvent> {
        let mut is_late = false;
        loop {
            if let Some(piece) = self.next_piece() {
                return Some(piece);
            }
            let step = self.watches.lock().next_step(self.id, is_late);
            match step {
                ReaderStep::Deliver(event) => return Some(event),
                ReaderStep::View(interest) => return Some(self.view(interest)),
                ReaderStep::Offsets(partitions) => return Some(self.offsets(partitions)),
                ReaderStep::Security => self.begin_pieces(),
                ReaderStep::End => return None,
                ReaderStep::Wait => {
                    is_late = timeout(WATCH_PROGRESS, self.wake.notified()).await.is_err();
                }
            }
        }
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.watches.lock().change_interest(self.id, &change);
    }
}

impl Drop for StateWatch {
    fn drop(&mut self) {
        self.watches.lock().remove(self.id);
    }
}

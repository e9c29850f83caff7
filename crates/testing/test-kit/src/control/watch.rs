//! A watch that begins with a whole view, and has an event for every entry after it.

use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::view::{Change, WatchEvent};
use ottla_control_api::watch::{InterestChange, Watch, WatchScope, WatchStart};
use ottla_model::AppliedIndex;
use tokio::sync::mpsc;

use super::MemoryControl;

/// More events than a test leaves unread. A watch with more of them ends.
const WATCH_EVENTS_MAX: usize = 10_000;

/// Watches of the security tables are numbered from here on, so that they do not shift the numbers of the others.
const FIRST_SECURITY_WATCH: usize = 1 << 30;

/// The sending end of a watch.
#[derive(Debug)]
pub(super) struct Watcher {
    /// Has the reader's present interest.
    start: WatchStart,
    events: mpsc::Sender<WatchEvent>,
    /// The events that the reader gets when it is released.
    held: Option<Vec<WatchEvent>>,
}

impl Watcher {
    /// Returns whether the watch continues.
    pub fn send(&mut self, event: WatchEvent) -> bool {
        if let Some(held) = &mut self.held {
            held.push(event);
            return !self.events.is_closed();
        }
        self.events.try_send(event).is_ok()
    }

    /// Sends the changes that the reader has an interest in. Returns whether the watch continues.
    pub fn send_changes(&mut self, applied: AppliedIndex, changes: &[Change]) -> bool {
        let WatchStart { scope, interest, .. } = &self.start;
        let changes =
            changes.iter().filter(|change| change.is_for(*scope, interest)).cloned().collect();
        self.send(WatchEvent::Changes { applied, changes })
    }

    pub fn scope(&self) -> WatchScope {
        self.start.scope
    }

    pub fn hold(&mut self) {
        self.held.get_or_insert_default();
    }

    pub fn release(&mut self) {
        for event in self.held.take().unwrap_or_default() {
            self.send(event);
        }
    }
}

/// The reader's end of a watch.
pub(super) struct MemoryWatch {
    control: MemoryControl,
    number: usize,
    events: mpsc::Receiver<WatchEvent>,
}

impl MemoryWatch {
    pub fn open(control: &MemoryControl, start: WatchStart) -> Self {
        let mut machine = control.machine();
        let (sender, events) = mpsc::channel(WATCH_EVENTS_MAX);
        let mut watcher = Watcher { start, events: sender, held: None };
        let number = match watcher.scope() {
            WatchScope::View => {
                let view = machine.state.view(watcher.start.interest.iter().copied());
                watcher.send(WatchEvent::Reset(Arc::new(view)));
                machine.watches_opened += 1;
                machine.watches_opened - 1
            }
            WatchScope::Security => {
                for piece in machine.state.security_pieces() {
                    watcher.send(WatchEvent::Security(piece));
                }
                machine.security_watches_opened += 1;
                FIRST_SECURITY_WATCH + machine.security_watches_opened
            }
        };
        machine.watchers.insert(number, watcher);
        Self { control: control.clone(), number, events }
    }
}

#[async_trait]
impl Watch for MemoryWatch {
    async fn next(&mut self) -> Option<WatchEvent> {
        self.events.recv().await
    }

    fn change_interest(&mut self, change: InterestChange) {
        let mut machine = self.control.machine();
        let offsets = machine.state.offsets(change.begun.iter().copied()).collect();
        let Some(watcher) = machine.watchers.get_mut(&self.number) else { return };
        watcher.start.change_interest(&change);
        if !change.begun.is_empty() {
            watcher.send(WatchEvent::Offsets(offsets));
        }
    }
}

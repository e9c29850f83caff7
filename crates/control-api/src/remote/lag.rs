//! A watch leaves a controller that has fallen behind.
//!
//! A controller that was removed, is cut off or applies slowly still answers, and its silence looks like an idle
//! cluster. Only the leader knows better. So the watch asks it for its applied index at intervals, and expects to see
//! that index soon. Otherwise it continues at the leader. It never leaves the leader for this reason, so a slow
//! cluster causes no round of switches. Half a minute later it returns to a controller in its own zone.
//!
//! The question writes no log entry and needs no object store. With a single controller nothing is asked.

use std::convert::Infallible;
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use ottla_model::AppliedIndex;
use ottla_telemetry::{FaultKind, Metrics};
use tokio::time::{Instant, sleep_until};

use super::client::{ClusterControlPlane, ControlPlaneClients};
use super::controllers::KnownControllers;
use super::leader::ControllerRoute;
use super::limits::{WATCH_LAG_MAX, WATCH_LAG_POLL};
use super::zone::find_near_controllers;
use crate::ExtentQueries as _;
use crate::view::WatchEvent;
use crate::watch::{InterestChange, Watch};

/// A watch that can continue at a given controller.
pub(super) trait MovableWatch: Watch {
    /// The last entry that its reader has; `None` before the first view.
    fn position(&self) -> Option<AppliedIndex>;

    /// Continues at the leader. Returns `false` when it follows the leader already.
    fn move_to(&mut self, leader: ControllerRoute) -> bool;

    /// Continues at a controller in this node's zone, unless it has just moved.
    fn move_near(&mut self);
}

/// See the module.
pub(super) struct LagGuard<W> {
    watch: W,
    plane: Arc<ClusterControlPlane>,
    controllers: KnownControllers,
    metrics: Arc<Metrics>,
    /// The next question to the leader. It survives a cancelled call of [`Watch::next`].
    poll: BoxFuture<'static, Option<AppliedIndex>>,
    expected: Option<ExpectedEntry>,
    /// The search for the controllers in this node's zone.
    search: BoxFuture<'static, Infallible>,
}

/// An entry that the leader has applied, and that the watch lacks.
#[derive(Clone, Copy)]
struct ExpectedEntry {
    index: AppliedIndex,
    due: Instant,
    /// It was due before.
    is_late: bool,
}

impl<W: MovableWatch> LagGuard<W> {
    pub fn new(watch: W, clients: ControlPlaneClients) -> Self {
        let (controllers, metrics) = (clients.controllers.clone(), clients.peers.metrics().clone());
        let search: BoxFuture<'static, Infallible> = match clients.local {
            Some(_) => Box::pin(std::future::pending()),
            None => Box::pin(find_near_controllers(clients.peers.clone(), controllers.clone())),
        };
        let plane = Arc::new(ClusterControlPlane::new(clients));
        let poll = Box::pin(poll_leader(plane.clone(), controllers.clone()));
        Self { watch, plane, controllers, metrics, poll, expected: None, search }
    }

    /// Expects an entry, unless the watch has it or still lacks an earlier one.
    fn expect(&mut self, index: AppliedIndex) {
        if self.expected.is_none() && self.watch.position().is_some_and(|at| at < index) {
            let due = Instant::now() + WATCH_LAG_MAX;
            self.expected = Some(ExpectedEntry { index, due, is_late: false });
            let awaited = Some(index);
            self.watch.change_interest(InterestChange { awaited, ..InterestChange::default() });
        }
    }

    fn note_progress(&mut self) {
        let position = self.watch.position();
        let reached = self.expected.take_if(|expected| position >= Some(expected.index));
        if reached.is_some_and(|expected| expected.is_late) {
            self.metrics.faults.end(FaultKind::WatchBehind);
        }
    }

    fn leave_for_leader(&mut self, expected: ExpectedEntry) {
        let (entry, at) = (expected.index.0, self.watch.position().unwrap_or_default().0);
        if self.watch.move_to(self.plane.leader()) {
            tracing::info!(entry, at, "the watched controller is behind: following the leader");
        }
        if expected.is_late {
            let detail = format_args!("it has log entry {at}, and the leader has {entry} or more");
            self.metrics.faults.begin(FaultKind::WatchBehind, detail);
        }
        let due = Instant::now() + WATCH_LAG_POLL + WATCH_LAG_MAX;
        self.expected = Some(ExpectedEntry { due, is_late: true, ..expected });
    }
}

/// The leader's applied index after a pause; `None` without a leader, or without a choice of controllers.
async fn poll_leader(
    plane: Arc<ClusterControlPlane>,
    controllers: KnownControllers,
) -> Option<AppliedIndex> {
    ottla_env::delay(WATCH_LAG_POLL).await;
    if controllers.all().len() < 2 {
        return None;
    }
    plane.applied().await.ok()
}

#[async_trait]
impl<W: MovableWatch> Watch for LagGuard<W> {
    async fn next(&mut self) -> Option<WatchEvent> {
        loop {
            let expected = self.expected;
            tokio::select! {
                biased;
                // First, and at most once per interval: no stream of events starves it.
                applied = &mut self.poll => {
                    self.poll = Box::pin(poll_leader(self.plane.clone(), self.controllers.clone()));
                    if let Some(applied) = applied {
                        if self.expected.is_none() {
                            self.watch.move_near();
                        }
                        self.expect(applied);
                    }
                }
                never = &mut self.search => match never {},
                // Before the deadline: events that wait for a slow reader are no fault of the controller.
                event = self.watch.next() => {
                    self.note_progress();
                    return event;
                }
                expected = until_due(expected) => self.leave_for_leader(expected),
            }
        }
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.watch.change_interest(change);
    }
}

async fn until_due(expected: Option<ExpectedEntry>) -> ExpectedEntry {
    let Some(expected) = expected else { return std::future::pending().await };
    sleep_until(expected.due).await;
    expected
}

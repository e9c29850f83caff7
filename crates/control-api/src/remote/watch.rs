//! Watches of the state: of the copy in this process, and of another node's.
//!
//! A controller that gets no entries has an old copy, although it answers. Its leader would have written a
//! tick at least. So a watch leaves a controller that has had no entry for a time. Answers about offsets do
//! not count as entries, and neither does a change of the interest begin that time anew. The controller in the same
//! process needs no network, so a watch returns to it when it has caught up.
//!
//! This rule needs no leader. With one, `lag` moves the watch much earlier.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::StreamExt as _;
use ottla_model::{AppliedIndex, FeatureLevel, HostPort};
use ottla_rpc::{RpcStream, StreamMethod};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout_at};

use super::client::ControlPlaneClients;
use super::lag::MovableWatch;
use super::leader::ControllerRoute;
use super::limits::{
    NEAR_RETURN_AFTER, OPEN_TIMEOUT, WATCH_EVENT_BYTES_MAX, WATCH_LATE, WATCH_SILENCE_MAX,
};
use super::sent_batches::SentBatches;
use crate::codec::TransportMessage;
use crate::view::WatchEvent;
use crate::watch::{InterestChange, Watch, WatchStart};
use crate::{BackOff, ControlPlane};

/// Controllers that know this feature level know [`InterestChange::awaited`].
const AWAITED_SINCE: FeatureLevel = FeatureLevel(6);

/// Follows the controller in this process, and another one while that gets no entries: it is cut off, or was
/// removed from the control plane.
pub(super) struct LocalWatch {
    plane: Arc<dyn ControlPlane>,
    /// Of the controller in this process.
    local: Box<dyn Watch>,
    /// `Some`: that controller was left, and its watch only shows when it has entries again.
    absence: Option<WatchOutage>,
    remote: RemoteWatch,
}

/// A look at a controller that was left.
#[derive(Clone, Copy)]
struct WatchOutage {
    since: Instant,
    /// The last entry that was seen by then, from any controller.
    after: Option<AppliedIndex>,
}

impl LocalWatch {
    pub fn new(plane: Arc<dyn ControlPlane>, remote: RemoteWatch) -> Self {
        let local = plane.watch(remote.start.clone());
        Self { plane, local, absence: None, remote }
    }

    /// Waits for the next event of the controller in this process. An error says that it gets no entries.
    async fn next_local(&mut self) -> Result<Option<WatchEvent>, Elapsed> {
        loop {
            let silent_at = self.remote.silent_at;
            match timeout_at(silent_at, self.local.next()).await {
                // When the whole process stood still, its controller did too.
                Err(_) if silent_at.elapsed() > WATCH_LATE => {}
                Err(_) if self.remote.controllers().is_empty() => {}
                event => return event,
            }
            self.remote.silent_at = Instant::now() + WATCH_SILENCE_MAX;
        }
    }

    /// Waits until the controller in this process has an entry that nobody had when this was called.
    fn look_for_entries(&mut self) {
        let after = self.remote.start.after;
        self.local = self.plane.watch(WatchStart { after, ..WatchStart::default() });
        self.absence = Some(WatchOutage { since: Instant::now(), after });
    }

    /// Follows the controller in this process again, unless it needed so long for its entries that it would be
    /// left at once.
    fn has_entries(&mut self, absence: WatchOutage) {
        if absence.since.elapsed() > WATCH_SILENCE_MAX {
            return self.look_for_entries();
        }
        self.return_to_local();
    }

    fn return_to_local(&mut self) {
        tracing::info!("this node's controller is receiving Raft entries again");
        self.absence = None;
        self.local = self.plane.watch(self.remote.start.clone());
        self.remote.stream = None;
        self.remote.silent_at = Instant::now() + WATCH_SILENCE_MAX;
    }
}

#[async_trait]
impl Watch for LocalWatch {
    async fn next(&mut self) -> Option<WatchEvent> {
        loop {
            let Some(absence) = self.absence else {
                if let Ok(event) = self.next_local().await {
                    event.iter().for_each(|event| self.remote.advance(event));
                    return event;
                }
                tracing::warn!(
                    "this node's controller is not receiving Raft entries: following another \
                     controller for metadata"
                );
                self.look_for_entries();
                continue;
            };
            tokio::select! {
                biased;
                // It has few events: it has no interest in partitions.
                event = self.local.next() => {
                    let mut reached = WatchStart::default();
                    reached.advance(&event?);
                    if reached.after > absence.after && reached.after >= self.remote.start.after {
                        self.has_entries(absence);
                    }
                }
                event = self.remote.next() => return event,
            }
        }
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.remote.change_interest(change.clone());
        if self.absence.is_none() {
            self.local.change_interest(change);
        }
    }
}

impl MovableWatch for LocalWatch {
    fn position(&self) -> Option<AppliedIndex> {
        self.remote.position()
    }

    fn move_to(&mut self, leader: ControllerRoute) -> bool {
        match (&leader, self.absence) {
            (ControllerRoute::Local, None) => return false,
            (ControllerRoute::Local, Some(_)) => self.return_to_local(),
            (ControllerRoute::Remote(_), None) => {
                self.look_for_entries();
                self.remote.move_to(leader);
            }
            (ControllerRoute::Remote(_), Some(_)) => return self.remote.move_to(leader),
        }
        true
    }

    /// It returns to the controller in this process by itself.
    fn move_near(&mut self) {}
}

/// Follows one controller as long as that works, and continues with another one.
pub(super) struct RemoteWatch {
    clients: ControlPlaneClients,
    sent: SentBatches,
    /// The controller that is followed, or was last.
    controller: Option<HostPort>,
    /// The controller for the next stream, instead of the one behind the last.
    preferred: Option<HostPort>,
    back_off: BackOff,
    /// Where the next stream begins.
    start: WatchStart,
    stream: Option<RpcStream>,
    /// Changes of the interest that the stream lacks.
    unsent: VecDeque<InterestChange>,
    /// The pieces of the next event that have arrived.
    pieces: Vec<u8>,
    /// Without an entry until then, the controller is cut off.
    silent_at: Instant,
    /// From then on it may move to a controller in this node's zone.
    near_from: Instant,
}

impl RemoteWatch {
    pub fn new(clients: ControlPlaneClients, sent: SentBatches, start: WatchStart) -> Self {
        let back_off = BackOff::new(clients.random.clone());
        let (unsent, pieces) = (VecDeque::new(), Vec::new());
        let silent_at = Instant::now() + WATCH_SILENCE_MAX;
        Self {
            clients,
            sent,
            near_from: Instant::now(),
            controller: None,
            preferred: None,
            back_off,
            start,
            stream: None,
            unsent,
            pieces,
            silent_at,
        }
    }

    /// The controllers in other processes.
    fn controllers(&self) -> Vec<HostPort> {
        let mut controllers = self.clients.controllers.all();
        let local = self.clients.local.as_ref();
        controllers.retain(|address| local.is_none_or(|local| local.address != *address));
        controllers
    }

    /// The controller behind the last one, or any when that is none.
    fn next_controller(&self) -> Option<HostPort> {
        let controllers = self.controllers();
        let count = controllers.len().max(1);
        let last = controllers.iter().position(|address| Some(address) == self.controller.as_ref());
        let any = || self.clients.random.below(count as u64) as usize;
        controllers.get(last.map_or_else(any, |last| (last + 1) % count)).cloned()
    }

    /// Notes an event, after which the next stream begins.
    fn advance(&mut self, event: &WatchEvent) {
        self.start.advance(event);
        if !matches!(event, WatchEvent::Offsets(_)) {
            self.silent_at = Instant::now() + WATCH_SILENCE_MAX;
        }
    }

    async fn open(&mut self) -> Result<(), String> {
        self.controller = self.preferred.take().or_else(|| self.next_controller());
        let controller = self.controller.as_ref().ok_or("no other controller is known")?;
        let start = self.start.encode().into();
        let opening = self.clients.peers.open(controller, StreamMethod::Watch, start, OPEN_TIMEOUT);
        self.stream = Some(opening.await.map_err(|error| error.to_string())?);
        self.unsent.clear();
        self.pieces.clear();
        self.silent_at = Instant::now() + WATCH_SILENCE_MAX;
        Ok(())
    }

    async fn receive(&mut self) -> Result<WatchEvent, String> {
        loop {
            let stream = self.stream.as_mut().ok_or("the stream is closed")?;
            let piece = tokio::select! {
                biased;
                permit = stream.messages.reserve(), if !self.unsent.is_empty() => {
                    let permit = permit.map_err(|_| "the controller is shutting down")?;
                    if let Some(mut change) = self.unsent.pop_front() {
                        // An older controller would end the stream.
                        change.awaited.take_if(|_| stream.peer_level < AWAITED_SINCE);
                        permit.send(change.encode().into());
                    }
                    continue;
                }
                piece = timeout_at(self.silent_at, stream.replies.next()) => piece,
            };
            let piece = piece.map_err(|_| "the controller stopped responding")?;
            let piece = piece
                .ok_or("the controller is shutting down")?
                .map_err(|error| error.to_string())?;
            let (is_last, bytes) = piece.split_first().ok_or("received an empty event chunk")?;
            self.pieces.extend_from_slice(bytes);
            if self.pieces.len() > WATCH_EVENT_BYTES_MAX {
                return Err("an event is too large".to_owned());
            }
            if *is_last != 0 {
                let event = std::mem::take(&mut self.pieces);
                let event = WatchEvent::decode(&event).map_err(|error| error.to_string())?;
                return Ok(self.sent.complete(event));
            }
            // A whole view may take long.
            self.silent_at = Instant::now() + WATCH_SILENCE_MAX;
        }
    }

    async fn open_and_receive(&mut self) -> Result<WatchEvent, String> {
        if self.stream.is_none() {
            self.open().await?;
        }
        self.receive().await
    }
}

impl MovableWatch for RemoteWatch {
    fn position(&self) -> Option<AppliedIndex> {
        self.start.after
    }

    fn move_to(&mut self, leader: ControllerRoute) -> bool {
        let ControllerRoute::Remote(leader) = leader else { return false };
        if self.stream.is_some() && self.controller.as_ref() == Some(&leader) {
            return false;
        }
        (self.stream, self.preferred) = (None, Some(leader));
        self.near_from = Instant::now() + NEAR_RETURN_AFTER;
        true
    }

    fn move_near(&mut self) {
        let near = self.clients.controllers.near();
        let is_near = self.controller.as_ref().is_some_and(|present| near.contains(present));
        if let Some(first) = near.first().filter(|_| !is_near && Instant::now() >= self.near_from) {
            self.move_to(ControllerRoute::Remote(first.clone()));
        }
    }
}

#[async_trait]
impl Watch for RemoteWatch {
    async fn next(&mut self) -> Option<WatchEvent> {
        loop {
            match self.open_and_receive().await {
                Ok(event) => {
                    self.advance(&event);
                    self.back_off.reset();
                    return Some(event);
                }
                Err(reason) => {
                    let controller = self.controller.as_ref().map(ToString::to_string);
                    tracing::info!(
                        controller,
                        reason,
                        "the metadata watch switched to another controller"
                    );
                }
            }
            self.stream = None;
            ottla_env::delay(self.back_off.next_pause()).await;
        }
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.start.change_interest(&change);
        if self.stream.is_some() {
            self.unsent.push_back(change);
        }
    }
}

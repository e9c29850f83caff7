//! Receives the [early replies](crate::EarlyReply) of the controller in this process or zone.
//!
//! # The lease
//!
//! Records are acknowledged only if their entry was committed under the leader's lease of the bucket (I-OWNER). An early
//! reply says how much of the lease was left at a moment after the leader received the command. The broker sent the
//! command before that moment. So a reply that arrives within that time of the send shows an entry that was committed in
//! time, and no two clocks are compared. A repeated command waits for the leader, because the reply could belong to an
//! earlier send.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use ottla_env::{Clock, delay};
use ottla_model::{BrokerId, TimestampMs};
use ottla_rpc::{RpcStream, StreamMethod};
use ottla_telemetry::metrics::Counter;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::client::ControlPlaneClients;
use super::limits::{EARLY_REPLIES_RETRY, OPEN_TIMEOUT};
use crate::codec::TransportMessage as _;
use crate::{AppliedCommand, CommandKey, CommandSeries, EarlyReply, EarlyReplyStream};

/// See the module. Its task starts with the first command, and ends when this is dropped.
pub(super) struct EarlyReplyReader {
    clients: ControlPlaneClients,
    clock: Clock,
    awaited: Arc<Mutex<AwaitedCommands>>,
}

#[derive(Default)]
struct AwaitedCommands {
    /// Each belongs to a call in flight.
    callers: BTreeMap<CommandKey, oneshot::Sender<EarlyReply>>,
    /// The highest key of each series that was ever sent.
    newest: BTreeMap<CommandSeries, CommandKey>,
    reading: Option<JoinHandle<()>>,
}

/// The chance of one call to get an early reply.
pub(super) struct AwaitedReply {
    key: CommandKey,
    reply: oneshot::Receiver<EarlyReply>,
    sent: Instant,
    /// The same by the wall clock, which also runs while the machine is suspended.
    sent_wall: TimestampMs,
    clock: Clock,
    taken: Counter,
    awaited: Arc<Mutex<AwaitedCommands>>,
}

impl EarlyReplyReader {
    pub fn new(clients: ControlPlaneClients, clock: Clock) -> Self {
        Self { clients, clock, awaited: Arc::default() }
    }

    /// Notes a command before it is sent, to whichever controller. `None`: it is a repetition.
    pub fn await_reply(&self, key: CommandKey) -> Option<AwaitedReply> {
        let mut awaited = self.awaited.lock();
        if awaited.newest.get(&key.series).is_some_and(|newest| *newest >= key) {
            return None;
        }
        awaited.newest.insert(key.series, key);
        if awaited.reading.is_none() {
            let broker = key.author.broker;
            let reading = read(self.clients.clone(), broker, Arc::clone(&self.awaited));
            let task = self.clients.tasks.spawn("the reader of early replies", reading);
            awaited.reading = Some(task);
        }
        let (caller, reply) = oneshot::channel();
        awaited.callers.insert(key, caller);
        Some(AwaitedReply {
            key,
            reply,
            sent: Instant::now(),
            sent_wall: self.clock.now(),
            clock: self.clock.clone(),
            taken: self.clients.peers.metrics().rpc.early_replies.clone(),
            awaited: Arc::clone(&self.awaited),
        })
    }
}

impl Drop for EarlyReplyReader {
    fn drop(&mut self) {
        let reading = self.awaited.lock().reading.take();
        reading.into_iter().for_each(|task| task.abort());
    }
}

impl AwaitedReply {
    /// Waits for the early reply. `None`: it has come too late for the lease.
    pub async fn received(mut self) -> Option<AppliedCommand> {
        let reply = (&mut self.reply).await.ok()?;
        let needs_lease = self.key.series == CommandSeries::Flushes;
        if needs_lease && self.elapsed() >= Duration::from_millis(reply.lease_ms) {
            return None;
        }
        self.taken.inc();
        Some(reply.applied)
    }

    /// The time since the send, by the clock that shows more.
    fn elapsed(&self) -> Duration {
        let wall_ms = self.clock.now().0.saturating_sub(self.sent_wall.0);
        let by_wall = Duration::from_millis(u64::try_from(wall_ms).unwrap_or(0));
        self.sent.elapsed().max(by_wall / self.clock.pace())
    }
}

impl Drop for AwaitedReply {
    fn drop(&mut self) {
        self.awaited.lock().callers.remove(&self.key);
    }
}

/// Passes early replies to their callers, for ever.
async fn read(
    clients: ControlPlaneClients,
    broker: BrokerId,
    awaited: Arc<Mutex<AwaitedCommands>>,
) {
    loop {
        if let Some(mut replies) = open(&clients, broker).await {
            while let Some(reply) = replies.next().await {
                let caller = awaited.lock().callers.remove(&reply.key);
                // The leader may have been first.
                drop(caller.map(|caller| caller.send(reply)));
            }
        }
        delay(EARLY_REPLIES_RETRY).await;
    }
}

/// The early replies of the nearest controller. `None`: there is none in this zone that has them.
async fn open(clients: &ControlPlaneClients, broker: BrokerId) -> Option<EarlyReplyStream> {
    if let Some(local) = &clients.local {
        return local.plane.early_replies(broker);
    }
    let near = clients.controllers.near().into_iter().next()?;
    let request = broker.encode().into();
    let opening = clients.peers.open(&near, StreamMethod::EarlyReplies, request, OPEN_TIMEOUT);
    let RpcStream { messages, replies, .. } = opening.await.ok()?;
    // The stream stays open as long as its sending side.
    let decoded = replies.scan(messages, |_, message| {
        std::future::ready(message.ok().and_then(|bytes| EarlyReply::decode(&bytes).ok()))
    });
    Some(decoded.boxed())
}

//! A controller as one broker's holder of staged batches: the way to its journal, and whether that works.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt as _;
use ottla_model::HostPort;
use ottla_rpc::{ReplyStream, RpcStream, StreamMethod};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::client::ControlPlaneClients;
use super::limits::{
    HOLDER_PAUSE_FIRST, HOLDER_PAUSE_MAX, OPEN_TIMEOUT, RECEIPT_TIMEOUT, STAGED_IN_FLIGHT_MAX,
};
use crate::codec::{TransportMessage as _, decode_result};
use crate::{
    BackOff, CallError, CallFuture, ControlPlane, HeldBatches, HolderStatus, JournalReceipt,
};

/// One controller that takes staged batches.
pub(super) struct Holder {
    /// Its Raft id.
    pub id: u64,
    pub zone: String,
    route: JournalRoute,
    health: Mutex<HolderHealth>,
}

enum JournalRoute {
    Local(Arc<dyn ControlPlane>),
    Stream { messages: mpsc::Sender<Bytes>, awaited: AwaitedReceipts },
}

/// The callers in the order of their messages. `None` once the stream has ended.
type AwaitedReceipts = Arc<Mutex<Option<VecDeque<oneshot::Sender<Bytes>>>>>;

struct HolderHealth {
    pauses: BackOff,
    paused_until: Instant,
}

impl Holder {
    /// Opens the way to the controller with this status. `None`: it cannot be reached.
    pub async fn open(
        clients: &ControlPlaneClients,
        address: &HostPort,
        status: &HolderStatus,
    ) -> Option<Self> {
        let route = match clients.local.as_ref().filter(|local| local.address == *address) {
            Some(local) => JournalRoute::Local(Arc::clone(&local.plane)),
            None => {
                let opening =
                    clients.peers.open(address, StreamMethod::Stage, Bytes::new(), OPEN_TIMEOUT);
                let RpcStream { messages, replies, .. } = opening.await.ok()?;
                let awaited = Arc::new(Mutex::new(Some(VecDeque::new())));
                let reading = pass_receipts(replies, Arc::clone(&awaited));
                drop(clients.tasks.spawn("the reader of a journal's receipts", reading));
                JournalRoute::Stream { messages, awaited }
            }
        };
        let pauses = BackOff::between(HOLDER_PAUSE_FIRST, HOLDER_PAUSE_MAX);
        let health = Mutex::new(HolderHealth { pauses, paused_until: Instant::now() });
        Some(Self { id: status.holder, zone: status.zone.clone(), route, health })
    }

    /// Whether the way to its journal is still open.
    pub fn is_open(&self) -> bool {
        match &self.route {
            JournalRoute::Local(_) => true,
            JournalRoute::Stream { awaited, .. } => awaited.lock().is_some(),
        }
    }

    /// Whether it gets flushes now.
    pub fn is_usable(&self) -> bool {
        self.is_open() && self.health.lock().paused_until <= Instant::now()
    }

    /// Sends batches now. The result says whether this controller has synced them in time.
    pub fn hold(self: Arc<Self>, batches: HeldBatches) -> impl Future<Output = bool> + use<> {
        let sent = Instant::now();
        let receipt = match &self.route {
            JournalRoute::Local(plane) => plane.hold(batches),
            JournalRoute::Stream { messages, awaited } => send(messages, awaited, &batches),
        };
        async move {
            let receipt = timeout_at(sent + RECEIPT_TIMEOUT, receipt).await;
            let is_held = matches!(receipt, Ok(Ok(JournalReceipt { holder })) if holder == self.id);
            let mut health = self.health.lock();
            if is_held {
                health.pauses.reset();
            } else if health.paused_until <= sent {
                // Flushes that were in flight together cause one pause.
                tracing::debug!(holder = self.id, ?receipt, "a journal has not taken a flush");
                health.paused_until = Instant::now() + health.pauses.next_pause();
            }
            is_held
        }
    }
}

fn send(
    messages: &mpsc::Sender<Bytes>,
    awaited: &AwaitedReceipts,
    batches: &HeldBatches,
) -> CallFuture<JournalReceipt> {
    let message = Bytes::from(batches.encode());
    let (caller, reply) = oneshot::channel();
    if let Some(callers) = awaited.lock().as_mut()
        && callers.len() < STAGED_IN_FLIGHT_MAX
        && messages.try_send(message).is_ok()
    {
        callers.push_back(caller);
    }
    Box::pin(async move {
        let closed = |_| CallError::Unavailable("the stream is full or closed".to_owned());
        let decoded = decode_result(&reply.await.map_err(closed)?);
        decoded.map_err(|error| CallError::Internal(error.to_string()))?
    })
}

/// Passes each reply to its caller. The stream ends once its holder is dropped.
async fn pass_receipts(mut replies: ReplyStream, awaited: AwaitedReceipts) {
    while let Some(Ok(reply)) = replies.next().await {
        let Some(caller) = awaited.lock().as_mut().and_then(VecDeque::pop_front) else { break };
        // It may have given up.
        let _ = caller.send(reply);
    }
    *awaited.lock() = None;
}

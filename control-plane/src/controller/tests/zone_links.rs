//! The ways between the nodes of a test, each in a zone of its own: they take time, can be cut, and can have a defect.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use ottla_env::delay;
use ottla_rpc::{ControlService, MessageStream, PeerNode, RaftService, ReplyStream, RpcError};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::raft::messages::append::{AppendRange, StreamedAppend, SyncNotice};
use crate::raft::messages::{decode_request, encode_request};
use crate::raft::types::log_id;

/// A broker's id is this much above that of the controller in its zone.
pub(super) const BROKER_OF_ZONE: i32 = 10;

/// A planted mistake of a leader, made in its stream of appends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NoticeDefect {
    /// A notice follows each append, whatever the leader has synced and whoever votes.
    Unconditional,
    /// Each notice has a minute of the lease.
    EndlessLease,
}

#[derive(Debug, Default)]
pub(super) struct LinkState {
    /// The time from one zone to another.
    pub delay: Duration,
    /// Nothing arrives from the first zone in the second.
    pub cuts: BTreeSet<(i32, i32)>,
    /// Neither do the replies on streams of appends, from any zone.
    pub holds_append_replies: bool,
    pub defect: Option<NoticeDefect>,
}

/// The messages that have arrived on streams of appends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct StreamCounts {
    pub appends: usize,
    pub notices: usize,
}

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(super) struct ZoneLinks {
    state: watch::Sender<LinkState>,
    counts: Arc<Mutex<StreamCounts>>,
}

/// A service of the node in a zone.
pub(super) struct BehindLinks<S> {
    links: ZoneLinks,
    zone: i32,
    service: S,
}

impl ZoneLinks {
    pub fn before<S>(&self, zone: i32, service: S) -> Arc<BehindLinks<S>> {
        Arc::new(BehindLinks { links: self.clone(), zone, service })
    }

    pub fn change(&self, change: impl FnOnce(&mut LinkState)) {
        self.state.send_modify(change);
    }

    /// Cuts a zone off from others, in both directions.
    pub fn cut(&self, zone: i32, others: &[i32]) {
        let both = others.iter().flat_map(|other| [(zone, *other), (*other, zone)]);
        self.change(|state| state.cuts.extend(both));
    }

    /// The counts since the last call.
    pub fn take_counts(&self) -> StreamCounts {
        std::mem::take(&mut self.counts.lock())
    }

    fn due(&self, (from, to): (i32, i32)) -> Instant {
        Instant::now() + if from == to { Duration::ZERO } else { self.state.borrow().delay }
    }

    async fn until_open(&self, is_open: impl FnMut(&LinkState) -> bool) {
        drop(self.state.subscribe().wait_for(is_open).await);
    }

    async fn cross(&self, way: (i32, i32), due: Instant) {
        sleep_until(due).await;
        self.until_open(|state| !state.cuts.contains(&way)).await;
    }

    /// Many messages can be under way at once.
    fn carry<T: Send + 'static>(
        &self,
        way: (i32, i32),
        messages: BoxStream<'static, T>,
    ) -> BoxStream<'static, T> {
        let links = self.clone();
        let under_way = messages.map(move |message| {
            let links = links.clone();
            let due = links.due(way);
            async move {
                links.cross(way, due).await;
                message
            }
        });
        under_way.buffered(1_000).boxed()
    }

    /// Counts a message of a stream of appends, and returns what the follower gets for it.
    fn with_defect(&self, message: Bytes) -> Vec<Bytes> {
        let (addressee, append) = decode_request::<StreamedAppend>(&message).unwrap();
        let lease = Duration::from_secs(60);
        let notice = |synced| {
            encode_request(addressee, &StreamedAppend::Notice(SyncNotice { synced, lease }))
        };
        let defect = self.state.borrow().defect;
        match append {
            StreamedAppend::Request(request) => {
                self.counts.lock().appends += 1;
                let last = AppendRange::of(&request).last.as_ref().map(log_id);
                let forged = last.filter(|_| defect == Some(NoticeDefect::Unconditional));
                [message].into_iter().chain(forged.map(notice)).collect()
            }
            StreamedAppend::Notice(SyncNotice { synced, .. }) => {
                self.counts.lock().notices += 1;
                vec![if defect.is_some() { notice(synced) } else { message }]
            }
        }
    }
}

impl<S> BehindLinks<S> {
    /// The way from a caller, and the way back.
    fn ways(&self, peer: &PeerNode) -> [(i32, i32); 2] {
        let caller = peer.id.0 % BROKER_OF_ZONE;
        [(caller, self.zone), (self.zone, caller)]
    }

    async fn call<T>(&self, peer: &PeerNode, handle: impl Future<Output = T>) -> T {
        let [there, back] = self.ways(peer);
        self.links.cross(there, self.links.due(there)).await;
        let reply = handle.await;
        self.links.cross(back, self.links.due(back)).await;
        reply
    }
}

#[async_trait]
impl<S: RaftService> RaftService for BehindLinks<S> {
    async fn bootstrap(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.call(peer, self.service.bootstrap(peer, request)).await
    }

    async fn append_entries(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.call(peer, self.service.append_entries(peer, request)).await
    }

    async fn appends(
        &self,
        peer: &PeerNode,
        opening: Bytes,
        appends: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        let [there, back] = self.ways(peer);
        let links = self.links.clone();
        let appends = self.links.carry(there, appends);
        let appends = appends.flat_map(move |message| stream::iter(links.with_defect(message)));
        let replies = self.call(peer, self.service.appends(peer, opening, appends.boxed())).await?;
        let links = self.links.clone();
        let held = replies.map(move |reply| {
            let links = links.clone();
            async move {
                links.until_open(|state| !state.holds_append_replies).await;
                reply
            }
        });
        Ok(self.links.carry(back, held.buffered(1_000).boxed()))
    }

    async fn vote(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.call(peer, self.service.vote(peer, request)).await
    }

    async fn snapshot_chunk(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.call(peer, self.service.snapshot_chunk(peer, request)).await
    }

    async fn transfer_leader(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.call(peer, self.service.transfer_leader(peer, request)).await
    }

    async fn hand_over(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.call(peer, self.service.hand_over(peer, request)).await
    }

    async fn quorum(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.call(peer, self.service.quorum(peer, request)).await
    }
}

#[async_trait]
impl<S: ControlService> ControlService for BehindLinks<S> {
    async fn query(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.call(peer, self.service.query(peer, request)).await
    }

    async fn propose(
        &self,
        peer: &PeerNode,
        opening: Bytes,
        commands: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        let [there, back] = self.ways(peer);
        let commands = self.links.carry(there, commands);
        let replies = self.call(peer, self.service.propose(peer, opening, commands)).await?;
        Ok(self.links.carry(back, replies))
    }

    async fn watch(
        &self,
        peer: &PeerNode,
        request: Bytes,
        until_end: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        self.service.watch(peer, request, until_end).await
    }

    async fn early_replies(
        &self,
        peer: &PeerNode,
        request: Bytes,
        until_end: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        self.service.early_replies(peer, request, until_end).await
    }

    async fn stage(&self, batches: MessageStream) -> Result<ReplyStream, RpcError> {
        self.service.stage(batches).await
    }
}

/// Lets everything in flight arrive.
pub(super) async fn settle() {
    delay(Duration::from_millis(500)).await;
}

//! Blocks of this broker for the others of its zone. [`crate::zone`] describes the whole.
//!
//! A request is accepted at once, so its sender knows that this broker lives. A task then waits for room, loads the
//! blocks and hands them over piece by piece. It ends when its receiver does, and after [`OWNER_READ_TIME_MAX`]. A
//! broker that stops receiving therefore holds its blocks no longer than that, and one piece afterwards.
//!
//! Tail and catch-up have room of their own, as everywhere: a broker that reads old data does not delay its consumers
//! at the end of a partition.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use ottla_model::BrokerId;
use ottla_object_io::StoreError;
use ottla_rpc::{BlocksService, PeerNode, ReplyStream, RpcError};
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::Gauge;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::object_reader::ObjectReader;
use crate::budget::MemoryScale;
use crate::cache::ReadClass;
use crate::limits::{
    BLOCK_BYTES, OWNER_LOAD_TIME_MAX, OWNER_READ_TIME_MAX, PEER_BLOCKS_MAX, PEER_PIECE_BYTES_MIN,
    PEER_REQUESTS_MAX, PEERS_BLOCKS,
};
use crate::zone::{BlocksRequest, checksum};

/// Serves blocks to other brokers.
pub(super) struct PeerService {
    objects: Arc<ObjectReader>,
    /// For the blocks that all replies hold.
    room: Arc<Room>,
    peers: Arc<PeerShares>,
    replies: Mutex<JoinSet<()>>,
    metrics: Arc<Metrics>,
}

/// The brokers with requests in flight.
type PeerShares = Mutex<BTreeMap<BrokerId, PeerShare>>;

struct PeerShare {
    requests: usize,
    /// For the blocks that its replies hold.
    room: Arc<Room>,
}

/// Permits for blocks in memory, by read class.
struct Room {
    tail: Semaphore,
    catch_up: Semaphore,
}

impl Room {
    fn new(blocks_max: usize) -> Arc<Self> {
        let [tail, catch_up] = [(); 2].map(|()| Semaphore::new(blocks_max));
        Arc::new(Self { tail, catch_up })
    }

    /// Waits for room. `None` never comes, because the semaphores are never closed.
    async fn acquire(&self, request: &BlocksRequest) -> Option<SemaphorePermit<'_>> {
        let permits = match request.class {
            ReadClass::Tail => &self.tail,
            ReadClass::CatchUp => &self.catch_up,
        };
        permits.acquire_many((request.blocks.end - request.blocks.start) as u32).await.ok()
    }
}

/// An accepted request of a broker.
struct AcceptedRequest {
    peer: BrokerId,
    peers: Arc<PeerShares>,
    room_of_peer: Arc<Room>,
}

impl AcceptedRequest {
    /// `None` when the broker has too many.
    fn new(peer: BrokerId, peers: &Arc<PeerShares>) -> Option<Self> {
        let mut all = peers.lock();
        let new = || PeerShare { requests: 0, room: Room::new(PEER_BLOCKS_MAX) };
        let share = all.entry(peer).or_insert_with(new);
        if share.requests >= PEER_REQUESTS_MAX {
            return None;
        }
        share.requests += 1;
        Some(Self { peer, peers: Arc::clone(peers), room_of_peer: Arc::clone(&share.room) })
    }
}

impl Drop for AcceptedRequest {
    fn drop(&mut self) {
        let mut all = self.peers.lock();
        if let Some(share) = all.get_mut(&self.peer) {
            share.requests -= 1;
            if share.requests == 0 {
                all.remove(&self.peer);
            }
        }
    }
}

impl PeerService {
    pub fn new(objects: Arc<ObjectReader>, memory: MemoryScale, metrics: Arc<Metrics>) -> Self {
        let bytes_max = 2 * PEERS_BLOCKS.at(memory) * BLOCK_BYTES as usize;
        metrics.memory.bytes_max.with(["zone"]).set_bytes(bytes_max);
        Self {
            objects,
            room: Room::new(PEERS_BLOCKS.at(memory)),
            peers: Arc::default(),
            replies: Mutex::default(),
            metrics,
        }
    }
}

/// The reply to an accepted request.
struct BlocksReply {
    accepted: AcceptedRequest,
    request: BlocksRequest,
    objects: Arc<ObjectReader>,
    room: Arc<Room>,
    metrics: Arc<Metrics>,
}

type PieceSender = mpsc::Sender<Result<Bytes, RpcError>>;

impl BlocksReply {
    async fn run(self, pieces: PieceSender) {
        tokio::select! {
            biased;
            () = pieces.closed() => {}
            // Late: the receiver asks the store itself by now.
            _ = timeout(OWNER_READ_TIME_MAX, self.send(&pieces)) => {}
        }
    }

    /// Sends the blocks and their checksum, or the reason why not.
    async fn send(&self, pieces: &PieceSender) {
        let loaded = match timeout(OWNER_LOAD_TIME_MAX, self.load()).await {
            Ok(loaded) => loaded.map_err(|error| error.to_string()),
            Err(_) => Err("timed out loading the blocks".to_owned()),
        };
        let (loaded, _room) = match loaded {
            Ok(loaded) => loaded,
            Err(reason) => {
                // The receiver asks the store itself. An error here says that it has left.
                let _ = pieces.send(Err(RpcError::Refused(reason))).await;
                return;
            }
        };
        let checksum = checksum(loaded.iter().map(|piece| &piece[..]));
        let sent = self.metrics.zone.bytes.with(["out"]);
        for piece in join_short(loaded).into_iter().flat_map(split).chain([checksum]) {
            let length = piece.len() as u64;
            if pieces.send(Ok(piece)).await.is_err() {
                return;
            }
            sent.add(length);
        }
    }

    async fn load(&self) -> Result<(Vec<Bytes>, HeldRoom<'_>), StoreError> {
        // The peer's own room comes first: while it waits there, it takes nothing from the others.
        let of_peer = self.accepted.room_of_peer.acquire(&self.request).await;
        let of_all = self.room.acquire(&self.request).await;
        let held_bytes = self.metrics.memory.bytes.with(["zone"]);
        let bytes = self.request.length() as i64;
        held_bytes.add(bytes);
        let room = HeldRoom { _permits: [of_peer, of_all], bytes, held_bytes };
        Ok((self.objects.read_for_peer(&self.request).await?, room))
    }
}

/// Room for the blocks of a reply, while they are in memory.
struct HeldRoom<'a> {
    _permits: [Option<SemaphorePermit<'a>>; 2],
    bytes: i64,
    held_bytes: Gauge,
}

impl Drop for HeldRoom<'_> {
    fn drop(&mut self) {
        self.held_bytes.sub(self.bytes);
    }
}

#[async_trait]
impl BlocksService for PeerService {
    async fn read_blocks(&self, peer: &PeerNode, request: Bytes) -> Result<ReplyStream, RpcError> {
        let request = BlocksRequest::decode(&request);
        let request = request.map_err(|error| RpcError::Refused(error.to_string()))?;
        let accepted = AcceptedRequest::new(peer.id, &self.peers).ok_or_else(|| {
            RpcError::Refused(format!("{peer} already has {PEER_REQUESTS_MAX} requests in flight"))
        })?;
        let (pieces, mut replies) = mpsc::channel(1);
        let (objects, room) = (Arc::clone(&self.objects), Arc::clone(&self.room));
        let metrics = Arc::clone(&self.metrics);
        let reply = BlocksReply { accepted, request, objects, room, metrics };
        let mut running = self.replies.lock();
        while running.try_join_next().is_some() {}
        running.spawn(reply.run(pieces));
        Ok(stream::poll_fn(move |context| replies.poll_recv(context)).boxed())
    }
}

/// The same bytes with neighbouring short pieces joined. Each piece is a message, which costs more than their copy.
fn join_short(pieces: Vec<Bytes>) -> Vec<Bytes> {
    let is_short = |piece: &Bytes| piece.len() < PEER_PIECE_BYTES_MIN;
    let runs = pieces.chunk_by(|first, second| is_short(first) && is_short(second));
    let joined = |run: &[Bytes]| match run {
        [alone] => alone.clone(),
        _ => run.concat().into(),
    };
    runs.map(joined).collect()
}

/// A piece in messages of at most a block: one of a written object can be as long as a request of a producer.
fn split(piece: Bytes) -> impl Iterator<Item = Bytes> {
    let length = piece.len();
    let starts = (0..length).step_by(BLOCK_BYTES as usize);
    starts.map(move |start| piece.slice(start..length.min(start + BLOCK_BYTES as usize)))
}

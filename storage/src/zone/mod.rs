//! The cache of a zone: the brokers of a zone read each block from the store once, for all of them.
//!
//! # Owners
//!
//! Every block has one *owner* among the brokers of the zone (`owner`). A broker that lacks a block asks its
//! owner. The owner has it in memory, or reads it from the store, once for all who ask at the same time. It never
//! asks a third broker, so no request goes around in circles. The view says who the brokers of the zone are. Two
//! brokers with different views may disagree about an owner. That costs a read from the store, and nothing else,
//! because objects never change.
//!
//! # Parts
//!
//! A block has extents of many partitions, which different brokers serve. So a broker asks only for the *parts* of
//! blocks that its extents cover. An owner of an earlier version is asked for whole blocks.
//!
//! # Failures
//!
//! The store has every block, so no fetch depends on another broker. A reader that does not get its blocks soon
//! asks the store itself. The owner that failed is left aside for a while: its blocks have the next owner, and the
//! zone still reads them once. An owner that refuses a request is healthy, and stays.
//!
//! # Damage
//!
//! A reply ends with a checksum of its bytes, so damage on the way is not cached. Damage in the owner's memory has a
//! right checksum. The reader finds it when it verifies the record batches. It then reads all of that object from
//! the store itself.
//!
//! # Bounds
//!
//! A reader holds the blocks of its fetches, which have a bound whatever their source. An owner holds a bounded number
//! of blocks for all others, and fewer for each of them ([`crate::read`] serves them). A broker that is slow to receive
//! delays itself. A request that finds no room in time is read from the store.

mod owner;
mod request;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::select_ok;
use ottla_control_api::BrokerInfo;
use ottla_format::feature_level::BLOCK_PARTS_FROM;
use ottla_model::{Az, BrokerAuthor, BrokerId, HostPort, ObjectName};
use ottla_object_io::PooledBuffer;
use ottla_rpc::{Peers, ReplyStream, RpcError, RpcStream, Services, StreamMethod};
use ottla_telemetry::Metrics;
use owner::owner_of;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::cache::{BlockKey, Fifo};
use crate::limits::{
    DAMAGED_OBJECTS_MAX, OWNER_ANSWER_TIME_MAX, OWNER_LEFT_ASIDE, OWNER_READ_TIME_MAX,
};
use crate::view::View;

pub(crate) use request::BlocksRequest;

/// This broker as a member of its zone's cache.
#[derive(Clone, Debug)]
pub struct ZoneMember {
    /// This broker.
    pub broker: BrokerId,
    /// Its zone. Brokers without one share nothing: traffic between them may cross zones.
    pub az: Az,
    /// The way to the others.
    pub peers: Peers,
    /// Where it offers its own blocks.
    pub services: Services,
}

impl ZoneMember {
    /// Whether one of these nodes answers in time.
    pub async fn reaches_any(&self, nodes: &[HostPort], within: Duration) -> bool {
        let asked = nodes.iter().map(|node| Box::pin(self.peers.identify(node, within)));
        !nodes.is_empty() && select_ok(asked).await.is_ok()
    }
}

/// The other brokers of the zone.
pub(crate) struct ZonePeers {
    /// This broker.
    own: BrokerId,
    az: Az,
    peers: Peers,
    view: Arc<View>,
    metrics: Arc<Metrics>,
    /// Owners that failed, with the end of the time in which nothing is asked of them.
    left_aside: Mutex<BTreeMap<BrokerAuthor, Instant>>,
    /// Objects of which damaged blocks were received.
    damaged: Mutex<Fifo<ObjectName, ()>>,
}

/// Another broker that owns a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BlockOwner {
    author: BrokerAuthor,
    address: HostPort,
    /// Whether its version serves parts of blocks.
    pub serves_parts: bool,
}

/// Why an owner's blocks were not received.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum PeerReadError {
    /// It has no room for the request, or no such blocks.
    #[error("the peer refused: {0}")]
    Refused(String),
    #[error("the peer failed: {0}")]
    Failed(String),
    #[error("the request timed out")]
    Late,
    #[error("the peer's reply is damaged")]
    Damaged,
}

impl PeerReadError {
    fn label(&self) -> &'static str {
        match self {
            Self::Refused(_) => "refused",
            Self::Failed(_) => "failed",
            Self::Late => "late",
            Self::Damaged => "damaged",
        }
    }
}

impl From<RpcError> for PeerReadError {
    fn from(error: RpcError) -> Self {
        match error {
            RpcError::Refused(reason) => Self::Refused(reason),
            RpcError::Unreachable(reason) | RpcError::OutcomeUnknown(reason) => {
                Self::Failed(reason)
            }
        }
    }
}

impl ZonePeers {
    pub fn new(member: ZoneMember, view: Arc<View>, metrics: Arc<Metrics>) -> Self {
        // Without the services, which hold what holds this.
        let ZoneMember { broker: own, az, peers, services: _ } = member;
        Self {
            own,
            az,
            peers,
            view,
            metrics,
            left_aside: Mutex::default(),
            damaged: Mutex::new(Fifo::new()),
        }
    }

    /// The broker to ask for a block; `None` when this broker reads it from the store.
    pub fn owner(&self, key: &BlockKey) -> Option<BlockOwner> {
        if self.az.0.is_empty() {
            return None;
        }
        let brokers = self.view.brokers();
        let in_zone = |broker: &&BrokerInfo| {
            broker.profile.az == self.az && broker.profile.serves_clients() && !broker.draining
        };
        let mut members: Vec<&BrokerInfo> = brokers.iter().filter(in_zone).collect();
        self.retain_healthy(&mut members);
        if members.iter().all(|member| member.author.broker == self.own) || self.is_damaged(key) {
            return None;
        }
        let owner = owner_of(key, &members).filter(|owner| owner.author.broker != self.own)?;
        Some(BlockOwner {
            author: owner.author,
            address: owner.profile.internal.clone(),
            serves_parts: owner.profile.feature_level >= BLOCK_PARTS_FROM,
        })
    }

    /// Reads from the owner, into one buffer for each [wanted](BlocksRequest::wanted) range. `None`: the caller reads the
    /// store.
    pub async fn read(&self, owner: &BlockOwner, request: &BlocksRequest) -> Option<Vec<Bytes>> {
        let reply = timeout(OWNER_READ_TIME_MAX, self.receive(owner, request)).await;
        let reply = reply.unwrap_or(Err(PeerReadError::Late));
        let outcome = reply.as_ref().err().map_or("ok", PeerReadError::label);
        self.metrics.zone.reads.with([outcome]).inc();
        match reply {
            Ok(buffers) => {
                let bytes: usize = buffers.iter().map(Bytes::len).sum();
                self.metrics.zone.bytes.with(["in"]).add(bytes as u64);
                Some(buffers)
            }
            Err(error) => {
                let peer = &owner.address;
                tracing::debug!(%peer, %error, object = %request.object.name, "read a peer's blocks");
                if !matches!(error, PeerReadError::Refused(_)) {
                    self.leave_aside(owner, &error);
                }
                None
            }
        }
    }

    /// The bytes of a reply. It begins with no more than the requested bytes, and the checksum
    /// follows.
    async fn receive(
        &self,
        owner: &BlockOwner,
        request: &BlocksRequest,
    ) -> Result<Vec<Bytes>, PeerReadError> {
        let (method, opening) = (StreamMethod::ReadBlocks, request.encode());
        let peers = self.peers.expecting(owner.author.broker);
        let opened = peers.open(&owner.address, method, opening, OWNER_ANSWER_TIME_MAX).await;
        let RpcStream { mut replies, .. } = opened?;
        let mut buffers = Vec::new();
        let mut piece = Bytes::new();
        for wanted in request.wanted() {
            let mut buffer = PooledBuffer::new((wanted.end - wanted.start) as usize);
            while buffer.room() > 0 {
                if piece.is_empty() {
                    piece = next_piece(&mut replies).await?;
                }
                buffer.put(&piece.split_to(piece.len().min(buffer.room())));
            }
            buffers.push(buffer.freeze());
        }
        let is_intact = piece.is_empty()
            && next_piece(&mut replies).await? == checksum(buffers.iter().map(|bytes| &bytes[..]));
        is_intact.then_some(buffers).ok_or(PeerReadError::Damaged)
    }

    /// From now on, this broker reads an object from the store.
    pub fn distrust(&self, object: ObjectName) {
        let mut damaged = self.damaged.lock();
        damaged.push(object, (), 1);
        while damaged.bytes() > DAMAGED_OBJECTS_MAX {
            damaged.pop();
        }
    }

    fn is_damaged(&self, key: &BlockKey) -> bool {
        self.damaged.lock().get(&key.object).is_some()
    }

    fn leave_aside(&self, owner: &BlockOwner, error: &PeerReadError) {
        let now = Instant::now();
        let mut left_aside = self.left_aside.lock();
        left_aside.retain(|_, until| *until > now);
        if left_aside.insert(owner.author, now + OWNER_LEFT_ASIDE).is_none() {
            let (broker, address) = (owner.author.broker, &owner.address);
            tracing::warn!(
                %broker, %address, %error,
                "a broker in this zone did not serve cached blocks; bypassing it for a while"
            );
        }
    }

    fn retain_healthy(&self, members: &mut Vec<&BrokerInfo>) {
        let left_aside = self.left_aside.lock();
        if !left_aside.is_empty() {
            let now = Instant::now();
            members
                .retain(|member| left_aside.get(&member.author).is_none_or(|until| *until <= now));
        }
    }
}

async fn next_piece(replies: &mut ReplyStream) -> Result<Bytes, PeerReadError> {
    match replies.next().await {
        Some(piece) => Ok(piece?),
        None => Err(PeerReadError::Failed("the reply is truncated".to_owned())),
    }
}

/// The last piece of a reply: the CRC-32C of all before it, little-endian.
pub(crate) fn checksum<'a>(pieces: impl IntoIterator<Item = &'a [u8]>) -> Bytes {
    let crc = ottla_format::checksum::crc32c_of_pieces(pieces);
    Bytes::copy_from_slice(&crc.to_le_bytes())
}

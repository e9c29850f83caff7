//! The services that a node offers to others.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream::BoxStream;
use parking_lot::Mutex;

use crate::{PeerNode, RpcError};

/// The messages of a caller behind its opening one. It ends when the caller ends its side or is gone, and
/// when this node stops.
pub type MessageStream = BoxStream<'static, Bytes>;

/// Replies in order. An error is the last one.
pub type ReplyStream = BoxStream<'static, Result<Bytes, RpcError>>;

/// The consensus of the controllers.
#[async_trait]
pub trait RaftService: Send + Sync + 'static {
    /// Answers the question of a first start. One of the two nodes may belong to no cluster, or both.
    async fn bootstrap(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError>;

    /// Answers Raft's AppendEntries.
    async fn append_entries(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError>;

    /// Answers a stream of Raft's AppendEntries in their order, until the caller ends its side.
    async fn appends(
        &self,
        peer: &PeerNode,
        opening: Bytes,
        appends: MessageStream,
    ) -> Result<ReplyStream, RpcError>;

    /// Answers Raft's RequestVote.
    async fn vote(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError>;

    /// Receives a piece of a snapshot.
    async fn snapshot_chunk(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError>;

    /// Receives the leader's request to take over.
    async fn transfer_leader(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError>;

    /// Receives what the leader passes on before that request.
    async fn hand_over(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError>;

    /// Answers a question or an order about the members of the control plane.
    async fn quorum(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError>;
}

/// The control plane for other nodes.
///
/// A stream of replies has to end when the stream of messages does and all of them are answered: a node that
/// stops waits for it.
#[async_trait]
pub trait ControlService: Send + Sync + 'static {
    /// Answers a query.
    async fn query(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError>;

    /// Applies commands in their order, and replies in that order.
    async fn propose(
        &self,
        peer: &PeerNode,
        opening: Bytes,
        commands: MessageStream,
    ) -> Result<ReplyStream, RpcError>;

    /// Replies with events until the caller ends its side.
    async fn watch(
        &self,
        peer: &PeerNode,
        request: Bytes,
        until_end: MessageStream,
    ) -> Result<ReplyStream, RpcError>;

    /// Replies with the early replies to a broker's commands until the caller ends its side.
    async fn early_replies(
        &self,
        peer: &PeerNode,
        request: Bytes,
        until_end: MessageStream,
    ) -> Result<ReplyStream, RpcError>;

    /// Writes batches to this controller's journal, and replies in their order.
    async fn stage(&self, batches: MessageStream) -> Result<ReplyStream, RpcError>;
}

/// The part of a zone's read cache that this node holds.
#[async_trait]
pub trait BlocksService: Send + Sync + 'static {
    /// Replies with the pieces of a range of an object.
    async fn read_blocks(&self, peer: &PeerNode, request: Bytes) -> Result<ReplyStream, RpcError>;
}

/// A broker, for others that ask whether their fault is their own.
#[async_trait]
pub trait WitnessService: Send + Sync + 'static {
    /// Answers a question.
    async fn witness(&self, peer: &PeerNode, question: Bytes) -> Result<Bytes, RpcError>;
}

/// The health of this node.
#[async_trait]
pub trait HealthService: Send + Sync + 'static {
    /// Replies with this node's report about itself.
    async fn report(&self, request: Bytes) -> Result<Bytes, RpcError>;

    /// Answers an operator's request that another node relays.
    async fn inspect(&self, request: Bytes) -> Result<Bytes, RpcError>;
}

/// The group coordinator of this node, for the clients of other brokers.
#[async_trait]
pub trait GroupsService: Send + Sync + 'static {
    /// Answers a request that another broker has received.
    async fn forward(&self, request: Bytes) -> Result<Bytes, RpcError>;
}

/// The consumer instances of this node's REST API, for the HTTP clients of other brokers. A node without it replies
/// with no bytes, so that callers can tell it from one that is away.
#[async_trait]
pub trait ConsumersService: Send + Sync + 'static {
    /// Answers a request that another broker has received.
    async fn answer(&self, request: Bytes) -> Result<Bytes, RpcError>;
}

/// The services that this node offers; cheap to clone. They can be added while the server runs. A call for a
/// missing one is [`RpcError::Unreachable`].
#[derive(Clone, Default)]
pub struct Services(Arc<Mutex<OfferedServices>>);

#[derive(Default)]
struct OfferedServices {
    raft: Option<Arc<dyn RaftService>>,
    control: Option<Arc<dyn ControlService>>,
    blocks: Option<Arc<dyn BlocksService>>,
    witness: Option<Arc<dyn WitnessService>>,
    health: Option<Arc<dyn HealthService>>,
    groups: Option<Arc<dyn GroupsService>>,
    consumers: Option<Arc<dyn ConsumersService>>,
}

impl Services {
    /// Offers the consensus from now on.
    pub fn offer_raft(&self, service: Arc<dyn RaftService>) {
        self.with(|offered| offered.raft = Some(service));
    }

    /// Offers the control plane from now on.
    pub fn offer_control(&self, service: Arc<dyn ControlService>) {
        self.with(|offered| offered.control = Some(service));
    }

    /// Offers blocks from now on.
    pub fn offer_blocks(&self, service: Arc<dyn BlocksService>) {
        self.with(|offered| offered.blocks = Some(service));
    }

    /// Offers a witness from now on.
    pub fn offer_witness(&self, service: Arc<dyn WitnessService>) {
        self.with(|offered| offered.witness = Some(service));
    }

    pub(crate) fn witness(&self) -> Result<Arc<dyn WitnessService>, RpcError> {
        self.with(|offered| offered.witness.clone()).ok_or_else(|| missing("witness"))
    }

    /// Offers reports about this node from now on.
    pub fn offer_health(&self, service: Arc<dyn HealthService>) {
        self.with(|offered| offered.health = Some(service));
    }

    pub(crate) fn health(&self) -> Result<Arc<dyn HealthService>, RpcError> {
        self.with(|offered| offered.health.clone()).ok_or_else(|| missing("health"))
    }

    /// Offers the group coordinator from now on.
    pub fn offer_groups(&self, service: Arc<dyn GroupsService>) {
        self.with(|offered| offered.groups = Some(service));
    }

    pub(crate) fn groups(&self) -> Result<Arc<dyn GroupsService>, RpcError> {
        self.with(|offered| offered.groups.clone()).ok_or_else(|| missing("groups"))
    }

    /// Offers consumer instances from now on.
    pub fn offer_consumers(&self, service: Arc<dyn ConsumersService>) {
        self.with(|offered| offered.consumers = Some(service));
    }

    pub(crate) fn consumers(&self) -> Option<Arc<dyn ConsumersService>> {
        self.with(|offered| offered.consumers.clone())
    }

    pub(crate) fn raft(&self) -> Result<Arc<dyn RaftService>, RpcError> {
        self.with(|offered| offered.raft.clone()).ok_or_else(|| missing("Raft"))
    }

    pub(crate) fn control(&self) -> Result<Arc<dyn ControlService>, RpcError> {
        self.with(|offered| offered.control.clone()).ok_or_else(|| missing("control plane"))
    }

    pub(crate) fn blocks(&self) -> Result<Arc<dyn BlocksService>, RpcError> {
        self.with(|offered| offered.blocks.clone()).ok_or_else(|| missing("blocks"))
    }

    fn with<T>(&self, apply: impl FnOnce(&mut OfferedServices) -> T) -> T {
        apply(&mut self.0.lock())
    }
}

fn missing(service: &str) -> RpcError {
    RpcError::Unreachable(format!("this node is not running the requested service: {service}"))
}

impl fmt::Debug for Services {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.with(
            |OfferedServices { raft, control, blocks, witness, health, groups, consumers }| {
                f.debug_struct("Services")
                    .field("raft", &raft.is_some())
                    .field("control", &control.is_some())
                    .field("blocks", &blocks.is_some())
                    .field("witness", &witness.is_some())
                    .field("health", &health.is_some())
                    .field("groups", &groups.is_some())
                    .field("consumers", &consumers.is_some())
                    .finish()
            },
        )
    }
}

//! Calls to other nodes.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use ottla_env::{Random, VitalTasks};
use ottla_model::{BrokerId, FeatureLevel, HostPort};
use ottla_telemetry::Metrics;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout, timeout_at};

use crate::limits::{
    IDLE_TIMEOUT, RECONNECT_PAUSE_FIRST, RECONNECT_PAUSE_MAX, WRONG_NODE_REPORTED,
};
use crate::link::Link;
use crate::method::ServiceKind;
use crate::wrong_nodes::WrongNodes;
use crate::{LocalNode, Method, PeerNode, ReplyStream, RpcError, StreamMethod};

/// An open stream to a peer.
pub struct RpcStream {
    /// The newest feature level that the peer knows.
    pub peer_level: FeatureLevel,
    /// Messages to the peer, at most [`MESSAGE_BYTES_MAX`](crate::MESSAGE_BYTES_MAX) each. Dropping it ends
    /// this side of the stream.
    pub messages: mpsc::Sender<Bytes>,
    /// The peer's replies. Dropping it cancels the stream.
    pub replies: ReplyStream,
}

/// The other nodes of the cluster, by address, and the one that its calls expect; cheap to clone. See the crate's essay.
#[derive(Clone, Debug)]
pub struct Peers(Arc<PeerLinks>, Option<BrokerId>);

/// One connection for each service of a peer, and for each node that is expected there.
type LinkKey = (HostPort, ServiceKind, Option<BrokerId>);

#[derive(Debug)]
struct PeerLinks {
    local: LocalNode,
    metrics: Arc<Metrics>,
    tasks: VitalTasks,
    random: Random,
    links: Mutex<BTreeMap<LinkKey, watch::Receiver<LinkState>>>,
    /// The controllers in the settings.
    listed: Mutex<BTreeMap<HostPort, BrokerId>>,
    wrong_nodes: WrongNodes,
}

#[derive(Clone, Debug)]
enum LinkState {
    Opening,
    Open(Arc<Link>),
    Failed(FailedAttempts),
}

/// The attempts to connect since the last connection.
#[derive(Clone, Debug)]
struct FailedAttempts {
    count: u32,
    last: RpcError,
    /// No other attempt before this time: calls get the last error at once.
    retry_at: Instant,
}

impl LinkState {
    /// Whether the last attempt has failed, and no call has followed for long.
    fn is_abandoned(&self, now: Instant) -> bool {
        matches!(self, Self::Failed(failed) if failed.retry_at + IDLE_TIMEOUT < now)
    }

    fn link(&self) -> Result<Arc<Link>, RpcError> {
        match self {
            Self::Open(link) => Ok(link.clone()),
            Self::Failed(failed) => Err(failed.last.clone()),
            Self::Opening => Err(stopping()),
        }
    }
}

impl Peers {
    /// No connection yet. `local` is shown to every peer.
    pub fn new(local: LocalNode, metrics: Arc<Metrics>, tasks: VitalTasks, random: Random) -> Self {
        let (links, listed) = (Mutex::default(), Mutex::default());
        let wrong_nodes = WrongNodes::new(Arc::clone(&metrics));
        let links = PeerLinks { local, metrics, tasks, random, links, listed, wrong_nodes };
        Self(Arc::new(links), None)
    }

    /// The same peers, for calls that only this node may answer. With another node at the address they fail as
    /// [`RpcError::Unreachable`].
    #[must_use]
    pub fn expecting(&self, node: BrokerId) -> Self {
        Self(Arc::clone(&self.0), Some(node))
    }

    /// Names the nodes for calls that any controller may answer. Another node at such an address is logged, and
    /// its connection soon replaced. It still gets the calls: the list may be outdated.
    pub fn list_controllers(&self, controllers: &[(BrokerId, HostPort)]) {
        let listed = controllers.iter().map(|(node, address)| (address.clone(), *node)).collect();
        *self.0.listed.lock() = listed;
    }

    /// Reports that the node at an address was of no use, such as a follower in place of the leader. Calls that
    /// name no node resolve the name again within a second.
    pub fn doubt(&self, peer: &HostPort) {
        let links = self.0.links();
        let keys = [ServiceKind::Raft, ServiceKind::Control].map(|kind| (peer.clone(), kind, None));
        for state in keys.iter().filter_map(|key| links.get(key)) {
            if let LinkState::Open(link) = &*state.borrow() {
                link.doubt();
            }
        }
    }

    fn key(&self, peer: &HostPort, service: ServiceKind) -> LinkKey {
        (peer.clone(), service, self.1)
    }

    /// Calls a method of a peer. After `within` the call is given up.
    ///
    /// # Errors
    /// See [`RpcError`].
    pub async fn call(
        &self,
        peer: &HostPort,
        method: Method,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, RpcError> {
        let began = Instant::now();
        let deadline = began + within;
        let result = async {
            RpcError::check_length(request.len())?;
            let is_alone = method == Method::Bootstrap;
            let link = self.0.link(self.key(peer, method.service()), is_alone, deadline).await?;
            let reply = timeout_at(deadline, link.call(method.path(), request)).await;
            let reply = reply.unwrap_or_else(|_| Err(late(within)));
            link.doubt_if_unhandled(&reply);
            reply
        };
        let result = result.await.map_err(|error| error.of(peer));
        let metrics = &self.0.metrics.rpc;
        metrics.call_seconds.with([method.name()]).time(began.elapsed());
        metrics.calls.with(["out", method.name(), outcome(&result)]).inc();
        result
    }

    /// Opens a stream to a peer with its first message. `within` bounds the opening alone; a stream ends by
    /// itself when its peer does not answer pings. A peer of a release without the method is not asked: the error is
    /// [`RpcError::Refused`].
    ///
    /// # Errors
    /// See [`RpcError`].
    pub async fn open(
        &self,
        peer: &HostPort,
        method: StreamMethod,
        opening: Bytes,
        within: Duration,
    ) -> Result<RpcStream, RpcError> {
        let deadline = Instant::now() + within;
        let result = async {
            RpcError::check_length(opening.len())?;
            let link = self.0.link(self.key(peer, method.service()), false, deadline).await?;
            if link.peer_level() < method.since() {
                return Err(RpcError::Refused(format!("it lacks the method {}", method.name())));
            }
            let opening = Arc::clone(&link).open_stream(method.path(), opening);
            let stream = timeout_at(deadline, opening).await.unwrap_or_else(|_| Err(late(within)));
            // The owner of blocks refuses requests whenever it is busy.
            if method != StreamMethod::ReadBlocks {
                link.doubt_if_unhandled(&stream);
            }
            stream
        };
        let result = result.await.map_err(|error| error.of(peer));
        self.0.metrics.rpc.calls.with(["out", method.name(), outcome(&result)]).inc();
        result
    }

    /// Asks who is at an address: a node finds its cluster that way.
    ///
    /// # Errors
    /// Those of a call that was not handled.
    pub async fn identify(&self, peer: &HostPort, within: Duration) -> Result<PeerNode, RpcError> {
        let deadline = Instant::now() + within;
        let identity = async {
            let link = self.0.link(self.key(peer, ServiceKind::Raft), true, deadline).await?;
            let identity = timeout_at(deadline, link.hello()).await;
            let identity =
                identity.unwrap_or_else(|_| Err(RpcError::Unreachable(no_answer(within))));
            if !identity.as_ref().is_ok_and(|peer| peer.cluster.is_some()) {
                link.doubt();
            }
            identity
        };
        identity.await.map_err(|error| error.of(peer))
    }

    /// This node.
    pub fn local(&self) -> &LocalNode {
        &self.0.local
    }

    /// The metrics of this node.
    pub fn metrics(&self) -> &Arc<Metrics> {
        &self.0.metrics
    }
}

fn no_answer(within: Duration) -> String {
    format!("no answer within {} ms", within.as_millis())
}

fn late(within: Duration) -> RpcError {
    RpcError::OutcomeUnknown(no_answer(within))
}

/// The task that opens a connection ended before it was open.
fn stopping() -> RpcError {
    RpcError::Unreachable("this node is shutting down".to_owned())
}

/// The outcome of a call as a label.
pub(crate) fn outcome<T>(result: &Result<T, RpcError>) -> &'static str {
    result.as_ref().err().map_or("ok", RpcError::kind)
}

impl PeerLinks {
    fn links(&self) -> MutexGuard<'_, BTreeMap<LinkKey, watch::Receiver<LinkState>>> {
        self.links.lock()
    }

    /// A connection that is ready for calls. `is_alone`: also when a node belongs to no cluster.
    async fn link(
        self: &Arc<Self>,
        key: LinkKey,
        is_alone: bool,
        deadline: Instant,
    ) -> Result<Arc<Link>, RpcError> {
        let ready = async {
            let mut state = self.state(key)?;
            let decided = state.wait_for(|state| !matches!(state, LinkState::Opening)).await;
            let link = decided.map_or_else(|_| Err(stopping()), |state| state.link())?;
            if !is_alone {
                let joined = link.ensure_joined().await;
                link.doubt_if_unhandled(&joined);
                joined?;
            }
            Ok(link)
        };
        let late = || RpcError::Unreachable("timed out connecting".to_owned());
        timeout_at(deadline, ready).await.unwrap_or_else(|_| Err(late()))
    }

    /// The state of a connection, after a new attempt to open it when one is due.
    fn state(self: &Arc<Self>, key: LinkKey) -> Result<watch::Receiver<LinkState>, RpcError> {
        let mut links = self.links();
        let mut failures = 0;
        if let Some(present) = links.get(&key) {
            match &*present.borrow() {
                LinkState::Opening => return Ok(present.clone()),
                LinkState::Open(link) if link.is_open() => return Ok(present.clone()),
                LinkState::Open(_) => {}
                LinkState::Failed(failed) if failed.retry_at > Instant::now() => {
                    return Err(failed.last.clone());
                }
                LinkState::Failed(failed) => failures = failed.count,
            }
        }
        if !links.contains_key(&key) {
            // Replaced nodes leave their addresses behind.
            let now = Instant::now();
            links.retain(|_, state| !state.borrow().is_abandoned(now));
        }
        let (sender, state) = watch::channel(LinkState::Opening);
        links.insert(key.clone(), state.clone());
        // Not held while it opens: the last owner may be gone before.
        let connections = Arc::downgrade(self);
        let opening = self.clone().open(key.clone(), failures);
        drop(self.tasks.spawn("a connection to another node", async move {
            let opened = opening.await;
            let link = match &opened {
                LinkState::Open(link) => Some(Arc::downgrade(link)),
                _ => None,
            };
            sender.send_replace(opened);
            // The list alone holds the connection from now on.
            drop(sender);
            if let Some(link) = link {
                close_when_idle(connections, key, link).await;
            }
        }));
        Ok(state)
    }

    async fn open(self: Arc<Self>, (peer, service, node): LinkKey, failures: u32) -> LinkState {
        let opening =
            Link::open(&peer, service, self.local.clone(), &self.metrics, self.tasks.clone());
        let within = self.local.transport().connect_timeout();
        let late = || RpcError::Unreachable(no_answer(within));
        let opened = timeout(within, opening).await.unwrap_or_else(|_| Err(late()));
        let checked = opened.and_then(|(link, found)| self.check(link, &peer, node, found.id));
        let last = match checked {
            Ok(link) => return LinkState::Open(Arc::new(link)),
            Err(error) => error,
        };
        if failures == 0 {
            tracing::info!(%peer, error = %last, "cannot connect to another node");
        }
        let doubled = RECONNECT_PAUSE_FIRST * 2_u32.saturating_pow(failures.min(16));
        let pause = self.random.jitter(doubled.min(RECONNECT_PAUSE_MAX));
        let count = failures.saturating_add(1);
        LinkState::Failed(FailedAttempts { count, last, retry_at: Instant::now() + pause })
    }

    /// Compares the node that has answered with the one that the caller or the list of controllers names.
    fn check(
        self: &Arc<Self>,
        link: Link,
        address: &HostPort,
        named: Option<BrokerId>,
        found: BrokerId,
    ) -> Result<Link, RpcError> {
        let listed = || self.listed.lock().get(address).copied();
        let Some(expected) = named.or_else(listed) else { return Ok(link) };
        self.wrong_nodes.answered(address, expected, found, named.is_some());
        if found == expected {
            return Ok(link);
        }
        let connections = Arc::downgrade(self);
        drop(self.tasks.spawn("the report about a wrong node", async move {
            ottla_env::delay(WRONG_NODE_REPORTED).await;
            if let Some(connections) = connections.upgrade() {
                connections.wrong_nodes.forget_old();
            }
        }));
        if named.is_some() {
            let reason = format!("node {found} answers in place of node {expected}");
            return Err(RpcError::Unreachable(reason));
        }
        link.doubt();
        Ok(link)
    }
}

/// Removes a connection that had no call for a while. It closes with that.
async fn close_when_idle(connections: Weak<PeerLinks>, key: LinkKey, link: Weak<Link>) {
    let mut calls_before = 0;
    loop {
        ottla_env::delay(IDLE_TIMEOUT).await;
        let (Some(connections), Some(link)) = (connections.upgrade(), link.upgrade()) else {
            return;
        };
        let calls = link.calls();
        let mut links = connections.links();
        // Its users hold it, besides the state in the list and this function.
        let is_idle = calls == calls_before && Arc::strong_count(&link) <= 2;
        if !is_idle && link.is_open() {
            calls_before = calls;
            continue;
        }
        let is_present = links.get(&key).is_some_and(|state| {
            matches!(&*state.borrow(), LinkState::Open(present) if Arc::ptr_eq(present, &link))
        });
        if is_present {
            links.remove(&key);
        }
        return;
    }
}

#[cfg(test)]
mod tests {
    use ottla_test_kit::TestNetwork;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn addresses_that_are_no_longer_called_are_forgotten() {
        let network = TestNetwork::default();
        let _network = network.enter();
        let local = LocalNode::new(BrokerId(1), None);
        let peers = Peers::new(local, Metrics::new(), VitalTasks::default(), Random::seeded(1));
        for port in 1..=3 {
            let address = HostPort::new("127.0.0.1".to_owned(), port);
            assert!(peers.identify(&address, IDLE_TIMEOUT).await.is_err());
            assert_eq!(peers.0.links().len(), 1);
            ottla_env::delay(2 * IDLE_TIMEOUT).await;
        }
    }
}

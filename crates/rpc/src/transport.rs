//! The ways in which a process reaches a node.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_env::net::{self, Socket};
use ottla_model::HostPort;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::RpcError;
use crate::limits::{CONNECT_TIMEOUT, TUNNEL_CONNECT_TIMEOUT};
use crate::node_tls::{NodeProof, NodeTls};

/// The bytes to and from a node.
pub trait NodeStream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> NodeStream for T {}

/// A node that connects to other nodes for a command without a node's certificate.
pub trait NodeTunnel: Debug + Send + Sync + 'static {
    /// Connects to a node. `Ok(None)`: there is no tunnel, and the caller connects directly.
    fn open<'a>(
        &'a self,
        node: &'a HostPort,
    ) -> BoxFuture<'a, Result<Option<Box<dyn NodeStream>>, String>>;
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub enum NodeTransport {
    /// Without encryption or authentication.
    #[default]
    Plaintext,
    /// With a node's certificate.
    Tls(Arc<NodeTls>),
    /// Through another node. Only for calls.
    Tunnel(Arc<dyn NodeTunnel>),
}

impl NodeTransport {
    /// The time within which a connection is open and both nodes know each other.
    pub fn connect_timeout(&self) -> Duration {
        match self {
            Self::Plaintext | Self::Tls(_) => CONNECT_TIMEOUT,
            Self::Tunnel(_) => TUNNEL_CONNECT_TIMEOUT,
        }
    }

    /// Connects to a node, for the far end of a tunnel.
    ///
    /// # Errors
    /// Those of a call that was not handled.
    pub async fn open(&self, node: &HostPort) -> Result<Box<dyn NodeStream>, RpcError> {
        let opened = tokio::time::timeout(self.connect_timeout(), self.connect(node)).await;
        let late = |_| RpcError::Unreachable("timed out connecting".to_owned());
        let opened = opened.map_err(late).and_then(|opened| opened);
        opened.map(|(stream, _)| stream).map_err(|error| error.of(node))
    }

    pub(crate) async fn connect(
        &self,
        node: &HostPort,
    ) -> Result<(Box<dyn NodeStream>, Option<NodeProof>), RpcError> {
        if let Self::Tunnel(tunnel) = self
            && let Some(stream) = tunnel.open(node).await.map_err(RpcError::Unreachable)?
        {
            return Ok((stream, None));
        }
        let socket = net::connect_host(&node.host, node.port).await;
        let socket = socket.map_err(|error| RpcError::Unreachable(error.to_string()))?;
        send_at_once(&socket);
        let (socket, proof) = match self {
            Self::Tls(tls) => {
                Box::pin(tls.connect(socket, &node.host)).await.map_err(RpcError::Unreachable)?
            }
            Self::Plaintext | Self::Tunnel(_) => (socket, None),
        };
        Ok((Box::new(socket), proof))
    }
}

/// Keeps small messages from waiting for the acknowledgement of others.
pub(crate) fn send_at_once(socket: &Socket) {
    if let Err(error) = socket.set_nodelay(true) {
        tracing::debug!(%error, "cannot set TCP_NODELAY");
    }
}

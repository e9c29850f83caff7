//! The check of a caller before it may speak HTTP/2, and the log lines about refused ones.

use std::net::SocketAddr;
use std::sync::Arc;

use ottla_env::compiled_once;
use ottla_env::net::Socket;
use ottla_telemetry::Metrics;
use ottla_tls::Acceptor;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::REFUSAL_LOGGED_EVERY;
use crate::node_tls::{NodeProof, NodeTls};
use crate::transport::{NodeTransport, send_at_once};

/// See the module.
pub(crate) struct CallerCheck {
    tls: Option<(Arc<NodeTls>, Acceptor)>,
    last_warning: Mutex<Option<Instant>>,
}

impl CallerCheck {
    pub fn new(transport: &NodeTransport, metrics: &Arc<Metrics>) -> Self {
        let tls = match transport {
            NodeTransport::Tls(tls) => Some((Arc::clone(tls), tls.acceptor(metrics))),
            NodeTransport::Plaintext | NodeTransport::Tunnel(_) => None,
        };
        Self { tls, last_warning: Mutex::default() }
    }

    /// The connection of an admitted caller.
    #[compiled_once]
    pub async fn admit(
        &self,
        socket: Socket,
        peer: SocketAddr,
    ) -> Option<(Socket, Option<NodeProof>)> {
        send_at_once(&socket);
        let Some((tls, acceptor)) = &self.tls else { return Some((socket, None)) };
        let admitted = Box::pin(tls.accept(acceptor, socket, peer.ip())).await;
        admitted.inspect_err(|reason| self.log(peer, reason)).ok().flatten()
    }

    fn log(&self, peer: SocketAddr, reason: &str) {
        let mut last = self.last_warning.lock();
        if last.is_some_and(|last| last.elapsed() < REFUSAL_LOGGED_EVERY) {
            tracing::debug!(%peer, "refused a connection to the RPC port: {reason}");
        } else {
            *last = Some(Instant::now());
            tracing::warn!(%peer, "refused a connection to the RPC port: {reason}");
        }
    }
}

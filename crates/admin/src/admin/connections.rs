//! The connections of one port.
//!
//! Their number and life are bounded, so they never use the files that the log and the object store need. A connection
//! carries one request. Beyond the limit the oldest connection is closed, so idle connections keep no probe out.
//!
//! The first byte tells HTTPS from HTTP, so probes need no change when a node gets a certificate.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Router;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use ottla_env::delay;
use ottla_env::net::{Listener, Socket};
use ottla_http_server::HttpPeer;
use ottla_tls::Acceptor;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

use super::routes::router;
use super::{LOG_TARGET, Shared};
use crate::limits::{
    ADMIN_ACCEPT_PAUSE, ADMIN_CONNECTION_TIME_MAX, ADMIN_CONNECTIONS_MAX, ADMIN_HEAD_BYTES_MAX,
    LONG_OPERATION_TIME_MAX,
};

/// The routes of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PortPurpose {
    /// All.
    Admin,
    /// Probes, and metrics without names.
    Monitoring,
}

/// The other end of a connection.
#[derive(Clone, Debug)]
pub(super) struct AdminClient {
    pub peer: HttpPeer,
    pub port: PortPurpose,
}

/// Whether a connection outlives [`ADMIN_CONNECTION_TIME_MAX`]. Only an admitted operation on links extends it.
#[derive(Clone, Default)]
pub(super) struct ConnectionLife(Arc<AtomicBool>);

impl ConnectionLife {
    pub fn extend(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn is_extended(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// The parts that the connections of a port share.
pub(super) struct AdminPort {
    purpose: PortPurpose,
    router: Router,
    acceptor: Option<Acceptor>,
}

impl AdminPort {
    pub fn new(purpose: PortPurpose, shared: &Shared) -> Arc<Self> {
        let acceptor = shared.gate.acceptor(purpose, &shared.metrics);
        Arc::new(Self { purpose, router: router(purpose, shared), acceptor })
    }

    /// Accepts connections. Dropping it closes them.
    pub async fn serve(self: Arc<Self>, listener: Listener) {
        let mut connections = AdminConnections::default();
        loop {
            match listener.accept().await {
                Ok((socket, client)) => {
                    connections.close_oldest(client).await;
                    let answer = Arc::clone(&self).answer_in_time(socket, client);
                    connections.by_age.push_back(connections.tasks.spawn(answer));
                }
                Err(error) => {
                    tracing::warn!(target: LOG_TARGET, %error, "cannot accept an admin connection");
                    delay(ADMIN_ACCEPT_PAUSE).await;
                }
            }
        }
    }

    async fn answer_in_time(self: Arc<Self>, socket: Socket, client: SocketAddr) {
        let life = ConnectionLife::default();
        let mut answer = pin!(self.answer(socket, client.ip().to_canonical(), life.clone()));
        let mut answered = timeout(ADMIN_CONNECTION_TIME_MAX, &mut answer).await;
        if answered.is_err() && life.is_extended() {
            answered = timeout(LONG_OPERATION_TIME_MAX, answer).await;
        }
        match answered {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::debug!(target: LOG_TARGET, %client, error, "an admin connection failed");
            }
            Err(_) => tracing::debug!(target: LOG_TARGET, %client, "an admin connection timed out"),
        }
    }

    /// Answers one request.
    async fn answer(
        &self,
        socket: Socket,
        address: IpAddr,
        life: ConnectionLife,
    ) -> Result<(), String> {
        let accepted = HttpPeer::accept(self.acceptor.as_ref(), socket, address).await;
        let (socket, peer) = accepted.map_err(|error| error.to_string())?;
        let client = AdminClient { peer, port: self.purpose };
        let routes = TowerToHyperService::new(self.router.clone());
        let service = service_fn(move |mut request: Request<Incoming>| {
            request.extensions_mut().insert(client.clone());
            request.extensions_mut().insert(life.clone());
            routes.call(request)
        });
        let mut builder = http1::Builder::new();
        builder.keep_alive(false).max_buf_size(ADMIN_HEAD_BYTES_MAX);
        let connection = builder.serve_connection(TokioIo::new(socket), service);
        connection.with_upgrades().await.map_err(|error| error.to_string())
    }
}

/// The open connections.
#[derive(Default)]
struct AdminConnections {
    tasks: JoinSet<()>,
    /// The oldest first. Some may have ended.
    by_age: VecDeque<AbortHandle>,
}

impl AdminConnections {
    /// Closes the oldest connections while the limit is reached.
    async fn close_oldest(&mut self, client: SocketAddr) {
        while self.tasks.try_join_next().is_some() {}
        self.by_age.retain(|connection| !connection.is_finished());
        while self.tasks.len() >= ADMIN_CONNECTIONS_MAX {
            if let Some(oldest) = self.by_age.pop_front() {
                tracing::warn!(target: LOG_TARGET, %client, "too many admin connections: closing the oldest");
                oldest.abort();
            }
            // The aborted connection, or one that has just ended.
            self.tasks.join_next().await;
        }
    }
}

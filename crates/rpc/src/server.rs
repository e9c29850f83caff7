//! Accepts the connections of other nodes.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::TokioTimer;
use ottla_env::net::{Listener, Socket};
use ottla_env::{VitalTasks, compiled_once};
use ottla_telemetry::Metrics;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::LocalNode;
use crate::caller_check::CallerCheck;
use crate::connection_tasks::ConnectionTasks;
use crate::dispatch::{AcceptedConnection, answer};
use crate::limits::{
    ACCEPT_PAUSE, CONNECT_TIMEOUT, CONNECTION_WINDOW_BYTES, CONNECTIONS_MAX, DRAIN_TIMEOUT,
    FRAME_BYTES_MAX, KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT, STREAM_WINDOW_BYTES,
    WAITING_CALLS_PER_CONNECTION_MAX,
};
use crate::metered_socket::MeteredSocket;
use crate::pending_callers::{PendingCallers, PendingMark};
use crate::services::Services;

/// Answers other nodes.
#[derive(Clone, Debug)]
pub struct RpcServer {
    /// This node: the same as in [`Peers`](crate::Peers).
    pub local: LocalNode,
    /// The services that it offers.
    pub services: Services,
    /// Where calls are counted.
    pub metrics: Arc<Metrics>,
    /// Handlers run in these tasks: a panic in one ends the process.
    pub tasks: VitalTasks,
}

impl RpcServer {
    /// Serves until `stop`. Then it accepts nothing new, ends the incoming side of all streams, and waits for
    /// the calls in flight for a few seconds.
    pub async fn serve(self, listener: Listener, stop: impl Future<Output = ()>) {
        let (drain, is_draining) = watch::channel(false);
        let (mut connections, mut pending) = (JoinSet::new(), PendingCallers::default());
        let check = Arc::new(CallerCheck::new(self.local.transport(), &self.metrics));
        let mut stop = pin!(stop);
        loop {
            tokio::select! {
                biased;
                () = &mut stop => break,
                Some(_) = connections.join_next() => {}
                accepted = listener.accept() => match accepted {
                    Ok((_, address)) if connections.len() >= CONNECTIONS_MAX => {
                        tracing::warn!(
                            peer = %address,
                            "too many connections from other nodes; rejecting this one"
                        );
                    }
                    Ok((socket, address)) => {
                        let (check, is_draining) = (Arc::clone(&check), is_draining.clone());
                        pending.start(address.ip(), |mark| {
                            let caller = (socket, address, mark);
                            let serving = self.clone().serve_caller(check, caller, is_draining);
                            connections.spawn(log_end(address, serving))
                        });
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a connection from another node");
                        ottla_env::delay(ACCEPT_PAUSE).await;
                    }
                },
            }
        }
        drop(listener);
        drain.send_replace(true);
        while connections.join_next().await.is_some() {}
    }

    /// Serves an admitted caller for as long as its certificate is valid. HTTP/2 is compiled here for that, with this crate's
    /// optimisation, and not in the crate that starts the server.
    #[compiled_once]
    async fn serve_caller(
        self,
        check: Arc<CallerCheck>,
        caller: (Socket, SocketAddr, PendingMark),
        is_draining: watch::Receiver<bool>,
    ) -> Result<(), String> {
        let (socket, address, mark) = caller;
        let Some((socket, proof)) = check.admit(socket, address).await else { return Ok(()) };
        drop(mark);
        let Self { local, services, metrics, tasks } = self;
        let _panics = tasks.guard("a connection of another node");
        let peer = watch::Sender::new(None);
        let connection = Arc::new(AcceptedConnection {
            local,
            services,
            metrics,
            address: address.ip(),
            proof,
            peer,
            is_draining,
        });
        Self::serve_connection(socket, connection, tasks).await
    }

    async fn serve_connection(
        socket: Socket,
        connection: Arc<AcceptedConnection>,
        tasks: VitalTasks,
    ) -> Result<(), String> {
        let socket = MeteredSocket::new(Box::new(socket), &connection.metrics, "in");
        let (mut known, mut is_draining) =
            (connection.peer.subscribe(), connection.is_draining.clone());
        let caller = Arc::clone(&connection);
        let invalid = async {
            match &caller.proof {
                Some(proof) => proof.until_invalid().await,
                None => std::future::pending().await,
            }
        };
        // Boxed, because hyper copies it several times for every call.
        let service = service_fn(move |request| Box::pin(answer(connection.clone(), request)));
        // Handlers that are still there when this returns are dropped with it.
        let (_lifeline, tasks) = ConnectionTasks::new(tasks);
        let mut builder = Builder::new(tasks);
        builder
            .timer(TokioTimer::new())
            // The wall clock is no business of a call, and no simulation repeats it.
            .auto_date_header(false)
            .max_concurrent_streams(WAITING_CALLS_PER_CONNECTION_MAX)
            .max_frame_size(FRAME_BYTES_MAX)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .keep_alive_interval(KEEP_ALIVE_INTERVAL)
            .keep_alive_timeout(KEEP_ALIVE_TIMEOUT);
        let mut serving = pin!(builder.serve_connection(socket, service));
        tokio::select! {
            biased;
            ended = &mut serving => return ended.map_err(|error| error.to_string()),
            known = timeout(CONNECT_TIMEOUT, known.wait_for(Option::is_some)) => {
                if known.is_err() {
                    return Err("timed out waiting for the caller's handshake".to_owned());
                }
            }
        }
        tokio::select! {
            biased;
            ended = &mut serving => return ended.map_err(|error| error.to_string()),
            _ = is_draining.wait_for(|is_draining| *is_draining) => {}
            // A peer that has renewed it connects again.
            () = invalid => {}
        }
        serving.as_mut().graceful_shutdown();
        match timeout(DRAIN_TIMEOUT, serving).await {
            Ok(ended) => ended.map_err(|error| error.to_string()),
            Err(_) => Err("calls were still in flight at shutdown".to_owned()),
        }
    }
}

async fn log_end(peer: SocketAddr, serving: impl Future<Output = Result<(), String>>) {
    if let Err(error) = serving.await {
        tracing::debug!(%peer, error, "a connection of another node broke");
    }
}

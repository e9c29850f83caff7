//! The listener: it accepts connections, checks them at an interval, and drains them.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use ottla_env::net::{Listener, Socket};
use ottla_env::{StoppableTask, delay};
use ottla_model::ClientKey;
use ottla_service::Service;
use ottla_telemetry::metrics::Gauge;
use tokio::sync::oneshot;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use crate::activity::{ClosingReason, ConnectionActivity};
use crate::connection;
use crate::dispatch::HttpPort;
use crate::gate::HttpSecurity;
use crate::limits::{ACCEPT_PAUSE, CHECK_INTERVAL, DRAIN_TIME_MAX, FULL_REPORT_INTERVAL};
use crate::memory::HttpMemory;
use crate::roster::{ConnectionRoster, RosterEntry, RosterKey};
use crate::table::HttpApi;

/// The parts of a node that a listener uses.
pub struct HttpServerParts {
    /// The broker, for callers and their quotas.
    pub service: Service,
    /// TLS, logins and host names.
    pub security: HttpSecurity,
    /// The memory of bodies and responses.
    pub memory: HttpMemory,
    /// The limit of open connections.
    pub connections_max: usize,
}

/// A running listener.
pub struct HttpServer {
    address: SocketAddr,
    task: StoppableTask,
}

impl HttpServer {
    /// Serves an API on an open socket.
    ///
    /// # Errors
    /// When the socket has no address.
    pub fn start(listener: Listener, api: HttpApi, parts: HttpServerParts) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let HttpServerParts { service, security, memory, connections_max } = parts;
        let connections = HttpConnections {
            open: service.metrics().http().connections.with([api.info.name]),
            port: HttpPort::new(api, service, security, memory),
            tasks: JoinSet::new(),
            roster: ConnectionRoster::default(),
            connections_max,
            accepted: 0,
            full_reported: None,
        };
        let task = StoppableTask::start("an HTTP listener", |stop| connections.run(listener, stop));
        Ok(Self { address, task })
    }

    /// The listener's address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Waits until its task has panicked, and returns the task's name. Never returns otherwise.
    pub async fn failed(&self) -> &'static str {
        self.task.failed().await
    }

    /// Closes the port, and gives the requests in flight [`DRAIN_TIME_MAX`] to finish.
    pub async fn stop(self) {
        self.task.stop().await;
    }
}

/// The tasks of the open connections.
struct HttpConnections {
    port: Arc<HttpPort>,
    tasks: JoinSet<RosterKey>,
    roster: ConnectionRoster,
    connections_max: usize,
    accepted: u64,
    open: Gauge,
    /// The last line in the log about the limit.
    full_reported: Option<Instant>,
}

impl HttpConnections {
    async fn run(mut self, listener: Listener, mut stop: oneshot::Receiver<()>) {
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                _ = &mut stop => break,
                _ = checks.tick(), if !self.tasks.is_empty() => self.check(),
                Some(ended) = self.tasks.join_next() => self.forget(ended),
                accepted = listener.accept() => match accepted {
                    Ok((socket, client)) => self.admit(socket, client).await,
                    Err(error) => {
                        let listener = self.port.api.info.name;
                        tracing::warn!(listener, %error, "cannot accept an HTTP connection");
                        delay(ACCEPT_PAUSE).await;
                    }
                },
            }
            self.open.set(self.tasks.len() as i64);
        }
        drop(listener);
        self.roster.entries().for_each(|entry| entry.activity.end(ClosingReason::Draining));
        let finished = async { while self.tasks.join_next().await.is_some() {} };
        if timeout(DRAIN_TIME_MAX, finished).await.is_err() {
            let listener = self.port.api.info.name;
            tracing::info!(listener, requests = self.tasks.len(), "closing unfinished requests");
            self.tasks.shutdown().await;
        }
        self.open.set(0);
    }

    async fn admit(&mut self, socket: Socket, client: SocketAddr) {
        let client = SocketAddr::new(client.ip().to_canonical(), client.port());
        let address = ClientKey::of_peer(client.ip());
        if self.tasks.len() >= self.connections_max && !self.make_room(address).await {
            return self.count_closed("full");
        }
        self.accepted += 1;
        let key = RosterKey { address, number: self.accepted };
        let activity = ConnectionActivity::new();
        let port = Arc::clone(&self.port);
        let served = connection::serve(port, socket, client, Arc::clone(&activity));
        let served = Box::pin(served);
        let task = self.tasks.spawn(async move {
            if let Err(error) = served.await {
                tracing::debug!(%client, error, "an HTTP connection failed");
            }
            key
        });
        self.roster.insert(key, RosterEntry { activity, task });
        assert!(self.tasks.len() <= self.connections_max, "I-BOUND: HTTP connections");
    }

    /// Closes a connection for a new one of this address, and waits until a file is free.
    async fn make_room(&mut self, address: ClientKey) -> bool {
        if self.full_reported.is_none_or(|last| last.elapsed() >= FULL_REPORT_INTERVAL) {
            self.full_reported = Some(Instant::now());
            tracing::warn!(
                listener = self.port.api.info.name,
                "this listener has its limit of {} connections, and closes some; add brokers, or \
                 raise a low limit of memory or of open files",
                self.connections_max
            );
        }
        let displaced = self.roster.displaced_by(address).and_then(|key| self.roster.remove(key));
        let Some(displaced) = displaced else { return false };
        displaced.task.abort();
        self.count_closed("displaced");
        if let Some(ended) = self.tasks.join_next().await {
            self.forget(ended);
        }
        true
    }

    /// An aborted task has left the roster already, and the next check finds one that has panicked.
    fn forget(&mut self, ended: Result<RosterKey, JoinError>) {
        match ended {
            Ok(key) => drop(self.roster.remove(key)),
            Err(error) if error.is_panic() => tracing::error!(%error, "an HTTP request panicked"),
            Err(_) => {}
        }
    }

    fn check(&mut self) {
        let now = Instant::now();
        let authenticator = self.port.gate.authenticator();
        let mut reasons = Vec::new();
        self.roster.retain(|entry| {
            let Some(reason) = entry.activity.check(authenticator, now) else {
                return !entry.task.is_finished();
            };
            entry.task.abort();
            reasons.push(reason);
            false
        });
        reasons.into_iter().for_each(|reason| self.count_closed(reason));
    }

    fn count_closed(&self, reason: &str) {
        let metrics = self.port.service.metrics().http();
        metrics.connections_closed.with([self.port.api.info.name, reason]).inc();
    }
}

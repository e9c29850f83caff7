//! An API without a port. Its connections are pipes within the process, and its requests take the same way as those of a listener.

use std::net::Ipv4Addr;
use std::sync::Arc;

use ottla_env::net::{self, Socket};
use ottla_service::Service;
use parking_lot::Mutex;
use tokio::task::JoinSet;

use crate::activity::ConnectionActivity;
use crate::connection;
use crate::dispatch::HttpPort;
use crate::gate::HttpSecurity;
use crate::memory::HttpMemory;
use crate::table::HttpApi;

/// Serves an API to callers in this process, without logins or timeouts. Its connections end when it is dropped.
pub struct PipedApi {
    port: Arc<HttpPort>,
    connections: Mutex<JoinSet<Result<(), String>>>,
}

impl PipedApi {
    /// Serves `api` with the operations of a broker.
    pub fn new(api: HttpApi, service: Service) -> Self {
        let memory = HttpMemory::new(service.options().edge.memory, service.metrics());
        let port = HttpPort::new(api, service, HttpSecurity::default(), memory);
        Self { port, connections: Mutex::default() }
    }

    /// The client's end of a new connection.
    pub fn connect(&self) -> Socket {
        let (client, server) = net::pipe();
        let peer = (Ipv4Addr::LOCALHOST, 0).into();
        let served =
            connection::serve(Arc::clone(&self.port), server, peer, ConnectionActivity::new());
        let mut connections = self.connections.lock();
        while let Some(ended) = connections.try_join_next() {
            assert!(ended.is_ok(), "an HTTP request has panicked");
        }
        connections.spawn(Box::pin(served));
        client
    }
}

impl std::fmt::Debug for PipedApi {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("PipedApi").field(&self.port.api.info.name).finish()
    }
}

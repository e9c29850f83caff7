//! Both ends of connections on loopback.

mod chains;
mod files;
mod handshakes;
mod renewal;
mod streams;

use std::sync::Arc;

use ottla_env::net::{self, Socket};
use ottla_telemetry::Metrics;

use crate::testing::TestAuthority;
use crate::{
    AcceptOptions, Acceptor, Certificates, ClientAuth, Connector, HandshakeError, Secured,
    ServerCheck,
};

const LOOPBACK: std::net::IpAddr = std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

type Outcome = Result<Secured, HandshakeError>;

/// The server's and the client's end.
async fn sockets() -> (Socket, Socket) {
    let listener = net::listen((LOOPBACK, 0).into()).unwrap();
    let client = net::connect(listener.local_addr().unwrap()).await.unwrap();
    (listener.accept().await.unwrap().0, client)
}

fn acceptor(certificates: Arc<Certificates>, client_auth: ClientAuth) -> Acceptor {
    Acceptor::new(
        certificates,
        AcceptOptions { client_auth, ..AcceptOptions::new("kafka") },
        Metrics::new(),
    )
}

/// The outcomes of a handshake, for the server and the client.
async fn meet(server: &Acceptor, client: Arc<Certificates>) -> (Outcome, Outcome) {
    let (near, far) = sockets().await;
    let connector = Connector::new(client, ServerCheck::Name, &[]);
    tokio::join!(server.accept(near, LOOPBACK), connector.connect(far, "localhost"))
}

async fn secured_sockets() -> (Socket, Socket) {
    let authority = TestAuthority::new("root");
    let server = acceptor(authority.with(&authority.server(&["localhost"])), ClientAuth::None);
    let (server, client) = meet(&server, authority.trusted()).await;
    let (server, client) = (server.unwrap(), client.unwrap());
    assert_eq!(server.binding, client.binding);
    (server.socket, client.socket)
}

//! Listeners with TLS.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::Clock;
use ottla_env::net::{self, Socket};
use ottla_model::{ClientAuth, SecurityProtocol, TimestampMs};
use ottla_service::ListenerTls;
use ottla_test_kit::MemoryControl;
use ottla_tls::testing::{TestAuthority, TestSubject};
use ottla_tls::{AcceptOptions, Acceptor, Certificates, Connector, ServerCheck};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::testing::World;

/// ApiVersions 0 without a client id.
const REQUEST: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0xff, 0xff];

async fn start(certificates: Option<Arc<Certificates>>) -> World {
    let (control, store) = (MemoryControl::default(), ottla_object_io::memory());
    let world = World::assemble(control, store, |options, parts| {
        options.listeners[0].protocol = SecurityProtocol::Ssl;
        options.listeners[0].client_auth = ClientAuth::Requested;
        parts.security.tls = certificates.map(|certificates| {
            let acceptor =
                Acceptor::new(certificates, AcceptOptions::new("kafka"), parts.metrics.clone());
            let rules = "RULE:^CN=(a.*)$/$1/U".parse().unwrap();
            Arc::new(ListenerTls { acceptor, rules, by_listener: BTreeMap::new() })
        });
    });
    world.await
}

async fn connect(world: &World, own: Arc<Certificates>) -> Socket {
    let socket = net::connect(world.broker.local_address()).await.unwrap();
    Connector::new(own, ServerCheck::Name, &[]).connect(socket, "localhost").await.unwrap().socket
}

async fn has_response(socket: &mut Socket) -> bool {
    let response = async {
        let length = socket.read_u32().await?;
        socket.read_exact(&mut vec![0; length as usize]).await
    };
    timeout(Duration::from_secs(60), response).await.expect("a response or the end").is_ok()
}

async fn is_served(socket: &mut Socket) -> bool {
    socket.write_all(&REQUEST).await.is_ok() && has_response(socket).await
}

#[tokio::test]
async fn a_certificate_names_the_principal_and_a_half_closed_client_gets_its_responses() {
    let root = TestAuthority::new("root");
    let world = start(Some(root.with(&root.server(&["localhost"])))).await;
    let mut anonymous = connect(&world, root.trusted()).await;
    assert!(is_served(&mut anonymous).await);
    assert!(
        !is_served(&mut connect(&world, root.with(&root.client("bob"))).await).await,
        "no rule applies"
    );
    assert!(!is_served(&mut net::connect(world.broker.local_address()).await.unwrap()).await);
    let mut ann = connect(&world, root.with(&root.client("ann"))).await;
    assert!(is_served(&mut ann).await);
    let connections = world.broker.service().connections();
    let principals: Vec<_> = connections.map(|open| open.caller.principal.to_string()).collect();
    assert_eq!(principals, ["User:ANONYMOUS", "User:ANN"]);
    ann.write_all(&REQUEST.repeat(2)).await.unwrap();
    ann.shutdown().await.unwrap();
    for expected in [true, true, false] {
        assert_eq!(has_response(&mut ann).await, expected);
    }
    let memory = world.metrics.memory.bytes.with(["connections"]);
    world.broker.drain().await;
    assert_eq!(memory.get(), 0);
}

#[tokio::test]
async fn a_connection_ends_when_its_certificate_expires() {
    const NOT_AFTER: TimestampMs = TimestampMs(4_000_000_000_000);
    let root = TestAuthority::new("root");
    // The last valid millisecond, so that the broker looks at the clock again at once.
    let clock = Clock::manual(TimestampMs(NOT_AFTER.0 + 999));
    let certificates =
        Certificates::from_pem(root.pem_with(&root.server(&["localhost"])), clock.clone());
    let world = start(Some(certificates.unwrap())).await;
    let subject = TestSubject {
        name: &[("CN", "ann")],
        not_after: Some(NOT_AFTER),
        ..TestSubject::default()
    };
    let mut expiring = connect(&world, root.with(&root.issue(&subject))).await;
    let mut other = connect(&world, root.with(&root.client("amy"))).await;
    assert!(is_served(&mut expiring).await);
    clock.advance(1);
    assert!(!has_response(&mut expiring).await);
    assert_eq!(world.metrics.kafka.connections_closed.with(["certificate"]).get(), 1);
    assert!(is_served(&mut other).await);
}

#[tokio::test]
async fn a_listener_with_tls_and_no_certificate_serves_nobody() {
    let world = start(None).await;
    assert!(!is_served(&mut net::connect(world.broker.local_address()).await.unwrap()).await);
}

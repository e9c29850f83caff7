//! Mutual TLS between nodes, over loopback.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::{Clock, Random, VitalTasks, net};
use ottla_model::{BrokerId, ClusterId, HostPort, TimestampMs};
use ottla_rpc::NodeTlsMode::{Accept, Connect, Require};
use ottla_rpc::{
    LocalNode, NodeNames, NodeTls, NodeTlsMode, NodeTransport, Peers, RpcError, RpcServer, Services,
};
use ottla_telemetry::Metrics;
use ottla_tls::testing::{TestAuthority, TestCertificate, TestSubject, TestUsage};
use ottla_tls::{Certificates, Connector, ServerCheck};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

const WITHIN: Duration = Duration::from_secs(30);
const OURS: Option<ClusterId> = Some(ClusterId(1));

fn tls(mode: NodeTlsMode, certificates: Arc<Certificates>, allowed: &[&str]) -> NodeTransport {
    let allowed: Vec<String> = allowed.iter().map(|name| (*name).to_owned()).collect();
    let listed = [(BrokerId(1), HostPort::new("n1.example", 9093))];
    let names = NodeNames::new(&allowed, &listed, "n1.example").unwrap();
    NodeTransport::Tls(Arc::new(NodeTls::new(mode, certificates, names)))
}

/// A certificate without clientAuth, for a node's own name and the one that all share.
fn of_node(authority: &TestAuthority, id: i32) -> TestCertificate {
    let host = format!("n{id}.example");
    let (name, hosts) = (&[("CN", &*host)], &[&*host, "*.nodes.example"]);
    authority.issue(&TestSubject { name, hosts, usage: TestUsage::Server, ..Default::default() })
}

fn serve(id: i32, transport: NodeTransport) -> HostPort {
    let listener = net::listen((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let address = HostPort::new("127.0.0.1", listener.local_addr().unwrap().port());
    let local = LocalNode::new(BrokerId(id), OURS).with_transport(transport);
    let (services, tasks) = (Services::default(), VitalTasks::default());
    let server = RpcServer { local, services, metrics: Metrics::new(), tasks };
    tokio::spawn(server.serve(listener, std::future::pending()));
    address
}

async fn ask(caller: LocalNode, transport: NodeTransport, at: &HostPort) -> Result<i32, RpcError> {
    let local = caller.with_transport(transport);
    let peers = Peers::new(local, Metrics::new(), VitalTasks::default(), Random::seeded(1));
    peers.identify(at, WITHIN).await.map(|peer| peer.id.0)
}

fn node(id: i32) -> LocalNode {
    LocalNode::new(BrokerId(id), OURS)
}

#[tokio::test]
async fn nodes_in_neighbouring_steps_reach_each_other() {
    let authority = TestAuthority::new("test");
    let in_step = |step: usize, id| match [None, Some(Accept), Some(Connect), Some(Require)][step] {
        Some(mode) => tls(mode, authority.with(&of_node(&authority, id)), &[]),
        None => NodeTransport::Plaintext,
    };
    for called in 0..4 {
        let address = serve(1, in_step(called, 1));
        for caller in 0..4 {
            match (caller, called, ask(node(2), in_step(caller, 2), &address).await) {
                (0 | 1, 3, answer) => assert!(answer.unwrap_err().is_tls_required()),
                (2 | 3, 0, answer) => assert!(answer.is_err()),
                (_, _, answer) => assert_eq!(answer, Ok(1), "step {caller} calls step {called}"),
            }
        }
    }
}

#[tokio::test]
async fn the_port_sends_no_byte_to_a_client_of_the_same_authority() {
    let (authority, other) = (TestAuthority::new("test"), TestAuthority::new("other"));
    let address = serve(1, tls(Require, authority.with(&of_node(&authority, 1)), &[]));
    let without_usage = TestSubject { name: &[("CN", "bob")], ..Default::default() };
    for (certificates, is_node) in [
        (authority.with(&of_node(&authority, 2)), true),
        (authority.trusted(), false),
        (authority.with(&authority.client("alice")), false),
        (authority.with(&authority.issue(&without_usage)), false),
        (authority.with(&authority.server(&["app.example", "localhost", "127.0.0.1"])), false),
        (authority.with(&of_node(&other, 2)), false),
    ] {
        let socket = net::connect_host(&address.host, address.port).await.unwrap();
        let connector = Connector::new(certificates, ServerCheck::Chain, &[]);
        let mut socket = connector.connect(socket, &address.host).await.unwrap().socket;
        // A refused client may fail to write.
        let _ = socket.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await;
        let _ = socket.flush().await;
        assert_eq!(socket.read_u8().await.is_ok(), is_node);
    }
}

#[tokio::test]
async fn a_caller_checks_the_certificate_and_both_check_the_cluster() {
    let authority = TestAuthority::new("test");
    let own = || tls(Require, authority.with(&of_node(&authority, 2)), &[]);
    let stranger = authority.with(&authority.server(&["app.example"]));
    let error = ask(node(2), own(), &serve(1, tls(Require, stranger, &["*"]))).await.unwrap_err();
    assert!(error.to_string().contains("app.example\"] is no node's"), "{error}");
    let foreign = LocalNode::new(BrokerId(2), Some(ClusterId(2)));
    let error = ask(foreign, own(), &serve(1, own())).await.unwrap_err();
    assert!(error.to_string().contains("belongs to cluster"), "{error}");
}

#[tokio::test]
async fn bound_ids_are_checked_in_both_directions() {
    let authority = TestAuthority::new("test");
    let of = |id| tls(Require, authority.with(&of_node(&authority, id)), &["n{id}.example"]);
    let first = serve(1, of(1));
    assert_eq!(ask(node(2), of(2), &first).await, Ok(1));
    for refused in [ask(node(3), of(2), &first).await, ask(node(2), of(2), &serve(3, of(1))).await]
    {
        let error = refused.unwrap_err().to_string();
        assert!(error.contains("does not give the node id 3"), "{error}");
    }
}

#[tokio::test]
async fn a_caller_closes_its_connection_when_the_certificate_of_the_called_node_expires() {
    const HOUR_MS: i64 = 3_600_000;
    let authority = TestAuthority::new("test");
    let end = TimestampMs((Clock::system().now().0 / HOUR_MS + 2) * HOUR_MS);
    let subject =
        TestSubject { hosts: &["n1.example"], not_after: Some(end), ..Default::default() };
    let address = serve(1, tls(Require, authority.with(&authority.issue(&subject)), &["*"]));
    // Only the caller's clock reaches the end.
    let (clock, own) = (Clock::manual(TimestampMs(end.0 - 100)), of_node(&authority, 2));
    let own = Certificates::from_pem(authority.pem_with(&own), clock.clone()).unwrap();
    let local = node(2).with_transport(tls(Require, own, &["*"]));
    let peers = Peers::new(local, Metrics::new(), VitalTasks::default(), Random::seeded(1));
    peers.identify(&address, WITHIN).await.unwrap();
    clock.advance(HOUR_MS);
    let closed = async {
        while peers.identify(&address, WITHIN).await.is_ok() {
            ottla_env::delay(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(WITHIN, closed).await.unwrap();
}

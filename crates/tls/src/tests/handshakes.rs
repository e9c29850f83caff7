//! The peers that a handshake accepts, and its bounds.

use std::time::Duration;

use ottla_env::Clock;
use ottla_model::TimestampMs;
use ottla_telemetry::Metrics;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{LOOPBACK, acceptor, meet, sockets};
use crate::testing::{TestAuthority, TestCertificate, TestSubject, TestUsage};
use crate::{
    AcceptOptions, Accepted, Acceptor, Certificates, ClientAuth, Connector, HandshakeError,
    PeerUsage, ServerCheck, TlsPem,
};

/// The subject that the server sees, or its error.
async fn seen(server: &Acceptor, root: &TestAuthority, own: Option<&TestCertificate>) -> String {
    let (near, far) = sockets().await;
    let client = own.map_or_else(|| root.trusted(), |own| root.with(own));
    let connect = async {
        drop(Connector::new(client, ServerCheck::Name, &[]).connect(far, "localhost").await)
    };
    match tokio::join!(server.accept(near, LOOPBACK), connect).0 {
        Ok(secured) => secured.peer.map_or("nobody".to_owned(), |peer| peer.subject().to_owned()),
        Err(error) => format!("error: {error}"),
    }
}

#[tokio::test]
async fn a_client_is_known_only_by_a_valid_certificate_of_a_trusted_authority() {
    let root = TestAuthority::new("root");
    let (below, withdrawn) = (root.intermediate("below"), root.intermediate("withdrawn"));
    let (ann, revoked, pinned) =
        (root.client("ann"), root.client("bob"), TestAuthority::new("x").client("pin"));
    let issue =
        |subject: TestSubject<'_>| root.issue(&TestSubject { name: &[("CN", "x")], ..subject });
    let of_server = issue(TestSubject { usage: TestUsage::Server, ..TestSubject::default() });
    let early = issue(TestSubject {
        not_before: Some(TimestampMs(4_000_000_000_000)),
        ..TestSubject::default()
    });
    let impostor = TestAuthority::new("root");
    // Its next serials are not among the revoked ones.
    (0..9).for_each(|_| drop(impostor.client("x")));
    let pem = TlsPem {
        authorities: Some((root.pem() + &pinned.certificate).into()),
        revocations: Some(root.revoke(&[&revoked, withdrawn.certificate()]).into()),
        ..root.pem_with(&root.server(&["localhost"]))
    };
    let certificates = Certificates::from_pem(pem, Clock::system()).unwrap();
    let server = acceptor(certificates.clone(), ClientAuth::Requested);
    for (own, expected) in [
        (&ann, "CN=ann"),
        (&below.client("cay"), "CN=cay"),
        (&pinned, "CN=pin"),
        // A certificate that is marked as an authority.
        (below.certificate(), "CN=below"),
    ] {
        assert_eq!(seen(&server, &root, Some(own)).await, expected);
    }
    for (own, flaw) in [
        (&revoked, "is revoked"),
        (&withdrawn.client("dan"), "is revoked"),
        (&impostor.client("ann"), "is not trusted"),
        (impostor.intermediate("ann").certificate(), "is not trusted"),
        (impostor.certificate(), "is not trusted"),
        (&of_server, "usage clientAuth"),
        (&early, "is not valid before"),
    ] {
        let seen = seen(&server, &root, Some(own)).await;
        assert!(seen.starts_with("error") && seen.contains(flaw), "{seen}");
    }
    assert_eq!(seen(&server, &root, None).await, "nobody");
    assert_eq!(seen(&server.with_client_auth(ClientAuth::None), &root, Some(&ann)).await, "nobody");
    for (usage, accepted) in [(PeerUsage::Server, [false, true]), (PeerUsage::Either, [true, true])]
    {
        let options =
            AcceptOptions { usage, client_auth: ClientAuth::Required, ..AcceptOptions::new("rpc") };
        let server = Acceptor::new(certificates.clone(), options, Metrics::new());
        let outcomes =
            [seen(&server, &root, Some(&ann)).await, seen(&server, &root, Some(&of_server)).await];
        assert_eq!(outcomes.map(|seen| seen.starts_with("CN=")), accepted);
    }
}

#[tokio::test]
async fn a_client_without_a_required_certificate_reads_the_reason() {
    let root = TestAuthority::new("root");
    let server = acceptor(root.with(&root.server(&["localhost"])), ClientAuth::Required);
    let (near, far) = sockets().await;
    let read = async {
        let connector = Connector::new(root.trusted(), ServerCheck::Name, &[]);
        connector.connect(far, "localhost").await.unwrap().socket.read_u8().await.unwrap_err()
    };
    let (accepted, error) = tokio::join!(server.accept(near, LOOPBACK), read);
    assert!(matches!(accepted, Err(HandshakeError::Certificate(_))));
    assert!(error.to_string().contains("requires a client certificate"), "{error}");
}

#[tokio::test]
async fn a_client_checks_as_much_of_the_server_as_it_is_told() {
    let (root, stranger) = (TestAuthority::new("root"), TestAuthority::new("stranger"));
    let server = acceptor(root.with(&root.server(&["elsewhere"])), ClientAuth::None);
    let (of_server, of_client) = meet(&server, root.trusted()).await;
    assert!(of_client.unwrap_err().to_string().contains("not valid for localhost"));
    assert!(matches!(of_server, Err(HandshakeError::Refused(_))), "{of_server:?}");
    for (trusted, check, is_accepted) in [
        (&root, ServerCheck::Chain, true),
        (&stranger, ServerCheck::Chain, false),
        (&stranger, ServerCheck::None, true),
    ] {
        let ((near, far), connector) =
            (sockets().await, Connector::new(trusted.trusted(), check, &[]));
        let (_, outcome) =
            tokio::join!(server.accept(near, LOOPBACK), connector.connect(far, "localhost"));
        assert_eq!(outcome.is_ok(), is_accepted, "{check:?}");
    }
}

#[tokio::test]
async fn a_handshake_is_bounded_and_its_outcome_is_counted() {
    let (root, metrics) = (TestAuthority::new("root"), Metrics::new());
    let crumbs = [&[22, 3, 3, 0, 4, 1, 0, 1, 0][..], &[22, 3, 3, 0, 1, 0].repeat(40)].concat();
    for (sent, timeout_ms, expected) in [
        (&b"\0\0\0\x0a\0\x12"[..], 60_000, "speaks plaintext"),
        (&[22, 3, 1, 0x30, 0], 60_000, "too long"),
        (&crumbs, 60_000, "too long"),
        (&[22, 3, 1, 0, 4, 1, 0, 0, 0], 60_000, "TLS failed"),
        (&[22, 3, 1, 0, 200, 1], 20, "timed out"),
        (&[], 20, "timed out"),
    ] {
        let options = AcceptOptions {
            timeout: Duration::from_millis(timeout_ms),
            ..AcceptOptions::new("kafka")
        };
        let server = Acceptor::new(root.with(&root.server(&["a"])), options, metrics.clone());
        let (near, mut far) = sockets().await;
        far.write_all(sent).await.unwrap();
        let read = async move { drop(far.read_to_end(&mut Vec::new()).await) };
        let error = tokio::join!(server.accept(near, LOOPBACK), read).0.unwrap_err();
        assert!(error.to_string().contains(expected), "{sent:?}: {error}");
    }
    let counts = ["plaintext", "protocol", "timeout"]
        .map(|one| metrics.security().handshakes.with(["kafka", one]).get());
    assert_eq!(counts, [1, 3, 2]);
}

#[tokio::test]
async fn plaintext_beside_tls_loses_no_byte_and_a_client_names_a_plaintext_server() {
    let root = TestAuthority::new("root");
    let server = acceptor(root.with(&root.server(&["a"])), ClientAuth::None);
    let (near, mut far) = sockets().await;
    far.write_all(b"GET /").await.unwrap();
    far.shutdown().await.unwrap();
    let Ok(Accepted::Plain(plain)) = server.accept_or_plain(near, LOOPBACK).await else {
        panic!("not plaintext")
    };
    let (mut input, _output) = plain.into_split();
    assert!(input.has_unread().await);
    let mut received = String::new();
    input.read_to_string(&mut received).await.unwrap();
    assert_eq!(received, "GET /");

    let (mut near, far) = sockets().await;
    near.write_all(b"HTTP/1.1 400").await.unwrap();
    let outcome = Connector::new(root.trusted(), ServerCheck::Name, &[]).connect(far, "a").await;
    assert!(matches!(outcome, Err(HandshakeError::NotTls)));
}

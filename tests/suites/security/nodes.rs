//! The RPC port and the admin port of a cluster whose nodes each have an ordinary server certificate.

use anyhow::{Context, Result};
use ottla_env::{Clock, net};
use ottla_model::TimestampMs;
use ottla_sasl::ClientCredentials;
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::{Ottla, binary};
use ottla_tests::wait::{SOON, Wait, within};
use ottla_tests::{Scratch, http, ports, process};
use ottla_tls::testing::{TestAuthority, TestSubject, TestUsage};
use ottla_tls::{Connector, ServerCheck};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;

const PASSWORD: &str = "only-for-root";
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Three controllers, and a broker with an automatic id whose certificate expires tomorrow.
fn cluster(scratch: &Scratch, authority: &TestAuthority, monitoring: u16) -> Result<Cluster> {
    let mut count = 0;
    let mut cluster = Cluster::with_nodes(scratch, 3, &["a"], |_, node| {
        count += 1;
        let name = format!("node-{count}");
        let certificate = authority.issue(&TestSubject {
            name: &[("CN", &name)],
            hosts: &["localhost", "127.0.0.1"],
            usage: TestUsage::Server,
            not_after: (count == 4).then(|| TimestampMs(Clock::system().now().0 + 86_400_000)),
            ..TestSubject::default()
        });
        authority.write(&certificate, scratch.path(), &name)?;
        let stem = scratch.path().join(name).display().to_string();
        Ok(node
            .flag("--object-store", &format!("file://{}/objects", scratch.path().display()))
            .env("OTTLA__TLS__CERTIFICATE_FILE", &format!("{stem}.crt"))
            .env("OTTLA__TLS__KEY_FILE", &format!("{stem}.key"))
            .env("OTTLA__TLS__CA_FILE", &format!("{stem}-ca.crt"))
            .env("OTTLA__SECURITY__AUTHORIZATION", "true")
            .env("OTTLA__SECURITY__BOOTSTRAP_USER", "root")
            .env("OTTLA__SECURITY__BOOTSTRAP_PASSWORD", PASSWORD))
    })?;
    let broker = cluster.brokers.remove(0).flag("--node-id", "auto");
    let listen = format!("127.0.0.1:{monitoring}");
    cluster.brokers.push(broker.env("OTTLA__ADMIN__MONITORING_LISTEN", &listen));
    Ok(cluster)
}

/// Sends a request of the bootstrap user over HTTPS. Returns the status, and the connection after the head.
async fn as_root(
    authority: &TestAuthority,
    node: &Ottla,
    line: &str,
) -> Result<(u16, net::Socket)> {
    let socket = net::connect_host("127.0.0.1", node.admin_port()).await?;
    let connector = Connector::new(authority.trusted(), ServerCheck::Name, &[]);
    let mut socket = connector.connect(socket, "localhost").await?.socket;
    let root = ClientCredentials::Password { user: "root".into(), password: PASSWORD.into() };
    let credential = root.http_header().context("no header")?;
    let request = format!(
        "{line} HTTP/1.1\r\nhost: localhost\r\nauthorization: {credential}\r\nottla-command: 1\r\n\
         connection: upgrade\r\nupgrade: ottla-rpc\r\n\r\n"
    );
    socket.write_all(request.as_bytes()).await?;
    socket.flush().await?;
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(within("a response", SOON, socket.read_u8()).await??);
    }
    Ok((std::str::from_utf8(&head[9..12])?.parse()?, socket))
}

async fn report(authority: &TestAuthority, node: &Ottla, path: &str) -> Result<Value> {
    let (status, mut socket) = as_root(authority, node, &format!("GET {path}")).await?;
    let mut body = String::new();
    socket.read_to_string(&mut body).await?;
    assert_eq!(status, 200, "{body}");
    Ok(serde_json::from_str(&body)?)
}

/// Whether the other end answers as a node does: with the SETTINGS frame of HTTP/2.
async fn is_served(mut socket: net::Socket) -> Result<bool> {
    let mut frame = [0; 9];
    let exchange = async {
        socket.write_all(HTTP2_PREFACE).await?;
        socket.flush().await?;
        socket.read_exact(&mut frame).await
    };
    Ok(within("an answer or the end", SOON, exchange).await?.is_ok() && frame[3] == 4)
}

/// Runs a command without any setting of a node. Returns its standard error if it fails.
async fn bare(arguments: &[&str]) -> Result<Option<String>> {
    let mut command = Command::new(binary()?);
    command.args(arguments).env_clear();
    let output = process::output(command, b"", SOON).await?;
    Ok((!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into_owned()))
}

async fn check_rpc_port(authority: &TestAuthority, node: &Ottla) -> Result<()> {
    let connect = async || anyhow::Ok(net::connect(node.rpc_address().parse()?).await?);
    let alice = authority.issue(&TestSubject { name: &[("CN", "alice")], ..Default::default() });
    let connector = Connector::new(authority.with(&alice), ServerCheck::Name, &[]);
    assert!(!is_served(connector.connect(connect().await?, "localhost").await?.socket).await?);
    node.until_logged(&["CN=alice", "is no node's", "rpc.allowed_names"]).await?;
    assert!(!is_served(connect().await?).await?);

    // Commands connect with the certificate of the settings, or with that of the last start.
    node.succeed("merge status").await?;
    let data = node.data().display().to_string();
    assert_eq!(bare(&["cluster", "upgrade", "status", "--data-dir", &data]).await?, None);
    let listed = format!("1@{}", node.rpc_address());
    let refusal = bare(&["merge", "status", "--controllers", &listed]).await?;
    assert!(refusal.as_ref().is_some_and(|text| text.contains("requires TLS")), "{refusal:?}");
    Ok(())
}

#[tokio::test]
async fn only_nodes_and_authorized_operators_get_in() -> Result<()> {
    ottla_tests::isolate!(Light);
    let (scratch, authority, monitoring) =
        (Scratch::new("security-nodes")?, TestAuthority::new("ca"), ports::free()?);
    let mut cluster = cluster(&scratch, &authority, monitoring)?;
    cluster.start().await?;
    let (controller, broker) = (&cluster.controllers[0], &cluster.brokers[0]);
    check_rpc_port(&authority, controller).await?;

    let state = report(&authority, controller, "/cluster").await?;
    let raft_id = state["controllers"][1]["raft_id"].as_str().context("no Raft id")?;
    let remove = format!("/quorum/remove/{raft_id}");
    assert_eq!(http::request(controller.admin_port(), "POST", &remove, "").await?.0, 401);
    controller.until_logged(&[r#""event":"denied""#, &remove, "no_credential"]).await?;
    assert_eq!(http::request(monitoring, "POST", &remove, "").await?.0, 404);
    assert_eq!(http::get(monitoring, "/metrics").await?.0, 200);

    let undrain = format!("POST /nodes/undrain/{}", state["brokers"][0]["node"]);
    assert_eq!(as_root(&authority, controller, &undrain).await?.0, 200);
    controller.until_logged(&["User:root", &undrain, r#""outcome":"ok""#]).await?;

    let tunnel_to = |node: &Ottla| format!("POST /tunnel/{}", node.rpc_address());
    let (status, tunnel) = as_root(&authority, broker, &tunnel_to(controller)).await?;
    assert!(status == 101 && is_served(tunnel).await?, "{status}");
    assert_eq!(as_root(&authority, controller, &tunnel_to(broker)).await?.0, 409);

    // The broker's report reaches the controller over TLS. On a busy machine it can be late, and have more warnings.
    let wait = Wait::new("one warning about a certificate", SOON);
    loop {
        let health = report(&authority, controller, "/cluster/health").await?;
        let warnings = health["warnings"].as_array().context("no warnings")?;
        let expiring = warnings.iter().filter(|warning| warning["id"] == "certificate_expires");
        if expiring.map(|warning| &warning["node"]).eq([&state["brokers"][0]["node"]]) {
            return Ok(());
        }
        wait.pause().await.with_context(|| health.to_string())?;
    }
}

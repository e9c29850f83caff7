//! Access ends on every node when it is taken away, and quotas and the audit log cover the admin port.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use ottla_sasl::ClientCredentials;
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::security::{ADMIN, PASSWORD, SecurityFiles};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, http, topic};
use serde_json::Value;

fn secured(node: Ottla) -> Ottla {
    node.env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_PLAINTEXT").with_acls()
}

/// Runs commands as the bootstrap user.
async fn administer(files: &SecurityFiles, node: &Ottla, commands: &[&str]) -> Result<()> {
    let file = files.path("password");
    for command in commands {
        let command = command.replace("FILE", &file);
        node.ask_as_client(&format!("{command} --user {ADMIN} --password-file {file}")).await?;
    }
    Ok(())
}

async fn connection_of_alice(node: &Ottla) -> Result<RawClient> {
    let mut client = RawClient::connect(&node.bootstrap()).await?;
    client.call(1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into())).await?;
    let plain = format!("\0alice\0{PASSWORD}");
    let request = SaslAuthenticateRequest::default().with_auth_bytes(plain.into());
    ensure!(client.call(2, &request).await?.error_code == 0, "alice cannot log in");
    Ok(client)
}

/// The header of a new console login.
async fn session_of_alice(node: &Ottla) -> Result<String> {
    let alice = ClientCredentials::Password { user: "alice".into(), password: PASSWORD.into() };
    let basic = alice.http_header().context("no header")?;
    let headers = format!("authorization: {basic}\r\nottla-command: 1\r\n");
    let wait = Wait::new("this node to know the user", SOON);
    loop {
        let (_, body) =
            http::request_with(node.admin_port(), "POST /v1/session", &headers, "{}").await?;
        if let Some(token) = serde_json::from_str::<Value>(&body)?["token"].as_str() {
            return Ok(format!("authorization: Bearer {token}\r\n"));
        }
        wait.pause().await.context(body)?;
    }
}

async fn status(node: &Ottla, path: &str, session: &str) -> Result<u16> {
    Ok(http::request_with(node.admin_port(), &format!("GET {path}"), session, "").await?.0)
}

#[tokio::test]
async fn a_revocation_at_one_broker_ends_the_logins_at_another() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("security-revocation")?;
    let files = SecurityFiles::new(&scratch)?;
    let store = format!("file://{}/objects", scratch.path().display());
    let prepare = |_, node: Ottla| Ok(secured(node).flag("--object-store", &store));
    let mut cluster = Cluster::with_nodes(&scratch, 1, &["a", "a"], prepare)?;
    cluster.start().await?;
    let first = &cluster.brokers[0];
    let second = &cluster.brokers[1];
    administer(&files, first, &["user create alice --new-password-file FILE"]).await?;
    for command in ["user revoke alice", "user delete alice --yes"] {
        let session = session_of_alice(second).await?;
        let mut idle = connection_of_alice(second).await?;
        ensure!(status(second, "/v1/session", &session).await? == 200);
        administer(&files, first, &[command]).await?;
        idle.expect_close().await.context(command)?;
        ensure!(status(second, "/v1/session", &session).await? == 401, "{command}");
    }
    second.until_logged(&["\"OpenSession\"", "User:alice"]).await?;

    administer(&files, first, &["sweep pause"]).await?;
    let wait = Wait::new("the entries of the audit log", SOON);
    loop {
        let logs: String = cluster.nodes().map(|node| node.output()).collect();
        let is_audited =
            |word| logs.lines().any(|it| it.contains("audit::change") && it.contains(word));
        if ["RevokeUser", "sweep"].into_iter().all(is_audited) {
            break;
        }
        wait.pause().await?;
    }
    let private = count_private(cluster.controllers[0].data())?
        + count_private(&scratch.path().join("objects"))?;
    ensure!(private >= 2, "the log and the archive have no keys");
    drop(cluster);
    scratch.done();
    Ok(())
}

/// Counts the files that name the user. Fails if others can read one.
fn count_private(path: &Path) -> Result<usize> {
    if path.is_dir() {
        return std::fs::read_dir(path)?.map(|entry| count_private(&entry?.path())).sum();
    }
    // A running node removes files.
    let (Ok(bytes), Ok(metadata)) = (std::fs::read(path), path.metadata()) else { return Ok(0) };
    let has_user = bytes.windows(5).any(|word| word == b"alice");
    let mode = metadata.permissions().mode() & 0o777;
    ensure!(!has_user || mode == 0o600, "{} has the mode {mode:o}", path.display());
    Ok(has_user.into())
}

#[tokio::test]
async fn reads_over_http_count_against_the_quota_of_their_user() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("security-http-quota")?;
    let files = SecurityFiles::new(&scratch)?;
    let mut node = secured(Ottla::new(&scratch, "ottla")?);
    node.start().await?;
    let commands = [
        "user create alice --new-password-file FILE",
        "topic create wide --partitions 1",
        "acl create --allow-principal alice --operation read,write --topic wide",
        "quota set --name user=alice consumer_byte_rate=1KiB",
    ];
    administer(&files, &node, &commands).await?;
    let request =
        topic::produce_request("wide", 0, topic::batch(&["v".repeat(500_000)], -1, None)?);
    connection_of_alice(&node).await?.call(9, &request).await?;

    let session = session_of_alice(&node).await?;
    let read = "/v1/records?topic=wide&from=start";
    ensure!(status(&node, read, &session).await? == 200);
    ensure!(status(&node, read, &session).await? == 429);
    ensure!(status(&node, "/v1/topics", &session).await? == 200);
    node.stop().await?;
    scratch.done();
    Ok(())
}

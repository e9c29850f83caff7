//! Both HTTP listeners of a node with security: TLS, logins, ACLs, quotas, the audit log and revocation.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::api_client::ApiClient;
use ottla_tests::ottla::Ottla;
use ottla_tests::security::{ADMIN, OidcProvider, PASSWORD, SecurityFiles};
use ottla_tests::wait::{SOON, Wait};
use serde_json::{Value, json};

use super::administration::{cluster_path, column};
use super::listeners::open_stream;

/// A secured node, with clients of its REST API over HTTPS.
struct SecuredNode {
    node: Ottla,
    files: SecurityFiles,
    admin: ApiClient,
    alice: ApiClient,
    /// The path of the cluster.
    base: String,
}

#[tokio::test]
async fn every_request_has_the_present_rights_of_its_credential() -> Result<()> {
    ottla_tests::isolate!(Light, "node");
    let scratch = Scratch::new("http-logins")?;
    let files = SecurityFiles::new(&scratch)?;
    let provider = OidcProvider::start(&scratch, Duration::from_secs(600)).await?;
    let mut node = provider.configure(files.secure(Ottla::new(&scratch, "ottla")?.with_http()?));
    node.start().await?;
    files.create_user(&node, "alice").await?;
    let rest = node.rest().over_tls(files.authority.trusted());
    let admin = rest.basic(ADMIN, PASSWORD);
    let base = cluster_path(&admin).await?;
    let secured = SecuredNode { admin, alice: rest.basic("alice", PASSWORD), base, node, files };

    secured.strangers_are_refused_and_audited().await?;
    secured.acls_decide().await?;
    let token = provider.login(&secured.files).await?.token;
    secured.tokens_and_certificates_name_users(&token).await?;
    secured.streams_end_with_their_credential().await?;
    secured.a_quota_refuses_only_its_user().await?;

    let mut node = secured.node;
    node.kill().await?;
    node.set_env("OTTLA__ADMIN__AUTHENTICATION", "false");
    node.start().await?;
    for api in [node.registry(), node.rest()] {
        api.get("/").await?.error(401)?;
        api.send("OPTIONS", "/", b"").await?.json(200)?;
    }
    scratch.done();
    Ok(())
}

fn acl(principal: &str, operation: &str) -> Value {
    json!({
        "resource_type": "TOPIC", "resource_name": "shop-", "pattern_type": "PREFIXED",
        "principal": principal, "host": "*", "operation": operation, "permission": "ALLOW",
    })
}

impl SecuredNode {
    async fn strangers_are_refused_and_audited(&self) -> Result<()> {
        for (name, api) in [("registry", self.node.registry()), ("rest", self.node.rest())] {
            let https = api.over_tls(self.files.authority.trusted());
            for client in [&api, &https] {
                let refused = client.get("/").await?;
                refused.error(401)?;
                ensure!(
                    refused
                        .header("www-authenticate")
                        .is_some_and(|text| text.starts_with("Basic"))
                );
                client.basic("alice", PASSWORD).get("/").await?.json(200)?;
            }
            https.get("/nothing").await?.error(401)?;
            https.get("/openapi.json").await?.json(200)?;
            https.basic("alice", "wrong").get("/").await?.error(401)?;
            let alice = https.basic("alice", PASSWORD);
            alice.header("host", "kafka.example.com").get("/").await?.json(200)?;
            alice.header("origin", "https://page.example").get("/").await?.error(403)?;
            let listener = format!("\"listener\":\"{name}\"");
            for reason in ["no_credential", "invalid_credential", "cross_site"] {
                self.node.until_logged(&["denied", &listener, reason]).await?;
            }
        }
        // The identity belongs to the request: a proxy shares its connections between users.
        let mut shared = self.admin.connect().await?;
        shared.send("GET", "/", b"").await?.json(200)?;
        shared.write(b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\n").await?;
        shared.reply().await?.error(401)?;

        let derivations = async || self.node.metric("ottla_authentications_total").await;
        let before = derivations().await?.context("no logins")?;
        for _ in 0..20 {
            self.alice.get("/").await?.json(200)?;
        }
        ensure!(derivations().await? <= Some(before + 1.0), "each request has derived a key");
        Ok(())
    }

    async fn acls_decide(&self) -> Result<()> {
        let Self { admin, alice, base, .. } = self;
        let topics = format!("{base}/topics");
        let acls = format!("{base}/acls");
        admin.post(&topics, &json!({"topic_name": "payroll"})).await?.json(201)?;
        let own = json!({"topic_name": "shop-orders"});
        alice.post(&topics, &own).await?.error(40301)?;
        alice.post(&acls, &acl("User:alice", "ALL")).await?.error(40301)?;
        alice.get(&acls).await?.error(40301)?;
        admin.post(&acls, &acl("alice", "ALL")).await?.error(400)?;
        admin.post(&acls, &acl("User:alice", "ANY")).await?.error(400)?;

        let created = admin.post(&acls, &acl("User:alice", "CREATE")).await?;
        created.json(201)?;
        let location = created.header("location").and_then(|url| url.strip_prefix(&admin.url()));
        let location = location.context("no location")?;
        ensure!(column(admin, location, "operation").await? == json!(["CREATE"]));
        alice.post(&topics, &own).await?.json(201)?;
        self.node
            .until_logged(&["CreateTopics", "User:alice", "ottla-rest", "shop-orders"])
            .await?;
        let users = ["User:alice", "User:service", "User:CN=bob"];
        let batch = json!({"data": users.map(|user| acl(user, "WRITE"))});
        admin.post(&format!("{acls}:batch"), &batch).await?.json(204)?;
        let matching =
            format!("{acls}?resource_name=shop-orders&pattern_type=MATCH&operation=WRITE");
        ensure!(column(admin, &matching, "host").await? == json!(["*", "*", "*"]));

        let rights = format!("{topics}?include_authorized_operations=true");
        let rights = column(alice, &rights, "authorized_operations").await?;
        ensure!(rights == json!([["WRITE", "CREATE", "DESCRIBE"]]), "{rights}");
        for path in
            ["topics/payroll", "topics/shop-orders/configs", "broker-configs", "consumer-groups/g"]
        {
            alice.get(&format!("{base}/{path}")).await?.error(40301).context(path)?;
        }
        ensure!(column(alice, &format!("{topics}/-/configs"), "name").await? == json!([]));
        alice.delete(&format!("{topics}/shop-orders")).await?.error(40301)?;

        admin.delete(&format!("{acls}?principal=User:alice")).await?.error(400)?;
        let deleted = admin.delete(location).await?.json(200)?;
        ensure!(deleted["data"].as_array().map(Vec::len) == Some(1), "{deleted}");
        alice.post(&topics, &json!({"topic_name": "shop-more"})).await?.error(40301).map(drop)
    }

    async fn tokens_and_certificates_name_users(&self, token: &str) -> Result<()> {
        let authority = &self.files.authority;
        let topics = format!("{}/topics", self.base);
        let bearer = self.admin.header("authorization", &format!("Bearer {token}"));
        let bob = self.node.rest().over_tls(authority.with(&authority.client("bob")));
        let wait = Wait::new("the keys of the issuer", SOON);
        while bearer.get("/").await?.status != 200 {
            wait.pause().await?;
        }
        for user in [&bearer, &bob] {
            ensure!(column(user, &topics, "topic_name").await? == json!(["shop-orders"]));
        }
        self.admin
            .header("authorization", &format!("Bearer {token}a"))
            .get("/")
            .await?
            .error(401)?;
        bob.basic("alice", "wrong").get("/").await?.error(401)?;
        self.files.ask(&self.node, "user revoke service").await?;
        bearer.get("/").await?.error(401).map(drop)
    }

    async fn streams_end_with_their_credential(&self) -> Result<()> {
        let Self { node, files, alice, .. } = self;
        let registry = node.registry().basic("alice", PASSWORD);
        files.replace("next", "another-horse")?;
        let change = format!("user alter alice --new-password-file {}", files.path("next"));
        for command in ["user revoke alice", &change] {
            registry.get("/").await?.json(200)?;
            let mut stream = open_stream(alice, "shop-orders").await?;
            files.ask(node, command).await?;
            let end = stream.until_closed().await?;
            ensure!(!end.contains("\"error_code\":200"), "{command}: {end}");
        }
        for client in [alice, &registry] {
            client.get("/").await?.error(401)?;
            client.basic("alice", "another-horse").get("/").await?.json(200)?;
        }
        Ok(())
    }

    async fn a_quota_refuses_only_its_user(&self) -> Result<()> {
        self.files
            .ask(&self.node, "quota set --name user=CN=bob request_percentage=0.0001")
            .await?;
        let authority = &self.files.authority;
        let wait = Wait::new("the quota", SOON);
        for api in [self.node.rest(), self.node.registry()] {
            let bob = api.over_tls(authority.with(&authority.client("bob")));
            let refused = loop {
                match bob.get("/").await? {
                    reply if reply.status == 200 => wait.pause().await?,
                    refused => break refused,
                }
            };
            refused.error(429)?;
            ensure!(refused.header("retry-after").context("no Retry-After")?.parse::<u64>()? > 0);
            api.basic(ADMIN, PASSWORD).get("/").await?.json(200)?;
        }
        Ok(())
    }
}

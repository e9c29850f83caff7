//! Clients land in a namespace by their listener, their user or their token, and use the same names as all others.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_model::SaslMechanism::ScramSha256;
use ottla_tests::driver::{Client, Read, Write};
use ottla_tests::java_members::JavaMembers;
use ottla_tests::ottla::Ottla;
use ottla_tests::security::{ADMIN, Login, OidcProvider, PASSWORD, SecurityFiles};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, share, topic};
use rdkafka::producer::Producer;
use serde_json::json;

use super::members::{PROTOCOLS, ReadingGroup};
use super::{Team, TeamNode};
use crate::links::traffic::{self, numbered};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn librdkafka_has_equal_topics_groups_and_transactions_at_each_listener() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("namespaces-listeners")?;
    let node = TeamNode::with_quick_groups(&scratch).await?;
    let teams = node.teams();
    let mut cluster_ids = BTreeSet::new();
    let mut producers = Vec::new();
    // All transactions are open at once, under one id.
    for team in &teams {
        cluster_ids.insert(team.cluster_id().await?);
        topic::create(&team.bootstrap, "orders", 1).await?;
        topic::create(&team.bootstrap, &format!("orders-{}", team.name), 1).await?;
        let producer = traffic::transactional(&team.bootstrap)?;
        producer.begin_transaction()?;
        traffic::send(&producer, "orders", 0, &numbered(team.name, 0..team.name.len()))?;
        producers.push(producer);
    }
    assert_eq!(cluster_ids.len(), teams.len());
    for producer in producers {
        producer.commit_transaction(SOON)?;
    }
    let [default, red, blue] = &teams;
    tokio::try_join!(read_own(default), read_own(red), read_own(blue))?;
    for team in &teams {
        traffic::commit(&team.bootstrap, "orders", team.name.len() as i64)?;
    }
    for team in &teams {
        assert_eq!(traffic::committed(&team.bootstrap, "orders")?, Some(team.name.len() as i64));
        assert_eq!(traffic::topics(&team.bootstrap)?, ["orders", &format!("orders-{}", team.name)]);
    }
    scratch.done();
    Ok(())
}

/// A pattern that every stored name would match finds only the team's own records.
async fn read_own(team: &Team) -> Result<()> {
    let wanted = numbered(team.name, 0..team.name.len());
    for protocol in PROTOCOLS {
        let group = ReadingGroup::new(&team.bootstrap, protocol);
        assert_eq!(group.read("^.*orders.*", wanted.len()).await?, wanted, "{protocol}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn java_has_equal_patterns_and_share_groups_at_each_listener() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java");
    let scratch = Scratch::new("namespaces-java")?;
    let node = TeamNode::with_quick_groups(&scratch).await?;
    let teams = node.teams();
    for team in &teams {
        topic::create(&team.bootstrap, "orders", 1).await?;
        share::configure(&team.bootstrap, "workers", &[]).await?;
        traffic::write(&team.bootstrap, "orders", 0, &numbered(team.name, 0..team.name.len()))?;
    }
    let [_, red, blue] = &teams;
    tokio::try_join!(read_with_java(red), read_with_java(blue))?;
    scratch.done();
    Ok(())
}

async fn read_with_java(team: &Team) -> Result<()> {
    let scratch = Scratch::new(&format!("namespaces-java-{}", team.name))?;
    let count = team.name.len();
    let log = scratch.path().join("worker.log");
    let mut worker = Client::Java.share(&team.bootstrap, "orders", "workers", "a", &log)?;
    let mut members = JavaMembers::new(&scratch, &team.bootstrap, "^.*orders", "billing");
    members.start("consumer")?;
    members.until(|reads| reads.committed >= count as u64).await?;
    members.stop_all().await?;
    assert_eq!(members.reads()?.committed, count as u64);
    let wait = Wait::new("the deliveries of a share group", SOON);
    while worker.output().matches("delivered ").count() < count {
        worker.check_running()?;
        wait.pause().await?;
    }
    assert_eq!(worker.output().matches("delivered ").count(), count);
    scratch.done();
    Ok(())
}

/// A node with TLS, logins and ACLs. The claim `client_id` of its tokens names the namespace `service`.
struct SecuredTeams {
    files: SecurityFiles,
    provider: OidcProvider,
    node: Ottla,
}

impl SecuredTeams {
    async fn start(scratch: &Scratch) -> Result<Self> {
        let files = SecurityFiles::new(scratch)?;
        let provider = OidcProvider::start(scratch, Duration::from_secs(3_600)).await?;
        let mut node = provider
            .configure(files.secure(Ottla::new(scratch, "ottla")?.with_http()?))
            .env("OTTLA__OAUTH__NAMESPACE_CLAIM", "client_id")
            .env("OTTLA__KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "0ms")
            .env("OTTLA_USER", ADMIN)
            .env("OTTLA_PASSWORD", PASSWORD)
            .env("OTTLA_TLS_CA", &files.path("ca.crt"));
        node.start().await?;
        for namespace in ["red", OidcProvider::CLIENT] {
            node.ask(&format!("namespace create {namespace}")).await?;
        }
        Ok(Self { files, provider, node })
    }

    /// Runs a command at the Kafka port.
    async fn run_as(&self, user: &str, command: &str) -> Result<String> {
        let ca = self.files.path("ca.crt");
        let password = self.files.path("password");
        let login = format!("--tls-ca {ca} --user {user} --password-file {password}");
        self.node.ask_as_client(&format!("{command} {login}")).await
    }

    fn user_creation(&self, user: &str) -> String {
        format!("user create {user} --new-password-file {}", self.files.path("password"))
    }

    /// Writes records of a seed to `orders`, and finds only those there.
    async fn write_and_read(&self, client: Client, login: &Login, seed: u64) -> Result<()> {
        let bootstrap = &self.node.bootstrap();
        let file = login.file(client)?;
        let write = Write {
            bootstrap,
            topic: "orders",
            partitions: 1,
            count: 20,
            seed,
            codec: "none",
            idempotent: true,
            pause: Duration::ZERO,
        };
        client.produce_with(&write, &["--login", &file]).await?;
        let read = Read { bootstrap, topic: "orders", partitions: 1, count: write.count };
        let report = client.read("group", &read, &["--group", "billing", "--login", &file]).await?;
        ensure!(report == write.report(), "{} has read {report:?}", login.user);
        Ok(())
    }
}

fn grant_all(user: &str) -> String {
    format!(
        "acl create --allow-principal User:{user} --operation all --topic * --group * --cluster"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_and_a_token_land_in_their_namespaces_on_every_port() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "node");
    let scratch = Scratch::new("namespaces-logins")?;
    let teams = SecuredTeams::start(&scratch).await?;
    for command in [
        format!("{} --namespace red", teams.user_creation("ada")),
        format!("{} --namespace red", grant_all("ada")),
        format!("{} --namespace service", grant_all(OidcProvider::CLIENT)),
        "topic create orders".to_owned(),
        "topic create orders --namespace service".to_owned(),
        "topic create secret".to_owned(),
    ] {
        teams.run_as(ADMIN, &command).await?;
    }
    teams.run_as("ada", "topic create orders").await?;
    let token = teams.provider.login(&teams.files).await?;
    let of_ada = teams.files.login("ada", ScramSha256);
    let of_admin = teams.files.login(ADMIN, ScramSha256);
    tokio::try_join!(
        teams.write_and_read(Client::Java, &of_ada, 1),
        teams.write_and_read(Client::Rdkafka, &token, 2),
        teams.write_and_read(Client::Rdkafka, &of_admin, 3),
    )?;

    let rest = teams.node.rest().over_tls(teams.files.authority.trusted());
    let bearer = rest.header("authorization", &format!("Bearer {}", token.token));
    for (seed, user) in
        (1..).zip([rest.basic("ada", PASSWORD), bearer, rest.basic(ADMIN, PASSWORD)])
    {
        let path = "/topics/orders/partitions/0/records?offset=1&count=1&format=string";
        let page = user.get(path).await?.json(200)?;
        ensure!(page.to_string().contains(&format!("\"k{seed}-1\"")), "{page}");
    }
    assert_eq!(rest.basic("ada", PASSWORD).get("/topics").await?.json(200)?, json!(["orders"]));
    an_administrator_manages_only_its_namespace(&teams).await?;
    scratch.done();
    Ok(())
}

async fn an_administrator_manages_only_its_namespace(teams: &SecuredTeams) -> Result<()> {
    teams.run_as("ada", &teams.user_creation("bob")).await?;
    teams.run_as("ada", "topic create invoices").await?;
    teams
        .run_as("ada", "acl create --allow-principal bob --operation read --topic invoices")
        .await?;
    let listed = teams.run_as("bob", "topic list").await?;
    ensure!(listed.contains("invoices") && !listed.contains("orders"), "{listed}");
    for list in ["topic list", "user list", "acl list", "group list"] {
        let listed = teams.run_as("ada", list).await?;
        let foreign = ["secret", ADMIN, OidcProvider::CLIENT, "~"];
        ensure!(!foreign.iter().any(|name| listed.contains(name)), "{list}: {listed}");
        let listed = teams.run_as(ADMIN, list).await?;
        ensure!(!["ada", "bob", "invoices"].iter().any(|name| listed.contains(name)), "{listed}");
    }
    for refused in [
        "topic delete secret --yes",
        "topic list --namespace default",
        "topic list --namespace service",
        &teams.user_creation(ADMIN),
        "user delete admin --yes",
    ] {
        teams.run_as("ada", refused).await.err().with_context(|| format!("ada may {refused}"))?;
    }
    let ada =
        teams.node.admin_api().over_tls(teams.files.authority.trusted()).basic("ada", PASSWORD);
    assert_eq!(ada.post("/v1/namespace", &json!({"name": "more"})).await?.status, 403);
    assert_eq!(ada.delete("/v1/namespace?name=service").await?.status, 403);
    for of_cluster in ["/v1/cuts", "/v1/links", "/v1/diagnostics"] {
        assert_eq!(ada.get(of_cluster).await?.status, 403, "{of_cluster}");
    }
    ensure!(teams.run_as(ADMIN, "topic list").await?.contains("secret"));
    Ok(())
}

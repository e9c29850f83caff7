//! The limits of a namespace over HTTP, in the security tables, and across a change of leader.

use anyhow::{Context, Result, ensure};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{
    CreateDelegationTokenRequest, CreatePartitionsRequest, CreateTopicsRequest,
    SaslAuthenticateRequest, SaslHandshakeRequest,
};
use ottla_tests::api_client::{ApiClient, ApiReply};
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, topic_name, version};
use ottla_tests::security::{ADMIN, PASSWORD, SecurityFiles};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, share, topic};
use serde_json::json;

use super::TeamNode;

const ORDERS_OF_RED: &str = "/namespaces/red/topics/orders";
const ORDERS_OF_BLUE: &str = "/namespaces/blue/topics/orders";

async fn produce(rest: &ApiClient, topic_path: &str) -> Result<ApiReply> {
    let rest = rest.header("content-type", "application/vnd.kafka.json.v2+json");
    rest.post(topic_path, &json!({"records": [{"value": "x".repeat(50_000)}]})).await
}

/// Repeats a request until its response has this status and text.
async fn until_reply(
    request: impl AsyncFn() -> Result<ApiReply>,
    status: u16,
    text: &str,
) -> Result<ApiReply> {
    let wait = Wait::new("a response", SOON);
    loop {
        let reply = request().await?;
        if reply.status == status && reply.text().contains(text) {
            return Ok(reply);
        }
        let found = || format!("{status} {text}, not {} {:.300}", reply.status, reply.text());
        wait.pause().await.with_context(found)?;
    }
}

fn check_refusal<T>(result: Result<T>, limit: &str) -> Result<()> {
    let error = result.err().with_context(|| format!("{limit} is exceeded"))?;
    let text = format!("{error:#}");
    ensure!(text.contains(&format!("namespace red is at its limit {limit}:")), "{text}");
    Ok(())
}

#[tokio::test]
async fn connections_of_kafka_rest_and_the_registry_count_together() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-http-connections")?;
    let teams = TeamNode::start(Ottla::new(&scratch, "ottla")?).await?;
    teams.node.ask("namespace alter red --set connections=1").await?;
    let registry = teams.node.registry();
    let mut held = teams.node.rest().connect().await?;
    for _ in 0..2 {
        held.send("GET", "/namespaces/red/topics", b"").await?.json(200)?;
    }
    let subjects = async || registry.get("/namespaces/red/subjects").await;
    let refused = until_reply(&subjects, 429, "red is at its limit connections=1").await?;
    assert_eq!(refused.header("connection"), Some("close"));
    ensure!(RawClient::connect(&teams.red).await?.brokers().await.is_err());

    held.send("GET", "/namespaces/blue/topics", b"").await?.json(200)?;
    let mut second = registry.connect().await?;
    second.send("GET", "/namespaces/red/subjects", b"").await?.json(200)?;
    subjects().await?.error(429)?;
    drop(second);
    until_reply(&subjects, 200, "[]").await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn http_is_refused_by_name_at_the_rates_and_the_stored_bytes() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-http-bytes")?;
    let teams = TeamNode::start(Ottla::new(&scratch, "ottla")?).await?;
    let rest = teams.node.rest();
    topic::create(&teams.red, "orders", 1).await?;
    topic::create(&teams.blue, "orders", 1).await?;
    let write = async || produce(&rest, ORDERS_OF_RED).await;
    write().await?.json(200)?;
    teams.node.ask("namespace alter red --set stored.bytes=1KB").await?;
    until_reply(&write, 400, "red is at its limit stored.bytes=1000").await?;

    let rates = "--set produce.bytes.per.second=2KB --set fetch.bytes.per.second=2KB";
    teams.node.ask(&format!("namespace alter red --set stored.bytes=1GB {rates}")).await?;
    let refused = until_reply(&write, 429, "its limit produce.bytes.per.second=2000").await?;
    ensure!(refused.header("retry-after").is_some());
    let page = "/partitions/0/records?offset=0&count=1&format=string";
    let read = async || rest.get(&format!("{ORDERS_OF_RED}{page}")).await;
    until_reply(&read, 429, "its limit fetch.bytes.per.second=2000").await?;

    let stored = produce(&rest, ORDERS_OF_BLUE).await?.json(200)?;
    assert_eq!(stored["offsets"][0]["offset"], 0);
    rest.get(&format!("{ORDERS_OF_BLUE}{page}")).await?.json(200)?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn each_security_table_refuses_only_new_entries_of_the_full_namespace() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-security")?;
    let password = SecurityFiles::new(&scratch)?.path("password");
    let teams = TeamNode::with_acls(&scratch).await?;
    let ask = async |command: &str| teams.node.ask_as_client(command).await;
    for namespace in ["red", "blue"] {
        let rights = "--allow-principal ANONYMOUS --operation all --group *";
        ask(&format!("acl create {rights} --namespace {namespace}")).await?;
        ask(&format!("topic create orders --namespace {namespace}")).await?;
    }
    let user_creation = format!("user create NAME --new-password-file {password}");
    for (limit, command) in [
        ("credentials=2", user_creation.as_str()),
        ("acls=2", "acl create --allow-principal NAME --operation read --topic orders"),
        ("quotas=1", "quota set --name user=NAME producer_byte_rate=100000"),
    ] {
        teams.node.ask(&format!("namespace alter red --set {limit}")).await?;
        let add = async |name, namespace| {
            let command = command.replace("NAME", name);
            ask(&format!("{command} --namespace {namespace}")).await
        };
        add("first", "red").await?;
        check_refusal(add("second", "red").await, limit)?;
        add("second", "blue").await?;
    }
    ask("quota set --name user=first producer_byte_rate=200000 --namespace red").await?;
    teams.node.ask("namespace alter red --set aliases=1 --set group.configs=1").await?;
    teams.node.ask("alias create first orders --namespace red").await?;
    check_refusal(teams.node.ask("alias create second orders --namespace red").await, "aliases=1")?;
    teams.node.ask("alias create second orders --namespace blue").await?;
    share::configure(&teams.red, "first", &[]).await?;
    check_refusal(share::configure(&teams.red, "second", &[]).await, "group.configs=1")?;
    share::configure(&teams.red, "first", &[("share.isolation.level", "read_committed")]).await?;
    share::configure(&teams.blue, "second", &[]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_validation_counts_the_partitions_of_its_whole_request() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-validation")?;
    let teams = TeamNode::start(Ottla::new(&scratch, "ottla")?).await?;
    teams.node.ask("namespace alter red --set partitions=5").await?;
    topic::create(&teams.red, "orders", 2).await?;
    topic::create(&teams.blue, "orders", 9).await?;
    let refused = ResponseError::PolicyViolation.code();
    let mut client = RawClient::connect(&teams.red).await?;
    let topics = ["first", "second"].map(|name| {
        let topic = CreatableTopic::default().with_name(topic_name(name));
        topic.with_num_partitions(2).with_replication_factor(-1)
    });
    let request =
        CreateTopicsRequest::default().with_topics(topics.into()).with_validate_only(true);
    let results = client.call(version::CREATE_TOPICS, &request).await?.topics;
    assert_eq!([results[0].error_code, results[1].error_code], [0, refused]);
    let message = results[1].error_message.as_deref().unwrap_or_default();
    ensure!(message.contains("namespace red is at its limit partitions=5"), "{message}");
    for (count, expected) in [(5, 0), (6, refused)] {
        let topic = CreatePartitionsTopic::default().with_name(topic_name("orders"));
        let topics = vec![topic.with_count(count).with_assignments(None)];
        let request =
            CreatePartitionsRequest::default().with_topics(topics).with_validate_only(true);
        assert_eq!(client.call(3, &request).await?.results[0].error_code, expected);
    }
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_login_of_a_super_user_is_taken_and_only_an_operator_learns_by_whom() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-logins")?;
    let password = SecurityFiles::new(&scratch)?.path("password");
    let mut node = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_PLAINTEXT")
        .with_acls()
        .env("OTTLA__SECURITY__SUPER_USERS", "User:ops")
        .env("OTTLA_USER", ADMIN)
        .env("OTTLA_PASSWORD", PASSWORD);
    node.start().await?;
    let creation = |user| format!("user create {user} --new-password-file {password}");
    node.ask("namespace create red").await?;
    node.ask(&format!("{} --namespace red", creation("ada"))).await?;
    node.ask("acl create --allow-principal ada --operation all --cluster --namespace red").await?;
    let by_ada = format!("{} --user ada --password-file {password}", creation("ops"));
    let refusal = node.ask_as_client(&by_ada).await.err().context("ada has taken ops")?;
    let refusal = format!("{refusal:#}");
    ensure!(refusal.contains("the name is not available: choose another one"), "{refusal}");
    let refusal = node.ask(&creation("ada")).await.err().context("a second ada")?;
    ensure!(format!("{refusal:#}").contains("a user of namespace red has it"), "{refusal:#}");
    node.ask(&creation("ops")).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn delegation_tokens_count_for_the_namespace_of_their_owner() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-tokens")?;
    let password = SecurityFiles::new(&scratch)?.path("password");
    let mut node = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_PLAINTEXT")
        .env("OTTLA__SECURITY__BOOTSTRAP_USER", ADMIN)
        .env("OTTLA__SECURITY__BOOTSTRAP_PASSWORD", PASSWORD)
        .env("OTTLA_USER", ADMIN)
        .env("OTTLA_PASSWORD", PASSWORD);
    node.start().await?;
    node.ask("namespace create red --limit tokens=1").await?;
    node.ask(&format!("user create ada --new-password-file {password} --namespace red")).await?;
    let refused = ResponseError::PolicyViolation.code();
    for (user, expected) in [("ada", 0), ("ada", refused), (ADMIN, 0)] {
        let mut client = RawClient::connect(&node.bootstrap()).await?;
        client.call(1, &SaslHandshakeRequest::default().with_mechanism("PLAIN".into())).await?;
        let plain = format!("\0{user}\0{PASSWORD}");
        let login = SaslAuthenticateRequest::default().with_auth_bytes(plain.into());
        ensure!(client.call(2, &login).await?.error_code == 0, "{user} cannot log in");
        let creation = CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1);
        assert_eq!(client.call(2, &creation).await?.error_code, expected, "{user}");
    }
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_new_leader_keeps_the_limits_and_learns_their_use() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("limits-leader")?;
    let mut cluster = Cluster::new(&scratch, 3, &["a", "b"], None)?.with_http()?;
    cluster.start().await?;
    cluster.ask("namespace create red --limit partitions=3 --limit stored.bytes=1KB").await?;
    cluster.ask("topic create orders --partitions 2 --namespace red").await?;
    let first = cluster.brokers[0].rest();
    let second = cluster.brokers[1].rest();
    let write = async || produce(&second, ORDERS_OF_RED).await;
    until_reply(&write, 400, "stored.bytes=1000").await?;
    let mut held = first.connect().await?;
    held.send("GET", "/namespaces/red/topics", b"").await?.json(200)?;

    cluster.kill_leader().await?;
    cluster.leader().await?;
    let more = "topic create more --namespace red --partitions";
    check_refusal(cluster.ask(&format!("{more} 2")).await, "partitions=3")?;
    cluster.ask(&format!("{more} 1")).await?;
    ensure!(write().await?.text().contains("stored.bytes=1000"));
    // Only the new leader can report that the records are gone, and that the connection has closed.
    cluster.ask("topic delete orders --namespace red --yes").await?;
    until_reply(async || produce(&second, "/namespaces/red/topics/more").await, 200, "").await?;
    cluster.ask("namespace alter red --set connections=1").await?;
    let topics = async || second.get("/namespaces/red/topics").await;
    until_reply(&topics, 429, "connections=1").await?;
    drop(held);
    until_reply(&topics, 200, "more").await?;
    scratch.done();
    Ok(())
}

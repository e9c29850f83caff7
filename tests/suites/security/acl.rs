//! ACLs outlast a crash, and the audit log records their changes and their denials.

use anyhow::{Result, ensure};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{CreateAclsRequest, MetadataRequest};
use ottla_model::{AclOperation, AclPermission, PatternType, ResourceType};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, topic_name, version};
use serde_json::{Value, json};

/// Kafka's TOPIC_AUTHORIZATION_FAILED.
const DENIED: i16 = 29;
/// More lines than the limit of a call site.
const CHANGES: usize = 50;
/// More than the lines of one principal in a period.
const FLOOD: usize = 1_500;

/// Denies the topics with a prefix to everybody.
fn deny(prefix: String) -> AclCreation {
    AclCreation::default()
        .with_resource_type(ResourceType::Topic.code())
        .with_resource_pattern_type(PatternType::Prefixed.code())
        .with_resource_name(prefix.into())
        .with_principal("User:*".into())
        .with_host("::ffff:127.0.0.1".into())
        .with_operation(AclOperation::All.code())
        .with_permission_type(AclPermission::Deny.code())
}

async fn create(client: &mut RawClient, acls: Vec<AclCreation>) -> Result<()> {
    let response = client.call(3, &CreateAclsRequest::default().with_creations(acls)).await?;
    ensure!(response.results.iter().all(|result| result.error_code == 0), "{response:?}");
    Ok(())
}

async fn expect_denied(client: &mut RawClient, names: impl Iterator<Item = String>) -> Result<()> {
    let topic = |name: String| MetadataRequestTopic::default().with_name(Some(topic_name(&name)));
    let request = MetadataRequest::default().with_topics(Some(names.map(topic).collect()));
    let topics = client.call(version::METADATA, &request).await?.topics;
    ensure!(!topics.is_empty() && topics.iter().all(|it| it.error_code == DENIED), "{topics:?}");
    Ok(())
}

#[tokio::test]
async fn acls_outlast_a_crash_and_a_flood_of_denials_hides_no_change() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("security-acl")?;
    let mut ottla = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__SECURITY__AUTHORIZATION", "true")
        .env("OTTLA__SECURITY__ALLOW_EVERYONE_IF_NO_ACL_FOUND", "true")
        .env("OTTLA__LOG__FILTER", "error");
    ottla.start().await?;
    let hostile = "secret\n{\"event\":\"change\"}\u{1b}[2J";
    create(&mut RawClient::connect(&ottla.bootstrap()).await?, vec![deny("secret".into())]).await?;
    ottla.until_logged(&["CreateAcls"]).await?;
    ottla.kill().await?;
    ottla.start().await?;

    let mut client = RawClient::connect(&ottla.bootstrap()).await?;
    expect_denied(&mut client, [hostile.to_owned()].into_iter()).await?;
    expect_denied(&mut client, (0..FLOOD).map(|at| format!("secret-{at}"))).await?;
    create(&mut client, (1..CHANGES).map(|at| deny(format!("other-{at}"))).collect()).await?;
    ottla.until_logged(&["CreateAcls", &format!("other-{}", CHANGES - 1)]).await?;
    let denials = ottla.metric("ottla_authorization_denials_total").await?;
    ensure!(denials >= Some((FLOOD + 1) as f64), "{denials:?}");

    let output = ottla.output();
    let lines = output.lines().filter(|line| line.contains("ottla::audit"));
    let lines: Vec<Value> = lines.map(serde_json::from_str).collect::<Result<_, _>>()?;
    let of = |event: &str| lines.iter().filter(|line| line["event"] == event).collect::<Vec<_>>();
    let (changes, denied) = (of("change"), of("denied"));
    ensure!(changes.len() == CHANGES, "{changes:?}");
    let values = |line: &Value, keys: [&str; 4]| json!(keys.map(|key| &line[key]));
    let change = values(changes[0], ["principal", "resource", "permission", "outcome"]);
    ensure!(change == json!(["User:ANONYMOUS", "secret", "DENY", "ok"]), "{}", changes[0]);
    let denial = values(denied[0], ["request", "operation", "resource", "reason"]);
    ensure!(denial == json!(["Metadata", "DESCRIBE", hostile, "denied_by_acl"]), "{}", denied[0]);
    let is_limit_shown = denied.len() > FLOOD || !of("denial_limit_reached").is_empty();
    ensure!(denied.len() > CHANGES && is_limit_shown, "{} denials", denied.len());
    scratch.done();
    Ok(())
}

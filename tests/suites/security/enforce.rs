//! A node audits every administrative change, and denies the same requests to a client without rights.

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::StrBytes;
use ottla_tests::member::coordinator;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::{Scratch, topic};
use serde_json::{Value, json};

const SUPER_USERS: &str = "OTTLA__SECURITY__SUPER_USERS";
/// A config of Kafka's that brokers refuse.
const SECRET: (&str, &str) = ("listener.name.x.ssl.unlock", "open-sesame");

fn text<T: From<StrBytes>>(text: &'static str) -> T {
    StrBytes::from_static_str(text).into()
}

/// Adds an element to a list, and returns it.
fn add<T: Default>(list: &mut Vec<T>) -> &mut T {
    let at = list.len();
    list.push(T::default());
    &mut list[at]
}

/// Sets a config of a resource. Returns the error code.
async fn set_config(
    client: &mut RawClient,
    (kind, name): (i8, &'static str),
    (config, value): (&'static str, &'static str),
) -> Result<i16> {
    let mut request = IncrementalAlterConfigsRequest::default();
    let resource = add(&mut request.resources);
    (resource.resource_type, resource.resource_name) = (kind, text(name));
    let edit = add(&mut resource.configs);
    (edit.name, edit.value) = (text(config), Some(text(value)));
    Ok(client.call(1, &request).await?.responses[0].error_code)
}

/// Changes the topic `t`, the group `g` and the cluster. Returns the error codes.
async fn change_everything(client: &mut RawClient) -> Result<Vec<i16>> {
    let mut codes = vec![
        set_config(client, (2, "t"), ("retention.ms", "86400000")).await?,
        set_config(client, (4, ""), ("log.retention.ms", "-1")).await?,
        topic::delete_records(client, "t", 0).await?.1,
    ];
    let mut grow = CreatePartitionsRequest::default();
    let grown = add(&mut grow.topics);
    (grown.name, grown.count, grown.assignments) = (text("t"), 2, None);
    codes.push(client.call(3, &grow).await?.results[0].error_code);

    let mut reassign = AlterPartitionReassignmentsRequest::default();
    let moved = add(&mut reassign.topics);
    moved.name = text("t");
    add(&mut moved.partitions).replicas = Some(vec![BrokerId(1)]);
    codes.push(client.call(0, &reassign).await?.responses[0].partitions[0].error_code);

    let mut commit = OffsetCommitRequest::default().with_group_id(text("g"));
    let committed = add(&mut commit.topics);
    committed.name = text("t");
    (0..2).for_each(|index| add(&mut committed.partitions).partition_index = index);
    codes.push(client.call(8, &commit).await?.topics[0].partitions[0].error_code);
    let mut forget = OffsetDeleteRequest::default().with_group_id(text("g"));
    let forgotten = add(&mut forget.topics);
    forgotten.name = text("t");
    add(&mut forgotten.partitions);
    codes.push(client.call(0, &forget).await?.error_code);
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![text("g")]);
    codes.push(client.call(2, &delete).await?.results[0].error_code);

    codes.push(client.call(2, &UpdateFeaturesRequest::default()).await?.error_code);
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![text("t")]);
    codes.push(client.call(5, &delete).await?.responses[0].error_code);
    Ok(codes)
}

/// The audit lines of changes.
fn changes(server: &Ottla) -> Vec<Value> {
    let output = server.output();
    let lines = output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter(|line| line["event"] == "change").collect()
}

#[tokio::test]
async fn changes_are_audited_and_need_their_rights() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("security-enforce")?;
    let mut server = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__SECURITY__AUTHORIZATION", "true")
        .env(SUPER_USERS, "User:ANONYMOUS");
    server.start().await?;
    topic::create(&server.bootstrap(), "t", 1).await?;
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    coordinator(&mut client, "g").await?;
    ensure!(set_config(&mut client, (4, ""), SECRET).await? != 0, "a secret was stored");
    let codes = change_everything(&mut client).await?;
    ensure!(codes.iter().all(|code| *code == 0), "{codes:?}");
    server.until_logged(&["\"DeleteTopics\""]).await?;
    let expected = json!([
        {"action": "CreateTopics", "resource": "t", "configs": {"retention.ms": "-1"}},
        {"resource": "t", "before": {"retention.ms": "-1"}, "after": {"retention.ms": "86400000"}},
        {"broker": "all", "before": {"log.retention.ms": null}, "after": {"log.retention.ms": "-1"}},
        {"action": "DeleteRecords", "resource": "t", "offsets": "0:0"},
        {"action": "CreatePartitions", "resource": "t", "before": "1", "after": "2"},
        {"action": "AlterPartitionReassignments", "resource": "t"},
        {"action": "OffsetCommit", "resource": "g", "offsets": {"t": "0:0,1:0"}},
        {"action": "OffsetDelete", "resource": "g", "partitions": {"t": "0"}},
        {"action": "DeleteGroups", "resource": "g"},
        {"action": "UpdateFeatures", "resource_type": "CLUSTER"},
        {"action": "DeleteTopics", "resource": "t"},
    ]);
    let (expected, lines) = (expected.as_array().context("a list")?, changes(&server));
    ensure!(lines.len() == expected.len(), "{lines:?}");
    for (line, expected) in lines.iter().zip(expected) {
        let mut fields = expected.as_object().context("an object")?.iter();
        ensure!(fields.all(|(key, value)| line[key] == *value), "{line} lacks {expected}");
        ensure!(line["principal"] == "User:ANONYMOUS" && line["outcome"] == "ok", "{line}");
    }
    ensure!(!server.output().contains(SECRET.1), "the log has a secret");

    topic::create(&server.bootstrap(), "t", 1).await?;
    drop(client);
    server.stop().await?;
    server.set_env(SUPER_USERS, "User:admin");
    server.start().await?;
    let codes = change_everything(&mut RawClient::connect(&server.bootstrap()).await?).await?;
    ensure!(codes == [29, 31, 29, 29, 31, 30, 30, 30, 31, 29], "{codes:?}");
    server.until_logged(&["\"denied\"", "\"DeleteTopics\""]).await?;
    ensure!(changes(&server).len() == expected.len() + 1, "a denied request is a change");
    Ok(())
}

//! A data set of `tests/fixtures/releases`, and its comparison with what a server answers.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context, Result, ensure};
use bytes::{Buf, Bytes};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    DescribeConfigsRequest, DescribeGroupsRequest, GroupId, InitProducerIdRequest, MetadataRequest,
    OffsetFetchRequest, OffsetFetchResponse,
};
use kafka_protocol::protocol::StrBytes;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::topic::{self, ProducerSequence};
use ottla_tests::versitygw::{BUCKET, Versitygw};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, process, root};
use serde_json::{Value, json};
use tokio::process::Command;

/// Everything that was acknowledged: the content of `expected.json`.
pub struct DataSet(Value);

/// Writes a batch to partition 0; returns the error code and the base offset.
pub async fn produce(server: &Ottla, topic: &str, batch: Bytes) -> Result<(i16, i64)> {
    topic::produce_one(&server.bootstrap(), &topic::produce_request(topic, 0, batch)).await
}

/// A server that has the archive of this name as its data directory, and is not started.
pub async fn unpack_archive(scratch: &Scratch, name: &str) -> Result<Ottla> {
    // Its groups must not expire, however old it is.
    let server = Ottla::new(scratch, "ottla")?.env("OTTLA__KAFKA__OFFSETS_RETENTION", "3650d");
    fs::create_dir_all(server.data())?;
    let packed = root().join(format!("tests/fixtures/releases/{name}.tar.gz"));
    let mut tar = Command::new("tar");
    // The files get the present time: the age of an object is that of its file.
    tar.arg("-xzmf").arg(packed).arg("-C").arg(server.data());
    process::run(tar, SOON).await?;
    Ok(server)
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

impl DataSet {
    /// Returns it with a server that has it as its data directory, and is not started.
    pub async fn unpack(scratch: &Scratch, release: &str, ending: &str) -> Result<(Self, Ottla)> {
        let server = unpack_archive(scratch, &format!("{release}-{ending}")).await?;
        let expected = fs::read(server.data().join("expected.json"))?;
        Ok((Self(serde_json::from_slice(&expected)?), server))
    }

    /// Moves the objects into the bucket. Versitygw serves the files of its folder.
    pub fn move_to_s3(scratch: &Scratch, server: Ottla, s3: &Versitygw) -> Result<Ottla> {
        let prefix = scratch.path().join("s3").join(BUCKET).join("records");
        fs::rename(server.data().join("objects"), prefix)?;
        Ok(server.on_s3(s3))
    }

    /// Compares cluster id, topics, configs, records and groups.
    pub async fn check(&self, server: &Ottla) -> Result<()> {
        self.compare(server, |group| usize::from(group.starts_with("members-"))).await
    }

    /// The same after a restore, which removes the members of all groups.
    pub async fn check_restored(&self, server: &Ottla) -> Result<()> {
        self.compare(server, |_| 0).await
    }

    async fn compare(&self, server: &Ottla, members: fn(&str) -> usize) -> Result<()> {
        let mut client = RawClient::connect(&server.bootstrap()).await?;
        let all = MetadataRequest::default().with_topics(None);
        let metadata = client.call(version::METADATA, &all).await?;
        ensure!(metadata.cluster_id.as_deref() == self.0["cluster"].as_str(), "{metadata:?}");
        let topics = metadata.topics.iter().filter(|topic| !topic.is_internal);
        let found: BTreeMap<_, _> = topics
            .filter_map(|one| Some((one.name.as_ref()?.as_str(), one.partitions.len())))
            .collect();
        let expected: BTreeMap<_, _> = entries(&self.0["topics"])
            .map(|(name, topic)| (name.as_str(), items(&topic["partitions"]).count()))
            .collect();
        ensure!(found == expected && !found.is_empty(), "{found:?} instead of {expected:?}");
        for (name, topic) in entries(&self.0["topics"]) {
            check_configs(&mut client, name, &topic["configs"]).await?;
            for (partition, expected) in (0..).zip(items(&topic["partitions"])) {
                let content = topic::read(&server.bootstrap(), name, partition).await?;
                let mut records = (0..).zip(&content.records);
                ensure!(records.all(|(offset, record)| record.0 == offset), "{content:?}");
                let records = timestamps(&content.bytes).into_iter().zip(&content.records);
                let found = records.map(|(time, (_, _, value))| json!([time, value]));
                let found = Value::Array(found.collect());
                ensure!(found == *expected, "{name}-{partition}: {found} instead of {expected}");
            }
        }
        for (group, offsets) in entries(&self.0["groups"]) {
            check_group(&mut client, group, offsets, members(group)).await?;
        }
        Ok(())
    }

    /// Each producer repeats its last batch, skips a sequence, and writes its next batch.
    pub async fn continue_producers(&mut self, server: &Ottla) -> Result<()> {
        const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;
        let mut client = RawClient::connect(&server.bootstrap()).await?;
        let request = InitProducerIdRequest::default().with_transactional_id(None);
        let new_id = client.call(version::INIT_PRODUCER_ID, &request).await?.producer_id.0;
        for producer in items(&self.0["producers"].clone()) {
            let number = |name: &str| producer[name].as_i64().context("a producer is incomplete");
            let topic = producer["topic"].as_str().context("a producer has no topic")?;
            let (producer_id, epoch) = (number("id")?, number("epoch")? as i16);
            ensure!(producer_id < new_id, "id {new_id} is assigned after {producer_id}");
            let last = number("sequence")? as i32;
            let send = async |sequence| {
                let from = ProducerSequence { producer_id, epoch, sequence };
                produce(server, topic, topic::batch(&["next".to_owned()], 1, Some(from))?).await
            };
            let records = self.0["topics"][topic]["partitions"][0].as_array_mut();
            let records = records.context("a producer has no partition")?;
            let answers = [send(last).await?, send(last + 1).await?];
            let expected = [(0, number("offset")?), (0, records.len() as i64)];
            ensure!(answers == expected, "{producer}: {answers:?} instead of {expected:?}");
            records.push(json!([1, "next"]));
            ensure!(send(last + 5).await?.0 == OUT_OF_ORDER_SEQUENCE_NUMBER, "{producer}");
        }
        Ok(())
    }
}

/// The timestamp of each record. The records of one batch have the same one here, which is the largest
/// in its header. The decoder of records ignores log-append time.
fn timestamps(mut batches: &[u8]) -> Vec<i64> {
    let mut timestamps = Vec::new();
    while !batches.is_empty() {
        let field = |at: usize| &batches[at..];
        let (length, largest, records) =
            (field(8).get_u32(), field(35).get_i64(), field(57).get_u32());
        timestamps.extend(std::iter::repeat_n(largest, records as usize));
        batches = &batches[12 + length as usize..];
    }
    timestamps
}

async fn check_configs(client: &mut RawClient, topic: &str, expected: &Value) -> Result<()> {
    const TOPIC: i8 = 2;
    let resource = DescribeConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(StrBytes::from_string(topic.to_owned()))
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let response = client.call(version::DESCRIBE_CONFIGS, &request).await?;
    for (name, value) in entries(expected) {
        let found = response.results[0].configs.iter().find(|config| config.name.as_str() == name);
        let found = found.and_then(|config| config.value.as_deref());
        ensure!(found == value.as_str(), "{name} of {topic} is {found:?} instead of {value}");
    }
    Ok(())
}

/// All committed offsets of a group.
pub async fn fetch_offsets(client: &mut RawClient, id: &GroupId) -> Result<OffsetFetchResponse> {
    let request = OffsetFetchRequest::default().with_group_id(id.clone()).with_topics(None);
    let wait = Wait::new("the coordinator to load a group", SOON);
    loop {
        match client.call(version::OFFSET_FETCH, &request).await? {
            fetched if fetched.error_code == 0 => return Ok(fetched),
            _ => wait.pause().await?,
        }
    }
}

async fn check_group(
    client: &mut RawClient,
    group: &str,
    expected: &Value,
    members: usize,
) -> Result<()> {
    const DESCRIBE_GROUPS: i16 = 5;
    let id = GroupId(StrBytes::from_string(group.to_owned()));
    let fetched = fetch_offsets(client, &id).await?;
    let mut found = json!({});
    for topic in &fetched.topics {
        let (offset, text) = (topic.partitions[0].committed_offset, &topic.partitions[0].metadata);
        ensure!(text.as_deref() == Some(format!("at {offset}").as_str()), "{group}: {topic:?}");
        found[topic.name.as_str()] = json!(offset);
    }
    ensure!(found == *expected, "{group}: {found} instead of {expected}");
    let request = DescribeGroupsRequest::default().with_groups(vec![id]);
    let described = client.call(DESCRIBE_GROUPS, &request).await?;
    ensure!(described.groups[0].members.len() == members, "{described:?}");
    Ok(())
}

//! Streams groups, as their members and Kafka's tools see them. The group is `app`, and its source topic `in`.

mod crossings;
mod internal_topics;
mod members;
mod rights;

use std::time::Duration;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use ottla_env::delay;
use ottla_test_kit::TestNetwork;
use ottla_wire::messages::*;

use super::logins::text;
use super::name;
use crate::testing::{Client, World, caller};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
const MISSING_SOURCE_TOPICS: i8 = 1;
const MISSING_INTERNAL_TOPICS: i8 = 3;

const REPARTITION: &str = "app-words-repartition";
const CHANGELOG: &str = "app-counts-changelog";

fn internal(name: &str, replication_factor: i16, configs: &[(&str, &str)]) -> WireInternalTopic {
    let configs =
        configs.iter().map(|(key, value)| WireKeyValue { key: text(key), value: text(value) });
    WireInternalTopic {
        name: text(name),
        partitions: 0,
        replication_factor,
        topic_configs: configs.collect(),
    }
}

/// A windowed count, with the configs that Kafka Streams gives its internal topics.
fn topology() -> WireTopology {
    let repartition = [
        ("cleanup.policy", "delete"),
        ("message.timestamp.type", "CreateTime"),
        ("retention.ms", "-1"),
        ("segment.bytes", "52428800"),
    ];
    let changelog = [("cleanup.policy", "compact,delete"), ("retention.ms", "172800000")];
    let split = WireSubtopology {
        subtopology_id: text("0"),
        source_topics: vec![text("in")],
        repartition_sink_topics: vec![text(REPARTITION)],
        ..Default::default()
    };
    let count = WireSubtopology {
        subtopology_id: text("1"),
        repartition_source_topics: vec![internal(REPARTITION, -1, &repartition)],
        state_changelog_topics: vec![internal(CHANGELOG, 3, &changelog)],
        ..Default::default()
    };
    WireTopology { epoch: 0, subtopologies: vec![split, count] }
}

fn heartbeat(member_epoch: i32) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest {
        group_id: text("app"),
        member_id: text("m"),
        member_epoch,
        ..Default::default()
    }
}

fn join(topology: WireTopology) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest {
        rebalance_timeout_ms: 60_000,
        topology: Some(topology),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some(text("p")),
        ..heartbeat(0)
    }
}

/// The heartbeat that follows a response.
async fn next(
    client: &mut Client,
    last: &StreamsGroupHeartbeatResponse,
) -> StreamsGroupHeartbeatResponse {
    assert_eq!(last.error_code, 0, "{last:?}");
    delay(HEARTBEAT_INTERVAL).await;
    client.call(1, &heartbeat(last.member_epoch)).await
}

/// The text of the only status, which has this code.
fn status(response: &StreamsGroupHeartbeatResponse, code: i8) -> &str {
    match response.status.as_deref() {
        Some([status]) if status.status_code == code => &status.status_detail,
        _ => panic!("not status {code}: {response:?}"),
    }
}

/// Each subtopology has two tasks.
fn all_tasks() -> Vec<WireTaskIds> {
    let of = |id| WireTaskIds { subtopology_id: text(id), partitions: vec![0, 1] };
    vec![of("0"), of("1")]
}

async fn create_source(client: &mut Client) {
    let topic = CreatableTopic::default()
        .with_name(name("in"))
        .with_num_partitions(2)
        .with_replication_factor(-1);
    let created = client.call(7, &CreateTopicsRequest::default().with_topics(vec![topic])).await;
    assert_eq!(created.topics[0].error_code, 0);
}

async fn describe(client: &mut Client) -> WireStreamsGroup {
    let request =
        StreamsGroupDescribeRequest { group_ids: vec![text("app")], ..Default::default() };
    client.call(1, &request).await.groups.remove(0)
}

//! Questions about Streams groups (KIP-1071, KIP-1331).

use anyhow::Result;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsRequest, GroupId,
    ListGroupsRequest,
};
use ottla_wire::messages::{
    StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest,
    StreamsGroupTopologyDescriptionUpdateRequest, WireEndpoint, WireInternalTopic, WireKeyValue,
    WireSubtopology, WireTaskIds, WireTopology,
};

use super::case::{Case, MISSING, OFFSETS, TOPIC, by_version, case, own_name, text};
use super::comparison::Comparison;

/// Says that a member leaves.
const LEAVES: i32 = -1;
/// The group whose member reads [`TOPIC`], one for each version.
const STATELESS: &str = "filter";

fn beat(group: &str, member: &str, epoch: i32) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest {
        group_id: text(group),
        member_id: text(member),
        member_epoch: epoch,
        ..Default::default()
    }
}

fn reading(topic: &str) -> WireSubtopology {
    WireSubtopology {
        subtopology_id: text("0"),
        source_topics: vec![text(topic)],
        ..Default::default()
    }
}

fn with_changelog(name: &str, partitions: i32) -> WireSubtopology {
    let changelog = WireInternalTopic { name: text(name), partitions, ..Default::default() };
    WireSubtopology { state_changelog_topics: vec![changelog], ..reading(TOPIC) }
}

fn join(group: &str, subtopology: WireSubtopology) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest {
        rebalance_timeout_ms: 60_000,
        topology: Some(WireTopology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some(text("process")),
        user_endpoint: Some(WireEndpoint { host: text("localhost"), port: 80 }),
        client_tags: Some(vec![WireKeyValue { key: text("zone"), value: text("a") }]),
        ..beat(group, "m", 0)
    }
}

fn describe(group: &str) -> StreamsGroupDescribeRequest {
    StreamsGroupDescribeRequest {
        group_ids: vec![text(group)],
        include_authorized_operations: true,
        ..Default::default()
    }
}

/// A question for each API that needs no earlier one, and creates no group.
pub fn single() -> [Case; 3] {
    let tasks = vec![WireTaskIds { subtopology_id: text("0"), partitions: vec![0] }];
    let stranger = StreamsGroupHeartbeatRequest {
        active_tasks: Some(tasks),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..beat("none", "m", 3)
    };
    let description = StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: text("none"),
        member_id: text("m"),
        ..Default::default()
    };
    [
        case("an unknown group", stranger),
        case("an unknown group", describe("none")),
        case("an unknown group", description),
    ]
}

/// Joins that are refused.
pub fn refused() -> Vec<Case> {
    let usual = || join("refused", reading(TOPIC));
    let by_pattern = WireSubtopology { source_topic_regex: vec![text("o.*")], ..reading(TOPIC) };
    vec![
        case("without a topology", StreamsGroupHeartbeatRequest { topology: None, ..usual() }),
        case("without tasks", StreamsGroupHeartbeatRequest { active_tasks: None, ..usual() }),
        case(
            "without a rebalance timeout",
            StreamsGroupHeartbeatRequest { rebalance_timeout_ms: -1, ..usual() },
        ),
        case("a later topology", StreamsGroupHeartbeatRequest { member_epoch: 3, ..usual() }),
        case("a static leave without an instance", beat("refused", "m", -2)),
        case("a source by pattern", join("refused", by_pattern)),
        case("an invalid topic", join("refused", reading("a b"))),
        case("the offsets topic", join("refused", reading(OFFSETS))),
        case("a changelog with partitions", join("refused", with_changelog("counts", 2))),
    ]
}

/// These questions follow one another through the life of a group.
fn life() -> Vec<Case> {
    let own = |version| own_name(STATELESS, version);
    let id = || GroupId(text(&own_name(STATELESS, 1)));
    let delete = || DeleteGroupsRequest::default().with_groups_names(vec![id()]);
    let by_type = ListGroupsRequest::default().with_types_filter(vec![text("streams")]);
    let with_description = move |version| StreamsGroupDescribeRequest {
        include_topology_description: true,
        ..describe(&own(version))
    };
    vec![
        by_version("a first member", move |version| join(&own(version), reading(TOPIC))),
        by_version("a Streams group", move |version| describe(&own(version))),
        by_version("with the description", with_description),
        by_version("a member that is ahead", move |version| beat(&own(version), "m", 9)),
        by_version("an unknown member", move |version| beat(&own(version), "nobody", 1)),
        case("Streams groups", by_type),
        case("a Streams group", DescribeGroupsRequest::default().with_groups(vec![id()])),
        case("a Streams group", ConsumerGroupDescribeRequest::default().with_group_ids(vec![id()])),
        case("a Streams group with a member", delete()),
        by_version("a member that leaves", move |version| beat(&own(version), "m", LEAVES)),
        case("a share group", describe("idle-queue")),
        case("a share group", join("idle-queue", reading(TOPIC))),
    ]
}

/// Groups that wait for topics.
fn not_ready() -> Vec<Case> {
    let waiting = |version| own_name("waiting", version);
    let counting = |version| {
        join(&own_name("counting", version), with_changelog(&own_name("changelog", version), 0))
    };
    // Kafka fails at a member with an endpoint while a source is missing.
    let early = move |version| StreamsGroupHeartbeatRequest {
        user_endpoint: None,
        ..join(&waiting(version), reading(MISSING))
    };
    vec![
        by_version("a missing source", early),
        by_version("a missing source", move |version| describe(&waiting(version))),
        by_version("a missing changelog", counting),
        by_version("a created changelog", counting).after_change(),
        by_version("a created changelog", |version| describe(&own_name("counting", version))),
    ]
}

/// Asks everything.
pub async fn ask_all(comparison: &mut Comparison) -> Result<()> {
    for case in life().into_iter().chain(not_ready()).chain(refused()).chain(single()) {
        comparison.ask(&case).await?;
    }
    for case in &single() {
        comparison.vary(case).await?;
    }
    Ok(())
}

//! The life of a group, and the requests that are refused.

use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsRequest, GroupId,
    ListGroupsRequest, OffsetCommitRequest,
};
use ottla_groups::GroupError;
use ottla_groups::streams::topology::TASKS_MAX;
use ottla_service::{PartitionsOf, ServiceErrorKind as Kind};
use ottla_test_kit::share::requests;

use super::*;

/// A group whose member has all tasks, and the member's last response.
async fn stable() -> (World, Client, StreamsGroupHeartbeatResponse) {
    let world = World::start().await;
    let mut client = world.client().await;
    create_source(&mut client).await;
    let user_endpoint = Some(WireEndpoint { host: text("host"), port: 7_070 });
    let joined =
        client.call(1, &StreamsGroupHeartbeatRequest { user_endpoint, ..join(topology()) }).await;
    let assigned = next(&mut client, &joined).await;
    assert_eq!(assigned.active_tasks, Some(all_tasks()));
    (world, client, assigned)
}

/// The state and the type of each group that passes a filter of states.
async fn listed(client: &mut Client, state: &str) -> Vec<String> {
    let request = ListGroupsRequest::default().with_states_filter(vec![text(state)]);
    let groups = client.call(5, &request).await.groups;
    groups.iter().map(|group| format!("{} {}", group.group_state, group.group_type)).collect()
}

#[tokio::test(start_paused = true)]
async fn a_member_learns_its_tasks_and_endpoints_and_tools_see_them() {
    let _network = TestNetwork::default().enter();
    let (world, mut client, assigned) = stable().await;
    assert_eq!(assigned.status, Some(Vec::new()));
    assert_eq!(assigned.heartbeat_interval_ms, 5_000);
    assert_eq!(assigned.acceptable_recovery_lag, 10_000);
    let served = &assigned.partitions_by_user_endpoint.as_ref().unwrap()[0];
    assert_eq!((served.user_endpoint.port, served.active_partitions.len()), (7_070, 2));

    for version in 0..=1 {
        let request = StreamsGroupDescribeRequest {
            group_ids: vec![text("app"), text("none")],
            include_authorized_operations: true,
            include_topology_description: true,
        };
        let groups = client.call(version, &request).await.groups;
        assert_eq!(groups[0].group_state.as_str(), "Stable");
        assert_eq!(groups[0].members[0].assignment.active_tasks, all_tasks());
        assert_eq!(i16::from(groups[0].topology_description_status), version);
        assert_eq!(groups[0].assignor_name.as_deref(), (version == 1).then_some("sticky"));
        let subtopologies = groups[0].topology.clone().unwrap().subtopologies.unwrap();
        assert_eq!(subtopologies[1].state_changelog_topics[0].partitions, 2);
        assert_eq!(groups[1].error_code, Kafka::GroupIdNotFound.code());
    }
    assert_eq!(listed(&mut client, "stable").await, ["Stable streams"]);
    let ids = vec![GroupId(text("app"))];
    let classic = client.call(6, &DescribeGroupsRequest::default().with_groups(ids.clone())).await;
    assert_eq!(classic.groups[0].error_code, Kafka::GroupIdNotFound.code());
    let newer = client.call(1, &ConsumerGroupDescribeRequest::default().with_group_ids(ids)).await;
    assert_eq!(newer.groups[0].error_code, Kafka::GroupIdNotFound.code());

    let overview = world.broker.service().group_overview(&caller(), "app".into()).await.unwrap();
    assert_eq!(overview.protocol, "streams");
    let inputs = [(REPARTITION.to_owned(), vec![0, 1]), ("in".to_owned(), vec![0, 1])];
    assert_eq!(overview.members[0].assignment, inputs.into());
}

#[tokio::test(start_paused = true)]
async fn a_group_is_reset_and_deleted_only_without_members() {
    let _network = TestNetwork::default().enter();
    let (world, mut client, assigned) = stable().await;
    let offset = OffsetCommitRequestPartition::default().with_committed_offset(5);
    let topic =
        OffsetCommitRequestTopic::default().with_name(name("in")).with_partitions(vec![offset]);
    let commit = OffsetCommitRequest::default()
        .with_group_id(GroupId(text("app")))
        .with_member_id(text("m"))
        .with_generation_id_or_member_epoch(assigned.member_epoch)
        .with_topics(vec![topic]);
    assert_eq!(client.call(9, &commit).await.topics[0].partitions[0].error_code, 0);

    let service = world.broker.service();
    let operator = caller();
    let reset =
        || service.reset_offsets(&operator, "app", vec![PartitionsOf::new("in".into(), [(0, 0)])]);
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![GroupId(text("app"))]);
    assert_eq!(reset().await.unwrap_err().kind, Kind::Group(GroupError::NotEmpty));
    assert_eq!(client.call(2, &delete).await.results[0].error_code, Kafka::NonEmptyGroup.code());

    let left = client.call(1, &heartbeat(-1)).await;
    assert_eq!((left.error_code, left.member_epoch), (0, -1));
    assert_eq!(describe(&mut client).await.group_state.as_str(), "Empty");
    assert_eq!(reset().await, Ok(()));
    assert_eq!(listed(&mut client, "empty").await, ["Empty streams"]);
    assert_eq!(client.call(2, &delete).await.results[0].error_code, 0);
    assert_eq!(describe(&mut client).await.error_code, Kafka::GroupIdNotFound.code());
}

#[tokio::test(start_paused = true)]
async fn a_group_without_its_source_is_not_ready_and_has_its_own_configs() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut client = world.client().await;
    for (lag, code) in [("-1", Kafka::InvalidConfig.code()), ("7", 0)] {
        let configs =
            [("streams.heartbeat.interval.ms", "6000"), ("streams.acceptable.recovery.lag", lag)];
        let altered = client.call(1, &requests::configure(Some("app"), &configs)).await;
        assert_eq!(altered.responses[0].error_code, code);
    }
    let joined = client.call(1, &join(topology())).await;
    assert!(status(&joined, MISSING_SOURCE_TOPICS).contains("in"));
    assert_eq!((joined.heartbeat_interval_ms, joined.acceptable_recovery_lag), (6_000, 7));
    for spelling in ["NotReady", "not_ready"] {
        assert_eq!(listed(&mut client, spelling).await, ["NotReady streams"]);
    }
    assert!(describe(&mut client).await.topology.unwrap().subtopologies.is_some());

    let waiting = next(&mut client, &joined).await;
    next(&mut client, &waiting).await;
    let reported = world.broker.service().lasting_errors();
    assert_eq!(reported[0].key.error, "StreamsGroupNotReady");
    assert_eq!(reported[0].detail, status(&joined, MISSING_SOURCE_TOPICS));
}

#[tokio::test(start_paused = true)]
async fn a_malformed_heartbeat_is_refused_with_its_reason_and_creates_no_group() {
    type Beat = StreamsGroupHeartbeatRequest;
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut client = world.client().await;
    let changed = |change: fn(&mut WireSubtopology)| {
        let mut topology = topology();
        change(&mut topology.subtopologies[1]);
        join(topology)
    };
    let many = vec![WireTaskIds { subtopology_id: text("0"), partitions: vec![0; TASKS_MAX + 1] }];
    let invalid = [
        Beat { member_id: text(""), ..join(topology()) },
        Beat { group_id: text(""), ..join(topology()) },
        Beat { instance_id: Some(text("")), ..join(topology()) },
        Beat { rebalance_timeout_ms: -1, ..join(topology()) },
        Beat { active_tasks: Some(all_tasks()), ..join(topology()) },
        Beat { topology: None, ..join(topology()) },
        Beat { member_epoch: 1, ..join(topology()) },
        Beat { active_tasks: Some(all_tasks()), ..heartbeat(1) },
        Beat { member_epoch: 1, topology: None, active_tasks: Some(many), ..join(topology()) },
        heartbeat(-2),
        heartbeat(-3),
        changed(|count| count.source_topic_regex.push(text("a.*"))),
    ];
    let of_topology = [
        changed(|count| count.source_topics.push(text("__consumer_offsets"))),
        changed(|count| count.source_topics.push(text("no name"))),
        changed(|count| count.state_changelog_topics[0].partitions = 2),
    ];
    let cases =
        [(&invalid[..], Kafka::InvalidRequest), (&of_topology, Kafka::StreamsInvalidTopology)];
    for (requests, error) in cases {
        for (place, request) in requests.iter().enumerate() {
            let response = client.call(1, request).await;
            assert_eq!(response.error_code, error.code(), "{place}: {response:?}");
            assert!(response.error_message.is_some(), "{place}");
        }
    }
    assert_eq!(describe(&mut client).await.error_code, Kafka::GroupIdNotFound.code());
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_is_not_finalized_names_the_command() {
    let _network = TestNetwork::default().enter();
    let world = World::at_feature_level(14).await;
    let member = caller();
    let groups = world.broker.service().groups(&member);
    let refused = groups.authorize_streams_member("app".into(), None).await.unwrap_err();
    assert!(refused.message().contains("upgrade finalize"), "{refused}");
    let described = groups.describe_streams(vec!["app".into()]).await.0;
    assert_eq!(described, [Err(GroupError::Unsupported)]);
    let configure = requests::configure(Some("app"), &[("streams.num.standby.replicas", "1")]);
    let altered = world.client().await.call(1, &configure).await.responses.remove(0);
    assert!(altered.error_message.unwrap().contains("upgrade finalize"));
}

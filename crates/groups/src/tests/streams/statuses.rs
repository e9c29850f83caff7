//! Topologies, statuses and the endpoint information.

use super::*;
use crate::configs::STREAMS_RACK_AWARE_TAGS;
use crate::streams::StreamsStatusKind::*;
use crate::streams::{StreamsGroupState, UserEndpoint};

#[test]
fn tasks_are_assigned_when_all_topics_exist_and_the_delay_is_over() {
    let mut group = TestMachine::new(GroupOptions::default());
    group.topics.set(1, "t", 0);
    assert_eq!(kinds(&group.beat(joining("a")).unwrap()), [AssignmentDelayed, MissingSourceTopics]);
    group.topics.set(1, "t", PARTITIONS);
    let progress = group.beat(alive("a", 1)).unwrap();
    assert_eq!(kinds(&progress), [AssignmentDelayed, MissingInternalTopics]);
    let changelog = InternalTopic { name: "log".into(), partitions: 4, ..InternalTopic::default() };
    assert_eq!(progress.missing_topics, [changelog]);
    assert_eq!(group.describe_streams().state, StreamsGroupState::NotReady);
    group.topics.set(2, "log", PARTITIONS);
    assert_eq!(group.told(joining("b")), (1, Some(active(&[]))));
    assert_eq!(group.describe_streams().state, StreamsGroupState::Assigning);
    group.advance(GroupOptions::default().initial_rebalance_delay, true);
    let progress = group.beat(alive("a", 1)).unwrap();
    assert_eq!(kinds(&progress), []);
    assert_eq!(progress.assigned.unwrap().active.len(), 2);
}

#[test]
fn a_source_topic_that_outgrows_its_changelog_ends_all_tasks() {
    let mut group = TestMachine::for_streams();
    group.beat(joining("a")).unwrap();
    group.topics.set(1, "t", 5);
    let progress = group.beat(alive("a", 2)).unwrap();
    assert_eq!(kinds(&progress), [IncorrectlyPartitionedTopics]);
    assert_eq!(progress.assigned, Some(active(&[])));
}

#[test]
fn the_topology_changes_only_while_no_member_runs() {
    let mut group = TestMachine::for_streams();
    let newer = StreamsTopology { epoch: 1, ..topology() };
    let with_newer = StreamsHeartbeat { topology: Some(newer), ..joining("b") };
    group.beat(joining("a")).unwrap();
    assert_eq!(group.beat(with_newer.clone()), Err(GroupError::TopologyChanged));
    assert!(!group.machine.has_member("b"));
    group.leave_streams(leaving("a"));
    assert_eq!(kinds(&group.beat(with_newer).unwrap()), []);
    assert_eq!(kinds(&group.beat(joining("a")).unwrap()), [StaleTopology]);
    assert_eq!(group.describe_streams().topology.epoch, 1);
}

#[test]
fn a_member_creates_no_topics_for_the_topology_of_another() {
    let mut group = TestMachine::for_streams();
    let mut foreign = StreamsTopology { epoch: 1, ..topology() };
    foreign.subtopologies[0].changelog_topics[0].name = "chosen".into();
    let joined = group.beat(StreamsHeartbeat { topology: Some(foreign), ..joining("b") });
    assert_eq!(joined.unwrap().missing_topics.len(), 1);
    assert_eq!(group.beat(joining("a")).unwrap().missing_topics, []);
}

#[test]
fn a_shutdown_request_lasts_until_the_last_member_has_left() {
    let mut group = TestMachine::with_two_members();
    group.leave_streams(StreamsLeave { requests_shutdown: true, ..leaving("a") });
    group.reload();
    assert_eq!(kinds(&group.beat(alive("b", 3)).unwrap()), [ShutdownApplication]);
    group.leave_streams(leaving("b"));
    let joined = group.beat(joining("a")).unwrap();
    assert_eq!(kinds(&joined), []);
    let request = StreamsHeartbeat { requests_shutdown: true, ..alive("a", joined.epoch) };
    assert_eq!(kinds(&group.beat(request).unwrap()), [ShutdownApplication]);
}

#[test]
fn only_clients_that_know_the_status_hear_of_missing_tags() {
    let mut group = TestMachine::for_streams();
    group.set_config(STREAMS_RACK_AWARE_TAGS, "zone, rack");
    assert_eq!(kinds(&group.beat(joining("a")).unwrap()), []);
    let mut heartbeat = StreamsHeartbeat { version: 1, ..joining("b") };
    heartbeat.process.tags = Some(vec![("zone".into(), "a".into())]);
    let progress = group.beat(heartbeat).unwrap();
    assert_eq!(kinds(&progress), [MissingClientTags]);
    assert!(progress.statuses[0].detail.contains(": rack."), "{progress:?}");
}

#[test]
fn the_endpoint_information_is_sent_once_per_change_by_any_coordinator() {
    let mut group = TestMachine::for_streams();
    let endpoint = UserEndpoint { host: "app-0".into(), port: 8080 };
    let mut thread = joining("a");
    thread.process.endpoint = Some(endpoint.clone());
    let first = group.beat(thread.clone()).unwrap();
    let entries = first.endpoints.unwrap();
    assert_eq!(entries[0].endpoint, endpoint);
    assert_eq!(entries[0].active, [("t".into(), ALL.into())].into());
    group.reload();
    let informed = StreamsHeartbeat { endpoints_epoch: first.endpoints_epoch, ..alive("a", 2) };
    assert_eq!(group.beat(informed.clone()).unwrap().endpoints, None);
    // A second thread of the process shares the entry.
    group.beat(StreamsHeartbeat { member: joining("b").member, ..thread }).unwrap();
    let revoking = group.beat(informed).unwrap();
    assert_eq!(revoking.endpoints.unwrap()[0].active["t"].len(), 2);
    group.beat(owning("a", 2, revoking.assigned.unwrap())).unwrap();
    assert_eq!(group.beat(alive("b", 3)).unwrap().endpoints, Some(entries));
}

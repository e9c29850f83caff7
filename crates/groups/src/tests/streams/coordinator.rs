//! Streams groups over a control plane, beside groups of other kinds.

use ottla_format::codec::ByteReader;
use ottla_format::wire_value::WireValue;
use tokio::time::Instant;

use super::*;
use crate::classic::tests::harness::{member, new_member};
use crate::consumer::tests::harness as consumers;
use crate::streams::StreamsGroupState;
use crate::tests::{TestCoordinator, group, partition};
use crate::{GroupDeletion, GroupPhase, limits};

/// The first heartbeat of an application that needs no internal topic.
fn stateless(member_id: &str) -> StreamsHeartbeat {
    let mut topology = topology();
    topology.subtopologies[0].changelog_topics.clear();
    StreamsHeartbeat { topology: Some(topology), ..joining(member_id) }
}

impl TestCoordinator {
    async fn describe_streams(&self) -> Result<StreamsGroupDescription, GroupError> {
        let mut memory = self.groups.reserve(CLIENT, 0).unwrap();
        self.groups
            .describe_streams(&group(), &mut memory, Instant::now() + limits::LOAD_WAIT)
            .await
    }

    async fn listed_phase(&self) -> GroupPhase {
        let deadline = Instant::now() + limits::LOAD_WAIT;
        self.groups.list(CLIENT, deadline).await.unwrap().0[0].phase
    }
}

#[tokio::test(start_paused = true)]
async fn a_streams_group_continues_at_its_next_coordinator_and_keeps_its_topology_when_empty() {
    let first = TestCoordinator::new();
    first.groups.streams_heartbeat(&group(), stateless("a")).await.unwrap();
    ottla_env::delay(Duration::from_secs(5)).await;
    let told = first.groups.streams_heartbeat(&group(), alive("a", 1)).await.unwrap();
    assert_eq!((told.epoch, told.assigned), (2, Some(active(&ALL))));

    let next = first.on_second_broker();
    assert_eq!(next.listed_phase().await, GroupPhase::Streams(StreamsGroupState::Stable));
    let told = next.groups.streams_heartbeat(&group(), alive("a", 2)).await.unwrap();
    assert_eq!((told.epoch, told.assigned), (2, None));
    let refused = first.groups.streams_heartbeat(&group(), stateless("b")).await;
    assert_eq!(refused, Err(GroupError::NotCoordinator));

    next.groups.streams_leave(&group(), leaving("a")).await.unwrap();
    next.groups.release(&group());
    let described = next.describe_streams().await.unwrap();
    assert_eq!(described.state, StreamsGroupState::Empty);
    assert_eq!(Some(&*described.topology), stateless("a").topology.as_ref());
}

#[tokio::test(start_paused = true)]
async fn an_empty_group_changes_between_classic_and_streams_with_its_offsets() {
    let test = TestCoordinator::new();
    let classic = test.stable_member().await;
    let refused = test.groups.streams_heartbeat(&group(), stateless("a")).await;
    assert_eq!(refused, Err(GroupError::GroupNotFound));
    test.leave(&classic).await.unwrap();
    test.commit(7).await.unwrap();
    let offsets = test.fetch(&group()).await.unwrap();

    test.groups.streams_heartbeat(&group(), stateless("a")).await.unwrap();
    assert_eq!(test.listed_phase().await.type_name(), "streams");
    assert_eq!(test.fetch(&group()).await.unwrap(), offsets);
    let refused = test.groups.join_group(&group(), new_member("b")).await.unwrap_err();
    assert_eq!(refused.error, GroupError::InconsistentProtocol);
    test.groups.streams_leave(&group(), leaving("a")).await.unwrap();
    let refused = test.groups.consumer_heartbeat(&group(), consumers::joining("b")).await;
    assert_eq!(refused, Err(GroupError::GroupNotFound));

    let next = test.on_second_broker();
    let id = next.member_id("b").await;
    next.groups.join_group(&group(), member(&id)).await.unwrap();
    assert_eq!(next.listed_phase().await.type_name(), "classic");
    assert_eq!(next.describe_streams().await, Err(GroupError::GroupNotFound));
    assert_eq!(next.fetch(&group()).await.unwrap(), offsets);
}

#[tokio::test(start_paused = true)]
async fn members_protect_their_group_and_the_offsets_of_its_topology() {
    let test = TestCoordinator::new();
    test.commit(7).await.unwrap();
    test.groups.streams_heartbeat(&group(), stateless("a")).await.unwrap();
    let offsets = GroupDeletion::Offsets([("t".into(), vec![partition(0)])].into());
    assert_eq!(test.groups.delete(&group(), offsets).await, Ok(vec!["t".into()]));
    assert_eq!(test.groups.delete(&group(), GroupDeletion::Group).await, Err(GroupError::NotEmpty));
    test.groups.streams_leave(&group(), leaving("a")).await.unwrap();
    test.groups.delete(&group(), GroupDeletion::Group).await.unwrap();
    assert_eq!(test.describe_streams().await, Err(GroupError::GroupNotFound));
    assert!(test.fetch(&group()).await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_invalid_heartbeat_creates_no_group() {
    let test = TestCoordinator::new();
    let mut long = stateless("a");
    long.process.id = Some("p".repeat(250).into());
    let mut tagged = stateless("a");
    tagged.process.tags = Some(vec![Default::default(); limits::CLIENT_TAGS_MAX + 1]);
    let without_topology = StreamsHeartbeat { topology: None, ..stateless("a") };
    let late_topology = StreamsHeartbeat { topology: Some(topology()), ..alive("a", 1) };
    for invalid in [long, tagged, without_topology, late_topology] {
        let refused = test.groups.streams_heartbeat(&group(), invalid).await;
        assert_eq!(refused, Err(GroupError::InvalidRequest));
    }
    assert_eq!(test.groups.loaded(), 0);
}

#[test]
fn requests_and_responses_arrive_whole_at_another_broker() {
    fn relayed<T: WireValue>(value: &T) -> T {
        let mut bytes = Vec::new();
        value.put(&mut bytes);
        T::read(&mut ByteReader::new(&bytes), "message").unwrap()
    }
    let mut received = relayed(&GroupRequest::StreamsHeartbeat(Box::new(joining("a"))));
    received.set_client(CLIENT, None);
    assert!(matches!(&received, GroupRequest::StreamsHeartbeat(sent) if **sent == joining("a")));
    let mut group = TestMachine::new(GroupOptions::default());
    for request in [received, GroupRequest::DescribeStreams] {
        let response = group.ask(request);
        assert_eq!(relayed(&response), response);
    }
}

//! A group with members changes its protocol.

use std::time::Duration;

use ottla_model::GroupMigration;

use super::machine::TestMachine;
use crate::classic::ClassicGroupState;
use crate::classic::tests::harness::{CLIENT, member, new_member, sync};
use crate::consumer::tests::harness::{alive, joining, partitions};
use crate::embedded::EmbeddedAssignment;
use crate::embedded::tests::subscription;
use crate::options::ConsumerGroupOptions;
use crate::{
    ConsumerHeartbeat, ConsumerLeave, GroupError, GroupOptions, GroupPhase, GroupRequest,
    GroupResponse, Heartbeat, JoinGroup, JoinedGroup, LeaveGroup, LeavingMember, OffsetCommit,
    SyncGroup,
};

const ALL: [i32; 4] = [0, 1, 2, 3];

fn options(migration: GroupMigration) -> GroupOptions {
    let consumers = ConsumerGroupOptions { migration, ..ConsumerGroupOptions::default() };
    let initial_rebalance_delay = Duration::ZERO;
    GroupOptions { consumers, initial_rebalance_delay, ..GroupOptions::default() }
}

impl TestMachine {
    fn join_as(&mut self, join: JoinGroup) -> Result<JoinedGroup, GroupError> {
        match self.ask(GroupRequest::JoinGroup(join)) {
            GroupResponse::JoinGroup(result) => result.map_err(|refused| refused.error),
            other => panic!("{other:?}"),
        }
    }

    fn sync(&mut self, sync: SyncGroup) -> Result<Vec<i32>, GroupError> {
        let GroupResponse::SyncGroup(result) = self.ask(GroupRequest::SyncGroup(sync)) else {
            panic!("another response");
        };
        let assignment = EmbeddedAssignment::read(result?.assignment).unwrap();
        Ok(assignment.partitions.into_iter().flat_map(|(_, indexes)| indexes).collect())
    }

    fn classic_heartbeat(&mut self, id: &str, generation: i32) -> Result<(), GroupError> {
        let (member_id, instance_id) = (id.into(), None);
        let heartbeat = Heartbeat { member_id, instance_id, generation };
        match self.ask(GroupRequest::Heartbeat(heartbeat)) {
            GroupResponse::Heartbeat(result) => result,
            other => panic!("{other:?}"),
        }
    }

    fn consumer(&mut self, heartbeat: ConsumerHeartbeat) -> Result<(i32, Vec<i32>), GroupError> {
        match self.ask(GroupRequest::ConsumerHeartbeat(heartbeat)) {
            GroupResponse::ConsumerHeartbeat(result) => result.map(|progress| {
                let assigned = progress.assigned.unwrap_or_default();
                (progress.epoch, assigned.iter().map(|partition| partition.index.0).collect())
            }),
            other => panic!("{other:?}"),
        }
    }

    fn consumer_leaves(&mut self, id: &str) {
        let (member_id, instance_id) = (id.into(), None);
        let leave = ConsumerLeave { member_id, instance_id, returns: false };
        let left = self.ask(GroupRequest::ConsumerLeave(leave));
        assert_eq!(left, GroupResponse::ConsumerLeave(Ok(())));
    }

    /// A stable classic group whose member `a` has all partitions in generation 1.
    fn with_classic_member(migration: GroupMigration) -> Self {
        let mut group = Self::new(options(migration));
        let joined = group.join_as(classic("", "a", &[])).unwrap();
        assert_eq!((&*joined.member_id, joined.generation), ("a", 1));
        let assignment = EmbeddedAssignment::write(3, &[("t".into(), ALL.to_vec())]);
        let sync =
            SyncGroup { assignments: [("a".into(), assignment)].into(), ..sync("a", 1, &[]) };
        assert_eq!(group.sync(sync), Ok(ALL.to_vec()));
        group
    }
}

/// A JoinGroup of a consumer that keeps partitions. Without an id it gets the one named.
fn classic(id: &str, new_id: &str, keeps: &[i32]) -> JoinGroup {
    let metadata = subscription(&["t"], &[("t".into(), keeps.to_vec())]);
    JoinGroup {
        protocol_type: "consumer".into(),
        protocols: vec![("range".into(), metadata)],
        requires_known_member_id: false,
        new_member_id: new_id.into(),
        ..member(id)
    }
}

/// Each waiting response has the whole assignment, and a client may open many connections.
#[test]
fn one_sync_of_a_classic_member_waits_for_a_write() {
    let mut group = TestMachine::with_classic_member(GroupMigration::Bidirectional);
    assert_eq!(group.consumer(joining("n")), Ok((2, vec![])));
    let join = group.send(GroupRequest::JoinGroup(classic("a", "", &ALL)));
    let syncs = [(); 3].map(|()| group.send(GroupRequest::SyncGroup(sync("a", 1, &[]))));
    let refused = GroupResponse::SyncGroup(Err(GroupError::RebalanceInProgress));
    let responses: Vec<_> = syncs.iter().map(|request| group.responses.get(request)).collect();
    assert_eq!(responses, [Some(&refused), Some(&refused), None]);
    assert!(!group.responses.contains_key(&join), "the write is in flight");
    group.advance(Duration::ZERO, true);
    assert!(matches!(group.responses[&syncs[2]], GroupResponse::SyncGroup(Ok(_))));
}

#[test]
fn a_group_with_members_changes_its_protocol_and_back() {
    let mut group = TestMachine::with_classic_member(GroupMigration::Bidirectional);
    // A consumer of the newer protocol joins. Member a keeps its session and learns of the change.
    assert_eq!(group.consumer(joining("n")), Ok((2, vec![])));
    assert_eq!(group.machine.phase().type_name(), "consumer");
    assert_eq!(group.classic_heartbeat("a", 1), Err(GroupError::RebalanceInProgress));
    // It joins with its partitions, and gives up what it has lost.
    let joined = group.join_as(classic("a", "", &ALL)).unwrap();
    assert_eq!((joined.generation, joined.leader, joined.members.len()), (1, None, 0));
    assert_eq!(group.sync(sync("a", 1, &[])), Ok(vec![0, 1]));
    assert_eq!(group.consumer(alive("n", 2)), Ok((2, vec![])));
    assert_eq!(group.classic_heartbeat("a", 1), Err(GroupError::RebalanceInProgress));
    assert_eq!(group.join_as(classic("a", "", &[0, 1])).unwrap().generation, 2);
    assert_eq!(group.sync(sync("a", 2, &[])), Ok(vec![0, 1]));
    assert_eq!(group.classic_heartbeat("a", 2), Ok(()));
    assert_eq!(group.consumer(alive("n", 2)), Ok((2, vec![2, 3])));

    // The other one leaves: member a goes on in a classic group, which it joins again.
    group.consumer_leaves("n");
    let rebalancing = GroupPhase::Classic(ClassicGroupState::PreparingRebalance);
    assert_eq!(group.machine.phase(), rebalancing);
    assert_eq!(group.classic_heartbeat("a", 2), Err(GroupError::RebalanceInProgress));
    let joined = group.join_as(classic("a", "", &[0, 1])).unwrap();
    assert_eq!((joined.generation, joined.leader.as_deref()), (3, Some("a")));
}

#[test]
fn a_policy_can_keep_each_protocol() {
    for policy in [GroupMigration::Disabled, GroupMigration::Downgrade] {
        let mut group = TestMachine::with_classic_member(policy);
        assert_eq!(group.consumer(joining("n")), Err(GroupError::GroupNotFound));
        assert_eq!(group.classic_heartbeat("a", 1), Ok(()));
    }
    // A consumer group accepts classic members whatever the policy is, and keeps its protocol.
    for policy in [GroupMigration::Disabled, GroupMigration::Upgrade] {
        let mut group = TestMachine::new(options(policy));
        group.consumer(joining("n")).unwrap();
        group.join_as(classic("", "a", &[])).unwrap();
        group.consumer_leaves("n");
        assert_eq!(group.classic_heartbeat("a", 2), Err(GroupError::RebalanceInProgress));
        assert_eq!(group.join_as(classic("a", "", &[])).unwrap().generation, 3);
        assert_eq!(group.sync(sync("a", 3, &[])), Ok(ALL.to_vec()));
        assert_eq!(group.machine.phase().type_name(), "consumer");
    }
}

#[test]
fn a_classic_group_stays_one_when_the_cluster_cannot_store_another() {
    let mut group = TestMachine::with_classic_member(GroupMigration::Bidirectional);
    let asked = group.send(GroupRequest::ConsumerHeartbeat(joining("n")));
    assert_eq!(group.machine.phase().type_name(), "consumer");
    group.finish_write(Err(GroupError::Unsupported));
    let refused = GroupResponse::ConsumerHeartbeat(Err(GroupError::Unsupported));
    assert_eq!(group.responses.remove(&asked), Some(refused));
    assert_eq!(group.classic_heartbeat("a", 1), Ok(()));
    assert_eq!(group.sync(sync("a", 1, &[])), Ok(ALL.to_vec()));
}

/// Connect, Streams and others assign by rules that this coordinator does not know.
#[test]
fn groups_with_rules_of_their_own_keep_their_protocol() {
    let mut group = TestMachine::new(options(GroupMigration::Bidirectional));
    let connect = JoinGroup { protocol_type: "connect".into(), ..classic("", "a", &[]) };
    group.join_as(connect).unwrap();
    assert_eq!(group.consumer(joining("n")), Err(GroupError::GroupNotFound));

    let mut group = TestMachine::new(options(GroupMigration::Bidirectional));
    let protocols = vec![("stream".into(), subscription(&["t"], &[]))];
    group.join_as(JoinGroup { protocols, ..classic("", "a", &[]) }).unwrap();
    assert_eq!(group.consumer(joining("n")), Err(GroupError::GroupNotFound), "not assigned yet");
    let assignment = b"\0\x01\0\0\0\0\0\0\0\x01x".as_slice().into();
    let assignments = [("a".into(), assignment)].into();
    group.sync(SyncGroup { assignments, protocol: None, ..sync("a", 1, &[]) }).unwrap();
    assert_eq!(group.consumer(joining("n")), Err(GroupError::GroupNotFound));
    assert_eq!(group.classic_heartbeat("a", 1), Ok(()));
}

#[test]
fn a_member_that_waits_for_a_generation_joins_the_consumer_group() {
    let mut group = TestMachine::with_classic_member(GroupMigration::Upgrade);
    let waiting = group.send(GroupRequest::JoinGroup(classic("", "b", &[])));
    group.consumer(joining("n")).unwrap();
    let Some(GroupResponse::JoinGroup(Err(refused))) = group.responses.remove(&waiting) else {
        panic!("{:?}", group.responses);
    };
    assert_eq!((refused.error, &*refused.member_id), (GroupError::RebalanceInProgress, "b"));
    assert!(group.join_as(classic("b", "", &[])).is_ok());
}

#[test]
fn classic_members_of_a_consumer_group_are_checked() {
    let mut group = TestMachine::with_classic_member(GroupMigration::Bidirectional);
    group.consumer(joining("n")).unwrap();
    assert_eq!(group.classic_heartbeat("n", 2), Err(GroupError::UnknownMember));
    assert_eq!(group.classic_heartbeat("b", 1), Err(GroupError::UnknownMember));
    assert_eq!(group.classic_heartbeat("a", 7), Err(GroupError::IllegalGeneration));
    assert_eq!(group.sync(sync("a", 1, &[])), Err(GroupError::RebalanceInProgress));
    let other = JoinGroup {
        protocols: vec![("x".into(), subscription(&["t"], &[]))],
        ..classic("", "b", &[])
    };
    assert_eq!(group.join_as(other), Err(GroupError::InconsistentProtocol));
    let opaque = JoinGroup { protocols: new_member("b").protocols, ..classic("", "b", &[]) };
    assert_eq!(group.join_as(opaque), Err(GroupError::InconsistentProtocol));
    let first = JoinGroup { requires_known_member_id: true, ..classic("", "b", &[]) };
    assert_eq!(group.join_as(first), Err(GroupError::MemberIdRequired));
    let commit = |generation| {
        GroupRequest::OffsetCommit(OffsetCommit {
            member_id: "a".into(),
            instance_id: None,
            generation,
            supports_group_id_not_found: false,
            offsets: Default::default(),
            response_bytes: 0,
            client: CLIENT,
            transaction: None,
        })
    };
    let stale = GroupResponse::OffsetCommit(Err(GroupError::IllegalGeneration));
    assert_eq!(group.ask(commit(7)), stale);
}

#[test]
fn a_classic_member_that_does_not_join_again_is_removed() {
    let mut group = TestMachine::with_classic_member(GroupMigration::Upgrade);
    group.consumer(joining("n")).unwrap();
    // Its heartbeats go on, and it ignores what they say.
    for _ in 0..20 {
        group.advance(Duration::from_secs(4), true);
        group.consumer(joining("n")).unwrap();
        let _ = group.classic_heartbeat("a", 1);
    }
    assert_eq!(group.classic_heartbeat("a", 1), Err(GroupError::UnknownMember));
    let (_, assigned) = group.consumer(joining("n")).unwrap();
    assert_eq!(assigned.len(), partitions(&ALL).len());
}

/// An operator removes members of a consumer group with the same request.
#[test]
fn any_member_can_be_removed_by_a_leave_group() {
    let mut group = TestMachine::with_classic_member(GroupMigration::Bidirectional);
    group.consumer(joining("n")).unwrap();
    let leaving =
        |id: &str| LeavingMember { member_id: id.into(), instance_id: None, reason: None };
    let leave = LeaveGroup { members: vec![leaving("n"), leaving("x")], client: CLIENT };
    let left = group.ask(GroupRequest::LeaveGroup(leave));
    let results = vec![Ok(()), Err(GroupError::UnknownMember)];
    assert_eq!(left, GroupResponse::LeaveGroup(Ok(results)));
    assert_eq!(group.machine.phase().type_name(), "classic");
}

#[test]
fn a_group_goes_on_at_its_next_coordinator_in_the_middle_of_a_change() {
    let mut group = TestMachine::with_classic_member(GroupMigration::Bidirectional);
    group.consumer(joining("n")).unwrap();
    group.reload();
    assert_eq!(group.machine.phase().type_name(), "consumer");
    assert_eq!(group.classic_heartbeat("a", 1), Err(GroupError::RebalanceInProgress));
    assert_eq!(group.consumer(joining("n")).map(|(_, assigned)| assigned), Ok(vec![]));
    group.consumer_leaves("n");
    // The classic group has stored nothing yet.
    group.reload();
    assert_eq!(group.machine.phase().type_name(), "classic");
    assert_eq!(group.classic_heartbeat("a", 1).map_err(|_| ()), Err(()));
    assert!(group.join_as(classic("a", "", &ALL)).is_ok());
}

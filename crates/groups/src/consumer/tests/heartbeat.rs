//! Joining, moving partitions, leaving, and what is refused.

use std::time::Duration;

use super::harness::{REBALANCE, TestConsumers, alive, joining, partitions};
use crate::consumer::ConsumerGroupState;
use crate::{
    ConsumerEpoch, ConsumerHeartbeat, GroupError, GroupOptions, GroupRequest, GroupResponse,
};

#[test]
fn a_partition_moves_once_its_owner_has_given_it_up() {
    let mut group = TestConsumers::new(4);
    let first = group.join("a");
    assert_eq!((first.epoch, first.assigned), (1, Some(partitions(&[0, 1, 2, 3]))));

    // Nothing is free yet.
    let second = group.join("b");
    assert_eq!((second.epoch, second.assigned), (2, Some(partitions(&[]))));
    assert_eq!(group.machine.state(), ConsumerGroupState::Reconciling);

    let told = group.heartbeat(alive("a", 1)).unwrap();
    assert_eq!((told.epoch, told.assigned), (1, Some(partitions(&[0, 1]))));
    assert_eq!(group.heartbeat(alive("b", 2)).unwrap().assigned, None);
    // The member still has all of them.
    assert_eq!(group.report("a", 1, &[0, 1, 2, 3]).epoch, 1);
    assert_eq!(group.heartbeat(alive("b", 2)).unwrap().assigned, None);

    assert_eq!(group.report("a", 1, &[0, 1]).epoch, 2);
    let moved = group.heartbeat(alive("b", 2)).unwrap();
    assert_eq!(moved.assigned, Some(partitions(&[2, 3])));
    assert_eq!(group.machine.state(), ConsumerGroupState::Stable);
}

#[test]
fn a_heartbeat_that_changes_nothing_writes_nothing() {
    let mut group = TestConsumers::new(2);
    group.join("a");
    let writes = group.writes;
    for _ in 0..20 {
        group.advance(Duration::from_secs(5));
        assert_eq!(group.report("a", 1, &[0, 1]).assigned, None);
        assert_eq!(group.heartbeat(joining("a")).unwrap().assigned, Some(partitions(&[0, 1])));
    }
    assert_eq!(group.writes, writes);
}

/// A response tells only of what is stored. Members without changes do not wait.
#[test]
fn a_response_waits_for_the_write_of_its_own_change() {
    let mut group = TestConsumers::new(2);
    group.join("a");
    let joining = group.send(GroupRequest::ConsumerHeartbeat(joining("b")));
    let unchanged = group.send(GroupRequest::ConsumerHeartbeat(alive("b", 0)));
    let told = group.send(GroupRequest::ConsumerHeartbeat(alive("a", 1)));
    assert!(group.responses.is_empty(), "{:?}", group.responses);

    group.finish_write(Ok(()));
    assert!(group.responses.contains_key(&joining) && group.responses.contains_key(&unchanged));
    assert!(!group.responses.contains_key(&told), "it is in the next write");
    group.finish_write(Ok(()));
    assert!(group.responses.contains_key(&told));
}

/// Each waiting response has the whole assignment, and a client may open many connections.
#[test]
fn one_assignment_of_a_member_waits_for_a_write() {
    let mut group = TestConsumers::new(2);
    let joins = [(); 3].map(|()| group.send(GroupRequest::ConsumerHeartbeat(joining("a"))));
    let refused = GroupResponse::ConsumerHeartbeat(Err(GroupError::NotAvailable));
    let responses: Vec<_> = joins.iter().map(|request| group.responses.get(request)).collect();
    assert_eq!(responses, [Some(&refused), Some(&refused), None]);
    group.finish_write(Ok(()));
    assert!(matches!(group.responses[&joins[2]], GroupResponse::ConsumerHeartbeat(Ok(_))));
}

#[test]
fn a_failed_write_is_an_error_that_a_repetition_mends() {
    let mut group = TestConsumers::new(2);
    let request = group.send(GroupRequest::ConsumerHeartbeat(joining("a")));
    group.finish_write(Err(GroupError::NotAvailable));
    let refused = Err(GroupError::NotAvailable);
    assert_eq!(group.responses.remove(&request), Some(GroupResponse::ConsumerHeartbeat(refused)));
    assert!(group.writing.is_none(), "a repetition at once would fail again");
    assert_eq!(group.join("a").assigned, Some(partitions(&[0, 1])));
}

/// Kafka's client repeats everything after an error, also its epoch.
#[test]
fn a_member_that_missed_its_new_epoch_goes_on() {
    let mut group = TestConsumers::new(2);
    group.join("a");
    group.join("b");
    group.heartbeat(alive("a", 1)).unwrap();
    assert_eq!(group.report("a", 1, &[0]).epoch, 2);
    // The response was lost.
    assert_eq!(group.heartbeat(alive("a", 1)), Err(GroupError::FencedMemberEpoch));
    assert_eq!(group.report("a", 1, &[0]).epoch, 2);
    group.leave("b", None, false).unwrap();
    assert_eq!(group.report("a", 1, &[0]).epoch, 3);
    assert_eq!(group.report("a", 1, &[0]).epoch, 3, "lost twice");
    assert_eq!(group.heartbeat(alive("a", 3)).unwrap().epoch, 3);
    assert_eq!(group.heartbeat(alive("a", 1)), Err(GroupError::FencedMemberEpoch));
    assert_eq!(group.heartbeat(alive("a", 4)), Err(GroupError::FencedMemberEpoch));
}

#[test]
fn a_silent_member_is_removed_and_its_partitions_are_free() {
    let mut group = TestConsumers::new(2);
    group.join("a");
    group.join("b");
    for _ in 0..8 {
        group.advance(Duration::from_secs(5));
        assert_eq!(group.heartbeat(alive("b", 2)).unwrap().assigned, None);
    }
    group.advance(Duration::from_secs(5));
    let given = group.heartbeat(alive("b", 2)).unwrap();
    assert_eq!((given.epoch, given.assigned), (3, Some(partitions(&[0, 1]))));
    assert_eq!(group.heartbeat(alive("a", 1)), Err(GroupError::UnknownMember));
}

#[test]
fn a_member_that_keeps_its_partitions_too_long_is_removed() {
    let mut group = TestConsumers::new(2);
    group.join("a");
    group.join("b");
    let steps = REBALANCE.as_secs() / 5;
    for _ in 0..steps {
        assert_eq!(group.heartbeat(alive("a", 1)).unwrap().epoch, 1);
        assert_eq!(group.heartbeat(alive("b", 2)).unwrap().epoch, 2);
        group.advance(Duration::from_secs(5));
    }
    assert_eq!(group.heartbeat(alive("a", 1)), Err(GroupError::UnknownMember));
    let given = group.heartbeat(alive("b", 2)).unwrap();
    assert_eq!((given.epoch, given.assigned), (3, Some(partitions(&[0, 1]))));
}

#[test]
fn a_full_group_accepts_only_its_members() {
    let options = GroupOptions { members_max: 1, ..GroupOptions::default() };
    let mut group = TestConsumers::with(2, options);
    group.join("a");
    assert_eq!(group.heartbeat(joining("b")), Err(GroupError::GroupFull));
    group.join("a");
}

#[test]
fn a_member_that_never_joined_is_unknown() {
    let mut group = TestConsumers::new(2);
    group.join("a");
    assert_eq!(group.heartbeat(alive("b", 1)), Err(GroupError::UnknownMember));
    assert_eq!(group.leave("b", None, false), Err(GroupError::UnknownMember));
}

#[test]
fn a_cluster_that_cannot_store_consumer_groups_keeps_no_member() {
    let mut group = TestConsumers::new(2);
    let request = group.send(GroupRequest::ConsumerHeartbeat(joining("a")));
    group.finish_write(Err(GroupError::Unsupported));
    let refused = Err(GroupError::Unsupported);
    assert_eq!(group.responses.remove(&request), Some(GroupResponse::ConsumerHeartbeat(refused)));
    assert!(group.machine.can_unload());
}

#[test]
fn offsets_need_the_present_epoch_of_a_member() {
    let mut group = TestConsumers::new(2);
    group.join("a");
    let mut check = |member_id: &str, epoch| {
        let consumer = ConsumerEpoch { member_id: member_id.into(), epoch };
        let request = group.send(GroupRequest::CheckConsumer(consumer));
        match group.responses.remove(&request) {
            Some(GroupResponse::CheckConsumer(result)) => result,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(check("a", 1), Ok(()));
    assert_eq!(check("a", 2), Err(GroupError::StaleMemberEpoch));
    assert_eq!(check("b", 1), Err(GroupError::UnknownMember));
}

/// The member cannot know of an epoch that is not stored.
#[test]
fn offsets_are_stored_while_the_next_epoch_is() {
    let mut group = TestConsumers::new(2);
    group.join("a");
    group.join("b");
    group.heartbeat(alive("a", 1)).unwrap();
    let owned = Some(partitions(&[0]));
    group.send(GroupRequest::ConsumerHeartbeat(ConsumerHeartbeat { owned, ..alive("a", 1) }));
    for (is_stored, expected) in [(false, Ok(())), (true, Err(GroupError::StaleMemberEpoch))] {
        if is_stored {
            group.finish_write(Ok(()));
        }
        let consumer = ConsumerEpoch { member_id: "a".into(), epoch: 1 };
        let request = group.send(GroupRequest::CheckConsumer(consumer));
        assert_eq!(group.responses.remove(&request), Some(GroupResponse::CheckConsumer(expected)));
    }
}

//! The stored group.

use ottla_format::command::{ConsumerAssignment, GroupKind};

use super::*;
use crate::consumer::tests::harness::partitions;

#[test]
fn a_response_waits_for_its_write_and_a_group_at_rest_writes_nothing() {
    let mut group = TestMachine::for_streams();
    let request = group.send(GroupRequest::StreamsHeartbeat(Box::new(joining("a"))));
    assert!(group.responses.is_empty());
    group.finish_write(Err(GroupError::NotAvailable));
    let refused = GroupResponse::StreamsHeartbeat(Err(GroupError::NotAvailable));
    assert_eq!(group.responses[&request], refused);
    assert_eq!(group.told(joining("a")), (2, Some(active(&ALL))));
    group.reload();
    group.send(GroupRequest::StreamsHeartbeat(Box::new(alive("a", 2))));
    assert_eq!((group.responses.len(), group.writes.len()), (1, 0));
}

#[test]
fn a_cluster_below_the_feature_level_keeps_no_streams_group() {
    let mut group = TestMachine::for_streams();
    let request = group.send(GroupRequest::StreamsHeartbeat(Box::new(joining("a"))));
    group.finish_write(Err(GroupError::Unsupported));
    let refused = GroupResponse::StreamsHeartbeat(Err(GroupError::Unsupported));
    assert_eq!(group.responses[&request], refused);
    assert_eq!(group.machine.phase().type_name(), "classic");
}

/// The bytes are in the replicated log: no version of Ottla may write others.
#[test]
fn the_stored_bytes_do_not_change() {
    let mut group = TestMachine::for_streams();
    group.topics.set(1, "t", 1);
    group.topics.set(2, "log", 1);
    group.beat(joining("a")).unwrap();
    let (kind, stored) = group.stored.unwrap();
    assert_eq!(kind, GroupKind::Streams);
    let application = b"\x01\0\x01\x010\x01\x01t\0\x01\x03log\0\0\0\0\0\0\0";
    assert_eq!(&stored.application[..], application);
    let profile = b"\x01\x01a\0\0\0\0\0".as_slice();
    let roles = b"\x01\x010\0\0\0".as_slice();
    let member = [profile, b"\x04\0", roles, b"\0\0\0", b"\x01\x010\0\x04", roles].concat();
    assert_eq!(stored.members[0].protocols, [("sticky".into(), member.into())]);
    let assignment = ConsumerAssignment::decode(&stored.members[0].assignment).unwrap();
    assert_eq!(assignment.assigned, partitions(&[0]));
}

#[test]
fn members_join_again_when_their_stored_bytes_are_cut() {
    let mut group = TestMachine::with_two_members();
    let (kind, whole) = group.stored.clone().unwrap();
    let mut damaged = Vec::new();
    for end in 0..whole.application.len() {
        let mut stored = whole.clone();
        stored.application.truncate(end);
        damaged.push(stored);
    }
    for end in 0..whole.members[0].protocols[0].1.len() {
        let mut stored = whole.clone();
        stored.members[0].protocols[0].1.truncate(end);
        damaged.push(stored);
    }
    for stored in damaged {
        group.stored = Some((kind, stored));
        group.reload();
        assert_eq!(group.beat(alive("a", 3)), Err(GroupError::UnknownMember));
        assert!(!group.told(joining("a")).1.unwrap().active.is_empty());
    }
}

//! Static members: they leave, and return to the same partitions.

use std::time::Duration;

use super::harness::{TestConsumers, alive, joining, partitions};
use crate::consumer::ConsumerGroupState;
use crate::{ConsumerHeartbeat, GroupError};

fn named(heartbeat: ConsumerHeartbeat) -> ConsumerHeartbeat {
    ConsumerHeartbeat { instance_id: Some("x".into()), ..heartbeat }
}

#[test]
fn a_static_member_returns_to_its_partitions_without_a_rebalance() {
    let mut group = TestConsumers::new(4);
    group.join("a");
    group.heartbeat(named(joining("b1"))).unwrap();
    group.heartbeat(alive("a", 1)).unwrap();
    group.report("a", 1, &[0, 1]);
    let before = group.heartbeat(named(alive("b1", 2))).unwrap().assigned;
    assert_eq!(before, Some(partitions(&[2, 3])));

    group.leave("b1", Some("x"), true).unwrap();
    group.advance(Duration::from_secs(30));
    assert_eq!(group.heartbeat(alive("a", 2)).unwrap().assigned, None);
    let returned = group.heartbeat(named(joining("b2"))).unwrap();
    assert_eq!((returned.epoch, returned.assigned), (2, before));
    assert_eq!(group.heartbeat(named(alive("b1", 2))), Err(GroupError::FencedInstance));
}

#[test]
fn a_static_member_that_does_not_return_is_removed() {
    let mut group = TestConsumers::new(2);
    group.heartbeat(named(joining("b1"))).unwrap();
    group.leave("b1", Some("x"), true).unwrap();
    group.advance(Duration::from_secs(44));
    assert!(!group.machine.is_empty());
    group.advance(Duration::from_secs(2));
    assert!(group.machine.is_empty());
}

/// Clients choose their ids, also that of another member.
#[test]
fn a_static_member_that_returns_under_the_id_of_another_replaces_it() {
    let mut group = TestConsumers::new(2);
    group.heartbeat(named(joining("b1"))).unwrap();
    group.join("a");
    group.heartbeat(named(alive("b1", 1))).unwrap();
    let owned = Some(partitions(&[0]));
    group.heartbeat(named(ConsumerHeartbeat { owned, ..alive("b1", 1) })).unwrap();
    assert_eq!(group.heartbeat(alive("a", 2)).unwrap().assigned, Some(partitions(&[1])));
    group.leave("b1", Some("x"), true).unwrap();
    group.heartbeat(named(joining("a"))).unwrap();
    group.join("c");
    for _ in 0..3 {
        let owned = Some(partitions(&[0]));
        let epoch = group.heartbeat(named(joining("a"))).unwrap().epoch;
        group.heartbeat(named(ConsumerHeartbeat { owned, ..alive("a", epoch) })).unwrap();
        group.heartbeat(alive("c", epoch)).unwrap();
    }
    assert_eq!(group.machine.state(), ConsumerGroupState::Stable, "no partition is lost");
}

#[test]
fn an_instance_id_has_one_member_at_a_time() {
    let mut group = TestConsumers::new(2);
    group.heartbeat(named(joining("b1"))).unwrap();
    assert_eq!(group.heartbeat(named(joining("b2"))), Err(GroupError::UnreleasedInstance));
    // It lost the response, or was fenced.
    group.heartbeat(named(joining("b1"))).unwrap();
    assert_eq!(group.leave("b2", Some("x"), false), Err(GroupError::FencedInstance));
    group.leave("b1", Some("x"), false).unwrap();
    group.heartbeat(named(joining("b2"))).unwrap();
}

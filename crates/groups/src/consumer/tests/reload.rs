//! The group at its next coordinator.

use std::time::Duration;

use super::harness::{TestConsumers, alive, partitions};
use crate::consumer::ConsumerGroupState;

#[test]
fn a_group_at_rest_goes_on_without_a_change() {
    let mut group = TestConsumers::new(5);
    group.join("a");
    group.join("b");
    group.heartbeat(alive("a", 1)).unwrap();
    group.report("a", 1, &[0, 1, 2]);
    group.heartbeat(alive("b", 2)).unwrap();
    assert_eq!(group.machine.state(), ConsumerGroupState::Stable);

    let writes = group.writes;
    group.reload();
    for _ in 0..3 {
        group.advance(Duration::from_secs(5));
        for member in ["a", "b"] {
            let progress = group.heartbeat(alive(member, 2)).unwrap();
            assert_eq!((progress.epoch, progress.assigned), (2, None));
        }
    }
    assert_eq!(group.writes, writes);
    assert_eq!(group.machine.state(), ConsumerGroupState::Stable);
}

#[test]
fn a_partition_that_is_being_given_up_has_no_other_owner_after_a_reload() {
    let mut group = TestConsumers::new(2);
    group.join("a");
    group.join("b");
    group.heartbeat(alive("a", 1)).unwrap();
    group.reload();
    assert_eq!(group.heartbeat(alive("b", 2)).unwrap().assigned, None);
    assert_eq!(group.report("a", 1, &[0]).assigned, None);
    let given = group.report("b", 2, &[]);
    assert_eq!(given.assigned, Some(partitions(&[1])));
}

#[test]
fn members_that_died_with_their_coordinator_are_removed() {
    let mut group = TestConsumers::new(2);
    group.join("a");
    group.reload();
    group.advance(Duration::from_secs(46));
    assert!(group.machine.can_unload());
    assert!(group.stored.is_some_and(|stored| stored.members.is_empty()));
}

#[test]
fn partitions_still_change_owners_at_the_highest_epoch() {
    let mut group = TestConsumers::new(2);
    group.join("gone");
    group.leave("gone", None, false).unwrap();
    group.stored.as_mut().unwrap().generation = i32::MAX - 1;
    group.reload();
    assert_eq!(group.join("a").epoch, i32::MAX);
    assert_eq!(group.join("b").assigned, Some(partitions(&[])));
    assert_eq!(group.heartbeat(alive("a", i32::MAX)).unwrap().assigned, Some(partitions(&[0])));
    assert_eq!(group.report("b", i32::MAX, &[]).assigned, None);
    group.report("a", i32::MAX, &[0]);
    assert_eq!(group.report("b", i32::MAX, &[]).assigned, Some(partitions(&[1])));
    assert_eq!(group.machine.state(), ConsumerGroupState::Stable);
}

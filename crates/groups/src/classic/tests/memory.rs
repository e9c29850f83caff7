//! The memory of a group is charged, and refused without free memory.

use bytes::Bytes;
use ottla_model::ClientKey;

use super::harness::{CLIENT, SESSION, TestGroup, budget, member, new_member, protocols};
use crate::classic::{ClassicGroup, ClassicGroupState};
use crate::{GroupError, GroupOptions, JoinGroup, MemoryLimit, MemoryPriority, limits, sizes};

/// The memory of a group, added up anew.
pub fn used_memory(group: &ClassicGroup) -> usize {
    let members: usize = group.members.iter().map(|member| member.size().in_memory()).sum();
    let pending: usize = group.pending_members.keys().map(|id| sizes::pending_member(id)).sum();
    let parts: usize = group.members.iter().map(|member| member.assignment.len()).sum();
    let assignment = group.assignment.charge.as_ref().map_or(0, |charge| charge.bytes());
    assert!(parts <= assignment, "an assignment without a charge");
    if let Some(storing) = &group.assignment.storing {
        assert_eq!(sizes::assignment(storing.iter()), assignment);
    }
    members + pending + assignment
}

/// A share of this much for the one client of these tests.
fn share(bytes: usize) -> TestGroup {
    TestGroup::within(GroupOptions::default(), budget(bytes * limits::CLIENT_SHARE))
}

fn empty_protocols(count: usize) -> Vec<(std::sync::Arc<str>, Bytes)> {
    protocols(&[""]).into_iter().cycle().take(count).collect()
}

#[test]
fn protocols_without_name_and_metadata_cost_memory() {
    let mut group = TestGroup::new();
    group.join_in_two_steps("a");
    let of_one = group.budget.used();
    let (id, _) = group.join_in_two_steps("b");
    group.join(JoinGroup {
        protocols: [protocols(&["range"]), empty_protocols(60)].concat(),
        ..member(&id)
    });
    let of_many = group.budget.used() - of_one;
    assert!(of_many > of_one + 60 * 150, "{of_many} beside {of_one}");
}

#[test]
fn empty_protocols_count_for_the_metadata_of_a_group() {
    let (mut group, _) = TestGroup::stable(&["a"]);
    let each = 48;
    let protocols =
        [protocols(&["range"]), empty_protocols(limits::GROUP_METADATA_BYTES_MAX / each)];
    let join = JoinGroup {
        protocols: protocols.concat(),
        requires_known_member_id: false,
        ..new_member("b")
    };
    let request = group.join(join);
    assert_eq!(group.join_error(request).error, GroupError::GroupFull);
}

#[test]
fn a_new_member_without_free_memory_receives_a_retriable_error() {
    let mut group = share(6_000);
    let first = group.join(JoinGroup { requires_known_member_id: false, ..new_member("a") });
    for name in ["b", "c", "d", "e"] {
        group.join(JoinGroup { requires_known_member_id: false, ..new_member(name) });
    }
    let refused: Vec<_> = group.output.joins.values().collect();
    assert!((1..4).contains(&refused.len()));
    for refused in refused {
        let refused = refused.as_ref().unwrap_err();
        assert_eq!((refused.error, &*refused.member_id), (GroupError::NotAvailable, ""));
    }
    group.advance(std::time::Duration::from_secs(6));
    assert!(group.joined(first).members.len() >= 2, "who was in stays in");
}

#[test]
fn a_pending_member_can_join_once_memory_is_free() {
    let mut group = share(4_000);
    let (first, _) = group.join_in_two_steps("a");
    let told = group.join(new_member("b"));
    let id = group.join_error(told).member_id;
    let big = JoinGroup { protocols: protocols(&["range", &"x".repeat(200)]), ..member(&id) };
    let refused = group.join(JoinGroup { client_id: "y".repeat(2_000).into(), ..big });
    let refused = group.join_error(refused);
    assert_eq!((refused.error, &refused.member_id), (GroupError::NotAvailable, &id));
    group.leave(&first, None);
    let again = group.join(member(&id));
    group.advance(std::time::Duration::from_secs(6));
    assert_eq!(group.joined(again).members.len(), 1);
}

#[test]
fn pending_members_use_memory_until_they_expire() {
    let mut group = share(64 << 10);
    let mut given = 0;
    loop {
        let request = group.join(new_member(&format!("m{given}")));
        if group.join_error(request).error == GroupError::NotAvailable {
            break;
        }
        given += 1;
    }
    assert!((100..300).contains(&given), "{given}");
    let long = JoinGroup { session_timeout_ms: 1_800_000, ..new_member("z") };
    group.advance(SESSION);
    let request = group.join(long);
    assert_eq!(group.join_error(request).error, GroupError::MemberIdRequired);
    group.advance(limits::PENDING_MEMBER_LIFE_MAX);
    assert!(group.machine.can_unload(), "long before its session would end");
    assert_eq!(group.budget.used(), 0);
}

#[test]
fn an_unchanged_member_joins_again_without_free_memory() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    let mut others = Vec::new();
    for client in 1..=9 {
        let client = ClientKey::of_address([10, 0, 0, client].into());
        while let Ok(charge) = group.budget.try_charge(client, 1 << 20, MemoryPriority::Member) {
            others.push(charge);
        }
    }
    let a = group.join(member(&ids[0]));
    let b = group.join(member(&ids[1]));
    assert_eq!(group.joined(a).generation, 2);
    group.joined(b);
    let new = group.join(new_member("c"));
    assert_eq!(group.join_error(new).error, GroupError::NotAvailable);
}

#[test]
fn an_assignment_without_free_memory_reaches_no_member() {
    let mut group = share(40_000);
    let (id, joining) = group.join_in_two_steps("a");
    group.advance(std::time::Duration::from_secs(6));
    group.joined(joining);
    let big = "x".repeat(50_000);
    let sync = group.sync(&id, 1, &[(&id, &big)]);
    assert_eq!(group.synced(sync), Err(GroupError::NotAvailable));
    assert_eq!(group.state(), ClassicGroupState::PreparingRebalance);
    let again = group.join(member(&id));
    assert_eq!(group.joined(again).generation, 2);
    let sync = group.sync(&id, 2, &[(&id, "small"), ("nobody", &big)]);
    group.finish_store(Ok(()));
    assert_eq!(group.synced(sync).unwrap().assignment, "small");
}

#[test]
fn a_stored_group_is_loaded_without_free_memory() {
    let (mut group, ids) = TestGroup::stable(&["a", "b"]);
    group.join(member(&ids[0]));
    group.join(member(&ids[1]));
    group.sync(&ids[0], 2, &[(&ids[0], "part")]);
    let metadata = group.finish_store(Ok(()));
    let next = group.reloaded_within(metadata, budget(1));
    assert_eq!(next.budget.used(), used_memory(&next.machine));
    assert!(next.budget.used() > 2_000);
}

#[test]
fn limits_reserve_memory_for_higher_priorities() {
    const BOUND: usize = 1_000;
    let budget = budget(BOUND * limits::CLIENT_SHARE);
    let mut held = Vec::new();
    for (priority, part) in [
        (MemoryPriority::NewGroup, 750),
        (MemoryPriority::StoredGroup, 875),
        (MemoryPriority::Member, 1_000),
    ] {
        while let Ok(charge) = budget.try_charge(CLIENT, 5, priority) {
            held.push(charge);
        }
        assert_eq!(budget.used(), part);
    }
    let refused = budget.try_charge(CLIENT, 1, MemoryPriority::Member);
    assert_eq!(refused.map(|charge| charge.bytes()), Err(MemoryLimit::Client));
    // The same client by another spelling of its address; and others, until all is used.
    let mapped = ClientKey::of_address("::ffff:127.0.0.1".parse().unwrap());
    assert!(budget.try_charge(mapped, 1, MemoryPriority::Member).is_err());
    for client in 1..=3 {
        held.push(
            budget
                .try_charge(
                    ClientKey::of_address([10, 0, 0, client].into()),
                    BOUND,
                    MemoryPriority::Member,
                )
                .unwrap(),
        );
    }
    let refused =
        budget.try_charge(ClientKey::of_address([10, 0, 0, 9].into()), 1, MemoryPriority::Member);
    assert_eq!(refused.map(|charge| charge.bytes()), Err(MemoryLimit::Broker));
    held.clear();
    assert_eq!(budget.used(), 0);
}

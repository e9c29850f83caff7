//! Requests about groups that are not in memory, requests with invalid names, and the limit on groups
//! in memory.

use std::sync::Arc;

use ottla_model::{ClientKey, GroupId, NamespaceName};

use super::{MemoryControl, PARTITIONS, TestCoordinator, group, offset_commit};
use crate::classic::tests::harness::{CLIENT, member, new_member, static_member, sync};
use crate::{
    GroupError, Heartbeat, JoinGroup, LeaveGroup, LeavingMember, MemoryPriority, OffsetCommit,
    SyncGroup, limits,
};

const MANY: usize = 300;

fn named(n: usize) -> GroupId {
    GroupId::from(format!("group-{n}").as_str())
}

fn heartbeat(member_id: &str) -> Heartbeat {
    Heartbeat { member_id: member_id.into(), instance_id: None, generation: 1 }
}

fn leave(member_id: &str) -> LeaveGroup {
    let leaving = LeavingMember { member_id: member_id.into(), instance_id: None, reason: None };
    LeaveGroup { members: vec![leaving], client: CLIENT }
}

/// Sends every request that does not create a group; expects Kafka's responses for unknown groups.
async fn ask_everything(coordinator: &TestCoordinator, group: &GroupId) {
    let unknown = GroupError::UnknownMember;
    let groups = &coordinator.groups;
    assert_eq!(groups.heartbeat(group, heartbeat("m")).await, Err(unknown));
    assert_eq!(groups.sync_group(group, sync("m", 1, &[("m", "all")])).await, Err(unknown));
    assert_eq!(groups.leave_group(group, leave("m")).await, Ok(vec![Err(unknown)]));
    let refused = groups.join_group(group, member("m")).await.unwrap_err();
    assert_eq!((refused.error, &*refused.member_id), (unknown, "m"));
    let refused =
        groups.join_group(group, JoinGroup { session_timeout_ms: 1, ..new_member("m") }).await;
    assert_eq!(refused.unwrap_err().error, GroupError::InvalidSessionTimeout);
    let invalid = JoinGroup { session_timeout_ms: 1, ..new_member("m") };
    let refused = groups.join_group(&GroupId::from(""), invalid).await;
    assert_eq!(refused.unwrap_err().error, GroupError::InvalidGroupId, "the id is checked first");
}

#[tokio::test(start_paused = true)]
async fn requests_about_groups_that_do_not_exist_leave_nothing() {
    let coordinator = TestCoordinator::new();
    for n in 0..MANY {
        ask_everything(&coordinator, &named(n)).await;
        let commit =
            OffsetCommit { member_id: "m".into(), generation: 1, ..offset_commit(&[(0, 1)]) };
        let refused = coordinator.groups.commit_offsets(&named(n), commit.clone()).await;
        assert_eq!(refused, Err(GroupError::GroupNotFound));
        let old = OffsetCommit { supports_group_id_not_found: false, ..commit };
        let refused = coordinator.groups.commit_offsets(&named(n), old).await;
        assert_eq!(refused, Err(GroupError::IllegalGeneration));
    }
    assert_eq!(coordinator.groups.loaded(), 0);
    assert_eq!(coordinator.memory.groups.used(), 0);
    assert_eq!(coordinator.memory.requests.used(), 0);
    assert!(coordinator.control.group_writes().is_empty());
}

#[tokio::test(start_paused = true)]
async fn requests_about_a_stored_group_without_members_leave_nothing() {
    let coordinator = TestCoordinator::new();
    coordinator.commit(1).await.unwrap();
    let next = TestCoordinator::on(coordinator.control.clone(), 2);
    ask_everything(&next, &group()).await;
    let commit = OffsetCommit { member_id: "m".into(), generation: 1, ..offset_commit(&[(0, 2)]) };
    let refused = next.groups.commit_offsets(&group(), commit).await;
    assert_eq!(refused, Err(GroupError::UnknownMember));
    assert_eq!((next.groups.loaded(), next.memory.groups.used()), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn any_request_about_a_stored_group_with_members_loads_it() {
    let coordinator = TestCoordinator::new();
    let id = coordinator.stable_member().await;
    let next = TestCoordinator::on(coordinator.control.clone(), 2);
    assert_eq!(next.heartbeat("nobody", 1).await, Err(GroupError::UnknownMember));
    assert_eq!(next.groups.loaded(), 1);
    assert_eq!(next.heartbeat(&id, 1).await, Ok(()));
}

/// A client's share of the memory may hold fewer offsets than a group has.
#[tokio::test(start_paused = true)]
async fn offsets_without_memory_are_not_read() {
    const OFFSETS: i32 = 3_500;
    let coordinator = TestCoordinator::first(MemoryControl::default(), OFFSETS);
    let offsets: Vec<_> = (0..OFFSETS).map(|index| (index, 1)).collect();
    coordinator.groups.commit_offsets(&group(), offset_commit(&offsets)).await.unwrap();
    let reads = coordinator.control.offset_reads();
    let share = limits::REQUESTS_BYTES_MAX / limits::CLIENT_SHARE;
    for partitions in [None, Some((0..OFFSETS).map(super::partition).collect())] {
        // A page of a thousand offsets takes 80,000 bytes.
        let mut memory = coordinator.groups.reserve(CLIENT, share - 125_000).unwrap();
        let deadline = tokio::time::Instant::now() + limits::LOAD_WAIT;
        let groups = &coordinator.groups;
        let refused = groups.fetch_offsets(&group(), partitions, &mut memory, deadline).await;
        assert_eq!(refused, Err(GroupError::Loading));
    }
    assert_eq!(coordinator.control.offset_reads() - reads, 4, "two of four pages each time");
    assert_eq!(coordinator.fetch(&group()).await.unwrap().len(), offsets.len());
}

#[tokio::test(start_paused = true)]
async fn requests_receive_loading_while_the_control_plane_is_away() {
    let coordinator = TestCoordinator::new();
    coordinator.control.set_unavailable(true);
    let mut asked = Vec::new();
    for n in 0..MANY {
        let groups = coordinator.groups.clone();
        asked.push(tokio::spawn(async move { groups.heartbeat(&named(n), heartbeat("m")).await }));
    }
    let begun = tokio::time::Instant::now();
    for asked in asked {
        assert_eq!(asked.await.unwrap(), Err(GroupError::Loading));
    }
    assert!(begun.elapsed() <= limits::LOAD_WAIT * 2);
    coordinator.control.set_unavailable(false);
    assert_eq!(
        coordinator.groups.heartbeat(&named(0), heartbeat("m")).await,
        Err(GroupError::UnknownMember)
    );
}

#[tokio::test(start_paused = true)]
async fn a_client_at_its_limit_loses_its_longest_idle_group() {
    let coordinator = TestCoordinator::new();
    coordinator.groups.commit_offsets(&named(0), offset_commit(&[(0, 1)])).await.unwrap();
    let mut others = Vec::new();
    while let Ok(charge) =
        coordinator.memory.groups.try_charge(CLIENT, 1 << 10, MemoryPriority::NewGroup)
    {
        others.push(charge);
    }
    others.truncate(others.len() - 8);
    for n in 1..MANY {
        assert_eq!(
            coordinator.groups.commit_offsets(&named(n), offset_commit(&[(0, 1)])).await,
            Ok(vec![]),
            "{n}"
        );
        assert!(coordinator.groups.loaded() <= 2);
    }
    // Groups with an assigned member id are not evicted.
    let mut told = Vec::new();
    let refused = loop {
        let group = named(MANY + told.len());
        let refused = coordinator.groups.join_group(&group, new_member("m")).await.unwrap_err();
        if refused.error != GroupError::MemberIdRequired {
            break refused.error;
        }
        told.push((group, refused.member_id));
    };
    assert_eq!((refused, told.len()), (GroupError::NotAvailable, 2));
    drop(others);
    for (group, id) in told {
        assert_eq!(coordinator.groups.join_group(&group, member(&id)).await.unwrap().generation, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn stored_groups_have_room_when_new_ones_have_none() {
    let coordinator = TestCoordinator::new();
    coordinator.commit(1).await.unwrap();
    let id = coordinator.stable_member_in(&named(7)).await;
    let next = TestCoordinator::on(coordinator.control.clone(), 2);
    let mut others = Vec::new();
    for client in 1..=9 {
        let client = ClientKey::of_address([10, 0, 0, client].into());
        while let Ok(charge) =
            next.memory.groups.try_charge(client, 1 << 16, MemoryPriority::NewGroup)
        {
            others.push(charge);
        }
    }
    let refused = next.groups.join_group(&named(1), new_member("m")).await.unwrap_err();
    assert_eq!(refused.error, GroupError::NotAvailable);
    let told = next.groups.join_group(&group(), new_member("m")).await.unwrap_err();
    assert_eq!(told.error, GroupError::MemberIdRequired, "it has offsets");
    assert_eq!(next.groups.heartbeat(&named(7), heartbeat(&id)).await, Ok(()), "it has members");
    next.register_again();
    assert_eq!(next.groups.heartbeat(&named(7), heartbeat(&id)).await, Ok(()), "loaded again");
}

#[tokio::test(start_paused = true)]
async fn a_committed_offset_makes_a_loaded_group_a_stored_one() {
    let coordinator = TestCoordinator::new();
    let missing = offset_commit(&[(PARTITIONS, 1)]);
    coordinator.groups.commit_offsets(&group(), missing).await.unwrap();
    let mut others = Vec::new();
    while let Ok(charge) =
        coordinator.memory.groups.try_charge(CLIENT, 1 << 8, MemoryPriority::NewGroup)
    {
        others.push(charge);
    }
    let refused = coordinator.groups.join_group(&group(), new_member("m")).await.unwrap_err();
    assert_eq!(refused.error, GroupError::NotAvailable, "nothing of it is stored");
    coordinator.commit(1).await.unwrap();
    let told = coordinator.groups.join_group(&group(), new_member("m")).await.unwrap_err();
    assert_eq!(told.error, GroupError::MemberIdRequired);
}

#[tokio::test(start_paused = true)]
async fn names_that_are_too_long_are_refused_by_every_request() {
    let coordinator = TestCoordinator::new();
    let groups = &coordinator.groups;
    let long = |bytes: usize| -> Arc<str> { "x".repeat(bytes + 1).into() };
    let group_id = GroupId(long(limits::GROUP_ID_BYTES_MAX));
    let invalid = GroupError::InvalidGroupId;
    assert_eq!(groups.join_group(&group_id, new_member("a")).await.unwrap_err().error, invalid);
    assert_eq!(groups.sync_group(&group_id, sync("a", 1, &[])).await, Err(invalid));
    assert_eq!(groups.heartbeat(&group_id, heartbeat("a")).await, Err(invalid));
    assert_eq!(groups.leave_group(&group_id, leave("a")).await, Err(invalid));
    assert_eq!(groups.commit_offsets(&group_id, offset_commit(&[(0, 1)])).await, Err(invalid));
    assert_eq!(coordinator.fetch(&group_id).await, Err(invalid));
    assert_eq!(groups.coordinators().of(&group_id), Err(invalid));

    let instance_id = Some(long(limits::INSTANCE_ID_BYTES_MAX));
    let join = JoinGroup { instance_id: instance_id.clone(), ..static_member("i", 1) };
    let refused = groups.join_group(&group(), join).await.unwrap_err();
    assert_eq!(refused.error, GroupError::InvalidRequest);
    let member_id = long(limits::MEMBER_ID_BYTES_MAX);
    let unknown = GroupError::UnknownMember;
    assert_eq!(groups.join_group(&group(), member(&member_id)).await.unwrap_err().error, unknown);
    let beat = Heartbeat { instance_id: instance_id.clone(), ..heartbeat("a") };
    assert_eq!(groups.heartbeat(&group(), beat).await, Err(unknown));
    assert_eq!(groups.heartbeat(&group(), heartbeat(&member_id)).await, Err(unknown));
    assert_eq!(groups.sync_group(&group(), sync(&member_id, 1, &[])).await, Err(unknown));
    assert_eq!(groups.leave_group(&group(), leave(&member_id)).await, Ok(vec![Err(unknown)]));
    let commit = OffsetCommit { member_id, generation: 1, ..offset_commit(&[(0, 1)]) };
    assert_eq!(groups.commit_offsets(&group(), commit).await, Err(unknown));

    let name = long(limits::PROTOCOL_NAME_BYTES_MAX);
    let inconsistent = GroupError::InconsistentProtocol;
    let one = vec![(name.clone(), Default::default())];
    let many = vec![("p".into(), Default::default()); limits::PROTOCOLS_PER_MEMBER_MAX + 1];
    for join in [
        JoinGroup { protocol_type: name.clone(), ..new_member("a") },
        JoinGroup { protocols: one, ..new_member("a") },
        JoinGroup { protocols: many, ..new_member("a") },
    ] {
        assert_eq!(groups.join_group(&group(), join).await.unwrap_err().error, inconsistent);
    }
    let named = SyncGroup { protocol: Some(name), ..sync("a", 1, &[]) };
    assert_eq!(groups.sync_group(&group(), named).await, Err(inconsistent));
    assert_eq!(coordinator.groups.loaded(), 0);
}

#[tokio::test(start_paused = true)]
async fn names_of_the_longest_length_are_accepted() {
    let coordinator = TestCoordinator::new();
    let longest = "x".repeat(limits::GROUP_ID_BYTES_MAX);
    let group_id = GroupId::from(longest.as_str());
    assert_eq!(
        coordinator.groups.commit_offsets(&group_id, offset_commit(&[(0, 1)])).await,
        Ok(vec![])
    );
    let instance_id: Arc<str> = "é".repeat(limits::INSTANCE_ID_BYTES_MAX / 2).into();
    let join = JoinGroup { instance_id: Some(instance_id), ..static_member("i", 1) };
    let joined = coordinator.groups.join_group(&group_id, join).await.unwrap();
    assert!(joined.member_id.len() <= limits::MEMBER_ID_BYTES_MAX, "{}", joined.member_id);
    let id = joined.member_id;
    let synced =
        coordinator.groups.sync_group(&group_id, sync(&id, 1, &[(&id, "all")])).await.unwrap();
    assert_eq!(synced.assignment, "all");
}

#[tokio::test(start_paused = true)]
async fn pending_commits_of_all_groups_are_bounded() {
    let coordinator = TestCoordinator::new();
    coordinator.control.set_unavailable(true);
    let (mut waiting, mut refused) = (Vec::new(), 0);
    let metadata: Arc<str> = "x".repeat(limits::OFFSET_METADATA_LENGTH_MAX).into();
    for n in 0..MANY {
        let groups = coordinator.groups.clone();
        let big = |i| (super::partition(i), super::offset(1));
        let mut commit =
            OffsetCommit { offsets: (0..100).map(big).collect(), ..offset_commit(&[]) };
        commit.offsets.values_mut().for_each(|offset| offset.metadata = metadata.clone());
        waiting.push(tokio::spawn(async move { groups.commit_offsets(&named(n), commit).await }));
        tokio::task::yield_now().await;
        assert!(
            coordinator.memory.requests.used() <= limits::REQUESTS_BYTES_MAX / limits::CLIENT_SHARE
        );
    }
    for waiting in waiting {
        refused += usize::from(waiting.await.unwrap() == Err(GroupError::NotAvailable));
    }
    assert!(refused > MANY / 2, "{refused}");
    assert_eq!(coordinator.memory.requests.used(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_namespace_with_many_clients_leaves_memory_to_the_groups_of_others() {
    let coordinator = TestCoordinator::new();
    let group_of = |namespace: &str| {
        GroupId::from(format!("{}g", NamespaceName::new(namespace).unwrap().prefix()).as_str())
    };
    let of_red = coordinator.memory.groups.of_group(&group_of("red"));
    let fill = |priority| {
        let mut held = Vec::new();
        for client in (1..=8).map(|host| ClientKey::of_address([10, 0, 0, host].into())) {
            held.extend(std::iter::from_fn(|| of_red.try_charge(client, 4_096, priority).ok()));
        }
        held
    };
    let join = async |namespace| {
        let group = group_of(namespace);
        coordinator.groups.join_group(&group, new_member("m")).await.unwrap_err().error
    };
    let of_new_members = fill(MemoryPriority::NewGroup);
    assert_eq!(of_red.used(), limits::GROUPS_BYTES_MAX / 8 * 3);
    let of_present_members = fill(MemoryPriority::Member);
    assert_eq!(of_red.used(), limits::GROUPS_BYTES_MAX / 2);
    assert_eq!(join("red").await, GroupError::NotAvailable);
    assert_eq!(join("blue").await, GroupError::MemberIdRequired);
    drop((of_new_members, of_present_members));
    assert_eq!(join("red").await, GroupError::MemberIdRequired);
}

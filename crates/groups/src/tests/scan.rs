//! Groups whose members died with their broker.

use std::time::Duration;

use ottla_control_api::GroupStore;
use ottla_env::delay;
use ottla_format::command::{GroupKind, GroupMember, GroupMetadata, PutGroup};
use ottla_model::GroupId;
use ottla_test_kit::MemoryControl;
use ottla_test_kit::values::broker;
use tokio::task::JoinHandle;

use super::{TestCoordinator, group};
use crate::classic::tests::harness::SESSION;
use crate::limits;
use crate::tests::author;

/// More than a page.
const MANY: usize = limits::SCAN_PAGE_GROUPS * 2 + 1;

fn start_scans(coordinator: &TestCoordinator) -> JoinHandle<()> {
    let groups = coordinator.groups.clone();
    tokio::spawn(async move { groups.load_groups_with_members().await })
}

/// Waits until a scan has loaded the groups, and their members have expired.
async fn long_enough() {
    delay(limits::SCAN_INTERVAL + 2 * SESSION).await;
}

fn members(control: &MemoryControl, group: &str) -> usize {
    control.stored_group(group).metadata.map_or(0, |metadata| metadata.members.len())
}

/// Stores groups of one member each.
async fn store_many(control: &MemoryControl) {
    for n in 0..MANY {
        let member = GroupMember {
            member_id: "m".into(),
            instance_id: None,
            client_id: "app".into(),
            client_host: "/127.0.0.1".into(),
            session_timeout_ms: SESSION.as_millis() as i32,
            rebalance_timeout_ms: 60_000,
            protocols: vec![],
            assignment: Default::default(),
        };
        let metadata = GroupMetadata {
            generation: 1,
            protocol_type: "consumer".into(),
            protocol: None,
            leader: Some("m".into()),
            members: vec![member],
            application: bytes::Bytes::new(),
        };
        let group = GroupId::from(format!("g{n:04}").as_str());
        let put =
            PutGroup { author: author(1), group, kind: GroupKind::Classic, metadata, fence: None };
        control.put_group(put).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn members_that_died_with_their_broker_expire_without_requests() {
    let before = TestCoordinator::new();
    before.stable_member().await;
    before.groups.stop().await;
    let after = TestCoordinator::on(before.control.clone(), 2);
    let loading = start_scans(&after);
    delay(SESSION / 2).await;
    assert_eq!((after.groups.loaded(), members(&after.control, "g")), (1, 1));
    delay(SESSION).await;
    assert_eq!(members(&after.control, "g"), 0);
    delay(2 * limits::UNLOAD_AFTER).await;
    assert_eq!(after.groups.loaded(), 0);
    loading.abort();
}

#[tokio::test(start_paused = true)]
async fn members_that_return_in_time_stay() {
    let before = TestCoordinator::new();
    let id = before.stable_member().await;
    before.groups.stop().await;
    let reads = before.control.group_reads();
    let after = TestCoordinator::on(before.control.clone(), 2);
    let loading = start_scans(&after);
    for _ in 0..30 {
        delay(SESSION / 2).await;
        assert_eq!(after.heartbeat(&id, 1).await, Ok(()));
    }
    // The group is read once, by the scan or by the first heartbeat.
    assert_eq!(after.control.group_reads(), reads + 1);
    assert_eq!(members(&after.control, "g"), 1);
    loading.abort();
}

#[tokio::test(start_paused = true)]
async fn all_groups_with_members_are_loaded_page_by_page() {
    let coordinator = TestCoordinator::new();
    coordinator.commit(1).await.unwrap();
    store_many(&coordinator.control).await;
    let next = TestCoordinator::on(coordinator.control.clone(), 2);
    let loading = start_scans(&next);
    delay(limits::SCAN_PAGE_PAUSE / 2).await;
    assert_eq!(next.groups.loaded(), limits::SCAN_PAGE_GROUPS);
    delay(3 * limits::SCAN_PAGE_PAUSE).await;
    assert_eq!(next.groups.loaded(), MANY, "and not the one without members");
    long_enough().await;
    assert_eq!(members(&coordinator.control, "g0000") + members(&coordinator.control, "g0128"), 0);
    loading.abort();
}

#[tokio::test(start_paused = true)]
async fn a_later_scan_loads_the_groups_that_failed() {
    let coordinator = TestCoordinator::new();
    store_many(&coordinator.control).await;
    coordinator.control.set_unavailable(true);
    let loading = start_scans(&coordinator);
    delay(Duration::from_secs(1)).await;
    assert_eq!(coordinator.groups.loaded(), 0);
    coordinator.control.set_unavailable(false);
    delay(limits::SCAN_INTERVAL).await;
    assert_eq!(coordinator.groups.loaded(), MANY);
    // A fenced registration releases its groups, with members that it could not remove.
    coordinator.control.end_session();
    delay(2 * SESSION).await;
    assert_eq!(members(&coordinator.control, "g0000"), 1);
    coordinator.register_again();
    long_enough().await;
    assert_eq!(members(&coordinator.control, "g0000") + members(&coordinator.control, "g0128"), 0);
    loading.abort();
}

#[tokio::test(start_paused = true)]
async fn a_scan_skips_groups_of_other_brokers() {
    let coordinator = TestCoordinator::new();
    coordinator.stable_member().await;
    let other = (2..100).map(|id| broker(id, "")).find(|other| {
        *coordinator.brokers.lock().unwrap() = vec![broker(1, ""), other.clone()];
        coordinator.groups.coordinators().of(&group()).unwrap().author.broker == other.author.broker
    });
    assert!(other.is_some());
    coordinator.groups.stop().await;
    let next = TestCoordinator::on(coordinator.control.clone(), 2);
    *next.brokers.lock().unwrap() = coordinator.brokers.lock().unwrap().clone();
    let loading = start_scans(&next);
    long_enough().await;
    assert_eq!((next.groups.loaded(), members(&next.control, "g")), (0, 1));
    // The group moves to this broker.
    *next.brokers.lock().unwrap() = vec![broker(1, "")];
    long_enough().await;
    assert_eq!(members(&next.control, "g"), 0);
    loading.abort();
}

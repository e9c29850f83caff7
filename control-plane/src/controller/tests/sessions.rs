//! Expiry of broker sessions and unused groups. Without anything to expire, it writes no log
//! entries.

use std::time::Duration;

use ottla_control_api::OpError;
use ottla_control_api::view::{Change, WatchEvent};
use ottla_control_api::watch::WatchStart;
use ottla_format::command::{CommitOffsets, CommittedOffset, Fenced, ObjectOutcome};
use ottla_model::{BrokerId, GroupId, Offset};

use super::cluster::TestCluster;
use super::harness::{PARTITION, commit, commit_many, register};

#[tokio::test(start_paused = true)]
async fn a_silent_broker_is_fenced_and_a_renewing_one_is_not() {
    let mut cluster = TestCluster::new(1);
    cluster.options = |options| options.session = Duration::from_millis(1_500);
    let _entered = cluster.network.enter();
    let member = cluster.start(1).await.unwrap();
    let controller = &member.controller;
    let api = controller.api();
    let registration = register(&api, 1).await;
    assert_eq!(registration.session_ms, 1_500);
    for _ in 0..8 {
        ottla_env::delay(Duration::from_millis(400)).await;
        api.renew_session(registration.author).await.unwrap();
    }
    let mut events = api.watch(WatchStart::default());
    loop {
        match events.next().await.unwrap() {
            WatchEvent::Changes { changes, .. }
                if changes.contains(&Change::BrokerGone(BrokerId(1))) =>
            {
                break;
            }
            _ => {}
        }
    }
    assert_eq!(api.renew_session(registration.author).await, Err(OpError::Refused(Fenced)));
    assert_eq!(
        api.commit_objects(commit(registration.author, 0, 0)).await.unwrap(),
        [ObjectOutcome::Fenced]
    );
    member.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_group_that_nobody_uses_is_forgotten_after_its_time() {
    let mut cluster = TestCluster::new(1);
    cluster.options = |options| options.offsets_retention = Duration::from_secs(2);
    let _entered = cluster.network.enter();
    let member = cluster.start(1).await.unwrap();
    let controller = &member.controller;
    commit_many(controller, 1, 1).await;
    let api = controller.api();
    let author = register(&api, 1).await.author;
    let group = GroupId::from("readers");
    let commit = async || {
        let offset = CommittedOffset { offset: Offset(5), leader_epoch: -1, metadata: "".into() };
        let offsets = vec![(PARTITION, offset)];
        let request = CommitOffsets { author, group: group.clone(), offsets, fence: None };
        assert_eq!(api.commit_offsets(request).await.unwrap(), []);
    };
    // Repeated use for longer than the retention of an unused group.
    for _ in 0..6 {
        commit().await;
        cluster.clocks[&1].advance(500);
        ottla_env::delay(Duration::from_millis(500)).await;
        assert!(api.group(&group).await.unwrap().is_some());
    }
    while api.group(&group).await.unwrap().is_some() {
        cluster.clocks[&1].advance(100);
        ottla_env::delay(Duration::from_millis(100)).await;
    }
    let applied = controller.digest().0;
    ottla_env::delay(Duration::from_millis(1_500)).await;
    assert_eq!(controller.digest().0, applied, "nobody asks again");
    member.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_controller_writes_no_log() {
    let cluster = TestCluster::new(1);
    let _entered = cluster.network.enter();
    let member = cluster.start(1).await.unwrap();
    let controller = &member.controller;
    let author = register(&controller.api(), 1).await.author;
    // The marker of the last entry.
    ottla_env::delay(Duration::from_millis(300)).await;
    let applied = controller.digest().0;
    let operations = cluster.disks[&1].operations();
    for _ in 0..4 {
        controller.api().renew_session(author).await.unwrap();
        ottla_env::delay(Duration::from_millis(400)).await;
    }
    assert_eq!(cluster.disks[&1].operations(), operations);
    assert_eq!(controller.digest().0, applied);
    member.stop().await;
}

//! Very much that expires at once. One command expires a part of it, and the next one follows without a pause.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::ControlPlane;
use ottla_control_api::view::{Change, WatchEvent};
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_format::command::{
    ChangeTopicConfigs, CommandBody, CommitBatch, CommitObjects, CommitOffsets, CommittedOffset,
};
use ottla_model::{AppliedIndex, BrokerAuthor, BytePosition, GroupId, Offset};
use tokio::time::{Instant, timeout};

use super::cluster::{TestCluster, propose};
use super::harness::{PARTITION, TOPIC, commit, commit_many, register};
use crate::limits::HOUSEKEEPING_STEP;

/// No test waits longer, in simulated time.
const PATIENCE: Duration = Duration::from_secs(60);

/// Extents of one object. All objects together have as many as four commands trim.
const EXTENTS: u64 = 10_000;
const OBJECTS: u64 = 31;

/// As many groups as four commands forget.
const GROUPS: u64 = 3_500;

/// An object with very many extents of one partition: there are gaps between its batches.
fn object_of_extents(author: BrokerAuthor, seq: u64) -> CommitObjects {
    let mut command = commit(author, seq, seq);
    let object = &mut command.objects[0];
    let first = object.batches[0].clone();
    object.batches = (0..EXTENTS)
        .map(|at| CommitBatch { position: BytePosition(64 + 1_000 * at), ..first.clone() })
        .collect();
    object.size = 64 + 1_000 * EXTENTS;
    command
}

/// Waits until the partition changes. Returns the last entry by then, and the log start.
async fn next_log_start(events: &mut Box<dyn Watch>) -> (AppliedIndex, Offset) {
    loop {
        let event = events.next().await.unwrap();
        if let WatchEvent::Changes { applied, changes } = event
            && let Some(Change::Partition { bounds, .. }) = changes.last()
        {
            return (applied, bounds.log_start);
        }
    }
}

/// Commits an object after the first trim, and waits for the last one.
async fn commit_between_trims(api: Arc<dyn ControlPlane>, author: BrokerAuthor) {
    let end = Offset((10 * EXTENTS * OBJECTS) as i64);
    let mut events =
        api.watch(WatchStart { interest: [PARTITION].into(), ..WatchStart::default() });
    let (_, log_start) = next_log_start(&mut events).await;
    assert!(log_start > Offset(0) && log_start < end, "{log_start:?}");
    let began = Instant::now();
    let body = CommandBody::CommitObjects(commit(author, OBJECTS, OBJECTS));
    let committed = api.propose(body).await.unwrap().index;
    let last_trim = loop {
        let (applied, log_start) = next_log_start(&mut events).await;
        if log_start >= end {
            break applied;
        }
    };
    assert!(committed < last_trim, "a producer waits for one trim, not for all");
    assert!(began.elapsed() < HOUSEKEEPING_STEP, "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn very_many_expired_extents_are_trimmed_in_one_step_with_commits_in_between() {
    let cluster = TestCluster::new(1);
    let _entered = cluster.network.enter();
    let members = cluster.start_all().await;
    propose(&members, CommandBody::Tick).await;
    let controller = &members[&1].controller;
    let api = controller.api();
    // Only the topic, which keeps its records for ever.
    commit_many(controller, 1, 0).await;
    let author = register(&api, 1).await.author;
    for seq in 0..OBJECTS {
        api.commit_objects(object_of_extents(author, seq)).await.unwrap();
    }
    assert_eq!(controller.state().size().extents, EXTENTS * OBJECTS);

    // A task of its own: the test's future is polled too rarely to come between two trims.
    let trimmed = tokio::spawn(commit_between_trims(api.clone(), author));
    // Without `retention.ms`, the records would have five minutes of grace.
    let changes = ["retention.bytes", "retention.ms"]
        .map(|name| (name.to_owned(), Some("0".to_owned())))
        .into();
    let expire = ChangeTopicConfigs { topic: TOPIC, changes, expected: BTreeMap::new() };
    api.propose(CommandBody::ChangeTopicConfigs(expire)).await.unwrap();
    timeout(PATIENCE, trimmed).await.expect("all is trimmed").unwrap();
    for member in members.into_values() {
        member.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn very_many_unused_groups_are_forgotten_in_one_step() {
    let mut cluster = TestCluster::new(1);
    cluster.options = |options| options.offsets_retention = Duration::from_secs(1);
    let _entered = cluster.network.enter();
    let members = cluster.start_all().await;
    propose(&members, CommandBody::Tick).await;
    let controller = &members[&1].controller;
    let api = controller.api();
    commit_many(controller, 1, 0).await;
    let author = register(&api, 1).await.author;
    let commit = |at: u64| {
        let offset = CommittedOffset { offset: Offset(5), leader_epoch: -1, metadata: "".into() };
        let (group, offsets) = (GroupId::from(&*format!("g{at}")), vec![(PARTITION, offset)]);
        let commit = CommitOffsets { author, group, offsets, fence: None };
        api.propose(CommandBody::CommitOffsets(commit))
    };
    // All at the same time, so that they expire together.
    let commits: Vec<_> = (0..GROUPS).map(commit).collect();
    for committed in commits {
        committed.await.unwrap();
    }

    let until_left = async |max: u64| {
        while controller.state().size().groups > max {
            ottla_env::delay(HOUSEKEEPING_STEP / 50).await;
        }
    };
    assert_eq!(controller.state().size().groups, GROUPS);
    timeout(PATIENCE, until_left(GROUPS - 1)).await.expect("the first ones expire");
    let began = Instant::now();
    timeout(PATIENCE, until_left(0)).await.expect("all expire");
    assert!(began.elapsed() < 2 * HOUSEKEEPING_STEP, "{:?}", began.elapsed());
    for member in members.into_values() {
        member.stop().await;
    }
}

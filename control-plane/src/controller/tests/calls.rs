//! The guarantees of the API: order, current reads, a watch without gaps, calls that can be repeated.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::view::{Change, WatchEvent};
use ottla_control_api::watch::WatchStart;
use ottla_control_api::{CallError, CallErrorKind, ControlPlane, FindExtents, retry};
use ottla_env::Random;
use ottla_format::command::{AllocateProducerIds, CreateTopic, PartitionTrim};
use ottla_model::{AppliedIndex, ObjectId, Offset, TopicName};
use ottla_test_kit::{CallFaults, FaultyControlPlane};

use super::harness::{
    PARTITION, TOPIC, base_offset, commit, commit_many, options, register, start,
};

#[tokio::test(flavor = "multi_thread")]
async fn commits_are_proposed_in_the_order_of_the_calls() {
    let folder = tempfile::tempdir().unwrap();
    let controller = start(options(folder.path())).await.unwrap();
    // `commit_many` submits all commits before it reads a reply, and expects offsets in order.
    commit_many(&controller, 1, 500).await;
    assert!(controller.state().check().is_ok());
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_shows_every_commit_once_and_ends_with_the_controller() {
    let folder = tempfile::tempdir().unwrap();
    let controller = start(options(folder.path())).await.unwrap();
    let interest = [PARTITION].into();
    let mut events = controller.api().watch(WatchStart { interest, ..WatchStart::default() });
    assert!(matches!(events.next().await, Some(WatchEvent::Reset(_))));
    commit_many(&controller, 1, 50).await;
    let registered = controller.digest().0;
    let mut offsets = Vec::new();
    let mut applied = AppliedIndex(0);
    while applied < registered {
        match events.next().await.unwrap() {
            WatchEvent::Reset(_) | WatchEvent::Offsets(_) | WatchEvent::Security(_) => {
                panic!("not behind")
            }
            WatchEvent::Changes { applied: now, changes } => {
                applied = now;
                for change in changes.iter() {
                    if let Change::Partition { extents, .. } = change {
                        offsets.extend(extents.iter().map(|extent| extent.base_offset.0));
                    }
                }
            }
        }
    }
    assert_eq!(offsets, (0..50).map(|at| at * 10).collect::<Vec<_>>());
    controller.stop().await;
    while events.next().await.is_some() {}
}

#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::disallowed_methods, reason = "asks as the read path does")]
async fn reads_include_everything_that_was_answered() {
    let folder = tempfile::tempdir().unwrap();
    let controller = start(options(folder.path())).await.unwrap();
    commit_many(&controller, 1, 3).await;
    let api = controller.api();
    let find = FindExtents { partition: PARTITION, from: Offset(15), max_bytes: 1 };
    let page = api.find_extents(find).await.unwrap();
    assert_eq!(page.extents.len(), 1);
    assert_eq!(page.extents[0].base_offset, Offset(10));
    assert_eq!(page.bounds.unwrap().high_watermark, Offset(30));
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::disallowed_methods, reason = "asks as the read path does")]
async fn after_a_stop_calls_say_so() {
    let folder = tempfile::tempdir().unwrap();
    let controller = start(options(folder.path())).await.unwrap();
    let api = controller.api();
    let author = register(&api, 1).await.author;
    controller.stop().await;
    let error = api.commit_objects(commit(author, 0, 0)).await.unwrap_err();
    assert_eq!(error.kind(), CallErrorKind::ShuttingDown);
    assert_eq!(api.partition_bounds(PARTITION).await, Err(CallError::ShuttingDown));
    assert!(api.watch(WatchStart::default()).next().await.is_none());
}

#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::disallowed_methods, reason = "asks as the read path does")]
async fn lost_and_doubled_calls_change_nothing_twice() {
    let folder = tempfile::tempdir().unwrap();
    let controller = start(options(folder.path())).await.unwrap();
    let faults = CallFaults {
        lost_request: 0.2,
        lost_reply: 0.3,
        doubled: 0.2,
        held: 0.0,
        delay_max: Duration::from_micros(500),
    };
    let good = controller.api();
    let author = register(&good, 1).await.author;
    let random = Random::seeded(4);
    let api: Arc<dyn ControlPlane> = FaultyControlPlane::new(good.clone(), random.clone(), faults);
    let topic = CreateTopic {
        id: TOPIC,
        name: TopicName::new("events").unwrap(),
        partitions: 1,
        replication_factor: 1,
        configs: BTreeMap::new(),
    };
    let created = retry(&random, None, || api.create_topic(topic.clone())).await;
    assert_eq!(created, Ok(TOPIC), "also when the first reply was lost");
    for seq in 0..100 {
        let committed = retry(&random, None, || api.commit_objects(commit(author, seq, seq)));
        assert_eq!(base_offset(&committed.await.unwrap()), 10 * seq as i64);
    }
    let bounds = good.partition_bounds(PARTITION).await.unwrap().unwrap();
    assert_eq!(bounds.high_watermark, Offset(1_000));
    let allocate = AllocateProducerIds { author, count: 10 };
    let first = retry(&random, None, || api.allocate_producer_ids(allocate)).await;
    assert!(first.unwrap().0 >= 0, "blocks may be lost, never given twice");
    assert!(controller.state().check().is_ok());
    controller.stop().await;
}

/// The middle of a partition stays, with an error for the lost offsets.
#[tokio::test(flavor = "multi_thread")]
async fn a_partition_that_begins_with_a_missing_object_can_begin_behind_it() {
    let folder = tempfile::tempdir().unwrap();
    let controller = start(options(folder.path())).await.unwrap();
    commit_many(&controller, 1, 3).await;
    let api = controller.api();
    for object in [0, 0, 9] {
        api.report_missing(ObjectId(object)).await.unwrap();
    }
    let missing = api.take_missing_objects().await.unwrap();
    assert_eq!(missing.iter().map(|object| object.id).collect::<Vec<_>>(), [ObjectId(0)]);
    assert_eq!(api.take_missing_objects().await.unwrap(), []);

    let trims = api.skip_missing(vec![ObjectId(0), ObjectId(2)]).await.unwrap();
    assert_eq!(trims, [PartitionTrim { partition: PARTITION, log_start: Offset(10) }]);
    assert_eq!(controller.state().bounds(PARTITION).unwrap().log_start, Offset(10));
    controller.stop().await;
}

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::FutureExt as _;
use ottla_control_api::view::{Change, ClusterView, PartitionSnapshot, TopicInfo, WatchEvent};
use ottla_control_api::watch::{InterestChange, Watch, WatchStart};
use ottla_control_api::{
    BrokerInfo, ControlPlane as _, OFFSETS_TOPIC_ID, PartitionBounds, TopicCommands as _,
};
use ottla_format::command::AssignReplicas;
use ottla_model::{
    AppliedIndex, BrokerId, LeaderEpoch, Offset, PartitionId, PartitionIndex, TopicId,
};
use ottla_telemetry::Metrics;
use ottla_test_kit::MemoryControl;
use ottla_test_kit::values::{bounds, extent, inline_extent, topic};
use tokio::sync::watch;
use tokio::time::timeout;

use super::partitions::PartitionViews;
use super::{PartitionSet, View};
use crate::limits::{
    PARTITION_UNUSED_AFTER, RECENT_EXTENT_LIFE, RECENT_EXTENTS_INLINE_BYTES_MAX,
    RECENT_EXTENTS_PER_PARTITION, VIEW_TOPIC_BYTES,
};

fn partition(index: i32) -> PartitionId {
    PartitionId { topic: TopicId(1), index: PartitionIndex(index) }
}

fn grown(index: i32, from: i64, to: i64) -> Change {
    Change::Partition {
        partition: partition(index),
        bounds: bounds(0, to),
        extents: vec![extent(from, to - 1, 0, 100, u64::try_from(from).unwrap())],
    }
}

impl View {
    /// Replaces the entry of a broker in this view alone.
    pub(crate) fn replace_broker(&self, broker: &BrokerInfo) {
        let mut brokers = self.brokers_snapshot();
        brokers.register(broker);
        self.replace_brokers(brokers);
    }

    /// Begins to use partitions, and waits until the watch shows them.
    pub(crate) async fn follow_all(self: &Arc<Self>, partitions: impl PartitionSet + Clone) {
        let subscription = self.subscribe(partitions.clone());
        while partitions.partitions().any(|one| self.followed_bounds(one).is_none()) {
            subscription.changed().await;
        }
    }
}

struct World {
    control: MemoryControl,
    view: Arc<View>,
    _task: super::ViewTask,
}

impl World {
    async fn new() -> Self {
        let control = MemoryControl::default();
        let (view, task) = View::start(control.watch(WatchStart::default()), &Metrics::new());
        let world = Self { control, view, _task: task };
        world.add_topic(topic(1, "t", 4)).await;
        world.view.follow_all([0, 1, 2, 3].map(partition)).await;
        world
    }

    async fn add_topic(&self, topic: Arc<TopicInfo>) {
        self.view.reached(self.control.add_topic(topic)).await.unwrap();
    }

    async fn changes(&self, changes: Vec<Change>) {
        let applied = self.control.publish_changes(changes);
        self.view.reached(applied).await.unwrap();
    }

    /// The view's size by its metric.
    fn held(&self) -> i64 {
        self.view.held.get()
    }

    async fn reset(&self, view: ClusterView) {
        let applied = self.control.publish_reset(view);
        self.view.reached(applied).await.unwrap();
    }
}

#[tokio::test]
async fn topics_are_found_by_name_and_id_with_their_partitions() {
    let world = World::new().await;
    let found = world.view.topic_by_name(&topic(1, "t", 4).name).unwrap();
    assert_eq!(world.view.topic(found.id), Some(found));
    assert_eq!(world.view.bounds(partition(3)), Some(PartitionBounds::default()));
    assert_eq!(world.view.bounds(partition(4)), None);

    // Created again under its name before the old one's deletion is seen.
    world.changes(vec![Change::Topic(topic(2, "t", 1)), Change::TopicDeleted(TopicId(1))]).await;
    assert_eq!(world.view.topic_by_name(&topic(2, "t", 1).name).unwrap().id, TopicId(2));
    assert_eq!(world.view.bounds(partition(0)), None);
    assert_eq!(world.view.topics().len(), 1);
}

#[tokio::test]
async fn a_subscription_is_notified_of_its_partitions_only() {
    let world = World::new().await;
    let subscription = world.view.subscribe([partition(0), partition(1)]);
    world.changes(vec![grown(2, 0, 5), grown(3, 0, 5)]).await;
    assert!(subscription.changed().now_or_never().is_none());
    world.changes(vec![grown(1, 0, 5)]).await;
    assert!(subscription.changed().now_or_never().is_some());
    assert!(subscription.changed().now_or_never().is_none());
}

#[tokio::test]
async fn a_change_between_subscription_and_wait_is_not_lost() {
    let world = World::new().await;
    let subscription = world.view.subscribe([partition(0)]);
    world.changes(vec![grown(0, 0, 1)]).await;
    subscription.changed().await;
}

#[tokio::test]
async fn ended_subscriptions_are_removed() {
    let world = World::new().await;
    let subscriptions: Vec<_> =
        (0..100).map(|i| world.view.subscribe([partition(i % 4)])).collect();
    assert_eq!(world.view.partitions.subscriber_count(), 100);
    drop(subscriptions);
    assert_eq!(world.view.partitions.subscriber_count(), 0);
}

#[tokio::test]
async fn recent_extents_begin_at_the_requested_offset() {
    let world = World::new().await;
    world.changes(vec![grown(0, 0, 10), grown(0, 10, 20), grown(0, 20, 30)]).await;
    let bases = |from: i64, max| {
        let recent = world.view.recent_extents(partition(0), Offset(from), max)?;
        Some(recent.extents.iter().map(|e| e.base_offset.0).collect::<Vec<_>>())
    };
    assert_eq!(bases(0, 1_000), Some(vec![0, 10, 20]));
    assert_eq!(bases(15, 1_000), Some(vec![10, 20]));
    assert_eq!(bases(15, 0), Some(vec![10]));
    assert_eq!(bases(15, 101), Some(vec![10, 20]));
    assert_eq!(bases(30, 1_000), None);
}

#[tokio::test]
async fn recent_extents_are_bounded_and_the_oldest_are_evicted() {
    let world = World::new().await;
    let count = RECENT_EXTENTS_PER_PARTITION as i64 + 10;
    world.changes((0..count).map(|i| grown(0, i, i + 1)).collect()).await;
    assert_eq!(world.view.recent_extents(partition(0), Offset(9), 1), None);
    let recent = world.view.recent_extents(partition(0), Offset(10), u64::MAX).unwrap();
    assert_eq!(recent.extents.len(), RECENT_EXTENTS_PER_PARTITION);
}

#[tokio::test]
async fn inline_bytes_are_bounded_and_the_oldest_extents_are_evicted() {
    let world = World::new().await;
    let length = RECENT_EXTENTS_INLINE_BYTES_MAX / 8;
    let inline = |index: i32, offset: i64| Change::Partition {
        partition: partition(index),
        bounds: bounds(0, offset + 1),
        extents: vec![inline_extent(offset, offset, length)],
    };
    let knows =
        |index, offset| world.view.recent_extents(partition(index), Offset(offset), 1).is_some();
    world.changes(vec![inline(0, 0), grown(1, 0, 1), inline(0, 1)]).await;
    world.changes((0..6).map(|at| inline(2, at)).collect()).await;
    assert!(knows(0, 0) && knows(1, 0), "it is just full");
    assert!(world.held() >= RECENT_EXTENTS_INLINE_BYTES_MAX as i64);
    world.changes(vec![inline(2, 6)]).await;
    assert_eq!([knows(0, 0), knows(1, 0), knows(0, 1)], [false, true, true]);
    world.changes(vec![inline(2, 7)]).await;
    assert_eq!([knows(1, 0), knows(0, 1), knows(2, 0)], [false, false, true]);

    let full = world.held();
    world.reset(ClusterView::default()).await;
    assert!(world.held() < full - RECENT_EXTENTS_INLINE_BYTES_MAX as i64 / 2);
}

#[tokio::test(start_paused = true)]
async fn extents_that_are_too_old_for_a_fetch_leave_the_memory() {
    let world = World::new().await;
    world.changes(vec![grown(0, 0, 1)]).await;
    let with_one = world.held();
    world.changes((1..10).map(|at| grown(0, at, at + 1)).collect()).await;
    assert!(world.held() > with_one);
    ottla_env::delay(RECENT_EXTENT_LIFE + Duration::from_secs(1)).await;
    world.changes(vec![grown(1, 0, 1)]).await;
    assert_eq!(world.held(), with_one);
}

#[tokio::test]
async fn a_reset_notifies_all_subscribers_and_keeps_recent_extents() {
    let world = World::new().await;
    world.changes(vec![grown(0, 0, 10)]).await;
    let subscription = world.view.subscribe([partition(0)]);
    world
        .reset(ClusterView {
            topics: vec![topic(1, "t", 4)],
            partitions: vec![PartitionSnapshot { partition: partition(0), bounds: bounds(5, 40) }],
            ..ClusterView::default()
        })
        .await;
    assert!(subscription.changed().now_or_never().is_some());
    assert_eq!(world.view.bounds(partition(0)), Some(bounds(5, 40)));
    let knows = |offset| world.view.recent_extents(partition(0), Offset(offset), 1).is_some();
    assert!(knows(8), "it is still right");
    // Still subscribed. The watch missed the extents from 10 to 39.
    world.changes(vec![grown(0, 40, 41)]).await;
    assert!(subscription.changed().now_or_never().is_some());
    assert_eq!([knows(8), knows(10), knows(40)], [false, false, true]);
    // The reset did not show partition 1: only the leader knows its offsets.
    assert_eq!(world.view.followed_bounds(partition(1)), None);
}

#[tokio::test]
async fn a_reset_drops_recent_extents_below_the_log_start() {
    let world = World::new().await;
    world.changes(vec![grown(0, 0, 10), grown(0, 10, 20)]).await;
    let partitions = vec![PartitionSnapshot { partition: partition(0), bounds: bounds(12, 20) }];
    let topics = vec![topic(1, "t", 4)];
    world.reset(ClusterView { topics, partitions, ..ClusterView::default() }).await;
    assert_eq!(world.view.recent_extents(partition(0), Offset(5), 1), None);
    assert!(world.view.recent_extents(partition(0), Offset(12), 1).is_some());
}

#[tokio::test]
async fn a_partition_is_followed_from_its_first_subscription_on() {
    let world = World::new().await;
    world.add_topic(topic(2, "u", 1)).await;
    let other = PartitionId { topic: TopicId(2), index: PartitionIndex(0) };
    assert_eq!((world.view.bounds(other), world.view.followed_bounds(other)), (None, None));
    world.control.set_partition(other, bounds(3, 7), Vec::new());
    let subscription = world.view.subscribe([other]);
    assert_eq!(world.view.followed_bounds(other), None, "only the leader knows them yet");
    subscription.changed().await;
    assert_eq!(world.view.followed_bounds(other), Some(bounds(3, 7)));
    let unknown = PartitionId { topic: TopicId(2), index: PartitionIndex(1) };
    drop(world.view.subscribe([unknown]));
    assert_eq!(world.view.bounds(unknown), None);
}

#[tokio::test(start_paused = true)]
async fn a_partition_without_subscribers_is_forgotten_after_a_while() {
    let world = World::new().await;
    let subscription = world.view.subscribe([partition(0)]);
    ottla_env::delay(2 * PARTITION_UNUSED_AFTER + Duration::from_secs(1)).await;
    assert!(world.view.followed_bounds(partition(0)).is_some());
    assert_eq!(world.view.bounds(partition(1)), None);
    drop(subscription);
    world.view.follow_all([partition(1)]).await;
}

#[tokio::test]
async fn offsets_never_go_back_behind_those_of_the_leader() {
    let world = World::new().await;
    world.changes(vec![grown(0, 0, 8)]).await;
    assert_eq!(world.view.merge_bounds(partition(0), bounds(2, 10)), bounds(2, 10));
    assert_eq!(world.view.merge_bounds(partition(99), bounds(2, 10)), bounds(2, 10));
    // A delayed response: the client still gets the offsets that it may have seen meanwhile.
    assert_eq!(world.view.merge_bounds(partition(0), bounds(0, 9)), bounds(2, 10));
    assert_eq!(world.view.bounds(partition(0)), Some(bounds(2, 10)));
    world.changes(vec![grown(0, 8, 9)]).await;
    assert_eq!(world.view.bounds(partition(0)), Some(bounds(2, 10)));
    let merge =
        |log_start, end| world.view.merge_appended(partition(0), Offset(log_start), Offset(end)).0;
    assert_eq!(merge(1, 9), 2);
    assert_eq!(merge(3, 10), 3);
    assert_eq!(world.view.bounds(partition(0)), Some(bounds(3, 10)));
    assert_eq!(world.view.bounds(partition(99)), None);
    assert_eq!(merge(3, 11), 3);
    // An acknowledgement does not tell whether a transaction is open before it.
    let appended = PartitionBounds { last_stable: Offset(10), ..bounds(3, 11) };
    assert_eq!(world.view.bounds(partition(0)), Some(appended));
    assert!(!world.view.knows_last_stable(partition(0)));
    world.changes(vec![grown(0, 9, 12)]).await;
    assert_eq!(world.view.bounds(partition(0)), Some(bounds(3, 12)));
    assert!(world.view.knows_last_stable(partition(0)));
}

#[tokio::test]
async fn a_deleted_topic_notifies_its_subscribers() {
    let world = World::new().await;
    let subscription = world.view.subscribe([partition(0)]);
    world.changes(vec![Change::TopicDeleted(TopicId(1))]).await;
    assert!(subscription.changed().now_or_never().is_some());
}

/// A watch that shows with which interest it would be opened again.
struct InterestWatch {
    events: Box<dyn Watch>,
    start: watch::Sender<WatchStart>,
}

#[async_trait]
impl Watch for InterestWatch {
    async fn next(&mut self) -> Option<WatchEvent> {
        self.events.next().await
    }

    fn change_interest(&mut self, change: InterestChange) {
        self.start.send_modify(|start| start.change_interest(&change));
        self.events.change_interest(change);
    }
}

#[tokio::test(start_paused = true)]
async fn the_interest_in_a_deleted_topic_ends() {
    let control = MemoryControl::default();
    let (start, mut reopened) = watch::channel(WatchStart::default());
    let watch = InterestWatch { events: control.watch(WatchStart::default()), start };
    let (view, _task) = View::start(Box::new(watch), &Metrics::new());
    control.add_topic(topic(1, "t", 4));
    view.reached(control.add_topic(topic(2, "u", 1))).await.unwrap();
    let stays = PartitionId { topic: TopicId(2), index: PartitionIndex(0) };
    view.follow_all([partition(0), partition(1), stays]).await;
    assert_eq!(reopened.borrow().interest.len(), 3);
    control.publish_changes(vec![Change::TopicDeleted(TopicId(1))]);
    let ended = reopened.wait_for(|start| start.interest.iter().eq([&stays]));
    timeout(Duration::from_secs(1), ended).await.unwrap().unwrap();
}

/// The control plane does not know of its use yet, and must not learn of it later.
#[test]
fn a_partition_that_is_deleted_as_its_use_begins_is_not_reported_as_used() {
    let partitions = PartitionViews::new();
    partitions.begin_use(partition(0));
    partitions.retain(|_| false);
    let InterestChange { ended, begun, .. } = partitions.end_unused();
    assert_eq!((ended, begun, partitions.len()), (vec![partition(0)], Vec::new(), 0));
}

#[tokio::test]
async fn waiting_for_an_index_ends_when_the_control_plane_stops() {
    let world = World::new().await;
    let view = Arc::clone(&world.view);
    let waiting = tokio::spawn(async move { view.reached(AppliedIndex(99)).await });
    world.control.close_watches();
    assert!(waiting.await.unwrap().is_err());
}

#[tokio::test]
async fn partitions_that_nobody_uses_take_no_memory() {
    let world = World::new().await;
    let topics: Vec<_> = (0..50).map(|i| topic(100 + i, &format!("big-{i}"), 1_000)).collect();
    for topic in &topics {
        world.control.add_topic(Arc::clone(topic));
    }
    world.reset(ClusterView { topics, ..ClusterView::default() }).await;
    let last = PartitionId { topic: TopicId(149), index: PartitionIndex(999) };
    assert_eq!(world.view.topics().len(), 50);
    assert_eq!(world.held(), 50 * VIEW_TOPIC_BYTES as i64);
    world.view.follow_all([last]).await;
    assert!(world.view.bounds(last).is_some());
}

#[tokio::test]
async fn a_stopped_broker_becomes_absent_with_the_next_leader_epoch() {
    let world = World::new().await;
    let author = world.control.register(BrokerId(7));
    world.changes(Vec::new()).await;
    let before = world.view.brokers_snapshot();
    assert_eq!((before.registered[0].author, before.absent.len()), (author, 0));
    world.control.end_session();
    world.changes(Vec::new()).await;
    let after = world.view.brokers_snapshot();
    assert_eq!((after.registered.len(), after.absent[0].author), (0, author));
    assert_eq!(after.leader_epoch, LeaderEpoch(before.leader_epoch.0 + 4));

    let (late, _task) = View::start(world.control.watch(WatchStart::default()), &Metrics::new());
    late.reached(world.view.applied()).await.unwrap();
    assert_eq!(late.brokers_snapshot(), after, "a whole view has the same");
}

#[tokio::test]
async fn a_reassignment_raises_the_leader_epoch_and_leaves_the_brokers_alone() {
    let world = World::new().await;
    for topic in [TopicId(1), OFFSETS_TOPIC_ID] {
        let before = world.view.brokers_snapshot();
        let assign = AssignReplicas { topic, partitions: [(1, vec![BrokerId(7)])].into() };
        let applied = world.control.assign_replicas(assign.clone()).await.unwrap();
        world.view.reached(applied).await.unwrap();
        assert_eq!(*world.view.topic(topic).unwrap().assignment, assign.partitions);
        assert!(world.view.leader_epoch() > before.leader_epoch);
        assert!(Arc::ptr_eq(&world.view.brokers(), &before.registered));
        assert!(Arc::ptr_eq(&world.view.absent_brokers(), &before.absent));
    }
    assert_eq!(world.view.topics().len(), 1, "the offsets topic is no stored one");
}

use std::sync::{Arc, Mutex};

use futures_util::FutureExt as _;
use ottla_control_api::view::WatchEvent;
use ottla_control_api::watch::{Watch as _, WatchScope};
use ottla_format::command::{
    Command, CommandBody, CommitBatch, CommitObject, CommitObjects, CreateTopic, QuotaEntity,
    QuotaKind, RegisterBroker, SecurityChange, SecurityEntry,
};
use ottla_model::{
    Attempt, BrokerAuthor, BrokerEpoch, BrokerId, BytePosition, ClusterId, ObjectSeq,
    PartitionIndex, ProcessNonce, TimestampMs, TopicId, TopicName,
};
use ottla_test_kit::values::{bounds, inline_extent};

use super::*;
use crate::limits::{RECENT_CHANGES_BYTES_MAX, RECENT_CHANGES_TIME_MAX, WATCH_QUEUE};

const TOPIC: TopicId = TopicId(1);
const AUTHOR: BrokerAuthor = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(1) };

fn partition(index: i32) -> PartitionId {
    PartitionId { topic: TOPIC, index: PartitionIndex(index) }
}

fn start(after: Option<u64>, interest: &[i32]) -> WatchStart {
    let interest = interest.iter().map(|index| partition(*index)).collect();
    WatchStart { after: after.map(AppliedIndex), interest, scope: WatchScope::View }
}

fn interest(index: i32) -> InterestChange {
    InterestChange { begun: vec![partition(index)], ..InterestChange::default() }
}

/// A controller's state with a broker and a topic of four partitions.
struct World {
    state: Arc<Mutex<State>>,
    watches: Watches,
    objects: u64,
}

impl World {
    fn new() -> Self {
        let state = Arc::new(Mutex::new(State::new(ClusterId(1))));
        let copied = Arc::clone(&state);
        let watches =
            Watches::new(AppliedIndex(0), move || copied.lock().expect("no panic").clone());
        let mut world = Self { state, watches, objects: 0 };
        let (broker, nonce) = (AUTHOR.broker, ProcessNonce(1));
        let profile = Arc::default();
        world.apply(CommandBody::RegisterBroker(RegisterBroker { broker, nonce, profile }));
        world.apply(CommandBody::CreateTopic(CreateTopic {
            id: TOPIC,
            name: TopicName::new("t").expect("a legal name"),
            partitions: 4,
            replication_factor: 1,
            configs: BTreeMap::new(),
        }));
        world
    }

    fn apply(&mut self, body: CommandBody) {
        let (at, changes) = self.apply_unpublished(body);
        self.watches.publish(at, vec![(at, changes)]);
    }

    fn apply_unpublished(&mut self, body: CommandBody) -> (AppliedIndex, Vec<Change>) {
        let mut state = self.state.lock().expect("no panic");
        let at = AppliedIndex(state.applied().0 + 1);
        (at, state.apply(at, &Command { time: TimestampMs(1), body }).changes)
    }

    fn applied(&self) -> u64 {
        self.state.lock().expect("no panic").applied().0
    }

    /// Adds a record to a partition.
    fn commit(&mut self, index: i32) {
        let batch = CommitBatch {
            partition: partition(index),
            position: BytePosition(60),
            length: 100,
            last_offset_delta: 0,
            max_timestamp: TimestampMs(1),
            producer: None,
            transaction: None,
        };
        let seq = ObjectSeq(self.objects);
        self.objects += 1;
        let object = CommitObject { seq, attempt: Attempt(0), size: 1_000, batches: vec![batch] };
        let objects = vec![object];
        self.apply(CommandBody::CommitObjects(CommitObjects {
            author: AUTHOR,
            frontier: seq,
            objects,
        }));
    }
}

/// The offsets of records that the watch shows now, by partition; a view is an entry without one.
fn received(watch: &mut StateWatch) -> Vec<(i32, i64)> {
    let mut found = Vec::new();
    while let Some(Some(event)) = watch.next().now_or_never() {
        match event {
            WatchEvent::Reset(_) => found.push((-1, -1)),
            WatchEvent::Security(piece) => panic!("a reader of the view got {piece:?}"),
            WatchEvent::Offsets(partitions) => found.extend(
                partitions.iter().map(|one| (one.partition.index.0, -one.bounds.high_watermark.0)),
            ),
            WatchEvent::Changes { changes, .. } => {
                for change in changes.iter() {
                    if let Change::Partition { partition, extents, .. } = change {
                        let bases = extents.iter().map(|extent| extent.base_offset.0);
                        found.extend(bases.map(|base| (partition.index.0, base)));
                    }
                }
            }
        }
    }
    found
}

const VIEW: (i32, i64) = (-1, -1);

#[tokio::test]
async fn a_watch_begins_with_a_view_and_gets_the_changes_of_its_interest() {
    let mut world = World::new();
    let mut watch = world.watches.open(start(None, &[0]));
    let mut other = world.watches.open(start(None, &[]));
    assert_eq!((received(&mut watch), received(&mut other)), (vec![VIEW], vec![VIEW]));
    world.commit(0);
    world.commit(1);
    world.commit(0);
    assert_eq!((received(&mut watch), received(&mut other)), (vec![(0, 0), (0, 1)], vec![]));
    world.apply(CommandBody::DeleteTopic(TOPIC));
    for watch in [&mut watch, &mut other] {
        let event = watch.next().now_or_never();
        let Some(Some(WatchEvent::Changes { changes, .. })) = event else { panic!("{event:?}") };
        assert_eq!(changes[..], [Change::TopicDeleted(TOPIC)]);
    }
}

#[tokio::test]
async fn an_interest_begins_with_the_offsets_and_misses_nothing_after_them() {
    let mut world = World::new();
    let mut watch = world.watches.open(start(None, &[]));
    received(&mut watch);
    world.commit(2);
    watch.change_interest(interest(2));
    assert_eq!(received(&mut watch), [(2, -1)]);
    world.commit(2);
    assert_eq!(received(&mut watch), [(2, 1)]);
    watch
        .change_interest(InterestChange { ended: vec![partition(2)], ..InterestChange::default() });
    world.commit(2);
    assert_eq!(received(&mut watch), []);
}

#[tokio::test]
async fn a_watch_continues_behind_the_last_entry_of_its_reader() {
    let mut world = World::new();
    world.commit(0);
    let seen = world.applied();
    world.commit(0);
    world.commit(1);
    world.commit(0);
    let mut watch = world.watches.open(start(Some(seen), &[0]));
    assert_eq!(received(&mut watch), [(0, 1), (0, 2), (0, -3)]);
    world.commit(0);
    assert_eq!(received(&mut watch), [(0, 3)]);
}

#[tokio::test]
async fn a_controller_behind_the_reader_sends_nothing_until_it_has_caught_up() {
    let mut world = World::new();
    let ahead = world.applied() + 2;
    let mut watch = world.watches.open(start(Some(ahead), &[0]));
    world.commit(0);
    assert_eq!(received(&mut watch), []);
    world.commit(0);
    assert_eq!(received(&mut watch), [(0, -2)], "the reader has both changes");
    world.commit(0);
    assert_eq!(received(&mut watch), [(0, 2)]);
}

#[tokio::test]
async fn a_slow_reader_gets_every_change_from_the_recent_ones() {
    let mut world = World::new();
    let mut watch = world.watches.open(start(None, &[0]));
    received(&mut watch);
    let count = WATCH_QUEUE + 10;
    (0..count).for_each(|_| world.commit(0));
    let all: Vec<_> = (0..count as i64).map(|offset| (0, offset)).collect();
    assert_eq!(received(&mut watch), all);
    world.commit(0);
    assert_eq!(received(&mut watch), [(0, count as i64)]);
}

#[tokio::test(start_paused = true)]
async fn a_reader_without_changes_learns_how_far_the_state_is() {
    let mut world = World::new();
    let mut watch = world.watches.open(start(None, &[]));
    received(&mut watch);
    world.commit(0);
    let event = watch.next().await;
    let applied = AppliedIndex(world.applied());
    assert_eq!(event, Some(WatchEvent::Changes { applied, changes: [].into() }));
}

#[tokio::test(start_paused = true)]
async fn a_reader_that_waits_for_an_entry_is_told_at_once() {
    let mut world = World::new();
    let mut watch = world.watches.open(start(None, &[]));
    received(&mut watch);
    world.commit(0);
    assert!(watch.next().now_or_never().is_none(), "it has no interest in the partition");
    let awaited = Some(AppliedIndex(world.applied() + 1));
    watch.change_interest(InterestChange { awaited, ..InterestChange::default() });
    assert!(watch.next().now_or_never().is_some(), "how far the state is");
    world.commit(0);
    assert!(watch.next().now_or_never().is_some());
    world.commit(0);
    assert!(watch.next().now_or_never().is_none(), "it waits for nothing more");
}

#[tokio::test]
async fn a_replaced_state_gives_every_reader_a_view() {
    let mut world = World::new();
    let mut watch = world.watches.open(start(None, &[0]));
    received(&mut watch);
    world.commit(0);
    world.state.lock().expect("no panic").skip_to(AppliedIndex(500));
    world.watches.replace(AppliedIndex(500));
    assert_eq!(received(&mut watch), [VIEW]);
    world.commit(0);
    assert_eq!(received(&mut watch), [(0, 1)]);
}

#[tokio::test]
async fn closing_ends_every_watch_after_its_queued_changes() {
    let mut world = World::new();
    let mut watch = world.watches.open(start(None, &[0]));
    received(&mut watch);
    world.commit(0);
    world.watches.close();
    assert!(watch.next().await.is_some());
    assert_eq!(watch.next().await, None);
    assert_eq!(world.watches.open(start(None, &[])).next().await, None);
}

#[tokio::test]
async fn an_ended_watch_leaves_nothing_behind() {
    let world = World::new();
    drop(world.watches.open(start(None, &[0, 1, 2])));
    let readers = world.watches.lock();
    assert!(readers.queues.is_empty() && readers.interested.is_empty());
}

#[test]
fn forgotten_changes_are_not_skipped() {
    const LENGTH: usize = 1 << 20;
    let mut recent = RecentChanges::new(AppliedIndex(0));
    let count = (RECENT_CHANGES_BYTES_MAX / LENGTH) as i64 + 2;
    for at in 1..=count {
        let extents = vec![inline_extent(at, at, LENGTH)];
        let change =
            Change::Partition { partition: partition(0), bounds: bounds(0, at + 1), extents };
        recent.push(AppliedIndex(at as u64), vec![change]);
        recent.advance(AppliedIndex(at as u64));
    }
    let interest = [partition(0)].into();
    let next = |after| {
        recent.after(AppliedIndex(after), WatchScope::View, &interest).map(|(up_to, _)| up_to.0)
    };
    assert_eq!((next(0), next(2)), (None, None));
    assert_eq!(next(3), Some(4), "an event has about a megabyte");
    assert_eq!(next(count as u64), Some(count as u64));
}

#[tokio::test(start_paused = true)]
async fn changes_are_kept_for_a_time() {
    let mut recent = RecentChanges::new(AppliedIndex(0));
    for at in 1..=5 {
        let change =
            Change::Partition { partition: partition(0), bounds: bounds(0, at), extents: vec![] };
        recent.push(AppliedIndex(at as u64), vec![change]);
        recent.advance(AppliedIndex(at as u64));
        tokio::time::advance(RECENT_CHANGES_TIME_MAX / 2).await;
    }
    let interest = [partition(0)].into();
    assert_eq!(recent.after(AppliedIndex(1), WatchScope::View, &interest), None);
    assert_eq!(recent.after(AppliedIndex(2), WatchScope::View, &interest).unwrap().1.len(), 3);
}

#[tokio::test]
async fn a_view_of_unpublished_changes_is_not_followed_by_them() {
    let mut world = World::new();
    let mut watch = world.watches.open(start(None, &[0]));
    let (at, changes) = world.apply_unpublished(CommandBody::DeleteTopic(TOPIC));
    assert_eq!(received(&mut watch), [VIEW]);
    world.watches.publish(at, vec![(at, changes)]);
    assert!(watch.next().now_or_never().is_none());
}

/// Sets a quota for each of these client ids.
fn set_quotas(world: &mut World, clients: std::ops::Range<usize>) {
    let quota = |client: usize| {
        let entity = QuotaEntity::ClientId(Some(client.to_string().into()));
        SecurityChange::Put(SecurityEntry::Quota {
            entity,
            kind: QuotaKind::ProducerByteRate,
            value: 1.0,
        })
    };
    world.apply(CommandBody::ChangeSecurity(clients.map(quota).collect()));
}

/// The next event of a watch: the entries of a piece, or the negative number of changes.
fn next_size(watch: &mut StateWatch) -> Option<isize> {
    Some(match watch.next().now_or_never()?? {
        WatchEvent::Security(piece) => piece.entries.len().cast_signed(),
        WatchEvent::Changes { changes, .. } => -changes.len().cast_signed(),
        other => panic!("a reader of the security tables got {other:?}"),
    })
}

fn sizes(watch: &mut StateWatch) -> Vec<isize> {
    std::iter::from_fn(|| next_size(watch)).collect()
}

fn security_start(after: Option<u64>) -> WatchStart {
    WatchStart { scope: WatchScope::Security, ..start(after, &[]) }
}

#[tokio::test]
async fn the_security_tables_come_in_pieces_of_one_moment_and_then_as_changes() {
    let mut world = World::new();
    set_quotas(&mut world, 0..2_500);
    let mut watch = world.watches.open(security_start(None));
    assert_eq!(next_size(&mut watch), Some(1_024));
    set_quotas(&mut world, 2_499..2_503);
    world.apply(CommandBody::DeleteTopic(TOPIC));
    assert_eq!(sizes(&mut watch), [1_024, 452, -3]);

    // More than its queue holds, which it reads from the recent changes, as a resumed watch does.
    let position = world.applied();
    set_quotas(&mut world, 10_000..15_000);
    let mut resumed = world.watches.open(security_start(Some(position)));
    assert_eq!((sizes(&mut watch), sizes(&mut resumed)), (vec![-5_000], vec![-5_000]));

    set_quotas(&mut world, 20_000..20_001);
    world.watches.replace(AppliedIndex(world.applied()));
    assert_eq!(sizes(&mut watch).iter().sum::<isize>(), 7_504);
}

#[tokio::test]
async fn a_reader_of_the_view_gets_nothing_of_the_security_tables() {
    let mut world = World::new();
    let position = world.applied();
    let mut watch = world.watches.open(start(None, &[]));
    assert_eq!(received(&mut watch), [VIEW]);
    set_quotas(&mut world, 0..3);
    assert_eq!(next_size(&mut watch), None);
    let mut resumed = world.watches.open(start(Some(position), &[]));
    assert_eq!(sizes(&mut resumed), [0]);
}

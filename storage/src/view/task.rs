//! The task that follows the watch.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_control_api::view::{Change, ClusterView, TopicInfo, WatchEvent};
use ottla_control_api::watch::Watch;
use ottla_control_api::{OFFSETS_TOPIC_ID, REFERENCE_LIFE_MAX};
use ottla_env::VitalTasks;
use ottla_model::{AppliedIndex, PartitionId, TopicId};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, interval};

use super::partitions::EvictionQueue;
use super::{BrokersSnapshot, TopicMap, View, ViewProgress};
use crate::limits::{
    PARTITION_UNUSED_AFTER, VIEW_EXTENT_BYTES, VIEW_PARTITION_BYTES, VIEW_TOPIC_BYTES,
};

/// The task that keeps a [`View`] current. It ends when it is stopped or dropped, or when the
/// control plane stops.
#[derive(Debug)]
pub struct ViewTask {
    /// Dropping it ends the task.
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
    /// Notices when the task panics.
    vital: VitalTasks,
}

impl ViewTask {
    pub(super) fn start(view: Arc<View>, watch: Box<dyn Watch>) -> Self {
        let (stop, stopped) = oneshot::channel();
        let vital = VitalTasks::default();
        let task = vital.spawn("the metadata watch", follow(view, watch, stopped));
        Self { stop, task, vital }
    }

    /// Waits until the task has panicked, and returns its name. Pending for ever otherwise. A view
    /// without its task is stale, so the process must not continue.
    pub async fn failed(&self) -> &'static str {
        self.vital.failed().await
    }

    /// Stops the task and waits for its end. The view keeps its present contents.
    pub async fn stop(self) {
        drop(self.stop);
        if let Err(error) = self.task.await {
            tracing::error!(%error, "the metadata watch failed");
        }
    }
}

async fn follow(view: Arc<View>, mut watch: Box<dyn Watch>, mut stopped: oneshot::Receiver<()>) {
    let mut evictions = EvictionQueue::default();
    let (mut last, mut heard) = (AppliedIndex(0), Instant::now());
    let mut unused = interval(PARTITION_UNUSED_AFTER);
    loop {
        tokio::select! {
            biased;
            _ = &mut stopped => break,
            () = view.partitions.wait_for_unsent() => {
                watch.change_interest(view.partitions.take_unsent());
            }
            _ = unused.tick() => watch.change_interest(view.partitions.end_unused()),
            event = watch.next() => match event {
                Some(event) => {
                    if heard.elapsed() > REFERENCE_LIFE_MAX {
                        view.partitions.clear_recent(&mut evictions);
                    }
                    heard = Instant::now();
                    last = next_applied(last, &event);
                    view.applying.store(last.0, Ordering::SeqCst);
                    view.apply(&mut evictions, event);
                }
                None => break,
            },
        }
    }
    view.progress.send_modify(|progress| progress.open = false);
}

/// The applied index after `event`; `last` is the one before it. A whole view replaces the present one
/// and may have any index.
///
/// # Panics
/// When changes are not newer than `last`: clients would see offsets go back (I-FWD).
fn next_applied(last: AppliedIndex, event: &WatchEvent) -> AppliedIndex {
    match event {
        WatchEvent::Reset(state) => state.applied,
        WatchEvent::Offsets(_) | WatchEvent::Security(_) => last,
        WatchEvent::Changes { applied, .. } => {
            // The first log entry has index 0, which also means that nothing is applied.
            let is_next = *applied > last || (*applied, last) == Default::default();
            assert!(is_next, "I-FWD: changes up to {applied:?} follow {last:?}");
            *applied
        }
    }
}

impl View {
    fn apply(&self, evictions: &mut EvictionQueue, event: WatchEvent) {
        let applied = match event {
            WatchEvent::Reset(state) => {
                self.reset(evictions, &state);
                state.applied
            }
            WatchEvent::Offsets(followed) => {
                self.partitions.follow(&followed);
                return;
            }
            // Of another scope.
            WatchEvent::Security(_) => return,
            WatchEvent::Changes { applied, changes } => {
                let mut brokers = self.brokers_snapshot();
                for change in changes.iter() {
                    self.change(evictions, &mut brokers, change);
                }
                if changes.iter().any(|change| change.partition().is_none()) {
                    self.replace_brokers(brokers);
                }
                applied
            }
        };
        self.held.set_bytes(self.memory(evictions));
        self.advance(applied);
    }

    /// The approximate size of the view in bytes.
    fn memory(&self, evictions: &EvictionQueue) -> usize {
        let topics = self.read_topics();
        topics.by_id.len() * VIEW_TOPIC_BYTES
            + self.partitions.len() * VIEW_PARTITION_BYTES
            + (evictions.len() + self.kept_pages.len()) * VIEW_EXTENT_BYTES
            + evictions.inline_bytes()
    }

    fn advance(&self, applied: AppliedIndex) {
        self.progress.send_if_modified(|progress| {
            let forward = applied > progress.applied;
            if forward {
                *progress = ViewProgress { applied, open: progress.open };
            }
            forward
        });
    }

    fn reset(&self, evictions: &mut EvictionQueue, state: &ClusterView) {
        let revision = self.topics_revision() + 1;
        let mut topics = TopicMap { revision, ..TopicMap::default() };
        for topic in &state.topics {
            topics.insert(topic);
        }
        *self.write_topics() = topics;
        let topics = self.read_topics();
        self.partitions.retain(|partition| topics.has(partition));
        evictions.retain(|partition| topics.has(partition));
        drop(topics);
        self.partitions.reset(&state.partitions);
        self.replace_brokers(BrokersSnapshot::of(state));
    }

    fn change(
        &self,
        evictions: &mut EvictionQueue,
        brokers: &mut BrokersSnapshot,
        change: &Change,
    ) {
        match change {
            Change::Topic(topic) => self.write_topics().insert(topic),
            Change::TopicDeleted(topic) => {
                self.write_topics().remove(*topic);
                self.partitions.retain(|partition| partition.topic != *topic);
            }
            Change::Partition { partition, bounds, extents } => {
                self.partitions.change(evictions, *partition, *bounds, extents);
            }
            Change::Aborted { partition, range } => self.partitions.abort(*partition, *range),
            Change::Compacted { partition, until } => {
                self.partitions.forget_below(*partition, *until)
            }
            Change::Cursor(moved) => drop(self.cursors.send(Arc::clone(moved))),
            Change::Broker(broker) => brokers.register(broker),
            Change::BrokerGone(broker) => brokers.unregister(*broker),
            Change::BrokerAbsent(broker) => brokers.add_absent(broker),
            Change::AbsentBrokers(absent) => brokers.absent = Arc::clone(absent),
            Change::LeaderEpoch(epoch) => brokers.leader_epoch = *epoch,
            // Of another scope.
            Change::Security(_) => {}
        }
    }
}

impl TopicMap {
    fn insert(&mut self, topic: &Arc<TopicInfo>) {
        self.revision += 1;
        if topic.id == OFFSETS_TOPIC_ID {
            self.offsets = Some(Arc::clone(topic));
            return;
        }
        self.by_name.insert(topic.name.clone(), topic.id);
        let before = self.by_id.insert(topic.id, Arc::clone(topic));
        self.partitions += topic.partitions as usize;
        self.partitions -= before.map_or(0, |before| before.partitions as usize);
    }

    pub(super) fn has(&self, partition: PartitionId) -> bool {
        let topic = self.by_id.get(&partition.topic);
        topic.is_some_and(|topic| (0..topic.partitions).contains(&partition.index.0))
    }

    fn remove(&mut self, id: TopicId) {
        let Some(topic) = self.by_id.remove(&id) else { return };
        self.partitions -= topic.partitions as usize;
        self.revision += 1;
        // The name may already belong to a newer topic.
        if self.by_name.get(&topic.name) == Some(&id) {
            self.by_name.remove(&topic.name);
        }
    }
}

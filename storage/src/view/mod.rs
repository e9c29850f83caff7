//! The broker's view of the cluster: topics, brokers, and of the partitions in use their offsets and
//! recent extents.
//!
//! # Contract
//!
//! The view follows the control plane's watch and is slightly behind it. It never runs backward: every
//! event carries a later state. A caller that needs the current state queries the control plane
//! instead. One task writes the view ([`ViewTask`]); any number of callers read it. A read holds a lock
//! for one map look-up and never across a wait.
//!
//! # Leader epoch
//!
//! The brokers and the leader epoch change together ([`View::brokers_snapshot`]), after the topics of the same event.
//! Some clients follow a new leader only under a new epoch, so no reader may see the new epoch with the old brokers.
//!
//! # Long polls
//!
//! A long poll subscribes to exactly its partitions ([`View::subscribe`]) *before* it reads them. A
//! commit to one of them wakes it; other commits do not. A change between the read and the wait is
//! kept, so no wake-up is lost.
//!
//! # Monotonic offsets
//!
//! Clients must not see a high watermark, last stable offset or log start go back (I-FWD). The leader's
//! response to a query may be ahead of the watch, or behind it when it was delayed. Offsets from the
//! leader therefore pass through [`View::merge_bounds`] before a client sees them. The view keeps the
//! newer offsets, the client sees the newer ones of both, and older events do not undo them.
//!
//! # Read your writes
//!
//! A client finds acknowledged records with its next fetch from the same broker, as in Kafka. The watch
//! may show a commit later than the commit's reply does. An acknowledgement therefore passes through
//! [`View::merge_appended`] before it is sent. A fetch that arrives before the watch event finds no
//! extents below the high watermark in the view, and queries the leader for them.
//!
//! # Partitions in use
//!
//! The watch shows the changes of those partitions that clients of this broker fetch. The first
//! subscription to a partition begins its use, and the control plane is told of it. Until the watch shows
//! the partition, every fetch of it asks the leader. The interest begins with the partition's offsets,
//! which wake the subscribers: a commit before that is not missed. The use ends when a partition had no
//! subscriber for [`crate::limits::PARTITION_UNUSED_AFTER`], and nothing is kept of it. That is longer than
//! any query to the leader, so no older reply can show a client offsets that have gone back. The use of a
//! deleted partition ends at once. The control plane is told of each end, too.
//!
//! # Reset
//!
//! A watch that fell too far behind gets a whole view instead of the missed changes. Subscriptions
//! stay and are all notified, because anything may have changed. Recent extents stay as well, for their
//! records never change. The next one of a partition shows whether others lie between, and then replaces them.
//! After a silence of [`ottla_control_api::REFERENCE_LIFE_MAX`] their objects may be gone, and all are
//! dropped.
//!
//! # Merges
//!
//! A merge moves records into other objects, and the watch does not tell of it. The replaced objects remain
//! for [`ottla_control_api::REFERENCE_LIFE_MAX`] at least. The view gives out an extent for a part of that time
//! only, counted from its commit; then readers ask a controller. The view also keeps those answers for a while
//! (`kept_pages`).
//!
//! # Memory
//!
//! A partition in use takes a few words and up to [`crate::limits::RECENT_EXTENTS_PER_PARTITION`] extents;
//! another one takes nothing. All partitions together keep at most [`crate::limits::RECENT_EXTENTS_MAX`] extents, with at most
//! [`crate::limits::RECENT_EXTENTS_INLINE_BYTES_MAX`] by value. The oldest are evicted first; expired ones with the next commit.

mod brokers;
mod kept_pages;
mod partitions;
mod subscription;
mod task;
#[cfg(test)]
mod tests;

pub use brokers::BrokersSnapshot;
pub use subscription::{PartitionSet, Subscription};
pub use task::ViewTask;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kept_pages::KeptPages;
use ottla_control_api::view::{Extent, MovedCursor, TopicInfo};
use ottla_control_api::watch::Watch;
use ottla_control_api::{BrokerInfo, OFFSETS_TOPIC_ID, PartitionBounds, initial_offsets_topic};
use ottla_model::{
    AbortedRange, AppliedIndex, BrokerEpoch, LeaderEpoch, Offset, PartitionId, TopicId, TopicName,
};
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::Gauge;
use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use partitions::PartitionViews;
use tokio::sync::{broadcast, watch};
use tokio::time::Instant;

use crate::limits::MOVED_CURSORS_MAX;

/// The view. Shared as an `Arc`; the module describes its contract.
#[derive(Debug)]
pub struct View {
    topics: RwLock<TopicMap>,
    brokers: watch::Sender<KnownBrokers>,
    partitions: PartitionViews,
    kept_pages: KeptPages,
    progress: watch::Sender<ViewProgress>,
    applying: AtomicU64,
    cursors: broadcast::Sender<Arc<MovedCursor>>,
    held: Gauge,
}

#[derive(Debug)]
struct KnownBrokers {
    snapshot: BrokersSnapshot,
    /// When this node learned of the last change of the registered ones or of the epoch.
    since: Instant,
}

#[derive(Debug, Default)]
struct TopicMap {
    /// Another one after each change.
    revision: u64,
    /// The partitions of all topics.
    partitions: usize,
    by_id: BTreeMap<TopicId, Arc<TopicInfo>>,
    by_name: BTreeMap<TopicName, TopicId>,
    /// The offsets topic, once an operator has changed it.
    offsets: Option<Arc<TopicInfo>>,
}

/// The log position that the view has reached, and whether its watch is still open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ViewProgress {
    applied: AppliedIndex,
    open: bool,
}

/// The watch ended: the control plane has stopped, and the view does not change any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("metadata updates ended because the control plane stopped")]
pub struct ViewEnded;

/// Extents of one partition, with its offsets at the same moment.
#[derive(Clone, Debug, PartialEq)]
pub struct RecentExtents {
    /// The partition's offsets.
    pub bounds: PartitionBounds,
    /// In offset order; the first holds the requested offset.
    pub extents: Vec<Arc<Extent>>,
    /// When the commit of the first one arrived at this broker.
    pub committed: Instant,
    /// The last stable offset as far as the watch has shown it. That of `bounds` may be newer.
    pub decided: Offset,
    /// The aborted ranges that end at the requested offset or later. All that begin below `decided` are there.
    pub aborted: Vec<AbortedRange>,
}

impl View {
    /// Starts to follow a watch of the control plane, until the task is stopped. The view is empty until its
    /// first event: wait with [`View::reached`].
    pub fn start(watch: Box<dyn Watch>, metrics: &Metrics) -> (Arc<Self>, ViewTask) {
        let progress = ViewProgress { applied: AppliedIndex(0), open: true };
        let view = Arc::new(Self {
            topics: RwLock::default(),
            brokers: watch::Sender::new(KnownBrokers {
                snapshot: BrokersSnapshot::default(),
                since: Instant::now(),
            }),
            partitions: PartitionViews::new(),
            kept_pages: KeptPages::new(),
            progress: watch::Sender::new(progress),
            applying: AtomicU64::new(0),
            cursors: broadcast::Sender::new(MOVED_CURSORS_MAX),
            held: metrics.memory.bytes.with(["view"]),
        });
        let task = ViewTask::start(Arc::clone(&view), watch);
        (view, task)
    }

    /// The existing topic with a name.
    pub fn topic_by_name(&self, name: &TopicName) -> Option<Arc<TopicInfo>> {
        let topics = self.read_topics();
        topics.by_name.get(name).and_then(|id| topics.by_id.get(id)).cloned()
    }

    /// An existing topic. This is the only method that knows the offsets topic.
    pub fn topic(&self, id: TopicId) -> Option<Arc<TopicInfo>> {
        let topics = self.read_topics();
        if id == OFFSETS_TOPIC_ID {
            return Some(topics.offsets.clone().unwrap_or_else(initial_offsets_topic));
        }
        topics.by_id.get(&id).cloned()
    }

    /// All existing topics, in order of their names.
    pub fn topics(&self) -> Vec<Arc<TopicInfo>> {
        let topics = self.read_topics();
        topics.by_name.values().filter_map(|id| topics.by_id.get(id)).cloned().collect()
    }

    /// The number of partitions of all topics.
    pub fn partition_count(&self) -> usize {
        self.read_topics().partitions
    }

    /// The revision of the topics: another one after each change of any.
    pub fn topics_revision(&self) -> u64 {
        self.read_topics().revision
    }

    /// All registered brokers, draining ones included, by id. The same pointer while none changes.
    pub fn brokers(&self) -> Arc<[BrokerInfo]> {
        self.brokers.borrow().snapshot.registered.clone()
    }

    /// The brokers that are fenced and not forgotten, by id. The same pointer while none changes.
    pub fn absent_brokers(&self) -> Arc<[BrokerInfo]> {
        self.brokers.borrow().snapshot.absent.clone()
    }

    /// The leader epoch of all partitions.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.brokers.borrow().snapshot.leader_epoch
    }

    /// The brokers together with the leader epoch that belongs to them.
    pub fn brokers_snapshot(&self) -> BrokersSnapshot {
        self.brokers.borrow().snapshot.clone()
    }

    /// When this node learned of the last change of brokers or of the leader epoch.
    pub fn brokers_since(&self) -> Instant {
        self.brokers.borrow().since
    }

    /// Waits until a broker with an epoch after `known` is registered, and returns the newest epoch.
    pub async fn broker_after(&self, known: BrokerEpoch) -> BrokerEpoch {
        let (mut brokers, mut newest) = (self.brokers.subscribe(), known);
        let has_later = |brokers: &KnownBrokers| {
            let epochs = brokers.snapshot.registered.iter().map(|one| one.author.epoch);
            newest = epochs.fold(known, BrokerEpoch::max);
            newest > known
        };
        // The view has the sender, so the wait cannot fail.
        drop(brokers.wait_for(has_later).await);
        newest
    }

    /// The offsets of a partition in use that clients may have seen; `None` when it is not in use.
    pub fn bounds(&self, partition: PartitionId) -> Option<PartitionBounds> {
        self.partitions.bounds(partition)
    }

    /// The offsets of a partition that the watch shows. `None` when only the leader knows them.
    pub fn followed_bounds(&self, partition: PartitionId) -> Option<PartitionBounds> {
        self.partitions.followed_bounds(partition)
    }

    /// Merges the leader's offsets of a partition into the view and returns the offsets that a client
    /// may see: of each the larger one. Does not notify subscribers, because the watch will. Offsets of
    /// a partition that is not in use are returned unchanged.
    pub fn merge_bounds(
        &self,
        partition: PartitionId,
        of_leader: PartitionBounds,
    ) -> PartitionBounds {
        self.partitions.merge_bounds(partition, of_leader)
    }

    /// Merges the offsets of an acknowledged append: the log start at the commit, and one past the last
    /// committed record. Returns the log start that the client may see.
    pub fn merge_appended(&self, partition: PartitionId, log_start: Offset, end: Offset) -> Offset {
        self.partitions.merge_appended(partition, log_start, end)
    }

    /// Whether the last stable offset of a partition is as new as its high watermark. An acknowledged append does not
    /// tell whether a transaction is open before it.
    pub fn knows_last_stable(&self, partition: PartitionId) -> bool {
        self.partitions.knows_last_stable(partition)
    }

    /// Recent extents of a partition, from the one that holds `from` to the one that reaches `max_bytes`.
    /// `None` when the view does not have the first of them: query the control plane.
    pub fn recent_extents(
        &self,
        partition: PartitionId,
        from: Offset,
        max_bytes: u64,
    ) -> Option<RecentExtents> {
        self.partitions.recent(partition, from, max_bytes)
    }

    /// The cursors of share groups that move from now on, in the partitions in use. Some may be missing.
    pub fn moved_cursors(&self) -> broadcast::Receiver<Arc<MovedCursor>> {
        self.cursors.subscribe()
    }

    /// The last log entry that the view includes.
    pub fn applied(&self) -> AppliedIndex {
        self.progress.borrow().applied
    }

    /// The last log entry of which the view may show a part. It is ahead of [`Self::applied`] while an event is applied.
    pub(crate) fn applying(&self) -> AppliedIndex {
        AppliedIndex(self.applying.load(Ordering::SeqCst))
    }

    /// Waits until the view includes `index`.
    pub async fn reached(&self, index: AppliedIndex) -> Result<(), ViewEnded> {
        let mut progress = self.progress.subscribe();
        if progress.borrow().applied < index {
            self.partitions.wait_for(index);
        }
        let reached = progress.wait_for(|p| p.applied >= index || !p.open).await;
        match reached.map(|p| p.applied >= index) {
            Ok(true) => Ok(()),
            Ok(false) | Err(_) => Err(ViewEnded),
        }
    }

    /// Subscribes to changes of exactly these partitions. Read them after this call, then wait.
    pub fn subscribe<P: PartitionSet>(self: &Arc<Self>, partitions: P) -> Subscription<P> {
        Subscription::new(Arc::clone(self), partitions)
    }

    /// Begins to use a partition; `false` when it does not exist.
    fn begin_use(&self, partition: PartitionId) -> bool {
        // Held until it is in use, so that the deletion of its topic finds it.
        let topics = self.read_topics();
        let exists = topics.has(partition);
        if exists {
            self.partitions.begin_use(partition);
        }
        exists
    }

    fn read_topics(&self) -> RwLockReadGuard<'_, TopicMap> {
        self.topics.read()
    }

    fn write_topics(&self) -> RwLockWriteGuard<'_, TopicMap> {
        self.topics.write()
    }

    /// Publishes a snapshot. A list with the same brokers as before keeps its pointer.
    fn replace_brokers(&self, new: BrokersSnapshot) {
        self.brokers.send_if_modified(|known| {
            if known.snapshot.absent != new.absent {
                known.snapshot.absent = new.absent;
            }
            if known.snapshot.leader_epoch != new.leader_epoch {
                (known.snapshot.leader_epoch, known.since) = (new.leader_epoch, Instant::now());
            }
            let is_changed = known.snapshot.registered != new.registered;
            if is_changed {
                (known.snapshot.registered, known.since) = (new.registered, Instant::now());
            }
            is_changed
        });
    }
}

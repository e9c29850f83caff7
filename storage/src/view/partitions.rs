//! Offsets, recent extents and subscribers of the partitions in use, in shards with a lock each.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use ottla_control_api::PartitionBounds;
use ottla_control_api::view::{Extent, PartitionSnapshot};
use ottla_control_api::watch::InterestChange;
use ottla_model::{AbortedRange, AppliedIndex, Offset, PartitionId};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::RecentExtents;
use super::kept_pages::ExtentsRevision;
use crate::limits::{
    RECENT_EXTENT_LIFE, RECENT_EXTENTS_INLINE_BYTES_MAX, RECENT_EXTENTS_MAX,
    RECENT_EXTENTS_PER_PARTITION, VIEW_SHARDS,
};

type Shard = BTreeMap<PartitionId, PartitionView>;

#[derive(Debug)]
pub(super) struct PartitionViews {
    shards: Vec<Mutex<Shard>>,
    subscriptions: AtomicU64,
    revisions: AtomicU64,
    /// The number of partitions in use.
    used: AtomicUsize,
    /// The change of interest that the control plane has not been told of.
    unsent: Mutex<InterestChange>,
    has_unsent: Notify,
    /// The last log entry that the control plane was asked to tell.
    asked_for: AtomicU64,
}

/// The view of one partition in use.
#[derive(Debug, Default)]
struct PartitionView {
    bounds: PartitionBounds,
    /// The high watermark at the time of the last stable offset.
    stable_as_of: Offset,
    /// The last stable offset at the time of the last recent extent.
    decided: Offset,
    /// The aborted ranges whose markers are among the recent extents, in their order.
    aborted: VecDeque<AbortedRange>,
    /// The watch shows every change of it. Before, only the leader knows its offsets.
    is_followed: bool,
    revision: ExtentsRevision,
    /// It had a subscriber since the last look for unused ones.
    was_used: bool,
    /// The newest extents without a gap between them, in offset order.
    recent: VecDeque<SeenExtent>,
    subscribers: BTreeMap<u64, Arc<Notify>>,
}

/// An extent, and when its commit arrived.
#[derive(Debug)]
struct SeenExtent {
    extent: Arc<Extent>,
    at: Instant,
}

impl PartitionView {
    fn notify(&self) {
        for subscriber in self.subscribers.values() {
            subscriber.notify_one();
        }
    }

    /// Advances each offset to that of `newer`, never backward.
    fn advance(&mut self, newer: PartitionBounds) {
        let PartitionBounds { log_start, high_watermark, last_stable } = &mut self.bounds;
        *log_start = newer.log_start.max(*log_start);
        *high_watermark = newer.high_watermark.max(*high_watermark);
        *last_stable = newer.last_stable.max(*last_stable);
        self.stable_as_of = newer.high_watermark.max(self.stable_as_of);
    }

    /// Drops the extents below the log start, and the ranges whose markers are gone.
    fn trim(&mut self) {
        let start = self.bounds.log_start;
        while self.recent.front().is_some_and(|seen| seen.extent.last_offset < start) {
            self.recent.pop_front();
        }
        let first = self.recent.front().map(|seen| seen.extent.base_offset);
        while self.aborted.front().is_some_and(|range| first.is_none_or(|first| range.last < first))
        {
            self.aborted.pop_front();
        }
    }
}

/// The recent extents of all partitions in order of arrival, which is the order of their eviction.
/// Owned by the task that writes the view.
#[derive(Debug, Default)]
pub(super) struct EvictionQueue {
    extents: VecDeque<QueuedExtent>,
    inline_bytes: usize,
}

#[derive(Debug)]
struct QueuedExtent {
    partition: PartitionId,
    base_offset: Offset,
    /// Bytes that the extent holds by value.
    inline_bytes: usize,
    seen: Instant,
}

impl EvictionQueue {
    /// The number of recent extents, not less.
    pub(super) fn len(&self) -> usize {
        self.extents.len()
    }

    /// Bytes that they hold by value, not less.
    pub(super) fn inline_bytes(&self) -> usize {
        self.inline_bytes
    }

    /// Forgets the extents of partitions that do not exist any more.
    pub(super) fn retain(&mut self, exists: impl Fn(PartitionId) -> bool) {
        self.extents.retain(|extent| exists(extent.partition));
        self.inline_bytes = self.extents.iter().map(|extent| extent.inline_bytes).sum();
    }

    fn push(&mut self, partition: PartitionId, extent: &Extent, seen: Instant) {
        let (base_offset, inline_bytes) = (extent.base_offset, extent.inline_bytes());
        self.inline_bytes += inline_bytes;
        self.extents.push_back(QueuedExtent { partition, base_offset, inline_bytes, seen });
    }

    /// The next extent to evict, while there are too many, they hold too many bytes, or it is too old for a fetch.
    fn pop_surplus(&mut self, now: Instant) -> Option<QueuedExtent> {
        let is_full =
            self.len() > RECENT_EXTENTS_MAX || self.inline_bytes > RECENT_EXTENTS_INLINE_BYTES_MAX;
        let oldest =
            self.extents.pop_front_if(|oldest| is_full || now - oldest.seen > RECENT_EXTENT_LIFE);
        self.inline_bytes -= oldest.as_ref().map_or(0, |extent| extent.inline_bytes);
        oldest
    }
}

impl PartitionViews {
    pub(super) fn new() -> Self {
        let shards = (0..VIEW_SHARDS).map(|_| Mutex::default()).collect();
        Self {
            shards,
            subscriptions: AtomicU64::new(0),
            revisions: AtomicU64::new(0),
            used: AtomicUsize::new(0),
            unsent: Mutex::default(),
            has_unsent: Notify::new(),
            asked_for: AtomicU64::new(0),
        }
    }

    fn shard(&self, partition: PartitionId) -> MutexGuard<'_, Shard> {
        // Topic ids are random, partition numbers consecutive: both spread well.
        let mixed = (partition.topic.0 as usize).wrapping_add(partition.index.0 as usize);
        self.shards[mixed % VIEW_SHARDS].lock()
    }

    pub(super) fn bounds(&self, partition: PartitionId) -> Option<PartitionBounds> {
        self.shard(partition).get(&partition).map(|view| view.bounds)
    }

    /// The offsets of a partition that the watch shows; `None` when only the leader knows them.
    pub(super) fn followed_bounds(&self, partition: PartitionId) -> Option<PartitionBounds> {
        let shard = self.shard(partition);
        shard.get(&partition).filter(|view| view.is_followed).map(|view| view.bounds)
    }

    /// The revision of a partition that the watch shows.
    pub(super) fn revision(&self, partition: PartitionId) -> Option<ExtentsRevision> {
        let shard = self.shard(partition);
        shard.get(&partition).filter(|view| view.is_followed).map(|view| view.revision)
    }

    pub(super) fn raise_revision(&self, partition: PartitionId) {
        if let Some(view) = self.shard(partition).get_mut(&partition) {
            view.revision = self.next_revision();
        }
    }

    fn next_revision(&self) -> ExtentsRevision {
        ExtentsRevision(self.revisions.fetch_add(1, Ordering::Relaxed) + 1)
    }

    pub(super) fn merge_bounds(
        &self,
        partition: PartitionId,
        of_leader: PartitionBounds,
    ) -> PartitionBounds {
        match self.shard(partition).get_mut(&partition) {
            Some(view) => {
                view.advance(of_leader);
                view.bounds
            }
            None => of_leader,
        }
    }

    pub(super) fn merge_appended(
        &self,
        partition: PartitionId,
        log_start: Offset,
        end: Offset,
    ) -> Offset {
        let mut shard = self.shard(partition);
        let Some(PartitionView { bounds, .. }) = shard.get_mut(&partition) else {
            return log_start;
        };
        bounds.log_start = log_start.max(bounds.log_start);
        bounds.high_watermark = end.max(bounds.high_watermark);
        bounds.last_stable = log_start.max(bounds.last_stable);
        bounds.log_start
    }

    pub(super) fn knows_last_stable(&self, partition: PartitionId) -> bool {
        let shard = self.shard(partition);
        shard.get(&partition).is_some_and(|view| view.stable_as_of >= view.bounds.high_watermark)
    }

    /// Notes an aborted range, whose marker comes with the next change. Does nothing when the partition is not in use.
    pub(super) fn abort(&self, partition: PartitionId, range: AbortedRange) {
        if let Some(view) = self.shard(partition).get_mut(&partition) {
            // The watch may repeat changes.
            view.aborted.retain(|known| known.last != range.last);
            let at = view.aborted.partition_point(|known| known.last < range.last);
            view.aborted.insert(at, range);
        }
    }

    /// Forgets the extents that begin below an offset.
    pub(super) fn forget_below(&self, partition: PartitionId, until: Offset) {
        if let Some(view) = self.shard(partition).get_mut(&partition) {
            view.recent.retain(|seen| seen.extent.base_offset >= until);
            view.revision = self.next_revision();
            view.trim();
        }
    }

    pub(super) fn recent(
        &self,
        partition: PartitionId,
        from: Offset,
        max_bytes: u64,
    ) -> Option<RecentExtents> {
        let shard = self.shard(partition);
        let view = shard.get(&partition)?;
        let first = view.recent.partition_point(|seen| seen.extent.last_offset < from);
        let SeenExtent { extent, at: committed } = view.recent.get(first)?;
        if extent.base_offset > from || committed.elapsed() > RECENT_EXTENT_LIFE {
            return None;
        }
        let mut bytes = 0;
        let mut extents = Vec::new();
        for SeenExtent { extent, .. } in view.recent.range(first..) {
            if bytes >= max_bytes && !extents.is_empty() {
                break;
            }
            bytes += extent.length();
            extents.push(Arc::clone(extent));
        }
        let aborted = view.aborted.iter().filter(|range| range.last >= from).copied().collect();
        let PartitionView { bounds, decided, .. } = *view;
        Some(RecentExtents { bounds, extents, committed: *committed, decided, aborted })
    }

    /// An id for a new subscription.
    pub(super) fn next_subscription(&self) -> u64 {
        self.subscriptions.fetch_add(1, Ordering::Relaxed)
    }

    /// Adds a subscriber to a partition in use; `false` when it is not in use.
    pub(super) fn subscribe(&self, partition: PartitionId, id: u64, notify: &Arc<Notify>) -> bool {
        match self.shard(partition).get_mut(&partition) {
            Some(view) => {
                view.subscribers.insert(id, Arc::clone(notify));
                view.was_used = true;
                true
            }
            None => false,
        }
    }

    /// Begins to use a partition unless it is in use. The control plane is told of it soon.
    pub(super) fn begin_use(&self, partition: PartitionId) {
        let mut shard = self.shard(partition);
        if let Entry::Vacant(unused) = shard.entry(partition) {
            unused.insert(PartitionView { was_used: true, ..PartitionView::default() });
            self.used.fetch_add(1, Ordering::Relaxed);
            self.unsent.lock().begun.push(partition);
            self.has_unsent.notify_one();
        }
    }

    /// The control plane tells as soon as it has applied this log entry.
    pub(super) fn wait_for(&self, entry: AppliedIndex) {
        // Once for each entry: a question interrupts the watch.
        if self.asked_for.fetch_max(entry.0, Ordering::Relaxed) < entry.0 {
            let mut unsent = self.unsent.lock();
            unsent.awaited = unsent.awaited.max(Some(entry));
            drop(unsent);
            self.has_unsent.notify_one();
        }
    }

    /// Waits until the interest has changed since [`Self::take_unsent`].
    pub(super) async fn wait_for_unsent(&self) {
        self.has_unsent.notified().await;
    }

    /// The changes of interest since the last call, for the control plane.
    pub(super) fn take_unsent(&self) -> InterestChange {
        std::mem::take(&mut *self.unsent.lock())
    }

    /// Ends the use of the partitions that had no subscriber since the last call, and returns them with the
    /// other unsent changes.
    pub(super) fn end_unused(&self) -> InterestChange {
        let mut ended = Vec::new();
        for shard in &self.shards {
            shard.lock().retain(|partition, view| {
                let stays = view.was_used || !view.subscribers.is_empty();
                view.was_used = false;
                if !stays {
                    ended.push(*partition);
                }
                stays
            });
        }
        self.used.fetch_sub(ended.len(), Ordering::Relaxed);
        // Those that came into use again meanwhile are among the begun ones.
        let mut change = self.take_unsent();
        change.ended.extend(ended);
        change
    }

    /// The number of partitions in use.
    pub(super) fn len(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub(super) fn unsubscribe(&self, partition: PartitionId, id: u64) {
        if let Some(view) = self.shard(partition).get_mut(&partition) {
            view.subscribers.remove(&id);
        }
    }

    /// Takes over the offsets of partitions that the watch shows from now on, and notifies their
    /// subscribers.
    pub(super) fn follow(&self, followed: &[PartitionSnapshot]) {
        for PartitionSnapshot { partition, bounds } in followed {
            if let Some(view) = self.shard(*partition).get_mut(partition) {
                view.is_followed = true;
                view.revision = self.next_revision();
                view.advance(*bounds);
                view.trim();
                view.notify();
            }
        }
    }

    /// Changes a partition. Does nothing when it is not in use.
    pub(super) fn change(
        &self,
        evictions: &mut EvictionQueue,
        partition: PartitionId,
        bounds: PartitionBounds,
        extents: &[Arc<Extent>],
    ) {
        let mut shard = self.shard(partition);
        let Some(view) = shard.get_mut(&partition) else { return };
        view.advance(bounds);
        let at = Instant::now();
        for extent in extents {
            let last = view.recent.back();
            if last.is_some_and(|last| last.extent.last_offset.plus(1) != extent.base_offset) {
                // The watch missed extents between them, or these offsets were replaced.
                view.recent.clear();
            }
            view.recent.push_back(SeenExtent { extent: Arc::clone(extent), at });
            evictions.push(partition, extent, at);
            if view.recent.len() > RECENT_EXTENTS_PER_PARTITION {
                view.recent.pop_front();
            }
        }
        if !extents.is_empty() {
            view.decided = bounds.last_stable;
        }
        view.trim();
        view.notify();
        drop(shard);
        self.evict_surplus(evictions, at);
    }

    fn evict_surplus(&self, evictions: &mut EvictionQueue, now: Instant) {
        while let Some(QueuedExtent { partition, base_offset, .. }) = evictions.pop_surplus(now) {
            let mut shard = self.shard(partition);
            let Some(view) = shard.get_mut(&partition) else { continue };
            if view.recent.front().is_some_and(|seen| seen.extent.base_offset == base_offset) {
                view.recent.pop_front();
            }
        }
    }

    /// Removes the partitions that do not exist any more, and notifies their subscribers. The control plane is
    /// told that their use has ended: it would remember them for ever.
    pub(super) fn retain(&self, exists: impl Fn(PartitionId) -> bool) {
        let mut removed = Vec::new();
        for shard in &self.shards {
            shard.lock().retain(|partition, view| {
                let stays = exists(*partition);
                if !stays {
                    removed.push(*partition);
                    view.notify();
                }
                stays
            });
        }
        if removed.is_empty() {
            return;
        }
        self.used.fetch_sub(removed.len(), Ordering::Relaxed);
        let mut unsent = self.unsent.lock();
        // A deleted partition among the begun ones would be registered again.
        unsent.begun.retain(|partition| exists(*partition));
        unsent.ended.extend(removed);
        drop(unsent);
        self.has_unsent.notify_one();
    }

    /// The watch missed changes and continues with these offsets of the partitions that it shows. Recent
    /// extents stay: the next one shows whether others lie between.
    pub(super) fn reset(&self, followed: &[PartitionSnapshot]) {
        for shard in &self.shards {
            for view in shard.lock().values_mut() {
                view.is_followed = false;
                view.notify();
            }
        }
        self.follow(followed);
    }

    /// Forgets all recent extents.
    pub(super) fn clear_recent(&self, evictions: &mut EvictionQueue) {
        *evictions = EvictionQueue::default();
        for shard in &self.shards {
            shard.lock().values_mut().for_each(|view| view.recent.clear());
        }
    }

    #[cfg(test)]
    pub(super) fn subscriber_count(&self) -> usize {
        let of_shard = |shard: &Mutex<Shard>| {
            shard.lock().values().map(|p| p.subscribers.len()).sum::<usize>()
        };
        self.shards.iter().map(of_shard).sum()
    }
}

//! The offsets of changelog partitions, for groups whose tasks wait for a warm-up.
//!
//! A group decides without I/O, and the broker's view has only the partitions in use. So a group looks an offset up here,
//! which also asks for it. A background task reads it from the leader before the group's next heartbeat.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, stream};
use ottla_control_api::PartitionBounds;
use ottla_model::PartitionId;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::limits::{
    CHANGELOG_END_LIFE, CHANGELOG_END_REFRESH, CHANGELOG_ENDS_MAX, LOOKUPS_AT_ONCE,
};

/// See the module.
#[derive(Debug, Default)]
pub struct ChangelogEnds {
    table: Mutex<EndsTable>,
    asked: Notify,
}

#[derive(Debug, Default)]
struct EndsTable {
    /// Each with the time of its read.
    known: BTreeMap<PartitionId, (PartitionBounds, Instant)>,
    wanted: BTreeSet<PartitionId>,
}

impl ChangelogEnds {
    /// The recent offsets of a partition. Asks for them if they are missing or not fresh.
    pub fn look_up(&self, partition: PartitionId) -> Option<PartitionBounds> {
        let mut table = self.table.lock();
        let known = table.known.get(&partition).copied();
        let is_due = known.is_none_or(|(_, read)| read.elapsed() >= CHANGELOG_END_REFRESH);
        if is_due && table.wanted.len() < CHANGELOG_ENDS_MAX && table.wanted.insert(partition) {
            self.asked.notify_one();
        }
        known.filter(|(_, read)| read.elapsed() < CHANGELOG_END_LIFE).map(|(bounds, _)| bounds)
    }

    /// Reads the offsets that groups ask for. Never returns.
    pub async fn follow<F: Future<Output = Option<PartitionBounds>>>(
        &self,
        read: impl Fn(PartitionId) -> F,
    ) {
        loop {
            self.asked.notified().await;
            let wanted = std::mem::take(&mut self.table.lock().wanted);
            self.table.lock().known.retain(|_, (_, read)| read.elapsed() < CHANGELOG_END_LIFE);
            let reads = stream::iter(wanted).map(|partition| {
                let bounds = read(partition);
                async move { (partition, bounds.await) }
            });
            let mut reads = reads.buffered(LOOKUPS_AT_ONCE);
            while let Some((partition, bounds)) = reads.next().await {
                let known = &mut self.table.lock().known;
                let has_room = known.len() < CHANGELOG_ENDS_MAX || known.contains_key(&partition);
                known.extend(
                    bounds.filter(|_| has_room).map(|at| (partition, (at, Instant::now()))),
                );
            }
        }
    }
}

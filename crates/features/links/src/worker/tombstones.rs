//! The loop that finds keys which the source has deleted, and a mirror still has.
//!
//! A link that is behind for longer than `delete.retention.ms` sees a gap where a tombstone or an abort marker was. Most
//! gaps are harmless, so the copier only marks the mirror. The check then reads both sides: a record that the source lacks
//! must have a later one with its key here. If it has none, the mirror stops.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use ottla_control_api::view::TopicInfo;
use ottla_control_api::{MirrorConfigs, PartitionBounds};
use ottla_env::delay;
use ottla_jobs::{JobMemoryAccount, JobReservation};
use ottla_model::{Offset, PartitionId, TopicId};
use ottla_service::MirrorService;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::health::ProblemSubject;
use super::{LinkRun, pause_after};
use crate::error::{LinkError, LinkResult};
use crate::inventory::{MirroredTopic, pending_check};
use crate::limits::{
    CHECK_STEP_BYTES, CHECK_WAIT_MAX, CHECKED_KEY_BYTES, CHECKED_KEYS_MAX, RETRY_PAUSE,
};
use crate::records::{ComparedRecords, OffsetContent};
use crate::source::{EARLIEST, LATEST, SourceCluster, SourcePartition};

/// The mirrors that this worker has marked, each with the number of its gaps. The lock orders the changes of their config.
#[derive(Default)]
pub struct UncheckedMirrors(Mutex<BTreeMap<TopicId, u64>>);

impl UncheckedMirrors {
    /// Marks a mirror durably.
    pub async fn add(&self, mirrors: &MirrorService, topic: &TopicInfo) -> LinkResult<()> {
        let mut gaps = self.0.lock().await;
        if !gaps.contains_key(&topic.id) {
            store_mark(mirrors, topic, true).await?;
        }
        *gaps.entry(topic.id).or_default() += 1;
        Ok(())
    }

    async fn gaps(&self, topic: TopicId) -> Option<u64> {
        self.0.lock().await.get(&topic).copied()
    }

    /// Removes the mark, unless the mirror has got a gap since it had these.
    async fn remove(
        &self,
        mirrors: &MirrorService,
        topic: &TopicInfo,
        checked: Option<u64>,
    ) -> LinkResult<()> {
        let mut gaps = self.0.lock().await;
        if gaps.get(&topic.id).copied() == checked {
            gaps.remove(&topic.id);
            store_mark(mirrors, topic, false).await?;
        }
        Ok(())
    }
}

async fn store_mark(mirrors: &MirrorService, topic: &TopicInfo, is_set: bool) -> LinkResult<()> {
    let mark = (MirrorConfigs::UNCHECKED.to_owned(), is_set.to_string());
    Ok(mirrors.configure(topic, [mark].into()).await?)
}

pub async fn check<Never>(shared: &LinkRun) -> Never {
    let mut source = SourceCluster::new(&shared.link);
    loop {
        let began = Instant::now();
        let plan = Arc::clone(&shared.plan.borrow());
        let mut problems = Vec::new();
        for topic in plan.topics.iter().filter(|topic| pending_check(&topic.local).is_some()) {
            source.know(&plan.brokers);
            if let Err(error) = Box::pin(check_topic(shared, &mut source, topic)).await {
                let name = &topic.local.name;
                problems.push(format!("topic {name}: cannot check its keys: {error}"));
            }
        }
        shared.board.set_problems(ProblemSubject::Tombstones, problems);
        delay(pause_after(began, RETRY_PAUSE)).await;
    }
}

/// Stops a mirror or removes its mark. Does neither while it is behind.
async fn check_topic(
    shared: &LinkRun,
    source: &mut SourceCluster,
    topic: &MirroredTopic,
) -> LinkResult<()> {
    let mirrors = &shared.mirrors()?;
    let mut check = KeyCheck { mirrors, source, topic, memory: shared.memory.separate() };
    let gaps = shared.unchecked.gaps(topic.local.id).await;
    let Some(compared) = check.until_copied().await? else { return Ok(()) };
    for (id, partition) in topic.partitions() {
        let end = compared.get(&id).map_or(Offset::ZERO, |bounds| bounds.last_stable);
        let mut first_hash = Some(0);
        while let Some(first) = first_hash {
            let mut keys = UnmatchedKeys::new(first..=u64::MAX, CHECKED_KEYS_MAX);
            check.compare(id, &partition, end, &mut keys).await?;
            if !keys.offsets.is_empty() {
                // The source may have compacted with records that were not copied at the start.
                let Some(later) = check.until_copied().await? else { return Ok(()) };
                let later_end = later.get(&id).map_or(end, |bounds| bounds.last_stable);
                check.pass_over(id, [end, later_end], &mut keys).await?;
            }
            if let Some(offset) = check.first_present(id, &keys).await? {
                let reason = format!(
                    "partition {}: the source has deleted the key of offset {offset}, and has removed the tombstone \
                     before it was copied",
                    id.index
                );
                shared.board.stop(id.topic, reason);
                shared.is_plan_stale.notify_one();
                return Ok(());
            }
            first_hash = keys.hashes.end().checked_add(1);
        }
    }
    shared.unchecked.remove(mirrors, &topic.local, gaps).await?;
    shared.is_plan_stale.notify_one();
    Ok(())
}

/// The reads of one topic's check.
struct KeyCheck<'a> {
    mirrors: &'a MirrorService,
    source: &'a mut SourceCluster,
    topic: &'a MirroredTopic,
    memory: JobMemoryAccount,
}

impl KeyCheck<'_> {
    /// Counts the keys so far, and waits for the memory of one comparison.
    async fn reserve(&self, keys: &UnmatchedKeys) -> JobReservation {
        self.memory.keep(keys.offsets.len() * CHECKED_KEY_BYTES);
        self.memory.reserve(CHECK_STEP_BYTES).await
    }

    /// The bounds of the mirror, once it has all that the source has now. `None` if that takes too long.
    async fn until_copied(&mut self) -> LinkResult<Option<BTreeMap<PartitionId, PartitionBounds>>> {
        let partitions: Vec<_> = self.topic.partitions().map(|(_, source)| source).collect();
        let ends = self.source.offsets(&partitions, LATEST).await?;
        let deadline = Instant::now() + CHECK_WAIT_MAX;
        while Instant::now() < deadline {
            let positions = self.mirrors.positions(std::slice::from_ref(&self.topic.local)).await?;
            let has_reached = |((id, _), end): ((PartitionId, _), &Offset)| {
                positions.get(&id).is_some_and(|own| own.bounds.high_watermark >= *end)
            };
            if self.topic.partitions().zip(&ends).all(has_reached) {
                return Ok(Some(positions.into_iter().map(|(id, own)| (id, own.bounds)).collect()));
            }
            delay(RETRY_PAUSE).await;
        }
        Ok(None)
    }

    /// Reads both sides up to an offset.
    async fn compare(
        &mut self,
        id: PartitionId,
        partition: &SourcePartition,
        end: Offset,
        keys: &mut UnmatchedKeys,
    ) -> LinkResult<()> {
        let starts = self.source.offsets(std::slice::from_ref(partition), EARLIEST).await?;
        let positions = self.mirrors.positions(std::slice::from_ref(&self.topic.local)).await?;
        let own_start = positions.get(&id).map_or(end, |own| own.bounds.log_start);
        let mut from = starts.into_iter().fold(own_start, Offset::max);
        while from < end {
            let _memory = self.reserve(keys).await;
            let own = self.read_own(id, from).await?;
            let theirs = ComparedRecords::of_source(self.source, partition, from).await?;
            let theirs = theirs.map_err(LinkError::of_source)?;
            let Some(until) = own.end.min(theirs.end).filter(|until| *until > from) else { break };
            for (offset, content) in own.by_offset.range(from..until) {
                keys.note(*offset, *content, theirs.by_offset.contains_key(offset));
            }
            from = until;
        }
        self.pass_over(id, [from, end], keys).await
    }

    /// Reads the mirror alone, for later records of the keys.
    async fn pass_over(
        &self,
        id: PartitionId,
        [mut from, end]: [Offset; 2],
        keys: &mut UnmatchedKeys,
    ) -> LinkResult<()> {
        while from < end && !keys.offsets.is_empty() {
            let _memory = self.reserve(keys).await;
            let own = self.read_own(id, from).await?;
            let Some(until) = own.end.filter(|until| *until > from) else { break };
            for (offset, content) in own.by_offset.range(from..) {
                keys.note(*offset, *content, true);
            }
            from = until;
        }
        Ok(())
    }

    /// The first of the records that the mirror's own key compaction has not removed meanwhile.
    async fn first_present(
        &self,
        id: PartitionId,
        keys: &UnmatchedKeys,
    ) -> LinkResult<Option<Offset>> {
        let mut offsets: Vec<Offset> = keys.offsets.values().copied().collect();
        offsets.sort_unstable();
        let mut own = ComparedRecords::default();
        for offset in offsets {
            if own.end.is_none_or(|end| end <= offset) {
                own = self.read_own(id, offset).await?;
            }
            if own.by_offset.contains_key(&offset) {
                return Ok(Some(offset));
            }
        }
        Ok(None)
    }

    async fn read_own(&self, id: PartitionId, from: Offset) -> LinkResult<ComparedRecords> {
        ComparedRecords::of_mirror(self.mirrors, id, from).await?.map_err(LinkError::invalid)
    }
}

/// The keys whose last record so far is a value that only the mirror has.
struct UnmatchedKeys {
    /// The hashes that this pass looks at. The end falls whenever there are too many.
    hashes: RangeInclusive<u64>,
    count_max: usize,
    /// The offset of that record, by the hash of the key.
    offsets: BTreeMap<u64, Offset>,
}

impl UnmatchedKeys {
    fn new(hashes: RangeInclusive<u64>, count_max: usize) -> Self {
        Self { hashes, count_max, offsets: BTreeMap::new() }
    }

    /// Takes the next offset of the mirror.
    fn note(&mut self, offset: Offset, content: OffsetContent, is_at_source: bool) {
        let OffsetContent::Record { key_hash, is_tombstone, is_aborted: false, .. } = content
        else {
            return;
        };
        self.offsets.remove(&key_hash);
        if !is_at_source && !is_tombstone && self.hashes.contains(&key_hash) {
            self.offsets.insert(key_hash, offset);
        }
        if self.offsets.len() > self.count_max
            && let Some((largest, _)) = self.offsets.pop_last()
        {
            self.hashes = *self.hashes.start()..=largest - 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy, PartialEq)]
    enum Written {
        Value,
        Tombstone,
        Aborted,
    }

    fn record(key_hash: u64, written: Written) -> OffsetContent {
        let is_tombstone = written == Written::Tombstone;
        let is_aborted = written == Written::Aborted;
        OffsetContent::Record { timestamp: 0, hash: 0, key_hash, is_tombstone, is_aborted }
    }

    #[test]
    fn only_a_committed_record_explains_an_earlier_one() {
        let mut keys = UnmatchedKeys::new(0..=u64::MAX, 10);
        for key in 1..=4 {
            keys.note(Offset(key as i64), record(key, Written::Value), false);
        }
        keys.note(Offset(5), record(1, Written::Value), true);
        keys.note(Offset(6), record(2, Written::Tombstone), false);
        keys.note(Offset(7), record(3, Written::Aborted), true);
        assert_eq!(keys.offsets, [(3, Offset(3)), (4, Offset(4))].into());
    }

    #[test]
    fn keys_beyond_the_bound_are_left_to_the_next_pass() {
        let mut keys = UnmatchedKeys::new(0..=u64::MAX, 2);
        for key in [30, 10, 20, 40] {
            keys.note(Offset(0), record(key, Written::Value), false);
        }
        assert_eq!(keys.offsets.into_keys().collect::<Vec<_>>(), [10, 20]);
        assert_eq!(keys.hashes, 0..=29);
    }
}

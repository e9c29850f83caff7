//! The checker: the history of a schedule, and the promises that must hold of it.
//!
//! It sees the batches that producers send and the outcomes they get. It reads the control plane's
//! extents and the bucket. It knows the promises and nothing of the protocol behind them: no
//! sequence numbers, no frontier, no outcome of an object.

mod at_rest;
mod committed;
mod deletions;
mod listed;
mod lookups;
mod restored;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_control_api::ClusterTopic;
use ottla_control_api::topic_configs::StoragePolicy;
use ottla_control_api::view::{Extent, ExtentBytes, ObjectRange};
use ottla_control_plane::state::State;
use ottla_format::command::{BatchOutcome, BatchRefusal};
use ottla_format::state::LeaseEntry;
use ottla_model::{
    BrokerAuthor, ClusterId, ExtentFlags, ObjectOrigin, Offset, PartitionId, TopicId,
};
use ottla_object_io::keys;
use ottla_storage::write::{AppendError, AppendResult};
use ottla_wire::batch::walk;

use crate::protocol::batch::{BatchIdentity, read};
use crate::protocol::bucket::Bucket;
use crate::protocol::references::{ReferencedRange, References};
pub use at_rest::ObjectBytes;
use committed::object;

/// A broken promise, and how it was broken.
pub type Violation = String;

/// The way a producer sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProducerKind {
    /// Several batches in flight, each stored once.
    Idempotent,
    /// One batch in flight; stored again when the outcome was unknown or an error.
    Plain,
}

#[derive(Clone, Copy, Debug)]
struct SentBatch {
    identity: BatchIdentity,
    kind: ProducerKind,
    /// Its outcome was "certainly not stored".
    has_failed: bool,
    /// The offset where it was found.
    stored: Option<Offset>,
}

/// The life of a broker epoch.
#[derive(Clone, Copy, Debug)]
pub enum EpochEvent {
    /// The broker registered.
    Began(BrokerAuthor),
    /// The broker was fenced.
    Ended(BrokerAuthor),
}

/// The batches that were found in a partition. A deleted partition keeps its history.
#[derive(Debug, Default)]
struct PartitionHistory {
    next: i64,
    /// Batches before this offset were not read: they had expired when the control plane was restored.
    first_read: i64,
    /// Earlier records were trimmed.
    log_start: Offset,
    /// It has transactional or keyed batches, whose checker is another one.
    has_other_checker: bool,
    /// By base offset.
    batches: BTreeMap<i64, BatchIdentity>,
    /// The highest batch number of each idempotent producer.
    highest: BTreeMap<u64, u64>,
    /// The highest acknowledged batch of each plain producer, with its offset.
    acknowledged: BTreeMap<u64, (u64, i64)>,
}

/// See the module.
#[derive(Debug)]
pub struct Checker {
    cluster: ClusterId,
    /// By send.
    sent: BTreeMap<u64, SentBatch>,
    partitions: BTreeMap<PartitionId, PartitionHistory>,
    /// The ranges that extents of existing partitions refer to.
    references: References,
    topics: BTreeSet<TopicId>,
    /// The records of these topics have another checker.
    keyed: BTreeSet<TopicId>,
    /// The last leases of the jobs, which change with each of their objects.
    rewriters: Vec<LeaseEntry>,
    /// The last entry that has ended all staged extents. Their uploads change no lease.
    unstaged_since: ottla_model::AppliedIndex,
    /// The epochs that may commit. One that ended since the last look at the state is still among them.
    living: BTreeSet<BrokerAuthor>,
    /// The next state was restored, or is being read.
    is_restored: bool,
    /// See [`Checker::expect_delay`].
    unused_ms_min: Option<i64>,
    /// How often each promise was checked.
    pub evaluated: BTreeMap<&'static str, u64>,
}

/// The topic of the share group, and that of its dead letters.
pub const QUEUE_TOPICS: [&str; 2] = ["queue", "letters"];

fn broken<T>(promise: &str, what: String) -> Result<T, Violation> {
    Err(format!("{promise}: {what}"))
}

impl Checker {
    /// A checker for the partitions and objects of a cluster.
    pub fn new(cluster: ClusterId) -> Self {
        Self {
            cluster,
            sent: BTreeMap::new(),
            partitions: BTreeMap::new(),
            references: References::default(),
            topics: BTreeSet::new(),
            keyed: BTreeSet::new(),
            rewriters: Vec::new(),
            unstaged_since: ottla_model::AppliedIndex(0),
            living: BTreeSet::new(),
            is_restored: false,
            unused_ms_min: None,
            evaluated: BTreeMap::new(),
        }
    }

    fn count(&mut self, promise: &'static str) {
        *self.evaluated.entry(promise).or_default() += 1;
    }

    /// The number of the next send.
    pub fn next_send(&self) -> u64 {
        self.sent.len() as u64
    }

    /// A producer sends a batch.
    pub fn sent(&mut self, identity: BatchIdentity, kind: ProducerKind) {
        let sent = SentBatch { identity, kind, has_failed: false, stored: None };
        self.sent.insert(identity.send, sent);
    }

    /// A producer got the outcome of a send.
    pub fn responded(&mut self, send: u64, outcome: AppendResult) -> Result<(), Violation> {
        let Some(sent) = self.sent.get_mut(&send) else { return Ok(()) };
        let identity = sent.identity;
        match outcome {
            Ok(
                BatchOutcome::Appended { base_offset, .. }
                | BatchOutcome::Duplicate { base_offset, .. },
            ) => {
                let kind = sent.kind;
                self.acknowledged(identity, kind, base_offset)
            }
            Ok(BatchOutcome::Refused(BatchRefusal::DuplicateSequence)) => {
                self.stored_before(identity)
            }
            Err(AppendError::OutcomeUnknown) => Ok(()),
            Ok(BatchOutcome::Refused(_)) | Err(AppendError::NotStored | AppendError::Fenced) => {
                sent.has_failed = true;
                let stored = sent.stored;
                self.count("D6");
                match stored {
                    Some(at) => {
                        broken("D6", format!("{identity:?} is stored at {at}, and got {outcome:?}"))
                    }
                    None => Ok(()),
                }
            }
        }
    }

    /// I-ACK, I-IDEM: a batch is stored at the offset that was acknowledged.
    fn acknowledged(
        &mut self,
        batch: BatchIdentity,
        kind: ProducerKind,
        at: Offset,
    ) -> Result<(), Violation> {
        self.count("I-ACK");
        let log = self.partitions.entry(batch.partition).or_default();
        if at.0 < log.first_read {
            return Ok(());
        }
        let Some(found) = log.batches.get(&at.0) else {
            return broken("I-ACK", format!("{batch:?} is acknowledged at {at}; nothing is there"));
        };
        let same = found.producer == batch.producer && found.number == batch.number;
        if !same || (kind == ProducerKind::Plain && found.send != batch.send) {
            return broken(
                "I-ACK",
                format!("{batch:?} is acknowledged at {at}; {found:?} is there"),
            );
        }
        if kind == ProducerKind::Plain
            && let Some((number, last)) =
                log.acknowledged.insert(batch.producer, (batch.number, at.0))
            && (number >= batch.number || last >= at.0)
        {
            let what = format!("{batch:?} is acknowledged at {at}, {number} before it at {last}");
            return broken("I-ORDER", what);
        }
        Ok(())
    }

    /// I-ACK: a batch is stored, wherever.
    fn stored_before(&mut self, batch: BatchIdentity) -> Result<(), Violation> {
        self.count("I-ACK");
        let log = self.partitions.entry(batch.partition).or_default();
        let is_same = |found: &BatchIdentity| {
            found.producer == batch.producer && found.number == batch.number
        };
        if log.first_read > 0 || log.batches.values().any(is_same) {
            return Ok(());
        }
        broken("I-ACK", format!("{batch:?} is acknowledged without an offset; it is nowhere"))
    }

    /// Broker epochs began and ended.
    pub fn epochs(&mut self, events: Vec<EpochEvent>) {
        for event in events {
            match event {
                EpochEvent::Began(author) => self.living.insert(author),
                EpochEvent::Ended(author) => self.living.remove(&author),
            };
        }
    }

    /// Reads new extents of the control plane and changed objects of the bucket.
    pub fn observe(&mut self, state: &State, bucket: &mut Bucket) -> Result<(), Violation> {
        let topics: BTreeSet<TopicId> =
            state.all_offsets().map(|shown| shown.partition.topic).collect();
        if topics != self.topics {
            self.references.retain_topics(&topics);
            self.topics = topics;
            let keyed = state.view([]).topics.into_iter().filter(|topic| {
                topic.settings.keys_required
                    || QUEUE_TOPICS.contains(&topic.name.as_str())
                    || ClusterTopic::has_id(topic.id)
                    || StoragePolicy::of(&topic.configs).is_some()
            });
            self.keyed.extend(keyed.map(|topic| topic.id));
        }
        if self.is_restored {
            self.read_restored(state, bucket)?;
        }
        let rewriters = || state.leases().iter().map(|(_, lease)| lease);
        let unstaged_since = state.unstaged_since().unwrap_or(self.unstaged_since);
        if !rewriters().eq(&self.rewriters) || unstaged_since != self.unstaged_since {
            self.unstaged_since = unstaged_since;
            self.rewriters = rewriters().cloned().collect();
            self.read_merged(state, bucket)?;
        }
        for shown in state.all_offsets() {
            let log = self.partitions.entry(shown.partition).or_default();
            let next = log.next;
            let log_start = shown.bounds.log_start;
            if log_start < log.log_start {
                return broken("I-FWD", format!("{}: {:?}", shown.partition, shown.bounds));
            }
            if log_start > std::mem::replace(&mut log.log_start, log_start) {
                self.references.retain(shown.partition, |_, last| last >= log_start);
            }
            if shown.bounds.high_watermark.0 < next {
                return broken("I-FWD", format!("{}: {:?}", shown.partition, shown.bounds));
            }
            if shown.bounds.high_watermark.0 > next {
                self.read_new(state, bucket, shown.partition, next)?;
                let read = self.partitions.entry(shown.partition).or_default().next;
                if read != shown.bounds.high_watermark.0 {
                    return broken("I-DENSE", format!("{} ends at {read}", shown.partition));
                }
            }
        }
        self.check_changed(bucket)
    }

    /// I-ONE: merges moved records into other objects. All records that were read before are there under
    /// the same offsets. The replaced ranges are not needed any more.
    fn read_merged(&mut self, state: &State, bucket: &Bucket) -> Result<(), Violation> {
        for shown in state.all_offsets() {
            let partition = shown.partition;
            let end = self.partitions.get(&partition).map_or(0, |log| log.next);
            let mut from = shown.bounds.log_start;
            let mut present = BTreeSet::new();
            while from.0 < end {
                let extents = listed::extents_from(state, bucket, partition, from)?;
                for extent in extents.iter().take_while(|extent| extent.base_offset.0 < end) {
                    let ExtentBytes::Object(range) = &extent.bytes else { continue };
                    present.insert(extent.base_offset);
                    if !self.references.has(partition, extent, range) {
                        let run = self.reference(bucket, partition, range, extent)?;
                        self.compare_run(partition, extent, &run)?;
                    }
                }
                from = extents.last().map_or(Offset(end), |last| last.last_offset.plus(1));
            }
            self.references.retain(partition, |base, _| present.contains(&base));
        }
        Ok(())
    }

    /// I-ONE, O4: the batches of a merged extent are those that were read at their offsets.
    fn compare_run(
        &mut self,
        partition: PartitionId,
        extent: &Extent,
        run: &[u8],
    ) -> Result<(), Violation> {
        if self.keyed.contains(&partition.topic) {
            return Ok(());
        }
        self.count("O4");
        let has_final_headers = extent.flags.contains(ExtentFlags::FINAL_HEADERS);
        let mut next = extent.base_offset.0;
        for batch in walk(run) {
            let (header, bytes) = batch.map_err(|error| format!("I-ONE: {partition}: {error}"))?;
            let at = if has_final_headers { header.base_offset } else { next };
            if header.is_transactional() {
                next = at + 1 + i64::from(header.last_offset_delta);
                continue;
            }
            let found = read(bytes).map_err(|error| format!("I-ONE: {partition}: {error}"))?;
            if at != next {
                return broken("I-DENSE", format!("{partition}: {found:?} is at {at}, not {next}"));
            }
            let at = at - found.cut_from(&header);
            self.consumed(partition, Offset(at), &found)?;
            next = at + i64::from(found.records);
        }
        if next != extent.last_offset.0 + 1 {
            return broken("I-ONE", format!("{partition}: {extent:?} ends before {next}"));
        }
        Ok(())
    }

    fn read_new(
        &mut self,
        state: &State,
        bucket: &Bucket,
        partition: PartitionId,
        from: i64,
    ) -> Result<(), Violation> {
        for extent in listed::extents_from(state, bucket, partition, Offset(from))? {
            self.count("I-DENSE");
            let log = self.partitions.entry(partition).or_default();
            if extent.base_offset.0 != log.next {
                return broken("I-DENSE", format!("{partition}: {extent:?} after {}", log.next));
            }
            match &extent.bytes {
                ExtentBytes::Inline(run) | ExtentBytes::Flushed(_, run) => {
                    self.read_run(partition, run)?
                }
                ExtentBytes::Staged(batch) => match super::staged_bytes::take(batch) {
                    Some(run) => self.read_run(partition, &Bytes::from_owner(run))?,
                    None => return broken("I-STAGED", format!("no broker has staged {batch:?}")),
                },
                ExtentBytes::Object(range) => {
                    self.read_range(bucket, partition, range, &extent)?;
                }
            }
            let end = self.partitions.entry(partition).or_default().next - 1;
            if end != extent.last_offset.0 {
                return broken("I-DENSE", format!("{extent:?} holds records up to {end}"));
            }
        }
        Ok(())
    }

    /// Records the batches of an extent that refers to an object, and the range that must stay.
    fn read_range(
        &mut self,
        bucket: &Bucket,
        partition: PartitionId,
        range: &ObjectRange,
        extent: &Extent,
    ) -> Result<(), Violation> {
        let name = &range.object.name;
        if let ObjectOrigin::Wal { author, .. } = name.origin {
            if !self.living.contains(&author) && !self.is_restored {
                return broken("I-FENCE", format!("{author:?} is fenced and added {extent:?}"));
            }
            self.count("I-FENCE");
        }
        let run = self.reference(bucket, partition, range, extent)?;
        self.read_run(partition, &run)
    }

    /// The bytes of a range, which must stay from now on.
    fn reference(
        &mut self,
        bucket: &Bucket,
        partition: PartitionId,
        range: &ObjectRange,
        extent: &Extent,
    ) -> Result<Bytes, Violation> {
        let key = keys::object(self.cluster, &range.object.name);
        let bytes = object(bucket, self.cluster, &key, &range.object)?;
        let (position, length) = (range.position.0 as usize, range.length as usize);
        if position + length > bytes.len() {
            return broken("I-ONE", format!("{extent:?} lies outside of its object"));
        }
        let run = bytes.slice(position..position + length);
        self.count("O2");
        self.references.insert(ReferencedRange::new(partition, extent, (key, range), &run))?;
        Ok(run)
    }

    /// I-ONE, I-IDEM, I-ORDER, D4 to D6: records the next batches of a partition.
    fn read_run(&mut self, partition: PartitionId, run: &[u8]) -> Result<(), Violation> {
        for batch in walk(run) {
            let (header, bytes) = batch.map_err(|error| format!("I-ONE: {partition}: {error}"))?;
            if header.is_transactional() || self.keyed.contains(&partition.topic) {
                let log = self.partitions.entry(partition).or_default();
                // A merged batch names its offset, which may follow a gap.
                log.next =
                    log.next.max(header.base_offset) + 1 + i64::from(header.last_offset_delta);
                log.has_other_checker = true;
                continue;
            }
            let found = read(bytes).map_err(|error| format!("I-ONE: {partition}: {error}"))?;
            self.count("I-IDEM");
            self.count("I-ONE");
            self.count("D6");
            let log = self.partitions.entry(partition).or_default();
            let at = log.next - found.cut_from(&header);
            let Some(sent) = self.sent.get_mut(&found.send) else {
                return broken("D6", format!("{found:?} was never sent"));
            };
            if sent.identity != found || found.partition != partition {
                return broken("I-ONE", format!("{found:?} was sent as {:?}", sent.identity));
            }
            if sent.has_failed {
                return broken(
                    "D6",
                    format!("{found:?} is stored at {at}, and was answered as not stored"),
                );
            }
            let promise = if sent.kind == ProducerKind::Idempotent { "D4" } else { "D5" };
            *self.evaluated.entry(promise).or_default() += 1;
            if let Some(before) = sent.stored.replace(Offset(at)) {
                return broken("I-IDEM", format!("{found:?} is stored at {before} and at {at}"));
            }
            if sent.kind == ProducerKind::Idempotent {
                let highest = log.highest.insert(found.producer, found.number);
                match highest {
                    Some(highest) if found.number <= highest => {
                        let what = format!("{found:?} at {at} follows number {highest}");
                        return broken("I-IDEM or I-ORDER", what);
                    }
                    Some(highest) if found.number != highest + 1 => {
                        let what = format!("{found:?} at {at} follows number {highest}");
                        return broken("I-ORDER", what);
                    }
                    _ => {}
                }
            }
            log.batches.insert(at, found);
            log.next = at + i64::from(found.records);
        }
        self.count("I-ORDER");
        Ok(())
    }

    /// I-ONE: a consumer of a partition reads the batch that is stored at an offset.
    pub fn consumed(
        &mut self,
        partition: PartitionId,
        at: Offset,
        read: &BatchIdentity,
    ) -> Result<(), Violation> {
        self.count("I-ONE");
        match self.partitions.get(&partition).and_then(|log| log.batches.get(&at.0)) {
            Some(stored) if stored == read => Ok(()),
            stored => {
                let what = format!("{read:?} is read in {partition} at {at}; {stored:?} is there");
                broken("I-ONE", what)
            }
        }
    }
}

//! The state machine of 0.1.0, without replies: the rules by which its log is replayed.
//!
//! These rules are those of a release and never change. Values that are the same today have today's
//! types.

mod groups;
mod objects;
mod producers;
mod topics;

use std::collections::{BTreeMap, BTreeSet};

use ottla_format::codec::Result;
use ottla_format::state::{ExtentEntry, ObjectEntry, ProducerEntry, TopicEntry};
use ottla_model::{
    BrokerAuthor, BrokerEpoch, BrokerId, GroupId, ObjectId, Offset, PartitionId, ProcessNonce,
    ProducerId, TimestampMs, TopicId,
};

use crate::command::V1Command;
use crate::limits::{PRODUCER_EXPIRY_MS, PRODUCER_IDS_SKIPPED, REPLACED_NONCES_MAX};
pub use groups::V1Group;

/// The whole state.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct V1State {
    /// The index of the last applied entry.
    pub applied: u64,
    pub counters: V1Counters,
    pub topics: BTreeMap<TopicId, TopicEntry>,
    /// The topics' names with `_` for `.`: two that are equal then cannot both exist.
    pub folded_names: BTreeSet<String>,
    /// The oldest deletion first.
    pub deleted_topics: Vec<TopicId>,
    pub partitions: BTreeMap<PartitionId, V1Partition>,
    /// The producers of all partitions, by their last use.
    pub producer_uses: BTreeSet<(TimestampMs, PartitionId, ProducerId)>,
    pub objects: BTreeMap<ObjectId, ObjectEntry>,
    pub brokers: BTreeMap<BrokerId, V1Broker>,
    pub groups: BTreeMap<GroupId, V1Group>,
}

/// Replicated time, and the next numbers to assign.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct V1Counters {
    pub time: TimestampMs,
    pub next_broker_epoch: u64,
    pub next_object: u64,
    pub next_producer_id: i64,
}

impl Default for V1Counters {
    fn default() -> Self {
        Self { time: TimestampMs(0), next_broker_epoch: 1, next_object: 0, next_producer_id: 0 }
    }
}

/// A partition.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct V1Partition {
    pub log_start: Offset,
    pub next_offset: Offset,
    pub extents: Vec<ExtentEntry>,
    pub producers: BTreeMap<ProducerId, ProducerEntry>,
}

/// A broker id with its newest broker epoch.
#[derive(Clone, Debug, PartialEq)]
pub struct V1Broker {
    pub epoch: BrokerEpoch,
    pub nonce: ProcessNonce,
    pub is_fenced: bool,
    /// The lowest undecided object sequence.
    pub next: u64,
    /// The broker knows the outcomes of all lower sequences.
    pub frontier: u64,
    /// Earlier processes, the oldest first.
    pub replaced: Vec<ProcessNonce>,
}

impl V1State {
    /// Applies a command. Fails only when an offset leaves its 63 bits, which takes a damaged log.
    pub fn apply(&mut self, time: TimestampMs, command: V1Command) -> Result<()> {
        self.counters.time = self.counters.time.max(time);
        match command {
            V1Command::Register(id, nonce) => self.register(id, nonce),
            V1Command::Fence(author) => {
                if let Some(broker) = self.unfenced(author) {
                    broker.is_fenced = true;
                }
            }
            V1Command::Drain => {}
            V1Command::Commit { author, frontier, uploads } => {
                return self.commit(author, frontier, &uploads);
            }
            V1Command::Abandon { author, frontier, seq } => self.abandon(author, frontier, seq),
            V1Command::CreateTopic(id, topic) => self.create_topic(id, topic),
            V1Command::DeleteTopic(id) => self.delete_topic(id),
            V1Command::CreatePartitions(id, total) => self.create_partitions(id, total),
            V1Command::AllocateProducerIds(author, count) => {
                if self.unfenced(author).is_some() {
                    self.skip_producer_ids(i64::from(count));
                }
            }
            V1Command::CommitOffsets(author, group, offsets) => {
                if self.unfenced(author).is_some() {
                    self.commit_offsets(&group, offsets);
                }
            }
            V1Command::PutGroup(author, group, metadata) => {
                if self.unfenced(author).is_some() {
                    self.put_group(group, metadata);
                }
            }
            V1Command::Tick => {
                let until = self.counters.time.0.saturating_sub(PRODUCER_EXPIRY_MS);
                self.expire_producers(TimestampMs(until));
            }
            V1Command::ForgetObjects(objects) => self.forget_objects(&objects),
            V1Command::AcceptLoss => {
                self.skip_producer_ids(PRODUCER_IDS_SKIPPED);
                self.brokers.clear();
            }
            V1Command::ExpireGroups(until) => self.expire_groups(until),
            V1Command::ExpireProducers(until) => self.expire_producers(until),
        }
        Ok(())
    }

    /// The author's broker; `None` when its epoch is fenced or unknown.
    fn unfenced(&mut self, author: BrokerAuthor) -> Option<&mut V1Broker> {
        let broker = self.brokers.get_mut(&author.broker)?;
        (broker.epoch == author.epoch && !broker.is_fenced).then_some(broker)
    }

    fn register(&mut self, id: BrokerId, nonce: ProcessNonce) {
        let mut replaced = Vec::new();
        if let Some(before) = self.brokers.get(&id) {
            let is_repeated = before.nonce == nonce && !before.is_fenced;
            if is_repeated || before.replaced.contains(&nonce) {
                return;
            }
            replaced.clone_from(&before.replaced);
            replaced.extend(Some(before.nonce).filter(|before| *before != nonce));
            replaced.drain(..replaced.len().saturating_sub(REPLACED_NONCES_MAX));
        }
        let epoch = BrokerEpoch(self.counters.next_broker_epoch);
        self.counters.next_broker_epoch = epoch.0.saturating_add(1);
        let broker = V1Broker { epoch, nonce, is_fenced: false, next: 0, frontier: 0, replaced };
        self.brokers.insert(id, broker);
    }

    fn skip_producer_ids(&mut self, count: i64) {
        self.counters.next_producer_id = self.counters.next_producer_id.saturating_add(count);
    }
}

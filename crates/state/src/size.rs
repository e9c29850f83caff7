//! The size of the state: its entries by kind, and the memory that they take.

use std::mem::size_of;

use ottla_format::command::SecurityTable;
use ottla_format::state::{ExtentEntry, ObjectEntry, ProducerEntry};

use super::State;
use super::change_tracker::EntryCounts;
use super::tables::extents::inline_bytes;
use super::tables::partition::Partition;

/// The memory of a partition besides its header: its share of the topic's tree, reference counts,
/// the first allocation of its extents. Measured: `cargo run --release -p ottla-control-plane --example state_memory`.
const PARTITION_OVERHEAD_BYTES: u64 = 192;
/// The memory of a producer besides its entry: most partitions have few, in a tree that is mostly
/// empty.
const PRODUCER_OVERHEAD_BYTES: u64 = 192;
/// The memory of a partition without its extents and producers.
pub(crate) const PARTITION_BYTES: u64 = size_of::<Partition>() as u64 + PARTITION_OVERHEAD_BYTES;
/// The memory of a producer in one partition.
pub const PRODUCER_BYTES: u64 = size_of::<ProducerEntry>() as u64 + PRODUCER_OVERHEAD_BYTES;
/// The memory of a topic or a group besides its texts: entries of trees and indexes, the
/// allocations of single texts.
pub(crate) const TOPIC_OR_GROUP_BYTES: u64 = 1_024;
/// The memory of a committed offset besides its text: key, entry, an entry of the tree. Measured as
/// above.
pub(crate) const GROUP_OFFSET_BYTES: u64 = 176;
/// The estimated memory of a tombstone besides its texts: the entry, and its places in two trees.
pub(crate) const TOMBSTONE_BYTES: u64 = 192;
/// The estimated memory of an assigned replica, in a list of three.
pub(crate) const ASSIGNED_REPLICA_BYTES: u64 = 24;
/// The estimated memory of a credential, ACL, quota or token besides its texts: the entry, its key, two trees.
pub(crate) const SECURITY_ENTRY_BYTES: u64 = 320;

/// The estimated memory of an aborted range, in a tree whose nodes are half full.
pub(crate) const ABORTED_RANGE_BYTES: u64 = 72;

/// The estimated memory of a share partition without its ranges.
pub(crate) const SHARE_PARTITION_BYTES: u64 = 256;

/// The estimated memory of an unfinished range, with its part of a lock.
pub(crate) const DELIVERY_RANGE_BYTES: u64 = 96;

/// The entries of transactions in a state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionsSize {
    /// Transactional ids.
    pub ids: u64,
    /// Open transactions.
    pub open: u64,
    /// Aborted ranges that no merge has written into objects yet.
    pub aborted_ranges: u64,
    /// The approximate memory of ids and open transactions.
    pub bytes: u64,
}

/// The items in the lists of a state's entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ListSizes {
    /// Replicas in the assignments of stored topics.
    pub assigned_replicas: u64,
    /// The bytes of the lists that the state has for index objects.
    pub index_bytes: u64,
    /// The list of the extents whose batches are in the journals.
    pub staged_extents: u64,
}

/// The number of entries of each kind in a state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateSize {
    /// Topics.
    pub topics: u64,
    /// Partitions of all topics.
    pub partitions: u64,
    /// Extents of all partitions.
    pub extents: u64,
    /// Objects, condemned ones included.
    pub objects: u64,
    /// Idempotent producers, once per partition that they wrote to.
    pub producers: u64,
    /// Groups.
    pub groups: u64,
    /// Committed offsets of all groups.
    pub group_offsets: u64,
    /// Tombstones of the offsets topic.
    pub tombstones: u64,
    /// The items in the lists of entries.
    pub lists: ListSizes,
    /// The entries of each security table, in the order of [`SecurityTable::ALL`].
    pub security: [u64; SecurityTable::ALL.len()],
    /// Extents that hold their bytes by value.
    pub inline_extents: u64,
    /// Bytes that extents hold by value.
    pub inline_bytes: u64,
    /// Bytes of texts that clients chose: names and configs of topics, brokers and clients, ids and
    /// metadata of groups, texts beside offsets, and those of the security tables.
    pub text_bytes: u64,
    /// The entries of transactions.
    pub transactions: TransactionsSize,
    /// Share partitions, and their unfinished ranges.
    pub deliveries: [u64; 2],
}

/// The memory of a staged extent besides its entry: its reference, and its place in the index.
const STAGED_EXTENT_BYTES: u64 = 160;

impl StateSize {
    /// The approximate memory of the entries in bytes, without entries that only copies keep alive.
    pub fn bytes(&self) -> u64 {
        (self.topics + self.groups) * TOPIC_OR_GROUP_BYTES
            + self.partitions * PARTITION_BYTES
            + self.extents * size_of::<ExtentEntry>() as u64
            + self.objects * size_of::<(u8, ObjectEntry)>() as u64
            + self.producers * PRODUCER_BYTES
            + self.group_offsets * GROUP_OFFSET_BYTES
            + self.tombstones * TOMBSTONE_BYTES
            + self.lists.assigned_replicas * ASSIGNED_REPLICA_BYTES
            + self.lists.index_bytes
            + self.security.iter().sum::<u64>() * SECURITY_ENTRY_BYTES
            + self.inline_bytes
            + self.lists.staged_extents * STAGED_EXTENT_BYTES
            + self.text_bytes
            + self.transactions.bytes
            + self.transactions.aborted_ranges * ABORTED_RANGE_BYTES
            + self.deliveries[0] * SHARE_PARTITION_BYTES
            + self.deliveries[1] * DELIVERY_RANGE_BYTES
    }
}

impl State {
    /// The size of the state, from numbers that every change keeps.
    pub fn size(&self) -> StateSize {
        let EntryCounts {
            extents,
            objects,
            producers,
            group_offsets,
            inline_bytes,
            text_bytes,
            aborted_ranges,
        } = self.tracker.counts;
        StateSize {
            topics: self.topics.len() as u64,
            partitions: self.topics.partition_count() as u64,
            extents,
            objects,
            producers,
            groups: self.groups.by_number.len() as u64,
            group_offsets,
            tombstones: self.tombstones.count() as u64,
            lists: ListSizes {
                assigned_replicas: self.topics.assigned_replicas() as u64,
                index_bytes: self.objects.index_objects().memory_bytes(),
                staged_extents: self.tracker.staged.count() as u64,
            },
            security: self.security.counts(),
            inline_extents: self.tracker.inline.count(),
            inline_bytes,
            text_bytes,
            transactions: self.transactions_size(aborted_ranges),
            deliveries: [self.deliveries.count() as u64, self.deliveries.ranges()],
        }
    }

    /// The invariant `transactions` recounts all but the aborted ranges.
    fn transactions_size(&self, aborted_ranges: u64) -> TransactionsSize {
        let ((ids, open), (of_ids, of_open)) =
            (self.transactions.counts(), self.transactions.bytes());
        TransactionsSize { ids, open, aborted_ranges, bytes: of_ids + of_open }
    }

    /// The size of the state, counted from scratch.
    pub(super) fn recount(&self) -> StateSize {
        let partitions = || self.topics.partitions().map(|(_, partition)| partition);
        let groups = || self.groups.by_number.values();
        let indexes = self.objects.index_objects().iter();
        StateSize {
            topics: self.topics.iter().count() as u64,
            partitions: partitions().count() as u64,
            extents: partitions().map(|p| p.extents.iter().count() as u64).sum(),
            objects: self.objects.iter().count() as u64,
            producers: partitions().map(|p| p.producers.iter().count() as u64).sum(),
            groups: self.groups.numbers.len() as u64,
            group_offsets: groups().map(|group| group.offsets.len() as u64).sum(),
            tombstones: self.tombstones.count() as u64,
            lists: ListSizes {
                assigned_replicas: self
                    .topics
                    .iter()
                    .map(|t| t.info().assigned_replicas() as u64)
                    .sum(),
                index_bytes: indexes.map(|(_, entry)| entry.memory_bytes()).sum(),
                staged_extents: self.tracker.staged.count() as u64,
            },
            // The invariant `security_index` recounts these.
            security: self.security.counts(),
            // The invariant `inline_index` recounts these.
            inline_extents: self.tracker.inline.count(),
            inline_bytes: partitions().map(|p| inline_bytes(p.extents.iter())).sum(),
            text_bytes: self.text_bytes_of_tables(),
            deliveries: [
                self.deliveries.count() as u64,
                self.deliveries.iter().map(|(_, entry)| entry.ranges.len() as u64).sum(),
            ],
            transactions: self
                .transactions_size(partitions().map(|p| p.ranges.aborted_count() as u64).sum()),
        }
    }
}

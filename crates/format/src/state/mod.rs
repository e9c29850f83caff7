//! The records of the replicated state, which snapshots and the checkpoint hold.
//!
//! The table in this file declares every kind of record in one row:
//!
//! ```text
//! number Variant(part: Type, …) => Value, "name in errors", levels [first, second];
//!
//! key     number u8 · its parts, in order
//! value   version u8 · body
//! ```
//!
//! Each part is a [`KeyPart`], and the value a [`StoredValue`]. `levels` has the
//! [feature level](crate::feature_level) that each version of the value needs, from version 1 on. A
//! released row never changes, except that a new version adds a level.
//!
//! The records of a group have its number in their keys. The id, which a client chose, is only in
//! the group's own record, so that a long one is stored once and not once per offset.
//!
//! Numbers in keys are big-endian. Kind and owner are the prefix of a key, so that one range holds
//! all records of a topic, a partition or a group. Values use the variable-length primitives of
//! [`crate::codec`], and the module of each kind draws its bytes. A record by itself has no
//! checksum; the files with records have magic, version and checksums. A record of an unknown kind
//! is an error. A newer version wrote it, and a state without it would be another state.
//!
//! One record holds 256 extents or objects: the same chunk that the state has in memory (see
//! `ottla-state`). Therefore a checkpoint rewrites one chunk per changed partition, not one
//! record per extent. The state digest covers single entries, in the same encoding, each in its own
//! version.

mod arrivals;
mod broker;
mod chunk;
mod compaction;
mod counters;
mod delivery;
mod departure;
mod document;
mod entity_configs;
mod extent;
mod group;
mod index_object;
mod job;
mod key;
mod leader_moves;
mod lease;
mod object;
mod partition;
mod producer;
mod producer_ids;
mod record;
mod retention;
mod sweep;
#[cfg(test)]
mod tests;
mod tombstone;
mod topic;
mod transaction;

use ottla_model::{
    BrokerId, FeatureLevel, GroupNumber, JobId, ObjectSeq, Offset, PartitionId, PartitionIndex,
    ProducerId, TopicId,
};

use crate::codec::{ByteReader, DecodeError, Result};
use crate::command::{EntityConfigs, GroupFence, ObjectOutcome, SecurityEntry};
pub use crate::stored_value::{StoredValue, check_lowest, chunk_version, put_chunk, put_value};
pub use arrivals::{ArrivalMark, ArrivalsEntry};
pub use broker::{BrokerEntry, BrokerStatus, InlineFlushEntry, ReplacedProcess};
pub use chunk::CHUNK_LENGTH;
pub use compaction::CompactionEntry;
pub use counters::Counters;
pub use delivery::{
    DeadCause, DeliveryEntry, DeliveryRange, DeliveryState, LetterPlan, RecordLock, ShareReplyEntry,
};
pub use departure::{DepartureEntry, ForgottenEntry};
pub use document::DocumentEntry;
pub use extent::{
    EXTENT_INLINE_BYTES_MAX, EXTENT_INLINE_OVERHEAD_BYTES, ExtentEntry, ExtentLocation,
    LONG_INLINE_BYTES_MAX, inline_length_max,
};
pub use group::{GroupEntry, StoredOffset};
pub use index_object::{
    IndexObjectEntry, ListSpan, PinnedObject, index_level, is_index_level, record_level,
};
pub use job::JobEntry;
pub use key::KeyPart;
pub use leader_moves::LeaderMovesEntry;
pub use lease::{LeaseEntry, LeaseOutputs};
pub use object::{ObjectEntry, ObjectStatus, object_chunk_and_slot, object_in_slot};
pub use partition::PartitionEntry;
pub use producer::{ProducerEntry, RECENT_BATCHES, RecentBatch};
pub use producer_ids::ProducerIdsEntry;
use record::records;
pub use retention::{CatchUpEntry, OffsetsRetentionEntry, SettledObjectsEntry, TimeStepEntry};
pub use sweep::{Confirmation, SweepEntry, SweepHour};
pub use tombstone::TombstoneEntry;
pub use topic::TopicEntry;
pub use transaction::{
    AbortedRangeEntry, AddedPartitionEntry, OpenRangeEntry, PendingOffsetEntry, TransactionEntry,
};

records! {
    /// The cluster's counters. A cluster without a feature level has them, too.
    1 Counters => Counters, "the value of the counters", levels [0, 16];

    /// A topic.
    2 Topic(topic: TopicId) => TopicEntry, "the value of a topic", levels [1, 2, 9];

    /// A partition.
    3 Partition(partition: PartitionId) => PartitionEntry, "the value of a partition", levels [1];

    /// A chunk of a partition's extents, by the base offset of the first; never negative. In the
    /// state digest: one extent.
    4 Extents(partition: PartitionId, first: Offset)
        => Vec<ExtentEntry>, "a chunk of extents", levels [1, 15, 16, 16];

    /// A producer in a partition.
    5 Producer(partition: PartitionId, producer: ProducerId)
        => ProducerEntry, "the value of a producer", levels [1, 7];

    /// A chunk of the objects, by their numbers divided by 256: slot (number modulo 256) and entry,
    /// ascending. Forgotten objects leave gaps. In the state digest: one object, by its number.
    6 Objects(chunk: u64) => Vec<(u8, ObjectEntry)>, "a chunk of objects", levels [1, 3, 13];

    /// A broker id.
    7 Broker(broker: BrokerId) => BrokerEntry, "the value of a broker", levels [1, 2, 6, 8];

    /// The outcome of an object of a broker id's newest epoch.
    8 Outcome(broker: BrokerId, seq: ObjectSeq)
        => ObjectOutcome, "the outcome of an object", levels [1, 7, 12];

    /// A group.
    9 Group(group: GroupNumber) => GroupEntry, "the value of a group", levels [1, 5, 9, 14, 15];

    /// A group's offset in a partition.
    10 GroupOffset(group: GroupNumber, partition: PartitionId)
        => StoredOffset, "the value of a committed offset", levels [1, 6];

    /// The topics that were deleted last, oldest deletion first. Without any, the record does not
    /// exist.
    11 DeletedTopics => Vec<TopicId>, "the list of deleted topics", levels [1];

    /// The fence of a group, if it has one. It changes with every write, and has a record of its own
    /// because that of the group may be large.
    12 GroupFence(group: GroupNumber) => GroupFence, "the fence of a group", levels [2];

    /// The last lease of a background job.
    13 Lease(job: JobId) => LeaseEntry, "the lease of a job", levels [2, 3];

    /// The times at which producer ids were assigned.
    14 ProducerIds => ProducerIdsEntry, "the times of producer ids", levels [2];

    /// The configs of brokers and clients. Without any, the record does not exist.
    15 EntityConfigs => EntityConfigs, "the configs of brokers and clients", levels [4, 5];

    /// The times of the sweep. Without a confirmation yet, the record does not exist.
    16 Sweep => SweepEntry, "the times of the sweep", levels [6];

    /// The end of a broker id's newest epoch. An id that was fenced below feature level 8 has no such record.
    17 Departure(broker: BrokerId) => DepartureEntry, "the departure of a broker", levels [8];

    /// The processes of forgotten broker ids. Without any, the record does not exist.
    18 Forgotten => ForgottenEntry, "the list of forgotten processes", levels [8];

    /// The last step of time forward. Without one, the record does not exist.
    19 TimeStep => TimeStepEntry, "the last step of time", levels [8];

    /// The offsets retention that a broker id has declared.
    20 OffsetsRetention(broker: BrokerId)
        => OffsetsRetentionEntry, "the offsets retention of a broker", levels [8];

    /// A catch-up of replicated time that is not over. Without one, the record does not exist.
    21 CatchUp => CatchUpEntry, "the gain of a catch-up", levels [8];

    /// How often leaders could move. Without a move, the record does not exist.
    22 LeaderMoves => LeaderMovesEntry, "the number of leader moves", levels [9];

    /// The objects that are old enough for retention. The first commit or tick creates the record.
    23 SettledObjects => SettledObjectsEntry, "the mark of settled objects", levels [9];

    /// The configs and the assignment of the offsets topic. Until one is changed, the record does not exist.
    24 OffsetsTopic => TopicEntry, "the value of the offsets topic", levels [9, 9, 9];

    /// A deletion in a partition of the offsets topic, numbered in order.
    25 Tombstone(partition: PartitionIndex, number: u64) => TombstoneEntry, "a tombstone", levels [9];

    /// An entry of a [`SecurityTable`](crate::command::SecurityTable). Its number has no meaning outside the state.
    26 Security(number: u64) => SecurityEntry, "a credential, ACL, quota or token", levels [10, 15, 16];

    /// The last inline flush of a broker id's newest epoch, unless that is fenced.
    27 InlineFlush(broker: BrokerId) => InlineFlushEntry, "the last inline flush", levels [11, 12, 16];

    /// A transactional id, by its producer id.
    28 Transaction(producer: ProducerId) => TransactionEntry, "the value of a transactional id", levels [12];

    /// A partition of an open transaction.
    29 AddedPartition(producer: ProducerId, partition: PartitionId)
        => AddedPartitionEntry, "a partition of a transaction", levels [12];

    /// An offset of an open transaction, by the position of its group in the transaction.
    30 PendingOffset(producer: ProducerId, group: u16, partition: PartitionId)
        => PendingOffsetEntry, "a pending offset", levels [12];

    /// An open transaction in a partition, by its first offset.
    31 OpenRange(partition: PartitionId, first: Offset) => OpenRangeEntry, "an open range", levels [12];

    /// An aborted transaction in a partition, by the offset of its marker. It goes when its batches are merged.
    32 AbortedRange(partition: PartitionId, marker: Offset)
        => AbortedRangeEntry, "an aborted range", levels [12];

    /// The progress of key compaction in a partition that was compacted.
    33 Compaction(partition: PartitionId) => CompactionEntry, "the progress of key compaction", levels [13];
    /// The deliveries of a share group in a partition.
    34 Delivery(group: GroupNumber, partition: PartitionId) => DeliveryEntry, "the state of deliveries", levels [14, 15];
    /// The reply to a broker's last change of deliveries.
    35 ShareReply(broker: BrokerId) => ShareReplyEntry, "the last change of deliveries", levels [14, 16];
    /// A stored job.
    36 Job(job: JobId) => JobEntry, "a stored job", levels [15];
    /// A document, by the index of the command that created it and its position among that command's writes.
    37 Document(created: u64, position: u64) => DocumentEntry, "a document", levels [15];
    /// A live index object, by its number.
    38 IndexObject(object: u64) => IndexObjectEntry, "an index object", levels [16];
    /// The arrival marks of a partition whose records were held.
    39 Arrivals(partition: PartitionId) => ArrivalsEntry, "the arrival marks of a partition", levels [16];
}

//! The bounds of a journal.

use std::time::Duration;

/// A file takes no further frame beyond this length. It is the unit in which space is used again.
pub(super) const FILE_BYTES: u64 = 8 << 20;

/// The most files, which have 2 GiB. They hold the batches of about three seconds, and only those that are needed exist.
pub(super) const FILES_MAX: usize = 256;

/// No file is added to a disk with less free space. The Raft log needs the rest, and its failure would end the node.
pub(super) const DISK_BYTES_LEFT: u64 = 1 << 30;

/// A file is closed at this age, and is removed once it has been closed and unneeded for as long. So the records of an
/// upload leave the disk within half a minute.
pub(super) const FILE_AGE_MAX: Duration = Duration::from_secs(10);

/// The interval at which a journal with files looks for those that it can remove.
pub(super) const UPKEEP_INTERVAL: Duration = Duration::from_secs(1);

/// A failed write is reported for this long. Brokers try again within ten seconds.
pub(super) const FAILURE_REPORTED: Duration = Duration::from_secs(30);

/// The flushes that wait for the disk: four for each of 256 brokers.
pub(super) const WAITING_FLUSHES_MAX: usize = 1_024;

/// Their bytes. A disk that is so far behind answers too late anyway.
pub(super) const WAITING_BYTES_MAX: usize = 32 << 20;

/// The newest batches stay in memory up to these bytes, for the consumers at the end of their partitions.
pub(super) const RECENT_BYTES_MAX: usize = 32 << 20;

/// The bytes that such a batch counts besides its own.
pub(super) const RECENT_OVERHEAD_BYTES: usize = 192;

/// They stay for this long at most. By then they are in an object.
pub(super) const RECENT_AGE_MAX: Duration = Duration::from_secs(3);

/// The time that another controller has to send staged batches. Both have their turn within a broker's patience.
pub(super) const PULL_TIMEOUT: Duration = Duration::from_millis(450);

/// The bytes of one such answer, unless its first batch has more.
pub(super) const PULL_BYTES_MAX: usize = 2 << 20;

/// The partitions with pulled batches that are remembered for their brokers.
pub(super) const PULLED_PARTITIONS_MAX: usize = 16_384;

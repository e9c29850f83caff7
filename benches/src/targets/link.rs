//! The measures of a link. Its rival is MirrorMaker 2, between the same two clusters.

use super::Target::{self, AtMost, TimesKafka};
use super::{CPU, Measure, WALL, measure};

/// A backlog, by its compressed size. The processor time is the target node's, and for MirrorMaker also that of its JVM.
pub const COPY: [Measure; 2] = [
    measure("Link: copy zstd batches", WALL, Target::None),
    measure("Link: copy zstd batches", CPU, TimesKafka(5.0)),
];
/// The same without the processor time of MirrorMaker's target.
pub const COPY_BESIDE_JVM: Measure =
    measure("Link: copy zstd batches, beside MirrorMaker's JVM alone", CPU, Target::None);
/// From the source's acknowledgement to the response of a waiting fetch at the target.
pub const LAG: [Measure; 2] = [
    measure("Link: lag at 2 MB/s, p50", "ms", Target::None),
    measure("Link: lag at 2 MB/s, p99", "ms", AtMost(2_000.0)),
];
/// The peak of one node with all roles, which copies a backlog in each partition.
pub const WIDE_MEMORY: Measure =
    measure("Link: memory with 10,000 partitions", "MiB", AtMost(512.0));
/// From the start of `link create` until the mirror has all records and all offsets of groups.
pub const DISTANT_COPY: Measure = measure("Link: copy many topics, 100 ms away", "s", Target::None);
/// `link verify` of that copy.
pub const DISTANT_VERIFY: Measure =
    measure("Link: verify many topics, 100 ms away", "s", Target::None);
/// `link promote` of that copy.
pub const DISTANT_PROMOTE: Measure =
    measure("Link: promote many topics, 100 ms away", "s", AtMost(60.0));

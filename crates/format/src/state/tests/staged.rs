//! Samples of the records about staged batches.

use ottla_model::AppliedIndex;

use super::*;
use crate::staged::{FlushPlace, StagedBatch};

pub(super) fn samples() -> [StateRecord; 2] {
    let author = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(2) };
    let place = FlushPlace { author, seq: ObjectSeq(300), index: 4 };
    let batch = StagedBatch { place, entry: AppliedIndex(9_000), length: 16_000, checksum: 0xfeed };
    let staged = ExtentEntry { location: ExtentLocation::Staged(batch.into()), ..extent(42) };
    let partition = PartitionId { topic: TopicId(0xa), index: PartitionIndex(3) };
    [
        StateRecord::Counters(Counters { staged_until: AppliedIndex(9_001), ..Counters::START }),
        StateRecord::Extents(partition, Offset(400), vec![extent(40), inline(41, 61), staged]),
    ]
}

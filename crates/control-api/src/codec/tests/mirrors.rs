//! Samples of the messages about mirrored topics.

use ottla_format::command::{CommandReply, Fenced, MirrorRefusal};
use ottla_model::{Offset, PartitionId, PartitionIndex, ProducerId, TimestampMs, TopicId};

use crate::{LinkHealth, MirrorPosition, PartitionBounds, Query, QueryResult};

pub(super) fn queries() -> Vec<Query> {
    vec![Query::MirrorPositions(vec![TopicId(7)])]
}

pub(super) fn results() -> Vec<QueryResult> {
    let position = MirrorPosition {
        partition: PartitionId { topic: TopicId(7), index: PartitionIndex(1) },
        bounds: PartitionBounds {
            log_start: Offset(1),
            high_watermark: Offset(9),
            last_stable: Offset(5),
        },
        last_timestamp: TimestampMs(1_000),
        open: vec![ProducerId(4)],
    };
    vec![QueryResult::MirrorPositions(vec![position])]
}

pub(super) fn replies() -> Vec<CommandReply> {
    use MirrorRefusal::{NameTaken, OtherLink, TooManyPartitions, UnknownTopic};
    let refusals = [UnknownTopic, OtherLink, NameTaken, TooManyPartitions].map(Err);
    let changed = refusals.into_iter().chain([Ok(())]).map(CommandReply::MirrorChanged);
    changed.chain([Ok(true), Err(Fenced)].map(CommandReply::CopiesAppended)).collect()
}

#[test]
fn the_checkpoint_of_a_link_keeps_its_bytes() {
    let problems = vec!["p".to_owned()];
    let health = LinkHealth {
        contact: TimestampMs(1),
        lag_records: 3,
        lag_ms: 4,
        source_error: None,
        problems,
    };
    assert_eq!(health.encode(), [1, 2, 3, 4, 0, 1, 1, b'p']);
    assert_eq!(LinkHealth::decode(&health.encode()), health);
    assert_eq!(LinkHealth::decode(&[]), LinkHealth::default());
}

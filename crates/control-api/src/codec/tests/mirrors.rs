//! Samples of the messages about mirrored topics.

use ottla_format::command::{
    CommandReply, CopiedGroup, Fenced, MirrorRefusal, OwnedHold, WorkOwner,
};
use ottla_format::point::{
    ClusterPoint, OwnedJob, OwnerOrigin, OwnerOutline, PointOwner, PointQuery, PointTopic,
    PointVersion, WrittenTopics,
};
use ottla_model::{
    AppliedIndex, Offset, PartitionId, PartitionIndex, Principal, ProducerId, TimestampMs, TopicId,
};

use crate::{LinkHealth, MirrorPosition, PartitionBounds, Query, QueryResult};

pub(super) fn queries() -> Vec<Query> {
    let point = PointQuery { known: point().version, after: "id".into() };
    vec![Query::MirrorPositions(vec![TopicId(7)]), Query::Point(point)]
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
    vec![QueryResult::MirrorPositions(vec![position]), QueryResult::Point(Some(point()))]
}

fn point() -> ClusterPoint {
    let topic = TopicId(7);
    let owner = WorkOwner {
        principal: Principal::user("ada"),
        groups: [].into(),
        host: "::1".into(),
        is_stored_user: true,
        revoked: None,
    };
    let origin = OwnerOrigin { cluster: "c".into(), generation: 2 };
    let outline = OwnerOutline {
        kind: "pipeline".into(),
        holds: vec![OwnedHold { topic, offsets: vec![Offset(2)] }],
        job: Some(OwnedJob { owner, is_paused: true }),
        origin: Some(origin.clone()),
        written: Some(WrittenTopics { topics: [topic].into(), has_more: true }),
    };
    let documents = Some(vec![("a".into(), Some("v".into())), ("b".into(), None)]);
    let offsets = [(PartitionId { topic, index: PartitionIndex(0) }, (Offset(4), "m".into()))];
    ClusterPoint {
        version: PointVersion { applied: AppliedIndex(9), losses: 1 },
        topics: vec![PointTopic { name: "t".into(), id: topic, ends: vec![Offset(5)] }],
        groups: vec![CopiedGroup { group: "g".into(), offsets: offsets.into() }],
        aliases: vec![("alias".into(), topic)],
        owners: vec![PointOwner { id: "id".into(), outline, documents }],
        deleted_owners: vec![("gone".into(), origin)],
        next_page: Some("id".into()),
        has_hidden_owners: true,
        has_hidden_topics: false,
    }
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

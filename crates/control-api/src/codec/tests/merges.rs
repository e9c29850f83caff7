//! Samples of the messages about merges.

use super::*;
use crate::topic_configs::TopicCodec;
use crate::{
    AssignMerge, MergeAssignment, MergeCursor, MergeCursors, MergeMode, MergeOverview, MergeStep,
    PartitionCleanup, PlannedCompaction, PurgeBacklog, PurgeProgress, TopicLayout,
};

fn cursors() -> MergeCursors {
    let (newest, from) = (ObjectId(299), PARTITION);
    let all = [
        MergeCursor::Pass { newest, from },
        MergeCursor::Survey { newest, from },
        MergeCursor::Idle { newest },
    ];
    (0..).zip(all).collect()
}

pub(super) fn next() -> Query {
    let request = PlanMerge { before: ObjectId(300), except: vec![ObjectId(7)] };
    Query::NextMerge { request, cursors: cursors(), extents_max: 1_000 }
}

pub(super) fn step() -> QueryResult {
    let segment_ms = [(PARTITION.topic, 604_800_000)].into();
    QueryResult::MergeStep(MergeStep { cursors: cursors(), segment_ms, plan: plan() })
}

pub(super) fn plan() -> MergePlan {
    MergePlan {
        level: 1,
        inputs: vec![Arc::new(ObjectRef { id: ObjectId(3), name: wal_name(), size: 9_000 })],
        extents: vec![PlannedExtent {
            partition: PARTITION,
            base_offset: Offset(5),
            last_offset: Offset(9),
            max_timestamp: TimestampMs(-1),
            flags: ExtentFlags::LOG_APPEND_TIME,
            input: 0,
            position: BytePosition(64),
            length: 1_000,
        }],
        next_object: ObjectId(301),
        transactions: Vec::new(),
    }
}

pub(super) fn queries() -> Vec<Query> {
    use MergeMode::{Background, Compact, Failed, Now, Purge};
    let (job, lease) = (JobId(101), LeaseEpoch(4_000));
    let modes =
        [Background, Failed, Now, Compact(vec![PARTITION.topic]), Purge(TimestampMs(7_000))];
    let requests = modes.map(|mode| {
        Query::AssignMerge(AssignMerge {
            job,
            lease,
            objects: PlanMerge::ALL,
            unfinished: 2,
            extents_max: 1_000,
            mode,
            inputs_max: None,
        })
    });
    let others = [
        Query::MergeOverview,
        Query::PurgeProgress(AppliedIndex(300)),
        Query::TopicCleanup(PARTITION.topic),
        Query::PurgeBacklog,
    ];
    [&requests[..], &others].concat()
}

pub(super) fn results() -> Vec<QueryResult> {
    use TopicCodec::{Gzip, Lz4, Snappy, Uncompressed, Zstd};
    let layouts = [Uncompressed, Gzip(-1), Snappy, Lz4, Zstd(3)].map(|codec| TopicLayout {
        segment_ms: 60_000,
        retention_class: 3,
        codec: Some(codec),
        ..TopicLayout::default()
    });
    let assigned = MergeAssignment {
        topics: (1..).map(TopicId).zip(layouts).collect(),
        log_starts: [(PARTITION, Offset(6))].into(),
        compactions: [(
            PARTITION,
            PlannedCompaction { dirty_from: Offset(8), expired_until: Offset(7) },
        )]
        .into(),
        ..plan().into()
    };
    let holder = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(2) };
    let assistants = vec![(JobId(101), crate::HeldLease { epoch: LeaseEpoch(4_000), holder })];
    let time = TimestampMs(7_000);
    vec![
        QueryResult::MergeAssignment(Ok(assigned)),
        QueryResult::MergeAssignment(Err(Fenced)),
        QueryResult::MergeOverview(MergeOverview {
            next_object: ObjectId(301),
            assistants,
            vacancy: Some(JobId(102)),
        }),
        QueryResult::PurgeProgress(PurgeProgress {
            time,
            oldest_condemned: Some(time),
            archive_start: None,
        }),
        QueryResult::TopicCleanup(vec![PartitionCleanup {
            bounds: crate::PartitionBounds::default(),
            retained_from: Offset(6),
            clean_until: Some(Offset(8)),
            expired_until: Offset(7),
        }]),
        QueryResult::PurgeBacklog(PurgeBacklog { deadline_ms: 9_000, live_ms: 5, condemned_ms: 7 }),
    ]
}

pub(super) fn compacted() -> WatchEvent {
    let changes = [Change::Compacted { partition: PARTITION, until: Offset(300) }].into();
    WatchEvent::Changes { applied: AppliedIndex(301), changes }
}

#[test]
fn a_compactor_states_its_inputs_behind_the_request_that_older_leaders_know() {
    let Query::AssignMerge(older) = queries().remove(0) else { panic!("another sample") };
    let newer = Query::AssignMerge(AssignMerge { inputs_max: Some(66), ..older.clone() });
    assert_eq!(newer.encode(), [&Query::AssignMerge(older).encode()[..], &[66]].concat());
    assert_eq!(Query::decode(&newer.encode()), Ok(newer));
}

//! Samples of the messages about staged batches.

use ottla_format::staged::{FlushPlace, StagedBatch};

use super::*;
use crate::{HeldBatch, HolderStatus, JournalPage};

pub(super) fn queries() -> Vec<Query> {
    let place = FlushPlace { author: AUTHOR, seq: ObjectSeq(200), index: 2 };
    let batch = StagedBatch { place, entry: AppliedIndex(9_000), length: 16_000, checksum: 0xfeed };
    vec![
        Query::HolderStatus(BrokerId(3)),
        Query::JournalBatches(vec![batch]),
        Query::AwaitUploadCall(AUTHOR, ObjectSeq(200)),
        Query::SettleStaged,
    ]
}

pub(super) fn results() -> Vec<QueryResult> {
    let status = HolderStatus {
        holder: 7,
        zone: "a".to_owned(),
        is_eligible: true,
        pulled: vec![PARTITION],
    };
    let page = JournalPage { holder: 7, batches: vec![Some(Bytes::from_static(b"batch")), None] };
    vec![
        QueryResult::HolderStatus(status),
        QueryResult::JournalPage(page),
        QueryResult::UploadCall(Some(ObjectSeq(200))),
    ]
}

pub(super) fn held() -> HeldBatches {
    let batch = HeldBatch { index: 2, checksum: 0xfeed, bytes: Bytes::from_static(b"batch") };
    HeldBatches { author: AUTHOR, seq: ObjectSeq(200), batches: vec![batch] }
}

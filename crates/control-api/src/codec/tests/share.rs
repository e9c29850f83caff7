//! Samples of the messages of share groups and Streams groups.

use ottla_format::command::{DeliveryCursor, ShareOutcome, ShareRefusal};
use ottla_format::state::{DeadCause, DeliveryRange, DeliveryState};

use super::*;
use crate::view::MovedCursor;
use crate::{DueLetters, ShareCursors, ShareProgress};

const CURSOR: Option<DeliveryCursor> = Some(DeliveryCursor {
    next: Offset(10),
    until: Offset(2_010),
    is_committed: true,
    lock_ms: 30_000,
});

pub(super) fn queries() -> [Query; 4] {
    [
        Query::ShareCursors("workers".into(), vec![PARTITION]),
        Query::ShareProgress("workers".into(), Some(PARTITION)),
        Query::MemberRack("workers".into(), "m-1".into()),
        Query::DueLetters(vec!["workers".into()], None),
    ]
}

pub(super) fn results() -> [QueryResult; 6] {
    let (start, state) = (Offset(10), DeliveryState::Dead(DeadCause::Rejected));
    let application = b"topology".to_vec().into();
    let metadata = group().metadata.map(|metadata| GroupMetadata { application, ..metadata });
    [
        QueryResult::Group(Some(GroupState { kind: GroupKind::Streams, metadata, ..group() })),
        QueryResult::Group(Some(GroupState { kind: GroupKind::Share, ..group() })),
        QueryResult::ShareCursors(Some(ShareCursors {
            applied: AppliedIndex(77),
            cursors: vec![CURSOR, None],
        })),
        QueryResult::ShareProgress(vec![ShareProgress {
            partition: PARTITION,
            start,
            lag: 900,
            acquired: 500,
            dead: 3,
            redelivered: 40,
            failed: 7,
        }]),
        QueryResult::MemberRack(Some("eu-west-1a".into())),
        QueryResult::DueLetters(vec![DueLetters {
            group: "workers".into(),
            source: PARTITION,
            topic: "failed".to_owned(),
            copies: true,
            ranges: vec![DeliveryRange { offsets: start..Offset(13), count: 2, state }],
            planned: Some(PARTITION),
        }]),
    ]
}

pub(super) fn replies() -> [CommandReply; 2] {
    let outcome = ShareOutcome { cursors: vec![(PARTITION, CURSOR)], ..ShareOutcome::default() };
    [Ok(vec![Ok(outcome), Err(ShareRefusal::NotEmpty)]), Err(Fenced)]
        .map(CommandReply::DeliveriesChanged)
}

pub(super) fn moved() -> WatchEvent {
    let applied = AppliedIndex(9);
    let moved =
        MovedCursor { group: "workers".into(), partition: PARTITION, applied, cursor: CURSOR };
    WatchEvent::Changes { applied, changes: [Change::Cursor(Arc::new(moved))].into() }
}

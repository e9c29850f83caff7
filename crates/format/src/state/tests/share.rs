//! Samples of the records of share groups and Streams groups.

use super::*;
use crate::command::ShareRefusal::*;
use crate::command::{DeliveryCursor, ShareOutcome};

pub(super) fn samples() -> [StateRecord; 5] {
    let partition = PartitionId { topic: TopicId(0xa), index: PartitionIndex(7) };
    let author = BrokerAuthor { broker: BrokerId(3), epoch: BrokerEpoch(300) };
    let producer = ProducerIdAndEpoch { id: ProducerId(1_000), epoch: ProducerEpoch(4) };
    let (since, ten) =
        (TimestampMs(1_700_000_000_000), |at: i64| Offset(10 * at)..Offset(10 * at + 10));
    let lock = Arc::new(RecordLock { member: "m-1".into(), author, connection: 700, since });
    let states = [
        DeliveryState::Available,
        DeliveryState::Acquired(Arc::clone(&lock)),
        DeliveryState::Dead(DeadCause::Rejected),
        DeliveryState::Dead(DeadCause::DeliveryLimit),
    ];
    let entry = DeliveryEntry {
        end: Offset(400),
        ranges: (1..)
            .zip(states)
            .map(|(count, state)| DeliveryRange { offsets: ten(i64::from(count)), count, state })
            .collect(),
        redelivered: 300,
        failed: 20,
        letters: Some(LetterPlan { target: partition, producer, offsets: vec![ten(3)] }),
        reserved: None,
    };
    let reserved = DeliveryEntry { reserved: Some(lock), ..entry.clone() };
    let cursor = DeliveryCursor {
        next: Offset(10),
        until: Offset(2_010),
        is_committed: true,
        lock_ms: 30_000,
    };
    let refusals = [UnknownPartition, NotEmpty, WrongState, NotDelivered, RenewalDisabled, Full];
    let outcome = ShareOutcome {
        refused: refusals.map(|refusal| (partition, refusal)).to_vec(),
        acquired: vec![(partition, vec![(ten(2), 2)])],
        cursors: vec![(partition, Some(cursor))],
        producer: Some(producer),
    };
    let reply = ShareReplyEntry {
        epoch: author.epoch,
        sequence: 900,
        results: vec![Ok(outcome), Err(UnknownGroup)],
        earlier: Vec::new(),
    };
    let metadata = GroupMetadata {
        generation: 3,
        protocol_type: "share".into(),
        protocol: None,
        leader: None,
        members: Vec::new(),
        application: bytes::Bytes::new(),
    };
    let application =
        GroupMetadata { application: b"topology".to_vec().into(), ..metadata.clone() };
    let group = GroupEntry {
        id: "workers".into(),
        kind: GroupKind::Share,
        idle_since: Some(since),
        metadata: Some(Arc::new(metadata)),
        written_at: None,
    };
    let metadata = Some(Arc::new(application));
    let streams = GroupEntry { kind: GroupKind::Streams, metadata, ..group.clone() };
    [
        StateRecord::Group(GroupNumber(9), group),
        StateRecord::Group(GroupNumber(10), streams),
        StateRecord::Delivery(GroupNumber(9), partition, entry),
        StateRecord::Delivery(GroupNumber(10), partition, reserved),
        StateRecord::ShareReply(author.broker, reply),
    ]
}

/// The replies of a broker with several commands in flight.
pub(super) fn window_samples() -> [StateRecord; 2] {
    let reply = ShareReplyEntry {
        epoch: BrokerEpoch(300),
        sequence: 900,
        results: vec![Ok(ShareOutcome::default())],
        earlier: vec![vec![Err(crate::command::ShareRefusal::Full)], Vec::new()],
    };
    let flush = InlineFlushEntry {
        seq: ObjectSeq(200),
        outcome: ObjectOutcome::Abandoned,
        earlier: vec![ObjectOutcome::Committed(Arc::from([])), ObjectOutcome::Abandoned],
    };
    [StateRecord::ShareReply(BrokerId(77), reply), StateRecord::InlineFlush(BrokerId(77), flush)]
}

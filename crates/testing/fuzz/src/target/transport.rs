//! The messages of the control plane's transport, as other nodes send them.

use std::sync::Arc;

use ottla_control_api::codec::{TransportMessage, decode_result, encode_result};
use ottla_control_api::view::{
    Change, Extent, ExtentBytes, ObjectRange, ObjectRef, PartitionSnapshot, WatchEvent,
};
use ottla_control_api::watch::{InterestChange, WatchStart};
use ottla_control_api::{
    AppliedCommand, CallError, ExtentPage, PartitionBounds, Query, QueryResult,
};
use ottla_env::Random;
use ottla_format::command::{BatchOutcome, CommandReply, ObjectOutcome};
use ottla_model::{
    AppliedIndex, Attempt, BrokerAuthor, BrokerEpoch, BrokerId, BytePosition, ExtentFlags, JobId,
    JobOutput, LeaseNonce, ObjectId, ObjectName, ObjectSeq, Offset, PartitionId, PartitionIndex,
    ProcessNonce, TimestampMs, TopicId,
};

use super::{Inputs, Target, Verdict};

pub(super) const TARGETS: &[Target] = &[
    Target { name: "query", read: read::<Query>, examples: queries, reseal: None },
    Target { name: "query-result", read: read::<QueryResult>, examples: results, reseal: None },
    Target { name: "reply", read: read_result, examples: replies, reseal: None },
    Target { name: "watch-start", read: read::<WatchStart>, examples: starts, reseal: None },
    Target { name: "interest", read: read::<InterestChange>, examples: interests, reseal: None },
    Target { name: "watch-event", read: read::<WatchEvent>, examples: events, reseal: None },
    Target { name: "call-error", read: read::<CallError>, examples: errors, reseal: None },
];

/// A message has one encoding.
fn read<M: TransportMessage>(bytes: &[u8]) -> Verdict {
    assert_eq!(M::decode(bytes)?.encode(), bytes);
    Ok(())
}

/// The reply to a command: a result or an error.
fn read_result(bytes: &[u8]) -> Verdict {
    assert_eq!(encode_result::<AppliedCommand>(&decode_result(bytes)?), bytes);
    Ok(())
}

fn wal_name() -> ObjectName {
    let author = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(5) };
    ObjectName::wal(author, ProcessNonce(7), ObjectSeq(18), Attempt(0))
}

fn queries(_: &Random) -> Inputs {
    let merged = ObjectName::merged(JobId(1), LeaseNonce(7), JobOutput(2), Attempt(0));
    let after = Some("readers".into());
    let queries =
        [Query::Standings(vec![wal_name(), merged]), Query::GroupsWithMembers { after, max: 64 }];
    Ok(queries.iter().map(Query::encode).collect())
}

/// Two extents of one object.
fn extents() -> Vec<Arc<Extent>> {
    let object = Arc::new(ObjectRef { id: ObjectId(1), name: wal_name(), size: 9_000 });
    let extent = |base| {
        let range = ObjectRange { object: object.clone(), position: BytePosition(64), length: 500 };
        Arc::new(Extent {
            base_offset: Offset(base),
            last_offset: Offset(base + 9),
            max_timestamp: TimestampMs(1_700_000_000_000),
            flags: ExtentFlags::NONE,
            bytes: ExtentBytes::Object(range),
        })
    };
    vec![extent(0), extent(10)]
}

fn results(_: &Random) -> Inputs {
    let page = ExtentPage {
        bounds: Some(PartitionBounds::default()),
        extents: extents(),
        aborted: Vec::new(),
    };
    Ok(vec![QueryResult::Extents(page).encode()])
}

fn replies(_: &Random) -> Inputs {
    let (base_offset, log_start) = (Offset(40), Offset(5));
    let stored = BatchOutcome::Appended { base_offset, append_time: None, log_start };
    let outcomes = vec![ObjectOutcome::Committed([stored].into()), ObjectOutcome::Fenced];
    let reply = CommandReply::ObjectOutcomes(outcomes);
    let applied = Ok(AppliedCommand { index: AppliedIndex(9), reply });
    let lost = Err(CallError::OutcomeUnknown("lost".to_owned()));
    Ok([applied, lost].iter().map(|result| encode_result(result).into()).collect())
}

const PARTITION: PartitionId = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };

fn starts(_: &Random) -> Inputs {
    let resumed = WatchStart {
        after: Some(AppliedIndex(9)),
        interest: [PARTITION].into(),
        ..WatchStart::default()
    };
    Ok(vec![WatchStart::default().encode(), resumed.encode()])
}

fn interests(_: &Random) -> Inputs {
    let interest = InterestChange {
        ended: vec![PARTITION],
        begun: vec![PARTITION],
        awaited: Some(AppliedIndex(1)),
    };
    Ok(vec![interest.encode()])
}

fn events(_: &Random) -> Inputs {
    let (partition, bounds) = (PARTITION, PartitionBounds::default());
    let changes = [Change::Partition { partition, bounds, extents: extents() }];
    let events = [
        WatchEvent::Reset(Arc::default()),
        WatchEvent::Offsets(vec![PartitionSnapshot { partition, bounds }]),
        WatchEvent::Changes { applied: AppliedIndex(9), changes: changes.into() },
    ];
    Ok(events.iter().map(WatchEvent::encode).collect())
}

fn errors(_: &Random) -> Inputs {
    let leader = Some("node-2.example:9093".to_owned());
    Ok(vec![CallError::NotLeader { leader }.encode()])
}

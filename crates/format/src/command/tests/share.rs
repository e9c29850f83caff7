//! Samples of the commands of share groups.

use AcknowledgeType::{Accept, Reject, Release, Renew};

use super::*;

pub(super) fn samples() -> Vec<Command> {
    let (source, target, author) = (partition(1, 7), partition(2, 0), author(3, 300));
    let (group, ten) = (GroupId::from("workers"), |at: i64| Offset(10 * at)..Offset(10 * at + 10));
    let exchange = RecordExchange {
        member: "m-1".into(),
        connection: 700,
        acknowledgements: vec![(
            source,
            (1..).map(ten).zip([Accept, Release, Reject, Renew]).collect(),
        )],
        offers: vec![(
            source,
            RecordOffer::new(Offset(55)..Offset(400), [5, 6, 7, 30].map(ten), true),
        )],
        records_max: 500,
        is_strict: false,
    };
    let operations = [
        ShareOperation::Exchange(exchange),
        ShareOperation::Close { member: "m-1".into(), connection: Some(700) },
        ShareOperation::Start(vec![(source, Offset(i64::MAX))]),
        ShareOperation::Reset(vec![(source, Some(Offset(5))), (target, None)]),
        ShareOperation::PlanLetters { source, offsets: vec![ten(3), ten(9)], target },
        ShareOperation::Arrive { member: "m-1".into(), partitions: vec![source] },
    ];
    let operations = operations.map(|one| (group.clone(), one)).to_vec();
    let (until, fence) =
        (TimestampMs(1_700_000_000_000), Some(GroupFence::start(GroupEpoch(4_000))));
    timed(vec![
        CommandBody::ChangeDeliveries(ChangeDeliveries {
            author,
            sequence: 900,
            follows: 0,
            operations,
        }),
        CommandBody::ExpireLocks(vec![ExpiredLocks {
            group: group.clone(),
            partition: source,
            until,
        }]),
        CommandBody::PutGroup(PutGroup {
            author,
            group,
            kind: GroupKind::Share,
            metadata: metadata(),
            fence,
        }),
    ])
}

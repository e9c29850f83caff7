//! Samples of the results that tools ask for.

use super::*;

pub(super) fn inspection_results() -> Vec<QueryResult> {
    let absent = |absent_ms, reason| AbsentBroker {
        author: AUTHOR,
        profile: broker().profile,
        absent_ms,
        reason,
    };
    vec![
        QueryResult::AbsentBrokers(vec![
            absent(None, Absence::Left),
            absent(Some(0), Absence::Vanished),
            absent(Some(300), Absence::Replaced),
        ]),
        QueryResult::StoreProof(None),
        QueryResult::StoreProof(Some((300, u64::MAX))),
        QueryResult::Quorum(quorum()),
        QueryResult::TopicSizes(vec![vec![0, 1 << 40], Vec::new()]),
        QueryResult::PartitionProducers(None),
        QueryResult::PartitionProducers(Some(vec![producer()])),
        QueryResult::Producers(vec![None, Some(producer())]),
        QueryResult::EntityConfigs(EntityConfigs::from([(
            [(EntityKind::User, Some("alice".to_owned())), (EntityKind::ClientId, None)].into(),
            [("producer_byte_rate".to_owned(), "1000000".to_owned())].into(),
        )])),
    ]
}

fn producer() -> ProducerStatus {
    ProducerStatus {
        id: ProducerId(1_000),
        epoch: ProducerEpoch(3),
        last_sequence: Some(Sequence(i32::MAX)),
        last_use: TimestampMs(1_700_000_000_000),
    }
}

fn quorum() -> QuorumStatus {
    let member = |id: i32, role, last_entry| MemberStatus {
        raft_id: u64::MAX,
        node: Some(BrokerId(id)).filter(|id| id.0 != 0),
        address: HostPort::new("controller.example", 9093),
        role,
        last_entry,
        silent_ms: last_entry.map(|_| 70),
    };
    let members = vec![
        member(1, MemberRole::Leader, Some(900)),
        member(2, MemberRole::Voter, None),
        member(0, MemberRole::Learner, Some(3)),
    ];
    QuorumStatus { term: 4, committed: 899, last_entry: 900, members }
}

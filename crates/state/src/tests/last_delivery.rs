//! A record that crashes its share consumer fails alone, whatever else that consumer fetches.

use std::collections::BTreeSet;

use ottla_control_api::ShareNumber;
use ottla_format::command::*;
use ottla_model::*;

use super::fixture::*;
use crate::ages::ClockObservations;

const RECORDS: i64 = 30;
const PARTITIONS: [i32; 2] = [0, 1];

/// A partition and an offset.
type Job = (i32, i64);

/// Group `g` at the start of two partitions, each with batches of ten records.
struct JobQueue {
    fixture: Fixture,
    sequence: u64,
}

impl JobQueue {
    fn new(level: u16, limit: u16) -> Self {
        let mut queue = Self { fixture: Fixture::at_level(level), sequence: 0 };
        let partitions = PARTITIONS.map(|index| partition(1, index));
        queue.fixture.commit(partitions.map(|id| batch(id, RECORDS as i32, None)).to_vec());
        let entity = [(EntityKind::Group, Some("g".to_owned()))].into();
        let changes =
            [(ShareNumber::DELIVERY_LIMIT.name.to_owned(), Some(limit.to_string()))].into();
        queue
            .fixture
            .apply(CommandBody::ChangeEntityConfigs(ChangeEntityConfigs::new(entity, changes)));
        queue
            .operate(ShareOperation::Reset(partitions.map(|id| (id, Some(Offset::ZERO))).to_vec()));
        queue
    }

    fn operate(&mut self, operation: ShareOperation) -> ShareOutcome {
        self.sequence += 1;
        let reply = self.fixture.apply(CommandBody::ChangeDeliveries(ChangeDeliveries {
            author: self.fixture.author,
            sequence: self.sequence,
            follows: 0,
            operations: vec![("g".into(), operation)],
        }));
        let CommandReply::DeliveriesChanged(Ok(mut results)) = reply else { panic!("{reply:?}") };
        results.remove(0).unwrap()
    }

    /// Accepts records and fetches one partition, as a request to that partition's broker does.
    fn fetch(&mut self, member: &str, index: i32, records_max: u32, accepted: &[Job]) -> Vec<Job> {
        let accept = |&(index, at): &Job| {
            (partition(1, index), vec![(Offset(at)..Offset(at + 1), AcknowledgeType::Accept)])
        };
        let batches = (0..RECORDS / 10).map(|at| Offset(10 * at)..Offset(10 * at + 10));
        let offer = RecordOffer::new(Offset::ZERO..Offset(RECORDS), batches, false);
        let outcome = self.operate(ShareOperation::Exchange(RecordExchange {
            member: member.into(),
            acknowledgements: accepted.iter().map(accept).collect(),
            offers: vec![(partition(1, index), offer)],
            records_max,
            is_strict: true,
            ..Default::default()
        }));
        assert_eq!(outcome.refused, []);
        let ranges = outcome.acquired.into_iter().flat_map(|(_, ranges)| ranges);
        ranges
            .flat_map(|(offsets, _)| offsets.start.0..offsets.end.0)
            .map(|at| (index, at))
            .collect()
    }

    fn crash(&mut self, member: &str) {
        self.operate(ShareOperation::Close { member: member.into(), connection: None });
    }

    /// With a limit of 2: the first record of partition 0 is due for its last delivery, and `a` holds another.
    fn with_reservation() -> Self {
        let mut queue = Self::new(15, 2);
        queue.fetch("gone", 0, 1, &[]);
        queue.crash("gone");
        assert_eq!(queue.fetch("a", 1, 1, &[]), [(1, 0)]);
        assert_eq!(queue.fetch("a", 0, 1, &[]), []);
        queue.fixture.reload();
        queue
    }
}

/// The records that are never completed by a consumer that polls both partitions, and crashes at the `poisoned` ones.
fn failed(mut queue: JobQueue, poisoned: &[Job], records_max: u32) -> BTreeSet<Job> {
    let mut left: BTreeSet<Job> =
        PARTITIONS.into_iter().flat_map(|index| (0..RECORDS).map(move |at| (index, at))).collect();
    let mut done: [Vec<Job>; 2] = Default::default();
    for _poll in 0..400 {
        let polled = PARTITIONS.map(|index| {
            let accepted = std::mem::take(&mut done[index as usize]);
            left.retain(|job| !accepted.contains(job));
            queue.fetch("a", index, records_max, &accepted)
        });
        match polled.iter().flatten().any(|job| poisoned.contains(job)) {
            true => queue.crash("a"),
            false => done = polled,
        }
        if queue
            .fixture
            .state
            .share_progress(&"g".into(), None)
            .iter()
            .all(|progress| progress.lag == 0)
        {
            return left;
        }
    }
    panic!("the group has not finished {left:?}");
}

#[test]
fn a_record_that_crashes_a_consumer_of_several_partitions_fails_alone_at_any_limit() {
    for limit in [2, 3, 4, 5, 10] {
        for records_max in [1, 7, 500] {
            for poisoned in [&[(0, 0)][..], &[(1, 17)], &[(0, 3), (0, 29), (1, 4)]] {
                let found = failed(JobQueue::new(15, limit), poisoned, records_max);
                assert!(found.iter().eq(poisoned), "{limit}, {records_max}: {found:?}");
            }
        }
    }
}

#[test]
fn below_level_15_the_rules_of_one_partition_hold() {
    assert_eq!(failed(JobQueue::new(14, 5), &[(0, 0)], 500), [(0, 0), (1, 0)].into());
}

#[test]
fn a_busy_member_runs_out_of_records_and_then_gets_only_the_one_that_waits() {
    let mut queue = JobQueue::with_reservation();
    assert_eq!(queue.fetch("a", 1, 9, &[(1, 0)]), []);
    assert_eq!(queue.fetch("a", 0, 9, &[]), [(0, 0)]);
    queue.fixture.reload();
    assert_eq!(queue.fetch("a", 1, 9, &[]), []);
    assert_eq!(queue.fetch("a", 1, 1, &[(0, 0)]), [(1, 1)]);
}

#[test]
fn a_reservation_keeps_no_other_member_waiting_and_ends_with_its_record() {
    let mut queue = JobQueue::with_reservation();
    assert_eq!(queue.fetch("busy", 1, 1, &[]), [(1, 1)]);
    assert_eq!(queue.fetch("busy", 0, 1, &[]), [(0, 1)]);
    assert_eq!(queue.fetch("idle", 0, 9, &[]), [(0, 0)]);
    assert_eq!(queue.fetch("a", 1, 1, &[]), [(1, 2)]);
}

#[test]
fn a_reservation_expires_as_a_lock_does() {
    let mut queue = JobQueue::with_reservation();
    assert_eq!(queue.fetch("a", 1, 1, &[(1, 0)]), []);
    let later = TimestampMs(queue.fixture.time + 30_000);
    let expiry = queue.fixture.state.expired_locks(later, &ClockObservations::default());
    queue.fixture.apply(expiry.unwrap());
    assert_eq!(queue.fetch("a", 1, 1, &[]), [(1, 1)]);
}

/// A log with a reservation and a last delivery.
pub(super) fn reserving_log() -> Vec<Command> {
    let mut queue = JobQueue::with_reservation();
    queue.fetch("a", 1, 9, &[(1, 0)]);
    queue.fetch("a", 0, 9, &[]);
    queue.fetch("a", 1, 9, &[]);
    queue.crash("a");
    queue.fixture.log
}

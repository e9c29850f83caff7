//! Share partitions: directed cases, and random schedules against a model of single records.

use std::collections::BTreeMap;
use std::ops::Range;

use AcknowledgeType::{Accept, Reject, Release, Renew};
use ottla_control_api::{ShareConfigs, ShareNumber, ShareProgress};
use ottla_format::command::*;
use ottla_model::*;
use proptest::prelude::*;

use super::fixture::*;

const RECORDS: i64 = 300;

/// Group `g` with a window of 100, at the start of a partition with batches of ten records.
struct QueueFixture {
    fixture: Fixture,
    sequence: u64,
}

fn offsets(range: Range<i64>) -> Range<Offset> {
    Offset(range.start)..Offset(range.end)
}

fn offer(batches: impl IntoIterator<Item = i64>) -> RecordOffer {
    RecordOffer::new(
        offsets(0..RECORDS),
        batches.into_iter().map(|at| offsets(10 * at..10 * at + 10)),
        false,
    )
}

impl QueueFixture {
    fn new() -> Self {
        let mut queue = Self { fixture: Fixture::new(), sequence: 0 };
        queue.fixture.commit(vec![batch(partition(1, 0), RECORDS as i32, None)]);
        queue.configure(ShareNumber::WINDOW.name, "100");
        queue.operate(ShareOperation::Reset(vec![(partition(1, 0), Some(Offset::ZERO))])).unwrap();
        queue
    }

    fn configure(&mut self, name: &str, value: &str) {
        let entity = [(EntityKind::Group, Some("g".to_owned()))].into();
        let changes = [(name.to_owned(), Some(value.to_owned()))].into();
        self.fixture
            .apply(CommandBody::ChangeEntityConfigs(ChangeEntityConfigs::new(entity, changes)));
    }

    /// Every command also arrives as a late copy and as a repetition.
    fn operate(&mut self, operation: ShareOperation) -> ShareResult {
        self.sequence += 1;
        let [first, late, repeated] = [0, 1, 0].map(|age| {
            let (author, sequence, operations) =
                (self.fixture.author, self.sequence - age, vec![("g".into(), operation.clone())]);
            self.fixture.apply(CommandBody::ChangeDeliveries(ChangeDeliveries {
                author,
                sequence,
                follows: 0,
                operations,
            }))
        });
        assert_eq!((late, &repeated), (CommandReply::DeliveriesChanged(Err(Fenced)), &first));
        let CommandReply::DeliveriesChanged(Ok(mut results)) = first else { panic!("{first:?}") };
        results.remove(0)
    }

    fn acquire_of(
        &mut self,
        member: &str,
        records_max: u32,
        is_strict: bool,
        offer: RecordOffer,
    ) -> Vec<(Range<i64>, u16)> {
        let offers = vec![(partition(1, 0), offer)];
        let exchange = RecordExchange {
            member: member.into(),
            offers,
            records_max,
            is_strict,
            ..Default::default()
        };
        let acquired = self.operate(ShareOperation::Exchange(exchange)).unwrap().acquired;
        acquired
            .into_iter()
            .flat_map(|(_, all)| all)
            .map(|(one, count)| (one.start.0..one.end.0, count))
            .collect()
    }

    fn acquire(&mut self, member: &str, records_max: u32) -> Vec<(Range<i64>, u16)> {
        self.acquire_of(member, records_max, false, offer(0..30))
    }

    fn acknowledge(
        &mut self,
        member: &str,
        range: Range<i64>,
        verdict: AcknowledgeType,
    ) -> Result<(), ShareRefusal> {
        let acknowledgements = vec![(partition(1, 0), vec![(offsets(range), verdict)])];
        let exchange =
            RecordExchange { member: member.into(), acknowledgements, ..Default::default() };
        self.operate(ShareOperation::Exchange(exchange))?
            .refused
            .pop()
            .map_or(Ok(()), |(_, refusal)| Err(refusal))
    }

    fn close(&mut self, member: &str) {
        self.operate(ShareOperation::Close { member: member.into(), connection: Some(0) }).unwrap();
    }

    fn progress(&self) -> ShareProgress {
        self.fixture.state.share_progress(&"g".into(), None)[0]
    }
}

/// A log with every operation and every state of a record.
pub(super) fn mixed_log() -> Vec<Command> {
    let (mut queue, source, target) = (QueueFixture::new(), partition(1, 0), partition(1, 1));
    queue.operate(ShareOperation::Start(vec![(target, Offset(i64::MAX))])).unwrap();
    for step in 0..150_usize {
        let (member, batches) = (["a", "b", "c"][step % 3], (0..30).filter(|at| at % 7 != 3));
        for (range, _) in
            queue.acquire_of(member, 1 + step as u32 % 13, step % 2 == 0, offer(batches))
        {
            let verdict = [Release, Accept, Release, Renew, Reject, Release, Renew][step % 7];
            queue.acknowledge(member, range, verdict).unwrap();
        }
        let expired = ExpiredLocks {
            group: "g".into(),
            partition: source,
            until: queue.fixture.state.time(),
        };
        match step % 11 {
            _ if step == 30 => queue.configure(ShareConfigs::LETTER_TOPIC, "letters"),
            _ if step == 60 => drop(queue.fixture.trim(source, 150)),
            3 => queue.close(member),
            5 => {
                let broker = 10 + step as i32;
                let CommandReply::Registered(Ok(epoch)) =
                    queue.fixture.apply(CommandBody::RegisterBroker(register(broker, 1)))
                else {
                    panic!()
                };
                let (author, arrival) = (
                    BrokerAuthor { broker: BrokerId(broker), epoch },
                    ShareOperation::Arrive { member: member.into(), partitions: vec![source] },
                );
                queue.fixture.apply(CommandBody::ChangeDeliveries(ChangeDeliveries {
                    author,
                    sequence: 1,
                    follows: 0,
                    operations: vec![("g".into(), arrival)],
                }));
            }
            7 => drop(queue.fixture.apply(CommandBody::ExpireLocks(vec![expired]))),
            _ => {}
        }
        for due in queue.fixture.state.due_letters(&["g".into()], None) {
            let offsets = due.ranges.into_iter().map(|range| range.offsets).collect();
            let of = queue
                .operate(ShareOperation::PlanLetters { source, offsets, target })
                .unwrap()
                .producer
                .unwrap();
            queue.fixture.commit(vec![batch(target, 1, producer(of.id.0, of.epoch.0, 0))]);
        }
    }
    queue.operate(ShareOperation::Reset(vec![(target, None)])).unwrap();
    queue.fixture.delete_topic(1);
    queue.fixture.log
}

#[test]
fn only_a_strict_limit_divides_a_batch_and_released_records_stay_in_the_window() {
    let mut queue = QueueFixture::new();
    assert_eq!(queue.acquire_of("a", 3, true, offer(0..30)), [(0..3, 1)]);
    assert_eq!(queue.acquire("b", 8), [(3..20, 1)]);
    assert_eq!(queue.acquire("a", 500), [(20..100, 1)]);
    queue.close("a");
    assert_eq!(queue.acquire("c", 500), [(0..3, 2), (20..100, 2)]);
    assert_eq!(queue.acquire("c", 500), []);
}

#[test]
fn a_late_acknowledgement_fails_while_another_holds_the_record_and_succeeds_afterwards() {
    let mut queue = QueueFixture::new();
    queue.acquire("a", 10);
    let expired = ExpiredLocks {
        group: "g".into(),
        partition: partition(1, 0),
        until: queue.fixture.state.time(),
    };
    queue.fixture.apply(CommandBody::ExpireLocks(vec![expired]));
    assert_eq!(queue.acquire("b", 10), [(0..10, 2)]);
    assert_eq!(queue.acknowledge("a", 0..10, Accept), Err(ShareRefusal::WrongState));
    queue.acknowledge("b", 0..10, Accept).unwrap();
    queue.acknowledge("a", 0..10, Release).unwrap();
    assert_eq!(queue.acquire("a", 10), [(10..20, 1)]);
}

#[test]
fn a_record_that_crashes_its_consumers_fails_alone() {
    let (mut queue, mut crashes) = (QueueFixture::new(), 0);
    for _ in 0..100 {
        let acquired = queue.acquire("a", 50);
        if acquired.iter().any(|(range, _)| range.contains(&17)) {
            crashes += 1;
            queue.close("a");
        } else {
            acquired
                .into_iter()
                .for_each(|(range, _)| queue.acknowledge("a", range, Accept).unwrap());
        }
    }
    assert_eq!((crashes, queue.progress().failed, queue.progress().lag), (5, 1, 0));
}

#[test]
fn gaps_trimmed_records_and_deleted_topics_leave_nothing() {
    let mut queue = QueueFixture::new();
    queue.acquire("a", 30);
    queue.close("a");
    queue.fixture.trim(partition(1, 0), 5).unwrap();
    assert_eq!(queue.acquire_of("a", 500, false, offer([0, 2, 25])), [(5..10, 2), (20..30, 2)]);
    [5..10, 20..30].into_iter().for_each(|range| queue.acknowledge("a", range, Accept).unwrap());
    assert_eq!(queue.acquire_of("a", 500, false, offer([25])), [(250..260, 1)]);
    assert_eq!(queue.progress().lag, 10);
    queue.fixture.apply(CommandBody::ExpireGroups { until: queue.fixture.state.time() });
    assert_eq!(queue.fixture.state.size().deliveries, [1, 1]);
    queue.fixture.delete_topic(1);
    assert_eq!(queue.fixture.state.size().deliveries, [0, 0]);
}

#[test]
fn a_dead_record_waits_for_its_letter_which_is_stored_once() {
    let (mut queue, target) = (QueueFixture::new(), partition(1, 1));
    queue.configure(ShareConfigs::LETTER_TOPIC, "letters");
    queue.acquire("a", 10);
    queue.acknowledge("a", 0..10, Reject).unwrap();
    let plan = |range| ShareOperation::PlanLetters {
        source: partition(1, 0),
        offsets: vec![offsets(range)],
        target,
    };
    let first = queue.operate(plan(0..4)).unwrap().producer.unwrap();
    assert_eq!(queue.operate(plan(0..10)), Err(ShareRefusal::WrongState));
    queue.fixture.reload();
    assert_eq!(queue.operate(plan(0..4)).unwrap().producer, Some(first));
    assert_eq!(queue.progress().dead, 10);
    let letters =
        |of: ProducerIdAndEpoch, count| batch(target, count, producer(of.id.0, of.epoch.0, 0));
    assert_eq!(
        queue.fixture.commit(vec![letters(first, 4), letters(first, 4)]),
        [appended(0), duplicate(0)]
    );
    assert_eq!(queue.operate(plan(0..4)), Err(ShareRefusal::WrongState));
    let second = queue.operate(plan(4..10)).unwrap().producer.unwrap();
    assert_eq!(
        queue.fixture.commit(vec![letters(second, 6), letters(first, 4)]),
        [appended(4), STALE]
    );
    assert_eq!((queue.progress().start, queue.progress().dead), (Offset(10), 0));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    #[test]
    fn a_record_has_one_holder_and_rising_counts_until_it_is_finished(
        steps in prop::collection::vec((0..10_usize, 0..3_usize, 0..60_usize, 1..15_i64), 0..200),
    ) {
        let mut queue = QueueFixture::new();
        // The unfinished records, each with its count and its holder.
        let mut model: BTreeMap<i64, (u16, Option<&str>)> = (0..RECORDS).map(|at| (at, (0, None))).collect();
        for (kind, member, skip, length) in steps {
            let (member, start) = (["a", "b", "c"][member], model.keys().next().copied().unwrap_or(RECORDS));
            match kind {
                0..3 => {
                    let acquired = queue.acquire_of(member, length as u32, kind == 0, offer(0..30));
                    let is_free = model.range(..start + 100).any(|(_, one)| one.1.is_none());
                    prop_assert!(!is_free || !acquired.is_empty());
                    for (at, count) in acquired.into_iter().flat_map(|(range, count)| range.map(move |at| (at, count))) {
                        prop_assert_eq!(model.insert(at, (count, Some(member))), Some((count - 1, None)));
                        prop_assert!(at < start + 110);
                    }
                }
                3..8 => {
                    let held = model.iter().filter(|(_, one)| one.1 == Some(member)).nth(skip % 5);
                    let first = held.map_or(start, |(at, _)| *at);
                    let (range, verdict) = (first..first + length, [Accept, Accept, Release, Reject, Renew][kind - 3]);
                    let is_held = range.clone().all(|at| model.get(&at).is_some_and(|one| one.1 == Some(member)));
                    prop_assert_eq!(queue.acknowledge(member, range.clone(), verdict).is_ok(), is_held);
                    for at in range.filter(|_| is_held && verdict != Renew) {
                        let (count, _) = model.remove(&at).unwrap();
                        model.extend((verdict == Release).then_some((at, (count, None))));
                    }
                }
                8 => {
                    queue.close(member);
                    model.values_mut().for_each(|one| one.1 = one.1.filter(|holder| *holder != member));
                }
                _ => queue.fixture.reload(),
            }
            model.retain(|_, one| *one != (5, None));
            let held = model.values().filter(|one| one.1.is_some()).count();
            prop_assert_eq!((queue.progress().lag, queue.progress().acquired), (model.len() as u64, held as u64));
        }
    }
}

#[test]
fn changes_in_flight_are_applied_in_order_and_keep_their_replies() {
    let mut fixture = Fixture::new();
    let author = fixture.author;
    // The number of results tells the replies apart.
    let mut results_of = |sequence: u64, follows: u8, operations: usize| {
        let close = ShareOperation::Close { member: "m".into(), connection: None };
        let operations = vec![("g".into(), close); operations];
        let change = ChangeDeliveries { author, sequence, follows, operations };
        match fixture.apply(CommandBody::ChangeDeliveries(change)) {
            CommandReply::DeliveriesChanged(results) => results.map(|results| results.len()),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(results_of(2, 1, 2), Err(Fenced));
    assert_eq!([1, 2, 3].map(|n| results_of(n, n as u8 - 1, n as usize)), [Ok(1), Ok(2), Ok(3)]);
    assert_eq!([1, 2, 3].map(|n| results_of(n, 0, 9)), [Ok(1), Ok(2), Ok(3)]);
    assert_eq!(results_of(5, 1, 5), Err(Fenced));
    assert_eq!(results_of(4, 1, 4), Ok(4));
    assert_eq!([2, 3].map(|n| results_of(n, 0, 9)), [Err(Fenced), Ok(3)]);
}

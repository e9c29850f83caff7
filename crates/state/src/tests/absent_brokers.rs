//! Brokers that left or vanished, and what remains of them once they are forgotten.

use ottla_control_api::Absence::{self, Left, Replaced, Vanished};
use ottla_control_api::ObjectStanding::{self, Foreign, Orphan, Undecided};
use ottla_format::command::*;
use ottla_model::*;

use super::fixture::*;
use crate::limits::{
    ABSENT_BROKERS_MAX, ABSENT_KEPT_MS, LEFT_AUTOMATIC_KEPT_MS, VANISHED_AUTOMATIC_KEPT_MS,
};
use crate::semantics::{DEPARTURES_FROM, FORGOTTEN_NONCES_MAX};

const AUTO: i32 = BrokerId::AUTOMATIC.start;

fn cluster() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.apply(CommandBody::RaiseFeatureLevel { to: DEPARTURES_FROM });
    fixture
}

fn start(fixture: &mut Fixture, id: i32, nonce: u64) -> BrokerAuthor {
    match fixture.apply_unchecked(CommandBody::RegisterBroker(register(id, nonce))) {
        CommandReply::Registered(Ok(epoch)) => BrokerAuthor { broker: BrokerId(id), epoch },
        other => panic!("{other:?}"),
    }
}

fn vanish(fixture: &mut Fixture, author: BrokerAuthor) {
    let newest_epoch = BrokerEpoch(fixture.state.next_broker_epoch().0 - 1);
    fixture.apply(CommandBody::ExpireSession { author, newest_epoch });
}

fn leave_and_forget(fixture: &mut Fixture, author: BrokerAuthor) {
    fixture.apply_unchecked(CommandBody::FenceBroker(author));
    fixture.apply_unchecked(CommandBody::ForgetBrokers(vec![author]));
}

fn absent(fixture: &Fixture) -> Vec<(i32, Absence)> {
    let absent = fixture.state.absent_brokers();
    absent.iter().map(|broker| (broker.author.broker.0, broker.reason)).collect()
}

/// The standing of an uncommitted object.
fn standing(fixture: &Fixture, author: BrokerAuthor, nonce: u64) -> ObjectStanding {
    let name = ObjectName::wal(author, ProcessNonce(nonce), ObjectSeq(9), Attempt(0));
    fixture.state.standings(&[name])[0]
}

#[test]
fn a_broker_has_vanished_until_it_returns_or_the_operator_removes_it() {
    let mut fixture = cluster();
    let [left, removed, returning] = [2, 3, 4].map(|id| start(&mut fixture, id, 1));
    fixture.apply(CommandBody::FenceBroker(left));
    for author in [left, removed, returning] {
        vanish(&mut fixture, author);
    }
    assert_eq!(absent(&fixture), [(2, Left), (3, Vanished), (4, Vanished)]);
    fixture.apply(CommandBody::FenceBroker(removed));
    let returned = start(&mut fixture, 4, 2);
    assert_eq!(absent(&fixture), [(2, Left), (3, Left)]);
    vanish(&mut fixture, returned);
    fixture.apply(CommandBody::FenceBroker(returning));
    assert_eq!(absent(&fixture)[2], (4, Vanished), "the late command is of an earlier epoch");
}

#[test]
fn each_new_automatic_id_replaces_one_that_vanished() {
    let mut fixture = cluster();
    let [first, second, _, fixed] =
        [AUTO, AUTO + 1, AUTO + 2, 2].map(|id| start(&mut fixture, id, 1));
    for author in [first, second, fixed] {
        vanish(&mut fixture, author);
    }
    start(&mut fixture, 3, 1);
    assert_eq!(absent(&fixture), [(2, Vanished), (AUTO, Vanished), (AUTO + 1, Vanished)]);
    start(&mut fixture, AUTO + 3, 1);
    assert_eq!(absent(&fixture), [(2, Vanished), (AUTO, Replaced), (AUTO + 1, Vanished)]);
    start(&mut fixture, AUTO + 4, 1);
    assert_eq!(absent(&fixture), [(2, Vanished), (AUTO, Replaced), (AUTO + 1, Replaced)]);
}

#[test]
fn each_kind_of_absent_broker_is_forgotten_at_its_time() {
    let mut fixture = cluster();
    let [left, vanished, fixed] = [AUTO, AUTO + 1, 2].map(|id| start(&mut fixture, id, 1));
    fixture.apply(CommandBody::FenceBroker(left));
    vanish(&mut fixture, vanished);
    vanish(&mut fixture, fixed);
    let began = fixture.time;
    let times = [LEFT_AUTOMATIC_KEPT_MS, VANISHED_AUTOMATIC_KEPT_MS, ABSENT_KEPT_MS];
    for (author, kept_ms) in [left, vanished, fixed].into_iter().zip(times) {
        for (early_ms, due) in [(1, vec![]), (0, vec![author])] {
            fixture.time = began + kept_ms as i64 - early_ms;
            fixture.apply(CommandBody::Tick);
            assert_eq!(fixture.state.brokers_to_forget(), due);
        }
        fixture.apply(CommandBody::ForgetBrokers(vec![author]));
    }
    assert_eq!(fixture.state.brokers.iter().count(), 1);
}

#[test]
fn the_oldest_of_too_many_absent_brokers_is_forgotten_at_once() {
    let mut fixture = cluster();
    let ids = (2..).take(ABSENT_BROKERS_MAX + 1);
    let authors: Vec<_> = ids.map(|id| start(&mut fixture, id, 1)).collect();
    for author in authors.iter().rev() {
        fixture.time += 1;
        fixture.apply_unchecked(CommandBody::FenceBroker(*author));
    }
    assert_eq!(fixture.state.brokers_to_forget(), authors[ABSENT_BROKERS_MAX..]);
}

#[test]
fn a_broker_that_has_returned_is_not_forgotten() {
    let mut fixture = cluster();
    let first = start(&mut fixture, 2, 1);
    vanish(&mut fixture, first);
    let second = start(&mut fixture, 2, 1);
    fixture.apply(CommandBody::ForgetBrokers(vec![first, second]));
    assert!(!fixture.state.is_fenced(second));
}

#[test]
fn uncommitted_objects_of_a_forgotten_broker_are_orphans_and_no_others() {
    let mut fixture = cluster();
    let (first, second) = (start(&mut fixture, 2, 21), start(&mut fixture, 2, 22));
    leave_and_forget(&mut fixture, second);
    assert!(fixture.state.is_fenced(second));
    let unassigned = BrokerAuthor { epoch: fixture.state.next_broker_epoch(), ..second };
    let objects = [(first, 21), (second, 22), (second, 99), (unassigned, 22)];
    let standings = |fixture: &Fixture| objects.map(|(by, nonce)| standing(fixture, by, nonce));
    assert_eq!(standings(&fixture), [Orphan, Orphan, Foreign, Foreign]);

    assert_eq!(start(&mut fixture, 2, 22), unassigned, "the process was only frozen");
    assert_eq!(standings(&fixture), [Orphan, Orphan, Foreign, Undecided]);
    fixture.apply(CommandBody::AcceptLoss);
    assert_eq!(standings(&fixture), [Foreign; 4]);
}

#[test]
fn no_object_leaks_however_many_brokers_are_forgotten() {
    let mut fixture = cluster();
    let earlier_history = fixture.author;
    fixture.apply(CommandBody::AcceptLoss);
    let living = start(&mut fixture, 1, 7);
    let mut gone = Vec::new();
    for nonce in 100..105 + FORGOTTEN_NONCES_MAX as u64 {
        let author = start(&mut fixture, AUTO + nonce as i32, nonce);
        leave_and_forget(&mut fixture, author);
        gone.push((author, nonce));
    }
    fixture.state.check().unwrap();
    assert_eq!(fixture.state.departures.forgotten().unwrap().processes.len(), FORGOTTEN_NONCES_MAX);
    assert!(gone.iter().all(|(author, nonce)| standing(&fixture, *author, *nonce) == Orphan));
    assert_eq!(standing(&fixture, living, 7), Undecided);
    assert_eq!(standing(&fixture, earlier_history, 11), Foreign);
    assert_eq!(standing(&fixture, living, 8), Foreign, "its id was never forgotten");
}

#[test]
fn the_longest_offsets_retention_applies_until_another_broker_takes_over() {
    let mut fixture = cluster();
    let declare = |fixture: &mut Fixture, author, retention_ms| {
        fixture.apply(CommandBody::DeclareOffsetsRetention { author, retention_ms });
        fixture.state.offsets_age_ms(100, &Default::default())
    };
    let (long, short) = (start(&mut fixture, 2, 1), start(&mut fixture, 3, 1));
    assert_eq!(declare(&mut fixture, long, 50), 100);
    assert_eq!(declare(&mut fixture, long, 900), 900);
    leave_and_forget(&mut fixture, long);
    assert_eq!(declare(&mut fixture, long, 50), 900, "it is fenced, and no other has declared one");
    assert_eq!(declare(&mut fixture, short, 200), 200);
}

#[test]
fn a_cluster_of_an_earlier_level_records_no_departure_and_forgets_nobody() {
    let mut fixture = Fixture::new();
    fixture.apply(CommandBody::RaiseFeatureLevel { to: FeatureLevel(7) });
    fixture.apply(CommandBody::FenceBroker(fixture.author));
    assert_eq!(fixture.state.departures.get(fixture.author.broker), None);
    assert_eq!(fixture.state.brokers_to_forget(), []);
    fixture.apply(CommandBody::RaiseFeatureLevel { to: DEPARTURES_FROM });
    assert_eq!(fixture.state.brokers_to_forget(), [fixture.author]);
}

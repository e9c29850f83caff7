//! The bounds of transactions: epochs, ids, content and aborted ranges (I-BOUND).

use ottla_control_api::TransactionConfigs;

use super::*;
use crate::semantics::{TRANSACTION_BYTES_MAX, TRANSACTION_ENTRY_BYTES};

#[test]
fn an_id_whose_epochs_are_exhausted_gets_a_new_producer_id() {
    let mut fixture = Fixture::with_transactions();
    let mut client = fixture.init("t").modern();
    while client.producer.epoch.0 < i16::MAX - 1 {
        let abort = client.end(fixture.state.applied(), false);
        client.producer = changed(fixture.apply_unchecked(abort)).unwrap();
    }
    assert_eq!(fixture.write(client, FIRST, 0), appended(0));
    let next = fixture.end(client, true).unwrap();
    assert!(next.producer.id > client.producer.id && next.producer.epoch.0 == 0, "{next:?}");
    assert_eq!(fixture.end(client, true), Ok(next), "a retry");
    assert_eq!(fixture.write(next, FIRST, 0), appended(2));
    assert_eq!(fixture.state.size().transactions.ids, 1);
}

#[test]
fn an_unused_id_expires() {
    let mut fixture = Fixture::with_transactions();
    let changes = [(TransactionConfigs::ID_EXPIRATION.to_owned(), Some("3000".to_owned()))].into();
    let entity = [(EntityKind::Broker, None)].into();
    fixture.apply(CommandBody::ChangeEntityConfigs(ChangeEntityConfigs::new(entity, changes)));
    let (idle, open) = (fixture.init("idle"), fixture.init("open"));
    fixture.add(open, &[FIRST], None).unwrap();
    fixture.wait(2_999);
    assert_eq!(fixture.state.size().transactions.ids, 2);
    fixture.wait(3_000);
    assert_eq!(fixture.add(idle, &[FIRST], None), Err(Refusal::UnknownProducer));
    assert_eq!(fixture.end(open, true), Ok(open));
}

#[test]
fn a_transaction_that_is_too_large_is_refused_and_can_still_end() {
    let mut fixture = Fixture::with_transactions();
    let client = fixture.init("t");
    fixture.add(client, &[FIRST], None).unwrap();
    let too_many = (TRANSACTION_BYTES_MAX / TRANSACTION_ENTRY_BYTES) as i32;
    let partitions: Vec<_> = (0..too_many).map(|index| partition(2, index)).collect();
    let before = fixture.state.size();
    assert_eq!(fixture.add(client, &partitions, None), Err(Refusal::TooLarge));
    assert_eq!(fixture.state.size(), before);
    assert_eq!(fixture.end(client, false), Ok(client));
}

#[test]
fn an_aborted_range_goes_when_all_of_it_is_merged_or_trimmed() {
    let mut fixture = Fixture::with_transactions();
    let mut client = fixture.init("t").modern();
    for _ in 0..3 {
        fixture.write(client, FIRST, 0);
        client = fixture.end(client, false).unwrap();
    }
    let ranges = |fixture: &Fixture| fixture.state.size().transactions.aborted_ranges;
    let plan = fixture.state.extents_in(&[0, 1, 2, 3].map(ObjectId));
    assert_eq!((ranges(&fixture), plan.transactions[0].aborted.len()), (3, 3));
    assert_eq!(fixture.merge([0, 1, 2, 3], merged_pieces(FIRST, (Offset(0), Offset(0)), 1)), 1);
    assert_eq!(ranges(&fixture), 3, "the marker is not merged");
    fixture.trim(FIRST, 3).unwrap();
    assert_eq!(ranges(&fixture), 2);
    fixture.trim(FIRST, 6).unwrap();
    assert_eq!(ranges(&fixture), 0);
}

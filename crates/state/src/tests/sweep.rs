//! The objects that the sweep may delete.

use ottla_control_api::BucketHour;
use ottla_control_api::ObjectStanding::{self, Committed, Foreign, Orphan, Undecided};
use ottla_format::command::*;
use ottla_format::state::Confirmation;
use ottla_model::*;

use super::fixture::*;
use crate::State;
use crate::semantics::{CONFIRMATIONS_MAX, HISTORIES_FROM, REPLACED_NONCES_MAX, SWEEP_HOUR_MS};

fn name(epoch: u64, nonce: u64, seq: u64, attempt: u32) -> ObjectName {
    let author = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(epoch) };
    let (seq, attempt) = (ObjectSeq(seq), Attempt(attempt));
    ObjectName::wal(author, ProcessNonce(nonce), seq, attempt)
}

fn standing(state: &State, name: ObjectName) -> ObjectStanding {
    state.standings(&[name])[0]
}

fn due(state: &State, until: i64) -> Vec<u64> {
    let condemned = state.condemned(TimestampMs(until), 1_000);
    condemned.due.into_iter().map(|object| object.id.0).collect()
}

#[test]
fn condemned_objects_are_due_in_the_order_of_their_condemnation() {
    let mut fixture = Fixture::new();
    fixture.create_topic(2, "second", 1).unwrap();
    fixture.commit(vec![batch(partition(1, 0), 1, None)]);
    fixture.commit(vec![batch(partition(2, 0), 1, None)]);
    fixture.commit(vec![batch(partition(1, 0), 1, None), batch(partition(2, 0), 1, None)]);
    assert_eq!(due(&fixture.state, i64::MAX), [] as [u64; 0]);

    fixture.time = 2_000;
    fixture.delete_topic(2);
    fixture.time = 3_000;
    fixture.delete_topic(1);
    assert_eq!(due(&fixture.state, 1_999), [] as [u64; 0]);
    assert_eq!(due(&fixture.state, 2_999), [1]);
    assert_eq!(due(&fixture.state, 3_000), [1, 0, 2]);
    assert_eq!(fixture.state.condemned(TimestampMs(3_000), 1).due.len(), 1);
    let all = fixture.state.condemned(TimestampMs(0), 1);
    assert_eq!((all.condemned, all.objects), (3, 3));

    fixture.apply(forget([1, 1, 9]));
    assert_eq!(due(&fixture.state, 3_000), [0, 2]);
}

#[test]
fn a_loaded_state_knows_what_is_condemned() {
    let mut fixture = Fixture::new();
    for _ in 0..300 {
        fixture.commit(vec![batch(partition(1, 0), 1, None)]);
    }
    fixture.delete_topic(1);
    let state = &fixture.state;
    let loaded = State::from_records(state.identity(), state.records()).unwrap();
    loaded.check().unwrap();
    let until = TimestampMs(i64::MAX);
    assert_eq!(loaded.condemned(until, 1_000), state.condemned(until, 1_000));
    assert_eq!(due(&loaded, i64::MAX).len(), 300);
}

#[test]
fn a_delay_is_confirmed_once_for_all_objects_that_were_condemned_before() {
    let mut fixture = Fixture::new();
    let needed = |fixture: &Fixture, before| {
        fixture.state.needs_confirmation(TimestampMs(before), TimestampMs(fixture.time))
    };
    let confirm = |before| CommandBody::ConfirmCondemned { before: TimestampMs(before) };
    assert!(!needed(&fixture, 1_000), "nothing is condemned");
    fixture.commit(vec![batch(partition(1, 0), 1, None)]);
    fixture.time = 2_000;
    fixture.delete_topic(1);
    assert!(needed(&fixture, 2_000));
    fixture.time = 2_500;
    fixture.apply(confirm(2_000));
    assert!(!needed(&fixture, 2_000), "nothing is new");
    assert!(needed(&fixture, 2_500), "another command could have condemned at the same time");
    assert!(!fixture.state.needs_confirmation(TimestampMs(2_500), TimestampMs(2_499)), "too early");
    fixture.apply(confirm(2_500));
    fixture.apply(confirm(2_100));
    assert!(!needed(&fixture, 9_000));
    let at = TimestampMs(2_500);
    let confirmed = [2_000, 2_500].map(|before| Confirmation { before: TimestampMs(before), at });
    assert_eq!(fixture.state.sweep_times().confirmed(), confirmed);

    for before in 3_000..4_000 {
        fixture.apply(confirm(before));
    }
    assert_eq!(fixture.state.sweep_times().confirmed().len(), CONFIRMATIONS_MAX);
    let state = &fixture.state;
    let loaded = State::from_records(state.identity(), state.records()).unwrap();
    assert_eq!(loaded.sweep_times().entry(), state.sweep_times().entry());
}

#[test]
fn an_hour_of_deletes_begins_with_the_first_one_and_has_the_bytes_before_it() {
    let mut fixture = Fixture::new();
    for _ in 0..3 {
        fixture.commit(vec![batch(partition(1, 0), 1, None)]);
    }
    let bytes: u64 = fixture.state.objects().iter().map(|(_, object)| object.size).sum();
    fixture.delete_topic(1);
    fixture.apply(forget([0]));
    assert_eq!(fixture.state.bucket_hour(), None, "earlier versions know of no hour");
    fixture.apply(CommandBody::ConfirmCondemned { before: TimestampMs(1) });
    fixture.time = 10_000;
    fixture.apply(forget([1]));
    fixture.time = 12_000;
    fixture.apply(forget([2]));
    let hour = BucketHour { elapsed_ms: 2_000, bytes: bytes * 2 / 3 };
    assert_eq!(fixture.state.bucket_hour(), Some(hour));
    fixture.time = 10_000 + SWEEP_HOUR_MS;
    fixture.apply(CommandBody::Tick);
    assert_eq!(fixture.state.bucket_hour(), None);
}

#[test]
fn every_object_is_foreign_to_an_empty_state() {
    let state = State::new(CLUSTER);
    assert_eq!(standing(&state, name(1, 11, 0, 0)), Foreign);
    assert_eq!(state.condemned(TimestampMs(i64::MAX), 10).due, []);
}

#[test]
fn of_a_decided_object_only_the_committed_attempt_stays() {
    let mut fixture = Fixture::new();
    fixture.commit(vec![batch(partition(1, 0), 1, None)]);
    fixture.abandon(1, 1);
    let names = [name(1, 11, 0, 0), name(1, 11, 0, 1), name(1, 11, 1, 0), name(1, 11, 2, 0)];
    assert_eq!(fixture.state.standings(&names), [Committed, Orphan, Orphan, Undecided]);
}

#[test]
fn a_merged_object_is_condemned_like_others() {
    let mut fixture = Fixture::new();
    fixture.commit(vec![batch(partition(1, 0), 2, None)]);
    fixture.commit(vec![batch(partition(1, 0), 2, None)]);
    let extents = merged_pieces(partition(1, 0), (Offset(0), Offset(3)), 1);
    assert_eq!(fixture.merge([0, 1], extents), 1);
    assert_eq!(due(&fixture.state, i64::MAX), [0, 1], "what it replaced");
    fixture.apply(forget([0, 1]));
    fixture.trim(partition(1, 0), 4).unwrap();
    assert_eq!(due(&fixture.state, i64::MAX), [2]);
    fixture.apply(forget([2]));
    assert_eq!(standing(&fixture.state, merged(MERGE_NONCE.0, 0, 1)), Orphan);
}

fn merged(nonce: u64, output: u32, attempt: u32) -> ObjectName {
    let (output, attempt) = (JobOutput(output), Attempt(attempt));
    ObjectName::merged(JobId::MERGE, LeaseNonce(nonce), output, attempt)
}

#[test]
fn an_uncommitted_merged_object_is_an_orphan_when_its_number_or_its_lease_is_over() {
    let mut fixture = Fixture::new();
    let names = [(70, 0, 1), (70, 0, 0), (70, 1, 0), (70, 2, 0), (71, 0, 0)];
    let names = names.map(|(nonce, output, attempt)| merged(nonce, output, attempt));
    assert_eq!(fixture.state.standings(&names), [Foreign; 5]);
    fixture.commit(vec![batch(partition(1, 0), 2, None)]);
    fixture.merge([0], merged_pieces(partition(1, 0), (Offset(0), Offset(1)), 1));
    let expected = [Committed, Orphan, Undecided, Undecided, Foreign];
    assert_eq!(fixture.state.standings(&names), expected);

    let acquire = |author, nonce| {
        let nonce = Some(LeaseNonce(nonce));
        CommandBody::AcquireLease(AcquireLease { author, job: JobId::MERGE, nonce })
    };
    fixture.apply(acquire(fixture.author, 71));
    let expected = [Committed, Orphan, Orphan, Orphan, Undecided];
    assert_eq!(fixture.state.standings(&names), expected, "its holder began anew");
    fixture.apply(CommandBody::FenceBroker(fixture.author));
    assert_eq!(fixture.state.standings(&names), [Committed, Orphan, Orphan, Orphan, Orphan]);
    fixture.apply(CommandBody::AcceptLoss);
    let expected = [Committed, Foreign, Foreign, Foreign, Foreign];
    assert_eq!(fixture.state.standings(&names), expected, "they may hold what was given up");
}

#[test]
fn uncommitted_objects_of_a_fenced_epoch_are_orphans_for_ever() {
    let mut fixture = Fixture::new();
    fixture.commit(vec![batch(partition(1, 0), 1, None)]);
    assert_eq!(standing(&fixture.state, name(1, 11, 5, 0)), Undecided);
    fixture.apply(CommandBody::FenceBroker(fixture.author));
    assert_eq!(standing(&fixture.state, name(1, 11, 5, 0)), Orphan);
    fixture.apply(CommandBody::RegisterBroker(register(1, 12)));
    let names = [name(1, 11, 5, 0), name(1, 11, 0, 0), name(2, 12, 0, 0), name(2, 11, 0, 0)];
    assert_eq!(fixture.state.standings(&names), [Orphan, Committed, Undecided, Foreign]);
}

/// Each process uploads an object and dies before the commit.
#[test]
fn a_crash_loop_leaves_no_object_behind() {
    let mut fixture = Fixture::new();
    let crashes = 3 * REPLACED_NONCES_MAX as u64;
    for nonce in 0..crashes {
        fixture.apply(CommandBody::RegisterBroker(register_with_level(1, 100 + nonce, 2)));
    }
    let newest = crashes + 1;
    for nonce in 0..crashes - 1 {
        let object = name(2 + nonce, 100 + nonce, 0, 0);
        assert_eq!(standing(&fixture.state, object), Orphan, "process {nonce}");
    }
    assert_eq!(standing(&fixture.state, name(newest, 99 + crashes, 0, 0)), Undecided);
    let of_a_lost_time = name(newest - 1, 5, 0, 0);
    assert_eq!(standing(&fixture.state, of_a_lost_time), Foreign);
    let entry = fixture.state.brokers.get(BrokerId(1)).unwrap().entry().clone();
    assert_eq!(entry.replaced.len(), REPLACED_NONCES_MAX);
}

#[test]
fn objects_of_epochs_that_a_restored_state_never_assigned_are_foreign() {
    let mut fixture = Fixture::new();
    let restored = fixture.state.clone();
    fixture.apply(CommandBody::RegisterBroker(register(1, 12)));
    fixture.author.epoch = BrokerEpoch(2);
    fixture.commit(vec![batch(partition(1, 0), 1, None)]);
    let lost = name(2, 12, 0, 0);
    assert_eq!(standing(&fixture.state, lost), Committed);

    fixture.state = restored;
    assert_eq!(standing(&fixture.state, lost), Foreign, "an epoch that is not assigned yet");
    fixture.apply(CommandBody::RegisterBroker(register(1, 13)));
    assert_eq!(standing(&fixture.state, lost), Foreign, "the epoch belongs to another process");
    fixture.apply(CommandBody::RegisterBroker(register(1, 14)));
    assert_eq!(standing(&fixture.state, lost), Foreign, "and is fenced");
}

/// Also when the process that wrote in the lost time still runs, and after any number of others.
#[test]
fn the_broker_epochs_of_a_copy_are_unknown_after_an_accepted_loss() {
    let mut fixture = Fixture::new();
    fixture.apply(CommandBody::RaiseFeatureLevel { to: HISTORIES_FROM });
    fixture.commit(vec![batch(partition(1, 0), 1, None)]);
    let copied = fixture.state.clone();
    // The broker continued after the copy.
    fixture.commit(vec![batch(partition(1, 0), 1, None)]);
    let (kept, lost) = (name(1, 11, 0, 0), name(1, 11, 1, 0));
    assert_eq!(standing(&fixture.state, lost), Committed);

    fixture.state = copied;
    assert_eq!(standing(&fixture.state, lost), Undecided);
    fixture.apply(CommandBody::AcceptLoss);
    assert_eq!(standing(&fixture.state, kept), Committed);
    assert_eq!(standing(&fixture.state, lost), Foreign);
    let first = BrokerEpoch::PER_HISTORY;
    let processes = 2 * REPLACED_NONCES_MAX as u64;
    for at in 0..processes {
        let register = register_with_level(1, 11 + at, HISTORIES_FROM.0);
        let registered = fixture.apply(CommandBody::RegisterBroker(register));
        assert_eq!(registered, CommandReply::Registered(Ok(BrokerEpoch(first + at))));
        assert_eq!(standing(&fixture.state, lost), Foreign, "process {at}");
    }
    let newest = name(first + processes - 1, 10 + processes, 0, 0);
    let names = [newest, name(first, 11, 0, 0), name(1, 11, 0, 1)];
    assert_eq!(fixture.state.standings(&names), [Undecided, Orphan, Foreign]);
}

#[test]
fn producer_ids_of_a_lost_time_are_not_assigned_again() {
    let mut fixture = Fixture::new();
    let author = fixture.author;
    let allocate = CommandBody::AllocateProducerIds(AllocateProducerIds { author, count: 1_000 });
    let first = |reply| match reply {
        CommandReply::ProducerIds(Ok(first)) => first.0,
        other => panic!("{other:?}"),
    };
    let copied = fixture.state.clone();
    let lost = first(fixture.apply(allocate.clone()));
    fixture.state = copied;
    fixture.apply(CommandBody::AcceptLoss);
    assert_eq!(
        fixture.apply(allocate),
        CommandReply::ProducerIds(Err(Fenced)),
        "the epoch is fenced"
    );
    fixture.apply(CommandBody::RegisterBroker(register(1, 12)));
    let author = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(2) };
    let allocate = CommandBody::AllocateProducerIds(AllocateProducerIds { author, count: 1_000 });
    assert!(first(fixture.apply(allocate)) > lost + 1_000_000_000);
}

#[test]
fn the_mark_changes_with_everything_that_can_create_an_orphan() {
    let mut fixture = Fixture::new();
    let mark = |state: &State| state.condemned(TimestampMs(0), 0).mark;
    let mut marks = vec![mark(&fixture.state)];
    fixture.commit(vec![batch(partition(1, 0), 1, None)]);
    marks.push(mark(&fixture.state));
    fixture.abandon(1, 1);
    marks.push(mark(&fixture.state));
    fixture.apply(CommandBody::FenceBroker(fixture.author));
    marks.push(mark(&fixture.state));
    fixture.apply(CommandBody::RegisterBroker(register(1, 12)));
    marks.push(mark(&fixture.state));
    fixture.author.epoch = BrokerEpoch(2);
    fixture.merge([], vec![]);
    marks.push(mark(&fixture.state));
    fixture.merge([], vec![]);
    marks.push(mark(&fixture.state));
    for (at, one) in marks.iter().enumerate() {
        assert!(!marks[..at].contains(one), "{marks:?}");
    }
    fixture.apply(CommandBody::Tick);
    assert_eq!(Some(&mark(&fixture.state)), marks.last());
}

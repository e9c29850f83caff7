//! A change that meets a broken invariant panics, and the message names it.

use std::panic::{AssertUnwindSafe, catch_unwind};

use ottla_format::command::{Command, CommandBody, CommandReply, CommitObjects, ObjectOutcome};
use ottla_model::*;

use super::fixture::*;
use crate::State;
use crate::tables::released_extents::ReleasedExtents;

/// The message with which the next commit panics after `damage`; `None` when it succeeds.
fn message_after(damage: impl FnOnce(&mut State)) -> Option<String> {
    let mut fixture = Fixture::new();
    let commit = |seq| {
        let objects = vec![object(seq, vec![batch(partition(1, 0), 2, None)])];
        let author = fixture.author;
        CommandBody::CommitObjects(CommitObjects { author, frontier: ObjectSeq(0), objects })
    };
    let (first, second) = (commit(0), commit(1));
    let reply = fixture.apply(first);
    assert!(
        matches!(&reply, CommandReply::ObjectOutcomes(all) if matches!(all[..], [ObjectOutcome::Committed(_)]))
    );
    let mut state = fixture.state;
    damage(&mut state);
    let index = AppliedIndex(state.applied().0 + 1);
    let command = Command { time: TimestampMs(2_000), body: second };
    let panic = catch_unwind(AssertUnwindSafe(|| state.apply(index, &command))).err()?;
    Some(*panic.downcast::<String>().expect("a message"))
}

#[track_caller]
fn assert_names(message: Option<String>, invariant: &str) {
    let message = message.expect("a broken invariant");
    assert!(message.starts_with(&format!("{invariant} is broken: ")), "{message}");
    assert!(message.contains("Please report"), "{message}");
}

#[test]
fn a_sound_state_accepts_the_commit() {
    assert_eq!(message_after(|_| {}), None);
}

#[test]
fn an_offset_that_is_assigned_twice_or_skipped_is_detected() {
    let moved_by = |by: i64| {
        message_after(|state| {
            let partition = state.topics.partition_mut(partition(1, 0)).unwrap();
            partition.next_offset = partition.next_offset.plus(by);
        })
    };
    assert_names(moved_by(-1), "I-DENSE");
    assert_names(moved_by(1), "I-DENSE");
    let trimmed = message_after(|state| {
        state.topics.partition_mut(partition(1, 0)).unwrap().log_start = Offset(-1);
    });
    assert_names(trimmed, "I-DENSE");
}

#[test]
fn a_number_that_is_assigned_twice_is_detected() {
    let object_again = message_after(|state| state.tracker.counters.next_object = ObjectId(0));
    assert_names(object_again, "I-ONE");
    let epoch_again =
        message_after(|state| state.tracker.counters.next_broker_epoch = BrokerEpoch(1));
    assert_names(epoch_again, "I-FENCE");
}

#[test]
fn a_lost_outcome_is_detected() {
    let lost = message_after(|state| {
        state.brokers.broker_mut(BrokerId(1)).unwrap().outcomes = Default::default();
    });
    assert_names(lost, "I-FENCE");
}

#[test]
fn an_entry_out_of_log_order_is_detected() {
    let mut state = State::new(CLUSTER);
    state.skip_to(AppliedIndex(3));
    let tick = Command { time: TimestampMs(1), body: CommandBody::Tick };
    let again = catch_unwind(AssertUnwindSafe(|| state.apply(AppliedIndex(3), &tick))).unwrap_err();
    assert_names(Some(*again.downcast::<String>().unwrap()), "The order of the log");
}

#[test]
fn an_object_that_loses_more_extents_than_it_has_is_detected() {
    let mut fixture = Fixture::new();
    fixture.commit(vec![batch(partition(1, 0), 2, None)]);
    let mut state = fixture.state;
    let extents = state.topics.partition(partition(1, 0)).unwrap().extents();
    let mut released = ReleasedExtents::default();
    released.add(&extents.iter().cloned().collect::<Vec<_>>());
    state.objects.release(&released, &mut state.tracker);
    let index = AppliedIndex(state.applied().0 + 1);
    let body = CommandBody::DeleteTopic(TopicId(1));
    let delete = Command { time: TimestampMs(2_000), body };
    let panic = catch_unwind(AssertUnwindSafe(|| state.apply(index, &delete))).unwrap_err();
    assert_names(Some(*panic.downcast::<String>().unwrap()), "I-LIVE");
}

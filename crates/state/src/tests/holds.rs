//! The documents that hold records from retention and key compaction.

use ottla_control_api::topic_configs::{HOLD_MAX, TABLE_MODE};
use ottla_control_api::{MergeAssignment, MergeMode};
use ottla_format::command::*;
use ottla_format::hold::RecordHold;
use ottla_format::owned::{OwnedChange, OwnedHold, OwnedVersion};
use ottla_model::*;

use super::fixture::*;
use super::merge_plan::scheduler::{HOUR_MS, Leader};

const TOPIC: TopicId = TopicId(5);
const RETENTION: (&str, &str) = ("retention.ms", "1000");
const COMPACTION: (&str, &str) = ("cleanup.policy", "compact");
const FOUR_HOURS: (&str, &str) = (HOLD_MAX, "14400000");

/// The first partition of the topic has four extents of ten records, an hour old.
fn written(configs: &[(&str, &str)]) -> Leader {
    let mut leader = Leader::new(15, configs);
    leader.extents_max = 100;
    leader.write(4);
    pass(&mut leader, 1);
    leader
}

fn pass(leader: &mut Leader, hours: i64) {
    leader.fixture.time += hours * HOUR_MS;
    leader.fixture.apply(CommandBody::Tick);
}

fn set(leader: &mut Leader, holder: &str, hold: Option<RecordHold>) {
    let value = hold.map(|hold| hold.encode());
    let writes = vec![DocumentWrite { key: RecordHold::key(TOPIC, holder), value }];
    let change = CommandBody::ChangeDocuments(DocumentChange { conditions: Vec::new(), writes });
    assert_eq!(leader.fixture.apply(change), CommandReply::DocumentsChanged(Ok(())));
}

fn bounded(offset: i64) -> Option<RecordHold> {
    Some(RecordHold { offsets: vec![Offset(offset)], until: None })
}

fn firm(offsets: &[i64], until_hour: i64) -> Option<RecordHold> {
    let offsets = offsets.iter().copied().map(Offset).collect();
    Some(RecordHold { offsets, until: Some(TimestampMs(until_hour * HOUR_MS)) })
}

/// The log start that retention asks for.
fn trimmed_until(leader: &Leader) -> i64 {
    let trims = leader.fixture.state.expired_records(None, usize::MAX).trims;
    let trim = trims.iter().find(|trim| trim.partition == partition(5, 0));
    trim.map_or(0, |trim| trim.log_start.0)
}

/// The plan of a key compaction on demand.
fn compaction(leader: &mut Leader) -> Option<MergeAssignment> {
    let mode = MergeMode::Compact(vec![TOPIC]);
    let mut turns = (0..3).map(|_| leader.ask(JobId::MERGE, mode.clone(), 0));
    turns.find(|assigned| !assigned.compactions.is_empty())
}

/// The offset at which it would end.
fn compacted_until(leader: &mut Leader) -> i64 {
    let assigned = compaction(leader);
    let last = assigned.and_then(|assigned| Some(assigned.plan.extents.last()?.last_offset));
    last.map_or(0, |last| last.0 + 1)
}

#[test]
fn a_firm_hold_keeps_records_from_retention_beyond_the_bound_of_the_topic_until_it_ends() {
    for retention in [RETENTION, ("retention.bytes", "0")] {
        let mut leader = written(&[retention, FOUR_HOURS]);
        assert_eq!(trimmed_until(&leader), 40);
        set(&mut leader, "cut a", firm(&[20], 20));
        assert_eq!(trimmed_until(&leader), 20);
        set(&mut leader, "cut b", firm(&[], 10));
        pass(&mut leader, 8);
        assert_eq!(trimmed_until(&leader), 0, "a hold without offsets has all records");
        pass(&mut leader, 2);
        assert_eq!(trimmed_until(&leader), 20);
        set(&mut leader, "cut a", None);
        assert_eq!(trimmed_until(&leader), 40);
    }
}

#[test]
fn a_hold_without_an_end_keeps_records_from_retention_within_the_bound_of_the_topic() {
    let mut leader = written(&[RETENTION, FOUR_HOURS]);
    set(&mut leader, "reader", bounded(10));
    pass(&mut leader, 2);
    assert_eq!(trimmed_until(&leader), 10);
    pass(&mut leader, 2);
    assert_eq!(trimmed_until(&leader), 40);
}

#[test]
fn a_table_holds_all_records_until_it_has_a_document_and_none_without_its_mode() {
    let mut leader = written(&[RETENTION, FOUR_HOURS, (TABLE_MODE, "key_value")]);
    assert_eq!(trimmed_until(&leader), 0);
    set(&mut leader, RecordHold::OF_TABLE, bounded(30));
    assert_eq!(trimmed_until(&leader), 30);

    let mut leader = written(&[RETENTION, FOUR_HOURS, (TABLE_MODE, "none")]);
    set(&mut leader, RecordHold::OF_TABLE, bounded(30));
    assert_eq!(trimmed_until(&leader), 40);

    let mut leader = written(&[COMPACTION, FOUR_HOURS, (TABLE_MODE, "schema")]);
    assert_eq!(compacted_until(&mut leader), 0);
}

#[test]
fn key_compaction_ends_at_a_hold_until_that_ends() {
    for (hold, hours, expected) in [
        (None, 0, 40),
        (firm(&[], 10), 8, 0),
        (firm(&[20], 10), 8, 20),
        (firm(&[20], 10), 10, 40),
        (bounded(10), 2, 10),
        (bounded(10), 4, 40),
    ] {
        let mut leader = written(&[COMPACTION, FOUR_HOURS]);
        set(&mut leader, "holder", hold.clone());
        pass(&mut leader, hours);
        assert_eq!(compacted_until(&mut leader), expected, "{hold:?} after {hours} hours");
    }
}

#[test]
fn expired_tombstones_stay_under_a_hold_within_the_bound_of_the_topic() {
    for (hold, hours, expected) in [(None, 30, 39), (bounded(10), 30, 10), (bounded(10), 50, 39)] {
        let mut leader = written(&[COMPACTION, (HOLD_MAX, "172800000")]);
        let first = compaction(&mut leader).unwrap();
        leader.commit(&first);
        set(&mut leader, "holder", hold.clone());
        pass(&mut leader, hours);
        let planned = compaction(&mut leader).unwrap().compactions[&partition(5, 0)].expired_until;
        assert_eq!(planned, Offset(expected), "{hold:?} after {hours} hours");
    }
}

#[test]
fn old_records_stay_uncompacted_for_the_bound_after_the_last_change_of_their_holder() {
    for (hours, expected) in [(3, 10), (5, 40)] {
        let mut leader = written(&[COMPACTION, FOUR_HOURS]);
        pass(&mut leader, 100);
        let hold = OwnedHold { topic: TOPIC, offsets: vec![Offset(10)] };
        let change = OwnedChange::new("step input", OwnedVersion::NONE).holding(vec![hold]);
        let id = "engine".into();
        let change = change.into();
        let command = ChangeOwned {
            id,
            nonce: 1,
            producer: None,
            clears: false,
            user: 0,
            renews: true,
            change,
        };
        leader.fixture.apply(CommandBody::ChangeOwned(command));
        pass(&mut leader, hours);
        assert_eq!(compacted_until(&mut leader), expected, "after {hours} hours");
    }
}

/// A cluster with arrival marks, whose topic has just got four extents of ten records with this timestamp.
fn replayed(configs: &[(&str, &str)], timestamp: impl Fn(i64) -> i64) -> Leader {
    let mut leader = Leader::new(16, configs);
    leader.extents_max = 100;
    pass(&mut leader, 1_000);
    set(&mut leader, "holder", bounded(10));
    let max_timestamp = TimestampMs(timestamp(leader.fixture.time));
    (0..4).for_each(|_| arrive(&mut leader, max_timestamp));
    leader
}

fn arrive(leader: &mut Leader, max_timestamp: TimestampMs) {
    let records = CommitBatch { max_timestamp, length: 1_000, ..batch(partition(5, 0), 10, None) };
    leader.fixture.commit_unchecked(vec![records]);
}

/// Does what the leader does in a step. Returns whether it has proposed a mark.
fn mark(leader: &mut Leader) -> bool {
    let due = leader.fixture.state.arrivals_to_mark(&Default::default(), None, usize::MAX);
    let is_due = !due.partitions.is_empty();
    if is_due {
        leader.fixture.apply(CommandBody::MarkArrivals(due.partitions));
    }
    is_due
}

/// Timestamps of a month ago, none, and ones a year ahead.
const TIMESTAMPS: [fn(i64) -> i64; 3] =
    [|now| now - 720 * HOUR_MS, |_| TimestampMs::NONE.0, |now| now + 8_760 * HOUR_MS];

#[test]
fn the_bound_of_a_hold_counts_from_the_arrival_whatever_the_timestamps() {
    for (hours, expected) in [(3, 10), (4, 40)] {
        let waiting = |cleanup, timestamp| {
            let mut leader = replayed(&[cleanup, ("retention.ms", "-1"), FOUR_HOURS], timestamp);
            assert!(mark(&mut leader));
            pass(&mut leader, hours);
            leader
        };
        for timestamp in TIMESTAMPS {
            assert_eq!(trimmed_until(&waiting(("retention.bytes", "0"), timestamp)), expected);
            assert_eq!(compacted_until(&mut waiting(COMPACTION, timestamp)), expected);
        }
        let mut leader = replayed(&[RETENTION, FOUR_HOURS], TIMESTAMPS[0]);
        assert_eq!(trimmed_until(&leader), 10, "records without a mark have just arrived");
        mark(&mut leader);
        pass(&mut leader, hours);
        assert_eq!(trimmed_until(&leader), expected);
    }
}

#[test]
fn steady_old_records_wait_for_the_bound_and_at_most_an_eighth_longer() {
    let mut leader = replayed(&[RETENTION, (HOLD_MAX, "57600000")], TIMESTAMPS[0]);
    let mut marks = usize::from(mark(&mut leader));
    for hour in 1..=60 {
        pass(&mut leader, 1);
        arrive(&mut leader, TimestampMs(1));
        marks += usize::from(mark(&mut leader));
        let arrived_by = |hour: i64| if hour < 0 { 10 } else { 40 + 10 * hour };
        let allowed = arrived_by(hour - 18)..=arrived_by(hour - 16);
        assert!(allowed.contains(&trimmed_until(&leader)), "in hour {hour}");
    }
    assert_eq!(marks, 31);
}

#[test]
fn only_new_held_records_need_a_mark_and_the_marks_go_with_their_topic() {
    let mut leader = replayed(&[RETENTION, FOUR_HOURS], TIMESTAMPS[0]);
    assert!(mark(&mut leader));
    pass(&mut leader, 1);
    assert!(!mark(&mut leader), "no record is new");
    let marked = leader.fixture.state.arrivals.marks(partition(5, 0)).to_vec();
    leader.fixture.apply(CommandBody::MarkArrivals(vec![partition(5, 0), partition(9, 9)]));
    assert_eq!(leader.fixture.state.arrivals.marks(partition(5, 0)), marked);

    arrive(&mut leader, TimestampMs(1));
    for (hold, is_due) in [(None, false), (bounded(50), false), (bounded(49), true)] {
        set(&mut leader, "holder", hold);
        assert_eq!(mark(&mut leader), is_due);
    }
    leader.fixture.apply(CommandBody::DeleteTopic(TOPIC));
    assert_eq!(leader.fixture.state.arrivals.marks(partition(5, 0)), []);
}

#[test]
fn a_look_for_marks_continues_where_it_ended() {
    let leader = replayed(&[RETENTION, FOUR_HOURS], TIMESTAMPS[0]);
    let mut found = Vec::new();
    let mut from = None;
    for looks in 1.. {
        let due = leader.fixture.state.arrivals_to_mark(&Default::default(), from, 1);
        found.extend(due.partitions);
        from = due.next;
        if from.is_none() {
            assert_eq!(looks, 3, "the topic without a holder takes one look");
            break;
        }
    }
    assert_eq!(found, [partition(5, 0)]);
}

/// More marks than a partition keeps, with a trim among them.
pub(super) fn arrivals_log() -> Vec<Command> {
    let mut leader = replayed(&[RETENTION, FOUR_HOURS], TIMESTAMPS[0]);
    for hour in 0..20 {
        pass(&mut leader, 1);
        arrive(&mut leader, TimestampMs(1));
        assert!(mark(&mut leader));
        if hour == 15 {
            let trims = leader.fixture.state.expired_records(None, usize::MAX).trims;
            leader.fixture.apply(CommandBody::TrimPartitions(trims));
        }
    }
    leader.fixture.log
}

#[test]
fn the_hold_of_another_namespace_applies_only_while_that_has_an_alias() {
    let secure = |leader: &mut Leader, change| {
        let reply = leader.fixture.apply(CommandBody::ChangeSecurity(vec![change]));
        assert_eq!(reply, CommandReply::SecurityChanged(vec![Ok(true)]));
    };
    let mut leader = written(&[RETENTION, FOUR_HOURS]);
    let name = NamespaceName::new("red").unwrap();
    let red = NamespaceEntry { name, id: 7, is_deleting: false, limits: Default::default() };
    secure(&mut leader, SecurityChange::Put(SecurityEntry::Namespace(red.into())));
    let name = TopicName::stored("~ottla~red~feed").unwrap();
    let alias = AliasEntry { name: name.clone(), id: TopicId(1_005), topic: TOPIC };
    secure(&mut leader, SecurityChange::Put(SecurityEntry::Alias(alias.into())));
    let hold = OwnedHold { topic: TOPIC, offsets: vec![Offset(10)] };
    let change = OwnedChange::new("step input", OwnedVersion::NONE).holding(vec![hold]).into();
    let id = "~ottla~red~engine".into();
    let command =
        ChangeOwned { id, nonce: 1, producer: None, clears: false, user: 0, renews: true, change };
    leader.fixture.apply(CommandBody::ChangeOwned(command));
    assert_eq!(trimmed_until(&leader), 10);
    secure(&mut leader, SecurityChange::Remove(SecurityKey::Alias(name)));
    assert_eq!(trimmed_until(&leader), 40);
}

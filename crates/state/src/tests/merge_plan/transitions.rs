//! The moves of old records to a cheaper storage class.

use ottla_control_api::topic_configs::{STORAGE_CLASS, STORAGE_CLASS_AFTER};
use ottla_control_api::{MergeAssignment, MergeMode};

use super::scheduler::{HOUR_MS, Leader};
use super::*;

const DAY_MS: i64 = 24 * HOUR_MS;

/// The records of topic 5 move after a day, and expire after 40.
fn leader(level: u16) -> Leader {
    let configs = [
        (STORAGE_CLASS, "infrequent"),
        (STORAGE_CLASS_AFTER, "86400000"),
        ("retention.ms", "3456000000"),
    ];
    let mut leader = Leader::new(level, &configs);
    leader.extents_max = 1_000;
    leader
}

/// Commits an object with ten records of this length for topic 5, and a few bytes for topic 1.
fn write(leader: &mut Leader, length: u32) {
    let max_timestamp = TimestampMs(leader.fixture.time);
    let batches = [(1, 100), (5, length)].map(|(topic, length)| CommitBatch {
        max_timestamp,
        length,
        ..batch(partition(topic, 0), 10, None)
    });
    leader.fixture.commit_unchecked(batches.to_vec());
}

/// The transition that is due after a time.
fn after(leader: &mut Leader, ms: i64) -> Option<MergeAssignment> {
    leader.fixture.time += ms + 1_000;
    leader.fixture.apply_unchecked(CommandBody::Tick);
    let assigned = [0; 3].map(|_| leader.ask(JobId::MERGE, MergeMode::Background, 0));
    assigned.into_iter().find(|assigned| assigned.plan.level > 4)
}

fn offsets(assigned: Option<&MergeAssignment>) -> Vec<(u128, i64)> {
    let extents = assigned.iter().flat_map(|assigned| &assigned.plan.extents);
    extents.map(|extent| (extent.partition.topic.0, extent.base_offset.0)).collect()
}

#[test]
fn records_move_once_at_their_age_and_without_those_of_other_topics() {
    let mut leader = leader(15);
    write(&mut leader, 200_000);
    assert_eq!(after(&mut leader, 23 * HOUR_MS), None);
    let moved = after(&mut leader, HOUR_MS).unwrap();
    assert_eq!(StorageClass::of_level(moved.plan.level), StorageClass::Infrequent);
    assert_eq!(offsets(Some(&moved)), [(5, 0)]);
    leader.commit(&moved);
    let storage = leader.fixture.state.topic_storage(Some(TopicId(1)), 100);
    assert_eq!(storage[0].levels[5].bytes, 200_000);
    assert_eq!(leader.fixture.state.survey_objects().levels[5].live_bytes, 200_000);
    for _ in 0..30 {
        leader.fixture.time += DAY_MS;
        leader.fixture.apply(CommandBody::Tick);
        for mode in [MergeMode::Background, MergeMode::Now] {
            let assigned = leader.ask(JobId::MERGE, mode, 0);
            assert!(offsets(Some(&assigned)).iter().all(|(topic, _)| *topic == 1), "{assigned:?}");
        }
    }
}

#[test]
fn nothing_moves_that_is_too_small_expires_too_soon_or_lacks_the_feature_level() {
    for (level, length, days) in [(15, 100_000, 2), (15, 200_000, 10), (14, 200_000, 2)] {
        let mut leader = leader(level);
        write(&mut leader, length);
        assert_eq!(after(&mut leader, days * DAY_MS), None, "{level} {length} {days}");
    }
}

#[test]
fn due_records_wait_for_younger_ones_unless_they_fill_an_object() {
    for (length, waits) in [(200_000, true), (40 << 20, false)] {
        let mut leader = leader(15);
        write(&mut leader, length);
        after(&mut leader, 20 * HOUR_MS);
        write(&mut leader, 200_000);
        assert_eq!(after(&mut leader, 4 * HOUR_MS).is_none(), waits);
        assert_eq!(offsets(after(&mut leader, 12 * HOUR_MS).as_ref()), [(5, 0)]);
    }
}

#[test]
fn a_failed_transition_is_repeated_after_a_pause() {
    let mut leader = leader(15);
    write(&mut leader, 200_000);
    assert!(after(&mut leader, 2 * DAY_MS).is_some());
    assert_eq!(after(&mut leader, 60_000), None);
    assert!(after(&mut leader, 300_000).is_some());
}

#[test]
fn a_purge_returns_the_rest_of_a_trimmed_object_to_the_standard_class() {
    let mut leader = leader(15);
    write(&mut leader, 200_000);
    write(&mut leader, 200_000);
    let moved = after(&mut leader, DAY_MS).unwrap();
    leader.commit(&moved);
    let trim = PartitionTrim { partition: partition(5, 0), log_start: Offset(10) };
    leader.fixture.apply(CommandBody::TrimPartitions(vec![trim]));
    let until = leader.fixture.state.time();
    let mut levels = Vec::new();
    for _ in 0..2 {
        let purge = leader.ask(JobId::MERGE, MergeMode::Purge(until), 0);
        levels.push((purge.plan.level, offsets(Some(&purge))));
        leader.commit(&purge);
    }
    assert!(levels.contains(&(4, vec![(5, 10)])), "{levels:?}");
}

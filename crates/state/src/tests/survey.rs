//! The queries of monitoring.

use ottla_format::command::CommitBatch;
use ottla_model::{TimestampMs, TopicId};

use super::fixture::*;
use super::groups::commit;

/// Topic 7 with ten records from each of the seconds 1 and 2, in two objects.
fn with_records() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.create_topic(7, "surveyed", 2).unwrap();
    for max_timestamp in [1_000, 2_000].map(TimestampMs) {
        fixture.commit(vec![CommitBatch { max_timestamp, ..batch(partition(7, 0), 10, None) }]);
    }
    fixture
}

#[test]
fn lag_has_the_time_of_the_first_unread_extent() {
    let mut fixture = with_records();
    for (offset, expected) in [
        (9, Some((11, Some(1_000)))),
        (10, Some((10, Some(2_000)))),
        (20, Some((0, None))),
        (i64::MAX, Some((0, None))),
        (-1, None),
    ] {
        commit(&mut fixture, "g", &[(partition(7, 0), offset)]);
        let group = fixture.state.survey_groups(&"".into(), 1).remove(0);
        assert_eq!(group.offsets.first().map(|one| (one.lag(), one.unread_since_ms)), expected);
    }
}

#[test]
fn a_page_has_whole_topics() {
    let mut fixture = with_records();
    fixture.create_topic(8, "next", 3).unwrap();
    let sizes = |max| -> Vec<usize> {
        fixture
            .state
            .survey_topics(TopicId(7), max)
            .iter()
            .map(|one| one.partitions.len())
            .collect()
    };
    assert_eq!([1, 2, 3].map(sizes), [vec![2], vec![2], vec![2, 3]]);
}

#[test]
fn totals_follow_objects_until_they_are_forgotten() {
    let mut fixture = with_records();
    fixture.trim(partition(7, 0), 10).unwrap();
    let totals = fixture.state.survey_objects();
    assert_eq!(
        (totals.levels[0].objects, totals.levels[0].live_bytes, totals.condemned.objects),
        (1, 100, 1)
    );
    fixture.reload();
    assert_eq!(fixture.state.survey_objects(), totals);
    fixture.apply(forget([fixture.state.known_objects(None, 1)[0].id.0]));
    assert_eq!(fixture.state.survey_objects().condemned, Default::default());
}

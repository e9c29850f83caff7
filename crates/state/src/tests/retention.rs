//! Which records retention finds expired.

use std::collections::BTreeMap;

use ottla_format::command::*;
use ottla_model::*;

use super::fixture::*;
use crate::retention::GraceOver;
use crate::semantics::PRODUCER_EXPIRY_MS;

const DAY: i64 = PRODUCER_EXPIRY_MS;

/// Topic 5 has one partition and these configs.
pub(super) fn with_topic(configs: &[(&str, &str)]) -> Fixture {
    let mut fixture = Fixture::new();
    let configs = configs.iter().map(|(name, value)| (name.to_string(), value.to_string()));
    let configs: BTreeMap<String, String> = configs.collect();
    let create = CreateTopic { configs, ..create_topic(5, "expiring", 1) };
    fixture.apply(CommandBody::CreateTopic(create));
    fixture
}

/// Commits ten records of 100 bytes with this largest timestamp.
pub(super) fn commit_at(fixture: &mut Fixture, time: i64) {
    let batch =
        CommitBatch { max_timestamp: TimestampMs(time), ..batch(partition(5, 0), 10, None) };
    fixture.commit(vec![batch]);
}

/// The log start that topic 5 should have; `None` when nothing is expired.
fn expired(fixture: &Fixture) -> Option<i64> {
    let found = fixture.state.expired_records(None, usize::MAX);
    assert_eq!(found.next, None);
    found.trims.first().map(|trim| trim.log_start.0)
}

#[test]
fn records_expire_by_their_timestamps_from_the_oldest_on() {
    let mut fixture = with_topic(&[("retention.ms", "1000")]);
    fixture.time = 50 * DAY;
    for ago in [1_002, 1_001, 500, 5_000, 0] {
        commit_at(&mut fixture, 50 * DAY - ago);
    }
    assert_eq!(expired(&fixture), Some(20), "the fourth is behind a younger one");
    fixture.trim(partition(5, 0), 20).unwrap();
    assert_eq!(expired(&fixture), None);
    fixture.time += 600;
    fixture.apply(CommandBody::Tick);
    assert_eq!(expired(&fixture), Some(40));
    fixture.time += DAY;
    fixture.apply(CommandBody::Tick);
    assert_eq!(expired(&fixture), Some(50), "the whole partition");
}

#[test]
fn bytes_above_the_limit_expire_and_the_limit_itself_remains() {
    for (limit, kept_from) in [("0", Some(50)), ("250", Some(20)), ("300", Some(20)), ("500", None)]
    {
        let mut fixture = with_topic(&[("retention.bytes", limit), ("retention.ms", "-1")]);
        (0..5).for_each(|_| commit_at(&mut fixture, 0));
        assert_eq!(expired(&fixture), kept_from, "{limit}");
    }
}

#[test]
fn strange_timestamps_and_limits_expire_nothing_that_is_young() {
    let now = 50 * DAY;
    let cases = [
        ("-1", i64::MIN, None, "kept for ever"),
        ("9223372036854775807", 0, None, "longer than time itself"),
        ("1000", i64::MAX, None, "from the far future"),
        ("1000", 1, Some(10), "from the far past"),
        ("1000", TimestampMs::NONE.0, None, "without a timestamp"),
    ];
    for (limit, time, expected, why) in cases {
        let mut fixture = with_topic(&[("retention.ms", limit)]);
        fixture.time = now;
        commit_at(&mut fixture, time);
        assert_eq!(expired(&fixture), expected, "{why}");
    }
    let mut fixture = with_topic(&[("retention.ms", "1000")]);
    fixture.time = now;
    for time in [TimestampMs::NONE.0, 1, TimestampMs::NONE.0, now] {
        commit_at(&mut fixture, time);
    }
    assert_eq!(expired(&fixture), Some(20), "with the later record that is too old");
}

#[test]
fn a_topic_that_is_only_compacted_keeps_its_records() {
    for (policy, expected) in [("compact", None), ("", None), ("compact,delete", Some(10))] {
        let mut fixture = with_topic(&[("retention.ms", "1"), ("cleanup.policy", policy)]);
        fixture.time = DAY;
        commit_at(&mut fixture, 0);
        assert_eq!(expired(&fixture), expected, "{policy:?}");
    }
}

#[test]
fn changed_configs_count_at_once() {
    let mut fixture = with_topic(&[]);
    fixture.time = DAY;
    commit_at(&mut fixture, 0);
    assert_eq!(expired(&fixture), None);
    let changes = [("retention.ms".to_owned(), Some("5".to_owned()))].into();
    let change = ChangeTopicConfigs { topic: TopicId(5), changes, expected: Default::default() };
    fixture.apply(CommandBody::ChangeTopicConfigs(change));
    assert_eq!(expired(&fixture), Some(10));
    let changes = [("retention.ms".to_owned(), None)].into();
    let change = ChangeTopicConfigs { topic: TopicId(5), changes, expected: Default::default() };
    fixture.apply(CommandBody::ChangeTopicConfigs(change));
    assert_eq!(expired(&fixture), None);
}

/// `kafka-configs --entity-type brokers --entity-default --alter --add-config log.retention.ms=5`
#[test]
fn topics_without_a_config_of_their_own_follow_the_default_of_all_brokers() {
    let set = |fixture: &mut Fixture, value: Option<&str>| {
        let changes = [("log.retention.ms".to_owned(), value.map(str::to_owned))].into();
        let entity = [(EntityKind::Broker, None)].into();
        fixture.apply(CommandBody::ChangeEntityConfigs(ChangeEntityConfigs::new(entity, changes)));
    };
    for (own, expected) in [(vec![], Some(10)), (vec![("retention.ms", "60000")], None)] {
        let mut fixture = with_topic(&own);
        fixture.time = DAY;
        commit_at(&mut fixture, DAY - 1_000);
        assert_eq!(expired(&fixture), None);
        set(&mut fixture, Some("5"));
        assert_eq!(expired(&fixture), expected, "{own:?}");
        set(&mut fixture, None);
        assert_eq!(expired(&fixture), None);
    }
}

#[test]
fn records_are_held_for_groups_but_not_for_ever() {
    let mut fixture = with_topic(&[
        ("retention.ms", "1000"),
        ("ottla.retention.hold.groups", "billing, audit"),
        ("ottla.retention.hold.max.ms", "5000"),
    ]);
    fixture.time = DAY;
    for ago in [5_500, 4_000, 3_000, 2_000] {
        commit_at(&mut fixture, DAY - ago);
    }
    let consumed = |fixture: &mut Fixture, group: &str, offset: i64| {
        let offset =
            CommittedOffset { offset: Offset(offset), leader_epoch: -1, metadata: "".into() };
        fixture.apply(CommandBody::CommitOffsets(CommitOffsets {
            author: fixture.author,
            group: GroupId::from(group),
            offsets: vec![(partition(5, 0), offset)],
            fence: None,
        }));
    };
    consumed(&mut fixture, "billing", 40);
    assert_eq!(expired(&fixture), None, "the other group has consumed nothing");
    consumed(&mut fixture, "audit", 25);
    assert_eq!(expired(&fixture), Some(25));
    fixture.time += 3_100;
    fixture.apply(CommandBody::Tick);
    assert_eq!(expired(&fixture), Some(30), "older than the longest hold");
}

/// Otherwise a partition with very many of them would end each look.
#[test]
fn held_records_take_nothing_of_what_a_look_can_trim() {
    let mut fixture =
        with_topic(&[("retention.ms", "1000"), ("ottla.retention.hold.groups", "billing")]);
    fixture.time = DAY;
    (0..20).for_each(|_| commit_at(&mut fixture, DAY - 2_000));
    let topic = fixture.state.topics.get(TopicId(5)).unwrap();
    let (id, held) = (partition(5, 0), topic.partitions().next().unwrap().1);
    let retention = (topic.info().settings.retention.unwrap(), GraceOver::ALL);
    let holders = fixture.state.holds_of(topic, &Default::default());
    let found =
        fixture.state.retained_from((id, held), retention, &holders, &Default::default(), 100);
    assert_eq!(found, (Offset(0), 0));
    let nobody = Default::default();
    let found =
        fixture.state.retained_from((id, held), retention, &nobody, &Default::default(), 100);
    assert_eq!(found, (Offset(200), 20));
}

#[test]
fn a_look_at_some_partitions_continues_where_it_ended() {
    let mut fixture = Fixture::new();
    let configs: BTreeMap<String, String> = [("retention.ms".to_owned(), "1".to_owned())].into();
    for id in [7, 8] {
        let create = create_topic(id, &format!("t{id}"), 5);
        let create = CreateTopic { configs: configs.clone(), ..create };
        fixture.apply(CommandBody::CreateTopic(create));
    }
    fixture.time = DAY;
    let batches = [7, 8].into_iter().flat_map(|id| (0..5).map(move |at| partition(id, at)));
    fixture.commit(batches.clone().map(|id| batch(id, 1, None)).collect());
    let (mut from, mut trimmed, mut looks) = (None, Vec::new(), 0);
    loop {
        let found = fixture.state.expired_records(from, 3);
        assert!(found.trims.len() <= 3);
        trimmed.extend(found.trims.iter().map(|trim| trim.partition));
        looks += 1;
        from = found.next;
        if from.is_none() {
            break;
        }
    }
    assert!(trimmed.iter().copied().eq(batches), "{trimmed:?}");
    assert!(looks >= 4);
}

/// Merged objects have higher numbers than newer records.
#[test]
fn partitions_begin_behind_their_first_lost_records_and_no_others() {
    let mut fixture = Fixture::new();
    fixture.create_topic(5, "lossy", 4).unwrap();
    let objects: [&[i32]; 4] = [&[0, 1, 3], &[0, 2], &[1, 2], &[0, 1, 2]];
    for partitions in objects {
        let batches = partitions.iter().map(|index| batch(partition(5, *index), 10, None));
        fixture.commit(batches.collect());
    }
    let trims = |fixture: &Fixture, lost: &[u64]| -> Vec<(i32, i64)> {
        let lost: Vec<ObjectId> = lost.iter().copied().map(ObjectId).collect();
        let trims = fixture.state.trims_behind_lost(&lost);
        trims.iter().map(|trim| (trim.partition.index.0, trim.log_start.0)).collect()
    };
    assert_eq!(trims(&fixture, &[]), []);
    assert_eq!(trims(&fixture, &[3, 9]), [], "the last records of three partitions");
    assert_eq!(trims(&fixture, &[3, 0]), [(0, 10), (1, 10), (3, 10)]);
    fixture.trim(partition(5, 0), 5).unwrap();
    assert_eq!(trims(&fixture, &[1, 0, 3]), [(0, 30), (1, 10), (2, 10), (3, 10)]);
    fixture.trim(partition(5, 3), 10).unwrap();
    assert_eq!(trims(&fixture, &[0]), [(0, 10), (1, 10)]);
}

#[test]
fn a_share_group_holds_records_from_its_first_unfinished_one() {
    let mut fixture =
        with_topic(&[("retention.ms", "1000"), ("ottla.retention.hold.groups", "workers")]);
    fixture.time = DAY;
    (0..4).for_each(|_| commit_at(&mut fixture, DAY - 2_000));
    let (id, all) = (partition(5, 0), Offset(0)..Offset(40));
    let offers = vec![(id, RecordOffer::new(all.clone(), [all], false))];
    let accept = |first, end| RecordExchange {
        acknowledgements: vec![(id, vec![(Offset(first)..Offset(end), AcknowledgeType::Accept)])],
        ..Default::default()
    };
    let steps = [
        (ShareOperation::Reset(vec![(id, Some(Offset(0)))]), None),
        (
            ShareOperation::Exchange(RecordExchange {
                offers,
                records_max: 40,
                ..Default::default()
            }),
            None,
        ),
        (ShareOperation::Exchange(accept(1, 30)), None),
        (ShareOperation::Exchange(accept(0, 1)), Some(30)),
    ];
    for (sequence, (operation, log_start)) in (1..).zip(steps) {
        let (author, operations) = (fixture.author, vec![("workers".into(), operation)]);
        fixture.apply(CommandBody::ChangeDeliveries(ChangeDeliveries {
            author,
            sequence,
            follows: 0,
            operations,
        }));
        assert_eq!(expired(&fixture), log_start, "step {sequence}");
    }
}

//! The observer's rules, on surveys that the tests make up.

use ottla_control_api::{PartitionBounds, SurveyedGroup, SurveyedOffset, SurveyedTopic};
use ottla_model::{Offset, PartitionId, PartitionIndex, TopicId, TopicName};
use ottla_telemetry::metrics::SampledValue;

use super::groups::GroupBasis;
use super::*;
use crate::activity::{ConnectedClient, LatencyCounts, MemberChanges};
use crate::client_failure::ClientFailure;

pub(super) fn options() -> ObserverOptions {
    let [interval, stall_time, transaction_time] = [10, 40, 40].map(Duration::from_secs);
    let ignored_groups = vec!["console-*".to_owned()];
    ObserverOptions {
        interval,
        stall_time,
        transaction_time,
        ignored_groups,
        topics_max: 2_000,
        groups_max: 5_000,
        partitions_max: 5_000,
    }
}

fn bounds(end: i64) -> PartitionBounds {
    PartitionBounds { log_start: Offset(0), high_watermark: Offset(end), last_stable: Offset(end) }
}

fn topic(id: u128, partitions: usize, bytes: u64) -> SurveyedTopic {
    let name = TopicName::new(&format!("t{id}")).unwrap();
    SurveyedTopic { id: TopicId(id), name, partitions: vec![(bounds(10), bytes); partitions] }
}

fn offset((topic, index): (u128, i32), committed: i64, end: i64) -> SurveyedOffset {
    let partition = PartitionId { topic: TopicId(topic), index: PartitionIndex(index) };
    SurveyedOffset {
        partition,
        committed: Offset(committed),
        bounds: bounds(end),
        unread_since_ms: None,
    }
}

fn group(id: &str, members: u32, committed: i64, end: i64) -> SurveyedGroup {
    SurveyedGroup {
        id: id.into(),
        members,
        idle_ms: 0,
        offsets: vec![offset((1, 0), committed, end)],
    }
}

/// Observes a group every ten seconds for five minutes. Returns the seconds with a finding, and the last observation.
fn watch(at: impl Fn(i64) -> SurveyedGroup) -> (Vec<i64>, Observation) {
    let (mut seen, mut stalled, began, options) =
        (Observation::default(), Vec::new(), Instant::now(), options());
    seen.topics.insert(topic(1, 1, 0));
    for second in (0..=300).step_by(10) {
        let (previous, now) =
            (std::mem::take(&mut seen.groups), began + Duration::from_secs(second as u64));
        let basis = GroupBasis {
            topics: &seen.topics,
            mirrors: &seen.added.mirrors,
            features: &seen.added.features,
            previous: &previous,
            options: &options,
            time_ms: second * 1_000,
            now,
        };
        seen.groups.insert(at(second), None, &basis);
        seen.findings = checks::all(&seen, &options);
        stalled.extend(seen.findings.first().map(|_| second));
    }
    (stalled, seen)
}

#[test]
fn a_group_is_stalled_when_records_wait_for_longer_than_its_habit() {
    let first = |at: &dyn Fn(i64) -> SurveyedGroup| watch(at).0.first().copied();
    assert_eq!(first(&|s| group("hangs", 1, s.min(100), s + 5)), Some(140));
    assert_eq!(first(&|s| group("crashed", 0, 0, s)), Some(50));
    assert_eq!(first(&|_| group("before-a-backlog", 1, 0, 500)), Some(40));
    assert_eq!(first(&|s| group("far-behind", 1, s, 100 * s)), None);
    assert_eq!(first(&|s| group("before-a-marker", 1, s.min(100), s.min(100) + 1)), None);
    assert_eq!(first(&|_| group("finished", 0, 0, 500)), None);
    assert_eq!(first(&|s| SurveyedGroup { idle_ms: 1 << 30, ..group("retired", 0, 0, s) }), None);
    assert_eq!(first(&|s| group("console-7", 1, 0, s)), None);
    assert_eq!(first(&|s| group("connect-sink", 1, s / 60 * 60, s)), None);
    assert_eq!(watch(|s| group("seldom", 1, s / 70 * 70, s)).0, [50, 60], "only its first wait");
}

#[test]
fn a_partition_that_a_group_never_reads_is_reported_once_it_gets_records() {
    let messages = |unread_end: fn(i64) -> i64| {
        let mut seen = Observation::default();
        let began = Instant::now();
        for second in (0..=60).step_by(10) {
            let partitions = vec![(bounds(second), 0), (bounds(unread_end(second)), 0)];
            seen.topics.insert(SurveyedTopic { partitions, ..topic(1, 0, 0) });
            let previous = std::mem::take(&mut seen.groups);
            let basis = GroupBasis {
                topics: &seen.topics,
                mirrors: &seen.added.mirrors,
                features: &seen.added.features,
                previous: &previous,
                options: &options(),
                time_ms: second * 1_000,
                now: began + Duration::from_secs(second as u64),
            };
            seen.groups.insert(group("g", 0, second, second), None, &basis);
        }
        checks::all(&seen, &options()).into_iter().map(|one| one.message).collect::<Vec<_>>()
    };
    assert_eq!(messages(|second| second), ["group g has never committed in a partition"]);
    assert_eq!(messages(|_| 500), [""; 0]);
}

#[test]
fn a_group_whose_offsets_a_link_copies_is_judged_only_with_members_here() {
    let ids = |members: u32| {
        let mut seen = Observation::default();
        seen.added.mirrors.insert(TopicId(1));
        let began = Instant::now();
        for second in (0..=60).step_by(10) {
            let partitions = vec![(bounds(second), 0); 2];
            seen.topics.insert(SurveyedTopic { partitions, ..topic(1, 0, 0) });
            let previous = std::mem::take(&mut seen.groups);
            let basis = GroupBasis {
                topics: &seen.topics,
                mirrors: &seen.added.mirrors,
                features: &seen.added.features,
                previous: &previous,
                options: &options(),
                time_ms: second * 1_000,
                now: began + Duration::from_secs(second as u64),
            };
            let mut overtaken = group("g", members, 0, second);
            overtaken.offsets[0].bounds.log_start = Offset(second / 2);
            seen.groups.insert(overtaken, None, &basis);
        }
        checks::all(&seen, &options()).into_iter().map(|one| one.id).collect::<Vec<_>>()
    };
    assert_eq!(ids(0), [""; 0]);
    assert_eq!(ids(1), ["group_loses_records", "group_stalled"]);
}

#[test]
fn a_group_behind_an_open_transaction_is_not_stalled() {
    let (stalled, seen) = watch(|second| {
        let mut group = group("g", 1, 0, second);
        group.offsets[0].bounds.last_stable = Offset(0);
        group
    });
    assert_eq!((stalled.len(), seen.groups.by_id["g"].figures.topics[0].lag), (0, 300));
}

#[test]
fn a_group_whose_records_expire_unread_is_reported() {
    let ids = |log_start: fn(i64) -> i64| {
        let (_, seen) = watch(|second| {
            let mut group = group("g", 1, second, second + 1_000);
            group.offsets[0].bounds.log_start = Offset(log_start(second));
            group
        });
        seen.findings.into_iter().map(|finding| finding.id).collect::<Vec<_>>()
    };
    assert_eq!(ids(|second| if second < 100 { 0 } else { 150 }), ["group_loses_records"]);
    assert!(ids(|second| second + 1).is_empty(), "a marker");
}

#[test]
fn a_group_that_commits_is_reported_only_while_its_lag_grows() {
    let ids = |committed: fn(i64) -> i64| {
        let (_, seen) = watch(|second| {
            let mut group = group("g", 1, committed(second), 100 * second);
            group.offsets[0].unread_since_ms = Some(committed(second) * 10);
            group
        });
        seen.findings.into_iter().map(|finding| finding.id).collect::<Vec<_>>()
    };
    assert_eq!(ids(|second| 50 * second), ["group_falling_behind"]);
    assert!(ids(|second| (100 * second - 9_000).max(second)).is_empty(), "a constant lag");
    assert!(ids(|second| second / 30 * 3_000).is_empty(), "seldom commits");
}

#[test]
fn a_streams_group_that_is_not_ready_has_one_finding_with_the_reason() {
    let (_, mut seen) = watch(|_| group("g", 2, 0, 500));
    assert_eq!(seen.findings[0].id, "group_stalled");
    let failure = |client_id: &str| ClientFailure {
        client_id: client_id.to_owned(),
        error: "StreamsGroupNotReady".to_owned(),
        resource: "g".to_owned(),
        detail: "words is missing".to_owned(),
        seconds: 20,
        ..ClientFailure::default()
    };
    let failures = ["one", "other"].map(|client_id| failure(client_id).explained()).into();
    seen.activities.insert(1, NodeActivity { failures, ..NodeActivity::default() });
    let [finding] = &checks::all(&seen, &options())[..] else { panic!("not one finding") };
    assert_eq!(finding.id, "streams_group_not_ready");
    assert_eq!(finding.evidence, ["for 20 s: words is missing"]);
    assert_eq!(finding.command, "ottla group describe g");
}

#[test]
fn only_repeated_changes_of_members_are_unusual() {
    let is_unusual = |[rebalances, joined, left, evicted]: [usize; 4], calm_seconds| {
        let group = String::new();
        MemberChanges { group, rebalances, joined, left, evicted, seconds: 90, calm_seconds }
            .are_unusual()
    };
    assert!(is_unusual([12, 7, 6, 0], 5));
    assert!(is_unusual([5, 4, 0, 3], 5));
    assert!(!is_unusual([12, 7, 6, 0], 60), "it has stopped");
    assert!(!is_unusual([20, 20, 0, 0], 5), "a start");
    assert!(!is_unusual([2, 10, 0, 5], 5), "one machine has failed");
}

#[test]
fn a_partition_is_hot_once_it_has_had_most_records_for_long() {
    let seconds_found = |ends: fn(i64) -> [i64; 3]| {
        let mut previous = Observation::default();
        let mut found = Vec::new();
        for second in (10..=70).step_by(10) {
            let mut seen = Observation { time_ms: second * 1_000, ..Observation::default() };
            let partitions = ends(second).map(|end| (bounds(end), 0)).into();
            seen.topics.insert(SurveyedTopic { partitions, ..topic(1, 3, 0) });
            seen.topics.hot_partitions = skew::hot_partitions(&seen, &previous);
            found.extend(checks::all(&seen, &options()).first().map(|_| second));
            previous = seen;
        }
        found
    };
    assert_eq!(seconds_found(|second| [second, 100 * second, second]), [50, 60, 70]);
    assert!(seconds_found(|second| [100 * second; 3]).is_empty());
    assert!(seconds_found(|second| [0, second, 0]).is_empty(), "a low rate");
}

#[test]
fn merges_do_not_lower_the_lag_of_a_group_that_stands_still() {
    let (_, seen) = watch(|second| {
        let mut group = group("g", 1, 0, 500);
        group.offsets[0].unread_since_ms = Some(second * 900);
        group
    });
    assert_eq!(seen.groups.past("g").history.back().unwrap().lag_seconds, 300);
}

#[test]
fn a_name_is_one_word_of_a_command() {
    let (_, seen) = watch(|_| group("--a'; $(b)", 1, 0, 500));
    assert_eq!(seen.findings[0].command, r"ottla group lag -- '--a'\''; $(b)'");
}

/// The number of all series, and the sums of some metrics.
fn sums<const N: usize>(seen: &Observation, names: [&str; N]) -> (usize, [f64; N]) {
    let all = series::named(seen, &options()).sample();
    let sum = |name| {
        let series = all.iter().filter(|one| one.name == name).flat_map(|one| &one.series);
        series.fold(0.0, |sum, one| match one.value {
            SampledValue::Counter(value) | SampledValue::Gauge(value) => sum + value,
            SampledValue::Histogram { .. } => sum,
        })
    };
    (all.iter().map(|one| one.series.len()).sum(), names.map(sum))
}

#[test]
fn series_of_100_000_partitions_are_bounded_and_their_sums_are_right() {
    let (mut seen, options, previous) = (Observation::default(), options(), Observation::default());
    (1..=5_000).for_each(|id| seen.topics.insert(topic(id, 20, 7)));
    seen.topics.add_traffic(&previous.topics, &BTreeMap::new(), options.topics_max);
    let basis = GroupBasis {
        topics: &seen.topics,
        mirrors: &seen.added.mirrors,
        features: &seen.added.features,
        previous: &previous.groups,
        options: &options,
        time_ms: 0,
        now: Instant::now(),
    };
    for id in 1..=5_000 {
        let offsets = (0..20).map(|index| offset((id, index), 7, 10)).collect();
        seen.groups.insert(
            SurveyedGroup { offsets, ..group(&id.to_string(), 1, 0, 0) },
            None,
            &basis,
        );
    }
    let (count, sums) = sums(
        &seen,
        ["kafka_topic_partitions", "ottla_topic_size_bytes", "kafka_consumergroup_lag"],
    );
    assert_eq!(sums, [100_000.0, 700_000.0, 300_000.0]);
    assert!(
        count <= 9 * options.topics_max + 7 * options.groups_max + 5 * options.partitions_max,
        "{count}"
    );
}

#[test]
fn the_counter_of_other_topics_survives_a_change_of_the_largest_one() {
    let activity = NodeActivity {
        seconds: 2.0,
        topics: vec![(1, [100; 3]), (2, [10; 3])],
        ..Default::default()
    };
    let (activities, mut previous) = (BTreeMap::from([(1, activity)]), ObservedTopics::default());
    for (second_size, other) in [(1, 10), (150, 20), (300, 120)] {
        let mut topics = ObservedTopics::default();
        [topic(1, 1, 100), topic(2, 1, second_size)].into_iter().for_each(|one| topics.insert(one));
        topics.add_traffic(&previous, &activities, 1);
        assert_eq!((topics.other_totals[0], topics.rates[0]), (other, 55.0));
        previous = topics;
    }
}

/// The findings about brokers 1 and 2 in the zones a and b, after a change of the first and of its one client.
fn found(
    values: &[(&str, f64)],
    change: fn(&mut NodeActivity, &mut SurveyedObjects),
) -> Vec<String> {
    let broker = |(node, zone): (i32, &str)| BrokerReport {
        node,
        zone: zone.to_owned(),
        endpoints: Vec::new(),
        address: String::new(),
        version: String::new(),
        state: String::new(),
    };
    let client = ConnectedClient {
        broker: 1,
        zone: "a".to_owned(),
        batches_per_second: 100.0,
        produced_bytes_per_second: 1_048_576.0,
        ..Default::default()
    };
    let mut activity = NodeActivity {
        seconds: 10.0,
        values: values.iter().map(|(key, value)| ((*key).to_owned(), *value)).collect(),
        clients: vec![client],
        inline_budget: 2 << 20,
        merge_delay: 70,
        sweep_delay: 620,
        ..Default::default()
    };
    let mut objects = SurveyedObjects {
        levels: vec![Default::default()],
        unmerged_ms: 350_000,
        condemned_ms: 700_000,
        ..Default::default()
    };
    change(&mut activity, &mut objects);
    activity.clients.retain(|client| is_notable(client, "a", 2 << 20));
    let (brokers, activities) = ([(1, "a"), (2, "b")].map(broker).into(), [(1, activity)].into());
    let inline_crossings = crate::prices::zone_crossings(3, ["a", "b", "c"].into_iter());
    let seen = Observation { brokers, activities, objects, inline_crossings, ..Default::default() };
    let text = |one: Finding| {
        one.dollars_per_month.map_or(one.id.clone(), |cost| format!("{} ${cost:.0}", one.id))
    };
    checks::all(&seen, &options()).into_iter().map(text).collect()
}

#[test]
fn each_check_finds_its_case_and_no_other() {
    let none: [&str; 0] = [];
    let usual = [
        ("store.put", 50.0),
        ("store_retries", 1.0),
        ("canary_failures", 1.0),
        ("client_bytes.same", 1e9),
        ("client_bytes.cross", 1e6),
    ];
    assert_eq!(found(&usual, |_, _| {}), none);
    for (key, value, id) in [
        ("state_usage", 0.8, "metadata_memory"),
        ("inline_backlog", 60.0, "moves_behind"),
        ("journal_failing", 1.0, "journal_failing"),
        ("staged_loss", 1.0, "staged_records_lost"),
        ("canary_failures", 2.0, "canary_failing"),
        ("store_retries", 5.0, "store_errors"),
        ("skipped_objects", 1.0, "objects_unreadable"),
        ("client_bytes.cross", 1_048_576.0, "cross_zone_traffic $51"),
        ("client_bytes.unknown", 1_048_576.0, "cross_zone_traffic $25"),
    ] {
        assert_eq!(found(&[(key, value)], |_, _| {}), [id]);
    }
    assert_eq!(
        found(&[], |node, _| node.clients[0].zone = "c".to_owned()),
        ["zone_without_broker $51"]
    );
    assert_eq!(found(&[], |node, _| node.clients[0].batches_per_second = 5e3), ["tiny_batches"]);
    assert_eq!(
        found(&[], |node, _| node.clients[0].defect = Some("a; b".to_owned())),
        ["client_defect"]
    );
    assert_eq!(found(&[], |node, _| node.inline_demand = 1e8), none, "a bulk producer");
    assert_eq!(
        found(&[("route.inline", 1e6)], |node, _| node.inline_demand = 3e6),
        ["inline_budget_exhausted $129"]
    );
    assert_eq!(found(&[], |node, _| write_inline(node, 1e7)), ["costly_producers $1158"]);
    assert_eq!(
        found(&[("route.inline", 1e7), ("staged", 1e7)], |node, _| write_inline(node, 1e7)),
        ["costly_producers $353"]
    );
    assert_eq!(found(&[], |node, _| write_inline(node, 5e5)), none, "its PUTs would cost as much");
    assert_eq!(
        found(&[], |node, _| node.latencies =
            [("fsync".to_owned(), LatencyCounts(vec![(250_000, 500_000, 20)]))].into()),
        ["disk_slow"]
    );
    assert_eq!(found(&[], |_, objects| objects.unmerged_ms = 461_000), ["merges_behind"]);
    assert_eq!(
        found(&[], |_, objects| (objects.condemned_ms, objects.condemned.bytes) =
            (1 << 23, 1 << 40)),
        ["deletions_behind $24"]
    );
}

fn write_inline(node: &mut NodeActivity, bytes_per_second: f64) {
    let object_settings = "linger.ms=100".to_owned();
    node.clients[0].inline =
        Some(crate::activity::InlineWrites { bytes_per_second, object_settings });
}

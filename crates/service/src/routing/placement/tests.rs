//! Leaders and replica lists for given brokers.

use std::collections::BTreeSet;

use ottla_control_api::topic_configs::REPLICAS;
use ottla_model::{BrokerProfile, Endpoint, HostPort, TopicName};
use ottla_test_kit::values::{LISTENER, broker};

use super::assignment::{ANY_BROKER, ChosenReplicas};
use super::*;
use crate::limits::{AWAY_BROKERS_LISTED_MAX, PADDED_REPLICAS_MAX};

fn placement(brokers: &[BrokerInfo]) -> Placement {
    with_absent(brokers, &[])
}

fn with_absent(registered: &[BrokerInfo], absent: &[BrokerInfo]) -> Placement {
    Placement::new(registered.into(), absent.into(), LISTENER, &broker(99, ""))
}

fn ids(brokers: impl IntoIterator<Item = BrokerId>) -> Vec<i32> {
    brokers.into_iter().map(|id| id.0).collect()
}

fn topic(partitions: i32, replication_factor: i16) -> TopicInfo {
    let name = TopicName::new("t").unwrap();
    TopicInfo::new(TopicId(7), name, partitions, replication_factor, BTreeMap::new())
}

fn six() -> Vec<BrokerInfo> {
    (0..6).map(|id| broker(id, ["a", "b", "c"][id as usize % 3])).collect()
}

/// The replicas of each of 50 partitions.
fn seen_in(zone: &str, replication_factor: i16) -> Vec<Vec<BrokerId>> {
    let ranked = placement(&six()).topic(&topic(50, replication_factor));
    (0..50).map(|index| ranked.replicas(index, zone).collect()).collect()
}

#[test]
fn the_leader_is_in_the_clients_zone_and_the_others_zones_follow() {
    for chosen in seen_in("b", 3) {
        let zone = |id: &BrokerId| id.0 % 3;
        assert_eq!(zone(&chosen[0]), 1);
        let zones: BTreeSet<i32> = chosen.iter().map(zone).collect();
        assert_eq!((chosen.len(), zones.len()), (3, 3));
    }
    assert!(seen_in("c", 1).iter().all(|chosen| chosen.len() == 1 && chosen[0].0 % 3 == 2));
    assert!(seen_in("x", 1).iter().all(|chosen| chosen.len() == 1));
    for chosen in seen_in("a", 9) {
        assert_eq!((chosen.len(), BTreeSet::from_iter(&chosen).len()), (9, 9));
        assert!(chosen[..6].iter().all(|id| id.0 < 6), "brokers before placeholders");
    }
}

#[test]
fn clients_of_all_zones_see_the_same_replicas() {
    for (a, b) in seen_in("a", 3).into_iter().zip(seen_in("b", 3)) {
        assert_eq!(BTreeSet::from_iter(a), BTreeSet::from_iter(b));
    }
}

#[test]
fn an_assigned_partition_is_where_the_operator_wants_it_while_a_broker_of_it_lives() {
    let configs = [(REPLICAS.to_owned(), "0:4:2,1:77,2:77:5,x,3".to_owned())];
    let topic =
        TopicInfo::new(TopicId(7), TopicName::new("t").unwrap(), 4, 2, BTreeMap::from(configs));
    let ranked = placement(&six()).topic(&topic);
    let seen = |index, zone| ranked.replicas(index, zone).map(|id| id.0).collect::<Vec<_>>();
    // Brokers 0 to 5 are in the zones a, b, c, a, b, c.
    assert_eq!((seen(0, "a"), seen(0, "c")), (vec![4, 2], vec![4, 2]));
    assert_eq!((seen(1, "a"), seen(2, "a")), (vec![77], vec![77, 5]));
    let state = ranked.state(2, "a");
    assert_eq!((state.leader.0, ids(state.in_sync), ids(state.offline)), (5, vec![5], vec![77]));
    assert_eq!((seen(3, "a").len(), seen(3, "a")[0] % 3), (2, 0), "not assigned");
    assert_eq!(ranked.leader(0, "c"), Some(BrokerId(2)), "in the client's zone");
    assert_eq!(ranked.leader(0, "a"), Some(BrokerId(4)));
    assert_eq!(ranked.leader(1, "b").unwrap().0 % 3, 1, "77 is gone");
}

#[test]
fn a_broker_that_goes_moves_only_its_own_partitions() {
    let all: Vec<_> = (0..5).map(|id| broker(id, "")).collect();
    let leaders = |brokers: &[BrokerInfo]| {
        let ranked = placement(brokers).topic(&topic(1_000, 1));
        let leaders = (0..1_000).map(|index| ranked.replicas(index, "").next().unwrap());
        leaders.collect::<Vec<_>>()
    };
    let moves = leaders(&all).into_iter().zip(leaders(&all[..4]));
    let moved = moves.filter(|(before, after)| before != after).map(|(before, _)| before);
    let moved: Vec<_> = moved.collect();
    assert!(moved.iter().all(|before| *before == BrokerId(4)));
    assert!((120..280).contains(&moved.len()), "{}", moved.len());
}

#[test]
fn ranks_are_computed_once_until_the_brokers_or_the_topic_change() {
    let placements = Placements::new(broker(1, "a"));
    let registered: Arc<[BrokerInfo]> = six().into();
    let absent: Arc<[BrokerInfo]> = [].into();
    let current = |registered: &Arc<[BrokerInfo]>| {
        placements.current(registered.clone(), absent.clone(), LISTENER)
    };
    let ranked = current(&registered).topic(&topic(10, 1));
    assert!(Arc::ptr_eq(&ranked, &current(&registered).topic(&topic(10, 1))));
    let grown = current(&registered).topic(&topic(20, 1));
    assert!(!Arc::ptr_eq(&ranked, &grown));
    assert!(Arc::ptr_eq(&grown, &current(&registered).topic(&topic(20, 1))));
    let fewer: Arc<[BrokerInfo]> = registered[1..].into();
    assert!(!Arc::ptr_eq(&grown, &current(&fewer).topic(&topic(20, 1))));
}

#[test]
fn brokers_without_the_clients_listener_are_not_shown() {
    let inside = broker(1, "");
    let mut outside = broker(2, "");
    let address = HostPort::new("outside", 9092);
    let endpoints = [Endpoint { listener: "OUTSIDE".to_owned(), address }].into();
    outside.profile = BrokerProfile { endpoints, ..BrokerProfile::default() }.into();
    let all: Arc<[BrokerInfo]> = [inside.clone(), outside.clone()].into();
    let shown = |listener| Placement::new(all.clone(), [].into(), listener, &inside).brokers;
    assert_eq!(shown(LISTENER), std::slice::from_ref(&inside));
    assert_eq!(shown("OUTSIDE"), [outside]);
}

#[test]
fn brokers_that_leave_are_not_shown_while_another_stays() {
    let mut leaving = broker(1, "");
    leaving.draining = true;
    assert_eq!(placement(&[leaving.clone(), broker(2, "")]).brokers, [broker(2, "")]);
    assert_eq!(placement(std::slice::from_ref(&leaving)).brokers, [leaving]);
}

#[test]
fn a_topic_has_a_leader_while_no_broker_is_registered() {
    let alone = placement(&[]);
    let leader = alone.topic(&topic(1, 3)).replicas(0, "a").next();
    assert_eq!((alone.brokers(), leader), (&[broker(99, "")][..], Some(BrokerId(99))));
}

#[test]
fn a_stopped_or_drained_broker_stays_in_its_lists_and_another_leads() {
    let mut one_drained = six();
    one_drained[0].draining = true;
    let away = [placement(&one_drained), with_absent(&six()[1..], &six()[..1])];
    for (factor, zone) in [(1, "a"), (2, "b"), (3, "a"), (3, ""), (7, "a")] {
        let topic = topic(50, factor);
        let before = placement(&six()).topic(&topic);
        let forgotten = placement(&six()[1..]).topic(&topic);
        for (after, index) in away.iter().flat_map(|away| (0..50).map(move |index| (away, index))) {
            let (before, ranked) = (before.state(index, zone), after.topic(&topic));
            assert_eq!((before.leader, &before.in_sync), (before.replicas[0], &before.replicas));
            let after = ranked.state(index, zone);
            assert_eq!(after.replicas, before.replicas);
            assert_eq!(Some(after.leader), forgotten.leader(index, zone), "as if it were gone");
            assert!(after.in_sync.contains(&after.leader) && !after.in_sync.contains(&BrokerId(0)));
            let is_listed = after.replicas.contains(&BrokerId(0));
            assert_eq!(ids(after.offline), if is_listed { vec![0] } else { vec![] });
            assert!(50 * (after.replicas.len() * 2 + 1) <= ranked.listed_ids());
        }
    }
}

#[test]
fn the_lists_of_a_zone_stay_while_all_its_brokers_are_away() {
    let (all, topic) = (&six()[..3], topic(20, 1));
    let placement = with_absent(&all[..2], &all[2..]);
    assert_eq!(placement.zone_of_tag("c-configs"), Some("c"));
    let ranked = placement.topic(&topic);
    for state in (0..20).map(|index| ranked.state(index, "c")) {
        assert!(state.leader.0 < 2 && state.in_sync == [state.leader], "{state:?}");
        assert_eq!((ids(state.replicas), ids(state.offline)), (vec![2], vec![2]));
    }
}

#[test]
fn placeholders_fill_a_list_and_are_in_sync() {
    let state = |brokers: &[BrokerInfo], topic| placement(brokers).topic(&topic).state(0, "");
    let alone = state(&[broker(1, "")], topic(1, 3));
    assert_eq!((&alone.in_sync, alone.offline.len()), (&alone.replicas, 0));
    assert_eq!(ids(alone.replicas), [1, 2_000_000_001, 2_000_000_002]);
    let taken = state(&[broker(2_000_000_001, "")], topic(1, 2));
    assert_eq!(ids(taken.replicas), [2_000_000_001, 2_000_000_002]);
    assert_eq!(state(&six(), topic(1, i16::MAX)).replicas.len(), PADDED_REPLICAS_MAX);
    let offsets = TopicInfo { name: TopicName::new("__consumer_offsets").unwrap(), ..topic(1, 3) };
    assert_eq!(ids(state(&[broker(1, "")], offsets).replicas), [1]);
}

#[test]
fn a_crash_loop_with_automatic_ids_does_not_displace_a_stopped_broker() {
    let mut absent = vec![broker(2, "")];
    absent.extend((0..1_000).map(|at| broker(100_000_000 + at, "")));
    let placement = with_absent(&[broker(1, "")], &absent);
    let known = absent.iter().filter(|one| placement.replicas().knows(one.author.broker));
    assert_eq!(known.count(), AWAY_BROKERS_LISTED_MAX);
    assert!(placement.replicas().knows(BrokerId(2)));
}

#[test]
fn a_partition_with_only_a_number_of_replicas_has_the_automatic_ones() {
    let mut counted = topic(2, 1);
    counted.assignment = Arc::new([(1, vec![ANY_BROKER; 4])].into());
    let (counted, four) =
        (placement(&six()).topic(&counted), placement(&six()).topic(&topic(2, 4)));
    for zone in ["a", "b", "c", ""] {
        assert_eq!(counted.state(1, zone), four.state(1, zone));
        assert_eq!(counted.replicas(0, zone).count(), 1);
    }
}

#[test]
fn a_stored_list_overrides_that_of_the_config() {
    let mut topic = topic(3, 1);
    topic.configs.insert(REPLICAS.to_owned(), "0:1,1:2:3".to_owned());
    let placement = placement(&six());
    assert_eq!(ids(placement.topic(&topic).replicas(1, "a")), [2, 3]);
    topic.assignment = Arc::new([(1, vec![BrokerId(4)])].into());
    let ranked = placement.topic(&topic);
    assert_eq!((ids(ranked.replicas(0, "a")), ids(ranked.replicas(1, "a"))), (vec![1], vec![4]));
    let changes = [(0, vec![]), (2, vec![BrokerId(5), BrokerId(0)])].into();
    assert_eq!(ChosenReplicas::of(&topic).as_config(&changes), "1:4,2:5:0");
}

#[tokio::test(start_paused = true)]
async fn the_ranks_of_topics_that_come_and_go_do_not_pile_up() {
    let placement = placement(&six());
    let lasting = placement.topic(&topic(1, 1));
    for id in 100..200 {
        let name = TopicName::new("brief").unwrap();
        placement.topic(&TopicInfo::new(TopicId(id), name, 1, 1, BTreeMap::new()));
        assert!(Arc::ptr_eq(&lasting, &placement.topic(&topic(1, 1))));
        tokio::time::advance(UNUSED_RANKS_KEPT).await;
    }
    let ranks = placement.ranks.lock();
    assert_eq!((ranks.by_topic.len(), ranks.replicas), (3, 3 * lasting.size()));
}

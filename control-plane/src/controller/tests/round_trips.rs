//! The cost of one inline write, in counts that are the same on every machine.

use std::time::Duration;

use futures_util::future::join_all;
use ottla_env::delay;
use ottla_format::command::ObjectOutcome;
use tokio::time::Instant;

use super::zone_links::{StreamCounts, settle};
use super::zoned_broker::{ZonedBroker, alone, in_zones, start_with_topic};

const ONE_WAY: Duration = Duration::from_millis(10);

/// The round trips of four flushes, each sent while those before it are in flight.
async fn round_trips(broker: &mut ZonedBroker) -> Vec<f64> {
    let mut calls = Vec::new();
    for follows in 0..4 {
        let began = Instant::now();
        let call = broker.send(follows);
        calls.push(tokio::spawn(async move {
            assert!(matches!(call.await, Ok(ObjectOutcome::Committed(_))));
            began.elapsed().div_duration_f64(2 * ONE_WAY)
        }));
        delay(ONE_WAY * 3 / 10).await;
    }
    join_all(calls).await.into_iter().map(Result::unwrap).collect()
}

async fn round_trips_in_cluster(controllers: i32, is_with_leader: bool) -> Vec<f64> {
    let (machines, _) = in_zones(controllers, ONE_WAY);
    let _entered = machines.network.enter();
    let (members, leader, followers) = start_with_topic(&machines).await;
    let zone = if is_with_leader { leader } else { followers[0] };
    round_trips(&mut ZonedBroker::start(&members, zone).await).await
}

#[test]
fn a_write_takes_one_round_trip_in_every_zone_of_three_and_at_most_two_of_five() {
    assert_eq!(alone(round_trips_in_cluster(3, true)), [1.0; 4]);
    assert_eq!(alone(round_trips_in_cluster(3, false)), [1.0; 4]);
    assert_eq!(alone(round_trips_in_cluster(5, true)), [1.0; 4]);
    assert_eq!(alone(round_trips_in_cluster(5, false)), [2.0; 4]);
}

#[tokio::test(start_paused = true)]
async fn a_write_costs_one_sync_on_each_controller_and_two_messages_to_each_follower() {
    let (machines, links) = in_zones(3, ONE_WAY);
    let _entered = machines.network.enter();
    let (members, _, followers) = start_with_topic(&machines).await;
    let mut broker = ZonedBroker::start(&members, followers[0]).await;
    let syncs = || members.values().map(|one| one.metrics.raft.fsync_seconds.count()).sum::<u64>();
    let before = syncs();
    links.take_counts();
    assert!(broker.is_acknowledged().await);
    settle().await;
    assert_eq!(syncs() - before, 3);
    assert_eq!(links.take_counts(), StreamCounts { appends: 2, notices: 2 });
}

#[tokio::test(start_paused = true)]
async fn appends_do_not_wait_for_the_replies_to_earlier_ones() {
    let (machines, links) = in_zones(3, ONE_WAY);
    let _entered = machines.network.enter();
    let (members, leader, _) = start_with_topic(&machines).await;
    let mut broker = ZonedBroker::start(&members, leader).await;
    links.change(|state| state.holds_append_replies = true);
    links.take_counts();
    let mut calls = Vec::new();
    for follows in 0..4 {
        calls.push(broker.send(follows));
        delay(3 * ONE_WAY).await;
    }
    assert_eq!(links.take_counts().appends, 2 * 4);
    links.change(|state| state.holds_append_replies = false);
    assert!(join_all(calls).await.iter().all(|one| matches!(one, Ok(ObjectOutcome::Committed(_)))));
}

#[tokio::test(start_paused = true)]
async fn followers_of_the_last_release_get_calls_and_no_stream() {
    let (mut machines, links) = in_zones(3, ONE_WAY);
    machines.of_last_release = vec![1, 2, 3];
    let _entered = machines.network.enter();
    let (members, _, followers) = start_with_topic(&machines).await;
    let mut broker = ZonedBroker::start(&members, followers[0]).await;
    assert_eq!(round_trips(&mut broker).await[0], 2.0);
    assert_eq!((links.take_counts(), broker.early_replies()), (StreamCounts::default(), 0));
}

//! Sessions, and the ends of their locks.

use ottla_wire::codec::{ACQUIRE_MODE, IS_RENEWAL, LOCK_MS};

use super::*;

#[tokio::test]
async fn below_their_feature_level_share_groups_are_refused_with_a_reason() {
    let world = World::at_feature_level(13).await;
    let refused = world.client().await.call(1, &requests::join("g", "a", "t")).await;
    assert!(refused.error_message.unwrap().contains("upgrade finalize"));
}

#[tokio::test(start_paused = true)]
async fn a_closed_connection_returns_its_records_to_a_fetch_that_waits_at_another_broker() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut a = Sharer::start(&world, "a").await;
    let other = world.join(2).await;
    let mut b = Sharer::start(&other, "b").await;
    a.write(3).await;
    assert_eq!(
        [a.acquire(1).await, b.acquire(1).await, a.acquire(1).await],
        [[(0..2, 1)], [(2..4, 1)], [(4..6, 1)]]
    );
    assert_eq!(b.acknowledge(0..4, &[ACCEPT]).await, Kafka::InvalidRecordState.code());
    let began = tokio::time::Instant::now();
    a.client.send(2, &a.session.fetch(9, &[]).with_max_wait_ms(60_000)).await;
    let waiting = b.client.send(2, &b.session.fetch(9, &[]).with_max_wait_ms(60_000)).await;
    drop(a);
    assert_eq!(
        acquired(&b.client.receive::<ShareFetchRequest>(2, waiting).await),
        [(0..2, 2), (4..6, 2)]
    );
    assert!(began.elapsed().as_millis() < 1_000, "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_request_outside_of_its_session_acknowledges_nothing() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut a = Sharer::start(&world, "a").await;
    a.write(1).await;
    a.acquire(9).await;
    for (epoch, error) in [(0, Kafka::InvalidRequest), (7, Kafka::InvalidShareSessionEpoch)] {
        a.session.epoch = epoch;
        assert_eq!(
            a.client.call(2, &a.session.fetch(9, &[(0, 0..2, ACCEPT)])).await.error_code,
            error.code()
        );
    }
    a.session.epoch = -1;
    assert_eq!(a.acknowledge(0..1, &[ACCEPT]).await, 0);
    a.session.epoch = 1;
    assert_eq!(a.acknowledge(1..2, &[ACCEPT]).await, Kafka::ShareSessionNotFound.code());
    a.session.epoch = 0;
    assert_eq!(a.acquire(9).await, [(1..2, 2)]);
}

#[tokio::test(start_paused = true)]
async fn version_2_divides_a_batch_and_renews_a_lock() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut a = Sharer::start(&world, "a").await;
    a.write(2).await;
    let mut strict = a.session.fetch(3, &[]).with_max_wait_ms(1_000);
    strict.unknown_tagged_fields.extend([ACQUIRE_MODE.with(1)]);
    assert_eq!(acquired(&a.client.call(2, &strict).await), [(0..3, 1)]);
    assert_eq!(a.acknowledge(0..1, &[RENEW]).await, Kafka::InvalidRequest.code());
    let mut renewal = a.session.acknowledge(0..3, &[RENEW, RELEASE, REJECT]);
    renewal.unknown_tagged_fields.extend([IS_RENEWAL.with(1)]);
    assert_eq!(LOCK_MS.get(&a.client.call(2, &renewal).await.unknown_tagged_fields), 30_000);
    assert_eq!(a.acquire(9).await, [(1..2, 2), (3..4, 1)]);
    assert_eq!(a.progress().await, (0, 3));
}

#[tokio::test(start_paused = true)]
async fn a_group_with_members_keeps_its_offsets_and_a_deleted_one_forgets_them() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut a = Sharer::start(&world, "a").await;
    let (join, delete) = (
        requests::join("g", "a", "t"),
        DeleteGroupsRequest::default().with_groups_names(vec![GroupId("g".into())]),
    );
    assert_eq!(
        a.client.call(1, &join).await.assignment.unwrap().topic_partitions[0].partitions,
        [0]
    );
    let codes = [
        a.client.call(0, &requests::reset("g", "t", 0..1, 0)).await.error_code,
        a.client.call(0, &requests::delete("g", "t")).await.error_code,
        a.client.call(2, &delete).await.results[0].error_code,
    ];
    assert_eq!(codes, [Kafka::NonEmptyGroup.code(); 3]);
    assert_eq!(a.client.call(1, &join.with_member_epoch(-1)).await.error_code, 0);
    assert_eq!(a.progress().await, (0, 0));
    assert_eq!(a.client.call(2, &delete).await.results[0].error_code, 0);
    assert_eq!(a.progress().await, (-1, -1));
}

#[tokio::test(start_paused = true)]
async fn a_member_that_follows_a_new_leader_loses_its_locks_at_the_old_one() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let (mut a, mut b) = (Sharer::start(&world, "a").await, Sharer::start(&world, "b").await);
    a.write(2).await;
    assert_eq!([a.acquire(1).await, b.acquire(1).await], [[(0..2, 1)], [(2..4, 1)]]);
    a.session.epoch = 0;
    assert_eq!(a.acquire(9).await, [], "a new session at the same broker keeps them");
    let other = world.join(2).await;
    assert_eq!(Sharer::start(&other, "a").await.acquire(9).await, [(0..2, 2)]);
}

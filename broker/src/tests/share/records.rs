//! The records that a group gets: after transactions, trims and deletions.

use super::*;
use crate::testing::{NOW, batch_with};
use crate::tests::transactions::Writer;

#[tokio::test(start_paused = true)]
async fn markers_and_aborted_records_are_finished_without_a_delivery_and_open_ones_wait() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut a = Sharer::start(&world, "a").await;
    assert_eq!(a.configure("share.isolation.level", "read_committed").await, 0);
    let mut writer = Writer::start(&world).await;
    for commits in [true, false] {
        writer.write().await;
        writer.end(commits).await;
    }
    writer.write().await;
    assert_eq!(a.acquire(99).await, [(0..2, 1)]);
    assert_eq!((a.acknowledge(0..2, &[ACCEPT]).await, a.acquire(99).await), (0, vec![]));
    writer.end(true).await;
    assert_eq!(a.acquire(99).await, [(6..8, 1)]);
    assert_eq!((a.acknowledge(6..8, &[ACCEPT]).await, a.progress().await), (0, (9, 0)));
}

#[tokio::test(start_paused = true)]
async fn by_default_aborted_records_are_delivered_and_markers_are_not() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut a = Sharer::start(&world, "a").await;
    let mut writer = Writer::start(&world).await;
    writer.write().await;
    writer.end(false).await;
    writer.write().await;
    assert_eq!(a.acquire(99).await, [(0..2, 1), (3..5, 1)]);
}

#[tokio::test(start_paused = true)]
async fn released_records_before_the_log_start_are_gone() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut a = Sharer::start(&world, "a").await;
    a.write(3).await;
    a.acquire(4).await;
    a.acknowledge(0..4, &[RELEASE]).await;
    let partition = delete_records_request::DeleteRecordsPartition::default().with_offset(3);
    let topic = delete_records_request::DeleteRecordsTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![partition]);
    a.client
        .call(2, &DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(5_000))
        .await;
    assert_eq!(a.progress().await, (3, 3));
    assert_eq!(a.acquire(99).await, [(3..4, 2), (4..6, 1)]);
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_is_created_again_begins_where_the_config_says() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut a = Sharer::start(&world, "a").await;
    for (reset, expected) in [
        ("earliest", 0..4),
        ("latest", 2..4),
        ("by_duration:P1000D", 0..4),
        ("by_duration:PT1S", 2..4),
    ] {
        assert_eq!(a.configure("share.auto.offset.reset", reset).await, 0);
        a.client
            .call(
                5,
                &DeleteTopicsRequest::default()
                    .with_topic_names(vec![name("t")])
                    .with_timeout_ms(5_000),
            )
            .await;
        let topic = create(&mut a.client, "t").await.topics[0].topic_id;
        let stale = a.client.call(2, &a.session.fetch(9, &[])).await;
        assert_eq!(stale.responses[0].partitions[0].error_code, Kafka::UnknownTopicId.code());
        a.session = SessionRequests::new("g", "a", topic);
        produced(&mut a.client, "t", batch_with(&["a", "b"], NOW.0 - 5_000, |_| {})).await;
        let first = a.acquire(9).await;
        a.write(1).await;
        let all = [first, a.acquire(9).await].concat();
        assert!(all.into_iter().flat_map(|(offsets, _)| offsets).eq(expected), "{reset}");
    }
}

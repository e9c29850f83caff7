//! Produces and fetches while the ACLs change.

use std::time::Duration;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::*;
use ottla_model::AclOperation::{ClusterAction, Read, Write};
use ottla_model::ResourceType;
use ottla_service::{FetchOptions, FetchOutcome, ServiceErrorKind, TopicKey, WantedPartition};
use ottla_test_kit::TestNetwork;
use tokio::time::timeout;

use super::{
    GuardedWorld, TOPIC_DENIED, TRANSACTION_DENIED, allow, errors, on_cluster, on_topic, text,
};
use crate::testing::{batch, batch_with, caller};
use crate::tests::first_batches::{new_producer, sent};
use crate::tests::{fetch, fetched, produce, produced};

#[tokio::test]
async fn write_on_one_topic_allows_a_producer_id_and_that_topic_alone() {
    let mut guarded = GuardedWorld::start().await;
    guarded.topic("own").await;
    guarded.topic("other").await;
    guarded.set(&[on_topic("own", Write), on_topic("*", Read)]);
    let init = InitProducerIdRequest::default().with_transactional_id(None);
    assert_eq!(guarded.client.call(4, &init).await.error_code, 0);
    let mut request = produce("other", -1, &[(0, batch(&["v"]))]);
    request.topic_data.extend(produce("own", -1, &[(0, batch(&["v"]))]).topic_data);
    let response = guarded.client.call(9, &request).await;
    let codes = response.responses.iter().map(|topic| topic.partition_responses[0].error_code);
    assert_eq!(codes.collect::<Vec<_>>(), [TOPIC_DENIED, 0]);
    assert_eq!(fetched(&mut guarded.client, "other", 0).await.high_watermark, 0);
}

#[tokio::test]
async fn a_transactional_batch_needs_its_id_and_a_replica_the_right_of_a_node() {
    let mut guarded = GuardedWorld::start().await;
    guarded.topic("t").await;
    let rights = [on_topic("t", Write), on_topic("t", Read)];
    guarded.set(&rights);
    // Attributes, and the producer's id, epoch and sequence.
    let transactional = batch_with(&["v"], 1, |bytes| {
        bytes[22] |= 0x10;
        bytes[43..57].fill(0);
    });
    let request = produce("t", -1, &[(0, transactional)]).with_transactional_id(Some(text("x")));
    assert_eq!(errors(&guarded.client.call(9, &request).await), [TRANSACTION_DENIED].into());
    let replica = fetch("t", 0, 0).with_replica_id(BrokerId(2));
    let response = guarded.client.call(12, &replica).await;
    assert_eq!((response.error_code, errors(&response)), (0, [TOPIC_DENIED].into()));

    let further = [allow(ResourceType::TransactionalId, "x", Write), on_cluster(ClusterAction)];
    guarded.set(&[rights, further].concat());
    let unknown = Kafka::InvalidProducerIdMapping.code();
    assert_eq!(errors(&guarded.client.call(9, &request).await), [unknown].into());
    guarded.client.send(12, &replica).await;
    assert!(guarded.client.sees_the_end().await);
}

#[tokio::test]
async fn a_fetch_session_follows_the_acls() {
    let mut guarded = GuardedWorld::start().await;
    guarded.topic("t").await;
    guarded.set(&[on_topic("t", Read), on_topic("t", Write)]);
    let session = guarded.client.call(12, &fetch("t", 0, 0).with_session_epoch(0)).await.session_id;
    assert_ne!(session, 0);
    produced(&mut guarded.client, "t", batch(&["v"])).await;
    for (epoch, right, wanted) in [(1, Write, (TOPIC_DENIED, -1, false)), (2, Read, (0, 1, true))] {
        guarded.set(&[on_topic("t", right)]);
        let next = fetch("t", 0, 0).with_topics(Vec::new());
        let next = next.with_session_id(session).with_session_epoch(epoch);
        let partition = guarded.client.call(12, &next).await.responses[0].partitions[0].clone();
        let has_records = partition.records.is_some_and(|records| !records.is_empty());
        assert_eq!((partition.error_code, partition.high_watermark, has_records), wanted);
    }
}

#[tokio::test(start_paused = true)]
async fn a_fetch_that_has_begun_ends_with_a_denial_and_without_records() {
    let _network = TestNetwork::default().enter();
    let mut guarded = GuardedWorld::start().await;
    for name in ["lost", "kept"] {
        guarded.topic(name).await;
    }
    let service = guarded.world.broker.service().clone();
    let max_wait = Duration::from_secs(30);
    let options = FetchOptions { max_wait, min_bytes: 1, max_bytes: 1 << 20, ..Default::default() };
    let partition = WantedPartition { index: 0, offset: 0, max_bytes: 1 << 20 };
    for has_records in [false, true] {
        guarded.set(&[on_topic("*", Read)]);
        let wanted = ["lost", "kept"].map(|name| (TopicKey::Name(name), partition));
        let mut channel = service.open_channel(&caller());
        let fetch = service.fetch(&caller(), &mut channel, wanted.into_iter(), &options);
        let mut records = Box::pin(fetch.records(|_, outcome| outcome));
        // A change that keeps its rights does not end it.
        guarded.set(&[on_topic("*", Read), on_topic("lost", Write)]);
        assert!(timeout(Duration::from_millis(50), &mut records).await.is_err());
        guarded.set(&[on_topic("kept", Read), on_topic("lost", Write)]);
        if has_records {
            assert_eq!(produced(&mut guarded.client, "lost", batch(&["v"])).await.error_code, 0);
        }
        let topics = timeout(max_wait * 2 / 3, records).await.unwrap().unwrap().topics;
        let outcomes = (&topics[0].partitions[..], &topics[1].partitions[..]);
        let denial = ServiceErrorKind::TopicDenied;
        assert!(
            matches!(outcomes, ([FetchOutcome::Refused(kind)], [FetchOutcome::Read { .. }]) if *kind == denial),
            "{outcomes:?}"
        );
    }
}

#[tokio::test]
async fn a_new_producer_continues_behind_its_denied_batches_once_it_may_write() {
    let mut guarded = GuardedWorld::start().await;
    guarded.topic("t").await;
    guarded.set(&[on_topic("other", Write)]);
    let id = new_producer(&mut guarded.client).await;
    for sequence in 0..2 {
        let denied = produced(&mut guarded.client, "t", sent(&["v"], id, sequence)).await;
        assert_eq!(denied.error_code, TOPIC_DENIED);
    }
    guarded.set(&[on_topic("t", Write)]);
    let stored = produced(&mut guarded.world.client().await, "t", sent(&["v"], id, 2)).await;
    assert_eq!((stored.error_code, stored.base_offset), (0, 0));
}

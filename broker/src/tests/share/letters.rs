//! Dead letters.

use std::time::Duration;

use ottla_test_kit::keyed::{self, KeyedRecord};

use super::*;

const TOPIC: &str = "errors.deadletterqueue.topic.name";

async fn letters(client: &mut Client) -> Vec<KeyedRecord> {
    ottla_env::delay(Duration::from_secs(20)).await;
    let read = fetched(client, "failed", 0).await.records.unwrap_or_default();
    keyed::decode(&read, &mut 0).into_iter().map(|(_, letter)| letter).collect()
}

#[tokio::test(start_paused = true)]
async fn a_letter_has_its_origin_and_on_request_the_content_of_its_record() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut a = Sharer::start(&world, "a").await;
    create(&mut a.client, "failed").await;
    assert_eq!(a.configure(TOPIC, "failed").await, 0);
    let headers = ["trace", "__dlq.errors.topic"]
        .map(|name| (name.to_owned(), Some("own".to_owned())))
        .to_vec();
    let record =
        KeyedRecord { time: 5_000, key: Some("k".into()), value: Some("v".into()), headers };
    produced(&mut a.client, "t", keyed::encode(&[record.clone(), record.clone()])).await;
    a.acquire(9).await;
    a.acknowledge(0..2, &[REJECT, RELEASE]).await;
    let bare = letters(&mut a.client).await.remove(0);
    assert_eq!((bare.key, bare.value, bare.headers.len()), (None, None, 6));

    a.configure("errors.deadletterqueue.copy.record.enable", "true").await;
    for count in 2..=5 {
        assert_eq!(a.acquire(9).await, [(1..2, count)]);
        a.acknowledge(1..2, &[RELEASE]).await;
    }
    let [_, copy] = <[_; 2]>::try_from(letters(&mut a.client).await).unwrap();
    let values: Vec<_> = copy.headers.into_iter().filter_map(|(_, value)| value).collect();
    assert_eq!(
        values,
        ["own", "t", "0", "1", "g", "5", "Offset delivery count exceeded the threshold."]
    );
    assert_eq!((copy.key, copy.value, a.progress().await), (record.key, record.value, (2, 0)));
}

#[tokio::test(start_paused = true)]
async fn without_its_topic_a_letter_waits() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut a = Sharer::start(&world, "a").await;
    for unusable in ["failed", "__consumer_offsets"] {
        assert_eq!(a.configure(TOPIC, unusable).await, Kafka::InvalidConfig.code(), "{unusable}");
    }
    create(&mut a.client, "failed").await;
    a.configure(TOPIC, "failed").await;
    a.client
        .call(
            5,
            &DeleteTopicsRequest::default()
                .with_topic_names(vec![name("failed")])
                .with_timeout_ms(5_000),
        )
        .await;
    a.write(1).await;
    a.acquire(9).await;
    a.acknowledge(0..2, &[REJECT]).await;
    assert_eq!((a.acquire(9).await, a.progress().await), (vec![], (0, 2)));
    assert!(world.metrics.share().letter_failures.get() > 0);
    create(&mut a.client, "failed").await;
    assert_eq!((letters(&mut a.client).await.len(), a.progress().await), (2, (2, 0)));
}

//! New producers whose first batch is refused for good.

use bytes::Bytes;
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::{ApiVersionsRequest, InitProducerIdRequest};
use ottla_service::routing::libraries::JAVA_CLIENT;
use ottla_test_kit::TestNetwork;

use super::{create, produce, produced};
use crate::testing::{Client, NOW, World, batch_with};

/// Builds a batch from a producer id and a sequence.
type BatchOf = fn(i64, i32) -> Bytes;

const OUT_OF_ORDER: i16 = 45;

pub(super) async fn new_producer(client: &mut Client) -> i64 {
    let init = InitProducerIdRequest::default().with_transactional_id(None);
    client.call(4, &init).await.producer_id.0
}

fn sent_at(values: &[&str], time: i64, producer: i64, sequence: i32, attributes: u8) -> Bytes {
    batch_with(values, time, |bytes| {
        bytes[22] |= attributes;
        bytes[43..51].copy_from_slice(&producer.to_be_bytes());
        bytes[51..53].fill(0);
        bytes[53..57].copy_from_slice(&sequence.to_be_bytes());
    })
}

pub(super) fn sent(values: &[&str], producer: i64, sequence: i32) -> Bytes {
    sent_at(values, NOW.0, producer, sequence, 0)
}

fn too_large(producer: i64, sequence: i32) -> Bytes {
    sent(&["v", &"v".repeat(1 << 21)], producer, sequence)
}

#[tokio::test(start_paused = true)]
async fn after_any_final_refusal_any_broker_stores_the_next_batch() {
    const ZSTD: u8 = 4;
    let _network = TestNetwork::default().enter();
    let first = World::start().await;
    let second = first.join(2).await;
    let mut refusing = first.client().await;
    let mut storing = second.client().await;
    create(&mut refusing, "t").await;
    create(&mut storing, "t").await;
    let reasons: [(Kafka, i16, BatchOf); 6] = [
        (Kafka::MessageTooLarge, -1, too_large),
        (Kafka::InvalidTimestamp, -1, |id, at| sent_at(&["a", "b"], i64::MAX / 2, id, at, 0)),
        (Kafka::InvalidRecord, -1, |id, at| sent(&["a", "b"], id, at).repeat(2).into()),
        (Kafka::UnsupportedCompressionType, -1, |id, at| sent_at(&["a", "b"], NOW.0, id, at, ZSTD)),
        (Kafka::InvalidRequiredAcks, 2, |id, at| sent(&["a", "b"], id, at)),
        (Kafka::CorruptMessage, -1, |id, at| {
            let mut bytes = sent(&["a", "b"], id, at).to_vec();
            bytes[17] ^= 1;
            bytes.into()
        }),
    ];
    for (offset, (error, acks, refused)) in (0..).zip(reasons) {
        let id = new_producer(&mut refusing).await;
        for sequence in [0, 2] {
            let response =
                refusing.call(6, &produce("t", acks, &[(0, refused(id, sequence))])).await;
            assert_eq!(response.responses[0].partition_responses[0].error_code, error.code());
        }
        let overtaking = produced(&mut storing, "t", sent(&["later"], id, 5)).await;
        assert_eq!(overtaking.error_code, OUT_OF_ORDER, "{error:?}");
        let next = produced(&mut storing, "t", sent(&["next"], id, 4)).await;
        assert_eq!((next.error_code, next.base_offset), (0, offset), "{error:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_batch_of_java_overtakes_the_parts_of_its_first() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut client = world.client().await;
    let named = ApiVersionsRequest::default()
        .with_client_software_name(JAVA_CLIENT.into())
        .with_client_software_version("4.1.0".into());
    client.call(3, &named).await;
    create(&mut client, "t").await;
    let id = new_producer(&mut client).await;
    let batches =
        [too_large(id, 0), sent(&["c"], id, 2), sent(&["a", "b"], id, 0), sent(&["c"], id, 2)];
    for (batch, code) in
        batches.into_iter().zip([Kafka::MessageTooLarge.code(), OUT_OF_ORDER, 0, 0])
    {
        assert_eq!(produced(&mut client, "t", batch).await.error_code, code);
    }
}

#[tokio::test(start_paused = true)]
async fn below_level_15_the_refusal_is_answered_and_nothing_is_skipped() {
    let _network = TestNetwork::default().enter();
    let world = World::at_feature_level(14).await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    let id = new_producer(&mut client).await;
    assert_eq!(
        produced(&mut client, "t", too_large(id, 0)).await.error_code,
        Kafka::MessageTooLarge.code()
    );
    assert_eq!(produced(&mut client, "t", sent(&["c"], id, 2)).await.error_code, OUT_OF_ORDER);
}

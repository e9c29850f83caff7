//! The producer and the consumers of plain records, on a node without any socket.

use std::collections::BTreeSet;

use ottla_control_api::security::{QuotaEntity, QuotaKind};
use ottla_model::TimestampMs;
use ottla_service::records::{
    AcknowledgeType, Compression, GroupConsumerOptions, Partitioner, RecordProducer,
    RecordProducerOptions, ShareConsumer, StartPosition,
};
use ottla_service::{IsolationLevel, QuotaAlteration, QuotaUse, ServiceErrorKind as Kind};

use super::*;

const COMMITTED: GroupConsumerOptions = GroupConsumerOptions {
    start: StartPosition::Earliest,
    isolation: IsolationLevel::ReadCommitted,
};

/// Runs a test on a runtime without an I/O driver, on which any use of a socket panics.
fn without_sockets(test: impl AsyncFnOnce(&Service, Caller)) {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_time().build().unwrap();
    runtime.block_on(Box::pin(async {
        let mut options = options(&[]);
        options.has_rpc_listener = false;
        options.operator.admin_listen = None;
        options.broker.listeners.clear();
        let node = start(&options).await;
        let service = node.service().unwrap();
        tokio::select! {
            end = node.ended() => panic!("{end}"),
            done = timeout(WITHIN, Box::pin(test(service, caller(service, Principal::anonymous())))) => done.unwrap(),
        }
        timeout(WITHIN, node.stop()).await.unwrap().unwrap();
    }));
}

async fn producer(service: &Service, caller: &Caller, id: Option<&str>) -> RecordProducer {
    let options =
        RecordProducerOptions { transactional_id: id.map(Into::into), ..Default::default() };
    RecordProducer::start(service, caller.clone(), options).await.unwrap()
}

async fn send(producer: &mut RecordProducer, topic: &str, values: &[&str]) {
    for outcome in producer.send(topic, of_values(values)).await.unwrap() {
        outcome.unwrap();
    }
}

#[test]
fn a_node_without_a_socket_produces_consumes_in_a_group_and_commits_a_transaction() {
    without_sockets(async |service, caller| {
        let member =
            |group, topic| GroupConsumer::new(service, caller.clone(), group, &[topic], COMMITTED);
        create(service, &caller, "in", 1).await;
        create(service, &caller, "out", 1).await;
        let mut plain = producer(service, &caller, None).await;
        send(&mut plain, "in", &["a", "b"]).await;

        let mut copier = producer(service, &caller, Some("copier")).await;
        let mut input = member("copiers", "in");
        for commits in [false, true] {
            let read = consume(&mut input, 2).await;
            let copies: Vec<String> =
                read.iter().map(|record| format!("{}-{commits}", value_of(record))).collect();
            send(&mut copier, "out", &[&copies[0], &copies[1]]).await;
            copier.send_offsets(&mut input).await.unwrap();
            if commits {
                copier.commit_transaction().await.unwrap();
            } else {
                copier.abort_transaction().await.unwrap();
                input.rewind();
            }
        }
        input.close().await.unwrap();

        let output = consume(&mut member("readers", "out"), 2).await;
        assert_eq!(Vec::from_iter(output.iter().map(value_of)), ["a-true", "b-true"]);
        send(&mut plain, "in", &["c"]).await;
        let rest = consume(&mut member("copiers", "in"), 1).await;
        assert_eq!(Vec::from_iter(rest.iter().map(value_of)), ["c"], "the offsets are committed");
    });
}

#[test]
fn records_keep_their_parts_under_every_codec_and_keys_choose_partitions_as_in_other_clients() {
    without_sockets(async |service, caller| {
        create(service, &caller, "t", 7).await;
        let record = |at: i64| NewRecord {
            key: Some("foobar".into()),
            value: (at > 0).then(|| "x".repeat(300_000).into()),
            headers: vec![("h".into(), None), ("h".into(), Some("v".into()))],
            timestamp: Some(TimestampMs(service.now().0 / 1_000_000 * 1_000_000 - at)),
            partition: None,
        };
        let sent: Vec<NewRecord> = (0..4).map(record).collect();
        let mut consumer = GroupConsumer::new(service, caller.clone(), "g", &["t"], COMMITTED);
        for (compression, partitioner, partition) in [
            (Compression::None, Partitioner::Java, 1_357_151_166 % 7),
            (Compression::Gzip, Partitioner::Librdkafka, (0x9ef6_1f95_u32 % 7) as i32),
            (Compression::Snappy, Partitioner::Hash(|_| 9), 2),
            (Compression::Lz4, Partitioner::Hash(|_| 9), 2),
            (Compression::Zstd, Partitioner::Hash(|_| 9), 2),
        ] {
            let options = RecordProducerOptions { compression, partitioner, ..Default::default() };
            let mut producer =
                RecordProducer::start(service, caller.clone(), options).await.unwrap();
            let receipts = producer.send("t", sent.clone()).await.unwrap();
            let read = consume(&mut consumer, sent.len()).await;
            assert_eq!(read.len(), sent.len());
            for ((sent, receipt), read) in sent.iter().zip(receipts).zip(read) {
                let receipt = receipt.unwrap();
                assert_eq!((receipt.partition, receipt.offset), (partition, read.offset));
                assert!(
                    read.value == sent.value
                        && read.key == sent.key
                        && read.headers == sent.headers
                );
                assert_eq!(Some(read.timestamp), sent.timestamp);
            }
        }
    });
}

#[test]
fn a_refused_record_lets_none_overtake_it_and_spoils_its_transaction() {
    without_sockets(async |service, caller| {
        create(service, &caller, "t", 1).await;
        let huge = "x".repeat(2 << 20);
        let mut plain = producer(service, &caller, None).await;
        let outcomes = plain.send("t", of_values(&["a", &huge, "b"])).await.unwrap();
        let kinds = Vec::from_iter(
            outcomes.into_iter().map(|outcome| outcome.err().map(|error| error.kind)),
        );
        assert_eq!(kinds, [None, Some(Kind::BatchTooLarge), Some(Kind::NotAttempted)]);
        send(&mut plain, "t", &["c"]).await;

        let mut old = producer(service, &caller, Some("id")).await;
        assert!(old.send("t", of_values(&["d", &huge])).await.unwrap()[1].is_err());
        old.commit_transaction().await.unwrap_err();
        old.abort_transaction().await.unwrap();
        send(&mut old, "t", &["e"]).await;
        let mut new = producer(service, &caller, Some("id")).await;
        old.commit_transaction().await.unwrap_err();
        send(&mut new, "t", &["f"]).await;
        new.commit_transaction().await.unwrap();

        let mut consumer = GroupConsumer::new(service, caller.clone(), "g", &["t"], COMMITTED);
        assert_eq!(
            Vec::from_iter(consume(&mut consumer, 3).await.iter().map(value_of)),
            ["a", "c", "f"]
        );
    });
}

#[test]
fn two_members_divide_the_partitions_and_read_no_record_twice() {
    without_sockets(async |service, caller| {
        create(service, &caller, "t", 2).await;
        let mut plain = producer(service, &caller, None).await;
        let mut members =
            [(); 2].map(|()| GroupConsumer::new(service, caller.clone(), "g", &["t"], COMMITTED));
        let mut counts = [0; 2];
        let mut read = BTreeSet::new();
        let mut sent = 0;
        while counts.contains(&0) || read.len() < sent {
            if counts.contains(&0) {
                send(&mut plain, "t", &[&sent.to_string()]).await;
                sent += 1;
            }
            for (member, count) in members.iter_mut().zip(&mut counts) {
                for record in member.poll(POLL).await.unwrap() {
                    assert!(read.insert(value_of(&record).to_owned()), "{record:?}");
                    *count += 1;
                }
                member.commit().await.unwrap();
            }
        }
    });
}

#[test]
fn a_share_consumer_gets_a_released_record_again_and_no_aborted_one() {
    without_sockets(async |service, caller| {
        create(service, &caller, "t", 1).await;
        let configs =
            [("share.auto.offset.reset", "earliest"), ("share.isolation.level", "read_committed")];
        configure_group(service, &caller, "q", &configs).await;
        let mut writer = producer(service, &caller, Some("id")).await;
        send(&mut writer, "t", &["aborted"]).await;
        writer.abort_transaction().await.unwrap();
        send(&mut writer, "t", &["a", "b", "c"]).await;
        writer.commit_transaction().await.unwrap();

        let mut consumer = ShareConsumer::new(service, caller.clone(), "q", &["t"]);
        let mut deliveries = Vec::new();
        while deliveries.len() < 4 {
            let records = consumer.poll(2, POLL).await.unwrap();
            assert!(records.len() <= 2);
            for shared in &records {
                let delivery = format!("{}{}", value_of(&shared.record), shared.delivery_count);
                let verdict = if delivery == "b1" {
                    AcknowledgeType::Release
                } else {
                    AcknowledgeType::Accept
                };
                consumer.acknowledge(&[(shared, verdict)]).await.unwrap();
                deliveries.push(delivery);
            }
        }
        deliveries.sort();
        assert_eq!(deliveries, ["a1", "b1", "b2", "c1"]);
        assert_eq!(consumer.poll(2, POLL).await.unwrap(), []);
        consumer.close().await.unwrap();
        assert_eq!(service.group_overview(&caller, "q".into()).await.unwrap().deliveries[0].lag, 0);
    });
}

#[test]
fn a_rewind_before_the_first_commit_returns_to_the_first_position() {
    without_sockets(async |service, caller| {
        create(service, &caller, "t", 1).await;
        let mut plain = producer(service, &caller, None).await;
        let options = GroupConsumerOptions { start: StartPosition::Latest, ..COMMITTED };
        let mut consumer = GroupConsumer::new(service, caller.clone(), "g", &["t"], options);
        let mut read = Vec::new();
        while read.is_empty() {
            send(&mut plain, "t", &["a"]).await;
            read = consumer.poll(POLL).await.unwrap();
        }
        consumer.rewind();
        send(&mut plain, "t", &["b"]).await;
        assert_eq!(consume(&mut consumer, 1).await[0], read[0]);
    });
}

#[test]
fn a_transaction_fails_whose_consumer_has_lost_the_partition_of_its_records() {
    without_sockets(async |service, caller| {
        create(service, &caller, "in", 2).await;
        create(service, &caller, "out", 1).await;
        let in_each =
            [0, 1].map(|index| NewRecord { partition: Some(index), ..NewRecord::default() });
        producer(service, &caller, None).await.send("in", in_each.to_vec()).await.unwrap();
        let member = || GroupConsumer::new(service, caller.clone(), "g", &["in"], COMMITTED);
        let mut first = member();
        consume(&mut first, 2).await;
        let mut copier = producer(service, &caller, Some("copier")).await;
        send(&mut copier, "out", &["a", "b"]).await;

        let mut second = member();
        while second.poll(POLL).await.unwrap().is_empty() {
            assert_eq!(first.poll(POLL).await.unwrap(), []);
        }
        copier.send_offsets(&mut first).await.unwrap_err();
        copier.commit_transaction().await.unwrap_err();
        copier.abort_transaction().await.unwrap();
        first.rewind();
        assert_eq!(consume(&mut first, 1).await.len(), 1);
        copier.send_offsets(&mut first).await.unwrap();
        copier.commit_transaction().await.unwrap();
    });
}

#[test]
fn a_share_consumer_divides_records_that_expand_among_its_polls() {
    without_sockets(async |service, caller| {
        create(service, &caller, "t", 1).await;
        configure_group(service, &caller, "q", &[("share.auto.offset.reset", "earliest")]).await;
        let options =
            RecordProducerOptions { compression: Compression::Zstd, ..Default::default() };
        let mut writer = RecordProducer::start(service, caller.clone(), options).await.unwrap();
        let large = "0".repeat(9 << 20);
        send(&mut writer, "t", &[large.as_str(); 5]).await;

        let mut consumer = ShareConsumer::new(service, caller.clone(), "q", &["t"]);
        let mut deliveries = Vec::new();
        while deliveries.len() < 5 {
            let records = consumer.poll(100, POLL).await.unwrap();
            assert!(records.len() <= 2, "{}", records.len());
            for shared in &records {
                consumer.acknowledge(&[(shared, AcknowledgeType::Accept)]).await.unwrap();
                deliveries.push((shared.record.offset.0, shared.delivery_count));
            }
        }
        assert_eq!(deliveries, [(0, 1), (1, 1), (2, 1), (3, 1), (4, 1)]);
    });
}

#[test]
fn a_share_consumer_is_charged_to_its_quota() {
    without_sockets(async |service, caller| {
        create(service, &caller, "t", 1).await;
        configure_group(service, &caller, "q", &[("share.auto.offset.reset", "earliest")]).await;
        send(&mut producer(service, &caller, None).await, "t", &[&"x".repeat(500_000)]).await;
        let quota = QuotaAlteration {
            entity: QuotaEntity::ClientId(None),
            values: [(QuotaKind::ConsumerByteRate, Some(1_000.0))].into(),
        };
        service.quota_editor(&caller).unwrap().alter(vec![Ok(quota)]).await.remove(0).unwrap();

        let mut consumer = ShareConsumer::new(service, caller.clone(), "q", &["t"]);
        assert_eq!(consumer.poll(1, WITHIN).await.unwrap().len(), 1);
        assert!(!service.quota_pause(&caller, QuotaUse::Read).is_zero());
    });
}

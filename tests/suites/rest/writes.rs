//! Records between the produce of v2 and Kafka's clients. The crate's own tests have the statuses and formats.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, topic};
use rdkafka::Message;
use rdkafka::message::Headers;
use rdkafka::producer::{BaseRecord, Producer};
use serde_json::json;

use super::{kafka, media_type, produce, start};

#[tokio::test]
async fn a_kafka_client_reads_what_http_has_written() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("rest-writes")?;
    let server = start(&scratch).await?;
    records_keep_their_bytes(&server).await?;
    keys_are_placed_as_by_java(&server).await?;
    scratch.done();
    Ok(())
}

async fn records_keep_their_bytes(server: &Ottla) -> Result<()> {
    let rest = server.rest();
    topic::create(&server.bootstrap(), "bytes", 1).await?;
    let headers = json!([{"name": "h", "value": "YQ=="}, {"name": "h", "value": null}]);
    let record = json!({"key": "/wA=", "value": "", "headers": headers, "timestamp": "2020-01-01T01:00:00.5+01:00"});
    let stored =
        produce(&rest, "binary", "bytes", &json!({"records": [record, {"key": "YQ"}]})).await?;
    let receipt =
        |offset| json!({"partition": 0, "offset": offset, "error_code": null, "error": null});
    ensure!(
        stored.json(200)?
            == json!({"offsets": [receipt(0), receipt(1)], "key_schema_id": null, "value_schema_id": null})
    );
    let spaced = br#"{"records": [{"value": {"z": 123456789012345678901234567890, "a": [1.10, "\u00e9 b"]}}]}"#;
    let as_json = rest.header("content-type", &media_type("json"));
    as_json.send("POST", "/topics/bytes/partitions/0", spaced).await?.json(200)?;

    let read = kafka::read(server, "bytes", 1, 3)?;
    ensure!(read[0].key() == Some(&[0xff, 0]) && read[0].payload() == Some(b""));
    ensure!(read[0].timestamp().to_millis() == Some(1_577_836_800_500));
    let headers: Vec<_> = read[0]
        .headers()
        .context("no headers")?
        .iter()
        .map(|header| (header.key, header.value))
        .collect();
    ensure!(headers == [("h", Some(&b"a"[..])), ("h", None)]);
    ensure!(read[1].key() == Some(b"a") && read[1].payload().is_none());
    ensure!(
        read[2].payload()
            == Some(r#"{"z":123456789012345678901234567890,"a":[1.10,"é b"]}"#.as_bytes())
    );
    Ok(())
}

async fn keys_are_placed_as_by_java(server: &Ottla) -> Result<()> {
    topic::create(&server.bootstrap(), "keyed", 7).await?;
    let records: Vec<_> = (0..50).map(|key| json!({"key": key, "value": 0})).collect();
    produce(&server.rest(), "json", "keyed", &json!({"records": records})).await?.json(200)?;
    let producer = kafka::producer(server, &[("partitioner", "murmur2")])?;
    for key in 0..50 {
        producer
            .send(BaseRecord::to("keyed").key(&key.to_string()).payload("1"))
            .map_err(|(error, _)| error)?;
    }
    producer.flush(SOON)?;
    let mut partitions = BTreeMap::new();
    for record in kafka::read(server, "keyed", 7, 100)? {
        let key = record.key().map(<[u8]>::to_vec);
        ensure!(*partitions.entry(key).or_insert(record.partition()) == record.partition());
    }
    ensure!(partitions.len() == 50);
    Ok(())
}

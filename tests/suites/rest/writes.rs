//! The produce of v2 and of v3, and the metadata of v2.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, topic};
use rdkafka::Message;
use rdkafka::message::Headers;
use rdkafka::producer::{BaseRecord, Producer};
use serde_json::{Value, json};

use super::{SeparatedStream, column, kafka, media_type, produce, start};

#[tokio::test]
async fn a_kafka_client_reads_what_http_has_written() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("rest-writes")?;
    let server = start(&scratch).await?;
    records_keep_their_bytes(&server).await?;
    keys_are_placed_as_by_java(&server).await?;
    metadata_shows_topics_and_offsets(&server).await?;
    a_bad_record_fails_alone(&server).await?;
    a_bad_request_stores_nothing(&server).await?;
    a_stream_is_answered_while_it_is_sent(&server).await?;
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

async fn metadata_shows_topics_and_offsets(server: &Ottla) -> Result<()> {
    let rest = server.rest();
    ensure!(rest.get("/topics").await?.json(200)? == json!(["bytes", "keyed"]));
    let broker = rest.get("/brokers").await?.json(200)?["brokers"][0].clone();
    let topic = rest.get("/topics/keyed").await?.json(200)?;
    ensure!(topic["name"] == "keyed" && topic["configs"]["retention.ms"] == "-1", "{topic}");
    ensure!(rest.get("/topics/keyed/partitions").await?.json(200)? == topic["partitions"]);
    let partition = rest.get("/topics/keyed/partitions/6").await?.json(200)?;
    ensure!(partition["partition"] == 6 && partition["leader"] == broker, "{partition}");
    ensure!(partition["replicas"][0] == json!({"broker": broker, "leader": true, "in_sync": true}));
    let offsets = rest.get("/topics/bytes/partitions/0/offsets").await?.json(200)?;
    ensure!(offsets == json!({"beginning_offset": 0, "end_offset": 3}));
    rest.get("/topics/missing").await?.error(40401)?;
    rest.get("/topics/keyed/partitions/7").await?.error(40402).map(drop)
}

async fn a_bad_record_fails_alone(server: &Ottla) -> Result<()> {
    let rest = server.rest();
    let configs = [("cleanup.policy", "compact"), ("max.message.bytes", "2000")];
    topic::create_with(&server.bootstrap(), "strict", 1, &configs).await?;
    let good = json!({"key": "YQ==", "value": "A".repeat(800)});
    let bad = [
        json!({"key": "YQ==", "value": "no base64!"}),
        json!({"key": "YQ==", "value": "A".repeat(4_000)}),
        json!({"value": "YQ=="}),
        json!({"key": "YQ==", "timestamp": i64::MAX}),
        json!({"key": "YQ==", "partition": 1}),
    ];
    let records: Vec<_> = bad.iter().flat_map(|bad| [&good, bad]).chain([&good]).collect();
    let stored =
        produce(&rest, "binary", "strict", &json!({"records": records})).await?.json(200)?;
    ensure!(
        column(&stored["offsets"], "offset")
            == json!([0, null, 1, null, 2, null, 3, null, 4, null, 5]),
        "{stored}"
    );
    let codes = json!([null, 42203, null, 50002, null, 50002, null, 50002, null, 40402, null]);
    ensure!(column(&stored["offsets"], "error_code") == codes, "{stored}");
    for (record, code) in bad.iter().zip([42203, 41301, 42207, 42207, 40402]) {
        produce(&rest, "binary", "strict", &json!({"records": [record]})).await?.error(code)?;
    }
    let crowded = json!({"headers": vec![json!({"name": "h"}); 1_001]});
    let records = json!({"records": [crowded, {"value": "!!"}, {"partition": "0"}]});
    let stored = produce(&rest, "binary", "bytes", &records).await?.json(200)?;
    ensure!(column(&stored["offsets"], "error_code") == json!([42203, 42203, null]), "{stored}");
    ensure!(!stored.to_string().contains("DecodeError"), "{stored}");
    let message = produce(&rest, "json", "bytes", &json!({"records": [7]})).await?.error(422)?;
    ensure!(message.contains("expected an object"), "{message}");
    Ok(())
}

async fn a_bad_request_stores_nothing(server: &Ottla) -> Result<()> {
    let rest = server.rest();
    let valid = json!({"records": [{"value": 1}]});
    for body in [json!({}), json!({"records": []}), json!({"records": [{"value": 1}, {"valu": 2}]})]
    {
        produce(&rest, "json", "strict", &body).await?.error(422)?;
    }
    rest.header("content-type", &media_type("json"))
        .send("POST", "/topics/strict", b"{\"rec")
        .await?
        .error(400)?;
    rest.post("/topics/strict", &valid).await?.error(415)?;
    produce(&rest, "json", "strict/partitions/1", &valid).await?.error(40402)?;
    produce(&rest, "json", "__consumer_offsets", &valid).await?.error(422)?;
    ensure!(rest.get("/topics/strict/partitions/0/offsets").await?.json(200)?["end_offset"] == 6);
    Ok(())
}

async fn a_stream_is_answered_while_it_is_sent(server: &Ottla) -> Result<()> {
    let rest = server.rest();
    let cluster = rest.get("/v3/clusters").await?.json(200)?["data"][0]["cluster_id"].clone();
    let path =
        format!("/v3/clusters/{}/topics/streamed/records", cluster.as_str().context("no id")?);
    let mut connection = rest.connect().await?;
    connection.send_head("POST", &path, None).await?;
    let first = json!({
        "key": {"type": "STRING", "data": "é"},
        "value": {"type": "JSON", "data": {"a": 1}},
        "timestamp": "2026-12-31T23:59:59.999Z",
        "partition_id": 0,
    });
    connection.send_chunk(format!("{first}{{\"value\": {{\"type\": \"BIN").as_bytes()).await?;
    let mut answers = SeparatedStream::new(connection, "\r\n").await?;
    let expected = json!({
        "error_code": 200, "cluster_id": cluster, "topic_name": "streamed", "partition_id": 0, "offset": 0,
        "timestamp": "2026-12-31T23:59:59.999Z", "key": {"type": "STRING", "size": 2}, "value": {"type": "JSON", "size": 7},
    });
    let answer: Value = serde_json::from_str(&answers.next().await?.context("no answer")?)?;
    ensure!(answer == expected, "{answer}");

    let bad = r#"ARY", "data": "!"}} {"value": nope} stray {"partition_id": 99} {"value": {"type": "XML"}}"#;
    let good = r#"{"partition_id": 0, "value": {"type": "BINARY", "data": "YQ=="}}"#;
    answers
        .connection
        .send_chunk(format!("{bad}{{\"key\": null\n{}{{\"cut", good.repeat(3_000)).as_bytes())
        .await?;
    answers.connection.send_chunk(b"").await?;
    let mut all = Vec::new();
    while let Some(answer) = answers.next().await? {
        let answer: Value = serde_json::from_str(&answer)?;
        all.push(answer["offset"].as_i64().or(answer["error_code"].as_i64().map(|code| -code)));
    }
    let expected = [-400, -400, -400, -404, -400, -400].into_iter().chain(1..=3_000).chain([-400]);
    ensure!(all == expected.map(Some).collect::<Vec<_>>(), "{all:?}");
    rest.post("/v3/clusters/other/topics/streamed/records", &first).await?.error(404).map(drop)
}

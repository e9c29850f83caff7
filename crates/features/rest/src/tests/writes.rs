//! The produce of v2 and of v3, and the metadata of v2.

use anyhow::{Context, Result, ensure};
use ottla_registry::Registry;
use ottla_route_kit::{MemoryBroker, SeparatedStream};
use serde_json::{Value, json};

use super::{column, media_type, produce, produce_numbers, start};
use crate::{RestState, http_api};

#[tokio::test]
async fn metadata_shows_topics_and_offsets() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("bytes", 1, &[]).await?;
    broker.create_topic("keyed", 7, &[("retention.ms", "-1")]).await?;
    produce_numbers(&rest, "bytes", 0..3, 1).await?;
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

#[tokio::test]
async fn a_bad_record_fails_alone() -> Result<()> {
    let (broker, rest) = start().await?;
    let configs = [("cleanup.policy", "compact"), ("max.message.bytes", "2000")];
    broker.create_topic("strict", 1, &configs).await?;
    broker.create_topic("bytes", 1, &[]).await?;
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

#[tokio::test]
async fn a_setting_refuses_a_whole_list_for_one_unconvertible_record() -> Result<()> {
    let broker = MemoryBroker::start().await?;
    let mut state = RestState::start(broker.service(), Registry::new(broker.service()));
    state.rejects_whole_batch = true;
    let rest = broker.serve(http_api(state));
    broker.create_topic("whole", 1, &[]).await?;
    for (format, good, bad) in
        [("binary", json!("YQ=="), json!("!")), ("avro", json!(1), json!("a"))]
    {
        let body = json!({"value_schema": "\"int\"", "records": [{"value": good}, {"value": bad}]});
        let message = produce(&rest, format, "whole", &body).await?.error(42203)?;
        ensure!(message.contains("index 1"), "{message}");
    }
    let events = json!([{"specversion": "1.0", "id": "1", "source": "s", "type": "t"}, {}]);
    let as_batch = rest.header("content-type", "application/cloudevents-batch+json");
    as_batch.post("/topics/whole/events", &events).await?.error(42208)?;
    produce_numbers(&rest, "whole", 0..2, 1).await?;
    ensure!(rest.get("/topics/whole/partitions/0/offsets").await?.json(200)?["end_offset"] == 2);
    Ok(())
}

#[tokio::test]
async fn a_bad_request_stores_nothing() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("strict", 1, &[]).await?;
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
    ensure!(rest.get("/topics/strict/partitions/0/offsets").await?.json(200)?["end_offset"] == 0);
    Ok(())
}

#[tokio::test]
async fn a_stream_is_answered_while_it_is_sent() -> Result<()> {
    let (_broker, rest) = start().await?;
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

#[tokio::test]
async fn a_batch_of_v3_has_each_outcome_under_its_id() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("listed", 1, &[]).await?;
    let cluster = broker.service().cluster_id().to_string();
    let path = format!("/v3/clusters/{cluster}/topics/listed/records:batch");
    let text = json!({"id": "a", "value": {"type": "STRING", "data": "é"}, "timestamp": 0});
    for entries in [json!([]), json!([text, text]), json!([{"id": ""}])] {
        rest.post(&path, &json!({"entries": entries})).await?.error(42208)?;
    }
    let entries = json!([
        text,
        {"id": "b", "value": {"type": "BINARY", "data": "!"}},
        {"id": "c", "value": {"type": "AVRO", "schema": "\"int\"", "data": 7}},
        {"id": "d", "partition_id": 1},
    ]);
    let reply = rest.post(&path, &json!({"entries": entries})).await?.json(207)?;
    let expected = json!({
        "id": "a", "cluster_id": cluster, "topic_name": "listed", "partition_id": 0, "offset": 0,
        "timestamp": reply["successes"][0]["timestamp"], "value": {"type": "STRING", "size": 2},
    });
    ensure!(reply["successes"][0] == expected, "{reply}");
    ensure!(column(&reply["successes"], "id") == json!(["a", "c"]), "{reply}");
    ensure!(reply["successes"][1]["value"]["schema_id"] == 1, "{reply}");
    ensure!(column(&reply["failures"], "id") == json!(["b", "d"]), "{reply}");
    ensure!(column(&reply["failures"], "error_code") == json!([400, 404]), "{reply}");
    let invalid = format!("/v3/clusters/{cluster}/topics/no!name/records:batch");
    let reply = rest.post(&invalid, &json!({"entries": [text]})).await?.json(207)?;
    ensure!(column(&reply["failures"], "id") == json!(["a"]), "{reply}");
    Ok(())
}

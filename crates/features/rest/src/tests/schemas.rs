//! The formats with schemas, in both directions.

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_registry::Registry;
use ottla_route_kit::api_client::ApiClient;
use serde_json::{Value, json};

use super::{column, create_instance, media_type, poll, produce, start, subscribe};

const AVRO: &str =
    r#"{"type":"record","name":"shop.Order","fields":[{"name":"note","type":["null","string"]}]}"#;
const PROTOBUF: &str = r#"syntax = "proto3"; package shop; message Item { string note = 1; }"#;
const JSON_SCHEMA: &str =
    r#"{"title":"Note","type":"object","properties":{"note":{"type":"string"}}}"#;

#[tokio::test]
async fn records_are_encoded_and_decoded_by_their_schemas() -> Result<()> {
    let (broker, rest) = start().await?;
    let cases = [
        ("avro", AVRO, json!({"note": {"string": "a"}}), &b"\0\0\0\0\x01\x02\x02a"[..]),
        ("protobuf", PROTOBUF, json!({"note": "a"}), b"\0\0\0\0\x02\0\x0a\x01a"),
        ("jsonschema", JSON_SCHEMA, json!({"note": "a"}), b"\0\0\0\0\x03{\"note\":\"a\"}"),
    ];
    for (format, schema, value, bytes) in cases {
        broker.create_topic(format, 1, &[]).await?;
        let records = json!([{"value": value}, {"value": {"note": [7]}}, {"value": null}]);
        produce(&rest, format, format, &json!({"records": records})).await?.error(42202)?;
        let stored =
            produce(&rest, format, format, &json!({"value_schema": schema, "records": records}))
                .await?
                .json(200)?;
        ensure!(column(&stored["offsets"], "error_code") == json!([null, 42203, null]), "{stored}");
        let by_id =
            json!({"value_schema_id": stored["value_schema_id"], "records": [{"value": value}]});
        produce(&rest, format, format, &by_id).await?.json(200)?;
        let raw = rest.get(&format!("/topics/{format}/partitions/0/records?format=binary")).await?;
        ensure!(raw.json(200)?["records"][0]["value"] == STANDARD.encode(bytes), "{format}");

        let instance = create_instance(&rest, format, "reader", json!({"format": format})).await?;
        subscribe(&rest, &instance, format).await?;
        let read = poll(&rest.header("accept", &media_type(format)), &instance, 3).await?;
        ensure!(column(&read, "value") == json!([value, null, value]), "{read}");
    }
    let keyed = json!({"value_schema_id": 1, "records": [{"key": 1}]});
    produce(&rest, "avro", "avro", &keyed).await?.error(42201)?;
    for schema in [
        json!({"value_schema": "nonsense"}),
        json!({"value_schema_id": 99}),
        json!({"value_schema_id": 2}),
    ] {
        let mut body = schema;
        body["records"] = json!([{"value": 1}]);
        produce(&rest, "avro", "avro", &body).await?.error(42205)?;
    }
    let foreign = rest.get("/topics/protobuf/partitions/0/records?format=avro").await?.json(200)?;
    ensure!(
        foreign["records"][0]["error"].as_str().is_some_and(|error| error.contains("PROTOBUF")),
        "{foreign}"
    );
    a_stream_names_schemas_in_every_way(&rest).await?;
    Ok(())
}

async fn a_stream_names_schemas_in_every_way(rest: &ApiClient) -> Result<()> {
    let clusters = rest.get("/v3/clusters").await?.json(200)?;
    let cluster = clusters["data"][0]["cluster_id"].as_str().context("no id")?;
    let order = json!({"note": null});
    let cases = [
        (json!({"data": order}), json!(["AVRO", "avro-value", 1, 1])),
        (json!({"schema_version": 1, "data": order}), json!(["AVRO", "avro-value", 1, 1])),
        (json!({"schema_id": 1, "data": order}), json!(["AVRO", "avro-value", 1, 1])),
        (
            json!({"subject": "protobuf-value", "data": {}}),
            json!(["PROTOBUF", "protobuf-value", 2, 1]),
        ),
        (
            json!({"type": "AVRO", "schema": AVRO, "subject_name_strategy": "RECORD_NAME", "data": order}),
            json!(["AVRO", "shop.Order", 1, 1]),
        ),
        (
            json!({"type": "PROTOBUF", "schema": PROTOBUF, "subject_name_strategy": "TOPIC_RECORD_NAME", "data": {}}),
            json!(["PROTOBUF", "avro-shop.Item", 2, 1]),
        ),
        (
            json!({"type": "JSONSCHEMA", "schema": JSON_SCHEMA, "subject_name_strategy": "RECORD_NAME", "data": {}}),
            json!(["JSONSCHEMA", "Note", 3, 1]),
        ),
        (json!({"schema_version": 2, "data": order}), json!(42205)),
        (json!({"type": "AVRO", "schema": "\"int\"", "data": 1}), json!(40901)),
        (json!({"schema_id": 1, "data": 7}), json!(400)),
        (json!({"type": "JSON", "schema_id": 1}), json!(400)),
    ];
    let body: String = cases.iter().map(|(value, _)| json!({"value": value}).to_string()).collect();
    let reply = rest
        .send("POST", &format!("/v3/clusters/{cluster}/topics/avro/records"), body.as_bytes())
        .await?
        .text();
    ensure!(reply.lines().count() == cases.len(), "{reply}");
    for (answer, (_, expected)) in reply.lines().zip(&cases) {
        let answer: Value = serde_json::from_str(answer)?;
        let found = match &answer["value"] {
            Value::Null => answer["error_code"].clone(),
            value => json!([
                value["type"],
                value["subject"],
                value["schema_id"],
                value["schema_version"]
            ]),
        };
        ensure!(found == *expected, "{answer} is not {expected}");
    }
    Ok(())
}

#[tokio::test]
async fn an_avro_record_drops_extra_members_but_no_whole_value() -> Result<()> {
    let (broker, rest) = start().await?;
    broker.create_topic("extra", 1, &[]).await?;
    let inner = json!({"type": "record", "name": "In", "fields": [{"name": "n", "type": "int", "default": 0}]});
    let schema = json!({"type": "record", "name": "Out", "fields": [{"name": "in", "type": ["null", inner]}]});
    let values = [
        json!({"in": {"In": {"n": 1, "x": 2}}, "y": [3]}),
        json!({"in": {"n": 2, "x": 2}}),
        json!({"in": {"Misspelt": {"n": 3}}}),
        json!({"y": 4}),
    ];
    let records = values.map(|value| json!({"value": value}));
    let body = json!({"value_schema": schema.to_string(), "records": records});
    let stored = produce(&rest, "avro", "extra", &body).await?.json(200)?;
    ensure!(
        column(&stored["offsets"], "error_code") == json!([null, null, 42203, 42203]),
        "{stored}"
    );
    let read = rest.get("/topics/extra/partitions/0/records?format=avro").await?.json(200)?;
    let expected = [1, 2].map(|number| json!({"in": {"In": {"n": number}}}));
    ensure!(column(&read["records"], "value") == json!(expected), "{read}");
    Ok(())
}

#[tokio::test]
async fn validation_refuses_one_record() -> Result<()> {
    let (broker, rest) = start().await?;
    let registry = Registry::new(broker.service());
    let _validator = ottla_registry::install_validator(&registry);
    broker.create_topic("checked", 1, &[("ottla.schema.validation", "full")]).await?;
    broker
        .serve(ottla_registry::http_api(registry))
        .post("/subjects/checked-value/versions", &json!({"schema": AVRO}))
        .await?
        .json(200)?;
    // Schema 1 with a null, with a branch that it lacks, and no schema at all.
    let values = ["AAAAAAEA", "AAAAAAEI", "AAAAAAEA", "YQ==", "AAAAAAEA"];
    let records: Vec<_> = values.iter().map(|value| json!({"value": value})).collect();
    let stored =
        produce(&rest, "binary", "checked", &json!({"records": records})).await?.json(200)?;
    ensure!(column(&stored["offsets"], "offset") == json!([0, null, 1, null, 2]), "{stored}");
    Ok(())
}

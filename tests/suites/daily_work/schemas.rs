//! Records by schema: `topic produce`, `topic consume`, and the API of the console.

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_tests::ottla::Ottla;
use ottla_tests::{Scratch, http};
use rdkafka::config::ClientConfig;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use serde_json::{Value, json};

use super::{Operator, RUN_WITHIN};

const AVRO_ORDER: &str =
    r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}"#;

const PROTOBUF_EVENTS: &str = r#"syntax = "proto3";
    message Ping {} message Reading { string place = 1; repeated double values = 2; }"#;

#[tokio::test]
async fn records_are_encoded_and_decoded_by_their_schemas() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("daily-schemas")?;
    let mut server = Ottla::new(&scratch, "ottla")?.with_http()?;
    server.start().await?;
    let operator = Operator { bootstrap: server.bootstrap() };
    encodes_by_the_subjects_of_the_topic(&server, &operator).await?;
    encodes_by_a_chosen_schema(&server, &operator).await?;
    shows_the_records_that_it_cannot_decode(&server, &operator).await?;
    pages_have_every_record_of_many_schemas(&server, &operator).await?;

    server.stop().await?;
    server.remove_env("OTTLA__REGISTRY__LISTEN");
    server.start().await?;
    the_console_needs_no_listener(&server).await?;
    operator.refuses("topic consume orders --exit --decode", 1, "registry.listen").await?;
    scratch.done();
    Ok(())
}

async fn register(server: &Ottla, subject: &str, format: &str, schema: &str) -> Result<u8> {
    let body = json!({"schemaType": format, "schema": schema});
    let reply = server.registry().post(&format!("/subjects/{subject}/versions"), &body).await?;
    Ok(reply.json(200)?["id"].as_u64().context("no id")?.try_into()?)
}

async fn console(server: &Ottla, path: &str) -> Result<Value> {
    let (_, body) = http::get(server.admin_port(), &format!("/v1/{path}")).await?;
    serde_json::from_str(&body).context(body)
}

/// The JSON of a key or value in a page of the console.
fn decoded(field: &Value) -> Result<String> {
    let base64 = field["json"]["base64"].as_str().with_context(|| field.to_string())?;
    Ok(String::from_utf8(BASE64_STANDARD.decode(base64)?)?)
}

async fn encodes_by_the_subjects_of_the_topic(server: &Ottla, operator: &Operator) -> Result<()> {
    operator.ask("topic create orders -p 1").await?;
    let remedy = "'orders-value' not found; add a schema with `ottla schema register`";
    operator.refuses("topic produce orders --encode", 4, remedy).await?;
    let id = register(server, "orders-value", "AVRO", AVRO_ORDER).await?;
    operator.run("topic produce orders --encode -k ;", b"plain;{\"id\": 1}\n\n", 0).await?;
    let (stored, _) = operator.run("topic consume orders --exit", b"", 0).await?;
    ensure!(stored == [0, 0, 0, 0, id, 2, b'\n'], "{stored:?}");

    register(server, "orders-key", "JSON", r#"{"type":"string"}"#).await?;
    let input = b"\"k\";{\"id\":9007199254740993}\n\"k\";{\"id\":true}\n\"k\";{\"id\":3}\n";
    let (_, errors) = operator.run("topic produce orders --encode -k ;", input, 1).await?;
    for part in ["line 2: the value does not fit schema", "line 1 is stored, and no later"] {
        ensure!(errors.contains(part), "{errors}");
    }
    let line = "topic consume orders --exit --decode -k ;";
    let (printed, warnings) = operator.run(line, b"", 0).await?;
    ensure!(
        printed == b"plain;{\"id\":1}\n\"k\";{\"id\":9007199254740993}\n" && warnings.is_empty()
    );
    let record = operator.json("topic consume orders --last 1 --decode=value").await?;
    ensure!(record["valueDecoded"] == json!({"id": 9_007_199_254_740_993_i64}), "{record}");
    ensure!(record["valueBase64"].is_string() && record.get("keyDecoded").is_none(), "{record}");
    Ok(())
}

async fn encodes_by_a_chosen_schema(server: &Ottla, operator: &Operator) -> Result<()> {
    operator.ask("topic create events -p 2 -c max.message.bytes=1000").await?;
    let id = register(server, "sensors", "PROTOBUF", PROTOBUF_EVENTS).await?;
    // These lines fit one request, and their records do not.
    let line = format!("{{\"place\":\"attic\",\"values\":[{}1]}}\n", "1,".repeat(49));
    let produce = "topic produce events --value-schema sensors@1 --value-message Reading";
    operator.run(produce, line.repeat(5).as_bytes(), 0).await?;
    operator.run(&format!("topic produce events --value-schema {id}"), b"{}", 0).await?;
    let printed = operator.ask("topic consume events --last 10 --decode").await?;
    ensure!(printed.matches("attic\",\"values\":[1.0,").count() == 5, "{printed}");
    ensure!(printed.lines().count() == 6 && printed.contains("{}\n"), "{printed}");
    let avro = "topic produce events --value-schema orders-value --value-message Order";
    operator.refuses(avro, 2, "needs a Protobuf schema").await?;
    operator.refuses("topic produce events --key-schema 1", 2, "--key-separator").await
}

async fn shows_the_records_that_it_cannot_decode(
    server: &Ottla,
    operator: &Operator,
) -> Result<()> {
    operator.ask("topic create mixed -p 1").await?;
    let version = server.registry().get("/subjects/orders-value/versions/1").await?.json(200)?;
    let id = u8::try_from(version["id"].as_u64().context("no id")?)?;
    let guid =
        u128::from_str_radix(&version["guid"].as_str().context("no GUID")?.replace('-', ""), 16)?;
    let header = [&[1][..], &guid.to_be_bytes()].concat();
    let header = Header { key: "__value_schema_id", value: Some(&header) };
    let producer: BaseProducer =
        ClientConfig::new().set("bootstrap.servers", server.bootstrap()).create()?;
    let values: [&[u8]; 3] = [b"text", &[0, 0, 0, 9, 9, 2], &[0, 0, 0, 0, id, 0x80]];
    let records = values.map(|value| BaseRecord::<(), [u8]>::to("mixed").payload(value));
    let by_header = BaseRecord::to("mixed").payload(&[14_u8][..]);
    let by_header = by_header.headers(OwnedHeaders::new().insert(header));
    for record in records.into_iter().chain([BaseRecord::to("mixed"), by_header]) {
        producer.send(record).map_err(|(error, _)| error)?;
    }
    producer.flush(RUN_WITHIN)?;

    let (printed, warnings) = operator.run("topic consume mixed --exit --decode", b"", 0).await?;
    ensure!(printed == [&values.join(&b'\n')[..], b"\n\n{\"id\":7}\n"].concat(), "{printed:?}");
    ensure!(warnings.lines().count() == 3, "{warnings}");
    ensure!(warnings.contains("offset 2: the value is not decoded"), "{warnings}");
    let record = operator.json("topic consume mixed --from 1 -n 1 --decode").await?;
    ensure!(
        record["valueError"].as_str().is_some_and(|reason| reason.contains("2313")),
        "{record}"
    );

    let page = console(server, "records?topic=mixed&decode=true").await?;
    let shown = |at: usize| &page["items"][at]["decodedValue"];
    ensure!(shown(0).is_null() && shown(3).is_null(), "{page}");
    ensure!(shown(1)["schema"].is_null() && shown(1)["error"].is_string(), "{page}");
    ensure!(shown(2)["schema"]["id"] == id && shown(2)["error"].is_string(), "{page}");
    ensure!(decoded(shown(4))? == r#"{"id":7}"#);
    Ok(())
}

/// One batch names more schemas than a page of the console reads.
async fn pages_have_every_record_of_many_schemas(
    server: &Ottla,
    operator: &Operator,
) -> Result<()> {
    operator.ask("topic create many -p 1").await?;
    let input: Vec<u8> = (32..112).flat_map(|id| [0, 0, 0, 1, id, b'\n']).collect();
    operator.run("topic produce many --raw", &input, 0).await?;
    let mut offsets = Vec::new();
    let mut cursor = "0.0".to_owned();
    for _ in 0..80 {
        let page =
            console(server, &format!("records?topic=many&decode=true&cursor={cursor}")).await?;
        let items = page["items"].as_array().context("no items")?;
        ensure!(!items.is_empty() && items.len() <= 32, "{page}");
        offsets.extend(items.iter().filter_map(|record| record["offset"].as_i64()));
        if page["isAtEnd"] == true {
            break;
        }
        cursor = page["cursor"].as_str().context("no cursor")?.to_owned();
    }
    ensure!(offsets.iter().copied().eq(0..80), "{offsets:?}");
    let (_, warnings) = operator.run("topic consume many --exit --decode", b"", 0).await?;
    ensure!(warnings.lines().count() == 21 && warnings.contains("more records"), "{warnings}");
    Ok(())
}

async fn the_console_needs_no_listener(server: &Ottla) -> Result<()> {
    let search = "records?topic=orders&filter=9007199254740993";
    ensure!(console(server, search).await?["items"] == json!([]));
    let page = console(server, &format!("{search}&decode=true")).await?;
    let record = &page["items"][0];
    ensure!(page["scanned"] == 2 && record["offset"] == 1, "{page}");
    ensure!(decoded(&record["decodedKey"])? == "\"k\"");
    ensure!(record["decodedValue"]["schema"]["subject"] == "orders-value", "{page}");

    let list = console(server, "subjects?search=ORDERS&skip=1").await?;
    ensure!(list["total"] == 2 && list["items"][0]["subject"] == "orders-value", "{list}");
    let subject = console(server, "subject?subject=sensors").await?;
    ensure!(
        subject["versions"] == json!([1]) && subject["compatibility"] == "BACKWARD",
        "{subject}"
    );
    ensure!(
        console(server, "schema?subject=orders-value&version=1").await?["schema"] == AVRO_ORDER
    );
    let (status, _) = http::get(server.admin_port(), "/v1/schema?subject=nothing").await?;
    ensure!(status == 404);
    Ok(())
}

//! Sources in the REST API.

use std::ops::RangeInclusive;

use anyhow::{Context, Result, ensure};
use ottla_tests::api_client::{ApiClient, ApiReply};
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla;
use ottla_tests::security::{ADMIN, PASSWORD, SecurityFiles};
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, process, root, short_or, topic};
use serde_json::{Value, json};
use tokio::process::Command;

use super::check_committed;

pub(super) async fn start(scratch: &Scratch) -> Result<Ottla> {
    let mut server = Ottla::new(scratch, "server")?.with_http()?;
    server.start().await?;
    Ok(server)
}

/// An append to the topic `t`, of records whose values are their positions.
pub(super) fn numbers(numbers: RangeInclusive<u64>) -> Value {
    let record = |number| json!({"position": number, "value": number, "partition": 0});
    json!({"topic": "t", "records": numbers.map(record).collect::<Vec<_>>()})
}

fn with(mut body: Value, name: &str, value: Value) -> Value {
    body[name] = value;
    body
}

pub(super) async fn append(rest: &ApiClient, body: &Value) -> Result<ApiReply> {
    rest.post("/sources/s/records", body).await
}

/// Checks that an append fails for one record.
fn check_refused(reply: &ApiReply, code: u32, record: usize) -> Result<()> {
    let body = reply.json((code / 100) as u16)?;
    ensure!(body["error_code"] == code && body["record"] == record, "{body}");
    Ok(())
}

#[tokio::test]
async fn conditions_epochs_and_large_numbers_hold() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("appends-http")?;
    let server = start(&scratch).await?;
    let rest = &server.rest();
    rest.get("/sources/s").await?.error(40406)?;
    let first = with(numbers(1..=2), "expected_position", Value::Null);
    ensure!(append(rest, &first).await?.json(200)?["appended"] == 2);
    let conflict = append(rest, &first).await?.json(409)?;
    ensure!(conflict["error_code"] == 40906 && conflict["position"] == 2, "{conflict}");
    append(rest, &with(numbers(3..=3), "expected_position", json!("2"))).await?.json(200)?;
    append(rest, &with(numbers(4..=4), "expected", json!(3))).await?.error(422)?;
    for position in [json!(-1), json!(1.5), json!("x"), json!(null), json!(1e30)] {
        let records = json!([{"position": position, "value": 0}]);
        append(rest, &with(numbers(4..=4), "records", records)).await?.error(422)?;
    }
    let unordered = json!([{"position": 5, "value": 5}, {"position": 4, "value": 4}]);
    check_refused(&append(rest, &with(numbers(4..=4), "records", unordered)).await?, 42209, 1)?;

    let pair = json!([{"position": "1:1", "value": 4}]);
    check_refused(&append(rest, &with(numbers(4..=4), "records", pair)).await?, 42209, 0)?;

    let open = async || rest.send("POST", "/sources/s/open", b"").await?.json(200);
    let earlier = open().await?["epoch"].clone();
    let epoch = open().await?["epoch"].clone();
    append(rest, &numbers(4..=4)).await?.error(40905)?;
    append(rest, &with(numbers(4..=4), "epoch", earlier)).await?.error(40905)?;
    let invented =
        append(rest, &with(numbers(4..=4), "epoch", json!(i64::MAX))).await?.json(409)?;
    ensure!(invented["message"].to_string().contains("no opening has returned"), "{invented}");
    append(rest, &with(numbers(3..=4), "epoch", epoch.clone())).await?.json(200)?;

    let odd = (1u64 << 53) + 1;
    for position in [json!(odd), json!((odd + 2).to_string()), json!(u64::MAX)] {
        let text = position.to_string().replace('"', "");
        append(rest, &json!({"epoch": epoch, "advance_to": position})).await?.json(200)?;
        let source = rest.get("/sources/s").await?.json(200)?;
        ensure!(source["position"] == text.parse::<u64>()? && source["position_text"] == text);
    }
    rest.get("/sources/s?archived=true").await?.json(200)?;
    let client = ottla::connect(&server.bootstrap()).await?;
    ensure!(client.source_position("s").await? == Some(u64::MAX.into()));
    check_committed(&client, "t", 1..=4).await?;
    ensure!(rest.get("/sources").await?.json(200)?["sources"][0]["epoch"] == epoch);
    ensure!(rest.get("/sources?after=s").await?.json(200)?["sources"] == json!([]));
    rest.delete("/sources/s").await?.json(204)?;
    rest.delete("/sources/s").await?.error(40406)?;
    append(rest, &with(numbers(5..=5), "epoch", epoch)).await?.error(40406)?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn schemas_encode_and_validate_and_a_bad_record_fails_the_append() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("appends-schemas")?;
    let server = start(&scratch).await?;
    let configs = [("ottla.schema.validation", "full"), ("max.message.bytes", "1000")];
    topic::create_with(&server.bootstrap(), "t", 1, &configs).await?;
    let in_format = |format: &str| {
        server.rest().header("content-type", &format!("application/vnd.kafka.{format}.v2+json"))
    };
    let avro = in_format("avro");
    check_refused(&append(&avro, &numbers(1..=2)).await?, 42202, 0)?;
    let mut body = with(numbers(1..=3), "value_schema", json!("\"long\""));
    body["records"][2]["topic"] = json!("u");
    body["records"][1]["value"] = json!("two");
    check_refused(&append(&avro, &body).await?, 42203, 1)?;
    body["records"][1]["value"] = json!(2);
    ensure!(append(&avro, &body).await?.json(200)?["appended"] == 3);

    // The first value is the number 4 by schema 1.
    for (value, code) in [("YQ==".to_owned(), 42207), ("A".repeat(2_000), 41301)] {
        let records =
            json!([{"position": 4, "value": "AAAAAAEI"}, {"position": 5, "value": value}]);
        let reply =
            append(&in_format("binary"), &json!({"topic": "t", "records": records})).await?;
        check_refused(&reply, code, 1)?;
    }
    ensure!(server.rest().get("/sources/s").await?.json(200)?["position"] == 3);
    let page = server.rest().get("/topics/t/partitions/0/records?format=avro").await?.json(200)?;
    let records = page["records"].as_array().context("no records")?;
    ensure!(records.iter().map(|record| &record["value"]).eq([&json!(1), &json!(2)]), "{page}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn concurrent_retries_at_two_brokers_store_each_record_once() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    let scratch = Scratch::new("appends-retries")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a", "b"], None)?.with_http()?;
    cluster.start().await?;
    let first = &cluster.brokers[0].rest();
    let second = &cluster.brokers[1].rest();
    let rounds = short_or(4, 100);
    for round in 0..rounds {
        let body = &numbers(10 * round + 1..=10 * round + 10);
        let replies = tokio::try_join!(
            append(first, body),
            append(second, body),
            append(first, body),
            append(second, body)
        )?;
        let mut appended = 0;
        for reply in <[ApiReply; 4]>::from(replies) {
            appended += reply.json(200)?["appended"].as_u64().context("no count")?;
        }
        ensure!(appended == 10, "round {round}: {appended} records");
    }
    check_committed(&ottla::connect(&cluster.bootstrap()).await?, "t", 1..=10 * rounds).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_source_needs_the_rights_on_its_id_and_its_topics() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("appends-rights")?;
    let files = SecurityFiles::new(&scratch)?;
    let mut server = files.secure(Ottla::new(&scratch, "server")?.with_http()?);
    server.start().await?;
    files.create_user(&server, "ada").await?;
    files.allow(&server, "ada", "t").await?;
    let secured = server.rest().over_tls(files.authority.trusted());
    let ada = &secured.basic("ada", PASSWORD);
    append(&secured.basic(ADMIN, PASSWORD), &numbers(1..=1)).await?.json(200)?;
    ada.get("/sources/s").await?.error(40301)?;
    ensure!(ada.get("/sources").await?.json(200)?["sources"] == json!([]));

    let allow = "acl create --allow-principal User:ada --transactional-id s --operation";
    files.ask(&server, &format!("{allow} describe")).await?;
    ensure!(ada.get("/sources/s").await?.json(200)?["position"] == 1);
    append(ada, &numbers(1..=1)).await?.error(40301)?;
    ada.send("POST", "/sources/s/open", b"").await?.error(40301)?;
    ada.delete("/sources/s").await?.error(40301)?;

    files.ask(&server, &format!("{allow} write")).await?;
    let mut body = numbers(2..=3);
    body["records"][1]["topic"] = json!("secret");
    check_refused(&append(ada, &body).await?, 40301, 1)?;
    ensure!(append(ada, &numbers(2..=3)).await?.json(200)?["appended"] == 2);
    ada.send("POST", "/sources/s/open", b"").await?.json(200)?;
    server.until_logged(&["OpenSource", "ada"]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_session_of_the_manual_prints_what_it_shows() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("appends-manual")?;
    let server = start(&scratch).await?;
    let page = std::fs::read_to_string(root().join("docs/appends.md"))?;
    let page = page.replace("127.0.0.1:8082", &server.rest().address().to_string());
    let session = page.split("```").find_map(|block| block.strip_prefix("console"));
    for step in session.context("no session")?.split("\n$ ").skip(1) {
        let joined = step.replace("\\\n", "");
        let (typed, shown) = joined.split_once('\n').context("no output")?;
        let mut shell = Command::new("sh");
        shell.env("NO_PROXY", "127.0.0.1").arg("-c").arg(typed);
        let printed = process::run(shell, SOON).await?;
        ensure!(printed.trim() == shown.trim(), "{typed}: {printed}");
    }
    scratch.done();
    Ok(())
}

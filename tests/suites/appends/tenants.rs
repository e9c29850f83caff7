//! Sources and holds beside aliases, quotas and the limits of namespaces.

use std::time::Duration;

use anyhow::{Result, ensure};
use ottla::{ErrorKind, Options, Record, SourceRecord, StepFactory, StepInputConfig};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use serde_json::json;

use super::http::{append, numbers, start};
use super::{check_committed, committed, numbered, refusal};

#[tokio::test]
async fn records_under_two_names_of_a_topic_keep_their_order() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("appends-alias")?;
    let server = start(&scratch).await?;
    let client = ottla::connect(&server.bootstrap()).await?;
    client.create_topic("t", 1, &[]).await?;
    server.ask("alias create second t").await?;
    let mut body = numbers(1..=6);
    for index in [1, 3, 5] {
        body["records"][index]["topic"] = json!("second");
    }
    append(&server.rest(), &body).await?.json(200)?;
    let name_of = |number: u64| ["t", "second"][number as usize % 2];
    let records: Vec<_> = (7..=12).map(|number| numbered(number, name_of(number))).collect();
    client.open_source("s").await?.append(&records).await?;
    check_committed(&client, "t", 1..=12).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn an_append_that_a_quota_makes_too_slow_is_refused_with_that_reason() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("appends-quota")?;
    let server = start(&scratch).await?;
    // The announced pause of 30 seconds is longer than this.
    let options = Options::new().timeout(Duration::from_secs(25));
    let client = options.connect(&server.bootstrap()).await?;
    client.create_topic("t", 1, &[("max.message.bytes", "100000")]).await?;
    let value = "1".repeat(60_000);
    let mut source = client.open_source("library").await?;
    // Each client id has a quota of its own.
    server.ask_as_client("quota set --default client-id producer_byte_rate=1KiB").await?;

    let mut body = numbers(1..=2);
    body["records"][0]["value"] = json!(value);
    body["records"][1]["value"] = json!(value);
    let reply = append(&server.rest(), &body).await?.json(413)?;
    ensure!(reply["error_code"] == 41302, "{reply}");
    ensure!(reply["message"].to_string().contains("smaller appends"), "{reply}");

    client.create_topic("u", 1, &[]).await?;
    let large = |number: u64| SourceRecord::new(number, "u", Record::new(value.repeat(10)));
    let error = refusal(source.append(&[large(1), large(2)]).await, ErrorKind::Invalid)?;
    ensure!(error.exceeds_quota() && error.to_string().contains("smaller appends"), "{error}");

    server.ask_as_client("quota set --default client-id producer_byte_rate=1GiB").await?;
    ensure!(client.sources().await?.iter().all(|source| source.position.is_none()));
    ensure!(committed(&client, "t").await?.is_empty());
    ensure!(source.append(&[large(1), large(2)]).await?.appended == 2);
    scratch.done();
    Ok(())
}

/// Shares the compacted topic `t`, which has a replaced value, as `feed`. Returns a client of the namespace `red`.
async fn share_with_red(server: &Ottla) -> Result<ottla::Ottla> {
    let owner = ottla::connect(&server.bootstrap()).await?;
    owner.create_topic("t", 1, &[("cleanup.policy", "compact")]).await?;
    let keyed = |value: &'static str| Record::new(value).with_key("k");
    owner.producer().await?.send("t", [keyed("1"), keyed("2")]).await?;
    server.ask("namespace create red --limit transactional.ids=1").await?;
    server.ask("alias create feed t --from default --namespace red").await?;
    Ok(Options::new().set("ottla.namespace", "red").connect(&server.bootstrap()).await?)
}

#[tokio::test]
async fn an_input_counts_as_a_transactional_id_of_its_namespace() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("appends-ids")?;
    let server = start(&scratch).await?;
    let red = share_with_red(&server).await?;
    let factory = StepFactory::new(&red);
    let config = || StepInputConfig::new(["feed"]);
    for _ in 0..2 {
        factory.input("first", config()).await?;
    }
    let of_input = refusal(factory.input("second", config()).await, ErrorKind::Invalid)?;
    let of_source = refusal(red.open_source("third").await, ErrorKind::Invalid)?;
    for error in [of_input, of_source] {
        ensure!(error.to_string().contains("limit transactional.ids"), "{error}");
    }
    let contents = server.ask("namespace describe red").await?;
    ensure!(contents.contains("first") && !contents.contains("second"), "{contents}");
    scratch.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn a_purge_names_the_holder_of_a_shared_topic_until_the_share_ends() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("appends-shared")?;
    let mut server = Ottla::new(&scratch, "server")?
        .env("OTTLA__SWEEP__INTERVAL", "100ms")
        .env("OTTLA__SWEEP__CONDEMNED_DELAY", "100ms");
    server.start().await?;
    let red = share_with_red(&server).await?;
    StepFactory::new(&red).input("first", StepInputConfig::new(["feed"])).await?;
    let (status, _, errors) = server.run_beside("topic purge t").await?;
    ensure!(!status.success() && errors.contains("first of namespace red holds"), "{errors}");
    ensure!(errors.contains("--namespace red") && !errors.contains("compaction.lag"), "{errors}");
    server.ask("alias delete feed --namespace red --yes").await?;
    server.succeed("topic purge t").await?;
    let owner = ottla::connect(&server.bootstrap()).await?;
    let wait = Wait::new("the broker's view of the compaction", SOON);
    while committed(&owner, "t").await? != [2] {
        wait.pause().await?;
    }
    scratch.done();
    Ok(())
}

//! Each committed record is one row, whenever its writer dies.

use std::time::Duration;

use anyhow::Result;
use ottla_env::delay;
use ottla_tests::ottla::Ottla;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, short_or, topic};
use rdkafka::producer::Producer;
use serde_json::json;

use super::{catalog_url, column, enable, read_table, until_table, until_written, with_catalog};
use crate::links::traffic::{self, numbered};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_table_in_a_bucket_has_each_committed_record_once_after_kills_and_a_restore() -> Result<()>
{
    ottla_tests::isolate!(Light, "iceberg", "versitygw");
    let scratch = Scratch::new("tables-kills")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let mut node = with_catalog(Ottla::new(&scratch, "ottla")?.on_s3(&s3))?;
    node.start().await?;
    let bootstrap = &node.bootstrap();
    topic::create(bootstrap, "orders", 3).await?;
    enable(&node, "orders", "key_value").await?;
    for round in 0..short_or(5, 50) {
        let shop = traffic::transactional(bootstrap)?;
        traffic::write(bootstrap, "orders", 0, &numbered("plain", 0..1))?;
        until_written(&node, "orders").await?;
        for (partition, commits) in [(0, true), (1, false), (1, true), (2, round % 2 == 0)] {
            shop.begin_transaction()?;
            traffic::send(
                &shop,
                "orders",
                partition,
                &numbered(&format!("{round}-{commits}"), 0..200),
            )?;
            if commits { shop.commit_transaction(SOON)? } else { shop.abort_transaction(SOON)? }
        }
        // The kills fall before, into and after the commit of these records.
        delay(Duration::from_millis(600 + round * 370 % 1_500)).await;
        node.kill().await?;
        if round % 5 == 3 {
            std::fs::remove_dir_all(node.data().join("controller"))?;
            node.succeed("controller restore").await?;
        }
        node.start().await?;
    }
    until_written(&node, "orders").await?;
    let rows = read_table(&["pyiceberg", &catalog_url(&node), "orders"]).await?;
    let records = traffic::read(bootstrap, "orders")?;
    let offsets: Vec<i64> = records.iter().map(|record| record.offset).collect();
    assert_eq!(column(&rows, "offset"), json!(offsets));
    assert_eq!(column(&rows, "value"), json!(traffic::values(bootstrap, "orders")?));
    drop((node, s3));
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mirror_that_is_copied_again_does_not_double_the_rows_of_its_table() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("tables-mirror")?;
    let mut source = Ottla::new(&scratch, "east")?;
    let mut mirror = Ottla::new(&scratch, "west")?;
    tokio::try_join!(source.start(), mirror.start())?;
    topic::create(&source.bootstrap(), "orders", 1).await?;
    traffic::write(&source.bootstrap(), "orders", 0, &numbered("order", 0..5))?;
    enable(&source, "orders", "key_value").await?;
    mirror.ask(&format!("link create east --source {}", source.bootstrap())).await?;
    mirror.ask("link status east --wait").await?;
    until_table(&mirror, "orders", |report| report["rows"] == 5).await?;
    topic::delete(&mirror.bootstrap(), "orders").await?;
    let report = until_table(&mirror, "orders", |report| report["state"] == "failing").await?;
    assert_eq!(report["rows"], 5, "{report}");
    drop((source, mirror));
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_table_of_a_mirror_waits_for_the_schemas_that_its_link_copies() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("tables-mirrored-schemas")?;
    let mut source = Ottla::new(&scratch, "east")?.with_http()?;
    let mut mirror = Ottla::new(&scratch, "west")?.with_http()?;
    tokio::try_join!(source.start(), mirror.start())?;
    let register = async |node: &Ottla, subject: &str, field: &str, kind: &str| {
        let fields = json!([{"name": field, "type": kind, "default": 0}]);
        let schema = json!({"type": "record", "name": "Order", "fields": fields}).to_string();
        let path = format!("/subjects/{subject}/versions");
        node.registry().post(&path, &json!({"schema": schema})).await?.json(200)
    };
    // The id 1 has another schema at each site, and only the source's fits the first record.
    register(&mirror, "own-value", "age", "double").await?;
    topic::create(&source.bootstrap(), "orders", 1).await?;
    enable(&source, "orders", "schema").await?;
    let flags = format!("--source {} --prefix east.", source.bootstrap());
    let registry = source.registry();
    mirror.ask(&format!("link create east {flags} --schema-registry {}", registry.url())).await?;
    mirror.ask("link status east --wait").await?;
    let values = ["\0\0\0\0\x01\x02", "\0\0\0\0\x02\x04"];
    for (field, value) in ["amount", "total"].into_iter().zip(values) {
        register(&source, "orders-value", field, "long").await?;
        traffic::write(&source.bootstrap(), "orders", 0, &[value.to_owned()])?;
    }
    until_table(&mirror, "east.orders", |report| report["rows"] == 2).await?;

    // A link that copies no schemas leaves the table to the operator.
    let flags = format!("--source {} --prefix bare.", source.bootstrap());
    mirror.ask(&format!("link create bare {flags}")).await?;
    mirror.ask("link status bare --wait").await?;
    assert!(!mirror.ask("topic describe bare.orders").await?.contains("ottla.iceberg.mode"));
    assert!(mirror.ask("topic describe east.orders").await?.contains("ottla.iceberg.mode"));

    register(&source, "orders-value", "tax", "long").await?;
    let wait = Wait::new("the third schema", SOON);
    let third = "/subjects/:.east:east.orders-value/versions/3";
    while mirror.registry().get(third).await?.json(200).is_err() {
        wait.pause().await?;
    }

    // The switch skips ids, so only earlier ones can be equal in both contexts.
    register(&mirror, "other-value", "height", "double").await?;
    assert_eq!(register(&mirror, "east.orders-Order", "weight", "double").await?["id"], 3);

    // Producers still get the copied ids after the switch.
    mirror.ask("link promote east --yes").await?;
    mirror.ask("topic alter east.orders --set ottla.schema.validation=full").await?;
    traffic::write(&mirror.bootstrap(), "east.orders", 0, &values.map(str::to_owned))?;
    until_table(&mirror, "east.orders", |report| report["rows"] == 4).await?;

    // Both contexts have the id 3 for this topic, and only the schema under the record's name fits.
    let weight = "\0\0\0\0\x03\0\0\0\0\0\0\0\0";
    traffic::write(&mirror.bootstrap(), "east.orders", 0, &[weight, values[1]].map(str::to_owned))?;
    until_table(&mirror, "east.orders", |report| report["rows"] == 6).await?;
    drop((source, mirror));
    scratch.done();
    Ok(())
}

//! `ottla controller restore` refuses what would lose records, and keeps those that it cannot place.

use std::fs;

use anyhow::{Result, ensure};
use ottla_tests::killed::until_moved;
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch, topic};

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::{ClientConfig, Message};

use super::{file_with, files_with, run, succeed, sweep_at_once, write};

/// Deletes the objects that have a record, whether a broker or a move wrote them.
fn remove_objects_with(server: &Ottla, value: &str) -> Result<()> {
    for folder in ["wal", "merged"] {
        files_with(server, folder, value)?.iter().try_for_each(fs::remove_file)?;
    }
    Ok(())
}

async fn a_restore_refuses_an_idle_cluster_and_a_second_store(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("recovery-running")?;
    let mut production =
        Ottla::new(&scratch, "production")?.on_route(route).env("OTTLA__SWEEP__INTERVAL", "1h");
    production.start().await?;
    topic::create(&production.bootstrap(), "orders", 1).await?;
    write(&production, "orders", "before").await?;
    // A clean stop completes the archive.
    production.stop().await?;
    production.start().await?;
    let from = format!("controller restore --from {}", production.data().join("objects").display());
    let other = Ottla::new(&scratch, "other")?;

    let copy = scratch.path().join("copy");
    let (code, said) = run(&other, &format!("{from} --object-store {}", copy.display())).await?;
    ensure!(code == Some(2) && said.contains("Add --at TIME"), "{said}");
    let said = succeed(&other, &format!("{from} --dry-run")).await?;
    ensure!(said.contains("the restore is refused: the cluster is still running"), "{said}");
    let (code, said) = run(&other, &format!("{from} --yes")).await?;
    let evidence = format!("answers at {}", production.rpc_address());
    ensure!(code == Some(1) && said.contains(&evidence), "{said}");

    write(&production, "orders", "after").await?;
    production.stop().await?;
    production.start().await?;
    ensure!(topic::read(&production.bootstrap(), "orders", 0).await?.records.len() == 2);
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_restore_refuses_an_idle_cluster_and_a_second_store);

async fn a_restore_names_missing_records_and_continues_only_on_request(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("recovery-missing")?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_route(route);
    server.start().await?;
    topic::create(&server.bootstrap(), "orders", 1).await?;
    for value in ["first-order", "second-order"] {
        write(&server, "orders", value).await?;
        until_moved(&server).await?;
    }
    server.stop().await?;
    fs::remove_dir_all(server.data().join("controller"))?;
    remove_objects_with(&server, "first-order")?;

    let lost = "records 0 to 0 of orders-0";
    let (code, said) = run(&server, "controller restore").await?;
    ensure!(code == Some(10) && said.contains(lost), "{said}");
    let said = succeed(&server, "controller restore --without-missing").await?;
    ensure!(said.contains(lost) && !said.contains("All other records"), "{said}");
    server.start().await?;
    let left = topic::read_from(&server.bootstrap(), "orders", 0, 1).await?;
    ensure!(left.records.len() == 1, "{left:?}");
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_restore_names_missing_records_and_continues_only_on_request);

#[tokio::test]
async fn records_of_a_topic_that_the_archive_lacks_stay_until_an_operator_deletes_them()
-> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("recovery-unplaced")?;
    let mut server = Ottla::new(&scratch, "ottla")?
        .objects_only("only objects outlive the disk without an archive");
    server.start().await?;
    server.stop().await?;
    server.set_env("OTTLA__CONTROLLER__ARCHIVE_INTERVAL", "0ms");
    server.start().await?;
    topic::create(&server.bootstrap(), "unarchived", 1).await?;
    write(&server, "unarchived", "only-copy").await?;
    server.stop().await?;
    let original = file_with(&server, "wal", "only-copy")?;
    fs::remove_dir_all(server.data().join("controller"))?;

    server.set_env("OTTLA__CONTROLLER__ARCHIVE_INTERVAL", "100ms");
    let said = succeed(&server, "controller restore").await?;
    sweep_at_once(&mut server);
    server.start().await?;
    let wait = Wait::new("the sweep of the committed object", SOON);
    while original.exists() {
        wait.pause().await?;
    }
    file_with(&server, "wal", "only-copy")?;
    ensure!(said.contains("stay in 1 foreign objects"), "{said}");
    succeed(&server, "sweep run --foreign --yes").await?;
    ensure!(files_with(&server, "wal", "only-copy")?.is_empty());
    scratch.done();
    Ok(())
}

/// A restore can give an offset that the consumer has passed to another record.
async fn a_running_group_consumer_skips_no_record_after_a_restore(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("recovery-consumer")?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_route(route);
    server.start().await?;
    topic::create(&server.bootstrap(), "orders", 1).await?;
    let subscribe = |protocol: &str| {
        let mut config = ClientConfig::new();
        config
            .set("bootstrap.servers", server.bootstrap())
            .set("group.id", protocol)
            .set("group.protocol", protocol);
        config
            .set("auto.offset.reset", "earliest")
            .set("enable.auto.commit", "false")
            .set("reconnect.backoff.max.ms", "200");
        let consumer: BaseConsumer = config.create()?;
        consumer.subscribe(&["orders"])?;
        anyhow::Ok(consumer)
    };
    let consumers = [subscribe("classic")?, subscribe("consumer")?];
    let until_read = async |value: &str| {
        let (wait, mut waiting) = (Wait::new("a record", 2 * SOON), Vec::from_iter(&consumers));
        while !waiting.is_empty() {
            waiting.retain(|consumer| {
                let record = consumer.poll(std::time::Duration::ZERO).and_then(Result::ok);
                record.is_none_or(|record| record.payload() != Some(value.as_bytes()))
            });
            wait.pause().await.map_err(|error| error.context(format!("{value} is skipped")))?;
        }
        anyhow::Ok(())
    };
    write(&server, "orders", "archived").await?;
    until_read("archived").await?;
    server.stop().await?;
    server.set_env("OTTLA__CONTROLLER__ARCHIVE_INTERVAL", "0ms");
    server.start().await?;
    write(&server, "orders", "lost-order").await?;
    until_read("lost-order").await?;
    // Without a fetch, the consumers do not notice that the log is shorter for a moment.
    consumers.iter().try_for_each(|consumer| consumer.pause(&consumer.assignment()?))?;
    server.kill().await?;
    fs::remove_dir_all(server.data().join("controller"))?;
    remove_objects_with(&server, "lost-order")?;

    server.set_env("OTTLA__CONTROLLER__ARCHIVE_INTERVAL", "100ms");
    succeed(&server, "controller restore --yes --without-missing").await?;
    server.start().await?;
    write(&server, "orders", "same-offset").await?;
    consumers.iter().try_for_each(|consumer| consumer.resume(&consumer.assignment()?))?;
    until_read("same-offset").await?;
    drop(consumers);
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_running_group_consumer_skips_no_record_after_a_restore);

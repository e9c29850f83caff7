//! Sources on real processes: kills, the passing of time, and restores.

use std::fs;

use anyhow::{Result, ensure};
use ottla::ErrorKind;
use ottla_tests::cluster::Cluster;
use ottla_tests::killed::copy;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch, short_or, topic};
use tokio::sync::watch;

use super::{all_numbered, check_committed, counts, refusal};

const BATCH: u64 = 20;

#[tokio::test]
async fn each_record_is_stored_once_through_kills_of_brokers_and_the_leader() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    let scratch = Scratch::new("appends-kills")?;
    let mut cluster = Cluster::new(&scratch, 3, &["a", "b", "c"], None)?;
    cluster.start().await?;
    let client = ottla::connect(&cluster.bootstrap()).await?;
    let mut source = client.open_source("s").await?;
    let (acknowledge, mut acknowledged) = watch::channel(0);
    let (stop, is_stopped) = watch::channel(false);
    let appending = async {
        let mut last = 0;
        while !*is_stopped.borrow() {
            let receipt = source.append(&all_numbered(last + 1..=last + BATCH, "t")).await?;
            ensure!(counts(&receipt) == [BATCH as usize, 0], "{receipt:?}");
            last += BATCH;
            acknowledge.send_replace(last);
        }
        anyhow::Ok(last)
    };
    let killing = async {
        for round in 0..=short_or(2, 40) {
            let before = *acknowledged.borrow();
            acknowledged.wait_for(|last| *last > before + BATCH).await?;
            if round == short_or(2, 40) {
                break;
            } else if round % 2 == 0 {
                // One of them serves the source.
                for broker in &mut cluster.brokers {
                    broker.kill().await?;
                    broker.start().await?;
                }
            } else {
                let leader = cluster.kill_leader().await?;
                cluster.controllers[leader].start().await?;
            }
        }
        stop.send_replace(true);
        anyhow::Ok(())
    };
    let (last, ()) = tokio::try_join!(appending, killing)?;
    check_committed(&client, "t", 1..=last).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_position_outlasts_its_transactional_id_and_its_records() -> Result<()> {
    ottla_tests::isolate!(Light);
    const EXPIRATION: &str = "transactional.id.expiration.ms";
    let scratch = Scratch::new("appends-expiry")?;
    let server = Ottla::start_new(&scratch).await?;
    let bootstrap = server.bootstrap();
    let client = ottla::connect(&bootstrap).await?;
    let mut source = client.open_source("importer").await?;
    source.append(&all_numbered(1..=5, "t")).await?;
    ensure!(server.ask_as_client("txn list").await?.contains("importer"));
    topic::delete_records(&mut RawClient::connect(&bootstrap).await?, "t", -1).await?;
    topic::set_config(&bootstrap, None, EXPIRATION, "1").await?;
    let wait = Wait::new("the expiry of the id", 3 * SOON);
    while server.ask_as_client("txn list").await?.contains("importer") {
        wait.pause().await?;
    }
    topic::set_config(&bootstrap, None, EXPIRATION, "600000").await?;
    ensure!(counts(&source.append(&all_numbered(1..=7, "t")).await?) == [2, 5]);
    check_committed(&client, "t", 6..=7).await?;
    scratch.done();
    Ok(())
}

async fn restore(server: &mut Ottla) -> Result<()> {
    fs::remove_dir_all(server.data().join("controller"))?;
    server.succeed("controller restore --without-missing").await?;
    server.start().await.map(drop)
}

async fn a_writer_continues_after_a_restore_unless_that_has_lost_its_appends(
    route: Route,
) -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("appends-restore")?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_route(route);
    server.start().await?;
    let client = ottla::connect(&server.bootstrap()).await?;
    let mut source = client.open_source("s").await?;
    source.append(&all_numbered(1..=5, "t")).await?;
    ensure!(client.archived_source_position("s").await? == Some(5.into()));
    server.kill().await?;
    let backup = scratch.path().join("backup");
    copy(server.data(), &backup)?;
    restore(&mut server).await?;
    ensure!(counts(&source.append(&all_numbered(5..=9, "t")).await?) == [4, 1]);
    check_committed(&client, "t", 1..=9).await?;

    server.kill().await?;
    copy(&backup, server.data())?;
    restore(&mut server).await?;
    for _ in 0..2 {
        refusal(source.append(&all_numbered(10..=11, "t")).await, ErrorKind::Conflict)?;
    }
    let mut source = client.open_source("s").await?;
    ensure!(source.position() == Some(&5.into()));
    source.append(&all_numbered(6..=11, "t")).await?;
    check_committed(&client, "t", 1..=11).await?;
    scratch.done();
    Ok(())
}
ottla_tests::on_both_routes!(a_writer_continues_after_a_restore_unless_that_has_lost_its_appends);
